#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "domain/older_texts.h"
#include "node/node_state.h"
#include "raft/config.h"

/* After this many election timeouts, founders that started together have
 * agreed. */
#define FOUND_ELECTIONS 10u

/* The part of memory for one turn that most turns use; whole pages. */
#define SCRATCH_KEPT_BYTES ((size_t)256 << 10)

/* Watched groups may take this part of the size of the registry's memory, and
 * always these bytes. */
#define GROUPS_SHARE     8u
#define GROUPS_BYTES_MIN ((uint64_t)4 << 20)

/* Creates a node from the store's content, and closes it. */

static uint64_t groups_bytes(const struct node *n)
{
    const uint64_t max = n->options.registry_bytes_max;
    const uint64_t registry =
        min_u64(n->registry_memory_bytes, max != 0 ? max : UINT64_MAX);
    return max_u64(registry / GROUPS_SHARE, GROUPS_BYTES_MIN);
}

static bool take_memory(struct node *n)
{
    const struct node_options *o = &n->options;
    n->registry_memory_bytes = registry_bytes(&o->registry_limits);
    n->registry_memory = reserve_take(n->registry_memory_bytes);
    n->deadlines_memory_bytes =
        deadlines_bytes(registry_pool_sizes(&o->registry_limits).leases_n);
    n->deadlines_memory = reserve_take(n->deadlines_memory_bytes);
    n->raft_memory = reserve_take(raft_bytes());
    n->entries = entries_new(o->entries_n, o->entries_bytes);
    n->history = history_new(o->events_bytes);
    n->holders = holders_new(o->events_bytes / 4, o->seed);
    n->watches = watches_new(o->watches_max, o->watches_per_connection_max);
    if (n->watches != NULL) {
        watches_fit_groups(n->watches, groups_bytes(n));
    }
    n->frame = reserve_take(FRAME_SCRATCH_BYTES);
    n->command = reserve_take(FRAME_CLIENT_BYTES_MAX);
    node_queue_init(n);
    node_meters_init(n);
    return n->registry_memory != NULL && n->deadlines_memory != NULL &&
           n->raft_memory != NULL && n->entries != NULL && n->history != NULL &&
           n->holders != NULL && n->watches != NULL && n->frame != NULL &&
           n->command != NULL && reserve_arena(&n->input, ARENA_INPUT_BYTES) &&
           reserve_arena(&n->apply, ARENA_APPLY_BYTES) &&
           reserve_arena(&n->answer, ARENA_ANSWER_BYTES) &&
           node_pending_init(n) && node_reads_init(n) && node_duties_init(n) &&
           node_timeline_init(n);
}

static void say_no_memory(const struct node *n, char *error, size_t error_bytes)
{
    struct registry_limits small = n->options.registry_limits;
    small.capacity_percent = 1;
    (void)snprintf(error, error_bytes,
                   "the system refuses to reserve this node's memory, of which "
                   "the registry takes %zu MiB (%zu MiB with capacity-percent "
                   "= 1): lower capacity-percent, map-mb and queue-mb, or "
                   "allow more (ulimit -v and -d, vm.overcommit_memory)",
                   n->registry_memory_bytes >> 20,
                   registry_bytes(&small) >> 20);
}

static void shrink_scratch(uint8_t *memory, size_t bytes_n)
{
    ASSERT(bytes_n > SCRATCH_KEPT_BYTES);
    reserve_give_back(memory + SCRATCH_KEPT_BYTES,
                      bytes_n - SCRATCH_KEPT_BYTES);
}

void node_shrink(struct node *n)
{
    const struct arena *arenas[] = {&n->input, &n->apply, &n->answer};
    for (size_t i = 0; i < countof(arenas); i++) {
        shrink_scratch(arenas[i]->base, arenas[i]->n);
    }
    shrink_scratch(n->frame, FRAME_SCRATCH_BYTES);
}

/* Every founder writes the first configuration itself, as an identical entry:
 * index 1, term 1, no addresses. */
