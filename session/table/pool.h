/* pool.h - fixed-size objects in one array. */
#ifndef SESSION_TABLE_POOL_H
#define SESSION_TABLE_POOL_H

#include "util/base.h"

/* The place of an object in its pool, from 1; 0: none. */
typedef uint32_t slot;

/* Freed objects form a list; slot 0 isn't used. */
struct pool {
    uint8_t *base;
    uint32_t item_bytes;
    uint32_t capacity;
    uint32_t high; /* slots 1 .. high have been used */
    uint32_t live;
    slot free_head;
};

/* Returns a zeroed object; asserts that one is free. */
slot pool_take(struct pool *p);
void pool_give(struct pool *p, slot s);
static inline void *pool_at(const struct pool *p, slot s)
{
    ASSERT(s != 0 && s <= p->high);
    return p->base + (size_t)s * p->item_bytes;
}

/* Asks the processor for the object, without waiting. Accepts slot 0. */
static inline void pool_fetch(const struct pool *p, slot s)
{
    for (size_t at = 0; s != 0 && at < p->item_bytes; at += CACHE_LINE_BYTES) {
        __builtin_prefetch((const uint8_t *)pool_at(p, s) + at);
    }
}

#endif
