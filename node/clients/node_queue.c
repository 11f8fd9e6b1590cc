#include "node/clients/node_queue.h"

#include <stdlib.h>
#include <string.h>
#include <xxhash.h>

#include "domain/share.h"
#include "node/node_state.h"

/* So many commands of a connection in the log aren't bulk. */
#define FEW_N 8u
/* A *calm* connection never sent bulk. For SHARED_MS after it wrote, bulk gets
 * only one of CALM_PARTS parts of its limit, which shortens the calm waits. */
#define CALM_PARTS    6u
#define SHARED_MS     1000u
#define ENTRY_BYTES   512u /* of data count as one more entry of bulk */
#define ENTRY_WATCHES 8u   /* and so do these receivers of its events */
/* A queue moves at least this often, or libbaton takes the node for dead. */
#define STILL_MAX_MS 250u
/* If commits are slow, queues that weren't empty for LASTING_MS share a minimum
 * rate. It is far below a node's speed, so the log stays short. */
#define LASTING_MS       250u
#define CREDIT_A_MS      10
#define CREDIT_MAX       256
#define LAG_LOOK_MS      2u
#define LATE_LOOK_MS     20u
#define QUEUED_BYTES_MAX (64u << 20)
/* A queue always takes so many reads, so one client can't exclude others. */
#define READS_SURE_N 128u
/* So many unused records are kept, so that a usual request allocates none. */
#define SPARES_N 256u
/* All HTTP requests count as one connection: a ticket may equal a `conn`. */
#define CONN_OF_HTTP UINT64_MAX

/* A waiting request. */
struct queue_item {
    struct queue_item *next;
    uint64_t late_ms; /* a command: when too little of its timeout is left */
    uint64_t key;     /* a command: see key_of() */
    bool is_history;  /* a read: `body` is a history_read, not a named_read */
    size_t n;
    uint8_t body[];
};

struct request_queue {
    struct queue_sender *sender;
    enum queue_kind kind;
    struct queue_item *first;
    struct queue_item *last;
    uint32_t items_n;
    size_t bytes_n;
    struct list_node in_ring; /* while it has items */
    uint64_t began_ms;        /* when it was last empty */
    uint64_t moved_ms;        /* when an item last left it, or it began */
};

/* The record of a connection. It exists while any field has something to say
 * (see release), so it can outlast the connection. */
struct queue_sender {
    uint64_t conn;
    struct request_queue queues[QUEUE_KINDS_N];
    uint32_t logged_n; /* its commands that aren't answered yet */
    bool sent_bulk;
    struct queue_sender *next_spare;
};

/* --- records and their queues --------------------------------------------- */

static struct queue_sender *sender_make(struct node *n, uint64_t conn)
{
    struct queue_sender *s = map_get(&n->queues.senders, conn);
    if (s != NULL) {
        return s;
    }
    if (n->queues.spares_n > 0) {
        s = n->queues.spares;
        n->queues.spares = s->next_spare;
        n->queues.spares_n--;
    } else {
        s = malloc(sizeof *s);
        ASSERT(s != NULL);
    }
    *s = (struct queue_sender){.conn = conn};
    for (int kind = 0; kind < QUEUE_KINDS_N; kind++) {
        s->queues[kind].sender = s;
        s->queues[kind].kind = (enum queue_kind)kind;
    }
    map_put(&n->queues.senders, conn, s);
    return s;
}

static void make_spare(struct node *n, struct queue_sender *s)
{
    ASSERT(s != NULL);
    if (n->queues.spares_n == SPARES_N) {
        free(s);
        return;
    }
    s->next_spare = n->queues.spares;
    n->queues.spares = s;
    n->queues.spares_n++;
}

/* Gives the record up if it equals a new one. */
static void release(struct node *n, struct queue_sender *s)
{
    if (s->logged_n == 0 && !s->sent_bulk &&
        s->queues[QUEUE_COMMANDS].items_n == 0 &&
        s->queues[QUEUE_READS].items_n == 0) {
        (void)map_take(&n->queues.senders, s->conn, s);
        make_spare(n, s);
    }
}

/* Appends a copy of `body`. NULL: no memory. */
static struct queue_item *push(struct node *n, struct request_queue *q,
                               struct bytes body)
{
    struct queue_ring *ring = &n->queues.rings[q->kind];
    struct queue_item *item = malloc(sizeof *item + body.n);
    if (item == NULL) {
        return NULL;
    }
    *item = (struct queue_item){.n = body.n};
    memcpy(item->body, body.data, body.n);
    *(q->first == NULL ? &q->first : &q->last->next) = item;
    q->last = item;
    if (q->items_n++ == 0) {
        list_append(&ring->turns, &q->in_ring);
        q->began_ms = n->now_ms;
        q->moved_ms = n->now_ms;
    }
    ring->items_n++;
    ring->bytes_n += body.n;
    q->bytes_n += body.n;
    return item;
}

