#include <stdio.h>

#include "domain/feature.h"
#include "node/node_state.h"
#include "session/table/slot_contenders.h"

/* From this size on, a page of shared data may have to wait. */
#define LARGE_PAGE_BYTES (16u << 10)
/* As many watches as libbaton can have. */
#define STALLED_WATCHES_MAX 1024u

size_t answer_caps(const struct capabilities *caps, struct arena *a,
                   Pb__Capability ***out)
{
    size_t n = (size_t)__builtin_popcount(caps->known);
    *out = NULL;
    if (n == 0) {
        return 0;
    }
    Pb__Capability *all = arena_alloc(a, n * sizeof *all);
    Pb__Capability **list = arena_alloc(a, n * sizeof *list);
    if (all == NULL || list == NULL) {
        return 0;
    }
    size_t i = 0;
    for (uint32_t key = CAP_BATTERY; key < CAP_END; key++) {
        if ((caps->known >> key) & 1) {
            pb__capability__init(&all[i]);
            all[i].key = (Pb__CapabilityKey)key;
            all[i].value = capability_value(caps, (enum capability)key);
            list[i] = &all[i];
            i++;
        }
    }
    ASSERT(i == n);
    *out = list;
    return n;
}

size_t answer_features(struct bytes features, struct arena *a, char ***out)
{
    *out = features.n == 0 ? NULL : arena_alloc(a, FEATURES_MAX * sizeof **out);
    return *out == NULL ? 0 : features_split(features, *out);
}

Pb__Contender *answer_contender(const struct contender_names *names,
                                struct arena *a)
{
    Pb__Contender *m = arena_alloc(a, sizeof *m);
    if (m != NULL) {
        *m = slot_contender_to_message(names);
    }
    return m;
}

static uint64_t since_ms_of(const struct scope_view *scope, uint64_t time_ms)
{
    return scope->session != 0 && time_ms > scope->granted_ms
               ? time_ms - scope->granted_ms
               : 0;
}

void answer_scope(const struct scope_view *scope, uint64_t time_ms,
                  Pb__LeaderResult *out, Pb__Path *out_path)
{
    pb__path__init(out_path);
    out_path->namespace_ = answer_text(scope->namespace_name);
    out_path->group = answer_text(scope->group);
    if (!scope->group_scope) {
        out_path->device = answer_text(scope->device);
    }
    pb__leader_result__init(out);
    out->scope = out_path;
    out->session = scope->session;
    out->device = answer_text(scope->holder_device);
    out->tab = answer_text(scope->holder_tab);
    out->epoch = scope->epoch;
    out->backup = scope->backup;
    out->since_ms = since_ms_of(scope, time_ms);
    out->reason = (Pb__GrantReason)scope->reason;
    out->lease = scope->lease;
    out->handing_over = scope->handing_over;
    out->relay = answer_text(scope->relay);
}

/* Returns the time left, at least 1 ms; 0 if there is no deadline. */
static uint64_t left_until(uint64_t deadline_ms, uint64_t time_ms)
{
    return deadline_ms == 0        ? 0
           : deadline_ms > time_ms ? deadline_ms - time_ms
                                   : 1;
}

void answer_session(const struct session_view *session, uint64_t time_ms,
                    struct arena *a, Pb__SessionInfo *out)
{
    pb__session_info__init(out);
    out->session = session->id;
    out->namespace_ = answer_text(session->namespace_name);
    out->group = answer_text(session->group);
    out->device = answer_text(session->device);
    out->tab = answer_text(session->tab);
    out->lease = session->lease;
    out->role = (Pb__Role)session->role;
    out->group_leader = session->group_leader;
    out->group_backup = session->group_backup;
    out->score = session->score;
    out->detached = session->detached;
    out->observer = session->observer;
    out->attachment = session->attachment;
    out->n_capabilities = answer_caps(&session->caps, a, &out->capabilities);
    out->n_features = answer_features(session->features, a, &out->features);
    out->opened_ms =
        time_ms > session->opened_ms ? time_ms - session->opened_ms : 0;
    out->device_epoch = session->device_epoch;
    out->group_epoch = session->group_epoch;
    out->device_yield_ms = left_until(session->device_yield_ms, time_ms);
    out->group_yield_ms = left_until(session->group_yield_ms, time_ms);
    out->device_state_bytes = session->device_state_bytes;
    out->group_state_bytes = session->group_state_bytes;
    out->device_waits = session->device_waits;
    out->group_waits = session->group_waits;
    out->partitions = session->worker.partitions_n;
    out->weight = session->worker.weight;
    out->stop_ms = session->stop_ms;
    out->parent = answer_text(session->parent);
    if (session->contender.pool.n > 0) {
        out->contender = answer_contender(&session->contender, a);
    }
}