static void bootstrap(struct node *n, struct raft_boot *boot,
                      struct raft_config *out)
{
    uint8_t data[1024];
    *out = (struct raft_config){.index = 1};
    for (uint32_t i = 0; i < n->options.members_n; i++) {
        out->voters.ids[out->voters.n++] = n->options.members[i].id;
    }
    size_t len = wire_config(out, (struct wire_members){NULL, 0, 0}, data,
                             sizeof data, &n->answer);
    ASSERT(len > 0);
    struct store_entry entry = {.index = 1,
                                .term = 1,
                                .kind = RAFT_CONFIG,
                                .time_ms = 1,
                                .data = {data, len}};
    entry.chain = store_chain(0, &entry);
    store_put_hard_state(n->store, 1, 0);
    node_append_entry(n, &entry);
    boot->term = 1;
    boot->last = 1;
    boot->commit = 1;
    boot->withhold = false;
}

static bool boot_config(struct node *n, const struct store_boot *found,
                        struct raft_boot *boot)
{
    Pb__ConfigData *message = NULL;
    if (found->checkpoint.index == 0) {
        return true;
    }
    struct bytes config = found->checkpoint_config;
    if (config.n == 0 || config.n > CONFIG_BYTES_MAX ||
        !wire_to_config(config, found->checkpoint_config_index, &n->answer,
                        &boot->snapshot_config, &message)) {
        return false;
    }
    node_members_learn(n, message);
    node_checkpoint_set(n, &(struct store_checkpoint){
                               .pos = found->checkpoint,
                               .chain = found->checkpoint_chain,
                               .hash = found->checkpoint_hash,
                               .time_ms = found->checkpoint_time_ms,
                               .config = config,
                               .config_index = found->checkpoint_config_index,
                               .layered = found->layered,
                           });
    return true;
}

static struct raft_options raft_options_of(const struct node_options *o)
{
    return (struct raft_options){
        .id = o->id,
        .election_ms = o->election_ms,
        .heartbeat_ms = o->heartbeat_ms,
        /* A quorum lease of two heartbeats is renewed in time. Only lease reads
         * need more: they must bear a slow network without a round. */
        .binds_ms = o->lease_reads ? 0 : (uint32_t)(2 * o->heartbeat_ms),
        .clock_drift_ppm = o->clock_drift_ppm,
        .inflight_max = o->inflight_max,
        .append_entries_max = o->append_entries_max,
        .seed = o->seed,
        .prevote = true,
        .check_quorum = true,
        .found_together = true,
    };
}

/* Returns the first entry of the log that is kept from before the checkpoint,
 * for slow peers; 0: none. The term of the entry before it is lost, so this
 * entry serves as the base of the core's log. It must not be older than the
 * checkpoint's configuration, the only one known. */
static raft_index base_of(const struct store_boot *found)
{
    bool kept = found->first > 0 && found->first <= found->last.index &&
                found->first <= found->checkpoint.index;
    return kept ? max_u64(found->first, found->checkpoint_config_index) : 0;
}

static struct tail_seen *tail_seen_of(struct node *n, raft_id node)
{
    for (uint32_t i = 0; i < n->tail.n; i++) {
        if (n->tail.seen[i].node == node) {
            return &n->tail.seen[i];
        }
    }
    if (n->tail.n == countof(n->tail.seen)) {
        return NULL;
    }
    struct tail_seen *made = &n->tail.seen[n->tail.n++];
    *made = (struct tail_seen){.node = node};
    return made;
}

/* A voter being removed remains an old voter until that is committed. Only then
 * a configuration without it exists. (A learner has promised nothing.) */
static void remember_gone(struct tail_seen *last,
                          const struct raft_config *config)
{
    last->gone =
        last->gone || (last->removed && !config_votes(config, last->node));
}

/* Records the last node with each number, as far as the end of the log says.
 * Until that is applied, no other node may use the number. */
