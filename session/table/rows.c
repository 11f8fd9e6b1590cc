#include "session/table/rows.h"

#include <string.h>

#include "domain/row_hash.h"
#include "proto/codec.h"
#include "session/access/records.h"
#include "session/access/revoked.h"
#include "session/commands.h"
#include "session/election/election.h"
#include "session/placement.h"
#include "session/shared/shared.h"
#include "session/table/extras.h"
#include "session/table/features.h"
#include "session/table/find.h"

/* --- keys ----------------------------------------------------------------- */
/* Returns the key of an object's row. For the cluster's row, pass
 * OBJECT_KINDS. */
static struct row_key key_of(const struct registry *r, enum object_kind kind,
                             pool_index s)
{
    struct row_key key = row_key_begin(ROW_CLUSTER);
    switch (kind) {
    case OBJECT_NAMESPACE:
        key = row_key_begin(ROW_NAMESPACE);
        row_key_add(&key, namespace_at(r, s)->born);
        break;
    case OBJECT_LEASE:
        key = row_key_begin(ROW_LEASE);
        row_key_add(&key, lease_at(r, s)->id);
        break;
    case OBJECT_WINDOW:
        key = row_key_begin(ROW_WINDOW);
        row_key_add(&key, window_at(r, s)->lease_id);
        row_key_add(&key, window_at(r, s)->block);
        break;
    case OBJECT_SESSION:
        key = row_key_begin(ROW_SESSION);
        row_key_add(&key, session_at(r, s)->id);
        break;
    case OBJECT_GROUP:
        key = row_key_begin(ROW_GROUP);
        row_key_add(&key, group_at(r, s)->born);
        break;
    case OBJECT_DEVICE:
        key = row_key_begin(ROW_DEVICE);
        row_key_add(&key, device_at(r, s)->born);
        if ((device_at(r, s)->object.flags & FLAG_PARTITION) != 0) {
            row_key_add(&key, device_at(r, s)->number);
        }
        break;
    case OBJECT_RECORD:
        key = shared_row_key(r, s);
        break;
    case OBJECT_ACCESS:
        key = access_row_key(r, s);
        break;
    case OBJECT_REVOKED:
        key = row_key_begin(ROW_REVOKED);
        row_key_add(&key, revoked_at(r, s)->revision);
        break;
    case OBJECT_KINDS: /* the cluster's row */
        break;
    }
    return key;
}

uint64_t registry_row_hash(struct bytes key, struct bytes value)
{
    return row_hash_of(key, value);
}

/* --- values: one message for each kind ------------------------------------ */
static void *take(struct arena *arena, size_t n)
{
    void *at = arena_alloc(arena, n);
    ASSERT(at != NULL); /* the caller reserved ROW_BYTES_MAX */
    return at;
}

static struct bytes encode(struct arena *arena, const ProtobufCMessage *m)
{
    /* Measuring the message first would take as long as encoding it. */
    uint8_t *buffer = arena->base + arena->used;
    size_t n = codec_encode(m, buffer, arena->n - arena->used);
    ASSERT(n > 0);
    uint8_t *data = take(arena, n);
    ASSERT(data == buffer);
    return (struct bytes){data, n};
}

static char *text_of(const struct registry *r, name_ref ref)
{
    /* Names end with a NUL, and the message is only read. */
    return (char *)(uintptr_t)name_get(&r->names, ref).data;
}

static ProtobufCBinaryData binary(const uint8_t *data, size_t n)
{
    return codec_binary((struct bytes){data, n});
}

static Pb__FormerRow *former_row(const struct former *f, struct arena *arena)
{
    Pb__FormerRow *row = take(arena, sizeof *row);
    pb__former_row__init(row);
    row->session = f->session;
    row->epoch = f->epoch;
    row->lease = f->lease;
    row->until_ms = f->until_ms;
    row->ttl_ms = f->ttl_ms;
    return row;
}

