#include "sim/chaos/feature.h"

#include "sim/relay/relay_world.h"
#include "sim/world/client.h"

#define SPARES_MAX 3u
/* A relay expects at most 1% of drift between two clocks. */
#define RELAY_DRIFT_PPM_MAX 4000u
/* Enough for a crowd, or for pages and their abandoned sessions. */
#define SESSIONS_PLENTY 2048u
/* The share of core worlds that have no faults and end idle, for L11. */
#define CALM_PERMILLE 15u

#define WITH(name) FEATURE_BIT(FEATURE_##name)

static const struct {
    const char *name;
    /* Of the worlds that meet `needs`: large, core, pages, workers. */
    uint32_t percent[SIM_SUBJECTS_N];
    uint64_t needs; /* any of these features; 0: none */
} features[FEATURES_N] = {
    [FEATURE_HEALING] = {"healing", {100, 12, 35, 25}, 0},
    [FEATURE_LASTING] = {"lasting", {30, 50, 50, 50}, WITH(HEALING)},
    [FEATURE_DISASTER] = {"disaster", {40, 8, 8, 8}, 0},
    [FEATURE_TRIGGERS] = {"triggers", {40, 70, 60, 60}, 0},
    [FEATURE_BUFFERS] = {"buffers", {15, 20, 20, 20}, 0},
    [FEATURE_REFUSALS] = {"refusals", {20, 20, 30, 30}, 0},
    [FEATURE_CHANGES] = {"changes", {30, 25, 8, 8}, 0},
    [FEATURE_OLDER_COMMANDS] = {"older-commands", {15, 12, 12, 12}, 0},
    [FEATURE_LEASE_READS] = {"lease-reads", {30, 35, 20, 20}, 0},
    [FEATURE_PRIORITIES] = {"priorities", {20, 20, 20, 20}, 0},
    [FEATURE_HTTP] = {"http", {20, 20, 8, 8}, 0},
    [FEATURE_CROWD] = {"crowd", {20, 10, 5, 5}, 0},
    [FEATURE_CHOOSY] = {"choosy", {20, 25, 20, 20}, 0},
    [FEATURE_IDLE] = {"idle", {20, 25, 20, 20}, 0},
    [FEATURE_WEIGHTS] = {"feature-weights", {20, 25, 20, 20}, 0},
    [FEATURE_SHARED] = {"shared", {40, 30, 15, 15}, 0},
    [FEATURE_ERASURES] = {"erasures", {30, 35, 50, 50}, WITH(SHARED)},
    [FEATURE_NAMESPACES] = {"namespaces", {35, 30, 30, 30}, 0},
    [FEATURE_QUOTAS] = {"quotas", {30, 35, 60, 60}, WITH(NAMESPACES)},
    [FEATURE_ACCESS] = {"access", {30, 25, 30, 30}, 0},
    [FEATURE_RELAYS] = {"relays", {20, 0, 100, 100}, 0},
    [FEATURE_TIGHT] = {"tight", {50, 60, 30, 20}, WITH(SHARED) | WITH(RELAYS)},
    [FEATURE_ROOMS] = {"rooms", {40, 0, 45, 10}, WITH(RELAYS)},
    [FEATURE_ROLES] = {"roles", {40, 0, 45, 15}, WITH(RELAYS)},
    [FEATURE_FAILOVER] = {"failover", {30, 0, 35, 15}, WITH(RELAYS)},
    [FEATURE_SERVERS] = {"servers", {70, 0, 40, 80}, WITH(RELAYS)},
    [FEATURE_LIBRARIES] = {"libraries", {70, 0, 0, 100}, WITH(SERVERS)},
    [FEATURE_JOBS] = {"jobs", {70, 0, 0, 75}, WITH(LIBRARIES)},
    [FEATURE_WORKERS] = {"workers", {60, 0, 0, 25}, WITH(RELAYS)},
};

const char *feature_name(enum sim_feature feature)
{
    return features[feature].name;
}

