/* random.h - independent streams of random numbers, the only source of chance
 * in the simulator. (seed, purpose, id) names a stream. An extra draw from one
 * stream changes no other, so removing a fault while a failing run is shrunk
 * doesn't reshuffle the rest. Only integers are used, so the numbers are the
 * same on every machine. */
#ifndef SIM_WORLD_RANDOM_H
#define SIM_WORLD_RANDOM_H

#include "proto/base.h"

enum sim_purpose {
    SIM_FOR_OPTIONS = 1,
    SIM_FOR_FAULTS,
    SIM_FOR_PACKETS,
    SIM_FOR_NODE,
    SIM_FOR_CLIENT,
    SIM_FOR_WORKLOAD,
    SIM_FOR_CLOCK,
    SIM_FOR_MEDIA,
    SIM_FOR_OPERATOR,
    SIM_FOR_MEMBERS,
    SIM_FOR_EXTRAS,
    SIM_FOR_SHARED,
    SIM_FOR_IDLENESS,
    SIM_FOR_TENANTS = 40,
    SIM_FOR_DISASTER = 60,
    SIM_FOR_VISITOR = 80,
};

/* splitmix64 (Steele, Lea, Flood 2014). */
struct sim_random {
    uint64_t state;
};

struct sim_random sim_random_of(uint64_t seed, enum sim_purpose purpose,
                                uint64_t id);
/* Features that only some seeds have. Each has a stream of its own, whose first
 * draw decides. The numbers were chosen so that no seed named in
 * docs/internals/simulation.md at that time got the new feature: those runs
 * stayed the same. */
enum sim_extra {
    /* clocks that start at any time and restart with their machines; 1 in 4 */
    SIM_EXTRA_CLOCKS = 887,
    SIM_EXTRA_SETTINGS = 11, /* nodes whose settings differ; 1 in 10 */
    SIM_EXTRA_EIO = 254,     /* disks that fail in each way; 1 in 4 */
    /* a client whose many tabs make the lease's removal take several parts; 1
     * in 7 */
    SIM_EXTRA_CROWD = 38,
    SIM_EXTRA_CHOOSY = 68,       /* clients that decline offers; 1 in 5 */
    SIM_EXTRA_LEAVES = 193,      /* clients that leave in good order; 1 in 5 */
    SIM_EXTRA_UPGRADES = 226,    /* nodes of the next version; 1 in 5 */
    SIM_EXTRA_LONG_CUT = 313,    /* links that stay cut; 1 in 5 */
    SIM_EXTRA_RELAYS = 4425,     /* relays; 1 in 10, from seed 31 on */
    SIM_EXTRA_SHARED = 9631,     /* shared data; 1 in 4, from seed 21 on */
    SIM_EXTRA_IDLE = 2015,       /* sessions without work for a scope; 1 in 5 */
    SIM_EXTRA_FEATURES = 156,    /* an app's features, with weights; 1 in 5 */
    SIM_EXTRA_TENANTS = 3004,    /* namespaces and access control; 3 in 10 */
    SIM_EXTRA_AMBUSH = 3009,     /* faults at a moment or a route; 1 in 4 */
    SIM_EXTRA_HTTP = 5000,       /* reads by HTTP; 1 in 5 */
    SIM_EXTRA_PRIORITIES = 6011, /* nodes with a leader-priority; 1 in 5 */
    SIM_EXTRA_LASTING = 7001,    /* faults that stay; 1 in 4 */
    SIM_EXTRA_QUOTAS = 8003,     /* 3 in 10 of the seeds with tenants */
    SIM_EXTRA_ERASURES = 8004,   /* of namespaces; 3 in 10 with shared data */
    SIM_EXTRA_JOBS = 8005,       /* 7 in 10 of the seeds with libraries */
};
/* Seeds up to this one have no tenants, ambush, relays or disaster. Tests
 * expect their runs. */
#define SIM_PLAIN_SEEDS 20u
/* Seeds up to this one have no HTTP, workers or priorities. Planted bugs are
 * found among them. */
#define SIM_MUTANT_SEEDS 10000u
uint64_t sim_random(struct sim_random *r);
/* 0 .. n - 1; n > 0. */
uint64_t sim_below(struct sim_random *r, uint64_t n);
/* from .. to, both included. */
uint64_t sim_between(struct sim_random *r, uint64_t from, uint64_t to);
bool sim_chance(struct sim_random *r, uint32_t permille);
/* Exponentially distributed around `mean`, at most 8 times that: for rare
 * events that come in bursts. */
uint64_t sim_seldom(struct sim_random *r, uint64_t mean);
/* from .. to, with each order of magnitude equally likely; 0 < from <= to. */
uint64_t sim_magnitude(struct sim_random *r, uint64_t from, uint64_t to);
/* A hash of three numbers, for decisions that must be repeatable. */
uint64_t sim_mix(uint64_t a, uint64_t b, uint64_t c);

#endif
