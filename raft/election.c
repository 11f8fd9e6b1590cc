#include "raft/core.h"

/* Shares of the election timeout: between the first campaigns of two nodes, and
 * within which nodes that campaigned in vain do so again. */
#define RANK_SHARE   16u
#define SPREAD_SHARE 8u

/* splitmix64 (Vigna, public domain). One word of state is random enough to keep
 * two nodes from campaigning in step. */
static uint64_t random_next(struct raft *r)
{
    r->rng += 0x9e3779b97f4a7c15U;
    uint64_t z = r->rng;
    z = (z ^ (z >> 30)) * 0xbf58476d1ce4e5b9U;
    z = (z ^ (z >> 27)) * 0x94d049bb133111ebU;
    return z ^ (z >> 31);
}

/* We campaign after wait_ms, and then up to spread_ms. */
static void campaign_later(struct raft *r, uint64_t now_ms, uint64_t wait_ms,
                           uint64_t spread_ms)
{
    /* While we may not vote for others, we don't vote for ourselves. */
    const uint64_t from_ms = max_u64(now_ms + wait_ms, r->promised_ms);
    r->election_ms = from_ms + random_next(r) % (spread_ms + 1);
}

/* Returns how many voters campaign before us. */
static uint32_t rank(const struct raft *r)
{
    const struct raft_nodes *voters = &configs_latest(&r->configs)->voters;
    uint32_t before = 0;
    for (uint32_t i = 0; i < voters->n; i++) {
        const raft_id id = voters->ids[i];
        before += id < r->options.id && id != r->term_leader;
    }
    return before;
}

/* After a leader's end, nodes campaign in the order of their ids, so that the
 * first one wins. If nobody does, they draw times, further and further apart.
 */
void raft_election_reset(struct raft *r, uint64_t now_ms)
{
    const uint64_t base = r->options.election_ms;
    if (r->campaigns_n == 0) {
        campaign_later(r, now_ms, base + rank(r) * (base / RANK_SHARE), 0);
        return;
    }
    const uint64_t spread = base / SPREAD_SHARE << min_u64(r->campaigns_n, 16);
    campaign_later(r, now_ms, base, min_u64(spread, base));
}

/* A broken stream proves nothing: a firewall can reset it while the leader
 * lives. So we still refuse votes while its quorum lease may last (R15). We ask
 * for pre-votes half a heartbeat after that, when the others may vote, too. */
void raft_election_cut(struct raft *r)
{
    ASSERT(r->leader != 0);
    if (!r->options.check_quorum || !r->options.prevote) {
        return;
    }
    r->cut_from = r->leader;
    r->promised_ms = r->bound_ms;
    r->early_ms = r->bound_ms + r->options.heartbeat_ms / 2 +
                  rank(r) * (r->options.election_ms / RANK_SHARE);
}

void raft_election_heard(struct raft *r, const struct raft_message *m,
                         uint64_t now_ms)
{
    const uint64_t timeout_ms = r->options.election_ms;
    r->campaigns_n = 0;
    r->early_ms = 0;
    if (r->options.check_quorum) {
        /* Only a heartbeat's answer prolongs the quorum lease. */
        const uint64_t stated_ms =
            m->binds_ms != 0 ? min_u64(m->binds_ms, timeout_ms) : timeout_ms;
        const uint64_t binds_ms = m->type == RAFT_HEARTBEAT ? stated_ms : 0;
        r->bound_ms = max_u64(r->bound_ms, now_ms + binds_ms);
        r->promised_ms = max_u64(r->promised_ms, now_ms + timeout_ms);
    }
    raft_election_reset(r, now_ms);
    if (r->cut_from == r->leader) {
        raft_election_cut(r);
    }
}

uint64_t raft_election_due_ms(const struct raft *r)
{
    const bool early = r->early_ms != 0 && r->leader != 0;
    return early ? min_u64(r->early_ms, r->election_ms) : r->election_ms;
}

bool raft_disk_stalled(const struct raft *r, uint64_t now_ms)
{
    uint64_t since_ms = 0;
    return durable_oldest(&r->durable, &since_ms) &&
           now_ms >= since_ms + r->options.stall_ms;
}

bool raft_founding(const struct raft *r)
{
    const struct raft_pos last = terms_last(&r->terms);
    return r->options.found_together && last.index == 1 && last.term == 1 &&
           raft_we_vote(r);
}

