/* The invariants of shared data, for registry_check(). */
#include "session/check.h"
#include "session/due.h"
#include "session/shared/blob.h"
#include "session/shared/family.h"
#include "session/shared/shared.h"
#include "session/shared/tally.h"

/* Sums over all records. */
struct shared_sums {
    uint64_t bytes;
    uint64_t unwritten_bytes;
    uint32_t records;
    uint32_t shelves;
    uint32_t keys;
    uint32_t messages;
    uint32_t indexed;
    uint32_t chunks;
    uint32_t due;
};

static void check_record(const struct registry *r, slot s, uint64_t due_ms,
                         struct shared_sums *sums)
{
    const struct shared_record *record = record_at(r, s);
    const uint32_t chunks = blob_chunks(&r->shared.chunks, record->blob);
    ASSERT((record->object.flags & FLAG_DELETED) == 0);
    ASSERT(record->born != 0 && record->born <= r->applied);
    ASSERT(chunks ==
           (record->blob_n + CHUNK_DATA_BYTES - 1) / CHUNK_DATA_BYTES);
    ASSERT(heap_at(&r->shared.due, record->heap_at) == due_ms);
    ASSERT_IMPLIES(record->heap_at != 0,
                   r->shared.due.items[record->heap_at].id ==
                       ((uint64_t)DUE_RECORD << 32 | s));
    sums->records++;
    sums->chunks += chunks;
    sums->due += record->heap_at != 0;
}

/* Its records have that kind, and are in the order in which rows load. */
static void check_list(const struct registry *r, const struct record_list *list,
                       enum record_kind kind)
{
    struct record_list seen = {.n = 0};
    uint64_t before = 0;
    for (slot s = list->first; s != 0; s = record_at(r, s)->next) {
        const struct shared_record *record = record_at(r, s);
        const uint64_t index = kind == RECORD_TRACE || kind == RECORD_SHELF
                                   ? record->born
                                   : record->item.revision;
        ASSERT(record->kind == kind);
        ASSERT(record->prev == seen.last);
        ASSERT(index > before && index <= r->applied);
        before = index;
        seen.last = s;
        seen.n++;
        seen.bytes += item_cost(r, s);
    }
    ASSERT(seen.last == list->last);
    ASSERT(seen.n == list->n);
    ASSERT(seen.bytes == list->bytes);
}

static void check_item(const struct registry *r, slot shelf, slot s,
                       struct shared_sums *sums)
{
    const struct shared_record *record = record_at(r, s);
    const struct shared_item *item = &record->item;
    const bool expires = record->kind == RECORD_VERSION &&
                         item_is_current(item) && item->expires_ms != 0;
    check_record(r, s, expires ? item->expires_ms : UINT64_MAX, sums);
    ASSERT(item->shelf == shelf);
    ASSERT(record->born == record_at(r, shelf)->born);
    ASSERT(item->revision >= record->born);
    ASSERT(item->written_ms <= r->time_ms);
    sums->bytes += item_cost(r, s);
    sums->unwritten_bytes += record->object.row_hash == 0 ? item_cost(r, s) : 0;
}

static void check_version(const struct registry *r, slot s)
{
    const struct shared_record *record = record_at(r, s);
    const struct shared_item *item = &record->item;
    uint8_t room[KEY_BYTES_MAX];
    const struct bytes key = {room, item->key_n};
    blob_get(&r->shared.chunks, record->blob, room, key.n);
    ASSERT(key.n > 0);
    ASSERT_IMPLIES(item->expired, item->deleted);
    ASSERT_IMPLIES(item->deleted, item->expires_ms == 0 && !item->leader_only);
    ASSERT_IMPLIES(item->deleted, record->blob_n == key.n + item->writer_n);
    ASSERT_IMPLIES(item->older != 0, item_at(r, item->older)->newer == s);
    if (item->newer == 0) {
        ASSERT(item_find_key(r, item->shelf, key) == s);
        return;
    }
    const struct shared_record *newer = record_at(r, item->newer);
    ASSERT(newer->item.older == s);
    ASSERT(newer->item.revision > item->revision);
    ASSERT(newer->item.key_n == key.n);
    ASSERT(blob_begins(&r->shared.chunks, newer->blob, key));
}

