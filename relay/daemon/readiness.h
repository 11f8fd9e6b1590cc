/* readiness.h - the answer of /readyz: whether load balancers should send new
 * clients to this relay.
 *
 * With several clusters, a relay is ready while it can serve one of them. All
 * relays lose a failed cluster together, so reporting that as not ready would
 * cut off the tabs of the healthy clusters, too. The text names each cluster
 * with a fault. */
#ifndef RELAY_DAEMON_READINESS_H
#define RELAY_DAEMON_READINESS_H

#include "relay/cluster/uplinks.h"

/* a line for each cluster, and a first one */
#define READINESS_BYTES ((CLUSTER_MAP_CLUSTERS_MAX + 1) * 256)

struct readiness_question {
    const struct uplinks *uplinks;
    const char *namespace_name; /* only its cluster counts; NULL: all do */
    bool draining;
    bool has_keys; /* to check tokens with */
};

/* Returns why the relay isn't ready for this cluster; empty: it is. Static. */
const char *readiness_obstacle(const struct readiness_question *q,
                               const struct uplink *up);
/* Returns the HTTP status, and writes the page's text. */
uint32_t readiness_write(const struct readiness_question *q,
                         char out[READINESS_BYTES]);

#endif
