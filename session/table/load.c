/* Creates objects from rows. The caller compares the registry's hash with the
 * checkpoint's before registry_load_end(). */
#include "session/table/load.h"

#include <string.h>

#include "proto/codec.h"
#include "session/access/records.h"
#include "session/access/revoked.h"
#include "session/check.h"
#include "session/commands.h"
#include "session/due.h"
#include "session/election/election.h"
#include "session/forgetting.h"
#include "session/partition/partitions.h"
#include "session/placement.h"
#include "session/shared/shared.h"
#include "session/table/extras.h"
#include "session/table/features.h"
#include "session/table/find.h"
#include "session/table/rows.h"

static bool has_space(const struct registry *r, enum object_kind kind)
{
    return r->pools[kind].live < r->pools[kind].capacity &&
           name_pools_have_spare(&r->names);
}

/* Takes the first object off its dirty list, if it has its row. */
static bool clean_first(struct registry *r, enum object_kind kind)
{
    struct object *o = pool_at(&r->pools[kind], r->dirty[kind]);
    if (o->row_hash == 0) {
        return false;
    }
    r->dirty[kind] = o->dirty_next;
    r->dirty_n--;
    o->dirty_next = 0;
    o->flags &= (uint16_t)~FLAG_DIRTY;
    return true;
}

/* The object has its row: counts the hash. Most objects are cleaned and
 * scheduled now, while they are in the processor's cache. */
static void loaded(struct registry *r, enum object_kind kind, pool_index s,
                   uint64_t hash)
{
    struct object *o = pool_at(&r->pools[kind], s);
    ASSERT(o->row_hash == 0);
    o->row_hash = hash;
    r->hash += hash;
    while (r->dirty[kind] != 0 && clean_first(r, kind)) {
    }
}

static struct former former_in(const Pb__FormerRow *row)
{
    return (struct former){.session = row->session,
                           .epoch = row->epoch,
                           .lease = row->lease,
                           .until_ms = row->until_ms,
                           .ttl_ms = row->ttl_ms};
}

static bool load_cluster(struct registry *r, const Pb__ClusterRow *row,
                         uint64_t hash)
{
    if (row == NULL || r->cluster_row_hash != 0 ||
        row->n_nodes > REGISTRY_NODES_MAX || row->n_remnants > REMNANTS_MAX ||
        row->shared_bytes_max > r->limits.shared_bytes ||
        !placement_load(r, row->placement)) {
        return false;
    }
    r->time_ms = row->time_ms;
    r->wall = (struct wall){.offset_ms = (int64_t)row->wall_offset_ms,
                            .undated_offset_ms = row->undated_offset_ms,
                            .known = row->wall_known,
                            .settled = row->undated_offset_ms != 0};
    r->applied = row->applied;
    r->commands = row->commands;
    r->sessions_max = row->sessions_max;
    r->leases_max = row->leases_max;
    r->namespaces_max = row->namespaces_max;
    r->shared.bytes_max = row->shared_bytes_max;
    r->shared.horizon = row->shared_horizon;
    r->shared.dedups_horizon = row->marks_horizon;
    r->shared.keeps_state = row->keeps_state;
    capacity_load(r, row->room);
    r->shared.namespace_forgotten = row->namespace_forgotten;
    r->access_on = row->access_on;
    r->relay_ran_ms = row->relay_ran_ms;
    r->access_rules = row->access_rules;
    for (size_t i = 0; i < row->n_nodes; i++) {
        r->nodes[r->nodes_n++] = (struct seen_node){
            .node = row->nodes[i]->node,
            .past = {.incarnation = row->nodes[i]->incarnation,
                     .record = {row->nodes[i]->own, row->nodes[i]->boot},
                     .commands = row->nodes[i]->commands},
        };
    }
    for (size_t i = 0; i < row->n_remnants; i++) {
        const Pb__FormerRow *m = row->remnants[i];
        r->remnants.all[r->remnants.n++] =
            (struct remnant){m->low, m->high, former_in(m), m->namespace_};
    }
    r->cluster_row_hash = hash;
    r->hash += hash;
    return true;
}

