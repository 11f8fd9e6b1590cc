#include "session/election/election.h"

#include "session/apply.h"
#include "session/check.h"
#include "session/due.h"
#include "session/election/former.h"
#include "session/election/outcome.h"
#include "session/election/ranking.h"
#include "session/election/settle.h"
#include "session/emit.h"
#include "session/handover/handover.h"
#include "session/named_roles.h"
#include "session/partition/partitions.h"
#include "session/table/extras.h"
#include "session/table/find.h"

static struct scope_ref device_ref(const struct registry *r, pool_index device)
{
    return (struct scope_ref){device_at(r, device)->group, device};
}

/* Counts an optional move. After too many, the breaker stops them for a
 * while. */
static void count_move(struct apply *a, struct scope_ref ref)
{
    const struct policy *p = policy_of(a->r, ref.group);
    if (p->breaker_moves == 0) {
        return;
    }
    struct scope_extra *e = scope_extra_need(a->r, scope_at(a->r, ref));
    if (e->moves == 0 ||
        a->time_ms - e->moves_since_ms > p->breaker_window_ms) {
        e->moves = 0;
        e->moves_since_ms = a->time_ms;
    }
    e->moves++;
    if (e->moves >= p->breaker_moves) {
        e->breaker_until_ms = a->time_ms + p->breaker_open_ms;
        e->moves = 0;
        e->moves_since_ms = 0;
    }
}

/* Makes the current holder the previous one. A vacant scope keeps its previous
 * holder. */
static void remember_holder(struct scope *scope)
{
    if (scope->holder_session != 0) {
        scope->previous_session = scope->holder_session;
        scope->previous_epoch = scope->epoch;
    }
}

static pool_index find_backup(struct apply *a, struct scope_ref ref,
                              pool_index holder)
{
    return contender_best(a->r, ref, holder, &a->out->compared_n);
}

/* The holder's work has ended, and has outdated the state that it began with.
 */
static void become_idle(struct apply *a, struct scope_ref ref)
{
    struct scope *scope = scope_at(a->r, ref);
    if (!scope->idle) {
        handover_end_work(a, ref);
    }
    scope->idle = true;
}

/* The scope's holder changed. If it is a device's, its delegate follows. A tab
 * that gave up the device has stopped its work for the group, too. So if it
 * remains the delegate, it needs a new epoch there. */
static void follow_holder(struct apply *a, struct scope_ref ref,
                          pool_index gave_up)
{
    if (ref.device == 0 || scope_is_partition(a->r, ref)) {
        return;
    }
    delegate_settle(a, ref, 0);
    ranking_update(a->r, (struct scope_ref){.group = ref.group}, ref.device);
    const struct scope *group = &group_at(a->r, ref.group)->scope;
    if (gave_up != 0 && group->holder == ref.device &&
        device_delegate(a->r, ref.device) == gave_up) {
        become_idle(a, (struct scope_ref){.group = ref.group});
    }
}

static bool may_be_role(const struct registry *r, struct scope_ref ref)
{
    return r->contenders.pool.live > 0 && ref.device != 0 &&
           !scope_is_partition(r, ref);
}

void election_session_rank(struct registry *r, pool_index session)
{
    const struct scope_ref ref = device_ref(r, session_at(r, session)->device);
    ranking_update(r, ref, session);
    ranking_update(r, (struct scope_ref){.group = ref.group}, ref.device);
}

