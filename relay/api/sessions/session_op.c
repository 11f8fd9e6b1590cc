/* Does the work of a request to /v1/sessions for one session. Read the example
 * at the top of session_op.h first. session_op_step(), near the end, makes the
 * current stage's call to the cluster, and that call's on_...() chooses the
 * next stage.
 *
 * In the usual renewal, read_session() asks the cluster about the session.
 * on_read() finds it on our lease, and renew_from_row() postpones its expiry.
 * step_act() has no command to send, and step_ready() fetches what the answer
 * still lacks. If another relay has the session, attach() first moves it here.
 *
 *   caller          the program that has sent the HTTP request
 *   our lease       the lease of op->client, a libbaton client of this relay
 *   handle          the string by which the caller names its session
 *   key             the parsed handle: id, secret, TTL and traits (options)
 *   cluster secret  the password for an attach, derived from the key
 *   row             the cluster's description of the session, from a read
 *   record          this relay's memory of it, a struct http_session
 *   plain, sealed   a session without traits, and one with traits
 *   grant           the cluster's decision that a session holds a baton
 *   right           the time for which an answer lets the caller work
 *   worker          a session that holds partitions instead of a baton
 *
 * session_op_params(op)->op is the request's verb, such as OP_OPEN. sessions.h
 * has the numbered rules. */
#include "relay/api/sessions/session_op.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "client/calls/calls.h"
#include "client/events.h"
#include "client/names/slot_names.h"
#include "client/system.h"
#include "domain/reasons.h"
#include "relay/api/sessions/session_command.h"
#include "relay/api/sessions/session_secret.h"

/* A caller's late renewals may move the session to another relay while we close
 * it. The close then attaches it again, up to this number of times in all. */
#define CLOSE_ATTACHES_MAX 3
/* The limit for all predecessors' states in one answer. */
#define STATES_BYTES_MAX (1u << 20)
/* A renewal may wait for a change of roles. That wait prolongs its session by
 * at most the TTL divided by this. If the whole wait counted, a dead caller's
 * session would outlive its TTL by that long. */
#define WAIT_CREDIT_DIVISOR 10

static bool key_matches(const struct session_op *op,
                        const struct http_session *s)
{
    return key_matches_record(op->key, op->request->job, s);
}

/* --- calls and failures --------------------------------------------------- */

/* Prepares a call of the current round. `done` must begin with end_call(). */
static struct baton_call
begin_call(struct session_op *op,
           void (*done)(struct waiter *w, const struct baton_reply *reply))
{
    struct baton_call call = waiter_call(&op->waiter, done);
    call.correlated = true;
    memcpy(call.correlation_id, op->request->job->correlation_id,
           sizeof call.correlation_id);
    op->request->calls_n++;
    return call;
}

/* Returns the call's operation. The round's last reply wakes the request. */
static struct session_op *end_call(struct waiter *w)
{
    struct session_op *op = LIST_OWNER(w, struct session_op, waiter);
    if (--op->request->calls_n == 0) {
        sessions_wake(op->client->backend, &op->request->woken);
    }
    return op;
}

static void fail(struct session_op *op, enum baton_status status,
                 const char *message)
{
    ASSERT(op->failure == NULL);
    op->stage = STAGE_FAILED;
    op->failure = calloc(1, sizeof *op->failure);
    ASSERT(op->failure != NULL);
    op->failure->status = status;
    (void)snprintf(op->failure->message, sizeof op->failure->message, "%s",
                   message);
}

static void fail_moved(struct session_op *op)
{
    fail(op, BATON_BUSY,
         "another relay has this session now: send one request for it at a "
         "time");
}

static void fail_held(struct session_op *op)
{
    fail(op, BATON_CONFLICT, "another session holds the baton");
    op->failure->reason = REASON_HELD;
}

static void fail_no_right(struct session_op *op)
{
    fail(op, BATON_UNAVAILABLE,
         "this session can't get a right now: try again");
}

