#include <string.h>

#include "node/events/events.h"
#include "node/log/prefault.h"
#include "node/log/row_reader.h"
#include "node/node_state.h"

#define APPLY_READ_BYTES (1u << 20)

struct watch_env node_watch_env(struct node *n)
{
    return (struct watch_env){
        .transport = n->transport,
        .store = n->store,
        .registry = n->registry,
        .history = n->history,
        .holders = n->holders,
        .erasures = node_erasures(n),
        .arena = &n->answer,
        .frame = n->frame,
        .frame_bytes = FRAME_SCRATCH_BYTES,
        .cluster_ms = node_cluster_ms(n),
        .now_ms = n->now_ms,
        .applied = n->applied,
        /* The history doesn't tell what a recovery lost and changed. */
        .horizon = max_u64(node_events_from(n), n->options.floor + 1),
        .read_tag = TAG(TAG_WATCH, 0),
        .space_bytes = n->options.watch_space_bytes,
        .seed = n->options.seed,
        .alone = node_lags(n),
    };
}

/* --- leases of the current entry ------------------------------------------ */

/* Records a proof of life, if the registry accepted it as one. It ignores
 * duplicates and refused commands. */
static void lease_logged(struct node *n, uint64_t id, uint64_t time_ms)
{
    struct lease_view lease;
    if (registry_lease(n->registry, id, &lease) == BATON_OK && !lease.ended &&
        lease.touched_ms == time_ms) {
        /* A new leader may apply the entry long after it was written. The proof
         * counts from the entry's time. */
        uint64_t age_ms = node_cluster_ms(n) - time_ms;
        deadlines_logged(n->deadlines, lease.index, lease.ttl_ms, time_ms,
                         n->now_ms - min_u64(age_ms, n->now_ms));
    }
}

static void touched_logged(struct node *n, const Pb__Touched *touched,
                           uint64_t time_ms)
{
    uint64_t id = 0;
    for (size_t i = 0; i < touched->n_lease_deltas; i++) {
        struct lease_view lease;
        id += touched->lease_deltas[i];
        if (registry_lease(n->registry, id, &lease) == BATON_OK &&
            !lease.ended) {
            deadlines_touched_at(n->deadlines, lease.index, time_ms);
        }
    }
}

/* Returns the slot of the lease that a command may end, because afterwards it
 * can't be found. */
static uint32_t ending_slot(const struct node *n, const Pb__Command *command)
{
    struct lease_view lease;
    uint64_t id = 0;
    if (command->op_case == PB__COMMAND__OP_EXPIRE_LEASE) {
        id = command->expire_lease->lease;
    } else if (command->op_case == PB__COMMAND__OP_CLOSE_LEASE) {
        id = command->lease;
    }
    if (id == 0 || registry_lease(n->registry, id, &lease) != BATON_OK ||
        lease.ended) {
        return 0;
    }
    return lease.index;
}

static void leases_applied(struct node *n, const Pb__Command *command,
                           uint32_t ending, uint64_t time_ms)
{
    if (ending != 0) {
        struct lease_view lease;
        if (!registry_lease_at(n->registry, ending, &lease) || lease.ended) {
            deadlines_remove(n->deadlines, ending);
            return;
        }
    }
    if (command->lease != 0 && command->op_case != PB__COMMAND__OP_OPEN_LEASE) {
        lease_logged(n, command->lease, time_ms);
    }
    if (command->op_case == PB__COMMAND__OP_TOUCHED) {
        touched_logged(n, command->touched, time_ms);
    } else if (command->op_case == PB__COMMAND__OP_OPEN_LEASE &&
               n->result.reply.status == BATON_OK) {
        lease_logged(n, n->result.reply.id, time_ms);
    }
}

/* --- events --------------------------------------------------------------- */

