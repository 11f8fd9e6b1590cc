/* entries.h - recent log entries with their data, in memory. raft/ knows only
 * their positions.
 *
 *     first ......................................... last
 *     [ applied, kept for slow peers ][ not applied yet ]
 *
 * A ring of records and a ring of bytes. At their full size, appending drops
 * the oldest entries. Check entries_fits() before accepting new ones, so that
 * none is dropped before it is applied. After a restart the log can be longer
 * than the ring; then the node reads the rest from the store.
 *
 * Owns its memory. Views are valid until the next append. Invariant: last + 1 -
 * first <= capacity; the bytes of entries don't overlap. */
#ifndef NODE_LOG_ENTRIES_H
#define NODE_LOG_ENTRIES_H

#include "store/store.h"

struct entries;

/* Returns NULL if memory is short. entries_n must be a power of two. */
struct entries *entries_new(uint32_t entries_n, size_t bytes_n);
void entries_free(struct entries *e);

/* Drops all entries. The log continues after `before`, whose chain hash is
 * `chain`. */
void entries_reset(struct entries *e, struct raft_pos before, uint64_t chain);

/* True if n more entries of this total size fit without dropping one above
 * `applied`. */
bool entries_fits(const struct entries *e, uint32_t n, size_t bytes_n,
                  raft_index applied);
/* Copies the entry, whose index must be last + 1. Drops the oldest ones as
 * needed. */
void entries_append(struct entries *e, const struct store_entry *entry);
/* Drops the entries before `first`, which must be applied. */
void entries_trim(struct entries *e, raft_index first);
/* Drops `from` and all later entries. */
void entries_truncate(struct entries *e, raft_index from);

/* Returns false if the entry isn't in memory. */
bool entries_get(const struct entries *e, raft_index index,
                 struct store_entry *out);
raft_index entries_first(const struct entries *e); /* last + 1 if empty */
raft_index entries_last(const struct entries *e);
/* Returns the chain hash at `index`, or at the position before the first entry.
 * False: unknown. */
bool entries_chain(const struct entries *e, raft_index index, uint64_t *out);
/* Returns the stamp of the last appended entry. A log's stamps never fall. */
uint64_t entries_time_ms(const struct entries *e);
/* Sets the lowest stamp for the next entry, after a start or an install. */
void entries_set_time(struct entries *e, uint64_t time_ms);

#endif
