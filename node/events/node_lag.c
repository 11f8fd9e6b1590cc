#include "node/events/node_lag.h"

#include "node/node_state.h"

/* An election usually takes up to two timeouts. After three, the other nodes
 * may have a leader whose entries don't reach us. */
static uint64_t patience_ms(const struct node *n)
{
    return 3 * n->options.election_ms;
}

void node_lag_heard(struct node *n, raft_id from, raft_index applied)
{
    struct lag *l = &n->lag;
    if (from != raft_leader(n->raft)) {
        return;
    }
    if (n->applied >= applied) {
        l->target = 0;
        l->took_ms = 0;
    } else if (l->target == 0) {
        l->target = applied;
        l->target_ms = n->now_ms;
    }
}

uint64_t node_lag_ms(const struct node *n)
{
    const struct lag *l = &n->lag;
    if (raft_role_now(n->raft) == RAFT_LEADER) {
        return 0;
    }
    uint64_t since_ms = min_u64(raft_last_contact_ms(n->raft), n->now_ms);
    if (n->applied < l->target) {
        since_ms = min_u64(since_ms, l->target_ms);
    }
    /* A crawling node reaches each target, but is behind all the while. */
    return max_u64(n->now_ms - since_ms, l->took_ms);
}

bool node_lags(const struct node *n)
{
    return n->lag.behind;
}

bool node_is_level(const struct node *n)
{
    return raft_leader(n->raft) != 0 && n->lag.target == 0 &&
           raft_term_at(n->raft, n->applied) == raft_term_now(n->raft);
}

bool node_disk_hangs(const struct node *n)
{
    struct store_stats stats;
    store_stats(n->store, &stats);
    return stats.oldest_wait_us / 1000 >= patience_ms(n);
}

void node_lag_tick(struct node *n)
{
    struct lag *l = &n->lag;
    if (l->target != 0 && n->applied >= l->target) {
        l->target = 0;
        l->took_ms = n->now_ms - l->target_ms;
    }
    if (raft_role_now(n->raft) == RAFT_LEADER) {
        l->took_ms = 0;
    }
    const bool was_behind = l->behind;
    l->behind = node_lag_ms(n) >= patience_ms(n);
    if (l->behind && !was_behind && raft_leader(n->raft) != 0) {
        node_log(n, 1,
                 "behind leader=%u applied=%llu action=\"check this node's "
                 "%s; its watches move to other nodes\"",
                 raft_leader(n->raft), (unsigned long long)n->applied,
                 node_disk_hangs(n) ? "disk, which hangs"
                                    : "load and its link to the leader");
    }
    if (l->behind &&
        (!was_behind || n->now_ms >= l->told_ms + patience_ms(n))) {
        const struct watch_env env = node_watch_env(n);
        l->told_ms = n->now_ms;
        watches_tell_alone(n->watches, &env);
    }
}