/* Returns a bit for each kind of event that the entry has. */
static uint64_t count_events(struct node *n)
{
    uint64_t kinds = 0;
    n->counters.events += n->result.events_n;
    for (uint32_t i = 0; i < n->result.events_n; i++) {
        const enum event_kind kind = n->result.events[i].kind;
        kinds |= RECENT_KIND(kind);
        n->counters.grants +=
            kind == EVENT_GRANTED || kind == EVENT_PARTITION_GRANTED;
    }
    /* An entry records one claim, even if a role's parent gets an event too. */
    n->counters.claims_rejected +=
        (kinds & RECENT_KIND(EVENT_CLAIM_REJECTED)) != 0;
    return kinds;
}

static void publish(struct node *n, const Pb__Command *command,
                    uint64_t time_ms)
{
    if (n->result.events_n == 0) {
        return;
    }
    ASSERT(n->result.events_n <= EVENTS_MAX);
    const uint64_t kinds = count_events(n);
    struct event_stamp stamp = {n->applied, time_ms,
                                registry_wall_ms(n->registry)};
    Pb__EventBatch *batch =
        events_to_batch(n->result.events, n->result.events_n, stamp, &n->apply);
    ASSERT(batch != NULL); /* ARENA_APPLY_BYTES suffices for EVENTS_MAX */
    node_actions_annotate(n, command, batch);
    size_t len = codec_encode(&batch->base, n->frame, FRAME_SCRATCH_BYTES);
    ASSERT(len > 0);
    struct bytes encoded = {n->frame, len};
    history_put(n->history, n->applied, encoded, watches_lag(n->watches));
    holders_put(n->holders, n->applied, n->result.events, n->result.events_n);
    node_events_put(n, encoded);
    node_timeline_put(n, command, batch);
    recent_events_put(n, batch, kinds);
    node_symptoms_events(n, batch);
    struct watch_env env = node_watch_env(n);
    watches_publish(n->watches, &env, n->result.events, batch);
    if ((kinds & RECENT_RECORDS) == 0) {
        return;
    }
    for (size_t i = 0; i < batch->n_events; i++) {
        if (erasures_is_record(batch->events[i])) {
            node_erase_group(n, batch->events[i]);
            node_symptoms_forget_names(n);
        }
    }
}

/* --- entries -------------------------------------------------------------- */

static void apply_command(struct node *n, const struct store_entry *entry,
                          const Pb__Command *command)
{
    struct registry_entry e = {entry->index, entry->term, entry->time_ms,
                               command};
    uint32_t ending = command == NULL ? 0 : ending_slot(n, command);
    if (command != NULL && command->op_case == PB__COMMAND__OP_NODE_SEEN) {
        node_peer_seen(n, command->node_seen);
    }
    node_outage_entry(n, command);
    registry_apply(n->registry, &e, &n->result);
    n->applied = entry->index;
    n->counters.entries_applied++;
    n->counters.duplicates += n->result.duplicate;
    if (command != NULL) {
        leases_applied(n, command, ending, entry->time_ms);
    }
    if (command != NULL && command->op_case == PB__COMMAND__OP_NODE_SEEN) {
        node_check_peers(n);
    }
    if (ending != 0 && command->op_case == PB__COMMAND__OP_CLOSE_LEASE) {
        node_relays_lease_closed(n, command->lease);
    }
    if (access_rules(n->registry) == entry->index) {
        node_access_changed(n);
    } else if (n->result.has_reply && command != NULL &&
               n->result.reply.reason == REASON_RULES_CHANGED &&
               command->op_case != PB__COMMAND__OP_CHANGE_ACCESS) {
        node_access_overtook(n);
    }
    if (n->result.has_reply && n->result.reply.status == BATON_LIMIT &&
        raft_role_now(n->raft) == RAFT_LEADER) {
        node_meters_refused(n, command, n->result.reply.reason);
    }
    publish(n, command, entry->time_ms);
    if (placement_revision(n->registry) == entry->index) {
        node_map_changed(n);
    }
    node_pending_applied(n, entry->index, entry->term,
                         n->result.has_reply ? &n->result.reply : NULL);
    if (command != NULL && command->lease == 0) {
        node_duty_applied(n, entry->index, command);
        node_backup_applied(n, command);
    }
}