void scope_grant(struct apply *a, struct scope_ref ref, const struct grant *g)
{
    struct registry *r = a->r;
    struct scope *scope = scope_at(r, ref);
    const pool_index was = scope->holder;
    ASSERT(contender_may_lead(r, ref, g->to) || g->to == was ||
           scope_is_partition(r, ref));
    ASSERT(scope->epoch < a->index); /* S1, S2: one grant in an entry */
    if (scope->phase != PHASE_IDLE) {
        if (scope_extra(r, scope)->offer_to == g->to) {
            handoff_clear(a, ref);
        } else {
            handoff_fail(a, ref, CAUSE_REPLACED);
        }
    }
    const struct handover ended =
        was != 0 ? handover_end_term(a, ref, g) : (struct handover){0};
    former_note(a, ref, scope_session(r, ref, g->to));
    if (ref.device != 0 && g->reason == GRANT_IDLE) {
        delegate_keep(r, ref); /* it may be working for the group */
    }
    r->batons_n += was == 0;
    remember_holder(scope);
    scope->epoch = a->index;
    scope->granted_ms = a->time_ms;
    scope->holder = g->to;
    scope->holder_session = scope_session(r, ref, g->to);
    if (g->reason != GRANT_DEVICE) {
        scope->held_since_ms = a->time_ms;
    }
    scope->reason = (uint8_t)g->reason;
    scope->idle = contender_is_idle(r, ref, g->to);
    scope->backup = find_backup(a, ref, g->to);
    follow_holder(a, ref, g->reason == GRANT_IDLE ? 0 : was);
    if (g->reason == GRANT_BETTER) {
        count_move(a, ref);
    }
    const struct handover handed = handover_deliver(a, ref, g);
    scope_extra_trim(r, scope);
    dirty_scope(r, ref);
    struct event *e = emit_scope(a, EVENT_GRANTED, ref);
    e->outcome = outcome_of_grant(a, ref, g, was != 0);
    e->cause = g->cause;
    e->waits = former_runs(r, scope);
    e->state_bytes = handed.state_bytes;
    e->outcome.states_lost = ended.lost || handed.lost;
    e->outcome.states_abandoned = ended.abandoned;
    ASSERT(scope->holder_session != 0);
    if (may_be_role(r, ref)) {
        named_roles_follow(a, ref, was, e);
    }
}

struct handover scope_release(struct apply *a, struct scope_ref ref,
                              const struct grant *g)
{
    struct registry *r = a->r;
    struct scope *scope = scope_at(r, ref);
    ASSERT(scope->holder != 0);
    if (scope->phase != PHASE_IDLE) {
        handoff_fail(a, ref, CAUSE_GONE);
    }
    struct handover handed = handover_end_term(a, ref, g);
    former_note(a, ref, 0);
    ASSERT(r->batons_n > 0);
    r->batons_n--;
    remember_holder(scope);
    scope->holder = 0;
    scope->holder_session = 0;
    scope->backup = 0;
    scope->idle = false;
    follow_holder(a, ref, 0);
    scope->reason = (uint8_t)g->reason;
    handed.state_bytes = handover_deliver(a, ref, g).state_bytes;
    scope_extra_trim(r, scope);
    dirty_scope(r, ref);
    return handed;
}

void scope_vacate(struct apply *a, struct scope_ref ref, const struct grant *g)
{
    const pool_index was = scope_at(a->r, ref)->holder;
    const struct handover handed = scope_release(a, ref, g);
    struct event *e = emit_scope(a, EVENT_VACATED, ref);
    e->outcome = outcome_of_grant(a, ref, g, true);
    e->outcome.states_abandoned = handed.abandoned;
    e->cause = g->cause;
    e->waits = former_runs(a->r, scope_at(a->r, ref));
    e->state_bytes = handed.state_bytes;
    e->outcome.states_lost = handed.lost;
    if (may_be_role(a->r, ref)) {
        named_roles_follow(a, ref, was, e);
    }
}

/* The holder can't continue: grants to its successor, or vacates. */
static void succeed(struct apply *a, struct scope_ref ref,
                    const struct change *c)
{
    const struct scope *scope = scope_at(a->r, ref);
    struct grant g = {.to = scope_successor(a->r, ref),
                      .reason = c->reason,
                      .cause = c->cause,
                      .state = c->state};
    if (g.to == 0) {
        scope_vacate(a, ref, &g);
        return;
    }
    if (scope->phase != PHASE_IDLE) {
        const struct scope_extra *e = scope_extra(a->r, scope);
        if (e->offer_to == g.to) {
            g.reason = (enum grant_reason)e->offer_reason;
        }
    }
    scope_grant(a, ref, &g);
}