/* True if the call's subject, usually the session, doesn't exist. With
 * REASON_NO_LEASE, only this relay's lease is missing. */
static bool reply_is_gone(const struct baton_reply *reply)
{
    return reply->status == BATON_NOT_FOUND && reply->reason != REASON_NO_LEASE;
}

/* Returns false if the reply is OK. Otherwise it ends the operation. */
static bool end_if_refused(struct session_op *op,
                           const struct baton_reply *reply)
{
    if (reply->status == BATON_OK) {
        return false;
    }
    if (reply_is_gone(reply)) {
        op->stage = STAGE_ENDED;
    } else if (reply->reason == REASON_OTHER_LEASE) {
        fail_moved(op);
    } else if (reply->reason == REASON_HELD) {
        fail_held(op);
    } else if (reply->reason == REASON_PARTITION_COUNT &&
               !session_op_params(op)->sessions.repartition) {
        /* On CONFLICT, a worker would retry until its name is free. But waiting
         * cures another number of partitions only while a deploy replaces all
         * workers. */
        fail(op, BATON_INVALID, reply->message);
    } else if (reply->status == BATON_EXPIRED ||
               reply->reason == REASON_NO_LEASE) {
        /* The caller must not take the end of our lease for its session's
         * end. */
        fail(op, BATON_UNAVAILABLE,
             "this relay had lost the cluster: try again");
    } else {
        fail(op, reply->status, reply->message);
        op->retry_ms = backend_retry_ms(op->client, reply);
    }
    return true;
}

/* The session exists, but the key doesn't fit. A wrong handle gets the same
 * answer as that of an ended session, so it reveals nothing. */
static void end_as_foreign(struct session_op *op)
{
    if (session_op_params(op)->op == OP_OPEN) {
        fail(op, BATON_CONFLICT,
             "another session of this device has this tab; after a crash, "
             "the name is free within that session's TTL");
    } else {
        op->stage = STAGE_ENDED;
    }
}

/* --- sessions that no caller wants ---------------------------------------- */

/* True if nobody will read the answer. Unlike job_was_given_up(), this goes by
 * how the caller has closed its connection (struct caller_state). */
static bool has_hung_up(const struct backend_job *job)
{
    return job->caller == NULL || job->caller_state(job->caller).hung_up;
}

static void fail_late(struct session_op *op)
{
    fail(op, BATON_UNAVAILABLE, "this request has waited too long");
}

static void conclude_open(struct session_op *op)
{
    const bool only_try = session_op_params(op)->sessions.only_try;
    const bool hung_up = has_hung_up(op->request->job);
    if (hung_up && op->failure == NULL) {
        fail_late(op);
    } else if (only_try && op->stage == STAGE_READY &&
               session_op_epoch(op, key_baton(&op->key)) == 0) {
        fail_no_right(op);
    }
    if (op->stage == STAGE_FAILED && (hung_up || only_try)) {
        struct http_session *s = http_session_find(op->client, op->key.id);
        http_session_watch(&op->watch, NULL);
        if (key_matches(op, s)) {
            http_session_end_unused(s);
        }
    }
}

/* True if the caller knows of no baton, and has closed the connection on which
 * it waited for one. Callers without stop_ms may rely on their whole TTL. */
static bool waiter_has_left(const struct session_op *op)
{
    static const struct seen_roles none;
    const struct backend_job *job = op->request->job;
    return op->stage == STAGE_READY && op->watch.session->has_stop_ms &&
           resource_is_held(&op->request->waiting_bytes) &&
           memcmp(&op->seen, &none, sizeof none) == 0 &&
           (job->caller == NULL || job->caller_state(job->caller).closed);
}

