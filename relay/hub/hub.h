/* hub.h - decides everything a relay does for browsers: connections, tabs,
 * leadership, and the order of sending. The hub is a state machine without
 * sockets, threads or clock, so tests and the simulator can drive it.
 *
 *   edge (WebSocket)                +-----+               cluster (libbaton)
 *    hub_connect, hub_frame, ---->  |     |  ---->  hub_next_call
 *    hub_disconnect                 | hub |  <----  hub_event
 *    hub_next_ready,        <-----  |     |         other relays (backplane)
 *    hub_next_frame                 |     |  ---->  hub_next_mail
 *                                   +-----+  <----  hub_mail
 *
 * A *frame* is a message from or to a browser, a *call* is a request to the
 * cluster, and a *mail* is a RelayMail between relays. Inputs return at once.
 * Their results wait in queues, which the caller empties after each round of
 * inputs. This header declares the left side, and hub_uplink.h the right side.
 *
 * A *group* is the devices of one user or room, and a *View* is the frame that
 * shows them to a client. The cluster stores a *kept* message for absent
 * devices; other messages are *direct*. An *echo* is a client's answer to a
 * ping.
 *
 * Each feature has a folder, with a header that tells its story:
 *
 *   sessions/  hub_sessions.h  tabs, their sessions, leading, hand-offs
 *   messages/  hub_messages.h  messages between tabs, and with the backend
 *   state/     hub_shared.h    shared state: writes and catch-up reads
 *   presence/  hub_presence.h  which devices are online; the group cache
 *   rooms/     hub_member.h    groups of several users, and their rights
 *
 * The files of this folder carry data to and from the features:
 *
 *   frames in   hub_conn.c, then hub_hello.c or hub_frame.c
 *   frames out  hub_queue.c, then hub_output.c
 *   calls       hub_call.c, then hub_dispatch.c, which also routes answers
 *   events      hub_watch.c; hub_stale.c notices a silent cluster
 *   objects     hub_state.h and hub_group.h
 *
 * The files never call each other in a circle (tests/directions.py). */
#ifndef RELAY_HUB_HUB_H
#define RELAY_HUB_HUB_H

#include "baton/v1/relay.pb-c.h"
#include "client/baton.h"
#include "proto/codec.h"
#include "relay/token/token.h"

struct hub;
/* The longest key that a tab may reserve. */
#define HUB_KEY_BYTES_MAX 256
/* The limit for hub_options.message_bytes, and for a key's value. */
#define HUB_DATA_BYTES_MAX 65536
/* A client's frame must hold the longest data, with all names beside it. */
#define HUB_FRAME_BYTES_MAX (HUB_DATA_BYTES_MAX + 10240)
/* Keys with this prefix belong to the relays, and are hidden from tabs. */
#define HUB_OWN_KEYS ".baton/"
/* The longest TabSend.kind. */
#define HUB_KIND_BYTES_MAX 64
typedef uint32_t hub_conn; /* 0: none; reused after hub_disconnect() */

