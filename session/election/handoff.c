/* The commands that move a baton gracefully or save its state, and the
 * deadlines of a scope. election.h shows the phases of a hand-off. */
#include <string.h>

#include "session/apply.h"
#include "session/election/former.h"
#include "session/election/outcome.h"
#include "session/election/settle.h"
#include "session/emit.h"
#include "session/handover/handover.h"
#include "session/handover/record.h"
#include "session/partition/partitions.h"
#include "session/shared/progress.h"
#include "session/table/extras.h"
#include "session/table/find.h"

/* The policy's default deadlines leave enough time for shorter round trips. */
#define SLOW_RTT_MS 1024

bool handoff_is_sound(const struct registry *r, struct scope_ref ref)
{
    const struct scope *scope = scope_at(r, ref);
    const struct scope_extra *e = scope_extra(r, scope);
    ASSERT(scope->phase != PHASE_IDLE && e != NULL);
    /* The device may have another delegate now, which wasn't asked. */
    return contender_may_lead(r, ref, e->offer_to) &&
           scope_session(r, ref, e->offer_to) == e->offer_session;
}

/* Adds an event about the successor, with the holder as the previous
 * session. */
static void emit_handoff(struct apply *a, enum event_kind kind,
                         struct scope_ref ref, enum cause cause)
{
    const struct registry *r = a->r;
    const struct scope *scope = scope_at(r, ref);
    const struct scope_extra *extra = scope_extra(r, scope);
    pool_index to = find_session(r, extra->offer_session);
    pool_index holder = find_session(r, scope->holder_session);
    ASSERT(to != 0 && holder != 0);
    struct event *e = emit_session(a, kind, to);
    e->group_scope = ref.device == 0;
    e->epoch = scope->epoch;
    e->previous_session = scope->holder_session;
    e->previous_lease = lease_at(r, session_at(r, holder)->lease)->id;
    e->reason = (enum grant_reason)extra->offer_reason;
    e->cause = cause;
    e->deadline_ms = kind == EVENT_HANDOFF_FAILED ? 0 : extra->deadline_ms;
    memset(&e->caps, 0, sizeof e->caps);
}

/* True if the session gets longer deadlines. Older entries must keep the
 * deadlines that their release computed. */
static bool has_slow_link(const struct apply *a, const struct session *s)
{
    return a->version >= COMMAND_VERSION_SLOW_LINKS &&
           s->caps.rtt_ms >= SLOW_RTT_MS;
}

/* Returns the extra time that a page on a slow link gets for its step of a
 * hand-off. Without it, each offer would lapse and each state would be lost.
 * The capability is rounded down, so the round trip may be twice as long. */
static uint64_t slow_link_ms(const struct apply *a, uint64_t session)
{
    const struct session *s = session_at(a->r, find_session(a->r, session));
    if (!has_slow_link(a, s)) {
        return 0;
    }
    return min_u64(2 * (uint64_t)s->caps.rtt_ms, former_long_right_ms(a->r, s));
}

void handoff_offer(struct apply *a, struct scope_ref ref, pool_index to,
                   enum grant_reason reason)
{
    struct registry *r = a->r;
    struct scope *scope = scope_at(r, ref);
    ASSERT(scope->phase == PHASE_IDLE && scope->holder != 0);
    ASSERT(to != 0 && to != scope->holder);
    struct scope_extra *e = scope_extra_need(r, scope);
    scope->phase = PHASE_OFFERED;
    e->offer = a->index;
    e->offer_to = to;
    e->offer_session = scope_session(r, ref, to);
    e->offer_reason = (uint8_t)reason;
    e->deadline_ms = a->time_ms + policy_of(r, ref.group)->offer_ms +
                     slow_link_ms(a, e->offer_session);
    ASSERT(handoff_is_sound(r, ref));
    dirty_scope(r, ref);
    emit_handoff(a, EVENT_OFFERED, ref, CAUSE_NONE);
}

uint64_t handoff_yield_ms(const struct registry *r, struct scope_ref ref)
{
    const pool_index holder = find_session(r, scope_at(r, ref)->holder_session);
    const struct session_extra *e = session_extra(r, session_at(r, holder));
    return max_u64(policy_of(r, ref.group)->yield_ms,
                   e == NULL ? 0 : e->stop_ms);
}

