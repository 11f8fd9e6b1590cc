#include "node/clients/node_pending.h"

#include <stdlib.h>

#include "node/node_state.h"

#define SCAN_MS 50u

bool node_pending_init(struct node *n)
{
    n->pending.ring = calloc(n->options.pending_max, sizeof *n->pending.ring);
    return n->pending.ring != NULL;
}

void node_pending_fini(struct node *n)
{
    free(n->pending.ring);
}

uint64_t node_pending_n(const struct node *n)
{
    return n->pending.n;
}

static struct pending *pending_at(struct node *n, raft_index index)
{
    return &n->pending.ring[index & (n->options.pending_max - 1)];
}

bool node_pending_has_space(const struct node *n)
{
    return raft_last(n->raft) + 1 - n->applied < n->options.pending_max;
}

static void count_time(struct node *n, const struct pending *p)
{
    if (p->renew == 0) {
        durations_add(&n->counters.command_times, n->now_ms - p->received_ms);
    }
}

static void pending_is_unknown(struct node *n, struct pending *p)
{
    count_time(n, p);
    answer_refuse(n, p->conn, p->id,
                  (struct refusal){BATON_UNKNOWN, REASON_NONE, 0});
    n->counters.unknown++;
    p->index = 0;
    n->pending.n--;
    node_queue_answered(n, p->conn, p->share);
}

void node_pending_put(struct node *n, const struct pending *p)
{
    struct pending *at = pending_at(n, p->index);
    /* The slot's entry was truncated, and its client still waits. The result is
     * unknown. */
    if (at->index != 0) {
        pending_is_unknown(n, at);
    }
    *at = *p;
    n->pending.n++;
    n->pending.high = max_u64(n->pending.high, p->index);
}

static void pending_answer(struct node *n, const struct pending *p,
                           const struct reply *reply)
{
    if (p->renew == 0) {
        n->counters.commands_refused += reply->status != BATON_OK;
        answer_reply(n, p->conn, p->id, reply);
        return;
    }
    struct lease_view lease;
    if (registry_lease(n->registry, p->lease, &lease) != BATON_OK ||
        lease.ended) {
        answer_refuse(n, p->conn, p->id,
                      (struct refusal){BATON_EXPIRED, REASON_LEASE_ENDED,
                                       (int64_t)p->lease});
        return;
    }
    if (!deadlines_heard(n->deadlines, lease.index, p->received_ms)) {
        answer_refuse(n, p->conn, p->id,
                      (struct refusal){BATON_BUSY, REASON_NONE, 0});
        return;
    }
    answer_renew(n, p->conn, p->id,
                 &(struct renewal){p->lease, p->renew, lease.ttl_ms});
}

void node_pending_applied(struct node *n, raft_index index, raft_term term,
                          const struct reply *reply)
{
    struct pending *at = pending_at(n, index);
    if (n->pending.n == 0) {
        return;
    }
    fetch_further(at, sizeof *at);
    if (at->index != index) {
        return;
    }
    struct pending p = *at;
    at->index = 0;
    n->pending.n--;
    node_queue_answered(n, p.conn, p.share);
    count_time(n, &p);
    if (p.term == term && reply != NULL) {
        pending_answer(n, &p, reply);
    } else {
        /* Another leader's entry was committed at this index, so ours never
         * will be. */
        answer_not_leader(n, p.conn, p.id);
    }
}

void node_pending_unknown(struct node *n, raft_index applied)
{
    for (uint32_t i = 0; n->pending.n > 0 && i < n->options.pending_max; i++) {
        if (n->pending.ring[i].index != 0 &&
            n->pending.ring[i].index <= applied) {
            pending_is_unknown(n, &n->pending.ring[i]);
        }
    }
}

/* Answers commands past their deadline: whether they will be applied is
 * unknown. */
void node_pending_tick(struct node *n)
{
    if (n->pending.n == 0 || n->now_ms < n->pending.scan_ms) {
        return;
    }
    n->pending.scan_ms = n->now_ms + SCAN_MS;
    for (raft_index i = n->applied + 1; i <= n->pending.high; i++) {
        struct pending *p = pending_at(n, i);
        if (p->index == i && p->deadline_ms <= n->now_ms) {
            pending_is_unknown(n, p);
        }
    }
}
