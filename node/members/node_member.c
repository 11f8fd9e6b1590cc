#include <stdio.h>
#include <string.h>

#include "node/node_state.h"
#include "raft/config.h"
#include "util/text/address.h"

/* A node that lags by at most this many entries counts as up to date: a busy
 * leader has as many in flight. */
#define CLOSE_ENTRIES 1000u

/* Changes that an operator requests: the members, and the leader. */

void node_request_transfer(struct node *n, uint64_t conn,
                           const Pb__ClientRequest *request)
{
    struct raft_in in = node_raft_in(n);
    raft_id to = request->transfer->node;
    enum baton_status status = BATON_BUSY;
    if (n->changes.transfer_conn == 0) {
        status = raft_transfer(
            n->raft, &in, to != 0 ? to : node_prefer_successor(n), &n->out);
    }
    if (status == BATON_OK) {
        n->changes.transfer_conn = conn;
        n->changes.transfer_id = request->id;
        node_prefer_transferred(n);
    } else if (status == BATON_NOT_LEADER) {
        answer_not_leader(n, conn, request->id);
    } else if (status == BATON_NOT_FOUND && to == n->options.id) {
        Pb__ClientMessage m;
        Pb__ChangeResult r = PB__CHANGE_RESULT__INIT;
        node_prefer_transferred(n);
        answer_init(n, &m, request->id);
        r.leader = to;
        r.term = raft_term_now(n->raft);
        m.result_case = PB__CLIENT_MESSAGE__RESULT_CHANGE;
        m.change = &r;
        (void)answer_send(n, conn, &m);
    } else {
        answer_refuse(n, conn, request->id,
                      (struct refusal){status,
                                       status == BATON_NOT_FOUND
                                           ? REASON_UNKNOWN_NODE
                                           : REASON_NONE,
                                       (int64_t)to});
    }
    n->incoming = NULL;
    node_act(n);
}

void node_transfer_ended(struct node *n, bool failed)
{
    if (n->changes.transfer_conn == 0) {
        return;
    }
    Pb__ClientMessage m;
    Pb__ChangeResult r = PB__CHANGE_RESULT__INIT;
    char text[128];
    answer_init(n, &m, n->changes.transfer_id);
    r.leader = raft_leader(n->raft);
    r.term = raft_term_now(n->raft);
    if (failed) {
        m.status = PB__STATUS__CONFLICT;
        /* This node may already have voted for the target. */
        (void)snprintf(text, sizeof text,
                       "the transfer was given up: the node named didn't take "
                       "over in time; %s",
                       r.leader == n->options.id ? "leadership stays"
                                                 : "an election has begun");
        m.message = text;
    }
    m.result_case = PB__CLIENT_MESSAGE__RESULT_CHANGE;
    m.change = &r;
    (void)answer_send(n, n->changes.transfer_conn, &m);
    n->changes.transfer_conn = 0;
}

/* --- membership ----------------------------------------------------------- */

static bool nodes_add(struct raft_nodes *nodes, raft_id id)
{
    if (id == 0 || nodes->n == RAFT_NODES_MAX || nodes_has(nodes, id)) {
        return false;
    }
    uint32_t at = nodes->n++;
    while (at > 0 && nodes->ids[at - 1] > id) {
        nodes->ids[at] = nodes->ids[at - 1];
        at--;
    }
    nodes->ids[at] = id;
    return true;
}

static bool nodes_remove(struct raft_nodes *nodes, raft_id id)
{
    for (uint32_t i = 0; i < nodes->n; i++) {
        if (nodes->ids[i] == id) {
            memmove(&nodes->ids[i], &nodes->ids[i + 1],
                    (nodes->n - i - 1) * sizeof nodes->ids[0]);
            nodes->n--;
            return true;
        }
    }
    return false;
}

static bool may_be_dialled(const char *address)
{
    return address_ok(address, false) && strlen(address) < NODE_ADDRESS_BYTES;
}

