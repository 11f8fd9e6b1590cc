#include "sim/chaos/lasting.h"

#include "sim/library/watcher.h"
#include "sim/relay/page.h"
#include "sim/rules/oracle.h"
#include "sim/scenario/scenario.h"

#define FURTHER_RELAY_US (15 * SIM_S)
/* A client needn't leave a link whose round trip is shorter. */
#define SLOW_TRIP_US (4 * SIM_S)

enum lasting_node_fault {
    NODE_DISK_HANGS,
    NODE_DISK_CRAWLS,
    NODE_LINKS_TO_PEERS,
    NODE_LINKS_TO_CLIENTS,
    NODE_PAUSED,
    NODE_FAULTS_N,
};

enum lasting_relay_fault {
    RELAY_LINKS_TO_NODES,
    RELAY_LINKS_TO_CORE, /* so it reaches only the broken nodes */
    RELAY_LINKS_TO_CALLERS,
    RELAY_LINKS_TO_RELAYS,
    RELAY_PAUSED,
    RELAY_FAULTS_N,
};

/* One fault for several links of a host. */
struct link_fault {
    struct sim_action action; /* its `a` is that host */
    bool outwards;
    bool inwards;
};

/* A new cluster needs all its nodes: to be founded, and to learn that they know
 * more than the first commands. */
static bool is_new(const struct sim_world *w)
{
    bool any_up = false;
    for (raft_id id = 1; id <= w->nodes_n; id++) {
        const struct sim_node *n = &w->nodes[id];
        if (n->up && registry_command_version(node_registry(n->real)) > 1) {
            return false;
        }
        any_up = any_up || n->up;
    }
    return w->coverage.elections == 0 || (any_up && w->options.lasting);
}

int64_t lasting_core(struct sim_world *w, struct sim_random *r)
{
    const struct sim_members m = oracle_members(w);
    const uint32_t voters_n = sim_members_n(sim_members_voters(&m));
    int64_t core = 0;
    uint32_t may = 0; /* voters that have their data */
    for (raft_id id = 1; id <= w->nodes_n; id++) {
        may |= sim_node_keeps_out(&w->nodes[id]) ? 0 : 1u << id;
    }
    may &= sim_members_voters(&m);
    /* In a scenario, a majority may have lost its data. */
    const uint32_t most = sim_members_n(may);
    uint32_t n = (uint32_t)sim_between(
        r, most > voters_n / 2 ? voters_n / 2 + 1 : most, most);
    if (is_new(w)) {
        n = most;
    } else if (w->options.lasting) {
        n = (uint32_t)min_u64(n, voters_n / 2 + 1);
    }
    while (n > 0) {
        raft_id id = (raft_id)sim_between(r, 1, w->nodes_n);
        if ((may & ~core & SIM_SET(id)) != 0) {
            core |= SIM_SET(id);
            n--;
        }
    }
    for (raft_id id = 1; id <= w->nodes_n; id++) {
        if (sim_node_keeps_out(&w->nodes[id]) && sim_chance(r, 500)) {
            core |= SIM_SET(id);
        }
    }
    /* Joint: a majority of both halves, and of the next configuration. */
    return core | oracle_lacking(w, (uint32_t)core);
}

static struct link_fault draw_link_fault(struct sim_random *r, uint32_t host)
{
    const uint64_t ways = sim_below(r, 3);
    struct link_fault f = {.action = {.verb = SIM_CUT, .a = host},
                           .outwards = ways != 0,
                           .inwards = ways != 1};
    if (sim_chance(r, 300)) {
        f.action.verb = SIM_CLOG;
        f.action.v = (int64_t)sim_magnitude(r, 100 * SIM_MS, 20 * SIM_S);
    }
    return f;
}

static void break_link(struct sim_world *w, struct link_fault f, uint32_t other)
{
    const uint32_t host = f.action.a;
    if (other == host ||
        (other > w->nodes_n && sim_world_client(w, other) == NULL)) {
        return;
    }
    f.action.b = other;
    if (f.outwards) {
        telling_draws(w, &f.action);
    }
    f.action.a = other;
    f.action.b = host;
    if (f.inwards) {
        telling_draws(w, &f.action);
    }
}

