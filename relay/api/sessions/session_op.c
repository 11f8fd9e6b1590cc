#include "relay/api/sessions/session_op.h"

#include <stdlib.h>
#include <string.h>

#include "client/calls/calls.h"
#include "client/events.h"
#include "client/system.h"

/* A close takes its session back from renewals that cross it. */
#define CLOSE_ATTACHES_MAX 3
/* A request that is older, and whose caller has closed its side, opens and
 * moves no session. */
#define GIVEN_UP_MS 1000
/* of all states in one answer */
#define STATES_BYTES_MAX (1u << 20)
/* A renewal that waits prolongs its session by up to this part of the TTL. */
#define WAIT_CREDIT_DIVISOR 10

/* --- callers that have left ----------------------------------------------- */

static bool was_given_up(const struct backend_job *job)
{
    if (job->caller == NULL) {
        return true;
    }
    const struct caller_state caller = job->look(job->caller);
    return caller.closed && caller.waited_ms >= GIVEN_UP_MS;
}

static bool has_hung_up(const struct backend_job *job)
{
    return job->caller == NULL || job->look(job->caller).hung_up;
}

static void fail_late(struct session_op *p)
{
    session_op_fail(p, BATON_UNAVAILABLE, "this request has waited too long");
}

void session_op_undo_abandoned(struct session_op *p)
{
    if (session_op_request(p)->op != OP_OPEN || !has_hung_up(p->request->job)) {
        return;
    }
    struct http_session *s = http_session_find(p->client, p->key.id);
    http_session_watch(&p->watch, NULL);
    if (p->failure == NULL) {
        fail_late(p);
    }
    if (session_op_owns(p, s)) {
        http_session_end_unused(s);
    }
}

/* --- opening -------------------------------------------------------------- */

static void on_probed(struct waiter *w, const struct baton_reply *reply)
{
    struct session_op *p = session_op_answered(w);
    if (reply->status == BATON_INVALID) {
        session_op_fail(
            p, BATON_UNSUPPORTED,
            "the cluster's nodes are too old for such a session, or one "
            "of them has never joined: start and upgrade all of them, or "
            "open it with user, device, ttl_ms and priority only");
    } else if (!session_op_refused(p, reply)) {
        p->client->sessions.successors_wait = true;
    }
}

/* A sealed session's rights rely on successors that wait. A cluster knows that
 * rule if it takes the command Stopped, here for an epoch that no session can
 * have. The command also opens the lease. Returns true if it's under way. */
static bool probes(struct session_op *p)
{
    const struct backend_client *c = p->client;
    if (p->key.traits == 0 || (c->sessions.successors_wait && c->lease != 0)) {
        return false;
    }
    const struct baton_handover h = {
        .scope = {session_op_namespace(p), SESSION_DEFAULT_TAB, NULL},
        .session = 1,
        .epoch = 1};
    const struct baton_call call = session_op_call(p, on_probed);
    waiter_submitted(&p->waiter, baton_stopped(c->baton, &call, &h));
    return true;
}

static void on_opened(struct waiter *w, const struct baton_reply *reply)
{
    struct session_op *p = session_op_answered(w);
    p->may_reopen = reply->reason == REASON_TAB_IN_USE && p->key.id == 0;
    if (reply->reason == REASON_TAB_IN_USE) {
        p->key.id = (uint64_t)reply->detail;
        p->stage = STAGE_READ;
    } else if (key_is_worker(&p->key) && reply->reason == REASON_DEVICE) {
        session_op_fail(
            p, BATON_UNSUPPORTED,
            "the cluster doesn't know partitions: upgrade all its nodes");
    } else if (!session_op_refused(p, reply)) {
        p->key.id = reply->id;
        p->stage = STAGE_READ;
        struct http_session *s = http_session_need(p->client, &p->key);
        if (!s->verified && !s->expected && s->attaching_n == 0) {
            /* Its events may have come first, and made us assume the worst. */
            s->ends_ms = 0;
            s->inherited_until_ms = 0;
        }
        http_session_verify(s, &p->key, session_op_namespace(p));
        http_session_renew(s, client_now_ms());
    }
}

