/* node_prefer.h - keeps the Raft leadership at the node with the highest
 * leader-priority.
 *
 * Elections ignore priorities. Each node tells its own in every frame, or 0
 * while it isn't fit to lead. Once in each election timeout, the leader looks
 * at the voters with a higher one than its own setting. It hands over to one
 * that was connected and up to date at ten looks in a row. Each hand-over that
 * soon follows another doubles that number, so a node that fails whenever it
 * leads costs few elections.
 *
 * A hand-over takes two round trips, and fails after one election timeout. Its
 * late campaign would still depose the leader. So a voter is up to date only if
 * it has acknowledged the entries of half a timeout ago.
 *
 * Leadership only moves to a higher number, so no settings can make it circle.
 * A leader that an operator chose keeps it for its whole term.
 *
 * Owner of `struct preference`. */
#ifndef NODE_LEADER_NODE_PREFER_H
#define NODE_LEADER_NODE_PREFER_H

#include "node/log/node_peer.h"
#include "node/node.h"
#include "proto/codec.h"

#define PREFER_LOOKS         10u
#define PREFER_DOUBLINGS_MAX 6u

struct preference {
    uint64_t look_ms;     /* when the next look is due */
    raft_term look_term;  /* of the last look */
    raft_index commit;    /* at the last look */
    raft_index halfway;   /* the commit index between two looks */
    uint64_t handed_ms;   /* when we last began a hand-over */
    uint32_t doublings_n; /* of PREFER_LOOKS */
    /* An operator chose us to lead this term; 0: never. */
    raft_term chosen_term;
    /* The target of our transfer, if an operator asked for that; else 0. */
    raft_id chosen;
};

void node_prefer_send(struct node *n, Pb__PeerFrame *frame);
void node_prefer_heard(struct node *n, struct catchup *c,
                       const Pb__PeerFrame *frame);
/* The stream to the peer has opened or closed. */
void node_prefer_forget(struct catchup *c);
void node_prefer_tick(struct node *n);
/* For a transfer without a target: the fit peer with the highest priority. 0:
 * no fit peer has one. */
raft_id node_prefer_successor(const struct node *n);
/* An operator has begun a transfer, or has asked for one to this leader. */
void node_prefer_transferred(struct node *n);
/* True if only an operator's choice keeps us from handing over. */
bool node_prefer_is_overruled(const struct node *n);

#endif