bool feature_is_on(const struct sim_options *o, enum sim_feature feature)
{
    return (o->feature_set & FEATURE_BIT(feature)) != 0;
}

void feature_choose(struct sim_options *o)
{
    for (uint32_t f = 0; f < FEATURES_N; f++) {
        const uint64_t needs = features[f].needs;
        if ((needs == 0 || (o->feature_set & needs) != 0) &&
            sim_spread(o->seed, 2 + f) < 10 * features[f].percent[o->subject]) {
            o->feature_set |= FEATURE_BIT(f);
        }
    }
    if (o->subject == SIM_SUBJECT_WORKERS &&
        !feature_is_on(o, FEATURE_LIBRARIES)) {
        o->feature_set |= WITH(WORKERS);
    }
    o->calm = o->subject == SIM_SUBJECT_CORE &&
              sim_spread(o->seed, 1) < CALM_PERMILLE;
    if (o->calm) {
        o->feature_set |= WITH(HEALING);
        o->feature_set &= ~(WITH(LASTING) | WITH(DISASTER) | WITH(TRIGGERS) |
                            WITH(REFUSALS) | WITH(CHANGES));
    }
}

/* --- options -------------------------------------------------------------- */

/* Draws a number in the range if the feature is on, and returns 0 if not. */
static uint32_t amount(const struct sim_options *o, enum sim_feature feature,
                       uint32_t from, uint32_t to)
{
    struct sim_random r = sim_random_of(o->seed, SIM_FOR_OPTIONS, 2u + feature);
    return feature_is_on(o, feature) ? (uint32_t)sim_magnitude(&r, from, to)
                                     : 0;
}

/* Returns the oldest command version at which the rules can judge all features
 * of the world. */
static uint32_t oldest_commands(const struct sim_options *o)
{
    const uint32_t oldest = o->quotas_us > 0 || o->erasures
                                ? COMMAND_VERSION_WORK
                            : o->access_us > 0 ? COMMAND_VERSION_ACCESS
                                               : SIM_COMMANDS_MIN;
    return (uint32_t)max_u64(oldest,
                             o->relays_n > 0 ? relay_commands_min(o) : 0);
}

static void draw_cluster(struct sim_random *r, struct sim_options *o)
{
    o->lasting = feature_is_on(o, FEATURE_LASTING);
    o->disaster = feature_is_on(o, FEATURE_DISASTER) ? SIM_DISASTER_ANY
                                                     : SIM_DISASTER_OFF;
    o->buffers_n = amount(o, FEATURE_BUFFERS, 4, 63);
    o->refusals_ppm = amount(o, FEATURE_REFUSALS, 10000, 300000);
    o->lease_reads = feature_is_on(o, FEATURE_LEASE_READS);
    o->priorities = feature_is_on(o, FEATURE_PRIORITIES);
    o->changes = feature_is_on(o, FEATURE_CHANGES);
    if (o->changes) {
        const uint64_t most = min_u64(SIM_NODES_MAX - o->nodes_n, SPARES_MAX);
        o->spares_n = (uint32_t)sim_between(r, o->nodes_n == 1, most);
    }
}

static void draw_clients(struct sim_options *o)
{
    const bool core = o->subject == SIM_SUBJECT_CORE;
    o->http_rate = amount(o, FEATURE_HTTP, core ? 20 : 5, core ? 100 : 39);
    o->shared_rate = amount(o, FEATURE_SHARED, core ? 30 : 5, core ? 119 : 39);
    o->crowd_n = amount(o, FEATURE_CROWD, 65, SIM_CROWD_MAX);
    o->choosy = feature_is_on(o, FEATURE_CHOOSY);
    o->idle = feature_is_on(o, FEATURE_IDLE);
    o->features = feature_is_on(o, FEATURE_WEIGHTS);
    o->shared_tight = feature_is_on(o, FEATURE_TIGHT);
    o->erasures = feature_is_on(o, FEATURE_ERASURES);
    /* A Forget needs several parts only for a large group. */
    if (o->crowd_n > 0 && o->shared_rate > 0) {
        o->groups_n = 1;
    }
}