static struct bytes encode_cluster(const struct registry *r,
                                   struct arena *arena)
{
    Pb__ClusterRow row = PB__CLUSTER_ROW__INIT;
    Pb__NodeSeen nodes[REGISTRY_NODES_MAX];
    Pb__NodeSeen *pointers[REGISTRY_NODES_MAX];
    for (uint32_t i = 0; i < r->nodes_n; i++) {
        pb__node_seen__init(&nodes[i]);
        nodes[i].node = r->nodes[i].node;
        nodes[i].incarnation = r->nodes[i].past.incarnation;
        nodes[i].boot = r->nodes[i].past.record.boot;
        nodes[i].own = r->nodes[i].past.record.own;
        nodes[i].commands = r->nodes[i].past.commands;
        pointers[i] = &nodes[i];
    }
    Pb__FormerRow *remnants[REMNANTS_MAX];
    for (uint32_t i = 0; i < r->remnants.n; i++) {
        remnants[i] = former_row(&r->remnants.all[i].former, arena);
        remnants[i]->low = r->remnants.all[i].low;
        remnants[i]->high = r->remnants.all[i].high;
        remnants[i]->namespace_ = r->remnants.all[i].namespace_;
    }
    row.n_remnants = r->remnants.n;
    row.remnants = remnants;
    row.time_ms = r->time_ms;
    row.wall_offset_ms = (uint64_t)r->wall.offset_ms;
    row.wall_known = r->wall.known;
    row.undated_offset_ms = r->wall.settled ? r->wall.undated_offset_ms : 0;
    row.applied = r->applied;
    row.commands = r->commands;
    row.sessions_max = r->sessions_max;
    row.leases_max = r->leases_max;
    row.namespaces_max = r->namespaces_max;
    row.shared_bytes_max = r->shared.bytes_max;
    row.shared_horizon = r->shared.horizon;
    row.marks_horizon = r->shared.dedups_horizon;
    row.namespace_forgotten = r->shared.namespace_forgotten;
    row.keeps_state = r->shared.keeps_state;
    row.relay_ran_ms = r->relay_ran_ms;
    row.access_on = r->access_on;
    row.access_rules = r->access_rules;
    struct capacity_message capacity;
    row.room = capacity_row(r, &capacity);
    struct placement_message placement;
    if (placement_revision(r) != 0) {
        row.placement = placement_describe(r, &placement);
    }
    row.n_nodes = r->nodes_n;
    row.nodes = pointers;
    return encode(arena, &row.base);
}

static struct bytes encode_namespace(const struct registry *r, pool_index s,
                                     struct arena *arena)
{
    const struct namespace_ *ns = namespace_at(r, s);
    Pb__PolicyRow row = PB__POLICY_ROW__INIT;
    Pb__Policy policy = PB__POLICY__INIT;
    row.namespace_ = text_of(r, ns->name);
    row.policy_version = ns->policy_version;
    row.rescoring = ns->rescoring;
    row.forgetting = ns->forgetting.began;
    row.keep_quota = ns->forgetting.keep_quota;
    row.born = ns->born;
    if (!policy_is_default(&ns->policy)) {
        policy_to_message(&ns->policy, arena, &policy);
        (void)policy_trim_shared(&policy);
        row.policy = &policy;
    }
    Pb__Quota quota = quota_to_message(&ns->quota);
    row.quota = quota_is_set(&ns->quota) ? &quota : NULL;
    return encode(arena, &row.base);
}

static struct bytes encode_lease(const struct registry *r, pool_index s,
                                 struct arena *arena)
{
    const struct lease *l = lease_at(r, s);
    Pb__LeaseRow row = PB__LEASE_ROW__INIT;
    row.id = l->id;
    row.nonce = binary(l->nonce, sizeof l->nonce);
    row.ttl_ms = l->ttl_ms;
    row.label = text_of(r, l->label);
    row.renewals = l->renewals;
    row.touched_ms = l->touched_ms;
    row.opened_ms = l->opened_ms;
    row.ended = (l->object.flags & FLAG_ENDED) != 0;
    row.closing = (l->object.flags & FLAG_CLOSING) != 0;
    row.running = (l->object.flags & FLAG_RUNNING) != 0;
    row.ended_ms = l->ended_ms;
    row.cause = (Pb__Cause)l->end_cause;
    row.sequence_min = l->sequence_min;
    row.owner = l->owner;
    return encode(arena, &row.base);
}

