/* A follower passes on requests of clients that don't reach the leader, and
 * returns the leader's answers. It also asks the leader for its HTTP requests
 * (docs/internals/design/consensus.md). */
#include <stdlib.h>
#include <string.h>
#include <xxhash.h>

#include "node/node_state.h"

/* Limit on the answers that wait until we have applied what they tell. */
#define HELD_BYTES_MAX (8u << 20)

/* Older leaders judge a follower's own request like one of a client that has no
 * credential. */
#define COMMAND_VERSION_OWN_REQUESTS 7
/* A question for an index has no place in the table. Its ticket is the number
 * of reads that it is for, added to a base that differs in each start. */
#define INDEX_TICKETS (1ull << 48)

/* On the leader, this plus the follower's id takes the place of a client's
 * connection. The transport never gives such a number: its lower half is the
 * place of a connection, from 1. */
#define CONN_OF_PEERS 0xFFF00000u
static_assert(NODE_MAX < UINT32_MAX - CONN_OF_PEERS, "each node has one");

raft_id node_of_conn(uint64_t conn)
{
    return conn > CONN_OF_PEERS && conn <= UINT32_MAX
               ? (raft_id)(conn - CONN_OF_PEERS)
               : 0;
}

bool node_is_for_leader(const Pb__ClientRequest *request)
{
    Pb__Consistency how = PB__CONSISTENCY__LINEARIZABLE;
    switch (request->op_case) {
    case PB__CLIENT_REQUEST__OP_COMMAND:
    case PB__CLIENT_REQUEST__OP_RENEW:
    case PB__CLIENT_REQUEST__OP_CLAIM:
    case PB__CLIENT_REQUEST__OP_GET_STATE:
    case PB__CLIENT_REQUEST__OP_GET_ACCESS:
    case PB__CLIENT_REQUEST__OP_TRANSFER:
    case PB__CLIENT_REQUEST__OP_CHANGE_MEMBERS:
        break;
    case PB__CLIENT_REQUEST__OP_GET_LEADER:
        how = request->get_leader->consistency;
        break;
    case PB__CLIENT_REQUEST__OP_GET_SESSIONS:
        how = request->get_sessions->consistency;
        break;
    case PB__CLIENT_REQUEST__OP_GET_EXPLAIN:
        how = request->get_explain->consistency;
        break;
    case PB__CLIENT_REQUEST__OP_GET_VERIFY:
        how = request->get_verify->consistency;
        break;
    case PB__CLIENT_REQUEST__OP_GET_POLICY:
        how = request->get_policy->consistency;
        break;
    case PB__CLIENT_REQUEST__OP_GET_POLICIES:
        how = request->get_policies->consistency;
        break;
    case PB__CLIENT_REQUEST__OP_GET_NAMESPACES:
        how = request->get_namespaces->consistency;
        break;
    case PB__CLIENT_REQUEST__OP_GET_USAGE:
        how = request->get_usage->consistency;
        break;
    case PB__CLIENT_REQUEST__OP_GET_REVOCATIONS:
        how = request->get_revocations->consistency;
        break;
    case PB__CLIENT_REQUEST__OP_GET_CLUSTER_MAP:
        how = request->get_cluster_map->consistency;
        break;
    case PB__CLIENT_REQUEST__OP_GET_JOBS:
        how = request->get_jobs->consistency;
        break;
    case PB__CLIENT_REQUEST__OP_GET_SHARED:
        how = request->get_shared->consistency;
        break;
    case PB__CLIENT_REQUEST__OP_GET_SNAPSHOT:
        return request->get_snapshot->confirm;
    default:
        return false;
    }
    return how != PB__CONSISTENCY__STALE;
}

/* The leader, if we are connected to it and its version takes such requests;
 * else 0. */
