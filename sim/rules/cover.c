#include "sim/rules/cover.h"

#include <stdlib.h>
#include <string.h>

#include "raft/config.h"
#include "raft/message.h"
#include "sim/rules/facts.h"
#include "sim/rules/oracle.h"
#include "sim/rules/raft_seen.h"
#include "sim/world/peek.h"

/* as in session/deadlines.c */
#define TICK_MS    64u
#define DOUBTFUL_N 256u
#define EXPIRIES_N 64u

/* Fields of client.proto and peer.proto for which the generated C code has no
 * names. */
enum {
    FIELD_PEER_TYPE = 2,
    FIELD_PEER_TERM = 3,
    FIELD_PEER_INDEX = 4,
    FIELD_PEER_ROUND = 8,
    FIELD_PEER_SUCCESS = 9,
    FIELD_PEER_PRE = 10,
    FIELD_PEER_ENTRIES = 12,
    FIELD_PEER_PASSED_ON = 26,
    FIELD_PASSED_ON_REQUEST = 2,
    FIELD_ID = 2,
    FIELD_STATUS = 3,
    FIELD_CONSISTENCY = 2,
    FIELD_WATCH_RESET = 5,
    FIELD_RENEW_LEASE = 1,
    FIELD_WATCH_FROM = 4,
};

/* A requested pre-vote. */
struct cover_ask {
    uint64_t round;
    raft_term term;
};

/* The relevant parts of a peer's message. */
struct heard {
    raft_id from;
    uint64_t type;
    raft_term term;
    raft_index index;
    uint64_t round;
    uint32_t entries_n;
    bool success;
    bool pre;
};

struct node_cover {
    raft_term led;     /* the term that it led after its last turn; 0: none */
    raft_term blocked; /* the last term counted for commit_blocked_old_term */
    raft_index installed; /* its last snapshot */
    bool receives; /* it has parts of a snapshot that isn't installed yet */
    uint64_t read_round; /* the oldest round that reads wait for */
    uint64_t read_us;    /* since when */
    raft_term reigned;   /* the last term that it ever led; 0: none */
    uint64_t started_us;
    uint64_t told_us;     /* when a leader last told it to campaign */
    raft_term round_term; /* term of the last round that it heard */
    uint64_t round;       /* number of that round */
    struct cover_ask asked[SIM_NODES_MAX + 1]; /* by candidate */
};

/* A renewal that reached a leader after the end of its quorum lease. */
struct doubtful {
    uint64_t conn;
    uint64_t id;
};

/* A leader's decision to expire a lease. */
struct expiry {
    uint64_t lease;
    uint64_t at_us;
};

/* The candidates of a term, as a set. */
struct candidates {
    raft_term term;
    int64_t set;
};

/* The node of a client's last renewal. */
struct renewed {
    uint64_t lease;
    raft_id node;
};

struct cover {
    struct node_cover nodes[SIM_NODES_MAX + 1];
    struct renewed renewed[SIM_CLIENTS_MAX];
    struct doubtful doubtful[DOUBTFUL_N];
    uint32_t doubtful_n; /* total; the oldest ones are dropped */
    struct expiry expiries[EXPIRIES_N];
    uint32_t expiries_n; /* the same */
    struct candidates *terms;
    uint32_t terms_n;
    uint32_t terms_capacity;
};

const char *const cover_names[COVER_N] = {
#define NAME(name) #name,
    SIM_COVERAGE(NAME)
#undef NAME
};

struct cover *cover_new(void)
{
    struct cover *c = calloc(1, sizeof *c);
    ASSERT(c != NULL);
    return c;
}

void cover_free(struct cover *c)
{
    free(c->terms);
    free(c);
}

static struct node_cover *of(const struct sim_node *n)
{
    return &n->world->cover->nodes[n->id];
}

static uint64_t now_ms(const struct sim_node *n)
{
    return sim_clock_ms(&n->clock, n->world->now_us);
}

/* --- start and end of nodes ----------------------------------------------- */

void cover_started(struct sim_node *n)
{
    *of(n) = (struct node_cover){.reigned = of(n)->reigned,
                                 .started_us = n->world->now_us};
}

/* True if others have an entry that this node wrote as a leader, but that its
 * own disk never got. */
