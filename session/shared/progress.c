#include "session/shared/progress.h"

#include <string.h>

#include "domain/order.h"
#include "proto/codec.h"
#include "session/partition/partitions.h"
#include "session/shared/change.h"
#include "session/shared/layout.h"
#include "session/shared/order.h"
#include "session/shared/shared.h"
#include "session/table/find.h"

#define KEY_PREFIX  ".baton/saved/"
#define LEFT_PREFIX "left:"
/* A saved version has its sequence. */
#define COMMAND_VERSION_SAVED_ORDER 12

/* Where a scope's progress is. All texts end with a NUL. */
struct progress_key {
    struct bytes namespace_name;
    struct bytes group;
    char key[sizeof KEY_PREFIX + NAME_BYTES_MAX];
    char numbering[PARTITION_NAME_BYTES]; /* the last partition, or empty */
    bool may_leave;                       /* the holder has stop_ms */
};

/* What a version's writer says. */
struct origin {
    bool is_left;
    bool is_partition;
    bool same_numbering;
};

/* Returns false without a holder, and for an ordinary device. */
static bool key_for(const struct registry *r, struct scope_ref ref,
                    pool_index holder, struct progress_key *out)
{
    if (holder == 0) {
        return false;
    }
    const struct session_extra *e = session_extra(r, session_at(r, holder));
    struct bytes suffix = codec_text("");
    out->group = name_get(&r->names, group_at(r, ref.group)->name);
    out->numbering[0] = '\0';
    out->may_leave = e != NULL && e->stop_ms != 0;
    if (scope_is_partition(r, ref)) {
        ASSERT(e != NULL); /* each worker has one */
        suffix = name_get(&r->names, device_at(r, ref.device)->name);
        (void)partition_name(e->worker.partitions_n - 1u, out->numbering);
    } else if (e != NULL && e->parent_name != 0) {
        suffix = out->group;
        out->group = name_get(&r->names, e->parent_name);
    } else if (ref.device != 0) {
        return false;
    }
    out->namespace_name =
        name_get(&r->names, group_namespace(r, ref.group)->name);
    memcpy(out->key, KEY_PREFIX, sizeof KEY_PREFIX - 1);
    memcpy(out->key + sizeof KEY_PREFIX - 1, suffix.data, suffix.n + 1);
    return true;
}

static bool key_of(const struct registry *r, struct scope_ref ref,
                   struct progress_key *out)
{
    /* By its id: at a term's end, the device has its next delegate already. */
    return key_for(r, ref, find_session(r, scope_at(r, ref)->holder_session),
                   out);
}

static struct origin origin_of(const struct registry *r, pool_index version,
                               const char *numbering)
{
    const struct shared_item *item = item_at(r, version);
    const size_t n = (size_t)item->key_n + item->writer_n;
    char head[KEY_BYTES_MAX + NAME_BYTES_MAX + 1];
    record_get(r, version, (uint8_t *)head, n);
    head[n] = '\0';
    const char *writer = head + item->key_n;
    const bool left = item->key_n >= sizeof KEY_PREFIX - 1 &&
                      item->writer_n >= sizeof LEFT_PREFIX - 1 &&
                      memcmp(head, KEY_PREFIX, sizeof KEY_PREFIX - 1) == 0 &&
                      memcmp(writer, LEFT_PREFIX, sizeof LEFT_PREFIX - 1) == 0;
    writer += left ? sizeof LEFT_PREFIX - 1 : 0;
    return (struct origin){.is_left = left,
                           .is_partition = writer[0] != '\0',
                           .same_numbering = bytes_same(codec_text(writer),
                                                        codec_text(numbering))};
}

static bool may_have_keys(const struct registry *r)
{
    return r->shared.keys_n > 0 && r->commands >= COMMAND_VERSION_WORK;
}

static pool_index version_at(const struct registry *r,
                             const struct progress_key *k)
{
    const pool_index data = group_data_named(r, k->namespace_name, k->group);
    const pool_index s =
        data == 0 ? 0 : item_find_key(r, data, codec_text(k->key));
    if (s == 0 || item_at(r, s)->deleted) {
        return 0;
    }
    return origin_of(r, s, k->numbering).same_numbering ? s : 0;
}

/* Returns the version with the scope's progress or left state; 0: none. */
static pool_index find_version(const struct registry *r, struct scope_ref ref)
{
    struct progress_key k;
    return may_have_keys(r) && key_of(r, ref, &k) ? version_at(r, &k) : 0;
}

