#include "domain/older_texts.h"
#include "node/node_state.h"
#include "session/wall.h"

/* An idle node writes events and rows to disk after this time, unless an urgent
 * batch comes first. */
#define LAZY_BATCH_MS 200

#define SMALL_BATCHES_MAX 63u
#define LARGE_BATCH_BYTES ((uint64_t)1 << 20)

/* A command of this length fits even if each of its bytes took 4 KiB in memory.
 * No struct of a message is that large. */
#define SMALL_COMMAND_BYTES (ARENA_APPLY_BYTES / 2 / 4096)

static const char *alarm_text(enum raft_alarm alarm)
{
    switch (alarm) {
    case RAFT_ALARM_TWO_LEADERS:
        return SAYS_TWO_LEADERS;
    case RAFT_ALARM_ACK_REGRESSION:
        return "a node's log ends before what it has acknowledged: it lost "
               "data; start it empty, and run baton member replace";
    case RAFT_ALARM_STALE_LEADER:
        return "a " SAYS_STALE_LEADER " is still sending";
    case RAFT_ALARM_NONE:
        break;
    }
    return "none";
}

/* --- messages ------------------------------------------------------------- */

void node_send_peer(struct node *n, raft_id to, Pb__PeerFrame *frame)
{
    frame->applied = n->applied;
    frame->store_lags =
        raft_role_now(n->raft) != RAFT_LEADER && node_queue_store_lags(n);
    frame->disk_stalled = raft_disk_stalled(n->raft, n->now_ms);
    frame->quarantined = n->quarantined;
    if (n->quarantined) {
        frame->quarantine_reason = n->quarantine_reason;
    }
    struct catchup *c = node_catchup(n, to);
    const struct node_member *self = node_member_find(n, n->options.id);
    Pb__Member sender = PB__MEMBER__INIT;
    if (self != NULL && frame->sender == NULL && (c == NULL || !c->answers)) {
        sender.node = n->options.id;
        /* encoding only reads it */
        sender.peer = (char *)(uintptr_t)self->peer;
        sender.client = (char *)(uintptr_t)self->client;
        sender.http = (char *)(uintptr_t)self->http;
        frame->sender = &sender;
    }
    if (c != NULL && c->verdict[0] != 0) {
        /* encoding only reads it */
        frame->verdict = (char *)(uintptr_t)c->verdict;
    }
    if (c != NULL) {
        node_capacity_send(n, c, frame);
    }
    member_status_send(n, to, frame);
    node_backup_send(n, to, frame);
    node_prefer_send(n, frame);
    node_outage_send(n, to, frame);
    const struct state_hash *h = node_hash_last(n);
    if (h != NULL) {
        frame->hash_index = h->index;
        frame->hash = h->hash;
    }
    /* R3: never send a term that we could lose. (A pre-vote contains the next
     * term, but promises nothing.) */
    ASSERT(frame->pre || frame->term < raft_term_now(n->raft) ||
           raft_term_stored(n->raft));
    size_t len = codec_encode(&frame->base, n->frame, FRAME_SCRATCH_BYTES);
    ASSERT(len > 0);
    frame->sender = NULL;
    /* With a full queue or a broken stream the message is lost, and Raft
     * repeats it. */
    bool sent =
        transport_peer_send(n->transport, to, (struct bytes){n->frame, len});
    if (c != NULL) {
        c->greeted = c->greeted || sent;
    }
}

static void send_message(struct node *n, const struct raft_message *m)
{
    if (m->type == RAFT_APPEND) {
        node_send_append(n, m);
        return;
    }
    Pb__PeerFrame frame;
    wire_from_message(m, &frame);
    node_send_peer(n, m->to, &frame);
}

/* Replaces a held heartbeat reply by a newer one to the same peer. So only one
 * waits for each peer, however long the disk hangs. */
