#include "node/events/history.h"

#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "node/memory/reserve.h"
#include "node/memory/ring.h"

struct event_record {
    uint64_t revision;
    uint64_t at; /* counted without wrapping */
    size_t n;
};

struct history {
    size_t bytes_n;
    uint64_t head;  /* position in `bytes`, counted without wrapping */
    uint64_t first; /* first and end count records without wrapping */
    uint64_t end;
    uint64_t from;
    size_t touched_n; /* bytes from the start that may have memory */
    uint8_t *bytes;
    struct ring records;
};

struct history *history_new(size_t bytes_n)
{
    struct history *h = calloc(1, sizeof *h);
    if (h == NULL) {
        return NULL;
    }
    h->bytes_n = bytes_n;
    uint32_t records_n = 1024;
    /* Batches rarely have less than 64 bytes, so this many records suffice. */
    while (records_n < bytes_n / 64 && records_n < (1u << 24)) {
        records_n *= 2;
    }
    h->bytes = malloc(bytes_n);
    if (h->bytes == NULL ||
        !ring_init(&h->records, sizeof(struct event_record), records_n)) {
        history_free(h);
        return NULL;
    }
    h->from = 1;
    return h;
}

void history_free(struct history *h)
{
    if (h == NULL) {
        return;
    }
    free(h->bytes);
    ring_fini(&h->records);
    free(h);
}

void history_reset(struct history *h, uint64_t from)
{
    h->head = 0;
    h->first = h->end;
    h->from = from;
}

static struct event_record *record_at(const struct history *h, uint64_t i)
{
    return ring_at(&h->records, i);
}

static void forget_first(struct history *h)
{
    ASSERT(h->first < h->end);
    h->from = record_at(h, h->first)->revision + 1;
    h->first++;
}

/* A lap has ended at `offset`, so nothing behind that is in use. Returns the
 * memory that a lagging watch took, with the names in it. */
static void give_back(struct history *h, size_t offset)
{
    const size_t page_bytes = (size_t)sysconf(_SC_PAGESIZE);
    const size_t from = offset + -(uintptr_t)(h->bytes + offset) % page_bytes;
    if (h->touched_n >= from + page_bytes) {
        reserve_give_back(h->bytes + from,
                          (h->touched_n - from) / page_bytes * page_bytes);
        h->touched_n = from;
    }
}

void history_put(struct history *h, uint64_t revision, struct bytes batch,
                 bool lagging)
{
    ASSERT(h->first == h->end || revision > record_at(h, h->end - 1)->revision);
    if (batch.n > h->bytes_n / 2) {
        history_reset(h, revision + 1);
        return;
    }
    uint64_t at = h->head;
    size_t offset = (size_t)(at % h->bytes_n);
    if (offset + batch.n > h->bytes_n ||
        (!lagging && offset >= HISTORY_USUAL_BYTES)) {
        at += h->bytes_n - offset;
    }
    while (h->first < h->end &&
           at + batch.n - record_at(h, h->first)->at > h->bytes_n) {
        forget_first(h);
    }
    if (h->end - h->first == h->records.n &&
        !ring_grow(&h->records, h->first, h->end)) {
        forget_first(h);
    }
    if (at != h->head && !lagging) {
        give_back(h, offset);
    }
    offset = (size_t)(at % h->bytes_n);
    h->touched_n = max_u64(h->touched_n, offset + batch.n);
    fetch_further(h->bytes + offset, batch.n);
    fetch_further(record_at(h, h->end), 1);
    fetch_further(record_at(h, h->first), 1);
    memcpy(h->bytes + offset, batch.data, batch.n);
    *record_at(h, h->end) =
        (struct event_record){.revision = revision, .at = at, .n = batch.n};
    h->end++;
    h->head = at + batch.n;
}

uint64_t history_from(const struct history *h)
{
    return h->from;
}

/* Returns the first record with revision >= from; NULL: none. */
static struct event_record *find(const struct history *h, uint64_t from)
{
    uint64_t low = h->first;
    uint64_t high = h->end;
    while (low < high) {
        uint64_t middle = low + (high - low) / 2;
        if (record_at(h, middle)->revision < from) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return low == h->end ? NULL : record_at(h, low);
}

void history_shorten(struct history *h, uint64_t revision, struct bytes batch)
{
    struct event_record *r = revision < h->from ? NULL : find(h, revision);
    if (r != NULL && r->revision == revision && batch.n < r->n) {
        uint8_t *at = h->bytes + r->at % h->bytes_n;
        memcpy(at, batch.data, batch.n);
        memset(at + batch.n, 0, r->n - batch.n);
        r->n = batch.n;
    }
}

void history_trim(struct history *h, uint64_t first)
{
    while (h->first < h->end && record_at(h, h->first)->revision < first) {
        forget_first(h);
    }
}

bool history_get(const struct history *h, uint64_t from, uint64_t *out_revision,
                 struct bytes *out_batch)
{
    const struct event_record *r = find(h, from);
    if (r == NULL) {
        return false;
    }
    *out_revision = r->revision;
    *out_batch = (struct bytes){h->bytes + r->at % h->bytes_n, r->n};
    return true;
}
