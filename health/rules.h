/* rules.h - the groups of rules, which health.c applies. Each needs `cs->best`.
 *
 * A new rule needs a kind (finding.h, finding_types.c), a row in
 * docs/reference/status.md, and a test.
 *
 * A voter is healthy if it answers, and is the Raft leader or follows it. It
 * must not lag or be quarantined, and its disk must be neither hung nor full.
 * An alarm alone doesn't fail `baton health`, so that command can still guard a
 * rolling change of election-ms, which raises an alarm.
 *
 * An idle node notices a hung disk only by its query for free space.
 * relay_no_link appears only once a message needs the broken link.
 * relay_refused ignores handshakes without a client certificate, because load
 * balancers check ports that way. */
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
/* rules_certificates.c: a node's and a relay's certificates and authorities. */
void rules_node_certificates(const struct status_node *n, struct findings *f);
void rules_relay_certificates(const Pb__RelayReport *r, const char *relay,
                              uint64_t wall_ms, struct findings *f);
/* rules_symptoms.c: what nodes and relays report alike. */
struct vitals {
    uint32_t node;     /* 0: it is a relay */
    const char *relay; /* NULL: it is a node */
    Pb__Symptom *const *symptoms;
    size_t symptoms_n;
    uint64_t memory_bytes;
    uint64_t memory_limit_bytes;
};
void rules_symptoms(const struct vitals *v, struct findings *f);
/* rules_work.c: overdue jobs, and roles that keep losing their leader. */
void rules_work(const struct cluster_status *cs, struct findings *f);
/* rules_compare.c: differences between the nodes. */
void rules_compare(const struct examined *e, struct findings *f);
/* rules_relays.c: why a relay serves no pages, or serves them badly. */
void rules_relays(const struct cluster_status *cs, struct findings *f);
/* rules_cluster.c: limits, the set-up, and the recent past. */
void rules_cluster(const struct cluster_status *cs, const struct health *h,
                   struct findings *f);

#endif
