/* run.h - one run in phases (after Brooker, Desai, and TigerBeetle's VOPR):
 * start, faults, repair of a random majority, repair of the rest. Safety rules
 * are checked all the time, liveness rules after each repair. */
#ifndef SIM_RUN_H
#define SIM_RUN_H

#include "sim/scenario/scenario.h"
#include "sim/sweep/work_meter.h"

struct sim_result {
    struct sim_failure failure;
    struct sim_coverage coverage;
    struct sim_options options;
    uint64_t simulated_us;
    uint64_t reached_us; /* simulated time so far */
    uint64_t events_n;
    uint64_t trace_hash;
    uint64_t overlap_ms;
    uint64_t unavailable_ms;
    uint64_t unavailable_from_us;
    uint64_t commits;
    struct work_done work;
    /* the first scenario steps without effect */
    struct step_idle idle[STEP_IDLE_MAX];
    uint32_t idle_n;
};

struct sim_plan {
    struct sim_options options;
    const struct scenario *scenario; /* NULL: draw everything from the seed */
    struct sim_record *record;       /* records all actions; NULL: not needed */
    struct sim_trace *trace; /* for a drawing (trace.h); NULL: not needed */
    struct work_plan work;   /* what a sweep measures */
    bool log;                /* print the nodes' logs to stderr */
    bool requests;           /* print each request as well */
};

/* Runs in this process, so a failed ASSERT ends it. `out` is kept up to date
 * and may be in shared memory. */
void sim_run(const struct sim_plan *plan, struct sim_result *out);

#endif
