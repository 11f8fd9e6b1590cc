/* relay_chaos.h - draws the relays, pages, servers and workers of a seed, and
 * their faults. These come on top of the cluster's (sim/chaos/chaos.h). */
#ifndef SIM_RELAY_RELAY_CHAOS_H
#define SIM_RELAY_RELAY_CHAOS_H

#include "sim/world/world.h"

struct relay_chaos {
    struct sim_world *world;
    struct sim_random random;
    bool on;
    uint32_t used;    /* the faults of this seed, as bits */
    uint64_t mean_us; /* between two faults */
    uint64_t hold_us; /* a fault's mean duration */
};

/* Gives some seeds relays. Call it after all other options are drawn. */
void relay_chaos_options(struct sim_options *o);
/* Draws faults until `on` is cleared. *c must last as long as the world. */
void relay_chaos_start(struct relay_chaos *c, struct sim_world *w, bool on);

#endif