static raft_id leader_to_ask(struct node *n)
{
    const raft_id leader = raft_leader(n->raft);
    if (leader == 0 || leader == n->options.id) {
        return 0;
    }
    const struct catchup *c = node_catchup(n, leader);
    return c != NULL && c->up && c->self.commands >= COMMAND_VERSION_PASSED_ON
               ? leader
               : 0;
}

/* R3: no frame names a term that isn't on our disk yet. False: nothing was
 * sent. */
static bool send_frame(struct node *n, raft_id to, Pb__PassedOn *passed)
{
    if (!raft_term_stored(n->raft)) {
        return false;
    }
    Pb__PeerFrame frame = PB__PEER_FRAME__INIT;
    frame.version = PROTOCOL_VERSION;
    frame.type = PEER_PASSED_ON;
    frame.term = raft_term_now(n->raft);
    frame.passed_on = passed;
    node_send_peer(n, to, &frame);
    return true;
}

static void forget(struct node *n, struct passed_on *p)
{
    if (p->answer != NULL) {
        n->passed_on.held_n--;
        n->passed_on.held_bytes -= p->answer_n;
        free(p->answer);
    }
    *p = (struct passed_on){0};
}

/* The client's answer if the leader is lost before it answers. OK: nothing; an
 * old leader answers these after the change. */
static enum baton_status status_if_lost(const Pb__ClientRequest *request)
{
    switch (request->op_case) {
    case PB__CLIENT_REQUEST__OP_TRANSFER:
    case PB__CLIENT_REQUEST__OP_CHANGE_MEMBERS:
        return BATON_OK;
    case PB__CLIENT_REQUEST__OP_COMMAND:
        return BATON_UNKNOWN;
    default:
        return BATON_NOT_LEADER;
    }
}

/* libbaton repeats its request by itself, but an HTTP client waits. */
static void give_up(struct node *n, struct passed_on *p)
{
    n->passed_on.missed = max_u64(n->passed_on.missed, p->after);
    if (p->http) {
        node_http_refuse(n, p->conn, BATON_BUSY, REASON_NONE, 0);
    }
    forget(n, p);
}

static void remember(struct node *n, const struct passed_on *sent)
{
    struct passed_on *p = &n->passed_on.all[sent->ticket % PASSED_ON_MAX];
    give_up(n, p);
    *p = *sent;
    n->passed_on.ticket = sent->ticket;
    n->passed_on.to = sent->to;
}

bool node_pass_on(struct node *n, uint64_t conn,
                  const Pb__ClientRequest *request, struct bytes body)
{
    /* A request is passed on once, so that it can't circle between nodes that
     * each take another for the leader. */
    if (!request->pass_on || node_of_conn(conn) != 0 ||
        !node_is_for_leader(request)) {
        return false;
    }
    const raft_id leader = leader_to_ask(n);
    /* A node whose disk hangs returns no answer. The heartbeats that it passed
     * on would keep the batons of a client that has no right to use them. */
    if (leader == 0 || n->applied < n->passed_on.missed) {
        return false;
    }
    Pb__PassedOn passed = PB__PASSED_ON__INIT;
    passed.ticket = n->passed_on.ticket + 1;
    passed.request = codec_binary(body);
    node_access_pass_on(n, conn, &passed);
    if (!send_frame(n, leader, &passed)) {
        return false;
    }
    const bool renews = request->op_case == PB__CLIENT_REQUEST__OP_RENEW;
    remember(n, &(struct passed_on){.ticket = passed.ticket,
                                    .conn = conn,
                                    .id = request->id,
                                    .deadline_ms = node_deadline_of(n, request),
                                    .lease = renews ? request->renew->lease : 0,
                                    .to = leader,
                                    .if_lost = status_if_lost(request)});
    n->counters.passed_on++;
    return true;
}

/* --- our own requests ----------------------------------------------------- */

