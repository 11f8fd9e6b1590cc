#include "session/shared/group_data.h"

#include <string.h>

#include "domain/room.h"
#include "session/check.h"
#include "session/due.h"
#include "session/election/election.h"
#include "session/shared/shared.h"
#include "session/shared/tally.h"
#include "session/table/find.h"
#include "session/table/hash.h"

/* --- records -------------------------------------------------------------- */

static void list_append(struct registry *r, struct record_list *list,
                        pool_index s)
{
    record_at(r, s)->prev = list->last;
    record_at(r, s)->next = 0;
    *(list->last == 0 ? &list->first : &record_at(r, list->last)->next) = s;
    list->last = s;
    list->n++;
}

static void list_remove(struct registry *r, struct record_list *list,
                        pool_index s)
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
static void record_delete(struct registry *r, pool_index s)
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

static void index_add(struct registry *r, pool_index s)
{
    table_add(&r->shared.table, &r->pools[OBJECT_RECORD], s);
}

static void index_remove(struct registry *r, pool_index s)
{
    table_remove(&r->shared.table, &r->pools[OBJECT_RECORD], s);
}

/* Returns the next record of that hash and kind after `s`; 0 starts and ends
 * the walk. */
static pool_index index_next(const struct registry *r, uint32_t hash,
                             enum record_kind kind, pool_index s)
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
                               uint8_t buffer[GROUP_DATA_NAME_BYTES_MAX])
{
    const size_t at = p->namespace_name.n;
    ASSERT(at <= NAME_BYTES_MAX);
    ASSERT(p->group_name.n <= NAME_BYTES_MAX);
    memcpy(buffer, p->namespace_name.data, at);
    buffer[at] = '/';
    memcpy(buffer + at + 1, p->group_name.data, p->group_name.n);
    return (struct bytes){buffer, at + 1 + p->group_name.n};
}

void place_find(const struct registry *r, struct bytes namespace_name,
                struct bytes group, struct shared_place *out)
{
    uint8_t buffer[GROUP_DATA_NAME_BYTES_MAX];
    *out = (struct shared_place){
        .namespace_name = namespace_name,
        .group_name = group,
        .namespace_ = find_namespace(r, namespace_name),
    };
    out->group = find_group(r, out->namespace_, group);
    out->group_data =
        group_data_find(r, RECORD_GROUP_DATA, place_name(out, buffer));
    if (out->namespace_ != 0) {
        out->policy = namespace_at(r, out->namespace_)->policy.shared;
    } else {
        struct policy none;
        policy_default(&none);
        out->policy = none.shared;
    }
}

pool_index group_data_named(const struct registry *r,
                            struct bytes namespace_name, struct bytes group)
{
    uint8_t buffer[GROUP_DATA_NAME_BYTES_MAX];
    const struct shared_place p = {.namespace_name = namespace_name,
                                   .group_name = group};
    return group_data_find(r, RECORD_GROUP_DATA, place_name(&p, buffer));
}

void place_of_path(const struct registry *r, const Pb__Path *path,
                   struct shared_place *out)
{
    place_find(r, check_bytes(path->namespace_), check_bytes(path->group), out);
}

uint32_t place_cost(const struct shared_place *p)
{
    return p->group_data != 0
               ? 0
               : cost_of(GROUP_DATA_COST,
                         p->namespace_name.n + 1 + p->group_name.n);
}

static pool_index place_tombstone(const struct registry *r,
                                  const struct shared_place *p)
{
    uint8_t digest[DIGEST_BYTES];
    if (r->shared.tombstones.n == 0) {
        return 0;
    }
    digest_group(p->namespace_name, p->group_name, digest);
    return group_data_find(r, RECORD_TOMBSTONE,
                           (struct bytes){digest, sizeof digest});
}

uint64_t place_dropped(const struct registry *r, const struct shared_place *p)
{
    const pool_index s =
        p->group_data != 0 ? p->group_data : place_tombstone(r, p);
    if (s != 0) {
        return group_data_at(r, s)->dropped;
    }
    /* The group has neither data nor tombstone, so `horizon` covers any message
     * that it lost. The data stays while its group has sessions, so no message
     * was lost after those began (`born`). */
    return p->group == 0
               ? r->shared.horizon
               : min_u64(r->shared.horizon, group_at(r, p->group)->born);
}

/* --- group data and tombstones -------------------------------------------- */

uint64_t shared_bytes_limit(const struct registry *r)
{
    return capacity_max(r, CAPACITY_SHARED);
}

