#include "session/shared/layout.h"

#include <string.h>

/* The flags after `writer_n` take one byte. */
#define ITEM_FIELDS_BYTES (offsetof(struct shared_item, writer_n) + 2)
#define ITEM_BYTES        (offsetof(struct shared_record, item) + ITEM_FIELDS_BYTES)
#define FACTS_N           5u
#define WIDTH_BITS        3u
#define WIDTH_FULL        7u /* stands for eight bytes */

static_assert(GROUP_DATA_BYTES + CHUNK_DATA_BYTES + sizeof(pool_index) <=
                  (CELL_BINS - 1) * CELL_BYTES,
              "the longest record has a bin");
static_assert(KEY_BYTES_MAX + NAME_BYTES_MAX + PAYLOAD_BYTES_MAX < 1u << 17,
              "fits blob_n");

/* --- facts ---------------------------------------------------------------- */

static uint32_t width_of(uint64_t value)
{
    const uint32_t bits =
        value == 0 ? 0 : 64u - (uint32_t)__builtin_clzll(value);
    return (uint32_t)min_u64((bits + 7) / 8, WIDTH_FULL);
}

static uint32_t fact_bytes(uint32_t widths, uint32_t fact)
{
    const uint32_t width = widths >> WIDTH_BITS * fact & WIDTH_FULL;
    return width + (width == WIDTH_FULL);
}

static uint32_t facts_bytes(uint32_t widths)
{
    uint32_t n = 0;
    for (uint32_t i = 0; i < FACTS_N; i++) {
        n += fact_bytes(widths, i);
    }
    return n;
}

/* Reads the next fact, and moves on. */
static uint64_t fact_take(const uint8_t **at, uint32_t n)
{
    uint64_t value = 0;
    for (uint32_t i = 0; i < n; i++) {
        value |= (uint64_t)(*at)[i] << 8 * i;
    }
    *at += n;
    return value;
}

/* The expiry comes first, because each read of a key asks for it. */
uint64_t item_expires_ms(const struct shared_item *item)
{
    const uint8_t *at = (const uint8_t *)item + ITEM_FIELDS_BYTES;
    return fact_take(&at, fact_bytes(item->widths, 0));
}

struct item_facts item_facts(const struct shared_item *item)
{
    const uint8_t *at = (const uint8_t *)item + ITEM_FIELDS_BYTES;
    struct item_facts f;
    f.expires_ms = fact_take(&at, fact_bytes(item->widths, 0));
    f.write_id = fact_take(&at, fact_bytes(item->widths, 1));
    f.base = fact_take(&at, fact_bytes(item->widths, 2));
    f.written_ms = fact_take(&at, fact_bytes(item->widths, 3));
    f.wall_ms = fact_take(&at, fact_bytes(item->widths, 4));
    return f;
}

/* --- new records ---------------------------------------------------------- */

/* A record's bin is its number of cells. */
static pool_index take(struct registry *r, enum record_kind kind, size_t bytes,
                       size_t blob_n)
{
    struct cells *cells = &r->shared.cells;
    struct pool *records = &r->pools[OBJECT_RECORD];
    bytes += blob_n % CHUNK_DATA_BYTES;
    bytes += blob_n >= CHUNK_DATA_BYTES ? sizeof(pool_index) : 0;
    const uint8_t cells_n = (uint8_t)((bytes + CELL_BYTES - 1) / CELL_BYTES);
    const pool_index s = cells_push(cells, cells_n, cells_n);
    records->high = (cells->pages.high + 1) * CELLS_PER_PAGE - 1;
    records->live++;
    record_at(r, s)->object.kind = (uint8_t)kind;
    record_at(r, s)->object.cells_n = cells_n;
    r->objects_n[OBJECT_RECORD]++;
    dirty_mark(r, OBJECT_RECORD, s);
    return s;
}

