#include "sim/report/tally.h"

#include <stdio.h>
#include <string.h>

#include "sim/rules/cover.h"

bool tally_is_worse(enum sim_verdict a, enum sim_verdict b)
{
    static const uint32_t badness[] = {[SIM_PASS] = 0,
                                       [SIM_VACUOUS] = 1,
                                       [SIM_UNDECIDED] = 2,
                                       [SIM_NOT_LIVE] = 3,
                                       [SIM_UNSAFE] = 4};
    return badness[a] > badness[b];
}

/* --- expectations about counters ------------------------------------------ */

static bool is_covered(const struct step *s, const struct sim_coverage *c)
{
    return ((const uint64_t *)c)[s->counter] >= s->number;
}

static bool expects_counter(const struct step *s)
{
    return s->verb == STEP_EXPECT && s->expect == EXPECT_COVERED;
}

/* Returns the first step whose expectation for each seed isn't met in this run;
 * NULL: all are. */
static const struct step *not_covered(const struct scenario *scenario,
                                      const struct sim_coverage *coverage)
{
    for (uint32_t i = 0; i < scenario->steps_n; i++) {
        const struct step *s = &scenario->steps[i];
        if (expects_counter(s) && s->in == EXPECTED_IN_EACH &&
            !is_covered(s, coverage)) {
            return s;
        }
    }
    return NULL;
}

void tally_vacuous(const struct scenario *scenario, struct sim_result *r)
{
    const struct step *s = scenario == NULL || r->failure.verdict != SIM_PASS
                               ? NULL
                               : not_covered(scenario, &r->coverage);
    if (s == NULL) {
        return;
    }
    r->failure = (struct sim_failure){.verdict = SIM_VACUOUS,
                                      .invariant = "EXPECT",
                                      .at_us = r->simulated_us,
                                      .line = s->line};
    (void)snprintf(
        r->failure.text, sizeof r->failure.text,
        "line %u expected \"covered %s >= %llu\": it was %llu", s->line,
        cover_names[s->counter], (unsigned long long)s->number,
        (unsigned long long)((const uint64_t *)&r->coverage)[s->counter]);
}

void tally_alone(const struct scenario *scenario, struct sim_result *r)
{
    uint32_t acts_n = 0;
    tally_vacuous(scenario, r);
    for (uint32_t i = 0; scenario != NULL && i < scenario->steps_n; i++) {
        acts_n += scenario->steps[i].verb != STEP_EXPECT;
    }
    /* Each step counts once. If there are more steps than idle[] has room for,
     * some may have had an effect. */
    if (r->failure.verdict == SIM_PASS && acts_n > 0 &&
        acts_n <= STEP_IDLE_MAX && r->idle_n == acts_n) {
        r->failure = (struct sim_failure){.verdict = SIM_VACUOUS,
                                          .invariant = "-",
                                          .at_us = r->simulated_us,
                                          .line = r->idle[0].line};
        (void)snprintf(r->failure.text, sizeof r->failure.text,
                       "no action of the scenario had an effect");
    }
}

/* Counts for each expectation the seeds that meet it. */
static void count_reached(const struct scenario *scenario,
                          const struct sim_result *r, struct swarm_result *out)
{
    for (uint32_t i = 0; i < scenario->steps_n; i++) {
        const struct step *s = &scenario->steps[i];
        if (expects_counter(s)) {
            out->reached[i] += is_covered(s, &r->coverage);
        }
    }
}

/* False: too few seeds reached the counter's value. */
static bool is_reached(struct swarm_result *out, const struct step *s,
                       uint64_t reached)
{
    const bool half = s->in == EXPECTED_IN_HALF;
    const uint64_t wanted = half ? (out->seeds + 1) / 2 : 1;
    if (!expects_counter(s) || s->in == EXPECTED_IN_EACH || reached >= wanted) {
        return true;
    }
    (void)snprintf(
        out->missing, sizeof out->missing,
        "line %u expected \"covered %s >= %llu in %s\": it was so in "
        "%llu of %llu seeds",
        s->line, cover_names[s->counter], (unsigned long long)s->number,
        half ? "half" : "one", (unsigned long long)reached,
        (unsigned long long)out->seeds);
    return false;
}

