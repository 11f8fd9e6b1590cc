#include "session/table/table.h"

#include <string.h>

#include "session/table/pool.h"

#define AHEAD_BUCKETS 3u

static uint32_t buckets(const struct table *t)
{
    return (1u << t->level) + t->split;
}

static uint32_t bucket_of(const struct table *t, uint32_t hash)
{
    uint32_t b = hash & ((1u << t->level) - 1);
    if (b < t->split) {
        b = hash & ((2u << t->level) - 1);
    }
    ASSERT(b < buckets(t));
    return b;
}

static pool_index *next_of(const struct table *t, const struct pool *p,
                           pool_index s)
{
    return (pool_index *)(void *)((uint8_t *)pool_at(p, s) + t->next_at);
}

uint32_t table_capacity(uint32_t objects)
{
    ASSERT(objects <= 1u << 30);
    uint32_t capacity = TABLE_BUCKETS_MIN;
    while (capacity < objects) {
        capacity *= 2;
    }
    return capacity;
}

void table_init(struct table *t, pool_index *heads, uint32_t capacity,
                size_t hash_at, size_t next_at)
{
    ASSERT(capacity >= TABLE_BUCKETS_MIN);
    ASSERT((capacity & (capacity - 1)) == 0);
    *t = (struct table){
        .heads = heads,
        .hash_at = (uint32_t)hash_at,
        .next_at = (uint32_t)next_at,
        .capacity = capacity,
        .level = 4,
    };
    ASSERT(buckets(t) == TABLE_BUCKETS_MIN);
}

void table_expect(struct table *t, uint64_t objects)
{
    ASSERT(t->n == 0);
    const uint32_t wanted =
        (uint32_t)min_u64(max_u64(objects, buckets(t)), t->capacity);
    while (2u << t->level <= wanted) {
        t->level++;
    }
    t->split = wanted - (1u << t->level);
    ASSERT(buckets(t) == wanted);
}

pool_index table_first(const struct table *t, uint32_t hash)
{
    return t->heads[bucket_of(t, hash)];
}

pool_index table_next(const struct table *t, const struct pool *p, pool_index s)
{
    return *next_of(t, p, s);
}

void table_fetch(const struct table *t, uint32_t hash)
{
    __builtin_prefetch(&t->heads[bucket_of(t, hash)]);
}

static uint32_t hash_at(const struct table *t, const struct pool *p,
                        pool_index s)
{
    uint32_t hash = 0;
    memcpy(&hash, (const uint8_t *)pool_at(p, s) + t->hash_at, sizeof hash);
    return hash;
}

/* The chains that are split next lie anywhere in memory. Each step asks for one
 * more of their objects, so that the split doesn't wait for them. */
static void fetch_ahead(const struct table *t, const struct pool *p)
{
    for (uint32_t ahead = 0; ahead < AHEAD_BUCKETS; ahead++) {
        pool_index s = t->heads[(t->split + ahead) & (t->capacity - 1)];
        for (uint32_t i = ahead + 1; i < AHEAD_BUCKETS && s != 0; i++) {
            s = *next_of(t, p, s);
        }
        if (s != 0) {
            __builtin_prefetch(next_of(t, p, s), 1);
        }
    }
}

/* Splits the next bucket in two. */
static void grow(struct table *t, const struct pool *p)
{
    if (buckets(t) == t->capacity) {
        return; /* from now on, chains get longer */
    }
    uint32_t from = t->split;
    pool_index s = t->heads[from];
    t->heads[from] = 0;
    t->split++;
    if (t->split == 1u << t->level) {
        t->level++;
        t->split = 0;
    }
    while (s != 0) {
        pool_index next = *next_of(t, p, s);
        uint32_t b = bucket_of(t, hash_at(t, p, s));
        *next_of(t, p, s) = t->heads[b];
        t->heads[b] = s;
        s = next;
    }
    ASSERT(buckets(t) <= t->capacity);
    fetch_ahead(t, p);
}

void table_add(struct table *t, const struct pool *p, pool_index s)
{
    ASSERT(*next_of(t, p, s) == 0);
    uint32_t b = bucket_of(t, hash_at(t, p, s));
    ASSERT(t->heads[b] != s);
    *next_of(t, p, s) = t->heads[b];
    t->heads[b] = s;
    t->n++;
    if (t->n > buckets(t)) {
        grow(t, p);
    }
}

void table_remove(struct table *t, const struct pool *p, pool_index s)
{
    ASSERT(t->n > 0);
    pool_index *at = &t->heads[bucket_of(t, hash_at(t, p, s))];
    while (*at != s) {
        ASSERT(*at != 0);
        at = next_of(t, p, *at);
    }
    *at = *next_of(t, p, s);
    *next_of(t, p, s) = 0;
    t->n--;
}

void table_check(const struct table *t, const struct pool *p)
{
    uint32_t n = 0;
    for (uint32_t b = 0; b < buckets(t); b++) {
        for (pool_index s = t->heads[b]; s != 0; s = table_next(t, p, s)) {
            ASSERT(bucket_of(t, hash_at(t, p, s)) == b);
            n++;
            ASSERT(n <= t->n);
        }
    }
    ASSERT(n == t->n);
}
