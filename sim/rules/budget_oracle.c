/* Checks costs and delays. L3: a new leader commits soon. L9: a leader whose
 * disk hangs or fails is replaced soon. L10: limits on messages. L11: nothing
 * happens without requests. */
#include "node/log/node_raft.h"
#include "sim/rules/oracle.h"
#include "sim/rules/raft_seen.h"

/* A client's renewals per second. libbaton's retries are at least 25 ms apart,
 * except for three redirects in a row. */
#define RENEWALS_A_SECOND 60u
/* Frames from one node to one peer per second, besides heartbeats and requests:
 * appends, their answers, reads. After a link was cut for a minute, that
 * minute's heartbeats arrive at once, and each is answered. */
#define FRAMES_A_SECOND 2000u
/* turns of three nodes, each with a thousand inputs */
#define TURNS_US (10 * SIM_MS)

void oracle_leader_works(struct sim_node *n, uint64_t led_us)
{
    struct sim_world *w = n->world;
    const struct sim_options *o = &w->options;
    /* L3: three round trips and two writes after the election. */
    uint64_t within_us = 6 * o->delay_max_us + 2 * o->disk_max_us + TURNS_US;
    if (led_us >= oracle_well_us(w) &&
        !raft_term_committed(node_raft(n->real)) &&
        w->now_us > led_us + within_us) {
        sim_world_fail(w, SIM_NOT_LIVE, "L3",
                       "node %u has led term %llu for %llu us, no fault is "
                       "active, and it hasn't committed yet",
                       n->id,
                       (unsigned long long)raft_term_now(node_raft(n->real)),
                       (unsigned long long)(w->now_us - led_us));
    }
}

/* L9: a leader steps down within three election timeouts (each up to twice
 * election_ms) after its disk stopped answering. `writes`: a write is
 * pending. */
static void check_stall(const struct sim_node *n, struct node_seen *seen,
                        bool writes)
{
    struct sim_world *w = n->world;
    uint64_t election_us = w->options.election_ms * SIM_MS;
    /* A node that was paused itself couldn't notice. */
    bool ran = w->now_us < seen->turn_us + election_us;
    if (!writes || !n->faults.stalled || !sim_node_leads(n) || !ran) {
        seen->stalled_us = w->now_us;
    }
    seen->turn_us = w->now_us;
    if (w->now_us > seen->stalled_us + 3 * 2 * election_us) {
        sim_world_fail(
            w, SIM_NOT_LIVE, "L9",
            "node %u leads on %llu ms after its disk stopped to answer", n->id,
            (unsigned long long)((w->now_us - seen->stalled_us) / SIM_MS));
    }
}

/* L9: a node with a failed disk ends within the same time. */
static void check_failed(const struct sim_node *n, struct node_seen *seen)
{
    struct sim_world *w = n->world;
    uint64_t within_us = 3 * 2 * w->options.election_ms * SIM_MS;
    if (!sim_store_failed(n->store)) {
        return;
    }
    seen->failed_us = seen->failed_us == 0 ? w->now_us : seen->failed_us;
    if (node_fatal(n->real) == NULL &&
        w->now_us > seen->failed_us + within_us) {
        sim_world_fail(
            w, SIM_NOT_LIVE, "L9",
            "node %u goes on %llu ms after its disk failed", n->id,
            (unsigned long long)((w->now_us - seen->failed_us) / SIM_MS));
    }
}

void oracle_disk(const struct sim_node *n, bool writes)
{
    struct node_seen *seen = raft_seen_of(n);
    check_stall(n, seen, writes);
    check_failed(n, seen);
}

