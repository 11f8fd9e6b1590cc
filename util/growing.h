/* growing.h - heaps and maps that allocate their own room, which pure code
 * can't do. */
#ifndef UTIL_GROWING_H
#define UTIL_GROWING_H

#include <stdlib.h>

#include "util/heap.h"
#include "util/map.h"

/* The same as heap_set(), with room made. */
static inline void heap_put(struct heap *h, struct heap_item item)
{
    if (h->n + 1 >= h->size) {
        h->size = h->size == 0 ? 64 : h->size * 2;
        h->items = realloc(h->items, h->size * sizeof *h->items);
        ASSERT(h->items != NULL);
    }
    heap_set(h, item);
}

/* `size` is a power of two. Half of it can be used. */
static inline void map_grow(struct map *m, uint32_t size)
{
    struct map_entry *entries = calloc(size, sizeof *entries);
    ASSERT(entries != NULL);
    free(map_move(m, entries, size));
}

/* The same as map_add(), with room made. */
static inline void map_put(struct map *m, uint64_t key, void *value)
{
    if (map_is_full(m)) {
        map_grow(m, m->size == 0 ? 16 : m->size * 2);
    }
    map_add(m, key, value);
}

static inline void map_fini(struct map *m)
{
    free(m->entries);
    *m = (struct map){0};
}

#endif
