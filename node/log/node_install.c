#include <string.h>

#include "node/node_state.h"

/* Receives a snapshot. The leader's rows arrive in chunks. Each is stored in a
 * separate table before it is acknowledged, and survives a restart. After the
 * last one, a single transaction activates the table and sets the new beginning
 * of the log (R17). */

bool node_installs(const struct node *n)
{
    return n->install.last;
}

static bool checkpoint_from(struct node *n, const Pb__SnapshotChunk *chunk,
                            struct store_checkpoint *out)
{
    if (chunk->config.len == 0 ||
        chunk->config.len > sizeof n->install.config) {
        return false;
    }
    memcpy(n->install.config, chunk->config.data, chunk->config.len);
    *out = (struct store_checkpoint){
        .pos = {chunk->index, chunk->term},
        .chain = chunk->chain,
        .hash = chunk->hash,
        .time_ms = chunk->time_ms,
        .config = {n->install.config, chunk->config.len},
        .config_index = chunk->config_index,
    };
    return true;
}

/* Acknowledges rows. The answer contains our term, which must be on disk (R3).
 * If it isn't, nothing is sent, and the sender retries. */
static void send_ack(struct node *n, raft_id to)
{
    if (!raft_term_stored(n->raft)) {
        return;
    }
    Pb__PeerFrame frame = PB__PEER_FRAME__INIT;
    Pb__SnapshotChunk chunk = PB__SNAPSHOT_CHUNK__INIT;
    frame.version = PROTOCOL_VERSION;
    frame.type = PEER_SNAPSHOT_ACK;
    frame.term = raft_term_now(n->raft);
    chunk.index = n->install.checkpoint.pos.index;
    chunk.from_key =
        codec_binary((struct bytes){n->install.key, n->install.key_n});
    frame.chunk = &chunk;
    node_send_peer(n, to, &frame);
}

static void send_done(struct node *n, raft_id to, raft_index index, bool ok)
{
    if (!raft_term_stored(n->raft)) {
        return;
    }
    Pb__PeerFrame frame = PB__PEER_FRAME__INIT;
    frame.version = PROTOCOL_VERSION;
    frame.type = RAFT_SNAPSHOT_REPLY;
    frame.term = raft_term_now(n->raft);
    frame.index = index;
    frame.success = ok;
    node_send_peer(n, to, &frame);
}

static void begin(struct node *n, raft_id from, const Pb__SnapshotChunk *chunk)
{
    if (chunk->index != n->install.checkpoint.pos.index) {
        memset(n->install.rows_n, 0, sizeof n->install.rows_n);
    }
    if (!checkpoint_from(n, chunk, &n->install.checkpoint)) {
        return;
    }
    n->install.receiving = true;
    n->install.from = from;
    n->install.key_n = 0;
    n->install.rows_batch = 0;
    store_incoming_begin(n->store, &n->install.checkpoint);
    node_batch_urgent(n);
    store_read_incoming(n->store, TAG(TAG_INCOMING, from));
}

/* Continues an earlier attempt, perhaps from before a restart. */
void node_install_where(struct node *n, const struct store_event *event)
{
    if (!n->install.receiving || n->install.last) {
        return;
    }
    if (!event->gone && event->records_n > 0 &&
        event->checkpoint.pos.index == n->install.checkpoint.pos.index &&
        event->records[0].key.n <= sizeof n->install.key) {
        n->install.key_n = (uint32_t)event->records[0].key.n;
        memcpy(n->install.key, event->records[0].key.data, n->install.key_n);
    }
    send_ack(n, (raft_id)TAG_ID(event->tag));
}

static void take_rows(struct node *n, const Pb__SnapshotChunk *chunk)
{
    for (size_t i = 0; i < chunk->n_rows; i++) {
        const Pb__Row *row = chunk->rows[i];
        if (row->key.len == 0 || row->key.len > sizeof n->install.key) {
            n->install.receiving = false;
            return;
        }
        store_incoming_row(n->store, codec_bytes(row->key),
                           codec_bytes(row->value));
        n->install.rows_n[row->key.data[0]]++;
        n->install.key_n = (uint32_t)row->key.len;
        memcpy(n->install.key, row->key.data, row->key.len);
    }
    n->install.rows_batch = store_batch(n->store);
    node_batch_urgent(n);
}