enum baton_reason node_member_fault(const Pb__Member *m)
{
    if (m->node == 0 || m->node > NODE_MAX) {
        return REASON_NODE;
    }
    if (!may_be_dialled(m->peer)) {
        return REASON_PEER_ADDRESS;
    }
    if (m->client[0] != 0 && !may_be_dialled(m->client)) {
        return REASON_CLIENT_ADDRESS;
    }
    return m->http[0] != 0 && !may_be_dialled(m->http) ? REASON_HTTP_ADDRESS
                                                       : REASON_NONE;
}

/* Returns what is wrong with the first invalid new member. */
static struct refusal fault_in(const Pb__ChangeMembers *change)
{
    for (size_t i = 0; i < change->n_add_learners; i++) {
        const Pb__Member *m = change->add_learners[i];
        if (node_member_fault(m) != REASON_NONE) {
            return (struct refusal){BATON_INVALID, node_member_fault(m),
                                    (int64_t)m->node};
        }
    }
    return (struct refusal){BATON_OK, REASON_NONE, 0};
}

static bool same_address(const char *a, const char *b)
{
    return a[0] != 0 && strcmp(a, b) == 0;
}

/* Returns the node that already uses one of these addresses; 0: none. */
static raft_id who_has(const struct node *n, const Pb__Member *m)
{
    const char *const theirs[] = {m->peer, m->client, m->http};
    for (size_t a = 0; a < countof(theirs); a++) {
        for (size_t b = a + 1; b < countof(theirs); b++) {
            if (same_address(theirs[a], theirs[b])) {
                return m->node;
            }
        }
        for (uint32_t i = 0; i < node_members_n(n); i++) {
            const struct node_member *o = node_member_at(n, i);
            if (o->id != m->node && node_is_member(n, o->id) &&
                (same_address(theirs[a], o->peer) ||
                 same_address(theirs[a], o->client) ||
                 same_address(theirs[a], o->http))) {
                return o->id;
            }
        }
    }
    return 0;
}

static struct refusal refuse_node(enum baton_status status,
                                  enum baton_reason reason, raft_id node)
{
    return (struct refusal){status, reason, (int64_t)node};
}

/* Computes the sets that a change results in, or returns why it is refused. */
static struct refusal target(const struct node *n,
                             const Pb__ChangeMembers *change,
                             struct raft_nodes *voters,
                             struct raft_nodes *learners)
{
    for (size_t i = 0; i < change->n_add_learners; i++) {
        const Pb__Member *m = change->add_learners[i];
        if (nodes_has(voters, m->node) || !nodes_add(learners, m->node)) {
            return refuse_node(BATON_CONFLICT, REASON_MEMBER_ALREADY, m->node);
        }
        if (who_has(n, m) != 0) {
            return refuse_node(BATON_CONFLICT, REASON_ADDRESS_TAKEN,
                               who_has(n, m));
        }
    }
    for (size_t i = 0; i < change->n_promote; i++) {
        raft_id node = change->promote[i];
        if (!nodes_remove(learners, node) || !nodes_add(voters, node)) {
            return refuse_node(BATON_CONFLICT, REASON_NO_LEARNER, node);
        }
    }
    for (size_t i = 0; i < change->n_remove; i++) {
        raft_id node = change->remove[i];
        if (!nodes_remove(learners, node) && !nodes_remove(voters, node)) {
            return refuse_node(BATON_NOT_FOUND, REASON_NO_MEMBER, node);
        }
    }
    bool fits = voters->n > 0 && voters->n + learners->n <= RAFT_NODES_MAX;
    return refuse_node(fits ? BATON_OK : BATON_CONFLICT,
                       fits ? REASON_NONE : REASON_LAST_VOTER, 0);
}

/* Uncommitted entries don't count: under load there can be many. */
static uint64_t lacks_of(const struct node *n, const struct raft_peer_view *v)
{
    return raft_commit(n->raft) - min_u64(raft_commit(n->raft), v->match);
}

