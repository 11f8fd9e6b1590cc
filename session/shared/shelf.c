#include "session/shared/shelf.h"

#include <string.h>

#include "session/check.h"
#include "session/due.h"
#include "session/election/election.h"
#include "session/shared/blob.h"
#include "session/shared/tally.h"
#include "session/table/find.h"
#include "session/table/hash.h"

/* --- records -------------------------------------------------------------- */

static void list_append(struct registry *r, struct record_list *list, slot s)
{
    record_at(r, s)->prev = list->last;
    *(list->last == 0 ? &list->first : &record_at(r, list->last)->next) = s;
    list->last = s;
    list->n++;
    list->bytes += item_cost(r, s);
}

static void list_remove(struct registry *r, struct record_list *list, slot s)
{
    const struct shared_record *record = record_at(r, s);
    ASSERT(list->n > 0);
    *(record->prev == 0 ? &list->first : &record_at(r, record->prev)->next) =
        record->next;
    *(record->next == 0 ? &list->last : &record_at(r, record->next)->prev) =
        record->prev;
    list->n--;
    list->bytes -= item_cost(r, s);
}

static slot record_make(struct registry *r, enum record_kind kind,
                        const struct bytes *parts, size_t parts_n)
{
    const slot s = pool_take(&r->pools[OBJECT_RECORD]);
    struct shared_record *record = record_at(r, s);
    r->objects_n[OBJECT_RECORD]++;
    dirty_mark(r, OBJECT_RECORD, s);
    record->kind = (uint8_t)kind;
    record->blob = blob_put(&r->shared.chunks, parts, parts_n);
    for (size_t i = 0; i < parts_n; i++) {
        record->blob_n += (uint32_t)parts[i].n;
    }
    return s;
}

/* The chunks are free at once; only the record waits for a checkpoint. */
static void record_delete(struct registry *r, slot s)
{
    struct shared_record *record = record_at(r, s);
    due_set(r, DUE_RECORD, s, UINT64_MAX);
    blob_drop(&r->shared.chunks, record->blob);
    record->blob = 0;
    dirty_delete(r, OBJECT_RECORD, s);
}

static void index_add(struct registry *r, slot s)
{
    table_add(&r->shared.table, &r->pools[OBJECT_RECORD], s);
}

static void index_remove(struct registry *r, slot s)
{
    table_remove(&r->shared.table, &r->pools[OBJECT_RECORD], s);
}

/* Returns the next record of that hash and kind after `s`; 0 starts and ends
 * the walk. */
static slot index_next(const struct registry *r, uint32_t hash,
                       enum record_kind kind, slot s)
{
    const struct table *t = &r->shared.table;
    const struct pool *p = &r->pools[OBJECT_RECORD];
    s = s == 0 ? table_first(t, hash) : table_next(t, p, s);
    while (s != 0 && (record_at(r, s)->object.hash != hash ||
                      record_at(r, s)->kind != kind)) {
        s = table_next(t, p, s);
    }
    return s;
}

/* --- places --------------------------------------------------------------- */

static struct bytes place_name(const struct shared_place *p,
                               uint8_t room[SHELF_NAME_BYTES_MAX])
{
    const size_t at = p->namespace_name.n;
    ASSERT(at <= NAME_BYTES_MAX);
    ASSERT(p->group_name.n <= NAME_BYTES_MAX);
    memcpy(room, p->namespace_name.data, at);
    room[at] = '/';
    memcpy(room + at + 1, p->group_name.data, p->group_name.n);
    return (struct bytes){room, at + 1 + p->group_name.n};
}

void place_find(const struct registry *r, struct bytes namespace_name,
                struct bytes group, struct shared_place *out)
{
    uint8_t room[SHELF_NAME_BYTES_MAX];
    *out = (struct shared_place){
        .namespace_name = namespace_name,
        .group_name = group,
        .namespace_ = find_namespace(r, namespace_name),
    };
    out->group = find_group(r, out->namespace_, group);
    out->shelf = shelf_find(r, RECORD_SHELF, place_name(out, room));
    if (out->namespace_ != 0) {
        out->policy = namespace_at(r, out->namespace_)->policy.shared;
    } else {
        struct policy none;
        policy_default(&none);
        out->policy = none.shared;
    }
}

void place_of_path(const struct registry *r, const Pb__Path *path,
                   struct shared_place *out)
{
    place_find(r, check_bytes(path->namespace_), check_bytes(path->group), out);
}

static slot place_trace(const struct registry *r, const struct shared_place *p)
{
    uint8_t digest[DIGEST_BYTES];
    if (r->shared.traces.n == 0) {
        return 0;
    }
    digest_group(p->namespace_name, p->group_name, digest);
    return shelf_find(r, RECORD_TRACE, (struct bytes){digest, sizeof digest});
}

