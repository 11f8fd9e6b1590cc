#include "node/node_state.h"

#define MEASURE_MS 500u

static uint32_t capped(uint64_t value)
{
    return (uint32_t)min_u64(value, UINT32_MAX);
}

/* Returns the time since the node lost its leader; 0: it has one. */
static uint64_t leaderless_now_ms(const struct node *n)
{
    return n->trend.leader == 0 ? n->now_ms - n->trend.lost_ms : 0;
}

static void add_election(struct node *n, raft_id leader, raft_term term)
{
    struct trend *t = &n->trend;
    struct trend_election last = {0};
    if (t->elections_n > 0) {
        last = t->elections[(t->elections_n - 1) % TREND_ELECTIONS];
    }
    /* After a partition, a node may hear its former leader again. */
    if (last.term != term) {
        t->elections[t->elections_n++ % TREND_ELECTIONS] =
            (struct trend_election){.at_ms = n->now_ms,
                                    .gap_ms = n->now_ms - t->heard_ms,
                                    .term = term,
                                    .leader = leader,
                                    .previous = last.leader};
    }
}

static void follow_leader(struct node *n)
{
    struct trend *t = &n->trend;
    const raft_id leader = raft_leader(n->raft);
    const raft_term term = raft_term_now(n->raft);
    if (leader == 0 && t->leader != 0) {
        t->lost_ms = n->now_ms;
    } else if (leader != 0 && (leader != t->leader || term != t->term)) {
        t->leaderless_ms += leaderless_now_ms(n);
        add_election(n, leader, term);
    }
    t->changed_ms = leader != t->leader ? n->now_ms : t->changed_ms;
    t->leader = leader;
    t->term = term;
    if (leader != 0) {
        t->heard_ms = min_u64(raft_last_contact_ms(n->raft), n->now_ms);
    }
}

static void take_sample(struct node *n)
{
    struct trend *t = &n->trend;
    const struct trend_totals *from = &t->began;
    struct registry_counts counts;
    struct store_stats stats;
    registry_counts(n->registry, &counts);
    store_stats(n->store, &stats);
    const struct trend_totals to = {
        .at_ms = n->now_ms,
        .leaderless_ms = t->leaderless_ms + leaderless_now_ms(n),
        .entries = n->counters.entries_applied,
        .requests = n->counters.requests,
        .grants = n->counters.grants,
        .claims = n->counters.claims_rejected,
        .writes = stats.commits,
        .write_us = stats.commit_us_total,
    };
    const uint64_t mean_us =
        (to.write_us - from->write_us) / max_u64(to.writes - from->writes, 1);
    t->samples[t->samples_n++ % TREND_SAMPLES] = (struct trend_sample){
        .end_ms = to.at_ms,
        .span_ms = capped(to.at_ms - from->at_ms),
        .leaderless_ms = capped(to.leaderless_ms - from->leaderless_ms),
        .sessions = capped(counts.sessions),
        .batons = capped(counts.batons),
        .leader = t->leader,
        .entries = capped(to.entries - from->entries),
        .requests = capped(to.requests - from->requests),
        .grants = capped(to.grants - from->grants),
        .claims = capped(to.claims - from->claims),
        .lag = t->lag,
        .disk_us = capped(max_u64(mean_us, stats.oldest_wait_us)),
    };
    t->began = to;
    t->lag = 0;
}

/* After a start, a node applies hours of its log in a moment. As a rate, that
 * would flatten the rest of each chart. */
static void skip_replay(struct node *n)
{
    struct trend *t = &n->trend;
    t->began.entries = n->counters.entries_applied;
    t->began.grants = n->counters.grants;
    t->began.claims = n->counters.claims_rejected;
    t->lag = 0;
    t->caught_up = node_is_level(n);
}

uint64_t node_trend_leader_since_ms(const struct node *n)
{
    return n->trend.changed_ms;
}

void node_trend_tick(struct node *n)
{
    struct trend *t = &n->trend;
    if (t->measure_ms == 0) {
        t->began.at_ms = n->started_ms;
        t->heard_ms = n->started_ms;
        t->lost_ms = n->started_ms;
    }
    follow_leader(n);
    if (!t->caught_up) {
        skip_replay(n);
    }
    if (n->now_ms < t->measure_ms) {
        return;
    }
    t->measure_ms = n->now_ms - n->now_ms % MEASURE_MS + MEASURE_MS;
    t->lag = capped(max_u64(t->lag, member_status_lag(n)));
    /* On a grid, so that late turns don't make each sample longer. */
    if (n->now_ms / TREND_SAMPLE_MS != t->began.at_ms / TREND_SAMPLE_MS) {
        take_sample(n);
    }
}

/* --- answers -------------------------------------------------------------- */

static uint64_t wall_of(const struct node *n, uint64_t at_ms)
{
    return n->wall_ms - min_u64(n->now_ms - at_ms, n->wall_ms);
}

static void fill_elections(const struct node *n, struct arena *a,
                           Pb__Overview *out)
{
    const struct trend *t = &n->trend;
    Pb__RaftElection *all = arena_alloc(a, TREND_ELECTIONS * sizeof *all);
    out->elections = arena_alloc(a, TREND_ELECTIONS * sizeof(void *));
    ASSERT(all != NULL && out->elections != NULL);
    out->n_elections = min_u64(t->elections_n, TREND_ELECTIONS);
    for (size_t i = 0; i < out->n_elections; i++) {
        const struct trend_election *e =
            &t->elections[(t->elections_n - 1 - i) % TREND_ELECTIONS];
        pb__raft_election__init(&all[i]);
        all[i].wall_ms = wall_of(n, e->at_ms);
        all[i].term = e->term;
        all[i].leader = e->leader;
        all[i].previous = e->previous;
        all[i].gap_ms = e->gap_ms;
        out->elections[i] = &all[i];
    }
}

static void fill_sample(const struct node *n, uint32_t number, Pb__Sample *out)
{
    const struct trend_sample *s = &n->trend.samples[number % TREND_SAMPLES];
    pb__sample__init(out);
    out->number = number;
    out->wall_ms = wall_of(n, s->end_ms);
    out->span_ms = s->span_ms;
    out->leaderless_ms = s->leaderless_ms;
    out->sessions = s->sessions;
    out->batons = s->batons;
    out->leader = s->leader;
    out->entries = s->entries;
    out->requests = s->requests;
    out->grants = s->grants;
    out->claims = s->claims;
    out->lag = s->lag;
    out->disk_us = s->disk_us;
}

void node_trend_fill(const struct node *n, uint32_t samples_max,
                     struct arena *a, Pb__Overview *out)
{
    const struct trend *t = &n->trend;
    const uint32_t count =
        capped(min_u64(min_u64(t->samples_n, TREND_SAMPLES), samples_max));
    Pb__Sample *all = arena_alloc(a, count * sizeof *all);
    out->samples = arena_alloc(a, count * sizeof(void *));
    ASSERT(all != NULL && out->samples != NULL);
    for (uint32_t i = 0; i < count; i++) {
        fill_sample(n, t->samples_n - count + i, &all[i]);
        out->samples[out->n_samples++] = &all[i];
    }
    out->sample_ms = TREND_SAMPLE_MS;
    out->leaderless_ms = t->measure_ms == 0 ? 0 : leaderless_now_ms(n);
    fill_elections(n, a, out);
}