static void open_session(struct session_op *p)
{
    const struct api_request *r = session_op_request(p);
    char tab[NAME_BYTES_MAX + 1];
    char group[BATON_SLOT_GROUP_BYTES];
    uint8_t secret[SESSION_SECRET_BYTES];
    struct ops_opening more = {.replace = p->key.traits != 0};
    struct baton_session_options o = {
        .scope = {session_op_namespace(p), r->user, r->device},
        .tab = tab,
        .secret = secret,
        .capabilities = r->sessions.capabilities,
        .capabilities_n = r->sessions.capabilities_n,
        .observer = r->sessions.observer,
    };
    if ((p->key.traits & TRAIT_SLOT) != 0) {
        const struct baton_pool pool = {session_op_namespace(p), r->user,
                                        setting_given(r->sessions.pool)};
        const uint32_t slot = (uint32_t)(p - p->request->ops);
        if (baton_slot_scope(&pool, slot, group, &o.scope) != BATON_OK) {
            session_op_fail(p, BATON_INVALID,
                            "pool: expected a name that pools can have");
            return;
        }
        more.parent = r->user;
    } else if (key_is_worker(&p->key)) {
        o.scope.device = NULL;
        more.partitions = r->sessions.partitions;
        more.weight = r->sessions.weight;
    }
    session_op_tab(p, tab);
    session_op_secret(p, secret);
    const struct baton_call call = session_op_call(p, on_opened);
    waiter_submitted(&p->waiter,
                     ops_open(p->client->baton, &call, &o, more, NULL));
}

/* --- finding the session -------------------------------------------------- */

static void on_attached(struct waiter *w, const struct baton_reply *reply)
{
    struct session_op *p = session_op_answered(w);
    struct http_session *s = http_session_find(p->client, p->key.id);
    if (s != NULL && s->attaching_n > 0) {
        s->attaching_n--;
    }
    if (reply->status == BATON_OK || reply->status == BATON_UNKNOWN) {
        s = http_session_need(p->client, &p->key);
        s->expected = reply->status == BATON_UNKNOWN;
        if (!s->expected) {
            http_session_verify(s, &p->key, session_op_namespace(p));
        }
        http_session_inherit(s);
    } else if (s != NULL) {
        http_session_not_attached(s);
    }
    if (reply->reason == REASON_WRONG_SECRET) {
        session_op_foreign(p);
    } else if (!session_op_refused(p, reply)) {
        p->stage = STAGE_READ;
    }
}

static void attach(struct session_op *p)
{
    struct backend_client *c = p->client;
    uint8_t secret[SESSION_SECRET_BYTES];
    const bool stays =
        p->key.traits != 0 && session_op_request(p)->op != OP_CLOSE;
    if (stays && was_given_up(p->request->job)) {
        fail_late(p);
        return;
    }
    /* The end of our lease would cut off the right from its last relay. */
    if (stays && baton_right_ms(c->baton) < key_right_ms(&p->key)) {
        session_op_fail(p, BATON_UNAVAILABLE,
                        "this relay is losing the cluster: try another one");
        return;
    }
    session_op_secret(p, secret);
    p->attaches_n++;
    http_session_need(c, &p->key)->attaching_n++;
    const struct baton_call call = session_op_call(p, on_attached);
    waiter_submitted(&p->waiter, baton_session_attach(c->baton, &call,
                                                      p->key.id, secret, NULL));
}

/* False: it isn't the caller's. Sets a plain key's TTL. */
static bool may_be_callers(struct session_op *p, const Pb__SessionInfo *row)
{
    char tab[NAME_BYTES_MAX + 1];
    const struct http_session *s = http_session_find(p->client, p->key.id);
    if (strcmp(row->namespace_, session_op_namespace(p)) != 0) {
        return false;
    }
    if (p->key.traits != 0) {
        return plain_tab_ttl_ms(row->tab) == 0 &&
               (s == NULL || !s->verified || session_op_owns(p, s));
    }
    p->key.ttl_ms = plain_tab_ttl_ms(row->tab);
    session_op_tab(p, tab);
    return strcmp(row->tab, tab) == 0;
}

static void take_own(struct session_op *p, const Pb__ClientMessage *m)
{
    const Pb__SessionInfo *row = m->sessions->sessions[0];
    struct http_session *s = http_session_need(p->client, &p->key);
    const uint64_t now_ms = client_now_ms();
    p->renewed_ms = p->renewed_ms != 0 ? p->renewed_ms : now_ms;
    http_session_verify(s, &p->key, session_op_namespace(p));
    http_session_renew(
        s,
        min_u64(now_ms, p->renewed_ms + p->key.ttl_ms / WAIT_CREDIT_DIVISOR));
    http_session_take_row(s, row, m->revision, p->read_ms);
    http_session_watch(&p->watch, s);
    p->lease = row->lease;
    p->may_reopen = false;
    p->policy_read = false;
    p->acted = false;
    p->stage = STAGE_ACT;
}

