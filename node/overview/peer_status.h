/* peer_status.h - the other members' statuses, so that this node can judge the
 * cluster from the same facts as `baton status`.
 *
 * A node asks only while its page, its metrics or its admin status are being
 * read. The frames (PEER_STATUS) bypass Raft and have no term, so a node whose
 * disk hangs still asks and answers.
 *
 * Owner of `struct peer_statuses`.
 *
 * While it asks, a node does so every second. A peer that no node reaches
 * counts as down. Without a Raft leader, a node only knows which nodes it can
 * reach itself. */
#ifndef NODE_OVERVIEW_PEER_STATUS_H
#define NODE_OVERVIEW_PEER_STATUS_H

#include "node/node.h"
#include "proto/codec.h"

struct cluster_status;

struct peer_status {
    raft_id node; /* 0: unused */
    uint64_t asked_ms;
    uint64_t answered_ms;
    uint8_t *result; /* an encoded StatusResult, on the heap */
    size_t result_n;
};

struct peer_statuses {
    uint64_t wanted_since_ms;
    uint64_t wanted_until_ms;
    uint64_t asked_ms;
    struct peer_status all[RAFT_NODES_MAX * 2]; /* as in node.catchups */
};

/* Makes the node ask its peers for the next minutes. */
void peer_status_want(struct node *n);
void peer_status_tick(struct node *n);
void peer_status_heard(struct node *n, raft_id from,
                       const Pb__PeerStatus *status);
/* Adds this node's status, and then the recent ones of its peers. False: the
 * node has only just begun to ask, and an answer is missing. */
bool peer_status_collect(struct node *n, struct arena *a,
                         struct cluster_status *out);
void peer_status_fini(struct node *n);

#endif
