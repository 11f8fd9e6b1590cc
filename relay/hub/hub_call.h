/* hub_call.h - calls that wait for their way to the cluster.
 *
 * Each class has its own limit on the calls that are out, so shared data can't
 * crowd out sessions and leaders. Within a class, users take turns by bytes
 * (relay/common/fair.h), and a user's calls keep their order. */
#ifndef RELAY_HUB_HUB_CALL_H
#define RELAY_HUB_HUB_CALL_H

#include "relay/common/fair.h"
#include "relay/hub/sessions/hub_lead.h"
#include "relay/hub/state/hub_shared.h"

struct hub_group;
struct hub_namespace;
struct reservation;
struct tab;

/* the wait before a call is repeated, and before the first probe */
#define HUB_AGAIN_MS 250
/* one user's calls for sessions at once: others wait behind their events */
#define USER_JOBS_OUT_MAX 64

enum call_class { /* in the order of giving out */
    CALLS_URGENT, /* all others, such as hand-offs; they count as one user's */
    CALLS_SESSIONS,
    CALLS_WRITES,
    CALLS_READS,
    CALL_CLASSES
};
struct user_calls { /* of one class */
    struct pending_call *first;
    struct pending_call *last;
    uint32_t position; /* in the class's `users`, while it may start a call */
    uint32_t out;
};
struct class_calls {
    struct fair users;
    uint32_t out;
    uint32_t out_bytes;
};

/* The client's id for an action; nodes log it, so that one can find the action
 * there. */
struct correlation {
    bool known;
    uint8_t id[16];
};

/* A call to the cluster. Its tab waits for the answer to OPEN, ATTACH, UPDATE,
 * FEATURES and CLOSE. */
struct pending_call {
    struct pending_call *next;
    uint32_t timer; /* runs until the retry */
    enum hub_call_type type;
    enum call_class class;
    Pb__Level level;
    uint64_t tag;
    struct tab *tab;                 /* NULL: no tab waits */
    struct hub_namespace *ns;        /* for HUB_WATCH */
    struct reservation *reservation; /* the reservation that it's a step of */
    /* READ and WRITE: for this writer. Without one, for the admission of
     * `conn`, else for the room's feed. */
    struct writer *writer;
    uint32_t write_bytes; /* the size of the writer's job */
    enum catchup_kind catchup;
    struct hub_group *group; /* a reference; the user, unless it's urgent */
    char *device;            /* NULL: the group's scope */
    char *group_name;        /* for HUB_GROUP_SET, whose room may be gone */
    uint64_t session;
    uint64_t epoch;
    struct bytes state; /* owned */
    hub_conn conn;      /* the client to answer; 0: none */
    uint32_t serial;
    uint32_t re;
    bool accept;
    bool reopens;          /* as in AttachSession */
    bool modern;           /* an older cluster refuses it */
    bool idle[HUB_LEVELS]; /* it reports the tab as idle */
    struct correlation correlation;
};

/* Queues a copy of `c`, with its own room reference, names and state. */
struct pending_call *hub_call(struct hub *h, const struct pending_call *c);
/* Queues the call again after a delay. */
struct pending_call *hub_call_again(struct hub *h,
                                    const struct pending_call *c);
struct pending_call *hub_call_later(struct hub *h, const struct pending_call *c,
                                    uint32_t delay_ms);
void hub_call_due(struct hub *h, struct pending_call *c);
/* Takes the next call that the limits allow; NULL: none. The call counts as out
 * until hub_call_end(). */
struct pending_call *hub_call_take(struct hub *h);
void hub_call_end(struct hub *h, const struct pending_call *c);
/* Makes a call about the tab's scope at `level`, with no request to answer. */
struct pending_call hub_lead_call(const struct tab *t, enum hub_call_type type,
                                  Pb__Level level);

#endif
