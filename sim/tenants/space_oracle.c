/* S31: a request about one namespace changes and shows nothing of another. */
#include <string.h>

#include "sim/rules/session_seen.h"
#include "sim/tenants/tenants_inner.h"

/* --- entries -------------------------------------------------------------- */

void space_oracle_entry(struct tenants *t, const struct model_entry *e)
{
    const struct sim_filter about = need_of_command(t->world, e->command).about;
    if (about.group < SIM_GROUPS_MAX &&
        (e->command->op_case == PB__COMMAND__OP_FORGET ||
         e->command->op_case == PB__COMMAND__OP_SWEEP_GROUP)) {
        t->forgotten[about.group] = e->revision;
    }
    for (size_t i = 0; i < e->events_n; i++) {
        const Pb__Event *x = e->events[i];
        const struct sim_filter its = sim_filter_named(x->namespace_, x->group);
        for (uint32_t g = 0; x->kind == PB__EVENT_KIND__NAMESPACE_FORGOTTEN &&
                             g < SIM_GROUPS_MAX;
             g++) {
            if (sim_space_of(g) == its.space) {
                t->forgotten[g] = e->revision;
            }
        }
        /* The history keeps that event without the group's name. */
        const bool nameless = x->kind == PB__EVENT_KIND__GROUP_FORGOTTEN &&
                              its.space == about.space;
        if (!nameless && !sim_filter_has(about, its)) {
            sim_world_fail(t->world, SIM_UNSAFE, "S31",
                           "the command at revision %llu is about %s/%s, but "
                           "causes an event of kind %d in %s/%s",
                           (unsigned long long)e->revision,
                           sim_filter_space(about), sim_filter_group(about),
                           (int)x->kind, x->namespace_, x->group);
        }
    }
}

/* --- answers -------------------------------------------------------------- */

static void wrong(const struct tenant_answer *a, const char *what,
                  uint64_t number)
{
    const struct tenant_need *need = &a->request->need;
    sim_world_fail(a->node->world, SIM_UNSAFE, "S31",
                   "client %u asks about \"%s/%s\" (lease %llu), but node %u's "
                   "answer at revision %llu %s %llu",
                   a->request->host - SIM_HOST_OF_CLIENT(0),
                   sim_filter_space(need->about), sim_filter_group(need->about),
                   (unsigned long long)need->lease, a->node->id,
                   (unsigned long long)a->message->revision, what,
                   (unsigned long long)number);
}

/* A question about the whole cluster also returns the relays' namespaces,
 * which the model doesn't have. */
static bool is_of_relays(const struct tenant_answer *a, const char *space)
{
    const struct tenant_need *need = &a->request->need;
    return need->about.space == SIM_SPACES_MAX && need->lease == 0 &&
           relay_space_named(space) != RELAY_SPACE_NONE;
}

/* The history knows the session's place, whatever names the answer has. */
static void check_session(const struct tenant_answer *a, uint64_t id)
{
    const struct session_seen *s =
        session_seen_of(a->node->world->sessions, id);
    if (s != NULL &&
        !sim_filter_has(a->request->need.about, sim_filter_of(s->group))) {
        wrong(a, "has the foreign session", id);
    }
}

static void check_infos(const struct tenant_answer *a,
                        Pb__SessionInfo *const *infos, size_t n)
{
    const uint64_t lease = a->request->need.lease;
    for (size_t i = 0; i < n; i++) {
        if (is_of_relays(a, infos[i]->namespace_)) {
            continue;
        }
        const struct session_seen *s =
            session_seen_of(a->node->world->sessions, infos[i]->session);
        check_session(a, infos[i]->session);
        if (s == NULL || (lease != 0 && infos[i]->lease != lease) ||
            s->group !=
                sim_group_named(infos[i]->namespace_, infos[i]->group)) {
            wrong(a, "misplaces session", infos[i]->session);
        }
    }
}

/* A list that has one page is complete. */
static void check_list(const struct tenant_answer *a)
{
    const struct session_oracle *o = a->node->world->sessions;
    const struct tenant_need *need = &a->request->need;
    const Pb__SessionsResult *list = a->message->sessions;
    uint64_t n = 0;
    check_infos(a, list->sessions, list->n_sessions);
    if (need->session != 0 || list->next != 0) {
        return;
    }
    for (uint32_t i = 0; i < o->sessions_n; i++) {
        const struct session_seen *s = &o->sessions[i];
        n += session_seen_there(s, a->message->revision) &&
             sim_filter_has(need->about, sim_filter_of(s->group));
    }
    for (size_t i = 0; i < list->n_sessions; i++) {
        n += is_of_relays(a, list->sessions[i]->namespace_);
    }
    if (n != list->n_sessions) {
        wrong(a, "should have as many sessions as", n);
    }
}

static void check_policy(const struct tenant_answer *a, const char *name,
                         const Pb__Policy *told)
{
    if (is_of_relays(a, name)) {
        return;
    }
    const uint32_t space = sim_space_named(name);
    const struct model_policy *p = model_policy_at(
        oracle_model(a->node->world->sessions), space, a->message->revision);
    if (!sim_filter_has(a->request->need.about,
                        (struct sim_filter){space, SIM_GROUPS_MAX}) ||
        told->margin != p->margin ||
        told->holder_grace_ms != p->holder_grace_ms) {
        wrong(a, "lacks the policy of revision", p->revision);
    }
}

/* --- events --------------------------------------------------------------- */

