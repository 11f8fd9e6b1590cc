/* Records as rows, and back. An item's key extends that of its group data,
 * which is therefore loaded just before its items, and these in the order of
 * their revisions. */
#include <string.h>

#include "proto/codec.h"
#include "session/due.h"
#include "session/shared/group_data.h"
#include "session/shared/shared.h"
#include "util/text/utf8.h"

#define GROUP_DATA_KEY_BYTES 9

/* Also after the record was deleted. */
static uint64_t first_number(const struct registry *r, pool_index s)
{
    return record_at(r, record_is_item(r, s) ? item_group_data(r, s) : s)->born;
}

struct row_key shared_row_key(const struct registry *r, pool_index record)
{
    const struct shared_record *of = record_at(r, record);
    const bool is_dedup = of->object.kind == RECORD_DEDUP;
    struct row_key key = row_key_begin(is_dedup ? ROW_DEDUP : ROW_SHARED);
    row_key_add(&key, first_number(r, record));
    if (is_dedup) {
        row_key_add(&key, of->dedup.kind);
    } else if (record_is_item(r, record)) {
        row_key_add(&key, of->item.revision);
    }
    return key;
}

/* --- writing -------------------------------------------------------------- */

static void *take(struct arena *arena, size_t n)
{
    void *at = arena_alloc(arena, n);
    ASSERT(at != NULL); /* the caller reserved ROW_BYTES_MAX */
    return at;
}

static char *take_text(struct arena *arena, const uint8_t *data, size_t n)
{
    char *text = take(arena, n + 1);
    memcpy(text, data, n);
    text[n] = '\0';
    return text;
}

static const ProtobufCMessage *
group_data_row(const struct shared_record *record, struct bytes blob,
               struct arena *arena)
{
    Pb__ShelfRow *row = take(arena, sizeof *row);
    pb__shelf_row__init(row);
    row->born = record->born;
    row->name = codec_binary(blob);
    row->trace = record->object.kind == RECORD_TOMBSTONE;
    row->purged = record->group_data.purged;
    row->dropped = record->group_data.dropped;
    row->idle_ms = record->group_data.idle_ms;
    row->until_ms = record->group_data.until_ms;
    row->forgetting = record->group_data.forgetting;
    return &row->base;
}

static const ProtobufCMessage *item_row(const struct registry *r, pool_index s,
                                        struct bytes blob, struct arena *arena)
{
    const struct shared_item *item = item_at(r, s);
    const struct item_facts facts = item_facts(item);
    const size_t names_n = (size_t)item->key_n + item->writer_n;
    Pb__ItemRow *row = take(arena, sizeof *row);
    pb__item_row__init(row);
    row->shelf = first_number(r, s);
    row->revision = item->revision;
    row->key = take_text(arena, blob.data, item->key_n);
    row->writer = take_text(arena, blob.data + item->key_n, item->writer_n);
    row->value =
        codec_binary((struct bytes){blob.data + names_n, blob.n - names_n});
    row->base_revision = facts.base;
    row->write_id = facts.write_id;
    row->written_ms = facts.written_ms;
    row->wall_ms = facts.wall_ms;
    row->expires_ms = facts.expires_ms;
    row->deleted = item->deleted;
    row->expired = item->expired;
    row->leader_only = item->leader_only;
    return &row->base;
}

static const ProtobufCMessage *dedup_row(const struct shared_record *record,
                                         struct arena *arena)
{
    Pb__MarkRow *row = take(arena, sizeof *row);
    pb__mark_row__init(row);
    row->revision = record->born;
    row->kind = record->dedup.kind;
    row->name = record->dedup.name;
    row->rest = record->dedup.rest;
    row->source = record->dedup.source;
    row->sequence = record->dedup.sequence;
    row->result = record->dedup.result;
    row->applied = record->dedup.applied;
    row->sole = record->dedup.sole;
    return &row->base;
}

const ProtobufCMessage *shared_row(const struct registry *r, pool_index record,
                                   struct arena *arena)
{
    const struct shared_record *of = record_at(r, record);
    if (of->object.kind == RECORD_DEDUP) {
        return dedup_row(of, arena);
    }
    const size_t n = record_blob(r, record).n;
    uint8_t *data = take(arena, n);
    const struct bytes blob = {data, n};
    record_get(r, record, data, n);
    return record_is_item(r, record) ? item_row(r, record, blob, arena)
                                     : group_data_row(of, blob, arena);
}

/* --- loading -------------------------------------------------------------- */