void session_op_conclude(struct session_op *op)
{
    if (session_op_params(op)->op == OP_OPEN) {
        conclude_open(op);
    } else if (waiter_has_left(op)) {
        /* An answer could give a right, for which a successor would wait. */
        fail(op, BATON_UNAVAILABLE,
             "a renewal waits only while its connection is open");
        http_session_note_hang_up(op->watch.session, op->request->number);
    }
}

/* --- opening -------------------------------------------------------------- */

static void on_probed(struct waiter *w, const struct baton_reply *reply)
{
    struct session_op *op = end_call(w);
    if (reply->status == BATON_INVALID) {
        fail(op, BATON_UNSUPPORTED,
             "the cluster's nodes are too old for such a session, or one "
             "of them has never joined: start and upgrade all of them, or "
             "open it with user, device, ttl_ms and priority only");
    } else if (!end_if_refused(op, reply)) {
        op->client->sessions.successors_wait = true;
    }
}

/* A sealed session's rights are safe only if the cluster makes a successor wait
 * until the former holder has stopped. Old clusters don't, and they also refuse
 * the command Stopped as invalid. So we send a harmless Stopped as a probe: it
 * names an arbitrary group, and session 1 and epoch 1, which never exist.
 *
 * We also send it while we have no lease, because the command makes libbaton
 * open one, and attach() checks the lease's remaining time.
 *
 * Returns true if it has sent the probe. The stage then runs again in the next
 * round. */
static bool probe_if_needed(struct session_op *op)
{
    const struct backend_client *c = op->client;
    if (key_is_plain(&op->key) ||
        (c->sessions.successors_wait && c->lease != 0)) {
        return false;
    }
    const struct baton_handover h = {
        .scope = {session_op_namespace(op), DEFAULT_TAB, NULL},
        .session = 1,
        .epoch = 1};
    const struct baton_call call = begin_call(op, on_probed);
    waiter_submitted(&op->waiter, baton_stopped(c->baton, &call, &h));
    return true;
}

/* If the tab is in use, an earlier request for this open may have succeeded,
 * and its answer was lost. reply->detail has that session's id. The operation
 * goes on with it, and the read or the attach shows whether it fits our key. */
static void on_opened(struct waiter *w, const struct baton_reply *reply)
{
    struct session_op *op = end_call(w);
    const bool is_first_open = op->key.id == 0;
    op->may_reopen = reply->reason == REASON_TAB_IN_USE && is_first_open;
    if (reply->reason == REASON_TAB_IN_USE) {
        op->key.id = (uint64_t)reply->detail;
        op->stage = STAGE_READ;
    } else if (key_is_worker(&op->key) && reply->reason == REASON_DEVICE) {
        fail(op, BATON_UNSUPPORTED,
             "the cluster doesn't know partitions: upgrade all its nodes");
    } else if (!end_if_refused(op, reply)) {
        op->key.id = reply->id;
        op->stage = STAGE_OPENED;
        http_session_opened(op->client, &op->key, session_op_namespace(op));
    }
}

