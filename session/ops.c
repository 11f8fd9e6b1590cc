#include "session/ops.h"

#include <string.h>

#include "domain/long_right.h"
#include "domain/partition.h"
#include "session/access/author.h"
#include "session/access/records.h"
#include "session/access/revoked.h"
#include "session/check.h"
#include "session/commands.h"
#include "session/election/election.h"
#include "session/election/former.h"
#include "session/forgetting.h"
#include "session/placement.h"
#include "session/shared/shared.h"
#include "session/table/spelling.h"
#include "util/text/utf8.h"

#define STOP_MAX_MS 86400000u /* a day */

/* --- names ---------------------------------------------------------------- */

static Pb__Path *scope_names(struct asked *out, Pb__Path *scope,
                             uint64_t session, uint64_t epoch)
{
    asked_of(out, scope);
    out->session = session;
    out->epoch = epoch;
    return scope;
}

static Pb__Path *open_session_names(const Pb__Command *c, struct asked *out)
{
    asked_of(out, c->open_session->path);
    out->parts[ASKED_TAB] = c->open_session->tab;
    out->makes = true;
    return c->open_session->path;
}

static Pb__Path *update_names(const Pb__Command *c, struct asked *out)
{
    return scope_names(out, NULL, c->update_session->session, 0);
}

static Pb__Path *close_names(const Pb__Command *c, struct asked *out)
{
    return scope_names(out, NULL, c->close_session->session, 0);
}

static Pb__Path *attach_names(const Pb__Command *c, struct asked *out)
{
    return scope_names(out, NULL, c->attach_session->session, 0);
}

static Pb__Path *set_policy_names(const Pb__Command *c, struct asked *out)
{
    out->parts[ASKED_NAMESPACE] = c->set_policy->namespace_;
    out->makes = true;
    return NULL;
}

static Pb__Path *set_quota_names(const Pb__Command *c, struct asked *out)
{
    out->parts[ASKED_NAMESPACE] = c->set_quota->namespace_;
    out->makes = true;
    return NULL;
}

static Pb__Path *handoff_names(const Pb__Command *c, struct asked *out)
{
    return scope_names(out, c->handoff->scope, c->handoff->to,
                       c->handoff->epoch);
}

static Pb__Path *answer_names(const Pb__Command *c, struct asked *out)
{
    return scope_names(out, c->answer_offer->scope, c->answer_offer->session,
                       0);
}

static Pb__Path *yield_names(const Pb__Command *c, struct asked *out)
{
    return scope_names(out, c->yield->scope, c->yield->session,
                       c->yield->epoch);
}

static Pb__Path *stopped_names(const Pb__Command *c, struct asked *out)
{
    return scope_names(out, c->stopped->scope, c->stopped->session,
                       c->stopped->epoch);
}

static Pb__Path *save_names(const Pb__Command *c, struct asked *out)
{
    Pb__Path *scope =
        scope_names(out, c->save_state->scope, 0, c->save_state->epoch);
    out->makes = c->save_state->state.len > 0;
    return scope;
}

static Pb__Path *resign_names(const Pb__Command *c, struct asked *out)
{
    return scope_names(out, c->resign->scope, 0, c->resign->epoch);
}

static Pb__Path *demote_names(const Pb__Command *c, struct asked *out)
{
    return scope_names(out, c->demote->scope, 0, c->demote->epoch);
}

static Pb__Path *put_key_names(const Pb__Command *c, struct asked *out)
{
    asked_of(out, c->put_key->group);
    out->epoch = c->put_key->epoch;
    out->makes = !c->put_key->erase;
    return c->put_key->group;
}

static Pb__Path *post_names(const Pb__Command *c, struct asked *out)
{
    asked_of(out, c->post_message->group);
    out->makes = true;
    return c->post_message->group;
}

static Pb__Path *forget_names(const Pb__Command *c, struct asked *out)
{
    return scope_names(out, c->forget->group, 0, 0);
}