bool answer_held(const struct registry *r, uint64_t time_ms, struct arena *a,
                 Pb__SessionInfo *worker)
{
    struct session_view view;
    struct held_view held;
    if (worker->partitions == 0 ||
        registry_session(r, worker->session, &view) != BATON_OK) {
        return true;
    }
    worker->held = arena_alloc(a, worker->partitions * sizeof(void *));
    for (uint32_t at = 0; registry_worker_holds(r, &view, &at, &held);) {
        Pb__HeldPartition *m = arena_alloc(a, sizeof *m);
        if (worker->held == NULL || m == NULL) {
            return false;
        }
        pb__held_partition__init(m);
        m->partition = held.partition;
        m->epoch = held.epoch;
        m->yield_ms = left_until(held.yield_ms, time_ms);
        m->state_bytes = held.state_bytes;
        m->waits = held.waits;
        worker->held[worker->n_held++] = m;
    }
    return true;
}

void answer_init(struct node *n, Pb__ClientMessage *m, uint64_t id)
{
    pb__client_message__init(m);
    m->version = PROTOCOL_VERSION;
    m->id = id;
    m->revision = n->applied;
}

/* Sends the first `len` bytes of n->frame. */
static bool send_frame(struct node *n, uint64_t conn, size_t len)
{
    if (transport_send(n->transport, conn, (struct bytes){n->frame, len})) {
        return true;
    }
    /* The client sends requests faster than it reads. It loses the connection,
     * but no request: it reconnects and retries with the same sequences. */
    transport_conn_close(n->transport, conn, "reads slower than it asks");
    return false;
}

/* libbaton takes this answer as proof that its watches are current
 * (client/calls/probes.h), so the node that has the watches names the
 * exceptions. Returns the encoded length. */
static size_t encode_access(struct node *n, uint64_t conn,
                            const Pb__ClientMessage *m)
{
    uint64_t ids[STALLED_WATCHES_MAX];
    const struct watch_env env = node_watch_env(n);
    Pb__AccessResult access = *m->access;
    access.stalled_watches = ids;
    access.n_stalled_watches =
        watches_stalled(n->watches, &env, conn, ids, STALLED_WATCHES_MAX);
    Pb__ClientMessage whole = *m;
    whole.access = &access;
    return codec_encode(&whole.base, n->frame, FRAME_SCRATCH_BYTES);
}

bool answer_send(struct node *n, uint64_t conn, const Pb__ClientMessage *m)
{
    if (node_of_conn(conn) != 0) {
        node_answer_passed_on(n, conn, m);
        return true;
    }
    const size_t len =
        m->result_case == PB__CLIENT_MESSAGE__RESULT_ACCESS
            ? encode_access(n, conn, m)
            : codec_encode(&m->base, n->frame, FRAME_SCRATCH_BYTES);
    ASSERT(len > 0);
    turn_charge(n, WORK_BYTE, len);
    if (len > FRAME_CLIENT_BYTES_MAX) {
        answer_refuse(n, conn, m->id,
                      (struct refusal){BATON_LIMIT, REASON_QUEUE_BYTES,
                                       FRAME_CLIENT_BYTES_MAX});
        return false;
    }
    /* A relay may ask for many groups' data at once. That must not cost it the
     * connection, or delay its heartbeats and events. */
    if (m->result_case == PB__CLIENT_MESSAGE__RESULT_SHARED &&
        len >= LARGE_PAGE_BYTES &&
        transport_room(n->transport, conn) < len + WATCH_SPACE_BYTES) {
        answer_refuse(n, conn, m->id,
                      (struct refusal){BATON_BUSY, REASON_NONE, 0});
        return false;
    }
    return send_frame(n, conn, len);
}

void answer_holder(struct node *n, uint64_t conn, uint64_t id,
                   const struct scope_view *scope)
{
    static_assert(FRAME_SCRATCH_BYTES >= LOOKUP_ANSWER_BYTES, "it fits");
    const struct lookup_answer answer = {
        .id = id,
        .revision = n->applied,
        .since_ms = since_ms_of(scope, node_cluster_ms(n)),
        .scope = scope,
    };
    const size_t len = lookup_encode(&answer, n->frame);
    turn_charge(n, WORK_BYTE, len);
    (void)send_frame(n, conn, len);
}

