#include "cli/status/cli_health.h"

#include <string.h>

#include "proto/older_texts.h"

static const struct {
    const char *word;
    const char *name; /* in JSON */
} levels[] = {
    [HEALTH_GOOD] = {"HEALTHY", "healthy"},
    [HEALTH_DEGRADED] = {"DEGRADED", "degraded"},
    [HEALTH_ALARMED] = {"NEEDS ATTENTION", "needs_attention"},
    [HEALTH_NO_LEADER] = {"NO LEADER", "no_leader"},
    [HEALTH_NO_ANSWER] = {"NO NODE ANSWERS", "no_answer"},
    [HEALTH_REFUSED] = {"REFUSED", "refused"},
};

/* --- one node ------------------------------------------------------------- */

const Pb__MemberState *health_member(const struct cluster_status *cs,
                                     uint32_t id)
{
    for (size_t i = 0; cs->overview != NULL && i < cs->overview->n_members;
         i++) {
        if (cs->overview->members[i]->node == id) {
            return cs->overview->members[i];
        }
    }
    return NULL;
}

static bool is_down(const struct cluster_status *cs, const Pb__MemberState *m)
{
    return !m->connected || m->silent_ms > cs->overview->election_ms;
}

/* Without an overview, each endpoint may be one. */
static bool is_member(const struct cluster_status *cs,
                      const struct status_node *n)
{
    return !n->hidden && !n->removed &&
           (cs->overview == NULL || health_member(cs, n->id) != NULL);
}

/* A node that has just started may be connected before it hears the leader. */
static bool misses_leader(const struct cluster_status *cs,
                          const struct status_node *n)
{
    return cs->leader != 0 && n->status->leader != cs->leader &&
           is_member(cs, n);
}

uint64_t health_lag(const struct cluster_status *cs, const Pb__NodeStatus *node)
{
    const uint64_t commit = cs->best->self->commit;
    return commit - min_u64(node->applied, commit);
}

/* Without `join`, an empty node writes the first entry itself. */
bool health_is_empty(const struct status_node *n)
{
    return n->status->self->log_last <= 1 && n->status->leader == 0;
}

static bool is_disk_full(const Pb__StatusResult *s)
{
    return s->checkup != NULL && s->checkup->disk_size_bytes != 0 &&
           s->checkup->disk_free_bytes < HEALTH_FREE_BYTES_MIN;
}

struct health_note health_note(const struct cluster_status *cs,
                               const struct status_node *n)
{
    const Pb__MemberState *m = health_member(cs, n->id);
    const Pb__NodeStatus *self = n->status->self;
    struct health_note out = {
        .note = self->note[0] != '\0' || m == NULL ? self->note : m->note};
    const uint32_t from = m != NULL && is_down(cs, m) ? cs->overview->seen_by
                          : misses_leader(cs, n)      ? cs->leader
                                                      : 0;
    out.cut_off = from != 0;
    if (self->disk_ms > HEALTH_DISK_MS_MAX) {
        (void)snprintf(out.trouble, sizeof out.trouble, "disk hangs for %s%s",
                       cli_span(self->disk_ms), out.cut_off ? ", " : "");
    } else if (is_disk_full(n->status)) {
        (void)snprintf(out.trouble, sizeof out.trouble, "disk is full%s",
                       out.cut_off ? ", " : "");
    }
    const size_t used = strlen(out.trouble);
    if (out.cut_off) {
        (void)snprintf(out.trouble + used, sizeof out.trouble - used,
                       "cut off from node %u", from);
    }
    return out;
}

/* --- one member ----------------------------------------------------------- */

static uint64_t lag_of(const struct cluster_status *cs,
                       const Pb__MemberState *m)
{
    const struct status_node *n = cluster_status_find(cs, m->node);
    return max_u64(m->measured ? m->lag : 0,
                   n != NULL ? health_lag(cs, n->status->self) : 0);
}