uint64_t shared_bytes_configured(const struct registry *r)
{
    const uint32_t by_default =
        shared_has_shares(r) ? SHARED_BYTES_DEFAULT : SHARED_OLD_BYTES_DEFAULT;
    return r->shared.bytes_max != 0
               ? r->shared.bytes_max
               : min_u64(by_default, r->limits.shared_bytes);
}

uint64_t shared_bytes_highest(const struct registry *r)
{
    return shared_has_shares(r) ? r->limits.shared_bytes
                                : old_bytes_highest(r->limits.shared_bytes);
}

/* Counts more or fewer bytes that can't give way. */
static void group_data_keep(struct registry *r, struct group_data *data,
                            int64_t bytes)
{
    data->kept_bytes += (uint32_t)bytes;
    tally_count(r, data->tally, bytes);
}

pool_index group_data_find(const struct registry *r, enum record_kind kind,
                           struct bytes name)
{
    const uint32_t hash = hash_name(r->hash_seed, name, 0);
    pool_index s = index_next(r, hash, kind, 0);
    for (; s != 0; s = index_next(r, hash, kind, s)) {
        if (group_data_at(r, s)->name_n == name.n &&
            record_begins(r, s, name)) {
            break;
        }
    }
    return s;
}

static struct bytes namespace_in(struct bytes group_data_name)
{
    size_t n = 0;
    while (group_data_name.data[n] != '/') {
        n++;
    }
    return (struct bytes){group_data_name.data, n};
}

pool_index group_data_add(struct registry *r, enum record_kind kind,
                          uint64_t born, struct bytes name)
{
    const pool_index s = layout_group_data(r, kind, name);
    struct group_data *data = group_data_at(r, s);
    record_at(r, s)->born = born;
    record_at(r, s)->object.hash = hash_name(r->hash_seed, name, 0);
    index_add(r, s);
    if (kind == RECORD_TOMBSTONE) {
        list_append(r, &r->shared.tombstones, s);
        return s;
    }
    data->id = pool_take(&r->shared.group_data_ids);
    group_data_id_at(r, data->id)->group_data = s;
    data->tally = tally_need(r, namespace_in(name));
    list_append(r, &tally_at(r, data->tally)->groups, s);
    tally_at(r, data->tally)->rooms_n += group_data_is_room(r, s);
    group_data_keep(r, data, cost_of(GROUP_DATA_COST, name.n));
    r->shared.groups_n++;
    r->shared.bytes += data->kept_bytes;
    r->shared.sizes += GROUP_DATA_SIZE;
    return s;
}

static void tombstone_remove(struct registry *r, pool_index s)
{
    list_remove(r, &r->shared.tombstones, s);
    index_remove(r, s);
    record_delete(r, s);
}

void group_data_need(struct apply *a, struct shared_place *p)
{
    struct registry *r = a->r;
    uint8_t buffer[GROUP_DATA_NAME_BYTES_MAX];
    if (p->group_data != 0) {
        return;
    }
    const uint64_t dropped = place_dropped(r, p);
    const pool_index tombstone = place_tombstone(r, p);
    if (tombstone != 0) {
        tombstone_remove(r, tombstone);
    }
    p->group_data =
        group_data_add(r, RECORD_GROUP_DATA, a->index, place_name(p, buffer));
    group_data_at(r, p->group_data)->dropped = dropped;
    /* A reader may still have the keys of the group's earlier data. */
    group_data_at(r, p->group_data)->purged = a->index - 1;
}

static void tombstone_add(struct apply *a, const struct shared_place *p,
                          uint64_t dropped)
{
    struct registry *r = a->r;
    struct shared_data *shared = &r->shared;
    uint8_t digest[DIGEST_BYTES];
    digest_group(p->namespace_name, p->group_name, digest);
    const pool_index s = group_data_add(r, RECORD_TOMBSTONE, a->index,
                                        (struct bytes){digest, sizeof digest});
    group_data_at(r, s)->dropped = dropped;
    if (shared->tombstones.n > tombstones_max(r->limits.shared_bytes)) {
        const pool_index oldest = shared->tombstones.first;
        shared->horizon =
            max_u64(shared->horizon, group_data_at(r, oldest)->dropped);
        tombstone_remove(r, oldest);
    }
}

