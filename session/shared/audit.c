/* The invariants of shared data, for registry_check(). */
#include <string.h>

#include "session/check.h"
#include "session/due.h"
#include "session/shared/family.h"
#include "session/shared/shared.h"
#include "session/shared/tally.h"

/* Sums over all records. */
struct shared_sums {
    uint64_t bytes;
    uint64_t sizes;
    uint64_t unwritten_bytes;
    uint32_t records;
    uint32_t groups;
    uint32_t keys;
    uint32_t messages;
    uint32_t indexed;
    uint32_t chunks;
    uint32_t due;
    uint32_t old; /* groups with old versions */
    uint64_t member_bytes[ACCOUNTS_N];
};

static void check_record(const struct registry *r, pool_index s,
                         uint64_t due_ms, struct shared_sums *sums)
{
    const struct shared_record *record = record_at(r, s);
    const uint32_t *place = record_due_at(r, s);
    const uint32_t due_at = place == NULL ? 0 : *place;
    ASSERT((record->object.flags & FLAG_DELETED) == 0);
    ASSERT(record->born != 0 && record->born <= r->applied);
    ASSERT(heap_at(&r->shared.due, due_at) == due_ms);
    ASSERT_IMPLIES(due_at != 0, r->shared.due.items[due_at].id ==
                                    ((uint64_t)DUE_RECORD << 32 | s));
    sums->records++;
    sums->chunks += blob_check(&r->shared.cells, record_blob(r, s));
    sums->due += due_at != 0;
}

/* Its records have that kind, and are in the order in which rows load. */
static void check_list(const struct registry *r, const struct record_list *list,
                       enum record_kind kind)
{
    struct record_list seen = {.n = 0};
    uint64_t before = 0;
    for (pool_index s = list->first; s != 0; s = record_at(r, s)->next) {
        const struct shared_record *record = record_at(r, s);
        const uint64_t index =
            record_is_item(r, s) ? record->item.revision : record->born;
        ASSERT(record->object.kind == kind);
        ASSERT(record->prev == seen.last);
        ASSERT(index > before && index <= r->applied);
        before = index;
        seen.last = s;
        seen.n++;
        seen.bytes += record_is_item(r, s) ? item_size(r, s) : 0;
    }
    ASSERT(seen.last == list->last);
    ASSERT(seen.n == list->n);
    ASSERT(seen.bytes == list->bytes);
}

static void check_item(const struct registry *r, pool_index group_data,
                       pool_index s, struct shared_sums *sums)
{
    const struct shared_record *record = record_at(r, s);
    const struct shared_item *item = &record->item;
    const struct item_facts facts = item_facts(item);
    const bool expires = record->object.kind == RECORD_VERSION &&
                         item_is_current(item) && facts.expires_ms != 0;
    check_record(r, s, expires ? facts.expires_ms : UINT64_MAX, sums);
    ASSERT(item_group_data(r, s) == group_data);
    ASSERT(item->revision >= record_at(r, group_data)->born);
    ASSERT(facts.written_ms <= r->time_ms);
    sums->bytes += item_cost(r, s);
    const uint32_t account = tally_account_of_item(r, s);
    if (account != 0 && item->newer == 0) {
        sums->member_bytes[account] += item_cost(r, s) + GROUP_DATA_COST;
    }
    sums->sizes += item_size(r, s);
    sums->unwritten_bytes += record->object.row_hash == 0 ? item_size(r, s) : 0;
}

static void check_version(const struct registry *r, pool_index s)
{
    const struct shared_item *item = item_at(r, s);
    uint8_t buffer[KEY_BYTES_MAX];
    const struct bytes key = {buffer, item->key_n};
    record_get(r, s, buffer, key.n);
    ASSERT(key.n > 0);
    ASSERT_IMPLIES(item->expired, item->deleted);
    ASSERT_IMPLIES(item->deleted,
                   item_expires_ms(item) == 0 && !item->leader_only);
    ASSERT_IMPLIES(item->deleted, item->blob_n == key.n + item->writer_n);
    ASSERT_IMPLIES(item->older != 0, item_at(r, item->older)->newer == s);
    if (item->newer == 0) {
        ASSERT(item_find_key(r, item_group_data(r, s), key) == s);
        return;
    }
    const struct shared_record *newer = record_at(r, item->newer);
    ASSERT(newer->item.older == s);
    ASSERT(newer->item.revision > item->revision);
    ASSERT(newer->item.key_n == key.n);
    ASSERT(record_begins(r, item->newer, key));
}

