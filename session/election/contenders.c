#include "session/election/former.h"
#include "session/election/ranking.h"
#include "session/election/settle.h"
#include "session/partition/partitions.h"
#include "session/table/extras.h"
#include "session/table/find.h"

static bool session_may_stay(const struct session *s)
{
    return (s->object.flags & (FLAG_OBSERVER | FLAG_DELETED | FLAG_WORKER |
                               FLAG_HOLDER_GRACE_OVER)) == 0;
}

static bool session_may_lead(const struct registry *r, const struct session *s)
{
    if (!session_may_stay(s) || (s->object.flags & FLAG_DETACHED) != 0) {
        return false;
    }
    const struct session_extra *e = session_extra(r, s);
    return e == NULL || e->cooldown_until_ms == 0;
}

struct standing session_standing(const struct registry *r, pool_index session,
                                 bool in_group)
{
    const struct session *s = session_at(r, session);
    const struct session_extra *e = session_extra(r, s);
    const bool demoted = e != NULL && e->demoted_until_ms != 0;
    const bool idle = session_is_idle(s, in_group);
    return (struct standing){
        s->id, s->score,
        (uint8_t)((demoted ? TIER_DEMOTED : 0) | (idle ? TIER_IDLE : 0))};
}

uint32_t contenders_n(const struct registry *r, struct scope_ref ref)
{
    return ref.device != 0 ? device_at(r, ref.device)->sessions_n
                           : group_at(r, ref.group)->devices_n;
}

pool_index contender_first(const struct registry *r, struct scope_ref ref)
{
    return ref.device != 0 ? device_at(r, ref.device)->sessions
                           : group_at(r, ref.group)->devices;
}

pool_index contender_next(const struct registry *r, struct scope_ref ref,
                          pool_index contender)
{
    return ref.device != 0 ? session_at(r, contender)->next
                           : device_at(r, contender)->next;
}

bool contender_may_lead(const struct registry *r, struct scope_ref ref,
                        pool_index contender)
{
    pool_index s = scope_session_index(r, ref, contender);
    return s != 0 && session_may_lead(r, session_at(r, s));
}

bool contender_may_stay(const struct registry *r, struct scope_ref ref,
                        pool_index contender)
{
    pool_index s = scope_session_index(r, ref, contender);
    return s != 0 && session_may_stay(session_at(r, s));
}

uint8_t contender_tier(const struct registry *r, struct scope_ref ref,
                       pool_index contender)
{
    pool_index s = scope_session_index(r, ref, contender);
    return s == 0 ? 0 : session_standing(r, s, ref.device == 0).tier;
}

struct standing contender_standing(const struct registry *r,
                                   struct scope_ref ref, pool_index contender)
{
    return session_standing(r, scope_session_index(r, ref, contender),
                            ref.device == 0);
}

bool standing_before(struct standing a, struct standing b)
{
    if (a.tier != b.tier) {
        return a.tier < b.tier;
    }
    if (a.score != b.score) {
        return a.score > b.score;
    }
    ASSERT(a.id != b.id);
    return a.id < b.id;
}

bool contender_before(const struct registry *r, struct scope_ref ref,
                      pool_index x, pool_index y)
{
    ASSERT(x != y);
    return standing_before(contender_standing(r, ref, x),
                           contender_standing(r, ref, y));
}

bool contender_beats(const struct registry *r, struct scope_ref ref,
                     pool_index challenger, pool_index holder)
{
    ASSERT(challenger != holder);
    if (contender_tier(r, ref, challenger) != contender_tier(r, ref, holder)) {
        return contender_before(r, ref, challenger, holder);
    }
    const struct session *c =
        session_at(r, scope_session_index(r, ref, challenger));
    const struct session *h =
        session_at(r, scope_session_index(r, ref, holder));
    return (int64_t)c->score - h->score >
           (int64_t)policy_of(r, ref.group)->margin;
}