static bool is_left(const struct registry *r, pool_index version)
{
    return origin_of(r, version, "").is_left;
}

bool progress_is_saved(const struct registry *r, struct scope_ref ref)
{
    const pool_index s = find_version(r, ref);
    return s != 0 && !is_left(r, s);
}

static uint32_t value_bytes(const struct shared_item *item)
{
    return (uint32_t)item->blob_n - item->key_n - item->writer_n;
}

uint32_t progress_bytes(const struct registry *r, struct scope_ref ref)
{
    const pool_index s = find_version(r, ref);
    return s == 0 ? 0 : value_bytes(item_at(r, s));
}

enum baton_status progress_get(const struct registry *r, struct scope_ref ref,
                               struct arena *arena, struct bytes *out)
{
    const pool_index s = find_version(r, ref);
    if (s == 0) {
        return BATON_NOT_FOUND;
    }
    const struct shared_item *item = item_at(r, s);
    uint8_t *copy = arena_alloc(arena, item->blob_n);
    if (copy == NULL) {
        return BATON_BUSY;
    }
    record_get(r, s, copy, item->blob_n);
    *out =
        (struct bytes){copy + item->key_n + item->writer_n, value_bytes(item)};
    return BATON_OK;
}

static void put_key(struct apply *a, struct progress_key *k, char *writer,
                    const Pb__SaveState *c)
{
    Pb__Path group = PB__PATH__INIT;
    group.namespace_ = (char *)(uintptr_t)k->namespace_name.data;
    group.group = (char *)(uintptr_t)k->group.data;
    Pb__WriteOrder order = PB__WRITE_ORDER__INIT;
    order.writer = order_name(c->epoch, k->key);
    order.sequence = c->sequence;
    order.since = a->index - 1;
    Pb__PutKey put = PB__PUT_KEY__INIT;
    put.group = &group;
    put.key = k->key;
    put.writer = writer;
    put.value = c->state;
    put.erase = c->state.len == 0;
    put.order = c->sequence != 0 ? &order : NULL;
    put.base_revision =
        a->version >= COMMAND_VERSION_SAVED_ORDER ? c->sequence : 0;
    Pb__Command command = PB__COMMAND__INIT;
    command.put_key = &put;
    shared_put(a, &command);
}

/* All zero: none is known. */
struct last_save {
    uint64_t sequence;
    uint64_t revision;
};

/* Finds the last numbered save of the term that `c` belongs to. An epoch is the
 * revision of its grant, so any later version is from that term. */
static struct last_save last_save_of(const struct apply *a,
                                     const struct progress_key *k,
                                     const Pb__SaveState *c)
{
    const struct registry *r = a->r;
    const pool_index data = group_data_named(r, k->namespace_name, k->group);
    const pool_index s =
        data == 0 ? 0 : item_find_key(r, data, codec_text(k->key));
    if (s == 0 || item_at(r, s)->revision <= c->epoch ||
        item_at(r, s)->expired || a->version < COMMAND_VERSION_SAVED_ORDER) {
        return (struct last_save){0};
    }
    return (struct last_save){item_facts(item_at(r, s)).base,
                              item_at(r, s)->revision};
}

void progress_save(struct apply *a, struct scope_ref ref,
                   const Pb__SaveState *c)
{
    struct progress_key k;
    if (!key_of(a->r, ref, &k)) {
        apply_refuse(a, BATON_INVALID, REASON_SAVED_SCOPE, 0);
        return;
    }
    const struct last_save last = last_save_of(a, &k, c);
    if (c->sequence == 0 || c->sequence > last.sequence) {
        put_key(a, &k, k.numbering, c);
    } else if (c->sequence == last.sequence) {
        order_repeat(a, last.revision);
    } else {
        order_supersede(a, last.sequence);
    }
}

bool progress_is_repeat(const struct apply *a, struct scope_ref ref,
                        const Pb__SaveState *c)
{
    struct progress_key k;
    struct shared_place p;
    if (c->sequence == 0 || !key_of(a->r, ref, &k)) {
        return false;
    }
    if (c->sequence == last_save_of(a, &k, c).sequence) {
        return true;
    }
    place_find(a->r, k.namespace_name, k.group, &p);
    Pb__WriteOrder order = PB__WRITE_ORDER__INIT;
    order.writer = order_name(c->epoch, k.key);
    order.sequence = c->sequence;
    return order_is_repeat(
        a, (struct ordered_write){.place = &p, .order = &order});
}

