#include "relay/daemon/self_symptoms.h"

#include "relay/api/backend.h"
#include "relay/cluster/uplinks.h"
#include "relay/edge/edge.h"
#include "relay/webhook/reporter.h"
#include "transport/tls/tls.h"

/* The last bucket of echoes that aren't slow: 1,024 ms. */
#define ECHO_BUCKET_LAST 10u

static void count_hub(const struct hub *hub, struct symptom_totals *t)
{
    const struct hub_counts c = hub_count(hub);
    t->bad[SYMPTOM(CALLS_FAIL)] = (uint32_t)c.calls_failed;
    t->all[SYMPTOM(CALLS_FAIL)] = (uint32_t)c.calls;
    t->bad[SYMPTOM(MESSAGES_LOST)] =
        (uint32_t)(c.messages_lost + c.messages_unkept);
    for (size_t i = 0; i < countof(c.echo_ms_le); i++) {
        const uint32_t echoes_n = (uint32_t)c.echo_ms_le[i];
        t->bad[SYMPTOM(PAGES_SLOW)] += i > ECHO_BUCKET_LAST ? echoes_n : 0;
        t->all[SYMPTOM(PAGES_SLOW)] += echoes_n;
    }
}

static void count_edge(const struct edge *edge, struct symptom_totals *t)
{
    const struct edge_counts c = edge_count(edge);
    t->bad[SYMPTOM(TOKENS_REFUSED)] = (uint32_t)c.refused_token;
    t->all[SYMPTOM(TOKENS_REFUSED)] = (uint32_t)c.accepted;
    t->bad[SYMPTOM(ALL_TOKENS_REFUSED)] = (uint32_t)c.refused_token;
    t->all[SYMPTOM(ALL_TOKENS_REFUSED)] = (uint32_t)c.accepted;
    t->bad[SYMPTOM(ALL_ORIGINS_REFUSED)] = (uint32_t)c.refused_origin;
    t->all[SYMPTOM(ALL_ORIGINS_REFUSED)] = (uint32_t)c.accepted;
    t->bad[SYMPTOM(TOKEN_WITHOUT_KEY)] = (uint32_t)c.unproven;
}

void self_symptoms_turn(struct symptoms *s, const struct metrics_from *from,
                        const struct uplink *up, uint64_t now_ms)
{
    struct symptom_totals t = {0};
    if (!symptoms_are_due(s, now_ms)) {
        return;
    }
    count_hub(up->hub, &t);
    count_edge(from->edge, &t);
    /* Refused origins may belong to strangers. That is likely while other pages
     * are connected, so each answered ping counts as a good case. */
    t.all[SYMPTOM(ALL_ORIGINS_REFUSED)] += t.all[SYMPTOM(PAGES_SLOW)];
    t.bad[SYMPTOM(TLS_REFUSED)] = (uint32_t)tls_refusals();
    if (from->backend != NULL && backend_webhook(from->backend) != NULL) {
        t.bad[SYMPTOM(WEBHOOK_DROPS)] =
            (uint32_t)(webhook_count(backend_webhook(from->backend)).dropped +
                       backend_count(from->backend).lookups_dropped);
    }
    symptoms_sample(s, &t, now_ms);
}
