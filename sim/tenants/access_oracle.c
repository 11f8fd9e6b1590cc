/* S32: nothing is done or shown without its verb. S33: nothing is refused that
 * the rules allow. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <xxhash.h>

#include "sim/relay/page_oracle.h"
#include "sim/rules/session_seen.h"
#include "sim/tenants/tenants_inner.h"

/* --- the history of the rules --------------------------------------------- */

static void put_rules(struct tenants *t, const struct tenant_rules *r)
{
    if (t->rules_n == t->rules_capacity) {
        t->rules_capacity = t->rules_capacity == 0 ? 16 : t->rules_capacity * 2;
        t->rules = realloc(t->rules, t->rules_capacity * sizeof *t->rules);
        ASSERT(t->rules != NULL);
    }
    t->rules[t->rules_n++] = *r;
}

void access_oracle_init(struct tenants *t)
{
    struct tenant_rules none;
    access_model_init(&none);
    put_rules(t, &none);
}

const struct tenant_rules *access_oracle_rules(const struct tenants *t,
                                               uint64_t revision)
{
    uint32_t i = t->rules_n - 1;
    while (t->rules[i].revision > revision) {
        i--;
    }
    return &t->rules[i];
}

/* --- verdicts ------------------------------------------------------------- */

/* Could a node have allowed it (NEED_LEAST), or did it have to (NEED_MOST)? The
 * node judged at a revision in from .. to, by one of the credentials. */
struct inquiry {
    const struct tenant_need *need;
    enum need_bound bound;
    uint32_t credentials;
    uint64_t from;
    uint64_t to;
    /* The documented role must allow all that a relay or worker requests. */
    bool by_relay;
};

static uint64_t owner_named(const char *actor)
{
    return XXH3_64bits(actor, strlen(actor)) >> 1;
}

/* A lease belongs to a name. An identity also gets those that its certificate
 * opened before. */
static bool owns(const struct tenants *t, const struct tenant_rules *r,
                 uint32_t identity, uint64_t lease)
{
    static const struct tenant_rules none;
    char by_certificate[ACTOR_BYTES];
    uint64_t owner = 0;
    if (!facts_get(&t->owners, lease, &owner)) {
        return false;
    }
    tenant_actor(&none, r->identities[identity].certificate, by_certificate);
    return owner == owner_named(tenant_identity_name(identity)) ||
           (by_certificate[0] != 0 && owner == owner_named(by_certificate));
}

/* Returns the verbs that the session demanded of the lease's owner all the
 * time. No candidate becomes an observer here. */
static uint32_t demands(const struct tenants *t, const struct inquiry *q,
                        const struct session_seen *s)
{
    const struct model *m = oracle_model(t->world->sessions);
    const struct model_session_then *a = model_session_at(m, s->id, q->from);
    const struct model_session_then *b = model_session_at(m, s->id, q->to);
    if (a == NULL || a->lease != q->need->lease || b->detached ||
        a->attachment != b->attachment) {
        return 0;
    }
    return a->observer ? VERB_REGISTER : VERB_REGISTER | VERB_LEAD;
}

static bool may_carry(const struct tenants *t, const struct inquiry *q,
                      const struct tenant_role *has)
{
    const struct session_oracle *o = t->world->sessions;
    for (uint32_t i = 0; i < o->sessions_n; i++) {
        const struct session_seen *s = &o->sessions[i];
        if (!s->live && s->closed <= q->to) {
            continue;
        }
        const uint32_t lacks =
            (VERB_REGISTER | VERB_LEAD) & ~has->verbs[sim_space_of(s->group)];
        if (lacks != 0 && (lacks & demands(t, q, s)) != 0) {
            return false;
        }
    }
    return true;
}

