#include "node/node_state.h"
#include "node/reads/node_usage.h"
#include "raft/config.h"

static void fill_fullest(const struct node *n, struct arena *a, Pb__Overview *o)
{
    struct usage fullest[FULLEST_N];
    o->n_fullest = node_fullest(n, fullest);
    o->fullest = arena_alloc(a, FULLEST_N * sizeof(void *));
    ASSERT(o->fullest != NULL);
    for (size_t i = 0; i < o->n_fullest; i++) {
        o->fullest[i] = node_usage_message(&fullest[i], a);
    }
}

void node_overview(struct node *n, struct overview_question question,
                   struct arena *a, Pb__StatusResult *out)
{
    struct registry_counts counts;
    struct transport_stats stats;
    registry_counts(n->registry, &counts);
    transport_stats(n->transport, &stats);
    Pb__Overview *o = arena_alloc(a, sizeof *o);
    ASSERT(o != NULL);
    pb__overview__init(o);
    o->cluster_name = n->options.cluster_name;
    o->wall_ms = n->wall_ms;
    o->election_ms = n->options.election_ms;
    o->detached = (uint32_t)counts.detached;
    o->certificate_ends_ms = stats.tls_ends_s * 1000;
    member_status_fill(n, a, o);
    node_trend_fill(n, question.samples_max, a, o);
    if (question.names) {
        recent_events_fill(n, a, o);
        fill_fullest(n, a, o);
    }
    turn_charge(n, WORK_BYTE, o->n_samples * sizeof(Pb__Sample));
    out->overview = o;
}

void node_checkup(struct node *n, bool whole, struct arena *a,
                  Pb__StatusResult *out)
{
    const struct node_member *self = node_member_find(n, n->options.id);
    struct transport_stats transport;
    struct store_stats store;
    transport_stats(n->transport, &transport);
    store_stats(n->store, &store);
    Pb__Checkup *c = arena_alloc(a, sizeof *c);
    uint32_t *reaches = arena_alloc(a, countof(n->catchups) * sizeof *reaches);
    ASSERT(c != NULL && reaches != NULL);
    pb__checkup__init(c);
    if (self != NULL) {
        c->peer = (char *)(uintptr_t)self->peer; /* encoding only reads it */
    }
    c->reaches = reaches;
    for (size_t i = 0; i < countof(n->catchups); i++) {
        if (n->catchups[i].up) {
            reaches[c->n_reaches++] = n->catchups[i].node;
        }
    }
    c->joint = config_joint(raft_config_now(n->raft));
    c->starts = n->me.boot;
    c->keeps_state = registry_keeps_state(n->registry);
    c->wall_ms = n->wall_ms;
    c->database_bytes = store.used_bytes;
    c->certificate_ends_ms = transport.tls_ends_s * 1000;
    c->certificate_begins_ms = transport.tls_from_s * 1000;
    if (transport.tls_first_end_s != 0) {
        c->first_begins_ms = transport.tls_first_from_s * 1000;
        c->first_is_other = transport.tls_first_is_other;
        c->first_end_ms = transport.tls_first_end_s * 1000;
        c->first_end_of = (char *)(uintptr_t)transport.tls_first_end_of;
    }
    c->write_ms = store.recent_commit_us / 1000;
    c->database_ms = store.writer_wait_us / 1000;
    c->clock_drift_ppm = n->options.clock_drift_ppm;
    if (n->options.host_checkup != NULL) {
        n->options.host_checkup(n->options.host_metrics_arg, c);
    }
    node_symptoms_fill(n, whole, a, c);
    c->n_settings = whole ? c->n_settings : 0;
    c->access_on = whole && node_access_is_on(n);
    out->relays = whole ? node_relays_list(n, a) : NULL;
    out->checkup = c;
}
