/* blob.h - byte strings of any length, without slack.
 *
 *     record: [ ... | head: n % 256 bytes | chunks ]
 *                                              '--> [ 256 bytes ] --> [ 256 ]
 *
 * The first bytes lie in the owner's record, so a short string needs no chunk.
 * Chunks have a bin of their own (cells.h), and move when others are freed. */
#ifndef SESSION_SHARED_BLOB_H
#define SESSION_SHARED_BLOB_H

#include "session/table/cells.h"

#define CHUNK_DATA_BYTES 256u
#define CHUNK_BIN        0u

/* A view of the owner's fields, which lie in the same cells. */
struct blob {
    uint8_t *head;
    pool_index *chunks; /* NULL: it is shorter than a chunk */
    uint32_t n;
};

/* Stores the parts one after another. They have `n` bytes together. */
void blob_put(struct cells *cells, struct blob b, const struct bytes *parts,
              size_t parts_n);
/* Overwrites the first bytes. */
void blob_replace(struct cells *cells, struct blob b, struct bytes start);
/* Copies the first `n` bytes. */
void blob_get(const struct cells *cells, struct blob b, uint8_t *out, size_t n);
/* True if the blob begins with `start`. It must be at least as long. */
bool blob_begins(const struct cells *cells, struct blob b, struct bytes start);
/* Likewise for its last bytes. */
bool blob_ends(const struct cells *cells, struct blob b, struct bytes end);
/* Zeroes the bytes, and frees the chunks. */
void blob_drop(struct cells *cells, struct blob b);
/* Call this after the owner has moved. */
void blob_moved(struct cells *cells, struct blob b);
/* Asserts the links of the chunks, and returns their number. */
uint32_t blob_check(const struct cells *cells, struct blob b);

#endif
