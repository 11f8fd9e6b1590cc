#include <stdio.h>
#include <string.h>

#include "domain/placement.h"
#include "node/node_state.h"
#include "session/access/revoked.h"
#include "session/ops.h"
#include "util/text/digits.h"

#define TIMEOUT_DEFAULT_MS 5000u
#define TIMEOUT_MAX_MS     60000u

static uint64_t deadline_after(const struct node *n, uint32_t timeout_ms)
{
    return n->now_ms + (timeout_ms == 0 ? TIMEOUT_DEFAULT_MS
                                        : min_u64(timeout_ms, TIMEOUT_MAX_MS));
}

uint64_t node_deadline_of(const struct node *n,
                          const Pb__ClientRequest *request)
{
    return deadline_after(n, request->timeout_ms);
}

/* The reason why no command can be logged now. */
static struct refusal why_busy(const struct node *n)
{
    if (raft_transfer_to(n->raft) != 0) {
        return (struct refusal){BATON_BUSY, REASON_HANDING_OVER,
                                (int64_t)raft_transfer_to(n->raft)};
    }
    if (!node_pending_has_space(n)) {
        return (struct refusal){BATON_BUSY, REASON_PENDING_NODE,
                                (int64_t)n->options.pending_max};
    }
    return (struct refusal){BATON_BUSY, REASON_DISK_BEHIND, 0};
}

/* --- commands ------------------------------------------------------------- */

static void propose_for_client(struct node *n, uint64_t conn,
                               const Pb__ClientRequest *request)
{
    struct pending p = {
        .term = raft_term_now(n->raft),
        .conn = conn,
        .id = request->id,
        .deadline_ms = node_deadline_of(n, request),
        .received_ms = n->now_ms,
    };
    enum baton_status status = BATON_BUSY;
    if (node_pending_has_space(n)) {
        status = node_propose_command(n, request->command, &p.index);
    }
    if (status == BATON_OK) {
        n->counters.commands++;
        node_names_proposed(n, request->command, p.index);
        if (node_erase_is_asked(request->command)) {
            node_erase_proposed(n, p.index);
        }
        p.share = node_queue_logged(n, conn, request->command);
        node_pending_put(n, &p);
    } else if (status == BATON_NOT_LEADER) {
        answer_not_leader(n, conn, request->id);
    } else if (status == BATON_INVALID) {
        answer_refuse(n, conn, request->id,
                      (struct refusal){BATON_INVALID, REASON_OP, 0});
    } else {
        answer_refuse(n, conn, request->id, why_busy(n));
    }
}

/* True if an update changes nothing after rounding. It needs no entry, and is
 * answered after a round confirmed that we lead. Earlier updates must be
 * applied first, because it is compared with their result. */
static bool changes_nothing(const struct node *n, const Pb__Command *command)
{
    return n->applied == raft_last(n->raft) &&
           registry_update_is_noop(n->registry, command);
}

/* True while a new session, lease, version or message has to wait. A snapshot
 * being sent can delay the next checkpoint, which would free the slots of
 * deleted ones. A Forget waits while many groups are left to erase. */
static bool has_no_space_yet(const struct node *n, const Pb__Command *command)
{
    if (node_erase_is_asked(command) && !node_erase_has_space(n)) {
        return true;
    }
    return node_checkpoint_delayed(n) && registry_is_nearly_full(n->registry) &&
           (op_of(command)->traits & OP_TAKES_SPACE) != 0;
}

static enum baton_status check_revoke(const struct node *n,
                                      Pb__Command *command, struct refusal *out)
{
    /* Access control has judged the names, not a digest of the client's. */
    command->revoke->user = 0;
    const enum baton_status status =
        registry_check_command(command, &out->reason, &out->detail);
    if (status != BATON_OK) {
        return status;
    }
    /* Its entry has no names, so applying it can't check the cluster map. */
    if (!node_map_serves(n, codec_text(command->revoke->whose->namespace_),
                         out)) {
        return out->status;
    }
    revoked_seal(command, n->wall_ms);
    return BATON_OK;
}

/* The reservations of one user are an exception: those from release 0.2.0 have
 * no parent, so an operator must forget their group, "#HASH". */
