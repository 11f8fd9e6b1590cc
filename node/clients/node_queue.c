#include "node/clients/node_queue.h"

#include <xxhash.h>

#include "node/node_state.h"

/* So many commands of a connection in the log aren't bulk. */
#define FEW_N 8u
/* Commands of one queue in a row. Their answers then share a write. */
#define VISIT_N       64u
#define SHARED_MS     1000u /* how long a connection counts as writing */
#define ENTRY_BYTES   512u  /* of data count as one more entry */
#define ENTRY_WATCHES 8u    /* and so do these receivers of its events */
#define STILL_MAX_MS  250u
/* The minimum rate is far below a node's speed, so the log stays short. */
#define LASTING_MS       250u
#define CREDIT_A_MS      10
#define CREDIT_MAX       256
#define LAG_LOOK_MS      2u
#define LATE_LOOK_MS     20u
#define QUEUED_BYTES_MAX (64u << 20)

/* Returns NULL if another connection uses the place. */
static struct command_queue *queue_of(struct node *n, uint64_t conn)
{
    struct command_queue *q = &n->queues.all[conn % QUEUES_N];
    if (q->conn != conn && q->logged_n == 0 && q->lane.first == NULL) {
        *q = (struct command_queue){.conn = conn};
    }
    return q->conn == conn ? q : NULL;
}

/* A node that doesn't lead answers commands at once. */
static bool log_is_full(const struct node *n)
{
    const uint64_t parts = n->now_ms < n->queues.shared_until_ms ? 6 : 1;
    return (n->queues.store_lags ||
            n->queues.bulk_n * parts >= n->options.bulk_entries) &&
           raft_role_now(n->raft) == RAFT_LEADER && !n->stopping;
}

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

/* Returns false if there is no room. */
static bool push(struct node *n, struct command_queue *q,
                 const Pb__ClientRequest *request, struct bytes body)
{
    struct lanes *lanes = &n->queues.lanes;
    const uint64_t key = key_of(n, q->conn, request);
    /* libbaton repeats a command that has no answer after a second. The copies
     * would make the wait longer, and cause more of them. */
    if (map_get(&n->queues.items, key) != NULL) {
        return true;
    }
    if (lanes->items_n + node_pending_n(n) >= n->options.pending_max ||
        lanes->bytes_n + body.n > QUEUED_BYTES_MAX) {
        return false;
    }
    if (q->lane.first == NULL) {
        q->began_ms = n->now_ms;
        q->moved_ms = n->now_ms;
    }
    struct lane_item *item =
        lanes_add(lanes, &q->lane, body,
                  node_deadline_of(n, request) - reserve_ms(n, request));
    if (item != NULL) {
        item->key = key;
        map_put(&n->queues.items, key, item);
    }
    return item != NULL;
}

static void drop_first(struct node *n, struct request_lane *lane)
{
    const bool was_there =
        map_take(&n->queues.items, lane->first->key, lane->first);
    ASSERT(was_there);
    lanes_drop_first(&n->queues.lanes, lane);
}

bool node_queue_takes(struct node *n, uint64_t conn,
                      const Pb__ClientRequest *request, struct bytes body)
{
    struct command_queue *q = queue_of(n, conn);
    if (q == NULL || (q->lane.first == NULL &&
                      (q->logged_n < FEW_N ||
                       (n->queues.lanes.items_n == 0 && !log_is_full(n))))) {
        return false;
    }
    if (!push(n, q, request, body)) {
        n->counters.requests++;
        answer_refuse(n, conn, request->id,
                      (struct refusal){BATON_BUSY, REASON_PENDING_NODE,
                                       (int64_t)n->options.pending_max});
    }
    return true;
}

/* Returns 0 for a command without a session. */
static uint64_t session_of(const Pb__Command *c)
{
    switch (c->op_case) {
    case PB__COMMAND__OP_UPDATE_SESSION:
        return c->update_session->session;
    case PB__COMMAND__OP_CLOSE_SESSION:
        return c->close_session->session;
    case PB__COMMAND__OP_ATTACH_SESSION:
        return c->attach_session->session;
    default:
        return 0;
    }
}

/* Estimates how many watches get the command's events. */
static uint32_t audience_of(const struct node *n, const Pb__Command *c)
{
    struct session_view session;
    struct asked asked;
    if (!watches_are_crowded(n->watches)) {
        return 0;
    }
    if (registry_session(n->registry, session_of(c), &session) == BATON_OK) {
        return watches_audience(n->watches, session.namespace_name,
                                session.group);
    }
    (void)asked_of_command(c, &asked);
    return watches_audience(n->watches,
                            codec_text(asked.parts[ASKED_NAMESPACE]),
                            codec_text(asked.parts[ASKED_GROUP]));
}

struct queue_share node_queue_logged(struct node *n, uint64_t conn,
                                     const Pb__Command *command)
{
    struct command_queue *q =
        node_of_conn(conn) != 0 ? NULL : queue_of(n, conn);
    struct queue_share share = {.counted = q != NULL};
    struct store_entry entry;
    if (q != NULL && (++q->logged_n > FEW_N || q->lane.first != NULL) &&
        entries_get(n->entries, raft_last(n->raft), &entry)) {
        share.bulk_n = 1 + (uint32_t)(entry.data.n / ENTRY_BYTES) +
                       audience_of(n, command) / ENTRY_WATCHES;
        n->queues.bulk_n += share.bulk_n;
        q->sent_bulk = true;
    } else if (q != NULL && !q->sent_bulk && n->queues.bulk_n > 0) {
        n->queues.shared_until_ms = n->now_ms + SHARED_MS;
    }
    n->queues.used_until_ms = n->now_ms + SHARED_MS;
    return share;
}