static void remember_seen(struct node *n, struct bytes data)
{
    const Pb__Command *c = codec_decode_command(data, &n->answer);
    if (c == NULL || c->op_case != PB__COMMAND__OP_NODE_SEEN) {
        return;
    }
    const Pb__NodeSeen *seen = c->node_seen;
    struct tail_seen *last = tail_seen_of(n, seen->node);
    if (last == NULL) {
        return;
    }
    if (seen->incarnation == 0) {
        last->removed = true;
        remember_gone(last, raft_config_now(n->raft));
    } else {
        *last = (struct tail_seen){.node = seen->node,
                                   .past = {seen->incarnation,
                                            {seen->own, seen->boot},
                                            seen->commands}};
    }
}

const struct tail_seen *node_tail_seen(const struct node *n, raft_id node)
{
    for (uint32_t i = 0; n->applied < n->tail.last && i < n->tail.n; i++) {
        if (n->tail.seen[i].node == node) {
            return &n->tail.seen[i];
        }
    }
    return NULL;
}

struct bootstrap node_bootstrap(const struct node *n)
{
    struct node_past record = {.incarnation = 0};
    bool pending = false;
    if (n->applied >= BOOTSTRAP_INDEX) {
        (void)registry_node(n->registry, BOOTSTRAP_NODE, &record);
    } else if (n->tail.last >= BOOTSTRAP_INDEX) {
        /* A restarted node applies nothing until it hears a leader. */
        const struct tail_seen *logged = node_tail_seen(n, BOOTSTRAP_NODE);
        record = logged != NULL ? logged->past : record;
    } else {
        pending = n->options.bootstrap_random != 0 && n->options.floor == 0;
    }
    return (struct bootstrap){.id = record.incarnation,
                              .pending = pending,
                              .leaderless = raft_leader(n->raft) == 0};
}

static void remember_members(struct node *n, const struct raft_config *config)
{
    for (uint32_t i = 0; i < n->tail.n; i++) {
        remember_gone(&n->tail.seen[i], config);
    }
}

/* Tells the core about every entry of the stored log, and keeps the data of the
 * last ones. */
static bool boot_entries(struct node *n, const struct store_boot *found)
{
    struct store_entry entry;
    raft_index base = base_of(found);
    raft_index at = base != 0 ? base : found->first;
    entries_reset(n->entries, found->checkpoint, found->checkpoint_chain);
    if (found->last.index == 0 || found->first > found->last.index) {
        return true;
    }
    /* The last call returns false and ends the store's walk. */
    while (store_boot_entry(n->store, at, &entry)) {
        struct raft_config config;
        struct raft_entry e = {entry.term, entry.kind, NULL};
        arena_reset(&n->answer);
        if (entry.kind == RAFT_CONFIG) {
            Pb__ConfigData *message = NULL;
            if (!wire_to_config(entry.data, entry.index, &n->answer, &config,
                                &message)) {
                return false;
            }
            if (at > found->checkpoint.index) {
                node_members_learn(n, message);
            }
            remember_members(n, &config);
            e.config = &config;
        }
        if (entry.kind == RAFT_NORMAL && at > found->checkpoint.index) {
            remember_seen(n, entry.data);
        }
        if (at == base) {
            entries_reset(n->entries, (struct raft_pos){at - 1, 0}, 0);
        } else {
            raft_boot_entry(n->raft, &e);
        }
        entries_append(n->entries, &entry);
        at++;
    }
    return at == found->last.index + 1;
}

/* Starts each node's campaign numbers far from those of earlier starts and of
 * old copies of its disk. */
static uint64_t campaigns_from(const struct store_boot *found)
{
    return found->lineage.own + ((uint64_t)found->boot << 32);
}

/* Gives hard state, log and configuration to the core. The core's log starts at
 * the first stored entry, or after the checkpoint. */