static bool forgets_reserved(const Pb__Command *c)
{
    if (c->op_case == PB__COMMAND__OP_FORGET_NAMESPACE) {
        return namespace_is_reserved(
            codec_text(c->forget_namespace->namespace_));
    }
    if (c->op_case != PB__COMMAND__OP_FORGET) {
        return false;
    }
    const Pb__Path *path = c->forget->group;
    return namespace_is_reserved(codec_text(path->namespace_)) &&
           (strcmp(path->namespace_, CLAIMS_NAMESPACE) != 0 ||
            path->group[0] != '#');
}

/* A cluster at leases_max opens no lease, but must still let an operator raise
 * that limit. So SetLimits without a lease becomes the leader's own command. */
static enum baton_status
check_command(const struct node *n, Pb__Command *command, struct refusal *out)
{
    if (command->op_case == PB__COMMAND__OP_REVOKE) {
        return check_revoke(n, command, out);
    }
    if (command->op_case != PB__COMMAND__OP_SET_LIMITS || command->lease != 0) {
        return registry_check_command(command, &out->reason, &out->detail);
    }
    command->sequence = 0;
    command->first_outstanding = 0;
    Pb__Command with_lease = *command;
    with_lease.lease = 1;
    with_lease.sequence = 1;
    command->proposer_term = raft_term_now(n->raft);
    return registry_check_command(&with_lease, &out->reason, &out->detail);
}

/* Under an older version, a command loses its newer fields and keeps fewer
 * promises. So it waits while the version is only provisionally low, as in a
 * new cluster whose log doesn't record the members' versions yet. Opening a
 * lease has had the same fields in every version. */
static bool must_wait_for_version(const struct node *n,
                                  const Pb__Command *command)
{
    return node_version_may_fall(n) ||
           (command->version < n->me.commands &&
            command->op_case != PB__COMMAND__OP_OPEN_LEASE &&
            !node_version_is_known(n));
}

static void request_command(struct node *n, uint64_t conn,
                            const Pb__ClientRequest *request)
{
    Pb__Command *command = request->command;
    char actor[ACTOR_BYTES];
    struct refusal refusal = {BATON_OK, REASON_NONE, 0};
    if (raft_role_now(n->raft) != RAFT_LEADER) {
        answer_not_leader(n, conn, request->id);
        return;
    }
    command->version = node_command_version(n);
    if (must_wait_for_version(n, command)) {
        answer_refuse(n, conn, request->id,
                      (struct refusal){BATON_BUSY, REASON_NONE, 0});
        return;
    }
    command->proposer_term = 0;
    codec_strip_command(command);
    node_access_sign(n, command, actor);
    if (node_names_command(n, command, &refusal)) {
        refusal.status = check_command(n, command, &refusal);
    }
    /* Not in the registry's check: older logs may have such commands. */
    if (refusal.status == BATON_OK && forgets_reserved(command)) {
        refusal =
            (struct refusal){BATON_NOT_ALLOWED, REASON_RESERVED_NAMESPACE, 0};
    }
    if (refusal.status != BATON_OK) {
        n->counters.commands_refused++;
        answer_refuse(n, conn, request->id, refusal);
        return;
    }
    if (has_no_space_yet(n, command) ||
        (command->op_case == PB__COMMAND__OP_CHANGE_ACCESS &&
         node_access_changes_wait(n))) {
        answer_refuse(n, conn, request->id,
                      (struct refusal){BATON_BUSY, REASON_NONE, 0});
        return;
    }
    if (command->op_case == PB__COMMAND__OP_SET_CLUSTER_MAP &&
        !node_map_admits(n, conn, request)) {
        return;
    }
    if (changes_nothing(n, command)) {
        struct read read = {
            .kind = READ_UPDATED,
            .consistency = PB__CONSISTENCY__LINEARIZABLE,
            .conn = conn,
            .id = request->id,
            .deadline_ms = node_deadline_of(n, request),
            .received_ms = n->now_ms,
            .session = command->update_session->session,
            .epoch = command->update_session->attachment,
        };
        node_read_request(n, &read, NULL);
        return;
    }
    if (!node_meters_admit(n, command, &refusal)) {
        answer_refuse(n, conn, request->id, refusal);
        return;
    }
    node_capacity_keep(n);
    node_clear_name(n, command);
    propose_for_client(n, conn, request);
}

