#include "sim/run.h"

#include <malloc.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "sim/chaos/changes.h"
#include "sim/chaos/chaos.h"
#include "sim/chaos/lasting.h"
#include "sim/chaos/subject.h"
#include "sim/chaos/trigger.h"
#include "sim/history/history.h"
#include "sim/recovery/disaster.h"
#include "sim/relay/page_oracle.h"
#include "sim/relay/relay_chaos.h"
#include "sim/relay/relay_world.h"
#include "sim/report/trace.h"
#include "sim/rules/cover.h"
#include "sim/rules/oracle.h"
#include "sim/scenario/action.h"
#include "sim/shared/shared_oracle.h"
#include "sim/tenants/tenants.h"
#include "sim/world/operator.h"
#include "sim/world/program.h"

/* With fewer answers a run proves nothing. A run with few calls needs
 * answers to a tenth of them. */
#define OPS_MIN     20u
#define LARGE_BYTES (128 << 10)

/* L12: the time that the guarantees promise, and a watch's largest delay. */
#define PROGRESS_US      (30 * SIM_S)
#define PROGRESS_LATE_US (10 * SIM_S)
/* L12: rights that come and go are no progress, so they must last this long. */
#define STEADY_US (5 * SIM_S)

static struct sim_result *result;

/* Adds to a failure that the scenario went beyond what Baton promises, so the
 * fault isn't Baton's. */
__attribute__((format(printf, 2, 3))) static void
excuse(struct sim_failure *f, const char *format, ...)
{
    const size_t n = strlen(f->text);
    va_list args;
    va_start(args, format);
    (void)vsnprintf(f->text + n, sizeof f->text - n, format, args);
    va_end(args);
    f->excused = true;
}

static void say_drift(struct sim_world *w)
{
    const uint32_t told_ppm = sim_node_drift_ppm(&w->options);
    if (w->failure.verdict != SIM_PASS && w->drift_ppm > told_ppm) {
        excuse(&w->failure,
               "; but a clock was wrong by %g%%, and \"set drift\" allows "
               "%g%%: no promise holds beyond that",
               w->drift_ppm / 1e4, told_ppm / 1e4);
    }
}

static void say_lost(struct sim_world *w)
{
    const struct sim_members now = oracle_members(w);
    const uint32_t voters = sim_members_voters(&now);
    struct sim_failure *f = &w->failure;
    uint32_t lost_n = 0;
    for (raft_id id = 1; id <= w->nodes_n; id++) {
        lost_n += (voters >> id & 1) != 0 && sim_node_keeps_out(&w->nodes[id]);
    }
    if (f->verdict != SIM_PASS && 2 * lost_n > sim_members_n(voters)) {
        excuse(f,
               "; but %u of %u voters had lost their data, and no promise "
               "holds once a majority has",
               lost_n, sim_members_n(voters));
    }
}

static void fill_in(struct sim_world *w, struct sim_result *out)
{
    const struct sim_gap gap = oracle_unavailable(w);
    struct sim_net_stats net;
    sim_net_stats(w->net, &net);
    w->coverage.frames_lost = net.lost;
    w->coverage.frames_doubled = net.doubled;
    w->coverage.frames_overtaken = net.overtaken;
    w->coverage.frames_damaged = net.damaged;
    w->coverage.frames_held = net.held;
    cover_end(w);
    trace_end(w);
    say_lost(w);
    say_drift(w);
    out->failure = w->failure;
    out->coverage = w->coverage;
    out->options = w->options;
    out->simulated_us = w->now_us;
    out->events_n = w->events_n;
    out->trace_hash = w->trace_hash;
    out->overlap_ms = oracle_overlap_ms(w);
    out->unavailable_ms = gap.us / SIM_MS;
    out->unavailable_from_us = gap.from_us;
    out->commits = oracle_committed(w);
}