static bool has_space(const struct registry *r, uint32_t cost)
{
    return r->shared.bytes + cost <= cost_max(r->limits.shared_bytes);
}

static bool is_group_data_name(struct bytes name)
{
    size_t at = 0;
    while (at < name.n && name.data[at] != '/') {
        at++;
    }
    return at < name.n &&
           utf8_is_name((struct bytes){name.data, at}, NAME_BYTES_MAX) &&
           utf8_is_name((struct bytes){name.data + at + 1, name.n - at - 1},
                        NAME_BYTES_MAX);
}

static pool_index load_group_data(struct registry *r, const Pb__ShelfRow *row)
{
    if (row == NULL || row->born == 0) {
        return 0;
    }
    const struct bytes name = codec_bytes(row->name);
    const enum record_kind kind =
        row->trace ? RECORD_TOMBSTONE : RECORD_GROUP_DATA;
    const uint32_t tombstones_n = tombstones_max(r->limits.shared_bytes);
    const bool good =
        row->trace
            ? name.n == DIGEST_BYTES && r->shared.tombstones.n < tombstones_n
            : is_group_data_name(name) &&
                  has_space(r, cost_of(GROUP_DATA_COST, name.n));
    if (!good || group_data_find(r, kind, name) != 0) {
        return 0;
    }
    const pool_index s = group_data_add(r, kind, row->born, name);
    struct group_data *group_data = group_data_at(r, s);
    group_data->purged = row->purged;
    group_data->dropped = row->dropped;
    group_data->idle_ms = row->idle_ms;
    group_data->until_ms = row->until_ms;
    group_data->forgetting = row->forgetting;
    r->shared.loading = row->trace ? 0 : s;
    return s;
}

static pool_index load_item(struct registry *r, const Pb__ItemRow *row)
{
    const pool_index group_data = r->shared.loading;
    if (row == NULL || group_data == 0 ||
        row->shelf != record_at(r, group_data)->born) {
        return 0;
    }
    const struct item_seed seed = {
        .revision = row->revision,
        .facts = {.base = row->base_revision,
                  .write_id = row->write_id,
                  .written_ms = row->written_ms,
                  .wall_ms = row->wall_ms,
                  .expires_ms = row->expires_ms},
        .deleted = row->deleted != 0,
        .expired = row->expired != 0,
        .leader_only = row->leader_only != 0,
        .key = codec_text(row->key),
        .writer = codec_text(row->writer),
        .value = codec_bytes(row->value),
    };
    if (!seed_fits(&seed) || !has_space(r, seed_cost(&seed))) {
        return 0;
    }
    if (row->wall_ms == 0) {
        wall_note_undated(r);
    }
    return item_add(r, group_data, &seed);
}

static pool_index load_dedup(struct registry *r, const Pb__MarkRow *row)
{
    if (row == NULL || row->revision == 0 || row->name == 0 ||
        row->kind < DEDUP_ID || row->kind > DEDUP_PIPELINE ||
        r->shared.dedups.n == dedups_max(r->limits.shared_bytes)) {
        return 0;
    }
    const struct dedup_record dedup = {.kind = (uint8_t)row->kind,
                                       .name = row->name,
                                       .rest = row->rest,
                                       .source = row->source,
                                       .sequence = row->sequence,
                                       .result = row->result,
                                       .applied = row->applied != 0,
                                       .sole = row->sole != 0};
    return dedup_find(r, &dedup) != 0 ? 0 : dedup_add(r, row->revision, &dedup);
}

pool_index shared_load_row(struct registry *r, struct bytes key,
                           struct bytes value, struct arena *scratch)
{
    if (key.data[0] == ROW_DEDUP) {
        return load_dedup(r, (const Pb__MarkRow *)codec_decode(
                                 &pb__mark_row__descriptor, value, scratch));
    }
    if (key.n == GROUP_DATA_KEY_BYTES) {
        return load_group_data(
            r, (const Pb__ShelfRow *)codec_decode(&pb__shelf_row__descriptor,
                                                  value, scratch));
    }
    return load_item(r, (const Pb__ItemRow *)codec_decode(
                            &pb__item_row__descriptor, value, scratch));
}

void shared_load_end(struct registry *r)
{
    r->shared.loading = 0;
    r->shared.unwritten_bytes = 0;
    for (uint32_t id = 1; id <= r->shared.group_data_ids.high; id++) {
        const pool_index s = group_data_id_at(r, id)->group_data;
        due_set(r, DUE_RECORD, s, group_data_due_ms(r, s));
    }
}
