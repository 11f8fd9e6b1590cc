#include "node/clients/node_queue.h"

#include <stdlib.h>
#include <string.h>

#include "node/node_state.h"

/* So many commands of a connection in the log aren't bulk. */
#define FEW_N 8u
/* Commands of one queue in a row. Their answers then share a write. */
#define VISIT_N   64u
#define SHARED_MS 1000u /* after the last command of a calm connection */
/* libbaton repeats a command that has no answer after a second. So one that has
 * waited this long enters the log, even if that is full. */
#define WAIT_MAX_MS      800u
#define ENTRY_BYTES      2048u /* of data count as one more entry */
#define QUEUED_BYTES_MAX (64u << 20)
/* The memory of small commands is used again, so that a steady load allocates
 * nothing. */
#define SMALL_BYTES 256u
#define SPARES_MAX  2048u

struct queued_command {
    struct queued_command *next;
    uint64_t until_ms;
    size_t n;
    uint8_t body[];
};

/* Returns NULL if another connection uses the place. */
static struct command_queue *queue_of(struct node *n, uint64_t conn)
{
    struct command_queue *q = &n->queues.all[conn % QUEUES_N];
    if (q->conn != conn && q->logged_n == 0 && q->first == NULL) {
        *q = (struct command_queue){.conn = conn};
    }
    return q->conn == conn ? q : NULL;
}

/* A node that doesn't lead answers commands at once. */
static bool log_is_full(const struct node *n)
{
    const uint64_t parts = n->now_ms < n->queues.shared_until_ms ? 2 : 1;
    return n->queues.bulk_n * parts >= n->options.bulk_entries &&
           raft_role_now(n->raft) == RAFT_LEADER && !n->stopping;
}

static void line_up(struct command_queues *all, struct command_queue *q)
{
    q->next = NULL;
    *(all->first == NULL ? &all->first : &all->last->next) = q;
    all->last = q;
}

static struct queued_command *take_memory(struct command_queues *all, size_t n)
{
    struct queued_command *spare = all->spare;
    if (n > SMALL_BYTES || spare == NULL) {
        return malloc(sizeof *spare + max_u64(n, SMALL_BYTES));
    }
    all->spare = spare->next;
    all->spares_n--;
    return spare;
}

/* Returns false if there is no room. */
static bool push(struct node *n, struct command_queue *q, struct bytes body)
{
    struct command_queues *all = &n->queues;
    if (all->queued_n + node_pending_n(n) >= n->options.pending_max ||
        all->queued_bytes + body.n > QUEUED_BYTES_MAX) {
        return false;
    }
    struct queued_command *command = take_memory(all, body.n);
    if (command == NULL) {
        return false;
    }
    command->next = NULL;
    command->until_ms = n->now_ms + WAIT_MAX_MS;
    command->n = body.n;
    memcpy(command->body, body.data, body.n);
    if (q->first == NULL) {
        q->first = command;
        line_up(all, q);
    } else {
        q->last->next = command;
    }
    q->last = command;
    all->queued_n++;
    all->queued_bytes += body.n;
    return true;
}

static void drop_first(struct command_queues *all, struct command_queue *q)
{
    struct queued_command *command = q->first;
    q->first = command->next;
    all->queued_n--;
    all->queued_bytes -= command->n;
    if (command->n > SMALL_BYTES || all->spares_n == SPARES_MAX) {
        free(command);
        return;
    }
    command->next = all->spare;
    all->spare = command;
    all->spares_n++;
}

bool node_queue_takes(struct node *n, uint64_t conn,
                      const Pb__ClientRequest *request, struct bytes body)
{
    struct command_queue *q = queue_of(n, conn);
    if (q == NULL ||
        (q->first == NULL && (q->logged_n < FEW_N ||
                              (n->queues.first == NULL && !log_is_full(n))))) {
        return false;
    }
    if (!push(n, q, body)) {
        n->counters.requests++;
        answer_refuse(n, conn, request->id,
                      (struct refusal){BATON_BUSY, REASON_PENDING_NODE,
                                       (int64_t)n->options.pending_max});
    }
    return true;
}

