/* Checks elections, and that nodes promise each other only what is on disk, to
 * one node at a time, and for long enough. */
#include <stdio.h>
#include <stdlib.h>

#include "proto/codec.h"
#include "raft/message.h"
#include "sim/report/trace.h"
#include "sim/rules/cover.h"
#include "sim/rules/oracle.h"
#include "sim/rules/raft_seen.h"
#include "sim/world/peek.h"
#include "transport/transport.h"

/* a node that was repaired last may still be catching up */
#define QUIET_ELECTIONS_MAX 2u

static void put_reign(struct raft_oracle *o, raft_term term, uint64_t at_us)
{
    if (o->reigns_n > 0 && o->reigns[o->reigns_n - 1].term >= term) {
        return; /* a late winner of an old term, without followers */
    }
    if (o->reigns_n == o->reigns_capacity) {
        o->reigns_capacity =
            o->reigns_capacity == 0 ? 64 : o->reigns_capacity * 2;
        o->reigns = realloc(o->reigns, o->reigns_capacity * sizeof *o->reigns);
        ASSERT(o->reigns != NULL);
    }
    o->reigns[o->reigns_n++] = (struct reign_began){term, at_us};
}

/* Returns the set of nodes that told this candidate their vote in the term. */
static uint32_t votes_for(const struct map *votes, raft_term term,
                          raft_id candidate)
{
    uint32_t set = 0;
    for (raft_id id = 1; id <= SIM_NODES_MAX; id++) {
        uint64_t vote = 0;
        bool its = facts_get(votes, raft_seen_key(term, id), &vote) &&
                   vote == candidate;
        set |= its ? 1u << id : 0;
    }
    return set;
}

/* Writes for example "1, 3 and 4", or "none". */
static void write_nodes(uint32_t set, char out[80])
{
    size_t at = (size_t)snprintf(out, 80, "%s", set == 0 ? "none" : "");
    for (raft_id id = 1; id <= SIM_NODES_MAX; id++) {
        if ((set & 1u << id) != 0) {
            const bool is_last = set >> (id + 1) == 0;
            const char *before = at == 0 ? "" : is_last ? " and " : ", ";
            at += (size_t)snprintf(out + at, 80 - at, "%s%u", before, id);
        }
    }
}

static uint32_t set_of(const struct raft_nodes *nodes)
{
    uint32_t set = 0;
    for (uint32_t i = 0; i < nodes->n; i++) {
        set |= 1u << nodes->ids[i];
    }
    return set;
}

static void check_elected(struct sim_node *n, raft_term term)
{
    const struct raft_oracle *o = n->world->raft;
    const struct sim_members now =
        sim_members_of(raft_config_now(node_raft(n->real)));
    /* R1: a leader has the votes of a majority; its own is implied. R21: votes
     * of nodes that lost their data don't count. */
    uint32_t votes = votes_for(&o->votes, term, n->id) | 1u << n->id;
    uint32_t hollow = votes_for(&o->hollow_votes, term, n->id);
    if (!sim_members_quorum(&now, votes) || raft_seen_hollow(n)) {
        bool forgot =
            raft_seen_hollow(n) || sim_members_quorum(&now, votes | hollow);
        const struct raft_config *config = raft_config_now(node_raft(n->real));
        const uint32_t voters =
            set_of(&config->voters) | set_of(&config->voters_old);
        char given[80];
        char missing[80];
        write_nodes(votes, given);
        write_nodes(voters & ~votes, missing);
        sim_world_fail(n->world, SIM_UNSAFE, forgot ? "R21" : "R1",
                       "node %u leads term %llu by the votes of nodes %s; "
                       "voters that didn't vote for it: %s%s",
                       n->id, (unsigned long long)term, given, missing,
                       forgot ? "; one of them lost its data" : "");
    }
}

/* R15: when a leader is elected, no other node has a valid quorum lease. If
 * settings differ, leaders don't use leases, and read_oracle.c checks their
 * answers instead. */