static bool hold_in_place(struct node *n, const struct raft_send *send)
{
    if (send->message.type != RAFT_HEARTBEAT_REPLY) {
        return false;
    }
    for (uint32_t i = n->held.n; i > 0; i--) {
        struct held *h = &n->held.all[(n->held.head + i - 1) % HELD_MAX];
        if (h->after != send->after) {
            return false;
        }
        if (h->message.type == RAFT_HEARTBEAT_REPLY &&
            h->message.to == send->message.to &&
            h->message.term == send->message.term) {
            h->message = send->message;
            return true;
        }
    }
    return false;
}

static void hold(struct node *n, const struct raft_send *send)
{
    if (hold_in_place(n, send)) {
        return;
    }
    if (n->held.n == HELD_MAX) {
        if (!n->held.overflowed) {
            node_log(n, 1, "held_full dropped=%d to=%u",
                     (int)send->message.type, send->message.to);
        }
        n->held.overflowed = true;
        return;
    }
    n->held.all[(n->held.head + n->held.n) % HELD_MAX] =
        (struct held){.message = send->message, .after = send->after};
    n->held.n++;
}

void node_release_held(struct node *n)
{
    while (n->held.n > 0 &&
           n->held.all[n->held.head].after <= n->batches.stored) {
        send_message(n, &n->held.all[n->held.head].message);
        n->held.head = (n->held.head + 1) % HELD_MAX;
        n->held.n--;
        n->held.overflowed = false;
    }
}

uint32_t node_held_n(const struct node *n)
{
    return n->held.n;
}

/* --- store work ----------------------------------------------------------- */

void node_batches_init(struct node *n, struct raft_pos last)
{
    n->batches.stored_last = last;
}

void node_batch_changed(struct node *n)
{
    n->batches.dirty = true;
}

bool node_batch_is_open(const struct node *n)
{
    return n->batches.dirty;
}

struct raft_pos node_batch_stored(struct node *n, uint64_t number)
{
    struct batches *b = &n->batches;
    ASSERT(number >= b->stored);
    b->stored = number;
    b->stored_last = b->last[number % countof(b->last)];
    return b->stored_last;
}

uint64_t node_stored_batch(const struct node *n)
{
    return n->batches.stored;
}

raft_index node_stored_index(const struct node *n)
{
    return n->batches.stored_last.index;
}

bool node_is_writing(const struct node *n)
{
    return store_batch(n->store) > n->batches.stored + 1;
}

void node_batch_urgent(struct node *n)
{
    n->batches.urgent = true;
    n->batches.dirty = true;
}

void node_append_entry(struct node *n, const struct store_entry *entry)
{
    entries_append(n->entries, entry);
    store_append(n->store, entry);
    node_clock_observe(n, entry->time_ms);
    node_batch_urgent(n);
}

/* Stores the entries that the core accepted from the current APPEND, from
 * append_first on. */
static void append_incoming(struct node *n)
{
    const Pb__PeerFrame *frame = n->incoming;
    ASSERT(n->out.append_first > frame->index);
    size_t from = (size_t)(n->out.append_first - frame->index - 1);
    ASSERT(from + n->out.append_n <= frame->n_entries);
    for (size_t i = 0; i < n->out.append_n; i++) {
        const Pb__LogEntry *e = frame->entries[from + i];
        struct store_entry entry = {
            .index = e->index,
            .term = e->term,
            .kind = (enum raft_kind)e->kind,
            .time_ms = e->time_ms,
            .chain = e->chain,
            .data = codec_bytes(e->data),
        };
        node_append_entry(n, &entry);
    }
}

static void act_on_store_work(struct node *n)
{
    struct raft_out *o = &n->out;
    if (o->truncate_from != 0) {
        ASSERT(o->truncate_from > n->applied); /* R11: committed entries stay */
        entries_truncate(n->entries, o->truncate_from);
        store_truncate(n->store, o->truncate_from);
        node_batch_urgent(n);
    }
    if (o->append_n > 0 && n->incoming != NULL) {
        append_incoming(n);
    }
    if (o->hard_state) {
        store_put_hard_state(n->store, o->term, o->vote);
        node_batch_urgent(n);
    }
}

