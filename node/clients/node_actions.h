/* node_actions.h - records who did what: actors and details in the history, and
 * lines in the node's log. Owns no state. */
#ifndef NODE_CLIENTS_NODE_ACTIONS_H
#define NODE_CLIENTS_NODE_ACTIONS_H

#include "node/node.h"
#include "proto/codec.h"
#include "session/registry.h"

/* Adds the actor to the events of the command that was just applied, and to
 * some their author, or their content in `a`. */
void actions_annotate(const struct registry *r, const Pb__Command *command,
                      Pb__EventBatch *batch, struct arena *a);
/* The same in a node, which also logs changes of access. */
void node_actions_annotate(struct node *n, const Pb__Command *command,
                           Pb__EventBatch *batch);
/* As Raft leader: proposes the event CLUSTER_CHANGED. False: it couldn't. */
bool node_actions_record(struct node *n, const char *actor, const char *text);
/* Handle these two requests, and record them if their caller has a name. */
void node_actions_transfer(struct node *n, uint64_t conn,
                           const Pb__ClientRequest *request);
void node_actions_members(struct node *n, uint64_t conn,
                          const Pb__ClientRequest *request);

#endif