static void check_leases(const struct sim_node *n, raft_term term)
{
    struct sim_world *w = n->world;
    for (raft_id id = 1; id <= w->nodes_n && !w->settings_vary; id++) {
        const struct sim_node *other = &w->nodes[id];
        if (other == n || !other->up) {
            continue;
        }
        uint64_t now_ms = sim_clock_ms(&other->clock, w->now_us);
        const struct raft *raft = node_raft(other->real);
        if (raft_role_now(raft) == RAFT_LEADER && raft_term_now(raft) < term &&
            raft_lease_valid(raft, now_ms, 0)) {
            sim_world_fail(w, SIM_UNSAFE, "R15",
                           "node %u leads term %llu, and node %u has a lease "
                           "of term %llu",
                           n->id, (unsigned long long)term, id,
                           (unsigned long long)raft_term_now(raft));
        }
    }
}

/* L2: without faults and requests, the leader doesn't change. A
 * transfer to a higher priority doesn't count: there is a highest one. */
static void check_quiet(struct sim_node *n, raft_term term)
{
    struct sim_world *w = n->world;
    w->raft->quiet_elections += w->quiet;
    if (w->raft->quiet_elections > QUIET_ELECTIONS_MAX) {
        sim_world_fail(w, SIM_NOT_LIVE, "L2",
                       "nothing is wrong, but node %u leads term %llu, the "
                       "%u. change in so short a time",
                       n->id, (unsigned long long)term,
                       w->raft->quiet_elections);
    }
}

/* R1: each term has at most one leader. R6: a leader has all entries committed
 * before. */
void raft_seen_leader(struct sim_node *n, struct node_seen *seen,
                      raft_term term)
{
    struct sim_world *w = n->world;
    struct raft_oracle *o = w->raft;
    if (seen->led_term == term) {
        return;
    }
    seen->led_term = term;
    seen->led_us = w->now_us;
    w->coverage.elections++;
    w->coverage.leader_changes += o->last_leader != n->id;
    const bool is_higher = sim_node_priority(&w->options, n->id) >
                           sim_node_priority(&w->options, o->last_leader);
    o->last_leader = n->id;
    uint64_t who = facts_first(&o->leaders, term, n->id);
    if (who != n->id) {
        sim_world_fail(
            w, SIM_UNSAFE, "R1", "nodes %llu and %u both led term %llu",
            (unsigned long long)who, n->id, (unsigned long long)term);
    }
    put_reign(o, term, w->now_us);
    uint64_t forced = 0;
    const bool was_told =
        facts_get(&o->forced, raft_seen_key(term, n->id), &forced);
    cover_leads(n, term, was_told);
    check_elected(n, term);
    check_leases(n, term);
    if (was_told && is_higher) {
        w->coverage.transfer_to_preferred++;
    } else {
        check_quiet(n, term);
    }
    for (raft_index i = seen->log.base + 1; i <= o->committed_n; i++) {
        const struct entry_id *e = raft_seen_entry(&seen->log, i);
        const struct entry_id *c = &o->committed[i - 1];
        /* A late leader of an older term may lack them; it has no followers. */
        if (c->committed < term &&
            (e == NULL || e->term != c->term || e->chain != c->chain)) {
            sim_world_fail(w, SIM_UNSAFE, "R6",
                           "node %u leads term %llu without index %llu, which "
                           "was committed",
                           n->id, (unsigned long long)term,
                           (unsigned long long)i);
            return;
        }
    }
}

/* R20: each step is one of Raft's TLA+ specification. A follower campaigns only
 * in a new term (Timeout). A leader campaigned in the same term (BecomeLeader).
 * Both voted for themselves. The specification's invariants are R1, R5, R6, R7
 * and R9. */
static void check_step(struct sim_node *n, const struct node_seen *seen)
{
    const struct raft *raft = node_raft(n->real);
    enum raft_role role = raft_role_now(raft);
    bool same_term = raft_term_now(raft) == seen->term;
    bool campaigned = seen->role == RAFT_CANDIDATE || seen->role == role;
    if (role < RAFT_CANDIDATE ||
        (raft_vote_now(raft) == n->id && (campaigned || !same_term))) {
        return;
    }
    sim_world_fail(n->world, SIM_UNSAFE, "R20",
                   "node %u was a %s in term %llu, and is a %s in term %llu, "
                   "with a vote for %u",
                   n->id, raft_role_name(seen->role),
                   (unsigned long long)seen->term, raft_role_name(role),
                   (unsigned long long)raft_term_now(raft),
                   raft_vote_now(raft));
}

