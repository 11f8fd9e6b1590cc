#include "sim/rules/named_role_oracle.h"

#include "client/names/slot_names.h"
#include "domain/order.h"
#include "sim/rules/facts.h"
#include "sim/world/world.h"

void named_role_oracle_fini(struct named_role_oracle *o)
{
    map_fini(&o->granted);
    map_fini(&o->reported);
}

/* Returns the slot whose holder the event reports; 0: none. */
static uint64_t slot_of(const Pb__Event *e)
{
    const uint64_t space = order_name(0, e->namespace_);
    if (e->kind == PB__EVENT_KIND__ROLE_CHANGED) {
        const Pb__Contender *c = e->contender;
        char group[BATON_SLOT_GROUP_BYTES];
        slot_names_of_role((struct slot_role){e->group, c->pool,
                                              c->per_device ? c->device : NULL},
                           group);
        return order_name(space, group);
    }
    const bool moves = e->kind == PB__EVENT_KIND__GRANTED ||
                       e->kind == PB__EVENT_KIND__VACATED;
    return moves && !e->group_scope && slot_names_is_group(e->group)
               ? order_name(space, e->group)
               : 0;
}

static uint64_t holder_in(const struct map *holders, uint64_t key)
{
    uint64_t holder = 0;
    return key != 0 && facts_get(holders, key, &holder) ? holder : 0;
}

static void note(struct named_role_oracle *o, const Pb__Event *e)
{
    struct map *holders =
        e->kind == PB__EVENT_KIND__ROLE_CHANGED ? &o->reported : &o->granted;
    const uint64_t key = slot_of(e);
    if (holder_in(holders, key) != 0) {
        facts_drop(holders, key);
    }
    if (key != 0 && e->session != 0) {
        (void)facts_first(holders, key, e->session << 32 ^ e->epoch);
    }
}

void named_role_oracle_committed(struct named_role_oracle *o,
                                 struct sim_world *w,
                                 const Pb__EventBatch *batch)
{
    for (size_t i = 0; i < batch->n_events; i++) {
        note(o, batch->events[i]);
    }
    for (size_t i = 0; i < batch->n_events; i++) {
        const Pb__Event *e = batch->events[i];
        const uint64_t key = slot_of(e);
        const uint64_t reported = holder_in(&o->reported, key);
        /* Other slots, and those of older clients, have no such events. */
        if ((reported != 0 || e->kind == PB__EVENT_KIND__ROLE_CHANGED) &&
            reported != holder_in(&o->granted, key)) {
            sim_world_fail(w, SIM_UNSAFE, "W17",
                           "a role and its slot differ in holder or epoch "
                           "after the event in %s at revision %llu",
                           e->group, (unsigned long long)batch->revision);
        }
    }
}
