#include <string.h>

#include "node/node_state.h"

/* Limit for log entries or rows in one frame. */
#define PART_BYTES (1u << 20)
#define PIN_MS     60000u
/* Waiting appends are merged up to this many entries. */
#define MERGED_ENTRIES_MAX 1024u
/* A receiver is silent while it loads the rows, so its stream may be closed.
 * Until it's back, the rows stay: then the next attempt finds it done. */
#define LOAD_MS 10000u
/* A peer that sends nothing for this many election timeouts is considered gone,
 * even if its stream is open: a machine that loses power closes none. */
#define SILENT_ELECTIONS 4u

/* A read can't be cancelled, so its result may arrive after the next attempt to
 * the same peer has begun. Each read therefore has a tag of its own. */
static uint64_t new_tag(struct node *n, enum read_tag kind)
{
    return TAG(kind, ++n->snapshots.reads_n);
}

/* Returns the peer that waits for this read; NULL if it was abandoned. */
static struct catchup *reader_of(struct node *n, uint64_t tag)
{
    for (uint32_t i = 0; i < countof(n->catchups); i++) {
        struct catchup *c = &n->catchups[i];
        if (c->log_read == tag || c->rows_read == tag) {
            return c;
        }
    }
    return NULL;
}

/* --- sending the log ------------------------------------------------------ */

static void log_entry_of(const struct store_entry *e, Pb__LogEntry *out)
{
    pb__log_entry__init(out);
    out->index = e->index;
    out->term = e->term;
    out->kind = (uint32_t)e->kind;
    out->time_ms = e->time_ms;
    out->chain = e->chain;
    out->data = codec_binary(e->data);
}

/* Adds entries from memory, about PART_BYTES. Returns the index after the last
 * one. */
static raft_index fill_from_memory(struct node *n, raft_index from,
                                   raft_index to, Pb__PeerFrame *out)
{
    Pb__LogEntry **list =
        arena_alloc(&n->answer, (size_t)(to - from) * sizeof(void *));
    Pb__LogEntry *all =
        arena_alloc(&n->answer, (size_t)(to - from) * sizeof *all);
    ASSERT(list != NULL && all != NULL);
    size_t bytes_n = 0;
    size_t len = 0;
    raft_index index = from;
    while (index < to && bytes_n < PART_BYTES) {
        struct store_entry e;
        bool held = entries_get(n->entries, index, &e);
        ASSERT(held);
        log_entry_of(&e, &all[len]);
        list[len] = &all[len];
        bytes_n += e.data.n + 64;
        len++;
        index++;
    }
    out->entries = list;
    out->n_entries = len;
    return index;
}

/* Sends entries m->index + 1 .. + entries_n from memory, in one or more
 * frames. */
static void send_from_memory(struct node *n, const struct raft_message *m)
{
    raft_index next = m->index + 1;
    raft_index end = next + m->entries_n;
    raft_term before_term = m->log_term;
    do {
        Pb__PeerFrame frame;
        arena_reset(&n->answer);
        wire_from_message(m, &frame);
        frame.index = next - 1;
        frame.log_term = before_term;
        (void)entries_chain(n->entries, next - 1, &frame.chain);
        if (next < end) {
            next = fill_from_memory(n, next, end, &frame);
            before_term = frame.entries[frame.n_entries - 1]->term;
        }
        node_send_peer(n, m->to, &frame);
    } while (next < end);
}

static void read_more(struct node *n, struct catchup *c)
{
    const struct raft_message *m = &c->queue[c->head];
    c->log_read = new_tag(n, TAG_PEER_LOG);
    store_read_log(n->store, c->log_read, c->next, m->index + m->entries_n,
                   PART_BYTES);
}

/* True if memory has the entries and the chain hash before them, which the
 * follower needs to verify them. */
static bool in_memory(const struct node *n, const struct raft_message *m)
{
    uint64_t chain;
    return m->entries_n == 0 || entries_chain(n->entries, m->index, &chain);
}

/* Adds `m` to the last waiting append if it continues that one, and its entries
 * come from the same place. Raft's window is wider than the queue, so many
 * small appends would otherwise be lost, and make the peer reject the rest. */
