/* cluster_map.h - which cluster has which namespace: the stored map, and the
 * setting `cluster-map` of clients (docs/operate/clusters.md).
 *
 *    shop|team-*=10.0.1.1:7201,10.0.1.2:7201,games=10.0.2.1:7201
 *    '-patterns-' '-------endpoints--------' '---next entry----'
 *
 * A pattern is a namespace, or a prefix and `*`. A namespace's own name wins,
 * then the longest prefix, so the order of entries never matters. All other
 * namespaces are in the default cluster, that of `endpoints`.
 *
 * Owns no memory. Invariants: patterns are canonical and differ; two clusters
 * share no address. */
#ifndef CLIENT_NAMES_CLUSTER_MAP_H
#define CLIENT_NAMES_CLUSTER_MAP_H

#include "client/logic/logic_route.h"
#include "proto/protocol.h"
#include "util/base.h"

#define CLUSTER_MAP_CLUSTERS_MAX    16 /* with the default one */
#define CLUSTER_MAP_PATTERNS_MAX    256
#define CLUSTER_MAP_ENDPOINTS_BYTES (ROUTE_ENDPOINTS_MAX * ROUTE_ADDRESS_BYTES)
/* the index of the default cluster */
#define CLUSTER_MAP_DEFAULT 0

struct cluster_pattern {
    char name[NAME_BYTES_MAX + 1]; /* without the `*` */
    bool prefix;
    uint8_t cluster;
};

struct mapped_cluster {
    /* For messages and metrics: its first pattern, or "*" for the default
     * cluster. It needs no quotes or escapes. */
    char name[NAME_BYTES_MAX + 2];
    /* HOST:PORT,... Empty for the default cluster, whose list the caller
     * has. */
    char endpoints[CLUSTER_MAP_ENDPOINTS_BYTES];
};

struct cluster_map {
    uint32_t clusters_n; /* at least 1 */
    uint32_t patterns_n;
    struct mapped_cluster clusters[CLUSTER_MAP_CLUSTERS_MAX];
    struct cluster_pattern patterns[CLUSTER_MAP_PATTERNS_MAX];
};

/* A value, and its source for messages, such as "--endpoints". */
struct cluster_setting {
    const char *text;
    const char *source;
};

/* Return `given` if it has a text. Otherwise $BATON_ENDPOINTS or this machine's
 * three nodes; $BATON_CLUSTER_MAP or an empty map. */
struct cluster_setting cluster_map_endpoints(struct cluster_setting given);
struct cluster_setting cluster_map_setting(struct cluster_setting given);

struct cluster_settings {
    struct cluster_setting map;
    /* Of the default cluster; read only if the map has entries. An entry with
     * the same addresses means that cluster. No text: there's no comparison. */
    struct cluster_setting endpoints;
};

/* Reads a map in the forms of a list (util/text/value.h); an empty one is
 * valid. False: it's wrong or ambiguous, *out is unusable, and `error` has a
 * sentence with the remedy. */
MUST_USE bool cluster_map_read(struct cluster_map *out,
                               const struct cluster_settings *from, char *error,
                               size_t error_bytes);

/* Writes the map as clusters store it (session/placement.h). `home` has the
 * default cluster's addresses. False: it doesn't fit. */
MUST_USE bool cluster_map_write(const struct cluster_map *map, const char *home,
                                char *out, size_t out_bytes);
/* Writes a cluster's patterns with | between them. Returns their length, which
 * is out_bytes or more if they were cut. */
size_t cluster_map_patterns(const struct cluster_map *map, uint32_t cluster,
                            char *out, size_t out_bytes);
/* Writes HOST:PORT,... */
void cluster_map_addresses(const struct route *route,
                           char out[CLUSTER_MAP_ENDPOINTS_BYTES]);

/* True if both lists are valid, and share an address. */
bool cluster_map_overlap(const char *endpoints, const char *others);

/* Returns the index of the namespace's cluster, for any spelling of the name.
 * NULL or "": the default cluster. */
uint32_t cluster_map_find(const struct cluster_map *map,
                          const char *namespace_name);

#endif
