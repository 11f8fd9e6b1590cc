/* injector.h - applies drawn faults and their repairs, now or later.
 *
 * Once `on` is cleared, planned actions do nothing. So the faults that are
 * active at that moment stay until the run heals them. An injector must last as
 * long as its world. */
#ifndef SIM_CHAOS_INJECTOR_H
#define SIM_CHAOS_INJECTOR_H

#include "sim/scenario/action.h"

struct injector {
    struct sim_world *world;
    struct sim_random random;
    bool on;
};

/* An action on host `a`, or on the link from `a` to `b` (action.h). */
#define ON_HOST(verb, a, v) ON_LINK(verb, a, 0, v)
#define ON_LINK(verb, a, b, v)                                                 \
    ((struct sim_action){0, verb, a, b, (int64_t)(v)})

/* Applies the action after `us`; with 0, before it returns. */
void injector_act(struct injector *in, uint64_t us, struct sim_action action);
/* Applies the fault now, and its repair after `us`. */
void injector_hold(struct injector *in, struct sim_action fault, uint64_t us);
/* Cuts both directions between two hosts for `us`. */
void injector_separate(struct injector *in, uint32_t a, uint32_t b,
                       uint64_t us);
/* Cuts a host off from all nodes for `us`. */
void injector_isolate(struct injector *in, uint32_t host, uint64_t us);

#endif
