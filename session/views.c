#include "session/views.h"

#include <string.h>

#include "domain/policy.h"
#include "session/check.h"
#include "session/election/election.h"
#include "session/election/former.h"
#include "session/handover/record.h"
#include "session/partition/partitions.h"
#include "session/shared/digest.h"
#include "session/shared/progress.h"
#include "session/table/extras.h"
#include "session/table/features.h"
#include "session/table/find.h"

static void view_holder(const struct registry *r, pool_index s,
                        struct scope_view *out)
{
    if (s == 0) {
        return;
    }
    const struct session *session = session_at(r, s);
    const struct lease *l = lease_at(r, session->lease);
    out->lease = l->id;
    out->relay = name_get(&r->names, l->label);
    out->holder_tab = name_get(&r->names, session->tab);
    out->holder_device =
        name_get(&r->names, device_at(r, session->device)->name);
}

static void view_scope(const struct registry *r, struct scope_ref ref,
                       struct scope_view *out)
{
    const struct scope *scope = scope_at(r, ref);
    const struct group *g = group_at(r, ref.group);
    *out = (struct scope_view){
        .namespace_name =
            name_get(&r->names, namespace_at(r, g->namespace_)->name),
        .group = name_get(&r->names, g->name),
        .group_scope = ref.device == 0,
        .epoch = scope->epoch,
        .session = scope->holder_session,
        .backup = scope_session(r, ref, scope->backup),
        .granted_ms = scope->granted_ms,
        .previous_session = scope->previous_session,
        .previous_epoch = scope->previous_epoch,
        .reason = (enum grant_reason)scope->reason,
        .handing_over = scope->phase != PHASE_IDLE,
        .accepted = scope->phase == PHASE_YIELDING,
    };
    if (ref.device != 0) {
        out->device = name_get(&r->names, device_at(r, ref.device)->name);
    }
    const struct scope_extra *extra = scope_extra(r, scope);
    if (out->handing_over) {
        ASSERT(extra != NULL);
        out->offer = extra->offer;
        out->offer_to = extra->offer_session;
        out->deadline_ms = extra->deadline_ms;
    }
    view_holder(r, find_holder(r, ref), out);
}

enum baton_status registry_scope(const struct registry *r, const Pb__Path *path,
                                 struct scope_view *out, uint32_t *out_reason)
{
    struct scope_ref ref;
    *out = (struct scope_view){.session = 0};
    enum baton_status status = find_scope(r, path, &ref, out_reason);
    if (status != BATON_OK) {
        return status;
    }
    view_scope(r, ref, out);
    if (out->session == 0) {
        *out_reason = REASON_NO_HOLDER;
        return BATON_NOT_FOUND;
    }
    return BATON_OK;
}

bool registry_scope_in(const struct registry *r, uint32_t group,
                       struct bytes device, struct scope_view *out)
{
    const struct scope_ref ref = {group, find_device(r, group, device)};
    if (device.n > 0 && ref.device == 0) {
        return false;
    }
    view_scope(r, ref, out);
    return out->session != 0;
}

static uint64_t yield_ms_of(const struct registry *r, const struct scope *scope)
{
    return scope->phase == PHASE_YIELDING ? scope_extra(r, scope)->deadline_ms
                                          : 0;
}

static void view_session(const struct registry *r, pool_index s,
                         struct session_view *out)
{
    const struct session *session = session_at(r, s);
    const struct device *d = device_at(r, session->device);
    const struct group *g = group_at(r, d->group);
    const struct session_extra *extra =
        session->extra == 0 ? NULL : session_extra(r, session);
    *out = (struct session_view){
        .id = session->id,
        .lease = lease_at(r, session->lease)->id,
        .namespace_name =
            name_get(&r->names, namespace_at(r, g->namespace_)->name),
        .group = name_get(&r->names, g->name),
        .device = name_get(&r->names, d->name),
        .tab = name_get(&r->names, session->tab),
        .features = features_of(r, session),
        .caps = session->caps,
        .score = session->score,
        .attachment = session->attachment,
        .namespace_index = g->namespace_,
        .group_index = d->group,
        .role = election_role(r, s),
        .observer = (session->object.flags & FLAG_OBSERVER) != 0,
        .detached = (session->object.flags & FLAG_DETACHED) != 0,
        .opened_ms = session->opened_ms,
        .worker = session_worker(r, session),
        .stop_ms = extra == NULL ? 0 : extra->stop_ms,
        .parent = name_get(&r->names, extra == NULL ? 0 : extra->parent_name),
    };
    if (extra != NULL && extra->contender != 0) {
        out->contender = slot_contender_names(r, s);
    }
    const struct scope_ref of_group = {.group = d->group};
    if (d->scope.holder_session == session->id) {
        out->device_epoch = d->scope.epoch;
        out->device_yield_ms = yield_ms_of(r, &d->scope);
        out->device_state_bytes =
            state_record_received(r,
                                  (struct scope_ref){d->group, session->device})
                .n;
        out->device_waits = former_runs(r, &d->scope);
    }
    if (g->scope.holder_session == session->id) {
        out->group_leader = true;
        out->group_epoch = g->scope.epoch;
        out->group_yield_ms = yield_ms_of(r, &g->scope);
        out->group_state_bytes = state_record_received(r, of_group).n;
        out->group_waits = former_runs(r, &g->scope);
    }
    out->group_backup =
        scope_session(r, of_group, g->scope.backup) == session->id;
}

