/* The sweeps. A world has one node unless the sweep involves nodes, because
 * Raft's heartbeats would take most of the processor time. */
#include "sim/sweep/sweep.h"

#define BROWSER(rest, work)                                                    \
    .world = "nodes 1\nrelays " rest, .links = "p0 <-> relays", .scope = (work)
#define BROWSER_BACKUP                                                         \
    .backup = "p1", .works_to_ms = SWEEP_MAX_MS, .takeover_from_ms = 2000

#define PAGE(relays) .world = relays " pages 1", .scope = WORK_OF_PAGES
#define LIBRARIES(servers)                                                     \
    .world = servers " pages 0 libraries 1 partitions 1",                      \
    .scope = WORK_OF_LIBRARIES
#define WORKERS(n)                                                             \
    .world = "relays 1 pages 0 partitions 1 workers " n,                       \
    .scope = WORK_OF_WORKERS
/* Renewals write nothing, so the leading page leaves to force some commits. */
#define FAILOVER                                                               \
    .world = "relays 1 pages 2\nat 22s stop p0", .backup = "p1",               \
    .scope = WORK_OF_PAGES

#define ALWAYS .works_to_ms = SWEEP_MAX_MS
#define JITTER_TO(ms)                                                          \
    .onset = SWEEP_JITTER, .works_to_ms = (ms), .lost_percent = 30

