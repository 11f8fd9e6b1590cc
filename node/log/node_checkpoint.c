#include "node/log/node_checkpoint.h"

#include <string.h>

#include "node/node_state.h"

/* Old events are read and dropped in parts of this size. */
#define AGE_READ_BYTES (1u << 20)

static void remember_hash(struct node *n, raft_index index, uint64_t hash)
{
    if (n->checkpoints.hashes_n == HASHES_MAX) {
        memmove(&n->checkpoints.hashes[0], &n->checkpoints.hashes[1],
                (HASHES_MAX - 1) * sizeof n->checkpoints.hashes[0]);
        n->checkpoints.hashes_n--;
    }
    n->checkpoints.hashes[n->checkpoints.hashes_n++] =
        (struct state_hash){index, hash};
}

static bool put_checkpoint_config(struct node *n, struct store_checkpoint *c)
{
    const struct raft_config *config = raft_config_at(n->raft, c->pos.index);
    if (config == NULL) {
        return false;
    }
    arena_reset(&n->answer);
    size_t len = wire_config(config, node_wire_members(n, config->index),
                             n->checkpoints.config,
                             sizeof n->checkpoints.config, &n->answer);
    ASSERT(len > 0);
    c->config = (struct bytes){n->checkpoints.config, len};
    c->config_index = config->index;
    return true;
}

/* Writes changed rows, state hash and applied index in the open batch: one
 * transaction, so that they always match. */
void node_checkpoint(struct node *n, const struct store_entry *entry)
{
    struct row_change row;
    struct store_checkpoint c = {.pos = {entry->index, entry->term},
                                 .chain = entry->chain,
                                 .time_ms = registry_time_ms(n->registry)};
    uint32_t rows_n = 0;
    /* The rows of snapshots being sent are about to change. */
    node_snapshots_stop(n);
    arena_reset(&n->answer);
    while (registry_rows_next(n->registry, &n->answer, &row)) {
        if (row.value.n == 0) {
            store_delete_row(n->store, row.key);
        } else {
            store_put_row(n->store, row.key, row.value);
        }
        arena_reset(&n->answer);
        rows_n++;
    }
    if (!put_checkpoint_config(n, &c)) {
        node_die(n, "no configuration is known at index %llu",
                 (unsigned long long)entry->index);
        return;
    }
    n->checkpoints.rows_n = rows_n;
    node_erase_save(n);
    c.hash = registry_hash(n->registry);
    c.compact =
        registry_command_version(n->registry) >= COMMAND_VERSION_COMPACT;
    /* The core holds a limited number of terms, and must hold all that follow
     * the checkpoint which a start finds. With this one it may drop some. */
    c.lasts = raft_term_at(n->raft, raft_first(n->raft) - 1) != entry->term;
    store_put_checkpoint(n->store, &c);
    n->checkpoints.last = c;
    n->checkpoints.batch = store_batch(n->store);
    node_batch_changed(n);
    n->counters.checkpoints++;
    remember_hash(n, c.pos.index, c.hash);
    node_log(n, 3, "checkpoint index=%llu rows=%u hash=%016llx",
             (unsigned long long)c.pos.index, rows_n,
             (unsigned long long)c.hash);
}

uint32_t node_checkpoint_rows(const struct node *n)
{
    const struct checkpoints *k = &n->checkpoints;
    return k->last.pos.index == n->applied ? k->rows_n : 0;
}

void node_checkpoint_early(struct node *n)
{
    struct store_entry entry;
    if (n->checkpoints.batch == 0 && node_may_apply(n) &&
        !node_snapshots_sent(n) && n->applied > n->checkpoints.last.pos.index &&
        raft_config_at(n->raft, n->applied) != NULL &&
        entries_get(n->entries, n->applied, &entry)) {
        node_checkpoint(n, &entry);
    }
}

void node_events_trim(struct node *n, raft_index first)
{
    if (first > n->kept.from) {
        n->kept.from = first;
        store_trim_events(n->store, first);
        node_batch_changed(n);
    }
}

/* Asks the disk for the oldest events. They contain their time, so their age is
 * known even after restarts. */
static void ask_age(struct node *n, uint64_t bytes_max)
{
    n->kept.age_reading = true;
    store_read_events(n->store, TAG(TAG_AGE, 0), n->kept.from, n->applied,
                      bytes_max);
}

