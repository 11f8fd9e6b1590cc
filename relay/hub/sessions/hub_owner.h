/* hub_owner.h - keeps what a client has from one user off another user's
 * connection.
 *
 * A page can reconnect with the token of the next user, and still bring the
 * last one's sessions, cursors and waiting messages. Three things reveal that,
 * and the relay then closes the connection before any of it has an effect:
 *
 *   TabHello.user    the client names the user itself
 *   TabHello.stream  a client that doesn't gets Views whose stream has a mark
 *                    of the user. The mark outlives sessions and relays
 *   TabOpen.session  the cluster says whose it is
 *
 * The session's secret isn't enough: it proves the tab, but not the user. So no
 * session is attached before it's known as the user's. Unless the hello proves
 * the user, the connection's messages and writes wait for that, too. */
#ifndef RELAY_HUB_SESSIONS_HUB_OWNER_H
#define RELAY_HUB_SESSIONS_HUB_OWNER_H

#include "relay/hub/hub_call.h"

struct browser_conn;
struct hub_device;
struct hub_group;
struct tab;

struct buffered_frame {
    struct buffered_frame *next;
    struct packet *frame; /* a TabFrame */
    struct correlation correlation;
    uint32_t re;
};

struct conn_owner {
    struct buffered_frame *buffered; /* oldest first; owned */
    bool named;  /* the client names its user, so needs no mark */
    bool proven; /* its hello was the user's */
};

extern const char hub_other_user[]; /* the reason of a refusal */

/* Judges a hello with a token for the room's user. False: it's another's. */
MUST_USE bool hub_owner_hello(const struct hub *h,
                              const struct hub_group *group,
                              const Pb__TabHello *hello,
                              struct conn_owner *out);
/* Returns the stream for Views to clients that don't name their user. */
uint64_t hub_owner_mark(const struct hub_group *group, uint64_t stream);
/* Turns marked streams of the connection's cursors into the cluster's id. */
void hub_owner_unmark(const struct hub *h, struct browser_conn *c);

/* True if the tab brings a session that the group's view doesn't have. */
bool hub_owner_unknown(const struct hub_device *d, uint64_t session);
/* Takes the answer to HUB_SESSION. True: the session is another user's. */
MUST_USE bool hub_owner_learn(struct tab *t, const struct baton_reply *r);

/* True if the frame has to wait; then this has copied or answered it. Of a
 * hello, only the messages wait. */
MUST_USE bool hub_owner_buffer(struct hub *h, struct browser_conn *c,
                               const Pb__TabFrame *frame);
/* True if a frame has waited, and may be handled now. */
bool hub_owner_can_release(const struct browser_conn *c);
void hub_owner_drop_first(struct browser_conn *c);
/* Refuses the frames that wait, because their user will stay unknown. */
void hub_owner_abandon(struct hub *h, struct browser_conn *c);

#endif