static void break_node(struct sim_world *w, struct sim_random *r, raft_id id)
{
    const enum lasting_node_fault fault =
        (enum lasting_node_fault)sim_below(r, NODE_FAULTS_N);
    const struct link_fault links = draw_link_fault(r, id);
    const int64_t times = (int64_t)sim_magnitude(r, 100, 20000);
    switch (fault) {
    case NODE_DISK_HANGS:
        telling_draws(w, &(struct sim_action){.verb = SIM_STALL, .a = id});
        break;
    case NODE_DISK_CRAWLS:
        telling_draws(w, &(struct sim_action){
                             .verb = SIM_SLOW_DISK, .a = id, .v = times});
        break;
    case NODE_LINKS_TO_PEERS:
    case NODE_LINKS_TO_CLIENTS:
        for (uint32_t host = 1; host < SIM_HOSTS_END; host++) {
            if ((host <= w->nodes_n) == (fault == NODE_LINKS_TO_PEERS)) {
                break_link(w, links, host);
            }
        }
        break;
    case NODE_PAUSED:
        telling_draws(w, &(struct sim_action){.verb = SIM_PAUSE, .a = id});
        break;
    case NODE_FAULTS_N:
        break;
    }
}

static bool hits_link(enum lasting_relay_fault fault, uint32_t other,
                      int64_t core)
{
    switch (fault) {
    case RELAY_LINKS_TO_NODES:
        return other <= SIM_NODES_MAX;
    case RELAY_LINKS_TO_CORE:
        return other <= SIM_NODES_MAX && (core & SIM_SET(other)) != 0;
    case RELAY_LINKS_TO_CALLERS:
        return other >= SIM_HOST_OF_PAGE(0);
    case RELAY_LINKS_TO_RELAYS:
        return other >= SIM_HOST_OF_RELAY(0) && other < SIM_HOST_OF_PAGE(0);
    case RELAY_PAUSED:
    case RELAY_FAULTS_N:
        break;
    }
    return false;
}

static void break_relay(struct sim_world *w, struct sim_random *r,
                        uint32_t relay, int64_t core)
{
    const enum lasting_relay_fault fault =
        (enum lasting_relay_fault)sim_below(r, RELAY_FAULTS_N);
    const struct link_fault links = draw_link_fault(r, relay);
    if (fault == RELAY_PAUSED) {
        telling_draws(w, &(struct sim_action){.verb = SIM_PAUSE, .a = relay});
    }
    for (uint32_t host = 1; host < SIM_HOSTS_END; host++) {
        if (hits_link(fault, host, core)) {
            break_link(w, links, host);
        }
    }
}

void lasting_break(struct sim_world *w, int64_t core)
{
    struct sim_random r =
        sim_random_of(w->options.seed, SIM_FOR_FAULTS, SIM_EXTRA_LASTING);
    for (raft_id id = 1; id <= w->nodes_n; id++) {
        if ((core & SIM_SET(id)) == 0) {
            break_node(w, &r, id);
        }
    }
    for (uint32_t i = 0; i < w->options.relays_n; i++) {
        if (sim_stays_broken(w, SIM_HOST_OF_RELAY(i))) {
            break_relay(w, &r, SIM_HOST_OF_RELAY(i), core);
        }
    }
}

static uint64_t slowest_trip_below(const struct sim_world *w, uint64_t limit_us)
{
    uint64_t slowest_us = 0;
    for (uint32_t a = 1; a < SIM_HOSTS_END; a++) {
        for (uint32_t b = 1; b < a; b++) {
            const uint64_t trip_us =
                sim_net_extra_us(w->net, a, b) + sim_net_extra_us(w->net, b, a);
            if (trip_us < limit_us) {
                slowest_us = max_u64(slowest_us, trip_us);
            }
        }
    }
    return slowest_us;
}

/* Returns the longest round trip of a link that is slow but works; 0: none. */
static uint64_t slowest_trip_us(const struct sim_world *w)
{
    return slowest_trip_below(w, SLOW_TRIP_US);
}

uint64_t lasting_watch_detour_us(const struct sim_world *w)
{
    return slowest_trip_below(w, WATCHER_SILENCE_MS * SIM_MS) -
           slowest_trip_us(w);
}

uint64_t lasting_detours_us(const struct sim_world *w)
{
    /* A page's waiting messages are kept one after the other. */
    return (max_u64(w->options.relays_n, 2) - 2) * FURTHER_RELAY_US +
           PAGE_WAITING_MAX * slowest_trip_us(w);
}

bool lasting_defeats_leases(struct sim_world *w)
{
    const struct sim_node *leader = sim_world_leader(w);
    if (!w->faults_last || leader == NULL ||
        (w->healed & SIM_SET(leader->id)) != 0 ||
        w->options.ttl_ms >= 3 * w->options.election_ms) {
        return false;
    }
    /* A command that a follower passes on needs two round trips. */
    bool all_slow = true;
    for (raft_id id = 1; id <= w->nodes_n; id++) {
        const uint64_t trip_us = sim_net_extra_us(w->net, leader->id, id) +
                                 sim_net_extra_us(w->net, id, leader->id);
        all_slow &= (w->healed & SIM_SET(id)) == 0 ||
                    2 * trip_us >= w->options.ttl_ms * SIM_MS;
    }
    return all_slow;
}
