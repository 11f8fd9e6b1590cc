/* flapping.h - finds the leaders and named roles whose terms keep ending in a
 * failure, or whose leader keeps reporting that its work fails.
 *
 * A small table counts such ends by a hash of the baton's names. Only the few
 * batons that reach the limit keep their names, and any erasure drops those.
 * Time is the events' own, so a replay of the log gives the same result.
 * Owns no memory. Zeroed memory is an empty table. */
#ifndef NODE_OVERVIEW_FLAPPING_H
#define NODE_OVERVIEW_FLAPPING_H

#include "proto/codec.h"

/* A baton flaps after so many failed terms within this time. */
#define FLAPPING_ENDS      10u
#define FLAPPING_WINDOW_MS 600000u
/* It is listed for this long after its last failed term. */
#define FLAPPING_LISTED_MS 300000u
#define FLAPPING_NAMED_MAX 4u

struct flapping_count {
    uint64_t baton; /* a hash of its names */
    uint64_t first_ms;
    uint64_t last_ms;
    uint32_t ends_n;
};

struct flapping_baton {
    struct flapping_count count; /* all 0: the place is free */
    Pb__EndReason end_reason;    /* END_NONE: it counts reports */
    char namespace_name[NAME_BYTES_MAX + 1];
    char group[NAME_BYTES_MAX + 1];
    char role[NAME_BYTES_MAX + 1]; /* empty: the group's leader */
};

struct flapping {
    struct flapping_count counts[1024];
    struct flapping_baton named[FLAPPING_NAMED_MAX];
};

/* Takes any event, and ignores all but those ends and reports. */
void flapping_put(struct flapping *f, const Pb__Event *e);
void flapping_forget_names(struct flapping *f);
/* Fills `out->flapping`, which points into `f` and the arena. */
void flapping_list(struct flapping *f, uint64_t wall_ms, struct arena *a,
                   Pb__Checkup *out);

#endif