void handoff_clear(struct apply *a, struct scope_ref ref)
{
    struct scope *scope = scope_at(a->r, ref);
    ASSERT(scope->phase != PHASE_IDLE);
    struct scope_extra *e = scope_extra_need(a->r, scope);
    scope->phase = PHASE_IDLE;
    e->offer = 0;
    e->offer_to = 0;
    e->offer_session = 0;
    e->offer_reason = 0;
    /* The deadline belonged to the hand-off. A state that its holder hasn't
     * fetched yet gets its full time again. */
    e->deadline_ms = e->state.blob == 0 ? 0 : a->time_ms + STATE_KEEP_MS;
    scope_extra_trim(a->r, scope);
    dirty_scope(a->r, ref);
}

void handoff_fail(struct apply *a, struct scope_ref ref, enum cause cause)
{
    emit_handoff(a, EVENT_HANDOFF_FAILED, ref, cause);
    handoff_clear(a, ref);
}

/* Finds the held scope of a command. Refuses the command unless the epoch is
 * current. */
static bool held_scope(struct apply *a, const Pb__Path *path, uint64_t epoch,
                       struct scope_ref *out)
{
    uint32_t reason = REASON_NONE;
    enum baton_status status = find_scope(a->r, path, out, &reason);
    if (status != BATON_OK) {
        apply_refuse(a, status, reason, 0);
        return false;
    }
    const struct scope *scope = scope_at(a->r, *out);
    if (scope->holder == 0) {
        apply_refuse(a, BATON_NOT_FOUND, REASON_NO_HOLDER, 0);
        return false;
    }
    if (epoch != scope->epoch) {
        apply_refuse(a, BATON_STALE_EPOCH, REASON_EPOCH_CURRENT,
                     (int64_t)scope->epoch);
        return false;
    }
    return true;
}

/* Like held_scope(), but epoch 0 matches any epoch. */
static bool held_scope_any(struct apply *a, const Pb__Path *path,
                           uint64_t epoch, struct scope_ref *out)
{
    uint32_t reason = REASON_NONE;
    if (epoch == 0 && find_scope(a->r, path, out, &reason) == BATON_OK) {
        epoch = scope_at(a->r, *out)->epoch;
    }
    return held_scope(a, path, epoch, out);
}

/* Refuses the command if its state can't be kept: a hand-off loses no data. */
static bool state_fits(struct apply *a, struct scope_ref ref, size_t n)
{
    uint32_t max = policy_of(a->r, ref.group)->state_bytes_max;
    if (n > max) {
        apply_refuse(a, BATON_INVALID, REASON_STATE_BYTES, max);
        return false;
    }
    const struct reply refusal = state_record_refusal(a, ref);
    if (n > 0 && refusal.status != BATON_OK) {
        apply_refuse(a, refusal.status, refusal.reason, refusal.detail);
        return false;
    }
    return true;
}

/* A partition that was moved on request would upset the shares. */
static bool moves_on_request(struct apply *a, struct scope_ref ref)
{
    if (scope_is_partition(a->r, ref)) {
        apply_refuse(a, BATON_CONFLICT, REASON_PARTITION_PLACED, 0);
        return false;
    }
    return true;
}

static void answer_holder(struct apply *a, struct scope_ref ref)
{
    const struct scope *scope = scope_at(a->r, ref);
    struct reply *reply = &a->out->reply;
    reply->id = scope->holder_session;
    reply->epoch = scope->holder == 0 ? 0 : scope->epoch;
}

/* An idle successor would lose the baton at once to a holder that has work. */
static bool would_return_baton(const struct registry *r, struct scope_ref ref,
                               pool_index contender)
{
    return !scope_at(r, ref)->idle && contender_is_idle(r, ref, contender);
}

bool handoff_may_follow(const struct registry *r, struct scope_ref ref,
                        pool_index contender)
{
    return contender != 0 && contender_may_lead(r, ref, contender) &&
           !would_return_baton(r, ref, contender);
}

/* True if the device is the scope's device, or belongs to the group whose scope
 * this is. A client can name any session of the cluster as the successor. */
static bool is_in_scope(const struct registry *r, struct scope_ref ref,
                        pool_index device)
{
    return device_at(r, device)->group == ref.group &&
           (ref.device == 0 || ref.device == device);
}

/* True if a request may name its contender by this session. The contenders of
 * a group are devices. A caller may not know a device's delegate, so the leader
 * tab also identifies the device. */