/* Returns how many entries the slowest learner to be promoted lacks; 0: all are
 * close enough. As a voter without the log, it could leave the cluster one
 * failure away from a standstill. */
static uint64_t behind(struct node *n, const Pb__ChangeMembers *change)
{
    struct raft_peer_view views[RAFT_NODES_MAX * 2];
    uint32_t count = raft_peers(n->raft, views);
    uint64_t most = 0;
    for (size_t i = 0; i < change->n_promote; i++) {
        for (uint32_t v = 0; v < count; v++) {
            const uint64_t lacks =
                views[v].id == change->promote[i] ? lacks_of(n, &views[v]) : 0;
            /* A recovery has skipped the indexes up to the floor. */
            const uint64_t exist =
                max_u64(raft_last(n->raft) - n->options.floor, 1);
            if (lacks > CLOSE_ENTRIES) {
                most = max_u64(most, min_u64(lacks, exist));
            }
        }
    }
    return most;
}

/* True if the node answers and has nearly all committed entries. One that has
 * acknowledged nothing isn't counted. */
static bool follows(const struct node *n, raft_id node)
{
    struct raft_peer_view views[RAFT_NODES_MAX * 2];
    uint32_t count = raft_peers(n->raft, views);
    for (uint32_t i = 0; i < count; i++) {
        const struct raft_peer_view *v = &views[i];
        if (v->id == node) {
            return !v->down && !v->quarantined && v->match > 0 &&
                   n->now_ms < v->heard_ms + n->options.election_ms &&
                   lacks_of(n, v) <= CLOSE_ENTRIES;
        }
    }
    return node == n->options.id;
}

/* A configuration takes effect as soon as it is in the log. If most of its
 * voters don't follow us, it can't be committed, and no node can lead again.
 * Returns a missing voter; 0: none, or the voters don't change. */
static raft_id who_is_missing(const struct node *n,
                              const Pb__ChangeMembers *change,
                              const struct raft_nodes *voters)
{
    uint32_t count = 0;
    raft_id missing = 0;
    if (nodes_equal(voters, &raft_config_now(n->raft)->voters)) {
        return 0;
    }
    for (size_t i = 0; i < change->n_promote; i++) {
        if (!follows(n, change->promote[i])) {
            return change->promote[i];
        }
    }
    for (uint32_t i = 0; i < voters->n; i++) {
        const bool there = follows(n, voters->ids[i]);
        count += there;
        missing = there || missing != 0 ? missing : voters->ids[i];
    }
    return count > voters->n / 2 ? 0 : missing;
}

void node_request_members(struct node *n, uint64_t conn,
                          const Pb__ClientRequest *request)
{
    const Pb__ChangeMembers *change = request->change_members;
    const struct raft_config *now = raft_config_now(n->raft);
    struct raft_nodes voters = now->voters;
    struct raft_nodes learners = now->learners;
    if (raft_role_now(n->raft) != RAFT_LEADER) {
        answer_not_leader(n, conn, request->id);
        return;
    }
    if (n->changes.members_conn != 0) {
        answer_refuse(n, conn, request->id,
                      (struct refusal){BATON_CONFLICT, REASON_CONFIG_RUNNING,
                                       (int64_t)now->index});
        return;
    }
    struct refusal fault = fault_in(change);
    if (fault.status == BATON_OK) {
        fault = target(n, change, &voters, &learners);
    }
    if (fault.status != BATON_OK) {
        answer_refuse(n, conn, request->id, fault);
        return;
    }
    if (behind(n, change) > 0) {
        answer_refuse(n, conn, request->id,
                      (struct refusal){BATON_CONFLICT, REASON_LEARNER_BEHIND,
                                       (int64_t)behind(n, change)});
        return;
    }
    const raft_id missing = who_is_missing(n, change, &voters);
    if (missing != 0) {
        answer_refuse(
            n, conn, request->id,
            refuse_node(BATON_CONFLICT, REASON_MEMBER_SILENT, missing));
        return;
    }
    struct raft_config config;
    raft_index index = 0;
    struct raft_in in = node_raft_in(n);
    enum baton_status status = raft_propose_config(
        n->raft, &in, change->expected == 0 ? now->index : change->expected,
        &voters, &learners, &n->out, &config, &index);
    if (status != BATON_OK) {
        node_act(n);
        answer_refuse(n, conn, request->id,
                      (struct refusal){status,
                                       status != BATON_CONFLICT ? REASON_NONE
                                       : raft_config_committed(n->raft)
                                           ? REASON_CONFIG_INDEX
                                           : REASON_CONFIG_RUNNING,
                                       (int64_t)now->index});
        return;
    }
    for (size_t i = 0; i < change->n_add_learners; i++) {
        (void)node_member_learn(n, change->add_learners[i]);
    }
    n->changes.members_conn = conn;
    n->changes.members_id = request->id;
    n->changes.members_index = index;
    n->changes.members_term = raft_term_now(n->raft);
    node_put_config(n, &config, index);
    /* At once, in the order of the log: the number may soon belong to another
     * node. */
    for (size_t i = 0; i < change->n_remove; i++) {
        node_forget_peer(n, change->remove[i]);
    }
}