static void view_lease(const struct registry *r, pool_index s,
                       struct lease_view *out)
{
    const struct lease *l = lease_at(r, s);
    *out = (struct lease_view){
        .id = l->id,
        .index = s,
        .ttl_ms = l->ttl_ms,
        .sessions_n = l->sessions_n,
        .renewals = l->renewals,
        .touched_ms = l->touched_ms,
        .owner = l->owner,
        .ended = (l->object.flags & FLAG_ENDED) != 0,
        .label = name_get(&r->names, l->label),
    };
}

enum baton_status registry_session(const struct registry *r, uint64_t id,
                                   struct session_view *out)
{
    pool_index s = find_session(r, id);
    if (s == 0) {
        return BATON_NOT_FOUND;
    }
    view_session(r, s, out);
    return BATON_OK;
}

enum baton_status registry_lease(const struct registry *r, uint64_t id,
                                 struct lease_view *out)
{
    pool_index s = find_lease(r, id);
    if (s == 0) {
        return BATON_NOT_FOUND;
    }
    view_lease(r, s, out);
    return BATON_OK;
}

bool registry_keeps_state(const struct registry *r)
{
    return r->shared.keeps_state ||
           registry_command_version(r) < COMMAND_VERSION_SHARED;
}

enum baton_status registry_policy(const struct registry *r,
                                  struct bytes namespace_name,
                                  struct arena *arena, Pb__Policy *out)
{
    pool_index s = find_namespace(r, namespace_name);
    struct policy policy;
    if (s != 0) {
        policy = namespace_at(r, s)->policy;
    } else {
        policy_default(&policy);
    }
    policy_to_message(&policy, arena, out);
    if (out->shared_keep_ms == 0 && !registry_keeps_state(r)) {
        out->shared_keep_ms = SHARED_IDLE_MS;
    }
    return BATON_OK;
}

/* NOLINTNEXTLINE(readability-function-size): three questions, two answers */
enum baton_status registry_state(const struct registry *r,
                                 struct scope_holder holder,
                                 struct arena *arena, struct bytes *out,
                                 uint32_t *out_reason)
{
    struct scope_ref ref;
    enum baton_status status = find_scope(r, holder.scope, &ref, out_reason);
    if (status != BATON_OK) {
        return status;
    }
    const struct scope *scope = scope_at(r, ref);
    if (scope->epoch != holder.epoch ||
        scope->holder_session != holder.session) {
        *out_reason = REASON_EPOCH_CURRENT;
        return BATON_STALE_EPOCH;
    }
    const struct received_state state = state_record_received(r, ref);
    if (state.data == NULL) {
        status = progress_get(r, ref, arena, out);
        *out_reason = status == BATON_NOT_FOUND ? REASON_NO_STATE : REASON_NONE;
        return status;
    }
    *out = (struct bytes){state.data, state.n};
    return BATON_OK;
}

/* Classifies a false claim. The scope remembers its last two grants; an older
 * epoch counts as stale unless it is impossible. `born`: when this scope was
 * created. An earlier one may have had its name. */
static enum cause false_claim(const struct scope *scope, uint64_t born,
                              uint64_t session, uint64_t epoch)
{
    if (epoch == 0 || epoch > scope->epoch || session > epoch) {
        /* never granted, or before the session was opened */
        return CAUSE_FORGED_CLAIM;
    }
    if (epoch == scope->previous_epoch) {
        return session == scope->previous_session ? CAUSE_STALE_CLAIM
                                                  : CAUSE_FORGED_CLAIM;
    }
    if (epoch == scope->epoch) {
        return scope->holder_session == 0 ? CAUSE_STALE_CLAIM
                                          : CAUSE_FORGED_CLAIM;
    }
    if (epoch > scope->previous_epoch && epoch >= born) {
        return CAUSE_FORGED_CLAIM; /* no grant between these two */
    }
    return CAUSE_STALE_CLAIM;
}