void raft_seen_step(struct sim_node *n, struct node_seen *seen)
{
    const struct raft *raft = node_raft(n->real);
    raft_term term = raft_term_now(raft);
    if (term < seen->term) {
        sim_world_fail(n->world, SIM_UNSAFE, "R3",
                       "node %u goes back from term %llu to %llu", n->id,
                       (unsigned long long)seen->term,
                       (unsigned long long)term);
    }
    /* R2: a vote doesn't change, even if no other node knows it. */
    raft_id vote = raft_vote_now(raft);
    if (term == seen->term && seen->vote != 0 && vote != seen->vote) {
        sim_world_fail(n->world, SIM_UNSAFE, "R2",
                       "node %u changes its vote of term %llu from %u to %u",
                       n->id, (unsigned long long)term, seen->vote, vote);
    }
    check_step(n, seen);
    seen->vote = vote;
    seen->term = term;
    seen->role = raft_role_now(raft);
}

/* --- messages ------------------------------------------------------------- */

/* Its votes for later terms were those of another member. They can't elect
 * anybody: their candidates lack the committed removal of that member. */
void raft_seen_added_again(struct raft_oracle *o, raft_id id, raft_term term)
{
    for (raft_term later = term + 1; later <= o->voted_max; later++) {
        facts_drop(&o->votes, raft_seen_key(later, id));
    }
}

/* R2: a node votes once per term, and stores the vote before it sends it. */
static void check_vote(struct sim_node *n, raft_term term, raft_id candidate)
{
    n->world->raft->voted_max = max_u64(n->world->raft->voted_max, term);
    raft_id vote = 0;
    raft_term durable = sim_disk_term(n->disk, &vote);
    uint64_t first = facts_first(&n->world->raft->votes,
                                 raft_seen_key(term, n->id), candidate);
    if (first != candidate) {
        sim_world_fail(n->world, SIM_UNSAFE, "R2",
                       "node %u votes for %u in term %llu, after %llu", n->id,
                       candidate, (unsigned long long)term,
                       (unsigned long long)first);
    }
    /* A vote that waited for the disk may leave after a later term was
     * stored. */
    if (durable < term || (durable == term && vote != candidate)) {
        sim_world_fail(
            n->world, SIM_UNSAFE, "R2",
            "node %u sends its vote for %u in term %llu before it's on disk",
            n->id, candidate, (unsigned long long)term);
    }
}

static void note_heard(struct sim_node *n, raft_id from, struct bytes frame)
{
    struct vote_lease_seen *vote_lease = &raft_seen_of(n)->vote_lease;
    const uint64_t now_ms = sim_clock_ms(&n->clock, n->world->now_us);
    const struct raft *raft = node_raft(n->real);
    const uint64_t type = peek_value(frame, FIELD_TYPE);
    const bool leads =
        type == RAFT_APPEND || type == RAFT_HEARTBEAT || type == RAFT_SNAPSHOT;
    if (!leads || peek_value(frame, FIELD_TERM) != raft_term_now(raft) ||
        raft_last_contact_ms(raft) != now_ms) {
        return;
    }
    vote_lease->released = (vote_lease->broken >> from & 1) != 0;
    if (type == RAFT_HEARTBEAT) {
        const uint64_t binds_ms = peek_value(frame, FIELD_BINDS_MS);
        vote_lease->until_ms =
            now_ms + (binds_ms != 0 ? binds_ms : n->election_ms);
    }
}