enum finding_kind health_fault(const struct cluster_status *cs,
                               const Pb__MemberState *m)
{
    const struct status_node *n = cluster_status_find(cs, m->node);
    if (strcmp(m->role, "quarantined") == 0) {
        return FINDING_QUARANTINED;
    }
    /* A node that is stopping refuses to answer. */
    if (n == NULL) {
        return is_down(cs, m) ? FINDING_DOWN : FINDING_UNREACHABLE;
    }
    if (is_down(cs, m) || misses_leader(cs, n)) {
        return health_is_empty(n) && cluster_status_has_data(cs)
                   ? FINDING_NO_DATA
                   : FINDING_CUT_OFF;
    }
    if (n->status->self->disk_ms > HEALTH_DISK_MS_MAX) {
        return FINDING_DISK_HANGS;
    }
    if (is_disk_full(n->status)) {
        return FINDING_DISK_FULL;
    }
    return lag_of(cs, m) > HEALTH_LAG_MAX || member_receives_snapshot(m)
               ? FINDING_BEHIND
               : FINDING_NONE;
}

bool health_is_up(enum finding_kind fault)
{
    return fault != FINDING_QUARANTINED && fault != FINDING_NO_DATA &&
           fault != FINDING_DOWN && fault != FINDING_CUT_OFF;
}

/* An older node doesn't tell. */
static bool reaches(const struct status_node *from, uint32_t to)
{
    const Pb__Checkup *c = from->status->checkup;
    bool found = c == NULL || from->id == to;
    for (size_t i = 0; !found && i < c->n_reaches; i++) {
        found = c->reaches[i] == to;
    }
    return found;
}

/* Both must be fit. */
static bool are_linked(const struct cluster_status *cs, uint32_t a, uint32_t b)
{
    return reaches(cluster_status_find(cs, a), b) &&
           reaches(cluster_status_find(cs, b), a);
}

uint32_t health_unlinked(const struct cluster_status *cs,
                         const Pb__MemberState *m)
{
    ASSERT(health_fault(cs, m) == FINDING_NONE);
    for (size_t i = 0; i < cs->overview->n_members; i++) {
        const Pb__MemberState *other = cs->overview->members[i];
        if (health_fault(cs, other) == FINDING_NONE &&
            !are_linked(cs, m->node, other->node)) {
            return other->node;
        }
    }
    return 0;
}

/* --- the cluster ---------------------------------------------------------- */

bool health_is_changing(const struct cluster_status *cs)
{
    const Pb__StatusResult *s = cs->best;
    return s->config > s->self->commit ||
           (s->checkup != NULL && s->checkup->joint);
}

/* Returns the most fit voters that all reach each other. Only those are sure to
 * elect a leader: a node between them may have the shorter log. */
static uint32_t count_linked(const struct cluster_status *cs)
{
    uint32_t fit[ROUTE_ENDPOINTS_MAX];
    uint32_t links[ROUTE_ENDPOINTS_MAX] = {0}; /* a bit for each of `fit` */
    uint32_t fit_n = 0;
    uint32_t most = 0;
    for (size_t i = 0; i < cs->overview->n_members && fit_n < countof(fit);
         i++) {
        const Pb__MemberState *m = cs->overview->members[i];
        if (m->voter && health_fault(cs, m) == FINDING_NONE) {
            fit[fit_n++] = m->node;
        }
    }
    for (uint32_t i = 0; i < fit_n * fit_n; i++) {
        links[i / fit_n] |= are_linked(cs, fit[i / fit_n], fit[i % fit_n])
                                ? 1u << i % fit_n
                                : 0;
    }
    for (uint32_t set = 1; set < 1u << fit_n; set++) {
        uint32_t common = set;
        for (uint32_t i = 0; i < fit_n; i++) {
            common &= (set >> i & 1) != 0 ? links[i] : set;
        }
        if (common == set) {
            most = (uint32_t)max_u64(most, (uint32_t)__builtin_popcount(set));
        }
    }
    return most;
}

/* Counts the voters. Returns false if a member has a problem. */
static bool judge_members(const struct cluster_status *cs, struct health *h)
{
    bool good = true;
    for (size_t i = 0; cs->overview != NULL && i < cs->overview->n_members;
         i++) {
        const Pb__MemberState *m = cs->overview->members[i];
        const enum finding_kind fault = health_fault(cs, m);
        h->voters_n += m->voter != 0;
        h->up_n += m->voter && health_is_up(fault);
        good = good && fault == FINDING_NONE && health_unlinked(cs, m) == 0;
    }
    /* During a change, two sets of voters need a majority each. */
    if (cs->overview != NULL && cs->leader != 0 && !health_is_changing(cs)) {
        const uint32_t linked_n = count_linked(cs);
        h->spare_n =
            linked_n - (uint32_t)min_u64(linked_n, h->voters_n / 2 + 1);
    }
    return good;
}