static bool load_namespace(struct registry *r, const Pb__PolicyRow *row,
                           uint64_t hash)
{
    uint32_t reason = REASON_NONE;
    int64_t detail = 0;
    struct policy policy;
    if (row == NULL || !check_name(row->namespace_) || row->born == 0 ||
        !has_space(r, OBJECT_NAMESPACE) ||
        find_namespace(r, check_bytes(row->namespace_)) != 0) {
        return false;
    }
    policy_default(&policy);
    if (row->policy != NULL &&
        policy_from_message(row->policy, &policy, &reason, &detail) !=
            BATON_OK) {
        return false;
    }
    pool_index s = make_namespace(r, row->born, check_bytes(row->namespace_));
    struct namespace_ *ns = namespace_at(r, s);
    ns->policy = policy;
    ns->quota = quota_from_message(row->quota);
    ns->policy_version = row->policy_version;
    ns->rescoring = row->rescoring;
    ns->forgetting.began = row->forgetting;
    ns->forgetting.keep_quota = row->keep_quota;
    loaded(r, OBJECT_NAMESPACE, s, hash);
    return true;
}

static bool load_lease(struct registry *r, const Pb__LeaseRow *row,
                       uint64_t hash)
{
    if (row == NULL || row->id == 0 || row->nonce.len != 16 ||
        check_bytes(row->label).n > NAME_BYTES_MAX ||
        !has_space(r, OBJECT_LEASE) || find_lease(r, row->id) != 0) {
        return false;
    }
    pool_index s =
        make_lease(r, row->id, row->nonce.data, check_bytes(row->label));
    struct lease *l = lease_at(r, s);
    l->ttl_ms = row->ttl_ms;
    l->renewals = row->renewals;
    l->touched_ms = row->touched_ms;
    l->opened_ms = row->opened_ms;
    l->ended_ms = row->ended_ms;
    l->end_cause = (uint8_t)row->cause;
    l->sequence_min = row->sequence_min;
    own_lease(r, s, row->owner);
    l->object.flags |= row->ended ? FLAG_ENDED : 0;
    l->object.flags |= row->closing ? FLAG_CLOSING : 0;
    l->object.flags |= row->running ? FLAG_RUNNING : 0;
    r->leases_live += !row->ended;
    loaded(r, OBJECT_LEASE, s, hash);
    return true;
}

static bool load_window(struct registry *r, const Pb__WindowRow *row,
                        uint64_t hash)
{
    pool_index lease = row == NULL ? 0 : find_lease(r, row->lease);
    if (lease == 0 || row->present >> WINDOW_BLOCK != 0 ||
        row->n_replies != (size_t)__builtin_popcount(row->present) ||
        !has_space(r, OBJECT_WINDOW)) {
        return false;
    }
    pool_index s = window_load(r, lease, row->block);
    if (s == 0) {
        return false;
    }
    struct window *w = window_at(r, s);
    size_t at = 0;
    for (uint32_t i = 0; i < WINDOW_BLOCK; i++) {
        if ((row->present & 1u << i) != 0) {
            const Pb__Reply *reply = row->replies[at++];
            w->replies[i] = (struct reply){
                .status = (enum baton_status)reply->status,
                .reason = reply->reason,
                .id = reply->id,
                .epoch = reply->epoch,
                .revision = reply->revision,
                .detail = reply->detail,
            };
        }
    }
    w->present = row->present;
    lease_at(r, lease)->window_n += (uint32_t)row->n_replies;
    loaded(r, OBJECT_WINDOW, s, hash);
    return true;
}

/* Returns how many parts of the path, from the namespace on, are those of the
 * device: 0 to 3. */
static uint32_t parts_shared(const struct registry *r, pool_index device,
                             const Pb__Path *path)
{
    const struct device *d = device_at(r, device);
    if (!name_is(&r->names, group_namespace(r, d->group)->name,
                 check_bytes(path->namespace_))) {
        return 0;
    }
    if (!name_is(&r->names, group_at(r, d->group)->name,
                 check_bytes(path->group))) {
        return 1;
    }
    return name_is(&r->names, d->name, check_bytes(path->device)) ? 3 : 2;
}

/* Returns the device of a session's path; 0: it is invalid. Creates it and its
 * group if needed, until their own rows follow (born: 0). Names that the last
 * session had need no check and no search. */
