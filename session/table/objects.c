#include "session/table/objects.h"

#include <string.h>

#include "session/apply.h"
#include "session/due.h"
#include "session/election/election.h"
#include "session/partition/partitions.h"
#include "session/shared/shared.h"
#include "session/table/devices.h"
#include "session/table/extras.h"
#include "session/table/find.h"
#include "session/table/hash.h"
#include "session/table/spelling.h"
#include "session/table/table.h"
#include "session/table/tabs.h"

/* The caller has checked that the name or id is new. registry_check() verifies
 * it. */
static void *make(struct registry *r, enum object_kind kind, pool_index *out)
{
    *out = pool_take(&r->pools[kind]);
    r->objects_n[kind]++;
    dirty_mark(r, kind, *out);
    return pool_at(&r->pools[kind], *out);
}

/* Call this before hashing the object: the first name that isn't canonical
 * changes how names are hashed. */
static name_ref put_name(struct registry *r, struct bytes name)
{
    r->odd_n += spelling_is_legacy(name);
    return name_put(&r->names, name);
}

/* The name stays readable until the next checkpoint, but finds nothing any
 * more. */
static void leave_name(struct registry *r, name_ref name)
{
    const bool odd = spelling_is_legacy(name_get(&r->names, name));
    ASSERT_IMPLIES(odd, r->odd_n > 0);
    r->odd_n -= odd;
}

pool_index make_namespace(struct registry *r, uint64_t born, struct bytes name)
{
    pool_index s = 0;
    struct namespace_ *ns = make(r, OBJECT_NAMESPACE, &s);
    ns->born = born;
    ns->name = put_name(r, name);
    ns->object.hash = spelling_hash(r, name, 0);
    policy_default(&ns->policy);
    table_add(&r->namespaces, &r->pools[OBJECT_NAMESPACE], s);
    return s;
}

pool_index make_group(struct registry *r, uint64_t born, pool_index namespace_,
                      struct bytes name)
{
    pool_index s = 0;
    struct group *g = make(r, OBJECT_GROUP, &s);
    g->born = born;
    g->namespace_ = namespace_;
    g->name = put_name(r, name);
    g->object.hash = spelling_hash(r, name, namespace_);
    table_add(&r->groups, &r->pools[OBJECT_GROUP], s);
    struct namespace_ *ns = namespace_at(r, namespace_);
    g->next = ns->groups;
    if (g->next != 0) {
        group_at(r, g->next)->prev = s;
    }
    ns->groups = s;
    ns->groups_n++;
    return s;
}

static pool_index make_unlinked_device(struct registry *r, uint64_t born,
                                       pool_index group, struct bytes name)
{
    pool_index s = 0;
    struct device *d = make(r, OBJECT_DEVICE, &s);
    d->born = born;
    d->group = group;
    d->name = put_name(r, name);
    d->object.hash = spelling_hash(r, name, group);
    return s;
}

pool_index make_partition(struct registry *r, pool_index workers,
                          uint32_t number)
{
    char name[PARTITION_NAME_BYTES];
    const struct device *of = device_at(r, workers);
    const pool_index s = make_unlinked_device(r, of->born, of->group,
                                              partition_name(number, name));
    device_at(r, s)->object.flags |= FLAG_PARTITION;
    device_at(r, s)->number = number;
    r->partitions_n++;
    group_namespace(r, of->group)->partitions_n++;
    devices_list(r, of->group);
    devices_add(r, s);
    return s;
}

pool_index make_device(struct registry *r, uint64_t born, pool_index group,
                       struct bytes name)
{
    const pool_index s = make_unlinked_device(r, born, group, name);
    struct group *g = group_at(r, group);
    struct device *d = device_at(r, s);
    d->next = g->devices;
    if (d->next != 0) {
        device_at(r, d->next)->prev = s;
    }
    g->devices = s;
    g->devices_n++;
    devices_add(r, s);
    return s;
}

/* Adds the session to the lease's ring: at the front, or at the end if it is
 * detached. */
static void ring_in(struct registry *r, struct lease *l, pool_index s)
{
    struct session *session = session_at(r, s);
    bool detached = (session->object.flags & FLAG_DETACHED) != 0;
    pool_index head = l->sessions;
    if (head == 0) {
        session->lease_next = s;
        session->lease_prev = s;
    } else {
        pool_index tail = session_at(r, head)->lease_prev;
        session->lease_next = head;
        session->lease_prev = tail;
        session_at(r, tail)->lease_next = s;
        session_at(r, head)->lease_prev = s;
    }
    if (head == 0 || !detached) {
        l->sessions = s;
    }
    l->sessions_n++;
    l->detached_n += detached;
    stakes_add(r, s);
}

