/* map.h - finds objects by 64-bit keys: ids, tags, hashes of names.
 *
 *     entries  [ | 7 a | 7 b | 4 c |   | 9 d | ]     4 belongs where 7 a is
 *
 * Open addressing, at most half full. Taking a value out moves displaced ones
 * back, so a search ends at the first free entry. A key can have several
 * values, such as objects whose names have the same hash. The map owns its
 * entries, not the objects. A zeroed map is empty. util/growing.h lets it grow.
 */
#ifndef UTIL_MAP_H
#define UTIL_MAP_H

#include "util/base.h"

struct map_entry {
    uint64_t key;
    void *value; /* NULL: free */
};

struct map {
    struct map_entry *entries;
    uint32_t n;
    uint32_t size; /* a power of two, or 0 */
};

/* NULL: not found. */
void *map_get(const struct map *m, uint64_t key);
/* Returns the key's value after that one; after NULL, the first. */
void *map_next(const struct map *m, uint64_t key, const void *value);
/* False: the key doesn't have that value. */
bool map_take(struct map *m, uint64_t key, const void *value);

/* Adds a value, though the key may have others. There must be room. */
void map_add(struct map *m, uint64_t key, void *value);
bool map_is_full(const struct map *m);
/* Moves everything to `size` zeroed entries. Returns the old ones, which the
 * caller frees. */
struct map_entry *map_move(struct map *m, struct map_entry *entries,
                           uint32_t size);

#endif