/* True if the chunk starts after our last row. */
static bool goes_on(const struct node *n, const Pb__SnapshotChunk *chunk)
{
    size_t len = chunk->from_key.len;
    return len == n->install.key_n &&
           (len == 0 || memcmp(chunk->from_key.data, n->install.key, len) == 0);
}

/* We answer nothing while we load the rows. On another node, a watch needn't
 * wait for that, and keeps its position. */
static void warn_of_load(struct node *n)
{
    const struct census census = census_of(n->install.rows_n);
    if (census_is_large(&census)) {
        watches_send_away(n->watches, n->transport,
                          "this node loads a snapshot");
    }
}

void node_install_chunk(struct node *n, raft_id from,
                        const Pb__SnapshotChunk *chunk)
{
    if (n->install.last) {
        return;
    }
    /* We have committed these entries already. */
    if (chunk->index <= raft_commit(n->raft)) {
        n->install.receiving = false;
        send_done(n, from, chunk->index, true);
        return;
    }
    bool same = n->install.receiving && n->install.from == from &&
                n->install.checkpoint.pos.index == chunk->index &&
                n->install.checkpoint.pos.term == chunk->term;
    if (chunk->n_rows == 0 && !chunk->last) {
        begin(n, from, chunk);
        return;
    }
    if (!same || n->install.rows_batch != 0 || !goes_on(n, chunk)) {
        return; /* another part than expected: the sender retries */
    }
    take_rows(n, chunk);
    if (n->install.receiving && chunk->last) {
        node_timeline_skip(n, n->install.checkpoint.pos.index);
        store_incoming_install(n->store, &n->install.checkpoint);
        n->install.last = true;
        raft_snapshot_installing(n->raft);
        n->install.last_batch = store_batch(n->store);
        n->install.rows_batch = 0;
        warn_of_load(n);
    }
}

static void finish(struct node *n)
{
    struct store_checkpoint *c = &n->install.checkpoint;
    struct raft_config config;
    Pb__ConfigData *message = NULL;
    arena_reset(&n->answer);
    bool ok = wire_to_config(c->config, c->config_index, &n->answer, &config,
                             &message);
    if (!ok) {
        node_die(n,
                 "the snapshot of node %u at index %llu has no valid "
                 "configuration",
                 n->install.from, (unsigned long long)c->pos.index);
        return;
    }
    node_members_learn(n, message);
    bool installed = raft_snapshot_installed(n->raft, c->pos, &config);
    /* appends were refused meanwhile, so nothing was committed */
    ASSERT(installed);
    node_checkpoint_set(n, c);
    if (raft_last(n->raft) == c->pos.index) {
        entries_reset(n->entries, c->pos, c->chain);
    }
    entries_set_time(n->entries, c->time_ms);
    node_clock_observe(n, c->time_ms);
    struct census census;
    if (!node_rows_hold(n, &census)) {
        /* The registry keeps its old state. A quarantined node applies nothing
         * after it. */
        node_quarantine(n, "the rows of a snapshot don't have the state hash "
                           "that came with them");
        return;
    }
    if (!node_load_rows(n, &census)) {
        return;
    }
    /* Events between our last one and the checkpoint are missing: the history
     * restarts. */
    node_events_reset(n, c->pos.index + 1, c->pos.index);
    n->counters.snapshots_installed++;
    node_log(n, 2, "snapshot_installed from=%u index=%llu", n->install.from,
             (unsigned long long)c->pos.index);
    send_done(n, n->install.from, c->pos.index, true);
    node_members_changed(n);
}

/* After a batch was stored: acknowledges its chunks, or finishes the
 * install. */
void node_install_stored(struct node *n)
{
    if (n->install.last && n->install.last_batch <= node_stored_batch(n)) {
        n->install.last = false;
        n->install.receiving = false;
        finish(n);
    } else if (n->install.receiving && n->install.rows_batch != 0 &&
               n->install.rows_batch <= node_stored_batch(n)) {
        n->install.rows_batch = 0;
        send_ack(n, n->install.from);
    }
}