/* An ASSERT that fails in the product fails the run. */
void assert_failed(const char *condition, const char *file, int line,
                   const char *function)
{
    struct sim_world *w = sim_world_now();
    if (w != NULL && result != NULL) {
        w->failure.verdict = SIM_PASS;
        sim_world_fail(w, SIM_UNSAFE, "ASSERT", "%s:%d: %s: %s", file, line,
                       function, condition);
        fill_in(w, result);
    } else {
        (void)fprintf(stderr, "baton-sim: %s:%d: %s: ASSERT(%s)\n", file, line,
                      function, condition);
    }
    _exit(1);
}

/* --- liveness ------------------------------------------------------------- */

/* Updates the progress once per simulated second, for the process that waits
 * for the result. */
static bool run_until(struct sim_world *w, uint64_t until_us)
{
    while (w->now_us < until_us) {
        result->reached_us = w->now_us;
        if (!sim_world_run(w, min_u64(w->now_us + SIM_S, until_us))) {
            return false;
        }
    }
    return true;
}

/* Continues the run and looks after the healed nodes. */
static bool go_on(struct sim_world *w, uint64_t us)
{
    uint64_t until = w->now_us + us;
    while (w->now_us < until) {
        result->reached_us = w->now_us;
        sim_tend(w);
        if (!sim_world_run(w, min_u64(w->now_us + 100 * SIM_MS, until))) {
            return false;
        }
    }
    return true;
}

/* L1: 12 election timeouts, each up to twice election_ms. Before them,
 * restarted nodes withhold their votes for election_ms; meanwhile silent
 * streams are given up and redialled within a second. */
static uint64_t leader_within_ms(const struct sim_world *w)
{
    const uint64_t election_ms = w->options.election_ms;
    return 12 * 2 * election_ms + election_ms + pulse_limit_ms(election_ms) +
           1000;
}

/* A leader outside of the core counts, too: L4 checks whether it serves. */
static bool await_leader(struct sim_world *w)
{
    const uint64_t within_ms = leader_within_ms(w);
    uint64_t until = w->now_us + within_ms * SIM_MS;
    while (w->now_us < until && sim_world_leader(w) == NULL) {
        if (!go_on(w, 100 * SIM_MS)) {
            return false;
        }
    }
    if (sim_world_leader(w) == NULL) {
        sim_world_fail(w, SIM_NOT_LIVE, "L1",
                       "a majority works, but has no leader after %llu ms",
                       (unsigned long long)within_ms);
        return false;
    }
    return true;
}

/* Without the elections that a requested transfer caused: a transfer that was
 * requested while there was no leader may run now. */
static uint64_t elections_of(const struct sim_world *w)
{
    return w->coverage.elections - w->coverage.transfer_done;
}

/* L2: with a healthy majority, at most two elections happen in a minute,
 * whatever the other nodes do. Reelecting the same leader interrupts the
 * service as well, so it counts. One seed in eight watches for the whole
 * minute, because that takes long. */
static bool await_calm(struct sim_world *w)
{
    uint64_t elections = elections_of(w);
    const uint32_t seconds = w->options.seed % 8 == 0 ? 60 : 10;
    if (!go_on(w, (uint64_t)seconds * SIM_S)) {
        return false;
    }
    elections = elections_of(w) - elections;
    if (elections > 2) {
        sim_world_fail(w, SIM_NOT_LIVE, "L2",
                       "a majority works, but elected a leader %llu times in "
                       "%u s",
                       (unsigned long long)elections, seconds);
        return false;
    }
    return true;
}

/* A slow workload may make no call for seconds, which would prove nothing. */
static void ask_if_idle(struct sim_world *w)
{
    for (uint32_t i = 0; i < w->clients_n; i++) {
        if (w->clients[i]->ops_n == 0) {
            program_call(w->clients[i], SIM_OP_LEADER);
        }
    }
}

/* L4: clients get answers again. The leader may have to be replaced first;
 * after that two attempts are enough. call_oracle.c checks each call. */