/* Returns why the rules forbid it; NULL: they don't. */
static const char *obstacle(const struct tenants *t, const struct inquiry *q,
                            const struct tenant_rules *r, uint32_t credential)
{
    const struct tenant_need *need = q->need;
    const uint32_t identity = access_model_identify(r, credential);
    if (!r->on || need->anybody) {
        return NULL;
    }
    if (identity == TENANT_IDENTITIES) {
        return "it has no identity";
    }
    const struct tenant_role has = access_model_verbs(r, identity);
    uint32_t verbs = need->relay_space != RELAY_SPACE_NONE
                         ? has.relay_verbs[need->relay_space]
                         : has.verbs[need->about.space];
    if (q->by_relay) {
        if (!access_model_suits_relay(&has)) {
            return "it lacks a verb of a relay";
        }
        verbs |= need->verbs[q->bound];
    }
    const bool enough = (verbs & need->enough) != 0;
    if ((!enough && (need->verbs[q->bound] & ~verbs) != 0) ||
        (need->changes && (has.anywhere & ~(uint32_t)VERB_READ) == 0)) {
        return "it lacks a verb";
    }
    if (need->lease == 0 || (enough && !need->keeps_alive[NEED_MOST])) {
        return NULL;
    }
    if (need->only_names_lease && q->bound == NEED_LEAST &&
        lease_seen_has_ended(t->world->sessions, need->lease)) {
        t->world->coverage.excused_claim_ended_lease +=
            !owns(t, r, identity, need->lease);
        return NULL;
    }
    if (!owns(t, r, identity, need->lease)) {
        return "the lease isn't its own";
    }
    return need->keeps_alive[q->bound] && !may_carry(t, q, &has)
               ? "it lacks a verb for a session on its lease"
               : NULL;
}

/* Returns a reason against it; NULL: there's none, or for NEED_LEAST, not for
 * each credential and all rules. */
static const char *objection(const struct tenants *t, const struct inquiry *q)
{
    const struct tenant_rules *last = access_oracle_rules(t, q->to);
    const char *why = "no client sent it";
    for (const struct tenant_rules *r = access_oracle_rules(t, q->from);
         r <= last; r++) {
        for (uint32_t i = 0; i < TENANT_CREDENTIALS; i++) {
            if ((q->credentials >> i & 1) == 0) {
                continue;
            }
            why = obstacle(t, q, r, i);
            if ((why == NULL) == (q->bound == NEED_LEAST)) {
                return why;
            }
        }
    }
    return why;
}

/* --- entries -------------------------------------------------------------- */

static const char *command_name(const Pb__Command *c)
{
    return protobuf_c_message_descriptor_get_field(&pb__command__descriptor,
                                                   (unsigned)c->op_case)
        ->name;
}

static const Pb__Event *event_of(const struct model_entry *e,
                                 Pb__EventKind kind)
{
    for (size_t i = 0; i < e->events_n; i++) {
        if (e->events[i]->kind == kind) {
            return e->events[i];
        }
    }
    return NULL;
}

/* Returns the session whose baton a hand-off, resignation or demotion has taken
 * or offered, or 0. Other events name former holders too, such as that of a new
 * backup, or those of the scope at the other level. */
static uint64_t moved_holder(const struct model_entry *e)
{
    const Pb__Command *c = e->command;
    const Pb__Path *scope =
        c->op_case == PB__COMMAND__OP_HANDOFF  ? c->handoff->scope
        : c->op_case == PB__COMMAND__OP_RESIGN ? c->resign->scope
                                               : c->demote->scope;
    for (size_t i = 0; i < e->events_n; i++) {
        const Pb__Event *event = e->events[i];
        if ((event->kind == PB__EVENT_KIND__GRANTED ||
             event->kind == PB__EVENT_KIND__VACATED ||
             event->kind == PB__EVENT_KIND__OFFERED) &&
            (bool)event->group_scope == (scope->device[0] == '\0')) {
            return event->previous_session;
        }
    }
    return 0;
}

/* True if it takes or offers the baton of a session that was never on the
 * command's lease. */
static bool moves_foreign_baton(const struct tenants *t,
                                const struct model_entry *e)
{
    const struct model_session_then *holder = model_session_at(
        oracle_model(t->world->sessions), moved_holder(e), e->revision);
    return holder != NULL && holder->attachment == 1 &&
           holder->lease != e->command->lease;
}

