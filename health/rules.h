/* rules.h - the groups of rules, which health.c applies. Each needs `cs->best`.
 *
 * A new rule needs a kind (finding.h, finding_types.c), a row in
 * docs/reference/status.md, and a test. */
#ifndef HEALTH_RULES_H
#define HEALTH_RULES_H

#include "health/health.h"

#define SETTING_UNKNOWN UINT64_MAX

/* The members that have answered. */
struct examined {
    const struct status_node *nodes[STATUS_NODES_MAX];
    uint32_t n;
};

/* rules_members.c: why fewer nodes may fail than with three fit voters. */
void rules_members(const struct cluster_status *cs, const struct health *h,
                   struct findings *out);
/* rules_node.c: what a node says about itself. */
void rules_node(const struct status_node *n, struct findings *f);
void rules_alarms(const struct cluster_status *cs, struct findings *f);
/* Returns SETTING_UNKNOWN if the node doesn't tell, or has no such setting. */
uint64_t rules_setting(const struct status_node *n, const char *name);
/* True if it is time to renew. `what` is as in Checkup.first_end_of. */
bool rules_ends_soon(const char *what, uint64_t left_ms);
/* rules_compare.c: differences between the nodes. */
void rules_compare(const struct examined *e, struct findings *f);
/* rules_relays.c: why a relay serves no pages, or serves them badly. */
void rules_relays(const struct cluster_status *cs, struct findings *f);
/* rules_cluster.c: limits, the set-up, and the recent past. */
void rules_cluster(const struct cluster_status *cs, const struct health *h,
                   struct findings *f);

#endif
