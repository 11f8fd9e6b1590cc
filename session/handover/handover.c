#include "session/handover/handover.h"

#include "session/election/former.h"
#include "session/handover/closing.h"
#include "session/handover/record.h"
#include "session/handover/released.h"
#include "session/named_roles.h"
#include "session/partition/partitions.h"
#include "session/shared/progress.h"

static pool_index holder_of(const struct registry *r, struct scope_ref ref)
{
    /* By its id: at a term's end, the device has its next delegate already. */
    return find_session(r, scope_at(r, ref)->holder_session);
}

/* A slot is the only device of its group, and both scopes read the same key.
 * The work runs under the device's baton, so the group's terms say nothing
 * about it. */
static bool mirrors_slot(const struct registry *r, struct scope_ref ref)
{
    return ref.device == 0 && session_contends_for_slot(r, holder_of(r, ref));
}

/* --- 1. a write replaces the record --------------------------------------- */

static void write_state(struct apply *a, struct scope_ref ref,
                        struct bytes state)
{
    struct registry *r = a->r;
    struct scope *scope = scope_at(r, ref);
    /* A slot's other scope may have written the key in this entry. */
    progress_use_up(a, ref, a->index - 1);
    if (!state_record_store(a, ref, state)) {
        state_record_clear(r, ref);
    }
    if (state.n != 0) {
        struct state_record *record = &scope_extra_need(r, scope)->state;
        record->writer_epoch = scope->epoch;
        /* An application that saves its progress has asked to keep it. */
        record->finished = a->close != NULL && a->close->finished &&
                           !progress_is_saved(r, ref);
    }
}

void handover_leave(struct apply *a, struct scope_ref ref, struct bytes state)
{
    if (released_applies(a)) {
        released_leave(a, ref, state);
    } else {
        write_state(a, ref, state);
    }
    /* The other workers may be stopping, too. */
    progress_leave(a, ref, state);
    state_record_offer(a, ref);
    state_record_pass(a->r, ref);
    dirty_scope(a->r, ref);
    scope_schedule(a->r, ref);
}

/* --- 2. work outdates the record ------------------------------------------ */

/* False if the holder has waited for its predecessor ever since the grant, or
 * if its close says that it never began. */
static bool may_have_worked(const struct apply *a, struct scope_ref ref)
{
    const bool waits = former_runs(a->r, scope_at(a->r, ref));
    return a->outdates_states ||
           (!waits && !closing_never_began(a->r, ref, a->close));
}

/* The blob stays until the term ends, because the holder may still read it. */
void handover_end_work(struct apply *a, struct scope_ref ref)
{
    if (released_applies(a)) {
        released_end_work(a, ref);
    } else if (a->r->shared.keys_n > 0 && may_have_worked(a, ref) &&
               !mirrors_slot(a->r, ref) &&
               progress_use_up(a, ref, scope_at(a->r, ref)->epoch)) {
        state_record_key_used(a->r, ref);
    }
}

/* Removes the state that the term received, but not a state that it has left.
 * Returns true if there was one. */
static bool outdate(struct apply *a, struct scope_ref ref)
{
    const bool work_has_ended =
        scope_at(a->r, ref)->idle || closing_has_detached(a->r, ref);
    if (!work_has_ended) {
        handover_end_work(a, ref);
    }
    if (state_record_of(a->r, ref).reader_epoch == 0) {
        return false;
    }
    state_record_clear(a->r, ref);
    return true;
}

/* True if a successor misses the state that the ending term has outdated. */
static bool is_missed(const struct apply *a, struct scope_ref ref)
{
    const bool has_finished =
        a->close != NULL && a->close->finished &&
        a->close->session == scope_at(a->r, ref)->holder_session;
    return !has_finished && !a->outdates_states &&
           progress_bytes(a->r, ref) == 0;
}

/* --- 3. a loss is reported ------------------------------------------------ */

/* Copies the record of an ending term into the key if a blob isn't enough.
 * Returns false if the state may not reach the next holder. */
static bool preserve(struct apply *a, struct scope_ref ref,
                     const struct grant *g)
{
    const struct registry *r = a->r;
    const struct state_record record = state_record_of(r, ref);
    const pool_index holder = holder_of(r, ref);
    const bool writes = g->state.n != 0;
    const struct bytes state = writes ? g->state : state_record_blob(r, ref);
    const bool has_successor = g->to != 0 && !contender_is_idle(r, ref, g->to);
    if (scope_is_partition(r, ref)) {
        /* The last worker's close couldn't write a key for each partition, so
         * each write does. handover_session_ends() reports those that failed.
         */
        progress_leave(a, ref, g->state);
        return true;
    }
    if (has_successor && record.blob != 0) {
        return true;
    }
    if (record.finished) {
        return !has_successor;
    }
    /* An entry can write only one key, and other entries may end many terms. */
    if (writes || a->close != NULL) {
        progress_leave(a, ref, state);
    }
    const bool is_promised =
        has_successor || progress_may_leave(r, ref, holder);
    return !is_promised || progress_contains(r, ref, holder, state);
}

/* --- grants and vacancies ------------------------------------------------- */

struct handover handover_end_term(struct apply *a, struct scope_ref ref,
                                  const struct grant *g)
{
    struct handover h = {0};
    if (released_applies(a)) {
        released_end_term(a, ref, g);
        return h;
    }
    if (g->state.n != 0) {
        write_state(a, ref, g->state);
    } else if (may_have_worked(a, ref)) {
        h.abandoned = outdate(a, ref) && is_missed(a, ref);
    }
    h.lost = state_record_exists(state_record_of(a->r, ref)) &&
             !mirrors_slot(a->r, ref) && !preserve(a, ref, g);
    if (h.lost && a->close != NULL) {
        a->out->reply.detail = 1; /* one state, even if two scopes lack it */
    }
    return h;
}

