/* long_cut.h - an extra fault of some large worlds: links between nodes stay
 * cut until all faults end, which may take more than a minute. By then TCP
 * retries so rarely that only a new connection works at once
 * (sim/world/net_inner.h). It draws from a random stream of its own, so it
 * doesn't change the other seeds. */
#ifndef SIM_CHAOS_LONG_CUT_H
#define SIM_CHAOS_LONG_CUT_H

#include "sim/world/world.h"

struct long_cut {
    struct sim_world *world;
    struct sim_random random;
    bool on;
    bool cut;
    uint64_t sides; /* one bit per node; all set: each node is alone */
};

void long_cut_start(struct long_cut *l, struct sim_world *w, bool on);
void long_cut_stop(struct long_cut *l);
/* True if the link between these nodes must stay cut. */
bool long_cut_holds(const struct long_cut *l, uint32_t a, uint32_t b);

#endif