void tally_reached(struct swarm_result *out, const struct scenario *scenario)
{
    for (uint32_t i = 0; i < scenario->steps_n; i++) {
        if (!is_reached(out, &scenario->steps[i], out->reached[i])) {
            return;
        }
    }
    for (uint32_t i = 0; i < out->idle_n; i++) {
        if (out->idle[i].seeds_n == out->seeds) {
            (void)snprintf(out->missing, sizeof out->missing,
                           "line %u did nothing in any of the %llu seeds",
                           out->idle[i].first.line,
                           (unsigned long long)out->seeds);
            return;
        }
    }
}

/* --- situations that must occur ------------------------------------------- */

void tally_covered(struct swarm_result *out)
{
    const uint64_t *counters = (const uint64_t *)&out->coverage;
    size_t used = 0;
    for (size_t i = 0; i < COVER_N; i++) {
        /* A rule's exemption is counted, but need not occur. */
        const bool is_excuse = strstr(cover_names[i], "excused_") != NULL;
        if (counters[i] == 0 && !is_excuse &&
            sim_store_covers(cover_names[i]) && used < sizeof out->missing) {
            used += (size_t)snprintf(
                out->missing + used, sizeof out->missing - used, "%s%s",
                used == 0 ? "never happened: " : ", ", cover_names[i]);
        }
    }
}

static void add_coverage(struct sim_coverage *to,
                         const struct sim_coverage *from)
{
    for (size_t i = 0; i < COVER_N; i++) {
        ((uint64_t *)to)[i] += ((const uint64_t *)from)[i];
    }
}

/* --- one more result ------------------------------------------------------ */

static void take_time(struct tally_time *t, uint64_t ms, uint64_t seed)
{
    t->sum_ms += ms;
    if (ms > t->most_ms || (ms == t->most_ms && seed < t->seed)) {
        t->most_ms = ms;
        t->seed = seed;
    }
}

static bool same_way(const struct sim_failure *a, const struct sim_failure *b)
{
    return a->verdict == b->verdict && a->line == b->line &&
           strcmp(a->invariant, b->invariant) == 0;
}

static bool take_failure(struct swarm_result *out, const struct sim_result *r)
{
    const uint64_t seed = r->options.seed;
    struct tally_kind *k = out->kinds;
    while (k < out->kinds + out->kinds_n &&
           !same_way(&k->first.failure, &r->failure)) {
        k++;
    }
    if (k == out->kinds + TALLY_KINDS_MAX) {
        return false;
    }
    const bool is_new = k == out->kinds + out->kinds_n;
    if (is_new) {
        *k = (struct tally_kind){.seeds_n = 0};
        out->kinds_n++;
    }
    if (is_new || seed < k->first.options.seed) {
        k->first = *r;
    }
    if (k->seeds_n < TALLY_SEEDS_MAX) {
        k->seeds[k->seeds_n] = seed;
    }
    k->seeds_n++;
    return is_new;
}

static void take_idle(struct swarm_result *out, const struct step_idle *idle,
                      uint64_t seed)
{
    uint32_t i = 0;
    while (i < out->idle_n && out->idle[i].first.line != idle->line) {
        i++;
    }
    if (i == STEP_IDLE_MAX) {
        return;
    }
    struct tally_idle *t = &out->idle[i];
    if (i == out->idle_n) {
        *t = (struct tally_idle){.first = *idle, .seed = seed};
        out->idle_n++;
    } else if (seed < t->seed) {
        t->first = *idle;
        t->seed = seed;
    }
    t->seeds_n++;
}

bool tally_take(struct swarm_result *out, const struct sim_result *r,
                const struct scenario *scenario)
{
    const enum sim_verdict verdict = r->failure.verdict;
    out->seeds++;
    out->events_n += r->events_n;
    out->simulated_us += r->simulated_us;
    add_coverage(&out->coverage, &r->coverage);
    take_time(&out->unavailable, r->unavailable_ms, r->options.seed);
    take_time(&out->overlap, r->overlap_ms, r->options.seed);
    if (scenario != NULL) {
        count_reached(scenario, r, out);
    }
    for (uint32_t i = 0; i < r->idle_n; i++) {
        take_idle(out, &r->idle[i], r->options.seed);
    }
    out->vacuous += verdict == SIM_VACUOUS;
    out->failed += verdict != SIM_PASS && verdict != SIM_VACUOUS;
    /* A drawn seed may happen to test nothing; for a scenario, that's a
     * failure. */
    if (verdict == SIM_PASS || (verdict == SIM_VACUOUS && scenario == NULL)) {
        return false;
    }
    if (tally_is_worse(verdict, out->worst)) {
        out->worst = verdict;
    }
    return take_failure(out, r);
}