pool_index layout_item(struct registry *r, const struct item_seed *seed)
{
    const struct item_facts *f = &seed->facts;
    const uint64_t facts[FACTS_N] = {f->expires_ms, f->write_id, f->base,
                                     f->written_ms, f->wall_ms};
    const struct bytes parts[] = {seed->key, seed->writer, seed->value};
    const size_t blob_n = seed->key.n + seed->writer.n + seed->value.n;
    const bool is_due = seed->key.n > 0 && f->expires_ms != 0;
    uint32_t widths = 0;
    for (uint32_t i = 0; i < FACTS_N; i++) {
        widths |= width_of(facts[i]) << WIDTH_BITS * i;
    }
    const pool_index s =
        take(r, seed->key.n > 0 ? RECORD_VERSION : RECORD_MESSAGE,
             ITEM_BYTES + facts_bytes(widths) + (is_due ? sizeof(uint32_t) : 0),
             blob_n);
    struct shared_item *item = &record_at(r, s)->item;
    item->revision = seed->revision;
    item->blob_n = (uint32_t)blob_n & 0x1ffff;
    item->widths = widths & 0x7fff;
    item->key_n = (uint8_t)seed->key.n;
    item->writer_n = (uint8_t)seed->writer.n;
    item->deleted = seed->deleted;
    item->expired = seed->expired;
    item->leader_only = seed->leader_only;
    uint8_t *at = (uint8_t *)record_at(r, s) + ITEM_BYTES;
    for (uint32_t i = 0; i < FACTS_N; i++) {
        for (uint32_t k = 0; k < fact_bytes(widths, i); k++) {
            *at++ = (uint8_t)(facts[i] >> 8 * k);
        }
    }
    blob_put(&r->shared.cells, record_blob(r, s), parts, countof(parts));
    return s;
}

pool_index layout_group_data(struct registry *r, enum record_kind kind,
                             struct bytes name)
{
    ASSERT(kind == RECORD_GROUP_DATA || kind == RECORD_TOMBSTONE);
    ASSERT(name.n <= GROUP_DATA_NAME_BYTES_MAX);
    const pool_index s = take(r, kind, GROUP_DATA_BYTES, name.n);
    record_at(r, s)->group_data.name_n = (uint16_t)name.n;
    blob_put(&r->shared.cells, record_blob(r, s), &name, 1);
    return s;
}

pool_index layout_dedup(struct registry *r)
{
    return take(r, RECORD_DEDUP, DEDUP_BYTES, 0);
}

/* --- parts ---------------------------------------------------------------- */

static uint32_t *last_word(const struct registry *r, pool_index s)
{
    uint32_t *words = cells_at(&r->shared.cells, s);
    return words +
           record_at(r, s)->object.cells_n * (CELL_BYTES / sizeof *words) - 1;
}

struct blob record_blob(const struct registry *r, pool_index s)
{
    const struct shared_record *record = record_at(r, s);
    struct blob b = {.head = cells_at(&r->shared.cells, s)};
    if (record_is_item(r, s)) {
        b.head += ITEM_BYTES + facts_bytes(record->item.widths);
        b.n = record->item.blob_n;
    } else if (record_kind(r, s) != RECORD_DEDUP) {
        b.head += GROUP_DATA_BYTES;
        b.n = record->group_data.name_n;
    }
    b.chunks = b.n >= CHUNK_DATA_BYTES ? last_word(r, s) : NULL;
    return b;
}

void record_get(const struct registry *r, pool_index s, uint8_t *out, size_t n)
{
    blob_get(&r->shared.cells, record_blob(r, s), out, n);
}

bool record_begins(const struct registry *r, pool_index s, struct bytes start)
{
    return blob_begins(&r->shared.cells, record_blob(r, s), start);
}

bool record_ends(const struct registry *r, pool_index s, struct bytes end)
{
    return blob_ends(&r->shared.cells, record_blob(r, s), end);
}

uint32_t *record_due_at(const struct registry *r, pool_index s)
{
    struct shared_record *record = record_at(r, s);
    if (record_kind(r, s) == RECORD_GROUP_DATA) {
        return &record->group_data.due_at;
    }
    if (record_kind(r, s) != RECORD_VERSION ||
        fact_bytes(record->item.widths, 0) == 0) {
        return NULL;
    }
    return last_word(r, s) - (record->item.blob_n >= CHUNK_DATA_BYTES);
}
