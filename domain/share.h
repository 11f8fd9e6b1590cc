/* share.h - how namespaces without a quota divide a limit of the cluster.
 *
 * A namespace may hold at most 32 times the room that is still free. So one
 * namespace alone can take 97 % of the limit. Once it has, the rest is there
 * for those that use little, and it gets nothing back until they have theirs.
 * Switches divide their buffers among ports by the same rule.
 *
 * Baton also uses this rule to divide leases and stored replies among
 * identities, and a node's queued commands among connections. For a client with
 * neither an identity nor a certificate, only the overall limits on leases and
 * replies apply. */
#ifndef DOMAIN_SHARE_H
#define DOMAIN_SHARE_H

#include "util/base.h"

#define SHARE_TIMES_FREE 32u

struct share_use {
    uint64_t own; /* of the namespace */
    uint64_t all; /* of all namespaces, with this one */
    uint64_t limit;
};

/* Returns the most that the namespace may hold while the others stay as they
 * are. It can be less than `own`. */
static inline uint64_t share_max(struct share_use use)
{
    const uint64_t room = use.limit - min_u64(use.all - use.own, use.limit);
    return room - room / (SHARE_TIMES_FREE + 1);
}

#endif
