#include "session/shared/progress.h"

#include <string.h>

#include "proto/codec.h"
#include "proto/order.h"
#include "session/partition/partitions.h"
#include "session/shared/group_data.h"
#include "session/shared/shared.h"

#define KEY_PREFIX ".baton/saved/"

/* Where a scope's progress is. All texts end with a NUL. */
struct progress_key {
    struct bytes namespace_name;
    struct bytes group;
    char key[sizeof KEY_PREFIX + NAME_BYTES_MAX];
    char writer[PARTITION_NAME_BYTES];
};

/* Returns false for a vacant scope, and for an ordinary device. */
static bool key_of(const struct registry *r, struct scope_ref ref,
                   struct progress_key *out)
{
    const slot holder = scope_session_slot(r, ref, scope_at(r, ref)->holder);
    if (holder == 0) {
        return false;
    }
    const struct session_extra *e = session_extra(r, session_at(r, holder));
    struct bytes suffix = codec_text("");
    out->group = name_get(&r->names, group_at(r, ref.group)->name);
    out->writer[0] = '\0';
    if (scope_is_partition(r, ref)) {
        suffix = name_get(&r->names, device_at(r, ref.device)->name);
        (void)partition_name(e->worker.partitions_n - 1u, out->writer);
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

/* Returns the version with the scope's progress; 0: there is none. */
static slot find_version(const struct registry *r, struct scope_ref ref)
{
    struct progress_key k;
    if (r->shared.keys_n == 0 || r->commands < COMMAND_VERSION_WORK ||
        !key_of(r, ref, &k)) {
        return 0;
    }
    const slot s = item_find_key(
        r, group_data_named(r, k.namespace_name, k.group), codec_text(k.key));
    if (s == 0 || item_at(r, s)->deleted) {
        return 0;
    }
    const struct shared_item *item = item_at(r, s);
    uint8_t head[KEY_BYTES_MAX + NAME_BYTES_MAX];
    record_get(r, s, head, (size_t)item->key_n + item->writer_n);
    const struct bytes writer = {head + item->key_n, item->writer_n};
    return bytes_same(writer, codec_text(k.writer)) ? s : 0;
}

static uint32_t value_bytes(const struct shared_item *item)
{
    return (uint32_t)item->blob_n - item->key_n - item->writer_n;
}

uint32_t progress_state_bytes(const struct registry *r, struct scope_ref ref)
{
    const uint32_t handed_n = scope_state_bytes(r, scope_at(r, ref));
    const slot s = handed_n != 0 ? 0 : find_version(r, ref);
    return s == 0 ? handed_n : value_bytes(item_at(r, s));
}

enum baton_status progress_get(const struct registry *r, struct scope_ref ref,
                               struct arena *arena, struct bytes *out)
{
    const slot s = find_version(r, ref);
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

void progress_save(struct apply *a, struct scope_ref ref,
                   const Pb__SaveState *c)
{
    struct progress_key k;
    if (!key_of(a->r, ref, &k)) {
        apply_refuse(a, BATON_INVALID, REASON_SAVED_SCOPE, 0);
        return;
    }
    Pb__Path group = PB__PATH__INIT;
    group.namespace_ = (char *)(uintptr_t)k.namespace_name.data;
    group.group = (char *)(uintptr_t)k.group.data;
    Pb__WriteOrder order = PB__WRITE_ORDER__INIT;
    order.writer = order_name(c->epoch, k.key);
    order.sequence = c->sequence;
    order.since = a->index - 1;
    Pb__PutKey put = PB__PUT_KEY__INIT;
    put.group = &group;
    put.key = k.key;
    put.writer = k.writer;
    put.value = c->state;
    put.erase = c->state.len == 0;
    put.order = c->sequence != 0 ? &order : NULL;
    Pb__Command command = PB__COMMAND__INIT;
    command.put_key = &put;
    shared_put(a, &command);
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
    if (find_version(r, ref) == 0) {
        return;
    }
    const struct reply reply = a->out->reply;
    Pb__SaveState c = PB__SAVE_STATE__INIT;
    c.state = codec_binary(state);
    progress_save(a, ref, &c);
    a->out->reply = reply;
}
