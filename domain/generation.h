/* generation.h - the number of a recovery, and what follows from it.
 *
 * A founded cluster has generation 0. A recovery makes a new cluster, whose
 * generation is the wall clock in ms since 2025. Its log begins at its floor:
 *
 *     index ^                      .  floor = generation * 4,096
 *           |                 .'
 *           |            .____________  a recovered cluster
 *           |       .'
 *           |  ._________x              the lost one
 *           +-------------------------> time
 *
 * No cluster writes 4,096 entries each ms for all its life, so none crosses the
 * dotted line, and a later floor is above all epochs of all earlier clusters.
 * Floors stay below 2^53, and so exact in JavaScript, until 2094.
 *
 * A cluster's id is the hash of its name plus its generation. So nodes of
 * different generations refuse each other, and clients can tell the newer. */
#ifndef DOMAIN_GENERATION_H
#define DOMAIN_GENERATION_H

#include "util/base.h"

#define GENERATION_ZERO_MS 1735689600000ull /* 2025-01-01T00:00:00Z */
#define GENERATION_INDEXES 4096u
#define GENERATION_MAX     ((1ull << 41) - 1)

/* All revisions of this generation's own entries are above the result. */
static inline uint64_t generation_floor(uint64_t generation)
{
    return generation * GENERATION_INDEXES;
}

/* True if the cluster with the id `later` is a later generation of `earlier`.
 * For one pair of names in 2^23, it is true by chance. */
static inline bool generation_follows(uint64_t later, uint64_t earlier)
{
    return later != earlier && later - earlier <= GENERATION_MAX;
}

#endif