uint64_t place_dropped(const struct registry *r, const struct shared_place *p)
{
    const slot s = p->shelf != 0 ? p->shelf : place_trace(r, p);
    if (s != 0) {
        return shelf_at(r, s)->dropped;
    }
    /* The group has neither shelf nor trace, so `horizon` covers any message
     * that it lost. A shelf stays while its group has sessions, so no message
     * was lost after those began (`born`). */
    return p->group == 0
               ? r->shared.horizon
               : min_u64(r->shared.horizon, group_at(r, p->group)->born);
}

/* --- shelves and traces --------------------------------------------------- */

uint64_t shelf_bytes_max(const struct registry *r)
{
    return room_max(r, ROOM_SHARED);
}

uint64_t shelf_bytes_configured(const struct registry *r)
{
    return r->shared.bytes_max != 0
               ? r->shared.bytes_max
               : min_u64(SHARED_BYTES_DEFAULT, r->limits.shared_bytes);
}

slot shelf_find(const struct registry *r, enum record_kind kind,
                struct bytes name)
{
    const uint32_t hash = hash_name(r->hash_seed, name, 0);
    slot s = index_next(r, hash, kind, 0);
    for (; s != 0; s = index_next(r, hash, kind, s)) {
        const struct shared_record *record = record_at(r, s);
        if (record->blob_n == name.n &&
            blob_begins(&r->shared.chunks, record->blob, name)) {
            break;
        }
    }
    return s;
}

static struct bytes namespace_in(struct bytes shelf_name)
{
    size_t n = 0;
    while (shelf_name.data[n] != '/') {
        n++;
    }
    return (struct bytes){shelf_name.data, n};
}

slot shelf_add(struct registry *r, enum record_kind kind, uint64_t born,
               struct bytes name)
{
    ASSERT(kind == RECORD_SHELF || kind == RECORD_TRACE);
    ASSERT(name.n <= SHELF_NAME_BYTES_MAX);
    const slot s = record_make(r, kind, &name, 1);
    record_at(r, s)->born = born;
    record_at(r, s)->object.hash = hash_name(r->hash_seed, name, 0);
    index_add(r, s);
    if (kind == RECORD_TRACE) {
        list_append(r, &r->shared.traces, s);
    } else {
        const slot tally = tally_need(r, namespace_in(name));
        shelf_at(r, s)->tally = tally;
        list_append(r, &tally_at(r, tally)->shelves, s);
        tally_count(r, tally, SHELF_COST);
        r->shared.shelves_n++;
        r->shared.bytes += SHELF_COST;
    }
    return s;
}

static void trace_remove(struct registry *r, slot s)
{
    list_remove(r, &r->shared.traces, s);
    index_remove(r, s);
    record_delete(r, s);
}

void shelf_need(struct apply *a, struct shared_place *p)
{
    struct registry *r = a->r;
    uint8_t room[SHELF_NAME_BYTES_MAX];
    if (p->shelf != 0) {
        return;
    }
    const uint64_t dropped = place_dropped(r, p);
    const slot trace = place_trace(r, p);
    if (trace != 0) {
        trace_remove(r, trace);
    }
    p->shelf = shelf_add(r, RECORD_SHELF, a->index, place_name(p, room));
    shelf_at(r, p->shelf)->dropped = dropped;
    /* A reader may still have the keys of an earlier shelf. */
    shelf_at(r, p->shelf)->purged = a->index - 1;
}

static void trace_add(struct apply *a, const struct shared_place *p,
                      uint64_t dropped)
{
    struct registry *r = a->r;
    struct shared_data *shared = &r->shared;
    uint8_t digest[DIGEST_BYTES];
    digest_group(p->namespace_name, p->group_name, digest);
    const slot s = shelf_add(r, RECORD_TRACE, a->index,
                             (struct bytes){digest, sizeof digest});
    shelf_at(r, s)->dropped = dropped;
    if (shared->traces.n > r->limits.shared_bytes / SHARED_BYTES_PER_TRACE) {
        const slot oldest = shared->traces.first;
        shared->horizon =
            max_u64(shared->horizon, shelf_at(r, oldest)->dropped);
        trace_remove(r, oldest);
    }
}

void shelf_remove(struct apply *a, struct shared_place *p)
{
    struct registry *r = a->r;
    const struct shelf *shelf = shelf_at(r, p->shelf);
    ASSERT(shelf->versions.n == 0 && shelf->messages.n == 0);
    ASSERT(p->group == 0);
    list_remove(r, &tally_at(r, shelf->tally)->shelves, p->shelf);
    tally_count(r, shelf->tally, -(int64_t)SHELF_COST);
    tally_trim(r, shelf->tally);
    index_remove(r, p->shelf);
    record_delete(r, p->shelf);
    r->shared.shelves_n--;
    r->shared.bytes -= SHELF_COST;
    p->shelf = 0;
    if (shelf->dropped > r->shared.horizon) {
        trace_add(a, p, shelf->dropped);
    }
}

