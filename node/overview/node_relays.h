/* node_relays.h - fills the node's table of relays (relay_table.h), from their
 * reports, the registry and refused handshakes.
 *
 * Each relay reports to each node, and nothing goes into the log. So all nodes
 * know the relays, also after an election and without a majority.
 *
 * Owner of `struct known_relays`. */
#ifndef NODE_OVERVIEW_NODE_RELAYS_H
#define NODE_OVERVIEW_NODE_RELAYS_H

#include "node/node.h"
#include "node/overview/relay_table.h"

struct known_relays {
    struct relay_table table;
    uint64_t look_ms;
    uint64_t refusals_n; /* the transport's, at the last look */
    uint32_t after; /* the last group that was searched for relays' sessions */
};

void node_relays_fini(struct node *n);
void node_relays_tick(struct node *n);
/* Handles and answers a GetAccess with a report. */
void node_relays_report(struct node *n, uint64_t conn,
                        const Pb__ClientRequest *request);
/* A client has closed its lease. */
void node_relays_lease_closed(struct node *n, uint64_t lease);
bool node_relays_any_runs(const struct node *n);
/* The list is valid until the next input. */
Pb__RelayList *node_relays_list(struct node *n, struct arena *a);

#endif
