#include "sim/chaos/subject.h"

#include "proto/protocol.h"
#include "sim/chaos/feature.h"
#include "sim/world/random.h"

/* Worlds differ in cost. These shares of the seeds give about 35% of the CPU
 * time to workers, 20% to pages, 25% to the core and 20% to large worlds. The
 * summary of a swarm shows the current split. */
static const struct {
    const char *name;
    uint32_t permille;
} subjects[SIM_SUBJECTS_N] = {
    [SIM_SUBJECT_LARGE] = {"large", 30},
    [SIM_SUBJECT_CORE] = {"core", 490},
    [SIM_SUBJECT_PAGES] = {"pages", 200},
    [SIM_SUBJECT_WORKERS] = {"workers", 280},
};

const char *subject_name(enum sim_subject subject)
{
    return subjects[subject].name;
}

uint64_t subject_boot_us(const struct sim_options *o)
{
    return min_u64(3 * SIM_S, 4 * o->election_ms * SIM_MS);
}

static enum sim_subject subject_of(uint64_t seed)
{
    uint32_t left = sim_spread(seed, 0);
    uint32_t subject = 0;
    while (subject + 1 < SIM_SUBJECTS_N && left >= subjects[subject].permille) {
        left -= subjects[subject++].permille;
    }
    return (enum sim_subject)subject;
}

/* Each subject overrides some of these settings. */
static void draw_common(struct sim_random *r, struct sim_options *o)
{
    o->drift_ppm =
        sim_chance(r, 500) ? 0 : (uint32_t)sim_magnitude(r, 100, 50000);
    o->delay_min_us = sim_magnitude(r, 30, 2000);
    o->delay_max_us = o->delay_min_us * sim_between(r, 1, 8);
    o->disk_min_us = sim_magnitude(r, 50, 2000);
    o->disk_max_us = o->disk_min_us * sim_between(r, 1, 10);
    o->checkpoint_entries = (uint32_t)sim_magnitude(r, 16, 1000);
    o->log_keep_entries = (uint32_t)sim_magnitude(r, 1, 1000);
    o->read_bytes = sim_chance(r, 500) ? sim_magnitude(r, 64, 65536) : 0;
    o->client_queue_bytes =
        sim_chance(r, 500) ? 8u << 20 : sim_magnitude(r, 64u << 10, 1u << 20);
    o->events_keep =
        sim_chance(r, 500) ? 100000 : (uint32_t)sim_magnitude(r, 20, 2000);
    o->sessions_max =
        sim_chance(r, 850) ? 2048 : (uint32_t)sim_magnitude(r, 4, 40);
    o->inflight_max = (uint32_t)sim_magnitude(r, 1, 256);
    o->ttl_ms = (uint32_t)sim_magnitude(r, 1000, 12000);
    o->devices_n = (uint32_t)sim_between(r, 1, 4);
    o->tabs_n = (uint32_t)sim_between(r, 1, 6);
}

static void draw_large(struct sim_random *r, struct sim_options *o)
{
    static const uint32_t sizes[] = {1, 2, 3, 3, 3, 4, 5, 5, 5, 5, 7};
    o->nodes_n = sizes[sim_below(r, countof(sizes))];
    o->clients_n = (uint32_t)sim_magnitude(r, 4, 24);
    o->chaos_us = sim_between(r, 20, 90) * SIM_S;
    o->election_ms = sim_magnitude(r, 150, 1500);
    o->heartbeat_ms = o->election_ms / sim_between(r, 3, 12);
    o->rate = (uint32_t)sim_magnitude(r, 5, 120);
    o->groups_n = (uint32_t)sim_between(r, 1, 8);
    if (sim_chance(r, 100)) {
        o->rate = (uint32_t)sim_between(r, 300, 600);
        o->client_queue_bytes = QUEUE_SOON_FULL;
        o->chaos_us = 25 * SIM_S;
    }
}

/* The deadlines of a healed cluster assume fast disks and links. So does the
 * burst in which a crowd opens its sessions, a few in each commit. */
static bool may_be_slow(const struct sim_options *o)
{
    return o->safety_only && !feature_is_on(o, FEATURE_CROWD);
}

