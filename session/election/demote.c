/* A session's deadlines and their effects: graces, cooldown, and demotion while
 * it responds slowly.
 *
 *     rtt >= demote_rtt ---- for demote_after ----> demoted
 *          '--- rtt < clear: slowness ends             |
 *     normal <--- rtt < clear, and demote_for passed --'
 *
 * A demoted session ranks after all others. If it holds a baton, that moves at
 * once to a candidate that isn't demoted; without one, it stays. A slow session
 * stays demoted, at the cost of no entries. */
#include "domain/reasons.h"
#include "session/apply.h"
#include "session/check.h"
#include "session/due.h"
#include "session/election/former.h"
#include "session/election/settle.h"
#include "session/emit.h"
#include "session/partition/partitions.h"
#include "session/table/extras.h"
#include "session/table/find.h"

static struct session_extra *change_extra(struct apply *a, pool_index session)
{
    dirty_mark(a->r, OBJECT_SESSION, session);
    return session_extra_need(a->r, session_at(a->r, session));
}

void cooldown_start(struct apply *a, pool_index session)
{
    change_extra(a, session)->cooldown_until_ms =
        a->time_ms + session_namespace(a->r, session)->policy.cooldown_ms;
    election_session_rank(a->r, session);
    election_session_schedule(a->r, session);
}

static void start_demotion(struct apply *a, pool_index session,
                           struct bytes text)
{
    change_extra(a, session)->demoted_until_ms =
        a->time_ms + session_namespace(a->r, session)->policy.demote_for_ms;
    election_session_rank(a->r, session);
    struct event *e = emit_session(a, EVENT_DEMOTED, session);
    e->reason = GRANT_DEMOTION;
    e->text = text;
}

void demote_follow_rtt(struct apply *a, pool_index session)
{
    struct registry *r = a->r;
    struct session *s = session_at(r, session);
    const struct policy *p = &session_namespace(r, session)->policy;
    const struct session_extra *e = session_extra(r, s);
    bool known = (s->caps.known & (1u << CAP_RTT_MS)) != 0;
    bool on = known && p->demote_after_ms != 0;
    bool is_slow = e != NULL && e->slow_since_ms != 0;
    if (on && !is_slow && s->caps.rtt_ms >= p->demote_rtt_ms) {
        change_extra(a, session)->slow_since_ms = max_u64(a->time_ms, 1);
    } else if (is_slow && (!on || s->caps.rtt_ms < p->demote_clear_rtt_ms)) {
        struct session_extra *x = change_extra(a, session);
        x->slow_since_ms = 0;
        bool over =
            x->demoted_until_ms != 0 && a->time_ms >= x->demoted_until_ms;
        x->demoted_until_ms = over ? 0 : x->demoted_until_ms;
        session_extra_trim(r, s);
    }
}

/* Returns the extra's earliest deadline; UINT64_MAX: none. */
static uint64_t extra_due_ms(const struct session_extra *e,
                             const struct policy *p)
{
    uint64_t at_ms = UINT64_MAX;
    if (e->cooldown_until_ms != 0) {
        at_ms = e->cooldown_until_ms;
    }
    bool slow = e->slow_since_ms != 0;
    if (e->demoted_until_ms != 0 && !slow) {
        at_ms = min_u64(at_ms, e->demoted_until_ms);
    }
    if (e->demoted_until_ms == 0 && slow && p->demote_after_ms != 0) {
        at_ms = min_u64(at_ms, e->slow_since_ms + p->demote_after_ms);
    }
    return at_ms;
}

void election_session_schedule(struct registry *r, pool_index session)
{
    const struct session *s = session_at(r, session);
    const struct policy *p = &session_namespace(r, session)->policy;
    const struct session_extra *e = session_extra(r, s);
    uint64_t at_ms = e == NULL ? UINT64_MAX : extra_due_ms(e, p);
    if ((s->object.flags & FLAG_DETACHED) != 0) {
        bool over = (s->object.flags & FLAG_HOLDER_GRACE_OVER) != 0;
        uint64_t since_ms = e == NULL ? 0 : e->detached_ms;
        at_ms = min_u64(at_ms,
                        since_ms + (over ? former_session_grace_ms(r, session)
                                         : p->holder_grace_ms));
    }
    if (heap_at(&r->due, s->heap_at) != at_ms) {
        due_set(r, DUE_SESSION, session, at_ms);
    }
}