/* The holder stays. Updates the backup by comparing it with the changed
 * contender alone. If the backup itself changed, it may rank lower now, so the
 * best of all is looked up. */
static void settle_backup(struct apply *a, struct scope_ref ref,
                          const struct change *c)
{
    struct registry *r = a->r;
    struct scope *scope = scope_at(r, ref);
    pool_index backup = scope->backup;
    bool may = c->contender != scope->holder &&
               contender_may_lead(r, ref, c->contender);
    if (c->contender == backup) {
        backup = find_backup(a, ref, scope->holder);
    } else if (may && (backup == 0 ||
                       contender_before(r, ref, c->contender, backup))) {
        backup = c->contender;
    }
    bool same = backup == scope->backup;
    if (same && !(c->other_session && backup == c->contender)) {
        return;
    }
    scope->backup = backup;
    dirty_scope(r, ref);
    (void)emit_scope(a, EVENT_BACKUP_CHANGED, ref);
}

/* True if the holder can't continue. Nor can a device whose new delegate may
 * not lead (S9), is idle while another device has work, or waits in order
 * behind one. */
static bool holder_is_over(struct apply *a, struct scope_ref ref)
{
    const struct registry *r = a->r;
    const struct scope *scope = scope_at(r, ref);
    if (!contender_may_stay(r, ref, scope->holder)) {
        return true;
    }
    if (scope->holder_session == scope_session(r, ref, scope->holder)) {
        return false;
    }
    if (!contender_may_lead(r, ref, scope->holder)) {
        return true;
    }
    const pool_index delegate = scope_session_index(r, ref, scope->holder);
    if ((session_at(r, delegate)->object.flags & FLAG_IN_ORDER) != 0) {
        const pool_index next = find_backup(a, ref, scope->holder);
        return next != 0 && contender_before(r, ref, next, scope->holder);
    }
    if (!contender_is_idle(r, ref, scope->holder)) {
        return false;
    }
    const pool_index best = find_backup(a, ref, scope->holder);
    return best != 0 && !contender_is_idle(r, ref, best);
}

static void settle_holder(struct apply *a, struct scope_ref ref,
                          const struct change *c)
{
    struct registry *r = a->r;
    struct scope *scope = scope_at(r, ref);
    const bool idle = contender_is_idle(r, ref, scope->holder);
    if (scope->holder == 0) {
        /* The scope is vacant, so no other contender can lead. */
        if (contender_may_lead(r, ref, c->contender)) {
            const struct grant g = {.to = c->contender, .reason = GRANT_FIRST};
            scope_grant(a, ref, &g);
        }
    } else if (holder_is_over(a, ref)) {
        succeed(a, ref, c);
    } else if (scope->holder_session != scope_session(r, ref, scope->holder)) {
        const struct grant g = {.to = scope->holder,
                                .reason = GRANT_DEVICE,
                                .cause = c->cause,
                                .state = c->state};
        scope_grant(a, ref, &g);
    } else if (scope->idle && !idle) {
        const struct grant g = {
            .to = scope->holder, .reason = GRANT_IDLE, .state = c->state};
        scope_grant(a, ref, &g);
    } else {
        if (idle && !scope->idle) {
            become_idle(a, ref);
            dirty_scope(r, ref);
        }
        settle_backup(a, ref, c);
    }
}

/* True if the scope can still grant in this entry (S1, S2). If the device leads
 * its group, the group grants too, so it must be able to. */
static bool may_grant(const struct apply *a, struct scope_ref ref)
{
    const struct group *g = group_at(a->r, ref.group);
    bool leads = ref.device != 0 && g->scope.holder == ref.device;
    return scope_at(a->r, ref)->epoch < a->index &&
           (!leads || g->scope.epoch < a->index);
}

