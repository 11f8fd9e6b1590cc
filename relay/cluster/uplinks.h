/* uplinks.h - the relay's uplinks. An uplink is everything that a relay has
 * once for each cluster: a hub, a libbaton client and a backplane. Most relays
 * have one; a cluster map (mapping.h) adds more.
 *
 *             .--> hub -- cluster.h -- libbaton, backplane     default cluster
 *   edge -----+
 *  (by the    '--> hub -- cluster.h -- libbaton, backplane     a mapped cluster
 *   token's namespace)
 *
 * Leases, sessions, epochs and revisions have a meaning only in their cluster,
 * and relays know each other by their leases. So uplinks share nothing, and an
 * unreachable cluster affects only its own tabs.
 *
 * With several uplinks, log lines about a cluster have `cluster=NAME` before
 * the event, and its metrics have the label `cluster`. Connections without a
 * hello count for the default cluster, `*`.
 *
 * Each cluster's mesh needs its own port. With Redis, equal leases of two
 * clusters share a channel, and a relay drops the other cluster's mail.
 *
 * Only this module changes the fields, except where a comment says
 * otherwise.
 *
 * Every cluster in the map costs a lease, watches and threads, even if no
 * browser uses it. */
#ifndef RELAY_CLUSTER_UPLINKS_H
#define RELAY_CLUSTER_UPLINKS_H

#include "client/names/cluster_map.h"
#include "relay/cluster/cluster.h"
#include "relay/daemon/relay_config.h"

struct uplink {
    const char *name; /* of the cluster, as the map has it */
    struct baton *baton;
    struct backplane *backplane; /* NULL: none */
    struct hub *hub;
    struct cluster *cluster;
    struct revocations revocations;
    bool stale;   /* hub_is_stale(), as last logged */
    bool slow;    /* hub_is_slow() in the previous turn */
    bool retired; /* the map no longer has its cluster; set by mapping.h */
};

struct uplinks_options {
    const struct relay_config *config; /* must outlive the uplinks */
    const char *label;                 /* likewise */
    uint32_t connections_max;          /* each hub has capacity for all */
    uint64_t seed;
};

struct uplinks {
    struct uplinks_options o;
    uint32_t n;
    struct uplink all[CLUSTER_MAP_CLUSTERS_MAX];
    /* The map in force. Its cluster i belongs to all[i]. mapping.c changes
     * it. */
    struct cluster_map map;
};

/* Waits for no cluster. False: `error` has a sentence; call uplinks_leave()
 * anyway. */
MUST_USE bool uplinks_open(struct uplinks *u,
                           const struct uplinks_options *options, char *error,
                           size_t error_bytes);
/* Validates the backplane's settings and files, for a dry run. */
MUST_USE bool uplinks_check_backplane(const struct relay_config *c, char *error,
                                      size_t error_bytes);
/* Opens one more uplink. False: nothing changed, and `error` has a sentence. */
MUST_USE bool uplinks_add(struct uplinks *u, const struct mapped_cluster *c,
                          char *error, size_t error_bytes);
/* With several clusters, logs the addresses of each. */
void uplinks_log_start(const struct uplinks *u);

/* Returns the index of the uplink that serves a namespace. */
uint32_t uplinks_find(const struct uplinks *u, const char *namespace_name);

/* Runs each hub and its cluster. Returns the latest time for the next call. */
uint64_t uplinks_turn(struct uplinks *u, struct slice slice);
/* Like hub_wall(), hub_keys() and hub_connections(), for all hubs. */
void uplinks_wall(struct uplinks *u, int64_t unix_ms, uint64_t now_ms);
uint32_t uplinks_keys(const struct uplinks *u, const uint64_t *keys, size_t n,
                      uint64_t now_ms);
uint32_t uplinks_connections(const struct uplinks *u);

/* Tells all clients and other relays that this one stops. */
void uplinks_drain(const struct uplinks *u, uint64_t now_ms);
/* True if no cluster knows another relay that clients could go to. */
bool uplinks_are_last(const struct uplinks *u);
/* Leaves the sessions to other relays, in all clusters at once, and waits at
 * most timeout_ms. Nothing may use the uplinks afterwards. Returns a word for
 * the log: "none", "handed_over", or "left_to_expire" if one cluster didn't
 * answer. Accepts zeroed memory. */
const char *uplinks_leave(struct uplinks *u, uint32_t timeout_ms);

#endif
