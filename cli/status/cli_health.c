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

/* Returns NULL for a node that the overview doesn't list. */
static const Pb__MemberState *member_of(const struct view *v, uint32_t id)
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
           (v->overview == NULL || member_of(v, n->id) != NULL);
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

struct health_note health_note(const struct view *v, const struct view_node *n)
{
    const Pb__MemberState *m = member_of(v, n->id);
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
    }
    const size_t used = strlen(out.trouble);
    if (out.cut_off) {
        (void)snprintf(out.trouble + used, sizeof out.trouble - used,
                       "cut off from node %u", from);
    }
    return out;
}

/* --- the cluster ---------------------------------------------------------- */

static bool works(const struct view *v, const Pb__MemberState *m)
{
    for (size_t i = 0; i < v->nodes_n; i++) {
        const struct view_node *n = &v->nodes[i];
        if (n->id == m->node && n->status != NULL && misses_leader(v, n)) {
            return false;
        }
    }
    return !is_down(v, m) && strcmp(m->role, "quarantined") != 0;
}

/* Counts the voters. Returns false if a member has a problem. */
static bool judge_members(const struct view *v, struct health *h)
{
    bool good = true;
    for (size_t i = 0; v->overview != NULL && i < v->overview->n_members; i++) {
        const Pb__MemberState *m = v->overview->members[i];
        const bool up = works(v, m);
        h->voters_n += m->voter != 0;
        h->up_n += m->voter && up;
        good = good && up && strcmp(m->note, "stopping") != 0 &&
               !(m->measured && m->lag > HEALTH_LAG_MAX);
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
        if (s != NULL &&
            (has_grave_alarm(s) || s->self->disk_ms > HEALTH_DISK_MS_MAX)) {
            return true;
        }
    }
    return false;
}

static void describe_led(const struct view *v, struct health *h)
{
    ASSERT(v->best != NULL);
    const uint32_t needed = h->voters_n / 2 + 1;
    char spare[16] = "none";
    char voters[64] = "";
    if (h->up_n > needed) {
        (void)snprintf(spare, sizeof spare, "%u", h->up_n - needed);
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
}