/* Moves the baton from an idle or demoted holder to a lower tier.
 * Returns true if that has a candidate. If the scope has granted in this entry
 * already, scope_due_ms() makes it move in the next one. */
static bool leave_tier(struct apply *a, struct scope_ref ref)
{
    struct registry *r = a->r;
    const struct scope *scope = scope_at(r, ref);
    const uint8_t tier = contender_tier(r, ref, scope->backup);
    if (tier >= contender_tier(r, ref, scope->holder)) {
        return false;
    }
    pool_index to = scope_successor(r, ref);
    if (contender_tier(r, ref, to) > tier) {
        to = scope->backup; /* instead of the one that has an offer */
    }
    if (may_grant(a, ref)) {
        const bool for_work = scope->idle && (tier & TIER_IDLE) == 0;
        const struct grant g = {
            .to = to, .reason = for_work ? GRANT_IDLE : GRANT_DEMOTION};
        scope_grant(a, ref, &g);
    }
    return true;
}

/* Makes an optional move if nothing prevents it. */
static void challenge(struct apply *a, struct scope_ref ref)
{
    struct registry *r = a->r;
    const struct scope *scope = scope_at(r, ref);
    /* A backup that can't lead is leaving in this entry, and is handled
     * next. */
    if (scope->holder == 0 || scope->backup == 0 ||
        !contender_may_lead(r, ref, scope->backup)) {
        return;
    }
    if (leave_tier(a, ref)) {
        return;
    }
    /* The device may have got a new leader tab in this entry. Then
     * scope_due_ms() starts the hand-off in the next entry, after the epoch
     * that it ends. */
    if (scope->phase != PHASE_IDLE || scope->epoch == a->index ||
        scope_move_ms(r, ref) > a->time_ms) {
        return;
    }
    const struct policy *p = policy_of(r, ref.group);
    if (p->max_tenure_ms != 0) {
        handoff_offer(a, ref, contender_after_holder(r, ref), GRANT_ROTATION);
    } else {
        handoff_offer(a, ref, scope->backup, GRANT_BETTER);
    }
}

void scope_schedule(struct registry *r, struct scope_ref ref)
{
    const struct scope *scope = scope_at(r, ref);
    uint64_t at_ms = scope_due_ms(r, ref);
    if (heap_at(&r->scopes_due, scope->heap_at) != at_ms) {
        due_set(r, ref.device != 0 ? DUE_DEVICE : DUE_GROUP,
                ref.device != 0 ? ref.device : ref.group, at_ms);
    }
}

void scope_settled(struct apply *a, struct scope_ref ref)
{
    challenge(a, ref);
    scope_schedule(a->r, ref);
}

void scope_settle(struct apply *a, struct scope_ref ref, const struct change *c)
{
    ASSERT(c->contender != 0);
    ASSERT(c->reason != GRANT_NONE);
    const struct scope *scope = scope_at(a->r, ref);
    if (scope->phase != PHASE_IDLE && !handoff_is_sound(a->r, ref)) {
        handoff_fail(a, ref, CAUSE_GONE);
    }
    settle_holder(a, ref, c);
    scope_settled(a, ref);
}

void group_follow(struct apply *a, struct scope_ref ref, const struct change *c)
{
    if (ref.device == 0) {
        return;
    }
    struct change of_device = *c;
    of_device.contender = ref.device;
    of_device.other_session = true;
    struct scope_ref group = {.group = ref.group};
    scope_settle(a, group, &of_device);
}