/* While the disk stalls, the open batch grows, because few large batches cost
 * less than many small ones. But a batch is one transaction, and LMDB keeps the
 * memory of the largest one for ever. */
static bool has_turn(const struct node *n, uint64_t number)
{
    uint64_t flying = number - n->batches.stored - 1;
    return flying < SMALL_BATCHES_MAX ||
           (flying < BATCHES_MAX - 1 &&
            store_open_bytes(n->store) >= LARGE_BATCH_BYTES);
}

/* Closes the open batch if a message or read waits for it, or if it is old
 * enough. */
void node_commit_batch(struct node *n)
{
    if (!n->batches.dirty) {
        n->batches.since_ms = n->now_ms;
        return;
    }
    uint64_t number = store_batch(n->store);
    if (!has_turn(n, number)) {
        return;
    }
    bool awaited =
        n->batches.urgent || n->stopping || store_read_waits(n->store);
    if (!awaited && n->now_ms < n->batches.since_ms + LAZY_BATCH_MS) {
        return;
    }
    raft_index last = raft_last(n->raft);
    n->batches.last[number % countof(n->batches.last)] =
        (struct raft_pos){last, raft_term_at(n->raft, last)};
    uint64_t committed = store_commit(n->store);
    ASSERT(committed == number);
    raft_writes(n->raft, number, n->now_ms);
    n->batches.dirty = false;
    n->batches.urgent = false;
    n->batches.since_ms = n->now_ms;
}

/* --- the core's output ---------------------------------------------------- */

static void act_on_reads(struct node *n)
{
    node_reads_confirmed(n, n->out.reads_ticket, n->out.reads_index);
    node_reads_failed(n, n->out.reads_failed);
}

static const char lost_acks[] = "its log ends before what it acknowledged";

/* Raises an alarm. One about Raft itself stays. One about a node that lost data
 * ends when that node leaves; one about a stale leader ends when it follows. */
static void raise_alarm(struct node *n)
{
    const struct raft_out *o = &n->out;
    struct catchup *c =
        o->alarm_node == n->options.id ? NULL : node_catchup(n, o->alarm_node);
    if (o->alarm == RAFT_ALARM_STALE_LEADER) {
        if (c != NULL) {
            c->stale_leader = true;
        }
        node_alarm(n, PB__ALARM_KIND__ALARM_STALE_LEADER, o->alarm_node,
                   "%s (node %u, term %llu)", alarm_text(o->alarm),
                   o->alarm_node, (unsigned long long)o->alarm_term);
        return;
    }
    bool of_node = o->alarm == RAFT_ALARM_ACK_REGRESSION && c != NULL;
    if (of_node) {
        node_peer_keep_out(n, c, lost_acks);
    }
    const Pb__AlarmKind kind = o->alarm == RAFT_ALARM_TWO_LEADERS
                                   ? PB__ALARM_KIND__ALARM_TWO_LEADERS
                                   : PB__ALARM_KIND__ALARM_OTHER;
    node_alarm(n, kind, of_node ? o->alarm_node : 0,
               "%s (node %u, term %llu, index %llu)", alarm_text(o->alarm),
               o->alarm_node, (unsigned long long)o->alarm_term,
               (unsigned long long)o->alarm_index);
}

static void act_on_signs(struct node *n)
{
    const struct raft_out *o = &n->out;
    for (uint32_t i = 0; i < o->notes_n; i++) {
        node_log(n, 2, "raft note=\"%s\"", o->notes[i]);
    }
    if (o->alarm != RAFT_ALARM_NONE) {
        raise_alarm(n);
        /* Our own disk lost entries that we acknowledged: nothing that we say
         * is reliable. */
        if (o->alarm == RAFT_ALARM_ACK_REGRESSION &&
            o->alarm_node == n->options.id) {
            node_quarantine(n, lost_acks);
        }
    }
}