static bool await_answers(struct sim_world *w)
{
    const uint64_t within_ms = leader_within_ms(w) + 2 * CALL_ATTEMPT_MS;
    uint64_t since = w->now_us;
    uint64_t until = since + within_ms * SIM_MS;
    while (w->now_us < until && oracle_answered_us(w) <= since + SIM_S) {
        if (w->now_us == since + 2 * SIM_S) {
            ask_if_idle(w);
        }
        if (!go_on(w, 100 * SIM_MS)) {
            return false;
        }
    }
    if (oracle_answered_us(w) <= since + SIM_S) {
        sim_world_fail(w, SIM_NOT_LIVE, "L4",
                       "a majority works and has a leader, but no client got "
                       "an answer in %llu ms",
                       (unsigned long long)within_ms);
        return false;
    }
    return true;
}

/* Three times the duration of the largest snapshot, if each row is a part of
 * its own: each part costs a round trip and a write. */
static uint64_t three_snapshots_us(const struct sim_world *w)
{
    const struct sim_options *o = &w->options;
    uint32_t rows_n = 0;
    for (raft_id id = 1; id <= w->nodes_n; id++) {
        struct sim_disk_counts counts;
        sim_disk_counts(w->nodes[id].disk, &counts);
        rows_n = counts.rows_n > rows_n ? counts.rows_n : rows_n;
    }
    return 3ull * rows_n * (2 * o->delay_max_us + o->disk_max_us);
}

/* L5: all running nodes reach the same state within 30 s after the load ends,
 * or within three times the duration of a snapshot. */
static bool await_convergence(struct sim_world *w, uint64_t since_us)
{
    uint64_t within_us = max_u64(30 * SIM_S, three_snapshots_us(w));
    uint64_t until = since_us + within_us;
    while (w->now_us < until && !oracle_converged(w)) {
        if (!go_on(w, 100 * SIM_MS)) {
            return false;
        }
    }
    if (!oracle_converged(w)) {
        sim_world_fail(w, SIM_NOT_LIVE, "L5",
                       "no fault is active, but the nodes' states still differ "
                       "after %llu ms",
                       (unsigned long long)(within_us / SIM_MS));
        return false;
    }
    return true;
}

/* Asks for the leader of each scope, each time through another client. Returns
 * the number of requests. */
static uint32_t ask_of_all(struct sim_world *w)
{
    const struct sim_options *o = &w->options;
    uint32_t asked = 0;
    for (uint32_t group = 0; group < o->groups_n; group++) {
        for (uint32_t device = 0; device <= o->devices_n; device++) {
            const bool whole_group = device == o->devices_n;
            asked += program_read(w->clients[asked % w->clients_n], group,
                                  whole_group ? 0 : device, whole_group);
        }
    }
    return asked;
}

/* S16, at the end: every client reads the state that the history implies.
 * Nothing else is requested meanwhile. */
static bool read_all(struct sim_world *w)
{
    const uint64_t before = w->coverage.reads;
    const uint32_t asked = ask_of_all(w);
    const uint64_t until = w->now_us + SIM_CALL_MS * SIM_MS;
    while (w->now_us < until && w->coverage.reads < before + asked) {
        if (!go_on(w, 100 * SIM_MS)) {
            return false;
        }
    }
    if (w->coverage.reads < before + asked) {
        sim_world_fail(w, SIM_NOT_LIVE, "L4",
                       "no fault is active, but of %u scopes only %llu could "
                       "be read in the end",
                       asked, (unsigned long long)(w->coverage.reads - before));
        return false;
    }
    return true;
}

/* L8, for every holder of a baton. A hand-off may be under way, and then the
 * new holder doesn't know yet. If its predecessor can't confirm that it has
 * stopped, the holder rightly waits for a TTL (guarantee 2), which may be
 * longer than our patience. */
