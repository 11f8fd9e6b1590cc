/* node_pending.h - clients' commands that were proposed and aren't applied yet.
 *
 *   node_pending_put --> applied --> the answer
 *                    '-> deadline or snapshot --> UNKNOWN
 *
 * A ring by index. Owner of `struct pending_commands`. */
#ifndef NODE_CLIENTS_NODE_PENDING_H
#define NODE_CLIENTS_NODE_PENDING_H

#include "node/clients/node_queue.h"
#include "node/node.h"
#include "session/registry.h"

/* A client's command that was proposed and isn't applied yet. */
struct pending {
    raft_index index; /* 0: free */
    raft_term term;
    uint64_t conn;
    uint64_t id;
    uint64_t deadline_ms;
    uint64_t received_ms;
    uint64_t renew; /* not 0: answer as Renew with this number */
    uint64_t lease;
    struct queue_share share;
};

struct pending_commands {
    struct pending *ring; /* options.pending_max */
    uint64_t n;
    raft_index high; /* highest index that a command waits for */
    uint64_t scan_ms;
};

/* False: no memory. */
MUST_USE bool node_pending_init(struct node *n);
void node_pending_fini(struct node *n);
bool node_pending_has_space(const struct node *n);
uint64_t node_pending_n(const struct node *n);
void node_pending_put(struct node *n, const struct pending *p);
void node_pending_applied(struct node *n, raft_index index, raft_term term,
                          const struct reply *reply);
void node_pending_tick(struct node *n);
/* A snapshot replaced these entries: their results are unknown. */
void node_pending_unknown(struct node *n, raft_index applied);

#endif
