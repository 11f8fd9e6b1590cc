#include "sim/tenants/need.h"

#include <string.h>

#include "domain/access.h"
#include "sim/rules/session_seen.h"

static const struct sim_filter everything = {SIM_SPACES_MAX, SIM_GROUPS_MAX};

static struct tenant_need on(struct sim_filter about, uint32_t verbs)
{
    return (struct tenant_need){.about = about, .verbs = {verbs, verbs}};
}

static struct tenant_need on_names(const char *space, const char *group,
                                   uint32_t verbs)
{
    /* Blanks around a name don't count (docs/reference/names.md). */
    space += strspn(space, " ");
    struct tenant_need need = on(sim_filter_named(space, group), verbs);
    need.relay_space = relay_space_named(space);
    return need;
}

static struct tenant_need on_path(const Pb__Path *path, uint32_t verbs)
{
    return on_names(path->namespace_, path->group, verbs);
}

static uint32_t session_verbs(bool observer)
{
    return observer ? VERB_REGISTER : VERB_REGISTER | VERB_LEAD;
}

/* A request about a session that never existed has no effect, and shows
 * nothing. */
static struct tenant_need on_session(struct sim_world *w, uint64_t id,
                                     uint32_t verbs)
{
    const struct session_seen *s = session_seen_of(w->sessions, id);
    struct tenant_need need =
        s == NULL ? on(everything, 0) : on(sim_filter_of(s->group), verbs);
    need.session = id;
    return need;
}

/* A session that opened as an observer may be a candidate by now. */
static struct tenant_need to_attach(struct sim_world *w, uint64_t id)
{
    const struct session_seen *s = session_seen_of(w->sessions, id);
    struct tenant_need need = on_session(w, id, session_verbs(false));
    if (s != NULL && s->observer) {
        need.verbs[NEED_LEAST] = session_verbs(true);
    }
    return need;
}

/* With an epoch, the baton may be the caller's own. */
static struct tenant_need to_move(const Pb__Path *scope, uint64_t epoch)
{
    struct tenant_need need = on_path(scope, VERB_PASS);
    if (epoch != 0) {
        need.verbs[NEED_LEAST] = VERB_LEAD;
        need.enough = VERB_PASS;
    }
    return need;
}

static struct tenant_need of_operation(struct sim_world *w,
                                       const Pb__Command *c)
{
    switch (c->op_case) {
    case PB__COMMAND__OP_OPEN_LEASE:
        return (struct tenant_need){.about = everything, .changes = true};
    case PB__COMMAND__OP_CLOSE_LEASE:
        return on(everything, 0);
    case PB__COMMAND__OP_OPEN_SESSION:
        return on_path(c->open_session->path,
                       session_verbs(c->open_session->observer));
    case PB__COMMAND__OP_UPDATE_SESSION:
        return on_session(w, c->update_session->session,
                          session_verbs(!c->update_session->set_observer ||
                                        c->update_session->observer));
    case PB__COMMAND__OP_CLOSE_SESSION:
        return on_session(w, c->close_session->session, 0);
    case PB__COMMAND__OP_ATTACH_SESSION:
        return to_attach(w, c->attach_session->session);
    case PB__COMMAND__OP_ANSWER_OFFER:
        return on_path(c->answer_offer->scope, VERB_LEAD);
    case PB__COMMAND__OP_YIELD:
        return on_path(c->yield->scope, VERB_LEAD);
    case PB__COMMAND__OP_SAVE_STATE:
        return on_path(c->save_state->scope, VERB_LEAD | VERB_WRITE);
    case PB__COMMAND__OP_STOPPED:
        return on_path(c->stopped->scope, 0);
    case PB__COMMAND__OP_HANDOFF:
        return to_move(c->handoff->scope, c->handoff->epoch);
    case PB__COMMAND__OP_RESIGN:
        return to_move(c->resign->scope, c->resign->epoch);
    case PB__COMMAND__OP_DEMOTE:
        return to_move(c->demote->scope, c->demote->epoch);
    case PB__COMMAND__OP_SET_POLICY:
        return on_names(c->set_policy->namespace_, "", VERB_POLICY);
    case PB__COMMAND__OP_SET_QUOTA:
        return on_names(c->set_quota->namespace_, "", VERB_ADMIN);
    case PB__COMMAND__OP_PUT_KEY:
        return on_path(c->put_key->group, VERB_WRITE);
    case PB__COMMAND__OP_POST_MESSAGE:
        return on_path(c->post_message->group, VERB_WRITE);
    case PB__COMMAND__OP_FORGET:
        return on_path(c->forget->group, VERB_WRITE | VERB_PASS);
    case PB__COMMAND__OP_FORGET_NAMESPACE:
        return on_names(c->forget_namespace->namespace_, "",
                        VERB_READ | VERB_WRITE | VERB_PASS | VERB_POLICY);
    case PB__COMMAND__OP_REVOKE:
        /* In the log, a digest has replaced the names. */
        return c->revoke->user != 0
                   ? on(everything, 0)
                   : on_path(c->revoke->whose,
                             VERB_WRITE | VERB_PASS |
                                 (c->revoke->lift ? VERB_POLICY : 0));
    /* The Raft leader's own: only their place matters. */
    case PB__COMMAND__OP_END_GRACE:
        return on_session(w, c->end_grace->session, VERB_ADMIN);
    case PB__COMMAND__OP_SCOPE_DUE:
        return on_path(c->scope_due->scope, VERB_ADMIN);
    case PB__COMMAND__OP_RECORD_CLAIM:
        return on_path(c->record_claim->scope, VERB_ADMIN);
    case PB__COMMAND__OP_RESCORE:
        return on_names(c->rescore->namespace_, "", VERB_ADMIN);
    case PB__COMMAND__OP_EXPIRE_SHARED:
        return on_path(c->expire_shared->group, VERB_ADMIN);
    case PB__COMMAND__OP_SWEEP_NAMESPACE:
        return on_names(c->sweep_namespace->namespace_, "", VERB_ADMIN);
    case PB__COMMAND__OP_SWEEP_GROUP:
        return on_path(c->sweep_group->group, VERB_ADMIN);
    default:
        return on(everything, VERB_ADMIN);
    }
}