static bool await_told(struct sim_world *w)
{
    const uint64_t rights_end = w->now_us + w->options.ttl_ms * SIM_MS;
    const uint64_t patience_end = w->now_us + 10 * SIM_S;
    uint64_t until = patience_end;
    while (w->now_us < until && !oracle_all_told(w)) {
        if (w->now_us < rights_end && oracle_any_waits(w)) {
            until = max_u64(until, w->now_us + SIM_S);
        }
        if (!go_on(w, 100 * SIM_MS)) {
            return false;
        }
    }
    w->coverage.excused_holder_waits += w->now_us > patience_end;
    oracle_told_end(w);
    return w->failure.verdict == SIM_PASS;
}

/* L4, for the operator: in a healthy cluster a membership change completes,
 * even if an earlier one was interrupted. */
static bool await_change(struct sim_world *w, struct changes *changes)
{
    uint64_t until = w->now_us + 30 * SIM_S;
    if (!changes_one(changes)) {
        return true;
    }
    while (w->now_us < until && sim_operator_busy(w->operator)) {
        if (!go_on(w, 100 * SIM_MS)) {
            return false;
        }
    }
    if (sim_operator_busy(w->operator)) {
        sim_world_fail(w, SIM_NOT_LIVE, "L4",
                       "no fault is active, but a change of members isn't done "
                       "after 30 s");
        return false;
    }
    return true;
}

/* P6, W4. A cooldown of 30 s may begin just before the load ends, and TCP may
 * still bring frames that a page sent to its last relay. */
static bool await_pages(struct sim_world *w)
{
    const uint64_t until = w->now_us + 60 * SIM_S;
    while (!relay_world_converged(w->relays, w->now_us >= until)) {
        if (w->now_us >= until || !go_on(w, 500 * SIM_MS)) {
            return w->failure.verdict == SIM_PASS;
        }
    }
    return true;
}

/* L12: within a minute, a time begins in which each device keeps a leader. */
static bool await_steady_leaders(struct sim_world *w)
{
    const uint64_t until = w->now_us + 60 * SIM_S;
    uint64_t since_us = w->now_us;
    while (w->relays != NULL && w->now_us < since_us + STEADY_US) {
        if (!page_oracle_devices_led(w->relays->oracle, w->now_us >= until)) {
            since_us = w->now_us;
        }
        if (since_us >= until || !go_on(w, 500 * SIM_MS)) {
            break;
        }
    }
    return w->failure.verdict == SIM_PASS;
}

/* Waits until no write or message is left. */
static bool await_delivery(struct sim_world *w, uint64_t until_us)
{
    const struct delivery_deadlines deadlines = {
        until_us, until_us + lasting_watch_detour_us(w)};
    while (!relay_world_delivered(w->relays, deadlines)) {
        if (w->failure.verdict != SIM_PASS || !go_on(w, 100 * SIM_MS)) {
            return false;
        }
    }
    w->coverage.excused_watch_slow_link += w->now_us >= until_us + 100 * SIM_MS;
    return true;
}

/* L12, while faults last. The load runs for the first part of the promised
 * time, because a crawling node would catch up without it. */
static bool await_progress(struct sim_world *w)
{
    const uint64_t loaded_us =
        max_u64(w->now_us, w->served_us + PROGRESS_US - PROGRESS_LATE_US);
    const uint64_t until = loaded_us + PROGRESS_LATE_US + lasting_detours_us(w);
    bool goes = go_on(w, loaded_us - w->now_us);
    /* A watch that was just opened or reset needs a moment for its state. */
    for (uint32_t left = 20;
         goes && !oracle_watches_advance(w, PROGRESS_LATE_US, left == 0);
         left--) {
        goes = left > 0 && go_on(w, 100 * SIM_MS);
    }
    w->load_off = true;
    goes = goes && await_delivery(w, until) && await_told(w) &&
           await_pages(w) && await_steady_leaders(w);
    w->load_off = false;
    w->coverage.progress_judged += goes;
    return goes;
}

/* --- phases --------------------------------------------------------------- */