bool node_queue_is_used(const struct node *n)
{
    return n->now_ms < n->queues.used_until_ms;
}

void node_queue_answered(struct node *n, uint64_t conn,
                         struct queue_share share)
{
    struct command_queue *q = &n->queues.all[conn % QUEUES_N];
    ASSERT_IMPLIES(share.counted, q->conn == conn && q->logged_n > 0);
    ASSERT(n->queues.bulk_n >= share.bulk_n);
    q->logged_n -= share.counted;
    n->queues.bulk_n -= share.bulk_n;
}

static bool is_due(const struct node *n)
{
    return n->queues.lanes.items_n > 0 && !log_is_full(n);
}

bool node_queue_store_lags(const struct node *n)
{
    return n->queues.store_lags;
}

uint64_t node_queue_deadline_ms(const struct node *n)
{
    if (n->queues.lanes.items_n == 0) {
        return UINT64_MAX;
    }
    return n->now_ms + (is_due(n)              ? 0
                        : n->queues.store_lags ? LAG_LOOK_MS
                                               : LATE_LOOK_MS);
}

static struct command_queue *owner_of(struct request_lane *lane)
{
    return LIST_OWNER(lane, struct command_queue, lane);
}

static void serve_first(struct node *n, struct request_lane *lane)
{
    struct command_queue *q = owner_of(lane);
    const struct bytes body = {lane->first->body, lane->first->n};
    turn_takes(n);
    turn_worked(n, body.n);
    arena_reset(&n->input);
    Pb__ClientRequest *request = codec_decode_request(body, &n->input);
    ASSERT(request != NULL); /* it was decoded when it came */
    if (lane->first->mark <= n->now_ms) {
        n->counters.requests++;
        answer_refuse(n, q->conn, request->id,
                      (struct refusal){BATON_BUSY, REASON_NONE, 0});
    } else {
        /* The timeout counts from its arrival. */
        request->timeout_ms =
            (uint32_t)(lane->first->mark - n->now_ms + reserve_ms(n, request));
        node_client_request(n, q->conn, request, body);
    }
    q->moved_ms = n->now_ms;
    drop_first(n, lane);
}

static bool is_late(const struct node *n, struct request_lane *lane)
{
    const struct command_queue *q = owner_of(lane);
    return lane->first->mark <= n->now_ms ||
           q->moved_ms + STILL_MAX_MS <= n->now_ms ||
           (q->began_ms + LASTING_MS <= n->now_ms && n->queues.credit > 0 &&
            !n->queues.store_lags);
}

static void add_credit(struct node *n)
{
    struct command_queues *all = &n->queues;
    const uint64_t passed_ms = n->now_ms - all->credit_ms;
    const uint64_t room = (uint64_t)(CREDIT_MAX - all->credit);
    all->credit += (int64_t)min_u64(passed_ms * CREDIT_A_MS, room);
    all->credit_ms = n->now_ms;
}

static void serve_late(struct node *n)
{
    struct command_queues *all = &n->queues;
    struct request_lane *next = lanes_after(&all->lanes, NULL);
    add_credit(n);
    while (next != NULL) {
        struct request_lane *lane = next;
        next = lanes_after(&all->lanes, lane);
        while (lane->first != NULL && is_late(n, lane) && turn_takes_more(n)) {
            const uint64_t before_n = all->bulk_n;
            serve_first(n, lane);
            all->credit -= (int64_t)(max_u64(all->bulk_n, before_n) - before_n);
        }
    }
}

void node_queue_serve(struct node *n)
{
    /* With the same limit as inputs, so that neither delays the other. */
    turn_work_begin(n);
    n->queues.store_lags = store_lags(n->store) || node_peers_lag(n);
    serve_late(n);
    while (is_due(n) && turn_takes_more(n)) {
        struct request_lane *lane = lanes_turn(&n->queues.lanes);
        for (uint32_t i = 0; i < VISIT_N && lane->first != NULL &&
                             !log_is_full(n) && turn_takes_more(n);
             i++) {
            serve_first(n, lane);
        }
    }
}

void node_queue_flush(struct node *n, uint64_t conn)
{
    struct command_queue *q = &n->queues.all[conn % QUEUES_N];
    while (q->conn == conn && q->lane.first != NULL) {
        serve_first(n, &q->lane);
    }
}

void node_queue_closed(struct node *n, uint64_t conn)
{
    struct command_queue *q = &n->queues.all[conn % QUEUES_N];
    while (q->conn == conn && q->lane.first != NULL) {
        drop_first(n, &q->lane);
    }
}

void node_queue_init(struct node *n)
{
    lanes_init(&n->queues.lanes);
}

void node_queue_fini(struct node *n)
{
    lanes_fini(&n->queues.lanes);
    map_fini(&n->queues.items);
}
