/* names.h - the memory of names. */
#ifndef SESSION_TABLE_NAMES_H
#define SESSION_TABLE_NAMES_H

#include "session/table/pool.h"

typedef uint32_t name_ref; /* refers to struct name_pools; 0: empty */

/* A reference has the size class in its top two bits, and the index in that
 * pool. */
#define NAME_CLASS_SHIFT 30
#define NAME_INDEX_MASK  ((1u << NAME_CLASS_SHIFT) - 1)

/* The length before a name, and the NUL after it. */
#define NAME_FRAME_BYTES 2u

/* Names in size classes of 16, 32, 64 and 136 bytes, including a length byte
 * before and a NUL after the name. A name lives as long as its object, which is
 * freed at a checkpoint. So views in events stay valid after the object is
 * closed. */
struct name_pools {
    struct pool classes[4];
    uint32_t spare_n[4]; /* the most names that one entry or row adds */
};

/* False: the next entry or row may not fit, until a checkpoint frees names. */
bool name_pools_have_spare(const struct name_pools *n);

/* `name` has at most NAME_BYTES_MAX. */
name_ref name_put(struct name_pools *n, struct bytes name);
/* followed by a NUL */
static inline struct bytes name_get(const struct name_pools *n, name_ref ref)
{
    if (ref == 0) {
        return (struct bytes){(const uint8_t *)"", 0};
    }
    const struct pool *p = &n->classes[ref >> NAME_CLASS_SHIFT];
    const uint8_t *item = pool_at(p, ref & NAME_INDEX_MASK);
    ASSERT(item[0] > 0);
    ASSERT((uint32_t)item[0] + NAME_FRAME_BYTES <= p->item_bytes);
    return (struct bytes){item + 1, item[0]};
}

/* Like pool_fetch(). */
static inline void name_fetch(const struct name_pools *n, name_ref ref)
{
    pool_fetch(&n->classes[ref >> NAME_CLASS_SHIFT], ref & NAME_INDEX_MASK);
}

bool name_is(const struct name_pools *n, name_ref ref, struct bytes name);

void name_drop(struct name_pools *n, name_ref ref);

#endif
