#include "sim/workers/handover_oracle.h"

#include <stdlib.h>
#include <string.h>

#include "client/baton_slots.h"
#include "sim/relay/relay_world.h"
#include "sim/rules/facts.h"
#include "sim/workers/worker_oracle.h"

/* the default policy's time for a holder to stop */
#define YIELD_MS 3000u
/* The relay waits a second for the caller's return. This is half the TTL. */
#define HUNG_UP_US (5ull * SIM_S)
/* The relay may answer a wait before it learns that the caller has gone. */
#define HANG_UP_TRAVELS_US (500ull * SIM_MS)

struct session_record {
    struct handover_session said;
    uint64_t granted_us; /* for the first time; 0: never */
    /* When it was asked for its device's baton, which takes the group's along;
     * 0: no such hand-off is under way. */
    uint64_t device_asked_ms;
    bool has_moved; /* to another relay */
};

/* A scope's last grant. Times are the cluster's. */
struct grant_record {
    uint64_t session; /* 0: the scope is vacant */
    uint64_t epoch;
    uint64_t asked_ms; /* to yield; 0: not yet */
};

struct progress_record {
    uint64_t epoch; /* 0: none is saved */
    uint32_t step;
};

struct handover_oracle {
    struct sim_world *world;
    char slot_groups[WORKER_SLOTS][BATON_SLOT_GROUP_BYTES];
    struct grant_record grants[WORKER_SCOPES];
    struct progress_record saved[WORKER_SCOPES];
    struct map places; /* of each session in `sessions` */
    struct session_record *sessions;
    uint32_t sessions_n;
    struct state_oracle states;
    uint64_t forgotten; /* the revision of the group's last Forget */
};

struct handover_oracle *handover_oracle_new(struct sim_world *w)
{
    const struct baton_pool pool = {RELAY_NAMESPACE, WORKER_GROUP, NULL};
    struct handover_oracle *o = calloc(1, sizeof *o);
    ASSERT(o != NULL);
    o->world = w;
    o->states.world = w;
    for (uint32_t slot = 0; slot < WORKER_SLOTS; slot++) {
        struct baton_scope scope;
        const enum baton_status status =
            baton_slot_scope(&pool, slot, o->slot_groups[slot], &scope);
        ASSERT(status == BATON_OK);
    }
    return o;
}

void handover_oracle_free(struct handover_oracle *o)
{
    state_oracle_fini(&o->states);
    map_fini(&o->places);
    free(o->sessions);
    free(o);
}

/* The record lasts until the next call. */
static struct session_record *record_of(struct handover_oracle *o, uint64_t id)
{
    const uint64_t at = facts_first(&o->places, id, o->sessions_n);
    if (at == o->sessions_n) {
        o->sessions =
            realloc(o->sessions, ++o->sessions_n * sizeof *o->sessions);
        ASSERT(o->sessions != NULL);
        o->sessions[at] = (struct session_record){0};
    }
    return &o->sessions[at];
}

struct handover_session *handover_oracle_session(struct handover_oracle *o,
                                                 uint64_t session)
{
    return &record_of(o, session)->said;
}

struct state_oracle *handover_oracle_states(struct handover_oracle *o)
{
    return &o->states;
}

/* --- the log -------------------------------------------------------------- */

/* WORKER_SCOPES: the event is about none of them. */
static uint32_t scope_of(const struct handover_oracle *o, const Pb__Event *e)
{
    if (e->kind == PB__EVENT_KIND__PARTITION_GRANTED ||
        e->kind == PB__EVENT_KIND__PARTITION_CHANGED) {
        return (uint32_t)strtoul(strchr(e->device, '-') + 1, NULL, 10);
    }
    /* A slot is the only device of its group. */
    for (uint32_t slot = 0; slot < WORKER_SLOTS; slot++) {
        if (strcmp(e->group, o->slot_groups[slot]) == 0) {
            return e->group_scope ? WORKER_SCOPES : WORKER_SLOT(slot);
        }
    }
    if (!e->group_scope) {
        return WORKER_SCOPES;
    }
    if (strcmp(e->group, WORKER_LOCK_GROUP) == 0) {
        return WORKER_LOCK;
    }
    return strcmp(e->group, WORKER_GROUP) == 0 ? WORKER_BATON : WORKER_SCOPES;
}

