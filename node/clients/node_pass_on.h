/* node_pass_on.h - requests of clients that don't reach the leader, and a
 * follower's own for HTTP (docs/internals/design/consensus.md).
 *
 * Owner of `struct passed_on_requests`.
 *
 * A request makes one hop: a node never passes on one that came from another
 * node. The leader drops a second copy of a change, and the follower drops a
 * second answer. If the follower loses the leader first, it answers at once:
 * UNKNOWN to a command, NOT_LEADER to a read or a heartbeat. The client then
 * retries with the same lease and sequence.
 *
 * The right to lead depends on a node that tells the client its roles. So
 * the follower holds the answer to a heartbeat until it has applied all that
 * the leader had applied, and tells the lease's watch first. Deadlines stay
 * safe: the client counts from sending the heartbeat, the leader from
 * receiving it.
 *
 * A follower remembers 4,096 requests. A newer one replaces the oldest,
 * whose client asks again after its own timeout. */
#ifndef NODE_CLIENTS_NODE_PASS_ON_H
#define NODE_CLIENTS_NODE_PASS_ON_H

#include "node/log/node_peer.h"
#include "node/node.h"
#include "node/reads/node_read.h"
#include "proto/codec.h"

/* A request passed on to the leader; its client's timeout ends it. */
#define PASSED_ON_MAX 4096
struct passed_on {
    uint64_t ticket; /* 0: none */
    uint64_t conn;
    uint64_t id;
    uint64_t deadline_ms;
    uint64_t lease; /* of a heartbeat */
    raft_id to;
    enum baton_status if_lost; /* the answer if `to` is lost; OK: none */
    bool http;                 /* `conn` is the ticket of an HTTP request */
    /* The leader's answer, until we have applied `after`. */
    uint8_t *answer;
    size_t answer_n;
    raft_index after;
};

struct passed_on_requests {
    struct passed_on all[PASSED_ON_MAX]; /* by ticket */
    uint64_t ticket;                     /* the last one */
    uint64_t index_base; /* of the tickets of node_pass_on_index() */
    raft_id to;          /* the leader that was asked last; 0: none waits */
    uint32_t held_n;     /* answers that wait */
    size_t held_bytes;
    /* The newest revision for which an answer has waited in vain. */
    raft_index missed;
};

void node_passed_on_init(struct node *n, const struct peer_self *me);
/* True if only the leader can answer it. */
bool node_is_for_leader(const Pb__ClientRequest *request);
/* True: the request went to the leader, whose answer will go to the client. */
bool node_pass_on(struct node *n, uint64_t conn,
                  const Pb__ClientRequest *request, struct bytes body);
/* True if the leader's version would refuse the next two. */
bool node_leader_is_too_old(struct node *n);
/* Asks the leader for node_reads_indexed(). False: nothing was sent. */
bool node_pass_on_index(struct node *n, uint64_t until);
/* Lets the leader answer this HTTP request. False: nothing was sent. */
bool node_pass_on_list(struct node *n, const struct read *read,
                       Pb__GetSessions *get);
void node_passed_on_heard(struct node *n, raft_id from,
                          const Pb__PassedOn *passed);
/* That node no longer leads, or the stream to it broke. Its answers may never
 * come, so the clients hear at once that they have to ask again. */
void node_passed_on_lost(struct node *n, raft_id to);
/* After what is committed was applied. */
void node_passed_on_serve(struct node *n);
void node_passed_on_fini(struct node *n);
/* The node that passed the request on; 0: `conn` is a connection. */
raft_id node_of_conn(uint64_t conn);
void node_answer_passed_on(struct node *n, uint64_t conn,
                           const Pb__ClientMessage *m);

#endif
