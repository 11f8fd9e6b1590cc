/* node_lag.h - notices that this node has fallen behind the cluster, and tells
 * its watches, so that they move to another node.
 *
 * Hearing the leader proves nothing: a node with a hanging disk or a one-way
 * link gets heartbeats, but no entries. So a follower notes a revision that the
 * leader has applied, and measures how long it needs to apply that, too.
 *
 * Owner of `struct lag`. */
#ifndef NODE_EVENTS_NODE_LAG_H
#define NODE_EVENTS_NODE_LAG_H

#include "node/node.h"

struct lag {
    raft_index target;  /* the leader had applied it; 0: we have reached it */
    uint64_t target_ms; /* when we learned that */
    uint64_t took_ms;   /* to reach the target before this one */
    bool behind;        /* see node_lags() */
    uint64_t told_ms;   /* when the watches were last told */
};

/* A frame of this peer named the revision that the peer has applied. */
void node_lag_heard(struct node *n, raft_id from, raft_index applied);
void node_lag_tick(struct node *n);
/* True if this node has heard no leader for three election timeouts, or applies
 * entries that much later than the leader. */
bool node_lags(const struct node *n);
/* True if it has applied all that its leader had at the last measurement. */
bool node_is_level(const struct node *n);
/* Returns how old this node's state may be; 0: it believes that it leads. */
uint64_t node_lag_ms(const struct node *n);
/* True if a write has waited for the disk for three election timeouts. */
bool node_disk_hangs(const struct node *n);

#endif
