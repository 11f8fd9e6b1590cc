/* partitions.h - divides N partitions among the workers of a group, by weight
 * (docs/internals/design/elections.md).
 *
 * Each partition of a queue or table needs one owner at a time. Independent
 * elections would give all of them to the best worker. So a partition is a
 * scope with the usual epoch and hand-off state, but this folder chooses its
 * holder.
 *
 * For example, A and B hold six partitions each when C joins with the same
 * weight. A and B are each asked to yield two, and C receives those four with
 * their states. Work on the other eight continues without interruption.
 *
 *     vacant --> held --too many--> yielding --yield, or timeout--> held
 *       ^---------'---------------------'   no worker can take it
 *
 * - A group can have thousands of partitions, but an entry has few events. So a
 *   change of a worker only schedules a rebalancing. Each ScopeDue then
 *   computes the shares (shares.h), and takes a limited number of steps.
 * - Vacant partitions come first, because nobody is doing their work.
 * - A group runs a limited number of hand-offs at a time, since each pauses
 *   work and may need memory for a state.
 * - A hand-off has no offer and is never cancelled, because the holder may have
 *   stopped already. If the successor is gone, the partition becomes vacant and
 *   keeps its state for another worker.
 * - A detached worker keeps its partitions for a grace period, so that a brief
 *   disconnection moves nothing.
 *
 * Partitions reuse the registry's ordinary objects:
 *
 *     group --< device "partitions" --< worker (a session)
 *       '····· partition-0 -> partition-1 -> ...    each held by a worker
 *
 * A partition is a struct device without sessions. It has a name, a scope and a
 * row, but isn't in its group's list, so elections and walks don't see it. Its
 * `backup` is the worker that it is meant for: the successor in a hand-off, or
 * the worker that replaced its holder. The first worker creates the partitions,
 * and they are removed with the last worker. A worker isn't a candidate for its
 * device or its group.
 *
 *   table.c   creates, finds, removes and checks partitions
 *   shares.c  computes how many partitions each worker should have
 *   moves.c   grants partitions, and runs their hand-offs
 *
 * A worker can't be an observer or idle. Other sessions of the group can't use
 * the device name "partitions" or a partition's name. While more than 3,072 of
 * the cluster's 4,096 states are in use, a group's next hand-offs evict its
 * states that are 3 s old, and pause until then. States that don't fit into
 * shared data and wait for a restart are dropped after the grace, at most 60 s,
 * without a report. After `baton forget`, the workers open again, and their
 * partitions wait one TTL.
 *
 * Partitions count against sessions_max, but `baton limits` doesn't show them
 * as sessions. */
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
/* Adds what this took from one worker to its SESSION_CLOSED. */
void partitions_describe_end(const struct apply *a, struct event *closed);
/* The new worker `heir` is to get what `old` has. Call it before `old` ends. */
void partitions_bequeath(struct apply *a, pool_index old, pool_index heir);

#endif
