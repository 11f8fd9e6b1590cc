/* census.h - about how many objects a checkpoint has, before it is loaded.
 * With that, the registry and its caller prepare the memory once, instead of
 * growing it row by row. Results don't depend on it. */
#ifndef SESSION_TABLE_CENSUS_H
#define SESSION_TABLE_CENSUS_H

#include "session/registry.h"

enum census_part {
    CENSUS_SESSIONS,
    CENSUS_DEVICES,
    CENSUS_GROUPS,
    CENSUS_RECORDS, /* of shared data */
    CENSUS_PARTS,
};

struct census {
    uint64_t n[CENSUS_PARTS];
};

/* `rows_n`: the number of rows, by the first byte of their keys. */
struct census census_of(const uint32_t rows_n[UINT8_MAX + 1]);

/* True if loading takes longer than a turn should. */
bool census_is_large(const struct census *c);

struct census_memory {
    void *at;
    size_t bytes_n;
};

/* Prepares a fresh registry for the rows. `out`: the memory that their objects
 * will fill without a gap. */
void census_expect(const struct census *c, struct registry *r,
                   struct census_memory out[CENSUS_PARTS]);

#endif