static Pb__Path *forget_namespace_names(const Pb__Command *c, struct asked *out)
{
    out->parts[ASKED_NAMESPACE] = c->forget_namespace->namespace_;
    return NULL;
}

static Pb__Path *revoke_names(const Pb__Command *c, struct asked *out)
{
    asked_of(out, c->revoke->whose);
    out->makes = true; /* no token has a name that is refused today */
    return c->revoke->whose;
}

/* --- fields --------------------------------------------------------------- */

static enum baton_status invalid(uint32_t reason, uint32_t *out_reason)
{
    *out_reason = reason;
    return BATON_INVALID;
}

static enum baton_status check_session(uint64_t session, uint32_t *out_reason)
{
    return session != 0 ? BATON_OK : invalid(REASON_SESSION, out_reason);
}

/* The state for a successor. The namespace's own limit is checked when the
 * command is applied. */
static enum baton_status check_state(const ProtobufCBinaryData *state,
                                     uint32_t *out_reason, int64_t *out_detail)
{
    if (state->len <= STATE_BYTES_MAX) {
        return BATON_OK;
    }
    *out_detail = STATE_BYTES_MAX;
    return invalid(REASON_STATE_BYTES, out_reason);
}

/* For commands of a holder: the scope, and the epoch under which it leads. */
static enum baton_status check_held(const Pb__Path *scope, uint64_t epoch,
                                    uint32_t *out_reason)
{
    enum baton_status status = check_path(scope, CHECK_SCOPE, out_reason);
    return status == BATON_OK && epoch == 0 ? invalid(REASON_EPOCH, out_reason)
                                            : status;
}

static enum baton_status check_open_lease(const Pb__Command *command,
                                          uint32_t *out_reason,
                                          int64_t *out_detail)
{
    const Pb__OpenLease *c = command->open_lease;
    if (c->nonce.len != 16) {
        return invalid(REASON_NONCE, out_reason);
    }
    if (c->ttl_ms < LEASE_TTL_MIN_MS || c->ttl_ms > LEASE_TTL_MAX_MS) {
        *out_detail = c->ttl_ms;
        return invalid(REASON_TTL, out_reason);
    }
    return utf8_is_text(check_bytes(c->label), NAME_BYTES_MAX)
               ? BATON_OK
               : invalid(REASON_LABEL, out_reason);
}

/* Older nodes don't know the idle keys, and refuse them. */
static enum baton_status check_command_caps(Pb__Capability **list, size_t n,
                                            uint32_t version,
                                            uint32_t *out_reason,
                                            int64_t *out_detail)
{
    struct capabilities caps = {.known = 0};
    for (size_t i = 0; version < COMMAND_VERSION_IDLE && i < n; i++) {
        if ((int)list[i]->key == CAP_IDLE_DEVICE ||
            (int)list[i]->key == CAP_IDLE_GROUP) {
            enum baton_status before =
                check_capabilities(list, i, &caps, out_reason, out_detail);
            if (before != BATON_OK) {
                return before;
            }
            *out_detail = list[i]->key;
            return invalid(REASON_CAPABILITY_KEY, out_reason);
        }
    }
    return check_capabilities(list, n, &caps, out_reason, out_detail);
}

bool op_has_parent(const Pb__Command *c)
{
    return c->version >= COMMAND_VERSION_PARENT &&
           c->open_session->parent[0] != '\0';
}

/* With a parent in any namespace, a client could erase its traces in one where
 * it may not forget. */
static enum baton_status check_parent(const Pb__OpenSession *c,
                                      uint32_t *out_reason)
{
    const struct bytes own = check_bytes(c->path->namespace_);
    const bool in_claims = own.n == sizeof CLAIMS_NAMESPACE - 1 &&
                           memcmp(own.data, CLAIMS_NAMESPACE, own.n) == 0;
    if (!check_name(c->parent)) {
        return invalid(REASON_GROUP, out_reason);
    }
    if (c->parent_namespace[0] != '\0' &&
        (!in_claims || !check_name(c->parent_namespace))) {
        return invalid(REASON_NAMESPACE, out_reason);
    }
    return BATON_OK;
}