bool node_leader_is_too_old(struct node *n)
{
    const raft_id leader = raft_leader(n->raft);
    const struct catchup *c = leader == 0 ? NULL : node_catchup(n, leader);
    const uint32_t needed = node_access_is_on(n) ? COMMAND_VERSION_OWN_REQUESTS
                                                 : COMMAND_VERSION_PASSED_ON;
    return c != NULL && c->self.commands < needed;
}

/* False: nothing was sent. */
static bool ask_leader(struct node *n, uint64_t ticket,
                       Pb__ClientRequest *request)
{
    static const uint8_t correlation[CORRELATION_BYTES];
    uint8_t body[2 * NAME_BYTES_MAX + 128]; /* two names, and numbers */
    const raft_id leader = leader_to_ask(n);
    request->version = PROTOCOL_VERSION;
    request->correlation_id =
        codec_binary((struct bytes){correlation, sizeof correlation});
    const size_t len = codec_encode(&request->base, body, sizeof body);
    ASSERT(len > 0);
    Pb__PassedOn passed = PB__PASSED_ON__INIT;
    passed.ticket = ticket;
    passed.request = codec_binary((struct bytes){body, len});
    return leader != 0 && send_frame(n, leader, &passed);
}

bool node_pass_on_index(struct node *n, uint64_t until)
{
    /* Every version answers a look-up, and any scope gives the revision. */
    Pb__Path scope = PB__PATH__INIT;
    scope.namespace_ = answer_text(codec_text("baton"));
    scope.group = answer_text(codec_text("index"));
    Pb__GetLeader get = PB__GET_LEADER__INIT;
    get.scope = &scope;
    Pb__ClientRequest request = PB__CLIENT_REQUEST__INIT;
    request.op_case = PB__CLIENT_REQUEST__OP_GET_LEADER;
    request.get_leader = &get;
    return ask_leader(n, n->passed_on.index_base + until, &request);
}

bool node_pass_on_list(struct node *n, const struct read *read,
                       Pb__GetSessions *get)
{
    const struct passed_on p = {.ticket = n->passed_on.ticket + 1,
                                .conn = read->conn,
                                .deadline_ms = read->deadline_ms,
                                .to = raft_leader(n->raft),
                                .if_lost = BATON_NOT_LEADER,
                                .http = true};
    Pb__ClientRequest request = PB__CLIENT_REQUEST__INIT;
    request.op_case = PB__CLIENT_REQUEST__OP_GET_SESSIONS;
    request.get_sessions = get;
    if (!ask_leader(n, p.ticket, &request)) {
        return false;
    }
    remember(n, &p);
    return true;
}

/* A follower passes on only requests with `pass_on`, so one without it is the
 * follower's own. That has judged its HTTP request, and has all data anyway. */
static bool is_own(const Pb__ClientRequest *request)
{
    return !request->pass_on &&
           (request->op_case == PB__CLIENT_REQUEST__OP_GET_LEADER ||
            request->op_case == PB__CLIENT_REQUEST__OP_GET_SESSIONS);
}

/* After a refusal, node_read.c asks again. */
static void take_index(struct node *n, uint64_t until,
                       const Pb__PassedOn *passed)
{
    const Pb__ClientMessage *m =
        codec_decode_message(codec_bytes(passed->answer), &n->input);
    if (m == NULL) {
        n->counters.undecodable++;
    } else if (m->result_case == PB__CLIENT_MESSAGE__RESULT_LEADER_RESULT) {
        node_reads_indexed(
            n, (struct index_answer){until, m->revision, passed->time_ms});
    }
}

static void deliver_list(struct node *n, uint64_t ticket,
                         const Pb__ClientMessage *m)
{
    const struct named_read asked = {
        .read = {.kind = READ_SESSIONS, .conn = ticket, .http = true}};
    if (m->result_case == PB__CLIENT_MESSAGE__RESULT_SESSIONS) {
        arena_reset(&n->answer);
        node_http_answer(n, &asked, m);
    } else if (m->status == PB__STATUS__LIMIT) {
        node_http_too_large(n, ticket);
    } else if (m->status == PB__STATUS__BUSY ||
               m->status == PB__STATUS__NO_QUORUM) {
        node_http_refuse(n, ticket, (enum baton_status)m->status, REASON_NONE,
                         0);
    } else {
        node_http_refuse(n, ticket, BATON_NOT_LEADER, REASON_NONE, 0);
    }
}

