#include "node/log/node_checkpoint.h"

#include <string.h>

#include "node/node_state.h"

/* Old events are read and dropped in parts of this size. */
#define AGE_READ_BYTES (1u << 20)
/* Such a read costs a transaction, so not each checkpoint of a peak has one. */
#define AGE_EVERY_MS 250u
/* Divisors of a database whose size is limited: for the log, for its entries
 * after the last checkpoint, and for the history. */
#define LOG_SHARE    8u
#define TAIL_SHARE   16u
#define EVENTS_SHARE 8u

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

/* --- to the store --------------------------------------------------------- */

static void set_last(struct checkpoints *k, const struct store_checkpoint *c)
{
    ASSERT(c->config.n <= sizeof k->config);
    memcpy(k->config, c->config.data, c->config.n);
    k->last = *c;
    k->last.config.data = k->config;
    k->layered = k->layered || c->layered;
}

/* Puts state hash and applied index into the open batch, which has the rows:
 * one transaction, so that they always match. */
static void put_checkpoint(struct node *n, struct store_checkpoint c)
{
    /* The core holds a limited number of terms, and must hold all that follow
     * the checkpoint which a start finds. With the first one of a term it may
     * drop some. */
    c.lasts = n->checkpoints.last.pos.term != c.pos.term;
    store_put_checkpoint(n->store, &c);
    set_last(&n->checkpoints, &c);
    n->checkpoints.batch = store_batch(n->store);
    node_batch_changed(n);
}

static bool exceeds_share(const struct node *n, uint64_t bytes, uint32_t share)
{
    return n->options.database_bytes_max != 0 &&
           bytes > n->options.database_bytes_max / share;
}

static struct store_stats stats_of(const struct node *n)
{
    struct store_stats stats;
    store_stats(n->store, &stats);
    return stats;
}

/* Drops the log before the stored checkpoint, except for what slow peers may
 * need. If a crash takes the checkpoint, the disk still has that log. */
