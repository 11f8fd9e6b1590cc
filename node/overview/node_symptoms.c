#include "node/overview/node_symptoms.h"

#include <string.h>

#include "node/node_state.h"

#define RESTARTS_MS (30 * 60000u)
/* The last buckets that aren't slow: 256 ms for commands, 51.2 ms for writes.
 */
#define COMMAND_BUCKET_LAST 8u
#define WRITE_BUCKET_LAST   9u
#define OVERDUE_LISTED_MAX  4u

static void count_slow(const struct node *n, struct symptom_totals *t)
{
    const struct durations *commands = &n->counters.command_times;
    struct store_stats store;
    store_stats(n->store, &store);
    uint64_t slow_n = commands->count;
    for (size_t i = 0; i <= COMMAND_BUCKET_LAST; i++) {
        slow_n -= commands->buckets[i];
    }
    t->bad[SYMPTOM(COMMANDS_SLOW)] = (uint32_t)slow_n;
    t->all[SYMPTOM(COMMANDS_SLOW)] = (uint32_t)commands->count;
    for (size_t i = 0; i < countof(store.commit_us_buckets); i++) {
        const uint32_t writes_n = (uint32_t)store.commit_us_buckets[i];
        t->bad[SYMPTOM(WRITES_SLOW)] += i > WRITE_BUCKET_LAST ? writes_n : 0;
        t->all[SYMPTOM(WRITES_SLOW)] += writes_n;
    }
}

void node_symptoms_tick(struct node *n)
{
    struct node_symptoms *s = &n->symptoms;
    if (!symptoms_are_due(&s->counters, n->now_ms)) {
        return;
    }
    struct symptom_totals t = {0};
    struct transport_stats net;
    transport_stats(n->transport, &net);
    count_slow(n, &t);
    /* A steady trickle of forgotten groups is fine while passes finish. */
    if (s->erasure_passes_n == n->counters.erasure_passes) {
        s->erasures_n += node_erasures(n)->groups_n;
    }
    s->erasure_passes_n = n->counters.erasure_passes;
    t.bad[SYMPTOM(ERASURE_PENDING)] = s->erasures_n;
    t.bad[SYMPTOM(COMMANDS_TIME_OUT)] = (uint32_t)n->counters.unknown;
    t.bad[SYMPTOM(STALLS)] = (uint32_t)n->counters.stalls;
    t.bad[SYMPTOM(ACCESS_REFUSED)] = (uint32_t)n->counters.access_refused;
    t.bad[SYMPTOM(TLS_REFUSED)] =
        (uint32_t)(net.refused_tls - net.refused_anonymous);
    t.bad[SYMPTOM(STRANGER_REFUSED)] =
        (uint32_t)(net.refused_proof + net.refused_cluster);
    symptoms_sample(&s->counters, &t, n->now_ms);
}

void node_symptoms_hello(struct node *n, raft_id peer, uint64_t boot)
{
    struct peer_starts *all = n->symptoms.starts;
    size_t at = 0;
    /* The last place is shared by all further peers. */
    while (at + 1 < countof(n->symptoms.starts) && all[at].node != peer &&
           all[at].node != 0) {
        at++;
    }
    struct peer_starts *p = &all[at];
    if (p->node != peer) {
        *p = (struct peer_starts){.node = peer};
    } else if (boot > p->boot) {
        memmove(p->at_ms, p->at_ms + 1, sizeof p->at_ms - sizeof *p->at_ms);
        p->at_ms[RESTARTS_MANY - 1] = n->now_ms;
    }
    p->boot = boot;
}

void node_symptoms_events(struct node *n, const Pb__EventBatch *batch)
{
    for (size_t i = 0; i < batch->n_events; i++) {
        flapping_put(&n->symptoms.flapping, batch->events[i]);
    }
}

void node_symptoms_forget_names(struct node *n)
{
    flapping_forget_names(&n->symptoms.flapping);
}

static void fill_restarting(const struct node *n, struct arena *a,
                            Pb__Checkup *out)
{
    const struct node_symptoms *s = &n->symptoms;
    out->restarting = arena_alloc(a, countof(s->starts) * sizeof(uint32_t));
    ASSERT(out->restarting != NULL);
    for (size_t i = 0; i < countof(s->starts); i++) {
        const struct peer_starts *p = &s->starts[i];
        if (p->at_ms[0] != 0 && n->now_ms < p->at_ms[0] + RESTARTS_MS &&
            node_is_member(n, p->node)) {
            out->restarting[out->n_restarting++] = p->node;
        }
    }
}

static void fill_overdue(const struct node *n, bool names, struct arena *a,
                         Pb__Checkup *out)
{
    const uint32_t found_n = node_overdue_count(n);
    if (found_n == 0) {
        return;
    }
    struct job_view *jobs = arena_alloc(a, OVERDUE_NAMED_MAX * sizeof *jobs);
    Pb__OverdueJob *all = arena_alloc(a, OVERDUE_LISTED_MAX * sizeof *all);
    out->overdue = arena_alloc(a, OVERDUE_LISTED_MAX * sizeof(void *));
    ASSERT(jobs != NULL && all != NULL && out->overdue != NULL);
    /* Some may have run since the survey found them. */
    const uint32_t still_n = node_overdue(n, jobs);
    out->jobs_overdue =
        found_n - (uint32_t)min_u64(found_n, OVERDUE_NAMED_MAX) + still_n;
    for (uint32_t i = 0; names && i < min_u64(still_n, OVERDUE_LISTED_MAX);
         i++) {
        pb__overdue_job__init(&all[i]);
        all[i].namespace_ = jobs[i].namespace_name;
        all[i].job = jobs[i].job;
        all[i].overdue_ms = jobs[i].overdue_ms;
        out->overdue[out->n_overdue++] = &all[i];
    }
}

void node_symptoms_fill(struct node *n, bool names, struct arena *a,
                        Pb__Checkup *out)
{
    struct symptom_list *list = arena_alloc(a, sizeof *list);
    ASSERT(list != NULL);
    out->n_symptoms = symptoms_list(&n->symptoms.counters, list);
    out->symptoms = list->pointers;
    out->timeline_gap_ms = node_timeline_gap_ms(n);
    out->copies_timeline = timeline_copy_goes_on(n);
    fill_restarting(n, a, out);
    fill_overdue(n, names, a, out);
    if (names) {
        flapping_list(&n->symptoms.flapping, n->wall_ms, a, out);
    }
}