/* --- answers -------------------------------------------------------------- */

void node_answer_passed_on(struct node *n, uint64_t conn,
                           const Pb__ClientMessage *m)
{
    /* node_send_peer() encodes the frame around it into n->frame. */
    size_t len = codec_encode(&m->base, n->command, FRAME_CLIENT_BYTES_MAX);
    if (len == 0) {
        answer_refuse(n, conn, m->id,
                      (struct refusal){BATON_LIMIT, REASON_QUEUE_BYTES,
                                       FRAME_CLIENT_BYTES_MAX});
        return;
    }
    turn_charge(n, WORK_BYTE, len);
    Pb__PassedOn passed = PB__PASSED_ON__INIT;
    passed.ticket = m->id;
    if (m->result_case == PB__CLIENT_MESSAGE__RESULT_LEADER_RESULT) {
        passed.time_ms = max_u64(node_cluster_ms(n), 1);
    }
    passed.answer = codec_binary((struct bytes){n->command, len});
    (void)send_frame(n, node_of_conn(conn), &passed);
}

/* S4: an acknowledgement extends a right to lead only if the client knows all
 * that the leader knew of its roles. We have applied all of that, and our watch
 * tells the client before the acknowledgement leaves. */
static void deliver(struct node *n, const struct passed_on *p,
                    Pb__ClientMessage *m)
{
    if (p->http) {
        deliver_list(n, p->conn, m);
    } else if (m->status == PB__STATUS__NOT_LEADER) {
        answer_not_leader(n, p->conn, p->id);
    } else if (m->status == PB__STATUS__OK &&
               m->result_case == PB__CLIENT_MESSAGE__RESULT_RENEW) {
        node_renewed(
            n, p->conn, p->id,
            &(struct renewal){p->lease, m->renew->number, m->renew->ttl_ms});
    } else {
        m->id = p->id;
        answer_name_leader(n, m);
        (void)answer_send(n, p->conn, m);
    }
}

/* Revisions on one stream never go back. So an answer from a revision that we
 * haven't applied waits until we have. */
static void hold_answer(struct node *n, struct passed_on *p, struct bytes body,
                        raft_index after)
{
    ASSERT(body.n > 0); /* it has a revision */
    if (n->passed_on.held_bytes + body.n <= HELD_BYTES_MAX) {
        p->answer = malloc(body.n);
    }
    if (p->answer == NULL) {
        give_up(n, p);
        return;
    }
    memcpy(p->answer, body.data, body.n);
    p->answer_n = body.n;
    p->after = after;
    n->passed_on.held_n++;
    n->passed_on.held_bytes += body.n;
}

/* False if the network has doubled or delayed this change. If one copy were
 * refused and another accepted, the client could hear that nothing was done.
 * Dropping a delayed change is safe, because its client asks again. A peer's
 * tickets rise by one, and begin far away after each start. */
static bool is_first_copy(struct node *n, raft_id from, uint64_t ticket)
{
    struct catchup *peer = node_catchup(n, from);
    if (peer == NULL || (peer->passed_ticket != 0 &&
                         peer->passed_ticket - ticket <= UINT32_MAX)) {
        return false;
    }
    peer->passed_ticket = ticket;
    return true;
}