void node_events_aged(struct node *n, const struct store_event *event)
{
    const uint64_t now = registry_time_ms(n->registry);
    uint32_t old_n = 0;
    n->kept.age_reading = false;
    for (; old_n < event->records_n; old_n++) {
        arena_reset(&n->answer);
        const Pb__EventBatch *batch =
            codec_decode_event_batch(event->records[old_n].value, &n->answer);
        ASSERT(batch != NULL);
        ASSERT(batch->n_events > 0);
        if (batch->events[0]->time_ms + n->options.events_keep_ms >= now) {
            break;
        }
    }
    if (old_n > 0) {
        node_events_trim(n, event->records[old_n - 1].index + 1);
    }
    if (old_n == event->records_n && !event->end && !event->gone) {
        ask_age(n, AGE_READ_BYTES);
    }
}

/* The checkpoint is stored. Drops the log before it, except for what slow peers
 * may need. If a crash takes the checkpoint, the disk still has that log. */
void node_checkpoint_stored(struct node *n)
{
    if (n->checkpoints.batch == 0 ||
        n->checkpoints.batch > node_stored_batch(n)) {
        return;
    }
    n->checkpoints.batch = 0;
    n->checkpoints.stored = n->checkpoints.last.pos.index;
    raft_index first = n->checkpoints.stored + 1;
    /* A log with too many terms prevents elections. Then peers that were away
     * get a snapshot instead. */
    raft_index keep_n =
        raft_terms_crowded(n->raft) ? 0 : n->options.log_keep_entries;
    first = first > keep_n ? first - keep_n : 1;
    if (first > raft_first(n->raft)) {
        raft_compacted(n->raft, first);
        store_trim_log(n->store, first);
        node_batch_changed(n);
        entries_trim(n->entries, first);
    }
    /* The indexes that a recovery skipped are no entries. */
    if (n->applied > n->options.floor + n->options.events_keep_n) {
        node_events_trim(n, n->applied - n->options.events_keep_n);
    }
    if (!n->kept.age_reading) {
        ask_age(n, 1); /* only the oldest event, which usually isn't too old */
    }
    struct watch_env env = node_watch_env(n);
    watches_tell_quiet(n->watches, &env);
}

/* True if deleted objects or a log with too many terms need a checkpoint; for
 * the log one at a time, since it may suffice. While a snapshot is being sent,
 * new objects wait instead (node_client.c): otherwise a joining node might
 * never receive a complete one. */
bool node_checkpoint_wanted(const struct node *n)
{
    return (node_snapshots_sent(n) ? registry_needs_checkpoint(n->registry)
                                   : registry_wants_checkpoint(n->registry)) ||
           (raft_terms_crowded(n->raft) && n->checkpoints.batch == 0 &&
            !node_snapshots_sent(n));
}

/* --- for others ----------------------------------------------------------- */

void node_checkpoint_set(struct node *n, const struct store_checkpoint *c)
{
    struct checkpoints *k = &n->checkpoints;
    ASSERT(c->config.n <= sizeof k->config);
    memcpy(k->config, c->config.data, c->config.n);
    k->last = *c;
    k->last.config.data = k->config;
    k->batch = 0;
    k->stored = c->pos.index;
}

const struct store_checkpoint *node_checkpoint_last(const struct node *n)
{
    return &n->checkpoints.last;
}

raft_index node_checkpoint_index(const struct node *n)
{
    return n->checkpoints.stored;
}

const struct state_hash *node_hash_last(const struct node *n)
{
    const struct checkpoints *k = &n->checkpoints;
    return k->hashes_n == 0 ? NULL : &k->hashes[k->hashes_n - 1];
}

const struct state_hash *node_hash_at(const struct node *n, raft_index index)
{
    const struct checkpoints *k = &n->checkpoints;
    for (uint32_t i = 0; i < k->hashes_n; i++) {
        if (k->hashes[i].index == index) {
            return &k->hashes[i];
        }
    }
    return NULL;
}

void node_events_reset(struct node *n, raft_index from, raft_index last)
{
    n->kept.from = from;
    n->kept.last = last;
}

void node_events_put(struct node *n, struct bytes encoded)
{
    if (n->applied > n->kept.last) {
        store_put_event(n->store, n->applied, encoded);
        n->kept.last = n->applied;
        node_batch_changed(n);
    }
}

raft_index node_events_from(const struct node *n)
{
    return n->kept.from;
}
