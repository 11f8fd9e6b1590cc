#include "health/health.h"

#include <stdio.h>

#include "domain/older_texts.h"
#include "health/rules.h"
#include "util/text/span.h"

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

static void count_voters(const struct cluster_status *cs, struct health *h)
{
    for (size_t i = 0; cs->overview != NULL && i < cs->overview->n_members;
         i++) {
        const Pb__MemberState *m = cs->overview->members[i];
        h->voters_n += m->voter != 0;
        h->up_n += m->voter && health_is_up(cs, m);
    }
    /* During a change, two sets of voters need a majority each. */
    if (cs->overview != NULL && cs->leader != 0 && !health_is_changing(cs)) {
        const uint32_t linked_n = health_count_linked(cs);
        h->spare_n =
            linked_n - (uint32_t)min_u64(linked_n, h->voters_n / 2 + 1);
    }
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
        if (s != NULL && (has_grave_alarm(s) || health_is_disk_full(s) ||
                          health_hang(s).ms > 0)) {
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
    (void)snprintf(h->text, sizeof h->text, "Node %u leads in term %llu%s.%s",
                   cs->leader, (unsigned long long)cs->best->self->term,
                   cluster_status_leader(cs) == NULL && cs->asked_by == 0
                       ? ", but doesn't answer here"
                       : "",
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
                   span_text(cs->overview->leaderless_ms).text);
    (void)snprintf(
        h->text, sizeof h->text,
        "Node %u reaches %u of %u voters, and a leader needs %u. %s The "
        "figures below may be old.",
        cs->overview->seen_by, h->up_n, h->voters_n, needed,
        h->up_n >= needed
            ? "If no election succeeds soon, read the nodes' logs."
            : "Start the others, or repair the network; if they "
              "are lost, see recovery.md in the manual.");
}

static void apply_rules(const struct cluster_status *cs, const struct health *h,
                        struct findings *f)
{
    struct examined e = {.n = 0};
    rules_members(cs, h, f);
    rules_alarms(cs, f);
    for (size_t i = 0; i < cs->nodes_n; i++) {
        const struct status_node *n = &cs->nodes[i];
        const Pb__MemberState *m = health_member(cs, n->id);
        if (n->status == NULL || n->hidden) {
            continue;
        }
        if (m == NULL && cs->overview != NULL && cluster_status_has_data(cs)) {
            findings_add(f, FINDING_STRANGER, n->id,
                         "It runs, but isn't a member of the cluster.");
            continue;
        }
        if (m != NULL && !m->voter && cs->leader != 0) {
            findings_add(f, FINDING_LEARNER, n->id,
                         "It copies the data but has no vote, so it can't make "
                         "up for a node that fails.");
        }
        e.nodes[e.n++] = n;
        rules_node(n, f);
    }
    rules_compare(&e, f);
    rules_relays(cs, f);
    rules_work(cs, f);
    rules_cluster(cs, h, f);
}

static enum health_level level_of(const struct cluster_status *cs,
                                  uint32_t effects)
{
    if (cs->leader == 0) {
        return HEALTH_NO_LEADER;
    }
    if ((effects & EFFECT_ALARMS) != 0 || is_alarmed(cs)) {
        return HEALTH_ALARMED;
    }
    return (effects & EFFECT_DEGRADES) != 0 || !health_all_fit(cs)
               ? HEALTH_DEGRADED
               : HEALTH_GOOD;
}

struct health health_examine(const struct cluster_status *cs,
                             struct findings *out)
{
    struct health h = {.level = HEALTH_NO_ANSWER};
    count_voters(cs, &h);
    if (cluster_status_refusal(cs) != NULL) {
        h.level = HEALTH_REFUSED;
    } else if (cs->best != NULL) {
        apply_rules(cs, &h, out);
        h.level = level_of(cs, out->effects);
        h.nodes_good = level_of(cs, 0) == HEALTH_GOOD;
    }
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

struct health health_judge(const struct cluster_status *cs)
{
    struct findings none = {.wanted = 0};
    return health_examine(cs, &none);
}

void health_json(struct json_writer *w, const struct health *h)
{
    json_put_text(w, "health", levels[h->level].name);
    json_put_number(w, "voters", h->voters_n);
    json_put_number(w, "voters_up", h->up_n);
    json_put_number(w, "may_fail", h->spare_n);
}