static void drop_first(struct node *n, struct request_queue *q)
{
    struct queue_ring *ring = &n->queues.rings[q->kind];
    struct queue_item *item = q->first;
    if (q->kind == QUEUE_COMMANDS) {
        const bool was_there = map_take(&n->queues.commands, item->key, item);
        ASSERT(was_there);
    }
    q->first = item->next;
    if (--q->items_n == 0) {
        list_remove(&q->in_ring);
    }
    q->moved_ms = n->now_ms;
    ring->items_n--;
    ring->bytes_n -= item->n;
    q->bytes_n -= item->n;
    free(item);
}

static void drop_all(struct node *n, struct queue_sender *s)
{
    for (int kind = 0; kind < QUEUE_KINDS_N; kind++) {
        while (s->queues[kind].first != NULL) {
            drop_first(n, &s->queues[kind]);
        }
    }
}

void node_queue_closed(struct node *n, uint64_t conn)
{
    struct queue_sender *s = map_get(&n->queues.senders, conn);
    if (s != NULL) {
        drop_all(n, s);
        s->sent_bulk = false;
        release(n, s);
    }
}

void node_queue_init(struct node *n)
{
    list_init(&n->queues.rings[QUEUE_COMMANDS].turns);
    list_init(&n->queues.rings[QUEUE_READS].turns);
    map_grow(&n->queues.senders, 4 * SPARES_N);
    while (n->queues.spares_n < SPARES_N) {
        make_spare(n, malloc(sizeof(struct queue_sender)));
    }
}

void node_queue_fini(struct node *n)
{
    for (uint32_t i = 0; i < n->queues.senders.size; i++) {
        struct queue_sender *s = n->queues.senders.entries[i].value;
        if (s != NULL) {
            drop_all(n, s);
            free(s);
        }
    }
    while (n->queues.spares != NULL) {
        struct queue_sender *s = n->queues.spares;
        n->queues.spares = s->next_spare;
        free(s);
    }
    map_fini(&n->queues.senders);
    map_fini(&n->queues.commands);
}

/* --- bulk in the log ------------------------------------------------------ */

/* A node that doesn't lead answers commands at once. */
static bool log_is_full(const struct node *n)
{
    const bool shared = n->now_ms < n->queues.shared_until_ms;
    const uint64_t bulk_n = n->queues.bulk_n * (shared ? CALM_PARTS : 1);
    return (n->queues.store_lags || bulk_n >= n->options.bulk_entries) &&
           raft_role_now(n->raft) == RAFT_LEADER && !n->stopping;
}

/* Estimates how many watches get the command's events. */
static uint32_t audience_of(const struct node *n, const Pb__Command *c)
{
    struct session_view session;
    struct asked asked;
    if (!watches_are_crowded(n->watches)) {
        return 0;
    }
    if (asked_of_command(c, &asked) == NULL &&
        registry_session(n->registry, asked.session, &session) == BATON_OK) {
        return watches_audience(n->watches, session.namespace_name,
                                session.group);
    }
    return watches_audience(n->watches,
                            codec_text(asked.parts[ASKED_NAMESPACE]),
                            codec_text(asked.parts[ASKED_GROUP]));
}

struct queue_share node_queue_logged(struct node *n, uint64_t conn,
                                     const Pb__Command *command)
{
    struct queue_share share = {.counted = node_of_conn(conn) == 0};
    struct store_entry entry;
    n->queues.used_until_ms = n->now_ms + SHARED_MS;
    if (!share.counted) {
        return share;
    }
    struct queue_sender *s = sender_make(n, conn);
    if ((++s->logged_n > FEW_N || s->queues[QUEUE_COMMANDS].items_n > 0) &&
        entries_get(n->entries, raft_last(n->raft), &entry)) {
        share.bulk_n = 1 + (uint32_t)(entry.data.n / ENTRY_BYTES) +
                       audience_of(n, command) / ENTRY_WATCHES;
        n->queues.bulk_n += share.bulk_n;
        s->sent_bulk = true;
    } else if (!s->sent_bulk && n->queues.bulk_n > 0) {
        n->queues.shared_until_ms = n->now_ms + SHARED_MS;
    }
    return share;
}

