#include "session/election/former.h"

#include "session/check.h"
#include "session/deadlines.h"
#include "session/election/settle.h"
#include "session/emit.h"
#include "session/handover/record.h"
#include "session/table/find.h"
#include "session/table/remnants.h"

static struct former *former_of(struct registry *r, struct scope_ref ref)
{
    dirty_scope(r, ref);
    return &scope_extra_need(r, scope_at(r, ref))->former;
}

static void forget(struct registry *r, struct scope_ref ref)
{
    struct former *f = former_of(r, ref);
    remnants_drop(r, ref, f);
    *f = (struct former){.until_ms = 0};
    scope_extra_trim(r, scope_at(r, ref));
}

/* Returns when the rights of a session with an ended lease are over. */
static uint64_t rights_end_ms(const struct registry *r, const struct session *s)
{
    const struct lease *l = lease_at(r, s->lease);
    ASSERT((l->object.flags & FLAG_ENDED) != 0);
    const bool running = (l->object.flags & FLAG_RUNNING) != 0;
    return l->ended_ms + (running ? l->ttl_ms : 0) + former_long_right_ms(r, s);
}

/* A client stops its work before it says that a session has none. */
static bool gave_up(const struct apply *a, struct scope_ref ref,
                    const struct session *s)
{
    return s->id == (ref.device != 0 ? a->gave_up_device : a->gave_up_group) ||
           (s->object.flags & FLAG_OBSERVER) != 0 ||
           session_is_idle(s, ref.device == 0);
}

/* Returns the right that the holder may keep if it loses the baton now. */
static struct former holders_right(const struct apply *a, struct scope_ref ref)
{
    const struct scope *scope = scope_at(a->r, ref);
    const struct session *s =
        session_at(a->r, find_session(a->r, scope->holder_session));
    const struct lease *l = lease_at(a->r, s->lease);
    struct former f = {.session = s->id, .epoch = scope->epoch, .lease = l->id};
    if (gave_up(a, ref, s)) {
        return f;
    }
    if ((l->object.flags & FLAG_ENDED) != 0) {
        f.until_ms = rights_end_ms(a->r, s);
    } else {
        f.ttl_ms = (uint64_t)l->ttl_ms + former_long_right_ms(a->r, s);
        /* Until this entry is applied, no later sign of life is logged. */
        f.until_ms = a->time_ms + DEADLINES_UNLOGGED_MS + f.ttl_ms;
    }
    return f;
}

void former_note(struct apply *a, struct scope_ref ref, uint64_t to)
{
    struct registry *r = a->r;
    const struct scope *scope = scope_at(r, ref);
    struct former f = {.until_ms = 0};
    if (a->version < COMMAND_VERSION_FORMER) {
        return;
    }
    if (former_runs(r, scope)) {
        if (to != 0 && scope_extra(r, scope)->former.session == to) {
            forget(r, ref); /* a session needn't wait for itself */
        }
    } else if (scope->epoch == 0) {
        f = remnants_find(r, ref);
    } else if (scope->holder_session != 0 && scope->holder_session != to) {
        f = holders_right(a, ref);
    }
    if (f.until_ms > a->time_ms) {
        *former_of(r, ref) = f;
    }
}

static void end(struct apply *a, struct scope_ref ref, enum cause cause)
{
    struct registry *r = a->r;
    const struct scope *scope = scope_at(r, ref);
    forget(r, ref);
    scope_schedule(r, ref);
    if (scope->holder == 0) {
        return;
    }
    struct event *e = emit_scope(a, EVENT_FORMER_STOPPED, ref);
    e->cause = cause;
    e->idle = scope->idle;
    e->state_bytes = state_record_received(r, ref).n;
    if (scope->phase == PHASE_YIELDING) {
        e->deadline_ms = scope_extra(r, scope)->deadline_ms;
    }
}

/* Finds the scopes that wait for the session, its group's first. Returns their
 * number. */
static uint32_t waiting_for(const struct registry *r, pool_index session,
                            struct scope_ref out[2])
{
    const struct session *s = session_at(r, session);
    const pool_index group = device_at(r, s->device)->group;
    const struct scope_ref refs[] = {{group, 0}, {group, s->device}};
    uint32_t n = 0;
    for (size_t i = 0; i < countof(refs); i++) {
        const struct scope *scope = scope_at(r, refs[i]);
        if (former_runs(r, scope) &&
            scope_extra(r, scope)->former.session == s->id) {
            out[n++] = refs[i];
        }
    }
    return n;
}

