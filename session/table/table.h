/* table.h - hash tables of pooled objects, by linear hashing.
 *
 *     heads  [ 0 | 1 | 2 | 3 | 4 | 5 |             ]    level 2, split 2
 *              '-> object -> object -> 0
 *
 * Here buckets 0 and 1 are split already: three bits of the hash choose between
 * 0 and 4, 1 and 5. Buckets 2 and 3 use two bits.
 *
 * If an insert makes more objects than buckets, it splits one bucket. So no
 * insert takes long, and unused heads cost no memory. Chains run through the
 * objects, whose hash and link are at hash_at and next_at. Results must not
 * depend on the order of a chain. Owns nothing. */
#ifndef SESSION_TABLE_TABLE_H
#define SESSION_TABLE_TABLE_H

#include "session/table/pool.h"

#define TABLE_BUCKETS_MIN 16

struct table {
    pool_index *heads;
    uint32_t hash_at;  /* offset of the hash in an object */
    uint32_t next_at;  /* offset of the chain's next index */
    uint32_t capacity; /* buckets at most; a power of two */
    uint32_t level;    /* there are (1 << level) + split buckets */
    uint32_t split;
    uint32_t n;
};

/* Returns the number of heads for `objects`: a power of two, at least
 * TABLE_BUCKETS_MIN. */
uint32_t table_capacity(uint32_t objects);

/* `heads`: `capacity` zeroes. */
void table_init(struct table *t, pool_index *heads, uint32_t capacity,
                size_t hash_at, size_t next_at);

/* Gives an empty table the buckets for so many objects, so that adding them
 * splits none. */
void table_expect(struct table *t, uint64_t objects);

/* Returns the first object of the bucket for this hash; continue with
 * table_next() until 0. Compare hash and key. */
pool_index table_first(const struct table *t, uint32_t hash);
pool_index table_next(const struct table *t, const struct pool *p,
                      pool_index s);
/* Asks the processor for the bucket, without waiting. */
void table_fetch(const struct table *t, uint32_t hash);

/* The object's hash must be set, and it must not be in a chain. */
void table_add(struct table *t, const struct pool *p, pool_index s);
void table_remove(struct table *t, const struct pool *p, pool_index s);

/* Asserts that every object is in the bucket of its hash, and their number. */
void table_check(const struct table *t, const struct pool *p);

#endif