static bool apply_entry(struct node *n, const struct store_entry *entry)
{
    ASSERT(entry->index == n->applied + 1); /* R7: in order, without a gap */
    Pb__Command *command = NULL;
    if (!node_has_capacity(n)) {
        return false;
    }
    arena_reset(&n->apply);
    if (entry->kind == RAFT_NORMAL) {
        command = codec_decode_command(entry->data, &n->apply);
        if (command == NULL || command->version > n->options.commands) {
            node_die(n,
                     "log entry %llu %s: install the version of batond that "
                     "the other nodes run",
                     (unsigned long long)entry->index,
                     command == NULL ? "can't be decoded"
                                     : "is of a newer kind than this node "
                                       "knows");
            return false;
        }
    }
    apply_command(n, entry, command);
    node_checkpoint_count(n, entry);
    bool at_mark = entry->index % n->options.checkpoint_entries == 0;
    /* The core keeps a few dozen configurations. If a long log has more, its
     * first entries are applied without a checkpoint. */
    bool known = raft_config_at(n->raft, entry->index) != NULL;
    if (known && node_checkpoint_wanted(n, at_mark)) {
        node_checkpoint(n, entry);
    }
    return n->fatal[0] == 0;
}

/* The work of the last entry. One entry can end 64 sessions, each of its events
 * can go to thousands of watches, and a checkpoint can follow it. */
static uint64_t last_cost(const struct node *n, const struct store_entry *entry)
{
    const uint64_t events_n = n->result.events_n;
    const uint64_t looked_n =
        n->result.compared_n + (events_n == 0 ? 0 : watches_looked(n->watches));
    /* Half the bytes, so that a follower applies faster than it receives. */
    return WORK_STEP + WORK_BYTE * entry->data.n / 2 + WORK_LOOK * looked_n +
           WORK_CHANGE * (events_n + node_checkpoint_rows(n));
}

bool node_may_apply(const struct node *n)
{
    return !n->apply_reading && !node_installs(n) && n->fatal[0] == 0 &&
           !n->quarantined;
}

void node_apply(struct node *n)
{
    raft_index commit = raft_commit(n->raft);
    uint64_t cost = 0;
    while (n->applied < commit && cost < BUDGET_APPLY && node_may_apply(n)) {
        struct store_entry entry;
        if (!entries_get(n->entries, n->applied + 1, &entry)) {
            n->apply_reading = true;
            store_read_log(n->store, TAG(TAG_APPLY, 0), n->applied + 1, commit,
                           APPLY_READ_BYTES);
            break;
        }
        if (!apply_entry(n, &entry)) {
            break;
        }
        cost += last_cost(n, &entry);
    }
    if (cost > 0) {
        raft_applied(n->raft, n->applied);
    }
}

/* After a restart the log can be longer than memory: applies its first part
 * from the disk. */
void node_apply_read(struct node *n, const struct store_event *event)
{
    n->apply_reading = false;
    if (!node_may_apply(n)) {
        return;
    }
    raft_index commit = raft_commit(n->raft);
    uint64_t cost = 0;
    for (uint32_t i = 0;
         i < event->records_n && cost < BUDGET_APPLY && node_may_apply(n);
         i++) {
        const struct store_entry *entry = &event->records[i].entry;
        if (entry->index != n->applied + 1 || entry->index > commit ||
            entry->term != raft_term_at(n->raft, entry->index)) {
            break;
        }
        if (!apply_entry(n, entry)) {
            return;
        }
        cost += last_cost(n, entry);
    }
    raft_applied(n->raft, n->applied);
}

/* --- loading -------------------------------------------------------------- */

static void load_deadlines(struct node *n)
{
    if (n->deadlines != NULL) {
        reserve_clear(n->deadlines_memory, n->deadlines_memory_bytes);
    }
    n->deadlines = deadlines_init(
        n->deadlines_memory,
        registry_pool_sizes(&n->options.registry_limits).leases_n, n->now_ms);
    uint32_t slots = registry_lease_index_max(n->registry);
    for (uint32_t s = 1; s <= slots; s++) {
        struct lease_view lease;
        if (registry_lease_at(n->registry, s, &lease) && !lease.ended) {
            deadlines_logged(n->deadlines, s, lease.ttl_ms, lease.touched_ms,
                             0);
        }
    }
}