/* --- heartbeats ----------------------------------------------------------- */

/* Logs the heartbeat before acknowledging it: see session/deadlines.h. */
static void renew_by_log(struct node *n, uint64_t conn,
                         const Pb__ClientRequest *request)
{
    uint64_t deltas[1] = {request->renew->lease};
    Pb__Touched touched = PB__TOUCHED__INIT;
    Pb__Command command = PB__COMMAND__INIT;
    touched.n_lease_deltas = 1;
    touched.lease_deltas = deltas;
    command.version = node_command_version(n);
    command.proposer_term = raft_term_now(n->raft);
    command.op_case = PB__COMMAND__OP_TOUCHED;
    command.touched = &touched;
    struct pending p = {
        .term = raft_term_now(n->raft),
        .conn = conn,
        .id = request->id,
        .deadline_ms = node_deadline_of(n, request),
        .received_ms = n->now_ms,
        .renew = request->renew->number == 0 ? 1 : request->renew->number,
        .lease = request->renew->lease,
    };
    if (node_pending_has_space(n) &&
        node_propose_command(n, &command, &p.index) == BATON_OK) {
        node_pending_put(n, &p);
    } else {
        answer_refuse(n, conn, request->id, why_busy(n));
    }
}

static void request_renew(struct node *n, uint64_t conn,
                          const Pb__ClientRequest *request)
{
    struct lease_view lease;
    if (!node_leads(n)) {
        answer_not_leader(n, conn, request->id);
        return;
    }
    enum baton_status status =
        registry_lease(n->registry, request->renew->lease, &lease);
    if (status != BATON_OK || lease.ended) {
        n->counters.renewals_refused++;
        answer_refuse(n, conn, request->id,
                      (struct refusal){status == BATON_OK ? BATON_EXPIRED
                                                          : BATON_NOT_FOUND,
                                       status == BATON_OK ? REASON_LEASE_ENDED
                                                          : REASON_NO_LEASE,
                                       (int64_t)request->renew->lease});
        return;
    }
    if (deadlines_expiring(n->deadlines, lease.index)) {
        answer_refuse(n, conn, request->id,
                      (struct refusal){BATON_BUSY, REASON_NONE, 0});
        return;
    }
    if (deadlines_must_log(n->deadlines, lease.index, node_cluster_ms(n))) {
        renew_by_log(n, conn, request);
        return;
    }
    /* S14: only a leader that a quorum follows may acknowledge. The time limit
     * for that depends on settings that are equal on all nodes. */
    if (n->settings_agree && raft_lease_valid(n->raft, n->now_ms, 0) &&
        deadlines_heard(n->deadlines, lease.index, n->now_ms)) {
        node_renewed(n, conn, request->id,
                     &(struct renewal){request->renew->lease,
                                       request->renew->number, lease.ttl_ms});
        return;
    }
    struct read read = {
        .kind = READ_RENEW,
        .conn = conn,
        .id = request->id,
        .deadline_ms = node_deadline_of(n, request),
        .received_ms = n->now_ms,
        .term = raft_term_now(n->raft),
        .lease = request->renew->lease,
        .cursor = request->renew->number,
    };
    node_read_request(n, &read, NULL);
}

/* --- reads ---------------------------------------------------------------- */

