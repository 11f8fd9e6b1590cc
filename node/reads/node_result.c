#include "node/reads/node_result.h"

#include <stdio.h>
#include <string.h>

#include "domain/role_hint.h"
#include "node/node_state.h"
#include "node/reads/node_policies.h"
#include "node/reads/node_usage.h"
#include "session/access/revoked.h"
#include "session/namespaces.h"
#include "session/shared/jobs.h"

#define SESSIONS_PAGE_DEFAULT 1000u
#define SESSIONS_PAGE_MAX     5000u
#define EXPLAIN_MAX           200u

/* An answer being built. */
struct building {
    Pb__ClientMessage message;
    Pb__Path path;
    Pb__Path scope_path;
    union {
        Pb__LeaderResult leader;
        Pb__SessionsResult sessions;
        Pb__ExplainResult explain;
        Pb__VerifyResult verify;
        Pb__PolicyRow policy;
        Pb__PoliciesResult policies;
        Pb__NamespacesResult namespaces;
        Pb__UsageResult usage;
        Pb__RevocationsResult revocations;
        Pb__StateResult state;
        Pb__SharedResult shared;
        Pb__JobsResult jobs;
    } result;
    Pb__Policy policy;
    uint32_t reason;
    int64_t detail;
    struct asked asked;
    char text[400];
};

/* A confirmed read is up to date, also at a follower. */
static uint64_t age_ms_of(const struct node *n, const struct read *read)
{
    return read->consistency == PB__CONSISTENCY__STALE ? node_lag_ms(n) : 0;
}

static enum baton_status build_leader(struct node *n, const struct read *read,
                                      struct building *b)
{
    struct scope_view scope;
    enum baton_status status =
        registry_scope(n->registry, &b->path, &scope, &b->reason);
    if (status != BATON_OK && status != BATON_NOT_FOUND) {
        return status;
    }
    scope.group_scope = b->path.device[0] == '\0';
    answer_scope(&scope, node_cluster_ms(n), &b->result.leader, &b->scope_path);
    struct session_view holder;
    if (read->of_role && status == BATON_OK &&
        registry_session(n->registry, scope.session, &holder) == BATON_OK &&
        holder.contender.pool.n > 0) {
        b->result.leader.device = answer_text(holder.contender.device);
        b->result.leader.tab = answer_text(holder.contender.tab);
    }
    b->result.leader.scope = &b->path;
    b->result.leader.consistency = (Pb__Consistency)read->consistency;
    b->result.leader.age_ms = age_ms_of(n, read);
    b->result.leader.age_unknown = answer_age_unknown(n);
    b->message.result_case = PB__CLIENT_MESSAGE__RESULT_LEADER_RESULT;
    b->message.leader_result = &b->result.leader;
    return status;
}

/* Rewrites the message for a vacant scope, if named roles explain it better. */
static void point_to_roles(struct node *n, const struct read *read,
                           struct building *b)
{
    if (read->of_role) {
        (void)snprintf(
            b->text, sizeof b->text,
            "No session holds this role. "
            "/v1/sessions/NAMESPACE/GROUP?contenders=1 lists the roles.");
        return;
    }
    struct role_hint hint = {.names_n = 0};
    struct contender_walk walk = {0};
    struct session_view s;
    for (uint32_t i = 0; i < ROLE_HINT_CONTENDERS_MAX &&
                         registry_contender(n->registry, &b->path, &walk, &s);
         i++) {
        turn_charge(n, WORK_ROW, 1);
        if (s.contender.is_role) {
            role_hint_add(&hint, answer_text(s.contender.pool),
                          s.contender.per_device);
        }
    }
    if (hint.names_n > 0) {
        (void)snprintf(b->text, sizeof b->text, ROLE_HINT_VACANT " %s",
                       role_hint_text(&hint, "?role=NAME").text);
    }
}