void raft_founding_hold(struct raft *r, bool on)
{
    r->founding_held = on;
}

static bool founding_held(const struct raft *r)
{
    return r->founding_held && raft_founding(r);
}

/* Returns why this node may not campaign, or NULL if it may. */
static const char *campaign_obstacle(const struct raft *r, uint64_t now_ms)
{
    if (r->muted) {
        return "it doesn't trust its own state";
    }
    if (founding_held(r)) {
        return "the cluster may exist already";
    }
    if (terms_room(&r->terms) < TERMS_ROOM_MIN) {
        return "its log holds too many terms, and must be trimmed first";
    }
    if (r->installing) {
        return "it installs a snapshot";
    }
    if (raft_disk_stalled(r, now_ms)) {
        return "its disk is behind";
    }
    return NULL;
}

static void votes_clear(struct raft *r)
{
    for (uint32_t i = 0; i < r->peers_n; i++) {
        r->peers[i].vote = PROGRESS_VOTE_NONE;
    }
}

static void votes_ask(struct raft *r, struct raft_out *out, bool pre,
                      bool force)
{
    const struct raft_config *config = configs_latest(&r->configs);
    const struct raft_pos last = terms_last(&r->terms);
    for (uint32_t i = 0; i < r->peers_n; i++) {
        if (!config_votes(config, r->peers[i].id) || r->peers[i].quarantined) {
            continue;
        }
        raft_send(r, out,
                  (struct raft_message){.type = RAFT_VOTE,
                                        .to = r->peers[i].id,
                                        .term = pre ? r->term + 1 : r->term,
                                        .index = last.index,
                                        .log_term = last.term,
                                        .round = r->campaign,
                                        .pre = pre,
                                        .force = force},
                  0);
    }
}

static void campaign(struct raft *r, const struct raft_in *in,
                     struct raft_out *out, bool force)
{
    const struct raft_pos last = terms_last(&r->terms);
    r->campaign++;
    r->campaigns_n++;
    raft_set_term(r, in, out, r->term + 1, r->options.id);
    r->role = RAFT_CANDIDATE;
    r->leader = 0;
    out->role_changed = true;
    raft_election_reset(r, in->now_ms);
    votes_clear(r);
    raft_note(out, "%u campaigns in term %llu with log %llu^%llu%s",
              r->options.id, (unsigned long long)r->term,
              (unsigned long long)last.index, (unsigned long long)last.term,
              force ? ", at the leader's request" : "");
    /* Our own vote counts once it is on disk: see raft_election_stored(). */
    votes_ask(r, out, false, force);
}

void raft_campaign_forced(struct raft *r, const struct raft_in *in,
                          struct raft_out *out)
{
    const char *obstacle = campaign_obstacle(r, in->now_ms);
    if (obstacle != NULL || !raft_may_campaign(r)) {
        raft_note(out, "%u doesn't campaign: %s", r->options.id,
                  obstacle != NULL ? obstacle : "it has no vote");
        return;
    }
    campaign(r, in, out, true);
}

/* Returns a founder whose pre-vote is missing; 0 if none is, or if we aren't
 * founding a cluster. */
static raft_id founder_missing(const struct raft *r)
{
    const struct raft_config *config = configs_latest(&r->configs);
    for (uint32_t i = 0; i < r->peers_n && raft_founding(r); i++) {
        const struct progress *p = &r->peers[i];
        if (config_votes(config, p->id) && p->vote != PROGRESS_VOTE_GRANTED) {
            return p->id;
        }
    }
    return 0;
}

static void campaign_pre(struct raft *r, const struct raft_in *in,
                         struct raft_out *out)
{
    const raft_id missing = founder_missing(r);
    if (r->role == RAFT_PRECANDIDATE && missing != 0) {
        raft_note(out,
                  "%u can't found the cluster yet: %u hasn't confirmed that it "
                  "has no data",
                  r->options.id, missing);
    }
    r->campaign++;
    r->role = RAFT_PRECANDIDATE;
    r->leader = 0;
    out->role_changed = true;
    /* An early attempt is an extra one: if it fails, it has delayed nothing. */
    const bool early = in->now_ms < r->election_ms;
    if (!early) {
        r->campaigns_n++;
        raft_election_reset(r, in->now_ms);
    }
    votes_clear(r);
    raft_note(out,
              "%u asks for pre-votes for term %llu: heard no leader for "
              "%llu ms%s",
              r->options.id, (unsigned long long)r->term + 1,
              (unsigned long long)(in->now_ms - r->contact_ms),
              early ? ", and the stream to it broke" : "");
    if (raft_quorum(r, RAFT_MEASURE_GRANTED, 1) != 0) {
        campaign(r, in, out, false);
        return;
    }
    votes_ask(r, out, true, false);
}