static bool is_outlived(const struct sim_node *n, raft_index own_last)
{
    const struct sim_world *w = n->world;
    const raft_term reigned = w->cover->nodes[n->id].reigned;
    for (raft_id id = 1; reigned != 0 && id <= w->nodes_n; id++) {
        raft_term term = 0;
        uint64_t chain = 0;
        /* At the end of a run, some disks are gone already. */
        if (id != n->id && w->nodes[id].disk != NULL &&
            sim_disk_entry(w->nodes[id].disk, own_last + 1, &term, &chain) &&
            term == reigned) {
            return true;
        }
    }
    return false;
}

void cover_down(struct sim_node *n)
{
    struct sim_disk_counts counts;
    sim_disk_counts(n->disk, &counts);
    n->world->coverage.entries_outlived += is_outlived(n, counts.last);
    /* It stopped between two parts and has the first on disk. */
    n->world->coverage.snapshot_chunk_crash +=
        of(n)->receives && counts.incoming_n > 0;
}

void cover_log(struct sim_node *n, const char *line)
{
    n->world->coverage.ack_regression_seen +=
        strncmp(line, "alarm ", 6) == 0 &&
        strstr(line, "ends before what it has acknowledged") != NULL;
    n->world->coverage.damage_refused +=
        strncmp(line, "append_refused ", 15) == 0;
}

void cover_applied(struct sim_node *n, uint32_t version)
{
    struct sim_world *w = n->world;
    bool mixed = false;
    for (raft_id id = 1; id <= w->nodes_n; id++) {
        mixed =
            mixed || (w->nodes[id].up && w->nodes[id].commands != n->commands);
    }
    w->coverage.mixed_version_apply += mixed;
    w->coverage.new_version_apply += version > w->options.commands;
}

void cover_installs(struct sim_node *n, raft_index index)
{
    of(n)->installed = index;
    of(n)->receives = false;
}

void cover_leads(struct sim_node *n, raft_term term, bool forced)
{
    (void)term;
    n->world->coverage.transfer_done += forced;
}

/* Returns how many of these nodes acknowledged the entry to this leader. */
static uint32_t acked_by(const struct sim_node *n,
                         const struct raft_nodes *nodes, raft_index index)
{
    struct raft_peer_view peers[RAFT_NODES_MAX * 2];
    struct sim_disk_counts own;
    uint32_t peers_n = raft_peers(node_raft(n->real), peers);
    uint32_t have = 0;
    sim_disk_counts(n->disk, &own);
    for (uint32_t i = 0; i < nodes->n; i++) {
        have += nodes->ids[i] == n->id && own.last >= index;
        for (uint32_t p = 0; p < peers_n; p++) {
            have += peers[p].id == nodes->ids[i] && peers[p].match >= index;
        }
    }
    return have;
}

/* A majority has uncommitted entries of older terms, but none of this term:
 * figure 8 of the Raft paper. */
static bool is_blocked(const struct sim_node *n)
{
    const struct raft *raft = node_raft(n->real);
    const struct raft_nodes *voters = &raft_config_now(raft)->voters;
    raft_index next = raft_commit(raft) + 1;
    return !raft_term_committed(raft) && next <= raft_last(raft) &&
           raft_term_at(raft, next) < raft_term_now(raft) &&
           2 * acked_by(n, voters, next) > voters->n;
}

void cover_turn(struct sim_node *n)
{
    struct node_cover *c = of(n);
    const struct raft *raft = node_raft(n->real);
    raft_term term = raft_term_now(raft);
    bool leads = raft_role_now(raft) == RAFT_LEADER;
    uint64_t silent_ms = now_ms(n) - raft_last_contact_ms(raft);
    if (!leads && c->led == term &&
        silent_ms >= n->world->options.election_ms) {
        n->world->coverage.stepdown_checkquorum++;
    }
    if (leads && c->blocked != term && is_blocked(n)) {
        c->blocked = term;
        n->world->coverage.commit_blocked_old_term++;
    }
    c->led = leads ? term : 0;
    c->reigned = leads ? term : c->reigned;
}

/* --- elections ------------------------------------------------------------ */

static void stands(struct cover *c, raft_term term, raft_id node)
{
    uint32_t i = c->terms_n;
    while (i > 0 && c->terms[i - 1].term > term) {
        i--;
    }
    if (i > 0 && c->terms[i - 1].term == term) {
        c->terms[i - 1].set |= (int64_t)1 << node;
        return;
    }
    if (c->terms_n == c->terms_capacity) {
        c->terms_capacity = c->terms_capacity == 0 ? 64 : c->terms_capacity * 2;
        c->terms = realloc(c->terms, c->terms_capacity * sizeof *c->terms);
        ASSERT(c->terms != NULL);
    }
    memmove(&c->terms[i + 1], &c->terms[i],
            (c->terms_n - i) * sizeof *c->terms);
    c->terms[i] = (struct candidates){term, (int64_t)1 << node};
    c->terms_n++;
}

