/* relay_chaos.h - draws the timed faults of relays, pages, servers and workers.
 * These come on top of the cluster's (sim/chaos/chaos.h). */
#ifndef SIM_RELAY_RELAY_CHAOS_H
#define SIM_RELAY_RELAY_CHAOS_H

#include "sim/chaos/injector.h"

struct relay_chaos {
    struct injector in;
    uint32_t used;    /* the faults of this seed, as bits */
    uint64_t mean_us; /* between two faults */
    uint64_t hold_us; /* a fault's mean duration */
};

/* Draws faults until `in.on` is cleared. *c must last as long as the world. */
void relay_chaos_start(struct relay_chaos *c, struct sim_world *w, bool on);

#endif
