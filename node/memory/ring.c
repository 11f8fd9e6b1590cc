#include "node/memory/ring.h"

#include <stdlib.h>
#include <string.h>

#define FIRST_BYTES ((uint64_t)1 << 20)
/* Growing copies the items within one turn. So a ring doubles only up to this
 * size, and then takes its full one. */
#define DOUBLED_BYTES_MAX ((uint64_t)8 << 20)

bool ring_init(struct ring *r, size_t item_bytes, uint64_t n_max)
{
    ASSERT(n_max > 0);
    *r = (struct ring){.items = malloc(n_max * item_bytes),
                       .item_bytes = item_bytes,
                       .n = n_max,
                       .n_max = n_max};
    while (r->n % 2 == 0 && r->n * item_bytes > FIRST_BYTES) {
        r->n /= 2;
    }
    return r->items != NULL;
}

void ring_fini(struct ring *r)
{
    free(r->items);
    *r = (struct ring){.items = NULL};
}

bool ring_grow(struct ring *r, uint64_t first, uint64_t end)
{
    ASSERT(end - first <= r->n);
    if (r->n == r->n_max) {
        return false;
    }
    const struct ring old = *r;
    r->n = 2 * r->n * r->item_bytes <= DOUBLED_BYTES_MAX ? 2 * r->n : r->n_max;
    ASSERT(r->n_max % r->n == 0);
    /* The items lie in up to two runs. The longer one stays where it is, and
     * the other goes to memory that wasn't in use. */
    const uint64_t middle = first + (end - first) / 2;
    r->shift = (ring_offset(&old, middle) + r->n - middle % r->n) % r->n;
    for (uint64_t at = first; at < end;) {
        const uint64_t n = min_u64(end - at, old.n - ring_offset(&old, at));
        if (ring_at(r, at) != ring_at(&old, at)) {
            memcpy(ring_at(r, at), ring_at(&old, at), n * r->item_bytes);
        }
        at += n;
    }
    return true;
}