enum cause registry_claim(const struct registry *r, const Pb__Path *path,
                          uint64_t session, uint64_t epoch,
                          struct scope_view *out_scope)
{
    struct scope_ref ref;
    uint32_t reason = REASON_NONE;
    *out_scope = (struct scope_view){.session = 0};
    if (find_scope(r, path, &ref, &reason) != BATON_OK) {
        /* The scope ended with its last session, and its grants with it. */
        return epoch > r->applied ? CAUSE_FORGED_CLAIM : CAUSE_STALE_CLAIM;
    }
    const struct scope *scope = scope_at(r, ref);
    view_scope(r, ref, out_scope);
    if (epoch != 0 && scope->epoch == epoch &&
        scope->holder_session == session) {
        return CAUSE_NONE;
    }
    uint64_t born = ref.device != 0 ? device_at(r, ref.device)->born
                                    : group_at(r, ref.group)->born;
    return false_claim(scope, born, session, epoch);
}

bool registry_claim_audited(const struct registry *r, const Pb__Path *path,
                            uint64_t session, uint64_t epoch)
{
    struct scope_ref ref;
    uint32_t reason = REASON_NONE;
    if (find_scope(r, path, &ref, &reason) != BATON_OK) {
        return false;
    }
    const struct scope_extra *extra = scope_extra(r, scope_at(r, ref));
    return extra != NULL && extra->audited_session == session &&
           extra->audited_epoch == epoch;
}

/* --- walks ---------------------------------------------------------------- */
static bool in_use(const struct object *o)
{
    return (o->flags & FLAG_DELETED) == 0;
}

uint32_t registry_group_index_max(const struct registry *r)
{
    return r->pools[OBJECT_GROUP].high;
}

uint32_t registry_session_index_max(const struct registry *r)
{
    return r->pools[OBJECT_SESSION].high;
}

uint32_t registry_lease_index_max(const struct registry *r)
{
    return r->pools[OBJECT_LEASE].high;
}

/* True if there is a group at that index. */
static bool group_is_there(const struct registry *r, uint32_t group)
{
    return group != 0 && group <= r->pools[OBJECT_GROUP].high &&
           group_at(r, group)->name != 0 && in_use(&group_at(r, group)->object);
}

uint32_t registry_group_namespace(const struct registry *r, uint32_t group)
{
    return group_is_there(r, group) ? group_at(r, group)->namespace_ : 0;
}

bool registry_group_scope(const struct registry *r, uint32_t group,
                          struct scope_view *out)
{
    if (!group_is_there(r, group)) {
        return false;
    }
    view_scope(r, (struct scope_ref){.group = group}, out);
    return true;
}

bool registry_group_device(const struct registry *r, uint32_t group,
                           uint32_t *cursor, struct scope_view *out)
{
    if (!group_is_there(r, group)) {
        return false;
    }
    pool_index d = *cursor == 0 ? group_at(r, group)->devices
                                : device_at(r, *cursor)->next;
    if (d == 0) {
        return false;
    }
    view_scope(r, (struct scope_ref){.group = group, .device = d}, out);
    *cursor = d;
    return true;
}

bool registry_group_session(const struct registry *r, uint32_t group,
                            uint64_t *cursor, struct session_view *out)
{
    if (!group_is_there(r, group)) {
        return false;
    }
    pool_index s = 0;
    pool_index d = 0;
    if (*cursor == 0) {
        d = group_at(r, group)->devices;
        s = d == 0 ? 0 : device_at(r, d)->sessions;
    } else {
        const struct session *last = session_at(r, (pool_index)*cursor);
        s = last->next;
        d = s != 0 ? 0 : device_at(r, last->device)->next;
        s = d != 0 ? device_at(r, d)->sessions : s;
    }
    /* Every device has a session. */
    ASSERT_IMPLIES(d != 0, s != 0);
    if (s == 0) {
        return false;
    }
    view_session(r, s, out);
    *cursor = s;
    return true;
}