bool node_rows_hold(struct node *n, struct census *out)
{
    uint64_t cursor = 0;
    uint64_t hash = 0;
    struct bytes key;
    struct bytes value;
    uint32_t rows_n[UINT8_MAX + 1] = {0};
    while (store_rows_next(n->store, &cursor, &key, &value)) {
        rows_n[key.n == 0 ? 0 : key.data[0]]++;
        hash += registry_row_hash(key, value);
    }
    store_rows_end(n->store);
    *out = census_of(rows_n);
    return hash == node_checkpoint_last(n)->hash;
}

static void begin_registry(struct node *n)
{
    if (n->registry != NULL) {
        reserve_clear(n->registry_memory, n->registry_memory_bytes);
    }
    n->registry =
        registry_init(n->registry_memory, &n->options.registry_limits);
    registry_seed(n->registry, n->options.seed);
}

static bool load_block(struct node *n, const struct row_block *block)
{
    for (uint32_t i = 0; i < block->n; i++) {
        if (i % LOAD_FETCH_MAX == 0) {
            load_fetch(n->registry, &block->rows[i],
                       (uint32_t)min_u64(block->n - i, LOAD_FETCH_MAX));
        }
        arena_reset(&n->apply);
        if (!node_has_capacity(n) ||
            load_add_row(n->registry, &block->rows[i], &n->apply) != BATON_OK) {
            return false;
        }
    }
    return true;
}

static bool load_registry(struct node *n, const struct census *census,
                          raft_index applied)
{
    struct prefault prefault;
    struct row_reader reader;
    const struct row_block *block = NULL;
    bool good = true;
    begin_registry(n);
    census_expect(census, n->registry, prefault.parts);
    prefault_begin(&prefault, census_is_large(census));
    row_reader_begin(&reader, n->store, &n->answer, census_is_large(census));
    do {
        block = row_reader_next(&reader);
        good = load_block(n, block);
    } while (good && !block->last);
    row_reader_end(&reader);
    prefault_end(&prefault);
    good = good && registry_hash(n->registry) == node_checkpoint_last(n)->hash;
    /* Without a checkpoint there are no rows, and the log starts at its first
     * entry. */
    return good && (applied == 0 ||
                    registry_load_end(n->registry, applied) == BATON_OK);
}

bool node_load_rows(struct node *n, const struct census *census)
{
    raft_index applied = node_checkpoint_last(n)->pos.index;
    bool good = load_registry(n, census, applied);
    if (!good && !node_rows_hold(n, &(struct census){{0}})) {
        node_die(n,
                 "the rows of the checkpoint at index %llu don't have its "
                 "state hash: the data directory is damaged; start this node "
                 "empty, and run baton member replace",
                 (unsigned long long)applied);
    } else if (registry_command_version(n->registry) > n->options.commands) {
        node_die(n,
                 "the checkpoint at index %llu is of a newer kind than this "
                 "node knows: install the version of batond that the other "
                 "nodes run",
                 (unsigned long long)applied);
        good = false;
    } else if (!good) {
        node_die(n,
                 "the rows of the checkpoint at index %llu are as they were "
                 "written, but this version can't read them: start the one "
                 "that wrote them, or start this node empty, and run baton "
                 "member replace",
                 (unsigned long long)applied);
    }
    if (!good) {
        /* The turn still runs to its end: continue with an empty registry
         * rather than a partial one. */
        begin_registry(n);
        applied = 0;
    }
    n->applied = applied;
    node_pending_unknown(n, applied);
    load_deadlines(n);
    history_reset(n->history, applied + 1);
    holders_reset(n->holders, applied);
    node_access_changed(n);
    node_map_changed(n);
    watches_reset(n->watches);
    recent_events_reset(n);
    node_symptoms_forget_names(n);
    if (good) {
        node_timeline_loaded(n);
    }
    return good;
}
