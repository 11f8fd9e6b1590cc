/* work_meter.h - measures how much useful work the leaders of one scope get
 * done. A leader runs one task after another, and a task counts only if the
 * right to lead lasts from its beginning to its end. The meter only observes
 * the run, and owns no memory. */
#ifndef SIM_SWEEP_WORK_METER_H
#define SIM_SWEEP_WORK_METER_H

#include "sim/world/world.h"

#define WORK_TASK_US (3 * SIM_S)

enum work_scope {
    WORK_NONE,
    WORK_OF_PAGES,     /* the leader of their user or room */
    WORK_OF_ROLE,      /* the holder of the pages' named role */
    WORK_OF_LIBRARIES, /* the leader among the server libraries */
    WORK_OF_WORKERS,   /* the libbaton worker that has partition 0 */
};

struct work_plan {
    enum work_scope scope;
    uint64_t terms_from_us; /* terms and moves count from this time on */
    uint64_t tasks_from_us;
};

struct work_done {
    uint32_t tasks_n;
    uint32_t terms_n; /* uninterrupted rights to lead */
    uint32_t moves_n; /* terms on another host than the previous term */
    /* From terms_from_us until a candidate other than the first (p0, s0 or w0)
     * led. UINT64_MAX: that never happened. */
    uint64_t takeover_us;
};

struct work_meter {
    struct sim_world *world;
    struct work_plan plan;
    struct work_done *done;
    uint32_t candidate; /* of the latest term */
    uint64_t epoch;     /* 0: nobody leads */
    uint64_t task_ends_us;
};

/* Keeps `out` up to date. Both `m` and `out` must last as long as the run. */
void work_meter_start(struct work_meter *m, struct sim_world *w,
                      const struct work_plan *plan, struct work_done *out);

#endif