void oracle_renewals(struct sim_client *c)
{
    struct sim_world *w = c->world;
    struct sim_budget *b = &c->renewals;
    uint64_t number = c->baton->lease.number;
    if (c->baton->lease.phase != LEASE_LIVE) {
        return;
    }
    if (c->baton->lease.id != c->renewed_lease || number < c->renewed) {
        c->renewed_lease = c->baton->lease.id;
        c->renewed = 0;
    }
    b->n += (uint32_t)(number - c->renewed);
    c->renewed = number;
    /* L10: a client doesn't ask in a circle for a leader that is
     * unreachable. */
    if (b->n > RENEWALS_A_SECOND) {
        sim_world_fail(
            w, SIM_NOT_LIVE, "L10", "client %u sent %u renewals in %llu ms",
            c->number, b->n,
            (unsigned long long)((w->now_us - b->since_us) / SIM_MS));
    }
    if (w->now_us >= b->since_us + SIM_S) {
        *b = (struct sim_budget){.since_us = w->now_us};
    }
}

void oracle_frame(struct sim_node *n, raft_id to)
{
    struct sim_world *w = n->world;
    struct sim_budget *b = &n->frames[to];
    const struct sim_options *o = &w->options;
    uint64_t most = FRAMES_A_SECOND + 4000 / o->heartbeat_ms + 20ull * o->rate;
    /* Answers that have waited for a stalled disk leave at once. */
    if (n->real != NULL) {
        b->held = max_u64(b->held, node_held_n(n->real));
    }
    most += b->held;
    b->n++;
    if (b->n > most &&
        b->forgiven < b->waited + sim_net_released(w->net, to, n->id)) {
        b->forgiven++;
        b->n--;
    }
    if (b->n > most) {
        sim_world_fail(
            w, SIM_NOT_LIVE, "L10", "node %u sent node %u %u frames in %llu ms",
            n->id, to, b->n,
            (unsigned long long)((w->now_us - b->since_us) / SIM_MS));
    }
    if (w->now_us >= b->since_us + SIM_S) {
        b->since_us = w->now_us;
        b->n = 0;
        b->held = 0;
    }
}

void oracle_logs_end(struct sim_world *w, uint64_t amid_change)
{
    const struct sim_members members = oracle_members(w);
    /* L10: the log is trimmed at the next checkpoint. It isn't trimmed
     * during a snapshot, such as for a newly added node. */
    const uint64_t most = w->options.log_keep_entries +
                          2ull * w->options.checkpoint_entries + amid_change;
    for (raft_id id = 1; id <= w->nodes_n; id++) {
        const struct sim_node *n = &w->nodes[id];
        if (!n->up || (sim_members_all(&members) & 1u << id) == 0) {
            continue;
        }
        const struct raft *raft = node_raft(n->real);
        const uint64_t kept = raft_last(raft) + 1 - raft_first(raft);
        if (kept > most) {
            sim_world_fail(
                w, SIM_NOT_LIVE, "L10",
                "node %u keeps %llu entries of its log: a "
                "checkpoint every %u and %u more are %llu at most",
                id, (unsigned long long)kept, w->options.checkpoint_entries,
                w->options.log_keep_entries, (unsigned long long)most);
        }
    }
}

void oracle_idle_begins(struct sim_world *w, struct sim_idle *out)
{
    const struct sim_node *leader = sim_world_leader(w);
    *out = (struct sim_idle){.committed = w->raft->committed_n};
    if (leader != NULL) {
        out->term = raft_term_now(node_raft(leader->real));
        out->last = raft_last(node_raft(leader->real));
    }
}

void oracle_idle_ends(struct sim_world *w, const struct sim_idle *before)
{
    struct sim_idle now;
    oracle_idle_begins(w, &now);
    /* L11: no election and no new entry. */
    if (now.term != before->term || now.last != before->last ||
        now.committed != before->committed) {
        sim_world_fail(
            w, SIM_NOT_LIVE, "L11",
            "nobody asked for anything, but term %llu is %llu now, "
            "and the log ends at %llu, not %llu",
            (unsigned long long)before->term, (unsigned long long)now.term,
            (unsigned long long)now.last, (unsigned long long)before->last);
    }
}
