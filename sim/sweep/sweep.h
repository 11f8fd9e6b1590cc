/* sweep.h - runs one small world at every latency from 0 to 10 s, and checks
 * that useful work gets done (docs/internals/simulation.md).
 *
 *   sweep_table.c  the worlds, and what is expected of each
 *   sweep.c        writes a scenario for each latency, runs it and judges it
 *   work_meter.c   counts completed tasks and terms during a run
 */
#ifndef SIM_SWEEP_SWEEP_H
#define SIM_SWEEP_SWEEP_H

#include "sim/report/arguments.h"
#include "sim/sweep/work_meter.h"

#define SWEEP_MAX_MS 10000u

enum sweep_onset {
    SWEEP_SUDDEN,     /* the latency rises at once, while a leader works */
    SWEEP_FROM_START, /* even the first connection is slow */
    SWEEP_GRADUAL,    /* it rises so slowly that connections stay open */
    SWEEP_JITTER,     /* sudden, then varying from 50% to 150% of its value */
};

struct sim_sweep {
    const char *name;
    const char *world; /* lines of a scenario */
    /* What is slow, as a scenario names it. A sweep has one of the two. */
    const char *links;
    const char *disks;
    /* A healthy candidate, which starts after the first; NULL: none. */
    const char *backup;
    enum work_scope scope;
    enum sweep_onset onset;

    /* Up to this latency, at most lost_percent of the work may be lost. */
    uint32_t works_to_ms;
    uint32_t lost_percent;
    /* From this latency on, the backup must take over in time; 0: never. */
    uint32_t takeover_from_ms;
};

extern const struct sim_sweep sweep_table[];
extern const size_t sweep_table_n;

/* True if `name` is the sweep's name, or the part of it before a slash. NULL
 * selects all sweeps. */
bool sweep_is_selected(const struct sim_sweep *s, const char *name);
/* Runs the sweep and prints its results. Returns the worst verdict. */
enum sim_verdict sweep_run(const struct sim_sweep *s,
                           const struct arguments *a);

#endif