static struct bytes encode_window(const struct registry *r, pool_index s,
                                  struct arena *arena)
{
    const struct window *w = window_at(r, s);
    Pb__WindowRow row = PB__WINDOW_ROW__INIT;
    Pb__Reply replies[WINDOW_BLOCK];
    Pb__Reply *pointers[WINDOW_BLOCK];
    row.lease = w->lease_id;
    row.block = w->block;
    row.present = w->present;
    row.replies = pointers;
    for (uint32_t i = 0; i < WINDOW_BLOCK; i++) {
        if ((w->present & 1u << i) == 0) {
            continue;
        }
        Pb__Reply *reply = &replies[row.n_replies];
        pb__reply__init(reply);
        reply->status = (Pb__Status)w->replies[i].status;
        reply->reason = w->replies[i].reason;
        reply->id = w->replies[i].id;
        reply->epoch = w->replies[i].epoch;
        reply->revision = w->replies[i].revision;
        reply->detail = w->replies[i].detail;
        pointers[row.n_replies++] = reply;
    }
    return encode(arena, &row.base);
}

static void fill_path(const struct registry *r, struct scope_ref ref,
                      Pb__Path *out)
{
    out->namespace_ = text_of(r, group_namespace(r, ref.group)->name);
    out->group = text_of(r, group_at(r, ref.group)->name);
    if (ref.device != 0) {
        out->device = text_of(r, device_at(r, ref.device)->name);
    }
}

static struct bytes encode_session(const struct registry *r, pool_index s,
                                   struct arena *arena)
{
    const struct session *session = session_at(r, s);
    const struct session_extra *extra = session_extra(r, session);
    Pb__SessionRow row = PB__SESSION_ROW__INIT;
    Pb__Contender contender;
    Pb__Path path = PB__PATH__INIT;
    Pb__Capability caps[CAP_END];
    Pb__Capability *pointers[CAP_END];
    char *features[FEATURES_MAX];
    pool_index device = session->device;
    fill_path(r, (struct scope_ref){device_at(r, device)->group, device},
              &path);
    row.id = session->id;
    row.path = &path;
    row.tab = text_of(r, session->tab);
    row.secret = binary(session->secret, sizeof session->secret);
    row.lease = lease_at(r, session->lease)->id;
    row.attachment = session->attachment;
    row.capabilities = pointers;
    for (uint32_t key = 1; key < CAP_END; key++) {
        if ((session->caps.known & 1u << key) != 0) {
            Pb__Capability *cap = &caps[row.n_capabilities];
            pb__capability__init(cap);
            cap->key = (Pb__CapabilityKey)key;
            cap->value = capability_value(&session->caps, (enum capability)key);
            pointers[row.n_capabilities++] = cap;
        }
    }
    row.observer = (session->object.flags & FLAG_OBSERVER) != 0;
    row.detached = (session->object.flags & FLAG_DETACHED) != 0;
    row.holder_grace_over =
        (session->object.flags & FLAG_HOLDER_GRACE_OVER) != 0;
    row.reopened = (session->object.flags & FLAG_REOPENED) != 0;
    row.in_order = (session->object.flags & FLAG_IN_ORDER) != 0;
    row.relayed = (session->object.flags & FLAG_RELAYED) != 0;
    row.failing = (session->object.flags & FLAG_FAILING) != 0;
    row.opened_ms = session->opened_ms;
    row.score = session->score;
    row.policy_version = session->policy_version;
    if (extra != NULL) {
        row.detached_ms = extra->detached_ms;
        row.cooldown_until_ms = extra->cooldown_until_ms;
        row.demoted_until_ms = extra->demoted_until_ms;
        row.slow_since_ms = extra->slow_since_ms;
        row.parent = extra->parent.head;
        row.parent_rest = extra->parent.rest;
        row.parent_namespace = extra->parent.namespace_;
        row.partitions = extra->worker.partitions_n;
        row.weight = extra->worker.weight;
        row.stop_ms = extra->stop_ms;
        row.long_right_ms = extra->long_right_ms;
        row.process = extra->process;
        row.rotation = extra->rotation;
        row.parent_name = text_of(r, extra->parent_name);
        row.n_features = features_split(features_of(r, session), features);
        row.features = features;
        if (extra->contender != 0) {
            const struct contender_names names = slot_contender_names(r, s);
            contender = slot_contender_to_message(&names);
            row.contender = &contender;
        }
    }
    return encode(arena, &row.base);
}

