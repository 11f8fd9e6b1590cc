#include "node/leader/node_prefer.h"

#include "node/node_state.h"
#include "raft/config.h"

/* The doublings end if no hand-over was needed for this many election timeouts:
 * four times the longest wait. */
#define CALM_ELECTIONS (4 * (PREFER_LOOKS << PREFER_DOUBLINGS_MAX))

/* --- a candidate ---------------------------------------------------------- */

static bool reaches_majority(const struct node *n)
{
    struct config_value up[countof(n->catchups) + 1];
    uint32_t count = 0;
    up[count++] = (struct config_value){n->options.id, 1};
    for (uint32_t i = 0; i < countof(n->catchups); i++) {
        const struct catchup *c = &n->catchups[i];
        if (c->node != 0 && c->up && !c->quarantined) {
            up[count++] = (struct config_value){c->node, 1};
        }
    }
    const struct raft_config *config = raft_config_now(n->raft);
    return config->voters.n > 0 && config_quorum(config, up, count) > 0;
}

void node_prefer_send(struct node *n, Pb__PeerFrame *frame)
{
    if (n->options.leader_priority != 0 && !turn_is_leaving(n) &&
        reaches_majority(n)) {
        frame->priority = n->options.leader_priority;
    }
    frame->by_operator = frame->type == RAFT_TIMEOUT_NOW &&
                         n->preference.chosen != 0 &&
                         n->preference.chosen == raft_transfer_to(n->raft);
}

void node_prefer_heard(struct node *n, struct catchup *c,
                       const Pb__PeerFrame *frame)
{
    c->priority = frame->priority;
    if (frame->priority == 0) {
        c->fit_n = 0;
    }
    if (frame->by_operator && frame->term >= raft_term_now(n->raft)) {
        n->preference.chosen_term = frame->term + 1;
    }
}

void node_prefer_forget(struct catchup *c)
{
    c->priority = 0;
    c->fit_n = 0;
}

/* --- the leader ----------------------------------------------------------- */

void node_prefer_transferred(struct node *n)
{
    n->preference.chosen = raft_transfer_to(n->raft);
    if (n->preference.chosen == 0) {
        n->preference.chosen_term = raft_term_now(n->raft);
    }
}

static bool is_chosen(const struct node *n)
{
    return n->preference.chosen_term == raft_term_now(n->raft);
}

bool node_prefer_is_overruled(const struct node *n)
{
    bool higher = false;
    for (uint32_t i = 0; i < countof(n->catchups); i++) {
        higher = higher || n->catchups[i].priority > n->options.leader_priority;
    }
    return higher && is_chosen(n) && raft_role_now(n->raft) == RAFT_LEADER;
}

/* Its lag counts in time, not in entries: a distant node of a busy cluster is
 * always thousands of entries behind. */
static bool is_fit(const struct node *n, const struct catchup *c,
                   const struct raft_peer_view *v)
{
    return v->voter && c->up && !v->quarantined && !v->snapshot &&
           !c->store_lags &&
           n->now_ms < v->heard_ms + n->options.election_ms / 2 &&
           min_u64(v->match, c->applied) >= n->preference.commit;
}

/* Returns the priority of a peer that is fit to lead, and has acknowledged
 * `index`; else 0. */
static uint32_t priority_of(const struct node *n, const struct catchup *c,
                            raft_index index)
{
    struct raft_peer_view views[RAFT_NODES_MAX * 2];
    const uint32_t count = c->priority != 0 ? raft_peers(n->raft, views) : 0;
    for (uint32_t v = 0; v < count; v++) {
        if (views[v].id == c->node && views[v].match >= index &&
            is_fit(n, c, &views[v])) {
            return c->priority;
        }
    }
    return 0;
}

raft_id node_prefer_successor(const struct node *n)
{
    raft_id best = 0;
    uint32_t highest = 0;
    for (uint32_t i = 0; node_leads(n) && i < countof(n->catchups); i++) {
        const uint32_t priority = priority_of(n, &n->catchups[i], 0);
        if (priority > highest) {
            highest = priority;
            best = n->catchups[i].node;
        }
    }
    return best;
}

/* Counts this look, and returns the fit voter with the highest priority. */
static struct catchup *look(struct node *n)
{
    struct preference *p = &n->preference;
    const bool same_term = p->look_term == raft_term_now(n->raft);
    struct catchup *best = NULL;
    for (uint32_t i = 0; i < countof(n->catchups); i++) {
        struct catchup *c = &n->catchups[i];
        const bool fit = same_term && priority_of(n, c, p->halfway) >
                                          n->options.leader_priority;
        c->fit_n = fit ? c->fit_n + 1 : 0;
        if (fit &&
            (best == NULL || c->priority > best->priority ||
             (c->priority == best->priority && c->fit_n > best->fit_n))) {
            best = c;
        }
    }
    p->look_ms = n->now_ms + n->options.election_ms;
    p->look_term = raft_term_now(n->raft);
    p->commit = raft_commit(n->raft);
    return best;
}

static void hand_over(struct node *n, struct catchup *to)
{
    struct preference *p = &n->preference;
    struct raft_in in = node_raft_in(n);
    if (raft_transfer(n->raft, &in, to->node, &n->out) != BATON_OK) {
        return;
    }
    node_log(n, 2, "leader_preferred to=%u priority=%u", to->node,
             to->priority);
    to->fit_n = 0;
    p->handed_ms = n->now_ms;
    p->doublings_n += p->doublings_n < PREFER_DOUBLINGS_MAX;
    n->incoming = NULL;
    node_act(n);
}

void node_prefer_tick(struct node *n)
{
    struct preference *p = &n->preference;
    if (raft_transfer_to(n->raft) == 0) {
        p->chosen = 0;
    }
    if (n->now_ms + n->options.election_ms / 2 <= p->look_ms) {
        p->halfway = raft_commit(n->raft);
    }
    if (n->now_ms < p->look_ms || !node_leads(n)) {
        return;
    }
    if (n->now_ms >= p->handed_ms + CALM_ELECTIONS * n->options.election_ms) {
        p->doublings_n = 0;
    }
    struct catchup *best = look(n);
    /* A change of members would end as UNKNOWN. */
    const bool steady = raft_config_committed(n->raft) &&
                        raft_config_now(n->raft)->voters_old.n == 0;
    if (best != NULL && best->fit_n >= PREFER_LOOKS << p->doublings_n &&
        steady && !is_chosen(n) && !turn_is_leaving(n)) {
        hand_over(n, best);
    }
}
