/* lineage.h - how a node proves that its disk isn't an old copy (R21).
 *
 * Counting starts isn't enough: an old copy that is started often enough
 * catches up. So each start draws a random number, and the cluster records it.
 * After a crash, a node may not know whether its number was recorded. So it
 * keeps its numbers back to the last one that it knows to be recorded; the
 * current record is among them. An old copy can't have a number that was drawn
 * later:
 *
 *     record   start        own   before   matches
 *     -        1            A     -        no record yet: accepted
 *     A        2            B     A        A
 *     A        3            C     A B      A: start 2 wasn't recorded, or
 *                                          the node didn't learn of it
 *     C        4            D     C        C
 *     C        copy of 2    E     A B      none: refused, always
 *
 * After LINEAGE_BEFORE_MAX (eight) unconfirmed starts in a row, a node draws no
 * new number until one is confirmed. */
#ifndef DOMAIN_LINEAGE_H
#define DOMAIN_LINEAGE_H

#include "util/base.h"

#define LINEAGE_BEFORE_MAX 8u

struct lineage {
    uint64_t own; /* number of this start; 0: not drawn yet */
    /* earlier ones, oldest first, then zeros */
    uint64_t before[LINEAGE_BEFORE_MAX];
    /* the start for which the oldest was recorded; 0: none */
    uint64_t before_boot;
};

/* The cluster's record of a node; own 0: none. */
struct lineage_record {
    uint64_t own;
    uint64_t boot;
};

/* True if the node's numbers match the record. A record older than the node's
 * own knowledge proves nothing: its sender is behind. */
static inline bool lineage_shows(const struct lineage *l,
                                 const struct lineage_record *record)
{
    bool shows = record->own == 0 || record->own == l->own ||
                 record->boot < l->before_boot;
    for (size_t i = 0; i < LINEAGE_BEFORE_MAX; i++) {
        shows = shows || record->own == l->before[i];
    }
    return shows;
}

/* Returns the lineage for a new start with the number `drawn`, or the old one
 * if there is no room for another. `seen` is the record that the node knows. */
static inline struct lineage lineage_next(const struct lineage *l,
                                          const struct lineage_record *seen,
                                          uint64_t drawn)
{
    struct lineage next = {.own = drawn, .before_boot = l->before_boot};
    size_t n = 0;
    for (size_t i = 0; i <= LINEAGE_BEFORE_MAX; i++) {
        uint64_t one = i < LINEAGE_BEFORE_MAX ? l->before[i] : l->own;
        if (one != 0 && one == seen->own) {
            /* Earlier numbers can't be the record any more. */
            next = (struct lineage){.own = drawn, .before_boot = seen->boot};
            n = 0;
        }
        if (one != 0 && n == LINEAGE_BEFORE_MAX) {
            return *l;
        }
        if (one != 0) {
            next.before[n++] = one;
        }
    }
    return next;
}

#endif