static void open_session(struct session_op *op)
{
    const struct api_request *r = session_op_params(op);
    char tab[NAME_BYTES_MAX + 1];
    char group[BATON_SLOT_GROUP_BYTES];
    uint8_t secret[SECRET_HASH_BYTES];
    Pb__Contender contender = PB__CONTENDER__INIT;
    /* With `replace`, a detached session (one that has lost its lease) gives up
     * its tab's name, so a restarted caller can use the name at once. */
    struct ops_opening more = {.replace = !key_is_plain(&op->key),
                               .stop_ms = r->sessions.stop_ms,
                               .in_order = r->sessions.in_order,
                               .if_vacant = r->sessions.only_try,
                               .transport = PB__TRANSPORT__TRANSPORT_HTTP_API,
                               .process = setting_given(r->sessions.process)};
    struct baton_session_options o = {
        .scope = {session_op_namespace(op), r->user, r->device},
        .tab = tab,
        .secret = secret,
        .capabilities = r->sessions.capabilities,
        .capabilities_n = r->sessions.capabilities_n,
        .observer = r->sessions.observer,
    };
    if ((op->key.traits & TRAIT_SLOT) != 0) {
        /* Each slot of a pool is a group of its own, whose name
         * baton_slot_scope() derives. */
        const struct baton_pool pool = {session_op_namespace(op), r->user,
                                        setting_given(r->sessions.pool)};
        /* The request has one operation for each slot, in order. */
        const uint32_t slot = (uint32_t)(op - op->request->ops);
        if (baton_slot_scope(&pool, slot, group, &o.scope) != BATON_OK) {
            fail(op, BATON_INVALID,
                 "pool: expected a name that pools can have");
            return;
        }
        contender.pool =
            (char *)(uintptr_t)(pool.name != NULL ? pool.name
                                                  : SLOT_POOL_DEFAULT);
        contender.slot = slot;
        contender.device = (char *)(uintptr_t)r->device;
        contender.tab = tab;
        contender.is_role = r->role.name[0] != 0;
        more.contender = &contender;
        more.parent = r->user;
    } else if (key_is_worker(&op->key)) {
        o.scope.device = NULL;
        more.partitions = r->sessions.partitions;
        more.weight = r->sessions.weight;
    }
    key_tab_name(op->key, op->request->job, tab);
    key_cluster_secret(op->key, op->request->job, secret);
    const struct baton_call call = begin_call(op, on_opened);
    op->lease = op->client->lease;
    op->read_ms = client_now_ms();
    waiter_submitted(&op->waiter,
                     ops_open(op->client->baton, &call, &o, more, NULL));
}

/* --- finding the session -------------------------------------------------- */

static void on_attached(struct waiter *w, const struct baton_reply *reply)
{
    struct session_op *op = end_call(w);
    http_session_attach_end(op->client, &op->key, session_op_namespace(op),
                            reply);
    if (reply->reason == REASON_WRONG_SECRET) {
        end_as_foreign(op);
    } else if (!end_if_refused(op, reply)) {
        op->stage = STAGE_READ;
    }
}

static void attach(struct session_op *op)
{
    struct backend_client *c = op->client;
    uint8_t secret[SECRET_HASH_BYTES];
    /* The two checks below protect a sealed session that the caller goes on
     * using, so a request to close skips them. */
    const bool keeps_sealed =
        !key_is_plain(&op->key) && session_op_params(op)->op != OP_CLOSE;
    if (keeps_sealed && job_was_given_up(op->request->job)) {
        fail_late(op);
        return;
    }
    /* The former relay may just have given a whole right (rule 3). Our lease
     * must outlast that, or its end would let a successor begin too early. */
    if (keeps_sealed && baton_right_ms(c->baton) < key_right_ms(&op->key)) {
        fail(op, BATON_UNAVAILABLE,
             "this relay is losing the cluster: try another one");
        return;
    }
    key_cluster_secret(op->key, op->request->job, secret);
    op->attaches_n++;
    http_session_attach_begin(c, &op->key);
    const struct baton_call call = begin_call(op, on_attached);
    Pb__AttachSession command = PB__ATTACH_SESSION__INIT;
    command.session = op->key.id;
    command.secret = codec_binary((struct bytes){secret, BATON_SECRET_BYTES});
    command.transport = PB__TRANSPORT__TRANSPORT_HTTP_API;
    waiter_submitted(&op->waiter,
                     ops_command(c->baton, &call, &command.base, NULL));
}

/* False if the session is certainly not the caller's. For a plain key, the
 * tab's name is the proof, and this function copies the TTL from it. A sealed
 * key without a verified record passes, and the attach then checks it. */
