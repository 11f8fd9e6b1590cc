#include <stdlib.h>
#include <string.h>

#include <xxhash.h>

#include "proto/room.h"
#include "relay/hub/presence/cache_state.h"

void *group_cache_alloc(size_t n)
{
    void *at = calloc(1, n);
    ASSERT(at != NULL);
    return at;
}

uint32_t rows_in(const struct map maps[MAPS_N])
{
    uint32_t n = 0;
    for (uint32_t i = 0; i < MAPS_N; i++) {
        n += maps[i].n;
    }
    return n;
}

static void row_put(struct map maps[MAPS_N], uint64_t key, void *row)
{
    map_put(&maps[map_for(key)], key, row);
}

static void row_take(struct map maps[MAPS_N], uint64_t key, const void *row)
{
    const bool known = map_take(&maps[map_for(key)], key, row);
    ASSERT(known);
}

/* The key of a group below its namespace, or of a device below its group. */
static uint64_t key_of(const struct group_cache *v, const void *below,
                       const char *name)
{
    uint64_t seed =
        v->options.seed ^ (uint64_t)(uintptr_t)below * 0x9E3779B97F4A7C15ull;
    return XXH3_64bits_withSeed(name, strlen(name), seed);
}

/* --- namespaces and groups ------------------------------------------------ */
struct namespace_view *namespace_find(const struct group_cache *v,
                                      const char *name)
{
    struct namespace_view *ns = v->namespaces;
    while (ns != NULL && strcmp(ns->name, name) != 0) {
        ns = ns->next;
    }
    return ns;
}

struct namespace_view *namespace_need(struct group_cache *v, const char *name)
{
    struct namespace_view *ns = namespace_find(v, name);
    if (ns == NULL) {
        size_t n = strnlen(name, NAME_BYTES_MAX);
        ns = group_cache_alloc(sizeof *ns);
        memcpy(ns->name, name, n);
        ns->views = v;
        list_init(&ns->groups);
        list_init(&ns->changed);
        list_init(&ns->doubted);
        ns->next = v->namespaces;
        v->namespaces = ns;
    }
    return ns;
}

struct cached_group *group_find(const struct namespace_view *ns,
                                const char *name)
{
    const uint64_t key = key_of(ns->views, ns, name);
    const struct map *groups = &ns->views->groups[map_for(key)];
    struct cached_group *g = map_get(groups, key);
    while (g != NULL && (g->ns != ns || strcmp(g->name, name) != 0)) {
        g = map_next(groups, key, g);
    }
    return g;
}

struct cached_group *group_need(struct namespace_view *ns, const char *name)
{
    struct cached_group *g = group_find(ns, name);
    if (g == NULL) {
        size_t n = strlen(name) + 1;
        g = group_cache_alloc(offsetof(struct cached_group, name) + n);
        memcpy(g->name, name, n);
        g->ns = ns;
        g->shared = room_of_group(name) != NULL;
        list_append(&ns->groups, &g->in_namespace);
        g->number = ++ns->views->numbers;
        row_put(ns->views->groups, key_of(ns->views, ns, name), g);
    }
    return g;
}

static void drop_sessions(struct cached_device *d)
{
    for (struct cached_session *s = d->sessions, *next = NULL; s != NULL;
         s = next) {
        next = s->next;
        session_drop(s);
    }
}

void group_drop(struct cached_group *g)
{
    group_unqueue(g);
    for (struct cached_device *d = g->devices, *next = NULL; d != NULL;
         d = next) {
        next = d->next;
        drop_sessions(d);
        device_drop(d);
    }
    past_clear(g);
    ASSERT(g->sessions_n == 0);
    struct group_cache *v = g->ns->views;
    row_take(v->groups, key_of(v, g->ns, g->name), g);
    list_remove(&g->in_namespace);
    list_remove(&g->in_doubted);
    free((void *)g->unsent.devices);
    free(g);
}

/* --- devices and sessions ------------------------------------------------- */
struct cached_device *device_find(const struct cached_group *g,
                                  const char *name)
{
    const uint64_t key = key_of(g->ns->views, g, name);
    const struct map *devices = &g->ns->views->devices[map_for(key)];
    struct cached_device *d = map_get(devices, key);
    while (d != NULL && (d->group != g || strcmp(d->name, name) != 0)) {
        d = map_next(devices, key, d);
    }
    return d;
}

struct cached_device *device_need(struct cached_group *g, const char *name)
{
    struct cached_device *d = device_find(g, name);
    if (d == NULL) {
        size_t n = strlen(name) + 1;
        d = group_cache_alloc(offsetof(struct cached_device, name) + n);
        memcpy(d->name, name, n);
        d->group = g;
        d->presence = PB__PRESENCE__PRESENCE_OFFLINE;
        d->next = g->devices;
        if (d->next != NULL) {
            d->next->before = d;
        }
        g->devices = d;
        struct group_cache *v = g->ns->views;
        row_put(v->devices, key_of(v, g, name), d);
    }
    return d;
}

void device_drop(struct cached_device *d)
{
    ASSERT(d->sessions == NULL);
    device_unqueue(d);
    away_leave(d);
    if (d->away != NULL) {
        if (d->away->endings != 0) {
            list_remove(&d->away->in_endings);
        }
        free(d->away->activity);
        free(d->away);
    }
    if (d->next != NULL) {
        d->next->before = d->before;
    }
    if (d->before != NULL) {
        d->before->next = d->next;
    } else {
        d->group->devices = d->next;
    }
    struct group_cache *v = d->group->ns->views;
    row_take(v->devices, key_of(v, d->group, d->name), d);
    free(d);
}

struct cached_session *session_find(const struct group_cache *v, uint64_t id)
{
    return map_get(&v->sessions[map_for(id)], id);
}

struct cached_session *session_make(struct cached_device *d, uint64_t id,
                                    const char *tab)
{
    size_t n = strlen(tab) + 1;
    struct cached_session *s =
        group_cache_alloc(offsetof(struct cached_session, tab) + n);
    memcpy(s->tab, tab, n);
    s->id = id;
    s->device = d;
    s->next = d->sessions;
    if (s->next != NULL) {
        s->next->before = s;
    }
    d->sessions = s;
    d->sessions_n++;
    d->group->sessions_n++;
    row_put(d->group->ns->views->sessions, id, s);
    return s;
}

void session_tally(const struct cached_session *s, int by)
{
    const struct cached_caps *caps = &s->caps;
    const bool hidden = caps_hidden(caps);
    if (caps->attached && !s->lost) {
        s->device->attached_n += (uint32_t)by;
        s->device->active_n += (uint32_t)(hidden ? 0 : by);
    }
}

void session_drop(struct cached_session *s)
{
    struct cached_device *d = s->device;
    (void)cached_features_set(s, NULL, 0);
    if (s->next != NULL) {
        s->next->before = s->before;
    }
    if (s->before != NULL) {
        s->before->next = s->next;
    } else {
        d->sessions = s->next;
    }
    ASSERT(d->sessions_n > 0 && d->group->sessions_n > 0);
    d->sessions_n--;
    d->group->sessions_n--;
    row_take(d->group->ns->views->sessions, s->id, s);
    free(s);
}
