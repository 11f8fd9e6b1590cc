/* pool.h - fixed-size objects in one array. */
#ifndef SESSION_TABLE_POOL_H
#define SESSION_TABLE_POOL_H

#include "util/base.h"

/* The position of an object in its pool, from 1; 0: none. Unlike a log index,
 * it can differ between replicas. */
typedef uint32_t pool_index;

/* Freed objects form a list; index 0 isn't used. */
struct pool {
    uint8_t *base;
    uint32_t item_bytes;
    uint32_t capacity;
    uint32_t high; /* indexes 1 .. high have been used */
    uint32_t live;
    pool_index free_head;
};

/* Returns a zeroed object; asserts that one is free. */
pool_index pool_take(struct pool *p);
void pool_give(struct pool *p, pool_index s);
static inline void *pool_at(const struct pool *p, pool_index s)
{
    ASSERT(s != 0 && s <= p->high);
    return p->base + (size_t)s * p->item_bytes;
}

/* Asks the processor for the object, without waiting. Accepts index 0. */
static inline void pool_fetch(const struct pool *p, pool_index s)
{
    for (size_t at = 0; s != 0 && at < p->item_bytes; at += CACHE_LINE_BYTES) {
        __builtin_prefetch((const uint8_t *)pool_at(p, s) + at);
    }
}

#endif
