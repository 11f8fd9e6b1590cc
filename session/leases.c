#include <string.h>

#include "domain/share.h"
#include "session/access/access.h"
#include "session/apply.h"
#include "session/check.h"
#include "session/commands.h"
#include "session/due.h"
#include "session/election/former.h"
#include "session/emit.h"
#include "session/ops.h"
#include "session/table/find.h"

void lease_open(struct apply *a, const Pb__Command *command)
{
    const Pb__OpenLease *c = command->open_lease;
    struct registry *r = a->r;
    pool_index s = find_nonce(r, c->nonce.data);
    if (s != 0) {
        /* A retry gets the first answer again. */
        const struct lease *l = lease_at(r, s);
        if ((l->object.flags & FLAG_ENDED) != 0) {
            apply_refuse(a, BATON_EXPIRED, REASON_LEASE_ENDED, 0);
            return;
        }
        a->out->duplicate = true;
        a->out->reply.id = l->id;
        a->out->reply.revision = l->id;
        return;
    }
    const uint64_t max = capacity_max(r, CAPACITY_LEASES);
    if (r->objects_n[OBJECT_LEASE] >= max) {
        apply_refuse(a, BATON_LIMIT, REASON_LEASES_CLUSTER, (int64_t)max);
        return;
    }
    const uint64_t owner = access_owner_of(op_actor(command));
    const struct share_use use = {r->accounts[account_of(owner)].leases_n,
                                  r->objects_n[OBJECT_LEASE], max};
    if (a->version >= COMMAND_VERSION_TENANTS && owner != 0 &&
        use.own >= share_max(use)) {
        apply_refuse(a, BATON_LIMIT, REASON_LEASES_SHARE,
                     (int64_t)share_max(use));
        return;
    }
    s = make_lease(r, a->index, c->nonce.data, check_bytes(c->label));
    struct lease *l = lease_at(r, s);
    l->ttl_ms = c->ttl_ms;
    own_lease(r, s, owner);
    l->opened_ms = a->time_ms;
    l->touched_ms = a->time_ms;
    r->leases_live++;
    a->out->reply.id = l->id;
    struct event *e = emit_session(a, EVENT_LEASE_OPENED, 0);
    e->lease = l->id;
    e->text = name_get(&r->names, l->label);
}

/* Schedules the lease only while it has sessions to sweep: otherwise it would
 * block later deadlines. */
static void schedule_sweep(struct registry *r, pool_index lease)
{
    const struct lease *l = lease_at(r, lease);
    ASSERT((l->object.flags & FLAG_ENDED) != 0);
    uint32_t swept = (l->object.flags & FLAG_CLOSING) != 0 ? 0 : l->detached_n;
    ASSERT(swept <= l->sessions_n);
    due_set(r, DUE_LEASE, lease,
            swept < l->sessions_n ? l->ended_ms : UINT64_MAX);
}

static void sweep(struct apply *a, pool_index lease, const pool_index *sessions,
                  uint32_t n)
{
    struct registry *r = a->r;
    struct lease *l = lease_at(r, lease);
    ASSERT((l->object.flags & FLAG_ENDED) != 0);
    for (uint32_t i = 0; i < n; i++) {
        former_outlives_lease(a, sessions[i]);
    }
    if ((l->object.flags & FLAG_CLOSING) != 0) {
        sessions_close(a, sessions, n, CAUSE_CLOSED);
    } else {
        sessions_detach(a, sessions, n, l->ended_ms, (enum cause)l->end_cause);
    }
    if ((l->object.flags & FLAG_DELETED) != 0) {
        return; /* removed with its last session */
    }
    schedule_sweep(r, lease);
}

static void end_lease(struct apply *a, pool_index lease, enum cause cause)
{
    struct registry *r = a->r;
    struct lease *l = lease_at(r, lease);
    ASSERT((l->object.flags & FLAG_ENDED) == 0);
    ASSERT(l->detached_n == 0);
    l->object.flags |= FLAG_ENDED;
    l->end_cause = (uint8_t)cause;
    l->ended_ms = a->time_ms;
    ASSERT(r->leases_live > 0);
    r->leases_live--;
    dirty_mark(r, OBJECT_LEASE, lease);
    struct event *e = emit_session(a, EVENT_LEASE_ENDED, 0);
    e->lease = l->id;
    e->cause = cause;
    e->text = name_get(&r->names, l->label);
    if (l->sessions_n == 0) {
        lease_left(a, lease);
        return;
    }
    if (l->sessions_n > SWEEP_MAX) {
        due_set(r, DUE_LEASE, lease, a->time_ms);
        return;
    }
    /* So few sessions are swept in this entry. */
    pool_index sessions[SWEEP_MAX];
    uint32_t n = 0;
    pool_index s = l->sessions;
    do {
        sessions[n++] = s;
        s = session_at(r, s)->lease_next;
    } while (s != l->sessions);
    ASSERT(n == l->sessions_n);
    sessions_sort(r, sessions, n);
    sweep(a, lease, sessions, n);
}

void lease_close(struct apply *a, const Pb__Command *command)
{
    const Pb__CloseLease *c = command->close_lease;
    struct lease *l = lease_at(a->r, a->lease);
    a->out->reply.id = l->id;
    a->out->reply.detail = l->sessions_n;
    if (!c->detach) {
        l->object.flags |= FLAG_CLOSING;
    }
    if (c->running && a->version >= COMMAND_VERSION_FORMER) {
        l->object.flags |= FLAG_RUNNING;
    }
    a->end_reason = c->end_reason;
    end_lease(a, a->lease, CAUSE_CLOSED);
}

/* Only ended leases have detached sessions, so it gets one of its own. Its
 * secret is as unique as a nonce. A quarter of the leases stays for clients,
 * because a relay's callers can detach any number of workers. */
