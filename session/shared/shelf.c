#include "session/shared/shelf.h"

#include <string.h>

#include "proto/room.h"
#include "session/check.h"
#include "session/due.h"
#include "session/election/election.h"
#include "session/shared/shared.h"
#include "session/shared/tally.h"
#include "session/table/find.h"
#include "session/table/hash.h"

/* --- records -------------------------------------------------------------- */

static void list_append(struct registry *r, struct record_list *list, slot s)
{
    record_at(r, s)->prev = list->last;
    record_at(r, s)->next = 0;
    *(list->last == 0 ? &list->first : &record_at(r, list->last)->next) = s;
    list->last = s;
    list->n++;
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
}

/* The chunks are free at once; only the record waits for a checkpoint. It has
 * left its list. */
static void record_delete(struct registry *r, slot s)
{
    struct shared_data *shared = &r->shared;
    if (record_due_at(r, s) != NULL) {
        due_set(r, DUE_RECORD, s, UINT64_MAX);
    }
    blob_drop(&shared->cells, record_blob(r, s));
    dirty_delete(r, OBJECT_RECORD, s);
    list_append(r, &shared->deleted, s);
    shared->deleted_bytes += record_at(r, s)->object.cells_n * CELL_BYTES;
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
                      record_kind(r, s) != kind)) {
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

uint32_t place_cost(const struct shared_place *p)
{
    return p->shelf != 0
               ? 0
               : cost_of(SHELF_COST, p->namespace_name.n + 1 + p->group_name.n);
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
    const uint32_t by_default =
        shared_has_shares(r) ? SHARED_BYTES_DEFAULT : SHARED_OLD_BYTES_DEFAULT;
    return r->shared.bytes_max != 0
               ? r->shared.bytes_max
               : min_u64(by_default, r->limits.shared_bytes);
}

uint64_t shelf_bytes_highest(const struct registry *r)
{
    return shared_has_shares(r) ? r->limits.shared_bytes
                                : old_bytes_highest(r->limits.shared_bytes);
}

/* Counts more or fewer bytes that can't give way. */
static void shelf_keep(struct registry *r, struct shelf *shelf, int64_t bytes)
{
    shelf->kept_bytes += (uint32_t)bytes;
    tally_count(r, shelf->tally, bytes);
}

slot shelf_find(const struct registry *r, enum record_kind kind,
                struct bytes name)
{
    const uint32_t hash = hash_name(r->hash_seed, name, 0);
    slot s = index_next(r, hash, kind, 0);
    for (; s != 0; s = index_next(r, hash, kind, s)) {
        if (shelf_at(r, s)->name_n == name.n && record_begins(r, s, name)) {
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
    const slot s = layout_shelf(r, kind, name);
    struct shelf *shelf = shelf_at(r, s);
    record_at(r, s)->born = born;
    record_at(r, s)->object.hash = hash_name(r->hash_seed, name, 0);
    index_add(r, s);
    if (kind == RECORD_TRACE) {
        list_append(r, &r->shared.traces, s);
        return s;
    }
    shelf->id = pool_take(&r->shared.shelf_ids);
    shelf_id_at(r, shelf->id)->shelf = s;
    shelf->tally = tally_need(r, namespace_in(name));
    list_append(r, &tally_at(r, shelf->tally)->shelves, s);
    tally_at(r, shelf->tally)->rooms_n += shelf_is_room(r, s);
    shelf_keep(r, shelf, cost_of(SHELF_COST, name.n));
    r->shared.shelves_n++;
    r->shared.bytes += shelf->kept_bytes;
    r->shared.sizes += SHELF_SIZE;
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
    if (shared->traces.n > traces_max(r->limits.shared_bytes)) {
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
    tally_at(r, shelf->tally)->rooms_n -= room_is_group(p->group_name);
    tally_count(r, shelf->tally, -(int64_t)shelf->kept_bytes);
    tally_trim(r, shelf->tally);
    index_remove(r, p->shelf);
    record_delete(r, p->shelf);
    r->shared.shelves_n--;
    r->shared.bytes -= shelf->kept_bytes;
    r->shared.sizes -= SHELF_SIZE;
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
    ASSERT(record->object.kind == RECORD_SHELF);
    record_get(r, shelf, (uint8_t *)out, record->shelf.name_n);
    out[record->shelf.name_n] = '\0';
    for (; out[at] != '/'; at++) {
        ASSERT(out[at] != '\0');
    }
    out[at] = '\0';
    return out + at + 1;
}

bool shelf_is_room(const struct registry *r, slot shelf)
{
    char names[SHELF_NAME_BYTES_MAX + 1];
    return room_of_group(shelf_names(r, shelf, names)) != NULL;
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
        const struct item_facts m = item_facts(item_at(r, s->messages.first));
        at_ms =
            min_u64(at_ms, m.expires_ms + (m.expires_ms - m.written_ms) / 4);
    }
    return at_ms;
}

void shelf_changed(struct registry *r, slot shelf)
{
    dirty_mark(r, OBJECT_RECORD, shelf);
    due_set(r, DUE_RECORD, shelf, shelf_due_ms(r, shelf));
    r->shared.due_high = (uint32_t)max_u64(r->shared.due_high, r->shared.due.n);
    r->shared.old_high = (uint32_t)max_u64(r->shared.old_high, r->shared.old.n);
}

/* --- items ---------------------------------------------------------------- */

static uint32_t id_of(const struct registry *r, slot shelf)
{
    return shelf == 0 ? 0 : shelf_at(r, shelf)->id;
}

slot item_find_key(const struct registry *r, slot shelf, struct bytes key)
{
    const uint32_t id = id_of(r, shelf);
    const uint32_t hash = hash_name(r->hash_seed, key, id);
    slot s = index_next(r, hash, RECORD_VERSION, 0);
    for (; s != 0; s = index_next(r, hash, RECORD_VERSION, s)) {
        const struct shared_item *item = item_at(r, s);
        if (item->shelf_id == id && item->key_n == key.n &&
            record_begins(r, s, key)) {
            break;
        }
    }
    return s;
}

static uint32_t hash_write_id(const struct registry *r, uint32_t shelf_id,
                              uint64_t write_id)
{
    const struct bytes id = {(const uint8_t *)&write_id, sizeof write_id};
    return hash_name(r->hash_seed, id, shelf_id);
}

slot item_find_message(const struct registry *r, slot shelf, uint64_t write_id)
{
    const uint32_t id = id_of(r, shelf);
    const uint32_t hash = hash_write_id(r, id, write_id);
    slot s = index_next(r, hash, RECORD_MESSAGE, 0);
    while (s != 0 && (item_at(r, s)->shelf_id != id ||
                      item_facts(item_at(r, s)).write_id != write_id)) {
        s = index_next(r, hash, RECORD_MESSAGE, s);
    }
    return s;
}

/* Makes the version its shelf's oldest old one; 0: the shelf has none. */
static void oldest_set(struct registry *r, struct shelf *shelf, slot s)
{
    if (s == 0) {
        heap_drop(&r->shared.old, &shelf->old_at);
    } else {
        heap_set(&r->shared.old, (struct heap_item){item_at(r, s)->revision, s,
                                                    &shelf->old_at});
    }
}

static slot oldest_of(const struct registry *r, const struct shelf *shelf)
{
    return shelf->old_at == 0 ? 0 : (slot)r->shared.old.items[shelf->old_at].id;
}

static void old_begins(struct registry *r, struct shelf *shelf, slot s)
{
    if (item_at(r, s)->revision < heap_at(&r->shared.old, shelf->old_at)) {
        oldest_set(r, shelf, s);
    }
}

/* The search passes only current versions, so keys_max bounds it. */
static void oldest_ends(struct registry *r, struct shelf *shelf, slot s)
{
    s = shelf->versions.n - 1 == shelf->keys_n ? 0 : record_at(r, s)->next;
    while (s != 0 && item_is_current(item_at(r, s))) {
        s = record_at(r, s)->next;
    }
    oldest_set(r, shelf, s);
}

/* Only a key's newest version is in the table, in the counts of keys, and
 * among the deadlines. */
static void newest_begins(struct registry *r, struct shelf *shelf, slot s)
{
    const struct shared_item *item = item_at(r, s);
    ASSERT(item->newer == 0);
    tally_count_member(r, s, 1);
    index_add(r, s);
    if (item->deleted) {
        shelf->deleted_n++;
        old_begins(r, shelf, s);
        return;
    }
    shelf->keys_n++;
    shelf->keys_bytes += item_size(r, s);
    r->shared.keys_n++;
    tally_at(r, shelf->tally)->keys_n++;
    shelf_keep(r, shelf, item_cost(r, s));
    if (item_expires_ms(item) != 0) {
        due_set(r, DUE_RECORD, s, item_expires_ms(item));
    }
}

static void newest_ends(struct registry *r, struct shelf *shelf, slot s)
{
    const struct shared_item *item = item_at(r, s);
    ASSERT(item->newer == 0);
    tally_count_member(r, s, -1);
    index_remove(r, s);
    if (item->deleted) {
        shelf->deleted_n--;
        return;
    }
    shelf->keys_n--;
    shelf->keys_bytes -= item_size(r, s);
    r->shared.keys_n--;
    tally_at(r, shelf->tally)->keys_n--;
    shelf_keep(r, shelf, -(int64_t)item_cost(r, s));
    if (item_expires_ms(item) != 0) {
        due_set(r, DUE_RECORD, s, UINT64_MAX);
    }
}

static void version_link(struct registry *r, slot of, slot s, struct bytes key)
{
    struct shared_item *item = item_at(r, s);
    struct shelf *shelf = shelf_at(r, of);
    record_at(r, s)->object.hash = hash_name(r->hash_seed, key, shelf->id);
    item->older = item_find_key(r, of, key);
    if (item->older != 0) {
        newest_ends(r, shelf, item->older);
        item_at(r, item->older)->newer = s;
        old_begins(r, shelf, item->older);
    }
    list_append(r, &shelf->versions, s);
    shelf->versions.bytes += item_size(r, s);
    newest_begins(r, shelf, s);
}

static void version_unlink(struct registry *r, struct shelf *shelf, slot s)
{
    const struct shared_item *item = item_at(r, s);
    if (s == oldest_of(r, shelf)) {
        oldest_ends(r, shelf, s);
    }
    list_remove(r, &shelf->versions, s);
    shelf->versions.bytes -= item_size(r, s);
    if (item->newer == 0) {
        ASSERT(item->older == 0);
        newest_ends(r, shelf, s);
        return;
    }
    item_at(r, item->newer)->older = item->older;
    if (item->older != 0) {
        item_at(r, item->older)->newer = item->newer;
    }
}

static void message_link(struct registry *r, struct shelf *shelf, slot s)
{
    const uint64_t write_id = item_facts(item_at(r, s)).write_id;
    list_append(r, &shelf->messages, s);
    shelf->messages.bytes += item_size(r, s);
    r->shared.messages_n++;
    tally_count_member(r, s, 1);
    shelf_keep(r, shelf, item_cost(r, s));
    if (write_id != 0) {
        record_at(r, s)->object.hash = hash_write_id(r, shelf->id, write_id);
        index_add(r, s);
    }
}

static void message_unlink(struct registry *r, struct shelf *shelf, slot s)
{
    list_remove(r, &shelf->messages, s);
    shelf->messages.bytes -= item_size(r, s);
    r->shared.messages_n--;
    tally_count_member(r, s, -1);
    shelf_keep(r, shelf, -(int64_t)item_cost(r, s));
    if (item_facts(item_at(r, s)).write_id != 0) {
        index_remove(r, s);
    }
}

slot item_add(struct registry *r, slot shelf, const struct item_seed *seed)
{
    ASSERT(seed_fits(seed));
    const slot s = layout_item(r, seed);
    item_at(r, s)->shelf_id = shelf_at(r, shelf)->id;
    r->shared.bytes += item_cost(r, s);
    r->shared.sizes += item_size(r, s);
    r->shared.unwritten_bytes += item_size(r, s);
    if (record_kind(r, s) == RECORD_VERSION) {
        version_link(r, shelf, s, seed->key);
    } else {
        message_link(r, shelf_at(r, shelf), s);
    }
    return s;
}

void item_remove(struct registry *r, slot item)
{
    struct shelf *shelf = shelf_at(r, item_shelf(r, item));
    if (record_kind(r, item) == RECORD_VERSION) {
        version_unlink(r, shelf, item);
    } else {
        message_unlink(r, shelf, item);
    }
    ASSERT(r->shared.bytes >= item_cost(r, item));
    r->shared.bytes -= item_cost(r, item);
    r->shared.sizes -= item_size(r, item);
    if (record_at(r, item)->object.row_hash == 0) {
        r->shared.unwritten_bytes -= item_size(r, item);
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
    const slot s = layout_mark(r);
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
    ASSERT(record_kind(r, mark) == RECORD_MARK);
    list_remove(r, &r->shared.marks, mark);
    index_remove(r, mark);
    record_delete(r, mark);
}

/* --- moving records ------------------------------------------------------- */

static bool is_deleted(const struct registry *r, slot s)
{
    return (record_at(r, s)->object.flags & FLAG_DELETED) != 0;
}

static bool is_indexed(const struct registry *r, slot s)
{
    if (is_deleted(r, s) || !record_is_item(r, s)) {
        return !is_deleted(r, s);
    }
    return record_kind(r, s) == RECORD_VERSION
               ? item_at(r, s)->newer == 0
               : item_facts(item_at(r, s)).write_id != 0;
}

static struct record_list *list_of(struct registry *r, slot s)
{
    switch (is_deleted(r, s) ? RECORD_NONE : record_kind(r, s)) {
    case RECORD_SHELF:
        return &tally_at(r, shelf_at(r, s)->tally)->shelves;
    case RECORD_TRACE:
        return &r->shared.traces;
    case RECORD_VERSION:
        return &shelf_at(r, item_shelf(r, s))->versions;
    case RECORD_MESSAGE:
        return &shelf_at(r, item_shelf(r, s))->messages;
    case RECORD_MARK:
        return &r->shared.marks;
    case RECORD_NONE:
        break;
    }
    return &r->shared.deleted;
}

static void version_moved(struct registry *r, slot from, slot s)
{
    const struct shared_item *item = item_at(r, s);
    if (item->older != 0) {
        item_at(r, item->older)->newer = s;
    }
    if (item->newer != 0) {
        item_at(r, item->newer)->older = s;
    }
    struct shelf *shelf = shelf_at(r, item_shelf(r, s));
    if (item->older == 0 && oldest_of(r, shelf) == from) {
        oldest_set(r, shelf, s);
    }
}

/* Copies the record over a free one of its bin, and turns all links to it. */
static void record_move(struct registry *r, slot from, slot s)
{
    struct shared_record *record = record_at(r, s);
    const bool indexed = is_indexed(r, from);
    if (indexed) {
        index_remove(r, from);
    }
    memcpy(record, record_at(r, from),
           (size_t)record->object.cells_n * CELL_BYTES);
    if (indexed) {
        index_add(r, s);
    }
    struct record_list *list = list_of(r, s);
    *(record->prev == 0 ? &list->first : &record_at(r, record->prev)->next) = s;
    *(record->next == 0 ? &list->last : &record_at(r, record->next)->prev) = s;
    blob_moved(&r->shared.cells, record_blob(r, s));
    uint32_t *due_at = record_due_at(r, s);
    if (due_at != NULL && *due_at != 0) {
        r->shared.due.items[*due_at].place = due_at;
        due_set(r, DUE_RECORD, s, heap_at(&r->shared.due, *due_at));
    }
    if (record_kind(r, s) == RECORD_SHELF) {
        shelf_id_at(r, record->shelf.id)->shelf = s;
        if (record->shelf.old_at != 0) {
            r->shared.old.items[record->shelf.old_at].place =
                &record->shelf.old_at;
        }
    } else if (record_kind(r, s) == RECORD_VERSION && !is_deleted(r, s)) {
        version_moved(r, from, s);
    }
}

void shared_free_deleted(struct registry *r)
{
    struct shared_data *shared = &r->shared;
    ASSERT(r->dirty[OBJECT_RECORD] == 0);
    while (shared->deleted.n > 0) {
        const slot s = shared->deleted.last;
        const uint8_t bin = record_at(r, s)->object.cells_n;
        const slot last = cells_last(&shared->cells, bin);
        list_remove(r, &shared->deleted, s);
        if (record_kind(r, s) == RECORD_SHELF) {
            pool_give(&shared->shelf_ids, shelf_at(r, s)->id);
        }
        if (last != s) {
            record_move(r, last, s);
        }
        cells_pop(&shared->cells, bin);
        r->pools[OBJECT_RECORD].live--;
        r->deleted_n--;
    }
    shared->deleted_bytes = 0;
}

slot shared_record_after(const struct registry *r, slot s)
{
    return cells_after(&r->shared.cells, CHUNK_BIN + 1, s);
}
