#include "cli/status/cli_health.h"

#include <string.h>

#include "proto/quota.h"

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

const Pb__MemberState *health_member(const struct view *v, uint32_t id)
{
    for (size_t i = 0; v->overview != NULL && i < v->overview->n_members; i++) {
        if (v->overview->members[i]->node == id) {
            return v->overview->members[i];
        }
    }
    return NULL;
}

static bool is_down(const struct view *v, const Pb__MemberState *m)
{
    return !m->connected || m->silent_ms > v->overview->election_ms;
}

/* Without an overview, each endpoint may be one. */
static bool is_member(const struct view *v, const struct view_node *n)
{
    return !n->hidden && !n->removed &&
           (v->overview == NULL || health_member(v, n->id) != NULL);
}

/* A node that has just started may be connected before it hears the leader. */
static bool misses_leader(const struct view *v, const struct view_node *n)
{
    return v->leader != 0 && n->status->leader != v->leader && is_member(v, n);
}

uint64_t health_lag(const struct view *v, const Pb__NodeStatus *node)
{
    const uint64_t commit = v->best->self->commit;
    return commit - min_u64(node->applied, commit);
}

/* Without `join`, an empty node writes the first entry itself. */
bool health_is_empty(const struct view_node *n)
{
    return n->status->self->log_last <= 1 && n->status->leader == 0;
}

static bool is_disk_full(const Pb__StatusResult *s)
{
    return s->checkup != NULL && s->checkup->disk_size_bytes != 0 &&
           s->checkup->disk_free_bytes < HEALTH_FREE_BYTES_MIN;
}

