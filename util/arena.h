/* arena.h - memory for one turn: allocated from front to back, freed all at
 * once.
 *
 *    base [ message | strings | rows | ..... free ..... ] n
 *                                     ^ used    ^ high: the most ever used
 *
 * Owns nothing: the caller provides the memory. Allocations stay valid until
 * arena_reset(). Messages are decoded into an arena, so hostile input can use
 * at most `n` bytes: then the allocation fails, `full` is set, and the decoder
 * returns NULL. Invariant: used <= high <= n. */
#ifndef UTIL_ARENA_H
#define UTIL_ARENA_H

#include <protobuf-c/protobuf-c.h>

#include "util/base.h"

#define ARENA_ALIGN 16

struct arena {
    uint8_t *base;
    size_t n;
    size_t used;
    size_t high; /* highest `used` since arena_init(), for metrics */
    bool full;   /* an allocation failed since the last reset */
};

/* `memory` may have any alignment. Aligning it costs up to ARENA_ALIGN - 1
 * bytes. */
void arena_init(struct arena *a, void *memory, size_t n);

/* Frees all allocations. */
void arena_reset(struct arena *a);

/* Returns memory aligned to ARENA_ALIGN and not zeroed. If it doesn't fit,
 * returns NULL and sets `full`. With n == 0, the address must not be read. */
static inline void *arena_alloc(struct arena *a, size_t n)
{
    ASSERT(a->used <= a->n);
    /* Compared before rounding up, which could overflow. */
    if (n > a->n - a->used) {
        a->full = true;
        return NULL;
    }
    void *at = a->base + a->used;
    a->used += (n + (ARENA_ALIGN - 1)) / ARENA_ALIGN * ARENA_ALIGN;
    a->high = max_u64(a->high, a->used);
    return at;
}

/* Returns a copy followed by a NUL, which `n` doesn't count. {NULL, 0} if it
 * doesn't fit. */
struct bytes arena_copy(struct arena *a, struct bytes b);

/* Returns an allocator for protobuf-c: alloc takes from `a`, free does nothing.
 * Valid as long as `a`. */
ProtobufCAllocator arena_allocator(struct arena *a);

#endif
