/* tally.h - sums up the results of many runs and finds the worst verdict. */
#ifndef SIM_REPORT_TALLY_H
#define SIM_REPORT_TALLY_H

#include "sim/report/mix.h"
#include "sim/run.h"

#define TALLY_KINDS_MAX   32u
#define TALLY_SEEDS_MAX   8u
#define TALLY_REACHED_MAX SCENARIO_STEPS_MAX

/* Seeds that failed by the same rule, or the same line of the scenario. */
struct tally_kind {
    struct sim_result first; /* of the lowest seed */
    uint64_t seeds_n;
    uint64_t seeds[TALLY_SEEDS_MAX]; /* the first ones that ended */
};

/* A scenario line without effect. */
struct tally_idle {
    struct step_idle first;
    uint64_t seed; /* of `first` */
    uint64_t seeds_n;
};

/* A duration that each run has: the longest with its seed, and the sum. */
struct tally_time {
    uint64_t most_ms;
    uint64_t seed;
    uint64_t sum_ms;
};

struct swarm_result {
    uint64_t seeds;
    uint64_t failed;
    uint64_t vacuous;
    uint64_t not_deterministic;
    struct {
        uint64_t seed;
        uint64_t hashes[2];
    } unsteady; /* lowest seed with two different results; 0: none */
    uint64_t events_n;
    uint64_t simulated_us;
    uint64_t real_ms;
    uint32_t stopped_by; /* signal that ended it early; 0: none */
    struct sim_coverage coverage;
    struct world_mix mix;
    struct tally_time unavailable;
    struct tally_time overlap;
    /* the first kinds that occurred */
    struct tally_kind kinds[TALLY_KINDS_MAX];
    uint32_t kinds_n;
    enum sim_verdict worst;
    struct tally_idle idle[STEP_IDLE_MAX];
    uint32_t idle_n;
    /* [step]: number of seeds that met its expectation. */
    uint64_t reached[TALLY_REACHED_MAX];
    /* Situations that should have occurred, as text; empty: none missing. */
    char missing[1024];
};

/* The order is unsafe, not live, undecided, vacuous. */
MUST_USE bool tally_is_worse(enum sim_verdict a, enum sim_verdict b);
/* Adds a result; `scenario` is NULL for a drawn run. True: the first failure of
 * its kind. */
bool tally_take(struct swarm_result *out, const struct sim_result *r,
                const struct scenario *scenario);
/* Checks after all runs of a scenario that enough seeds met each expectation,
 * and that each step had an effect. */
void tally_reached(struct swarm_result *out, const struct scenario *scenario);
/* Reports counters that stayed 0: those situations weren't tested. */
void tally_covered(struct swarm_result *out);

/* Marks a passed run as vacuous if it misses an expectation for each seed.
 * `scenario` may be NULL. */
void tally_vacuous(const struct scenario *scenario, struct sim_result *r);
/* Marks a scenario's only run as vacuous if no step had an effect, either. */
void tally_alone(const struct scenario *scenario, struct sim_result *r);

#endif
