/* hub_call.h - the queues of the hub's *calls*, its requests to the cluster.
 *
 *   hub_call() --> its user's queue --> hub_call_take() --> hub_call_end()
 *                         ^             the call is *out*   it was answered
 *   hub_call_later() --> timer
 *
 * The hub's features (sessions, messages and so on; see hub.h) queue calls.
 * hub_dispatch.c takes them, and routes the answers.
 *
 * Each class of calls has its own limit on the calls that are out, so shared
 * data can't crowd out sessions and leaders. Within a class, users take turns
 * by bytes (relay/common/fair.h), and a user's calls keep their order. */
#ifndef RELAY_HUB_HUB_CALL_H
#define RELAY_HUB_HUB_CALL_H

#include "relay/common/fair.h"
#include "relay/hub/sessions/hub_lead.h"
#include "relay/hub/state/hub_shared.h"

struct hub_group;
struct hub_namespace;
struct reservation;
struct tab;
struct write_job;

/* The wait before a failed call is repeated, and before the first *probe*:
 * after a failure, calls for sessions start one at a time until the cluster
 * answers. */
#define HUB_AGAIN_MS 250
/* One user has at most this many calls for sessions out, because other users
 * wait behind the events that these calls cause. */
#define USER_JOBS_OUT_MAX 64

/* An earlier class is served first. */
enum call_class {
    /* The default, for hand-offs, watches and all else. It has no limit. */
    CALLS_URGENT,
    /* Opens, attaches, updates or closes the session of pending_call.tab. */
    CALLS_SESSIONS,
    CALLS_WRITES,
    CALLS_READS,
    CALL_CLASSES
};
/* One user's calls of one class. A room counts as one user. */
struct user_calls {
    struct pending_call *first;
    struct pending_call *last;
    /* The user's position in class_calls.users; 0 while the user has no call
     * that may start. */
    uint32_t position;
    /* Counts the user's calls that are out. They are no longer in the list. */
    uint32_t out;
};
struct class_calls {
    /* The users who wait for a turn. */
    struct fair users;
    /* The number of the class's calls that are out, and the sum of their
     * write_bytes. */
    uint32_t out;
    uint32_t out_bytes;
};

/* The client's id for an action. Relays and nodes log the id, so that an
 * operator can follow the action through their logs. */
struct correlation {
    bool known;
    uint8_t id[16];
};

/* A call, from its queueing until its answer. Each type uses only some fields
 * (enum hub_call_type). `tab`, `reservation`, `writes` and `conn` decide which
 * feature gets the answer. */
struct pending_call {
    struct pending_call *next;
    /* Runs while a delayed call waits to enter its queue. */
    uint32_t timer;
    /* In CALLS_SESSIONS, the type is chosen only when the call's turn comes. */
    enum hub_call_type type;
    enum call_class class;
    /* Says whether a call about leading is for the device or for the group. */
    Pb__Level level;
    /* A unique number, which comes back with the answer. */
    uint64_t tag;
    /* In CALLS_SESSIONS, the tab that waits for the answer; else NULL. */
    struct tab *tab;
    /* The namespace of a HUB_WATCH. */
    struct hub_namespace *ns;
    /* Not NULL if the call is a step in reserving a key (hub_reserve.c). */
    struct reservation *reservation;
    /* The write queue that a HUB_READ or HUB_WRITE serves. A read without a
     * write queue fetches the rights of `conn` in its room. Without `conn` as
     * well, it is the group's catch-up read of new keys or kept messages, as
     * `catchup` says. */
    struct write_queue *writes;
    /* The request in `writes`. NULL once the queue has abandoned the call, and
     * `writes` may then be freed. */
    struct write_job *job;
    /* The size of the write queue's request, for the limits and the users'
     * turns. */
    uint32_t write_bytes;
    enum catchup_kind catchup;
    /* A catch-up read fetches the changes after this revision. */
    uint64_t read_since;
    /* A reference to the group that the call is about, or NULL. Unless the call
     * is urgent, it waits in this group's queue. */
    struct hub_group *group;
    /* The device whose scope is meant; owned. NULL means the group's scope. */
    char *device;
    /* A HUB_GROUP_SET owns a copy of the name, because its group may be freed
     * first. */
    char *group_name;
    uint64_t session;
    uint64_t epoch;
    /* These two go into the fields of struct hub_call with the same names. */
    uint64_t watch;
    uint64_t group_number;
    /* The data that a leader leaves to its successor; owned. */
    struct bytes state;
    /* The connection that waits for the result; 0: none. Ids are reused, so
     * `serial` must match browser_conn.serial, too. */
    hub_conn conn;
    uint32_t serial;
    /* The id of the client's frame, which the answer repeats in
     * RelayFrame.re. */
    uint32_t re;
    /* The length that a HUB_LONG_RIGHT has asked for. */
    uint16_t long_right_ms;
    /* In a HUB_ANSWER, true if the tab accepts the offer to lead. */
    bool accept;
    bool failing; /* for HUB_RESIGN: the tab's work pauses after failures */
    /* The value of AttachSession.reopens that a HUB_ATTACH has sent. */
    bool reopens;
    /* True if the call reports idle scopes or a tab's features, which an older
     * cluster refuses. */
    bool needs_new_cluster;
    /* True for each level at which the call reports that the tab has no
     * work. */
    bool reports_idle[HUB_LEVELS];
    struct correlation correlation;
};

/* Queues a copy of `c` and returns it. The copy has a new tag, its own
 * reference to the group, and its own names and state. */
struct pending_call *hub_call(struct hub *h, const struct pending_call *c);
/* These two queue the copy only after a delay: HUB_AGAIN_MS, or delay_ms. */
struct pending_call *hub_call_again(struct hub *h,
                                    const struct pending_call *c);
struct pending_call *hub_call_later(struct hub *h, const struct pending_call *c,
                                    uint32_t delay_ms);
/* Appends a call whose delay is over to its user's queue. */
void hub_call_due(struct hub *h, struct pending_call *c);
/* Takes the next call that the limits allow; NULL: none. The call counts as out
 * until hub_call_end(). */
struct pending_call *hub_call_take(struct hub *h);
void hub_call_end(struct hub *h, const struct pending_call *c);
/* True if a connection of the group that has a write out may add another of
 * that size. A user takes at most as many calls as stay free, so other users'
 * first writes needn't wait. */
bool hub_call_has_spare(const struct hub *h, const struct hub_group *g,
                        uint32_t write_bytes);
/* True for a YIELD or RESIGN, by which a session gives up a baton. */
static inline bool hub_call_gives_up(const struct pending_call *c)
{
    return c->type == HUB_YIELD || c->type == HUB_RESIGN;
}
/* Returns a call about the tab's scope at `level`, for the caller to complete
 * and queue. */
struct pending_call hub_lead_call(const struct tab *t, enum hub_call_type type,
                                  Pb__Level level);

#endif