/* `detached`: as it was when the session was added. */
static void ring_out(struct registry *r, struct lease *l, pool_index s,
                     bool detached)
{
    ASSERT(l->sessions_n > 0);
    const struct session *session = session_at(r, s);
    if (session->lease_next == s) {
        ASSERT(l->sessions == s);
        l->sessions = 0;
    } else {
        session_at(r, session->lease_next)->lease_prev = session->lease_prev;
        session_at(r, session->lease_prev)->lease_next = session->lease_next;
        if (l->sessions == s) {
            l->sessions = session->lease_next;
        }
    }
    l->sessions_n--;
    ASSERT_IMPLIES(detached, l->detached_n > 0);
    l->detached_n -= detached;
    stakes_remove(r, s);
}

pool_index make_session(struct registry *r, const struct session_seed *seed)
{
    ASSERT(seed->id != 0);
    pool_index s = 0;
    struct session *session = make(r, OBJECT_SESSION, &s);
    struct device *d = device_at(r, seed->device);
    session->id = seed->id;
    session->object.hash = hash_id(seed->id);
    session->device = seed->device;
    session->lease = seed->lease;
    session->tab = put_name(r, seed->tab);
    session->attachment = 1;
    session->object.flags |= seed->observer ? FLAG_OBSERVER : 0;
    if (seed->detached) {
        session->object.flags |= FLAG_DETACHED;
        r->detached_n++;
    }
    table_add(&r->sessions, &r->pools[OBJECT_SESSION], s);
    session->next = d->sessions;
    if (session->next != 0) {
        session_at(r, session->next)->prev = s;
    }
    d->sessions = s;
    d->sessions_n++;
    tabs_add(r, s);
    group_namespace(r, d->group)->sessions_n++;
    ring_in(r, lease_at(r, seed->lease), s);
    r->sessions_live++;
    return s;
}

pool_index make_lease(struct registry *r, uint64_t id, const uint8_t nonce[16],
                      struct bytes label)
{
    ASSERT(id != 0);
    pool_index s = 0;
    struct lease *l = make(r, OBJECT_LEASE, &s);
    l->id = id;
    l->object.hash = hash_id(id);
    l->label = name_put(&r->names, label);
    memcpy(l->nonce, nonce, sizeof l->nonce);
    l->nonce_hash = hash_nonce(r->hash_seed, nonce);
    table_add(&r->leases, &r->pools[OBJECT_LEASE], s);
    table_add(&r->nonces, &r->pools[OBJECT_LEASE], s);
    return s;
}

void own_lease(struct registry *r, pool_index lease, uint64_t owner)
{
    ASSERT(lease_at(r, lease)->window == 0);
    lease_at(r, lease)->owner = owner;
    r->accounts[account_of(owner)].leases_n++;
}

void remove_namespace_if_empty(struct registry *r, pool_index namespace_)
{
    struct namespace_ *ns = namespace_at(r, namespace_);
    if (ns->groups_n > 0 || ns->forgetting.began != 0 ||
        !policy_is_default(&ns->policy) || quota_is_set(&ns->quota)) {
        return;
    }
    ASSERT(ns->sessions_n == 0);
    due_set(r, DUE_NAMESPACE, namespace_, UINT64_MAX);
    table_remove(&r->namespaces, &r->pools[OBJECT_NAMESPACE], namespace_);
    leave_name(r, ns->name);
    dirty_delete(r, OBJECT_NAMESPACE, namespace_);
}

static void remove_group_if_empty(struct apply *a, pool_index group)
{
    struct registry *r = a->r;
    struct group *g = group_at(r, group);
    if (g->devices_n > 0) {
        return;
    }
    ASSERT(g->devices == 0);
    struct scope_ref ref = {.group = group};
    election_scope_drop(a, ref);
    ASSERT(g->scope.heap_at == 0 && g->scope.extra == 0);
    ASSERT(g->scope.holder == 0 && g->scope.backup == 0);
    table_remove(&r->groups, &r->pools[OBJECT_GROUP], group);
    struct namespace_ *ns = namespace_at(r, g->namespace_);
    if (g->next != 0) {
        group_at(r, g->next)->prev = g->prev;
    }
    if (g->prev != 0) {
        group_at(r, g->prev)->next = g->next;
    } else {
        ns->groups = g->next;
    }
    ns->groups_n--;
    leave_name(r, g->name);
    dirty_delete(r, OBJECT_GROUP, group);
    if (r->shared.groups_n > 0) {
        shared_group_left(a, group);
    }
    remove_namespace_if_empty(r, g->namespace_);
}