static bool row_fits_key(struct session_op *op, const Pb__SessionInfo *row)
{
    char tab[NAME_BYTES_MAX + 1];
    const struct http_session *s = http_session_find(op->client, op->key.id);
    if (strcmp(row->namespace_, session_op_namespace(op)) != 0) {
        return false;
    }
    if (!key_is_plain(&op->key)) {
        return plain_tab_ttl_ms(row->tab) == 0 &&
               (s == NULL || !http_session_is_verified(s) ||
                key_matches(op, s));
    }
    op->key.ttl_ms = plain_tab_ttl_ms(row->tab);
    key_tab_name(op->key, op->request->job, tab);
    return strcmp(row->tab, tab) == 0;
}

/* The read has found the caller's session on our lease (rule 2). This is where
 * every request renews its session.
 *
 * A waiting renewal may come here twice. With a TTL of 10 s and reads at 0 s
 * and 5 s, the second TTL counts from 1 s (WAIT_CREDIT_DIVISOR). */
static void renew_from_row(struct session_op *op, const Pb__SessionInfo *row,
                           uint64_t revision)
{
    struct http_session *s = http_session_need(op->client, &op->key);
    const uint64_t now_ms = client_now_ms();
    op->renewed_ms = op->renewed_ms != 0 ? op->renewed_ms : now_ms;
    http_session_verify(s, &op->key, session_op_namespace(op));
    http_session_renew(
        s,
        min_u64(now_ms, op->renewed_ms + op->key.ttl_ms / WAIT_CREDIT_DIVISOR));
    http_session_take_row(s, row, revision, op->read_ms);
    http_session_watch(&op->watch, s);
    op->lease = row->lease;
    op->may_reopen = false;
    op->policy_read = false;
    op->acted = false;
    op->stage = STAGE_ACT;
}

/* Except for a close, an operation attaches at most once, and never after it
 * has found the session here. If the session moves away after that, the caller
 * uses another relay, and two relays must not keep taking it from each
 * other. */
static bool may_attach(const struct session_op *op)
{
    return session_op_params(op)->op == OP_CLOSE
               ? op->attaches_n < CLOSE_ATTACHES_MAX
               : op->attaches_n == 0 && op->renewed_ms == 0;
}

/* Chooses the next stage from the session's row. An unverified sealed key needs
 * an attach even on our own lease, because only the cluster can check it. */
static void on_read(struct waiter *w, const struct baton_reply *reply)
{
    struct session_op *op = end_call(w);
    const struct backend_client *c = op->client;
    if (end_if_refused(op, reply)) {
        return;
    }
    const Pb__SessionInfo *row = http_session_polled_row(c);
    if (row == NULL) {
        op->stage = STAGE_ENDED;
        return;
    }
    struct http_session *s = http_session_find(c, op->key.id);
    if (!row_fits_key(op, row)) {
        end_as_foreign(op);
    } else if (op->end_count_at_read != http_session_end_count(c, op->key.id)) {
        /* Perhaps the node read the row, the session was then closed, and we
         * heard of the close first. The row must not revive the record. */
        op->stage = STAGE_READ;
    } else if (s != NULL && http_session_awaits_close(s)) {
        http_session_watch(&op->watch, s);
        op->stage = STAGE_AWAIT_CLOSE;
    } else if (row->lease == c->lease && !row->detached &&
               (key_is_plain(&op->key) || key_matches(op, s))) {
        renew_from_row(op, row, reply->revision);
    } else if (may_attach(op)) {
        op->stage = STAGE_ATTACH;
    } else {
        fail_moved(op);
    }
}

static void read_session(struct session_op *op)
{
    const struct baton_query q = {.session = op->key.id};
    const struct http_session *s = http_session_find(op->client, op->key.id);
    const struct baton_call call = begin_call(op, on_read);
    op->stage = STAGE_READ;
    op->end_count_at_read = http_session_end_count(op->client, op->key.id);
    op->invalidations_at_read = s != NULL ? s->invalidations : 0;
    op->read_ms = client_now_ms();
    waiter_submitted(&op->waiter,
                     baton_sessions(op->client->baton, &call, &q, NULL));
}

