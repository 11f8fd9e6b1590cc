#include "sim/chaos/changes.h"
#include "sim/chaos/chaos.h"
#include "sim/chaos/lasting.h"
#include "sim/recovery/disaster.h"
#include "sim/relay/relay_chaos.h"
#include "sim/world/client.h"

static void extra_options(struct sim_options *out)
{
    struct sim_random crowd =
        sim_random_of(out->seed, SIM_FOR_EXTRAS, SIM_EXTRA_CROWD);
    struct sim_random choosy =
        sim_random_of(out->seed, SIM_FOR_EXTRAS, SIM_EXTRA_CHOOSY);
    struct sim_random idle =
        sim_random_of(out->seed, SIM_FOR_EXTRAS, SIM_EXTRA_IDLE);
    struct sim_random features =
        sim_random_of(out->seed, SIM_FOR_EXTRAS, SIM_EXTRA_FEATURES);
    struct sim_random http =
        sim_random_of(out->seed, SIM_FOR_EXTRAS, SIM_EXTRA_HTTP);
    if (sim_chance(&http, 200) && out->seed > SIM_MUTANT_SEEDS) {
        out->http_rate = (uint32_t)sim_magnitude(&http, 5, 100);
    }
    struct sim_random priorities =
        sim_random_of(out->seed, SIM_FOR_EXTRAS, SIM_EXTRA_PRIORITIES);
    out->priorities =
        sim_chance(&priorities, 200) && out->seed > SIM_MUTANT_SEEDS;
    if (sim_chance(&crowd, 150) && out->sessions_max > 1000) {
        out->crowd_n = (uint32_t)sim_between(&crowd, 65, SIM_CROWD_MAX);
    }
    out->choosy = sim_chance(&choosy, 200);
    out->idle = sim_chance(&idle, 200);
    out->features = sim_chance(&features, 200);
}

static void shared_options(struct sim_options *out)
{
    struct sim_random r =
        sim_random_of(out->seed, SIM_FOR_EXTRAS, SIM_EXTRA_SHARED);
    if (!sim_chance(&r, 250)) {
        return;
    }
    out->shared_rate = (uint32_t)sim_magnitude(&r, 5, 40);
    out->shared_tight = sim_chance(&r, 600);
    if (sim_chance(&r, 200)) {
        out->commands = COMMAND_VERSION_SHARED - 1;
    }
    /* A Forget needs several parts only for a large group. */
    if (out->crowd_n > 0) {
        out->groups_n = 1;
    }
}

static void tenant_options(struct sim_options *out)
{
    struct sim_random r =
        sim_random_of(out->seed, SIM_FOR_EXTRAS, SIM_EXTRA_TENANTS);
    out->spaces_n = 1;
    if (!sim_chance(&r, 300) || out->seed <= SIM_PLAIN_SEEDS) {
        return;
    }
    const bool many = sim_chance(&r, 400);
    out->spaces_n = (uint32_t)(many ? sim_between(&r, 10, SIM_SPACES_MAX)
                                    : sim_between(&r, 1, 5));
    if ((out->spaces_n == 1 || sim_chance(&r, 700)) &&
        out->commands >= COMMAND_VERSION_ACCESS) {
        out->access_us = sim_magnitude(&r, 50, 3000) * SIM_MS;
    }
    out->groups_n = (uint32_t)max_u64(out->groups_n, out->spaces_n);
    /* Its lease has sessions in nearly all of them. */
    if (many && out->crowd_n == 0 && out->sessions_max > 1000) {
        out->crowd_n = (uint32_t)sim_between(&r, 16, 48);
    }
}

/* Both need the current commands from the start. */
static void quota_and_erasure_options(struct sim_options *out)
{
    struct sim_random quotas =
        sim_random_of(out->seed, SIM_FOR_EXTRAS, SIM_EXTRA_QUOTAS);
    struct sim_random erasures =
        sim_random_of(out->seed, SIM_FOR_EXTRAS, SIM_EXTRA_ERASURES);
    if (out->seed <= SIM_MUTANT_SEEDS || out->commands < COMMAND_VERSION) {
        return;
    }
    if (sim_chance(&quotas, 300) && (out->spaces_n > 1 || out->access_us > 0)) {
        out->quotas_us = sim_magnitude(&quotas, 200, 5000) * SIM_MS;
    }
    out->erasures = sim_chance(&erasures, 300) && out->shared_rate > 0;
}

void chaos_options(uint64_t seed, struct sim_options *out)
{
    static const uint32_t sizes[] = {1, 2, 3, 3, 3, 3, 4, 5, 5, 5, 5, 7};
    struct sim_random r = sim_random_of(seed, SIM_FOR_OPTIONS, 0);
    *out = (struct sim_options){.seed = seed, .commands = COMMAND_VERSION};
    out->nodes_n = sizes[sim_below(&r, countof(sizes))];
    out->clients_n = (uint32_t)sim_magnitude(&r, 2, 24);
    out->chaos_us = sim_between(&r, 20, 90) * SIM_S;
    out->election_ms = sim_magnitude(&r, 150, 1500);
    out->heartbeat_ms = max_u64(10, out->election_ms / sim_between(&r, 3, 12));
    out->ttl_ms = (uint32_t)sim_magnitude(&r, 1000, 12000);
    out->rate = (uint32_t)sim_magnitude(&r, 5, 120);
    out->groups_n = (uint32_t)sim_between(&r, 1, 8);
    out->devices_n = (uint32_t)sim_between(&r, 1, 4);
    out->tabs_n = (uint32_t)sim_between(&r, 1, 6);
    out->drift_ppm =
        sim_chance(&r, 500) ? 0 : (uint32_t)sim_magnitude(&r, 100, 50000);
    out->delay_min_us = sim_magnitude(&r, 30, 2000);
    out->delay_max_us = out->delay_min_us * sim_between(&r, 1, 8);
    out->disk_min_us = sim_magnitude(&r, 50, 2000);
    out->disk_max_us = out->disk_min_us * sim_between(&r, 1, 10);
    out->checkpoint_entries = (uint32_t)sim_magnitude(&r, 16, 1000);
    out->log_keep_entries = (uint32_t)sim_magnitude(&r, 1, 1000);
    out->read_bytes = sim_chance(&r, 500) ? sim_magnitude(&r, 64, 65536) : 0;
    out->lease_reads = sim_chance(&r, 300);
    out->calm = sim_chance(&r, 60);
    out->client_queue_bytes =
        sim_chance(&r, 500) ? 8u << 20 : sim_magnitude(&r, 64u << 10, 1u << 20);
    out->events_keep =
        sim_chance(&r, 500) ? 100000 : (uint32_t)sim_magnitude(&r, 20, 2000);
    out->sessions_max =
        sim_chance(&r, 850) ? 2048 : (uint32_t)sim_magnitude(&r, 4, 40);
    if (sim_chance(&r, 60)) {
        out->rate = (uint32_t)sim_between(&r, 300, 600);
        out->client_queue_bytes = QUEUE_SOON_FULL;
    }
    out->inflight_max = (uint32_t)sim_magnitude(&r, 1, 256);
    extra_options(out);
    shared_options(out);
    tenant_options(out);
    quota_and_erasure_options(out);
    changes_options(out);
    relay_chaos_options(out);
    lasting_options(out);
    disaster_options(out);
}
