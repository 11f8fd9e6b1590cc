#include "session/election/outcome.h"

#include "domain/reasons.h"
#include "session/emit.h"
#include "session/named_roles.h"
#include "session/partition/partitions.h"

/* --- ends ----------------------------------------------------------------- */

static Pb__EndReason session_end(const struct apply *a, const struct session *s,
                                 enum cause cause)
{
    /* An older relay's close has no reason, also for a tab that has crashed. */
    if (a->close != NULL || a->end_reason != END_REASON(NONE)) {
        return a->end_reason;
    }
    if (cause == CAUSE_FORGOTTEN) {
        return END_REASON(FORGOTTEN);
    }
    if (cause == CAUSE_REPLACED) {
        return END_REASON(REPLACED);
    }
    const struct lease *l = lease_at(a->r, s->lease);
    if ((l->object.flags & FLAG_ENDED) == 0) {
        return cause == CAUSE_CLOSED ? END_REASON(MOVED) : END_REASON(NONE);
    }
    const bool relayed = (s->object.flags & FLAG_RELAYED) != 0;
    if (l->end_cause == CAUSE_EXPIRED) {
        return relayed ? END_REASON(RELAY_LOST) : END_REASON(LEASE_EXPIRED);
    }
    return relayed ? END_REASON(RELAY_STOPPED) : END_REASON(CLOSED);
}

void outcome_emit_end(struct apply *a, enum event_kind kind, pool_index session,
                      enum cause cause)
{
    ASSERT(kind == EVENT_SESSION_CLOSED || kind == EVENT_SESSION_DETACHED);
    struct event *e = emit_session(a, kind, session);
    e->cause = cause;
    if (a->version >= COMMAND_VERSION_WORK) {
        e->outcome.end_reason =
            session_end(a, session_at(a->r, session), cause);
    }
}

void outcome_set_failing(struct apply *a, pool_index session, bool failing)
{
    struct session *s = session_at(a->r, session);
    if (failing == ((s->object.flags & FLAG_FAILING) != 0)) {
        return;
    }
    s->object.flags ^= FLAG_FAILING;
    dirty_mark(a->r, OBJECT_SESSION, session);
    if (failing) {
        (void)emit_session(a, EVENT_WORK_FAILED, session);
        named_roles_work_failed(a, session);
    }
}

/* A tab loses the group's baton for the reason for which it has lost its
 * device's, earlier in this entry. */
static Pb__EndReason delegate_end(const struct apply *a, pool_index session)
{
    const struct session *s = session_at(a->r, session);
    for (uint32_t i = a->out->events_n; i > 0; i--) {
        const struct event *e = &a->out->events[i - 1];
        if (e->previous_session == s->id && e->outcome.end_reason != 0) {
            return (Pb__EndReason)e->outcome.end_reason;
        }
    }
    return session_is_idle(s, true) ? END_REASON(IDLE) : END_REASON(OUTRANKED);
}

static Pb__EndReason term_end(const struct apply *a, pool_index session,
                              const struct grant *g)
{
    const struct session *s = session_at(a->r, session);
    if ((s->object.flags & (FLAG_DELETED | FLAG_HOLDER_GRACE_OVER)) != 0) {
        return session_end(a, s, g->cause);
    }
    if ((s->object.flags & FLAG_FAILING) != 0 && g->reason != GRANT_DEMOTION) {
        return END_REASON(FAILED);
    }
    if ((s->object.flags & FLAG_OBSERVER) != 0) {
        return END_REASON(IDLE);
    }
    const Pb__EndReason reason =
        end_reason_of_grant((Pb__GrantReason)g->reason);
    return reason != END_REASON(NONE) ? reason : delegate_end(a, session);
}

/* --- wins ----------------------------------------------------------------- */

static int32_t points_of(const struct registry *r, pool_index session,
                         enum capability key)
{
    return score_part(&session_namespace(r, session)->policy,
                      &session_at(r, session)->caps, key) +
           (key == CAP_PRIORITY ? score_role_bonus(r, session) : 0);
}

/* Returns the capability that gives most of the lead; 0: features do. */
static uint8_t decisive_capability(const struct registry *r, pool_index winner,
                                   pool_index rival)
{
    int32_t by_features =
        session_at(r, winner)->score - session_at(r, rival)->score;
    int32_t most = 0;
    uint8_t decisive = 0;
    for (enum capability key = CAP_BATTERY; key < CAP_SCORED_END; key++) {
        const int32_t lead =
            points_of(r, winner, key) - points_of(r, rival, key);
        by_features -= lead;
        if (lead > most) {
            most = lead;
            decisive = (uint8_t)key;
        }
    }
    return by_features > most ? 0 : decisive;
}

static void compare(const struct registry *r, struct scope_ref ref,
                    pool_index rival, struct outcome *out)
{
    if (rival == 0) {
        out->win_reason = WIN_REASON(ONLY_CANDIDATE);
        return;
    }
    const pool_index winner = find_holder(r, ref);
    const struct standing w = session_standing(r, winner, ref.device == 0);
    const struct standing other = session_standing(r, rival, ref.device == 0);
    if (!standing_before(w, other)) {
        /* It got its offer before the rival became better. */
        out->win_reason = WIN_REASON(HANDOFF);
    } else if (w.tier != other.tier) {
        out->win_reason = WIN_REASON(READY);
    } else if (w.score == other.score) {
        out->win_reason = WIN_REASON(OLDER);
    } else {
        out->win_reason = WIN_REASON(SCORE);
        out->win_points = (uint32_t)(w.score - other.score);
        out->win_capability = decisive_capability(r, winner, rival);
    }
}

struct outcome outcome_of_grant(const struct apply *a, struct scope_ref ref,
                                const struct grant *g, bool was_held)
{
    const struct registry *r = a->r;
    const struct scope *scope = scope_at(r, ref);
    struct outcome out = {0};
    if (a->version < COMMAND_VERSION_WORK) {
        return out;
    }
    const pool_index previous =
        was_held && scope->previous_session != scope->holder_session
            ? find_session(r, scope->previous_session)
            : 0;
    if (previous != 0) {
        out.end_reason = term_end(a, previous, g);
    }
    if (scope->holder == 0 || scope_is_partition(r, ref)) {
        return out;
    }
    if (g->reason == GRANT_HANDOFF) {
        out.win_reason = WIN_REASON(HANDOFF);
    } else if (g->reason == GRANT_ROTATION) {
        out.win_reason = WIN_REASON(ROTATION);
    } else if (g->reason == GRANT_DEVICE) {
        out.win_reason = WIN_REASON(SAME_DEVICE);
    } else if (out.end_reason == END_REASON(OUTRANKED)) {
        compare(r, ref, previous, &out);
    } else {
        compare(r, ref, scope_session_index(r, ref, scope->backup), &out);
    }
    return out;
}
