#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "domain/generation.h"
#include "sim/recovery/disaster.h"
#include "sim/rules/cover.h"
#include "sim/rules/oracle.h"
#include "sim/tenants/tenants.h"
#include "sim/world/overload.h"
#include "sim/world/transport.h"
#include "sim/world/world.h"

/* longest single wait, because a wait doesn't count the time while the machine
 * sleeps (batond_main.c) */
#define WAIT_US (100 * SIM_MS)
/* how long a turn takes, plus the time for each input */
#define TURN_US  20u
#define INPUT_US 3u

/* --- clocks --------------------------------------------------------------- */

static uint64_t local_us(const struct sim_clock *c, uint64_t true_us)
{
    uint64_t run = true_us - c->since_us;
    int64_t drift = (int64_t)run * c->ppm / 1000000;
    return c->base_us + (uint64_t)((int64_t)run + drift);
}

uint64_t sim_clock_ms(const struct sim_clock *c, uint64_t true_us)
{
    return (local_us(c, true_us) - c->restarted_us) / 1000;
}

uint64_t sim_clock_when_us(const struct sim_clock *c, uint64_t ms)
{
    const uint64_t want_us = ms * 1000 + c->restarted_us;
    if (want_us <= c->base_us) {
        return c->since_us;
    }
    /* The division rounds down; add the missing microseconds. */
    uint64_t run = want_us - c->base_us;
    uint64_t at_us = c->since_us + run * 1000000 / (uint64_t)(1000000 + c->ppm);
    while (local_us(c, at_us) < want_us) {
        at_us++;
    }
    return at_us;
}

void sim_clock_rate(struct sim_clock *c, uint64_t true_us, int32_t ppm)
{
    c->base_us = local_us(c, true_us);
    c->since_us = true_us;
    c->ppm = ppm;
}

void sim_clock_restart(struct sim_clock *c, uint64_t true_us)
{
    c->restarted_us = local_us(c, true_us) / SIM_S * SIM_S - SIM_S;
}

static uint64_t now_ms(const struct sim_node *n)
{
    return sim_clock_ms(&n->clock, n->world->now_us);
}

static uint64_t wall_ms(const struct sim_node *n)
{
    return (uint64_t)((int64_t)(1700000000000u + n->world->now_us / SIM_MS) +
                      n->clock.wall_offset_ms);
}

/* --- start and end -------------------------------------------------------- */

static void on_log(void *arg, int level, const char *line)
{
    struct sim_node *n = arg;
    oracle_log(n, level, line);
}

uint32_t sim_node_priority(const struct sim_options *o, raft_id id)
{
    return o->priorities ? id % 3 : 0;
}

uint32_t sim_node_drift_ppm(const struct sim_options *o)
{
    return (uint32_t)min_u64(max_u64(o->drift_ppm, 1000), 100000);
}

/* A tight pool runs short, and keeps only 8 dedup records where a real node
 * keeps 131,072. A writer without a record needs another round trip, so on a
 * link that stays slow, those few records would limit the write rate. Worlds
 * with lasting faults therefore get 64, which are still evicted often. */
static uint32_t shared_pool_bytes(const struct sim_options *o)
{
    if (!o->shared_tight) {
        return 2u << 20;
    }
    return o->lasting ? 8 * SIM_TIGHT_BYTES : SIM_TIGHT_BYTES;
}

struct registry_limits sim_node_registry_limits(const struct sim_options *o)
{
    /* A sixteenth is for partitions, and a namespace gets only a share. */
    const uint32_t devices_n = (uint32_t)max_u64(1024, 32ull * o->partitions_n);
    return (struct registry_limits){
        .namespaces_n = o->spaces_n > 1 ? 64 : 16,
        .groups_n = 256,
        .devices_n = devices_n,
        /* half of it is for rows that wait for removal */
        .sessions_n = 2 * o->sessions_max,
        .leases_n = 1024,
        .window_blocks_n = 8192,
        .scope_extras_n = devices_n,
        .session_extras_n = 4096,
        /* A worker that stops leaves a state in each of its partitions. */
        .states_n = o->jobs ? 4 * SIM_PARTITIONS_MAX : 64,
        .shared_bytes = shared_pool_bytes(o),
    };
}

