/* Records as rows, and back. An item's key extends its shelf's, so a shelf is
 * loaded just before its items, and these in the order of their revisions. */
#include <string.h>

#include "proto/codec.h"
#include "proto/text/utf8.h"
#include "session/due.h"
#include "session/shared/blob.h"
#include "session/shared/shared.h"
#include "session/shared/shelf.h"

#define SHELF_KEY_BYTES 9

static bool is_item(const struct shared_record *record)
{
    return record->kind == RECORD_VERSION || record->kind == RECORD_MESSAGE;
}

struct row_key shared_row_key(const struct registry *r, slot record)
{
    const struct shared_record *of = record_at(r, record);
    const bool is_mark = of->kind == RECORD_MARK;
    struct row_key key = row_key_begin(is_mark ? ROW_MARK : ROW_SHARED);
    row_key_add(&key, of->born);
    if (is_mark) {
        row_key_add(&key, of->mark.kind);
    } else if (is_item(of)) {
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

static const ProtobufCMessage *shelf_row(const struct shared_record *record,
                                         struct bytes blob, struct arena *arena)
{
    Pb__ShelfRow *row = take(arena, sizeof *row);
    pb__shelf_row__init(row);
    row->born = record->born;
    row->name = codec_binary(blob);
    row->trace = record->kind == RECORD_TRACE;
    row->purged = record->shelf.purged;
    row->dropped = record->shelf.dropped;
    row->idle_ms = record->shelf.idle_ms;
    row->until_ms = record->shelf.until_ms;
    row->forgetting = record->shelf.forgetting;
    return &row->base;
}

static const ProtobufCMessage *item_row(const struct shared_record *record,
                                        struct bytes blob, struct arena *arena)
{
    const struct shared_item *item = &record->item;
    const size_t names_n = (size_t)item->key_n + item->writer_n;
    Pb__ItemRow *row = take(arena, sizeof *row);
    pb__item_row__init(row);
    row->shelf = record->born;
    row->revision = item->revision;
    row->key = take_text(arena, blob.data, item->key_n);
    row->writer = take_text(arena, blob.data + item->key_n, item->writer_n);
    row->value =
        codec_binary((struct bytes){blob.data + names_n, blob.n - names_n});
    row->base_revision = item->base;
    row->write_id = item->write_id;
    row->written_ms = item->written_ms;
    row->wall_ms = item->wall_ms;
    row->expires_ms = item->expires_ms;
    row->deleted = item->deleted;
    row->expired = item->expired;
    row->leader_only = item->leader_only;
    return &row->base;
}

static const ProtobufCMessage *mark_row(const struct shared_record *record,
                                        struct arena *arena)
{
    Pb__MarkRow *row = take(arena, sizeof *row);
    pb__mark_row__init(row);
    row->revision = record->born;
    row->kind = record->mark.kind;
    row->name = record->mark.name;
    row->rest = record->mark.rest;
    row->source = record->mark.source;
    row->sequence = record->mark.sequence;
    row->result = record->mark.result;
    row->applied = record->mark.applied;
    return &row->base;
}

const ProtobufCMessage *shared_row(const struct registry *r, slot record,
                                   struct arena *arena)
{
    const struct shared_record *of = record_at(r, record);
    if (of->kind == RECORD_MARK) {
        return mark_row(of, arena);
    }
    uint8_t *data = take(arena, of->blob_n);
    const struct bytes blob = {data, of->blob_n};
    blob_get(&r->shared.chunks, of->blob, data, of->blob_n);
    return is_item(of) ? item_row(of, blob, arena) : shelf_row(of, blob, arena);
}

/* --- loading -------------------------------------------------------------- */

static bool has_room(const struct registry *r, size_t cost)
{
    return r->shared.bytes + cost <=
           (uint64_t)r->limits.shared_bytes + SHARED_FORGET_BYTES;
}

static bool is_shelf_name(struct bytes name)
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

static slot load_shelf(struct registry *r, const Pb__ShelfRow *row)
{
    if (row == NULL || row->born == 0) {
        return 0;
    }
    const struct bytes name = codec_bytes(row->name);
    const enum record_kind kind = row->trace ? RECORD_TRACE : RECORD_SHELF;
    const uint32_t traces_max = r->limits.shared_bytes / SHARED_BYTES_PER_TRACE;
    const bool good =
        row->trace ? name.n == DIGEST_BYTES && r->shared.traces.n < traces_max
                   : is_shelf_name(name) && has_room(r, SHELF_COST);
    if (!good || shelf_find(r, kind, name) != 0) {
        return 0;
    }
    const slot s = shelf_add(r, kind, row->born, name);
    *shelf_at(r, s) = (struct shelf){
        .purged = row->purged,
        .dropped = row->dropped,
        .idle_ms = row->idle_ms,
        .until_ms = row->until_ms,
        .forgetting = row->forgetting,
        .tally = shelf_at(r, s)->tally,
    };
    r->shared.loading = row->trace ? 0 : s;
    return s;
}

static slot load_item(struct registry *r, const Pb__ItemRow *row)
{
    const slot shelf = r->shared.loading;
    if (row == NULL || shelf == 0 || row->shelf != record_at(r, shelf)->born) {
        return 0;
    }
    const struct item_seed seed = {
        .item = {.revision = row->revision,
                 .base = row->base_revision,
                 .write_id = row->write_id,
                 .written_ms = row->written_ms,
                 .wall_ms = row->wall_ms,
                 .expires_ms = row->expires_ms,
                 .deleted = row->deleted != 0,
                 .expired = row->expired != 0,
                 .leader_only = row->leader_only != 0},
        .key = codec_text(row->key),
        .writer = codec_text(row->writer),
        .value = codec_bytes(row->value),
    };
    if (seed.key.n > KEY_BYTES_MAX || seed.writer.n > NAME_BYTES_MAX ||
        seed.value.n > PAYLOAD_BYTES_MAX ||
        !has_room(r, ITEM_COST + seed.key.n + seed.writer.n + seed.value.n)) {
        return 0;
    }
    if (row->wall_ms == 0) {
        wall_note_undated(r);
    }
    return item_add(r, shelf, &seed);
}

static slot load_mark(struct registry *r, const Pb__MarkRow *row)
{
    if (row == NULL || row->revision == 0 || row->name == 0 ||
        row->kind < MARK_ID || row->kind > MARK_FORGET ||
        r->shared.marks.n == marks_max(r->limits.shared_bytes)) {
        return 0;
    }
    const struct shared_mark mark = {.kind = (uint8_t)row->kind,
                                     .name = row->name,
                                     .rest = row->rest,
                                     .source = row->source,
                                     .sequence = row->sequence,
                                     .result = row->result,
                                     .applied = row->applied != 0};
    return mark_find(r, &mark) != 0 ? 0 : mark_add(r, row->revision, &mark);
}

slot shared_load_row(struct registry *r, struct bytes key, struct bytes value,
                     struct arena *scratch)
{
    if (key.data[0] == ROW_MARK) {
        return load_mark(r, (const Pb__MarkRow *)codec_decode(
                                &pb__mark_row__descriptor, value, scratch));
    }
    if (key.n == SHELF_KEY_BYTES) {
        return load_shelf(r, (const Pb__ShelfRow *)codec_decode(
                                 &pb__shelf_row__descriptor, value, scratch));
    }
    return load_item(r, (const Pb__ItemRow *)codec_decode(
                            &pb__item_row__descriptor, value, scratch));
}

void shared_load_end(struct registry *r)
{
    r->shared.loading = 0;
    r->shared.unwritten_bytes = 0;
    for (slot s = 1; s <= r->pools[OBJECT_RECORD].high; s++) {
        if (record_at(r, s)->kind == RECORD_SHELF) {
            due_set(r, DUE_RECORD, s, shelf_due_ms(r, s));
        }
    }
}