static void timed_out(struct raft *r, const struct raft_in *in,
                      struct raft_out *out)
{
    if (!raft_may_campaign(r)) {
        raft_election_reset(r, in->now_ms);
        if (r->role != RAFT_FOLLOWER) {
            raft_become_follower(r, in, out, r->term, 0);
        }
        r->leader = 0;
        return;
    }
    const char *obstacle = campaign_obstacle(r, in->now_ms);
    if (obstacle != NULL) {
        raft_note(out, "%u doesn't campaign: %s", r->options.id, obstacle);
        raft_election_reset(r, in->now_ms);
        if (r->role != RAFT_FOLLOWER) {
            raft_become_follower(r, in, out, r->term, 0);
        }
        r->leader = 0;
        return;
    }
    if (r->options.prevote) {
        campaign_pre(r, in, out);
    } else {
        campaign(r, in, out, false);
    }
}

void raft_election_tick(struct raft *r, const struct raft_in *in,
                        struct raft_out *out)
{
    ASSERT(r->role != RAFT_LEADER);
    if (in->now_ms < raft_election_due_ms(r)) {
        return;
    }
    r->early_ms = 0;
    if (in->now_ms >= r->election_ms) {
        timed_out(r, in, out);
    } else if (raft_may_campaign(r) &&
               campaign_obstacle(r, in->now_ms) == NULL) {
        campaign_pre(r, in, out);
    }
}

static void votes_count(struct raft *r, const struct raft_in *in,
                        struct raft_out *out)
{
    if (founding_held(r)) {
        /* held since we asked for votes; the next timeout ends the campaign */
        return;
    }
    if (r->role == RAFT_PRECANDIDATE) {
        if (raft_quorum(r, RAFT_MEASURE_GRANTED, 1) != 0) {
            if (founder_missing(r) == 0) {
                campaign(r, in, out, false);
            }
        } else if (raft_quorum(r, RAFT_MEASURE_NOT_REJECTED, 1) == 0) {
            raft_note(out, "%u gives up its campaign: pre-votes refused",
                      r->options.id);
            raft_become_follower(r, in, out, r->term, 0);
        }
        return;
    }
    ASSERT(r->role == RAFT_CANDIDATE);
    const bool own = durable_hard_stored(&r->durable);
    if (raft_quorum(r, RAFT_MEASURE_GRANTED, own ? 1 : 0) != 0 && own) {
        raft_lead(r, in, out);
    } else if (raft_quorum(r, RAFT_MEASURE_NOT_REJECTED, 1) == 0) {
        raft_note(out, "%u loses the election of term %llu", r->options.id,
                  (unsigned long long)r->term);
        raft_become_follower(r, in, out, r->term, 0);
        /* If nobody won, there is nothing to wait for. */
        campaign_later(r, in->now_ms, r->options.election_ms / SPREAD_SHARE,
                       r->options.election_ms / 2);
    }
}

void raft_election_stored(struct raft *r, const struct raft_in *in,
                          struct raft_out *out)
{
    if (r->role == RAFT_CANDIDATE) {
        votes_count(r, in, out);
    }
}

void raft_on_vote_reply(struct raft *r, const struct raft_in *in,
                        const struct raft_message *m, struct raft_out *out)
{
    struct progress *p = raft_peer(r, m->from);
    ASSERT(p != NULL);
    /* Answers to an earlier campaign of ours don't count in this one (R16). */
    if (m->pre) {
        if (r->role != RAFT_PRECANDIDATE || m->round != r->campaign ||
            (m->success && m->term != r->term + 1)) {
            return;
        }
    } else if (r->role != RAFT_CANDIDATE || m->term != r->term) {
        return;
    }
    if (p->vote != PROGRESS_VOTE_NONE) {
        return;
    }
    p->vote = m->success ? PROGRESS_VOTE_GRANTED : PROGRESS_VOTE_REJECTED;
    votes_count(r, in, out);
}