static enum baton_status build_sessions(struct node *n, const struct read *read,
                                        struct building *b)
{
    Pb__SessionsResult *out = &b->result.sessions;
    uint32_t limit = read->limit == 0 ? SESSIONS_PAGE_DEFAULT : read->limit;
    limit = limit > SESSIONS_PAGE_MAX ? SESSIONS_PAGE_MAX : limit;
    pb__sessions_result__init(out);
    out->age_ms = age_ms_of(n, read);
    out->age_unknown = answer_age_unknown(n);
    out->sessions = arena_alloc(&n->answer, limit * sizeof(void *));
    ASSERT(out->sessions != NULL);
    b->message.result_case = PB__CLIENT_MESSAGE__RESULT_SESSIONS;
    b->message.sessions = out;
    if (read->session == 0) {
        struct session_page page = {.out = out, .limit = limit};
        if (!read->contenders) {
            node_sessions_page(n, read->cursor, &b->asked, &page);
        } else if (b->asked.keys[ASKED_NAMESPACE].n > 0 &&
                   b->asked.keys[ASKED_GROUP].n > 0) {
            node_sessions_contenders(n, read->cursor, &b->asked, &page);
        } else {
            b->reason = b->asked.keys[ASKED_GROUP].n > 0 ? REASON_NAMESPACE
                                                         : REASON_GROUP;
            return BATON_INVALID;
        }
        return BATON_OK;
    }
    struct session_view view;
    enum baton_status status =
        registry_session(n->registry, read->session, &view);
    if (status != BATON_OK) {
        b->reason = REASON_NO_SESSION;
        b->detail = (int64_t)read->session;
        return status;
    }
    Pb__SessionInfo *info = arena_alloc(&n->answer, sizeof *info);
    ASSERT(info != NULL);
    answer_session(&view, node_cluster_ms(n), &n->answer, info);
    const bool fits =
        answer_held(n->registry, node_cluster_ms(n), &n->answer, info);
    ASSERT(fits);
    turn_charge(n, WORK_LOOK, info->partitions);
    struct lease_view lease;
    if (!view.detached &&
        registry_lease(n->registry, view.lease, &lease) == BATON_OK) {
        info->lease_ttl_ms = lease.ttl_ms;
    }
    out->sessions[out->n_sessions++] = info;
    return BATON_OK;
}

/* Fills in the scope's holder. The caller says whether the epoch is valid. */
static Pb__VerifyResult *begin_verify(const struct read *read,
                                      const struct scope_view *scope,
                                      struct building *b)
{
    Pb__VerifyResult *out = &b->result.verify;
    pb__verify_result__init(out);
    b->message.result_case = PB__CLIENT_MESSAGE__RESULT_VERIFY;
    b->message.verify = out;
    out->epoch = read->epoch;
    out->current = scope->session == 0 ? 0 : scope->epoch;
    out->holder = scope->session;
    return out;
}

static enum baton_status build_verify(struct node *n, const struct read *read,
                                      struct building *b)
{
    struct scope_view scope;
    enum baton_status status =
        registry_scope(n->registry, &b->path, &scope, &b->reason);
    Pb__VerifyResult *out = begin_verify(read, &scope, b);
    out->valid =
        status == BATON_OK && scope.session != 0 && read->epoch == scope.epoch;
    if (status != BATON_NOT_FOUND) {
        return status;
    }
    /* For a scope that is vacant or gone, no epoch is valid. */
    b->reason = REASON_NONE;
    return BATON_OK;
}

static enum baton_status build_claim(struct node *n, const struct read *read,
                                     struct building *b)
{
    struct scope_view scope;
    memset(&scope, 0, sizeof scope);
    enum cause cause = registry_claim(n->registry, &b->path, read->session,
                                      read->epoch, &scope);
    Pb__VerifyResult *out = begin_verify(read, &scope, b);
    out->valid = cause == CAUSE_NONE;
    out->cause = (Pb__Cause)cause;
    node_claimed(n, cause, &b->path, read, &scope);
    return BATON_OK;
}