struct handover handover_deliver(struct apply *a, struct scope_ref ref,
                                 const struct grant *g)
{
    struct registry *r = a->r;
    const struct scope *scope = scope_at(r, ref);
    if (released_applies(a)) {
        released_deliver(a, ref, g->state);
    }
    state_record_offer(a, ref);
    if (scope->holder == 0) {
        return (struct handover){.state_bytes =
                                     (uint32_t)state_record_blob(r, ref).n};
    }
    if (scope->idle) {
        return (struct handover){0};
    }
    const struct state_record record = state_record_of(r, ref);
    struct handover h = {.state_bytes = state_record_received(r, ref).n};
    if (h.state_bytes == 0 && state_record_exists(record)) {
        h.lost = !record.finished && !mirrors_slot(r, ref);
        state_record_clear(r, ref);
    }
    return h;
}

/* --- closes --------------------------------------------------------------- */

/* A close names no epoch for its state. A session may have lost the baton and
 * regained it unnoticed, and its state is then from the earlier term. Returns
 * true if another holder may have worked since. */
static bool is_stale(const struct apply *a, pool_index session,
                     const Pb__CloseSession *c)
{
    const struct registry *r = a->r;
    const pool_index device = session_at(r, session)->device;
    struct scope_ref ref = {.group = device_at(r, device)->group};
    if (released_applies(a)) {
        return released_is_stale(r, ref, c);
    }
    ref.device = session_contends_for_slot(r, session) ? device : 0;
    const struct scope *scope = scope_at(r, ref);
    if (!closing_never_began(r, ref, c)) {
        return false;
    }
    /* Without an attachment, the close may come from an older relay that has
     * missed a term. Its state then yields only to another state. */
    const bool may_have_led = c->attachment != 0 && c->unseen_from > c->session;
    const bool follows_own_term = scope->previous_session == c->session &&
                                  scope->previous_epoch < c->unseen_from;
    const bool is_first_term = scope->previous_epoch < c->session;
    return state_record_received(r, ref).n != 0 ||
           (may_have_led && !is_first_term && !follows_own_term);
}

/* True if the close writes its state to a scope that the state is meant for. */
static bool has_use_for_state(const struct registry *r, pool_index session)
{
    const struct session *s = session_at(r, session);
    const struct device *d = device_at(r, s->device);
    const struct scope *group = &group_at(r, d->group)->scope;
    if (session_contends_for_slot(r, session)) {
        return d->scope.holder_session == s->id;
    }
    /* A device with one session has no successor, so after a term of the group,
     * the state is from that term. */
    const bool is_for_group =
        d->sessions_n == 1 && group->previous_session == s->id;
    return group->holder_session == s->id ||
           (!is_for_group && d->scope.holder_session == s->id);
}

/* True if a yield or resignation has passed the same state on already. */
static bool is_repeated(const struct registry *r, pool_index session,
                        struct bytes state)
{
    const pool_index d = session_at(r, session)->device;
    const struct scope_ref device = {device_at(r, d)->group, d};
    const struct scope_ref group = {.group = device.group};
    return bytes_same(state_record_blob(r, device), state) ||
           bytes_same(state_record_blob(r, group), state) ||
           progress_equals(r, group, session, state);
}

static void pass_if_unseen(struct registry *r, struct scope_ref ref,
                           const Pb__CloseSession *c)
{
    if (closing_never_began(r, ref, c)) {
        state_record_pass(r, ref);
    }
}

struct bytes handover_session_closes(struct apply *a, pool_index session,
                                     const Pb__CloseSession *c)
{
    struct registry *r = a->r;
    const struct session *s = session_at(r, session);
    const struct scope_ref group = {.group = device_at(r, s->device)->group};
    struct bytes state = {c->state.data, c->state.len};
    if (a->version < COMMAND_VERSION_WORK) {
        return state;
    }
    const bool stale = is_stale(a, session, c);
    if (!released_applies(a) && state.n != 0 && !c->finished &&
        !session_is_worker(s)) {
        a->has_late_state = (stale || !has_use_for_state(r, session)) &&
                            !is_repeated(r, session, state);
    }
    if (stale) {
        state.n = 0;
    }
    if (scope_at(r, group)->holder_session == s->id) {
        progress_replace(a, group, state);
    }
    /* The records remember what the close says, because the terms of a worker
     * that only detaches end in a later entry. */
    pass_if_unseen(r, group, c);
    pass_if_unseen(r, (struct scope_ref){group.group, s->device}, c);
    for (pool_index p = session_is_worker(s) ? partitions_first(r, group.group)
                                             : 0;
         p != 0; p = device_at(r, p)->next) {
        pass_if_unseen(r, (struct scope_ref){group.group, p}, c);
    }
    return state;
}

void handover_worker_detached(struct apply *a, pool_index worker,
                              const Pb__CloseSession *c)
{
    const struct registry *r = a->r;
    const pool_index group = device_at(r, session_at(r, worker)->device)->group;
    for (pool_index p = partitions_first(r, group); p != 0;
         p = device_at(r, p)->next) {
        const struct scope_ref ref = {group, p};
        if (scope_at(r, ref)->holder == worker &&
            !closing_never_began(r, ref, c) && !closing_lists(r, ref, c)) {
            handover_end_work(a, ref);
        }
    }
}
