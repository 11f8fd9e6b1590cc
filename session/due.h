/* due.h - deadlines of objects, and the sessions to rescore.
 *
 * The leader proposes due entries for up to 512 sessions at a time, or for
 * fewer and more often (node/leader/node_duty.h). One entry detaches 64
 * sessions, or ends the grace of one. The formula of promise 30 in
 * docs/reference/guarantees.md follows from these numbers. */
#ifndef SESSION_DUE_H
#define SESSION_DUE_H

#include "session/registry.h"
#include "session/table/pool.h"
#include "util/heap.h"

/* Objects with a deadline in cluster time. An item's id is kind << 32 | index.
 * Scopes and shared data have heaps of their own, and each gets a share of a
 * batch that a large lease fills. Shared data comes last: a million keys that
 * expire together must not delay an election. */
enum due_kind {
    DUE_SESSION = 1, /* graces, cooldown, demotion */
    DUE_LEASE = 2,   /* ended: sessions to sweep */
    /* the device's scope: offer, yield, tenure, rotation, kept state */
    DUE_DEVICE = 3,
    DUE_GROUP = 4,
    DUE_NAMESPACE = 5,  /* sessions to rescore under a new policy */
    DUE_RECORD = 6,     /* shared data: a key's time to live, or group data */
    DUE_FORGETTING = 7, /* a namespace that is being erased */
};

const struct heap *due_heap(const struct registry *r, enum due_kind kind);
/* Sets the object's deadline; UINT64_MAX removes it. */
void due_set(struct registry *r, enum due_kind kind, pool_index object,
             uint64_t at_ms);
/* Returns the ids of up to `max` sessions whose score is from an older policy,
 * from rescore_from on. A call looks at a limited number of sessions, so it may
 * find none before the end.
 *
 * Backups come last (rescore_backups). If a rescored backup ranks lower, the
 * scope gets a new one, with an event. If that one still had its old score,
 * this could repeat for each contender. */
#define RESCORE_END UINT32_MAX
struct rescore_part {
    uint32_t n;
    uint32_t looked_n;
    /* the device at which to continue; RESCORE_END at the end */
    pool_index next;
};
struct rescore_part due_rescore(const struct registry *r, pool_index namespace_,
                                uint64_t *out, uint32_t max);
/* Starts rescoring all sessions of the namespace at that time: after a new
 * policy, and after loading rows. */
void due_rescore_begin(struct registry *r, pool_index namespace_,
                       uint64_t at_ms);
/* Some sessions were rescored: moves rescore_from to the next one that isn't.
 * Replicas may differ in this hint. Returns how many it looked at. */
uint32_t due_rescored(struct registry *r, pool_index namespace_);
/* Moves rescore_from on if it is this device, which is about to be removed. */
void due_rescore_leave(struct registry *r, pool_index device);

#endif
