#include "session/recovery.h"

#include "domain/bootstrap.h"
#include "session/apply.h"
#include "session/commands.h"
#include "session/election/election.h"
#include "session/partition/partitions.h"
#include "session/table/extras.h"

/* Each step counts as an entry, because a scope grants only once in one. */
static void next_step(struct apply *a)
{
    a->index++;
    a->r->applied = a->index;
    a->out->events_n = 0;
    a->out->vacated_n = 0;
}

static bool is_lease(const struct lease *l)
{
    return l->id != 0 && (l->object.flags & FLAG_DELETED) == 0;
}

static bool is_session(const struct session *s)
{
    return s->id != 0 && (s->object.flags & FLAG_DELETED) == 0;
}

/* The old cluster may have acknowledged a heartbeat just before its end. */
static void expire(struct apply *a, struct lease *l)
{
    Pb__ExpireLease op = PB__EXPIRE_LEASE__INIT;
    Pb__Command command = PB__COMMAND__INIT;
    op.lease = l->id;
    op.renewals = l->renewals;
    command.expire_lease = &op;
    l->object.flags |= FLAG_RUNNING;
    lease_expire(a, &command);
    ASSERT((l->object.flags & FLAG_ENDED) != 0);
}

static void detach(struct apply *a, pool_index s)
{
    struct registry *r = a->r;
    struct session *session = session_at(r, s);
    if ((lease_at(r, session->lease)->object.flags & FLAG_CLOSING) != 0) {
        sessions_close(a, &s, 1, CAUSE_CLOSED);
    } else if ((session->object.flags & FLAG_DETACHED) == 0) {
        sessions_detach(a, &s, 1, a->time_ms, CAUSE_EXPIRED);
        lease_left(a, session->lease); /* nothing may be left to sweep */
    } else {
        session_extra_need(r, session)->detached_ms = a->time_ms;
    }
}

/* No candidate is left, so each scope that this session holds becomes
 * vacant. */
static void end_holder_grace(struct apply *a, pool_index s)
{
    struct session *session = session_at(a->r, s);
    ASSERT((session->object.flags & FLAG_DETACHED) != 0);
    session->object.flags |= FLAG_HOLDER_GRACE_OVER;
    dirty_mark(a->r, OBJECT_SESSION, s);
    partitions_leave(a, &s, 1);
    election_session_changed(a, s);
}

static void each_session(struct apply *a,
                         void (*step)(struct apply *, pool_index))
{
    for (pool_index s = 1; s <= a->r->pools[OBJECT_SESSION].high; s++) {
        if (is_session(session_at(a->r, s))) {
            next_step(a);
            step(a, s);
        }
    }
}

uint64_t registry_recovery_span(const struct registry *r)
{
    return r->leases_live + 2 * r->sessions_live;
}

uint32_t registry_node_at(const struct registry *r, uint32_t i)
{
    /* BOOTSTRAP_NODE sorts last. */
    return i < r->nodes_n && r->nodes[i].node != BOOTSTRAP_NODE
               ? r->nodes[i].node
               : 0;
}

void registry_recover(struct registry *r, struct registry_jump jump,
                      struct registry_out *scratch)
{
    ASSERT(jump.index > r->applied + registry_recovery_span(r));
    struct apply a = {.r = r,
                      .index = jump.index - registry_recovery_span(r),
                      .time_ms = r->time_ms,
                      .version = COMMAND_VERSION,
                      .outdates_states = true,
                      .out = scratch};
    for (pool_index s = 1; s <= r->pools[OBJECT_LEASE].high; s++) {
        struct lease *l = lease_at(r, s);
        if (is_lease(l) && (l->object.flags & FLAG_ENDED) == 0) {
            next_step(&a);
            expire(&a, l);
        }
    }
    each_session(&a, detach);
    each_session(&a, end_holder_grace);
    ASSERT(a.index <= jump.index);
    ASSERT(r->leases_live == 0);
    ASSERT(r->detached_n == r->sessions_live);
    ASSERT(r->batons_n == 0);
    r->applied = jump.index;
    apply_version(r, COMMAND_VERSION);
    r->nodes_n = 0;
    capacity_load(r, NULL);
    wall_settle(r, r->wall.undated_offset_ms);
    wall_set(r, jump.wall_ms);
    r->cluster_dirty = true;
}