/* --- commands ------------------------------------------------------------- */

static void on_acted(struct waiter *w, const struct baton_reply *reply)
{
    struct session_op *op = end_call(w);
    const bool yields = session_command_is_yield(op->action);
    op->passed_state |= reply->status == BATON_OK &&
                        (yields || (op->action == ACT_CLOSE &&
                                    !session_op_params(op)->sessions.detach));
    if (op->action == ACT_CLOSE) {
        op->request->states_lost += http_session_report_lost(reply);
        if (reply->reason == REASON_OTHER_LEASE ||
            reply->reason == REASON_ATTACHMENT) {
            /* A late renewal has moved the session. */
            op->stage = STAGE_READ;
        } else if (!end_if_refused(op, reply)) {
            op->stage = STAGE_ENDED;
        }
        return;
    }
    /* LIMIT would deny the effect of the request's earlier commands. */
    if (reason_is_throttle(reply->reason) &&
        (op->acted || session_op_params(op)->op == OP_OPEN)) {
        fail(op, BATON_UNKNOWN,
             "the namespace's write rate allowed only a part of this request: "
             "repeat it");
        return;
    }
    /* A yield that comes after the hand-off's end is no error. A confirmation
     * follows instead, and the next read shows the outcome. */
    const bool late =
        yields && (reply->status == BATON_STALE_EPOCH ||
                   reply->status == BATON_CONFLICT || reply_is_gone(reply));
    if (late || !end_if_refused(op, reply)) {
        op->yielded[session_command_baton(op->action)] |= yields && !late;
        op->acted = true;
        op->action++;
    }
}

/* --- reads for the answer ------------------------------------------------- */

static void on_policy(struct waiter *w, const struct baton_reply *reply)
{
    struct session_op *op = end_call(w);
    if (end_if_refused(op, reply)) {
        return;
    }
    const Pb__ClientMessage *m =
        (const Pb__ClientMessage *)client_polled(op->client->baton);
    const bool known = m != NULL &&
                       m->result_case == PB__CLIENT_MESSAGE__RESULT_POLICY &&
                       m->policy->policy != NULL;
    op->policy_yield_ms = known ? m->policy->policy->yield_ms : 0;
    op->policy_read = true;
}

/* The holder may be the new session itself, which waits for a former holder. */
static void on_holder(struct waiter *w, const struct baton_reply *reply)
{
    struct session_op *op = end_call(w);
    const bool granted_meanwhile =
        op->watch.session != NULL &&
        session_op_role(op, key_baton(&op->key))->epoch != 0;
    if (granted_meanwhile) {
        return;
    }
    if (reply->status == BATON_OK && reply->session != 0) {
        fail_held(op);
    } else {
        fail_no_right(op);
    }
}

/* A `try` has opened a session that doesn't lead. The baton may be held,
 * because an older cluster opens the session anyway. But it may also be free,
 * while a detached session blocks the device. The caller must not skip its work
 * then. */
static void read_holder(struct session_op *op)
{
    const struct baton_query q = {
        .scope = session_command_handover(op, key_baton(&op->key), 0).scope};
    const struct baton_call call = begin_call(op, on_holder);
    waiter_submitted(&op->waiter,
                     baton_leader(op->client->baton, &call, &q, NULL));
}

static void on_state(struct waiter *w, const struct baton_reply *reply)
{
    struct session_op *op = end_call(w);
    struct predecessor_state *state = &op->states[op->fetching];
    if (reply->status == BATON_STALE_EPOCH || reply_is_gone(reply) ||
        reply->reason == REASON_OTHER_SCOPE) {
        op->stage = STAGE_READ; /* the state or the epoch is over */
    } else if (!end_if_refused(op, reply) && reply->state_n > 0) {
        state->data = malloc(reply->state_n);
        ASSERT(state->data != NULL);
        state->n = reply->state_n;
        memcpy(state->data, reply->state, state->n);
    }
}

