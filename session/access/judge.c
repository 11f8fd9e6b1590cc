#include "session/access/judge.h"

#include "proto/codec.h"
#include "session/table/spelling.h"
#include "session/table/state.h"
#include "session/views.h"

#define NO_SUCH_ID UINT64_MAX
/* A walk over fewer stakes costs less than a lost memo of a larger lease. */
#define MEMO_STAKES_MIN 8u

static const struct access_verdict allowed = {.status = BATON_OK};

/* --- namespaces ----------------------------------------------------------- */

static uint32_t verbs_on(const struct registry *r, uint32_t identity,
                         struct bytes name)
{
    uint8_t buffer[NAME_BYTES_MAX + 1];
    return access_verbs(r, identity,
                        name.n == 0 ? name : spelling_key(name, buffer));
}

bool access_reads(const struct registry *r, uint32_t identity,
                  struct bytes namespace_name)
{
    return (verbs_on(r, identity, namespace_name) & VERB_READ) != 0;
}

static struct access_verdict need(const struct judging *j, uint32_t verbs,
                                  struct bytes name)
{
    const uint32_t lacks = verbs & ~verbs_on(j->r, j->identity, name);
    return lacks == 0 ? allowed
                      : (struct access_verdict){.status = BATON_NOT_ALLOWED,
                                                .reason = REASON_VERB,
                                                .lacks = lacks,
                                                .namespace_name = name};
}

static struct access_verdict need_in(const struct judging *j, uint32_t verbs,
                                     const Pb__Path *path)
{
    return need(j, verbs, codec_text(path == NULL ? "" : path->namespace_));
}

static struct access_verdict need_admin(const struct judging *j)
{
    return need(j, VERB_ADMIN, codec_text(""));
}

static uint32_t session_verbs(bool observer)
{
    return observer ? VERB_REGISTER : VERB_REGISTER | VERB_LEAD;
}

/* --- leases and sessions -------------------------------------------------- */

static struct access_verdict not_owner(uint64_t lease)
{
    return (struct access_verdict){.status = BATON_NOT_ALLOWED,
                                   .reason = REASON_LEASE_OWNER,
                                   .lease = lease};
}

static bool owns_lease(const struct judging *j, uint64_t id)
{
    struct lease_view lease;
    return registry_lease(j->r, id, &lease) == BATON_OK &&
           access_owns(j->r, j->identity, lease.owner);
}

/* Finds a session that the identity may know of. Otherwise replaces the id. */
static bool see_session(const struct judging *j, uint64_t *id,
                        struct session_view *out)
{
    if (*id == 0) {
        return false;
    }
    if (registry_session(j->r, *id, out) == BATON_OK &&
        (verbs_on(j->r, j->identity, out->namespace_name) != 0 ||
         owns_lease(j, out->lease))) {
        return true;
    }
    *id = NO_SUCH_ID;
    return false;
}

/* Judges whether a stake's sessions may stay on the lease. A memo's stake may
 * have left it. */
static struct access_verdict may_carry(const struct judging *j,
                                       const struct lease_view *lease,
                                       uint32_t stake)
{
    struct access_verdict verdict = {.status = BATON_NOT_ALLOWED,
                                     .reason = REASON_LEASE_OWNER,
                                     .lease = lease->id};
    if (stake != 0 && stake_at(j->r, stake)->lease == lease->index) {
        verdict.lacks = access_stake_lacks(j->r, j->identity, stake,
                                           &verdict.namespace_name);
    }
    return verdict.lacks != 0 ? verdict : allowed;
}

/* Heartbeats and commands keep a lease alive, and so the batons of all its
 * sessions. They end when the identity loses a verb that one of those needs. */
static struct access_verdict may_keep_alive(const struct judging *j,
                                            const struct lease_view *lease)
{
    struct lease_memo *memo = &j->memos->all[lease->id % LEASE_MEMOS_N];
    const struct lease *own = lease_at(j->r, lease->index);
    if (memo->lease == lease->id && memo->stakes_raised == own->stakes_raised) {
        const struct access_verdict verdict = may_carry(j, lease, memo->stake);
        if (memo->stake == 0 || verdict.status != BATON_OK) {
            return verdict;
        }
    }
    const uint32_t offender =
        access_lease_offender(j->r, j->identity, lease->index);
    if (own->stakes_n >= MEMO_STAKES_MIN) {
        *memo = (struct lease_memo){lease->id, own->stakes_raised, offender};
    }
    return may_carry(j, lease, offender);
}

