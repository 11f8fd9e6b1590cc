#include "node/node_state.h"
#include "node/reads/node_usage.h"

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
    node_outlook_fill(n, a, o);
    node_trend_fill(n, question.samples_max, a, o);
    if (question.names) {
        node_feed_fill(n, a, o);
        fill_fullest(n, a, o);
    }
    turn_charge(n, WORK_BYTE, o->n_samples * sizeof(Pb__Sample));
    out->overview = o;
}