char *shelf_names(const struct registry *r, slot shelf,
                  char out[SHELF_NAME_BYTES_MAX + 1])
{
    const struct shared_record *record = record_at(r, shelf);
    size_t at = 0;
    ASSERT(record->kind == RECORD_SHELF);
    blob_get(&r->shared.chunks, record->blob, (uint8_t *)out, record->blob_n);
    out[record->blob_n] = '\0';
    for (; out[at] != '/'; at++) {
        ASSERT(out[at] != '\0');
    }
    out[at] = '\0';
    return out + at + 1;
}

uint64_t shelf_kept_bytes(const struct registry *r, slot shelf)
{
    const struct shelf *s = shelf_at(r, shelf);
    return SHELF_COST + s->keys_bytes + s->messages.bytes;
}

uint64_t shelf_due_ms(const struct registry *r, slot shelf)
{
    const struct shelf *s = shelf_at(r, shelf);
    const bool empty = s->versions.n == 0 && s->messages.n == 0;
    if (s->forgetting != 0 || (empty && s->until_ms != 0)) {
        return s->idle_ms;
    }
    uint64_t at_ms = s->until_ms != 0 ? s->until_ms : UINT64_MAX;
    if (s->messages.n > 0) {
        /* A quarter later, so that one entry drops many messages. */
        const struct shared_item *m = item_at(r, s->messages.first);
        at_ms =
            min_u64(at_ms, m->expires_ms + (m->expires_ms - m->written_ms) / 4);
    }
    return at_ms;
}

void shelf_changed(struct registry *r, slot shelf)
{
    dirty_mark(r, OBJECT_RECORD, shelf);
    due_set(r, DUE_RECORD, shelf, shelf_due_ms(r, shelf));
}

/* --- items ---------------------------------------------------------------- */

slot item_find_key(const struct registry *r, slot shelf, struct bytes key)
{
    const uint32_t hash = hash_name(r->hash_seed, key, shelf);
    slot s = index_next(r, hash, RECORD_VERSION, 0);
    for (; s != 0; s = index_next(r, hash, RECORD_VERSION, s)) {
        const struct shared_record *record = record_at(r, s);
        if (record->item.shelf == shelf && record->item.key_n == key.n &&
            blob_begins(&r->shared.chunks, record->blob, key)) {
            break;
        }
    }
    return s;
}

static uint32_t hash_write_id(const struct registry *r, slot shelf,
                              uint64_t write_id)
{
    const struct bytes id = {(const uint8_t *)&write_id, sizeof write_id};
    return hash_name(r->hash_seed, id, shelf);
}

slot item_find_message(const struct registry *r, slot shelf, uint64_t write_id)
{
    const uint32_t hash = hash_write_id(r, shelf, write_id);
    slot s = index_next(r, hash, RECORD_MESSAGE, 0);
    while (s != 0 && (item_at(r, s)->shelf != shelf ||
                      item_at(r, s)->write_id != write_id)) {
        s = index_next(r, hash, RECORD_MESSAGE, s);
    }
    return s;
}

/* Only a key's newest version is in the table, in the counts of keys, and
 * among the deadlines. */
static void newest_begins(struct registry *r, slot s)
{
    const struct shared_item *item = item_at(r, s);
    struct shelf *shelf = shelf_at(r, item->shelf);
    ASSERT(item->newer == 0);
    index_add(r, s);
    if (item->deleted) {
        shelf->deleted_n++;
        return;
    }
    shelf->keys_n++;
    shelf->keys_bytes += item_cost(r, s);
    r->shared.keys_n++;
    tally_at(r, shelf->tally)->keys_n++;
    tally_count(r, shelf->tally, item_cost(r, s));
    if (item->expires_ms != 0) {
        due_set(r, DUE_RECORD, s, item->expires_ms);
    }
}

static void newest_ends(struct registry *r, slot s)
{
    const struct shared_item *item = item_at(r, s);
    struct shelf *shelf = shelf_at(r, item->shelf);
    ASSERT(item->newer == 0);
    index_remove(r, s);
    if (item->deleted) {
        shelf->deleted_n--;
        return;
    }
    shelf->keys_n--;
    shelf->keys_bytes -= item_cost(r, s);
    r->shared.keys_n--;
    tally_at(r, shelf->tally)->keys_n--;
    tally_count(r, shelf->tally, -(int64_t)item_cost(r, s));
    due_set(r, DUE_RECORD, s, UINT64_MAX);
}