struct queue_share node_queue_logged(struct node *n, uint64_t conn)
{
    struct command_queue *q =
        node_of_conn(conn) != 0 ? NULL : queue_of(n, conn);
    struct queue_share share = {.counted = q != NULL};
    struct store_entry entry;
    if (q != NULL && (++q->logged_n > FEW_N || q->first != NULL) &&
        entries_get(n->entries, raft_last(n->raft), &entry)) {
        share.bulk_n = 1 + (uint32_t)(entry.data.n / ENTRY_BYTES);
        n->queues.bulk_n += share.bulk_n;
        q->sent_bulk = true;
    } else if (q != NULL && !q->sent_bulk && n->queues.bulk_n > 0) {
        n->queues.shared_until_ms = n->now_ms + SHARED_MS;
    }
    return share;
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

bool node_queue_is_due(const struct node *n)
{
    return n->queues.first != NULL && !log_is_full(n);
}

static void serve_first(struct node *n, struct command_queue *q)
{
    const struct bytes body = {q->first->body, q->first->n};
    turn_takes(n);
    turn_worked(n, body.n);
    arena_reset(&n->input);
    const Pb__ClientRequest *request = codec_decode_request(body, &n->input);
    ASSERT(request != NULL); /* it was decoded when it came */
    node_client_request(n, q->conn, request, body);
    drop_first(&n->queues, q);
}

static void serve_late(struct node *n)
{
    struct command_queues *all = &n->queues;
    struct command_queue *next = all->first;
    all->first = NULL;
    while (next != NULL) {
        struct command_queue *q = next;
        next = q->next;
        while (q->first != NULL && q->first->until_ms <= n->now_ms &&
               turn_takes_more(n)) {
            serve_first(n, q);
        }
        if (q->first != NULL) {
            line_up(all, q);
        }
    }
}

void node_queue_serve(struct node *n)
{
    struct command_queues *all = &n->queues;
    /* With the same limit as inputs, so that neither delays the other. */
    turn_work_begin(n);
    serve_late(n);
    while (node_queue_is_due(n) && turn_takes_more(n)) {
        struct command_queue *q = all->first;
        all->first = q->next;
        for (uint32_t i = 0; i < VISIT_N && q->first != NULL &&
                             !log_is_full(n) && turn_takes_more(n);
             i++) {
            serve_first(n, q);
        }
        if (q->first != NULL) {
            line_up(all, q);
        }
    }
}

/* Returns the connection's queue if it has commands. The caller empties it. */
static struct command_queue *take_out(struct command_queues *all, uint64_t conn)
{
    struct command_queue *q = &all->all[conn % QUEUES_N];
    if (q->conn != conn || q->first == NULL) {
        return NULL;
    }
    struct command_queue *before = NULL;
    struct command_queue **link = &all->first;
    for (; *link != q; link = &before->next) {
        before = *link;
    }
    *link = q->next;
    all->last = all->last == q ? before : all->last;
    return q;
}

void node_queue_flush(struct node *n, uint64_t conn)
{
    struct command_queue *q = take_out(&n->queues, conn);
    while (q != NULL && q->first != NULL) {
        serve_first(n, q);
    }
}

void node_queue_closed(struct node *n, uint64_t conn)
{
    struct command_queue *q = take_out(&n->queues, conn);
    while (q != NULL && q->first != NULL) {
        drop_first(&n->queues, q);
    }
}

void node_queue_fini(struct node *n)
{
    while (n->queues.first != NULL) {
        node_queue_closed(n, n->queues.first->conn);
    }
    while (n->queues.spare != NULL) {
        free(take_memory(&n->queues, 0));
    }
}
