/* partitions.h - N scopes that the workers of a group share by their weights
 * (docs/internals/adr/0042-partitions.md).
 *
 *     group --< device "partitions" --< worker (a session)
 *       '····· partition-0 -> partition-1 -> ...    each held by a worker
 *
 * A partition is a struct device without sessions. It has a name, a scope and
 * a row, but isn't in its group's list, so elections and walks don't see it.
 * Partitions exist from the first worker's opening until the last one's end.
 * A worker is no candidate for its device or its group.
 *
 *     vacant --> held --too many--> yielding --yield, or timeout--> held
 *       ^---------'---------------------'   no worker can take it
 *
 * A partition's backup is the worker that it is meant for: the successor in a
 * hand-off, or the worker that replaced its holder.
 *
 * A change of a worker only makes the workers' scope due. Its ScopeDue computes
 * the shares (shares.h), and takes a few steps towards them. So an entry walks
 * over a group's partitions a few times, and has few events.
 *
 *     table.c   makes, finds, removes and checks them
 *     shares.c  how many each worker should have
 *     moves.c   grants and hand-offs */
#ifndef SESSION_PARTITION_PARTITIONS_H
#define SESSION_PARTITION_PARTITIONS_H

#include "domain/partition.h"
#include "session/apply.h"
#include "session/table/find.h"

/* Bounds the work of an entry that ends the workers of many groups. */
#define PARTITIONS_CLUSTER_MAX 65536u

/* One entry makes all of a group's partitions. They must fit into the part of
 * the pool that registry_needs_checkpoint() keeps free. */
static inline uint64_t partitions_max(const struct registry *r)
{
    return min_u64(PARTITIONS_CLUSTER_MAX, (r->limits.devices_n + 15) / 16);
}

static inline bool session_is_worker(const struct session *s)
{
    return (s->object.flags & FLAG_WORKER) != 0;
}

/* All zero for other sessions. */
static inline struct worker session_worker(const struct registry *r,
                                           const struct session *s)
{
    return session_is_worker(s) ? session_extra(r, s)->worker
                                : (struct worker){0, 0};
}

static inline bool scope_is_partition(const struct registry *r,
                                      struct scope_ref ref)
{
    return ref.device != 0 &&
           (device_at(r, ref.device)->object.flags & FLAG_PARTITION) != 0;
}

/* True for the scope of the workers' device, which is never held. */
static inline bool scope_is_workers(const struct registry *r,
                                    struct scope_ref ref)
{
    return ref.device != 0 &&
           (device_at(r, ref.device)->object.flags & FLAG_WORKER) != 0;
}

/* --- table.c -------------------------------------------------------------- */
/* Returns the group's partition 0, whose `next` leads to the others. */
pool_index partitions_first(const struct registry *r, pool_index group);
/* Returns the scope of the workers' device. The group has workers. */
struct scope_ref partitions_workers(const struct registry *r, pool_index group);
/* Returns why a session can't join this device, as a worker for `n` partitions
 * or, with 0, as any other; OK if it can, limits apart. A group or device of 0
 * doesn't exist yet. */
struct reply partitions_refusal(const struct registry *r,
                                struct scope_ref place, uint32_t n);
/* Makes the new session a worker. The first one makes the partitions. */
void partitions_join(struct registry *r, pool_index session,
                     struct worker worker);
/* Removes the partitions, after the last worker. */
void partitions_remove(struct apply *a, struct scope_ref workers);
/* Assert the invariants of one partition, and of the workers' device. */
void partition_check(const struct registry *r, struct scope_ref ref);
void partitions_check(const struct registry *r, struct scope_ref workers);

/* --- moves.c -------------------------------------------------------------- */
/* The shares may have changed. */
void partitions_unsettle(struct apply *a, pool_index group);
/* The ScopeDue of the workers' scope. */
void partitions_balance(struct apply *a, struct scope_ref workers);
/* Ends the hand-off: the holder has yielded, or its time is over. */
void partition_pass(struct apply *a, struct scope_ref ref, enum cause cause,
                    struct bytes state);
/* True if another worker could take the partition from its demoted holder. */
bool partition_has_successor(const struct registry *r, struct scope_ref ref);
/* Its holder was demoted: grants it to that worker. */
void partition_take(struct apply *a, struct scope_ref ref);
/* Vacates the partitions of the workers among these sessions, which are marked
 * as deleted or beyond their holder's grace. It emits no events, because one
 * worker can have thousands. */
void partitions_leave(struct apply *a, const pool_index *sessions, uint32_t n);
/* Returns the set that this took from one worker, for its SESSION_CLOSED. */
struct bytes partitions_vacated(const struct apply *a, uint64_t session);
/* The new worker `heir` is to get what `old` has. Call it before `old` ends. */
void partitions_bequeath(struct apply *a, pool_index old, pool_index heir);

#endif
