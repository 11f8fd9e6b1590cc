#include "transport/http/deflate.h"

#include <stdlib.h>
#include <string.h>

#define ZLIB_CONST
#include <zlib.h>

/* without zlib's header and checksum */
#define RAW_WINDOW_BITS (-15)
#define MEMORY_LEVEL    8
/* In one message. Each takes 2 bytes, and costs a copy of the window. */
#define FINAL_BLOCKS_MAX 64
/* Each receiver of a broadcast gets the same few messages in one write. These
 * limits cover such a write, and bound the memory to 4 MiB. */
#define RECENT_MAX       32
#define RECENT_BYTES_MAX 65536

/* Each message ends with this, and leaves it out (RFC 7692, 7.2.1). */
static const uint8_t tail[] = {0x00, 0x00, 0xff, 0xff};

/* A message and its compressed form, which follows it in `data`. */
struct recent {
    uint8_t *data; /* NULL: unused */
    size_t n;
    size_t packed_n; /* 0: the message doesn't shrink */
    uLong checksum;  /* of the message; spares comparing similar ones */
};

struct deflater {
    struct recent recent[RECENT_MAX];
    uint32_t recent_next;
    z_stream packing;
    z_stream unpacking;
    size_t bytes_max;
    uint8_t *packed;
    uint8_t *unpacked; /* has one more byte, which shows an excess */
};

struct deflater *deflater_open(size_t bytes_max)
{
    struct deflater *d = calloc(1, sizeof *d);
    if (d == NULL) {
        return NULL;
    }
    d->bytes_max = bytes_max;
    d->packed = malloc(bytes_max);
    d->unpacked = malloc(bytes_max + 1);
    /* The fastest level, because the loop waits for it. */
    if (d->packed == NULL || d->unpacked == NULL ||
        deflateInit2(&d->packing, Z_BEST_SPEED, Z_DEFLATED, RAW_WINDOW_BITS,
                     MEMORY_LEVEL, Z_DEFAULT_STRATEGY) != Z_OK ||
        inflateInit2(&d->unpacking, RAW_WINDOW_BITS) != Z_OK) {
        deflater_close(d);
        return NULL;
    }
    return d;
}

void deflater_close(struct deflater *d)
{
    if (d != NULL) {
        (void)deflateEnd(&d->packing);
        (void)inflateEnd(&d->unpacking);
        for (size_t i = 0; i < RECENT_MAX; i++) {
            free(d->recent[i].data);
        }
        free(d->packed);
        free(d->unpacked);
        free(d);
    }
}

static struct bytes pack(struct deflater *d, struct bytes message)
{
    const size_t n = message.n;
    z_stream *z = &d->packing;
    if (n > d->bytes_max || deflateReset(z) != Z_OK) {
        return message;
    }
    z->next_in = message.data;
    z->avail_in = (uInt)n;
    z->next_out = d->packed;
    z->avail_out = (uInt)n;
    if (deflate(z, Z_SYNC_FLUSH) != Z_OK || z->avail_out == 0) {
        return message;
    }
    const size_t packed_n = n - z->avail_out - sizeof tail;
    ASSERT(memcmp(d->packed + packed_n, tail, sizeof tail) == 0);
    return (struct bytes){d->packed, packed_n};
}

/* Replaces the oldest entry. Without memory, that one stays unused. */
static void remember(struct deflater *d, struct bytes message,
                     struct recent made)
{
    struct recent *r = &d->recent[d->recent_next];
    d->recent_next = (d->recent_next + 1) % RECENT_MAX;
    free(r->data);
    *r = made;
    r->data = malloc(r->n + r->packed_n);
    if (r->data != NULL) {
        memcpy(r->data, message.data, message.n);
        memcpy(r->data + message.n, d->packed, r->packed_n);
    }
}

struct bytes deflater_pack(struct deflater *d, struct bytes message)
{
    if (message.n == 0 || message.n > RECENT_BYTES_MAX) {
        return pack(d, message);
    }
    const uLong checksum = crc32(0, message.data, (uInt)message.n);
    for (size_t i = 0; i < RECENT_MAX; i++) {
        const struct recent *r = &d->recent[i];
        if (r->data != NULL && r->n == message.n && r->checksum == checksum &&
            memcmp(r->data, message.data, r->n) == 0) {
            return r->packed_n == 0
                       ? message
                       : (struct bytes){r->data + r->n, r->packed_n};
        }
    }
    const struct bytes packed = pack(d, message);
    remember(d, message,
             (struct recent){.n = message.n,
                             .packed_n = packed.n < message.n ? packed.n : 0,
                             .checksum = checksum});
    return packed;
}

static int feed(z_stream *z, struct bytes in)
{
    z->next_in = in.data;
    z->avail_in = (uInt)in.n;
    return in.n == 0 ? Z_OK : inflate(z, Z_SYNC_FLUSH);
}

/* Blocks may follow a final one, and refer to its data (RFC 7692, 7.2.3.4). */
static int go_on(struct deflater *d)
{
    z_stream *z = &d->unpacking;
    const uInt n = (uInt)(z->next_out - d->unpacked);
    if (inflateReset(z) != Z_OK ||
        inflateSetDictionary(z, d->unpacked, n) != Z_OK) {
        return Z_DATA_ERROR;
    }
    return inflate(z, Z_SYNC_FLUSH);
}

enum inflated deflater_unpack(struct deflater *d, struct bytes in, size_t limit,
                              struct bytes *out)
{
    /* in z_stream.data_type: the input ended between two blocks */
    static const int between_blocks = 128;
    z_stream *z = &d->unpacking;
    ASSERT(limit <= d->bytes_max);
    int result = inflateReset(z);
    z->next_out = d->unpacked;
    z->avail_out = (uInt)limit + 1;
    if (result == Z_OK) {
        result = feed(z, in);
    }
    for (int i = 0;
         i < FINAL_BLOCKS_MAX && result == Z_STREAM_END && z->avail_in > 0;
         i++) {
        result = go_on(d);
    }
    const size_t rest_n = z->avail_in;
    if (result == Z_OK) {
        result = feed(z, (struct bytes){tail, sizeof tail});
    }
    if (z->avail_out == 0) {
        return INFLATED_TOO_LONG;
    }
    if ((result != Z_STREAM_END || rest_n > 0) &&
        (result != Z_OK || (z->data_type & between_blocks) == 0)) {
        return INFLATED_MALFORMED;
    }
    *out = (struct bytes){d->unpacked, limit + 1 - z->avail_out};
    return INFLATED;
}
