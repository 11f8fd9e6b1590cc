/* The effect of erasing a namespace on shared data: S29. The Raft leader
 * chooses the order of the groups. */
#include "sim/shared/ledger.h"

static void erase_group(struct ledger *l, struct ledger_group *g)
{
    if (g->sessions_n > 0) {
        ledger_wrong(l, "S29", "a group is erased before its sessions");
    }
    while (g->first < g->n) {
        ledger_drop(l, g, &g->items[g->first], "S29");
    }
}

static void end(struct ledger *l, uint32_t space)
{
    const Pb__Policy defaults = PB__POLICY__INIT;
    for (uint32_t i = 0; i < SHARED_GROUPS_N; i++) {
        const struct ledger_group *g = &l->groups[i];
        if (shared_group_space(i) == space && g->first < g->n) {
            ledger_wrong(l, "S29", "the data of %s outlives its namespace",
                         shared_group_name(i));
        }
    }
    l->erasing[space] = 0;
    l->quotas[space] = l->quota_ends[space] ? 0 : l->quotas[space];
    l->quota_ends[space] = false;
    l->coverage->namespaces_forgotten++;
    ledger_set_policy(l, space, &defaults);
    ledger_order_forget(l, LEDGER_SPACE(space));
}

struct ledger_outcome ledger_erase(struct ledger *l,
                                   const struct model_entry *e)
{
    const Pb__Command *c = e->command;
    if (c->op_case == PB__COMMAND__OP_FORGET_NAMESPACE) {
        const uint32_t space = sim_space_named(c->forget_namespace->namespace_);
        uint64_t *began = &l->erasing[space];
        l->quota_ends[space] |= !c->forget_namespace->keep_quota;
        *began = *began != 0 ? *began : l->revision;
        return (struct ledger_outcome){.rule = "S29", .id = *began};
    }
    const Pb__SweepNamespace *step = c->sweep_namespace;
    const uint32_t space = sim_space_named(step->namespace_);
    const uint32_t group = shared_group_named(step->namespace_, step->group);
    const Pb__EventKind last = e->events_n == 0
                                   ? PB__EVENT_KIND__EVENT_NONE
                                   : e->events[e->events_n - 1]->kind;
    if (e->events_n > 0 && l->erasing[space] == 0) {
        ledger_wrong(l, "S29", "no command asked to erase the namespace");
    }
    if (last == PB__EVENT_KIND__NAMESPACE_FORGOTTEN) {
        end(l, space);
    } else if (last != PB__EVENT_KIND__GROUP_FORGOTTEN) {
        return (struct ledger_outcome){.event = 0};
    } else if (group < SHARED_GROUPS_N) {
        erase_group(l, &l->groups[group]);
    }
    return (struct ledger_outcome){.event = last, .of_namespace = true};
}
