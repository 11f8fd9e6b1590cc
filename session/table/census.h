/* census.h - how many objects a checkpoint has, counted before it is loaded.
 * With that, the registry and its caller prepare the memory once, instead of
 * growing it row by row. Results don't depend on it. */
#ifndef SESSION_TABLE_CENSUS_H
#define SESSION_TABLE_CENSUS_H

#include "session/registry.h"

enum census_part {
    CENSUS_SESSIONS,
    CENSUS_DEVICES,
    CENSUS_GROUPS,
    CENSUS_PARTS,
};

struct census {
    uint64_t n[CENSUS_PARTS];
};

void census_add(struct census *c, struct bytes row_key);

struct census_memory {
    void *at;
    size_t bytes_n;
};

/* Prepares a fresh registry for the rows. `out`: the memory that their objects
 * will fill without a gap. */
void census_expect(const struct census *c, struct registry *r,
                   struct census_memory out[CENSUS_PARTS]);

#endif
