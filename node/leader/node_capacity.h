/* node_capacity.h - keeps the cluster's limits within the capacity of every
 * member.
 *
 *   each node: its size and offer --PeerFrame--> leader --SetRoom--> registry
 *
 * The leader takes the lowest offer of each kind (session/capacity/offer.h),
 * and logs it when it has moved. It also computes each member's offer from that
 * member's size, which covers one that lags or is down. While all members have
 * capacity for the highest limits, it logs nothing.
 *
 * A member that can't hold the present data counts only while it runs and
 * votes. So a learner that is too small doesn't block the cluster.
 *
 * Owner of `struct capacities`. */
#ifndef NODE_LEADER_NODE_CAPACITY_H
#define NODE_LEADER_NODE_CAPACITY_H

#include "baton/v1/peer.pb-c.h"
#include "node/node.h"
#include "session/capacity/capacity.h"

struct catchup;

struct peer_capacity {
    struct capacity_size size; /* node 0: it has reported none */
    uint64_t incarnation;      /* of the node that reported */
    struct capacity_limit offer[CAPACITY_KINDS];
    uint64_t send_ms; /* when it gets our next report */
};

struct capacities {
    struct peer_capacity
        peers[RAFT_NODES_MAX * 2]; /* in the order of catchups */
    struct capacity_message report;
    uint64_t look_ms;
    struct raft_pos proposed; /* our last SetRoom */
};

struct capacity_size node_capacity_size(const struct node *n);
/* Adds our report to the frame, if one is due. */
void node_capacity_send(struct node *n, const struct catchup *c,
                        Pb__PeerFrame *frame);
void node_capacity_heard(struct node *n, const struct catchup *c,
                         const Pb__PeerFrame *frame);
/* Proposes a SetRoom if one is due. Call it before a client's command, too. */
void node_capacity_keep(struct node *n);
/* If a member's capacity caused the refusal, replaces `text` by a sentence that
 * names the member. */
void node_capacity_explain(const struct node *n, const struct reply *reply,
                           char *text, size_t text_bytes);

#endif
