/* mapping.h - makes a relay follow the cluster map, which assigns namespaces to
 * clusters.
 *
 * The default cluster stores the map, and sends it along with its revocations
 * (revocations.h). So the map costs no request of its own, and a token that
 * waits for the revocations waits for the map, too. The map stays in force
 * while the default cluster is unreachable. The setting cluster-map counts only
 * while no stored map is known.
 *
 * A cluster keeps its uplink (uplinks.h) as long as one of its addresses stays
 * the same. A new cluster gets a new uplink. No uplink is ever closed, since
 * leases, jobs and streams refer to it.
 *
 * A cluster refuses a namespace before another cluster serves it
 * (session/placement.h), so a relay with an old map does no harm.
 *
 * When a namespace moves, the relay closes that namespace's connections, and
 * the browsers reconnect. */
#ifndef RELAY_CLUSTER_MAPPING_H
#define RELAY_CLUSTER_MAPPING_H

#include "relay/cluster/uplinks.h"

/* Begins zeroed. */
struct mapping {
    /* The map's count of changes (revocations_map.read_n) when the map was last
     * handled. */
    uint64_t read_n;
    uint64_t retry_ms;    /* when to try again to open an uplink; 0: no need */
    bool setting_checked; /* the setting was compared with the stored map */
    struct cluster_map stored;
};

/* Applies a changed map; call it after uplinks_turn(). Returns true if there
 * may be new uplinks, or namespaces that have moved to another uplink. */
bool mapping_turn(struct mapping *m, struct uplinks *u, uint64_t now_ms);

#endif
