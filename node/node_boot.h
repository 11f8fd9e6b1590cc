/* node_boot.h - starts a node from its disk, and founds a cluster.
 *
 * Owner of `struct log_tail`. */
#ifndef NODE_NODE_BOOT_H
#define NODE_NODE_BOOT_H

#include "node/node.h"
#include "session/registry.h"

struct catchup;

/* The last entries of the log about a node, before they are applied. */
struct tail_seen {
    raft_id node;
    struct node_past past; /* incarnation 0: not mentioned */
    bool removed; /* the node will be removed if that entry is committed */
    bool gone;    /* it was removed: its number is free for a new node */
};

struct log_tail {
    struct tail_seen seen[2 * RAFT_NODES_MAX + 1]; /* and BOOTSTRAP_NODE */
    uint32_t n;
    raft_index last; /* last entry of the log at our start */
};

/* Returns what the entries from before our start say about a node. NULL:
 * nothing, or all of them are applied. */
const struct tail_seen *node_tail_seen(const struct node *n, raft_id node);

void node_founding_tick(struct node *n);
/* Records if the peer may know a cluster; then we found none. */
void node_founding_heard(struct node *n, struct catchup *c, bool elder);

#endif