static pool_index load_place(struct registry *r, const Pb__Path *path)
{
    const pool_index last = r->pools[OBJECT_SESSION].high;
    const pool_index near = last == 0 ? 0 : session_at(r, last)->device;
    const uint32_t shared = near == 0 ? 0 : parts_shared(r, near, path);
    if (shared == 3) {
        return near;
    }
    const pool_index near_group = shared == 0 ? 0 : device_at(r, near)->group;
    const pool_index ns =
        shared > 0 ? group_at(r, near_group)->namespace_
                   : find_namespace(r, check_bytes(path->namespace_));
    if (ns == 0 || !check_name(path->group) || !check_name(path->device) ||
        !has_space(r, OBJECT_GROUP) || !has_space(r, OBJECT_DEVICE)) {
        return 0;
    }
    pool_index group =
        shared > 1 ? near_group : find_group(r, ns, check_bytes(path->group));
    const pool_index device = find_device(r, group, check_bytes(path->device));
    if (group == 0) {
        group = make_group(r, 0, ns, check_bytes(path->group));
    }
    return device != 0 ? device
                       : make_device(r, 0, group, check_bytes(path->device));
}

static void load_session_fields(struct registry *r, pool_index s,
                                const Pb__SessionRow *row)
{
    struct session *session = session_at(r, s);
    session->opened_ms = row->opened_ms;
    session->attachment = row->attachment;
    session->score = row->score;
    session->policy_version = row->policy_version;
    memcpy(session->secret, row->secret.data, sizeof session->secret);
    session->object.flags |=
        row->holder_grace_over ? FLAG_HOLDER_GRACE_OVER : 0;
    session->object.flags |= row->reopened ? FLAG_REOPENED : 0;
    session->object.flags |= row->in_order ? FLAG_IN_ORDER : 0;
    session->object.flags |= row->relayed ? FLAG_RELAYED : 0;
    session->object.flags |= row->failing ? FLAG_FAILING : 0;
    if ((row->detached_ms | row->cooldown_until_ms | row->demoted_until_ms |
         row->slow_since_ms | row->stop_ms | row->long_right_ms |
         row->partitions) != 0) {
        *session_extra_need(r, session) = (struct session_extra){
            .detached_ms = row->detached_ms,
            .cooldown_until_ms = row->cooldown_until_ms,
            .demoted_until_ms = row->demoted_until_ms,
            .slow_since_ms = row->slow_since_ms,
            .stop_ms = row->stop_ms,
            .long_right_ms = (uint16_t)row->long_right_ms,
            .process = row->process,
            .rotation = row->rotation,
        };
    }
    if (row->parent != 0) {
        parents_add(r, s,
                    (struct parent){row->parent, row->parent_rest,
                                    row->parent_namespace});
        session_extra_need(r, session)->parent_name =
            name_put(&r->names, check_bytes(row->parent_name));
        if (row->contender != NULL) {
            slot_contender_add(r, s, slot_contender_of_message(row->contender));
        }
    }
    if (row->n_features > 0) {
        features_set(r, session, row->features, row->n_features);
    }
    if (row->partitions != 0) {
        partitions_join(
            r, s,
            (struct worker){(uint16_t)row->partitions, (uint16_t)row->weight});
    }
}

static bool may_join(const struct registry *r, pool_index device,
                     const Pb__SessionRow *row)
{
    const struct device *d = device_at(r, device);
    const struct scope_ref place = {d->group, device};
    const struct pool *devices = &r->pools[OBJECT_DEVICE];
    if (row->partitions != 0 &&
        (row->partitions > PARTITIONS_MAX || row->weight > WORKER_WEIGHT_MAX ||
         d->sessions_n == WORKERS_MAX ||
         !name_is(&r->names, d->name, check_bytes(WORKERS_DEVICE)) ||
         (d->sessions_n == 0 &&
          devices->live + row->partitions > devices->capacity))) {
        return false;
    }
    return partitions_refusal(r, place, row->partitions).status == BATON_OK;
}