static void set_options(const struct sim_node *n, struct node_options *out)
{
    const struct sim_world *w = n->world;
    const struct sim_options *o = &w->options;
    node_options_default(out);
    out->id = n->id;
    out->cluster = SIM_CLUSTER + n->generation;
    out->floor = generation_floor(n->generation);
    (void)snprintf(out->version, sizeof out->version, "sim");
    /* Relays are of this release, so their cluster is upgraded all the way. */
    const uint32_t next = o->relays_n > 0 && o->commands < COMMAND_VERSION
                              ? COMMAND_VERSION
                              : o->commands + 1;
    out->commands = n->upgraded ? next : o->commands;
    out->election_ms =
        n->election_set_ms > 0 ? n->election_set_ms : o->election_ms;
    out->heartbeat_ms = o->heartbeat_ms;
    out->clock_drift_ppm = sim_node_drift_ppm(o);
    out->seed =
        o->same_chance ? o->seed : sim_mix(o->seed, n->id, n->world->now_us);
    out->join = n->join;
    out->leader_priority = sim_node_priority(o, n->id);
    out->lease_reads = o->lease_reads;
    out->http_guarded = true;
    out->checkpoint_entries = o->checkpoint_entries;
    out->log_keep_entries = o->log_keep_entries;
    out->inflight_max = o->inflight_max;
    out->registry_limits = sim_node_registry_limits(o);
    /* Nodes index scopes from different sizes on, and must still agree. */
    out->registry_limits.large_from = n->id;
    out->registry_bytes_max = n->id == 2 ? o->small_bytes : 0;
    out->entries_bytes = 8u << 20;
    out->entries_n = 4096;
    out->append_entries_max = 1024; /* a larger batch might never fit */
    out->events_bytes = 1u << 20;
    out->events_keep_n = o->events_keep;
    out->pending_max = 1024;
    out->bulk_entries = n->id;
    out->reads_max = 1024;
    out->watches_max = 256;
    /* half of a stream's queue; generated names are short */
    out->watch_space_bytes =
        min_u64(out->watch_space_bytes, o->client_queue_bytes / 2);
    out->watches_per_connection_max = 16;
    overload_shrink(o, out);
    for (raft_id id = 1; id <= w->nodes_n; id++) {
        if ((n->told & 1u << id) != 0) {
            struct node_member *m = &out->members[out->members_n++];
            m->id = id;
            sim_address(id, SIM_PEER_PORT, m->peer);
            sim_address(id, SIM_CLIENT_PORT, m->client);
            sim_address(id, SIM_HTTP_PORT, m->http);
        }
    }
    out->log = on_log;
    out->log_arg = (void *)(uintptr_t)n;
    out->log_level = w->requests || w->trace != NULL ? 3 : 2;
}

static void ended(struct sim_node *n, const char *why)
{
    oracle_node_ended(n, why);
}

bool sim_node_start(struct sim_node *n)
{
    struct node_options options;
    struct store_boot boot;
    char error[512] = "";
    if (n->up || !n->machine || !n->ready || n->refused) {
        return false;
    }
    set_options(n, &options);
    n->store = sim_store_open(n->disk, options.election_ms, &boot);
    sim_store_set_read_bytes(n->store, n->world->options.read_bytes);
    if (n->world->epilogue) {
        disaster_node_started(n);
    } else {
        oracle_node_started(n, &boot);
        oracle_promise_begins(n, &boot);
    }
    const struct node_start start = {
        .store = n->store, .boot = &boot, .now_ms = now_ms(n)};
    n->real = node_open(&options, &start, error, sizeof error);
    if (n->real == NULL) {
        sim_store_crash(n->store);
        n->store = NULL;
        ended(n, error);
        return false;
    }
    n->election_ms = options.election_ms;
    n->commands = options.commands;
    (void)snprintf(n->settings, sizeof n->settings, "%s",
                   node_settings(n->real));
    n->up = true;
    n->starts_n++;
    n->paused = false;
    n->stopping = false;
    n->busy_us = 0;
    n->writing_n = 0;
    n->inputs_end = &n->inputs;
    n->transport = sim_transport_new(n);
    node_set_transport(n->real, n->transport, now_ms(n));
    n->run_us = UINT64_MAX;
    sim_node_wake(n, n->world->now_us);
    return true;
}