static void on_read(struct waiter *w, const struct baton_reply *reply)
{
    struct session_op *p = session_op_answered(w);
    const struct backend_client *c = p->client;
    if (session_op_refused(p, reply)) {
        return;
    }
    const Pb__ClientMessage *m =
        (const Pb__ClientMessage *)client_polled(c->baton);
    if (m == NULL || m->result_case != PB__CLIENT_MESSAGE__RESULT_SESSIONS ||
        m->sessions->n_sessions != 1) {
        p->stage = STAGE_ENDED;
        return;
    }
    const Pb__SessionInfo *row = m->sessions->sessions[0];
    struct http_session *s = http_session_find(c, p->key.id);
    if (!may_be_callers(p, row)) {
        session_op_foreign(p);
    } else if (p->ends != http_session_ends(c, p->key.id)) {
        p->stage = STAGE_READ;
    } else if (s != NULL && http_session_awaits_close(s)) {
        http_session_watch(&p->watch, s);
        p->stage = STAGE_AWAIT_CLOSE;
    } else if (row->lease == c->lease && !row->detached &&
               (p->key.traits == 0 || session_op_owns(p, s))) {
        take_own(p, m);
    } else if (session_op_request(p)->op == OP_CLOSE
                   ? p->attaches_n < CLOSE_ATTACHES_MAX
                   : p->attaches_n == 0 && p->renewed_ms == 0) {
        p->stage = STAGE_ATTACH;
    } else {
        session_op_moved(p);
    }
}

static void read_session(struct session_op *p)
{
    const struct baton_query q = {.session = p->key.id};
    const struct http_session *s = http_session_find(p->client, p->key.id);
    const struct baton_call call = session_op_call(p, on_read);
    p->stage = STAGE_READ;
    p->ends = http_session_ends(p->client, p->key.id);
    p->invalidations = s != NULL ? s->invalidations : 0;
    p->read_ms = client_now_ms();
    waiter_submitted(&p->waiter,
                     baton_sessions(p->client->baton, &call, &q, NULL));
}

/* --- commands ------------------------------------------------------------- */

static struct baton_handover handover_of(const struct session_op *p,
                                         enum session_baton baton,
                                         uint64_t epoch)
{
    const struct http_session *s = p->watch.session;
    const char *device = key_is_worker(&p->key)
                             ? session_op_request(p)->sessions.partition_name
                             : s->names[2];
    return (struct baton_handover){
        .scope = {s->names[0], s->names[1], baton == OF_DEVICE ? device : NULL},
        .session = p->key.id,
        .epoch = epoch,
        .state = session_op_request(p)->data.data,
        .state_n = session_op_request(p)->data.n};
}

/* Returns the epoch under which the caller says that it has stopped. */
static uint64_t stopped_epoch(const struct session_op *p,
                              enum session_baton baton)
{
    const struct api_request *r = session_op_request(p);
    if (r->op != OP_YIELD || !key_uses(&p->key, baton)) {
        return 0;
    }
    return baton == key_baton(&p->key) ? r->epoch : r->sessions.device_epoch;
}

/* A caller without a right to its device's baton yields it with the group's. */
static bool may_yield(const struct session_op *p, enum session_baton baton)
{
    const struct http_role *role = session_op_role(p, baton);
    const enum session_baton named =
        key_uses(&p->key, baton) ? baton : key_baton(&p->key);
    return role->epoch != 0 && role->yield_until_ms != 0 &&
           stopped_epoch(p, named) != 0 &&
           (p->yielded[named] ||
            stopped_epoch(p, named) == session_op_role(p, named)->epoch);
}

static enum session_baton baton_of(enum session_op_action action)
{
    return action == ACT_YIELD_GROUP || action == ACT_CONFIRM_GROUP ? OF_GROUP
                                                                    : OF_DEVICE;
}

static bool is_wanted(const struct session_op *p)
{
    const struct api_request *r = session_op_request(p);
    const enum session_baton baton = baton_of(p->action);
    switch (p->action) {
    case ACT_CLOSE:
        return r->op == OP_CLOSE;
    case ACT_UPDATE:
        return r->op == OP_UPDATE &&
               (r->sessions.capabilities_n > 0 || r->sessions.set_observer);
    case ACT_FEATURES:
        return r->sessions.set_features &&
               (r->op == OP_UPDATE || r->sessions.features_bytes > 0);
    case ACT_WEIGHT:
        return r->op == OP_UPDATE && r->sessions.set_weight;
    case ACT_YIELD_GROUP:
    case ACT_YIELD_DEVICE:
        return may_yield(p, baton);
    case ACT_CONFIRM_GROUP:
    case ACT_CONFIRM_DEVICE:
        return stopped_epoch(p, baton) != 0 && !p->yielded[baton];
    case ACT_END:
        break;
    }
    return false;
}