bool election_session_due(struct apply *a, pool_index session)
{
    struct registry *r = a->r;
    struct session *s = session_at(r, session);
    const struct policy *p = &session_namespace(r, session)->policy;
    const struct session_extra *e = session_extra(r, s);
    if (e == NULL || extra_due_ms(e, p) > a->time_ms) {
        return false;
    }
    bool slow = e->slow_since_ms != 0;
    struct session_extra *x = change_extra(a, session);
    if (x->cooldown_until_ms <= a->time_ms) {
        x->cooldown_until_ms = 0;
    }
    if (x->demoted_until_ms == 0 && slow && p->demote_after_ms != 0 &&
        x->slow_since_ms + p->demote_after_ms <= a->time_ms) {
        static const char text[] = DEMOTED_FOR_RTT;
        start_demotion(a, session,
                       (struct bytes){(const uint8_t *)text, sizeof text - 1});
    } else if (!slow && x->demoted_until_ms <= a->time_ms) {
        x->demoted_until_ms = 0;
    }
    session_extra_trim(r, s);
    const struct change c = {.contender = session, .reason = GRANT_DEMOTION};
    session_settle(a, session, &c);
    election_session_schedule(r, session);
    return true;
}

/* Moves the device's baton to another tab, and updates the group. */
static void demote_tab(struct apply *a, struct scope_ref device)
{
    const struct change c = {.reason = GRANT_DEMOTION};
    const struct grant g = {.to = scope_successor(a->r, device),
                            .reason = GRANT_DEMOTION};
    scope_grant(a, device, &g);
    scope_settled(a, device);
    group_follow(a, device, &c);
}

/* Returns the scope's successor, unless that would return the baton at once. */
static pool_index successor_on_request(const struct registry *r,
                                       struct scope_ref ref)
{
    const pool_index to = scope_successor(r, ref);
    return handoff_may_follow(r, ref, to) ? to : 0;
}

/* Returns the tab that can replace the device's delegate; 0: none. */
static pool_index next_delegate(const struct registry *r,
                                struct scope_ref device)
{
    const pool_index apart = device_delegate_apart(r, device.device);
    if (apart == 0) {
        return successor_on_request(r, device);
    }
    const pool_index best = delegate_best(r, device, apart);
    return best != 0 && session_standing(r, best, true).tier == 0 ? best : 0;
}

/* Moves the group's baton to another device that can lead. If there is none, or
 * only demoted ones that would have to return it at once, it moves to another
 * tab of the same device. */
static void demote_device(struct apply *a, struct scope_ref group,
                          struct scope_ref device)
{
    const struct registry *r = a->r;
    const pool_index other = successor_on_request(r, group);
    const pool_index tab = next_delegate(r, device);
    const struct change of_tab = {.contender =
                                      device_delegate(r, device.device),
                                  .reason = GRANT_DEMOTION};
    const bool stays_on_device =
        other == 0 || (tab != 0 && session_standing(r, tab, true).tier <
                                       contender_tier(r, group, other));
    if (!stays_on_device) {
        /* The tab may lose its device, too. The group grants next, and only
         * once in an entry. */
        scope_settle(a, device, &of_tab);
        delegate_settle(a, device, of_tab.contender);
        const struct grant g = {.to = other, .reason = GRANT_DEMOTION};
        scope_grant(a, group, &g);
        scope_settled(a, group);
    } else if (of_tab.contender == scope_at(r, device)->holder) {
        demote_tab(a, device);
    } else {
        session_settle(a, of_tab.contender, &of_tab);
    }
}

void election_demote(struct apply *a, const Pb__Command *command)
{
    const Pb__Demote *c = command->demote;
    struct registry *r = a->r;
    struct scope_ref ref = {0, 0};
    uint32_t reason = REASON_NONE;
    enum baton_status status = find_scope(r, c->scope, &ref, &reason);
    if (status != BATON_OK) {
        apply_refuse(a, status, reason, 0);
        return;
    }
    const struct scope *scope = scope_at(r, ref);
    if (scope->holder == 0) {
        apply_refuse(a, BATON_NOT_FOUND, REASON_NO_HOLDER, 0);
        return;
    }
    if (c->epoch != 0 && c->epoch != scope->epoch) {
        apply_refuse(a, BATON_STALE_EPOCH, REASON_EPOCH_CURRENT,
                     (int64_t)scope->epoch);
        return;
    }
    pool_index session = scope_session_index(r, ref, scope->holder);
    const struct scope_ref device = {ref.group, session_at(r, session)->device};
    const bool of_partition = scope_is_partition(r, ref);
    if (of_partition ? !partition_has_successor(r, ref)
                     : successor_on_request(r, ref) == 0 &&
                           (ref.device != 0 || next_delegate(r, device) == 0)) {
        /* A demotion never leaves the scope vacant. */
        apply_refuse(a, BATON_CONFLICT, REASON_NO_SUCCESSOR, 0);
        return;
    }
    start_demotion(a, session, check_bytes(c->reason));
    if (of_partition) {
        partition_take(a, ref);
    } else if (ref.device != 0) {
        demote_tab(a, ref);
    } else {
        demote_device(a, ref, device);
    }
    election_session_schedule(r, session);
    a->out->reply.id = scope->holder_session;
    a->out->reply.epoch = scope->epoch;
}
