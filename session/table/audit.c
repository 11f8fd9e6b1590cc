/* registry_check(): every invariant that holds between two entries. Slow and
 * simple on purpose; tests and the simulator call it after each step. */
#include <string.h>

#include "session/access/records.h"
#include "session/access/revoked.h"
#include "session/due.h"
#include "session/election/election.h"
#include "session/partition/partitions.h"
#include "session/shared/group_data.h"
#include "session/shared/shared.h"
#include "session/table/devices.h"
#include "session/table/extras.h"
#include "session/table/features.h"
#include "session/table/find.h"
#include "session/table/spelling.h"
#include "session/table/table.h"
#include "session/table/tabs.h"

/* Number of objects of one kind. */
struct tally {
    uint32_t live;
    uint32_t deleted;
    uint32_t dirty;
};

static struct tally tally_kind(const struct registry *r, enum object_kind kind)
{
    const struct pool *p = &r->pools[kind];
    struct tally t = {.live = 0};
    for (pool_index s = r->dirty[kind]; s != 0;) {
        const struct object *o = pool_at(p, s);
        ASSERT((o->flags & FLAG_DIRTY) != 0);
        t.deleted += (o->flags & FLAG_DELETED) != 0;
        t.dirty++;
        ASSERT(t.dirty <= p->live);
        s = o->dirty_next;
    }
    ASSERT(p->live >= t.deleted);
    t.live = p->live - t.deleted;
    ASSERT(t.live == r->objects_n[kind]);
    return t;
}

/* True for an object that isn't deleted. A freed object is zero except for the
 * free list's link, which lies in the place of a row hash. */
static bool is_live(const struct object *o, bool named)
{
    return named && (o->flags & FLAG_DELETED) == 0;
}

static void check_due(const struct registry *r, uint32_t place,
                      enum due_kind kind, pool_index s)
{
    const struct heap *heap = due_heap(r, kind);
    if (place != 0) {
        ASSERT(place <= heap->n);
        ASSERT(heap->items[place].id == ((uint64_t)kind << 32 | s));
    }
}

static void check_namespace(const struct registry *r, pool_index s)
{
    const struct namespace_ *ns = namespace_at(r, s);
    ASSERT(find_namespace(r, name_get(&r->names, ns->name)) == s);
    ASSERT(ns->born != 0 && ns->born <= r->applied);
    ASSERT(ns->groups_n > 0 || ns->forgetting.began != 0 ||
           !policy_is_default(&ns->policy) || quota_is_set(&ns->quota));
    ASSERT(policy_is_default(&ns->policy) || ns->policy_version != 0);
    ASSERT(ns->policy_version == 0 || ns->policy_version >= ns->born);
    ASSERT(ns->rescoring == (ns->heap_at != 0));
    uint32_t groups_n = 0;
    for (pool_index g = ns->groups; g != 0; g = group_at(r, g)->next) {
        ASSERT(group_at(r, g)->namespace_ == s);
        groups_n++;
    }
    ASSERT(groups_n == ns->groups_n);
    check_due(r, ns->heap_at, DUE_NAMESPACE, s);
    ASSERT((ns->forgetting.began != 0) == (ns->forgetting.heap_at != 0));
    check_due(r, ns->forgetting.heap_at, DUE_FORGETTING, s);
}

static void check_scope_fields(const struct registry *r, struct scope_ref ref)
{
    const struct scope *scope = scope_at(r, ref);
    ASSERT(scope->epoch <= r->applied);
    ASSERT_IMPLIES(scope->epoch != 0,
                   scope->previous_epoch <= scope->epoch); /* S2 */
    ASSERT(scope->held_since_ms <= scope->granted_ms);
    ASSERT_IMPLIES(ref.device != 0, scope->held_since_ms == scope->granted_ms);
    ASSERT((scope->holder == 0) == (scope->holder_session == 0));
    ASSERT_IMPLIES(scope->holder != 0, scope->epoch != 0);
    ASSERT_IMPLIES(scope->holder != 0, scope->holder != scope->backup);
    /* S9: the holder exists and has this session id. */
    ASSERT(scope_session(r, ref, scope->holder) == scope->holder_session);
    const struct scope_extra *extra = scope_extra(r, scope);
    ASSERT_IMPLIES(scope->phase != PHASE_IDLE, extra != NULL);
    if (extra != NULL && extra->state.blob != 0) {
        ASSERT(extra->state.blob <= r->states.high);
        const struct state_blob *blob = pool_at(&r->states, extra->state.blob);
        ASSERT(blob->namespace_ == group_at(r, ref.group)->namespace_);
    }
    election_check_scope(r, ref);
}

