/* watch_quota.h - counts a node's watches by their namespace, and those of
 * leases by their identity. For watches.c.
 *
 * An *account* is a hash of either. Owner of `struct watch_counts`. */
#ifndef NODE_EVENTS_WATCH_QUOTA_H
#define NODE_EVENTS_WATCH_QUOTA_H

#include "node/events/watches.h"
#include "session/table/spelling.h"
#include "util/growing.h"

struct watch_counts {
    struct map by_account; /* to a uint32_t on the heap, which isn't 0 */
};

/* A watch counts for the owner of its lease, or else for its namespace. */
struct watch_subject {
    struct bytes namespace_name; /* after registry_ask() */
    uint64_t lease;              /* 0: none */
};

void watch_counts_fini(struct watch_counts *counts);
/* Counts a new watch, and returns its account. LIMIT: it would exceed a quota
 * or a share. */
MUST_USE enum baton_status watch_count(struct watches *ws,
                                       const struct registry *r,
                                       struct watch_subject subject,
                                       uint64_t *out_account,
                                       struct watch_refusal *out);
void watch_uncount(struct watches *ws, uint64_t account);

#endif