void oracle_bond(struct sim_node *n, const struct transport_input *input)
{
    struct vote_lease_seen *vote_lease = &raft_seen_of(n)->vote_lease;
    const bool of_leader = input->node == raft_leader(node_raft(n->real));
    if (input->type == TRANSPORT_PEER_UP) {
        vote_lease->broken &= ~(1u << input->node);
    } else if (input->type == TRANSPORT_PEER_DOWN) {
        vote_lease->broken |= 1u << input->node;
        vote_lease->released = vote_lease->released || of_leader;
    } else if (input->type == TRANSPORT_PEER_FRAME && of_leader) {
        note_heard(n, input->node, input->body);
    }
}

/* A node that has just heard its leader supports no other one. R15: quorum
 * leases depend on that for votes. L2: otherwise a node that can't hear the
 * leader could depose it. If its stream to the leader broke, that holds for as
 * long as the last heartbeat asked. Checked only for immediate answers; one
 * that waited for the disk may be older than the last heartbeat. */
static void check_loyal(struct sim_node *n, const Pb__PeerFrame *f, raft_id to)
{
    const struct node_seen *seen = raft_seen_of(n);
    const struct raft *raft = node_raft(n->real);
    uint64_t now_ms = sim_clock_ms(&n->clock, n->world->now_us);
    uint64_t election_ms = n->election_ms;
    uint64_t heard_ms = raft_last_contact_ms(raft);
    uint64_t forced = 0;
    /* For a leader, contact means its majority; that's no promise to another
     * node. */
    bool led = raft_role_now(raft) == RAFT_LEADER ||
               (seen->led_ms != 0 && heard_ms <= seen->led_ms + election_ms);
    bool told = !f->pre && facts_get(&n->world->raft->forced,
                                     raft_seen_key(f->term, to), &forced);
    if (!seen->prompt || led || told || !raft_contacted(raft) ||
        now_ms >= heard_ms + election_ms ||
        (seen->vote_lease.released && now_ms >= seen->vote_lease.until_ms)) {
        return;
    }
    sim_world_fail(n->world, SIM_UNSAFE, f->pre ? "L2" : "R15",
                   "node %u grants %u its %svote for term %llu, %llu ms after "
                   "it heard its leader",
                   n->id, to, f->pre ? "pre-" : "", (unsigned long long)f->term,
                   (unsigned long long)(now_ms - heard_ms));
}

void oracle_promise_begins(struct sim_node *n, const struct store_boot *boot)
{
    struct withholding *x = &n->world->raft->withholding[n->id];
    const bool continues = !n->forgot && boot->boot == x->boot + 1;
    const uint64_t ms = max_u64(boot->promise_ms, continues ? x->owed_ms : 0);
    *x = (struct withholding){.boot = boot->boot, .owed_ms = ms};
    /* Without a term, it never followed a leader. */
    if (boot->term > 0) {
        x->until_ms = sim_clock_ms(&n->clock, n->world->now_us) + ms;
    }
}

void oracle_promise_pauses(struct sim_node *n)
{
    struct withholding *x = &n->world->raft->withholding[n->id];
    if (sim_clock_ms(&n->clock, n->world->now_us) >= x->until_ms) {
        x->owed_ms = n->election_ms;
    }
}

void raft_seen_leads_now(struct sim_node *n, struct node_seen *seen)
{
    struct withholding *x = &n->world->raft->withholding[n->id];
    seen->led_ms = sim_clock_ms(&n->clock, n->world->now_us);
    if (seen->led_ms >= x->until_ms) {
        return;
    }
    /* Once the only voter leads, no earlier leader relies on its promise. */
    const struct sim_members members = oracle_members(n->world);
    if (sim_members_voters(&members) == 1u << n->id) {
        x->until_ms = seen->led_ms;
    }
}

/* R15: a restarted node doesn't know what it last promised a leader. So it
 * votes for nobody during its election timeout, or its former one, whatever
 * happens meanwhile. Only a leader can lift that, by a transfer. */