struct health_note health_note(const struct view *v, const struct view_node *n)
{
    const Pb__MemberState *m = health_member(v, n->id);
    const Pb__NodeStatus *self = n->status->self;
    struct health_note out = {
        .note = self->note[0] != '\0' || m == NULL ? self->note : m->note};
    const uint32_t from = m != NULL && is_down(v, m) ? v->overview->seen_by
                          : misses_leader(v, n)      ? v->leader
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

static uint64_t lag_of(const struct view *v, const Pb__MemberState *m)
{
    const struct view_node *n = view_find(v, m->node);
    return max_u64(m->measured ? m->lag : 0,
                   n != NULL ? health_lag(v, n->status->self) : 0);
}

enum finding_kind health_fault(const struct view *v, const Pb__MemberState *m)
{
    const struct view_node *n = view_find(v, m->node);
    if (strcmp(m->role, "quarantined") == 0) {
        return FINDING_QUARANTINED;
    }
    /* A node that is stopping refuses to answer. */
    if (n == NULL) {
        return is_down(v, m) ? FINDING_DOWN : FINDING_UNREACHABLE;
    }
    if (is_down(v, m) || misses_leader(v, n)) {
        return health_is_empty(n) && view_has_data(v) ? FINDING_NO_DATA
                                                      : FINDING_CUT_OFF;
    }
    if (n->status->self->disk_ms > HEALTH_DISK_MS_MAX) {
        return FINDING_DISK_HANGS;
    }
    if (is_disk_full(n->status)) {
        return FINDING_DISK_FULL;
    }
    return lag_of(v, m) > HEALTH_LAG_MAX ||
                   strcmp(m->note, "taking a snapshot") == 0
               ? FINDING_BEHIND
               : FINDING_NONE;
}

bool health_is_up(enum finding_kind fault)
{
    return fault != FINDING_QUARANTINED && fault != FINDING_NO_DATA &&
           fault != FINDING_DOWN && fault != FINDING_CUT_OFF;
}

/* An older node doesn't tell. */
static bool reaches(const struct view_node *from, uint32_t to)
{
    const Pb__Checkup *c = from->status->checkup;
    bool found = c == NULL || from->id == to;
    for (size_t i = 0; !found && i < c->n_reaches; i++) {
        found = c->reaches[i] == to;
    }
    return found;
}

/* Both must be fit. */
static bool are_linked(const struct view *v, uint32_t a, uint32_t b)
{
    return reaches(view_find(v, a), b) && reaches(view_find(v, b), a);
}

uint32_t health_unlinked(const struct view *v, const Pb__MemberState *m)
{
    ASSERT(health_fault(v, m) == FINDING_NONE);
    for (size_t i = 0; i < v->overview->n_members; i++) {
        const Pb__MemberState *other = v->overview->members[i];
        if (health_fault(v, other) == FINDING_NONE &&
            !are_linked(v, m->node, other->node)) {
            return other->node;
        }
    }
    return 0;
}

/* --- the cluster ---------------------------------------------------------- */

bool health_is_changing(const struct view *v)
{
    const Pb__StatusResult *s = v->best;
    return s->config > s->self->commit ||
           (s->checkup != NULL && s->checkup->joint);
}

/* Returns the most fit voters that all reach each other. Only those are sure to
 * elect a leader: a node between them may have the shorter log. */
static uint32_t count_linked(const struct view *v)
{
    uint32_t fit[ROUTE_ENDPOINTS_MAX];
    uint32_t links[ROUTE_ENDPOINTS_MAX] = {0}; /* a bit for each of `fit` */
    uint32_t fit_n = 0;
    uint32_t most = 0;
    for (size_t i = 0; i < v->overview->n_members && fit_n < countof(fit);
         i++) {
        const Pb__MemberState *m = v->overview->members[i];
        if (m->voter && health_fault(v, m) == FINDING_NONE) {
            fit[fit_n++] = m->node;
        }
    }
    for (uint32_t i = 0; i < fit_n * fit_n; i++) {
        links[i / fit_n] |=
            are_linked(v, fit[i / fit_n], fit[i % fit_n]) ? 1u << i % fit_n : 0;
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
static bool judge_members(const struct view *v, struct health *h)
{
    bool good = true;
    for (size_t i = 0; v->overview != NULL && i < v->overview->n_members; i++) {
        const Pb__MemberState *m = v->overview->members[i];
        const enum finding_kind fault = health_fault(v, m);
        h->voters_n += m->voter != 0;
        h->up_n += m->voter && health_is_up(fault);
        good = good && fault == FINDING_NONE && health_unlinked(v, m) == 0;
    }
    /* During a change, two sets of voters need a majority each. */
    if (v->overview != NULL && v->leader != 0 && !health_is_changing(v)) {
        const uint32_t linked_n = count_linked(v);
        h->spare_n =
            linked_n - (uint32_t)min_u64(linked_n, h->voters_n / 2 + 1);
    }
    return good;
}

/* The nodes' own answers are newer than the leader's knowledge of them. */
static bool answers_are_good(const struct view *v)
{
    bool good = view_leader(v) != NULL;
    for (size_t i = 0; good && i < v->nodes_n; i++) {
        const struct view_node *n = &v->nodes[i];
        if (is_member(v, n) && n->status == NULL) {
            good = v->overview != NULL;
        } else if (is_member(v, n)) {
            good = !misses_leader(v, n) && !n->status->self->quarantined &&
                   health_lag(v, n->status->self) <= HEALTH_LAG_MAX;
        }
    }
    return good;
}

static bool has_grave_alarm(const Pb__StatusResult *s)
{
    return s->n_alarms > 1 ||
           (s->n_alarms == 1 && strcmp(s->alarms[0], QUOTA_ALARM) != 0);
}

static bool is_alarmed(const struct view *v)
{
    for (size_t i = 0; i < v->nodes_n; i++) {
        const Pb__StatusResult *s = v->nodes[i].status;
        if (s != NULL && (has_grave_alarm(s) || is_disk_full(s) ||
                          s->self->disk_ms > HEALTH_DISK_MS_MAX)) {
            return true;
        }
    }
    return false;
}

static void describe_led(const struct view *v, struct health *h)
{
    ASSERT(v->best != NULL);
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
    (void)snprintf(h->text, sizeof h->text, "Node %u leads in term %llu%s.%s",
                   v->leader, (unsigned long long)v->best->self->term,
                   view_leader(v) == NULL ? ", but doesn't answer here" : "",
                   voters);
}

static void describe_leaderless(const struct view *v, struct health *h)
{
    ASSERT(v->best != NULL);
    const uint32_t needed = h->voters_n / 2 + 1;
    if (!view_has_data(v)) {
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
                   cli_span(v->overview->leaderless_ms));
    (void)snprintf(
        h->text, sizeof h->text,
        "Node %u reaches %u of %u voters, and a leader needs %u. %s The "
        "figures below may be old.",
        v->best->node, h->up_n, h->voters_n, needed,
        h->up_n >= needed
            ? "If no election succeeds soon, read the nodes' logs."
            : "Start the others, or repair the network; if they "
              "are lost, see recovery.md in the manual.");
}

struct health health_judge(const struct view *v)
{
    struct health h = {.level = HEALTH_GOOD};
    const bool members_good = judge_members(v, &h);
    h.level = view_refusal(v) != NULL               ? HEALTH_REFUSED
              : v->best == NULL                     ? HEALTH_NO_ANSWER
              : v->leader == 0                      ? HEALTH_NO_LEADER
              : is_alarmed(v)                       ? HEALTH_ALARMED
              : members_good && answers_are_good(v) ? HEALTH_GOOD
                                                    : HEALTH_DEGRADED;
    (void)snprintf(h.word, sizeof h.word, "%s", levels[h.level].word);
    switch (h.level) {
    case HEALTH_GOOD:
    case HEALTH_DEGRADED:
    case HEALTH_ALARMED:
        describe_led(v, &h);
        break;
    case HEALTH_NO_LEADER:
        describe_leaderless(v, &h);
        break;
    case HEALTH_NO_ANSWER:
        (void)snprintf(h.text, sizeof h.text,
                       "Is the cluster running, and are the endpoints right "
                       "(--endpoints, BATON_ENDPOINTS)?");
        break;
    case HEALTH_REFUSED:
        (void)snprintf(h.text, sizeof h.text, "%s", view_refusal(v));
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

static const char *why_silent(const struct view *v, const Pb__MemberState *m)
{
    for (size_t i = 0; i < v->nodes_n; i++) {
        const struct view_node *n = &v->nodes[i];
        if (n->status == NULL &&
            (n->id == m->node || strcmp(n->address, m->endpoint) == 0)) {
            return n->why;
        }
    }
    return "another node has its address";
}

static void explain_member(const struct view *v, const Pb__MemberState *m,
                           struct findings *out)
{
    const enum finding_kind fault = health_fault(v, m);
    const struct view_node *n = view_find(v, m->node);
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
                     v->overview->seen_by, why_silent(v, m));
    } else if (fault == FINDING_UNREACHABLE) {
        findings_add(
            out, fault, id,
            "It doesn't answer this command, so its condition is unknown: %s",
            why_silent(v, m));
    } else if (fault == FINDING_CUT_OFF) {
        findings_add(out, fault, id,
                     "It runs, but has no working connection with node %u.",
                     v->overview->seen_by);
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
                     (unsigned long long)lag_of(v, m));
    } else if (health_unlinked(v, m) != 0) {
        findings_add(out, FINDING_NO_LINK, id,
                     "They run, but don't all reach each other.");
    }
}

void health_findings(const struct view *v, struct findings *out)
{
    const struct health h = health_judge(v);
    if (h.level == HEALTH_REFUSED) {
        return;
    }
    if (h.level == HEALTH_NO_LEADER) {
        findings_add(out, FINDING_NO_LEADER, 0,
                     "The cluster takes no writes. It needs %s its nodes, "
                     "running and connected.",
                     view_has_data(v) ? "more than half of" : "all");
    }
    if (v->overview == NULL) {
        if (v->best != NULL) {
            findings_add(out, FINDING_UNREACHABLE, v->best->node,
                         "It didn't list the members. It may be stopping, or "
                         "older than release 0.3.0.");
        }
        return;
    }
    for (size_t i = 0; i < v->overview->n_members; i++) {
        explain_member(v, v->overview->members[i], out);
    }
    if (v->leader != 0 && health_is_changing(v)) {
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