static void check_versions(const struct registry *r, slot of,
                           struct shared_sums *sums)
{
    const struct shelf *shelf = shelf_at(r, of);
    struct shelf seen = {.keys_n = 0};
    check_list(r, &shelf->versions, RECORD_VERSION);
    for (slot s = shelf->versions.first; s != 0; s = record_at(r, s)->next) {
        const struct shared_item *item = item_at(r, s);
        check_item(r, of, s, sums);
        check_version(r, s);
        seen.keys_n += item_is_current(item);
        seen.keys_bytes += item_is_current(item) ? item_cost(r, s) : 0;
        seen.deleted_n += item->newer == 0 && item->deleted;
    }
    ASSERT(seen.keys_n == shelf->keys_n);
    ASSERT(seen.keys_bytes == shelf->keys_bytes);
    ASSERT(seen.deleted_n == shelf->deleted_n);
    sums->keys += seen.keys_n;
    sums->indexed += seen.keys_n + seen.deleted_n;
}

static void check_messages(const struct registry *r, slot of,
                           struct shared_sums *sums)
{
    const struct shelf *shelf = shelf_at(r, of);
    check_list(r, &shelf->messages, RECORD_MESSAGE);
    for (slot s = shelf->messages.first; s != 0; s = record_at(r, s)->next) {
        const struct shared_item *item = item_at(r, s);
        check_item(r, of, s, sums);
        ASSERT(item->revision > shelf->dropped);
        ASSERT(item->expires_ms > item->written_ms);
        ASSERT_IMPLIES(item->write_id != 0,
                       item_find_message(r, of, item->write_id) == s);
        sums->indexed += item->write_id != 0;
        sums->messages++;
    }
}

/* The leader's search for sessions to forget must not pass any. */
static void check_spared(const struct registry *r, const struct shared_place *p)
{
    const uint64_t forgetting = shelf_at(r, p->shelf)->forgetting;
    const slot spared = family_spared(r, p);
    ASSERT_IMPLIES(spared != 0, forgetting != 0);
    for (slot s = 0; s != spared;) {
        s = family_next(r, family_of(p), s);
        ASSERT(s != 0);
        ASSERT(session_at(r, s)->id > forgetting);
    }
}

static void check_shelf(const struct registry *r, slot s,
                        struct shared_sums *sums)
{
    const struct shelf *shelf = shelf_at(r, s);
    char names[SHELF_NAME_BYTES_MAX + 1];
    const char *group = shelf_names(r, s, names);
    struct shared_place p;
    place_find(r, check_bytes(names), check_bytes(group), &p);
    ASSERT(p.shelf == s);
    /* Data without sessions has an end. */
    ASSERT_IMPLIES(p.group == 0, shelf->until_ms != 0);
    ASSERT(shelf->idle_ms <= r->time_ms);
    ASSERT(shelf->purged <= r->applied);
    ASSERT(shelf->dropped <= r->applied);
    check_record(r, s, shelf_due_ms(r, s), sums);
    check_spared(r, &p);
    check_versions(r, s, sums);
    check_messages(r, s, sums);
    sums->shelves++;
    sums->indexed++;
    sums->bytes += SHELF_COST;
}

static void check_tally(const struct registry *r, slot tally)
{
    const struct shared_tally *t = tally_at(r, tally);
    struct shared_tally seen = {.bytes = 0};
    check_list(r, &t->shelves, RECORD_SHELF);
    for (slot s = t->shelves.first; s != 0; s = record_at(r, s)->next) {
        char names[SHELF_NAME_BYTES_MAX + 1];
        (void)shelf_names(r, s, names);
        ASSERT(tally_of(r, check_bytes(names)) == t);
        ASSERT(shelf_at(r, s)->tally == tally);
        seen.bytes += shelf_kept_bytes(r, s);
        seen.keys_n += shelf_at(r, s)->keys_n;
    }
    ASSERT(seen.bytes == t->bytes);
    ASSERT(seen.keys_n == t->keys_n);
}