static bool merge_append(const struct node *n, struct catchup *c,
                         const struct raft_message *m)
{
    if (c->n < 2) {
        return false; /* the disk is reading for the first one */
    }
    struct raft_message *last = &c->queue[(c->head + c->n - 1) % CATCHUP_QUEUE];
    if (last->term != m->term || last->index + last->entries_n != m->index ||
        last->entries_n + m->entries_n > MERGED_ENTRIES_MAX ||
        in_memory(n, last) != in_memory(n, m)) {
        return false;
    }
    last->entries_n += m->entries_n;
    last->commit = m->commit;
    last->quiet = last->quiet && m->quiet;
    return true;
}

void node_send_append(struct node *n, const struct raft_message *m)
{
    struct catchup *c = node_catchup(n, m->to);
    if (c == NULL) {
        return;
    }
    if (in_memory(n, m) && c->n == 0) {
        send_from_memory(n, m);
        return;
    }
    /* Queue it after earlier reads to keep the order. If the queue is full, the
     * message is lost, and Raft repeats it. */
    if (merge_append(n, c, m) || c->n == CATCHUP_QUEUE) {
        return;
    }
    c->queue[(c->head + c->n) % CATCHUP_QUEUE] = *m;
    c->n++;
    if (c->n == 1) {
        c->next = m->index + 1;
        read_more(n, c);
    }
}

static void pop(struct catchup *c)
{
    c->head = (c->head + 1) % CATCHUP_QUEUE;
    c->n--;
}

/* Sends the entries that the disk returned for the first message in the
 * queue. */
static void send_records(struct node *n, struct catchup *c,
                         const struct store_event *event)
{
    const struct raft_message *m = &c->queue[c->head];
    Pb__PeerFrame frame;
    wire_from_message(m, &frame);
    arena_reset(&n->answer);
    Pb__LogEntry *all = arena_alloc(&n->answer, event->records_n * sizeof *all);
    frame.entries = arena_alloc(&n->answer, event->records_n * sizeof(void *));
    if (all == NULL || frame.entries == NULL) {
        return;
    }
    for (uint32_t i = 0; i < event->records_n; i++) {
        log_entry_of(&event->records[i].entry, &all[i]);
        frame.entries[i] = &all[i];
    }
    frame.n_entries = event->records_n;
    frame.index = c->next - 1;
    frame.log_term = raft_term_at(n->raft, c->next - 1);
    frame.chain = event->chain_before;
    node_send_peer(n, c->node, &frame);
    c->next += event->records_n;
}

void node_catchup_read(struct node *n, const struct store_event *event)
{
    struct catchup *c = reader_of(n, event->tag);
    if (c == NULL) {
        return;
    }
    ASSERT(c->n > 0);
    c->log_read = 0;
    const struct raft_message *m = &c->queue[c->head];
    /* The log may have been trimmed during the read. */
    bool stale = m->term != raft_term_now(n->raft) || event->gone ||
                 c->next < raft_first(n->raft) || event->records_n == 0 ||
                 event->records[0].index != c->next;
    if (stale) {
        node_catchup_reset(n, c->node);
        return;
    }
    send_records(n, c, event);
    if (c->next <= m->index + m->entries_n) {
        read_more(n, c);
        return;
    }
    pop(c);
    while (c->n > 0) {
        m = &c->queue[c->head];
        if (!in_memory(n, m)) {
            c->next = m->index + 1;
            read_more(n, c);
            return;
        }
        send_from_memory(n, m);
        pop(c);
    }
}

void node_catchup_reset(struct node *n, raft_id node)
{
    struct catchup *c = node_catchup(n, node);
    if (c != NULL) {
        c->n = 0;
        c->log_read = 0;
    }
}

/* --- sending a snapshot --------------------------------------------------- */