static bool names_contender(const struct registry *r, struct scope_ref ref,
                            pool_index session)
{
    const pool_index device = session_at(r, session)->device;
    return ref.device != 0 || device_delegate(r, device) == session ||
           device_at(r, device)->scope.holder == session;
}

/* Returns the contender for the session, or refuses and returns 0 if the baton
 * can't be offered to it. */
static pool_index offerable(struct apply *a, struct scope_ref ref, uint64_t id)
{
    const struct registry *r = a->r;
    const struct scope *scope = scope_at(r, ref);
    if (id == 0) {
        if (!handoff_may_follow(r, ref, scope->backup)) {
            apply_refuse(a, BATON_CONFLICT, REASON_NO_SUCCESSOR, 0);
            return 0;
        }
        return scope->backup;
    }
    pool_index s = find_session(r, id);
    if (s == 0) {
        apply_refuse(a, BATON_NOT_FOUND, REASON_NO_SESSION, 0);
        return 0;
    }
    pool_index device = session_at(r, s)->device;
    pool_index contender = ref.device != 0 ? s : device;
    if (!is_in_scope(r, ref, device)) {
        apply_refuse(a, BATON_NOT_ALLOWED, REASON_OTHER_SCOPE, 0);
        return 0;
    }
    if (scope->holder_session == id) {
        apply_refuse(a, BATON_CONFLICT, REASON_ALREADY_HOLDER, 0);
        return 0;
    }
    if (contender == scope->holder || !names_contender(r, ref, s) ||
        !handoff_may_follow(r, ref, contender)) {
        apply_refuse(a, BATON_CONFLICT, REASON_NOT_ELIGIBLE, 0);
        return 0;
    }
    return contender;
}

/* Settles the scope, and its group if the baton moved; returns true then. It
 * moves only away from an idle or demoted holder that kept it because the scope
 * had already granted in that entry. */
static bool settled_and_followed(struct apply *a, struct scope_ref ref)
{
    const struct scope *scope = scope_at(a->r, ref);
    uint64_t epoch = scope->epoch;
    scope_settled(a, ref);
    if (scope->epoch == epoch) {
        return false;
    }
    const struct change c = {.reason = (enum grant_reason)scope->reason};
    ASSERT(c.reason == GRANT_DEMOTION || c.reason == GRANT_IDLE);
    group_follow(a, ref, &c);
    return true;
}

void election_handoff(struct apply *a, const Pb__Command *command)
{
    const Pb__Handoff *c = command->handoff;
    struct scope_ref ref = {0, 0};
    if (!held_scope_any(a, c->scope, c->epoch, &ref) ||
        !moves_on_request(a, ref)) {
        return;
    }
    const struct scope *scope = scope_at(a->r, ref);
    if (scope->phase != PHASE_IDLE) {
        apply_refuse(a, BATON_CONFLICT, REASON_HANDOFF_RUNNING,
                     (int64_t)scope_extra(a->r, scope)->offer);
        return;
    }
    pool_index to = offerable(a, ref, c->to);
    if (to == 0) {
        return;
    }
    handoff_offer(a, ref, to, GRANT_HANDOFF);
    (void)settled_and_followed(a, ref);
    answer_holder(a, ref);
    a->out->reply.id = a->index;
}

/* The successor declined or didn't answer. It gets no offer for a while. */
static void turned_down(struct apply *a, struct scope_ref ref, enum cause cause)
{
    pool_index s = find_session(
        a->r, scope_extra(a->r, scope_at(a->r, ref))->offer_session);
    ASSERT(s != 0);
    handoff_fail(a, ref, cause);
    cooldown_start(a, s);
    const struct change c = {
        .contender = s, .reason = GRANT_SUCCESSION, .cause = cause};
    session_settle(a, s, &c);
    /* Needed if this is a group's scope and the tab's device has another leader
     * tab by now. */
    (void)settled_and_followed(a, ref);
}

static bool is_slow(const struct registry *r, uint64_t session)
{
    const struct session_extra *e =
        session_extra(r, session_at(r, find_session(r, session)));
    return e != NULL && e->slow_since_ms != 0;
}

/* True if a challenger's link has turned out to be too slow. Its demotion would
 * return the baton at once, so the holder shouldn't be interrupted. */