static void check_withheld(struct sim_node *n, const Pb__PeerFrame *f,
                           raft_id candidate)
{
    const uint64_t until_ms = n->world->raft->withholding[n->id].until_ms;
    const uint64_t now_ms = sim_clock_ms(&n->clock, n->world->now_us);
    uint64_t forced = 0;
    if (now_ms < until_ms &&
        !facts_get(&n->world->raft->forced, raft_seen_key(f->term, candidate),
                   &forced)) {
        sim_world_fail(n->world, SIM_UNSAFE, "R15",
                       "node %u votes for %u in term %llu, but its promise "
                       "from before its restart lasts another %llu ms",
                       n->id, candidate, (unsigned long long)f->term,
                       (unsigned long long)(until_ms - now_ms));
    }
}

/* R10: acknowledged entries are on disk and match the log. */
static void check_ack(struct sim_node *n, raft_index index)
{
    raft_term term = 0;
    uint64_t chain = 0;
    struct sim_disk_counts counts;
    sim_disk_counts(n->disk, &counts);
    const struct entry_id *e = raft_seen_entry(&raft_seen_of(n)->log, index);
    bool has = sim_disk_entry(n->disk, index, &term, &chain) &&
               (e == NULL || (e->term == term && e->chain == chain));
    if (!has && index >= counts.first) {
        sim_world_fail(n->world, SIM_UNSAFE, "R10",
                       "node %u acknowledges index %llu before it's on disk "
                       "(its disk has %llu to %llu)",
                       n->id, (unsigned long long)index,
                       (unsigned long long)counts.first,
                       (unsigned long long)counts.last);
    }
}

/* A simulated disk with short reads splits a catch-up into a frame for each
 * entry. L10 doesn't count those and their answers, which can't repeat. */
static bool continues_split_append(struct sim_node *n, raft_id to,
                                   const Pb__PeerFrame *f)
{
    const bool appends = f->type == RAFT_APPEND && f->n_entries > 0;
    if (n->world->options.read_bytes == 0 ||
        !(appends || (f->type == RAFT_APPEND_REPLY && f->success))) {
        return false;
    }
    const raft_index before = n->frames[to].index;
    n->frames[to].index = f->index + f->n_entries;
    const bool continues = appends ? f->index == before : f->index > before;
    n->world->coverage.excused_append_split += continues && appends;
    return continues;
}

static void trace_frame(struct sim_node *n, raft_id to, const Pb__PeerFrame *f)
{
    trace_message(n->world,
                  &(struct trace_message){
                      .from = (uint8_t)n->id,
                      .to = (uint8_t)to,
                      .type = (uint8_t)f->type,
                      .term = f->term,
                      .index = f->index,
                      .entries_n = (uint32_t)f->n_entries,
                      .flags = (uint8_t)((f->pre ? TRACE_PRE : 0) |
                                         (f->success ? TRACE_SUCCESS : 0) |
                                         (f->force ? TRACE_FORCE : 0))});
}

