/* clock.h - a host's clock, which runs a little fast or slow. */
#ifndef SIM_WORLD_CLOCK_H
#define SIM_WORLD_CLOCK_H

#include "util/base.h"

/* A clock that runs during suspend. local = base + (true - since) * (1 + ppm
 * / 1e6). A new rate starts from the current reading, so the clock never
 * jumps. */
struct sim_clock {
    uint64_t since_us;
    uint64_t base_us;
    int32_t ppm;
    /* whole seconds that it lost when its machine restarted */
    uint64_t restarted_us;
    int64_t wall_offset_ms; /* may jump: nothing may depend on it */
};
uint64_t sim_clock_ms(const struct sim_clock *c, uint64_t true_us);
/* The earliest true time at which the clock shows `ms`. */
uint64_t sim_clock_when_us(const struct sim_clock *c, uint64_t ms);
void sim_clock_rate(struct sim_clock *c, uint64_t true_us, int32_t ppm);
/* The machine restarts, and its clock with it. */
void sim_clock_restart(struct sim_clock *c, uint64_t true_us);

#endif
