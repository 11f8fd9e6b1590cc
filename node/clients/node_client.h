/* node_client.h - requests of clients. Owns no state. */
#ifndef NODE_CLIENTS_NODE_CLIENT_H
#define NODE_CLIENTS_NODE_CLIENT_H

#include "node/node.h"
#include "proto/codec.h"

void node_client_frame(struct node *n, uint64_t conn, struct bytes body);
/* `body`: the encoded request. `conn`: see node_of_conn(). */
void node_client_request(struct node *n, uint64_t conn,
                         const Pb__ClientRequest *request, struct bytes body);
/* By when it must be answered. */
uint64_t node_deadline_of(const struct node *n,
                          const Pb__ClientRequest *request);
/* Takes a read that needs no checks, for the caller of node_access.h. */
void node_client_read(struct node *n, uint64_t conn,
                      const Pb__ClientRequest *request);

#endif
