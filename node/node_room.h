/* node_room.h - keeps the cluster's limits within the room of every member.
 *
 *   each node: its size and offer --PeerFrame--> leader --SetRoom--> registry
 *
 * The leader takes the lowest offer of each kind (session/room/offer.h), and
 * logs it when it has moved. It also computes each member's offer from that
 * member's size, which covers one that lags or is down. While all members have
 * room for the highest limits, it logs nothing.
 *
 * A member that can't hold the present data counts only while it runs and
 * votes. So a learner that is too small doesn't block the cluster.
 *
 * Owner of `struct rooms`. */
#ifndef NODE_NODE_ROOM_H
#define NODE_NODE_ROOM_H

#include "baton/v1/peer.pb-c.h"
#include "node/node.h"
#include "session/room/room.h"

struct catchup;

struct peer_room {
    struct room_size size; /* node 0: it has reported none */
    uint64_t incarnation;  /* of the node that reported */
    struct room_limit offer[ROOM_KINDS];
    uint64_t send_ms; /* when it gets our next report */
};

struct rooms {
    struct peer_room peers[RAFT_NODES_MAX * 2]; /* in the order of catchups */
    struct room_message report;
    uint64_t look_ms;
    struct raft_pos proposed; /* our last SetRoom */
};

struct room_size node_room_size(const struct node *n);
/* Adds our report to the frame, if one is due. */
void node_room_send(struct node *n, const struct catchup *c,
                    Pb__PeerFrame *frame);
void node_room_heard(struct node *n, const struct catchup *c,
                     const Pb__PeerFrame *frame);
/* Proposes a SetRoom if one is due. Call it before a client's command, too. */
void node_room_keep(struct node *n);
/* If a member's room caused the refusal, replaces `text` by a sentence that
 * names the member. */
void node_room_explain(const struct node *n, const struct reply *reply,
                       char *text, size_t text_bytes);

#endif