static void check_group(const struct registry *r, pool_index s)
{
    const struct group *g = group_at(r, s);
    ASSERT(find_group(r, g->namespace_, name_get(&r->names, g->name)) == s);
    ASSERT(g->born != 0 && g->born <= r->applied);
    uint32_t n = 0;
    pool_index prev = 0;
    for (pool_index d = g->devices; d != 0; d = device_at(r, d)->next) {
        ASSERT(device_at(r, d)->prev == prev);
        ASSERT(device_at(r, d)->group == s);
        prev = d;
        n++;
        ASSERT(n <= g->devices_n);
    }
    ASSERT(n == g->devices_n && n > 0);
    check_due(r, g->scope.heap_at, DUE_GROUP, s);
    check_scope_fields(r, (struct scope_ref){.group = s});
    if (g->scope.holder != 0) {
        ASSERT(device_at(r, g->scope.holder)->group == s);
    }
}

static void check_device(const struct registry *r, pool_index s)
{
    const struct device *d = device_at(r, s);
    ASSERT(find_device(r, d->group, name_get(&r->names, d->name)) == s);
    ASSERT(d->born != 0 && d->born <= r->applied);
    const struct scope_ref ref = {.group = d->group, .device = s};
    check_due(r, d->scope.heap_at, DUE_DEVICE, s);
    if (scope_is_partition(r, ref)) {
        partition_check(r, ref);
        return;
    }
    if (scope_is_workers(r, ref)) {
        partitions_check(r, ref);
    }
    uint32_t n = 0;
    pool_index prev = 0;
    for (pool_index t = d->sessions; t != 0; t = session_at(r, t)->next) {
        ASSERT(session_at(r, t)->prev == prev);
        ASSERT(session_at(r, t)->device == s);
        prev = t;
        n++;
        ASSERT(n <= d->sessions_n);
    }
    ASSERT(n == d->sessions_n && n > 0);
    check_scope_fields(r, ref);
    if (d->scope.holder != 0) {
        ASSERT(session_at(r, d->scope.holder)->device == s);
    }
}

static void check_session(const struct registry *r, pool_index s)
{
    const struct session *session = session_at(r, s);
    const struct lease *l = lease_at(r, session->lease);
    bool detached = (session->object.flags & FLAG_DETACHED) != 0;
    ASSERT(find_session(r, session->id) == s);
    uint32_t compared_n = 0;
    ASSERT(tabs_find(r, session->device, name_get(&r->names, session->tab),
                     &compared_n) == s);
    ASSERT(session->id <= r->applied);
    ASSERT(session->attachment > 0);
    parents_check(r, s);
    slot_contender_check(r, s);
    ASSERT(l->id != 0 && (l->object.flags & FLAG_DELETED) == 0);
    ASSERT_IMPLIES(detached, (l->object.flags & FLAG_ENDED) != 0);
    ASSERT_IMPLIES(detached, session_extra(r, session) != NULL);
    ASSERT_IMPLIES(detached, session->heap_at != 0); /* its grace will end */
    ASSERT_IMPLIES((session->object.flags & FLAG_HOLDER_GRACE_OVER) != 0,
                   detached);
    check_due(r, session->heap_at, DUE_SESSION, s);
    const struct namespace_ *ns = session_namespace(r, s);
    ASSERT(session->policy_version <= ns->policy_version);
    if (session->policy_version == ns->policy_version) {
        ASSERT(session->score == score_of_session(r, s));
    } else {
        ASSERT(ns->rescoring);
    }
}

