/* hash.h - hashes of keys for the tables. They affect only where an object lies
 * in memory. */
#ifndef SESSION_TABLE_HASH_H
#define SESSION_TABLE_HASH_H

/* Names are short: a call into the library costs as much as their hash. But a
 * sanitizer would check each of its reads. */
#if !defined(__SANITIZE_ADDRESS__) && !defined(__SANITIZE_THREAD__)
#define XXH_INLINE_ALL
#endif
#include <xxhash.h>

#include "util/base.h"

/* Hashes a name within its parent's index (0: none). Clients choose names; the
 * seed keeps them from choosing many that fall into one bucket. */
static inline uint32_t hash_name(uint64_t seed, struct bytes name,
                                 uint32_t parent)
{
    /* An odd factor spreads the index over all bits (2^64 over the golden
     * ratio). */
    uint64_t below = seed ^ parent * 0x9E3779B97F4A7C15ull;
    return (uint32_t)XXH3_64bits_withSeed(name.data, name.n, below);
}

/* Ids are log indexes. Unchanged, they fill buckets evenly and keep sessions
 * that were opened together close together. */
static inline uint32_t hash_id(uint64_t id)
{
    return (uint32_t)id;
}

static inline uint32_t hash_nonce(uint64_t seed, const uint8_t nonce[16])
{
    return (uint32_t)XXH3_64bits_withSeed(nonce, 16, seed);
}

#endif
