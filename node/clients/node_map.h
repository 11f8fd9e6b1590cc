/* node_map.h - the node's part in the cluster map (session/placement.h).
 *
 * The registry refuses a command for another cluster's namespace when it
 * applies the entry. Reads and watches are judged here. Owns no state. */
#ifndef NODE_CLIENTS_NODE_MAP_H
#define NODE_CLIENTS_NODE_MAP_H

#include "node/clients/node_answer.h"
#include "session/placement.h"

/* False: this cluster doesn't serve the namespace, and *out says why. */
MUST_USE bool node_map_serves(const struct node *n, struct bytes namespace_name,
                              struct refusal *out);
/* Like status_text(), but names the endpoints of another cluster. */
void node_map_text(const struct node *n, struct refusal refusal, char *out,
                   size_t out_bytes);

/* For the Raft leader, before it logs a checked SetClusterMap: adds the
 * sessions to close. False: it was refused and answered. */
MUST_USE bool node_map_admits(struct node *n, uint64_t conn,
                              const Pb__ClientRequest *request);
/* The map has changed: ends the watches of namespaces that have left. */
void node_map_changed(struct node *n);

/* Answers GetClusterMap, in the node's arena for answers. */
Pb__ClusterMapResult *node_map_result(struct node *n,
                                      struct bytes namespace_name);
/* The whole map, in the same arena. */
Pb__Placement *node_map_whole(struct node *n);

#endif
