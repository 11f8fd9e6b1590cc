/* search.h - chooses which parts of the history a story needs.
 *
 *   horizon      .      .    since                 until           head
 *      |---------x------x------[=====|=====|=====|=====|===|==|=|
 *            look-ups          <---- chunks, the newest first ----
 *
 * Neither the history nor the timeline has an index by time, so the search goes
 * back from the present in growing steps. Any session or term
 * of that time has either ended since, or is in the present. Its id or epoch is
 * the revision at which it began, so one look-up finds an older beginning. The
 * story thus knows a holder even if its grant is compacted.
 *
 * The caller adds the present to `facts`, calls why_search_begin(), reads what
 * why_search_next() names, and finally frees `facts`. No I/O happens here. */
#ifndef HEALTH_WHY_SEARCH_H
#define HEALTH_WHY_SEARCH_H

#include "health/why/facts.h"

enum why_extent {
    WHY_SEARCHING,
    WHY_COMPLETE,
    WHY_COMPACTED, /* the history doesn't reach back to since_ms */
    WHY_TRUNCATED, /* by events_max, or by why_search_stop() */
};

struct why_search {
    /* The caller sets these, and zeroes the rest. */
    uint64_t since_ms;
    uint64_t until_ms; /* UINT64_MAX: the present */
    uint64_t now_ms;
    size_t events_max;
    struct facts facts;
    bool lacks_sessions; /* the present didn't fit */

    enum why_extent extent;
    /* The facts are complete from this revision and time on. */
    uint64_t known_from;
    uint64_t known_from_ms;

    uint64_t horizon;
    size_t present_n;
    struct {
        uint64_t length; /* in revisions; it ends before known_from */
        uint64_t from;
        uint64_t from_ms; /* 0: unknown */
        uint64_t next;
        uint32_t pages_n;
        size_t facts_before_n;
    } chunk;
    uint64_t lookup; /* the next one's revision; 0: none is left */
    uint32_t lookups_n;
};

struct why_range {
    uint64_t from;
    uint64_t to;
};

/* `head`: a revision that isn't older than the present in `facts`. */
void why_search_begin(struct why_search *s, uint64_t head);
/* Names the next GetEvents. False: the search has ended. */
MUST_USE bool why_search_next(const struct why_search *s,
                              struct why_range *out);
/* These two take its answer: a page, or COMPACTED. */
void why_search_take(struct why_search *s, const Pb__EventsResult *page);
void why_search_compacted(struct why_search *s, uint64_t horizon);
/* Goes no further back. Look-ups may follow, which the caller may skip. */
void why_search_stop(struct why_search *s);

#endif