/* The parts of a run that the seed draws. */
struct drawn {
    struct chaos *chaos;
    struct changes *changes;
    struct trigger trigger;
    struct relay_chaos relays;
};

/* Where members change, such a node was wiped to be added again. */
static bool is_left_out(const struct sim_world *w, raft_id id)
{
    return !w->options.changes && sim_node_keeps_out(&w->nodes[id]);
}

/* Does what the node's alarm asks the operator to do. Until then the node
 * accepts clients but never hears from the cluster. */
static void remove_who_forgot(struct sim_world *w)
{
    for (raft_id id = 1; id <= w->nodes_n; id++) {
        if (is_left_out(w, id)) {
            sim_act(w, &(struct sim_action){.verb = SIM_CRASH, .a = id});
        }
    }
}

static void heal_all(struct sim_world *w)
{
    int64_t all = 0;
    for (raft_id id = 1; id <= w->nodes_n; id++) {
        all |= is_left_out(w, id) ? 0 : SIM_SET(id);
    }
    sim_act(w, &(struct sim_action){.verb = SIM_HEAL, .v = all});
}

static bool settle(struct sim_world *w, struct drawn *d,
                   const struct scenario *told)
{
    int64_t core = told == NULL ? 0 : (int64_t)told->core;
    w->load_off = false; /* the check is whether clients are served */
    core = core != 0 ? core : chaos_draw_core(d->chaos);
    w->faults_last = w->options.lasting;
    if (w->faults_last && (told == NULL || told->swarm)) {
        lasting_break(w, core);
    }
    sim_act(w, &(struct sim_action){.verb = SIM_HEAL, .v = core});
    trace_phase(w, TRACE_CORE_HEALED);
    if (!await_leader(w) || !await_answers(w)) {
        return false;
    }
    w->served_us = w->now_us;
    if (!await_calm(w)) {
        return false;
    }
    oracle_leases_served(w, w->served_us);
    if (w->faults_last && !await_progress(w)) {
        return false;
    }
    w->leaseless_us = lasting_defeats_leases(w) ? w->now_us : 0;
    w->faults_last = false;
    remove_who_forgot(w);
    heal_all(w);
    trace_phase(w, TRACE_ALL_HEALED);
    if (told == NULL) {
        chaos_image(d->chaos);
    }
    if (!go_on(w, 15 * SIM_S)) {
        return false;
    }
    uint64_t amid_change = oracle_committed(w);
    if (w->options.changes && !await_change(w, d->changes)) {
        return false;
    }
    amid_change = oracle_committed(w) - amid_change;
    w->quiet = true;
    uint64_t quiet_us = w->now_us;
    if (!go_on(w, 10 * SIM_S) || !await_convergence(w, quiet_us) ||
        !read_all(w) || !await_told(w) || !await_pages(w)) {
        return false;
    }
    /* Check these now: the node whose disk is rolled back next isn't healthy
     * any more. */
    oracle_leases_end(w);
    oracle_logs_end(w, amid_change);
    shared_oracle_end(w->shared);
    oracle_timelines_end(w, true);
    oracle_outages_end(w);
    return chaos_roll_back(d->chaos) && go_on(w, 10 * SIM_S) &&
           oracle_rolled_back(w);
}

/* All clients leave, and what they leave behind expires within two minutes;
 * kept messages within two and a half. After that nothing may happen for two
 * more minutes. */
static void idle(struct sim_world *w)
{
    struct sim_idle before;
    for (uint32_t i = 0; i < w->clients_n; i++) {
        sim_act(w, &(struct sim_action){.verb = SIM_CRASH,
                                        .a = w->clients[i]->host});
    }
    if (go_on(w, w->shared == NULL ? 120 * SIM_S : 150 * SIM_S)) {
        oracle_idle_begins(w, &before);
        (void)go_on(w, 120 * SIM_S);
        oracle_idle_ends(w, &before);
    }
}

