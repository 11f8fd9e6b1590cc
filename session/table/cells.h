/* cells.h - objects of many sizes in one piece of memory, without holes.
 *
 *     bin  9:  [ a a a a ] <-- [ a a . . ]      a page has objects of one bin
 *     bin 12:  [ b b b ] <-- [ b . . ]          only its top page has space
 *
 * A bin is a stack. To free another object than its last one, the owner moves
 * the last one there. So the pages in use follow from the objects that exist,
 * whatever came and went before, and any bin can take a free page.
 *
 * An object's index is the number of its first cell. Owns no memory. */
#ifndef SESSION_TABLE_CELLS_H
#define SESSION_TABLE_CELLS_H

#include "session/table/pool.h"

#define CELL_BYTES      8u
#define CELLS_PER_PAGE  1024u
#define CELL_PAGE_BYTES (CELLS_PER_PAGE * CELL_BYTES)
#define CELL_BINS       56u

/* The first cell of a page. */
struct cell_page {
    pool_index below; /* the bin's page before this one */
    uint16_t objects_n;
    uint8_t bin;
    uint8_t cells_n; /* of each object */
};

struct cells {
    struct pool pages;
    pool_index tops[CELL_BINS];
};

static inline void *cells_at(const struct cells *c, pool_index s)
{
    ASSERT(s / CELLS_PER_PAGE - 1 < c->pages.high);
    return c->pages.base + (size_t)s * CELL_BYTES;
}

/* Returns a zeroed object. All objects of a bin have the same size. */
pool_index cells_push(struct cells *c, uint8_t bin, uint8_t cells_n);
/* The bin isn't empty. */
pool_index cells_last(const struct cells *c, uint8_t bin);
/* Zeroes and frees the bin's last object. */
void cells_pop(struct cells *c, uint8_t bin);
/* Walks the objects of all bins from `bin_min` on; 0 starts and ends. */
pool_index cells_after(const struct cells *c, uint8_t bin_min, pool_index s);
/* Asserts that each page is in one bin, and full unless it is the top. Returns
 * the number of objects. */
uint32_t cells_check(const struct cells *c);

#endif