void node_queue_answered(struct node *n, uint64_t conn,
                         struct queue_share share)
{
    if (share.counted) {
        struct queue_sender *s = map_get(&n->queues.senders, conn);
        ASSERT(s != NULL && s->logged_n > 0);
        ASSERT(n->queues.bulk_n >= share.bulk_n);
        s->logged_n--;
        n->queues.bulk_n -= share.bulk_n;
        release(n, s);
    }
}

bool node_queue_is_used(const struct node *n)
{
    return n->now_ms < n->queues.used_until_ms;
}

bool node_queue_store_lags(const struct node *n)
{
    return n->queues.store_lags;
}

/* --- which requests wait -------------------------------------------------- */

/* The part of its timeout that a command needs in the log. */
static uint64_t reserve_ms(const struct node *n,
                           const Pb__ClientRequest *request)
{
    return (node_deadline_of(n, request) - n->now_ms) / 4;
}

static uint64_t key_of(const struct node *n, uint64_t conn,
                       const Pb__ClientRequest *request)
{
    const uint64_t parts[] = {conn, request->id, request->command->lease,
                              request->command->sequence};
    return XXH3_64bits_withSeed(parts, sizeof parts, n->options.seed);
}

bool node_queue_takes(struct node *n, uint64_t conn,
                      const Pb__ClientRequest *request, struct bytes body)
{
    const struct queue_ring *ring = &n->queues.rings[QUEUE_COMMANDS];
    struct queue_sender *s = map_get(&n->queues.senders, conn);
    if (s == NULL ||
        (s->queues[QUEUE_COMMANDS].items_n == 0 &&
         (s->logged_n < FEW_N || (ring->items_n == 0 && !log_is_full(n))))) {
        return false;
    }
    /* libbaton repeats a command that has no answer after a second. The copies
     * would make the wait longer, and cause more of them. */
    const uint64_t key = key_of(n, conn, request);
    if (map_get(&n->queues.commands, key) != NULL) {
        return true;
    }
    struct request_queue *q = &s->queues[QUEUE_COMMANDS];
    /* One connection must leave space for the others' commands. */
    const struct share_use items = {q->items_n + s->logged_n,
                                    ring->items_n + node_pending_n(n),
                                    n->options.pending_max};
    const struct share_use bytes = {q->bytes_n, ring->bytes_n,
                                    QUEUED_BYTES_MAX};
    const bool fits =
        items.own < share_max(items) && bytes.own + body.n <= share_max(bytes);
    struct queue_item *item = fits ? push(n, q, body) : NULL;
    if (item == NULL) {
        n->counters.requests++;
        answer_refuse(n, conn, request->id,
                      (struct refusal){BATON_BUSY, REASON_PENDING_NODE,
                                       (int64_t)n->options.pending_max});
        return true;
    }
    item->late_ms = node_deadline_of(n, request) - reserve_ms(n, request);
    item->key = key;
    map_put(&n->queues.commands, key, item);
    return true;
}

static bool push_read(struct node *n, uint64_t conn, struct bytes read,
                      bool is_history)
{
    struct queue_sender *s = sender_make(n, conn);
    struct request_queue *q = &s->queues[QUEUE_READS];
    const bool fits =
        q->items_n < READS_SURE_N ||
        n->queues.rings[QUEUE_READS].items_n < n->options.reads_max;
    struct queue_item *item = fits ? push(n, q, read) : NULL;
    if (item == NULL) {
        release(n, s);
        return false;
    }
    item->is_history = is_history;
    return true;
}

bool node_queue_read(struct node *n, const struct named_read *named)
{
    const struct bytes read = {(const uint8_t *)named, node_read_bytes(named)};
    return push_read(n, named->read.http ? CONN_OF_HTTP : named->read.conn,
                     read, false);
}

bool node_queue_history(struct node *n, const struct history_read *read)
{
    const struct bytes bytes = {(const uint8_t *)read, sizeof *read};
    return push_read(n, read->for_why ? CONN_OF_HTTP : read->conn, bytes, true);
}

/* --- whose request goes next ---------------------------------------------- */

