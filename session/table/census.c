#include "session/table/census.h"

#include "session/table/devices.h"
#include "session/table/rows.h"

#define LARGE_SESSIONS 20000u
/* As many rows as those sessions have with their devices and groups. */
#define LARGE_RECORDS    (3 * LARGE_SESSIONS)
#define RECORD_CELLS_MIN 8u /* of an item with one byte */

struct census census_of(const uint32_t rows_n[UINT8_MAX + 1])
{
    return (struct census){{[CENSUS_SESSIONS] = rows_n[ROW_SESSION],
                            [CENSUS_DEVICES] = rows_n[ROW_DEVICE],
                            [CENSUS_GROUPS] = rows_n[ROW_GROUP],
                            [CENSUS_RECORDS] = rows_n[ROW_SHARED]}};
}

bool census_is_large(const struct census *c)
{
    return c->n[CENSUS_SESSIONS] >= LARGE_SESSIONS ||
           c->n[CENSUS_RECORDS] >= LARGE_RECORDS;
}

static struct census_memory memory_of(const struct pool *p, uint64_t n)
{
    ASSERT(p->high == 0);
    return (struct census_memory){p->base,
                                  min_u64(n, p->capacity) * p->item_bytes};
}

void census_expect(const struct census *c, struct registry *r,
                   struct census_memory out[CENSUS_PARTS])
{
    table_expect(&r->sessions, c->n[CENSUS_SESSIONS]);
    table_expect(&r->shared.table, c->n[CENSUS_RECORDS]);
    table_expect(&r->groups, c->n[CENSUS_GROUPS]);
    if (c->n[CENSUS_DEVICES] > DEVICES_WALKED_MAX * c->n[CENSUS_GROUPS]) {
        table_expect(&r->devices, c->n[CENSUS_DEVICES]);
    }
    out[CENSUS_SESSIONS] =
        memory_of(&r->pools[OBJECT_SESSION], c->n[CENSUS_SESSIONS]);
    out[CENSUS_DEVICES] =
        memory_of(&r->pools[OBJECT_DEVICE], c->n[CENSUS_DEVICES]);
    out[CENSUS_GROUPS] =
        memory_of(&r->pools[OBJECT_GROUP], c->n[CENSUS_GROUPS]);
    out[CENSUS_RECORDS] = memory_of(&r->pools[OBJECT_RECORD],
                                    c->n[CENSUS_RECORDS] * RECORD_CELLS_MIN);
}