/* The nodes' own answers are newer than the leader's knowledge of them. */
static bool answers_are_good(const struct cluster_status *cs)
{
    bool good = cluster_status_leader(cs) != NULL;
    for (size_t i = 0; good && i < cs->nodes_n; i++) {
        const struct status_node *n = &cs->nodes[i];
        if (is_member(cs, n) && n->status == NULL) {
            good = cs->overview != NULL;
        } else if (is_member(cs, n)) {
            good = !misses_leader(cs, n) && !n->status->self->quarantined &&
                   health_lag(cs, n->status->self) <= HEALTH_LAG_MAX;
        }
    }
    return good;
}

/* A full quota doesn't count: no tenant may hold up an upgrade that waits for a
 * healthy cluster. */
static bool has_grave_alarm(const Pb__StatusResult *s)
{
    return s->n_alarms > 1 ||
           (s->n_alarms == 1 &&
            alarm_kind_in_status(s, 0) != PB__ALARM_KIND__ALARM_QUOTA);
}

static bool is_alarmed(const struct cluster_status *cs)
{
    for (size_t i = 0; i < cs->nodes_n; i++) {
        const Pb__StatusResult *s = cs->nodes[i].status;
        if (s != NULL && (has_grave_alarm(s) || is_disk_full(s) ||
                          s->self->disk_ms > HEALTH_DISK_MS_MAX)) {
            return true;
        }
    }
    return false;
}

static void describe_led(const struct cluster_status *cs, struct health *h)
{
    ASSERT(cs->best != NULL);
    char spare[16] = "none";
    char voters[64] = "";
    if (h->spare_n > 0) {
        (void)snprintf(spare, sizeof spare, "%u", h->spare_n);
    }
    if (h->voters_n > 0) {
        (void)snprintf(voters, sizeof voters,
                       " Voters up: %u of %u; %s may fail.", h->up_n,
                       h->voters_n, spare);
    }
    (void)snprintf(
        h->text, sizeof h->text, "Node %u leads in term %llu%s.%s", cs->leader,
        (unsigned long long)cs->best->self->term,
        cluster_status_leader(cs) == NULL ? ", but doesn't answer here" : "",
        voters);
}

static void describe_leaderless(const struct cluster_status *cs,
                                struct health *h)
{
    ASSERT(cs->best != NULL);
    const uint32_t needed = h->voters_n / 2 + 1;
    if (!cluster_status_has_data(cs)) {
        (void)snprintf(h->text, sizeof h->text,
                       "No node that answers has data. A new cluster starts "
                       "only when all its nodes run.");
        return;
    }
    if (h->voters_n == 0) {
        (void)snprintf(h->text, sizeof h->text,
                       "The figures below may be old.");
        return;
    }
    (void)snprintf(h->word, sizeof h->word, "%s for %s", levels[h->level].word,
                   cli_span(cs->overview->leaderless_ms));
    (void)snprintf(
        h->text, sizeof h->text,
        "Node %u reaches %u of %u voters, and a leader needs %u. %s The "
        "figures below may be old.",
        cs->best->node, h->up_n, h->voters_n, needed,
        h->up_n >= needed
            ? "If no election succeeds soon, read the nodes' logs."
            : "Start the others, or repair the network; if they "
              "are lost, see recovery.md in the manual.");
}

