/* Rules about each member's part in the cluster. */
#include "health/rules.h"

static const char *why_silent(const struct cluster_status *cs,
                              const Pb__MemberState *m)
{
    for (size_t i = 0; i < cs->nodes_n; i++) {
        const struct status_node *n = &cs->nodes[i];
        if (n->status == NULL &&
            (n->id == m->node || health_same(n->address, m->endpoint))) {
            return n->why;
        }
    }
    return "another node has its address";
}

/* rules_node.c explains the faults of disks. */
static void explain_member(const struct cluster_status *cs,
                           const Pb__MemberState *m, struct findings *out)
{
    const enum finding_kind fault = health_fault(cs, m);
    const uint32_t id = m->node;
    if (fault == FINDING_QUARANTINED) {
        findings_add(out, fault, id,
                     "Its data is wrong, so it keeps out of the cluster.");
    } else if (fault == FINDING_NO_DATA) {
        findings_add(
            out, fault, id,
            "It runs with an empty data directory, and takes no part.");
    } else if (fault == FINDING_DOWN && cs->asked_by != 0) {
        findings_add(out, fault, id,
                     "It doesn't answer node %u: it is stopped, paused or "
                     "without a network.",
                     cs->overview->seen_by);
    } else if (fault == FINDING_DOWN) {
        findings_add(out, fault, id,
                     "It answers neither node %u nor this command: %s",
                     cs->overview->seen_by, why_silent(cs, m));
    } else if (fault == FINDING_UNREACHABLE) {
        findings_add(
            out, fault, id,
            "It doesn't answer this command, so its condition is unknown: %s",
            why_silent(cs, m));
    } else if (fault == FINDING_CUT_OFF) {
        findings_add(out, fault, id,
                     "It runs, but has no working connection with node %u.",
                     id == cs->overview->seen_by ? cs->leader
                                                 : cs->overview->seen_by);
    } else if (fault == FINDING_BEHIND) {
        findings_add(out, fault, id,
                     "It still lacks %llu of the cluster's writes.",
                     (unsigned long long)health_member_lag(cs, m));
    } else if (fault == FINDING_NONE && health_unlinked(cs, m) != 0) {
        findings_add(out, FINDING_NO_LINK, id,
                     "They run, but don't all reach each other.");
    }
}

void rules_members(const struct cluster_status *cs, const struct health *h,
                   struct findings *out)
{
    if (cs->leader == 0) {
        findings_add(out, FINDING_NO_LEADER, 0,
                     "The cluster takes no writes. It needs %s its nodes, "
                     "running and connected.",
                     cluster_status_has_data(cs) ? "more than half of" : "all");
    }
    if (cs->overview == NULL && cs->asked_by != 0) {
        return; /* an older node's admin socket never lists the members */
    }
    if (cs->overview == NULL) {
        /* Nodes before 0.3.0 never do, so their answers decide the verdict. */
        const uint32_t effects = out->effects;
        findings_add(out, FINDING_UNREACHABLE, cs->best->node,
                     "It didn't list the members. It may be stopping, or "
                     "older than release 0.3.0.");
        out->effects = effects;
        return;
    }
    for (size_t i = 0; i < cs->overview->n_members; i++) {
        explain_member(cs, cs->overview->members[i], out);
    }
    if (cs->leader != 0 && health_is_changing(cs)) {
        findings_add(out, FINDING_CHANGING, 0,
                     "A node is being added or removed.");
    }
    if (h->voters_n == 1 || h->voters_n == 2) {
        findings_add(out, FINDING_FEW_VOTERS, 0,
                     "The cluster has %s, so any failure stops it.",
                     h->voters_n == 1
                         ? "one node with a vote"
                         : "two nodes with a vote, and needs both");
    }
}