static bool load_session(struct registry *r, const Pb__SessionRow *row,
                         uint64_t hash)
{
    uint32_t reason = REASON_NONE;
    int64_t detail = 0;
    struct capabilities caps = {.known = 0};
    if (row == NULL || row->id == 0 || row->secret.len != 16 ||
        !check_name(row->tab) ||
        check_bytes(row->parent_name).n > NAME_BYTES_MAX ||
        !has_space(r, OBJECT_SESSION) || find_session(r, row->id) != 0 ||
        !features_are_valid(row->features, row->n_features) ||
        row->path == NULL ||
        (row->contender != NULL &&
         !slot_contender_is_valid(row->contender, row->path,
                                  row->parent_name)) ||
        check_capabilities(row->capabilities, row->n_capabilities, &caps,
                           &reason, &detail) != BATON_OK) {
        return false;
    }
    pool_index lease = find_lease(r, row->lease);
    pool_index device = load_place(r, row->path);
    if (lease == 0 || device == 0 || !may_join(r, device, row)) {
        return false;
    }
    pool_index s = make_session(r, &(struct session_seed){
                                       .id = row->id,
                                       .device = device,
                                       .lease = lease,
                                       .tab = check_bytes(row->tab),
                                       .detached = row->detached,
                                       .observer = row->observer,
                                   });
    session_at(r, s)->caps = caps;
    load_session_fields(r, s, row);
    loaded(r, OBJECT_SESSION, s, hash);
    election_session_schedule(r, s);
    return true;
}

/* Finds the contender that a session is, or whose device it leads. Returns
 * false if there is none. */
static bool load_contender(const struct registry *r, struct scope_ref ref,
                           uint64_t id, pool_index *out)
{
    *out = 0;
    if (id == 0) {
        return true;
    }
    pool_index s = find_session(r, id);
    if (s == 0) {
        return false;
    }
    pool_index device = session_at(r, s)->device;
    *out = ref.device != 0 ? s : device;
    if (scope_is_partition(r, ref)) {
        return device == partitions_workers(r, ref.group).device;
    }
    return ref.device != 0 ? device == ref.device
                           : device_at(r, device)->group == ref.group;
}

static bool load_scope_extra(struct registry *r, struct scope_ref ref,
                             const Pb__ScopeRow *row)
{
    struct scope *scope = scope_at(r, ref);
    if (row->state.len > STATE_BYTES_MAX ||
        (row->state.len > 0 && r->states.live == r->states.capacity)) {
        return false;
    }
    struct scope_extra *extra = scope_extra_need(r, scope);
    extra->offer = row->offer;
    extra->offer_session = row->offer_to;
    extra->deadline_ms = row->deadline_ms;
    extra->offer_reason = (uint8_t)row->offer_reason;
    extra->moves = row->moves;
    extra->moves_since_ms = row->moves_since_ms;
    extra->breaker_until_ms = row->breaker_until_ms;
    extra->audited_session = row->audited_session;
    extra->audited_epoch = row->audited_epoch;
    extra->state.reader_epoch = row->state_epoch;
    extra->state.writer_epoch = row->state_writer_epoch;
    extra->state.finished = row->state_finished;
    if (row->former != NULL && row->former->until_ms != 0) {
        extra->former = former_in(row->former);
    }
    if (row->state.len > 0) {
        state_take(r, extra, group_at(r, ref.group)->namespace_);
        struct state_blob *blob = pool_at(&r->states, extra->state.blob);
        blob->n = (uint32_t)row->state.len;
        memcpy(blob->data, row->state.data, row->state.len);
    }
    bool good = load_contender(r, ref, row->offer_to, &extra->offer_to) &&
                (ref.device != 0 || row->delegate == 0) &&
                load_contender(r, ref, row->delegate, &extra->delegate);
    scope_extra_trim(r, scope);
    return good;
}

/* Finds the scope of a row. The holder is the shorter way: scopes and their
 * holders have nearly the same order in memory, while a hash of the names leads
 * anywhere. */