static bool boot_raft(struct node *n, const struct store_boot *found)
{
    struct raft_boot boot = {.term = found->term,
                             .vote = found->vote,
                             .last = found->last.index,
                             .commit = found->checkpoint.index,
                             .campaigns_from = campaigns_from(found),
                             .withhold = !found->fresh,
                             .promise_ms = found->promise_ms};
    struct raft_options options = raft_options_of(&n->options);
    bool first = found->fresh && !n->options.join;
    if (!boot_config(n, found, &boot)) {
        return false;
    }
    boot.snapshot = found->checkpoint;
    boot.commit = max_u64(boot.commit, found->last.index > 0 ? 1 : 0);
    if (base_of(found) != 0) {
        struct store_entry entry;
        if (!store_boot_entry(n->store, base_of(found), &entry)) {
            return false;
        }
        boot.snapshot = (struct raft_pos){entry.index, entry.term};
    }
    struct raft_config founders;
    if (first) {
        entries_reset(n->entries, (struct raft_pos){0, 0}, 0);
        bootstrap(n, &boot, &founders);
    }
    n->raft = raft_init(n->raft_memory, &options, &boot);
    if (first) {
        struct raft_entry entry = {1, RAFT_CONFIG, &founders};
        raft_boot_entry(n->raft, &entry);
    } else if (!boot_entries(n, found)) {
        return false;
    }
    raft_booted(n->raft, n->now_ms);
    node_members_told(n);
    return true;
}

static bool boot_all(struct node *n, const struct store_boot *found)
{
    n->me = (struct peer_self){found->incarnation, found->boot, found->lineage,
                               node_commands_offered(n)};
    node_passed_on_init(n, &n->me);
    n->promise_ms = found->promise_ms;
    node_events_reset(n, found->events_from, found->events_last);
    node_erase_init(n, found);
    node_timeline_start(n, &found->timeline);
    n->tail.last = found->last.index;
    n->clock_base_cluster_ms = max_u64(found->checkpoint_time_ms, 1);
    n->clock_base_ms = n->now_ms;
    if (!boot_raft(n, found)) {
        node_die(n, "the log or the checkpoint on disk has an invalid "
                    "configuration: start this node empty, and run baton "
                    "member replace");
        return false;
    }
    node_clock_observe(
        n, max_u64(entries_time_ms(n->entries), found->checkpoint_time_ms));
    node_batches_init(n, found->last);
    const struct census census = census_of(found->rows_n);
    if (!node_load_rows(n, &census)) {
        return false;
    }
    if (!node_draw(n)) {
        node_die(n, "the identity file can't be written");
        return false;
    }
    return true;
}

void node_founding_heard(struct node *n, struct catchup *c, bool elder)
{
    bool held = false;
    c->elder = elder;
    for (uint32_t i = 0; i < countof(n->catchups); i++) {
        held = held || n->catchups[i].elder;
    }
    raft_founding_hold(n->raft, held);
}

static raft_id elder_of(const struct node *n)
{
    for (uint32_t i = 0; i < countof(n->catchups); i++) {
        if (n->catchups[i].elder) {
            return n->catchups[i].node;
        }
    }
    return 0;
}

static void say_unfounded(struct node *n)
{
    const raft_id elder = elder_of(n);
    char why[320] =
        "all first nodes must run, and each must confirm that it has no data: "
        "start them. If the cluster has run before, this node isn't using the "
        "data directory that it had: stop it, and check its disk. If the data "
        "is lost, see docs/operate/recovery.md";
    if (elder != 0) {
        (void)snprintf(why, sizeof why,
                       "node %u runs, but isn't in this node's `peers`. If the "
                       "cluster has run before, this node's disk is missing: "
                       "stop it, and check its disk. If not, give all nodes "
                       "the same `peers`, and start them again",
                       elder);
    }
    node_alarm(n, PB__ALARM_KIND__ALARM_NOT_FOUNDED, n->options.id,
               SAYS_NOT_FOUNDED " yet: %s", why);
}

