/* transport.h - transport/transport.h on the simulated network, for nodes. It
 * connects to peers and retries like the real one. Input waits for the node's
 * next turn. */
#ifndef SIM_WORLD_TRANSPORT_H
#define SIM_WORLD_TRANSPORT_H

#include "sim/world/world.h"

#define SIM_ADDRESS_BYTES NODE_ADDRESS_BYTES
#define SIM_PEER_PORT     7101u
#define SIM_CLIENT_PORT   7201u
#define SIM_HTTP_PORT     7301u

struct transport *sim_transport_new(struct sim_node *n);
void sim_transport_free(struct transport *t);
/* Like transport_next(); without `clients`, client input stays queued. */
bool sim_transport_next(struct transport *t, bool clients,
                        struct transport_input *out);
/* True if transport_flush() has nothing to send. */
bool sim_transport_flushed(const struct transport *t);

/* Gives a running node a request, whose answer goes to visitor.h. */
void sim_transport_http(struct sim_node *n, uint64_t ticket, const char *path);
/* Breaks the stream that the node dialled to `peer`, as a firewall may. */
void sim_transport_reset(struct sim_node *n, raft_id peer);

/* Writes "10.0.0.N:PORT". */
void sim_address(uint32_t node, uint32_t port, char out[SIM_ADDRESS_BYTES]);
/* Returns the node of an address; 0: none. */
uint32_t sim_address_node(const char *address);

#endif
