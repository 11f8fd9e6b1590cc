/* row_hash.h - a row's part of the state hash, which is the sum of all parts
 * modulo 2^64. The registry and the readers of a snapshot's file share it. */
#ifndef DOMAIN_ROW_HASH_H
#define DOMAIN_ROW_HASH_H

#include <xxhash.h>

#include "util/base.h"

static inline uint64_t row_hash_of(struct bytes key, struct bytes value)
{
    uint64_t seed = XXH3_64bits(key.data, key.n);
    uint64_t hash = XXH3_64bits_withSeed(value.data, value.n, seed);
    return hash == 0 ? 1 : hash; /* 0 means that there is no row */
}

#endif
