/* library_session.h - a library's loop for a baton, a slot or partitions, with
 * long rights and waiting renewals (docs/reference/backend-sessions.md). Its
 * requests are those of sdk/node/src/session.ts.
 *
 *   RUNS --> LEAVES --> CLOSES --> CLOSED --> RUNS, with a new id
 *     '----- 410 -------^
 *
 * Unlike a library, it uses each right to its last millisecond. Its work stops
 * slowly, and sometimes not before the right ends. sim/workers/worker_oracle.h
 * judges that work.
 *
 * Without the run's option `jobs`, it sends what the libraries of 0.4.0 do.
 * With it, it asks for time to stop, waits in order, and passes on all states.
 * It also sometimes only tries, or hangs up while it waits. */
#ifndef SIM_LIBRARY_LIBRARY_SESSION_H
#define SIM_LIBRARY_LIBRARY_SESSION_H

#include "relay/api/request.h"
#include "sim/library/relay_route.h"
#include "sim/library/shared_renewals.h"
#include "sim/workers/worker.h"

enum library_job {
    LIBRARY_BATON,
    LIBRARY_SLOT,
    LIBRARY_PARTITIONS,
    LIBRARY_LOCK, /* only with `jobs`; once_caller.h does its work */
    LIBRARY_JOBS_N,
};

enum library_phase {
    LIBRARY_RUNS,
    LIBRARY_LEAVES, /* it renews and hands over, but begins no work */
    LIBRARY_CLOSES, /* it sends only its close, once all work has stopped */
    LIBRARY_CLOSED,
};

enum library_request {
    LIBRARY_RENEW, /* or open, or fetch a state */
    LIBRARY_CONTEND,
    LIBRARY_SET_WEIGHT,
    LIBRARY_YIELD,
    LIBRARY_LEAVE_STATE, /* of a partition that nobody has asked for */
    LIBRARY_CLOSE_CONTENDERS,
    LIBRARY_CLOSE,
};

/* The session's view of a scope, beside the holder's task for it. */
struct library_part {
    bool unread;      /* the predecessor's state is still in the cluster */
    bool over;        /* asked for, or lost: no work begins under this epoch */
    bool lost;        /* an answer has lacked it */
    bool left;        /* the cluster has its state for the next holder */
    bool refused;     /* a save of that state has failed after the loss */
    uint64_t state;   /* the predecessor's; 0: none */
    uint64_t yielded; /* the last such epoch */
};

struct library_session {
    struct relay_route route;
    struct shared_renewals *renewals; /* NULL: it renews alone */
    struct shared_renewal renewal;
    struct worker_holder *holder;
    enum library_job job;
    enum library_phase phase;
    uint32_t first; /* its scopes are from here to before `end` */
    uint32_t end;
    struct library_part parts[WORKER_SCOPES];
    uint64_t begun[WORKER_SCOPES]; /* the last epoch with work; 0: none */

    uint32_t id;
    uint32_t ttl_ms;
    uint32_t stop_ms;  /* 0: the run has no `jobs` */
    uint32_t sequence; /* of its last save */
    uint64_t began_us; /* true time */
    int priority;
    bool tries;
    /* A yielded epoch has returned, so it leaves its states before it closes.
     */
    bool leaves_states;
    bool keeps; /* a worker with a fixed name, which leaves by detaching */
    char handle[REQUEST_HANDLE_BYTES];                   /* empty: none */
    char contenders[WORKER_SLOTS][REQUEST_HANDLE_BYTES]; /* likewise */
    bool all_contend; /* the last answer renewed each of them */
    char seen[REQUEST_SEEN_BYTES];
    bool calm;           /* the last answer had no news */
    uint64_t listed_ms;  /* when that answer arrived */
    uint64_t leave_ms;   /* the end of LIBRARY_RUNS, or of LIBRARY_LEAVES */
    uint64_t give_up_ms; /* of the close under way; 0: none is */

    uint32_t late_answers_n; /* since the last prompt answer */
    /* A worker's weight, as its app has chosen it and as its last `update` has
     * asked for it. The holder has the one that the cluster has confirmed. */
    uint32_t own_weight;
    uint32_t asked_weight;

    enum library_request request; /* the last one */
    uint32_t named;               /* its partition; WORKER_SCOPES: none */
    uint64_t hang_up_ms; /* its caller goes away then; UINT64_MAX: never */
    bool may_wait;       /* it has wait_ms */
};

void library_session_init(struct library_session *s,
                          struct worker_holder *holder, enum library_job job,
                          const struct relay_route *route);
/* Takes any input of the process. */
void library_session_take(struct library_session *s,
                          const struct process_input *in);
/* Returns the time of the next turn. */
uint64_t library_session_turn(struct library_session *s);
/* Returns the body of the next save for that scope, still without a state. */
json_t *library_session_save(struct library_session *s, uint32_t scope);

#endif
