#include "node/events/events.h"

#include <string.h>

#include "node/node_state.h"

static Pb__ClaimEvidence *claim_to_message(const struct claim *claim,
                                           struct arena *a)
{
    Pb__ClaimEvidence *m = arena_alloc(a, sizeof *m);
    if (m == NULL) {
        return NULL;
    }
    pb__claim_evidence__init(m);
    m->session = claim->session;
    m->epoch = claim->epoch;
    m->lease = claim->lease;
    m->relay = answer_text(claim->relay);
    m->time_ms = claim->time_ms;
    return m;
}

static bool claims_to_message(const struct event *e, struct arena *a,
                              Pb__Event *m)
{
    m->claims = arena_alloc(a, countof(e->claims) * sizeof(void *));
    if (m->claims == NULL) {
        return false;
    }
    m->n_claims = countof(e->claims);
    for (size_t i = 0; i < countof(e->claims); i++) {
        m->claims[i] = claim_to_message(&e->claims[i], a);
        if (m->claims[i] == NULL) {
            return false;
        }
    }
    return true;
}

static bool event_to_message(const struct event *e, struct arena *a,
                             Pb__Event *m)
{
    *m = (Pb__Event)PB__EVENT__INIT;
    m->kind = (Pb__EventKind)e->kind;
    m->reason = (Pb__GrantReason)e->reason;
    m->cause = (Pb__Cause)e->cause;
    m->role = (Pb__Role)e->role;
    m->end_reason = (Pb__EndReason)e->outcome.end_reason;
    m->win_reason = (Pb__WinReason)e->outcome.win_reason;
    m->states_lost = e->outcome.states_lost;
    m->states_abandoned = e->outcome.states_abandoned;
    m->win_points = e->outcome.win_points;
    m->win_capability = (Pb__CapabilityKey)e->outcome.win_capability;
    m->group_scope = e->group_scope;
    m->idle = e->idle;
    m->waits = e->waits;
    m->session = e->session;
    m->lease = e->lease;
    m->previous_lease = e->previous_lease;
    m->backup_lease = e->backup_lease;
    m->epoch = e->epoch;
    m->previous_epoch = e->previous_epoch;
    m->previous_session = e->previous_session;
    m->backup = e->backup;
    m->deadline_ms = e->deadline_ms;
    m->parent = e->parent.head;
    m->parent_rest = e->parent.rest;
    m->parent_namespace = e->parent.namespace_;
    m->score = e->score;
    m->attachment = e->attachment;
    m->state_bytes = e->state_bytes;
    m->partitions = e->worker.partitions_n;
    m->weight = e->worker.weight;
    m->vacated.data = (uint8_t *)(uintptr_t)e->vacated.data;
    m->vacated.len = e->vacated.n;
    m->n_capabilities = answer_caps(&e->caps, a, &m->capabilities);
    if (e->features.n > 0) {
        m->n_features = answer_features(e->features, a, &m->features);
    }
    m->namespace_ = answer_text(e->namespace_name);
    m->group = answer_text(e->group);
    m->device = answer_text(e->device);
    m->tab = answer_text(e->tab);
    m->text = answer_text(e->text);
    if (e->kind == EVENT_SESSION_OPENED || e->kind == EVENT_SESSION_ATTACHED) {
        m->transport = (Pb__Transport)e->origin.transport;
        m->via = answer_text(e->origin.via);
    }
    if (e->kind == EVENT_ROLE_CHANGED || e->of_role) {
        m->contender = answer_contender(&e->contender, a);
        return m->contender != NULL;
    }
    return e->kind != EVENT_CLAIM_REJECTED || claims_to_message(e, a, m);
}

Pb__EventBatch *events_to_batch(const struct event *events, uint32_t n,
                                struct event_stamp stamp, struct arena *a)
{
    ASSERT(n > 0);
    Pb__EventBatch *batch = arena_alloc(a, sizeof *batch);
    Pb__Event *all = arena_alloc(a, n * sizeof *all);
    Pb__Event **list = arena_alloc(a, n * sizeof(void *));
    if (batch == NULL || all == NULL || list == NULL) {
        return NULL;
    }
    for (uint32_t i = 0; i < n; i++) {
        if (!event_to_message(&events[i], a, &all[i])) {
            return NULL;
        }
        if (events[i].of_role) {
            ASSERT(i > 0);
            all[i].claims = all[i - 1].claims;
            all[i].n_claims = all[i - 1].n_claims;
        }
        all[i].revision = stamp.revision;
        all[i].time_ms = stamp.time_ms;
        all[i].wall_ms = stamp.wall_ms;
        list[i] = &all[i];
    }
    pb__event_batch__init(batch);
    batch->revision = stamp.revision;
    batch->n_events = n;
    batch->events = list;
    return batch;
}
