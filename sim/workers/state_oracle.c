#include "sim/workers/state_oracle.h"

#include "domain/reasons.h"
#include "sim/rules/facts.h"
#include "sim/workers/worker_oracle.h"

void state_oracle_fini(struct state_oracle *o)
{
    map_fini(&o->libraries);
}

void state_oracle_version(struct state_oracle *o, uint32_t version)
{
    o->is_older = version < COMMAND_VERSION_STATE_RECORD;
}

/* --- the end of a term ---------------------------------------------------- */

/* True if an operator or a deadline has taken the scope away. */
static bool is_taken(const Pb__Event *end)
{
    return end->end_reason == END_REASON(DEMOTED) ||
           end->end_reason == END_REASON(RESIGNED) ||
           end->cause == PB__CAUSE__CAUSE_LAPSED;
}

/* True if the cluster has lost touch with the holder. */
static bool is_cut_off(const struct state_term *t, const Pb__Event *end)
{
    /* After a move, the relay can't know whether a caller that hung up began.
     */
    return t->was_silent || t->detached_for != END_REASON(NONE) ||
           end->end_reason == END_REASON(SILENT) ||
           (end->end_reason == END_REASON(DISCONNECTED) && t->has_moved);
}

/* True if the holder was allowed to work, but couldn't send its last state. */
static bool is_interrupted(const struct state_term *t, const Pb__Event *end)
{
    if (t->waits || t->has_left) {
        return false;
    }
    if (t->was_dropped) {
        return true;
    }
    if (t->detached_for == END_REASON(CLOSED) && !t->was_silent) {
        return false; /* its own close came before whatever ends the term now */
    }
    return is_cut_off(t, end) || is_taken(end);
}

static uint64_t *excuse_of(struct state_oracle *o, const struct state_term *t,
                           const Pb__Event *end)
{
    struct sim_coverage *c = &o->world->coverage;
    if (end->end_reason == END_REASON(FORGOTTEN)) {
        return &c->excused_state_erased;
    }
    /* `states_abandoned` alone is no excuse: a registry that outdated states by
     * mistake would report those, too. */
    if (!is_interrupted(t, end)) {
        return NULL;
    }
    if (!t->received) {
        return &c->excused_state_unsent;
    }
    if (end->states_abandoned != 0) {
        c->states_abandoned++;
        return &c->excused_state_reported;
    }
    return o->is_older || t->has_older_state ? &c->excused_state_older_rules
                                             : NULL;
}

static void end_term(struct state_oracle *o, struct state_term *t,
                     const Pb__Event *end, bool vacates)
{
    uint64_t opened = 0;
    if (t->is_over || t->session == 0) {
        return;
    }
    t->is_over = true;
    /* A program on libbaton decides for itself whether it passes a state on. */
    t->has_state &= t->waits || facts_get(&o->libraries, t->session, &opened);
    t->excuse = excuse_of(o, t, end);
    /* Those rules drop a waiting holder's state, and put no loss into events.
     */
    if (t->excuse == NULL && o->is_older && (t->waits || vacates)) {
        t->excuse = &o->world->coverage.excused_state_older_rules;
    }
    t->has_older_state = o->is_older || (t->has_older_state && !t->worked);
}

/* --- the next grant ------------------------------------------------------- */

static void check_missing(struct state_oracle *o, uint32_t scope,
                          const Pb__Event *e)
{
    struct sim_coverage *c = &o->world->coverage;
    const struct state_term *t = &o->terms[scope];
    if (t->excuse != NULL) {
        ++*t->excuse;
    } else if (t->epoch < o->forgotten && scope != WORKER_LOCK) {
        c->excused_state_erased++;
    } else if (e->states_lost != 0) {
        c->excused_state_reported++;
    } else if (t->is_in_report && o->reported_n > 0) {
        o->reported_n--;
        c->excused_state_reported++;
    } else {
        sim_world_fail(
            o->world, SIM_UNSAFE, "W8",
            "epoch %llu of %s gets no state, although session %llu %s under "
            "epoch %llu, and no loss was reported",
            (unsigned long long)e->epoch, worker_scope_name(scope).text,
            (unsigned long long)t->session,
            t->worked  ? "worked"
            : t->waits ? "only waited with one"
                       : "got one and never began",
            (unsigned long long)t->epoch);
    }
}