/* True if an operator or a deadline has taken the scope away. */
static bool is_forced(const Pb__Event *e)
{
    return e->reason == PB__GRANT_REASON__GRANT_DEMOTION ||
           e->reason == PB__GRANT_REASON__GRANT_RESIGNED ||
           (e->cause != PB__CAUSE__CAUSE_NONE &&
            e->cause != PB__CAUSE__CAUSE_CLOSED);
}

/* W7 */
static void check_stop(struct handover_oracle *o, uint32_t scope,
                       const Pb__Event *e)
{
    struct grant_record *g = &o->grants[scope];
    const struct session_record *s = record_of(o, g->session);
    const uint64_t stop_ms = s->said.stop_ms;
    const uint64_t asked_ms = s->device_asked_ms == 0
                                  ? g->asked_ms
                                  : min_u64(g->asked_ms, s->device_asked_ms);
    const uint64_t took_ms = e->time_ms - asked_ms;
    const bool lapsed = e->cause == PB__CAUSE__CAUSE_LAPSED;
    if (g->asked_ms == 0 || stop_ms == 0) {
        return;
    }
    g->asked_ms = 0;
    o->world->coverage.stops_slow += !is_forced(e) && took_ms > YIELD_MS;
    o->world->coverage.stops_lapsed += lapsed;
    if (lapsed && took_ms < stop_ms) {
        sim_world_fail(
            o->world, SIM_UNSAFE, "W7",
            "session %llu may take %llu ms to stop, but loses %s "
            "after %llu ms",
            (unsigned long long)g->session, (unsigned long long)stop_ms,
            worker_scope_name(scope).text, (unsigned long long)took_ms);
    }
}

static void on_granted(struct handover_oracle *o, uint32_t scope,
                       const Pb__Event *e)
{
    if (o->grants[scope].session != 0) {
        check_stop(o, scope, e);
    }
    o->grants[scope] =
        (struct grant_record){.session = e->session, .epoch = e->epoch};
    struct session_record *s = record_of(o, e->session);
    s->granted_us = s->granted_us != 0 ? s->granted_us : o->world->now_us;
}

static void on_vacated(struct handover_oracle *o, uint32_t scope,
                       const Pb__Event *e)
{
    struct grant_record *g = &o->grants[scope];
    if (g->session != 0) {
        check_stop(o, scope, e);
    }
    g->session = 0;
}

static void on_scope(struct handover_oracle *o, uint32_t scope,
                     const Pb__Event *e)
{
    struct grant_record *g = &o->grants[scope];
    const bool changed = e->kind == PB__EVENT_KIND__PARTITION_CHANGED;
    if (e->kind == PB__EVENT_KIND__GRANTED ||
        e->kind == PB__EVENT_KIND__PARTITION_GRANTED) {
        on_granted(o, scope, e);
    } else if (e->kind == PB__EVENT_KIND__VACATED ||
               (changed && e->session == 0)) {
        on_vacated(o, scope, e);
    } else if (e->kind == PB__EVENT_KIND__ACCEPTED ||
               (changed && e->deadline_ms != 0 && g->asked_ms == 0)) {
        g->asked_ms = e->time_ms;
    }
}

/* Takes an event about a device's own baton, which is none of the scopes. */
static void on_device(struct handover_oracle *o, const Pb__Event *e)
{
    if (e->kind == PB__EVENT_KIND__ACCEPTED) {
        record_of(o, e->previous_session)->device_asked_ms = e->time_ms;
    } else if (e->kind == PB__EVENT_KIND__HANDOFF_FAILED) {
        record_of(o, e->previous_session)->device_asked_ms = 0;
    } else if (e->kind == PB__EVENT_KIND__GRANTED) {
        record_of(o, e->session)->device_asked_ms = 0;
    }
}

