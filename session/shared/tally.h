/* tally.h - the sums of each namespace's shelves, and its limit. A tally exists
 * while its namespace has shelves. It follows from them, so it has no row, and
 * its first shelf has its name. For the files of session/ alone. */
#ifndef SESSION_SHARED_TALLY_H
#define SESSION_SHARED_TALLY_H

#include "session/shared/shelf.h"

static inline struct shared_tally *tally_at(const struct registry *r, slot s)
{
    return pool_at(&r->shared.tallies, s);
}

/* Returns an empty tally if the namespace has no shelf. */
const struct shared_tally *tally_of(const struct registry *r,
                                    struct bytes namespace_name);
/* Returns the most bytes to which a write may bring the namespace's tally. */
uint64_t tally_bytes_max(const struct registry *r, struct bytes namespace_name);

/* --- for shelf.c ---------------------------------------------------------- */
/* Finds or makes a tally. A new one must get a shelf before the next search. */
slot tally_need(struct registry *r, struct bytes namespace_name);
/* Removes the tally if it has no shelf left. */
void tally_trim(struct registry *r, slot tally);
/* Counts more or fewer bytes that can't give way. */
void tally_count(struct registry *r, slot tally, int64_t bytes);

#endif