pool_index election_best(const struct registry *r, struct scope_ref ref,
                         pool_index not_this)
{
    pool_index best = 0;
    for (pool_index m = contender_first(r, ref); m != 0;
         m = contender_next(r, ref, m)) {
        if (m != not_this && contender_may_lead(r, ref, m) &&
            (best == 0 || contender_before(r, ref, m, best))) {
            best = m;
        }
    }
    return best;
}

pool_index contender_best(const struct registry *r, struct scope_ref ref,
                          pool_index not_this, uint32_t *compared_n)
{
    if (scope_at(r, ref)->ranked) {
        return ranking_best(r, ref, not_this, compared_n);
    }
    *compared_n += contenders_n(r, ref);
    return election_best(r, ref, not_this);
}

/* Orders the ring that starts after the holder: by tier, then by id, starting
 * again from the lowest. */
static bool ring_before(const struct registry *r, struct scope_ref ref,
                        pool_index x, pool_index y)
{
    uint64_t from = scope_at(r, ref)->holder_session;
    if (contender_tier(r, ref, x) != contender_tier(r, ref, y)) {
        return contender_tier(r, ref, x) < contender_tier(r, ref, y);
    }
    /* Unsigned distances wrap around the ring. */
    return scope_session(r, ref, x) - from < scope_session(r, ref, y) - from;
}

static pool_index walk_after_holder(const struct registry *r,
                                    struct scope_ref ref)
{
    pool_index holder = scope_at(r, ref)->holder;
    ASSERT(holder != 0);
    pool_index next = 0;
    for (pool_index m = contender_first(r, ref); m != 0;
         m = contender_next(r, ref, m)) {
        if (m != holder && contender_may_lead(r, ref, m) &&
            (next == 0 || ring_before(r, ref, m, next))) {
            next = m;
        }
    }
    return next;
}

pool_index contender_after_holder(const struct registry *r,
                                  struct scope_ref ref)
{
    return scope_at(r, ref)->ranked ? ranking_after_holder(r, ref)
                                    : walk_after_holder(r, ref);
}

pool_index scope_successor(const struct registry *r, struct scope_ref ref)
{
    const struct scope *scope = scope_at(r, ref);
    if (scope->phase != PHASE_IDLE && handoff_is_sound(r, ref)) {
        return scope_extra(r, scope)->offer_to;
    }
    /* The backup may be leaving in this entry, and not be replaced yet. */
    if (scope->backup != 0 && contender_may_lead(r, ref, scope->backup)) {
        return scope->backup;
    }
    uint32_t compared_n = 0;
    return contender_best(r, ref, scope->holder, &compared_n);
}

/* True if the score is from the current policy. After a new policy each session
 * is rescored, and then its scope is settled. */
static bool is_scored(const struct registry *r, struct scope_ref ref,
                      pool_index contender)
{
    const struct session *s =
        session_at(r, scope_session_index(r, ref, contender));
    return s->policy_version == group_namespace(r, ref.group)->policy_version;
}

uint64_t scope_move_ms(const struct registry *r, struct scope_ref ref)
{
    const struct scope *scope = scope_at(r, ref);
    ASSERT(scope->holder != 0 && scope->backup != 0);
    const struct scope_extra *e = scope_extra(r, scope);
    const struct policy *p = policy_of(r, ref.group);
    uint64_t breaker_ms = e == NULL ? 0 : e->breaker_until_ms;
    const uint8_t tier = contender_tier(r, ref, scope->holder);
    const uint8_t next_tier = contender_tier(r, ref, scope->backup);
    if (tier != next_tier) {
        /* The baton moves to a lower tier at once. So it never moves to a
         * higher one, not even by rotation. */
        return next_tier < tier ? scope->granted_ms : UINT64_MAX;
    }
    if (p->max_tenure_ms != 0) {
        return max_u64(scope->held_since_ms + p->max_tenure_ms, breaker_ms);
    }
    if (!is_scored(r, ref, scope->backup) ||
        !is_scored(r, ref, scope->holder) ||
        !contender_beats(r, ref, scope->backup, scope->holder)) {
        return UINT64_MAX;
    }
    return max_u64(scope->granted_ms + p->min_tenure_ms, breaker_ms);
}