static bool challenger_is_slow(const struct apply *a, const struct scope *scope)
{
    const struct scope_extra *e = scope_extra(a->r, scope);
    if (e->offer_reason != GRANT_BETTER) {
        return false; /* a request or a rotation isn't a challenge */
    }
    const bool got_extra_time = slow_link_ms(a, e->offer_session) != 0;
    const bool only_challenger_is_slow = is_slow(a->r, e->offer_session) &&
                                         !is_slow(a->r, scope->holder_session);
    return got_extra_time && only_challenger_is_slow;
}

/* An answer can arrive after its offer has expired. It must not accept or
 * decline a later offer, or an offer to another session. */
static bool answers_open_offer(const struct registry *r,
                               const struct scope *scope,
                               const Pb__AnswerOffer *c)
{
    const struct scope_extra *e = scope_extra(r, scope);
    return scope->phase == PHASE_OFFERED && e->offer == c->offer &&
           e->offer_session == c->session;
}

void election_answer(struct apply *a, const Pb__Command *command)
{
    const Pb__AnswerOffer *c = command->answer_offer;
    struct registry *r = a->r;
    struct scope_ref ref = {0, 0};
    if (apply_own_session(a, c->session, c->attachment) == 0 ||
        !held_scope_any(a, c->scope, 0, &ref)) {
        return;
    }
    struct scope *scope = scope_at(r, ref);
    if (!answers_open_offer(r, scope, c)) {
        apply_refuse(a, BATON_CONFLICT, REASON_NO_OFFER, 0);
        return;
    }
    if (!c->accept) {
        turned_down(a, ref, CAUSE_DECLINED);
    } else if (challenger_is_slow(a, scope)) {
        handoff_fail(a, ref, CAUSE_GONE);
        (void)settled_and_followed(a, ref);
    } else {
        scope->phase = PHASE_YIELDING;
        scope_extra_need(r, scope)->deadline_ms =
            a->time_ms + handoff_yield_ms(r, ref) +
            slow_link_ms(a, scope->holder_session);
        dirty_scope(r, ref);
        emit_handoff(a, EVENT_ACCEPTED, ref, CAUSE_NONE);
        (void)settled_and_followed(a, ref);
    }
    answer_holder(a, ref);
}

/* Grants to the successor. The holder yielded or its time ran out; the new
 * epoch fences it in both cases. */
static void complete(struct apply *a, struct scope_ref ref, enum cause cause,
                     struct bytes state)
{
    if (scope_is_partition(a->r, ref)) {
        partition_pass(a, ref, cause, state);
        return;
    }
    const struct scope_extra *e = scope_extra(a->r, scope_at(a->r, ref));
    ASSERT(scope_at(a->r, ref)->phase == PHASE_YIELDING);
    const struct grant g = {.to = e->offer_to,
                            .reason = (enum grant_reason)e->offer_reason,
                            .cause = cause,
                            .state = state};
    scope_grant(a, ref, &g);
    scope_settled(a, ref);
    const struct change c = {
        .reason = g.reason, .cause = cause, .state = state};
    group_follow(a, ref, &c);
}

/* A group that follows its device waits: its grant may have crossed this
 * command, so the program may have begun that work just now. */
static void give_up(struct apply *a, struct scope_ref ref)
{
    *(ref.device != 0 ? &a->gave_up_device : &a->gave_up_group) =
        scope_at(a->r, ref)->holder_session;
}

void election_yield(struct apply *a, const Pb__Command *command)
{
    const Pb__Yield *c = command->yield;
    struct scope_ref ref = {0, 0};
    if (apply_own_session(a, c->session, c->attachment) == 0 ||
        !held_scope(a, c->scope, c->epoch, &ref) ||
        !state_fits(a, ref, c->state.len)) {
        return;
    }
    const struct scope *scope = scope_at(a->r, ref);
    if (scope->holder_session != c->session) {
        apply_refuse(a, BATON_NOT_ALLOWED, REASON_OTHER_SCOPE, 0);
        return;
    }
    if (scope->phase != PHASE_YIELDING) {
        apply_refuse(a, BATON_CONFLICT, REASON_NO_OFFER, 0);
        return;
    }
    const struct bytes state = {c->state.data, c->state.len};
    progress_replace(a, ref, state);
    give_up(a, ref);
    complete(a, ref, CAUSE_NONE, state);
    answer_holder(a, ref);
}