struct health health_judge(const struct cluster_status *cs)
{
    struct health h = {.level = HEALTH_GOOD};
    const bool members_good = judge_members(cs, &h);
    h.level = cluster_status_refusal(cs) != NULL     ? HEALTH_REFUSED
              : cs->best == NULL                     ? HEALTH_NO_ANSWER
              : cs->leader == 0                      ? HEALTH_NO_LEADER
              : is_alarmed(cs)                       ? HEALTH_ALARMED
              : members_good && answers_are_good(cs) ? HEALTH_GOOD
                                                     : HEALTH_DEGRADED;
    (void)snprintf(h.word, sizeof h.word, "%s", levels[h.level].word);
    switch (h.level) {
    case HEALTH_GOOD:
    case HEALTH_DEGRADED:
    case HEALTH_ALARMED:
        describe_led(cs, &h);
        break;
    case HEALTH_NO_LEADER:
        describe_leaderless(cs, &h);
        break;
    case HEALTH_NO_ANSWER:
        (void)snprintf(h.text, sizeof h.text,
                       "Is the cluster running, and are the endpoints right "
                       "(--endpoints, BATON_ENDPOINTS)?");
        break;
    case HEALTH_REFUSED:
        (void)snprintf(h.text, sizeof h.text, "%s", cluster_status_refusal(cs));
        break;
    }
    return h;
}

void health_json(struct json_writer *w, const struct health *h)
{
    json_put_text(w, "health", levels[h->level].name);
    json_put_number(w, "voters", h->voters_n);
    json_put_number(w, "voters_up", h->up_n);
    json_put_number(w, "may_fail", h->spare_n);
}

/* --- the reasons ---------------------------------------------------------- */

static const char *why_silent(const struct cluster_status *cs,
                              const Pb__MemberState *m)
{
    for (size_t i = 0; i < cs->nodes_n; i++) {
        const struct status_node *n = &cs->nodes[i];
        if (n->status == NULL &&
            (n->id == m->node || strcmp(n->address, m->endpoint) == 0)) {
            return n->why;
        }
    }
    return "another node has its address";
}

static void explain_member(const struct cluster_status *cs,
                           const Pb__MemberState *m, struct findings *out)
{
    const enum finding_kind fault = health_fault(cs, m);
    const struct status_node *n = cluster_status_find(cs, m->node);
    const uint32_t id = m->node;
    if (fault == FINDING_QUARANTINED) {
        findings_add(out, fault, id,
                     "Its data is wrong, so it keeps out of the cluster.");
    } else if (fault == FINDING_NO_DATA) {
        findings_add(
            out, fault, id,
            "It runs with an empty data directory, and takes no part.");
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
                     cs->overview->seen_by);
    } else if (fault == FINDING_DISK_HANGS) {
        findings_add(out, fault, id, "A write has waited %s for its disk.",
                     cli_span(n->status->self->disk_ms));
    } else if (fault == FINDING_DISK_FULL) {
        findings_add(
            out, fault, id, "Its disk has only %llu MiB free.",
            (unsigned long long)(n->status->checkup->disk_free_bytes >> 20));
    } else if (fault == FINDING_BEHIND) {
        findings_add(out, fault, id,
                     "It still lacks %llu of the cluster's writes.",
                     (unsigned long long)lag_of(cs, m));
    } else if (health_unlinked(cs, m) != 0) {
        findings_add(out, FINDING_NO_LINK, id,
                     "They run, but don't all reach each other.");
    }
}

void health_findings(const struct cluster_status *cs, struct findings *out)
{
    const struct health h = health_judge(cs);
    if (h.level == HEALTH_REFUSED) {
        return;
    }
    if (h.level == HEALTH_NO_LEADER) {
        findings_add(out, FINDING_NO_LEADER, 0,
                     "The cluster takes no writes. It needs %s its nodes, "
                     "running and connected.",
                     cluster_status_has_data(cs) ? "more than half of" : "all");
    }
    if (cs->overview == NULL) {
        if (cs->best != NULL) {
            findings_add(out, FINDING_UNREACHABLE, cs->best->node,
                         "It didn't list the members. It may be stopping, or "
                         "older than release 0.3.0.");
        }
        return;
    }
    for (size_t i = 0; i < cs->overview->n_members; i++) {
        explain_member(cs, cs->overview->members[i], out);
    }
    if (cs->leader != 0 && health_is_changing(cs)) {
        findings_add(out, FINDING_CHANGING, 0,
                     "A node is being added or removed.");
    }
    if (h.voters_n == 1 || h.voters_n == 2) {
        findings_add(out, FINDING_FEW_VOTERS, 0,
                     "The cluster has %s, so any failure stops it.",
                     h.voters_n == 1 ? "one node with a vote"
                                     : "two nodes with a vote, and needs both");
    }
}