static void draw_core(struct sim_random *r, struct sim_options *o)
{
    static const uint32_t sizes[] = {1, 2, 3, 3, 3, 3, 3, 3, 3, 3, 4, 5};
    o->nodes_n = sizes[sim_below(r, countof(sizes))];
    o->clients_n = (uint32_t)sim_magnitude(r, 2, 7);
    o->election_ms = sim_magnitude(r, 150, 1000);
    o->heartbeat_ms = o->election_ms / sim_between(r, 3, 8);
    o->chaos_us = (sim_chance(r, 600) ? 4 : sim_magnitude(r, 4, 15)) * SIM_S;
    o->rate = (uint32_t)(sim_magnitude(r, 80, 639) * SIM_S / o->chaos_us);
    o->groups_n = (uint32_t)sim_between(r, 1, 2);
    o->ttl_ms = (uint32_t)sim_magnitude(r, 1000, 7999);
    o->checkpoint_entries = (uint32_t)sim_magnitude(r, 16, 255);
    o->log_keep_entries = (uint32_t)sim_magnitude(r, 1, 255);
    /* Slow disks and links keep more requests in flight when a fault hits.
     * The cluster must still keep up with its load until then (L4). */
    const uint64_t scale_us = 160 * SIM_MS;
    if (may_be_slow(o) && sim_chance(r, 400)) {
        o->disk_max_us = scale_us / sim_magnitude(r, 2, 15);
        o->inflight_max += 16;
    }
    if (may_be_slow(o) && sim_chance(r, 250)) {
        o->delay_max_us = scale_us / sim_magnitude(r, 3, 23);
        o->inflight_max += 16;
    }
}

/* Returns how many appends must be in flight to replicate the load, if tiny
 * buffers limit their size (sim/world/overload.c). */
static uint64_t appends_for_load(const struct sim_options *o)
{
    const uint64_t trip_us = 2 * o->delay_max_us + o->disk_max_us;
    return 1 + o->rate * trip_us / SIM_S / (o->buffers_n / 4);
}

/* Behind relays, a cheap cluster leaves the CPU time to the subject. */
static void draw_backdrop(struct sim_random *r, struct sim_options *o)
{
    o->nodes_n = sim_chance(r, 600) ? 1 : 3;
    o->clients_n = 1;
    o->rate = 2;
    o->groups_n = 1;
    o->chaos_us = sim_between(r, 12, 40) * SIM_S;
    o->election_ms = sim_between(r, 600, 1200);
    o->heartbeat_ms = o->election_ms / 3;
    o->checkpoint_entries = (uint32_t)sim_magnitude(r, 64, 1000);
    if (may_be_slow(o) && sim_chance(r, 500)) {
        o->delay_min_us = sim_magnitude(r, 2 * SIM_MS, 40 * SIM_MS);
        o->delay_max_us = 2 * o->delay_min_us;
    }
}

void subject_draw(uint64_t seed, struct sim_options *out)
{
    struct sim_random r = sim_random_of(seed, SIM_FOR_OPTIONS, 0);
    *out = (struct sim_options){.seed = seed,
                                .subject = subject_of(seed),
                                .commands = COMMAND_VERSION,
                                .spaces_n = 1};
    feature_choose(out);
    out->safety_only = !feature_is_on(out, FEATURE_HEALING);
    out->linear = out->subject != SIM_SUBJECT_LARGE;
    draw_common(&r, out);
    if (out->subject == SIM_SUBJECT_LARGE) {
        draw_large(&r, out);
    } else if (out->subject == SIM_SUBJECT_CORE) {
        draw_core(&r, out);
    } else {
        draw_backdrop(&r, out);
    }
    feature_draw_options(out);
    /* Tiny buffers shorten the appends. A slow link, which a lasting fault may
     * also make, must still carry more than the load. */
    if (out->buffers_n > 0 &&
        (out->delay_max_us > 10 * SIM_MS || out->lasting)) {
        out->inflight_max = (uint32_t)max_u64(out->inflight_max, 128);
    }
    /* Under a heavy load, that holds for a fast link, too. */
    if (out->buffers_n > 0 && !out->safety_only) {
        out->inflight_max =
            (uint32_t)max_u64(out->inflight_max, appends_for_load(out));
    }
    /* A lasting fault leaves a node thousands of entries behind. In appends of
     * one entry, even a flawless catch-up would exceed the frames of L10. */
    if (out->buffers_n > 0 && out->lasting) {
        out->buffers_n = (uint32_t)max_u64(out->buffers_n, 16);
    }
    /* The healed majority may include a node that needs a snapshot. */
    if (out->lasting) {
        subject_speed_up_catchup(out);
    }
}

void subject_speed_up_catchup(struct sim_options *o)
{
    /* A read waits for a write, and each part of a snapshot for a round trip.
     */
    const uint64_t part_us = o->disk_max_us + 2 * o->delay_max_us;
    if (o->read_bytes != 0) {
        o->read_bytes = max_u64(o->read_bytes, part_us / 20);
    }
}
