/* node_status.h - what a node says about itself: its status, and answers
 * on the admin socket. */
#ifndef NODE_STATUS_NODE_STATUS_H
#define NODE_STATUS_NODE_STATUS_H

#include "node/node.h"
#include "proto/codec.h"
#include "util/text/exposition.h"

/* Each file counts what it does. */
struct counters {
    uint64_t requests;
    uint64_t requests_bad;
    uint64_t commands;
    uint64_t commands_refused;
    uint64_t commands_throttled;
    uint64_t access_refused; /* by identities and roles */
    uint64_t passed_on;
    uint64_t duplicates;
    uint64_t reads;
    uint64_t reads_stale;
    uint64_t reads_failed;
    uint64_t renewals;
    uint64_t renewals_refused;
    uint64_t expired;
    uint64_t unknown;
    uint64_t events;
    uint64_t grants;
    uint64_t claims_rejected;
    uint64_t elections; /* times this node became leader */
    uint64_t checkpoints;
    uint64_t snapshots_sent;
    uint64_t snapshots_installed;
    uint64_t erasure_passes;
    uint64_t undecodable;
    uint64_t turns;
    uint64_t stalls; /* times our loop was stopped */
    uint64_t entries_applied;
    struct durations command_times; /* from request to answer */
};

void status_fill(struct node *n, struct arena *a, Pb__StatusResult *out);
void status_admin(struct node *n, uint64_t conn, struct bytes body);
const char *status_role(const struct node *n);

#endif