static void fill_scope_extra(const struct registry *r,
                             const struct scope_extra *extra, Pb__ScopeRow *row)
{
    row->offer = extra->offer;
    row->offer_to = extra->offer_session;
    row->deadline_ms = extra->deadline_ms;
    row->offer_reason = (Pb__GrantReason)extra->offer_reason;
    row->moves = extra->moves;
    row->moves_since_ms = extra->moves_since_ms;
    row->breaker_until_ms = extra->breaker_until_ms;
    row->audited_session = extra->audited_session;
    row->audited_epoch = extra->audited_epoch;
    row->state_epoch = extra->state.reader_epoch;
    row->state_writer_epoch = extra->state.writer_epoch;
    row->state_finished = extra->state.finished;
    if (extra->delegate != 0) {
        row->delegate = session_at(r, extra->delegate)->id;
    }
    if (extra->state.blob != 0) {
        const struct state_blob *blob = pool_at(&r->states, extra->state.blob);
        row->state = binary(blob->data, blob->n);
    }
}

static struct bytes encode_scope(const struct registry *r, struct scope_ref ref,
                                 uint64_t born, struct arena *arena)
{
    const struct scope *scope = scope_at(r, ref);
    const struct scope_extra *extra = scope_extra(r, scope);
    Pb__ScopeRow row = PB__SCOPE_ROW__INIT;
    Pb__Path path = PB__PATH__INIT;
    fill_path(r, ref, &path);
    row.path = &path;
    row.epoch = scope->epoch;
    row.holder = scope->holder_session;
    row.backup = scope_session(r, ref, scope->backup);
    row.granted_ms = scope->granted_ms;
    row.held_since_ms = scope->held_since_ms;
    row.reason = (Pb__GrantReason)scope->reason;
    row.previous_epoch = scope->previous_epoch;
    row.previous_session = scope->previous_session;
    row.phase = scope->phase;
    row.idle = scope->idle;
    row.born = born;
    if (extra != NULL) {
        fill_scope_extra(r, extra, &row);
    }
    if (extra != NULL && extra->former.until_ms != 0) {
        row.former = former_row(&extra->former, arena);
    }
    return encode(arena, &row.base);
}

static struct bytes encode_object(const struct registry *r,
                                  enum object_kind kind, pool_index s,
                                  struct arena *arena)
{
    switch (kind) {
    case OBJECT_NAMESPACE:
        return encode_namespace(r, s, arena);
    case OBJECT_LEASE:
        return encode_lease(r, s, arena);
    case OBJECT_WINDOW:
        return encode_window(r, s, arena);
    case OBJECT_SESSION:
        return encode_session(r, s, arena);
    case OBJECT_GROUP:
        return encode_scope(r, (struct scope_ref){.group = s},
                            group_at(r, s)->born, arena);
    case OBJECT_DEVICE: {
        const struct device *d = device_at(r, s);
        return encode_scope(r,
                            (struct scope_ref){.group = d->group, .device = s},
                            d->born, arena);
    }
    case OBJECT_RECORD:
        return encode(arena, shared_row(r, s, arena));
    case OBJECT_ACCESS:
        return encode(arena, access_row(r, s, arena));
    case OBJECT_REVOKED:
        return encode(arena, revoked_row(r, s, arena));
    case OBJECT_KINDS:
        break;
    }
    return encode_cluster(r, arena);
}

