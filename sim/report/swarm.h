/* swarm.h - runs many seeds, each in its own process, so that a failed ASSERT
 * or a crash ends only that run.
 *
 * One seed in fifty runs twice, in two programs with different memory
 * layouts, and must produce the same trace. */
#ifndef SIM_REPORT_SWARM_H
#define SIM_REPORT_SWARM_H

#include "sim/report/tally.h"

#define SWARM_JOBS_MAX 64u
/* argument with which a swarm starts its own program for a second run */
#define SWARM_AGAIN "run-again"

struct swarm {
    const struct scenario *scenario; /* NULL: draw everything from the seed */
    uint64_t from;                   /* first and last seed */
    uint64_t to;
    uint64_t seconds; /* start no new run after this time; 0: no limit */
    uint32_t jobs;
    bool progress; /* print progress to stderr */
    bool covered;  /* fail if a counter stays 0 */
};

/* Runs the seeds. SIGINT, SIGTERM and SIGHUP end it early; the results so far
 * are kept. */
void swarm_run(const struct swarm *s, struct swarm_result *out);
/* Executes a second run; `fd` is the argument after SWARM_AGAIN. Returns the
 * exit code. */
int swarm_again(const char *fd);
/* Plans the run of a seed; `scenario` NULL: draw everything. */
void swarm_plan(const struct scenario *scenario, uint64_t seed,
                struct sim_plan *out);
/* Executes one run in its own process. The plan's record must be in shared
 * memory, or NULL. Doesn't return after a signal to end. */
void swarm_one(const struct sim_plan *plan, struct sim_result *out);
/* Allocates memory shared with the processes of runs; it's never freed. */
void *swarm_shared(size_t bytes);

#endif
