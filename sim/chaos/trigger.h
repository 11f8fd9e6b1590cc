/* trigger.h - injects faults when a message arrives.
 *
 * A timer rarely hits the millisecond between a request and its reply, least of
 * all for a rare request. So a seed arms some kinds of message: types of peer
 * frame, commands, reads, page frames, HTTP routes, and their replies. The nth
 * message of an armed kind fires with the probability 1/n, which
 * gives rare kinds about as many faults as frequent kinds.
 *
 * Kinds are read from the wire, so new messages need no change here. The faults
 * are ordinary actions, which `shrink` writes as timed steps. */
#ifndef SIM_CHAOS_TRIGGER_H
#define SIM_CHAOS_TRIGGER_H

#include "sim/chaos/injector.h"

#define TRIGGER_COUNTS_N 4096u

enum trigger_effect {
    EFFECT_RESTART,
    EFFECT_DROP_REPLY,
    EFFECT_HOLD_REPLY,
    EFFECT_HOLD_FRAMES,
    EFFECT_FREEZE,
};

struct trigger {
    struct injector injector; /* its owner turns it on and off */
    uint32_t armed_permille[SIM_STREAM_KINDS]; /* of their kinds of message */
    enum trigger_effect effect;                /* of this seed */
    uint64_t rests_until_us;           /* lets the last fault play out */
    uint32_t counts[TRIGGER_COUNTS_N]; /* arrivals, by a hash of their kind */
};

/* Begins to count the world's messages, if it has the feature. *t must last as
 * long as the world. */
void trigger_init(struct trigger *t, struct sim_world *w);

#endif