static void on_acted(struct waiter *w, const struct baton_reply *reply)
{
    struct session_op *p = session_op_answered(w);
    const bool yields =
        p->action == ACT_YIELD_GROUP || p->action == ACT_YIELD_DEVICE;
    if (p->action == ACT_CLOSE) {
        if (reply->reason == REASON_OTHER_LEASE) {
            p->stage =
                STAGE_READ; /* a late renewal has attached it elsewhere */
        } else if (!session_op_refused(p, reply)) {
            p->stage = STAGE_ENDED;
        }
        return;
    }
    /* A yield may come too late; the read tells what has become of it. */
    const bool late =
        yields && (reply->status == BATON_STALE_EPOCH ||
                   reply->status == BATON_CONFLICT || reply_is_gone(reply));
    if (late || !session_op_refused(p, reply)) {
        p->yielded[baton_of(p->action)] |= yields && !late;
        p->acted = true;
        p->action++;
    }
}

static enum baton_status command(const struct session_op *p,
                                 const struct baton_call *call)
{
    const struct api_request *r = session_op_request(p);
    const struct session_request *s = &r->sessions;
    const enum session_baton baton = baton_of(p->action);
    struct baton *b = p->client->baton;
    if (p->action == ACT_CLOSE) {
        return s->detach ? http_session_detach(p->watch.session, call)
                         : baton_session_close(b, call, p->key.id, r->data.data,
                                               r->data.n);
    }
    if (p->action == ACT_WEIGHT) {
        return baton_worker_weight(b, call, p->key.id, s->weight);
    }
    if (p->action == ACT_UPDATE) {
        const struct baton_session_changes changes = {
            s->capabilities, s->capabilities_n, s->set_observer, s->observer};
        return baton_session_update(b, call, p->key.id, &changes);
    }
    if (p->action == ACT_FEATURES) {
        char *names[FEATURES_MAX];
        const size_t n = features_split(
            (struct bytes){(const uint8_t *)s->features, s->features_bytes},
            names);
        return baton_session_features(b, call, p->key.id,
                                      (const char *const *)names, n);
    }
    if (p->action == ACT_YIELD_GROUP || p->action == ACT_YIELD_DEVICE) {
        const struct baton_handover h =
            handover_of(p, baton, session_op_role(p, baton)->epoch);
        return baton_yield(b, call, &h, NULL);
    }
    const struct baton_handover h =
        handover_of(p, baton, stopped_epoch(p, baton));
    return baton_stopped(b, call, &h);
}

/* --- what the answer needs ------------------------------------------------ */

static void on_policy(struct waiter *w, const struct baton_reply *reply)
{
    struct session_op *p = session_op_answered(w);
    if (session_op_refused(p, reply)) {
        return;
    }
    const Pb__ClientMessage *m =
        (const Pb__ClientMessage *)client_polled(p->client->baton);
    const bool known = m != NULL &&
                       m->result_case == PB__CLIENT_MESSAGE__RESULT_POLICY &&
                       m->policy->policy != NULL;
    p->policy_yield_ms = known ? m->policy->policy->yield_ms : 0;
    p->policy_read = true;
}

static void on_state(struct waiter *w, const struct baton_reply *reply)
{
    struct session_op *p = session_op_answered(w);
    struct predecessor_state *state = &p->states[p->fetching];
    if (reply->status == BATON_STALE_EPOCH || reply_is_gone(reply) ||
        reply->reason == REASON_OTHER_SCOPE) {
        p->stage = STAGE_READ; /* the state or the epoch is over */
    } else if (!session_op_refused(p, reply) && reply->state_n > 0) {
        state->data = malloc(reply->state_n);
        ASSERT(state->data != NULL);
        state->n = reply->state_n;
        memcpy(state->data, reply->state, state->n);
    }
}

