#include "node/log/entries.h"

#include <stdlib.h>
#include <string.h>

#include "node/memory/ring.h"

struct entry_record {
    raft_term term;
    uint64_t time_ms;
    uint64_t chain;
    uint64_t at; /* position in `bytes`, counted without wrapping */
    uint32_t n;
    uint32_t kind;
};

struct entries {
    raft_index first;
    raft_index last;
    uint64_t before_chain; /* chain hash at first - 1 */
    bool before_known;
    uint64_t time_ms;
    /* position in `bytes` for the next entry, counted without wrapping */
    uint64_t head;
    struct ring records; /* by index */
    struct ring bytes;
};

struct entries *entries_new(uint32_t entries_n, size_t bytes_n)
{
    ASSERT(entries_n > 0 && (entries_n & (entries_n - 1)) == 0);
    ASSERT(bytes_n > 0);
    struct entries *e = calloc(1, sizeof *e);
    if (e == NULL) {
        return NULL;
    }
    if (!ring_init(&e->records, sizeof(struct entry_record), entries_n) ||
        !ring_init(&e->bytes, 1, bytes_n)) {
        entries_free(e);
        return NULL;
    }
    e->first = 1;
    return e;
}

void entries_free(struct entries *e)
{
    if (e == NULL) {
        return;
    }
    ring_fini(&e->records);
    ring_fini(&e->bytes);
    free(e);
}

void entries_reset(struct entries *e, struct raft_pos before, uint64_t chain)
{
    e->first = before.index + 1;
    e->last = before.index;
    e->before_chain = chain;
    e->before_known = true;
    e->head = 0;
    e->time_ms = 0;
}

static struct entry_record *record_at(const struct entries *e, raft_index index)
{
    ASSERT(index >= e->first);
    ASSERT(index <= e->last);
    return ring_at(&e->records, index);
}

/* Returns where an entry's bytes go. They are never split: an entry that would
 * wrap starts at the beginning of the ring. */
static uint64_t place(const struct entries *e, size_t n)
{
    const uint64_t at = ring_offset(&e->bytes, e->head);
    return at + n > e->bytes.n ? e->head + (e->bytes.n - at) : e->head;
}

static uint64_t tail(const struct entries *e)
{
    return e->first > e->last ? e->head : record_at(e, e->first)->at;
}

bool entries_fits(const struct entries *e, uint32_t n, size_t bytes_n,
                  raft_index applied)
{
    raft_index keep = max_u64(applied + 1, e->first);
    uint64_t held = e->last >= keep ? e->last + 1 - keep : 0;
    if (held + n > e->records.n_max) {
        return false;
    }
    uint64_t kept_from = held == 0 ? e->head : record_at(e, keep)->at;
    /* An entry can waste up to its own size where the ring wraps: count it
     * twice. */
    return e->head - kept_from + 2 * (uint64_t)bytes_n <= e->bytes.n_max;
}

static void forget_first(struct entries *e)
{
    e->before_chain = record_at(e, e->first)->chain;
    e->before_known = true;
    e->first++;
}

void entries_trim(struct entries *e, raft_index first)
{
    ASSERT(first <= e->last + 1);
    if (first > e->first) {
        e->first = first - 1;
        forget_first(e);
    }
}

/* Makes space for one more entry, and returns the place of its n bytes. */
static uint64_t make_space(struct entries *e, size_t n)
{
    if (e->last + 1 - e->first == e->records.n &&
        !ring_grow(&e->records, e->first, e->last + 1)) {
        forget_first(e);
    }
    for (;;) {
        const uint64_t at = place(e, n);
        const uint64_t from = e->first > e->last ? at : tail(e);
        if (at + n - from <= e->bytes.n) {
            return at;
        }
        if (!ring_grow(&e->bytes, tail(e), e->head)) {
            forget_first(e);
        }
    }
}

void entries_append(struct entries *e, const struct store_entry *entry)
{
    ASSERT(entry->index == e->last + 1);
    ASSERT(entry->data.n <= e->bytes.n_max / 2);
    const uint64_t at = make_space(e, entry->data.n);
    e->last++;
    *record_at(e, e->last) = (struct entry_record){
        .term = entry->term,
        .time_ms = entry->time_ms,
        .chain = entry->chain,
        .at = at,
        .n = (uint32_t)entry->data.n,
        .kind = (uint32_t)entry->kind,
    };
    if (entry->data.n > 0) {
        fetch_further(ring_at(&e->bytes, at), entry->data.n);
        fetch_further(record_at(e, e->last), 1);
        memcpy(ring_at(&e->bytes, at), entry->data.data, entry->data.n);
    }
    e->head = at + entry->data.n;
    /* A replaced entry may have had a later stamp. Keeping that one would put
     * this node's clock ahead of the log, and expire keys early. */
    e->time_ms = entry->time_ms;
}

void entries_truncate(struct entries *e, raft_index from)
{
    ASSERT(from > 0);
    if (from > e->last) {
        return;
    }
    if (from < e->first) {
        /* All entries are dropped, and the hash before them is unknown. */
        e->first = from;
        e->last = from - 1;
        e->before_known = false;
        return;
    }
    e->head = record_at(e, from)->at;
    e->last = from - 1;
}

bool entries_get(const struct entries *e, raft_index index,
                 struct store_entry *out)
{
    if (index < e->first || index > e->last) {
        return false;
    }
    const struct entry_record *r = record_at(e, index);
    fetch_further(r, sizeof *r);
    fetch_further(ring_at(&e->bytes, r->at), r->n);
    *out = (struct store_entry){
        .index = index,
        .term = r->term,
        .kind = (enum raft_kind)r->kind,
        .time_ms = r->time_ms,
        .chain = r->chain,
        .data = {ring_at(&e->bytes, r->at), r->n},
    };
    return true;
}

raft_index entries_first(const struct entries *e)
{
    return e->first;
}

raft_index entries_last(const struct entries *e)
{
    return e->last;
}

bool entries_chain(const struct entries *e, raft_index index, uint64_t *out)
{
    if (index + 1 == e->first && e->before_known) {
        *out = e->before_chain;
        return true;
    }
    if (index < e->first || index > e->last) {
        return false;
    }
    *out = record_at(e, index)->chain;
    return true;
}

uint64_t entries_time_ms(const struct entries *e)
{
    return e->time_ms;
}

void entries_set_time(struct entries *e, uint64_t time_ms)
{
    e->time_ms = max_u64(e->time_ms, time_ms);
}