/* Delivers the input that waited during the sleep. */
static void wake_machine(struct sim_node *n)
{
    if (n->asleep) {
        n->asleep = false;
        n->rest_us = 0;
        sim_net_unread(n->world->net, n->id, false);
    }
}

/* Ends the process and drops its memory. */
static void take_down(struct sim_node *n, bool silently)
{
    wake_machine(n);
    if (!n->world->epilogue) {
        oracle_promise_pauses(n);
        oracle_node_down(n);
    }
    node_close(n->real);
    sim_store_crash(n->store);
    sim_transport_free(n->transport);
    n->real = NULL;
    n->store = NULL;
    n->transport = NULL;
    n->up = false;
    n->paused = false;
    n->power = SIM_POWER_NOW;
    sim_queue_drop(&n->world->queue, &n->run_place);
    n->write_serial++;
    n->writing_n = 0;
    n->write_planned = false;
    n->run_us = UINT64_MAX;
    sim_net_process_died(n->world->net, n->id, silently);
}

/* Interrupts the current transaction. It may be complete on disk although
 * nobody knows yet: LMDB's last page decides. */
static void cut_write(struct sim_node *n, enum sim_cut how)
{
    if (sim_store_cut(n->store, n->writing_n, how)) {
        n->world->coverage.kept_unacknowledged++;
        n->writing_n = 0;
        oracle_stored(n);
    } else {
        n->world->coverage.lost_unsynced++;
    }
}

static void unfinished_write(struct sim_node *n, uint32_t permille)
{
    if (n->writing_n > 0 && n->faults.failure == STORE_FAILURE_NONE) {
        cut_write(n, sim_chance(&n->random, permille) ? SIM_CUT_WHOLE
                                                      : SIM_CUT_SOME);
    }
}

void sim_node_kill(struct sim_node *n)
{
    if (n->up) {
        unfinished_write(n, 700);
        take_down(n, false);
        n->world->coverage.kills++;
    }
}

static void machine_off(struct sim_node *n)
{
    if (n->up) {
        take_down(n, true);
    }
    if (n->machine) {
        n->machine = false;
        sim_disk_power_off(n->disk);
        sim_net_machine(n->world->net, n->id, false);
        n->world->coverage.power_losses++;
    }
}

void sim_node_power_off(struct sim_node *n, enum sim_power how)
{
    if (how != SIM_POWER_NOW && n->up) {
        n->power = how; /* lose_power() does it during the write */
        return;
    }
    if (n->up) {
        unfinished_write(n, 300);
    }
    machine_off(n);
}

/* Loses power during a write. */
static void lose_power(struct sim_node *n)
{
    static const enum sim_cut cuts[SIM_POWERS_N] = {
        [SIM_POWER_LOST] = SIM_CUT_NONE,
        [SIM_POWER_KEPT] = SIM_CUT_WHOLE,
        [SIM_POWER_TORN] = SIM_CUT_TORN};
    cut_write(n, cuts[n->power]);
    machine_off(n);
}

void sim_node_fini(struct sim_node *n)
{
    if (n->up) {
        take_down(n, true);
    }
    sim_disk_free(n->disk);
    n->disk = NULL;
    if (n->image != NULL) {
        sim_disk_free(n->image);
        n->image = NULL;
    }
    if (n->lost != NULL) {
        sim_disk_free(n->lost);
        n->lost = NULL;
    }
}

/* Keeps the first disk that was lost, since it has the node's promises. */
static void forget(struct sim_node *n, struct sim_disk *has_now)
{
    if (n->lost == NULL) {
        n->lost = n->disk;
    } else {
        sim_disk_free(n->disk);
    }
    n->disk = has_now;
    n->forgot = true;
    n->anew = false;
}

bool sim_node_keeps_out(const struct sim_node *n)
{
    return n->forgot && !n->anew;
}

void sim_node_wipe(struct sim_node *n)
{
    if (!n->up) {
        forget(n, sim_disk_new(1000 + ++n->world->incarnations));
        n->world->coverage.wipes++;
    }
}