static void fill_chunk(struct node *n, const struct catchup *c,
                       Pb__SnapshotChunk *chunk)
{
    pb__snapshot_chunk__init(chunk);
    chunk->index = c->checkpoint.pos.index;
    chunk->term = c->checkpoint.pos.term;
    chunk->chain = c->checkpoint.chain;
    chunk->hash = c->checkpoint.hash;
    chunk->time_ms = c->checkpoint.time_ms;
    chunk->config = codec_binary(node_checkpoint_offered(n)->config);
    chunk->config_index = node_checkpoint_offered(n)->config_index;
    chunk->from_key = codec_binary((struct bytes){c->last_key, c->last_key_n});
}

static void send_chunk(struct node *n, struct catchup *c,
                       Pb__SnapshotChunk *chunk)
{
    Pb__PeerFrame frame = PB__PEER_FRAME__INIT;
    frame.version = PROTOCOL_VERSION;
    frame.type = RAFT_SNAPSHOT;
    frame.term = raft_term_now(n->raft);
    frame.index = chunk->index;
    frame.chunk = chunk;
    c->acked_ms = n->now_ms;
    node_send_peer(n, c->node, &frame);
}

/* The first chunk has no rows. It asks how much of this checkpoint the receiver
 * already has. */
static void send_begin(struct node *n, struct catchup *c)
{
    Pb__SnapshotChunk chunk;
    c->last_key_n = 0;
    fill_chunk(n, c, &chunk);
    send_chunk(n, c, &chunk);
}

static bool is_silent(const struct node *n, raft_id node)
{
    struct raft_peer_view peers[RAFT_NODES_MAX * 2];
    uint32_t count = raft_peers(n->raft, peers);
    for (uint32_t i = 0; i < count; i++) {
        if (peers[i].id == node) {
            return n->now_ms > peers[i].heard_ms + (uint64_t)SILENT_ELECTIONS *
                                                       n->options.election_ms;
        }
    }
    return true;
}

/* Starts a snapshot, unless the peer is disconnected: then each attempt would
 * fail at once, hundreds of times a second. */
void node_snapshot_start(struct node *n, raft_id node)
{
    struct catchup *c = node_catchup(n, node);
    if (c == NULL || c->snapshot || !c->up || is_silent(n, node) ||
        node_checkpoint_index(n) == 0 ||
        node_checkpoint_index(n) < node_checkpoint_offered(n)->pos.index) {
        return; /* the core asks again */
    }
    c->snapshot = true;
    c->rows_read = 0;
    c->checkpoint = *node_checkpoint_offered(n);
    n->snapshots.sending = true;
    n->snapshots.until_ms = n->now_ms + PIN_MS;
    node_log(n, 2, "snapshot_begin to=%u index=%llu", node,
             (unsigned long long)c->checkpoint.pos.index);
    send_begin(n, c);
}

static void end_snapshot(struct node *n, struct catchup *c, bool ok)
{
    struct raft_in in = node_raft_in(n);
    raft_index index = c->checkpoint.pos.index;
    node_log(n, ok ? 2 : 1, "snapshot_%s to=%u index=%llu",
             ok ? "sent" : "given_up", c->node, (unsigned long long)index);
    c->snapshot = false;
    c->rows_read = 0;
    if (ok) {
        c->loads_until_ms = 0;
        c->log_until_ms = n->now_ms + PIN_MS;
    }
    n->counters.snapshots_sent += ok;
    raft_snapshot_sent(n->raft, &in, c->node, index, ok, &n->out);
    node_act(n);
}

void node_snapshot_stop(struct node *n, raft_id node)
{
    struct catchup *c = node_catchup(n, node);
    if (c != NULL && c->snapshot) {
        end_snapshot(n, c, false);
    }
}

void node_snapshots_stop(struct node *n)
{
    for (uint32_t i = 0; n->snapshots.sending && i < countof(n->catchups);
         i++) {
        node_snapshot_stop(n, n->catchups[i].node);
        n->catchups[i].loads_until_ms = 0;
    }
}

bool node_snapshots_sent(const struct node *n)
{
    return n->snapshots.sending || node_saves(n);
}

