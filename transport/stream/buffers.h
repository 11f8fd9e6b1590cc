/* buffers.h - a pool of buffers for data in flight. A connection takes one when
 * it has data and returns it when the data has left.
 *
 * Sizes are powers of two from 256 bytes, so that short answers to hundreds of
 * clients share their pages. Buffers up to 64 KiB are kept for reuse, a limited
 * number of each size; larger ones are freed. With `keeps_parts`, it also keeps
 * all parts of long queues, until buffers_shrink(). For one thread. */
#ifndef TRANSPORT_STREAM_BUFFERS_H
#define TRANSPORT_STREAM_BUFFERS_H

#include "util/base.h"

#define BUFFERS_BYTES_MIN  256u
#define BUFFERS_BYTES_READ 4096u /* the least for a read */
#define BUFFERS_BYTES_KEPT 65536u
#define BUFFERS_BYTES_PART 262144u
#define BUFFERS_CLASSES    11
#define BUFFERS_KEPT_MAX   64
#define BUFFERS_FREED_MAX  32 /* parts in one buffers_shrink() */

/* Zeroed: no buffer. */
struct buffer {
    uint8_t *data;
    size_t cap;
};

struct buffers {
    void *kept[BUFFERS_CLASSES];
    uint32_t kept_n[BUFFERS_CLASSES];
    bool keeps_parts; /* set by an owner that calls buffers_shrink() */
};

void buffers_init(struct buffers *p);
void buffers_fini(struct buffers *p);
/* Frees the kept buffers, but only some of the parts. Returns true if more are
 * left. */
bool buffers_shrink(struct buffers *p);

/* Provides at least n bytes. Returns false and leaves *out unchanged if memory
 * is short. */
MUST_USE bool buffers_take(struct buffers *p, size_t n, struct buffer *out);

/* Returns the buffer and zeroes *b. Accepts a zeroed one. */
void buffers_give(struct buffers *p, struct buffer *b);

/* Makes *b at least n bytes long and moves the bytes of `keep` to its front. */
MUST_USE bool buffers_grow(struct buffers *p, struct buffer *b, size_t n,
                           struct bytes keep);

#endif