void node_act(struct node *n)
{
    struct raft_out *o = &n->out;
    act_on_store_work(n);
    for (uint32_t i = 0; i < o->sends_n; i++) {
        if (o->sends[i].after > n->batches.stored) {
            hold(n, &o->sends[i]);
        } else {
            send_message(n, &o->sends[i].message);
        }
    }
    act_on_reads(n);
    act_on_signs(n);
    if (n->out.transfer_done || n->out.transfer_failed) {
        node_transfer_ended(n, n->out.transfer_failed);
    }
    raft_id snapshot_to = o->snapshot_to;
    bool role_changed = o->role_changed;
    bool config_changed = o->config_changed;
    raft_out_reset(o);
    /* These call the core again, so its output must be empty. */
    if (config_changed) {
        node_members_changed(n);
    }
    if (snapshot_to != 0) {
        node_snapshot_start(n, snapshot_to);
    }
    if (role_changed) {
        node_role_changed(n);
    }
}

/* --- proposals ------------------------------------------------------------ */

static void append_own(struct node *n, raft_index index, enum raft_kind kind,
                       struct bytes data)
{
    struct store_entry entry = {
        .index = index,
        .term = raft_term_now(n->raft),
        .kind = kind,
        .time_ms = node_cluster_ms(n),
        .data = data,
    };
    uint64_t before = 0;
    bool known = entries_chain(n->entries, index - 1, &before);
    ASSERT(known); /* a leader has the end of its log in memory */
    entry.chain = store_chain(before, &entry);
    node_append_entry(n, &entry);
}

/* After a restart, memory may be full of entries that can't be applied until
 * the term's first entry is committed. So that one needs no space; the entries
 * that it displaces are read from the disk. */
static bool has_space(const struct node *n, size_t bytes_n)
{
    bool first =
        raft_term_at(n->raft, raft_last(n->raft)) != raft_term_now(n->raft);
    return (first || entries_fits(n->entries, 1, bytes_n, n->applied)) &&
           store_room(n->store) >= bytes_n + 4096;
}

enum baton_status node_propose(struct node *n, enum raft_kind kind,
                               struct bytes data, raft_index *out_index)
{
    if (!has_space(n, data.n)) {
        return BATON_BUSY;
    }
    struct raft_in in = node_raft_in(n);
    enum baton_status status =
        raft_propose(n->raft, &in, 1, &n->out, out_index);
    if (status == BATON_OK) {
        append_own(n, *out_index, kind, data);
    }
    n->incoming = NULL;
    node_act(n);
    return status;
}

/* Every node must be able to apply an entry, or all of them stop. So try it in
 * the memory that apply uses, which has the same size everywhere. Unknown
 * fields can make a command large; half of the memory is reserved for its
 * events. */
static bool fits_apply(struct node *n, struct bytes data)
{
    if (data.n <= SMALL_COMMAND_BYTES) {
        return true;
    }
    arena_reset(&n->apply);
    return codec_decode_command(data, &n->apply) != NULL &&
           n->apply.used <= ARENA_APPLY_BYTES / 2;
}

enum baton_status node_propose_command(struct node *n,
                                       const Pb__Command *command,
                                       raft_index *out_index)
{
    Pb__Command stamped = *command;
    wall_stamp(n->registry, node_cluster_ms(n), n->wall_ms, &stamped);
    /* No check bounds the fields that a client's operation ignores. */
    const size_t space = command->proposer_term == 0 ? COMMAND_BYTES_MAX
                                                     : FRAME_CLIENT_BYTES_MAX;
    size_t len = codec_encode(&stamped.base, n->command, space);
    struct bytes data = {n->command, len};
    return len > 0 && fits_apply(n, data)
               ? node_propose(n, RAFT_NORMAL, data, out_index)
               : BATON_INVALID;
}

void node_put_config(struct node *n, const struct raft_config *config,
                     raft_index index)
{
    uint8_t data[CONFIG_BYTES_MAX];
    arena_reset(&n->answer);
    size_t len = wire_config(
        config, node_wire_members(n, raft_config_now(n->raft)->index), data,
        sizeof data, &n->answer);
    ASSERT(len > 0);
    append_own(n, index, RAFT_CONFIG, (struct bytes){data, len});
    n->incoming = NULL;
    node_act(n);
}
