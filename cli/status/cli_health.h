/* cli_health.h - judges a cluster's status, so that status, top, health, doctor
 * and member replace agree. node/page/health.js has the same limits.
 *
 * A node that answers us may still be cut off from the others. So the Raft
 * leader's overview decides which members are up. A member is *fit* if it is
 * up, and its own answer shows no fault. The cluster survives as many losses as
 * leave a majority of fit voters that all reach each other. */
#ifndef CLI_STATUS_CLI_HEALTH_H
#define CLI_STATUS_CLI_HEALTH_H

#include "cli/status/cli_finding.h"

#define HEALTH_LAG_MAX     10000u
#define HEALTH_DISK_MS_MAX 1000u
/* With less, the next peak of writes may stop the node. */
#define HEALTH_FREE_BYTES_MIN ((uint64_t)64 << 20)

enum health_level {
    HEALTH_GOOD,
    HEALTH_DEGRADED, /* a member isn't fit, or two don't reach each other */
    HEALTH_ALARMED,  /* a node has an alarm, or its disk hangs or is full */
    HEALTH_NO_LEADER,
    HEALTH_NO_ANSWER,
    HEALTH_REFUSED, /* by access control */
};

struct health {
    enum health_level level;
    uint32_t voters_n; /* 0: unknown */
    uint32_t up_n;     /* of the voters */
    uint32_t spare_n;  /* any so many nodes may fail */
    char word[48];     /* "DEGRADED" */
    char text[384];    /* the sentences after it */
};

/* The cluster status should have its overview:
 * cluster_status_take_overview(). */
struct health health_judge(const struct cluster_status *cs);
/* Writes the fields health, voters, voters_up and may_fail. */
void health_json(struct json_writer *w, const struct health *h);
/* Adds the reasons why fewer nodes may fail than with three fit voters. */
void health_findings(const struct cluster_status *cs, struct findings *out);

/* NULL: the overview doesn't list this node, or the cluster status has none. */
const Pb__MemberState *health_member(const struct cluster_status *cs,
                                     uint32_t id);
/* FINDING_NONE: the member is fit. */
enum finding_kind health_fault(const struct cluster_status *cs,
                               const Pb__MemberState *m);
/* False for a fault with which a member takes no part at all. */
bool health_is_up(enum finding_kind fault);
/* Returns a fit member that has no working stream to or from `m`; 0: none. */
uint32_t health_unlinked(const struct cluster_status *cs,
                         const Pb__MemberState *m);
/* True until the last change of the members is complete. */
bool health_is_changing(const struct cluster_status *cs);

/* The rest is for a node that has answered. */
struct health_note {
    bool cut_off;
    char trouble[128]; /* "cut off from node 1"; "": none */
    const char *note;  /* the node's own, or the leader's about it */
};
struct health_note health_note(const struct cluster_status *cs,
                               const struct status_node *n);
/* True if it has never been a part of the cluster with its present disk. */
bool health_is_empty(const struct status_node *n);
/* Returns how many committed entries it hasn't applied. */
uint64_t health_lag(const struct cluster_status *cs,
                    const Pb__NodeStatus *node);

#endif