/* Counts the reason for refusing a pre-vote, in the order of the checks in
 * raft/election.c. */
static void count_prevote_refused(struct sim_node *n,
                                  const struct cover_ask *asked, uint64_t round)
{
    struct sim_coverage *coverage = &n->world->coverage;
    const uint64_t timeout_ms = n->world->options.election_ms;
    const struct raft *raft = node_raft(n->real);
    const bool heard = raft_role_now(raft) == RAFT_LEADER ||
                       (raft_contacted(raft) &&
                        now_ms(n) < raft_last_contact_ms(raft) + timeout_ms);
    if (asked->round != round) {
        return;
    }
    if (asked->term <= raft_term_now(raft)) {
        coverage->prevote_reject_term++;
    } else if (heard) {
        coverage->prevote_reject_sticky++;
    } else if (n->world->now_us < of(n)->started_us + timeout_ms * SIM_MS) {
        coverage->prevote_reject_started++;
    } else {
        coverage->prevote_reject_behind++;
    }
}

/* --- messages between nodes ----------------------------------------------- */

/* Counts a repeated round for reads, if an earlier one was sent at least a
 * heartbeat interval ago and wasn't answered. */
static void count_read_round(struct sim_node *n, uint64_t round)
{
    struct node_cover *c = of(n);
    struct sim_world *w = n->world;
    uint64_t oldest = raft_read_waits(node_raft(n->real));
    if (oldest == 0 || oldest != c->read_round) {
        c->read_round = oldest;
        c->read_us = w->now_us;
    } else if (round > oldest && c->read_us != UINT64_MAX &&
               w->now_us >= c->read_us + w->options.heartbeat_ms * SIM_MS) {
        w->coverage.readindex_retry++;
        c->read_us = UINT64_MAX; /* count each once */
    }
}

/* By the last configuration in its own log. */
static bool has_vote(const struct raft *raft, raft_id id)
{
    const struct raft_config *config = raft_config_now(raft);
    return nodes_has(&config->voters, id) || nodes_has(&config->voters_old, id);
}

/* Returns up to where the leader knows that node's log; 0: unknown, or not the
 * leader. */
static raft_index match_of(const struct raft *raft, raft_id id)
{
    struct raft_peer_view peers[RAFT_NODES_MAX * 2];
    const uint32_t n = raft_peers(raft, peers);
    for (uint32_t i = 0; i < n && raft_role_now(raft) == RAFT_LEADER; i++) {
        if (peers[i].id == id) {
            return peers[i].match;
        }
    }
    return 0;
}

void cover_peer_sends(struct sim_node *n, raft_id to, const Pb__PeerFrame *f)
{
    struct sim_coverage *coverage = &n->world->coverage;
    switch (f->type) {
    case RAFT_VOTE:
        if (f->pre) {
            n->world->cover->nodes[to].asked[n->id] =
                (struct cover_ask){f->round, f->term};
        } else {
            stands(n->world->cover, f->term, n->id);
        }
        break;
    case RAFT_TIMEOUT_NOW:
        n->world->cover->nodes[to].told_us = n->world->now_us;
        break;
    case RAFT_VOTE_REPLY:
        if (f->pre && !f->success) {
            count_prevote_refused(n, &of(n)->asked[to], f->round);
        }
        coverage->vote_of_learner +=
            !f->pre && f->success && !has_vote(node_raft(n->real), n->id);
        break;
    case RAFT_SNAPSHOT_REPLY:
        coverage->snapshot_rejected_old +=
            f->success && f->index != of(n)->installed;
        break;
    case RAFT_HEARTBEAT:
        count_read_round(n, f->round);
        break;
    default:
        break;
    }
}

