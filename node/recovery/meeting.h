/* meeting.h - lets the commands `batond restore --together` of all nodes in
 * `peers` agree, before any of them changes its directory.
 *
 *   each sends its offer --> with all offers, each sends their hash
 *   --> with the same hash from all: the highest generation is the cluster's
 *
 * They use the nodes' addresses, certificates and secret, under a cluster id
 * that no node has. So an agreement also proves that all these nodes have
 * stopped, and the last offer is from a time after their last epoch. */
#ifndef NODE_RECOVERY_MEETING_H
#define NODE_RECOVERY_MEETING_H

#include "node/daemon/config.h"

#define MEETING_ERROR_BYTES 1024

struct meeting_terms {
    uint64_t generation;
    uint64_t wall_ms;
    uint64_t agreed; /* only in the result: the same for all, and never 0 */
};

/* Waits for the others, and prints whom it waits for. `sha256` is that of the
 * snapshot, or empty. `terms` has our offer, and gets the result. NNG's threads
 * run afterwards, so end the process with _exit(). */
MUST_USE bool meeting_hold(const struct config *c, const char *sha256,
                           struct meeting_terms *terms,
                           char error[MEETING_ERROR_BYTES]);

#endif