bool op_opens_worker(const Pb__Command *c)
{
    return c->version >= COMMAND_VERSION_PARTITIONS &&
           c->open_session->partitions != 0;
}

static enum baton_status check_worker(const Pb__OpenSession *c,
                                      uint32_t *out_reason)
{
    const enum baton_status status =
        check_path(c->path, CHECK_SCOPE, out_reason);
    if (status != BATON_OK) {
        return status;
    }
    if (c->partitions > PARTITIONS_MAX) {
        return invalid(REASON_PARTITIONS, out_reason);
    }
    if (c->weight > WORKER_WEIGHT_MAX) {
        return invalid(REASON_WEIGHT, out_reason);
    }
    return c->path->device[0] != '\0' || c->observer
               ? invalid(REASON_WORKER, out_reason)
               : BATON_OK;
}

static enum baton_status check_open_session(const Pb__Command *command,
                                            uint32_t *out_reason,
                                            int64_t *out_detail)
{
    const Pb__OpenSession *c = command->open_session;
    enum baton_status status =
        op_opens_worker(command)
            ? check_worker(c, out_reason)
            : check_path(c->path, CHECK_DEVICE, out_reason);
    if (status != BATON_OK) {
        return status;
    }
    if (!check_name(c->tab)) {
        return invalid(REASON_TAB, out_reason);
    }
    if (c->secret.len != 16) {
        return invalid(REASON_SECRET, out_reason);
    }
    if (command->version >= COMMAND_VERSION_WORK && c->stop_ms > STOP_MAX_MS) {
        *out_detail = STOP_MAX_MS;
        return invalid(REASON_STOP_TIME, out_reason);
    }
    if (command->version >= COMMAND_VERSION_WORK &&
        c->long_right_ms > LONG_RIGHT_MAX_MS) {
        *out_detail = LONG_RIGHT_MAX_MS;
        return invalid(REASON_STOP_TIME, out_reason);
    }
    if (c->contender != NULL && command->version >= COMMAND_VERSION_WORK &&
        (c->parent_namespace[0] != '\0' ||
         !slot_contender_is_valid(c->contender, c->path, c->parent))) {
        return invalid(REASON_CONTENDER, out_reason);
    }
    if (op_has_parent(command) && check_parent(c, out_reason) != BATON_OK) {
        return BATON_INVALID;
    }
    return check_command_caps(c->capabilities, c->n_capabilities,
                              command->version, out_reason, out_detail);
}

bool op_sets_features(const Pb__Command *c)
{
    return c->version >= COMMAND_VERSION_IDLE &&
           c->update_session->set_features;
}

bool op_sets_weight(const Pb__Command *c)
{
    return c->version >= COMMAND_VERSION_PARTITIONS &&
           c->update_session->set_weight;
}

bool op_sets_long_right(const Pb__Command *c)
{
    return c->version >= COMMAND_VERSION_SLOW_LINKS &&
           c->update_session->set_long_right;
}

bool op_sets_failing(const Pb__Command *c)
{
    return c->version >= COMMAND_VERSION_FAILING &&
           c->update_session->set_failing;
}