void session_settle(struct apply *a, pool_index session, const struct change *c)
{
    const struct registry *r = a->r;
    ASSERT(c->contender == session);
    struct scope_ref ref = device_ref(r, session_at(r, session)->device);
    const struct scope *scope = scope_at(r, ref);
    const pool_index holder = scope->holder;
    const pool_index delegate = device_delegate(r, ref.device);
    election_session_rank(a->r, session);
    if (scope_is_workers(r, ref)) {
        partitions_unsettle(a, ref.group);
        return;
    }
    scope_settle(a, ref, c);
    delegate_settle(a, ref, session);
    struct change of_device = *c;
    of_device.contender = ref.device;
    of_device.other_session = device_delegate(r, ref.device) != delegate;
    if (of_device.other_session || scope->holder != holder ||
        delegate == session) {
        scope_settle(a, (struct scope_ref){.group = ref.group}, &of_device);
    }
}

static void rescore(struct apply *a, pool_index session)
{
    struct registry *r = a->r;
    struct session *s = session_at(r, session);
    const struct namespace_ *ns = session_namespace(r, session);
    /* A change of the session itself has set its score already. */
    if (s->policy_version != ns->policy_version) {
        s->score = score_of_session(r, session);
        s->policy_version = ns->policy_version;
        dirty_mark(r, OBJECT_SESSION, session);
    }
}

void election_session_changed(struct apply *a, pool_index session)
{
    const struct session *s = session_at(a->r, session);
    rescore(a, session);
    demote_follow_rtt(a, session);
    bool grace_over = (s->object.flags & FLAG_HOLDER_GRACE_OVER) != 0;
    const struct change c = {.contender = session,
                             .reason = GRANT_SUCCESSION,
                             .cause = grace_over ? CAUSE_GRACE : CAUSE_NONE};
    session_settle(a, session, &c);
    election_session_schedule(a->r, session);
}

void election_session_leaving(struct apply *a, pool_index session,
                              enum cause cause, struct bytes state)
{
    const struct session *s = session_at(a->r, session);
    ASSERT((s->object.flags & FLAG_DELETED) != 0);
    /* Only a holder leaves state. If a demoted holder leaves in the same entry,
     * this session isn't its successor. */
    bool leads = device_at(a->r, s->device)->scope.holder == session ||
                 device_delegate(a->r, s->device) == session;
    const struct change c = {.contender = session,
                             .reason = GRANT_SUCCESSION,
                             .cause = cause,
                             .state = leads ? state : (struct bytes){NULL, 0}};
    session_settle(a, session, &c);
}

/* Of two changed devices, returns the one that settles their group. That's the
 * backup, which may rank lower now, else the better candidate for that role.
 * The holder is no candidate, and scope_settle() checks it in any case. */
static pool_index decisive(const struct apply *a, struct scope_ref group,
                           pool_index x, pool_index y)
{
    const struct registry *r = a->r;
    const pool_index holder = scope_at(r, group)->holder;
    const pool_index backup = scope_at(r, group)->backup;
    if (x == y) {
        return x; /* several of its sessions have changed one device */
    }
    if (x == backup || y == backup) {
        return backup;
    }
    if ((x == holder || y == holder) &&
        a->version >= COMMAND_VERSION_SWEPT_BACKUP) {
        return x == holder ? y : x;
    }
    if (!contender_may_lead(r, group, x) || !contender_may_lead(r, group, y)) {
        return contender_may_lead(r, group, x) ? x : y;
    }
    return contender_before(r, group, x, y) ? x : y;
}

/* Adds a changed device to the list, which has one for each group. Returns the
 * list's length. */
static uint32_t add_changed(const struct apply *a, struct scope_ref *list,
                            uint32_t n, struct scope_ref device)
{
    for (uint32_t i = 0; i < n; i++) {
        if (list[i].group == device.group) {
            const struct scope_ref group = {.group = device.group};
            list[i].device = decisive(a, group, list[i].device, device.device);
            return n;
        }
    }
    ASSERT(n < SWEEP_MAX);
    list[n] = device;
    return n + 1;
}

