/* ring.h - a ring that uses only as much of its memory as its content needs.
 *
 *     [ c d . . a b ]                  n items, at (position + shift) % n
 *     [ . . . . a b c d . . . . ]      after ring_grow()
 *
 * A ring of fixed size touches all of its pages in time, however little it
 * holds. This one starts small, and doesn't shrink again. The caller counts
 * positions without wrapping, and knows which ones are in use.
 *
 * Owns its memory. Invariant: n divides n_max, so items that lie together still
 * do after the ring has grown. */
#ifndef NODE_MEMORY_RING_H
#define NODE_MEMORY_RING_H

#include "util/base.h"

struct ring {
    uint8_t *items;
    size_t item_bytes;
    uint64_t n;
    uint64_t n_max;
    uint64_t shift;
};

/* Returns false if memory is short. */
MUST_USE bool ring_init(struct ring *r, size_t item_bytes, uint64_t n_max);
void ring_fini(struct ring *r);

/* Returns how many items lie before that position in memory. */
static inline uint64_t ring_offset(const struct ring *r, uint64_t position)
{
    return (position + r->shift) % r->n;
}

static inline void *ring_at(const struct ring *r, uint64_t position)
{
    return r->items + ring_offset(r, position) * r->item_bytes;
}

/* Makes space for more items, and keeps those from `first` to before `end`.
 * Pointers to them are invalid then. False: it has its full size. */
MUST_USE bool ring_grow(struct ring *r, uint64_t first, uint64_t end);

#endif