static enum baton_status check_update_session(const Pb__Command *command,
                                              uint32_t *out_reason,
                                              int64_t *out_detail)
{
    const Pb__UpdateSession *c = command->update_session;
    enum baton_status status = check_session(c->session, out_reason);
    if (op_sets_features(command) &&
        !features_are_valid(c->features, c->n_features)) {
        return invalid(REASON_FEATURES, out_reason);
    }
    if (op_sets_long_right(command) && c->long_right_ms > LONG_RIGHT_MAX_MS) {
        *out_detail = LONG_RIGHT_MAX_MS;
        return invalid(REASON_STOP_TIME, out_reason);
    }
    if (op_sets_weight(command) && c->weight > WORKER_WEIGHT_MAX) {
        return invalid(REASON_WEIGHT, out_reason);
    }
    return status != BATON_OK
               ? status
               : check_command_caps(c->capabilities, c->n_capabilities,
                                    command->version, out_reason, out_detail);
}

static enum baton_status check_close_session(const Pb__Command *command,
                                             uint32_t *out_reason,
                                             int64_t *out_detail)
{
    const Pb__CloseSession *c = command->close_session;
    if (c->unseen_partitions.len > PARTITION_SET_BYTES) {
        *out_detail = PARTITIONS_MAX;
        return invalid(REASON_PARTITIONS, out_reason);
    }
    enum baton_status status = check_session(c->session, out_reason);
    return status != BATON_OK ? status
                              : check_state(&c->state, out_reason, out_detail);
}

static enum baton_status check_attach_session(const Pb__Command *command,
                                              uint32_t *out_reason,
                                              int64_t *out_detail)
{
    const Pb__AttachSession *c = command->attach_session;
    enum baton_status status = check_session(c->session, out_reason);
    (void)out_detail;
    if (status == BATON_OK && c->secret.len != 16) {
        return invalid(REASON_SECRET, out_reason);
    }
    return status;
}

static enum baton_status check_handoff(const Pb__Command *command,
                                       uint32_t *out_reason,
                                       int64_t *out_detail)
{
    (void)out_detail;
    return check_path(command->handoff->scope, CHECK_SCOPE, out_reason);
}

static enum baton_status check_answer_offer(const Pb__Command *command,
                                            uint32_t *out_reason,
                                            int64_t *out_detail)
{
    const Pb__AnswerOffer *c = command->answer_offer;
    enum baton_status status = check_path(c->scope, CHECK_SCOPE, out_reason);
    (void)out_detail;
    return status != BATON_OK ? status : check_session(c->session, out_reason);
}

static enum baton_status check_yield(const Pb__Command *command,
                                     uint32_t *out_reason, int64_t *out_detail)
{
    const Pb__Yield *c = command->yield;
    enum baton_status status = check_held(c->scope, c->epoch, out_reason);
    if (status == BATON_OK) {
        status = check_session(c->session, out_reason);
    }
    return status != BATON_OK ? status
                              : check_state(&c->state, out_reason, out_detail);
}

static enum baton_status check_stopped(const Pb__Command *command,
                                       uint32_t *out_reason,
                                       int64_t *out_detail)
{
    const Pb__Stopped *c = command->stopped;
    enum baton_status status = check_held(c->scope, c->epoch, out_reason);
    (void)out_detail;
    return status != BATON_OK ? status : check_session(c->session, out_reason);
}

static enum baton_status check_resign(const Pb__Command *command,
                                      uint32_t *out_reason, int64_t *out_detail)
{
    const Pb__Resign *c = command->resign;
    enum baton_status status = check_held(c->scope, c->epoch, out_reason);
    return status != BATON_OK ? status
                              : check_state(&c->state, out_reason, out_detail);
}

static enum baton_status check_save(const Pb__Command *command,
                                    uint32_t *out_reason, int64_t *out_detail)
{
    const Pb__SaveState *c = command->save_state;
    enum baton_status status = check_held(c->scope, c->epoch, out_reason);
    return status != BATON_OK ? status
                              : check_state(&c->state, out_reason, out_detail);
}

static enum baton_status check_demote(const Pb__Command *command,
                                      uint32_t *out_reason, int64_t *out_detail)
{
    const Pb__Demote *c = command->demote;
    enum baton_status status = check_path(c->scope, CHECK_SCOPE, out_reason);
    (void)out_detail;
    if (status == BATON_OK &&
        !utf8_is_text(check_bytes(c->reason), TEXT_BYTES_MAX)) {
        return invalid(REASON_TEXT, out_reason);
    }
    return status;
}