static void take_passed_on(struct node *n, raft_id from,
                           const Pb__PassedOn *passed)
{
    const uint64_t conn = (uint64_t)CONN_OF_PEERS + from;
    const struct bytes body = codec_bytes(passed->request);
    Pb__ClientRequest *request = codec_decode_request(body, &n->input);
    if (request == NULL || !node_is_for_leader(request)) {
        n->counters.undecodable++;
        return;
    }
    const bool changes = status_if_lost(request) != BATON_NOT_LEADER;
    if (changes && !is_first_copy(n, from, passed->ticket)) {
        return;
    }
    request->id = passed->ticket;
    node_access_passed_on(n, passed);
    if (is_own(request)) {
        node_client_read(n, conn, request);
    } else {
        node_client_request(n, conn, request, body);
    }
}

void node_passed_on_heard(struct node *n, raft_id from,
                          const Pb__PassedOn *passed)
{
    if (passed->request.len > 0) {
        take_passed_on(n, from, passed);
        return;
    }
    const uint64_t until = passed->ticket - n->passed_on.index_base;
    if (until < INDEX_TICKETS) {
        take_index(n, until, passed);
        return;
    }
    struct passed_on *p = &n->passed_on.all[passed->ticket % PASSED_ON_MAX];
    if (passed->ticket == 0 || p->ticket != passed->ticket ||
        p->answer != NULL) {
        /* a newer request took its place, or the client has an answer */
        return;
    }
    const struct bytes body = codec_bytes(passed->answer);
    Pb__ClientMessage *m = codec_decode_message(body, &n->input);
    if (m == NULL) {
        n->counters.undecodable++;
        forget(n, p);
    } else if (m->revision > n->applied) {
        hold_answer(n, p, body, m->revision);
    } else {
        deliver(n, p, m);
        forget(n, p);
    }
}

void node_passed_on_lost(struct node *n, raft_id to)
{
    if (to == 0 || to != n->passed_on.to) {
        return;
    }
    for (uint32_t i = 0; i < PASSED_ON_MAX; i++) {
        struct passed_on *p = &n->passed_on.all[i];
        if (p->to != to || p->deadline_ms <= n->now_ms || p->answer != NULL ||
            p->if_lost == BATON_OK) {
            continue;
        }
        if (p->http) {
            node_http_refuse(n, p->conn, p->if_lost, REASON_NONE, 0);
        } else if (p->if_lost == BATON_NOT_LEADER) {
            answer_not_leader(n, p->conn, p->id);
        } else {
            answer_refuse(n, p->conn, p->id,
                          (struct refusal){p->if_lost, REASON_NONE, 0});
        }
        forget(n, p);
    }
    n->passed_on.to = 0;
}

void node_passed_on_serve(struct node *n)
{
    if (n->passed_on.to != 0 && n->passed_on.to != leader_to_ask(n)) {
        node_passed_on_lost(n, n->passed_on.to);
    }
    for (uint32_t i = 0; n->passed_on.held_n > 0 && i < PASSED_ON_MAX; i++) {
        struct passed_on *p = &n->passed_on.all[i];
        if (p->answer == NULL ||
            (p->after > n->applied && p->deadline_ms > n->now_ms)) {
            continue;
        }
        if (p->after <= n->applied) {
            arena_reset(&n->input);
            Pb__ClientMessage *m = codec_decode_message(
                (struct bytes){p->answer, p->answer_n}, &n->input);
            ASSERT(m != NULL); /* it could be decoded when it came */
            deliver(n, p, m);
            forget(n, p);
        } else {
            give_up(n, p);
        }
    }
}

void node_passed_on_init(struct node *n, const struct peer_self *me)
{
    /* Far from the tickets of earlier starts: an answer to one of those may
     * still arrive. Starts can share their lineage, and copies of a disk also
     * their count of starts. */
    const uint64_t start[] = {me->lineage.own, me->boot};
    n->passed_on.ticket =
        XXH3_64bits_withSeed(start, sizeof start, n->options.seed);
    n->passed_on.index_base = n->passed_on.ticket + INDEX_TICKETS;
}

void node_passed_on_fini(struct node *n)
{
    for (uint32_t i = 0; i < PASSED_ON_MAX; i++) {
        forget(n, &n->passed_on.all[i]);
    }
}