/* `leaves`: the request only gives something up. */
static struct access_verdict use_lease(const struct judging *j, uint64_t *id,
                                       bool leaves)
{
    struct lease_view lease;
    if (registry_lease(j->r, *id, &lease) != BATON_OK) {
        *id = *id > registry_applied(j->r) ? NO_SUCH_ID : *id;
        return allowed;
    }
    if (!access_owns(j->r, j->identity, lease.owner)) {
        return not_owner(*id);
    }
    return leaves || lease.ended ? allowed : may_keep_alive(j, &lease);
}

/* --- commands ------------------------------------------------------------- */

/* A holder may give up its own baton; that of another needs `pass`. An earlier
 * epoch moves nothing, and may be the retry of a holder. */
static struct access_verdict move_baton(const struct judging *j,
                                        const Pb__Command *c,
                                        const Pb__Path *path, uint64_t epoch)
{
    struct scope_view scope;
    uint32_t reason = REASON_NONE;
    const struct access_verdict by_pass = need_in(j, VERB_PASS, path);
    if (by_pass.status == BATON_OK || path == NULL || epoch == 0 ||
        epoch > registry_applied(j->r)) {
        return by_pass;
    }
    /* The names may still have to get their canonical form. */
    struct asked asked;
    int64_t detail = 0;
    asked_of(&asked, path);
    asked.epoch = epoch;
    if (need_in(j, VERB_LEAD, path).status != BATON_OK ||
        registry_ask(j->r, &asked, &reason, &detail) != BATON_OK) {
        return by_pass;
    }
    Pb__Path known = PB__PATH__INIT;
    known.namespace_ = asked.parts[ASKED_NAMESPACE];
    known.group = asked.parts[ASKED_GROUP];
    known.device = asked.parts[ASKED_DEVICE];
    const bool held =
        registry_scope(j->r, &known, &scope, &reason) == BATON_OK &&
        scope.epoch == epoch;
    return held && scope.lease != c->lease ? by_pass : allowed;
}

static struct access_verdict open_lease(const struct judging *j)
{
    const uint32_t only_read = VERB_READ | VERB_SNAPSHOT;
    if ((access_verbs_anywhere(j->r, j->identity) & ~only_read) != 0) {
        return allowed;
    }
    return (struct access_verdict){
        .status = BATON_NOT_ALLOWED, .reason = REASON_VERB, .anywhere = true};
}

static struct access_verdict update_session(const struct judging *j,
                                            Pb__UpdateSession *update)
{
    struct session_view session;
    if (!see_session(j, &update->session, &session)) {
        return allowed;
    }
    return need(j, session_verbs(!update->set_observer || update->observer),
                session.namespace_name);
}

static struct access_verdict attach_session(const struct judging *j,
                                            Pb__AttachSession *attach)
{
    struct session_view session;
    if (!see_session(j, &attach->session, &session)) {
        return allowed;
    }
    return need(j, session_verbs(session.observer), session.namespace_name);
}

/* Otherwise a tenant could lift its own quota. */
static struct access_verdict forget_namespace(const struct judging *j,
                                              Pb__ForgetNamespace *forget)
{
    forget->keep_quota = forget->keep_quota || need_admin(j).status != BATON_OK;
    return need(j, VERB_READ | VERB_WRITE | VERB_PASS | VERB_POLICY,
                codec_text(forget->namespace_));
}

