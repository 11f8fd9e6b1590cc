#include "sim/chaos/injector.h"

#include "sim/scenario/scenario.h"

static void apply(void *arg, uint64_t packed, uint64_t v)
{
    struct injector *in = arg;
    if (in->on) {
        telling_draws(in->world,
                      &ON_LINK((enum sim_verb)(packed >> 32),
                               (uint16_t)(packed >> 16), (uint16_t)packed, v));
    }
}

void injector_act(struct injector *in, uint64_t us, struct sim_action action)
{
    ASSERT(action.a <= UINT16_MAX && action.b <= UINT16_MAX);
    const struct sim_event e = {.happen = apply,
                                .arg = in,
                                .a = (uint64_t)action.verb << 32 |
                                     action.a << 16 | action.b,
                                .b = (uint64_t)action.v};
    if (us == 0) {
        apply(in, e.a, e.b);
    } else {
        sim_world_later(in->world, us, &e);
    }
}

static enum sim_verb repair_of(enum sim_verb fault)
{
    switch (fault) {
    case SIM_CRASH:
    case SIM_POWER:
    case SIM_STOP:
        return SIM_START;
    case SIM_PAUSE:
    case SIM_SUSPEND:
        return SIM_RESUME;
    case SIM_CUT:
        return SIM_MEND;
    case SIM_STALL:
    case SIM_SLOW_DISK:
        return SIM_DISK_OK;
    default:
        return fault; /* the value 0 ends an adjustable fault */
    }
}

void injector_hold(struct injector *in, struct sim_action fault, uint64_t us)
{
    injector_act(in, 0, fault);
    injector_act(in, us, ON_LINK(repair_of(fault.verb), fault.a, fault.b, 0));
}

void injector_separate(struct injector *in, uint32_t a, uint32_t b, uint64_t us)
{
    injector_hold(in, ON_LINK(SIM_CUT, a, b, 0), us);
    injector_hold(in, ON_LINK(SIM_CUT, b, a, 0), us);
}

void injector_isolate(struct injector *in, uint32_t host, uint64_t us)
{
    for (raft_id id = 1; id <= in->world->nodes_n; id++) {
        if (id != host) {
            injector_separate(in, host, id, us);
        }
    }
}