static void vote_answer(const struct raft *r, const struct raft_message *m,
                        bool grant, struct raft_out *out)
{
    raft_send(r, out,
              (struct raft_message){.type = RAFT_VOTE_REPLY,
                                    .to = m->from,
                                    .term = m->pre && grant ? m->term : r->term,
                                    .round = m->round,
                                    .pre = m->pre,
                                    .success = grant},
              0);
}

/* Returns why this candidate is refused regardless of its log, or NULL. Leaders
 * rely on this refusal for the quorum lease, and it keeps a node that can't
 * hear the leader from deposing it. */
static const char *vote_obstacle(const struct raft *r,
                                 const struct raft_message *m, uint64_t now_ms)
{
    if (m->force) {
        return NULL;
    }
    if (now_ms < r->promised_ms) {
        return "heard a leader, or started, less than a timeout ago";
    }
    if (r->role == RAFT_LEADER && r->options.check_quorum) {
        return "leads itself";
    }
    if (founding_held(r)) {
        return "the cluster may exist already";
    }
    return NULL;
}

static void note_vote(const struct raft *r, const struct raft_message *m,
                      const char *what, const char *why, struct raft_out *out)
{
    const struct raft_pos last = terms_last(&r->terms);
    raft_note(out,
              "%u %s %s to %u in term %llu: %s (its log %llu^%llu, ours "
              "%llu^%llu)",
              r->options.id, what, m->pre ? "pre-vote" : "vote", m->from,
              (unsigned long long)m->term, why, (unsigned long long)m->index,
              (unsigned long long)m->log_term, (unsigned long long)last.index,
              (unsigned long long)last.term);
}

static bool log_covers(const struct raft *r, const struct raft_message *m)
{
    const struct raft_pos last = terms_last(&r->terms);
    return m->log_term > last.term ||
           (m->log_term == last.term && m->index >= last.index);
}

static void on_vote_pre(struct raft *r, const struct raft_message *m,
                        struct raft_out *out)
{
    const bool covers = log_covers(r, m);
    const bool grant = covers && m->term > r->term;
    note_vote(r, m, grant ? "grants" : "refuses",
              grant     ? "log is as good"
              : !covers ? "log is behind"
                        : "term isn't new",
              out);
    vote_answer(r, m, grant, out);
}

void raft_on_vote(struct raft *r, const struct raft_in *in,
                  const struct raft_message *m, struct raft_out *out)
{
    const struct progress *p = raft_peer(r, m->from);
    if (r->muted || (p != NULL && p->quarantined)) {
        return;
    }
    if (m->term < r->term) {
        /* The answer carries our term. Without it, a node with a longer log
         * could stay in its old term for ever. */
        vote_answer(r, m, false, out);
        return;
    }
    const char *obstacle = vote_obstacle(r, m, in->now_ms);
    if (obstacle != NULL) {
        note_vote(r, m, "refuses", obstacle, out);
        if (m->pre) {
            vote_answer(r, m, false, out);
        }
        return;
    }
    if (m->pre) {
        on_vote_pre(r, m, out);
        return;
    }
    const bool covers = log_covers(r, m);
    if (p == NULL && !covers) {
        /* The candidate isn't in our configuration, and its log can't win: it
         * must not raise our term (R13). With a good log it may belong to a
         * later configuration than ours, and needs our vote. */
        note_vote(r, m, "refuses", "not a member, log is behind", out);
        return;
    }
    if (m->term > r->term) {
        raft_become_follower(r, in, out, m->term, 0);
    }
    const bool free =
        r->vote == m->from || (r->vote == 0 && r->term_leader == 0);
    const bool grant = free && covers;
    note_vote(r, m, grant ? "grants" : "refuses",
              grant   ? "log is as good"
              : !free ? "voted, or has a leader, in this term"
                      : "log is behind",
              out);
    if (grant) {
        if (r->vote == 0) {
            raft_set_term(r, in, out, r->term, m->from);
        }
        raft_election_reset(r, in->now_ms);
    }
    vote_answer(r, m, grant, out);
}
