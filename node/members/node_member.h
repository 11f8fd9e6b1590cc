/* node_member.h - changes that an operator requests: the members, and the
 * leader.
 *
 * Owner of `struct member_changes`. */
#ifndef NODE_MEMBERS_NODE_MEMBER_H
#define NODE_MEMBERS_NODE_MEMBER_H

#include "node/node.h"
#include "proto/codec.h"

struct member_changes {
    uint64_t transfer_conn; /* the client that requested a transfer */
    uint64_t transfer_id;
    /* The client that waits for a change of the members. */
    uint64_t members_conn;
    uint64_t members_id;
    raft_index members_index;
    raft_term members_term;
};

/* Returns why a new member's number or addresses can't be used. */
enum baton_reason node_member_fault(const Pb__Member *m);
void node_request_transfer(struct node *n, uint64_t conn,
                           const Pb__ClientRequest *request);
void node_request_members(struct node *n, uint64_t conn,
                          const Pb__ClientRequest *request);
void node_members_tick(struct node *n);
/* The core's transfer ended: answers the client that requested it. */
void node_transfer_ended(struct node *n, bool failed);

#endif
