/* node_advice.h - tells the operator what this node waits for, which of its
 * settings don't fit the cluster, and what to do about it.
 *
 * Owner of `struct advice`. */
#ifndef NODE_STATUS_NODE_ADVICE_H
#define NODE_STATUS_NODE_ADVICE_H

#include "node/node.h"

struct advice {
    uint64_t look_ms; /* when to look again */
    bool join_told;
    bool caught_up; /* it has applied all that a leader called committed */
};

/* Raises and ends the alarms about this node's settings. */
void node_advice_tick(struct node *n);
/* Returns the note for this node's status; static, and empty if all is well. */
char *node_advice_note(const struct node *n);
/* Returns the way out for a voter that has lost its data; static. */
const char *node_advice_for_lost(const struct node *n);
/* A second process at `place` claimed to be `node`. */
void node_advise_of_twin(struct node *n, raft_id node, struct bytes place);
/* False: the registry has outgrown its memory, and the node ends. Ask before
 * each entry and row. */
MUST_USE bool node_has_capacity(struct node *n);

#endif
