#include "sim/chaos/pick.h"

#include <stdio.h>

#include "sim/model/model.h"
#include "sim/shared/sharer.h"

#define WEIGHTS_BYTES 80

size_t pick_capabilities(struct sim_client *c,
                         struct baton_capability out[SIM_CAPS_MAX])
{
    size_t n = 0;
    out[n++] = (struct baton_capability){BATON_VISIBLE,
                                         (int32_t)sim_below(&c->random, 2)};
    if (sim_chance(&c->random, 500)) {
        out[n++] = (struct baton_capability){
            BATON_BATTERY, (int32_t)sim_below(&c->random, 101)};
    }
    if (sim_chance(&c->random, 500)) {
        out[n++] = (struct baton_capability){
            BATON_RTT_MS, (int32_t)sim_magnitude(&c->random, 1, 4000)};
    }
    if (sim_chance(&c->random, 300)) {
        out[n++] = (struct baton_capability){
            BATON_PRIORITY, (int32_t)sim_between(&c->random, 0, 200) - 100};
    }
    /* Some calls go without, for a cluster that isn't upgraded yet. */
    for (int key = BATON_IDLE_DEVICE;
         c->world->options.idle && key <= BATON_IDLE_GROUP; key++) {
        if (sim_chance(&c->idleness, 500)) {
            out[n++] = (struct baton_capability){(enum baton_capability_key)key,
                                                 sim_chance(&c->idleness, 600)};
        }
    }
    return n;
}

/* Older nodes refuse features, and the model doesn't expect that. */
static bool has_features(const struct sim_client *c)
{
    return c->world->options.features &&
           c->world->options.commands >= COMMAND_VERSION_IDLE;
}

enum baton_status pick_update(struct sim_client *c, struct sim_op *op,
                              const struct baton_call *call)
{
    op->sets_features = has_features(c) && sim_chance(&c->random, 400);
    if (!op->sets_features) {
        op->caps_n = (uint32_t)pick_capabilities(c, op->caps);
        /* An observer becomes a candidate, which needs another verb. */
        const bool promotes =
            c->world->options.access_us > 0 && sim_chance(&c->random, 300);
        const struct baton_session_changes changes = {.capabilities = op->caps,
                                                      .capabilities_n =
                                                          op->caps_n,
                                                      .set_observer = promotes};
        return baton_session_update(c->baton, call, op->session, &changes);
    }
    const char *names[MODEL_FEATURES];
    size_t n = 0;
    op->features = (uint32_t)sim_below(&c->random, 1u << MODEL_FEATURES);
    for (uint32_t i = 0; i < MODEL_FEATURES; i++) {
        if ((op->features & (1u << i)) != 0) {
            names[n++] = model_features[i];
        }
    }
    return baton_session_features(c->baton, call, op->session, names, n);
}

/* Writes a field of the policy with a comma, or nothing. The third feature
 * never has a weight. */
static void pick_weights(struct sim_client *c, char out[WEIGHTS_BYTES])
{
    out[0] = '\0';
    if (has_features(c) && sim_chance(&c->random, 800)) {
        const int first = (int)sim_between(&c->random, 1, 600);
        const int second = (int)sim_below(&c->random, 601) - 300;
        (void)snprintf(out, WEIGHTS_BYTES,
                       "\"feature_weights\": {\"%s\": %d, \"%s\": %d}, ",
                       model_features[0], first, model_features[1], second);
    }
}

uint64_t pick_successor(struct sim_client *c, const struct sim_op *op)
{
    struct sim_world *w = c->world;
    uint64_t first = sim_below(&c->random, (uint64_t)2 * w->clients_n);
    for (uint32_t i = 0; first < w->clients_n && i < w->clients_n; i++) {
        const struct sim_client *other = w->clients[(first + i) % w->clients_n];
        for (uint32_t t = 0; t < other->places_n; t++) {
            const struct sim_tab *tab = &other->tabs[t];
            if (tab->used && !tab->opening && tab->group == op->group &&
                (op->group_scope || tab->device == op->device)) {
                return tab->session;
            }
        }
    }
    return 0;
}

void pick_policy(struct sim_client *c, struct sim_op *op,
                 char json[PICK_POLICY_BYTES])
{
    uint64_t grace = sim_magnitude(&c->random, 500, 8000);
    /* One draw per statement, since compilers evaluate arguments in different
     * orders. */
    uint64_t max_tenure = 0;
    if (sim_chance(&c->random, 300)) {
        max_tenure = sim_magnitude(&c->random, 10000, 60000);
    }
    uint64_t yield = sim_magnitude(&c->random, 200, 2000);
    uint64_t offer = sim_magnitude(&c->random, 200, 2000);
    uint64_t min_tenure = sim_magnitude(&c->random, 100, 8000);
    op->margin = (uint32_t)sim_between(&c->random, 1, 200);
    char shared[SHARER_POLICY_BYTES];
    sharer_policy(c, shared);
    char weights[WEIGHTS_BYTES];
    pick_weights(c, weights);
    (void)snprintf(
        json, PICK_POLICY_BYTES,
        "{%s%s\"weights\": {\"priority\": %d}, \"margin\": %u, "
        "\"min_tenure_ms\": "
        "%u, \"session_grace_ms\": %llu, "
        "\"holder_grace_ms\": %llu, \"offer_ms\": %u, \"yield_ms\": %u, "
        "\"max_tenure_ms\": %u}",
        shared, weights, (int)(op->margin * 5) - 300, (unsigned)op->margin,
        (unsigned)min_tenure, (unsigned long long)grace * 2,
        (unsigned long long)grace, (unsigned)offer, (unsigned)yield,
        (unsigned)max_tenure);
}

struct sim_filter pick_watched(const struct sim_client *c)
{
    const struct sim_options *o = &c->world->options;
    const uint32_t turn = c->number / 6;
    if (c->number % 6 == 3) {
        return sim_filter_of(turn % o->groups_n);
    }
    /* Few roles may read all namespaces, and this watch must be served in the
     * end. Its oracle doesn't know the sessions of relays. */
    const bool all =
        o->spaces_n > 1 && o->relays_n == 0 && o->access_us == 0 && turn == 1;
    const uint32_t space = (uint32_t)((o->seed + turn) % o->spaces_n);
    return (struct sim_filter){all ? SIM_SPACES_MAX : space, SIM_GROUPS_MAX};
}