/* Fetches the data that the baton's former holder has left, once for each grant
 * that the caller hasn't seen yet. An answer in the first release's form
 * (plain, and not `detailed`) has no field for it. Returns true if it has made
 * a call. */
static bool fetch_state_if_needed(struct session_op *op,
                                  enum session_baton baton)
{
    struct predecessor_state *state = &op->states[baton];
    const uint32_t bytes = session_op_role(op, baton)->state_bytes;
    const uint64_t epoch = session_op_epoch(op, baton);
    if (bytes == 0 || epoch == 0 || epoch == op->seen.epochs[baton] ||
        epoch == state->epoch ||
        (key_is_plain(&op->key) && !session_op_params(op)->sessions.detailed)) {
        return false;
    }
    free(state->data);
    *state = (struct predecessor_state){
        .epoch = epoch,
        .withheld = op->request->state_bytes + bytes > STATES_BYTES_MAX};
    if (state->withheld) {
        return false;
    }
    op->request->state_bytes += bytes;
    op->fetching = baton;
    const struct baton_handover h = session_command_handover(op, baton, epoch);
    const struct baton_call call = begin_call(op, on_state);
    waiter_submitted(&op->waiter,
                     baton_state(op->client->baton, &call, &h, NULL));
    return true;
}

/* --- steps ---------------------------------------------------------------- */

/* Makes the next call that the answer still needs: a new read if the row is
 * stale, the policy for a plain holder, the holder after a failed `try`, or a
 * state. Without a call, the operation can be answered. */
static void step_ready(struct session_op *op)
{
    const struct http_session *s = op->watch.session;
    op->stage = STAGE_READY;
    if (s == NULL || op->acted || http_session_awaits_close(s) ||
        s->invalidations != op->invalidations_at_read) {
        read_session(op);
    } else if (key_is_plain(&op->key) && s->roles[OF_GROUP].epoch != 0 &&
               !op->policy_read) {
        const struct baton_query q = {
            .scope = {session_op_namespace(op), NULL, NULL}};
        const struct baton_call call = begin_call(op, on_policy);
        waiter_submitted(&op->waiter,
                         baton_policy(op->client->baton, &call, &q, NULL));
    } else if (session_op_params(op)->sessions.only_try &&
               session_op_role(op, key_baton(&op->key))->epoch == 0) {
        read_holder(op);
    } else if (key_is_worker(&op->key)) {
        (void)fetch_state_if_needed(op, OF_PARTITION);
    } else if (!fetch_state_if_needed(op, OF_GROUP)) {
        (void)fetch_state_if_needed(op, OF_DEVICE);
    }
}

static void step_attach(struct session_op *op)
{
    const struct http_session *s = http_session_find(op->client, op->key.id);
    if (s != NULL && http_session_awaits_close(s)) {
        read_session(op); /* our close must not land behind the attach */
    } else if (!probe_if_needed(op)) {
        attach(op);
    }
}

/* Sends the request's next command. If the record was freed meanwhile, a read
 * must first show whether the session still exists. */
static void step_act(struct session_op *op)
{
    if (op->watch.session == NULL) {
        read_session(op);
        return;
    }
    while (op->action < ACT_END && !session_command_is_wanted(op)) {
        op->action++;
    }
    if (op->action == ACT_END) {
        step_ready(op);
        return;
    }
    const struct baton_call call = begin_call(op, on_acted);
    waiter_submitted(&op->waiter, session_command_send(op, &call));
}

/* A free lock costs one round trip to the cluster. The open has put the session
 * on our lease after the request's arrival, which is all that rule 2 needs from
 * a read. An epoch that equals the session's id is from the same entry of the
 * log. If the event of such a grant is here, the record has the role, and the
 * request has the rest of the row. */