/* Returns true if it has asked for the state of a grant that is news. */
static bool fetches_state(struct session_op *p, enum session_baton baton)
{
    struct predecessor_state *state = &p->states[baton];
    const uint32_t bytes = session_op_role(p, baton)->state_bytes;
    const uint64_t epoch = session_op_epoch(p, baton);
    if (bytes == 0 || epoch == 0 || epoch == p->seen.epochs[baton] ||
        epoch == state->epoch ||
        (p->key.traits == 0 && !session_op_request(p)->sessions.detailed)) {
        return false;
    }
    free(state->data);
    *state = (struct predecessor_state){
        .epoch = epoch,
        .withheld = p->request->state_bytes + bytes > STATES_BYTES_MAX};
    if (state->withheld) {
        return false;
    }
    p->request->state_bytes += bytes;
    p->fetching = baton;
    const struct baton_handover h = handover_of(p, baton, epoch);
    const struct baton_call call = session_op_call(p, on_state);
    waiter_submitted(&p->waiter,
                     baton_state(p->client->baton, &call, &h, NULL));
    return true;
}

static void step_ready(struct session_op *p)
{
    const struct http_session *s = p->watch.session;
    p->stage = STAGE_READY;
    if (s == NULL || p->acted || http_session_awaits_close(s) ||
        s->invalidations != p->invalidations) {
        read_session(p);
    } else if (p->key.traits == 0 && s->roles[OF_GROUP].epoch != 0 &&
               !p->policy_read) {
        const struct baton_query q = {
            .scope = {session_op_namespace(p), NULL, NULL}};
        const struct baton_call call = session_op_call(p, on_policy);
        waiter_submitted(&p->waiter,
                         baton_policy(p->client->baton, &call, &q, NULL));
    } else if (!fetches_state(p, OF_GROUP)) {
        (void)fetches_state(p, OF_DEVICE);
    }
}

static void step_attach(struct session_op *p)
{
    const struct http_session *s = http_session_find(p->client, p->key.id);
    if (s != NULL && http_session_awaits_close(s)) {
        read_session(p); /* our close must not land behind the attach */
    } else if (!probes(p)) {
        attach(p);
    }
}

static void step_act(struct session_op *p)
{
    if (p->watch.session == NULL) {
        read_session(p);
        return;
    }
    while (p->action < ACT_END && !is_wanted(p)) {
        p->action++;
    }
    if (p->action == ACT_END) {
        step_ready(p);
        return;
    }
    const struct baton_call call = session_op_call(p, on_acted);
    waiter_submitted(&p->waiter, command(p, &call));
}

void session_op_step(struct session_op *p)
{
    /* A repeated open may meet the session of the first one as that is undone.
     */
    if (p->stage == STAGE_ENDED && p->may_reopen) {
        http_session_watch(&p->watch, NULL);
        *p = (struct session_op){.request = p->request,
                                 .client = p->client,
                                 .key = p->key,
                                 .watch = p->watch,
                                 .stage = STAGE_OPEN};
    }
    switch (p->stage) {
    case STAGE_OPEN:
        if (has_hung_up(p->request->job)) {
            fail_late(p);
        } else if (!probes(p)) {
            open_session(p);
        }
        break;
    case STAGE_ATTACH:
        step_attach(p);
        break;
    case STAGE_READ:
        read_session(p);
        break;
    case STAGE_AWAIT_CLOSE:
        if (p->watch.session == NULL) {
            read_session(p);
        } else if (p->watch.session->doomed &&
                   p->ends != http_session_ends(p->client, p->key.id)) {
            session_op_fail(p, BATON_UNAVAILABLE,
                            "the cluster doesn't answer: try again");
        }
        break;
    case STAGE_ACT:
        step_act(p);
        break;
    case STAGE_READY:
        step_ready(p);
        break;
    case STAGE_ENDED:
    case STAGE_FAILED:
        break;
    }
}

void session_op_begin(struct session_op *p)
{
    struct http_session *s = http_session_find(p->client, p->key.id);
    p->watch.wakes = &p->request->woken;
    p->stage = session_op_request(p)->op == OP_OPEN ? STAGE_OPEN : STAGE_READ;
    if (p->stage == STAGE_OPEN && was_given_up(p->request->job)) {
        fail_late(p);
    }
    /* A successor waits, and the close itself finds out about a move. */
    if (session_op_request(p)->op == OP_CLOSE && p->key.traits != 0 &&
        session_op_owns(p, s)) {
        http_session_watch(&p->watch, s);
        p->stage = STAGE_ACT;
    }
}

void session_op_fini(struct session_op *p)
{
    http_session_watch(&p->watch, NULL);
    free(p->states[OF_GROUP].data);
    free(p->states[OF_DEVICE].data);
    free(p->failure);
}
