/* mapping.h - makes a relay follow the stored cluster map.
 *
 *   default cluster --with its revocations--> the map --> uplinks.h
 *
 * So the map costs no request, and tokens that wait for the revocations wait
 * for it, too. It stays in force while the default cluster is away. The setting
 * cluster-map counts only while no stored map is known.
 *
 * A cluster keeps its uplink as long as one of its addresses stays. A new one
 * gets a further uplink; none is closed, since leases, jobs and streams refer
 * to it. A cluster refuses a namespace before another one serves it
 * (session/placement.h), so a relay with an old map does no harm. */
#ifndef RELAY_CLUSTER_MAPPING_H
#define RELAY_CLUSTER_MAPPING_H

#include "relay/cluster/uplinks.h"

/* Begins zeroed. */
struct mapping {
    uint64_t read_n;   /* the maps that have come, as in revocations.h */
    uint64_t retry_ms; /* when to try again to open an uplink; 0: no need */
    bool judged;       /* the setting was compared with the stored map */
    struct cluster_map stored;
};

/* Call it after uplinks_turn(). Returns true if there may be new uplinks, or
 * namespaces that have another one now. */
bool mapping_turn(struct mapping *m, struct uplinks *u, uint64_t now_ms);

#endif
