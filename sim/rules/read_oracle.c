/* Checks answers that a leader gives without a log entry: R14 for reads, S14
 * for renewals. A deposed leader may not know that it was deposed. So an answer
 * has to wait until a majority has followed the leader after the question. */
#include "sim/rules/read_oracle.h"

#include "proto/codec.h"
#include "sim/rules/oracle.h"
#include "sim/rules/raft_seen.h"
#include "sim/world/peek.h"

/* Fields of client.proto and command.proto for which the generated C code has
 * no names. */
enum {
    FIELD_ID = 2,
    FIELD_CONSISTENCY = 8,
    FIELD_REVISION = 9,
    FIELD_RENEW_LEASE = 1,
    FIELD_COMMAND_LEASE = 2,
};

static struct round_seen *round_at(struct read_oracle *o, raft_id leader,
                                   uint64_t round)
{
    return &o->rounds[leader][round % ROUNDS_SEEN_MAX];
}

void read_oracle_round(struct read_oracle *o, const struct sim_node *n,
                       const struct round_seen *round)
{
    struct round_seen *at = round_at(o, n->id, round->round);
    if (at->term != round->term || at->round != round->round) {
        *at = *round; /* sent to each peer; the first message counts */
    }
    o->latest[n->id] = *round;
}

/* R14: is_vouched_for() and the leader both take an acknowledgement as proof
 * that its sender followed the leader after the round began. */
void read_oracle_acknowledges(const struct read_oracle *o,
                              const struct sim_node *n, raft_id leader,
                              const struct round_seen *round)
{
    const struct round_seen *latest = &o->latest[leader];
    const uint64_t begun = round->term == latest->term ? latest->round : 0;
    if (round->term >= latest->term && round->round > begun) {
        sim_world_fail(n->world, SIM_UNSAFE, "R14",
                       "node %u acknowledges round %llu of term %llu before "
                       "node %u has begun it, which would confirm later reads",
                       n->id, (unsigned long long)round->round,
                       (unsigned long long)round->term, leader);
    }
}

void read_oracle_answered(struct read_oracle *o, const struct sim_node *n,
                          raft_id from, const struct round_seen *round)
{
    const struct round_seen *at = round_at(o, n->id, round->round);
    uint64_t *answered_us = &o->answered_us[n->id][from];
    if (at->term == round->term && at->round == round->round) {
        *answered_us = max_u64(*answered_us, at->began_us);
    }
}

void oracle_client_takes(struct sim_node *n, uint64_t conn, struct bytes frame)
{
    const struct raft *raft = node_raft(n->real);
    struct peek p = {.rest = frame};
    uint64_t id = 0;
    bool renews = false;
    oracle_encoded(n->world, &pb__client_request__descriptor, frame);
    while (peek_next(&p)) {
        if (p.field == FIELD_ID) {
            id = p.value;
        } else if (p.field == PB__CLIENT_REQUEST__OP_RENEW) {
            renews = true;
            oracle_lease_heard(n->world,
                               peek_value(p.inner, FIELD_RENEW_LEASE));
        } else if (p.field == PB__CLIENT_REQUEST__OP_COMMAND) {
            oracle_lease_heard(n->world,
                               peek_value(p.inner, FIELD_COMMAND_LEASE));
        }
    }
    uint64_t key = sim_mix(conn, id, 15);
    const struct sim_node *leader = renews ? sim_world_leader(n->world) : NULL;
    if (leader != NULL) {
        (void)facts_first(&n->world->raft->reads.known, key,
                          node_applied(leader->real));
    }
    /* The client may repeat the request while the first answer is on its
     * way. */
    if (raft_role_now(raft) == RAFT_LEADER) {
        (void)facts_first(&n->world->raft->reads.asked, key,
                          raft_seen_key(n->world->now_us, raft_last(raft)));
    }
}

/* True if a majority followed the leader after `asked_us`, or committed an
 * entry appended after that. */
static bool is_vouched_for(const struct sim_node *n, uint64_t asked_us,
                           raft_index last)
{
    const struct raft_oracle *o = n->world->raft;
    const struct raft *raft = node_raft(n->real);
    uint32_t set = 1u << n->id;
    for (raft_id id = 1; id <= n->world->nodes_n; id++) {
        set |= o->reads.answered_us[n->id][id] >= asked_us ? 1u << id : 0;
    }
    return raft_commit(raft) > last || raft_seen_quorum(n, set);
}

/* The relevant parts of an answer. */
struct told_client {
    uint64_t id;
    uint64_t revision;
    bool renews;
    bool reads;
    bool stale;  /* may be of any age */
    bool leased; /* the quorum lease is enough */
};