static void check_ring(const struct registry *r, pool_index lease)
{
    const struct lease *l = lease_at(r, lease);
    uint32_t n = 0;
    uint32_t detached = 0;
    pool_index s = l->sessions;
    while (n < l->sessions_n) {
        const struct session *session = session_at(r, s);
        bool is_detached = (session->object.flags & FLAG_DETACHED) != 0;
        ASSERT(session->lease == lease);
        ASSERT(session_at(r, session->lease_next)->lease_prev == s);
        ASSERT_IMPLIES(detached > 0, is_detached); /* they come last */
        detached += is_detached;
        n++;
        s = session->lease_next;
    }
    ASSERT(s == l->sessions);
    ASSERT(detached == l->detached_n);
}

static uint32_t check_windows(const struct registry *r, pool_index lease)
{
    const struct lease *l = lease_at(r, lease);
    uint32_t blocks = 0;
    uint32_t replies = 0;
    uint64_t newer = UINT64_MAX;
    for (pool_index s = l->window; s != 0; s = window_at(r, s)->next) {
        const struct window *w = window_at(r, s);
        ASSERT(w->lease == lease && w->lease_id == l->id);
        ASSERT((w->object.flags & FLAG_DELETED) == 0);
        ASSERT(w->block < newer);
        ASSERT(w->block >= l->sequence_min / WINDOW_BLOCK);
        newer = w->block;
        replies += (uint32_t)__builtin_popcount(w->present);
        blocks++;
    }
    ASSERT(replies == l->window_n && replies <= WINDOW_REPLIES_MAX);
    return blocks;
}

static void check_lease(const struct registry *r, pool_index s)
{
    const struct lease *l = lease_at(r, s);
    bool ended = (l->object.flags & FLAG_ENDED) != 0;
    bool closing = (l->object.flags & FLAG_CLOSING) != 0;
    ASSERT(find_lease(r, l->id) == s);
    ASSERT(find_nonce(r, l->nonce) == s);
    ASSERT((l->sessions == 0) == (l->sessions_n == 0));
    /* otherwise it would be removed */
    ASSERT_IMPLIES(ended, l->sessions_n > 0);
    ASSERT_IMPLIES(!ended, l->detached_n == 0);
    ASSERT_IMPLIES(closing, ended && l->detached_n == 0);
    /* S7: an ended lease is swept to the end. */
    ASSERT((l->heap_at != 0) == (ended && l->detached_n < l->sessions_n));
    check_due(r, l->heap_at, DUE_LEASE, s);
    check_ring(r, s);
    stakes_check(r, s);
}

static bool live_object(const struct registry *r, enum object_kind kind,
                        pool_index s)
{
    switch (kind) {
    case OBJECT_NAMESPACE:
        return is_live(&namespace_at(r, s)->object,
                       namespace_at(r, s)->name != 0);
    case OBJECT_GROUP:
        return is_live(&group_at(r, s)->object, group_at(r, s)->name != 0);
    case OBJECT_DEVICE:
        return is_live(&device_at(r, s)->object, device_at(r, s)->name != 0);
    case OBJECT_SESSION:
        return is_live(&session_at(r, s)->object, session_at(r, s)->id != 0);
    case OBJECT_LEASE:
        return is_live(&lease_at(r, s)->object, lease_at(r, s)->id != 0);
    case OBJECT_WINDOW:
        return is_live(&window_at(r, s)->object,
                       window_at(r, s)->lease_id != 0);
    case OBJECT_RECORD:
        return is_live(&record_at(r, s)->object, true);
    case OBJECT_ACCESS:
        return is_live(&access_at(r, s)->object,
                       access_at(r, s)->kind != ACCESS_FREE);
    case OBJECT_REVOKED:
        return is_live(&revoked_at(r, s)->object,
                       revoked_at(r, s)->revision != 0);
    case OBJECT_KINDS:
        break;
    }
    return false;
}

static void check_object(const struct registry *r, enum object_kind kind,
                         pool_index s)
{
    switch (kind) {
    case OBJECT_NAMESPACE:
        check_namespace(r, s);
        break;
    case OBJECT_GROUP:
        check_group(r, s);
        break;
    case OBJECT_DEVICE:
        check_device(r, s);
        break;
    case OBJECT_SESSION:
        check_session(r, s);
        break;
    case OBJECT_LEASE:
        check_lease(r, s);
        break;
    case OBJECT_ACCESS:
        access_check_record(r, s);
        break;
    case OBJECT_WINDOW:  /* checked with its lease: check_windows() */
    case OBJECT_RECORD:  /* see shared_check() */
    case OBJECT_REVOKED: /* see revoked_check() */
    case OBJECT_KINDS:
        break;
    }
}