static enum baton_status check_set_policy(const Pb__Command *command,
                                          uint32_t *out_reason,
                                          int64_t *out_detail)
{
    const Pb__SetPolicy *c = command->set_policy;
    struct policy policy;
    if (!check_name(c->namespace_)) {
        return invalid(REASON_NAMESPACE, out_reason);
    }
    if (c->policy == NULL) {
        return invalid(REASON_POLICY_FIELD, out_reason);
    }
    const Pb__Policy known = policy_of_version(c->policy, command->version);
    return policy_from_message(&known, &policy, out_reason, out_detail);
}

static enum baton_status check_set_quota(const Pb__Command *command,
                                         uint32_t *out_reason,
                                         int64_t *out_detail)
{
    const Pb__SetQuota *c = command->set_quota;
    const struct quota quota = quota_from_message(c->quota);
    bool fits = c->fields != 0 && c->fields < 1u << QUOTA_KINDS;
    if (!check_name(c->namespace_)) {
        return invalid(REASON_NAMESPACE, out_reason);
    }
    for (size_t kind = 0; kind < QUOTA_KINDS; kind++) {
        fits = fits && quota.of[kind] <= QUOTA_MAX;
    }
    if (!fits) {
        *out_detail = QUOTA_MAX;
        return invalid(REASON_QUOTA, out_reason);
    }
    return BATON_OK;
}

/* --- the table ------------------------------------------------------------ */

#define OP(name) [PB__COMMAND__OP_##name]