struct tenant_need need_of_command(struct sim_world *w, const Pb__Command *c)
{
    struct tenant_need need = of_operation(w, c);
    need.lease = c->lease;
    /* A client may always leave. But a session may have left its lease. */
    need.keeps_alive[NEED_MOST] = c->op_case != PB__COMMAND__OP_CLOSE_LEASE;
    need.keeps_alive[NEED_LEAST] =
        need.keeps_alive[NEED_MOST] &&
        c->op_case != PB__COMMAND__OP_CLOSE_SESSION &&
        c->op_case != PB__COMMAND__OP_STOPPED;
    return need;
}

static struct tenant_need to_list(struct sim_world *w,
                                  const Pb__GetSessions *get)
{
    if (get->session == 0) {
        return on_names(get->namespace_, get->group, VERB_READ);
    }
    /* The owner of its lease needs no verb: access_oracle.c checks the
     * answer. */
    struct tenant_need need = on_session(w, get->session, VERB_READ);
    need.verbs[NEED_LEAST] = 0;
    return need;
}

static struct tenant_need to_watch(const Pb__Watch *watch)
{
    if (watch->lease == 0) {
        return on_names(watch->namespace_, watch->group, VERB_READ);
    }
    return (struct tenant_need){
        .about = everything, .lease = watch->lease, .enough = VERB_READ};
}

static struct tenant_need to_claim(const Pb__Claim *claim)
{
    struct tenant_need need = on_path(claim->scope, VERB_LEAD);
    need.lease = claim->lease;
    need.only_names_lease = true;
    return need;
}

struct tenant_need need_of_request(struct sim_world *w,
                                   const Pb__ClientRequest *q)
{
    switch (q->op_case) {
    case PB__CLIENT_REQUEST__OP_COMMAND:
        return need_of_command(w, q->command);
    case PB__CLIENT_REQUEST__OP_RENEW:
        return (struct tenant_need){.about = everything,
                                    .lease = q->renew->lease,
                                    .keeps_alive = {true, true}};
    case PB__CLIENT_REQUEST__OP_CLAIM:
        return to_claim(q->claim);
    case PB__CLIENT_REQUEST__OP_GET_STATE:
        return on_path(q->get_state->scope, VERB_LEAD);
    case PB__CLIENT_REQUEST__OP_GET_LEADER:
        return on_path(q->get_leader->scope, VERB_READ);
    case PB__CLIENT_REQUEST__OP_GET_SESSIONS:
        return to_list(w, q->get_sessions);
    case PB__CLIENT_REQUEST__OP_GET_EXPLAIN:
        return on_path(q->get_explain->scope, VERB_READ);
    case PB__CLIENT_REQUEST__OP_GET_VERIFY:
        return on_path(q->get_verify->scope, VERB_READ);
    case PB__CLIENT_REQUEST__OP_GET_POLICY:
        return on_names(q->get_policy->namespace_, "", VERB_READ);
    case PB__CLIENT_REQUEST__OP_GET_EVENTS:
        return on_names(q->get_events->namespace_, q->get_events->group,
                        VERB_READ);
    case PB__CLIENT_REQUEST__OP_GET_JOBS:
        return on_names(q->get_jobs->namespace_, q->get_jobs->job, VERB_READ);
    case PB__CLIENT_REQUEST__OP_GET_SHARED:
        return on_path(q->get_shared->group, VERB_READ);
    case PB__CLIENT_REQUEST__OP_WATCH:
        return to_watch(q->watch);
    case PB__CLIENT_REQUEST__OP_GET_REVOCATIONS:
        return on_names(relay_space_name(RELAY_SPACE_CLAIMS), "", VERB_READ);
    case PB__CLIENT_REQUEST__OP_GET_STATUS:
    case PB__CLIENT_REQUEST__OP_GET_POLICIES:
        return on(everything, 0);
    case PB__CLIENT_REQUEST__OP_UNWATCH:
        return (struct tenant_need){.about = everything, .anybody = true};
    case PB__CLIENT_REQUEST__OP_GET_ACCESS:
        return q->get_access->all
                   ? on(everything, VERB_ADMIN)
                   : (struct tenant_need){.about = everything, .anybody = true};
    default:
        return on(everything, VERB_ADMIN);
    }
}
