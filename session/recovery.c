#include "session/recovery.h"

#include "domain/bootstrap.h"
#include "session/apply.h"
#include "session/commands.h"
#include "session/election/election.h"
#include "session/partition/partitions.h"
#include "session/table/extras.h"

static bool is_live(const struct lease *l)
{
    return l->id != 0 && (l->object.flags & (FLAG_DELETED | FLAG_ENDED)) == 0;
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

enum recovery_phase {
    EXPIRES_LEASES,
    DETACHES_SESSIONS,
    VACATES_SCOPES,
    PHASES_N
};

/* Moves on to the next object that needs a step. False: none is left. */
static bool find_next(struct registry *r, struct registry_recovery *state)
{
    while (state->phase < PHASES_N) {
        const bool of_leases = state->phase == EXPIRES_LEASES;
        const pool_index at = ++state->at;
        if (at > r->pools[of_leases ? OBJECT_LEASE : OBJECT_SESSION].high) {
            state->phase++;
            state->at = 0;
        } else if (of_leases ? is_live(lease_at(r, at))
                             : is_session(session_at(r, at))) {
            return true;
        }
    }
    return false;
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

static void finish(struct registry *r, struct registry_jump jump)
{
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

bool registry_recover_step(struct registry *r, struct registry_recovery *state,
                           struct registry_out *out)
{
    if (state->index == 0) {
        ASSERT(state->jump.index > r->applied + registry_recovery_span(r));
        state->index = state->jump.index - registry_recovery_span(r);
    }
    if (!find_next(r, state)) {
        finish(r, state->jump);
        return false;
    }
    /* Each step counts as an entry, because a scope grants only once in one. */
    r->applied = ++state->index;
    ASSERT(state->index <= state->jump.index);
    out->events_n = 0;
    out->vacated_n = 0;
    struct apply a = {.r = r,
                      .index = state->index,
                      .time_ms = r->time_ms,
                      .version = COMMAND_VERSION,
                      .outdates_states = true,
                      .out = out};
    if (state->phase == EXPIRES_LEASES) {
        expire(&a, lease_at(r, state->at));
    } else if (state->phase == DETACHES_SESSIONS) {
        detach(&a, state->at);
    } else {
        end_holder_grace(&a, state->at);
    }
    return true;
}

void registry_recover(struct registry *r, struct registry_jump jump,
                      struct registry_out *scratch)
{
    struct registry_recovery state = {.jump = jump};
    while (registry_recover_step(r, &state, scratch)) {
    }
}
