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
 * The *edge* is the relay's code for sockets, and a *client* is Baton's library
 * in a browser. A *frame* is a message from or to a browser, a *call* is a
 * request to the cluster, and a *mail* is a RelayMail between relays. Inputs
 * return at once. Their results wait in queues, which the caller empties after
 * each round of inputs. This header declares the left side, and hub_uplink.h
 * the right side.
 *
 * A *group* is the devices of one user or room, and a *View* is the frame that
 * shows them to a client. The cluster stores a *kept* message for absent
 * devices; other messages are *direct*. An *echo* is a client's answer to a
 * ping.
 *
 * Each feature has a folder, with a header that explains the feature:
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
 *   time        hub.c runs the timers; hub_stall.c notices a paused relay
 *   objects     hub_state.h and hub_group.h
 *
 * The files never call each other in a circle (tests/directions.py). */
#ifndef RELAY_HUB_HUB_H
#define RELAY_HUB_HUB_H

#include "baton/v1/relay.pb-c.h"
#include "client/baton.h"
#include "domain/reasons.h"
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
/* A connection's id; 0 means none. An id is reused after hub_disconnect(). */
typedef uint32_t hub_conn;

/* "0: N" means that a field left at 0 gets the default N. */
struct hub_options {
    /* The relay's name, which clients get in the Welcome frame. */
    const char *label;
    uint32_t connections_max;     /* 0: 65,536 */
    uint32_t tabs_per_connection; /* 0: 64 */
    /* Sizes a connection's queue of outgoing frames (hub_queue.h); 0:
     * 262,144. */
    uint32_t queue_bytes;
    /* A client must send its first frame, the hello, in this time; 0: 10,000.
     */
    uint32_t hello_ms;
    /* The time between pings to a device that leads or is next; 0: 1,500. */
    uint32_t ping_ms;
    /* The time between pings to any other device; 0: 10,000. */
    uint32_t idle_ping_ms;
    /* A ping may leave up to this much early, to share a turn of the caller's
     * loop with other pings. It should divide the periods. */
    uint32_t ping_step_ms;
    /* A tab must answer a ping within this time, which the hub raises to at
     * least 1.5 * ping_ms; 0: 2,500. */
    uint32_t timeout_ms;
    /* The time that hub_drain() gives clients to move to another relay; 0:
     * 5,000. */
    uint32_t drain_window_ms;
    /* Limits the frames from one connection; 0: 100. Each of the rate limits
     * allows a burst of ten times its value. */
    uint32_t messages_per_second;
    /* Limits the frames from all of a user's connections. Only frames for which
     * hub_is_work() is true count; 0: 1,000. */
    uint32_t user_messages_per_second;
    /* Limits one user's connections, and separately that user's connections in
     * each room; 0: 64. */
    uint32_t user_connections_max;
    /* Limits the relay's *memberships*: a connection has one for each room that
     * it has joined; 0: 262,144. */
    uint32_t memberships_max;
    /* Limits the connections of all users in one room; 0: 2,000. */
    uint32_t room_connections_max;
    /* Limits the direct messages in one room; 0: 5,000. */
    uint32_t room_messages_per_second;
    /* How long a device stays in Views after its relay has gone; 0: 12,000. */
    uint32_t leave_grace_ms;
    /* How long a device stays in Views after its last tab or connection has
     * ended; 0: 2,500. */
    uint32_t close_grace_ms;
    /* The TTL of the relay's lease, which keeps its tabs' sessions alive in the
     * cluster; 0: 5,000. */
    uint32_t ttl_ms;
    /* Limits the data of one message; 0: 65,536, which is also the maximum. */
    uint32_t message_bytes;
    /* Limits the *upcalls* that run at once: HTTP requests to the app's backend
     * on behalf of tabs. 0 means that there is no backend. */
    uint32_t upcalls_max;
    /* How long an upcall may wait for its turn; 0: 10,000. */
    uint32_t upcall_wait_ms;
    /* True if the caller fetches reports with hub_next_kept_report(). */
    bool reports_kept;
    /* True if the caller fetches reports with hub_next_step_report(). */
    bool reports_steps;
    /* True if the caller fetches reports with hub_next_access_report(). */
    bool reports_access;
    /* True if the caller tests the cluster whenever hub_wants_probe() asks. */
    bool probes;
    /* A random number that seeds the hub's hashes and ids. */
    uint64_t seed;
};
struct hub *hub_open(const struct hub_options *options);
void hub_close(struct hub *h);
/* Replaces the option upcalls_max. Upcalls that have begun continue. */
void hub_limit_upcalls(struct hub *h, uint32_t upcalls_max);

/* --- browsers ------------------------------------------------------------- */
/* Returns 0 if the hub is full; close the connection with CLOSE_BUSY. */
hub_conn hub_connect(struct hub *h, uint64_t now_ms);
/* Marks a connection that only carries a closing page's goodbye by HTTP. Such a
 * connection doesn't replace the device's real connection. */
void hub_only_leaves(struct hub *h, hub_conn c);
/* Handles a frame from the client. All names but a hello's device must have
 * their canonical form (relay/cluster/canonical_names.h). `token` has the
 * verified claims of a hello or TabToken, and NULL with other frames. */
void hub_frame(struct hub *h, hub_conn c, const Pb__TabFrame *frame,
               const struct token_grant *token, uint64_t now_ms);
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

/* Returns a connection that has frames to write or must be closed; 0: none. The
 * caller takes the frames now, or comes back for them by itself: only another
 * frame, a close or hub_wake() can make the connection ready again. */
hub_conn hub_next_ready(struct hub *h);
/* True if hub_next_ready() has more connections, but all of them only for the
 * data of large groups. The caller may take new input first (hub_queue.h). */