static enum baton_status build_state(struct node *n, const struct read *read,
                                     struct building *b)
{
    struct bytes state = {NULL, 0};
    const struct scope_holder holder = {&b->path, read->session, read->epoch};
    enum baton_status status =
        registry_state(n->registry, holder, &n->answer, &state, &b->reason);
    if (status == BATON_OK) {
        pb__state_result__init(&b->result.state);
        b->result.state.state = codec_binary(state);
        b->result.state.epoch = read->epoch;
        b->message.result_case = PB__CLIENT_MESSAGE__RESULT_STATE;
        b->message.state = &b->result.state;
    }
    return status;
}

static enum baton_status build_policy(struct node *n, struct building *b)
{
    enum baton_status status = registry_policy(
        n->registry, codec_text(b->path.namespace_), &n->answer, &b->policy);
    if (status == BATON_OK) {
        pb__policy_row__init(&b->result.policy);
        b->result.policy.namespace_ = b->path.namespace_;
        b->result.policy.policy = &b->policy;
        registry_forgetting(n->registry, b->path.namespace_, &b->result.policy);
        b->message.result_case = PB__CLIENT_MESSAGE__RESULT_POLICY;
        b->message.policy = &b->result.policy;
    } else {
        b->reason = REASON_NAMESPACE;
    }
    return status;
}

static enum baton_status build_usage(struct node *n, const struct read *read,
                                     struct building *b)
{
    if (b->path.namespace_[0] == '\0') {
        b->reason = REASON_NAMESPACE;
        return BATON_INVALID;
    }
    node_usage_page(n, read, codec_text(b->path.namespace_), &b->result.usage);
    b->message.result_case = PB__CLIENT_MESSAGE__RESULT_USAGE;
    b->message.usage = &b->result.usage;
    return BATON_OK;
}

static enum baton_status build_jobs(struct node *n, const struct read *read,
                                    struct building *b)
{
    static_assert(JOBS_PAGE_ARENA_BYTES < ARENA_ANSWER_BYTES, "a page fits");
    if (b->path.namespace_[0] == '\0') {
        b->reason = REASON_NAMESPACE;
        return BATON_INVALID;
    }
    Pb__GetJobs get = PB__GET_JOBS__INIT;
    get.namespace_ = b->path.namespace_;
    get.job = b->path.group;
    get.cursor = read->cursor;
    get.place = (uint32_t)read->since;
    get.digest = read->digest;
    turn_charge(n, WORK_STEP,
                registry_jobs(n->registry, &get, &n->answer, &b->result.jobs));
    b->result.jobs.wall_ms = n->wall_ms;
    b->result.jobs.cluster_ms = node_cluster_ms(n);
    b->message.result_case = PB__CLIENT_MESSAGE__RESULT_JOBS;
    b->message.jobs = &b->result.jobs;
    return BATON_OK;
}

static enum baton_status build_explain(struct node *n, struct building *b)
{
    Pb__ExplainResult *out = &b->result.explain;
    b->message.result_case = PB__CLIENT_MESSAGE__RESULT_EXPLAIN;
    b->message.explain = out;
    const enum baton_status status = registry_explain(
        n->registry, &b->path, EXPLAIN_MAX, &n->answer, out, &b->reason);
    if (status == BATON_OK) {
        /* It may have looked at contenders that the answer lacks. */
        turn_charge(n, WORK_ROW, min_u64(out->left_out, EXPLAIN_LOOKS_MAX));
    }
    return status;
}

static enum baton_status
build_shared(struct node *n, const struct named_read *named, struct building *b)
{
    const struct refusal result =
        node_shared_build(n, named, &b->path, &b->result.shared);
    b->reason = result.reason;
    b->detail = result.detail;
    b->message.result_case = PB__CLIENT_MESSAGE__RESULT_SHARED;
    b->message.shared = &b->result.shared;
    return result.status;
}