static void check_tallies(const struct registry *r, struct shared_sums *sums)
{
    const struct shared_data *shared = &r->shared;
    uint64_t kept_bytes = 0;
    uint32_t n = 0;
    table_check(&shared->tally_table, &shared->tallies);
    for (slot tally = 1; tally <= shared->tallies.high; tally++) {
        const struct shared_tally *t = tally_at(r, tally);
        if (t->shelves.n == 0) {
            continue;
        }
        check_tally(r, tally);
        for (slot s = t->shelves.first; s != 0; s = record_at(r, s)->next) {
            check_shelf(r, s, sums);
        }
        kept_bytes += t->bytes;
        n++;
    }
    ASSERT(kept_bytes == shared->kept_bytes);
    ASSERT(n == shared->tallies.live);
    ASSERT(n == shared->tally_table.n);
}

static void check_traces(const struct registry *r, struct shared_sums *sums)
{
    const struct record_list *traces = &r->shared.traces;
    check_list(r, traces, RECORD_TRACE);
    ASSERT(traces->n <= r->limits.shared_bytes / SHARED_BYTES_PER_TRACE);
    for (slot s = traces->first; s != 0; s = record_at(r, s)->next) {
        uint8_t digest[DIGEST_BYTES];
        blob_get(&r->shared.chunks, record_at(r, s)->blob, digest,
                 sizeof digest);
        ASSERT(shelf_find(r, RECORD_TRACE,
                          (struct bytes){digest, sizeof digest}) == s);
        check_record(r, s, UINT64_MAX, sums);
        sums->indexed++;
    }
}

/* Marks give way in the order in which their rows load. */
static void check_marks(const struct registry *r, struct shared_sums *sums)
{
    const struct record_list *marks = &r->shared.marks;
    struct record_list seen = {.n = 0};
    uint64_t born = r->shared.marks_horizon;
    uint8_t kind = 0;
    for (slot s = marks->first; s != 0; s = record_at(r, s)->next) {
        const struct shared_record *record = record_at(r, s);
        ASSERT(record->kind == RECORD_MARK);
        ASSERT(record->prev == seen.last);
        ASSERT(record->born >= born);
        ASSERT_IMPLIES(record->born == born, record->mark.kind > kind);
        born = record->born;
        kind = record->mark.kind;
        ASSERT(record->mark.result <= born);
        ASSERT(mark_find(r, &record->mark) == s);
        check_record(r, s, UINT64_MAX, sums);
        seen.last = s;
        seen.n++;
    }
    ASSERT(seen.last == marks->last);
    ASSERT(seen.n == marks->n);
    ASSERT(seen.n <= marks_max(r->limits.shared_bytes));
    sums->indexed += seen.n;
}

void shared_check(const struct registry *r)
{
    const struct shared_data *shared = &r->shared;
    struct shared_sums sums = {.bytes = 0};
    heap_check(&shared->due);
    table_check(&shared->table, &r->pools[OBJECT_RECORD]);
    check_tallies(r, &sums);
    check_traces(r, &sums);
    check_marks(r, &sums);
    ASSERT(sums.records == r->objects_n[OBJECT_RECORD]);
    ASSERT(sums.shelves == shared->shelves_n);
    ASSERT(sums.keys == shared->keys_n);
    ASSERT(sums.messages == shared->messages_n);
    ASSERT(sums.indexed == shared->table.n);
    ASSERT(sums.chunks == shared->chunks.live);
    ASSERT(sums.bytes == shared->bytes);
    ASSERT(sums.unwritten_bytes == shared->unwritten_bytes);
    ASSERT(sums.bytes <=
           (uint64_t)r->limits.shared_bytes + SHARED_FORGET_BYTES);
    ASSERT(sums.due == shared->due.n);
}