static void draw_tenants(struct sim_random *r, struct sim_options *o)
{
    const uint32_t pause_ms = o->subject == SIM_SUBJECT_CORE ? 50 : 400;
    o->access_us =
        (uint64_t)amount(o, FEATURE_ACCESS, pause_ms, 8 * pause_ms) * SIM_MS;
    o->quotas_us =
        (uint64_t)amount(o, FEATURE_QUOTAS, 200, 16 * pause_ms) * SIM_MS;
    if (!feature_is_on(o, FEATURE_NAMESPACES)) {
        return;
    }
    const bool many = sim_chance(r, 400) && !feature_is_on(o, FEATURE_RELAYS);
    o->spaces_n = (uint32_t)(many ? sim_between(r, 10, SIM_SPACES_MAX)
                                  : sim_between(r, 2, 5));
    o->groups_n = (uint32_t)max_u64(o->groups_n, o->spaces_n);
    /* This gives one lease sessions in nearly all namespaces. */
    if (many && o->crowd_n == 0) {
        o->crowd_n = (uint32_t)sim_between(r, 16, 48);
    }
}

static void draw_relays(struct sim_random *r, struct sim_options *o)
{
    const bool large = o->subject == SIM_SUBJECT_LARGE;
    o->relays_n = sim_chance(r, 700) ? 2 : (uint32_t)sim_between(r, 1, 3);
    o->rooms_n = amount(o, FEATURE_ROOMS, 1, SIM_ROOMS_MAX);
    o->users_n = (uint32_t)sim_between(r, 1, 2) + (o->rooms_n > 0);
    o->pages_n = o->subject == SIM_SUBJECT_WORKERS
                     ? 1
                     : (uint32_t)sim_between(r, 2 * o->users_n, large ? 8 : 6);
    o->roles_n = feature_is_on(o, FEATURE_ROLES);
    /* A longer failover wouldn't fit into the deadlines of P6 and L12. */
    o->failover_s = amount(o, FEATURE_FAILOVER, 5, 24);
    o->libraries_n = amount(o, FEATURE_LIBRARIES, 1, SIM_LIBRARIES_MAX);
    /* A single library would have no rival. */
    o->servers_n = amount(o, FEATURE_SERVERS, o->libraries_n == 1 ? 2 : 1,
                          SIM_SERVERS_MAX);
    o->jobs = feature_is_on(o, FEATURE_JOBS);
    o->workers_n = amount(o, FEATURE_WORKERS, 2, large ? SIM_WORKERS_MAX : 4);
    if (o->workers_n + o->libraries_n > 0) {
        const bool many = large || o->libraries_n == 0;
        o->partitions_n =
            (uint32_t)sim_magnitude(r, 1, many ? SIM_PARTITIONS_MAX : 15);
    }
    o->drift_ppm = (uint32_t)min_u64(o->drift_ppm, RELAY_DRIFT_PPM_MAX);
    /* The other clients matter less in these worlds, and cost time. */
    o->clients_n = (uint32_t)min_u64(o->clients_n, 3);
    o->rate = (uint32_t)min_u64(o->rate, 10);
}

void feature_draw_options(struct sim_options *o)
{
    struct sim_random r = sim_random_of(o->seed, SIM_FOR_OPTIONS, 1);
    draw_cluster(&r, o);
    draw_clients(o);
    draw_tenants(&r, o);
    if (feature_is_on(o, FEATURE_RELAYS)) {
        draw_relays(&r, o);
    }
    if (feature_is_on(o, FEATURE_OLDER_COMMANDS)) {
        const uint32_t oldest = oldest_commands(o);
        o->commands =
            sim_chance(&r, 400)
                ? oldest
                : (uint32_t)sim_between(&r, oldest, COMMAND_VERSION - 1);
    }
    if (o->crowd_n > 0 || o->relays_n > 0) {
        o->sessions_max = SESSIONS_PLENTY;
    }
}