static enum baton_status
build_revocations(struct node *n, const struct read *read, struct building *b)
{
    Pb__RevocationsResult *out = &b->result.revocations;
    turn_charge(n, WORK_ROW,
                revoked_read(n->registry, read->cursor, &n->answer, out));
    if (read->seen != UINT64_MAX &&
        read->seen != placement_revision(n->registry)) {
        out->map = node_map_whole(n);
    }
    b->message.result_case = PB__CLIENT_MESSAGE__RESULT_REVOCATIONS;
    b->message.revocations = out;
    return BATON_OK;
}

static enum baton_status build(struct node *n, const struct named_read *named,
                               struct building *b)
{
    const struct read *read = &named->read;
    switch ((enum read_kind)read->kind) {
    case READ_LEADER:
        return build_leader(n, read, b);
    case READ_SESSIONS:
        return build_sessions(n, read, b);
    case READ_EXPLAIN:
        return build_explain(n, b);
    case READ_VERIFY:
        return build_verify(n, read, b);
    case READ_CLAIM:
        return build_claim(n, read, b);
    case READ_POLICY:
        return build_policy(n, b);
    case READ_POLICIES:
        node_policies_page(n, read, &b->result.policies);
        b->message.result_case = PB__CLIENT_MESSAGE__RESULT_POLICIES;
        b->message.policies = &b->result.policies;
        return BATON_OK;
    case READ_NAMESPACES:
        node_usage_list(n, read, &b->result.namespaces);
        b->message.result_case = PB__CLIENT_MESSAGE__RESULT_NAMESPACES;
        b->message.namespaces = &b->result.namespaces;
        return BATON_OK;
    case READ_USAGE:
        return build_usage(n, read, b);
    case READ_REVOCATIONS:
        return build_revocations(n, read, b);
    case READ_CLUSTER_MAP:
        b->message.result_case = PB__CLIENT_MESSAGE__RESULT_CLUSTER_MAP;
        b->message.cluster_map =
            node_map_result(n, codec_text(b->path.namespace_));
        return BATON_OK;
    case READ_STATE:
        return build_state(n, read, b);
    case READ_SHARED:
        return build_shared(n, named, b);
    case READ_JOBS:
        return build_jobs(n, read, b);
    case READ_REVISION:
        return BATON_OK;
    case READ_RENEW:
    case READ_UPDATED:
    case READ_WHY:
        break;
    }
    return BATON_UNSUPPORTED;
}

struct refusal node_result_send(struct node *n, struct named_read *named)
{
    const struct read *read = &named->read;
    struct building b;
    struct refusal refusal;
    b.reason = REASON_NONE;
    b.detail = 0;
    arena_reset(&n->answer);
    if (!node_names_read(n, named, &b.asked, &refusal) ||
        (read->kind != READ_CLUSTER_MAP &&
         !node_map_serves(n, b.asked.keys[ASKED_NAMESPACE], &refusal))) {
        return refusal;
    }
    pb__path__init(&b.path);
    b.path.namespace_ = b.asked.parts[ASKED_NAMESPACE];
    b.path.group = b.asked.parts[ASKED_GROUP];
    b.path.device = b.asked.parts[ASKED_DEVICE];
    answer_init(n, &b.message, read->id);
    enum baton_status status = build(n, named, &b);
    if (status == BATON_BUSY && b.reason == REASON_EXPIRING) {
        return (struct refusal){status, b.reason, 0};
    }
    b.message.status = (Pb__Status)status;
    b.message.reason = b.reason;
    if (status != BATON_OK) {
        (void)status_text(status, b.reason, b.detail, b.text, sizeof b.text);
        b.message.message = b.text;
        if (status != BATON_NOT_FOUND || read->kind != READ_LEADER) {
            b.message.result_case = PB__CLIENT_MESSAGE__RESULT__NOT_SET;
        } else if (read->http) {
            point_to_roles(n, read, &b);
        }
    }
    if (read_is_answered_by_http(read)) {
        node_http_answer(n, named, &b.message);
    } else {
        (void)answer_send(n, read->conn, &b.message);
    }
    return (struct refusal){BATON_OK, REASON_NONE, 0};
}
