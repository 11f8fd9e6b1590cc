/* worker.h - programs that share the partitions of one group with libbaton.
 * They are processes of the part in sim/relay/, and talk only to nodes.
 *
 * A worker asks for its right in each turn, and works until that ends. It
 * yields late or not at all, stops slowly, and changes its weight. After
 * SIGTERM it hands over all that it has and closes, or it detaches. */
#ifndef SIM_WORKERS_WORKER_H
#define SIM_WORKERS_WORKER_H

#include "sim/relay/process.h"

#define WORKER_GROUP      "jobs"
#define WORKER_LOCK_GROUP "nightly"
#define SIM_WEIGHT_MAX    4u

/* The group's scopes by number: its partitions, the slots of its pool, and its
 * baton. The last one is the lock of a job, in a group of its own. Workers have
 * only partitions, and sim/library/ has all. */
#define WORKER_SLOTS      2u
#define WORKER_SLOT(slot) (SIM_PARTITIONS_MAX + (slot))
#define WORKER_BATON      WORKER_SLOT(WORKER_SLOTS)
#define WORKER_LOCK       (WORKER_BATON + 1u)
#define WORKER_SCOPES     (WORKER_LOCK + 1u)

struct worker_term {
    uint32_t scope;
    uint64_t epoch;
};

/* A holder's work on one scope. Times are by its clock. */
struct worker_task {
    uint64_t session;
    uint64_t epoch;
    uint64_t until_ms; /* it works until then */
    uint64_t ends_ms;  /* it yields or confirms its stop then; 0: never */
    bool leads;        /* from the grant to its yield or loss */
};

/* A worker or a library's client, as the oracle sees it. */
struct worker_holder {
    const struct sim_process *process;
    char name[24];
    uint32_t weight;
    struct worker_task tasks[WORKER_SCOPES];
};

struct sim_worker {
    struct sim_process process;
    struct worker_holder holder;
    uint64_t yielded[SIM_PARTITIONS_MAX]; /* the last such epoch of each */
    uint8_t secret[BATON_SECRET_BYTES];
    uint64_t session;   /* 0: none */
    bool may_be_open;   /* an opening has ended as UNKNOWN */
    bool weight_is_set; /* the cluster has it */
    bool calls;         /* an opening or a change of weight is under way */
    uint64_t call_ms;   /* none begins earlier */
    uint64_t change_ms; /* of its weight */
    uint64_t leave_ms;  /* after SIGTERM: it leaves then at the latest */
    bool has_left;
};

extern const struct process_kind worker_kind;

const struct sim_worker *worker_at(const struct sim_world *w, uint32_t number);

#endif