/* Runs the faults, drawn or from a scenario, and then checks the recovery. */
static bool phases(struct sim_world *w, struct drawn *d,
                   const struct scenario *told)
{
    if (!run_until(w, w->now_us + w->options.chaos_us)) {
        return false;
    }
    chaos_stop(d->chaos);
    d->trigger.injector.on = false;
    tenants_calm(w->tenants);
    changes_stop(d->changes);
    d->relays.in.on = false;
    oracle_timelines_end(w, false);
    if (told == NULL ? !w->options.safety_only : told->settles) {
        if (!settle(w, d, told)) {
            return false;
        }
        oracle_end(w);
        oracle_leases_end(w);
        if (told == NULL && w->options.calm) {
            idle(w);
        }
        oracle_states_end(w);
    }
    return w->failure.verdict == SIM_PASS;
}

static void say(struct sim_world *w, raft_id node, const char *line)
{
    const double seconds = (double)w->now_us / 1e6;
    if (node == 0) {
        (void)fprintf(stderr, "%10.3f ---- %s\n", seconds, line);
    } else {
        (void)fprintf(stderr, "%10.3f %u: %s\n", seconds, node, line);
    }
}

static void start_all(struct sim_world *w)
{
    for (raft_id id = 1; id <= w->nodes_n; id++) {
        (void)sim_node_start(&w->nodes[id]);
    }
    for (uint32_t i = 0; i < w->clients_n; i++) {
        (void)sim_client_start(w->clients[i]);
    }
    relay_world_start(w->relays);
}

/* Takes large, mostly empty tables directly from the system, which provides
 * only the pages that are touched; malloc() would clear reused memory. This
 * only affects speed, and the malloc() of sanitizers refuses it. */
static void large_from_system(void)
{
    (void)mallopt(M_MMAP_THRESHOLD, LARGE_BYTES);
}

/* If no client got an answer, the absence of failures proves nothing. */
static void check_answers(struct sim_world *w)
{
    const struct sim_options *o = &w->options;
    const uint64_t calls = o->rate * o->chaos_us / SIM_S;
    const uint64_t wanted = min_u64(OPS_MIN, calls / 10);
    if (w->failure.verdict == SIM_PASS && w->coverage.ops_ok < wanted) {
        sim_world_fail(w, SIM_VACUOUS, "-",
                       "only %llu calls were answered: too few for a verdict",
                       (unsigned long long)w->coverage.ops_ok);
    }
}

void sim_run(const struct sim_plan *plan, struct sim_result *out)
{
    large_from_system();
    struct sim_world *w = sim_world_new(&plan->options);
    const struct scenario *told = plan->scenario;
    struct telling *telling = told == NULL ? NULL : telling_new(w, told);
    struct drawn d = {0};
    struct work_meter meter;
    w->log = plan->log ? say : NULL;
    w->requests = plan->requests;
    w->record = plan->record;
    trace_begin(w, plan->trace);
    result = out;
    w->disaster = disaster_new(w);
    trigger_init(&d.trigger, w);
    start_all(w);
    work_meter_start(&meter, w, &plan->work, &out->work);
    if (told != NULL || sim_world_run(w, subject_boot_us(&w->options))) {
        d.chaos = chaos_start(w, told == NULL || told->swarm);
        d.trigger.injector.on = true;
        d.changes = changes_start(w, told == NULL || told->swarm);
        relay_chaos_start(&d.relays, w, told == NULL || told->swarm);
        trace_phase(w, TRACE_CHAOS);
        if (phases(w, &d, told) && telling != NULL) {
            telling_end(telling);
        }
    }
    sim_history_check(w->history, w);
    check_answers(w);
    disaster_run(w->disaster);
    fill_in(w, out);
    out->idle_n = telling == NULL ? 0 : telling_idle(telling, out->idle);
    result = NULL;
    disaster_free(w->disaster);
    sim_world_free(w);
    telling_free(telling);
    chaos_free(d.chaos);
    changes_free(d.changes);
}