void remove_partition(struct registry *r, pool_index partition)
{
    ASSERT(r->partitions_n > 0);
    r->partitions_n--;
    group_namespace(r, device_at(r, partition)->group)->partitions_n--;
    devices_remove(r, partition);
    dirty_delete(r, OBJECT_DEVICE, partition);
}

static void remove_device_if_empty(struct apply *a, pool_index device)
{
    struct registry *r = a->r;
    struct device *d = device_at(r, device);
    if (d->sessions_n > 0) {
        return;
    }
    ASSERT(d->sessions == 0);
    struct scope_ref ref = {.group = d->group, .device = device};
    if (scope_is_workers(r, ref)) {
        partitions_remove(a, ref);
    }
    election_scope_drop(a, ref);
    ASSERT(d->scope.heap_at == 0 && d->scope.extra == 0);
    ASSERT(d->scope.holder == 0 && d->scope.backup == 0);
    struct group *g = group_at(r, d->group);
    due_rescore_leave(r, device);
    if (d->next != 0) {
        device_at(r, d->next)->prev = d->prev;
    }
    if (d->prev != 0) {
        device_at(r, d->prev)->next = d->next;
    } else {
        g->devices = d->next;
    }
    g->devices_n--;
    devices_remove(r, device);
    leave_name(r, d->name);
    dirty_delete(r, OBJECT_DEVICE, device);
    remove_group_if_empty(a, d->group);
}

void remove_session(struct apply *a, pool_index session)
{
    struct registry *r = a->r;
    struct session *s = session_at(r, session);
    struct device *d = device_at(r, s->device);
    bool detached = (s->object.flags & FLAG_DETACHED) != 0;
    due_set(r, DUE_SESSION, session, UINT64_MAX);
    if (parents_of(r, s).head != 0) {
        slot_contender_remove(r, session);
        parents_remove(r, session);
    }
    session_extra_drop(r, s);
    tabs_remove(r, session);
    ring_out(r, lease_at(r, s->lease), session, detached);
    if (s->next != 0) {
        session_at(r, s->next)->prev = s->prev;
    }
    if (s->prev != 0) {
        session_at(r, s->prev)->next = s->next;
    } else {
        d->sessions = s->next;
    }
    d->sessions_n--;
    group_namespace(r, d->group)->sessions_n--;
    table_remove(&r->sessions, &r->pools[OBJECT_SESSION], session);
    leave_name(r, s->tab);
    dirty_delete(r, OBJECT_SESSION, session);
    ASSERT(r->sessions_live > 0);
    r->sessions_live--;
    r->detached_n -= detached;
    remove_device_if_empty(a, s->device);
}

void remove_lease(struct registry *r, pool_index lease)
{
    struct lease *l = lease_at(r, lease);
    ASSERT(l->sessions == 0 && l->sessions_n == 0 && l->detached_n == 0);
    ASSERT(l->window == 0 && l->window_n == 0);
    due_set(r, DUE_LEASE, lease, UINT64_MAX);
    table_remove(&r->leases, &r->pools[OBJECT_LEASE], lease);
    table_remove(&r->nonces, &r->pools[OBJECT_LEASE], lease);
    r->accounts[account_of(l->owner)].leases_n--;
    dirty_delete(r, OBJECT_LEASE, lease);
}

void move_session(struct registry *r, pool_index session, pool_index lease,
                  bool detached)
{
    struct session *s = session_at(r, session);
    bool was = (s->object.flags & FLAG_DETACHED) != 0;
    ring_out(r, lease_at(r, s->lease), session, was);
    s->lease = lease;
    if (detached) {
        s->object.flags |= FLAG_DETACHED;
    } else {
        s->object.flags &= (uint16_t)~FLAG_DETACHED;
    }
    ring_in(r, lease_at(r, lease), session);
    r->detached_n = r->detached_n - was + detached;
    dirty_mark(r, OBJECT_SESSION, session);
}
