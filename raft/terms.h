/* terms.h - the term of every entry in the log, as runs.
 *
 *      base (7^2)   runs: [8^2 ........][15^3 ..][19^5 .............] last
 *
 * A log of millions of entries has few terms. So the terms are a ring of runs
 * (first index, term), and a lookup is a binary search. The ring holds
 * TERMS_MAX runs. Each election can add one, so a node stops campaigning when
 * the ring is nearly full, until the log is trimmed.
 *
 * Owns its memory. Invariants (terms_check): runs are contiguous, ascend in
 * index and term, and cover base+1 .. last. `base` is the entry before the
 * first; its term is still known. */
#ifndef RAFT_TERMS_H
#define RAFT_TERMS_H

#include "raft/types.h"

#define TERMS_MAX 4096

struct terms {
    struct raft_pos base;
    raft_index last;
    struct raft_pos runs[TERMS_MAX];
    uint32_t head;
    uint32_t n;
};

/* Empties the log: its next entry comes after `base`. */
void terms_reset(struct terms *t, struct raft_pos base);

/* Adds n entries of one term, which isn't below the last entry's. Returns false
 * and changes nothing if no run is free. */
bool terms_append(struct terms *t, uint32_t n, raft_term term);

/* Drops `from` and all later entries; base.index < from. */
void terms_truncate(struct terms *t, raft_index from);

/* Drops entries up to `index` (base.index .. last), which becomes the base. */
void terms_compact(struct terms *t, raft_index index);

/* Drops the oldest run to make space at boot. Returns the new base index. */
raft_index terms_drop_oldest(struct terms *t);

/* Returns the term at `index`, or 0 if that isn't in base.index .. last. */
raft_term terms_at(const struct terms *t, raft_index index);

struct raft_pos terms_last(const struct terms *t);

/* Returns the first index of the run that contains `index` (base.index+1 ..
 * last). */
raft_index terms_run_first(const struct terms *t, raft_index index);

/* Returns the largest index <= `index` whose term is <= `term`, or 0 if that
 * lies before the base. Used for conflict hints. */
raft_index terms_find(const struct terms *t, raft_index index, raft_term term);

/* Returns how many runs can still be added. */
uint32_t terms_room(const struct terms *t);

void terms_check(const struct terms *t);

#endif