uint32_t registry_group_skip(const struct registry *r, uint32_t group,
                             uint32_t n, uint64_t *cursor)
{
    ASSERT(*cursor == 0);
    uint32_t skipped_n = 0;
    pool_index last = 0;
    pool_index d = group_is_there(r, group) ? group_at(r, group)->devices : 0;
    while (d != 0 && device_at(r, d)->sessions_n <= n - skipped_n) {
        skipped_n += device_at(r, d)->sessions_n;
        last = device_at(r, d)->sessions;
        d = device_at(r, d)->next;
    }
    for (; last != 0; last = session_at(r, last)->next) {
        *cursor = last;
    }
    return skipped_n;
}

bool registry_group_row(const struct registry *r, uint32_t group,
                        uint64_t *cursor, struct group_row *out)
{
    if (!registry_group_session(r, group, cursor, &out->session)) {
        return false;
    }
    const struct session *s = session_at(r, (pool_index)*cursor);
    out->first = s->prev == 0;
    if (out->first) {
        view_scope(r, (struct scope_ref){.group = group, .device = s->device},
                   &out->device);
    }
    return true;
}

bool registry_group_resumes(const struct registry *r, uint32_t group,
                            uint64_t cursor, uint64_t session)
{
    if (cursor > r->pools[OBJECT_SESSION].high) {
        return false; /* from before a snapshot was loaded */
    }
    const struct session *s = session_at(r, (pool_index)cursor);
    return s->id == session && in_use(&s->object) &&
           device_at(r, s->device)->group == group;
}

bool registry_session_at(const struct registry *r, uint32_t at,
                         struct session_view *out)
{
    const struct session *s = session_at(r, at);
    if (s->id == 0 || !in_use(&s->object)) {
        return false;
    }
    view_session(r, at, out);
    return true;
}

uint32_t registry_lease_next(const struct registry *r, uint64_t lease,
                             uint32_t after, uint64_t told)
{
    const pool_index l = find_lease(r, lease);
    if (l == 0) {
        return 0;
    }
    const pool_index first = lease_at(r, l)->sessions;
    if (after == 0) {
        return first;
    }
    const struct session *s = session_at(r, after);
    if (s->id != told || !in_use(&s->object) || s->lease != l) {
        return first;
    }
    return s->lease_next == first ? 0 : s->lease_next;
}

bool registry_contender(const struct registry *r, const Pb__Path *group,
                        struct contender_walk *walk, struct session_view *out)
{
    const struct bytes namespace_name = check_bytes(group->namespace_);
    const struct bytes name = check_bytes(group->group);
    if (walk->parent == 0) {
        walk->parent = digest_parent(namespace_name, name);
    }
    pool_index s = walk->session == 0 ? 0 : find_session(r, walk->session);
    while ((s = parents_next(r, walk->parent, s)) != 0) {
        const struct session_extra *e = session_extra(r, session_at(r, s));
        if (name_is(&r->names, e->parent_name, name) &&
            name_is(&r->names, session_namespace(r, s)->name, namespace_name)) {
            view_session(r, s, out);
            walk->session = out->id;
            return true;
        }
    }
    return false;
}

bool registry_may_have_roles(const struct registry *r)
{
    return r->contenders.pool.live > 0;
}

bool registry_session_leads(const struct registry *r, uint32_t at, bool group,
                            struct scope_view *out)
{
    const struct session *s = session_at(r, at);
    ASSERT(in_use(&s->object));
    struct scope_ref ref = {.group = device_at(r, s->device)->group};
    ref.device = group ? 0 : s->device;
    view_scope(r, ref, out);
    return out->session == s->id;
}

bool registry_worker_holds(const struct registry *r,
                           const struct session_view *worker, uint32_t *cursor,
                           struct held_view *out)
{
    pool_index p = *cursor == 0 ? partitions_first(r, worker->group_index)
                                : device_at(r, *cursor)->next;
    while (p != 0 && device_at(r, p)->scope.holder_session != worker->id) {
        p = device_at(r, p)->next;
    }
    if (p == 0) {
        return false;
    }
    const struct scope *scope = &device_at(r, p)->scope;
    const struct scope_ref ref = {worker->group_index, p};
    *out = (struct held_view){.partition = device_at(r, p)->number,
                              .state_bytes = state_record_received(r, ref).n,
                              .epoch = scope->epoch,
                              .yield_ms = yield_ms_of(r, scope),
                              .waits = former_runs(r, scope)};
    *cursor = p;
    return true;
}

bool registry_lease_at(const struct registry *r, uint32_t at,
                       struct lease_view *out)
{
    const struct lease *l = lease_at(r, at);
    if (l->id == 0 || !in_use(&l->object)) {
        return false;
    }
    view_lease(r, at, out);
    return true;
}
