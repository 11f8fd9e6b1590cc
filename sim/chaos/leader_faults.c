#include "sim/chaos/leader_faults.h"

#include "sim/world/client.h"

static raft_id draw_follower(struct injector *in, raft_id leader)
{
    const uint32_t n = in->world->nodes_n;
    return (raft_id)((leader + sim_below(&in->random, n - 1)) % n + 1);
}

static void restart(struct injector *in, uint64_t us, raft_id node)
{
    injector_act(in, us, ON_HOST(SIM_CRASH, node, 0));
    injector_act(in, us, ON_HOST(SIM_START, node, 0));
}

void leader_faults_aftershock(struct injector *in, raft_id leader)
{
    const struct sim_options *o = &in->world->options;
    const uint64_t election_us = o->election_ms * SIM_MS;
    const uint64_t least_ms =
        max_u64(RAFT_ELECTION_MIN_MS, RAFT_HEARTBEATS_MIN * o->heartbeat_ms);
    const raft_id follower = draw_follower(in, leader);
    const uint64_t us = sim_below(&in->random, election_us);
    const uint64_t down_us =
        sim_magnitude(&in->random, election_us / 8, 2 * election_us);
    in->world->coverage.aftershocks++;
    if (sim_chance(&in->random, 400)) {
        const uint64_t ms =
            sim_chance(&in->random, 600) ? least_ms : o->election_ms;
        injector_act(in, 0, ON_HOST(SIM_ELECTION, follower, ms));
    }
    restart(in, 0, follower);
    if (sim_chance(&in->random, 400)) {
        restart(in, us / 2, follower);
    }
    if (sim_chance(&in->random, 300)) {
        injector_isolate(in, leader, us + down_us);
    } else {
        injector_act(in, us, ON_HOST(SIM_CRASH, leader, 0));
        injector_act(in, us + down_us, ON_HOST(SIM_START, leader, 0));
    }
}

void leader_faults_detour(struct injector *in, raft_id leader)
{
    const struct sim_world *w = in->world;
    /* Clients need a while to give up on the leader. */
    const uint64_t us = sim_between(&in->random, 3 * SIM_S, 12 * SIM_S);
    const raft_id follower = draw_follower(in, leader);
    const bool one_way_in = sim_chance(&in->random, 300);
    /* Overlapping detours would leave the clients no node at all. */
    for (raft_id id = 1; id <= w->nodes_n; id++) {
        if (sim_net_is_cut(w->net, w->clients[0]->host, id)) {
            return;
        }
    }
    for (uint32_t i = 0; i < w->clients_n; i++) {
        for (raft_id id = 1; id <= w->nodes_n; id++) {
            if (one_way_in ? id != follower : id == leader) {
                injector_separate(in, w->clients[i]->host, id, us);
            }
        }
    }
    if (sim_chance(&in->random, 200)) {
        const uint64_t times = sim_magnitude(&in->random, 10, 500);
        injector_hold(in, ON_HOST(SIM_SLOW_DISK, follower, times), us);
    }
}

void leader_faults_reset(struct injector *in, raft_id leader)
{
    struct sim_world *w = in->world;
    if (sim_chance(&in->random, 300)) {
        injector_isolate(in, leader, 2 * w->options.election_ms * SIM_MS);
    }
    for (raft_id id = 1; id <= w->nodes_n; id++) {
        if (id != leader && sim_chance(&in->random, 800)) {
            injector_act(in, 0, ON_LINK(SIM_RESET, id, leader, 0));
            w->coverage.streams_reset++;
        }
    }
}

void leader_faults_strand(struct injector *in, raft_id leader)
{
    const uint64_t election_us = in->world->options.election_ms * SIM_MS;
    injector_isolate(in, leader,
                     election_us * sim_between(&in->random, 15, 40) / 10);
    restart(in, election_us * 11 / 10, leader);
}
