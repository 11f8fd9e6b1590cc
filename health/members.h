/* members.h - which members work, and which reach each other.
 *
 * A node that answers us may still be cut off from the others. So the Raft
 * leader's overview decides which members are up. A member is *fit* if it is
 * up, and its own answer shows no fault. The cluster survives as many losses as
 * leave a majority of fit voters that all reach each other. */
#ifndef HEALTH_MEMBERS_H
#define HEALTH_MEMBERS_H

#include "health/finding.h"

#define HEALTH_LAG_MAX 10000u
/* With less, the next peak of writes may stop the node. */
#define HEALTH_FREE_BYTES_MIN ((uint64_t)64 << 20)

/* NULL: the overview doesn't list this node, or the cluster status has none. */
const Pb__MemberState *health_member(const struct cluster_status *cs,
                                     uint32_t id);
/* FINDING_NONE: the member is fit. */
enum finding_kind health_fault(const struct cluster_status *cs,
                               const Pb__MemberState *m);
/* False if the member takes no part at all. */
bool health_is_up(const struct cluster_status *cs, const Pb__MemberState *m);
/* Returns how many committed entries it lacks, by either side's word. */
uint64_t health_member_lag(const struct cluster_status *cs,
                           const Pb__MemberState *m);
/* Returns a fit member that has no working stream to or from `m`; 0: none. */
uint32_t health_unlinked(const struct cluster_status *cs,
                         const Pb__MemberState *m);
/* Returns the most fit voters that all reach each other. Only those are sure to
 * elect a leader: a node between them may have the shorter log. */
uint32_t health_count_linked(const struct cluster_status *cs);
/* True if all members are fit, reach each other and follow one leader. */
bool health_all_fit(const struct cluster_status *cs);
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
struct health_hang {
    uint64_t ms;      /* 0: its disk doesn't hang */
    const char *what; /* has waited so long: "A write" */
};
struct health_hang health_hang(const Pb__StatusResult *s);
bool health_is_disk_full(const Pb__StatusResult *s);

#endif