static void check_versions(const struct registry *r, pool_index of,
                           struct shared_sums *sums)
{
    const struct group_data *group_data = group_data_at(r, of);
    struct group_data seen = {.keys_n = 0};
    check_list(r, &group_data->versions, RECORD_VERSION);
    for (pool_index s = group_data->versions.first; s != 0;
         s = record_at(r, s)->next) {
        const struct shared_item *item = item_at(r, s);
        check_item(r, of, s, sums);
        check_version(r, s);
        seen.keys_n += item_is_current(item);
        seen.keys_bytes += item_is_current(item) ? item_size(r, s) : 0;
        seen.deleted_n += item->newer == 0 && item->deleted;
    }
    ASSERT(seen.keys_n == group_data->keys_n);
    ASSERT(seen.keys_bytes == group_data->keys_bytes);
    ASSERT(seen.deleted_n == group_data->deleted_n);
    sums->keys += seen.keys_n;
    sums->indexed += seen.keys_n + seen.deleted_n;
}

static void check_messages(const struct registry *r, pool_index of,
                           struct shared_sums *sums)
{
    const struct group_data *group_data = group_data_at(r, of);
    check_list(r, &group_data->messages, RECORD_MESSAGE);
    for (pool_index s = group_data->messages.first; s != 0;
         s = record_at(r, s)->next) {
        const struct item_facts facts = item_facts(item_at(r, s));
        check_item(r, of, s, sums);
        ASSERT(item_at(r, s)->revision > group_data->dropped ||
               group_data_is_room(r, of));
        ASSERT(facts.expires_ms > facts.written_ms);
        ASSERT_IMPLIES(facts.write_id != 0,
                       item_find_message(r, of, facts.write_id) == s);
        sums->indexed += facts.write_id != 0;
        sums->messages++;
    }
}

/* The group's oldest old version is in the heap, and the others are counted as
 * kept. */
static void check_old(const struct registry *r, pool_index of)
{
    const struct group_data *group_data = group_data_at(r, of);
    const struct heap *old = &r->shared.old;
    uint32_t kept_bytes = cost_of(GROUP_DATA_COST, group_data->name_n);
    pool_index oldest = 0;
    for (pool_index s = group_data->versions.last; s != 0;
         s = record_at(r, s)->prev) {
        if (item_is_current(item_at(r, s))) {
            kept_bytes += item_cost(r, s);
        } else {
            oldest = s;
        }
    }
    for (pool_index s = group_data->messages.first; s != 0;
         s = record_at(r, s)->next) {
        kept_bytes += item_cost(r, s);
    }
    ASSERT(kept_bytes == group_data->kept_bytes);
    ASSERT((oldest == 0) == (group_data->old_at == 0));
    if (oldest != 0) {
        ASSERT(old->items[group_data->old_at].id == oldest);
        ASSERT(old->items[group_data->old_at].at ==
               item_at(r, oldest)->revision);
        ASSERT(old->items[group_data->old_at].place == &group_data->old_at);
    }
}

/* The leader's search for sessions to forget must not pass any. */
static void check_spared(const struct registry *r, const struct shared_place *p)
{
    const uint64_t forgetting = group_data_at(r, p->group_data)->forgetting;
    const pool_index spared = family_spared(r, p);
    ASSERT_IMPLIES(spared != 0, forgetting != 0);
    for (pool_index s = 0; s != spared;) {
        s = family_next(r, family_of(p), s);
        ASSERT(s != 0);
        ASSERT(session_at(r, s)->id > forgetting);
    }
}

static void check_group_data(const struct registry *r, pool_index s,
                             struct shared_sums *sums)
{
    const struct group_data *group_data = group_data_at(r, s);
    char names[GROUP_DATA_NAME_BYTES_MAX + 1];
    const char *group = group_data_names(r, s, names);
    struct shared_place p;
    place_find(r, check_bytes(names), check_bytes(group), &p);
    ASSERT(p.group_data == s);
    /* Data without sessions has a deadline. */
    ASSERT_IMPLIES(p.group == 0, group_data->until_ms != 0);
    ASSERT(group_data->idle_ms <= r->time_ms);
    ASSERT(group_data->purged <= r->applied);
    ASSERT(group_data->dropped <= r->applied);
    check_record(r, s, group_data_due_ms(r, s), sums);
    ASSERT(group_data_id_at(r, group_data->id)->group_data == s);
    check_old(r, s);
    check_spared(r, &p);
    check_versions(r, s, sums);
    check_messages(r, s, sums);
    sums->groups++;
    sums->indexed++;
    sums->old += group_data->old_at != 0;
    sums->bytes += cost_of(GROUP_DATA_COST, group_data->name_n);
    sums->sizes += GROUP_DATA_SIZE;
}