static const Pb__Path *read_without_group(const Pb__ClientRequest *request,
                                          struct read *read, Pb__Path *scratch)
{
    switch (request->op_case) {
    case PB__CLIENT_REQUEST__OP_GET_POLICY:
        read->kind = READ_POLICY;
        read->consistency = (uint8_t)request->get_policy->consistency;
        scratch->namespace_ = request->get_policy->namespace_;
        return scratch;
    case PB__CLIENT_REQUEST__OP_GET_POLICIES:
        read->kind = READ_POLICIES;
        read->consistency = (uint8_t)request->get_policies->consistency;
        read->cursor = request->get_policies->cursor;
        read->limit = request->get_policies->limit;
        return scratch;
    case PB__CLIENT_REQUEST__OP_GET_NAMESPACES:
        read->kind = READ_NAMESPACES;
        read->consistency = (uint8_t)request->get_namespaces->consistency;
        read->cursor = request->get_namespaces->cursor;
        return scratch;
    case PB__CLIENT_REQUEST__OP_GET_USAGE:
        read->kind = READ_USAGE;
        read->consistency = (uint8_t)request->get_usage->consistency;
        read->cursor = request->get_usage->cursor;
        read->since = request->get_usage->place;
        scratch->namespace_ = request->get_usage->namespace_;
        return scratch;
    case PB__CLIENT_REQUEST__OP_GET_REVOCATIONS:
        read->kind = READ_REVOCATIONS;
        read->consistency = (uint8_t)request->get_revocations->consistency;
        read->cursor = request->get_revocations->since;
        read->seen = request->get_revocations->with_map
                         ? request->get_revocations->map_known
                         : UINT64_MAX;
        return scratch;
    case PB__CLIENT_REQUEST__OP_GET_CLUSTER_MAP:
        read->kind = READ_CLUSTER_MAP;
        read->consistency = (uint8_t)request->get_cluster_map->consistency;
        scratch->namespace_ = request->get_cluster_map->namespace_;
        return scratch;
    default:
        return NULL;
    }
}

static const Pb__Path *read_of(const Pb__ClientRequest *request,
                               struct read *read, Pb__Path *scratch)
{
    pb__path__init(scratch);
    switch (request->op_case) {
    case PB__CLIENT_REQUEST__OP_GET_LEADER:
        read->kind = READ_LEADER;
        read->consistency = (uint8_t)request->get_leader->consistency;
        return request->get_leader->scope;
    case PB__CLIENT_REQUEST__OP_GET_SESSIONS:
        read->kind = READ_SESSIONS;
        read->consistency = (uint8_t)request->get_sessions->consistency;
        read->session = request->get_sessions->session;
        read->cursor = request->get_sessions->cursor;
        read->limit = request->get_sessions->limit;
        read->contenders = request->get_sessions->contenders;
        scratch->namespace_ = request->get_sessions->namespace_;
        scratch->group = request->get_sessions->group;
        return scratch;
    case PB__CLIENT_REQUEST__OP_GET_EXPLAIN:
        read->kind = READ_EXPLAIN;
        read->consistency = (uint8_t)request->get_explain->consistency;
        return request->get_explain->scope;
    case PB__CLIENT_REQUEST__OP_GET_VERIFY:
        read->kind = READ_VERIFY;
        read->consistency = (uint8_t)request->get_verify->consistency;
        read->epoch = request->get_verify->epoch;
        return request->get_verify->scope;
    case PB__CLIENT_REQUEST__OP_CLAIM:
        read->kind = READ_CLAIM;
        read->session = request->claim->session;
        read->epoch = request->claim->epoch;
        read->lease = request->claim->lease;
        return request->claim->scope;
    case PB__CLIENT_REQUEST__OP_GET_STATE:
        read->kind = READ_STATE;
        read->session = request->get_state->session;
        read->epoch = request->get_state->epoch;
        return request->get_state->scope;
    case PB__CLIENT_REQUEST__OP_GET_JOBS:
        read->kind = READ_JOBS;
        read->consistency = (uint8_t)request->get_jobs->consistency;
        read->cursor = request->get_jobs->cursor;
        read->since = request->get_jobs->place;
        read->digest = request->get_jobs->digest;
        scratch->namespace_ = request->get_jobs->namespace_;
        scratch->group = request->get_jobs->job;
        return scratch;
    case PB__CLIENT_REQUEST__OP_GET_SHARED:
        node_shared_of(request->get_shared, read);
        return request->get_shared->group;
    default:
        return read_without_group(request, read, scratch);
    }
}

