/* history.h - recent event batches, encoded, in memory. Lagging watches read
 * them here, and older ones from the disk.
 *
 * A ring of bytes with an index by revision. The oldest batches make space for
 * new ones. Revisions without events aren't stored. While no watch lags, the
 * ring wraps after HISTORY_USUAL_BYTES: that part stays in the processor's
 * cache, and the rest takes memory only while it is needed.
 *
 * Owns its memory. Views are valid until the next put. */
#ifndef NODE_EVENTS_HISTORY_H
#define NODE_EVENTS_HISTORY_H

#include "util/base.h"

#define HISTORY_USUAL_BYTES (4u << 20)

struct history;

/* Returns NULL if memory is short. */
struct history *history_new(size_t bytes_n);
void history_free(struct history *h);
/* Empties the history, which then starts at `from`: after a start or an
 * install. */
void history_reset(struct history *h, uint64_t from);
/* Adds a batch. Revisions must rise. A batch larger than the ring empties
 * it. `lagging`: a watch is behind, so use the whole ring. */
void history_put(struct history *h, uint64_t revision, struct bytes batch,
                 bool lagging);
/* Replaces that revision's batch, if the history has a longer one. */
void history_shorten(struct history *h, uint64_t revision, struct bytes batch);
/* Drops the batches before `first`. */
void history_trim(struct history *h, uint64_t first);
/* Returns the revision from which the history is complete. */
uint64_t history_from(const struct history *h);
/* Returns the first batch with revision >= from; false: none. */
bool history_get(const struct history *h, uint64_t from, uint64_t *out_revision,
                 struct bytes *out_batch);

/* The size of a read of older events from the disk, beside so many others. One
 * turn may have to decode all their answers. */
static inline uint32_t history_read_bytes(uint32_t others_n)
{
    return (512u << 10) / (others_n + 2);
}

#endif