static struct access_verdict operation(const struct judging *j, Pb__Command *c)
{
    struct session_view session;
    switch (c->op_case) {
    case PB__COMMAND__OP_OPEN_LEASE:
        return open_lease(j);
    case PB__COMMAND__OP_CLOSE_LEASE:
    case PB__COMMAND__OP_STOPPED: /* it counts only for its own lease */
        return allowed;
    case PB__COMMAND__OP_OPEN_SESSION:
        return need_in(j, session_verbs(c->open_session->observer),
                       c->open_session->path);
    case PB__COMMAND__OP_UPDATE_SESSION:
        return update_session(j, c->update_session);
    case PB__COMMAND__OP_CLOSE_SESSION:
        /* Applying it checks that the session is on the command's lease. */
        (void)see_session(j, &c->close_session->session, &session);
        return allowed;
    case PB__COMMAND__OP_ATTACH_SESSION:
        return attach_session(j, c->attach_session);
    case PB__COMMAND__OP_ANSWER_OFFER:
        (void)see_session(j, &c->answer_offer->session, &session);
        return need_in(j, VERB_LEAD, c->answer_offer->scope);
    case PB__COMMAND__OP_YIELD:
        (void)see_session(j, &c->yield->session, &session);
        return need_in(j, VERB_LEAD, c->yield->scope);
    case PB__COMMAND__OP_HANDOFF:
        (void)see_session(j, &c->handoff->to, &session);
        return move_baton(j, c, c->handoff->scope, c->handoff->epoch);
    case PB__COMMAND__OP_RESIGN:
        return move_baton(j, c, c->resign->scope, c->resign->epoch);
    case PB__COMMAND__OP_DEMOTE:
        return move_baton(j, c, c->demote->scope, c->demote->epoch);
    case PB__COMMAND__OP_SET_POLICY:
        return need(j, VERB_POLICY, codec_text(c->set_policy->namespace_));
    case PB__COMMAND__OP_PUT_KEY:
        return need_in(j, VERB_WRITE, c->put_key->group);
    case PB__COMMAND__OP_SAVE_STATE:
        return need_in(j, VERB_LEAD | VERB_WRITE, c->save_state->scope);
    case PB__COMMAND__OP_POST_MESSAGE:
        return need_in(j, VERB_WRITE, c->post_message->group);
    case PB__COMMAND__OP_FORGET:
        return need_in(j, VERB_WRITE | VERB_PASS, c->forget->group);
    case PB__COMMAND__OP_FORGET_NAMESPACE:
        return forget_namespace(j, c->forget_namespace);
    case PB__COMMAND__OP_REVOKE:
        return need_in(
            j, VERB_WRITE | VERB_PASS | (c->revoke->lift ? VERB_POLICY : 0),
            c->revoke->whose);
    default:
        return need_admin(j);
    }
}

/* True if it closes the lease, or a session that is on it. */
static bool leaves(const struct judging *j, const Pb__Command *c)
{
    struct session_view session;
    return c->op_case == PB__COMMAND__OP_CLOSE_LEASE ||
           (c->op_case == PB__COMMAND__OP_CLOSE_SESSION &&
            registry_session(j->r, c->close_session->session, &session) ==
                BATON_OK &&
            session.lease == c->lease);
}

static struct access_verdict command(const struct judging *j, Pb__Command *c)
{
    const struct access_verdict verdict = operation(j, c);
    return verdict.status != BATON_OK || c->lease == 0
               ? verdict
               : use_lease(j, &c->lease, leaves(j, c));
}

/* --- other requests ------------------------------------------------------- */

static struct access_verdict claim(const struct judging *j, Pb__Claim *c)
{
    const struct access_verdict verdict = need_in(j, VERB_LEAD, c->scope);
    /* The record of a false claim would show the lease's label. */
    return verdict.status != BATON_OK || c->lease == 0
               ? verdict
               : use_lease(j, &c->lease, true);
}

static struct access_verdict get_sessions(const struct judging *j,
                                          Pb__GetSessions *get)
{
    struct session_view session;
    if (get->session == 0) {
        return need(j, VERB_READ, codec_text(get->namespace_));
    }
    return !see_session(j, &get->session, &session) ||
                   owns_lease(j, session.lease)
               ? allowed
               : need(j, VERB_READ, session.namespace_name);
}