void node_client_read(struct node *n, uint64_t conn,
                      const Pb__ClientRequest *request)
{
    struct read read = {
        .conn = conn,
        .id = request->id,
        .deadline_ms = node_deadline_of(n, request),
        .received_ms = n->now_ms,
    };
    Pb__Path scratch;
    const Pb__Path *path = read_of(request, &read, &scratch);
    if (read.kind == 0) {
        answer_refuse(n, conn, request->id,
                      (struct refusal){BATON_UNSUPPORTED, REASON_OP, 0});
    } else if (path == NULL) {
        answer_refuse(n, conn, request->id,
                      (struct refusal){BATON_INVALID, REASON_NAMESPACE, 0});
    } else if (read.kind == READ_SHARED) {
        node_read_shared(n, &read, path, request->get_shared->key);
    } else {
        node_read_request(n, &read, path);
    }
}

static void request_watch(struct node *n, uint64_t conn,
                          const Pb__ClientRequest *request)
{
    struct watch_env env = node_watch_env(n);
    struct watch_asker asker = {conn, request->id};
    struct watch_refusal why = {REASON_NONE, 0};
    struct refusal elsewhere;
    if (!node_map_serves(n, codec_text(request->watch->namespace_),
                         &elsewhere)) {
        answer_refuse(n, conn, request->id, elsewhere);
        return;
    }
    const Pb__Watch *watch = request->watch;
    const Pb__SetChange *change = watch->change;
    turn_charge(n, WORK_STEP,
                change == NULL
                    ? watch->n_groups
                    : change->n_keep + change->n_add + change->n_drop);
    const enum baton_status status =
        change == NULL ? watches_open(n->watches, &env, asker, watch, &why)
                       : watches_change(n->watches, &env, asker, watch, &why);
    if (status != BATON_OK) {
        answer_refuse(n, conn, request->id,
                      (struct refusal){status, why.reason, why.detail});
    }
}

static void request_status(struct node *n, uint64_t conn,
                           const Pb__ClientRequest *request)
{
    Pb__ClientMessage m;
    Pb__StatusResult result;
    arena_reset(&n->answer);
    status_fill(n, &n->answer, &result);
    const bool reads_all =
        node_access_shows(n, node_access_viewer(n), codec_text(""));
    if (request->get_status->overview) {
        const struct overview_question question = {
            .samples_max = request->get_status->samples, .names = reads_all};
        node_overview(n, question, &n->answer, &result);
    }
    if (request->get_status->checkup) {
        node_checkup(n, reads_all, &n->answer, &result);
    } else if (request->get_status->overview && reads_all) {
        result.relays = node_relays_list(n, &n->answer);
    }
    node_access_hide(n, &result);
    answer_init(n, &m, request->id);
    m.result_case = PB__CLIENT_MESSAGE__RESULT_STATUS_RESULT;
    m.status_result = &result;
    (void)answer_send(n, conn, &m);
}

static void request_drop_log(struct node *n, uint64_t conn,
                             const Pb__ClientRequest *request)
{
    Pb__ClientMessage m;
    node_checkpoint_drop_log(n, request->drop_log->through);
    answer_init(n, &m, request->id);
    (void)answer_send(n, conn, &m);
}

/* --- every request -------------------------------------------------------- */

static void dispatch(struct node *n, uint64_t conn,
                     const Pb__ClientRequest *request)
{
    switch (request->op_case) {
    case PB__CLIENT_REQUEST__OP_COMMAND:
        request_command(n, conn, request);
        break;
    case PB__CLIENT_REQUEST__OP_RENEW:
        request_renew(n, conn, request);
        break;
    case PB__CLIENT_REQUEST__OP_GET_EVENTS:
        node_history_request(n, conn, request);
        break;
    case PB__CLIENT_REQUEST__OP_GET_SNAPSHOT:
        node_save_request(n, conn, request);
        break;
    case PB__CLIENT_REQUEST__OP_WATCH:
        request_watch(n, conn, request);
        break;
    case PB__CLIENT_REQUEST__OP_UNWATCH:
        watches_close(n->watches, conn, request->unwatch->id);
        break;
    case PB__CLIENT_REQUEST__OP_GET_STATUS:
        request_status(n, conn, request);
        break;
    case PB__CLIENT_REQUEST__OP_DROP_LOG:
        request_drop_log(n, conn, request);
        break;
    case PB__CLIENT_REQUEST__OP_TRANSFER:
        node_actions_transfer(n, conn, request);
        break;
    case PB__CLIENT_REQUEST__OP_CHANGE_MEMBERS:
        node_actions_members(n, conn, request);
        break;
    case PB__CLIENT_REQUEST__OP_GET_ACCESS:
        node_access_describe(n, conn, request);
        break;
    default:
        node_client_read(n, conn, request);
        break;
    }
}

