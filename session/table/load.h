/* load.h - registry_load_row() in steps, for large checkpoints.
 *
 *     load_read_row --> load_fetch --> load_add_row
 *     any thread        optional       in key order
 *
 * Owns nothing. */
#ifndef SESSION_TABLE_LOAD_H
#define SESSION_TABLE_LOAD_H

#include "session/registry.h"

#define LOAD_FETCH_MAX 32u

struct load_row {
    struct bytes key;
    struct bytes value;
    uint64_t hash;
    uint8_t kind; /* enum row_kind; 0: none */
    /* NULL: it is invalid, or of a kind that load_add_row() decodes */
    const void *message;
};

/* Hashes and decodes a row. The result points into its bytes and the arena. */
struct load_row load_read_row(struct bytes key, struct bytes value,
                              struct arena *arena);
/* Asks the processor for the objects that up to LOAD_FETCH_MAX rows will need.
 * Only the time depends on it. */
void load_fetch(const struct registry *r, const struct load_row *rows,
                uint32_t rows_n);
/* Like registry_load_row(), but doesn't reset `scratch`. */
MUST_USE enum baton_status load_add_row(struct registry *r,
                                        const struct load_row *row,
                                        struct arena *scratch);

#endif
