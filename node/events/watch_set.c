#include "node/events/watch_set.h"

#include <string.h>
#include <xxhash.h>

#include "domain/share.h"
#include "proto/codec.h"
#include "session/table/spelling.h"
#include "util/growing.h"

#define MEMBER_OF(node) LIST_OWNER(node, struct set_member, in_set)

static uint64_t hash_of(struct bytes name, uint64_t seed)
{
    return XXH3_64bits_withSeed(name.data, name.n, seed);
}

static size_t map_of(uint64_t key)
{
    return (key >> 32) % SET_MAPS_N;
}

static void take(struct map maps[SET_MAPS_N], uint64_t key,
                 const struct set_member *m)
{
    struct map *map = &maps[map_of(key)];
    const bool known = map_take(map, key, m);
    ASSERT(known);
    if (map->n == 0) {
        map_fini(map);
    }
}

static void put(struct map maps[SET_MAPS_N], uint64_t key, struct set_member *m)
{
    map_put(&maps[map_of(key)], key, m);
}

/* --- members -------------------------------------------------------------- */

static struct set_member *find(const struct sets *all,
                               const struct watch_set *set, struct bytes group)
{
    const uint64_t key = hash_of(group, set->seed) ^ set->salt;
    const struct map *map = &all->by_set[map_of(key)];
    struct set_member *m = map_get(map, key);
    while (m != NULL && (m->set != set || strlen(m->name) != group.n ||
                         memcmp(m->name, group.data, group.n) != 0)) {
        m = map_next(map, key, m);
    }
    return m;
}

static struct set_member *make(struct sets *all, struct watch_set *set,
                               struct bytes group)
{
    struct set_member *m = calloc(1, sizeof *m + group.n + 1);
    if (m == NULL) {
        return NULL;
    }
    memcpy(m->name, group.data, group.n);
    m->set = set;
    m->key = hash_of(group, set->seed);
    m->prev = map_get(&all->by_group[map_of(m->key)], m->key);
    if (m->prev == NULL) {
        put(all->by_group, m->key, m);
    } else {
        m->next = m->prev->next;
        m->prev->next = m;
    }
    if (m->next != NULL) {
        m->next->prev = m;
    }
    put(all->by_set, m->key ^ set->salt, m);
    all->n++;
    ++*set->tally;
    return m;
}

static void drop(struct sets *all, struct set_member *m)
{
    if (m->next != NULL) {
        m->next->prev = m->prev;
    }
    if (m->prev != NULL) {
        m->prev->next = m->next;
    } else {
        take(all->by_group, m->key, m);
        if (m->next != NULL) {
            put(all->by_group, m->key, m->next);
        }
    }
    take(all->by_set, m->key ^ m->set->salt, m);
    list_remove(&m->in_set);
    ASSERT(*m->set->tally > 0);
    --*m->set->tally;
    all->n--;
    free(m);
}

struct set_member *set_find(const struct sets *all, const struct watch_set *set,
                            const char *group)
{
    uint8_t buffer[NAME_BYTES_MAX + 1];
    return find(all, set, spelling_key(codec_text(group), buffer));
}

struct set_member *set_add(struct sets *all, struct watch_set *set,
                           const char *group)
{
    uint8_t buffer[NAME_BYTES_MAX + 1];
    const struct bytes key = spelling_key(codec_text(group), buffer);
    struct set_member *m = find(all, set, key);
    if (m == NULL && set_space(all, set) > 0) {
        m = make(all, set, key);
    }
    if (m != NULL) {
        m->begun = false;
        list_remove(&m->in_set);
        list_append(&set->waiting, &m->in_set);
    }
    return m;
}

void set_drop(struct sets *all, struct watch_set *set, const char *group)
{
    struct set_member *m = set_find(all, set, group);
    if (m != NULL) {
        drop(all, m);
    }
}

struct set_member *set_due(struct watch_set *set)
{
    struct list_node *first = set == NULL ? NULL : list_first(&set->waiting);
    return first == NULL ? NULL : MEMBER_OF(first);
}

void set_loaded(struct set_member *m)
{
    m->begun = true;
    list_remove(&m->in_set);
    list_append(&m->set->loaded, &m->in_set);
}

void set_unload(struct watch_set *set)
{
    if (set_due(set) != NULL) {
        set_due(set)->begun = false;
    }
    for (struct list_node *n; (n = list_first(&set->loaded)) != NULL;) {
        MEMBER_OF(n)->begun = false;
        list_remove(n);
        list_append(&set->waiting, n);
    }
}

/* --- sets ----------------------------------------------------------------- */

struct watch_set *set_open(struct sets *all, uint32_t slot,
                           struct bytes namespace_name)
{
    struct watch_set *set = calloc(1, sizeof *set);
    ASSERT(set != NULL);
    list_init(&set->waiting);
    list_init(&set->loaded);
    all->opened_n++;
    set->seed = hash_of(namespace_name, all->seed);
    set->salt =
        XXH3_64bits_withSeed(&all->opened_n, sizeof all->opened_n, all->seed);
    set->tally = &all->tallies[set->seed % SET_TALLIES_N];
    set->slot = slot;
    return set;
}

void set_end(struct sets *all, struct watch_set *set)
{
    set->slot = 0;
    list_append(&all->ended, &set->in_ended);
}

uint64_t set_space(const struct sets *all, const struct watch_set *set)
{
    const uint64_t own = *set->tally;
    const uint64_t max = share_max((struct share_use){own, all->n, all->max});
    return max - min_u64(max, own);
}

void sets_init(struct sets *all, uint64_t members_max)
{
    list_init(&all->ended);
    all->max = members_max;
}

void sets_fini(struct sets *all)
{
    (void)sets_trim(all, UINT64_MAX);
    ASSERT(all->n == 0);
}

/* Returns how many members it has freed; fewer than `max`: none is left. */
static uint64_t drop_some(struct sets *all, struct list *members, uint64_t max)
{
    uint64_t n = 0;
    struct list_node *next = NULL;
    for (struct list_node *at = list_first(members); at != NULL && n < max;
         at = next) {
        next = list_after(members, at);
        drop(all, MEMBER_OF(at));
        n++;
    }
    return n;
}

bool sets_trim(struct sets *all, uint64_t members_max)
{
    uint64_t left = members_max;
    struct list_node *next = NULL;
    for (struct list_node *n = list_first(&all->ended); n != NULL; n = next) {
        struct watch_set *set = LIST_OWNER(n, struct watch_set, in_ended);
        next = list_after(&all->ended, n);
        left -= drop_some(all, &set->waiting, left);
        left -= drop_some(all, &set->loaded, left);
        if (left == 0) {
            return true;
        }
        list_remove(n);
        free(set);
    }
    return false;
}

struct set_member *sets_first(const struct sets *all,
                              struct bytes namespace_name, struct bytes group)
{
    const uint64_t key = hash_of(group, hash_of(namespace_name, all->seed));
    return map_get(&all->by_group[map_of(key)], key);
}