void election_resign(struct apply *a, const Pb__Command *command)
{
    const Pb__Resign *c = command->resign;
    struct registry *r = a->r;
    struct scope_ref ref = {0, 0};
    if (!held_scope(a, c->scope, c->epoch, &ref) || !moves_on_request(a, ref) ||
        !state_fits(a, ref, c->state.len)) {
        return;
    }
    const struct scope *scope = scope_at(r, ref);
    const pool_index session = scope_session_index(r, ref, scope->holder);
    const struct scope_ref device = {ref.group, session_at(r, session)->device};
    if (session_at(r, session)->lease == a->lease) {
        give_up(a, ref); /* otherwise an operator takes the baton away */
    }
    if (a->version >= COMMAND_VERSION_FAILING && c->failing) {
        outcome_set_failing(a, session, true);
    }
    progress_replace(a, ref, (struct bytes){c->state.data, c->state.len});
    cooldown_start(a, session);
    if (device_delegate_apart(r, device.device) == session) {
        /* It may have been the device's backup. */
        const struct change of_tab = {.contender = session,
                                      .reason = GRANT_RESIGNED};
        scope_settle(a, device, &of_tab);
    }
    struct change change = {.reason = GRANT_RESIGNED,
                            .state = {c->state.data, c->state.len}};
    struct grant g = {.to = scope_successor(r, ref),
                      .reason = GRANT_RESIGNED,
                      .state = change.state};
    if (g.to == 0) {
        scope_vacate(a, ref, &g);
    } else {
        scope_grant(a, ref, &g);
    }
    scope_settled(a, ref);
    group_follow(a, ref, &change);
    answer_holder(a, ref);
}

/* The worker keeps the partition until it closes, unless a hand-off waits. */
static void leave_state(struct apply *a, struct scope_ref ref,
                        struct bytes state)
{
    if (!scope_is_partition(a->r, ref)) {
        apply_refuse(a, BATON_INVALID, REASON_SAVED_SCOPE, 0);
        return;
    }
    if (!state_fits(a, ref, state.n)) {
        return;
    }
    progress_replace(a, ref, state);
    if (scope_at(a->r, ref)->phase == PHASE_YIELDING) {
        give_up(a, ref);
        partition_pass(a, ref, CAUSE_NONE, state);
    } else {
        handover_leave(a, ref, state);
    }
}

/* Drops the state that the holder began with, once its work has moved on. */
static void drop_outdated(struct registry *r, struct scope_ref ref)
{
    if (state_record_of(r, ref).reader_epoch != 0) {
        state_record_clear(r, ref);
        scope_schedule(r, ref);
    }
}

/* True if the partition's worker has stopped and left its last state, which a
 * delayed save must not replace. */
static bool has_left(const struct registry *r, struct scope_ref ref)
{
    const struct state_record record = state_record_of(r, ref);
    return scope_is_partition(r, ref) && record.blob != 0 &&
           record.reader_epoch == 0;
}

/* True if the partition of a stopping worker is about to move. A worker that
 * keeps its weight means to restart, and hands nothing over. */
static bool is_awaited(const struct registry *r, struct scope_ref ref)
{
    const struct scope *scope = scope_at(r, ref);
    if (scope->phase == PHASE_YIELDING) {
        return true;
    }
    const bool is_draining =
        session_worker(r, session_at(r, scope->holder)).weight == 0;
    return is_draining && partition_has_successor(r, ref);
}

/* True if the holder says that its work ran to completion. Older entries ignore
 * `finished`, as their release did. */
static bool reports_finished(const struct apply *a, const Pb__SaveState *c)
{
    return c->stopped && c->finished && a->version >= COMMAND_VERSION_FINISHED;
}

/* True if the application has asked to keep the partition's state by saving its
 * progress, or if a successor is about to continue from that state. */
static bool state_is_needed(const struct registry *r, struct scope_ref ref)
{
    return progress_is_saved(r, ref) || is_awaited(r, ref);
}

/* True if a finished partition drops its last state. The next run would mistake
 * that state for progress, and skip its own work. */
static bool leaves_nothing(const struct apply *a, struct scope_ref ref,
                           const Pb__SaveState *c)
{
    return reports_finished(a, c) && scope_is_partition(a->r, ref) &&
           !state_is_needed(a->r, ref);
}