static void on_granted(struct state_oracle *o, uint32_t scope,
                       const Pb__Event *e)
{
    struct sim_coverage *c = &o->world->coverage;
    struct state_term *t = &o->terms[scope];
    ASSERT(o->world != NULL);
    const bool was_vacant = t->is_over;
    end_term(o, t, e, false);
    if (t->has_state && e->state_bytes == 0) {
        check_missing(o, scope, e);
    } else if (t->has_state && t->excuse == NULL) {
        c->states_unseen += !t->worked;
        c->states_left += was_vacant;
    }
    *t = (struct state_term){.session = e->session,
                             .epoch = e->epoch,
                             .has_state = e->state_bytes > 0,
                             .received = e->state_bytes > 0,
                             .has_older_state =
                                 o->is_older || t->has_older_state,
                             .waits = e->waits};
}

/* --- events --------------------------------------------------------------- */

static void on_scope(struct state_oracle *o, uint32_t scope, const Pb__Event *e)
{
    struct state_term *t = &o->terms[scope];
    const bool changed = e->kind == PB__EVENT_KIND__PARTITION_CHANGED;
    if (e->kind == PB__EVENT_KIND__GRANTED ||
        e->kind == PB__EVENT_KIND__PARTITION_GRANTED) {
        on_granted(o, scope, e);
    } else if (e->kind == PB__EVENT_KIND__VACATED ||
               (changed && e->session == 0)) {
        end_term(o, t, e, true);
        if (e->states_lost != 0) {
            t->excuse = &o->world->coverage.excused_state_reported;
        }
    } else if (e->kind == PB__EVENT_KIND__FORMER_STOPPED || changed) {
        t->waits = false;
    }
}

static void on_holder(struct state_oracle *o, uint32_t scope,
                      const Pb__Event *e)
{
    struct state_term *t = &o->terms[scope];
    if (e->kind == PB__EVENT_KIND__SESSION_DETACHED) {
        t->detached_for = e->end_reason;
        t->was_silent |= e->end_reason == END_REASON(SILENT);
    } else if (e->kind == PB__EVENT_KIND__SESSION_ATTACHED) {
        t->detached_for = END_REASON(NONE);
        t->has_moved = true;
    } else if (e->kind == PB__EVENT_KIND__SESSION_CLOSED &&
               scope < WORKER_SLOT(0)) {
        end_term(o, t, e,
                 true); /* its partitions have no events of their own */
    }
}

/* The last worker's end gives only the number of the lost states. */
static void take_report(struct state_oracle *o, uint32_t lost_n)
{
    bool is_pending = false;
    for (uint32_t i = 0; i < WORKER_SLOT(0); i++) {
        is_pending |= o->terms[i].is_in_report;
        o->terms[i].is_in_report = o->terms[i].has_state;
    }
    o->reported_n = lost_n + (is_pending ? o->reported_n : 0);
}

void state_oracle_committed(struct state_oracle *o, uint32_t scope,
                            const Pb__Event *e)
{
    if (e->kind == PB__EVENT_KIND__SESSION_OPENED &&
        e->transport == PB__TRANSPORT__TRANSPORT_HTTP_API) {
        (void)facts_first(&o->libraries, e->session, e->revision);
    }
    for (uint32_t i = 0; i < WORKER_SCOPES; i++) {
        if (o->terms[i].session == e->session) {
            on_holder(o, i, e);
        }
    }
    if (e->kind == PB__EVENT_KIND__SESSION_CLOSED && e->states_lost != 0) {
        take_report(o, e->states_lost);
    }
    if (scope < WORKER_SCOPES && e->contender == NULL) {
        on_scope(o, scope, e);
    }
}

/* --- the libraries -------------------------------------------------------- */

void state_oracle_begins(struct state_oracle *o, struct worker_term term)
{
    struct state_term *t = &o->terms[term.scope];
    if (t->epoch == term.epoch) {
        t->worked = true;
        t->has_state = true;
    }
}

void state_oracle_left(struct state_oracle *o, struct worker_term term)
{
    struct state_term *t = &o->terms[term.scope];
    if (t->epoch == term.epoch) {
        t->has_left = true;
        t->has_state = true;
    }
}

void state_oracle_dropped(struct state_oracle *o, struct worker_term term)
{
    struct state_term *t = &o->terms[term.scope];
    t->was_dropped |= t->epoch == term.epoch && t->worked;
}