static void serve_command(struct node *n, uint64_t conn,
                          const struct queue_item *item)
{
    const struct bytes body = {item->body, item->n};
    turn_charge(n, WORK_BYTE, body.n);
    arena_reset(&n->input);
    Pb__ClientRequest *request = codec_decode_request(body, &n->input);
    ASSERT(request != NULL); /* it was decoded when it came */
    if (item->late_ms <= n->now_ms) {
        n->counters.requests++;
        answer_refuse(n, conn, request->id,
                      (struct refusal){BATON_BUSY, REASON_NONE, 0});
        return;
    }
    /* The timeout counts from its arrival. */
    request->timeout_ms =
        (uint32_t)(item->late_ms - n->now_ms + reserve_ms(n, request));
    node_client_request(n, conn, request, body);
}

static void serve_read(struct node *n, const struct queue_item *item)
{
    union {
        struct named_read named;
        struct history_read history;
    } read;
    memcpy(&read, item->body, item->n);
    if (item->is_history) {
        node_history_continue(n, &read.history);
    } else {
        node_read_continue(n, &read.named);
    }
}

/* The item leaves last, so that the record lasts through the calls. The caller
 * then releases the record. */
static void serve_first(struct node *n, struct request_queue *q)
{
    turn_takes(n);
    if (q->kind == QUEUE_COMMANDS) {
        serve_command(n, q->sender->conn, q->first);
    } else {
        serve_read(n, q->first);
    }
    drop_first(n, q);
}

/* True if the first command leaves its queue although the log may be full. */
static bool is_late(const struct node *n, struct request_queue *q)
{
    return q->first->late_ms <= n->now_ms ||
           q->moved_ms + STILL_MAX_MS <= n->now_ms ||
           (q->began_ms + LASTING_MS <= n->now_ms && n->queues.credit > 0 &&
            !n->queues.store_lags);
}

static void serve_late(struct node *n)
{
    struct queues *all = &n->queues;
    struct list *turns = &all->rings[QUEUE_COMMANDS].turns;
    all->credit += (int64_t)min_u64((n->now_ms - all->credit_ms) * CREDIT_A_MS,
                                    (uint64_t)(CREDIT_MAX - all->credit));
    all->credit_ms = n->now_ms;
    for (struct list_node *next = list_first(turns); next != NULL;) {
        struct request_queue *q =
            LIST_OWNER(next, struct request_queue, in_ring);
        next = list_after(turns, next);
        while (q->first != NULL && is_late(n, q) && turn_left(n) > 0) {
            const uint64_t before_n = all->bulk_n;
            serve_first(n, q);
            all->credit -= (int64_t)(max_u64(all->bulk_n, before_n) - before_n);
        }
        release(n, q->sender);
    }
}

/* True if a request of that kind waits, and may go now. A node that is ending
 * may have an empty registry, so it answers no read. */
static bool is_due(const struct node *n, enum queue_kind kind)
{
    return n->queues.rings[kind].items_n > 0 &&
           (kind == QUEUE_COMMANDS ? !log_is_full(n) : node_fatal(n) == NULL);
}

void node_queue_serve(struct node *n, enum queue_kind kind)
{
    struct list *turns = &n->queues.rings[kind].turns;
    turn_allow(n, kind == QUEUE_COMMANDS ? BUDGET_URGENT : BUDGET_BACKGROUND);
    if (kind == QUEUE_COMMANDS) {
        n->queues.store_lags = store_lags(n->store) || node_peers_lag(n);
        serve_late(n);
    }
    /* The first queue of the ring gets a visit, and moves to the ring's end. */
    while (is_due(n, kind) && turn_left(n) > 0) {
        struct request_queue *q =
            LIST_OWNER(list_first(turns), struct request_queue, in_ring);
        const uint64_t end = turn_left(n) - min_u64(turn_left(n), BUDGET_VISIT);
        list_remove(&q->in_ring);
        list_append(turns, &q->in_ring);
        while (q->first != NULL && is_due(n, kind) && turn_left(n) > end) {
            serve_first(n, q);
        }
        release(n, q->sender);
    }
}

uint64_t node_queue_deadline_ms(const struct node *n)
{
    if (is_due(n, QUEUE_COMMANDS) || is_due(n, QUEUE_READS)) {
        return n->now_ms;
    }
    if (n->queues.rings[QUEUE_COMMANDS].items_n == 0) {
        return UINT64_MAX;
    }
    return n->now_ms + (n->queues.store_lags ? LAG_LOOK_MS : LATE_LOOK_MS);
}

void node_queue_flush(struct node *n, uint64_t conn)
{
    struct queue_sender *s = sender_make(n, conn);
    while (s->queues[QUEUE_COMMANDS].first != NULL) {
        serve_first(n, &s->queues[QUEUE_COMMANDS]);
    }
    release(n, s);
}
