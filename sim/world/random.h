/* random.h - independent streams of random numbers, the only source of chance
 * in the simulator. (seed, purpose, id) names a stream. An extra draw from one
 * stream changes no other, so removing a fault while a failing run is shrunk
 * doesn't reshuffle the rest. Only integers are used, so the numbers are the
 * same on every machine. */
#ifndef SIM_WORLD_RANDOM_H
#define SIM_WORLD_RANDOM_H

#include "util/base.h"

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
/* Ids of the streams for variations that only some seeds have. Another number
 * would change the runs of scenarios. */
enum sim_extra {
    /* clocks that start at any time and restart with their machines */
    SIM_EXTRA_CLOCKS = 887,
    SIM_EXTRA_LONG_CUT = 313, /* links that stay cut */
    SIM_EXTRA_LASTING = 7001, /* faults that stay */
};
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
/* The number of a random bit of a set that isn't empty. */
uint32_t sim_member(struct sim_random *r, uint64_t set);
/* 0 .. 999. Unlike random numbers, the values of consecutive seeds cover this
 * range evenly. Different dimensions are independent of each other. */
uint32_t sim_spread(uint64_t seed, uint32_t dimension);
/* A hash of three numbers, for decisions that must be repeatable. */
uint64_t sim_mix(uint64_t a, uint64_t b, uint64_t c);

#endif