void group_data_remove(struct apply *a, struct shared_place *p)
{
    struct registry *r = a->r;
    const struct group_data *data = group_data_at(r, p->group_data);
    ASSERT(data->versions.n == 0 && data->messages.n == 0);
    ASSERT(p->group == 0);
    list_remove(r, &tally_at(r, data->tally)->groups, p->group_data);
    tally_at(r, data->tally)->rooms_n -= room_is_group(p->group_name);
    tally_count(r, data->tally, -(int64_t)data->kept_bytes);
    tally_trim(r, data->tally);
    index_remove(r, p->group_data);
    record_delete(r, p->group_data);
    r->shared.groups_n--;
    r->shared.bytes -= data->kept_bytes;
    r->shared.sizes -= GROUP_DATA_SIZE;
    p->group_data = 0;
    if (data->dropped > r->shared.horizon) {
        tombstone_add(a, p, data->dropped);
    }
}

char *group_data_names(const struct registry *r, pool_index data,
                       char out[GROUP_DATA_NAME_BYTES_MAX + 1])
{
    const struct shared_record *record = record_at(r, data);
    size_t at = 0;
    ASSERT(record->object.kind == RECORD_GROUP_DATA);
    record_get(r, data, (uint8_t *)out, record->group_data.name_n);
    out[record->group_data.name_n] = '\0';
    for (; out[at] != '/'; at++) {
        ASSERT(out[at] != '\0');
    }
    out[at] = '\0';
    return out + at + 1;
}

bool group_data_is_room(const struct registry *r, pool_index data)
{
    char names[GROUP_DATA_NAME_BYTES_MAX + 1];
    return room_of_group(group_data_names(r, data, names)) != NULL;
}

