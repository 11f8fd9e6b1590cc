/* Translates a request to /v1/sessions into commands for the cluster. The top
 * of session_op.c explains the terms. */
#include "relay/api/sessions/session_command.h"

#include "client/calls/calls.h"
#include "domain/reasons.h"

struct baton_handover session_command_handover(const struct session_op *op,
                                               enum session_baton baton,
                                               uint64_t epoch)
{
    const struct http_session *s = op->watch.session;
    const char *device = baton == OF_PARTITION
                             ? session_op_params(op)->sessions.partition_name
                             : s->device;
    return (struct baton_handover){.scope = {s->namespace_name, s->group,
                                             baton == OF_GROUP ? NULL : device},
                                   .session = op->key.id,
                                   .epoch = epoch,
                                   .state = session_op_params(op)->data.data,
                                   .state_n = session_op_params(op)->data.n};
}

/* Returns the epoch under which the caller says that it has stopped working; 0:
 * the request doesn't say that for this baton. */
static uint64_t stopped_epoch(const struct session_op *op,
                              enum session_baton baton)
{
    const struct api_request *r = session_op_params(op);
    if (r->op != OP_YIELD || !key_uses(&op->key, baton)) {
        return 0;
    }
    /* `epoch` is for the session's main baton. `device_epoch` is for a device's
     * baton that the session uses in addition. */
    return baton == key_baton(&op->key) ? r->epoch : r->sessions.device_epoch;
}

/* True if a hand-off waits for this baton, and the caller has stopped its work.
 *
 * A caller reports its stop only for a baton that it knows of. For example, a
 * session holds the group's baton under epoch 7, and also its device's baton,
 * which the caller doesn't use. A yield with epoch 7 then counts for both. The
 * group's baton goes first, so its epoch may be 0 by the time of the device's
 * yield; op->yielded remembers that the epoch was right. */
static bool may_yield(const struct session_op *op, enum session_baton baton)
{
    const struct http_role *role = session_op_role(op, baton);
    const bool handoff_waits = role->epoch != 0 && role->yield_until_ms != 0;
    const enum session_baton reported =
        key_uses(&op->key, baton) ? baton : key_baton(&op->key);
    const uint64_t stopped = stopped_epoch(op, reported);
    return handoff_waits && stopped != 0 &&
           (op->yielded[reported] ||
            stopped == session_op_role(op, reported)->epoch);
}

enum session_baton session_command_baton(enum session_op_action action)
{
    if (action == ACT_YIELD_GROUP || action == ACT_CONFIRM_GROUP) {
        return OF_GROUP;
    }
    return action == ACT_YIELD_DEVICE || action == ACT_CONFIRM_DEVICE
               ? OF_DEVICE
               : OF_PARTITION;
}

bool session_command_is_yield(enum session_op_action action)
{
    return action >= ACT_YIELD_GROUP && action <= ACT_YIELD_PARTITION;
}

bool session_command_is_wanted(const struct session_op *op)
{
    const struct api_request *r = session_op_params(op);
    const enum session_baton baton = session_command_baton(op->action);
    switch (op->action) {
    case ACT_CLOSE:
        return r->op == OP_CLOSE;
    case ACT_UPDATE:
        return r->op == OP_UPDATE &&
               (r->sessions.capabilities_n > 0 || r->sessions.set_observer);
    case ACT_FEATURES:
        /* An open sets its features by this command, too, if it has any. */
        return r->sessions.set_features &&
               (r->op == OP_UPDATE || r->sessions.features_bytes > 0);
    case ACT_WEIGHT:
        return r->op == OP_UPDATE && r->sessions.set_weight;
    case ACT_YIELD_GROUP:
    case ACT_YIELD_DEVICE:
    case ACT_YIELD_PARTITION:
        return may_yield(op, baton);
    case ACT_CONFIRM_GROUP:
    case ACT_CONFIRM_DEVICE:
    case ACT_CONFIRM_PARTITION:
        return stopped_epoch(op, baton) != 0 && !op->yielded[baton];
    case ACT_END:
        break;
    }
    return false;
}

/* The caller's `epoch`, `seen` or `begun` is better than our record, because
 * the caller may not have read our last answer. */
static enum baton_status send_close(const struct session_op *op,
                                    const struct baton_call *call)
{
    const struct api_request *r = session_op_params(op);
    const uint64_t *seen = op->seen.epochs;
    uint8_t unseen[PARTITION_SET_BYTES];
    Pb__CloseSession command = PB__CLOSE_SESSION__INIT;
    command.session = op->key.id;
    command.detach = r->sessions.detach;
    command.finished = r->sessions.finished;
    command.end_reason = r->sessions.end_reason != END_REASON(NONE)
                             ? r->sessions.end_reason
                             : END_REASON(CLOSED);
    if (!command.detach) {
        command.state = codec_binary(r->data);
    }
    if (r->epoch != 0) {
        command.unseen_from = r->epoch + 1;
        /* The cluster fully trusts unseen_from only with an attachment. */
        command.attachment = op->watch.session->attachment;
    } else if (r->sessions.named[op - op->request->ops].has_seen) {
        command.unseen_from = max_u64(seen[OF_GROUP], seen[OF_DEVICE]) + 1;
    } else {
        http_session_put_unseen(op->watch.session, r->sessions.begun, unseen,
                                &command);
        /* The session may have worked through another relay, and returned by an
         * attach whose answer is still on its way. Our record would call that
         * term unseen, so the cluster must refuse the close. */
        command.attachment = op->watch.session->attachment;
    }
    return ops_command(op->client->baton, call, &command.base, NULL);
}

enum baton_status session_command_send(const struct session_op *op,
                                       const struct baton_call *call)
{
    const struct api_request *r = session_op_params(op);
    const struct session_request *s = &r->sessions;
    const enum session_baton baton = session_command_baton(op->action);
    struct baton *b = op->client->baton;
    if (op->action == ACT_CLOSE) {
        return send_close(op, call);
    }
    if (op->action == ACT_WEIGHT) {
        return baton_worker_weight(b, call, op->key.id, s->weight);
    }
    if (op->action == ACT_UPDATE) {
        const struct baton_session_changes changes = {
            s->capabilities, s->capabilities_n, s->set_observer, s->observer};
        return baton_session_update(b, call, op->key.id, &changes);
    }
    if (op->action == ACT_FEATURES) {
        char *names[FEATURES_MAX];
        const size_t n = features_split(
            (struct bytes){(const uint8_t *)s->features, s->features_bytes},
            names);
        return baton_session_features(b, call, op->key.id,
                                      (const char *const *)names, n);
    }
    if (session_command_is_yield(op->action)) {
        const struct baton_handover h = session_command_handover(
            op, baton, session_op_role(op, baton)->epoch);
        return baton_yield(b, call, &h, NULL);
    }
    const struct baton_handover h =
        session_command_handover(op, baton, stopped_epoch(op, baton));
    return baton_stopped(b, call, &h);
}