/* The history names the sender. A session's own commands don't repeat the name
 * of a certificate without an identity. */
static bool is_signed(const struct tenant_rules *r, const Pb__Command *c,
                      uint32_t credentials)
{
    char actor[ACTOR_BYTES];
    for (uint32_t i = 0; i < TENANT_CREDENTIALS; i++) {
        if ((credentials >> i & 1) == 0) {
            continue;
        }
        tenant_actor(r, i, actor);
        if (strcmp(actor, c->actor) == 0 ||
            (c->actor[0] == 0 &&
             access_model_identify(r, i) == TENANT_IDENTITIES)) {
            return true;
        }
    }
    return false;
}

static void check_effect(struct tenants *t, const struct model_entry *e,
                         uint32_t credentials)
{
    const struct tenant_rules *r = &t->rules[t->rules_n - 1];
    struct tenant_need need = need_of_command(t->world, e->command);
    if (need.enough != 0 && moves_foreign_baton(t, e)) {
        need.verbs[NEED_LEAST] = need.verbs[NEED_MOST];
    }
    const char *why =
        objection(t, &(struct inquiry){&need, NEED_LEAST, credentials,
                                       r->revision, e->revision - 1, false});
    if (why == NULL && !is_signed(r, e->command, credentials)) {
        why = "that isn't its sender";
    }
    t->world->coverage.access_commands += r->on;
    if (why != NULL) {
        sim_world_fail(t->world, SIM_UNSAFE, "S32",
                       "%s of \"%s\" takes effect at revision %llu, but by "
                       "the rules of %llu %s",
                       command_name(e->command), e->command->actor,
                       (unsigned long long)e->revision,
                       (unsigned long long)r->revision, why);
    }
}

static void take_change(struct tenants *t, const struct model_entry *e,
                        bool counts)
{
    struct tenant_rules next = t->rules[t->rules_n - 1];
    const bool was_on = next.on;
    const bool due =
        counts && access_model_change(&next, e->command->change_access);
    if (due != (event_of(e, PB__EVENT_KIND__ACCESS_CHANGED) != NULL)) {
        sim_world_fail(t->world, SIM_UNSAFE, due ? "S33" : "S32",
                       "change %d of \"%s\" at revision %llu %s",
                       (int)e->command->change_access->change,
                       e->command->change_access->name,
                       (unsigned long long)e->revision,
                       due ? "is refused" : "should have been refused");
    }
    if (due) {
        next.revision = e->revision;
        put_rules(t, &next);
        t->world->coverage.access_changes += was_on;
        t->world->coverage.access_disabled += was_on && !next.on;
    }
}

void access_oracle_entry(struct tenants *t, const struct model_entry *e,
                         bool counts, uint32_t credentials)
{
    const Pb__Command *c = e->command;
    t->world->coverage.access_overtaken +=
        c->rules != t->rules[t->rules_n - 1].revision;
    if (counts || e->events_n > 0) {
        check_effect(t, e, credentials);
    }
    if (c->op_case == PB__COMMAND__OP_OPEN_LEASE) {
        (void)facts_first(&t->owners, e->revision, owner_named(c->actor));
    }
    /* A session that detaches alone gets a new lease with the same owner. */
    uint64_t owner = 0;
    if (c->op_case == PB__COMMAND__OP_CLOSE_SESSION &&
        c->close_session->detach && facts_get(&t->owners, c->lease, &owner)) {
        (void)facts_first(&t->owners, e->revision, owner);
    }
    if (c->op_case == PB__COMMAND__OP_CHANGE_ACCESS) {
        take_change(t, e, counts);
    }
}

/* --- answers -------------------------------------------------------------- */

static const char *request_name(const struct tenant_request *r)
{
    return protobuf_c_message_descriptor_get_field(
               &pb__client_request__descriptor, (unsigned)r->op)
        ->name;
}