/* True if the last configuration that we proposed is committed. A leader that
 * removed itself has stepped down by then. */
static bool members_done(const struct node *n)
{
    return raft_commit(n->raft) >= n->changes.members_index &&
           raft_term_at(n->raft, n->changes.members_index) ==
               n->changes.members_term &&
           raft_config_now(n->raft)->voters_old.n == 0;
}

/* Writes the addresses at which members were found to the log, by proposing the
 * same configuration again. Two nodes that both moved learn each other's
 * address only from there. If it isn't possible now, a later turn retries. */
static void log_places(struct node *n)
{
    if (n->changes.members_conn != 0 || raft_role_now(n->raft) != RAFT_LEADER ||
        !node_places_unlogged(n)) {
        return;
    }
    const struct raft_config now = *raft_config_now(n->raft);
    struct raft_config config;
    raft_index index = 0;
    struct raft_in in = node_raft_in(n);
    if (raft_propose_config(n->raft, &in, now.index, &now.voters, &now.learners,
                            &n->out, &config, &index) == BATON_OK) {
        node_places_logged(n);
        node_put_config(n, &config, index);
    }
}

/* Leaves a committed joint configuration, and answers the operator at the
 * end. */
void node_members_tick(struct node *n)
{
    log_places(n);
    if (raft_config_leave(n->raft)) {
        struct raft_config config;
        raft_index index = 0;
        struct raft_in in = node_raft_in(n);
        if (raft_propose_leave(n->raft, &in, &n->out, &config, &index) ==
            BATON_OK) {
            n->changes.members_index = index;
            n->changes.members_term = raft_term_now(n->raft);
            node_put_config(n, &config, index);
        } else {
            node_act(n);
        }
    }
    if (n->changes.members_conn == 0) {
        return;
    }
    if (members_done(n)) {
        Pb__ClientMessage m;
        Pb__ChangeResult r = PB__CHANGE_RESULT__INIT;
        answer_init(n, &m, n->changes.members_id);
        r.leader = raft_leader(n->raft);
        r.term = raft_term_now(n->raft);
        r.config = raft_config_now(n->raft)->index;
        m.result_case = PB__CLIENT_MESSAGE__RESULT_CHANGE;
        m.change = &r;
        (void)answer_send(n, n->changes.members_conn, &m);
        n->changes.members_conn = 0;
    } else if (raft_role_now(n->raft) != RAFT_LEADER) {
        answer_refuse(n, n->changes.members_conn, n->changes.members_id,
                      (struct refusal){BATON_UNKNOWN, REASON_NONE, 0});
        n->changes.members_conn = 0;
    }
}