uint64_t group_data_due_ms(const struct registry *r, pool_index data)
{
    const struct group_data *s = group_data_at(r, data);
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

void group_data_changed(struct registry *r, pool_index data)
{
    dirty_mark(r, OBJECT_RECORD, data);
    due_set(r, DUE_RECORD, data, group_data_due_ms(r, data));
    r->shared.due_high = (uint32_t)max_u64(r->shared.due_high, r->shared.due.n);
    r->shared.old_high = (uint32_t)max_u64(r->shared.old_high, r->shared.old.n);
}

/* --- items ---------------------------------------------------------------- */

static uint32_t id_of(const struct registry *r, pool_index data)
{
    return data == 0 ? 0 : group_data_at(r, data)->id;
}

pool_index item_find_key(const struct registry *r, pool_index data,
                         struct bytes key)
{
    const uint32_t id = id_of(r, data);
    const uint32_t hash = hash_name(r->hash_seed, key, id);
    pool_index s = index_next(r, hash, RECORD_VERSION, 0);
    for (; s != 0; s = index_next(r, hash, RECORD_VERSION, s)) {
        const struct shared_item *item = item_at(r, s);
        if (item->group_data_id == id && item->key_n == key.n &&
            record_begins(r, s, key)) {
            break;
        }
    }
    return s;
}

static uint32_t hash_write_id(const struct registry *r, uint32_t group_data_id,
                              uint64_t write_id)
{
    const struct bytes id = {(const uint8_t *)&write_id, sizeof write_id};
    return hash_name(r->hash_seed, id, group_data_id);
}

pool_index item_find_message(const struct registry *r, pool_index data,
                             uint64_t write_id)
{
    const uint32_t id = id_of(r, data);
    const uint32_t hash = hash_write_id(r, id, write_id);
    pool_index s = index_next(r, hash, RECORD_MESSAGE, 0);
    while (s != 0 && (item_at(r, s)->group_data_id != id ||
                      item_facts(item_at(r, s)).write_id != write_id)) {
        s = index_next(r, hash, RECORD_MESSAGE, s);
    }
    return s;
}

/* Makes the version its group's oldest old one; 0: the group has none. */
static void oldest_set(struct registry *r, struct group_data *data,
                       pool_index s)
{
    if (s == 0) {
        heap_drop(&r->shared.old, &data->old_at);
    } else {
        heap_set(&r->shared.old,
                 (struct heap_item){item_at(r, s)->revision, s, &data->old_at});
    }
}

static pool_index oldest_of(const struct registry *r,
                            const struct group_data *data)
{
    return data->old_at == 0 ? 0
                             : (pool_index)r->shared.old.items[data->old_at].id;
}

static void old_begins(struct registry *r, struct group_data *data,
                       pool_index s)
{
    if (item_at(r, s)->revision < heap_at(&r->shared.old, data->old_at)) {
        oldest_set(r, data, s);
    }
}

/* The search passes only current versions, so keys_max bounds it. */
static void oldest_ends(struct registry *r, struct group_data *data,
                        pool_index s)
{
    s = data->versions.n - 1 == data->keys_n ? 0 : record_at(r, s)->next;
    while (s != 0 && item_is_current(item_at(r, s))) {
        s = record_at(r, s)->next;
    }
    oldest_set(r, data, s);
}

/* Only a key's newest version is in the table, in the counts of keys, and
 * among the deadlines. */
static void newest_begins(struct registry *r, struct group_data *data,
                          pool_index s)
{
    const struct shared_item *item = item_at(r, s);
    ASSERT(item->newer == 0);
    tally_count_member(r, s, 1);
    index_add(r, s);
    if (item->deleted) {
        data->deleted_n++;
        old_begins(r, data, s);
        return;
    }
    data->keys_n++;
    data->keys_bytes += item_size(r, s);
    r->shared.keys_n++;
    tally_at(r, data->tally)->keys_n++;
    group_data_keep(r, data, item_cost(r, s));
    if (item_expires_ms(item) != 0) {
        due_set(r, DUE_RECORD, s, item_expires_ms(item));
    }
}

static void newest_ends(struct registry *r, struct group_data *data,
                        pool_index s)
{
    const struct shared_item *item = item_at(r, s);
    ASSERT(item->newer == 0);
    tally_count_member(r, s, -1);
    index_remove(r, s);
    if (item->deleted) {
        data->deleted_n--;
        return;
    }
    data->keys_n--;
    data->keys_bytes -= item_size(r, s);
    r->shared.keys_n--;
    tally_at(r, data->tally)->keys_n--;
    group_data_keep(r, data, -(int64_t)item_cost(r, s));
    if (item_expires_ms(item) != 0) {
        due_set(r, DUE_RECORD, s, UINT64_MAX);
    }
}

static void version_link(struct registry *r, pool_index of, pool_index s,
                         struct bytes key)
{
    struct shared_item *item = item_at(r, s);
    struct group_data *data = group_data_at(r, of);
    record_at(r, s)->object.hash = hash_name(r->hash_seed, key, data->id);
    item->older = item_find_key(r, of, key);
    if (item->older != 0) {
        newest_ends(r, data, item->older);
        item_at(r, item->older)->newer = s;
        old_begins(r, data, item->older);
    }
    list_append(r, &data->versions, s);
    data->versions.bytes += item_size(r, s);
    newest_begins(r, data, s);
}

static void version_unlink(struct registry *r, struct group_data *data,
                           pool_index s)
{
    const struct shared_item *item = item_at(r, s);
    if (s == oldest_of(r, data)) {
        oldest_ends(r, data, s);
    }
    list_remove(r, &data->versions, s);
    data->versions.bytes -= item_size(r, s);
    if (item->newer == 0) {
        ASSERT(item->older == 0);
        newest_ends(r, data, s);
        return;
    }
    item_at(r, item->newer)->older = item->older;
    if (item->older != 0) {
        item_at(r, item->older)->newer = item->newer;
    }
}

static void message_link(struct registry *r, struct group_data *data,
                         pool_index s)
{
    const uint64_t write_id = item_facts(item_at(r, s)).write_id;
    list_append(r, &data->messages, s);
    data->messages.bytes += item_size(r, s);
    r->shared.messages_n++;
    tally_count_member(r, s, 1);
    group_data_keep(r, data, item_cost(r, s));
    if (write_id != 0) {
        record_at(r, s)->object.hash = hash_write_id(r, data->id, write_id);
        index_add(r, s);
    }
}

static void message_unlink(struct registry *r, struct group_data *data,
                           pool_index s)
{
    list_remove(r, &data->messages, s);
    data->messages.bytes -= item_size(r, s);
    r->shared.messages_n--;
    tally_count_member(r, s, -1);
    group_data_keep(r, data, -(int64_t)item_cost(r, s));
    if (item_facts(item_at(r, s)).write_id != 0) {
        index_remove(r, s);
    }
}

pool_index item_add(struct registry *r, pool_index data,
                    const struct item_seed *seed)
{
    ASSERT(seed_fits(seed));
    const pool_index s = layout_item(r, seed);
    item_at(r, s)->group_data_id = group_data_at(r, data)->id;
    r->shared.bytes += item_cost(r, s);
    r->shared.sizes += item_size(r, s);
    r->shared.unwritten_bytes += item_size(r, s);
    if (record_kind(r, s) == RECORD_VERSION) {
        version_link(r, data, s, seed->key);
    } else {
        message_link(r, group_data_at(r, data), s);
    }
    return s;
}

void item_remove(struct registry *r, pool_index item)
{
    struct group_data *data = group_data_at(r, item_group_data(r, item));
    if (record_kind(r, item) == RECORD_VERSION) {
        version_unlink(r, data, item);
    } else {
        message_unlink(r, data, item);
    }
    ASSERT(r->shared.bytes >= item_cost(r, item));
    r->shared.bytes -= item_cost(r, item);
    r->shared.sizes -= item_size(r, item);
    if (record_at(r, item)->object.row_hash == 0) {
        r->shared.unwritten_bytes -= item_size(r, item);
    }
    record_delete(r, item);
}

/* --- dedup records -------------------------------------------------------- */

static uint32_t hash_dedup(const struct registry *r, uint64_t name)
{
    return hash_write_id(r, 0, name);
}

static bool dedup_is_like(const struct dedup_record *x,
                          const struct dedup_record *y)
{
    return x->kind == y->kind && x->name == y->name &&
           (x->rest == y->rest || x->rest == 0 || y->rest == 0);
}

pool_index dedup_find(const struct registry *r, const struct dedup_record *like)
{
    const uint32_t hash = hash_dedup(r, like->name);
    pool_index s = index_next(r, hash, RECORD_DEDUP, 0);
    while (s != 0 && !dedup_is_like(&record_at(r, s)->dedup, like)) {
        s = index_next(r, hash, RECORD_DEDUP, s);
    }
    return s;
}

pool_index dedup_add(struct registry *r, uint64_t born,
                     const struct dedup_record *dedup)
{
    ASSERT(dedup->name != 0);
    ASSERT(r->shared.dedups.n < dedups_max(r->limits.shared_bytes));
    const pool_index s = layout_dedup(r);
    struct shared_record *record = record_at(r, s);
    record->born = born;
    record->dedup = *dedup;
    record->object.hash = hash_dedup(r, dedup->name);
    index_add(r, s);
    list_append(r, &r->shared.dedups, s);
    return s;
}

void dedup_remove(struct registry *r, pool_index dedup)
{
    ASSERT(record_kind(r, dedup) == RECORD_DEDUP);
    list_remove(r, &r->shared.dedups, dedup);
    index_remove(r, dedup);
    record_delete(r, dedup);
}

/* --- moving records ------------------------------------------------------- */

static bool is_deleted(const struct registry *r, pool_index s)
{
    return (record_at(r, s)->object.flags & FLAG_DELETED) != 0;
}

static bool is_indexed(const struct registry *r, pool_index s)
{
    if (is_deleted(r, s) || !record_is_item(r, s)) {
        return !is_deleted(r, s);
    }
    return record_kind(r, s) == RECORD_VERSION
               ? item_at(r, s)->newer == 0
               : item_facts(item_at(r, s)).write_id != 0;
}

static struct record_list *list_of(struct registry *r, pool_index s)
{
    switch (is_deleted(r, s) ? RECORD_NONE : record_kind(r, s)) {
    case RECORD_GROUP_DATA:
        return &tally_at(r, group_data_at(r, s)->tally)->groups;
    case RECORD_TOMBSTONE:
        return &r->shared.tombstones;
    case RECORD_VERSION:
        return &group_data_at(r, item_group_data(r, s))->versions;
    case RECORD_MESSAGE:
        return &group_data_at(r, item_group_data(r, s))->messages;
    case RECORD_DEDUP:
        return &r->shared.dedups;
    case RECORD_NONE:
        break;
    }
    return &r->shared.deleted;
}

static void version_moved(struct registry *r, pool_index from, pool_index s)
{
    const struct shared_item *item = item_at(r, s);
    if (item->older != 0) {
        item_at(r, item->older)->newer = s;
    }
    if (item->newer != 0) {
        item_at(r, item->newer)->older = s;
    }
    struct group_data *data = group_data_at(r, item_group_data(r, s));
    if (item->older == 0 && oldest_of(r, data) == from) {
        oldest_set(r, data, s);
    }
}

/* Copies the record over a free one of its bin, and turns all links to it. */
static void record_move(struct registry *r, pool_index from, pool_index s)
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
    if (record_kind(r, s) == RECORD_GROUP_DATA) {
        group_data_id_at(r, record->group_data.id)->group_data = s;
        if (record->group_data.old_at != 0) {
            r->shared.old.items[record->group_data.old_at].place =
                &record->group_data.old_at;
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
        const pool_index s = shared->deleted.last;
        const uint8_t bin = record_at(r, s)->object.cells_n;
        const pool_index last = cells_last(&shared->cells, bin);
        list_remove(r, &shared->deleted, s);
        if (record_kind(r, s) == RECORD_GROUP_DATA) {
            pool_give(&shared->group_data_ids, group_data_at(r, s)->id);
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

pool_index shared_record_after(const struct registry *r, pool_index s)
{
    return cells_after(&r->shared.cells, CHUNK_BIN + 1, s);
}
