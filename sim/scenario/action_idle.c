/* Explains why an action would have no effect now. */
#include "sim/rules/oracle.h"
#include "sim/scenario/action.h"
#include "sim/world/client.h"

static const char *of_process(const struct sim_node *n,
                              const struct sim_action *x)
{
    switch (x->verb) {
    case SIM_START:
        return n->up        ? "it's running already"
               : n->refused ? "its data can't be used any more"
               : !n->ready  ? "it hasn't joined yet: use \"add\""
                            : NULL;
    case SIM_PAUSE:
    case SIM_SUSPEND:
        return !n->up ? "it's down" : n->paused ? "it's paused already" : NULL;
    case SIM_RESUME:
        return !n->paused ? "it isn't paused" : NULL;
    case SIM_POWER:
        return !n->machine ? "its machine is off already"
               : !n->up && x->v != SIM_POWER_NOW
                   ? "its process is down and writes nothing"
                   : NULL;
    default:
        return !n->up ? "it's down already" : NULL;
    }
}

static const char *of_data(const struct sim_node *n, const struct sim_action *x)
{
    struct sim_disk_counts counts;
    if (n->up) {
        return "it's running: \"crash\" or \"stop\" it first";
    }
    if (x->verb == SIM_RESTORE && n->image == NULL) {
        return "it has no \"image\"";
    }
    sim_disk_counts(n->disk, &counts);
    return x->verb == SIM_ROT && counts.rows_n == 0
               ? "its disk has no rows yet, before the first checkpoint"
               : NULL;
}

static const char *of_disk(const struct sim_node *n, const struct sim_action *x)
{
    const struct sim_disk_faults *f = &n->faults;
    if (!n->up) {
        return "it's down, and starts with a working disk";
    }
    return x->verb == SIM_DISK_OK && !f->stalled && f->slow == 0 &&
                   f->failure == STORE_FAILURE_NONE
               ? "its disk has no fault"
               : NULL;
}

static const char *of_member(const struct sim_world *w,
                             const struct sim_action *x)
{
    const struct sim_members now = oracle_members(w);
    const bool member = (sim_members_all(&now) & 1u << x->a) != 0;
    const bool voter = (sim_members_voters(&now) & 1u << x->a) != 0;
    if (x->verb == SIM_ADD) {
        return member ? "it's a member already" : NULL;
    }
    return x->verb == SIM_PROMOTE && voter ? "it's a voter already" : NULL;
}

static bool is_relay(uint32_t host)
{
    return host >= SIM_HOST_OF_RELAY(0) && host < SIM_HOST_OF_PAGE(0);
}

static const char *of_link(const struct sim_world *w,
                           const struct sim_action *x)
{
    const bool is_cut = sim_net_is_cut(w->net, x->a, x->b);
    const bool relayed = is_relay(x->a) || is_relay(x->b);
    const bool of_worker = max_u64(x->a, x->b) >= SIM_HOST_OF_WORKER(0);
    if (of_worker && min_u64(x->a, x->b) >= SIM_HOST_OF_CLIENT(0)) {
        return "workers talk only to nodes";
    }
    if (!relayed && !of_worker && max_u64(x->a, x->b) >= SIM_HOST_OF_PAGE(0)) {
        return "pages and servers talk only to relays";
    }
    if (min_u64(x->a, x->b) >= SIM_HOST_OF_CLIENT(0) &&
        min_u64(x->a, x->b) < SIM_HOST_OF_RELAY(0)) {
        return "clients don't talk to each other";
    }
    switch (x->verb) {
    case SIM_CUT:
        return is_cut ? "it's cut already" : NULL;
    case SIM_MEND:
        return !is_cut ? "it isn't cut" : NULL;
    case SIM_RESET:
        return (max_u64(x->a, x->b) <= SIM_NODES_MAX
                    ? w->nodes[x->a].peers[x->b].out != NULL
                    : sim_net_is_connected(w->net, x->a, x->b))
                   ? NULL
                   : "there is no stream";
    case SIM_FLAKY:
        return x->v == 0 && !sim_net_is_flaky(w->net, x->a, x->b)
                   ? "it isn't flaky"
                   : NULL;
    case SIM_NARROW:
        return x->v == 0 && sim_net_rate(w->net, x->a, x->b) == 0
                   ? "it isn't narrow"
                   : NULL;
    default:
        return x->v == 0 && sim_net_extra_us(w->net, x->a, x->b) == 0
                   ? "it isn't clogged"
                   : NULL;
    }
}

static const char *of_client(const struct sim_client *c,
                             const struct sim_action *x)
{
    switch (x->verb) {
    case SIM_CRASH:
    case SIM_POWER:
    case SIM_STOP:
    case SIM_TRANSFER:
        return !c->up ? "it's down" : NULL;
    case SIM_START:
        return c->up && !c->leaves ? "it's running already" : NULL;
    case SIM_PAUSE:
    case SIM_SUSPEND:
    case SIM_LOGIN:
        return !c->up ? "it's down" : c->paused ? "it's paused already" : NULL;
    case SIM_RESUME:
        return !c->paused ? "it isn't paused" : NULL;
    default:
        return NULL;
    }
}

const char *sim_action_idle(const struct sim_world *w,
                            const struct sim_action *x)
{
    if (x->verb == SIM_CUT || x->verb == SIM_MEND || x->verb == SIM_CLOG ||
        x->verb == SIM_FLAKY || x->verb == SIM_NARROW || x->verb == SIM_RESET) {
        return of_link(w, x);
    }
    if (x->a >= SIM_HOST_OF_CLIENT(0)) {
        return of_client(sim_world_client(w, x->a), x);
    }
    const struct sim_node *n = &w->nodes[x->a];
    switch (x->verb) {
    case SIM_CRASH:
    case SIM_POWER:
    case SIM_STOP:
    case SIM_START:
    case SIM_PAUSE:
    case SIM_SUSPEND:
    case SIM_RESUME:
        return of_process(n, x);
    case SIM_UPGRADE:
        return n->upgraded == (x->v != 0) ? "it has that version already"
                                          : NULL;
    case SIM_WIPE:
    case SIM_RESTORE:
    case SIM_ROT:
        return of_data(n, x);
    case SIM_STALL:
    case SIM_SLOW_DISK:
    case SIM_EIO:
    case SIM_FULL:
    case SIM_DISK_OK:
        return of_disk(n, x);
    case SIM_ADD:
    case SIM_PROMOTE:
        return of_member(w, x);
    default:
        return NULL;
    }
}
