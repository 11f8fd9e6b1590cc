/* timeline_page.h - many records of the timeline in one TimelinePage, for a
 * peer or for a snapshot's file.
 *
 *   records   an LZ4 block of `records_bytes` bytes
 *   record    key:8 value_n:4 value
 *
 * Numbers are big-endian, and the keys rise. Owns no memory. */
#ifndef NODE_TIMELINE_TIMELINE_PAGE_H
#define NODE_TIMELINE_TIMELINE_PAGE_H

#include "node/timeline/timeline.h"

/* A page is made from a read of this size. */
#define TIMELINE_PAGE_BYTES (256u << 10)

/* Makes a page of the store's answer, without the events that the list erases.
 * It lives in the arena. */
Pb__TimelinePage *timeline_page_make(const struct store_event *read,
                                     const struct erasures *list,
                                     struct arena *a);

struct timeline_page_reader {
    struct bytes rest;
    bool malformed;
    struct arena *arena;
    size_t mark;
    /* The current record, which is valid until the next one. */
    uint64_t key;
    Pb__TimelineRecord *record;
};

/* The reader uses the rest of the arena. */
struct timeline_page_reader timeline_page_open(const Pb__TimelinePage *page,
                                               struct arena *a);
/* False: the page has ended, or is `malformed`. */
bool timeline_page_next(struct timeline_page_reader *r);

#endif