/* "0: N" means that a field left at 0 gets the default N. */
struct hub_options {
    const char *label;            /* the relay's name in Welcome */
    uint32_t connections_max;     /* 0: 65,536 */
    uint32_t tabs_per_connection; /* 0: 64 */
    uint32_t queue_bytes;         /* per connection; 0: 262,144 */
    uint32_t hello_ms;            /* time allowed until the hello; 0: 5,000 */
    uint32_t ping_ms;             /* if the device leads or is next; 0: 1,500 */
    uint32_t idle_ping_ms;        /* for all other devices; 0: 10,000 */
    /* a tab must answer a ping within this; at least 1.5 * ping_ms; 0: 2,500 */
    uint32_t timeout_ms;
    uint32_t drain_window_ms; /* sent in GoAway; 0: 5,000 */
    /* per connection; a burst may have ten times as many; 0: 100 */
    uint32_t messages_per_second;
    /* per user, for frames with hub_is_work(); burst as above; 0: 1,000 */
    uint32_t user_messages_per_second;
    uint32_t user_connections_max; /* per group; 0: 64 */
    uint32_t memberships_max;      /* in all rooms; 0: 262,144 */
    uint32_t room_connections_max; /* per room; 0: 2,000 */
    /* direct messages per room; burst as above; 0: 5,000 */
    uint32_t room_messages_per_second;
    /* how long a device stays in Views after its relay has gone; 0: 12,000 */
    uint32_t leave_grace_ms;
    /* the same after its last tab or connection has ended; 0: 2,500 */
    uint32_t close_grace_ms;
    uint32_t ttl_ms;        /* of the relay's lease; 0: 5,000 */
    uint32_t message_bytes; /* data of a message; 0: 65,536, the most */
    /* backend calls (upcalls) at once; 0: there is no backend to call */
    uint32_t upcalls_max;
    /* how long a backend call may wait for its turn; 0: 10,000 */
    uint32_t upcall_wait_ms;
    bool reports_kept;  /* hub_next_kept_report() has a reader */
    bool reports_steps; /* hub_next_step_report() has a reader */
    bool probes;        /* the caller follows hub_wants_probe() */
    uint64_t seed;      /* random */
};
struct hub *hub_open(const struct hub_options *options);
void hub_close(struct hub *h);
/* Replaces the option upcalls_max. Backend calls that have begun continue. */
void hub_limit_upcalls(struct hub *h, uint32_t upcalls_max);

/* --- browsers ------------------------------------------------------------- */
/* Returns 0 if the hub is full; close the connection with CLOSE_BUSY. */
hub_conn hub_connect(struct hub *h, uint64_t now_ms);
/* Marks a connection that only carries a closing page's goodbye by HTTP. Such a
 * connection doesn't replace the device's real connection. */
void hub_only_leaves(struct hub *h, hub_conn c);
/* Handles a frame from the client. All names but a hello's device must have
 * their canonical form (relay/cluster/canonical_names.h). `grant` is the
 * verified token of a hello or TabToken, and NULL with other frames. */
void hub_frame(struct hub *h, hub_conn c, const Pb__TabFrame *frame,
               const struct token_grant *grant, uint64_t now_ms);
void hub_disconnect(struct hub *h, hub_conn c, uint64_t now_ms);
/* Asks the client to sign a challenge with the key that its token is bound to,
 * also before its hello. */
void hub_challenge(struct hub *h, hub_conn c, Pb__Challenge *challenge);
/* Returns token_grant.device_key of the connection's hello; "": none. */
const char *hub_device_key(const struct hub *h, hub_conn c);
/* Checks a hello before its token is verified; hub_frame() repeats the check.
 * CLOSE_NONE: valid. *why lasts until the hub is used again. */
Pb__CloseCode hub_hello_error(struct hub *h, const Pb__TabHello *hello,
                              const char **why);

/* Returns a connection that has frames to write or must be closed; 0: none.
 * Each is returned once until the caller has read its frames. */
hub_conn hub_next_ready(struct hub *h);
/* Gets the connection's most urgent frame (hub_queue.h); it lasts until the hub
 * is used again. False: nothing to send. */
bool hub_next_frame(struct hub *h, hub_conn c, const Pb__RelayFrame **out);
/* The same frame encoded, for binary connections. */
bool hub_next_bytes(struct hub *h, hub_conn c, struct bytes *out);
/* Reports that the connection's link is slow, so the caller would rather leave
 * its frames in the hub. The queue then gets more space, and its Views merge.
 * Returns true if the next frame must be sent all the same, because it is
 * urgent or that space runs out. */
bool hub_hold_back(struct hub *h, hub_conn c);
/* Bytes of the frames that wait for the connection. */
uint32_t hub_waiting_bytes(const struct hub *h, hub_conn c);
/* Makes hub_next_ready() return the connection. */
void hub_wake(struct hub *h, hub_conn c);
/* True if the frame also counts against the rate limits of its user and
 * address. Echoes, goodbyes and hand-offs don't: they are cheap, and leadership
 * depends on them. */