static void fail_answer(struct tenants *t, const struct tenant_answer *a,
                        const char *rule, const char *what)
{
    const struct tenant_request *r = a->request;
    sim_world_fail(t->world, SIM_UNSAFE, rule,
                   "node %u answers %s's %s (namespace \"%s\", lease %llu) "
                   "at revision %llu, but %s",
                   a->node->id, page_oracle_host(r->host).text, request_name(r),
                   sim_filter_space(r->need.about),
                   (unsigned long long)r->need.lease,
                   (unsigned long long)a->message->revision, what);
}

/* A read is judged by the rules of its own revision. Others may have been
 * judged when they arrived. */
static struct inquiry inquiry_of(const struct tenant_answer *a)
{
    const struct tenant_request *r = a->request;
    const uint64_t applied = node_applied(a->node->real);
    struct inquiry q = {&r->need,
                        NEED_LEAST,
                        a->credentials,
                        a->message->revision,
                        a->message->revision,
                        false};
    switch (r->op) {
    case PB__CLIENT_REQUEST__OP_WATCH:
        /* It may still get the entry that revokes it, but no later one. */
        q.from = applied - (applied > 0);
        q.to = applied;
        break;
    case PB__CLIENT_REQUEST__OP_COMMAND:
    case PB__CLIENT_REQUEST__OP_RENEW:
    case PB__CLIENT_REQUEST__OP_GET_EVENTS:
    case PB__CLIENT_REQUEST__OP_TRANSFER:
    case PB__CLIENT_REQUEST__OP_CHANGE_MEMBERS:
        q.from = r->floor;
        q.to = max_u64(q.to, applied);
        break;
    default:
        break;
    }
    return q;
}

/* Returns a reason why the caller may not see that namespace; NULL: none. */
static const char *hides(const struct tenants *t, const struct tenant_answer *a,
                         enum need_bound bound, const char *space)
{
    const struct tenant_need need = {.about = sim_filter_named(space, ""),
                                     .relay_space = relay_space_named(space),
                                     .verbs = {VERB_READ, VERB_READ}};
    struct inquiry q = inquiry_of(a);
    q.need = &need;
    q.bound = bound;
    return objection(t, &q);
}

static void check_policies(struct tenants *t, const struct tenant_answer *a)
{
    const struct model *model = oracle_model(t->world->sessions);
    const Pb__PoliciesResult *list = a->message->policies;
    uint32_t listed = 0;
    for (size_t i = 0; i < list->n_policies; i++) {
        listed |= 1u << sim_space_named(list->policies[i]->namespace_);
    }
    for (uint32_t space = 0; space < t->world->options.spaces_n; space++) {
        const bool is_listed = (listed >> space & 1) != 0;
        const struct model_policy *policy =
            model_policy_at(model, space, a->message->revision);
        const bool is_set = policy->revision != 0 && !policy->erased;
        if (is_listed &&
            hides(t, a, NEED_LEAST, sim_space_name(space)) != NULL) {
            fail_answer(t, a, "S32", "it may not read a listed namespace");
        } else if (!is_listed && is_set &&
                   hides(t, a, NEED_MOST, sim_space_name(space)) == NULL) {
            fail_answer(t, a, "S33", "a namespace that it may read is missing");
        }
    }
}

static void check_status(struct tenants *t, const struct tenant_answer *a)
{
    const Pb__StatusResult *status = a->message->status_result;
    char name[NAME_BYTES_MAX + 1];
    for (size_t i = 0; i < status->n_batons; i++) {
        const char *scope = status->batons[i]->scope;
        (void)snprintf(name, sizeof name, "%.*s", (int)strcspn(scope, "/"),
                       scope);
        if (hides(t, a, NEED_LEAST, name) != NULL) {
            fail_answer(t, a, "S32", "it may not read a listed baton");
        }
    }
    for (size_t i = 0;
         status->overview != NULL && i < status->overview->n_events; i++) {
        const char *space = status->overview->events[i]->namespace_;
        if (hides(t, a, NEED_LEAST, space) != NULL) {
            fail_answer(t, a, "S32", "it may not read a listed event");
        }
    }
}