void election_save(struct apply *a, const Pb__Command *command)
{
    const Pb__SaveState *c = command->save_state;
    struct scope_ref ref = {0, 0};
    uint32_t reason = REASON_NONE;
    if (find_scope(a->r, c->scope, &ref, &reason) != BATON_OK ||
        scope_at(a->r, ref)->holder == 0) {
        apply_refuse(a, BATON_STALE_EPOCH, REASON_EPOCH_CURRENT, 0);
        return;
    }
    if (!held_scope(a, c->scope, c->epoch, &ref)) {
        return;
    }
    /* A successor must be able to hand on the state that it begins with. */
    const uint32_t max = policy_of(a->r, ref.group)->state_bytes_max;
    if (c->state.len > max) {
        apply_refuse(a, BATON_INVALID, REASON_STATE_BYTES, max);
    } else if (leaves_nothing(a, ref, c)) {
        progress_use_up(a, ref, a->index);
        drop_outdated(a->r, ref);
    } else if (c->stopped) {
        leave_state(a, ref, (struct bytes){c->state.data, c->state.len});
    } else if (has_left(a->r, ref)) {
        apply_refuse(a, BATON_STALE_EPOCH, REASON_EPOCH_CURRENT, 0);
    } else {
        progress_save(a, ref, c);
        if (a->out->reply.status == BATON_OK) {
            drop_outdated(a->r, ref);
        }
    }
}

bool election_save_is_exempt(const struct apply *a, const Pb__SaveState *c)
{
    struct scope_ref ref = {0, 0};
    uint32_t reason = REASON_NONE;
    if (find_scope(a->r, c->scope, &ref, &reason) != BATON_OK ||
        scope_at(a->r, ref)->epoch != c->epoch || has_left(a->r, ref)) {
        return false;
    }
    return c->stopped || c->state.len == 0 || progress_is_repeat(a, ref, c);
}

/* All scopes share a few blobs, so a holder has limited time to fetch its
 * state. Don't call this during a hand-off, which reuses the deadline. */
static bool blob_has_expired(const struct apply *a, const struct scope *scope)
{
    const struct scope_extra *e = scope_extra(a->r, scope);
    return e != NULL && e->state.blob != 0 && a->time_ms >= e->deadline_ms;
}

/* Handles a deadline of a scope without a hand-off. Returns false if there was
 * none. */
static bool due_idle(struct apply *a, struct scope_ref ref)
{
    struct registry *r = a->r;
    struct scope *scope = scope_at(r, ref);
    const bool dropped = blob_has_expired(a, scope);
    if (dropped) {
        state_record_evict(r, ref);
    }
    if (settled_and_followed(a, ref)) {
        return true;
    }
    return dropped || scope->phase != PHASE_IDLE;
}

/* Other entries can change the scope while a ScopeDue is in flight. The command
 * only applies to the term and the hand-off for which it was proposed. */
static bool due_is_current(const struct registry *r, const struct scope *scope,
                           const Pb__ScopeDue *c)
{
    const struct scope_extra *e = scope_extra(r, scope);
    const uint64_t offer = e == NULL ? 0 : e->offer;
    return scope->epoch == c->epoch && offer == c->offer;
}

void election_due(struct apply *a, const Pb__Command *command)
{
    const Pb__ScopeDue *c = command->scope_due;
    struct registry *r = a->r;
    struct scope_ref ref = {0, 0};
    uint32_t reason = REASON_NONE;
    if (find_scope(r, c->scope, &ref, &reason) != BATON_OK) {
        apply_refuse(a, BATON_CONFLICT, REASON_NOT_DUE, 0);
        return;
    }
    const struct scope *scope = scope_at(r, ref);
    const bool is_current = due_is_current(r, scope, c);
    const bool waited = former_due(a, ref, c->former);
    if (!is_current || scope_own_due_ms(r, ref) > a->time_ms) {
        /* It may have been scheduled under an older policy. */
        scope_schedule(r, ref);
        if (!waited) {
            apply_refuse(a, BATON_CONFLICT, REASON_NOT_DUE, 0);
        }
        return;
    }
    if (scope_is_workers(r, ref)) {
        partitions_balance(a, ref);
        return;
    }
    bool done = true;
    switch ((enum scope_phase)scope->phase) {
    case PHASE_IDLE:
        done = due_idle(a, ref);
        break;
    case PHASE_OFFERED:
        turned_down(a, ref, CAUSE_LAPSED);
        break;
    case PHASE_YIELDING:
        complete(a, ref, CAUSE_LAPSED, (struct bytes){NULL, 0});
        break;
    }
    ASSERT(done); /* Otherwise the Raft leader would propose it for ever. */
}
