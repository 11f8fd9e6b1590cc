/* shares.h - how many partitions each worker has, and should have.
 *
 *     10 partitions, weights 1 1 1:   ideal 3.33 3.33 3.33
 *     they have 0 6 4:                target 3    4    3
 *
 * Each target is the ideal, rounded down or up. Workers that have more than the
 * lower number are rounded up first, so the fewest partitions move. Then the
 * larger fraction counts, then the older session. A partition in a hand-off
 * counts for its successor, so steps towards the targets don't change them.
 *
 * Shares follow from the registry, and last for one entry.
 *
 * In groups with fewer than two partitions for each worker, that would favour
 * the same workers everywhere. So a small group with equal weights deals its
 * partitions out like cards, in the order of the workers' processes. It begins
 * where the namespace's earlier groups have stopped: its *rotation* is the
 * number of partitions that the namespace had before it.
 *
 * A group counts as small only if it also has at most 16 partitions. */
#ifndef SESSION_PARTITION_SHARES_H
#define SESSION_PARTITION_SHARES_H

#include "session/partition/partitions.h"

struct share {
    uint64_t id; /* of the worker's session */
    pool_index worker;
    uint32_t weight; /* 0 unless it `keeps` */
    uint32_t n;      /* partitions that it has, or is about to get */
    uint32_t target;
    /* False: it loses its partitions without a hand-off. Its grace is over, or
     * it is demoted and another worker can take them. */
    bool keeps;
    bool attached;
};

struct shares {
    uint32_t n;
    uint32_t takers_n; /* workers that can get a partition now */
    uint32_t partitions_n;
    uint32_t moving_n; /* partitions in a hand-off */
    struct share all[WORKERS_MAX];
};

/* O(partitions + workers log workers). */
void shares_compute(struct registry *r, struct scope_ref workers,
                    struct shares *out);
struct share *shares_of(const struct registry *r, struct shares *shares,
                        pool_index worker);
/* Returns the worker that the partition counts for; 0: none. */
pool_index shares_owner(const struct scope *partition);
/* True if the worker is attached, has a weight and isn't demoted. */
bool shares_is_fit(const struct registry *r, pool_index worker);
/* True if the worker can get a partition now, and is below its target. */
bool share_lacks(const struct share *s);
/* Returns the worker for the next partition: one that lacks some, else the
 * least loaded one. NULL: no worker can take it. O(workers). */
struct share *shares_next(struct shares *shares);

#endif