void former_set_long_right(struct apply *a, pool_index session,
                           uint32_t long_ms)
{
    struct registry *r = a->r;
    struct session *s = session_at(r, session);
    const uint32_t old_ms = former_long_right_ms(r, s);
    struct scope_ref refs[2];
    const uint32_t n = long_ms > old_ms ? waiting_for(r, session, refs) : 0;
    for (uint32_t i = 0; i < n; i++) {
        struct former *f = former_of(r, refs[i]);
        f->until_ms += long_ms - old_ms;
        f->ttl_ms += f->ttl_ms != 0 ? long_ms - old_ms : 0;
        scope_schedule(r, refs[i]);
    }
    dirty_mark(r, OBJECT_SESSION, session);
    session_extra_need(r, s)->long_right_ms = (uint16_t)long_ms;
    session_extra_trim(r, s);
}

uint64_t former_session_grace_ms(const struct registry *r, pool_index session)
{
    const struct session *s = session_at(r, session);
    const uint64_t long_ms = former_long_right_ms(r, s);
    return max_u64(session_namespace(r, session)->policy.session_grace_ms,
                   long_ms == 0 ? 0 : long_ms + lease_at(r, s->lease)->ttl_ms);
}

void former_closes(struct apply *a, pool_index session)
{
    struct scope_ref refs[2];
    const uint32_t n = waiting_for(a->r, session, refs);
    for (uint32_t i = 0; i < n; i++) {
        end(a, refs[i], CAUSE_CLOSED);
    }
}

/* A ScopeDue ends the wait, because a sweep has no space for more events. */
void former_shorten(struct apply *a, struct scope_ref ref)
{
    struct registry *r = a->r;
    if (!former_runs(r, scope_at(r, ref))) {
        return;
    }
    const struct former *known = &scope_extra(r, scope_at(r, ref))->former;
    const pool_index s =
        known->session == 0 ? 0 : find_session(r, known->session);
    if (s == 0) {
        return;
    }
    const struct lease *l = lease_at(r, session_at(r, s)->lease);
    const bool closes = known->session == a->gave_up_device;
    if (closes ||
        (known->lease == l->id && (l->object.flags & FLAG_ENDED) != 0)) {
        const uint64_t end_ms =
            closes ? a->time_ms : rights_end_ms(r, session_at(r, s));
        struct former *f = former_of(r, ref);
        f->until_ms = max_u64(min_u64(f->until_ms, end_ms), 1);
        f->ttl_ms = 0;
        scope_schedule(r, ref);
    }
}

void former_outlives_lease(struct apply *a, pool_index session)
{
    struct scope_ref refs[2];
    const uint32_t n = waiting_for(a->r, session, refs);
    for (uint32_t i = 0; i < n; i++) {
        former_shorten(a, refs[i]);
    }
}

uint64_t former_due_ms(const struct registry *r, const struct scope *scope)
{
    if (!former_runs(r, scope)) {
        return UINT64_MAX;
    }
    const struct former *f = &scope_extra(r, scope)->former;
    return f->ttl_ms != 0 ? scope->granted_ms : f->until_ms;
}

bool former_due(struct apply *a, struct scope_ref ref, uint64_t seen)
{
    const struct scope *scope = scope_at(a->r, ref);
    if (former_due_ms(a->r, scope) > a->time_ms ||
        scope_extra(a->r, scope)->former.until_ms != seen) {
        return false;
    }
    struct former *f = former_of(a->r, ref);
    if (f->until_ms <= a->time_ms) {
        end(a, ref, CAUSE_LAPSED);
    } else {
        f->until_ms = min_u64(f->until_ms, a->time_ms + f->ttl_ms);
        f->ttl_ms = 0;
    }
    return true;
}

void former_stopped(struct apply *a, const Pb__Command *command)
{
    const Pb__Stopped *c = command->stopped;
    struct registry *r = a->r;
    const struct former stopped = {
        .session = c->session, .epoch = c->epoch, .lease = command->lease};
    struct scope_ref ref = {0, 0};
    uint32_t reason = REASON_NONE;
    remnants_drop_named(r, c->scope, &stopped);
    if (find_scope(r, c->scope, &ref, &reason) == BATON_OK &&
        former_runs(r, scope_at(r, ref)) &&
        former_is(&scope_extra(r, scope_at(r, ref))->former, &stopped)) {
        end(a, ref, CAUSE_CLOSED);
    }
}