/* Counts messages that arrive too late to have an effect. */
static void count_late(struct sim_node *n, const struct heard *h)
{
    struct sim_coverage *coverage = &n->world->coverage;
    const struct sim_world *w = n->world;
    const struct raft *raft = node_raft(n->real);
    const raft_term term = raft_term_now(raft);
    switch (h->type) {
    case RAFT_APPEND:
        coverage->append_repeated += h->entries_n > 0 && h->term == term &&
                                     h->index + h->entries_n <= raft_last(raft);
        break;
    case RAFT_APPEND_REPLY:
        coverage->stale_nack_ignored += !h->success && h->term == term &&
                                        h->index <= match_of(raft, h->from);
        break;
    case RAFT_HEARTBEAT:
        if (of(n)->round_term != h->term) {
            of(n)->round_term = h->term;
            of(n)->round = 0;
        }
        of(n)->round = max_u64(of(n)->round, h->round);
        break;
    case RAFT_TIMEOUT_NOW:
        coverage->transfer_late +=
            w->now_us >= of(n)->told_us + w->options.election_ms * SIM_MS;
        coverage->transfer_overtaken +=
            w->options.lease_reads && h->term == of(n)->round_term &&
            h->term == term && h->round < of(n)->round;
        break;
    case RAFT_VOTE_REPLY:
        coverage->stale_vote_ignored +=
            h->pre ? h->round != w->cover->nodes[h->from].asked[n->id].round
                   : h->term < term;
        break;
    case RAFT_VOTE:
        coverage->vote_asked_again += !h->pre && h->term == term &&
                                      raft_vote_now(raft) != 0 &&
                                      raft_vote_now(raft) != h->from;
        break;
    default:
        break;
    }
}

/* Counts a client's request that another node passed on. */
static void count_passed_on(const struct sim_node *n, struct bytes passed_on)
{
    struct sim_coverage *coverage = &n->world->coverage;
    struct peek p = {.rest = passed_on};
    while (peek_next(&p)) {
        struct peek request = {.rest = p.inner};
        coverage->passed_on += p.field == FIELD_PASSED_ON_REQUEST;
        while (p.field == FIELD_PASSED_ON_REQUEST && peek_next(&request)) {
            coverage->renew_before_grant +=
                request.field == PB__CLIENT_REQUEST__OP_RENEW &&
                peek_value(request.inner, FIELD_RENEW_LEASE) >
                    node_applied(n->real);
        }
    }
}

void cover_peer_takes(struct sim_node *n, raft_id from, struct bytes frame)
{
    struct sim_coverage *coverage = &n->world->coverage;
    struct peek p = {.rest = frame};
    struct heard h = {.from = from};
    while (peek_next(&p)) {
        h.type = p.field == FIELD_PEER_TYPE ? p.value : h.type;
        h.term = p.field == FIELD_PEER_TERM ? p.value : h.term;
        h.index = p.field == FIELD_PEER_INDEX ? p.value : h.index;
        h.round = p.field == FIELD_PEER_ROUND ? p.value : h.round;
        h.entries_n += p.field == FIELD_PEER_ENTRIES;
        h.success = h.success || (p.field == FIELD_PEER_SUCCESS && p.value);
        h.pre = h.pre || (p.field == FIELD_PEER_PRE && p.value != 0);
        if (p.field == FIELD_PEER_PASSED_ON) {
            count_passed_on(n, p.inner);
        }
    }
    of(n)->receives = of(n)->receives || h.type == RAFT_SNAPSHOT;
    const bool old = h.term < raft_term_now(node_raft(n->real));
    coverage->stale_term_resp_ignored +=
        old && (h.type == RAFT_APPEND_REPLY || h.type == RAFT_HEARTBEAT_REPLY ||
                (h.type == RAFT_VOTE_REPLY && !h.pre));
    coverage->stale_leader_ignored +=
        old && (h.type == RAFT_APPEND || h.type == RAFT_HEARTBEAT);
    count_late(n, &h);
}

/* --- messages with clients ------------------------------------------------ */

/* True if a renewal reaches the leader within a tick after it decided to expire
 * this lease. */
static bool comes_too_late(const struct sim_world *w, uint64_t lease)
{
    const struct cover *c = w->cover;
    for (uint32_t i = 0; i < EXPIRIES_N && i < c->expiries_n; i++) {
        if (c->expiries[i].lease == lease &&
            w->now_us <= c->expiries[i].at_us + TICK_MS * SIM_MS) {
            return true;
        }
    }
    return false;
}

static bool is_linearizable_read(const struct peek *op)
{
    switch (op->field) {
    case PB__CLIENT_REQUEST__OP_GET_LEADER:
        return peek_value(op->inner, FIELD_CONSISTENCY) ==
               PB__CONSISTENCY__LINEARIZABLE;
    case PB__CLIENT_REQUEST__OP_GET_VERIFY:
    case PB__CLIENT_REQUEST__OP_CLAIM:
        return true;
    default:
        return false;
    }
}