void oracle_peer_send(struct sim_node *n, raft_id to, struct bytes body)
{
    struct raft_oracle *o = n->world->raft;
    oracle_encoded(n->world, &pb__peer_frame__descriptor, body);
    arena_reset(&o->arena);
    const Pb__PeerFrame *f = codec_decode_peer(body, &o->arena);
    if (f == NULL) {
        sim_world_fail(n->world, SIM_UNSAFE, "R19",
                       "node %u sends a frame that can't be decoded", n->id);
        return;
    }
    trace_frame(n, to, f);
    cover_peer_sends(n, to, f);
    if (!continues_split_append(n, to, f)) {
        oracle_frame(n, to);
    }
    const struct round_seen round = {f->term, f->round, n->world->now_us};
    if (f->type == RAFT_HEARTBEAT) {
        read_oracle_round(&o->reads, n, &round);
    } else if (f->type == RAFT_HEARTBEAT_REPLY) {
        read_oracle_acknowledges(&o->reads, n, to, &round);
    }
    raft_id vote = 0;
    bool binding =
        !f->pre && f->type >= RAFT_VOTE && f->type <= RAFT_SNAPSHOT_REPLY;
    /* R3: a term is stored before it's sent. */
    if (binding && f->term > sim_disk_term(n->disk, &vote)) {
        sim_world_fail(n->world, SIM_UNSAFE, "R3",
                       "node %u sends term %llu before it's on disk", n->id,
                       (unsigned long long)f->term);
    }
    if (f->pre && f->type == RAFT_VOTE) {
        oracle_prevote_asked(n, f->term, f->round);
    }
    if (binding && f->type == RAFT_VOTE) {
        check_vote(n, f->term, n->id);
    }
    if (binding && f->type == RAFT_VOTE && f->force) {
        (void)facts_first(&o->forced, raft_seen_key(f->term, n->id), 1);
    }
    if (binding && f->type == RAFT_VOTE) {
        check_withheld(n, f, n->id);
    } else if (binding && f->type == RAFT_VOTE_REPLY && f->success) {
        check_withheld(n, f, to);
    }
    if (f->type == RAFT_VOTE_REPLY && f->success) {
        check_loyal(n, f, to);
    }
    if (binding && f->type == RAFT_VOTE_REPLY && f->success) {
        if (raft_seen_hollow(n)) {
            (void)facts_first(&o->hollow_votes, raft_seen_key(f->term, n->id),
                              to);
        } else {
            check_vote(n, f->term, to);
        }
    }
    /* An acknowledgement may wait while a later leader removes the entries. It
     * can't mislead the deposed one. */
    if (binding && f->type == RAFT_APPEND_REPLY && f->success &&
        f->term == raft_term_now(node_raft(n->real))) {
        check_ack(n, f->index);
    }
}

uint64_t raft_seen_deposed_us(const struct raft_oracle *o, raft_term term)
{
    uint32_t i = o->reigns_n;
    while (i > 0 && o->reigns[i - 1].term > term) {
        i--;
    }
    return i < o->reigns_n ? o->reigns[i].at_us : UINT64_MAX;
}

/* S14: a heartbeat is acknowledged only by a node that led after it was sent.
 * Relevant only if there's another leader. */
void oracle_client_send(struct sim_node *n, const struct sim_stream *s,
                        struct bytes body)
{
    struct sim_world *w = n->world;
    struct raft_oracle *o = w->raft;
    const struct raft *raft = node_raft(n->real);
    uint64_t deposed = raft_seen_deposed_us(o, raft_term_now(raft));
    oracle_encoded(w, &pb__client_message__descriptor, body);
    oracle_answer_sent(w, body);
    if (s->hosts[0] >= SIM_HOST_OF_OPERATOR) {
        return; /* it has no lease, or is of sim/relay/ */
    }
    uint32_t number = s->hosts[0] - SIM_HOST_OF_CLIENT(0);
    ASSERT(number < w->clients_n);
    cover_client_sends(n, w->clients[number], s->id, body);
    read_oracle_answer(n, s->id, body);
    if (raft_role_now(raft) != RAFT_LEADER || deposed == UINT64_MAX ||
        !w->clients[number]->up) {
        return;
    }
    arena_reset(&o->arena);
    const Pb__ClientMessage *m = codec_decode_message(body, &o->arena);
    if (m == NULL) {
        sim_world_fail(w, SIM_UNSAFE, "R19",
                       "node %u sends an answer that can't be decoded", n->id);
        return;
    }
    if (m->status != PB__STATUS__OK ||
        m->result_case != PB__CLIENT_MESSAGE__RESULT_RENEW) {
        return;
    }
    const struct sim_client *c = w->clients[number];
    const struct lease_sent *sent =
        &c->baton->lease.sent[m->renew->number % LEASE_SENT_MAX];
    /* Heartbeats of another lease, or ones that the client gave up, are
     * harmless. Those from before the clock's last change can't be dated. */
    if (sent->number != m->renew->number ||
        sent->sent_ms * 1000 <= c->clock.base_us ||
        sim_clock_when_us(&c->clock, sent->sent_ms) <= deposed) {
        return;
    }
    sim_world_fail(w, SIM_UNSAFE, "S14",
                   "node %u acknowledges client %u's heartbeat in term %llu, "
                   "which had ended before the heartbeat was sent",
                   n->id, number, (unsigned long long)raft_term_now(raft));
}