void sim_node_image(struct sim_node *n)
{
    if (n->image != NULL) {
        sim_disk_free(n->image);
    }
    n->image = sim_disk_copy(n->disk);
}

void sim_node_restore(struct sim_node *n)
{
    if (!n->up && n->image != NULL) {
        forget(n, n->image);
        n->image = NULL;
        n->world->coverage.images++;
    }
}

void sim_node_rot(struct sim_node *n, uint32_t row)
{
    struct sim_disk_counts counts;
    sim_disk_counts(n->disk, &counts);
    if (!n->up && counts.rows_n > 0 &&
        sim_disk_rot(n->disk, row % counts.rows_n)) {
        n->forgot = true;
        n->rotten = true;
    }
}

void sim_node_stop(struct sim_node *n)
{
    if (n->up && !n->stopping) {
        n->stopping = true;
        sim_node_wake(n, n->world->now_us);
    }
}

void sim_node_pause(struct sim_node *n, bool paused)
{
    if (n->up && n->paused != paused) {
        n->paused = paused;
        if (!paused) {
            sim_node_wake(n, n->world->now_us + n->rest_us);
            sim_node_disk(n);
            wake_machine(n);
        }
    }
}

void sim_node_suspend(struct sim_node *n)
{
    if (n->up && !n->paused) {
        const uint64_t now_us = n->world->now_us;
        n->rest_us = min_u64(max_u64(n->run_us, now_us) - now_us, WAIT_US);
        n->run_us = UINT64_MAX;
        sim_queue_drop(&n->world->queue, &n->run_place);
        n->paused = true;
        n->asleep = true;
        sim_net_unread(n->world->net, n->id, true);
    }
}

bool sim_node_leads(const struct sim_node *n)
{
    return n->up && raft_role_now(node_raft(n->real)) == RAFT_LEADER;
}

/* --- the disk ------------------------------------------------------------- */

static void written(void *arg, uint64_t serial, uint64_t b)
{
    struct sim_node *n = arg;
    (void)b;
    if (!n->up || serial != n->write_serial) {
        return;
    }
    n->write_planned = false;
    if (n->faults.stalled || n->paused) {
        return; /* sim_node_disk() continues afterwards */
    }
    if (n->power != SIM_POWER_NOW) {
        lose_power(n);
        return;
    }
    if (n->faults.eio == SIM_EIO_READ) {
        /* LMDB reads pages through its map before it writes them. */
        n->world->coverage.eio_abort++;
        take_down(n, false);
        ended(n, "SIGBUS: reading failed: Input/output error");
        return;
    }
    if (n->faults.failure != STORE_FAILURE_NONE) {
        n->world->coverage.enospc_leader +=
            n->faults.failure == STORE_FAILURE_DISK_FULL &&
            !sim_store_failed(n->store) && sim_node_leads(n);
        sim_store_fail_in(n->store, n->faults.eio);
        sim_store_fail(n->store, n->faults.failure,
                       n->faults.failure == STORE_FAILURE_DISK_FULL
                           ? "writing failed: the disk is full"
                           : "writing or syncing failed: Input/output error");
        (void)sim_store_write(n->store);
        n->writing_n = 0;
    } else {
        while (n->writing_n > 0) {
            n->writing_n--;
            (void)sim_store_write(n->store);
        }
        oracle_stored(n);
        disaster_stored(n);
    }
    sim_node_wake(n, n->world->now_us);
    sim_node_disk(n);
}

void sim_node_disk(struct sim_node *n)
{
    const struct sim_options *o = &n->world->options;
    if (!n->up || n->paused || n->faults.stalled || n->write_planned) {
        return;
    }
    if (n->writing_n == 0) {
        /* Like the real writer, combine all waiting batches into one
         * transaction. */
        n->writing_n = sim_store_begin(n->store);
    }
    if (n->writing_n == 0) {
        if (sim_store_has_news(n->store)) {
            sim_node_wake(n, n->world->now_us);
        }
        return;
    }
    uint64_t us = sim_between(&n->random, o->disk_min_us, o->disk_max_us);
    us *= n->faults.slow > 0 ? n->faults.slow : 1;
    n->write_planned = true;
    sim_world_later(n->world, us,
                    &(struct sim_event){
                        .happen = written, .arg = n, .a = ++n->write_serial});
}

