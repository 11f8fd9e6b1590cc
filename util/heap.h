/* heap.h - things to do, by time.
 *
 *     items  [ - | 3 s | 5 s | 9 s | 7 s ]      item i is due no later than
 *                   '-----> *place == 2         items 2i and 2i + 1
 *
 * Each item knows where its object keeps its place, so that it can be moved or
 * dropped at any time. Adding, moving and dropping is O(log n). The caller owns
 * the items and the places, which must not move. A zeroed heap is empty.
 * util/growing.h lets it grow. */
#ifndef UTIL_HEAP_H
#define UTIL_HEAP_H

#include "util/base.h"

struct heap_item {
    uint64_t at;
    uint64_t id;     /* chosen by the caller; of two at one time, the lower one
                        comes first */
    uint32_t *place; /* index in `items`, 0: none. NULL: it's never moved */
};

struct heap {
    struct heap_item *items; /* [1 .. n] */
    uint32_t n;
    uint32_t size; /* of `items`, with the unused first one */
};

static inline bool heap_is_before(const struct heap_item *a,
                                  const struct heap_item *b)
{
    return a->at != b->at ? a->at < b->at : a->id < b->id;
}

/* Adds the item, or replaces the one at *item.place. There must be room. */
void heap_set(struct heap *h, struct heap_item item);
/* Does nothing if *place is 0. */
void heap_drop(struct heap *h, uint32_t *place);
/* Takes out the first item. False: none is due. */
bool heap_take(struct heap *h, uint64_t now, struct heap_item *out);
/* Returns when the item is due; UINT64_MAX: `place` is 0 or behind the end. So
 * place 1 tells when the first one is. */
uint64_t heap_at(const struct heap *h, uint32_t place);
void heap_check(const struct heap *h);

#endif