/* Returns the place of the first event with that revision or a later one. */
static uint32_t told_from(const struct session_oracle *o, uint64_t revision)
{
    uint32_t low = 0;
    uint32_t high = o->told_n;
    while (low < high) {
        const uint32_t middle = (low + high) / 2;
        if (o->told[middle].revision < revision) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return low;
}

/* True if the history has the event. Only a Forget of its own group may have
 * erased that name. */
static bool is_in_history(const struct tenants *t, uint64_t revision,
                          const Pb__Event *e)
{
    const struct session_oracle *o = t->world->sessions;
    const struct sim_filter its = sim_filter_named(e->namespace_, e->group);
    for (uint32_t i = told_from(o, revision);
         i < o->told_n && o->told[i].revision == revision; i++) {
        const struct sim_filter was = o->told[i].about;
        if (o->told[i].kind == (int)e->kind && was.space == its.space &&
            (was.group == its.group || (its.group == SIM_GROUPS_MAX &&
                                        t->forgotten[was.group] >= revision))) {
            return true;
        }
    }
    return false;
}

static void check_event(const struct tenants *t, const struct tenant_answer *a,
                        uint64_t revision, const Pb__Event *e)
{
    const struct tenant_need *need = &a->request->need;
    struct sim_filter its = sim_filter_named(e->namespace_, e->group);
    if (its.space < SIM_SPACES_MAX && !is_in_history(t, revision, e)) {
        wrong(a, "has other names than the event of revision", revision);
    }
    if (e->kind == PB__EVENT_KIND__NAMESPACE_FORGOTTEN ||
        (e->kind == PB__EVENT_KIND__GROUP_FORGOTTEN && e->group[0] == 0)) {
        its.group = need->about.group;
    }
    if (!sim_filter_has(need->about, its) ||
        (need->lease != 0 && e->lease != need->lease &&
         e->previous_lease != need->lease && e->backup_lease != need->lease)) {
        wrong(a, "has a foreign event of revision", revision);
    }
}

static void check_batches(const struct tenants *t,
                          const struct tenant_answer *a,
                          Pb__EventBatch *const *batches, size_t n)
{
    for (size_t b = 0; b < n; b++) {
        for (size_t i = 0; i < batches[b]->n_events; i++) {
            check_event(t, a, batches[b]->revision, batches[b]->events[i]);
        }
    }
}

/* A page of the history has all events up to the next page, or at least those
 * from before the question. */
static void check_page(const struct tenants *t, const struct tenant_answer *a)
{
    const struct session_oracle *o = t->world->sessions;
    const struct sim_filter about = a->request->need.about;
    const Pb__EventsResult *page = a->message->events;
    check_batches(t, a, page->batches, page->n_batches);
    if (about.group < SIM_GROUPS_MAX && t->forgotten[about.group] != 0) {
        return;
    }
    uint64_t last = page->next != 0 ? page->next - 1 : a->request->floor;
    if (page->n_batches > 0) {
        last = max_u64(last, page->batches[page->n_batches - 1]->revision);
    }
    int64_t missing_n = 0;
    for (uint32_t i = told_from(o, a->request->from);
         i < o->told_n && o->told[i].revision <= last; i++) {
        missing_n += sim_filter_has(about, o->told[i].about);
    }
    for (size_t b = 0; b < page->n_batches; b++) {
        for (size_t i = 0; i < page->batches[b]->n_events; i++) {
            const char *space = page->batches[b]->events[i]->namespace_;
            missing_n -= space[0] != 0 && !is_of_relays(a, space);
        }
    }
    if (missing_n != 0) {
        wrong(a, "lacks or repeats events up to revision", last);
    }
}

static void check_part(const struct tenants *t, const struct tenant_answer *a)
{
    const Pb__WatchPart *part = a->message->watch;
    check_infos(a, part->sessions, part->n_sessions);
    check_batches(t, a, part->batches, part->n_batches);
    for (size_t i = 0; i < part->n_scopes; i++) {
        const Pb__Path *scope = part->scopes[i]->scope;
        if (!sim_filter_has(
                a->request->need.about,
                sim_filter_named(scope->namespace_, scope->group))) {
            wrong(a, "has the foreign scope of epoch", part->scopes[i]->epoch);
        }
    }
}

void space_oracle_answer(struct tenants *t, const struct tenant_answer *a)
{
    const Pb__ClientMessage *m = a->message;
    switch (m->status == PB__STATUS__OK ? m->result_case
                                        : PB__CLIENT_MESSAGE__RESULT__NOT_SET) {
    case PB__CLIENT_MESSAGE__RESULT_LEADER_RESULT:
        check_session(a, m->leader_result->session);
        break;
    case PB__CLIENT_MESSAGE__RESULT_VERIFY:
        check_session(a, m->verify->holder);
        break;
    case PB__CLIENT_MESSAGE__RESULT_EXPLAIN:
        for (size_t i = 0; i < m->explain->n_candidates; i++) {
            check_session(a, m->explain->candidates[i]->session);
        }
        break;
    case PB__CLIENT_MESSAGE__RESULT_SESSIONS:
        check_list(a);
        break;
    case PB__CLIENT_MESSAGE__RESULT_POLICY:
        check_policy(a, m->policy->namespace_, m->policy->policy);
        break;
    case PB__CLIENT_MESSAGE__RESULT_POLICIES:
        for (size_t i = 0; i < m->policies->n_policies; i++) {
            const Pb__PolicyInfo *info = m->policies->policies[i];
            check_policy(a, info->namespace_, info->policy);
        }
        break;
    case PB__CLIENT_MESSAGE__RESULT_EVENTS:
        check_page(t, a);
        break;
    case PB__CLIENT_MESSAGE__RESULT_WATCH:
        check_part(t, a);
        break;
    default:
        return;
    }
    t->world->coverage.namespace_answers +=
        a->request->need.about.space % SIM_SPACES_MAX != 0;
}