static bool find_row_scope(const struct registry *r, const Pb__ScopeRow *row,
                           struct scope_ref *out)
{
    uint32_t reason = REASON_NONE;
    const Pb__Path *path = row->path;
    const pool_index holder =
        row->holder == 0 ? 0 : find_session(r, row->holder);
    if (holder == 0 || path == NULL ||
        session_is_worker(session_at(r, holder))) {
        return find_scope(r, path, out, &reason) == BATON_OK;
    }
    const pool_index device = session_at(r, holder)->device;
    const bool of_device = path->device[0] != 0;
    *out =
        (struct scope_ref){device_at(r, device)->group, of_device ? device : 0};
    return parts_shared(r, device, path) >= (of_device ? 3u : 2u);
}

static bool load_scope(struct registry *r, const Pb__ScopeRow *row,
                       enum row_kind kind, uint64_t hash)
{
    struct scope_ref ref = {0, 0};
    if (row == NULL || row->born == 0 || row->phase > PHASE_YIELDING ||
        (row->phase != PHASE_IDLE && row->deadline_ms == 0) ||
        (row->backup != 0 && row->backup == row->holder) ||
        !find_row_scope(r, row, &ref) ||
        (ref.device != 0) != (kind == ROW_DEVICE)) {
        return false;
    }
    uint64_t *born = ref.device != 0 ? &device_at(r, ref.device)->born
                                     : &group_at(r, ref.group)->born;
    if (*born != 0) {
        return false; /* twice */
    }
    *born = row->born;
    struct scope *scope = scope_at(r, ref);
    scope->epoch = row->epoch;
    scope->granted_ms = row->granted_ms;
    scope->held_since_ms = row->held_since_ms;
    scope->holder_session = row->holder;
    scope->previous_epoch = row->previous_epoch;
    scope->previous_session = row->previous_session;
    scope->phase = (uint8_t)row->phase;
    scope->idle = row->idle;
    scope->reason = (uint8_t)row->reason;
    r->batons_n += row->holder != 0;
    loaded(r, ref.device != 0 ? OBJECT_DEVICE : OBJECT_GROUP,
           ref.device != 0 ? ref.device : ref.group, hash);
    const bool good = load_contender(r, ref, row->holder, &scope->holder) &&
                      load_contender(r, ref, row->backup, &scope->backup) &&
                      load_scope_extra(r, ref, row);
    if (good && ref.device != 0) {
        election_scope_loaded(r, ref); /* a group needs its devices first */
    }
    return good;
}

static bool load_record(struct registry *r, enum object_kind kind, pool_index s,
                        uint64_t hash)
{
    if (s != 0) {
        loaded(r, kind, s, hash);
    }
    return s != 0;
}

static const void *decode(enum row_kind kind, struct bytes value,
                          struct arena *arena)
{
    switch (kind) {
    case ROW_CLUSTER:
        return codec_decode_cluster_row(value, arena);
    case ROW_NAMESPACE:
        return codec_decode_policy_row(value, arena);
    case ROW_LEASE:
        return codec_decode_lease_row(value, arena);
    case ROW_WINDOW:
        return codec_decode_window_row(value, arena);
    case ROW_SESSION:
        return codec_decode_session_row(value, arena);
    case ROW_GROUP:
    case ROW_DEVICE:
        return codec_decode_scope_row(value, arena);
    case ROW_SHARED:
    case ROW_DEDUP:
    case ROW_ROLE:
    case ROW_IDENTITY:
    case ROW_REVOKED:
        break;
    }
    return NULL;
}

struct load_row load_read_row(struct bytes key, struct bytes value,
                              struct arena *arena)
{
    const uint8_t kind = key.n == 0 || value.n == 0 ? 0 : key.data[0];
    return (struct load_row){
        .key = key,
        .value = value,
        .hash = registry_row_hash(key, value),
        .kind = kind,
        .message = decode((enum row_kind)kind, value, arena),
    };
}