void progress_replace(struct apply *a, struct scope_ref ref, struct bytes state)
{
    const struct registry *r = a->r;
    const struct scope_ref group = {.group = ref.group};
    if (state.n == 0) {
        return;
    }
    /* A device's baton takes the group's with it. */
    if (scope_at(r, group)->holder_session ==
        scope_at(r, ref)->holder_session) {
        ref = group;
    }
    if (!progress_is_saved(r, ref)) {
        return;
    }
    const struct reply reply = a->out->reply;
    Pb__SaveState c = PB__SAVE_STATE__INIT;
    c.state = codec_binary(state);
    progress_save(a, ref, &c);
    a->out->reply = reply;
}

/* The application didn't ask for these keys, so many partitions must not use up
 * the space for its own. */
static bool exceeds_half(const struct registry *r, const struct progress_key *k,
                         struct bytes state)
{
    struct shared_place p;
    place_find(r, k->namespace_name, k->group, &p);
    if (p.group_data == 0) {
        return false;
    }
    const struct group_data *data = group_data_at(r, p.group_data);
    return data->keys_n >= p.policy.keys_max / 2 ||
           data->keys_bytes + state.n > p.policy.shared_bytes_max / 2;
}

void progress_leave(struct apply *a, struct scope_ref ref, struct bytes state)
{
    const struct registry *r = a->r;
    struct progress_key k;
    if (state.n == 0 || !key_of(r, ref, &k) || !k.may_leave ||
        find_version(r, ref) != 0 ||
        (scope_is_partition(r, ref) && exceeds_half(r, &k, state))) {
        return;
    }
    char writer[sizeof LEFT_PREFIX + PARTITION_NAME_BYTES] = LEFT_PREFIX;
    memcpy(writer + sizeof LEFT_PREFIX - 1, k.numbering,
           strlen(k.numbering) + 1);
    const struct reply reply = a->out->reply;
    Pb__SaveState c = PB__SAVE_STATE__INIT;
    c.state = codec_binary(state);
    put_key(a, &k, writer, &c);
    a->out->reply = reply;
}

bool progress_may_leave(const struct registry *r, struct scope_ref ref,
                        pool_index session)
{
    struct progress_key k;
    return key_for(r, ref, session, &k) && k.may_leave;
}

bool progress_contains(const struct registry *r, struct scope_ref ref,
                       pool_index session, struct bytes state)
{
    struct progress_key k;
    const pool_index s = key_for(r, ref, session, &k) ? version_at(r, &k) : 0;
    /* Older progress stays if the state was too large to replace it. */
    return s != 0 && (state.n == 0 || value_bytes(item_at(r, s)) == state.n);
}

bool progress_equals(const struct registry *r, struct scope_ref ref,
                     pool_index session, struct bytes state)
{
    struct progress_key k;
    const pool_index s = key_for(r, ref, session, &k) ? version_at(r, &k) : 0;
    return s != 0 && value_bytes(item_at(r, s)) == state.n &&
           record_ends(r, s, state);
}

bool progress_use_up(struct apply *a, struct scope_ref ref, uint64_t revision)
{
    const pool_index s = find_version(a->r, ref);
    if (s == 0 || item_at(a->r, s)->revision > revision || !is_left(a->r, s)) {
        return false;
    }
    change_remove_key(a, s);
    return true;
}

void progress_renumber(struct apply *a, const Pb__Path *group,
                       uint32_t partitions_n)
{
    const struct registry *r = a->r;
    const pool_index data =
        !may_have_keys(r) ? 0
                          : group_data_named(r, codec_text(group->namespace_),
                                             codec_text(group->group));
    char numbering[PARTITION_NAME_BYTES];
    (void)partition_name(partitions_n - 1, numbering);
    pool_index s = data == 0 ? 0 : group_data_at(r, data)->versions.first;
    while (s != 0) {
        const pool_index next = record_at(r, s)->next;
        const struct origin o = origin_of(r, s, numbering);
        if (o.is_left && o.is_partition && !o.same_numbering &&
            item_is_current(item_at(r, s))) {
            change_remove_key(a, s);
        }
        a->out->compared_n++;
        s = next;
    }
}