/* --- turns ---------------------------------------------------------------- */

static void plan(struct sim_node *n)
{
    uint64_t at_us = UINT64_MAX;
    uint64_t deadline_ms = turn_deadline_ms(n->real);
    if (n->inputs != NULL || sim_store_has_news(n->store)) {
        at_us = n->busy_us;
    } else if (deadline_ms != UINT64_MAX) {
        at_us = max_u64(sim_clock_when_us(&n->clock, deadline_ms), n->busy_us);
    }
    if (at_us != UINT64_MAX) {
        sim_node_wake(n, at_us);
    }
}

static bool after_turn(struct sim_node *n)
{
    const char *fatal = node_fatal(n->real);
    char why[512];
    if (fatal != NULL) {
        n->world->coverage.eio_abort +=
            sim_store_failed(n->store) && n->faults.failure == STORE_FAILURE_IO;
        (void)snprintf(why, sizeof why, "%s", fatal);
        take_down(n, false);
        ended(n, why);
        return false;
    }
    if (n->stopping && node_stopped(n->real)) {
        /* like store_close() */
        while (sim_store_write(n->store)) {
        }
        oracle_stored(n);
        take_down(n, false);
        ended(n, "stopped");
        return false;
    }
    return true;
}

static void taken(struct sim_node *n, const struct transport_input *input)
{
    if (input->type == TRANSPORT_PEER_FRAME) {
        cover_peer_takes(n, input->node, input->body);
        oracle_peer_takes(n, input->node, input->body);
    } else if (input->type == TRANSPORT_CLIENT_FRAME) {
        cover_client_takes(n, input->conn, input->body);
        oracle_client_takes(n, input->conn, input->body);
        tenants_request(n->world->tenants, n, input->conn, input->body);
    }
}

static void one_turn(struct sim_node *n)
{
    struct transport_input input;
    struct store_event event;
    uint64_t inputs = 0;
    turn_begin(n->real, now_ms(n), wall_ms(n));
    if (n->stopping) {
        node_stop(n->real);
    }
    while (store_next(n->store, &event)) {
        turn_store(n->real, &event);
    }
    bool room = turn_has_space(n->real);
    while (turn_takes_more(n->real) &&
           sim_transport_next(n->transport, room, &input)) {
        turn_clock(n->real, now_ms(n));
        if (n->world->epilogue) {
            if (!overload_refuses(n, &input)) {
                turn_input(n->real, &input);
            }
            continue;
        }
        taken(n, &input);
        if (!overload_refuses(n, &input)) {
            turn_input(n->real, &input);
        }
        if (input.type == TRANSPORT_PEER_FRAME) {
            oracle_peer_taken(n);
        }
        oracle_bond(n, &input);
        inputs++;
    }
    turn_end(n->real);
    ASSERT(sim_transport_flushed(n->transport));
    n->turns++;
    n->busy_us = n->world->now_us +
                 (TURN_US + inputs * INPUT_US) * (n->slow > 0 ? n->slow : 1);
}

static void run(void *arg, uint64_t a, uint64_t b)
{
    struct sim_node *n = arg;
    (void)a;
    (void)b;
    ASSERT(n->up);
    n->run_us = UINT64_MAX;
    if (n->paused) {
        return;
    }
    one_turn(n);
    if (n->world->epilogue) {
        disaster_turn(n);
    } else {
        oracle_turn(n);
    }
    if (after_turn(n)) {
        sim_node_disk(n);
        plan(n);
    }
}

void sim_node_wake(struct sim_node *n, uint64_t at_us)
{
    at_us = max_u64(max_u64(at_us, n->busy_us), n->world->now_us);
    if (!n->up || n->paused || at_us >= n->run_us) {
        return;
    }
    n->run_us = at_us;
    sim_queue_put(
        &n->world->queue,
        &(struct sim_event){
            .at_us = at_us, .happen = run, .arg = n, .place = &n->run_place});
}