/* Sums over all objects. */
struct sums {
    uint64_t hash;
    uint32_t due_n;
    uint32_t sweeps_n;
    uint32_t blocks;
    uint32_t scope_extras;
    uint32_t session_extras;
    uint32_t feature_lists;
    uint32_t contenders;
    uint64_t detached;
    uint64_t leases_live;
    uint64_t batons;
    uint32_t sessions_in_namespaces;
    uint32_t partitions;
    uint32_t groups_in_namespaces;
    uint32_t devices_in_groups;
    uint32_t sessions_on_leases;
    uint32_t tabs_listed;
    uint32_t devices_listed;
    uint32_t odd;
    uint32_t states;
    struct account accounts[ACCOUNTS_N];
};

static uint32_t odd(const struct registry *r, name_ref name)
{
    return spelling_is_legacy(name_get(&r->names, name));
}

static void sum_scope(const struct scope *scope, struct sums *sums)
{
    sums->due_n += scope->heap_at != 0;
    sums->scope_extras += scope->extra != 0;
    sums->batons += scope->holder != 0;
}

static void sum_lease(const struct registry *r, pool_index s, struct sums *sums)
{
    struct account *account =
        &sums->accounts[account_of(lease_at(r, s)->owner)];
    const uint32_t blocks = check_windows(r, s);
    sums->blocks += blocks;
    account->blocks_n += blocks;
    account->leases_n++;
}

static void sum_object(const struct registry *r, enum object_kind kind,
                       pool_index s, struct sums *sums)
{
    switch (kind) {
    case OBJECT_NAMESPACE:
        sums->odd += odd(r, namespace_at(r, s)->name);
        sums->due_n += namespace_at(r, s)->heap_at != 0;
        sums->due_n += namespace_at(r, s)->forgetting.heap_at != 0;
        sums->sessions_in_namespaces += namespace_at(r, s)->sessions_n;
        sums->partitions += namespace_at(r, s)->partitions_n;
        sums->states += namespace_at(r, s)->states_n;
        sums->groups_in_namespaces += namespace_at(r, s)->groups_n;
        break;
    case OBJECT_GROUP:
        sums->odd += odd(r, group_at(r, s)->name);
        sum_scope(&group_at(r, s)->scope, sums);
        sums->devices_in_groups += group_at(r, s)->devices_n;
        break;
    case OBJECT_DEVICE:
        sums->odd += odd(r, device_at(r, s)->name);
        sum_scope(&device_at(r, s)->scope, sums);
        sums->devices_listed += devices_are_listed(r, device_at(r, s)->group);
        if ((device_at(r, s)->object.flags & FLAG_LISTED) != 0) {
            sums->tabs_listed += device_at(r, s)->sessions_n;
        }
        break;
    case OBJECT_SESSION:
        sums->odd += odd(r, session_at(r, s)->tab);
        sums->due_n += session_at(r, s)->heap_at != 0;
        sums->session_extras += session_at(r, s)->extra != 0;
        sums->contenders += slot_contender_names(r, s).pool.n != 0;
        sums->feature_lists += features_of(r, session_at(r, s)).n != 0;
        sums->detached += (session_at(r, s)->object.flags & FLAG_DETACHED) != 0;
        break;
    case OBJECT_LEASE:
        sums->sweeps_n += lease_at(r, s)->heap_at != 0;
        sum_lease(r, s, sums);
        sums->sessions_on_leases += lease_at(r, s)->sessions_n;
        sums->leases_live += (lease_at(r, s)->object.flags & FLAG_ENDED) == 0;
        break;
    case OBJECT_REVOKED:
        sums->accounts[account_of(revoked_at(r, s)->account)].revocations_n++;
        break;
    case OBJECT_WINDOW:
    case OBJECT_RECORD:
    case OBJECT_ACCESS:
    case OBJECT_KINDS:
        break;
    }
}