bool hub_is_work(const Pb__TabFrame *frame);
/* Writes PostMessage.receiver for a kept message in that group: the user of a
 * room whom the message addresses, or "" if it addresses no single user. */
void hub_receiver_of(const char *group, const Pb__KeptMessage *m,
                     char out[NAME_BYTES_MAX + 1]);
/* NULL: there is no such connection, or it has sent no hello. */
const char *hub_connection_namespace(const struct hub *h, hub_conn c);
/* Says why to close the connection once its frames are written; CLOSE_NONE:
 * keep it open. */
Pb__CloseCode hub_closing(const struct hub *h, hub_conn c, const char **reason);
void hub_close_connection(struct hub *h, hub_conn c, Pb__CloseCode code,
                          const char *reason);
/* Closes a connection whose token was revoked, and drops those of its writes
 * that haven't begun. */
void hub_revoke_connection(struct hub *h, hub_conn id, const char *reason);
/* Sets the valid signing keys (token_grant.key). A connection with another key
 * is closed within 5 s unless it sends a new token; the closes are spread over
 * that time. Returns how many connections are affected. */
uint32_t hub_keys(struct hub *h, const uint64_t *keys, size_t n,
                  uint64_t now_ms);

/* --- time ----------------------------------------------------------------- */
/* Does a limited part of the work that is due. Returns the latest time for the
 * next call: at most now_ms if more is due. */
uint64_t hub_tick(struct hub *h, uint64_t now_ms);
/* Sets the wall clock, by which tokens expire: at the start, then about every
 * minute. Until the first call, tokens don't expire. */
void hub_wall(struct hub *h, int64_t unix_ms, uint64_t now_ms);
/* Returns true once after work began to wait for space in a queue. Writing the
 * frames may free that space, so the caller shouldn't sleep before the next
 * round of its event loop. */
bool hub_wants_turn(struct hub *h);
/* Sends GoAway to all clients and accepts no new ones. The caller leaves the
 * cluster with BATON_LEAVE_RUNNING when hub_connections() is 0 or the window
 * ends. */
void hub_drain(struct hub *h, uint64_t now_ms);
/* Tells clients now and then to try another relay while this one is stale or
 * slow (see hub_is_stale and hub_is_slow below). Call it after each tick if
 * other relays may exist. */
void hub_send_elsewhere(struct hub *h);
uint32_t hub_connections(const struct hub *h);

/* For /metrics, /readyz and tests. */
struct hub_counts {
    uint64_t connections, memberships, tabs, sessions, leaders;
    uint64_t frames_in, frames_out, dropped_presence, refused_bulk, closed_slow;
    uint64_t closed_rate, fenced, silent, resumed, opened, calls, calls_failed,
        mails;
    uint64_t messages_sent; /* accepted from tabs */
    /* queued for a connection; `recovered`: the kept ones of them that were
     * older than it */
    uint64_t messages_delivered, messages_recovered;
    /* direct ones that didn't reach a connection or relay, and gaps */
    uint64_t messages_lost;
    uint64_t messages_unkept;           /* passed on without the cluster */
    uint64_t state_writes, state_reads; /* calls to the cluster */
    uint64_t writes_late;               /* also messages */
    uint64_t upcalls_waiting, upcalls_running; /* now */
    uint64_t upcalls, upcalls_failed; /* ended; those without 2xx or 4xx */
    uint64_t upcalls_busy;            /* refused for lack of space or time */
    uint64_t echo_ms_le[16];          /* [i]: echo round trips up to 2^i ms */
    uint64_t echo_ms;                 /* sum of all round trips */
    bool stale;                       /* no majority answers */
};
struct hub_counts hub_count(const struct hub *h);
/* True if no majority of the cluster has answered for some time. */
bool hub_is_stale(const struct hub *h);
/* True if the cluster answers, but has long renewed the lease too late for tabs
 * to lead without gaps. Unlike a stale hub, a slow one still takes writes. */
bool hub_is_slow(const struct hub *h);
void hub_check(const struct hub *h);

#endif