/* A session that was asked for by its id needs `read`, or an own lease. */
static void check_session(struct tenants *t, const struct tenant_answer *a)
{
    const Pb__SessionsResult *list = a->message->sessions;
    if (a->request->need.session == 0 || list->n_sessions == 0) {
        return;
    }
    const struct tenant_need need = {
        .about = sim_filter_named(list->sessions[0]->namespace_, ""),
        .relay_space = relay_space_named(list->sessions[0]->namespace_),
        .enough = VERB_READ,
        .lease = list->sessions[0]->lease};
    struct inquiry q = inquiry_of(a);
    q.need = &need;
    /* Its lease at the time of the question counts. */
    if (list->sessions[0]->attachment == 1 && objection(t, &q) != NULL) {
        fail_answer(t, a, "S32", "it may not read that session");
    }
}

static void check_served(struct tenants *t, const struct tenant_answer *a)
{
    struct inquiry q = inquiry_of(a);
    const Pb__ClientMessage *m = a->message;
    /* A repeated command has no effect, and gets the reply of its first entry.
     * The rules before that entry have allowed it. */
    if (m->result_case == PB__CLIENT_MESSAGE__RESULT_REPLY && m->revision > 0) {
        q.from = min_u64(q.from, m->revision - 1);
    }
    const char *why = objection(t, &q);
    if (why != NULL) {
        fail_answer(t, a, "S32", why);
    } else if (m->result_case == PB__CLIENT_MESSAGE__RESULT_POLICIES) {
        check_policies(t, a);
    } else if (m->result_case == PB__CLIENT_MESSAGE__RESULT_STATUS_RESULT) {
        check_status(t, a);
    } else if (m->result_case == PB__CLIENT_MESSAGE__RESULT_SESSIONS) {
        check_session(t, a);
    }
}

/* A refusal has the revision by which the node judged. */
static void check_refused(void *arg, uint64_t revision, uint64_t credentials)
{
    const struct tenant_request *r = arg;
    struct sim_world *w = sim_world_now();
    const struct inquiry q = {
        &r->need, NEED_MOST, (uint32_t)credentials,
        revision, revision,  tenant_is_relay_host(r->host)};
    if (objection(w->tenants, &q) == NULL) {
        sim_world_fail(w, SIM_UNSAFE, "S33",
                       "%s's %s (namespace \"%s\", lease %llu) is "
                       "refused at revision %llu, but the rules allow it",
                       page_oracle_host(r->host).text, request_name(r),
                       sim_filter_space(r->need.about),
                       (unsigned long long)r->need.lease,
                       (unsigned long long)revision);
    }
}

static void take_refusal(struct tenants *t, const struct tenant_answer *a)
{
    struct sim_world *w = t->world;
    const struct tenant_request *r = a->request;
    const bool renews = r->op == PB__CLIENT_REQUEST__OP_RENEW;
    w->refused_us = w->now_us;
    w->coverage.access_refused++;
    w->coverage.relay_access_refused += tenant_is_relay_host(r->host);
    w->coverage.access_refused_passed_on +=
        (renews || r->op == PB__CLIENT_REQUEST__OP_COMMAND) &&
        !sim_node_leads(a->node);
    w->coverage.access_refused_watch += r->op == PB__CLIENT_REQUEST__OP_WATCH;
    w->coverage.access_refused_renewal += renews;
    /* After the turn: a node ends watches before it reports the change. */
    sim_world_later(w, 0,
                    &(struct sim_event){.happen = check_refused,
                                        .arg = (void *)(uintptr_t)r,
                                        .a = a->message->revision,
                                        .b = a->credentials});
}

void access_oracle_answer(struct tenants *t, const struct tenant_answer *a)
{
    const Pb__ClientMessage *m = a->message;
    /* That a scope has no holder is knowledge, too. */
    const bool tells = m->status == PB__STATUS__NOT_FOUND &&
                       a->request->op == PB__CLIENT_REQUEST__OP_GET_LEADER;
    if (m->status == PB__STATUS__OK || tells) {
        check_served(t, a);
    } else if (m->status == PB__STATUS__NOT_ALLOWED &&
               token_is_refusal(m->reason)) {
        take_refusal(t, a);
    }
}