uint64_t scope_own_due_ms(const struct registry *r, struct scope_ref ref)
{
    const struct scope *scope = scope_at(r, ref);
    const struct scope_extra *e = scope_extra(r, scope);
    if (scope->phase != PHASE_IDLE) {
        ASSERT(e != NULL && e->deadline_ms != 0);
        return e->deadline_ms;
    }
    uint64_t at_ms = UINT64_MAX;
    if (scope->holder != 0 && scope->backup != 0) {
        at_ms = scope_move_ms(r, ref);
    }
    /* of a kept state, or of the workers' next balancing */
    if (e != NULL && e->deadline_ms != 0 &&
        (e->state.blob != 0 || scope_is_workers(r, ref))) {
        at_ms = min_u64(at_ms, e->deadline_ms);
    }
    return at_ms;
}

uint64_t scope_due_ms(const struct registry *r, struct scope_ref ref)
{
    return min_u64(scope_own_due_ms(r, ref),
                   former_due_ms(r, scope_at(r, ref)));
}

enum role election_role(const struct registry *r, pool_index session)
{
    const struct session *s = session_at(r, session);
    const struct scope *scope = &device_at(r, s->device)->scope;
    if ((s->object.flags & FLAG_OBSERVER) != 0) {
        return ROLE_OBSERVER;
    }
    if (scope->holder == session) {
        return ROLE_LEADER;
    }
    if (scope->backup == session) {
        return ROLE_BACKUP;
    }
    if (session_is_worker(s) && (s->object.flags & FLAG_DETACHED) == 0) {
        return ROLE_CANDIDATE;
    }
    return session_may_lead(r, s) ? ROLE_CANDIDATE : ROLE_NONE;
}

static void check_handoff(const struct registry *r, struct scope_ref ref)
{
    const struct scope *scope = scope_at(r, ref);
    const struct scope_extra *e = scope_extra(r, scope);
    if (scope->phase == PHASE_IDLE) {
        ASSERT(e == NULL || (e->offer == 0 && e->offer_session == 0));
        ASSERT(e == NULL || (e->offer_to == 0 && e->offer_reason == 0));
    } else {
        ASSERT(e != NULL);
        ASSERT(scope->holder != 0 && e->offer_to != scope->holder);
        ASSERT(e->offer > scope->epoch && e->offer <= r->applied);
        ASSERT(handoff_is_sound(r, ref));
    }
    if (e != NULL && e->state.blob != 0) {
        ASSERT(e->state.reader_epoch ==
                   (scope->holder == 0 ? 0 : scope->epoch) ||
               (scope->idle && e->state.reader_epoch == 0));
        ASSERT(e->deadline_ms != 0);
    }
}

void election_check_scope(const struct registry *r, struct scope_ref ref)
{
    const struct scope *scope = scope_at(r, ref);
    ASSERT(scope->epoch <= r->applied);
    ASSERT(scope->holder_session == scope_session(r, ref, scope->holder));
    if (scope->holder == 0) {
        ASSERT(scope->backup == 0);
        ASSERT(scope->phase == PHASE_IDLE);
        /* A scope isn't vacant if a contender can lead it. */
        ASSERT(election_best(r, ref, 0) == 0);
    } else {
        ASSERT(contender_may_stay(r, ref, scope->holder));
        ASSERT(scope->epoch > scope->previous_epoch);
        ASSERT(scope->backup == election_best(r, ref, scope->holder));
        ASSERT(!scope->ranked ||
               ranking_after_holder(r, ref) == walk_after_holder(r, ref));
    }
    ASSERT(scope->idle == contender_is_idle(r, ref, scope->holder));
    if (ref.device != 0) {
        delegate_check(r, ref);
    }
    ranking_check(r, ref);
    check_handoff(r, ref);
    /* A new policy changes deadlines. Each scope's is updated when its sessions
     * are rescored. */
    ASSERT_IMPLIES(!group_namespace(r, ref.group)->rescoring,
                   heap_at(&r->scopes_due, scope->heap_at) ==
                       scope_due_ms(r, ref));
}