static void check_sums(const struct registry *r, const struct sums *sums)
{
    const uint32_t *n = r->objects_n;
    ASSERT(sums->hash + r->cluster_row_hash == r->hash);
    ASSERT(sums->due_n + sums->sweeps_n == r->due.n + r->scopes_due.n);
    ASSERT(sums->sweeps_n == r->sweeps_n);
    ASSERT(sums->odd == r->odd_n);
    ASSERT(sums->tabs_listed == r->tabs.n);
    ASSERT(sums->devices_listed == r->devices.n);
    ASSERT(sums->blocks == n[OBJECT_WINDOW]);
    ASSERT(sums->scope_extras == r->scope_extras.live);
    ASSERT(sums->session_extras == r->session_extras.live);
    ASSERT(sums->contenders == r->contenders.pool.live);
    ASSERT(sums->feature_lists == r->feature_lists.live);
    ASSERT(sums->detached == r->detached_n);
    ASSERT(sums->leases_live == r->leases_live);
    ASSERT(sums->batons == r->batons_n);
    ASSERT(r->sessions_live == n[OBJECT_SESSION]);
    ASSERT(sums->sessions_in_namespaces == n[OBJECT_SESSION]);
    ASSERT(sums->partitions == r->partitions_n);
    ASSERT(sums->states == r->states.live);
    ASSERT(memcmp(sums->accounts, r->accounts, sizeof r->accounts) == 0);
    ASSERT(sums->sessions_on_leases == n[OBJECT_SESSION]);
    ASSERT(sums->groups_in_namespaces == n[OBJECT_GROUP]);
    ASSERT(sums->devices_in_groups + r->partitions_n == n[OBJECT_DEVICE]);
}

static void check_tables(const struct registry *r)
{
    const uint32_t *n = r->objects_n;
    table_check(&r->namespaces, &r->pools[OBJECT_NAMESPACE]);
    table_check(&r->groups, &r->pools[OBJECT_GROUP]);
    table_check(&r->devices, &r->pools[OBJECT_DEVICE]);
    table_check(&r->sessions, &r->pools[OBJECT_SESSION]);
    table_check(&r->leases, &r->pools[OBJECT_LEASE]);
    table_check(&r->nonces, &r->pools[OBJECT_LEASE]);
    table_check(&r->tabs, &r->tab_links);
    table_check(&r->stake_table, &r->stakes);
    ASSERT(r->namespaces.n == n[OBJECT_NAMESPACE]);
    ASSERT(r->groups.n == n[OBJECT_GROUP]);
    ASSERT(r->sessions.n == n[OBJECT_SESSION]);
    ASSERT(r->leases.n == n[OBJECT_LEASE]);
    ASSERT(r->nonces.n == n[OBJECT_LEASE]);
}

static pool_index index_after(const struct registry *r, enum object_kind kind,
                              pool_index s)
{
    if (kind == OBJECT_RECORD) {
        return shared_record_after(r, s);
    }
    return s < r->pools[kind].high ? s + 1 : 0;
}

void registry_check(const struct registry *r)
{
    struct sums sums = {.hash = 0};
    uint32_t deleted = 0;
    uint32_t dirty = 0;
    heap_check(&r->due);
    heap_check(&r->scopes_due);
    check_tables(r);
    shared_check(r);
    revoked_check(r);
    for (int k = 0; k < OBJECT_KINDS; k++) {
        enum object_kind kind = (enum object_kind)k;
        struct tally tally = tally_kind(r, kind);
        uint32_t live = 0;
        for (pool_index s = index_after(r, kind, 0); s != 0;
             s = index_after(r, kind, s)) {
            const struct object *o = pool_at(&r->pools[kind], s);
            if (live_object(r, kind, s)) {
                check_object(r, kind, s);
                sum_object(r, kind, s, &sums);
                live++;
                sums.hash += o->row_hash;
            } else if ((o->flags & FLAG_DELETED) != 0) {
                sums.hash += o->row_hash; /* its row still exists */
            }
        }
        ASSERT(live == tally.live);
        deleted += tally.deleted;
        dirty += tally.dirty;
    }
    ASSERT(deleted == r->deleted_n);
    ASSERT(dirty == r->dirty_n);
    ASSERT(r->dirty_old_n <= r->dirty_n);
    check_sums(r, &sums);
}