static void trim_log(struct node *n)
{
    /* A peer that gets the pinned checkpoint needs the log behind it. */
    raft_index first =
        min_u64(n->checkpoints.stored, node_checkpoint_offered(n)->pos.index) +
        1;
    /* A log with too many terms prevents elections, and one with too many bytes
     * fills the database. Then peers that were away get a snapshot instead. */
    const bool too_long = raft_terms_crowded(n->raft) ||
                          exceeds_share(n, stats_of(n).log_bytes, LOG_SHARE);
    raft_index keep_n = too_long ? 0 : n->options.log_keep_entries;
    first = max_u64(first > keep_n ? first - keep_n : 1,
                    min_u64(first, n->checkpoints.unwanted + 1));
    n->checkpoints.log_kept =
        !raft_terms_crowded(n->raft) && node_snapshots_need_log(n, first);
    if (n->checkpoints.log_kept) {
        return;
    }
    if (first > raft_first(n->raft)) {
        raft_compacted(n->raft, first);
        store_trim_log(n->store, first);
        node_batch_changed(n);
        entries_trim(n->entries, first);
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

/* --- the pin -------------------------------------------------------------- */

static bool is_pinned(const struct node *n)
{
    return n->checkpoints.pinned.pos.index != 0;
}

const struct store_checkpoint *node_checkpoint_offered(const struct node *n)
{
    return is_pinned(n) ? &n->checkpoints.pinned : &n->checkpoints.last;
}

bool node_checkpoint_delayed(const struct node *n)
{
    return node_snapshots_sent(n) && !n->checkpoints.layered;
}

static void pin_last(struct node *n)
{
    struct checkpoints *k = &n->checkpoints;
    memcpy(k->pinned_config, k->config, k->last.config.n);
    k->pinned = k->last;
    k->pinned.config.data = k->pinned_config;
    store_pin_rows(n->store, true);
}

void node_checkpoint_step(struct node *n)
{
    struct checkpoints *k = &n->checkpoints;
    if (node_installs(n)) {
        return;
    }
    if (is_pinned(n) && !node_snapshots_sent(n) && !n->kept.age_reading) {
        k->pinned.pos.index = 0;
        k->log_kept = true;
        store_pin_rows(n->store, false);
        node_batch_urgent(n);
        /* A read takes the batch to LMDB even on an idle node. The merge that
         * erases a forgotten group's rows may be waiting for it. */
        ask_age(n, 1);
    }
    if (k->log_kept) {
        trim_log(n);
    }
}

/* --- making one ----------------------------------------------------------- */

/* Gives the store the rows that changed in the registry. */
static void put_rows(struct node *n)
{
    struct row_change row;
    n->checkpoints.rows_n = 0;
    arena_reset(&n->answer);
    while (registry_rows_next(n->registry, &n->answer, &row)) {
        if (row.value.n == 0) {
            store_delete_row(n->store, row.key);
        } else {
            store_put_row(n->store, row.key, row.value);
        }
        arena_reset(&n->answer);
        n->checkpoints.rows_n++;
    }
}

/* The checkpoint at this entry, once the rows are taken. */
static struct store_checkpoint describe(struct node *n,
                                        const struct store_entry *entry,
                                        uint8_t buffer[CONFIG_BYTES_MAX])
{
    const struct raft_config *config = raft_config_at(n->raft, entry->index);
    const uint32_t version = registry_command_version(n->registry);
    ASSERT(config != NULL);
    arena_reset(&n->answer);
    const size_t len = wire_config(config, node_wire_members(n, config->index),
                                   buffer, CONFIG_BYTES_MAX, &n->answer);
    ASSERT(len > 0);
    return (struct store_checkpoint){
        .pos = {entry->index, entry->term},
        .chain = entry->chain,
        .hash = registry_hash(n->registry),
        .time_ms = registry_time_ms(n->registry),
        .config = {buffer, len},
        .config_index = config->index,
        .compact = version >= COMMAND_VERSION_COMPACT,
        .layered = version >= COMMAND_VERSION_LAYERED};
}

void node_checkpoint(struct node *n, const struct store_entry *entry)
{
    struct checkpoints *k = &n->checkpoints;
    uint8_t config[CONFIG_BYTES_MAX];
    if (node_checkpoint_delayed(n)) {
        /* The registry needs it, so the rows of snapshots must change. */
        node_snapshots_stop(n);
    } else if (node_snapshots_sent(n) && !is_pinned(n)) {
        pin_last(n);
    }
    put_rows(n);
    k->tail_bytes = 0;
    const struct store_checkpoint c = describe(n, entry, config);
    node_erase_save(n);
    node_timeline_flush(n);
    put_checkpoint(n, c);
    n->counters.checkpoints++;
    remember_hash(n, c.pos.index, c.hash);
    node_log(n, 3, "checkpoint index=%llu rows=%u hash=%016llx",
             (unsigned long long)c.pos.index, k->rows_n,
             (unsigned long long)c.hash);
}

uint32_t node_checkpoint_rows(const struct node *n)
{
    const struct state_hash *made = node_hash_last(n);
    return made != NULL && made->index == n->applied ? n->checkpoints.rows_n
                                                     : 0;
}

void node_checkpoint_early(struct node *n)
{
    struct store_entry entry;
    if (n->checkpoints.batch == 0 && node_may_apply(n) &&
        !node_checkpoint_delayed(n) &&
        n->applied > n->checkpoints.last.pos.index &&
        raft_config_at(n->raft, n->applied) != NULL &&
        entries_get(n->entries, n->applied, &entry)) {
        node_checkpoint(n, &entry);
    }
}

void node_checkpoint_drop_log(struct node *n, raft_index through)
{
    struct checkpoints *k = &n->checkpoints;
    k->unwanted = max_u64(k->unwanted, min_u64(through, n->applied));
    k->log_kept = true;
    if (k->last.pos.index < k->unwanted) {
        node_checkpoint_early(n);
        node_batch_urgent(n);
    }
}

/* --- what the disk keeps from before -------------------------------------- */

void node_events_trim(struct node *n, raft_index first)
{
    if (first > n->kept.from) {
        n->kept.from = first;
        store_trim_events(n->store, first);
        node_batch_changed(n);
    }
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

/* Drops the oldest quarter of a history that is too large. The disk must show
 * the effect before the next one goes. */
static void fit_events(struct node *n)
{
    const uint64_t bytes = stats_of(n).events_bytes;
    const raft_index from = max_u64(n->kept.from, n->options.floor);
    if (bytes < n->kept.cut_bytes) {
        n->kept.cut_bytes = 0;
    }
    if (exceeds_share(n, bytes, EVENTS_SHARE) && n->applied > from &&
        bytes > n->kept.cut_bytes + n->kept.cut_bytes / 8) {
        n->kept.cut_bytes = bytes;
        node_events_trim(n, from + (n->applied - from) / 4);
    }
}

void node_checkpoint_stored(struct node *n)
{
    if (n->checkpoints.batch == 0 ||
        n->checkpoints.batch > node_stored_batch(n)) {
        return;
    }
    n->checkpoints.batch = 0;
    n->checkpoints.stored = n->checkpoints.last.pos.index;
    trim_log(n);
    /* The indexes that a recovery skipped are no entries. */
    if (n->applied > n->options.floor + n->options.events_keep_n) {
        node_events_trim(n, n->applied - n->options.events_keep_n);
    }
    fit_events(n);
    if (!n->kept.age_reading && n->now_ms >= n->kept.age_ms) {
        n->kept.age_ms = n->now_ms + AGE_EVERY_MS;
        ask_age(n, 1); /* only the oldest event, which usually isn't too old */
    }
    struct watch_env env = node_watch_env(n);
    watches_tell_quiet(n->watches, &env);
}

void node_checkpoint_count(struct node *n, const struct store_entry *entry)
{
    n->checkpoints.tail_bytes += entry->data.n;
}

/* True after an upgrade, or in a node that has joined by a snapshot. Until its
 * next checkpoint, the store can't pin the rows that it sends to a peer. */
static bool lacks_layers(const struct node *n)
{
    return !n->checkpoints.layered && n->checkpoints.last.pos.index != 0 &&
           registry_command_version(n->registry) >= COMMAND_VERSION_LAYERED;
}

/* For a log with too many terms, one checkpoint at a time may suffice. While
 * checkpoints are delayed, new objects wait instead (node_client.c): otherwise
 * a joining node might never receive a complete snapshot. */
bool node_checkpoint_wanted(const struct node *n, bool at_mark)
{
    if (node_checkpoint_delayed(n)) {
        return registry_needs_checkpoint(n->registry);
    }
    return at_mark || lacks_layers(n) ||
           registry_wants_checkpoint(n->registry) ||
           exceeds_share(n, n->checkpoints.tail_bytes, TAIL_SHARE) ||
           (raft_terms_crowded(n->raft) && n->checkpoints.batch == 0 &&
            !node_snapshots_sent(n));
}

/* --- for others ----------------------------------------------------------- */

void node_checkpoint_set(struct node *n, const struct store_checkpoint *c)
{
    struct checkpoints *k = &n->checkpoints;
    set_last(k, c);
    k->batch = 0;
    k->stored = c->pos.index;
    k->log_kept = false;
    k->pinned.pos.index = 0;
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
