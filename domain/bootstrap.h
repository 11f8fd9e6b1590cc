/* bootstrap.h - tells a recreated cluster from its predecessor.
 *
 * The cluster id follows from the settings (generation.h), so a cluster that
 * starts again with empty disks has the same id, and repeats its revisions and
 * lease ids. The first Raft leader therefore draws a *bootstrap id*:
 *
 *     | wall clock, counted like a generation: 41 bits | random: 23 |
 *
 * The leader logs it as the incarnation of a node that can't exist. Every
 * release replicates that record, and keeps it in checkpoints and snapshots.
 *
 * The bootstrap id is 0 in a cluster that release 0.5.0 or earlier created,
 * and after a recovery, whose generation is unique already. */
#ifndef DOMAIN_BOOTSTRAP_H
#define DOMAIN_BOOTSTRAP_H

#include "domain/generation.h"

#define BOOTSTRAP_NODE UINT32_MAX
/* The record directly follows the first configuration, or doesn't exist. */
#define BOOTSTRAP_INDEX       2u
#define BOOTSTRAP_RANDOM_BITS 23

/* What a node tells its clients. Older nodes send only zeros. */
struct bootstrap {
    uint64_t id;
    bool pending;    /* the node is still empty, so it doesn't know the id */
    bool leaderless; /* the node knows no Raft leader */
};

/* Never returns 0. */
static inline uint64_t bootstrap_draw(uint64_t wall_ms, uint64_t random)
{
    const uint64_t time_ms = wall_ms - min_u64(wall_ms, GENERATION_ZERO_MS);
    return max_u64(time_ms << BOOTSTRAP_RANDOM_BITS |
                       random >> (64 - BOOTSTRAP_RANDOM_BITS),
                   1);
}

/* The time of the bootstrap, for comparison with a generation. */
static inline uint64_t bootstrap_time(uint64_t id)
{
    return id >> BOOTSTRAP_RANDOM_BITS;
}

/* Names a cluster's log in cursors. Without a bootstrap id, this is the cluster
 * id, so the cursors that browsers have stored stay valid. */
static inline uint64_t bootstrap_stream(uint64_t cluster, uint64_t id)
{
    return cluster ^ id;
}

#endif