void node_founding_tick(struct node *n)
{
    const bool waits =
        raft_founding(n->raft) && raft_leader(n->raft) == 0 &&
        n->now_ms >= n->started_ms + FOUND_ELECTIONS * n->options.election_ms;
    if (waits && !n->quarantined) {
        say_unfounded(n);
    } else if (!waits && n->unfounded) {
        node_alarms_end(n, n->options.id);
    }
    n->unfounded = waits;
}

static int by_member_id(const void *a, const void *b)
{
    raft_id x = ((const struct node_member *)a)->id;
    raft_id y = ((const struct node_member *)b)->id;
    return x < y ? -1 : x > y;
}

static void set_settings(struct node *n)
{
    const struct node_options *o = &n->options;
    int len = snprintf(n->settings, sizeof n->settings,
                       "election-ms=%llu heartbeat-ms=%llu clock-drift-ppm=%u "
                       "checkpoint-entries=%u",
                       (unsigned long long)o->election_ms,
                       (unsigned long long)o->heartbeat_ms, o->clock_drift_ppm,
                       o->checkpoint_entries);
    ASSERT(len > 0 && (size_t)len < sizeof n->settings);
    n->settings_agree = true;
}

struct node *node_open(const struct node_options *options,
                       const struct node_start *start, char *error,
                       size_t error_bytes)
{
    ASSERT((options->pending_max & (options->pending_max - 1)) == 0);
    ASSERT((options->reads_max & (options->reads_max - 1)) == 0);
    struct node *n = calloc(1, sizeof *n);
    if (n == NULL) {
        (void)snprintf(error, error_bytes, "out of memory");
        return NULL;
    }
    n->options = *options;
    set_settings(n);
    qsort(n->options.members, n->options.members_n,
          sizeof n->options.members[0], by_member_id);
    node_addresses_init(n);
    n->store = start->store;
    n->now_ms = start->now_ms;
    n->last_turn_ms = start->now_ms;
    n->started_ms = start->now_ms;
    if (!take_memory(n)) {
        say_no_memory(n, error, error_bytes);
        node_close(n);
        return NULL;
    }
    if (!boot_all(n, start->boot)) {
        (void)snprintf(error, error_bytes, "%s", n->fatal);
        node_close(n);
        return NULL;
    }
    return n;
}

uint32_t node_commands_offered(const struct node *n)
{
    const struct node_options *o = &n->options;
    return o->commands_held != 0 ? o->commands_held : o->commands;
}

struct lineage node_lineage(const struct node *n)
{
    return n->me.lineage;
}

const char *node_settings(const struct node *n)
{
    return n->settings;
}

void node_set_transport(struct node *n, struct transport *transport,
                        uint64_t now_ms)
{
    n->transport = transport;
    n->now_ms = now_ms;
    node_members_changed(n);
}

void node_close(struct node *n)
{
    if (n == NULL) {
        return;
    }
    node_passed_on_fini(n);
    node_access_fini(n);
    peer_status_fini(n);
    node_relays_fini(n);
    reserve_release(n->registry_memory, n->registry_memory_bytes);
    reserve_release(n->deadlines_memory, n->deadlines_memory_bytes);
    reserve_release(n->raft_memory, raft_bytes());
    reserve_release(n->frame, FRAME_SCRATCH_BYTES);
    reserve_release(n->command, FRAME_CLIENT_BYTES_MAX);
    node_reads_fini(n);
    node_why_fini(n);
    node_timeline_fini(n);
    node_pending_fini(n);
    node_queue_fini(n);
    node_meters_fini(n);
    node_duties_fini(n);
    reserve_release(n->input.base, ARENA_INPUT_BYTES);
    reserve_release(n->apply.base, ARENA_APPLY_BYTES);
    reserve_release(n->answer.base, ARENA_ANSWER_BYTES);
    entries_free(n->entries);
    history_free(n->history);
    holders_free(n->holders);
    watches_free(n->watches);
    free(n);
}