static struct told_client answer_of(struct bytes frame)
{
    struct told_client a = {.id = 0};
    struct peek p = {.rest = frame};
    while (peek_next(&p)) {
        switch (p.field) {
        case FIELD_ID:
            a.id = p.value;
            break;
        case FIELD_REVISION:
            a.revision = p.value;
            break;
        case PB__CLIENT_MESSAGE__RESULT_RENEW:
            a.renews = true;
            a.leased = true;
            break;
        /* clients here don't ask for stale ones */
        case PB__CLIENT_MESSAGE__RESULT_VERIFY:
        case PB__CLIENT_MESSAGE__RESULT_SESSIONS:
            a.reads = true;
            break;
        case PB__CLIENT_MESSAGE__RESULT_LEADER_RESULT:
            a.stale = peek_value(p.inner, FIELD_CONSISTENCY) ==
                      PB__CONSISTENCY__STALE;
            a.reads = !a.stale;
            a.leased = peek_value(p.inner, FIELD_CONSISTENCY) ==
                       PB__CONSISTENCY__LEASE;
            break;
        default:
            break;
        }
    }
    return a;
}

/* S16: stale answers may be old, but on one stream they never go back. */
static void check_stale(struct sim_node *n, uint64_t conn,
                        const struct told_client *a)
{
    struct said_seen *said = &n->world->raft->reads.said[conn % SAID_SEEN_MAX];
    uint64_t before = said->conn == conn ? said->revision : 0;
    if (a->stale && a->revision < before) {
        sim_world_fail(
            n->world, SIM_UNSAFE, "S16",
            "node %u answers a stale read as of revision %llu, after "
            "%llu on the same stream",
            n->id, (unsigned long long)a->revision, (unsigned long long)before);
    }
    *said = (struct said_seen){conn, max_u64(a->revision, before)};
}

/* S14: an acknowledgement prolongs the right to lead, so it must bring all
 * that the leader knew of the client's roles, also by way of a follower. */
static void check_known(struct sim_node *n, uint64_t conn,
                        const struct told_client *a)
{
    struct map *known = &n->world->raft->reads.known;
    const uint64_t key = sim_mix(conn, a->id, 15);
    uint64_t revision = 0;
    if (!a->renews || !facts_get(known, key, &revision)) {
        return;
    }
    facts_drop(known, key);
    if (a->revision < revision) {
        sim_world_fail(n->world, SIM_UNSAFE, "S14",
                       "node %u acknowledges a heartbeat as of revision %llu, "
                       "but the leader had applied %llu when it arrived",
                       n->id, (unsigned long long)a->revision,
                       (unsigned long long)revision);
    }
}

void read_oracle_answer(struct sim_node *n, uint64_t conn, struct bytes frame)
{
    struct sim_world *w = n->world;
    const struct raft *raft = node_raft(n->real);
    const struct told_client a = answer_of(frame);
    check_stale(n, conn, &a);
    check_known(n, conn, &a);
    uint64_t asked = 0;
    /* A leader may be deposed between the confirmation and the answer. */
    bool leads = raft_role_now(raft) == RAFT_LEADER;
    if ((!a.reads && !a.renews) || !leads ||
        !facts_get(&w->raft->reads.asked, sim_mix(conn, a.id, 15), &asked)) {
        return;
    }
    uint64_t now_ms = sim_clock_ms(&n->clock, w->now_us);
    uint64_t asked_us = asked >> 24;
    bool leased =
        a.leased && raft_lease_valid(raft, now_ms, 0) &&
        raft_seen_deposed_us(w->raft, raft_term_now(raft)) >= asked_us;
    /* Before its first commit, a leader may be behind answers of an earlier
     * one. */
    if (a.reads && !raft_term_committed(raft)) {
        sim_world_fail(w, SIM_UNSAFE, "R14",
                       "node %u answers a read before anything of its term "
                       "%llu is committed",
                       n->id, (unsigned long long)raft_term_now(raft));
    } else if (!leased && !is_vouched_for(n, asked_us, asked & 0xffffffu)) {
        sim_world_fail(w, SIM_UNSAFE, a.reads ? "R14" : "S14",
                       "node %u answers a %s in term %llu, but no majority has "
                       "followed it since that was asked %llu us ago",
                       n->id, a.reads ? "read" : "renewal",
                       (unsigned long long)raft_term_now(raft),
                       (unsigned long long)(w->now_us - asked_us));
    }
}