void answer_refuse(struct node *n, uint64_t conn, uint64_t id,
                   struct refusal refusal)
{
    char text[400];
    Pb__ClientMessage m;
    answer_init(n, &m, id);
    m.status = (Pb__Status)refusal.status;
    m.reason = refusal.reason;
    node_map_text(n, refusal, text, sizeof text);
    m.message = text;
    if (refusal.reason == REASON_RULES_CHANGED) {
        node_access_overtook(n);
    }
    if (refusal.reason == REASON_OTHER_CLUSTER ||
        refusal.reason == REASON_MOVING) {
        answer_name_leader(n, &m); /* it may have a newer map */
    }
    if (refusal.status == BATON_BUSY || refusal.reason == REASON_BEHIND) {
        m.retry_ms = 20;
    }
    if (refusal.reason == REASON_WRITES_QUOTA) {
        /* The time for which the bucket needs to gain one write. */
        m.retry_ms =
            (uint32_t)max_u64(m.retry_ms, 1000 / (uint64_t)refusal.detail);
    }
    (void)answer_send(n, conn, &m);
}

void answer_not_leader(struct node *n, uint64_t conn, uint64_t id)
{
    char text[200];
    Pb__ClientMessage m;
    answer_init(n, &m, id);
    m.status = PB__STATUS__NOT_LEADER;
    answer_name_leader(n, &m);
    if (m.leader != 0) {
        (void)snprintf(text, sizeof text,
                       "node %u isn't the leader: ask node %u at %s",
                       n->options.id, m.leader, m.leader_endpoint);
    } else {
        /* Or this node leads, but can't answer yet. */
        m.retry_ms = (uint32_t)n->options.heartbeat_ms;
        (void)snprintf(text, sizeof text,
                       "node %u knows no leader now: an election is under "
                       "way, or a majority can't be reached",
                       n->options.id);
    }
    m.message = text;
    (void)answer_send(n, conn, &m);
}

void answer_name_leader(const struct node *n, Pb__ClientMessage *m)
{
    const raft_id leader = raft_leader(n->raft);
    const struct node_member *member = node_member_find(n, leader);
    if (leader != n->options.id && member != NULL) {
        m->leader = leader;
        /* encoding only reads it */
        m->leader_endpoint = (char *)(uintptr_t)member->client;
    }
}

void answer_reply(struct node *n, uint64_t conn, uint64_t id,
                  const struct reply *reply)
{
    char text[400];
    Pb__ClientMessage m;
    Pb__Reply r = PB__REPLY__INIT;
    answer_init(n, &m, id);
    m.status = (Pb__Status)reply->status;
    m.reason = reply->reason;
    m.revision = reply->revision;
    r.status = m.status;
    r.reason = reply->reason;
    r.id = reply->id;
    r.epoch = reply->epoch;
    r.revision = reply->revision;
    r.detail = reply->detail;
    m.result_case = PB__CLIENT_MESSAGE__RESULT_REPLY;
    m.reply = &r;
    if (reply->status != BATON_OK) {
        node_map_text(
            n, (struct refusal){reply->status, reply->reason, reply->detail},
            text, sizeof text);
        node_capacity_explain(n, reply, text, sizeof text);
        m.message = text;
    }
    (void)answer_send(n, conn, &m);
}

void node_renewed(struct node *n, uint64_t conn, uint64_t id,
                  const struct renewal *renewal)
{
    struct watch_env env = node_watch_env(n);
    const uint64_t looked_n =
        watches_lease_tell(n->watches, &env, conn, renewal->lease);
    turn_charge(n, WORK_STEP, looked_n);
    answer_renew(n, conn, id, renewal);
}

void answer_renew(struct node *n, uint64_t conn, uint64_t id,
                  const struct renewal *renewal)
{
    Pb__ClientMessage m;
    Pb__RenewResult r = PB__RENEW_RESULT__INIT;
    answer_init(n, &m, id);
    r.number = renewal->number;
    r.ttl_ms = renewal->ttl_ms;
    r.behind = !watches_lease_told(n->watches, conn, renewal->lease);
    r.next_ms = renewal->ttl_ms / (r.behind ? 10 : 3);
    m.result_case = PB__CLIENT_MESSAGE__RESULT_RENEW;
    m.renew = &r;
    answer_name_leader(n, &m);
    n->counters.renewals++;
    (void)answer_send(n, conn, &m);
}

bool answer_age_unknown(const struct node *n)
{
    return !raft_contacted(n->raft);
}