const struct sim_sweep sweep_table[] = {
    /* Browser to relay. */
    {"browser/user/alone", BROWSER("1 pages 1", WORK_OF_PAGES),
     .works_to_ms = 5000},
    {"browser/user/start", BROWSER("1 pages 1", WORK_OF_PAGES),
     .onset = SWEEP_FROM_START, .works_to_ms = 5000},
    {"browser/user/jitter", BROWSER("1 pages 1", WORK_OF_PAGES),
     .onset = SWEEP_JITTER, .works_to_ms = 5000, .lost_percent = 30},
    {"browser/user/all-relays", BROWSER("2 pages 1", WORK_OF_PAGES),
     .works_to_ms = 5000},
    {"browser/user/one-relay", "nodes 1\nrelays 2 pages 1",
     .links = "p0 <-> r0", .scope = WORK_OF_PAGES, .works_to_ms = SWEEP_MAX_MS},
    {"browser/user/backup", BROWSER("1 pages 2", WORK_OF_PAGES),
     BROWSER_BACKUP},
    {"browser/user/backup-start", BROWSER("1 pages 2", WORK_OF_PAGES),
     .onset = SWEEP_FROM_START, BROWSER_BACKUP},
    {"browser/user/backup-jitter", BROWSER("1 pages 2", WORK_OF_PAGES),
     .onset = SWEEP_JITTER, .backup = "p1", .works_to_ms = SWEEP_MAX_MS,
     .lost_percent = 20, .takeover_from_ms = 3000},
    {"browser/room/alone", BROWSER("1 pages 1 rooms 1", WORK_OF_PAGES),
     .works_to_ms = 5000},
    {"browser/room/backup", BROWSER("1 pages 2 users 2 rooms 1", WORK_OF_PAGES),
     BROWSER_BACKUP},
    {"browser/role/alone", BROWSER("1 pages 1 roles 1", WORK_OF_ROLE),
     .works_to_ms = 5000},
    {"browser/role/backup", BROWSER("1 pages 2 roles 1", WORK_OF_ROLE),
     BROWSER_BACKUP},

    /* Server library to relay. A right of 9.8 s must cover two round trips and
     * a renewal's wait of 1 s. */
    {"library/alone", LIBRARIES("nodes 1\nrelays 1 servers 1"),
     .links = "s0 <-> relays", .works_to_ms = 3600},
    {"library/start", LIBRARIES("nodes 1\nrelays 1 servers 1"),
     .links = "s0 <-> relays", .onset = SWEEP_FROM_START, .works_to_ms = 3600},
    {"library/jitter", LIBRARIES("nodes 1\nrelays 1 servers 1"),
     .links = "s0 <-> relays", JITTER_TO(2400)},
    {"library/one-relay", LIBRARIES("nodes 1\nrelays 2 servers 1"),
     .links = "s0 <-> r0", ALWAYS},
    {"library/backup", LIBRARIES("nodes 1\nrelays 1 servers 2"),
     .links = "s0 <-> relays", .backup = "s1", ALWAYS},

    /* libbaton to node. The limit is half of the TTL of 10 s. A first call must
     * also meet its own timeout of 4 s. */
    {"client/alone", WORKERS("1"), .links = "w0 <-> nodes",
     .works_to_ms = 4000},
    {"client/start", WORKERS("1"), .links = "w0 <-> nodes",
     .onset = SWEEP_FROM_START, .works_to_ms = 3600},
    {"client/jitter", WORKERS("1"), .links = "w0 <-> nodes", JITTER_TO(3600)},
    {"client/one-node", WORKERS("1"), .links = "w0 <-> leader", ALWAYS},
    {"client/backup", WORKERS("2"), .links = "w0 <-> nodes", .backup = "w1",
     ALWAYS},
    {"client/backup-gradual", WORKERS("2"), .links = "w0 <-> nodes",
     .onset = SWEEP_GRADUAL, .backup = "w1", ALWAYS},

    /* Relay to node. The limit is half of the relay's ttl-ms of 5 s. */
    {"relay/browser/alone", PAGE("relays 1"), .links = "r0 <-> nodes",
     .works_to_ms = 2200},
    {"relay/browser/start", PAGE("relays 1"), .links = "r0 <-> nodes",
     .onset = SWEEP_FROM_START, .works_to_ms = 2200},
    {"relay/browser/jitter", PAGE("relays 1"), .links = "r0 <-> nodes",
     JITTER_TO(1800)},
    {"relay/browser/one-node", PAGE("relays 1"), .links = "r0 <-> leader",
     ALWAYS},
    {"relay/browser/one-relay", PAGE("relays 2"), .links = "r0 <-> nodes",
     ALWAYS},
    {"relay/library/alone", LIBRARIES("relays 1 servers 1"),
     .links = "r0 <-> nodes", .works_to_ms = 2000},
    {"relay/library/start", LIBRARIES("relays 1 servers 1"),
     .links = "r0 <-> nodes", .onset = SWEEP_FROM_START, .works_to_ms = 2200},
    {"relay/library/one-relay", LIBRARIES("relays 2 servers 1"),
     .links = "r0 <-> nodes", ALWAYS},

    /* Node to node. A round trip must fit into election-ms. */
    {"node/all", PAGE("relays 1"), .links = "nodes -> nodes",
     .works_to_ms = 800},
    {"node/start", PAGE("relays 1"), .links = "nodes -> nodes",
     .onset = SWEEP_FROM_START, .works_to_ms = 800},
    {"node/jitter", PAGE("relays 1"), .links = "nodes -> nodes",
     JITTER_TO(800)},
    {"node/leader", FAILOVER, .links = "leader <-> nodes", ALWAYS},
    {"node/follower", FAILOVER, .links = "follower[0] <-> nodes", ALWAYS},

    /* Disks. A Raft leader steps down if two writes take three times
     * election-ms, and an election needs its votes on disk within election-ms.
     */
    {"disk/all", FAILOVER, .disks = "nodes", .works_to_ms = 1400},
    {"disk/start", PAGE("relays 1"), .disks = "nodes",
     .onset = SWEEP_FROM_START, .works_to_ms = 600},
    {"disk/jitter", FAILOVER, .disks = "nodes", JITTER_TO(1000)},
    {"disk/leader", FAILOVER, .disks = "leader", ALWAYS},
    {"disk/follower", FAILOVER, .disks = "follower[0]", ALWAYS},
};

const size_t sweep_table_n = countof(sweep_table);
