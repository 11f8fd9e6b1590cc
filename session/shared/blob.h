/* blob.h - byte strings of any length, as chains of equal chunks.
 *
 *     blob --> [ next | 60 bytes ] --> [ next | 60 bytes ] --> [ 0 | rest ]
 *
 * Any free chunk fits anywhere, so the pool can't fragment: whether a string
 * fits depends only on the lengths of the others, which all replicas know. The
 * owner of a blob keeps its length. Freed chunks are zeroed. */
#ifndef SESSION_SHARED_BLOB_H
#define SESSION_SHARED_BLOB_H

#include "session/table/pool.h"

#define CHUNK_DATA_BYTES 60u

struct chunk {
    slot next;
    uint8_t data[CHUNK_DATA_BYTES];
};

/* Stores the parts one after another. Returns 0 if all are empty. */
slot blob_put(struct pool *chunks, const struct bytes *parts, size_t parts_n);
/* Copies the first `n` bytes. */
void blob_get(const struct pool *chunks, slot blob, uint8_t *out, size_t n);
/* True if the blob begins with `start`. It must be at least as long. */
bool blob_begins(const struct pool *chunks, slot blob, struct bytes start);
void blob_drop(struct pool *chunks, slot blob);
uint32_t blob_chunks(const struct pool *chunks, slot blob);

#endif