enum baton_status load_add_row(struct registry *r, const struct load_row *row,
                               struct arena *scratch)
{
    ASSERT(r->applied == 0 || r->cluster_row_hash != 0);
    const enum row_kind kind = (enum row_kind)row->kind;
    const uint64_t hash = row->hash;
    bool good = false;
    switch (kind) {
    case ROW_CLUSTER:
        good = load_cluster(r, row->message, hash);
        break;
    case ROW_NAMESPACE:
        good = load_namespace(r, row->message, hash);
        break;
    case ROW_LEASE:
        good = load_lease(r, row->message, hash);
        break;
    case ROW_WINDOW:
        good = load_window(r, row->message, hash);
        break;
    case ROW_SESSION:
        good = load_session(r, row->message, hash);
        break;
    case ROW_GROUP:
    case ROW_DEVICE:
        good = load_scope(r, row->message, kind, hash);
        break;
    case ROW_SHARED:
    case ROW_DEDUP:
        good = load_record(r, OBJECT_RECORD,
                           shared_load_row(r, row->key, row->value, scratch),
                           hash);
        break;
    case ROW_ROLE:
    case ROW_IDENTITY:
        good = load_record(r, OBJECT_ACCESS,
                           access_load_row(r, kind, row->value, scratch), hash);
        break;
    case ROW_REVOKED:
        good = load_record(r, OBJECT_REVOKED,
                           revoked_load_row(r, row->value, scratch), hash);
        break;
    }
    return good ? BATON_OK : BATON_INVALID;
}

enum baton_status registry_load_row(struct registry *r, struct bytes key,
                                    struct bytes value, struct arena *scratch)
{
    arena_reset(scratch);
    const struct load_row row = load_read_row(key, value, scratch);
    load_fetch(r, &row, 1); /* as a node does, so that tests cover it */
    return load_add_row(r, &row, scratch);
}

/* Clears all dirty marks, since every object came from its row. Returns false
 * if an object has no row. */
static bool make_clean(struct registry *r)
{
    for (int kind = 0; kind < OBJECT_KINDS; kind++) {
        while (r->dirty[kind] != 0) {
            if (!clean_first(r, (enum object_kind)kind)) {
                return false;
            }
        }
    }
    r->dirty_old_n = 0;
    r->cluster_dirty = false;
    return true;
}

/* A group's deadline depends on its holder and backup, which lie anywhere in
 * memory. Asks for the devices of later groups, and the sessions of nearer
 * ones. */
static void fetch_ahead(const struct registry *r, pool_index group)
{
    const pool_index high = r->pools[OBJECT_GROUP].high;
    const struct scope *far =
        &group_at(r, (pool_index)min_u64(group + 16, high))->scope;
    const struct scope *near =
        &group_at(r, (pool_index)min_u64(group + 8, high))->scope;
    if (far->holder != 0 && far->backup != 0) {
        pool_fetch(&r->pools[OBJECT_DEVICE], far->holder);
        pool_fetch(&r->pools[OBJECT_DEVICE], far->backup);
    }
    if (near->holder != 0 && near->backup != 0) {
        pool_fetch(&r->pools[OBJECT_SESSION],
                   device_at(r, near->holder)->scope.holder);
        pool_fetch(&r->pools[OBJECT_SESSION],
                   device_at(r, near->backup)->scope.holder);
    }
}

/* Schedules the remaining deadlines. In a fresh registry every index up to
 * `high` is in use. */
static void schedule_rest(struct registry *r)
{
    for (pool_index s = 1; s <= r->pools[OBJECT_NAMESPACE].high; s++) {
        if (namespace_at(r, s)->rescoring) {
            due_rescore_begin(r, s, r->time_ms);
        }
        if (namespace_at(r, s)->forgetting.began != 0) {
            forgetting_loaded(r, s);
        }
    }
    for (pool_index s = 1; s <= r->pools[OBJECT_LEASE].high; s++) {
        const struct lease *l = lease_at(r, s);
        bool closing = (l->object.flags & FLAG_CLOSING) != 0;
        uint32_t swept = closing ? 0 : l->detached_n;
        if ((l->object.flags & FLAG_ENDED) != 0 && swept < l->sessions_n) {
            due_set(r, DUE_LEASE, s, l->ended_ms);
        }
    }
    for (pool_index s = 1; s <= r->pools[OBJECT_GROUP].high; s++) {
        fetch_ahead(r, s);
        election_scope_loaded(r, (struct scope_ref){.group = s});
    }
}

enum baton_status registry_load_end(struct registry *r, uint64_t applied)
{
    if (r->cluster_row_hash == 0 || r->applied != applied || !make_clean(r)) {
        return BATON_INVALID;
    }
    schedule_rest(r);
    shared_load_end(r);
    return BATON_OK;
}