/* sender, names, check, apply, since, traits */
static const struct op ops[] = {
    OP(OPEN_LEASE) = {OP_CLIENT, NULL, check_open_lease, lease_open, 1,
                      OP_TAKES_SPACE},
    OP(CLOSE_LEASE) = {OP_CLIENT, NULL, NULL, lease_close, 1, 0},
    OP(OPEN_SESSION) = {OP_CLIENT, open_session_names, check_open_session,
                        session_open, 1,
                        OP_TAKES_SPACE | OP_ROUTINE | OP_METERED},
    OP(UPDATE_SESSION) = {OP_CLIENT, update_names, check_update_session,
                          session_update, 1, OP_ROUTINE | OP_METERED},
    OP(CLOSE_SESSION) = {OP_CLIENT, close_names, check_close_session,
                         session_close, 1, OP_ROUTINE},
    OP(ATTACH_SESSION) = {OP_CLIENT, attach_names, check_attach_session,
                          session_attach, 1, OP_ROUTINE},
    OP(HANDOFF) = {OP_CLIENT, handoff_names, check_handoff, election_handoff, 1,
                   OP_METERED},
    OP(ANSWER_OFFER) = {OP_CLIENT, answer_names, check_answer_offer,
                        election_answer, 1, OP_ROUTINE},
    OP(YIELD) = {OP_CLIENT, yield_names, check_yield, election_yield, 1,
                 OP_ROUTINE},
    OP(RESIGN) = {OP_CLIENT, resign_names, check_resign, election_resign, 1, 0},
    OP(DEMOTE) = {OP_CLIENT, demote_names, check_demote, election_demote, 1, 0},
    OP(STOPPED) = {OP_CLIENT, stopped_names, check_stopped, former_stopped, 7,
                   OP_ROUTINE},
    OP(SAVE_STATE) = {OP_CLIENT, save_names, check_save, election_save,
                      COMMAND_VERSION_WORK, OP_TAKES_SPACE | OP_METERED},
    OP(SET_POLICY) = {OP_CLIENT, set_policy_names, check_set_policy,
                      settings_policy, 1, OP_METERED},
    OP(SET_LIMITS) = {OP_EITHER, NULL, NULL, settings_limits, 1, 0},
    OP(SET_ROOM) = {OP_LEADER, NULL, NULL, capacity_apply,
                    COMMAND_VERSION_TENANTS, 0},
    OP(SET_QUOTA) = {OP_CLIENT, set_quota_names, check_set_quota,
                     settings_quota, COMMAND_VERSION_TENANTS, 0},
    OP(TERM_START) = {OP_LEADER, NULL, NULL, settings_term_start, 1, 0},
    OP(NODE_SEEN) = {OP_LEADER, NULL, NULL, settings_node_seen, 1, 0},
    OP(TOUCHED) = {OP_LEADER, NULL, NULL, lease_touch, 1, 0},
    OP(EXPIRE_LEASE) = {OP_LEADER, NULL, NULL, lease_expire, 1, 0},
    OP(SWEEP_LEASE) = {OP_LEADER, NULL, NULL, lease_sweep, 1, 0},
    OP(END_GRACE) = {OP_LEADER, NULL, NULL, session_end_grace, 1, 0},
    OP(SCOPE_DUE) = {OP_LEADER, NULL, NULL, election_due, 1, 0},
    OP(RECORD_CLAIM) = {OP_LEADER, NULL, NULL, election_record_claim, 1, 0},
    OP(RESCORE) = {OP_LEADER, NULL, NULL, election_rescore, 1, 0},
    OP(PUT_KEY) = {OP_CLIENT, put_key_names, shared_check_put, shared_put, 4,
                   OP_TAKES_SPACE | OP_METERED},
    OP(POST_MESSAGE) = {OP_CLIENT, post_names, shared_check_post, shared_post,
                        4, OP_TAKES_SPACE | OP_METERED},
    OP(FORGET) = {OP_CLIENT, forget_names, shared_check_forget, shared_forget,
                  4, 0},
    OP(EXPIRE_SHARED) = {OP_LEADER, NULL, NULL, shared_expire, 4, 0},
    OP(SWEEP_GROUP) = {OP_LEADER, NULL, NULL, shared_sweep, 4, 0},
    OP(FORGET_NAMESPACE) = {OP_CLIENT, forget_namespace_names,
                            forgetting_check_command, forgetting_begin,
                            COMMAND_VERSION_TENANTS, OP_TAKES_SPACE},
    OP(SWEEP_NAMESPACE) = {OP_LEADER, NULL, NULL, forgetting_sweep,
                           COMMAND_VERSION_TENANTS, 0},
    OP(CHANGE_ACCESS) = {OP_EITHER, NULL, access_check_change, access_change, 5,
                         0},
    OP(RECORD_ACTION) = {OP_LEADER, NULL, NULL, access_record_action, 5, 0},
    OP(REVOKE) = {OP_CLIENT, revoke_names, revoked_check_command, revoked_apply,
                  COMMAND_VERSION_REVOKE, OP_TAKES_SPACE},
    OP(SET_CLUSTER_MAP) = {OP_CLIENT, NULL, placement_check, placement_set,
                           COMMAND_VERSION_TENANTS, 0},
};

const struct op *op_of(const Pb__Command *c)
{
    static const struct op unknown = {.sender = OP_NOBODY};
    const size_t at = (size_t)c->op_case;
    const bool known = at < countof(ops) && ops[at].apply != NULL &&
                       ops[at].since <= c->version;
    return known ? &ops[at] : &unknown;
}

enum baton_status op_check(const Pb__Command *c, uint32_t *out_reason,
                           int64_t *out_detail)
{
    const struct op *op = op_of(c);
    const enum baton_status status =
        op->check == NULL ? BATON_OK : op->check(c, out_reason, out_detail);
    return status != BATON_OK || author_is_valid(c)
               ? status
               : invalid(REASON_WRITER, out_reason);
}

const char *op_actor(const Pb__Command *c)
{
    return c->version >= COMMAND_VERSION_ACCESS ? c->actor : "";
}