static void step_opened(struct session_op *op)
{
    struct api_request *r = &op->request->job->request;
    const struct http_session *s = http_session_find(op->client, op->key.id);
    const bool is_lock =
        (op->key.traits & ~(uint32_t)TRAIT_LONG_RIGHT) == TRAIT_SEALED;
    if (!is_lock || !key_matches(op, s) ||
        s->roles[OF_GROUP].epoch != op->key.id ||
        op->lease != op->client->lease || http_session_awaits_close(s)) {
        read_session(op);
        return;
    }
    Pb__SessionInfo row = PB__SESSION_INFO__INIT;
    row.group = r->user;
    row.device = r->device;
    row.lease = op->lease;
    row.stop_ms = r->sessions.stop_ms;
    /* This row has no roles, so it must count as older than all events. */
    renew_from_row(op, &row, op->key.id - 1);
    step_act(op);
}

/* The relay closes an expired session, and retries until that frees the record.
 * Each failure raises the end count. An operation waits for only one attempt's
 * outcome, so that its caller gets an answer while the cluster is silent. */
static bool close_failed_since_read(const struct session_op *op)
{
    return http_session_close_in_doubt(op->watch.session) &&
           op->end_count_at_read !=
               http_session_end_count(op->client, op->key.id);
}

void session_op_step(struct session_op *op)
{
    /* A caller hangs up during an open, and repeats it. The repeat finds the
     * first request's session, which session_op_conclude() then closes.
     * So the repeat starts over. Its key keeps the closed session's id, by
     * which on_opened() knows not to allow a third open. */
    if (op->stage == STAGE_ENDED && op->may_reopen) {
        http_session_watch(&op->watch, NULL);
        *op = (struct session_op){.request = op->request,
                                  .client = op->client,
                                  .key = op->key,
                                  .watch = op->watch,
                                  .stage = STAGE_OPEN};
    }
    switch (op->stage) {
    case STAGE_OPEN:
        if (has_hung_up(op->request->job)) {
            fail_late(op);
        } else if (!probe_if_needed(op)) {
            open_session(op);
        }
        break;
    case STAGE_OPENED:
        step_opened(op);
        break;
    case STAGE_ATTACH:
        step_attach(op);
        break;
    case STAGE_READ:
        read_session(op);
        break;
    case STAGE_AWAIT_CLOSE:
        if (op->watch.session == NULL) {
            read_session(op);
        } else if (close_failed_since_read(op)) {
            fail(op, BATON_UNAVAILABLE,
                 "the cluster doesn't answer: try again");
        }
        break;
    case STAGE_ACT:
        step_act(op);
        break;
    case STAGE_READY:
        step_ready(op);
        break;
    case STAGE_ENDED:
    case STAGE_FAILED:
        break;
    }
}

void session_op_begin(struct session_op *op)
{
    struct http_session *s = http_session_find(op->client, op->key.id);
    op->watch.wakes = &op->request->woken;
    op->stage = session_op_params(op)->op == OP_OPEN ? STAGE_OPEN : STAGE_READ;
    if (op->stage == STAGE_OPEN && job_was_given_up(op->request->job)) {
        fail_late(op);
    }
    if (key_matches(op, s)) {
        http_session_note_request(s, op->request->number);
    }
    /* The caller's close skips the read, so that the next holder begins sooner.
     * If the session has moved to another relay, the cluster refuses the close,
     * and on_acted() falls back to a read. The close needs the attachment,
     * which a record lacks between its first attach and the next read. */
    if (session_op_params(op)->op == OP_CLOSE && !key_is_plain(&op->key) &&
        key_matches(op, s) && s->attachment != 0) {
        http_session_watch(&op->watch, s);
        op->stage = STAGE_ACT;
    }
}

void session_op_fini(struct session_op *op)
{
    http_session_watch(&op->watch, NULL);
    for (enum session_baton baton = 0; baton < BATONS_N; baton++) {
        free(op->states[baton].data);
    }
    free(op->failure);
}