bool node_snapshots_need_log(const struct node *n, raft_index first)
{
    struct raft_peer_view peers[RAFT_NODES_MAX * 2];
    const uint32_t count = raft_peers(n->raft, peers);
    for (uint32_t i = 0; i < countof(n->catchups); i++) {
        const struct catchup *c = &n->catchups[i];
        if (!c->up || c->quarantined || n->now_ms >= c->log_until_ms) {
            continue;
        }
        for (uint32_t p = 0; p < count; p++) {
            if (peers[p].id == c->node &&
                max_u64(peers[p].match, c->checkpoint.pos.index) + 1 < first) {
                return true;
            }
        }
    }
    return false;
}

/* Gives up on peers that don't answer. Allows the pin to end once no snapshot
 * is being sent. */
void node_snapshot_tick(struct node *n)
{
    bool sending = false;
    for (uint32_t i = 0; n->snapshots.sending && i < countof(n->catchups);
         i++) {
        struct catchup *c = &n->catchups[i];
        sending = sending || n->now_ms < c->loads_until_ms;
        if (c->node == 0 || !c->snapshot) {
            continue;
        }
        if (raft_role_now(n->raft) != RAFT_LEADER ||
            n->now_ms > n->snapshots.until_ms || !c->up ||
            is_silent(n, c->node)) {
            end_snapshot(n, c, false);
        } else if (c->rows_read == 0 &&
                   n->now_ms > c->acked_ms + 2 * n->options.election_ms) {
            send_begin(n, c);
            sending = true;
        } else {
            sending = true;
        }
    }
    n->snapshots.sending = sending;
}

void node_snapshot_ack(struct node *n, raft_id from, const Pb__PeerFrame *frame)
{
    struct catchup *c = node_catchup(n, from);
    if (c == NULL || !c->snapshot || c->rows_read != 0) {
        return;
    }
    if (frame->type == RAFT_SNAPSHOT_REPLY) {
        if (frame->index == c->checkpoint.pos.index) {
            end_snapshot(n, c, frame->success);
        }
        return;
    }
    const Pb__SnapshotChunk *chunk = frame->chunk;
    if (chunk == NULL || chunk->index != c->checkpoint.pos.index ||
        chunk->from_key.len > sizeof c->last_key) {
        return;
    }
    c->last_key_n = (uint32_t)chunk->from_key.len;
    if (chunk->from_key.len > 0) {
        memcpy(c->last_key, chunk->from_key.data, chunk->from_key.len);
    }
    c->acked_ms = n->now_ms;
    /* The receiver makes progress: keep the checkpoint. */
    n->snapshots.until_ms = n->now_ms + PIN_MS;
    c->rows_read = new_tag(n, TAG_PEER_ROWS);
    store_read_rows(n->store, c->rows_read, c->checkpoint.pos.index,
                    (struct bytes){c->last_key, c->last_key_n}, PART_BYTES);
}

void node_snapshot_rows(struct node *n, const struct store_event *event)
{
    struct catchup *c = reader_of(n, event->tag);
    if (c == NULL) {
        return;
    }
    ASSERT(c->snapshot);
    c->rows_read = 0;
    if (event->gone || raft_role_now(n->raft) != RAFT_LEADER) {
        end_snapshot(n, c, false);
        return;
    }
    arena_reset(&n->answer);
    Pb__SnapshotChunk chunk;
    fill_chunk(n, c, &chunk);
    Pb__Row *all =
        arena_alloc(&n->answer, (event->records_n + 1) * sizeof *all);
    chunk.rows =
        arena_alloc(&n->answer, (event->records_n + 1) * sizeof(void *));
    if (all == NULL || chunk.rows == NULL) {
        end_snapshot(n, c, false);
        return;
    }
    for (uint32_t i = 0; i < event->records_n; i++) {
        pb__row__init(&all[i]);
        all[i].key = codec_binary(event->records[i].key);
        all[i].value = codec_binary(event->records[i].value);
        chunk.rows[i] = &all[i];
    }
    chunk.n_rows = event->records_n;
    chunk.last = event->end;
    c->loads_until_ms = chunk.last ? n->now_ms + LOAD_MS : 0;
    send_chunk(n, c, &chunk);
}