Pb__Path *asked_of_command(const Pb__Command *c, struct asked *out)
{
    const struct op *op = op_of(c);
    asked_of(out, NULL);
    return op->names == NULL ? NULL : op->names(c, out);
}

/* True if older nodes would refuse the command, or ignore a part of it. */
static bool needs_version_4(const Pb__Command *c)
{
    const size_t at = (size_t)c->op_case;
    if (c->open_lease == NULL || at >= countof(ops)) {
        return false;
    }
    if (c->op_case == PB__COMMAND__OP_UPDATE_SESSION) {
        return c->update_session->set_features;
    }
    if (c->op_case == PB__COMMAND__OP_SET_LIMITS) {
        return c->set_limits->shared_bytes_max != 0;
    }
    if (c->op_case == PB__COMMAND__OP_SET_POLICY &&
        c->set_policy->policy != NULL) {
        Pb__Policy policy = *c->set_policy->policy;
        return policy_trim_shared(&policy) || policy.n_feature_weights > 0;
    }
    return ops[at].sender == OP_CLIENT &&
           ops[at].since == COMMAND_VERSION_SHARED;
}

static bool is_about_workers(const Pb__Command *c)
{
    if (c->open_lease == NULL) {
        return false;
    }
    return (c->op_case == PB__COMMAND__OP_OPEN_SESSION &&
            c->open_session->partitions != 0) ||
           (c->op_case == PB__COMMAND__OP_UPDATE_SESSION &&
            c->update_session->set_weight);
}

/* Returns the version that all nodes must know before a client may send this
 * command. */
static uint32_t version_needed(const Pb__Command *c)
{
    switch (c->op_case) {
    case PB__COMMAND__OP_CHANGE_ACCESS:
    case PB__COMMAND__OP_FORGET_NAMESPACE:
    case PB__COMMAND__OP_SET_CLUSTER_MAP:
    case PB__COMMAND__OP_SET_QUOTA:
    case PB__COMMAND__OP_SAVE_STATE:
        return ops[c->op_case].since;
    case PB__COMMAND__OP_REVOKE:
        return c->revoke != NULL && c->revoke->lift ? COMMAND_VERSION_LIFT
                                                    : COMMAND_VERSION_REVOKE;
    case PB__COMMAND__OP_PUT_KEY:
        if (c->put_key != NULL && c->put_key->fence != NULL) {
            return COMMAND_VERSION_WORK;
        }
        break;
    default:
        break;
    }
    if (is_about_workers(c)) {
        return COMMAND_VERSION_PARTITIONS;
    }
    return needs_version_4(c) ? COMMAND_VERSION_SHARED : 1;
}

enum baton_status registry_check_command(const Pb__Command *command,
                                         uint32_t *out_reason,
                                         int64_t *out_detail)
{
    if (command->version == 0 || command->version > COMMAND_VERSION_NEXT) {
        *out_reason = REASON_NONE;
        return BATON_UNSUPPORTED;
    }
    if (command->version < COMMAND_VERSION &&
        command->version < version_needed(command)) {
        *out_reason = REASON_UPGRADE;
        *out_detail = version_needed(command);
        return BATON_UNSUPPORTED;
    }
    /* All fields of the union are pointers to messages. */
    if ((op_of(command)->sender & OP_CLIENT) == 0 ||
        command->open_lease == NULL || command->proposer_term != 0) {
        return invalid(REASON_OP, out_reason);
    }
    if (command->op_case != PB__COMMAND__OP_OPEN_LEASE) {
        if (command->lease == 0) {
            *out_reason = REASON_NO_LEASE;
            return BATON_NOT_FOUND;
        }
        if (command->sequence == 0 ||
            command->first_outstanding > command->sequence) {
            return invalid(REASON_SEQUENCE, out_reason);
        }
    }
    return op_check(command, out_reason, out_detail);
}