static void check_tally(const struct registry *r, pool_index tally)
{
    const struct shared_tally *t = tally_at(r, tally);
    struct shared_tally seen = {.bytes = 0};
    check_list(r, &t->groups, RECORD_GROUP_DATA);
    for (pool_index s = t->groups.first; s != 0; s = record_at(r, s)->next) {
        char names[GROUP_DATA_NAME_BYTES_MAX + 1];
        (void)group_data_names(r, s, names);
        ASSERT(tally_of(r, check_bytes(names)) == t);
        ASSERT(group_data_at(r, s)->tally == tally);
        seen.bytes += group_data_at(r, s)->kept_bytes;
        seen.keys_n += group_data_at(r, s)->keys_n;
        seen.rooms_n += group_data_is_room(r, s);
    }
    ASSERT(seen.rooms_n == t->rooms_n);
    ASSERT(seen.bytes == t->bytes);
    ASSERT(seen.keys_n == t->keys_n);
}

static void check_tallies(const struct registry *r, struct shared_sums *sums)
{
    const struct shared_data *shared = &r->shared;
    uint64_t kept_bytes = 0;
    uint32_t n = 0;
    table_check(&shared->tally_table, &shared->tallies);
    for (pool_index tally = 1; tally <= shared->tallies.high; tally++) {
        const struct shared_tally *t = tally_at(r, tally);
        if (t->groups.n == 0) {
            continue;
        }
        check_tally(r, tally);
        for (pool_index s = t->groups.first; s != 0;
             s = record_at(r, s)->next) {
            check_group_data(r, s, sums);
        }
        kept_bytes += t->bytes;
        n++;
    }
    ASSERT(kept_bytes == shared->kept_bytes);
    ASSERT(n == shared->tallies.live);
    ASSERT(n == shared->tally_table.n);
}

static void check_tombstones(const struct registry *r, struct shared_sums *sums)
{
    const struct record_list *tombstones = &r->shared.tombstones;
    check_list(r, tombstones, RECORD_TOMBSTONE);
    ASSERT(tombstones->n <= tombstones_max(r->limits.shared_bytes));
    for (pool_index s = tombstones->first; s != 0; s = record_at(r, s)->next) {
        uint8_t digest[DIGEST_BYTES];
        record_get(r, s, digest, sizeof digest);
        ASSERT(group_data_find(r, RECORD_TOMBSTONE,
                               (struct bytes){digest, sizeof digest}) == s);
        check_record(r, s, UINT64_MAX, sums);
        sums->indexed++;
    }
}

/* Dedup records give way in the order in which their rows load. */
static void check_dedups(const struct registry *r, struct shared_sums *sums)
{
    const struct record_list *dedups = &r->shared.dedups;
    struct record_list seen = {.n = 0};
    uint64_t born = r->shared.dedups_horizon;
    uint8_t kind = 0;
    for (pool_index s = dedups->first; s != 0; s = record_at(r, s)->next) {
        const struct shared_record *record = record_at(r, s);
        ASSERT(record->object.kind == RECORD_DEDUP);
        ASSERT(record->prev == seen.last);
        ASSERT(record->born >= born);
        ASSERT_IMPLIES(record->born == born, record->dedup.kind > kind);
        born = record->born;
        kind = record->dedup.kind;
        ASSERT(record->dedup.result <= born);
        ASSERT(dedup_find(r, &record->dedup) == s);
        check_record(r, s, UINT64_MAX, sums);
        seen.last = s;
        seen.n++;
    }
    ASSERT(seen.last == dedups->last);
    ASSERT(seen.n == dedups->n);
    ASSERT(seen.n <= dedups_max(r->limits.shared_bytes));
    sums->indexed += seen.n;
}

void shared_check(const struct registry *r)
{
    const struct shared_data *shared = &r->shared;
    struct shared_sums sums = {.bytes = 0};
    heap_check(&shared->due);
    heap_check(&shared->old);
    table_check(&shared->table, &r->pools[OBJECT_RECORD]);
    check_tallies(r, &sums);
    check_tombstones(r, &sums);
    check_dedups(r, &sums);
    ASSERT(sums.records == r->objects_n[OBJECT_RECORD]);
    ASSERT(sums.groups == shared->groups_n);
    ASSERT(sums.keys == shared->keys_n);
    ASSERT(sums.messages == shared->messages_n);
    ASSERT(sums.indexed == shared->table.n);
    ASSERT(sums.records + shared->deleted.n + sums.chunks ==
           cells_check(&shared->cells));
    ASSERT(sums.old == shared->old.n);
    ASSERT(sums.sizes == shared->sizes);
    ASSERT(sums.bytes == shared->bytes);
    ASSERT(sums.unwritten_bytes == shared->unwritten_bytes);
    ASSERT(sums.bytes <= cost_max(r->limits.shared_bytes));
    ASSERT(sums.due == shared->due.n);
    ASSERT(memcmp(sums.member_bytes, shared->member_bytes,
                  sizeof sums.member_bytes) == 0);
}