/* --- the walk ------------------------------------------------------------- */
static void give_back(struct registry *r, enum object_kind kind, pool_index s)
{
    name_ref name = 0;
    switch (kind) {
    case OBJECT_NAMESPACE:
        name = namespace_at(r, s)->name;
        break;
    case OBJECT_LEASE:
        name = lease_at(r, s)->label;
        break;
    case OBJECT_SESSION:
        name = session_at(r, s)->tab;
        break;
    case OBJECT_GROUP:
        name = group_at(r, s)->name;
        break;
    case OBJECT_DEVICE:
        name = device_at(r, s)->name;
        break;
    case OBJECT_WINDOW:
    case OBJECT_RECORD:
    case OBJECT_ACCESS:
    case OBJECT_REVOKED:
    case OBJECT_KINDS:
        break;
    }
    name_drop(&r->names, name);
    pool_give(&r->pools[kind], s);
    ASSERT(r->deleted_n > 0);
    r->deleted_n--;
}

static void put_key(struct arena *arena, struct row_key key,
                    struct row_change *out)
{
    uint8_t *data = take(arena, key.n);
    memcpy(data, key.data, key.n);
    out->key = (struct bytes){data, key.n};
    out->value = (struct bytes){NULL, 0};
}

/* Takes one object off the list. Returns false if it was deleted before it had
 * a row. */
static bool walk_object(struct registry *r, enum object_kind kind,
                        struct arena *arena, struct row_change *out)
{
    pool_index s = r->dirty[kind];
    struct object *o = pool_at(&r->pools[kind], s);
    ASSERT((o->flags & FLAG_DIRTY) != 0);
    r->dirty[kind] = o->dirty_next;
    pool_fetch(&r->pools[kind], o->dirty_next);
    r->dirty_n--;
    o->dirty_next = 0;
    o->flags &= (uint16_t)~FLAG_DIRTY;
    bool had_row = o->row_hash != 0;
    r->dirty_old_n -= had_row;
    r->hash -= o->row_hash;
    if ((o->flags & FLAG_DELETED) != 0) {
        if (had_row) {
            put_key(arena, key_of(r, kind, s), out);
        }
        o->dirty_next = r->walked_deleted;
        r->walked_deleted = s;
        return had_row;
    }
    put_key(arena, key_of(r, kind, s), out);
    out->value = encode_object(r, kind, s, arena);
    o->row_hash = registry_row_hash(out->key, out->value);
    r->hash += o->row_hash;
    return true;
}

/* Frees the last one first, so that new objects get the indexes in their old
 * order, which keeps neighbours together. */
static void free_walked(struct registry *r, enum object_kind kind)
{
    if (kind == OBJECT_RECORD) {
        r->walked_deleted = 0;
        shared_free_deleted(r);
    }
    while (r->walked_deleted != 0) {
        const pool_index s = r->walked_deleted;
        const struct object *o = pool_at(&r->pools[kind], s);
        r->walked_deleted = o->dirty_next;
        give_back(r, kind, s);
    }
}

bool registry_rows_next(struct registry *r, struct arena *arena,
                        struct row_change *out)
{
    for (int kind = 0; kind < OBJECT_KINDS; kind++) {
        while (r->dirty[kind] != 0) {
            const bool has_row =
                walk_object(r, (enum object_kind)kind, arena, out);
            if (r->dirty[kind] == 0) {
                free_walked(r, (enum object_kind)kind);
            }
            if (has_row) {
                return true;
            }
        }
    }
    r->shared.unwritten_bytes = 0;
    r->unwritten_state_bytes = 0;
    if (!r->cluster_dirty) {
        ASSERT(r->deleted_n == 0);
        return false;
    }
    r->cluster_dirty = false;
    put_key(arena, key_of(r, OBJECT_KINDS, 0), out);
    out->value = encode_cluster(r, arena);
    r->hash -= r->cluster_row_hash;
    r->cluster_row_hash = registry_row_hash(out->key, out->value);
    r->hash += r->cluster_row_hash;
    return true;
}

uint64_t registry_hash(const struct registry *r)
{
    return r->hash;
}