static void version_link(struct registry *r, slot s, struct bytes key)
{
    struct shared_item *item = item_at(r, s);
    record_at(r, s)->object.hash = hash_name(r->hash_seed, key, item->shelf);
    item->older = item_find_key(r, item->shelf, key);
    if (item->older != 0) {
        newest_ends(r, item->older);
        item_at(r, item->older)->newer = s;
    }
    list_append(r, &shelf_at(r, item->shelf)->versions, s);
    newest_begins(r, s);
}

static void version_unlink(struct registry *r, slot s)
{
    const struct shared_item *item = item_at(r, s);
    list_remove(r, &shelf_at(r, item->shelf)->versions, s);
    if (item->older != 0) {
        item_at(r, item->older)->newer = item->newer;
    }
    if (item->newer != 0) {
        item_at(r, item->newer)->older = item->older;
        return;
    }
    newest_ends(r, s);
    if (item->older != 0) {
        newest_begins(r, item->older);
    }
}

static void message_link(struct registry *r, slot s)
{
    const struct shared_item *item = item_at(r, s);
    list_append(r, &shelf_at(r, item->shelf)->messages, s);
    r->shared.messages_n++;
    tally_count(r, shelf_at(r, item->shelf)->tally, item_cost(r, s));
    if (item->write_id != 0) {
        record_at(r, s)->object.hash =
            hash_write_id(r, item->shelf, item->write_id);
        index_add(r, s);
    }
}

static void message_unlink(struct registry *r, slot s)
{
    const struct shared_item *item = item_at(r, s);
    list_remove(r, &shelf_at(r, item->shelf)->messages, s);
    r->shared.messages_n--;
    tally_count(r, shelf_at(r, item->shelf)->tally, -(int64_t)item_cost(r, s));
    if (item->write_id != 0) {
        index_remove(r, s);
    }
}

slot item_add(struct registry *r, slot shelf, const struct item_seed *seed)
{
    ASSERT(seed->key.n <= KEY_BYTES_MAX);
    ASSERT(seed->writer.n <= NAME_BYTES_MAX);
    ASSERT(seed->value.n <= PAYLOAD_BYTES_MAX);
    const struct bytes parts[] = {seed->key, seed->writer, seed->value};
    const slot s =
        record_make(r, seed->key.n > 0 ? RECORD_VERSION : RECORD_MESSAGE, parts,
                    countof(parts));
    struct shared_record *record = record_at(r, s);
    record->born = record_at(r, shelf)->born;
    record->item = seed->item;
    record->item.shelf = shelf;
    record->item.key_n = (uint8_t)seed->key.n;
    record->item.writer_n = (uint8_t)seed->writer.n;
    r->shared.bytes += item_cost(r, s);
    r->shared.unwritten_bytes += item_cost(r, s);
    if (record->kind == RECORD_VERSION) {
        version_link(r, s, seed->key);
    } else {
        message_link(r, s);
    }
    return s;
}

void item_remove(struct registry *r, slot item)
{
    const struct shared_record *record = record_at(r, item);
    if (record->kind == RECORD_VERSION) {
        version_unlink(r, item);
    } else {
        message_unlink(r, item);
    }
    ASSERT(r->shared.bytes >= item_cost(r, item));
    r->shared.bytes -= item_cost(r, item);
    if (record->object.row_hash == 0) {
        r->shared.unwritten_bytes -= item_cost(r, item);
    }
    record_delete(r, item);
}

/* --- marks ---------------------------------------------------------------- */

static uint32_t hash_mark(const struct registry *r, uint64_t name)
{
    return hash_write_id(r, 0, name);
}

static bool mark_is_like(const struct shared_mark *x,
                         const struct shared_mark *y)
{
    return x->kind == y->kind && x->name == y->name &&
           (x->rest == y->rest || x->rest == 0 || y->rest == 0);
}

slot mark_find(const struct registry *r, const struct shared_mark *like)
{
    const uint32_t hash = hash_mark(r, like->name);
    slot s = index_next(r, hash, RECORD_MARK, 0);
    while (s != 0 && !mark_is_like(&record_at(r, s)->mark, like)) {
        s = index_next(r, hash, RECORD_MARK, s);
    }
    return s;
}

slot mark_add(struct registry *r, uint64_t born, const struct shared_mark *mark)
{
    ASSERT(mark->name != 0);
    ASSERT(r->shared.marks.n < marks_max(r->limits.shared_bytes));
    const slot s = record_make(r, RECORD_MARK, &(struct bytes){NULL, 0}, 1);
    struct shared_record *record = record_at(r, s);
    record->born = born;
    record->mark = *mark;
    record->object.hash = hash_mark(r, mark->name);
    index_add(r, s);
    list_append(r, &r->shared.marks, s);
    return s;
}

void mark_remove(struct registry *r, slot mark)
{
    ASSERT(record_at(r, mark)->kind == RECORD_MARK);
    list_remove(r, &r->shared.marks, mark);
    index_remove(r, mark);
    record_delete(r, mark);
}
