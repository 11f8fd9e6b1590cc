/* statuses.h - the input of the rules: the answers of a cluster's nodes.
 *
 * The asker fills `nodes` and `overview`, and owns their memory. */
#ifndef HEALTH_STATUSES_H
#define HEALTH_STATUSES_H

#include "proto/codec.h"

#define STATUS_NODES_MAX     32
#define STATUS_ADDRESS_BYTES 128

struct status_node {
    char address[STATUS_ADDRESS_BYTES]; /* as asked */
    Pb__StatusResult *status;           /* NULL: unreachable */
    void *memory;
    char why[192];
    bool refused; /* by access control */
    uint32_t id;  /* 0: unknown */
    /* The node made its status between these times of the asker's clock. */
    uint64_t asked_ms;
    uint64_t answered_ms;
    const char *http;
    bool removed; /* it has the cluster's data, but isn't a member */
    bool hidden;  /* a node with another address, or a wrong guess */
};

struct cluster_status {
    struct status_node nodes[STATUS_NODES_MAX];
    size_t nodes_n;
    size_t reached_n;
    /* From the Raft leader, else from the most advanced node; NULL: no
     * answers. */
    const Pb__StatusResult *best;
    uint32_t leader; /* 0: unknown */
    /* From the node of `best`. NULL: it wasn't asked, didn't answer, or is too
     * old. */
    const Pb__Overview *overview;
    void *overview_memory;
    /* The node that has asked its peers; 0: a client has asked. Some peers are
     * too old to answer a node, so a missing status is no fault then. */
    uint32_t asked_by;
};

/* Derives `reached_n`, `best`, `leader`, `hidden` and `removed`. Call it once,
 * when `nodes` is complete. */
void cluster_status_settle(struct cluster_status *cs);
/* NULL: no node of this number answered. */
const struct status_node *cluster_status_find(const struct cluster_status *cs,
                                              uint32_t id);
/* NULL: the Raft leader didn't answer. */
const struct status_node *
cluster_status_leader(const struct cluster_status *cs);
/* False also if none answered. A founder writes the first entry by itself. */
bool cluster_status_has_data(const struct cluster_status *cs);
/* Returns why access control refused us, if no node with data gave its status;
 * else NULL. An empty node has no rules, so it answers everybody. */
const char *cluster_status_refusal(const struct cluster_status *cs);
/* Pure code has no strcmp(). */
bool health_same(const char *a, const char *b);

#endif
