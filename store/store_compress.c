/* store_compress.c - batches in fewer bytes, for the journal. They name the
 * same things over and over, so LZ4 leaves a sixth of them.
 *
 *   zero:8 bytes:8 LZ4 block
 *
 * A batch begins with its number, which is never 0. So the first word tells
 * whether batches are compressed. */
#include "store/store_inner.h"

#include <errno.h>
#include <lz4.h>

struct head {
    uint64_t zero;
    uint64_t bytes; /* of the batches */
};

/* LZ4 never makes one byte out of more. */
#define RATIO_MAX 255u

struct bytes store_compress(struct bytes batches, struct store_buffer *buffer)
{
    /* A record takes whole blocks, and a single one can't get shorter. */
    if (store_journal_bytes(batches.n) == STORE_JOURNAL_BLOCK ||
        batches.n > LZ4_MAX_INPUT_SIZE) {
        return batches;
    }
    const struct head head = {.zero = 0, .bytes = batches.n};
    const int space = LZ4_compressBound((int)batches.n);
    if (store_buffer_reserve(buffer, sizeof(head) + (size_t)space) != 0) {
        return batches;
    }
    const int n = LZ4_compress_default((const char *)batches.data,
                                       (char *)buffer->data + sizeof(head),
                                       (int)batches.n, space);
    ASSERT(n > 0);
    const struct bytes out = {buffer->data, sizeof(head) + (size_t)n};
    if (out.n >= batches.n) {
        return batches;
    }
    __builtin_memcpy(buffer->data, &head, sizeof(head));
    return out;
}

int store_expand(struct bytes data, struct store_buffer *buffer,
                 struct bytes *out)
{
    struct head head;
    if (data.n >= sizeof(head)) {
        __builtin_memcpy(&head, data.data, sizeof(head));
    }
    if (data.n < sizeof(head) || head.zero != 0) {
        *out = data;
        return 0;
    }
    data.data += sizeof(head);
    data.n -= sizeof(head);
    if (head.bytes == 0 || head.bytes > LZ4_MAX_INPUT_SIZE ||
        head.bytes / RATIO_MAX > data.n) {
        return STORE_DAMAGED;
    }
    int rc = store_buffer_reserve(buffer, head.bytes);
    if (rc != 0) {
        return rc;
    }
    const int n =
        LZ4_decompress_safe((const char *)data.data, (char *)buffer->data,
                            (int)data.n, (int)head.bytes);
    *out = (struct bytes){buffer->data, head.bytes};
    return n == (int)head.bytes ? 0 : STORE_DAMAGED;
}
