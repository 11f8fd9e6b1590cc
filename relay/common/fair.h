/* fair.h - a queue whose members, such as connections, are served fairly by
 * bytes (fair queueing).
 *
 *   alice  [hello with 256 slots.............]
 *   bob    [send][send][send][send]                 carol first, alice last
 *   carol  [echo]
 *
 * A virtual clock advances as if all members were served at once, byte by byte.
 * A member is due when its first item would be complete. So a short item
 * overtakes long ones, equal items keep their order, and no item starves.
 *
 * The caller keeps the items. It also keeps a uint32_t in each member, in which
 * the heap stores the member's index (heap.h), and whose address identifies the
 * member. A zeroed queue is empty; free `members.items` at the end. */
#ifndef RELAY_COMMON_FAIR_H
#define RELAY_COMMON_FAIR_H

#include "util/growing.h"

/* The clock counts fractions of a byte, since it advances by the bytes served
 * divided by the number of members. */
#define FAIR_TICKS_A_BYTE 65536u

struct fair {
    struct heap members; /* ordered by due time on the virtual clock */
    uint64_t clock;
    uint64_t serial; /* orders members that are due at the same time */
};

/* Adds or moves a member whose first item has that many bytes. Returns when the
 * member is due, which isn't before `after`. */
static inline uint64_t fair_put(struct fair *f, uint32_t *member,
                                uint64_t bytes, uint64_t after)
{
    const uint64_t due = max_u64(after, f->clock + bytes * FAIR_TICKS_A_BYTE);
    heap_put(&f->members, (struct heap_item){due, ++f->serial, member});
    return due;
}

/* Returns the member whose turn is next, or NULL if none waits. The heap's top
 * is at index 1. */
static inline uint32_t *fair_first(const struct fair *f)
{
    return f->members.n == 0 ? NULL : f->members.items[1].place;
}

/* Removes the member that fair_first() returns. The clock advances by that
 * member's remaining time, divided among all members. If the member has another
 * item, the caller must put it again. */
static inline void fair_take(struct fair *f)
{
    ASSERT(f->members.n > 0);
    f->clock += (heap_at(&f->members, 1) - f->clock) / f->members.n;
    heap_drop(&f->members, fair_first(f));
}

#endif