bool lease_part_with(struct apply *a, pool_index session)
{
    struct registry *r = a->r;
    const struct session *s = session_at(r, session);
    const struct lease *old = lease_at(r, s->lease);
    const uint64_t max = capacity_max(r, CAPACITY_LEASES);
    if (r->objects_n[OBJECT_LEASE] >= max - max / 4 ||
        find_nonce(r, s->secret) != 0) {
        return false;
    }
    const pool_index own =
        make_lease(r, a->index, s->secret, name_get(&r->names, old->label));
    struct lease *l = lease_at(r, own);
    l->object.flags |= FLAG_ENDED;
    l->end_cause = CAUSE_CLOSED;
    l->ttl_ms = old->ttl_ms;
    own_lease(r, own, old->owner);
    l->opened_ms = a->time_ms;
    l->touched_ms = a->time_ms;
    l->ended_ms = a->time_ms;
    move_session(r, session, own, false);
    session_at(r, session)->object.flags &= (uint16_t)~FLAG_RELAYED;
    sessions_detach(a, &session, 1, a->time_ms, CAUSE_CLOSED);
    ASSERT(a->out->events_n == 1);
    a->out->events[0].previous_lease = old->id;
    return true;
}

void lease_expire(struct apply *a, const Pb__Command *command)
{
    const Pb__ExpireLease *c = command->expire_lease;
    const struct registry *r = a->r;
    pool_index s = find_lease(r, c->lease);
    if (s == 0) {
        apply_refuse(a, BATON_NOT_FOUND, REASON_NO_LEASE, 0);
        return;
    }
    const struct lease *l = lease_at(r, s);
    if ((l->object.flags & FLAG_ENDED) != 0) {
        apply_refuse(a, BATON_EXPIRED, REASON_LEASE_ENDED, 0);
        return;
    }
    if (l->renewals != c->renewals) {
        /* The lease gave proof of life after the leader's decision. */
        apply_refuse(a, BATON_CONFLICT, REASON_NOT_DUE, (int64_t)l->renewals);
        return;
    }
    a->out->reply.id = l->id;
    a->out->reply.detail = l->sessions_n;
    end_lease(a, s, CAUSE_EXPIRED);
}

void lease_sweep(struct apply *a, const Pb__Command *command)
{
    const Pb__SweepLease *c = command->sweep_lease;
    const struct registry *r = a->r;
    pool_index lease = find_lease(r, c->lease);
    if (lease == 0) {
        apply_refuse(a, BATON_NOT_FOUND, REASON_NO_LEASE, 0);
        return;
    }
    const struct lease *l = lease_at(r, lease);
    if ((l->object.flags & FLAG_ENDED) == 0) {
        apply_refuse(a, BATON_CONFLICT, REASON_NOT_DUE, 0);
        return;
    }
    if (c->n_sessions > SWEEP_MAX) {
        apply_refuse(a, BATON_INVALID, REASON_SESSION, SWEEP_MAX);
        return;
    }
    bool closing = (l->object.flags & FLAG_CLOSING) != 0;
    pool_index sessions[SWEEP_MAX];
    uint32_t n = 0;
    for (size_t i = 0; i < c->n_sessions; i++) {
        /* Skip sessions that moved to another lease or were swept before. */
        pool_index s = find_session(r, c->sessions[i]);
        if (s == 0 || session_at(r, s)->lease != lease ||
            (!closing &&
             (session_at(r, s)->object.flags & FLAG_DETACHED) != 0)) {
            continue;
        }
        bool twice = false;
        for (uint32_t k = 0; k < n; k++) {
            twice = twice || sessions[k] == s;
        }
        if (!twice) {
            sessions[n++] = s;
        }
    }
    a->out->reply.id = l->id;
    a->out->reply.detail = n;
    sweep(a, lease, sessions, n);
}

void lease_alive(struct apply *a, pool_index lease)
{
    struct lease *l = lease_at(a->r, lease);
    ASSERT((l->object.flags & FLAG_ENDED) == 0);
    l->renewals++;
    l->touched_ms = a->time_ms;
    dirty_mark(a->r, OBJECT_LEASE, lease);
}

void lease_touch(struct apply *a, const Pb__Command *command)
{
    const Pb__Touched *c = command->touched;
    uint64_t id = 0;
    bool good = c->n_lease_deltas <= TOUCHED_MAX;
    for (size_t i = 0; good && i < c->n_lease_deltas; i++) {
        good = c->lease_deltas[i] != 0 && id + c->lease_deltas[i] > id;
        id += c->lease_deltas[i];
    }
    if (!good) {
        apply_refuse(a, BATON_INVALID, REASON_LEASE_DELTAS, TOUCHED_MAX);
        return;
    }
    if (a->version >= COMMAND_VERSION_RELAY_RAN && c->relay_runs) {
        a->r->relay_ran_ms = a->time_ms;
    }
    id = 0;
    for (size_t i = 0; i < c->n_lease_deltas; i++) {
        id += c->lease_deltas[i];
        pool_index s = find_lease(a->r, id);
        if (s != 0 && (lease_at(a->r, s)->object.flags & FLAG_ENDED) == 0) {
            lease_alive(a, s);
        }
    }
}

void lease_left(struct apply *a, pool_index lease)
{
    struct lease *l = lease_at(a->r, lease);
    if ((l->object.flags & FLAG_ENDED) == 0) {
        return;
    }
    if (l->sessions_n > 0) {
        /* it may have been the last one to sweep */
        schedule_sweep(a->r, lease);
        return;
    }
    window_drop(a->r, lease);
    remove_lease(a->r, lease);
    ASSERT((l->object.flags & FLAG_DELETED) != 0);
}
