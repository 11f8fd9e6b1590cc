/* hub_owner.h - keeps one user's data off another user's connection.
 *
 * When a person logs out and another logs in, a page can reconnect with the new
 * user's token, and still bring the previous user's sessions, cursors and
 * waiting messages. Three fields reveal that, and the relay then closes the
 * connection before any of this data has an effect:
 *
 *   TabHello.user    The client names its user.
 *   TabHello.stream  A client that names no user gets Views whose stream id
 *                    is *marked* with a hash of the user, and sends that id
 *                    back. The mark outlives sessions and relays.
 *   TabOpen.session  The group cache or the cluster knows the session's user.
 *
 * The session's secret isn't enough: it proves the tab, but not the user. So
 * the hub attaches no session before it has checked the owner. Unless the hello
 * proves the user, the hub also buffers the connection's messages and writes
 * until then.
 *
 * A View is the frame that shows a client its group. The client's *cursor* says
 * how far it has read: a stream id, which names the cluster, and a revision. */
#ifndef RELAY_HUB_SESSIONS_HUB_OWNER_H
#define RELAY_HUB_SESSIONS_HUB_OWNER_H

#include "relay/hub/hub_call.h"

struct browser_conn;
struct hub_device;
struct hub_group;
struct tab;

/* A frame that waits until the connection's sessions are checked. */
struct buffered_frame {
    struct buffered_frame *next;
    struct packet *frame; /* a TabFrame */
    struct correlation correlation;
    uint32_t re; /* id of the frame to answer; 0: none */
};

/* The evidence that a connection's data belongs to its token's user. */
struct conn_owner {
    uint64_t stream;                 /* of the hello's cursor */
    struct buffered_frame *buffered; /* oldest first; owned */
    bool named;  /* the client names its user, so needs no mark */
    bool proven; /* the hello's name or mark has matched the token */
};

extern const char hub_other_user[]; /* the reason of a refusal */

/* Compares a hello with the group that its token is for. False: the client
 * belongs to another user. */
MUST_USE bool hub_owner_hello(const struct hub *h,
                              const struct hub_group *group,
                              const Pb__TabHello *hello,
                              struct conn_owner *out);
/* Returns the marked form of `stream`, for clients that don't name their
 * user. */
uint64_t hub_owner_mark(const struct hub_group *group, uint64_t stream);
/* Turns marked streams of the connection's cursors into the cluster's id. */
void hub_owner_unmark(const struct hub *h, struct browser_conn *c);

/* True if the group cache can't confirm that `session` belongs to the user of
 * `t`, so that the hub must ask the cluster. False for session 0. */
bool hub_owner_unknown(const struct tab *t, uint64_t session);
/* Takes the answer to HUB_SESSION. True: the session is another user's. */
MUST_USE bool hub_owner_learn(struct tab *t, const struct baton_reply *r);
/* True if the client has proven its user, and comes from another cluster. Its
 * session ids may then be other users' by chance. Accepts NULL. */
bool hub_owner_outlived_cluster(const struct hub *h,
                                const struct browser_conn *c);

/* True if the frame must wait for the check of a session. The frame is then
 * buffered, or refused if the buffer is full. Of a hello, only the messages
 * wait. */
MUST_USE bool hub_owner_buffer(struct hub *h, struct browser_conn *c,
                               const Pb__TabFrame *frame);
/* True if a frame is buffered, and the caller may handle it now. */
bool hub_owner_can_release(const struct browser_conn *c);
/* Frees the oldest buffered frame. */
void hub_owner_drop_first(struct browser_conn *c);
/* Refuses the frames that wait, because their user will stay unknown. */
void hub_owner_abandon(struct hub *h, struct browser_conn *c);

#endif
