/* cli_clusters.h - the clusters that `baton clusters` talks to, and what each
 * one stores of the cluster map (session/placement.h). */
#ifndef CLI_ADMIN_CLI_CLUSTERS_H
#define CLI_ADMIN_CLI_CLUSTERS_H

#include "cli/cli.h"
#include "client/names/cluster_map.h"
#include "domain/placement.h"

/* The maps in play. The first two are the default cluster's. */
enum map_age {
    MAP_CURRENT,
    MAP_NEXT, /* of a change that wasn't finished */
    MAP_WANTED,
    MAP_AGES,
};

struct map_cluster {
    const char *endpoints;
    struct baton *b;
    uint64_t id;
    const Pb__Placement *stored; /* as read; NULL: it didn't answer */
    void *memory;
    enum baton_status status;
    char why[BATON_MESSAGE_BYTES];
    uint32_t own[MAP_AGES]; /* its number in each map, or PLACEMENT_NOBODY */
    uint64_t revision;      /* of its map, after our own changes */
};

struct map_clusters {
    struct cli *c;
    struct cluster_map maps[MAP_AGES];
    /* the wanted map, and the default cluster's endpoints, in their stored
     * form */
    char text[PLACEMENT_MAP_BYTES_MAX + 1];
    char home[PLACEMENT_HOME_BYTES_MAX + 1];
    uint32_t n;
    /* the default cluster comes first */
    struct map_cluster all[MAP_AGES * CLUSTER_MAP_CLUSTERS_MAX];
};

/* Reports a failure at a cluster. Returns the exit code. */
int cli_cluster_fail(const struct cli *c, const struct map_cluster *m,
                     enum baton_status status, const char *why);

/* cli_clusters_set.c: gives the wanted map to all clusters that have answered.
 * Returns an exit code. */
MUST_USE int cli_clusters_store(struct map_clusters *all, bool force);

#endif