static struct access_verdict watch(const struct judging *j, const Pb__Watch *w)
{
    struct lease_view lease;
    if (w->lease == 0) {
        return need(j, VERB_READ, codec_text(w->namespace_));
    }
    if (access_reads(j->r, j->identity, codec_text(""))) {
        return allowed;
    }
    if (registry_lease(j->r, w->lease, &lease) == BATON_OK) {
        return access_owns(j->r, j->identity, lease.owner)
                   ? allowed
                   : not_owner(w->lease);
    }
    /* The history still has the events of a lease that is gone. */
    return w->lease > registry_applied(j->r)
               ? (struct access_verdict){.status = BATON_UNAVAILABLE,
                                         .reason = REASON_BEHIND}
               : (struct access_verdict){.status = BATON_NOT_FOUND,
                                         .reason = REASON_NO_LEASE};
}

static struct access_verdict of_identity(const struct judging *j,
                                         const Pb__ClientRequest *q)
{
    switch (q->op_case) {
    case PB__CLIENT_REQUEST__OP_COMMAND:
        return command(j, q->command);
    case PB__CLIENT_REQUEST__OP_RENEW:
        return use_lease(j, &q->renew->lease, false);
    case PB__CLIENT_REQUEST__OP_CLAIM:
        return claim(j, q->claim);
    case PB__CLIENT_REQUEST__OP_GET_STATE:
        return need_in(j, VERB_LEAD, q->get_state->scope);
    case PB__CLIENT_REQUEST__OP_GET_LEADER:
        return need_in(j, VERB_READ, q->get_leader->scope);
    case PB__CLIENT_REQUEST__OP_GET_SESSIONS:
        return get_sessions(j, q->get_sessions);
    case PB__CLIENT_REQUEST__OP_GET_EXPLAIN:
        return need_in(j, VERB_READ, q->get_explain->scope);
    case PB__CLIENT_REQUEST__OP_GET_VERIFY:
        return need_in(j, VERB_READ, q->get_verify->scope);
    case PB__CLIENT_REQUEST__OP_GET_POLICY:
        return need(j, VERB_READ, codec_text(q->get_policy->namespace_));
    case PB__CLIENT_REQUEST__OP_GET_USAGE:
        return need(j, VERB_READ, codec_text(q->get_usage->namespace_));
    case PB__CLIENT_REQUEST__OP_GET_EVENTS:
        return need(j, VERB_READ, codec_text(q->get_events->namespace_));
    case PB__CLIENT_REQUEST__OP_GET_JOBS:
        return need(j, VERB_READ, codec_text(q->get_jobs->namespace_));
    case PB__CLIENT_REQUEST__OP_GET_SHARED:
        return need_in(j, VERB_READ, q->get_shared->group);
    /* Relays read this namespace, which has such digests of all users, too. */
    case PB__CLIENT_REQUEST__OP_GET_REVOCATIONS:
        return need(j, VERB_READ, codec_text(CLAIMS_NAMESPACE));
    case PB__CLIENT_REQUEST__OP_GET_CLUSTER_MAP:
        return q->get_cluster_map->namespace_[0] != '\0'
                   ? allowed
                   : need(j, VERB_READ, codec_text(CLAIMS_NAMESPACE));
    case PB__CLIENT_REQUEST__OP_WATCH:
        return watch(j, q->watch);
    case PB__CLIENT_REQUEST__OP_GET_SNAPSHOT:
        return need(j, VERB_SNAPSHOT, codec_text(""));
    /* These answers leave out what the identity may not read. */
    case PB__CLIENT_REQUEST__OP_GET_STATUS:
    case PB__CLIENT_REQUEST__OP_GET_POLICIES:
    case PB__CLIENT_REQUEST__OP_GET_NAMESPACES:
        return allowed;
    default:
        return need_admin(j);
    }
}

struct access_verdict access_judge(const struct judging *j,
                                   const Pb__ClientRequest *request)
{
    ASSERT(access_is_on(j->r));
    /* Anybody may ask who they are, and end their own watch. */
    if (request->op_case == PB__CLIENT_REQUEST__OP_UNWATCH ||
        (request->op_case == PB__CLIENT_REQUEST__OP_GET_ACCESS &&
         !request->get_access->all)) {
        return allowed;
    }
    if (j->identity == 0) {
        return (struct access_verdict){.status = BATON_NOT_ALLOWED,
                                       .reason = REASON_UNIDENTIFIED};
    }
    return of_identity(j, request);
}