void election_sessions_leaving(struct apply *a, const pool_index *sessions,
                               uint32_t n, enum cause cause)
{
    const struct registry *r = a->r;
    struct scope_ref changed[SWEEP_MAX];
    uint32_t changed_n = 0;
    struct change c = {.reason = GRANT_SUCCESSION, .cause = cause};
    for (uint32_t i = 0; i < n; i++) {
        struct scope_ref ref =
            device_ref(r, session_at(r, sessions[i])->device);
        const pool_index holder = scope_at(r, ref)->holder;
        const pool_index delegate = device_delegate(r, ref.device);
        outcome_emit_end(a, EVENT_SESSION_CLOSED, sessions[i], cause);
        c.contender = sessions[i];
        scope_settle(a, ref, &c);
        delegate_settle(a, ref, sessions[i]);
        if (scope_at(r, ref)->holder != holder ||
            device_delegate(r, ref.device) != delegate) {
            changed_n = add_changed(a, changed, changed_n, ref);
        }
    }
    c.other_session = true;
    for (uint32_t i = 0; i < changed_n; i++) {
        const struct scope_ref group = {.group = changed[i].group};
        pool_index holder = scope_at(r, group)->holder;
        c.contender = changed[i].device;
        if (holder != 0 && holder_is_over(a, group)) {
            settle_backup(a, group, &c); /* the backup succeeds the holder */
        }
        scope_settle(a, group, &c);
    }
}

void election_scope_drop(struct apply *a, struct scope_ref ref)
{
    struct scope *scope = scope_at(a->r, ref);
    ASSERT(scope->holder == 0 && scope->backup == 0);
    ASSERT(scope->phase == PHASE_IDLE);
    ASSERT(scope->ranks == 0);
    if (former_runs(a->r, scope)) {
        remnants_add(a->r, ref, &scope_extra(a->r, scope)->former);
    }
    scope_extra_drop(a->r, scope);
    due_set(a->r, ref.device != 0 ? DUE_DEVICE : DUE_GROUP,
            ref.device != 0 ? ref.device : ref.group, UINT64_MAX);
}

void election_scope_loaded(struct registry *r, struct scope_ref ref)
{
    ranking_update(r, ref, 0);
    scope_schedule(r, ref);
}

void election_policy_changed(struct apply *a, pool_index namespace_)
{
    struct namespace_ *ns = namespace_at(a->r, namespace_);
    ns->rescoring = true;
    dirty_mark(a->r, OBJECT_NAMESPACE, namespace_);
    due_rescore_begin(a->r, namespace_, a->time_ms);
}

/* Skips sessions that were closed or rescored meanwhile. */
static void rescore_named(struct apply *a, pool_index namespace_, uint64_t id)
{
    struct registry *r = a->r;
    pool_index s = find_session(r, id);
    const struct namespace_ *ns = namespace_at(r, namespace_);
    if (s != 0 && session_namespace(r, s) == ns &&
        session_at(r, s)->policy_version != ns->policy_version) {
        election_session_changed(a, s);
    }
}

void election_rescore(struct apply *a, const Pb__Command *command)
{
    const Pb__Rescore *c = command->rescore;
    struct registry *r = a->r;
    const struct bytes name = check_bytes(c->namespace_);
    pool_index n = find_namespace(r, name);
    if (n == 0 || !namespace_at(r, n)->rescoring ||
        namespace_at(r, n)->policy_version != c->policy_version ||
        c->n_sessions > SWEEP_MAX) {
        apply_refuse(a, BATON_CONFLICT, REASON_NOT_DUE, 0);
        return;
    }
    for (size_t i = 0; i < c->n_sessions; i++) {
        rescore_named(a, n, c->sessions[i]);
    }
    if (c->done) {
        namespace_at(r, n)->rescoring = false;
        dirty_mark(r, OBJECT_NAMESPACE, n);
        due_set(r, DUE_NAMESPACE, n, UINT64_MAX);
    } else {
        a->out->compared_n += due_rescored(r, n);
        due_set(r, DUE_NAMESPACE, n, a->time_ms);
    }
}
