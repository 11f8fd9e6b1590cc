#include "session/table/state.h"

#include <string.h>

#define AHEAD_N 4u

pool_index pool_take(struct pool *p)
{
    pool_index s = p->free_head;
    if (s != 0) {
        uint8_t *item = pool_at(p, s);
        /* A free object starts with the link to the next one. */
        memcpy(&p->free_head, item, sizeof(pool_index));
        memset(item, 0, sizeof(pool_index));
        pool_fetch(p, p->free_head);
    } else {
        ASSERT(p->high < p->capacity);
        s = ++p->high; /* never used: still zero */
        /* The processor doesn't look ahead across the end of a page. */
        const uint8_t *soon =
            (uint8_t *)pool_at(p, s) +
            (size_t)min_u64(AHEAD_N, p->capacity - s) * p->item_bytes;
        __builtin_prefetch(soon, 1);
        __builtin_prefetch(soon + p->item_bytes - 1, 1);
    }
    p->live++;
    ASSERT(p->live <= p->high);
    return s;
}

void pool_give(struct pool *p, pool_index s)
{
    ASSERT(p->live > 0);
    uint8_t *item = pool_at(p, s);
    memset(item, 0, p->item_bytes);
    memcpy(item, &p->free_head, sizeof(pool_index));
    p->free_head = s;
    p->live--;
}
