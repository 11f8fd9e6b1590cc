#include "util/map.h"

/* An odd factor spreads the key over all bits (2^64 over the golden ratio). */
static uint32_t home_of(const struct map *m, uint64_t key)
{
    return (uint32_t)((key * 0x9E3779B97F4A7C15u) >> 32) & (m->size - 1);
}

static uint32_t after(const struct map *m, uint32_t at)
{
    return (at + 1) & (m->size - 1);
}

void *map_get(const struct map *m, uint64_t key)
{
    return map_next(m, key, NULL);
}

void *map_next(const struct map *m, uint64_t key, const void *value)
{
    if (m->n == 0) {
        return NULL;
    }
    uint32_t at = home_of(m, key);
    bool is_next = value == NULL;
    for (; m->entries[at].value != NULL; at = after(m, at)) {
        if (m->entries[at].key == key) {
            if (is_next) {
                break;
            }
            is_next = m->entries[at].value == value;
        }
    }
    return m->entries[at].value;
}

bool map_is_full(const struct map *m)
{
    return (m->n + 1) * 2 > m->size;
}

void map_add(struct map *m, uint64_t key, void *value)
{
    ASSERT(value != NULL);
    ASSERT(!map_is_full(m));
    uint32_t at = home_of(m, key);
    while (m->entries[at].value != NULL) {
        at = after(m, at);
    }
    m->entries[at] = (struct map_entry){key, value};
    m->n++;
}

bool map_take(struct map *m, uint64_t key, const void *value)
{
    if (m->n == 0 || value == NULL) {
        return false;
    }
    uint32_t hole = home_of(m, key);
    while (m->entries[hole].key != key || m->entries[hole].value != value) {
        if (m->entries[hole].value == NULL) {
            return false;
        }
        hole = after(m, hole);
    }
    /* Moves an entry into the hole unless that lies before its home. */
    for (uint32_t at = after(m, hole); m->entries[at].value != NULL;
         at = after(m, at)) {
        const uint32_t home = home_of(m, m->entries[at].key);
        if (((at - home) & (m->size - 1)) >= ((at - hole) & (m->size - 1))) {
            m->entries[hole] = m->entries[at];
            hole = at;
        }
    }
    m->entries[hole] = (struct map_entry){0};
    m->n--;
    return true;
}

struct map_entry *map_move(struct map *m, struct map_entry *entries,
                           uint32_t size)
{
    ASSERT((size & (size - 1)) == 0);
    struct map old = *m;
    *m = (struct map){.entries = entries, .size = size};
    for (uint32_t i = 0; i < old.size; i++) {
        if (old.entries[i].value != NULL) {
            map_add(m, old.entries[i].key, old.entries[i].value);
        }
    }
    return old.entries;
}