/* Logs the correlation id, which connects a user's action in the client's log
 * and ours. */
static void log_request(struct node *n, uint64_t conn,
                        const Pb__ClientRequest *request)
{
    char hex[2 * CORRELATION_BYTES + 1];
    if (n->options.log_level < 3) {
        return;
    }
    hex_write(hex, request->correlation_id.data, CORRELATION_BYTES);
    node_log(n, 3, "request conn=%llu id=%llu op=%d correlation=%s",
             (unsigned long long)conn, (unsigned long long)request->id,
             (int)request->op_case, hex);
}

void node_client_request(struct node *n, uint64_t conn,
                         const Pb__ClientRequest *request, struct bytes body)
{
    n->counters.requests++;
    if (request->version != PROTOCOL_VERSION) {
        n->counters.requests_bad++;
        answer_refuse(n, conn, request->id,
                      (struct refusal){BATON_UNSUPPORTED, REASON_NONE,
                                       (int64_t)request->version});
    } else if (request->correlation_id.len != CORRELATION_BYTES) {
        n->counters.requests_bad++;
        answer_refuse(n, conn, request->id,
                      (struct refusal){BATON_INVALID, REASON_CORRELATION,
                                       (int64_t)request->correlation_id.len});
    } else if (request->op_case == PB__CLIENT_REQUEST__OP_AUTHENTICATE) {
        node_access_authenticate(n, conn,
                                 codec_bytes(request->authenticate->token));
    } else if (request->op_case == PB__CLIENT_REQUEST__OP_GET_ACCESS &&
               request->get_access->relay != NULL) {
        node_relays_report(n, conn, request);
    } else if (n->quarantined || n->stopping) {
        answer_refuse(n, conn, request->id,
                      (struct refusal){BATON_UNAVAILABLE, REASON_NONE, 0});
    } else {
        log_request(n, conn, request);
        if (!node_pass_on(n, conn, request, body) &&
            node_access_admits(n, conn, request)) {
            dispatch(n, conn, request);
        }
    }
}

/* Returns false if the request needs the general path. */
static bool request_lookup(struct node *n, uint64_t conn, struct bytes body)
{
    struct lookup_request lookup;
    if (n->quarantined || n->stopping || n->options.log_level >= 3 ||
        !lookup_parse(body, &lookup) ||
        !node_access_admits_lookup(n, conn, lookup.names[ASKED_NAMESPACE])) {
        return false;
    }
    n->counters.requests++;
    node_read_leader(n, conn, &lookup, deadline_after(n, lookup.timeout_ms));
    return true;
}

void node_client_frame(struct node *n, uint64_t conn, struct bytes body)
{
    if (request_lookup(n, conn, body)) {
        return;
    }
    arena_reset(&n->input);
    const Pb__ClientRequest *request = codec_decode_request(body, &n->input);
    if (request == NULL) {
        n->counters.requests++;
        n->counters.undecodable++;
        transport_conn_close(n->transport, conn, "undecodable frame");
        return;
    }
    if (request->op_case == PB__CLIENT_REQUEST__OP_AUTHENTICATE &&
        !node_access_keeps_identity(
            n, conn, codec_bytes(request->authenticate->token))) {
        /* Earlier commands are the earlier identity's. */
        node_queue_flush(n, conn);
        arena_reset(&n->input);
        request = codec_decode_request(body, &n->input);
        ASSERT(request != NULL);
    }
    if (request->op_case != PB__CLIENT_REQUEST__OP_COMMAND ||
        !node_queue_takes(n, conn, request, body)) {
        node_client_request(n, conn, request, body);
    }
}