/* W10. After a move, a relay must assume that the former one gave a right. */
static void check_hang_up(struct handover_oracle *o, uint64_t session)
{
    struct sim_world *w = o->world;
    const struct session_record *s = record_of(o, session);
    const uint64_t at_us = s->said.hung_up_us;
    if (at_us == 0 || s->has_moved ||
        (s->granted_us != 0 && s->granted_us < at_us + HANG_UP_TRAVELS_US)) {
        return;
    }
    if (w->now_us < at_us + HUNG_UP_US) {
        w->coverage.waiters_hung_up++;
    } else if (worker_oracle_calm_since(w, at_us)) {
        sim_world_fail(w, SIM_NOT_LIVE, "W10",
                       "no fault is active, but session %llu ends only %llu ms "
                       "after its caller hung up",
                       (unsigned long long)session,
                       (unsigned long long)((w->now_us - at_us) / SIM_MS));
    }
}

void handover_oracle_committed(struct handover_oracle *o, const Pb__Event *e)
{
    if (!o->world->options.jobs) {
        return;
    }
    const uint32_t scope = scope_of(o, e);
    state_oracle_committed(&o->states, scope, e);
    if (e->kind == PB__EVENT_KIND__SESSION_CLOSED) {
        check_hang_up(o, e->session);
    } else if (e->kind == PB__EVENT_KIND__SESSION_ATTACHED) {
        record_of(o, e->session)->has_moved = true;
    } else if (scope < WORKER_SCOPES && e->contender == NULL) {
        on_scope(o, scope, e);
    } else if (!e->group_scope) {
        on_device(o, e);
    }
}

bool handover_oracle_was_erased(const struct handover_oracle *o,
                                uint64_t session)
{
    return session < o->forgotten;
}

void handover_oracle_forgotten(struct handover_oracle *o, uint64_t revision)
{
    o->forgotten = revision;
    o->states.forgotten = revision;
    for (uint32_t scope = 0; scope < WORKER_LOCK; scope++) {
        o->grants[scope].session = 0;
    }
}

/* --- the libraries' terms ------------------------------------------------- */

/* A term hands its state over after all of its saves. */
static bool is_older(uint64_t state, const struct progress_record *than)
{
    const uint64_t epoch = worker_state_term(state).epoch;
    const uint32_t step = worker_state_step(state);
    return epoch < than->epoch ||
           (epoch == than->epoch && step != 0 && step < than->step);
}

void handover_oracle_begins(struct handover_oracle *o, struct worker_term term,
                            uint64_t state)
{
    const struct progress_record *saved = &o->saved[term.scope];
    state_oracle_begins(&o->states, term);
    o->world->coverage.progress_resumed += worker_state_step(state) != 0;
    if (saved->epoch > o->forgotten && saved->epoch < term.epoch &&
        is_older(state, saved)) {
        sim_world_fail(o->world, SIM_UNSAFE, "W9",
                       "epoch %llu of %s begins from step %u of epoch %llu, "
                       "but step %u of epoch %llu was saved",
                       (unsigned long long)term.epoch,
                       worker_scope_name(term.scope).text,
                       worker_state_step(state),
                       (unsigned long long)worker_state_term(state).epoch,
                       saved->step, (unsigned long long)saved->epoch);
    }
}

void handover_oracle_saved(struct handover_oracle *o, struct worker_term term,
                           uint32_t step)
{
    o->world->coverage.progress_saves++;
    if (!is_older(worker_progress(term, step), &o->saved[term.scope])) {
        o->saved[term.scope] = (struct progress_record){term.epoch, step};
    }
}

bool handover_oracle_is_over(const struct handover_oracle *o,
                             struct worker_term term)
{
    return o->grants[term.scope].epoch > term.epoch;
}
