/* discards.c - reports the states that a session's end discards. */
#include "session/emit.h"
#include "session/handover/handover.h"
#include "session/handover/record.h"
#include "session/handover/released.h"
#include "session/named_roles.h"
#include "session/partition/partitions.h"
#include "session/shared/progress.h"

static uint16_t count_without_key(const struct registry *r, pool_index worker)
{
    const pool_index group = device_at(r, session_at(r, worker)->device)->group;
    uint16_t n = 0;
    for (pool_index p = partitions_first(r, group); p != 0;
         p = device_at(r, p)->next) {
        const struct scope_ref ref = {group, p};
        if (state_record_exists(state_record_of(r, ref)) &&
            !progress_contains(r, ref, worker, state_record_blob(r, ref))) {
            n++;
        }
    }
    return n;
}

static void report_partitions(struct apply *a, pool_index last_worker)
{
    const struct registry *r = a->r;
    const struct session *s = session_at(r, last_worker);
    const uint16_t lost_n = count_without_key(r, last_worker);
    const bool is_told =
        !released_applies(a) || session_extra(r, s)->stop_ms != 0;
    if (a->close != NULL && is_told) {
        a->out->reply.detail += lost_n;
    }
    for (uint32_t i = 0; !released_applies(a) && i < a->out->events_n; i++) {
        struct event *e = &a->out->events[i];
        if (e->kind == EVENT_SESSION_CLOSED && e->session == s->id) {
            e->outcome.states_lost = lost_n;
        }
    }
}

/* True if the vacant scope has a state that a successor would need, and that
 * can't outlast the scope. */
static bool ends_with_state(const struct registry *r, struct scope_ref ref,
                            pool_index last_session)
{
    const struct state_record record = state_record_of(r, ref);
    return state_record_exists(record) && !record.finished &&
           !progress_contains(r, ref, last_session, state_record_blob(r, ref));
}

/* True if the end of the session's own term has just reported a loss. */
static bool has_reported(const struct apply *a, const struct session *s)
{
    for (uint32_t i = 0; i < a->out->events_n; i++) {
        const struct event *e = &a->out->events[i];
        if (e->previous_session == s->id && e->outcome.states_lost != 0) {
            return true;
        }
    }
    return false;
}

static void emit_discard(struct apply *a, struct scope_ref ref,
                         pool_index session, enum cause cause)
{
    struct event *e = emit_session(a, EVENT_STATE_DISCARDED, session);
    e->lease = 0; /* its client has heard the last of this session */
    e->group_scope = ref.device == 0;
    e->epoch = scope_at(a->r, ref)->epoch;
    e->cause = cause;
    named_roles_state_discarded(a, session, cause);
}

static void report_discard(struct apply *a, struct scope_ref ref,
                           pool_index last_session)
{
    const struct session *s = session_at(a->r, last_session);
    if (!ends_with_state(a->r, ref, last_session) || has_reported(a, s)) {
        return;
    }
    emit_discard(a, ref, last_session, CAUSE_NONE);
    /* A close passes its state to an ordinary device even if it has lost the
     * group's baton, so a loss there needn't concern the caller. */
    const bool is_callers =
        ref.device == 0 || session_contends_for_slot(a->r, last_session);
    if (a->close != NULL && a->close->state.len != 0 && is_callers) {
        a->out->reply.detail = 1;
    }
}

void handover_session_ends(struct apply *a, pool_index session)
{
    const struct registry *r = a->r;
    const struct session *s = session_at(r, session);
    const struct scope_ref device = {device_at(r, s->device)->group, s->device};
    const struct scope_ref group = {.group = device.group};
    if (a->has_late_state) {
        emit_discard(a, session_contends_for_slot(r, session) ? device : group,
                     session, CAUSE_REPLACED);
        a->out->reply.detail = 1;
    }
    if (device_at(r, s->device)->sessions_n > 1) {
        return;
    }
    if (session_is_worker(s)) {
        report_partitions(a, session);
    }
    if (released_applies(a) || a->outdates_states) {
        return;
    }
    if (session_contends_for_slot(r, session)) {
        report_discard(a, device, session);
        return;
    }
    if (group_at(r, group.group)->devices_n == 1) {
        report_discard(a, group, session);
    }
    /* A holder of both batons has passed the same state to the group. */
    if (!a->has_late_state && scope_at(r, device)->previous_session !=
                                  scope_at(r, group)->previous_session) {
        report_discard(a, device, session);
    }
}
