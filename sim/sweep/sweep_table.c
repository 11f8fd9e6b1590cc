/* The sweeps. A world has one node unless the sweep is about nodes, because
 * Raft's heartbeats would take most of the processor time. */
#include "sim/sweep/sweep.h"

#define BROWSER(rest, work)                                                    \
    .world = "nodes 1\nrelays " rest, .links = "p0 <-> relays", .scope = (work)
#define BROWSER_BACKUP                                                         \
    .backup = "p1", .works_to_ms = SWEEP_MAX_MS, .takeover_from_ms = 2000

const struct sweep sweep_table[] = {
    /* Browser to relay. */
    {"browser/user/alone", BROWSER("1 pages 1", WORK_OF_PAGES),
     .works_to_ms = 5000},
    {"browser/user/start", BROWSER("1 pages 1", WORK_OF_PAGES),
     .onset = SWEEP_FROM_START, .works_to_ms = 5000},
    {"browser/user/jitter", BROWSER("1 pages 1", WORK_OF_PAGES),
     .onset = SWEEP_JITTER, .works_to_ms = 4000, .lost_percent = 30},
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
};

const size_t sweep_table_n = countof(sweep_table);