bool hub_rest_can_wait(const struct hub *h);
/* Gets the connection's most urgent frame (hub_queue.h); it lasts until the hub
 * is used again. False: nothing to send. */
bool hub_next_frame(struct hub *h, hub_conn c, const Pb__RelayFrame **out);
/* Like hub_next_frame(), but gets the frame in protobuf's encoding. */
bool hub_next_bytes(struct hub *h, hub_conn c, struct bytes *out);
/* Reports that the connection's link is slow, so the caller would rather leave
 * its frames in the hub. The queue then gets more space, and its Views merge.
 * Returns true if the next frame must be sent all the same, because it is
 * urgent or that space runs out. */
bool hub_hold_back(struct hub *h, hub_conn c);
/* Returns the size of the frames that wait for the connection. */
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
/* These two are for the history of the connection's sessions. Note a reason
 * just before a close whose code doesn't tell it, and the transport before the
 * hello. */
void hub_note_end(struct hub *h, hub_conn id, Pb__EndReason reason);
void hub_note_transport(struct hub *h, hub_conn id, Pb__Transport transport);
/* The reason for which a connection ends, and the usual one for a close code.
 */
Pb__EndReason hub_end_reason(const struct hub *h, hub_conn id);
Pb__EndReason hub_end_reason_of_close(Pb__CloseCode code);
/* Sets the valid signing keys (token_grant.key). A connection with another key
 * is closed within 5 s unless it sends a new token; the closes are spread over
 * that time. Returns how many connections are affected. */
uint32_t hub_keys(struct hub *h, const uint64_t *keys, size_t n,
                  uint64_t now_ms);

/* For the access log: a direct message, a refused message, or a room that
 * refuses a device. Names that don't apply are empty. */
struct hub_access_report {
    char namespace_name[NAME_BYTES_MAX + 1];
    char user[NAME_BYTES_MAX + 1];
    char room[NAME_BYTES_MAX + 1];
    char device[NAME_BYTES_MAX + 1];
    char tab[NAME_BYTES_MAX + 1];
    bool from_backend;
    /* The message's address, as its sender gave it, and its data's size. */
    Pb__Target target;
    char to_device[NAME_BYTES_MAX + 1];
    char to_tab[NAME_BYTES_MAX + 1];
    char to_role[NAME_BYTES_MAX + 1];
    uint64_t bytes;
    enum baton_status status; /* of a message */
    Pb__CloseCode closed;     /* of a room; CLOSE_NONE: it is a message */
    char why[NAME_BYTES_MAX + 1];
};
/* False: there is none. Fetch all reports after each round of inputs. */
bool hub_next_access_report(struct hub *h, struct hub_access_report *out);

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

/* Figures for /metrics, /readyz and tests. Each is a total since hub_open(),
 * unless its comment says "now". */
struct hub_counts {
    /* How many of each exist now. */
    uint64_t connections, memberships, tabs, sessions, leaders;
    uint64_t frames_in, frames_out;
    /* These count how often a connection's send queue was full, so that the hub
     * dropped its Views or closed the connection. */
    uint64_t dropped_presence, closed_slow;
    /* Counts the messages and writes that a full queue has refused. */
    uint64_t refused_queue_full;
    /* `closed_rate` counts connections closed with CLOSE_RATE. `fenced` counts
     * messages refused because their tab didn't lead under the epoch that it
     * claimed. `silent` counts tabs that stopped answering pings. `resumed` and
     * `opened` count sessions. `calls_failed` counts only temporary
     * failures. */
    uint64_t closed_rate, fenced, silent, resumed, opened, calls, calls_failed,
        mails;
    /* Counts the messages that the hub accepted from tabs. */
    uint64_t messages_sent;
    /* A message is *delivered* each time it is queued for a connection. A kept
     * message is *recovered* if the connection gets it while catching up on the
     * messages that it missed. */
    uint64_t messages_delivered, messages_recovered;
    /* Counts direct messages that didn't reach a tab or relay, and each notice
     * to a client that its kept messages have a gap. */
    uint64_t messages_lost;
    /* Counts messages that should be kept, but that the hub passed to their
     * receivers without the cluster having stored them. */
    uint64_t messages_unkept;
    /* These count the calls to the cluster that write or read shared state. */
    uint64_t state_writes, state_reads;
    /* Counts the writes of keys or kept messages that the cluster refused as
     * late (state/hub_order.h). */
    uint64_t writes_late;
    /* How many upcalls wait for a turn now, and how many run now. */
    uint64_t upcalls_waiting, upcalls_running;
    /* `upcalls` counts the upcalls that ran and ended. An upcall has failed
     * unless the backend answered with the HTTP status 2xx or 4xx. */
    uint64_t upcalls, upcalls_failed;
    /* Counts upcalls refused because their queue was full or they waited too
     * long. */
    uint64_t upcalls_busy;
    /* A histogram of the times from ping to echo. It is not cumulative: a time
     * counts only in the first bucket i for which it is at most 2^i ms. The
     * last bucket also takes all longer times. */
    uint64_t echo_ms_le[16];
    /* The sum of all times in that histogram. */
    uint64_t echo_ms;
    /* The result of hub_is_stale() now. */
    bool stale;
};
struct hub_counts hub_count(const struct hub *h);
/* True if no majority of the cluster has answered for some time, or if the
 * cluster's events reach this relay far too late. */
bool hub_is_stale(const struct hub *h);
/* True if the cluster answers, but has long renewed the lease too late for tabs
 * to lead without gaps. Unlike a stale hub, a slow one still takes writes. */
bool hub_is_slow(const struct hub *h);
/* Asserts the hub's invariants. It is slow, and meant for tests. */
void hub_check(const struct hub *h);

#endif