void cover_client_takes(struct sim_node *n, uint64_t conn, struct bytes frame)
{
    struct sim_world *w = n->world;
    struct cover *c = w->cover;
    const struct raft *raft = node_raft(n->real);
    struct peek p = {.rest = frame};
    uint64_t id = 0;
    const raft_index applied = node_applied(n->real);
    const bool leads = raft_role_now(raft) == RAFT_LEADER;
    const bool vouched = leads && raft_lease_valid(raft, now_ms(n), 0);
    while (peek_next(&p)) {
        id = p.field == FIELD_ID ? p.value : id;
        w->coverage.watch_ahead_of_node +=
            p.field == PB__CLIENT_REQUEST__OP_WATCH &&
            peek_value(p.inner, FIELD_WATCH_FROM) > applied + 1;
        if (!leads) {
            continue;
        }
        /* A lease's id is the index of its entry. */
        w->coverage.renew_before_grant +=
            p.field == PB__CLIENT_REQUEST__OP_RENEW &&
            peek_value(p.inner, FIELD_RENEW_LEASE) > applied;
        w->coverage.renew_vs_expire_1tick +=
            p.field == PB__CLIENT_REQUEST__OP_RENEW &&
            comes_too_late(w, peek_value(p.inner, FIELD_RENEW_LEASE));
        if (vouched) {
            continue;
        }
        if (p.field == PB__CLIENT_REQUEST__OP_RENEW) {
            c->doubtful[c->doubtful_n++ % DOUBTFUL_N] =
                (struct doubtful){conn, id};
        }
        w->coverage.readindex_wait_own_term +=
            is_linearizable_read(&p) && !raft_term_committed(raft);
        w->coverage.lease_read_refused +=
            w->options.lease_reads &&
            p.field == PB__CLIENT_REQUEST__OP_GET_LEADER &&
            peek_value(p.inner, FIELD_CONSISTENCY) == PB__CONSISTENCY__LEASE;
    }
}

/* True if this renewal had reached a leader without a valid quorum lease. */
static bool was_doubtful(struct cover *c, uint64_t conn, uint64_t id)
{
    for (uint32_t i = 0; i < DOUBTFUL_N && i < c->doubtful_n; i++) {
        struct doubtful *d = &c->doubtful[i];
        if (d->conn == conn && d->id == id) {
            *d = (struct doubtful){0, 0};
            return true;
        }
    }
    return false;
}

static void count_renewed(struct sim_node *n, const struct sim_client *to)
{
    struct renewed *r = &n->world->cover->renewed[to->number];
    uint64_t lease = to->baton->lease.id;
    n->world->coverage.session_reconnect_other_node +=
        r->lease == lease && lease != 0 && r->node != n->id;
    *r = (struct renewed){lease, n->id};
}

void cover_client_sends(struct sim_node *n, const struct sim_client *to,
                        uint64_t conn, struct bytes frame)
{
    struct sim_world *w = n->world;
    struct peek p = {.rest = frame};
    uint64_t id = 0;
    uint64_t status = PB__STATUS__OK;
    while (peek_next(&p)) {
        id = p.field == FIELD_ID ? p.value : id;
        status = p.field == FIELD_STATUS ? p.value : status;
        if (p.field == PB__CLIENT_MESSAGE__RESULT_RENEW && to->up) {
            count_renewed(n, to);
        } else if (p.field == PB__CLIENT_MESSAGE__RESULT_CHANGE) {
            w->coverage.transfer_timeout += status == PB__STATUS__CONFLICT;
        } else if (p.field == PB__CLIENT_MESSAGE__RESULT_WATCH) {
            w->coverage.watch_resume_compacted +=
                peek_value(p.inner, FIELD_WATCH_RESET) != 0;
        }
    }
    if (status == PB__STATUS__NO_QUORUM || status == PB__STATUS__NOT_LEADER) {
        w->coverage.hb_refused_no_quorum += was_doubtful(w->cover, conn, id);
    }
}

void cover_room(struct sim_node *n)
{
    n->world->coverage.watch_overflow_resync++;
}

void cover_expiry(struct sim_world *w, uint64_t lease)
{
    struct cover *c = w->cover;
    c->expiries[c->expiries_n++ % EXPIRIES_N] =
        (struct expiry){lease, w->now_us};
}

/* --- end of the run ------------------------------------------------------- */

void cover_end(struct sim_world *w)
{
    const struct cover *c = w->cover;
    for (uint32_t i = 0; i < c->terms_n; i++) {
        const struct candidates *t = &c->terms[i];
        uint64_t leader = 0;
        bool several = (t->set & (t->set - 1)) != 0;
        w->coverage.split_vote +=
            several && !facts_get(&w->raft->leaders, t->term, &leader);
    }
    oracle_end_unknown(w);
}
