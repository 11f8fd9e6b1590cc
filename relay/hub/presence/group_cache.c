/* Opens and closes the group cache, counts the references to its groups, and
 * answers the hub's questions about tabs and *holders*, the tabs that lead.
 * group_cache.h describes the cache, and cache_state.h its rows (one struct for
 * each group, device and session) and its other files. */
#include "relay/hub/presence/group_cache.h"

#include <stdlib.h>
#include <string.h>

#include "relay/hub/presence/cache_state.h"

/* The defaults for struct group_cache_options. */
#define GONE_MAX       65536
#define PAST_MAX       65536
#define LEAVE_GRACE_MS 12000
#define FROZEN_MS      3600000
#define FROZEN_MAX     64

struct group_cache *group_cache_open(const struct group_cache_options *options)
{
    struct group_cache *cache = group_cache_alloc(sizeof *cache);
    cache->options = *options;
    if (options->gone_max == 0) {
        cache->options.gone_max = GONE_MAX;
    }
    if (options->past_max == 0) {
        cache->options.past_max = PAST_MAX;
    }
    if (options->leave_grace_ms == 0) {
        cache->options.leave_grace_ms = LEAVE_GRACE_MS;
    }
    if (options->close_grace_ms == 0) {
        cache->options.close_grace_ms = cache->options.leave_grace_ms;
    }
    if (options->frozen_ms == 0) {
        cache->options.frozen_ms = FROZEN_MS;
    }
    if (options->frozen_max == 0) {
        cache->options.frozen_max = FROZEN_MAX;
    }
    /* `stream` is the cluster's id; 1 stands in until that id is known. */
    cache->stream = 1;
    list_init(&cache->endings);
    list_init(&cache->past);
    return cache;
}

void group_cache_close(struct group_cache *cache)
{
    if (cache == NULL) {
        return;
    }
    while (cache->namespaces != NULL) {
        struct cached_namespace *ns = cache->namespaces;
        while (list_first(&ns->groups) != NULL) {
            group_drop(LIST_OWNER(list_first(&ns->groups), struct cached_group,
                                  in_namespace));
        }
        cache->namespaces = ns->next;
        free(ns);
    }
    for (uint32_t i = 0; i < MAPS_N; i++) {
        map_fini(&cache->sessions[i]);
        map_fini(&cache->devices[i]);
        map_fini(&cache->groups[i]);
        map_fini(&cache->features[i]);
    }
    free(cache);
}

void group_cache_forget(struct group_cache *cache, const char *namespace_name)
{
    struct cached_namespace **at = &cache->namespaces;
    while (*at != NULL && strcmp((*at)->name, namespace_name) != 0) {
        at = &(*at)->next;
    }
    struct cached_namespace *ns = *at;
    if (ns != NULL) {
        ASSERT(list_first(&ns->groups) == NULL);
        *at = ns->next;
        free(ns);
    }
}

void group_cache_erase(struct group_cache *cache, const char *namespace_name,
                       uint64_t revision)
{
    struct list *groups = &namespace_ensure(cache, namespace_name)->groups;
    struct list_node *next = NULL;
    for (struct list_node *n = list_first(groups); n != NULL; n = next) {
        next = list_after(groups, n);
        group_erase(LIST_OWNER(n, struct cached_group, in_namespace), revision);
    }
}

void group_cache_set_stream(struct group_cache *cache, uint64_t stream)
{
    cache->stream = stream;
}

struct cached_group *group_hold(struct group_cache *cache,
                                const char *namespace_name, const char *group)
{
    struct cached_group *g =
        group_ensure(namespace_ensure(cache, namespace_name), group);
    g->refs++;
    return g;
}

void group_release(struct group_cache *cache, struct cached_group *g)
{
    ASSERT(g->ns->cache == cache);
    ASSERT(g->refs > 0);
    if (--g->refs == 0) {
        group_drop(g);
    }
}

struct cached_group *group_cache_find(const struct group_cache *cache,
                                      const char *namespace_name,
                                      const char *group)
{
    const struct cached_namespace *ns = namespace_find(cache, namespace_name);
    return ns == NULL ? NULL : group_find(ns, group);
}

uint64_t group_number(const struct cached_group *g)
{
    return g->number;
}

bool group_ready(const struct cached_group *g)
{
    return g->phase == GROUP_READY;
}

void *group_context(const struct cached_group *g)
{
    return g->context;
}

void group_set_context(struct cached_group *g, void *context)
{
    g->context = context;
}

const char *group_name(const struct cached_group *g)
{
    return g->name;
}

/* --- queries -------------------------------------------------------------- */

struct holder group_holder(const struct cached_group *g, const char *device)
{
    if (device == NULL || device[0] == '\0') {
        return g->holder;
    }
    const struct cached_device *d = device_find(g, device);
    return d != NULL ? d->holder : (struct holder){.session = 0};
}

/* A state that has just loaded can be newer than the namespace's last event. */
uint64_t group_revision(const struct cached_group *g)
{
    return max_u64(g->ns->revision, g->state_at);
}

bool group_in_step(const struct cached_group *a, const struct cached_group *b)
{
    ASSERT(a->ns == b->ns);
    return group_ready(a) && group_ready(b) && !a->ns->mid_revision &&
           group_revision(a) == group_revision(b);
}

uint32_t group_tabs_n(const struct cached_group *g)
{
    return g->sessions_n;
}

bool group_has_frozen(const struct cached_group *g)
{
    return g->frozen_n > 0;
}

static void fill_tab(const struct cached_session *s, struct group_tab *out)
{
    *out = (struct group_tab){
        .session = s->id,
        .lease = s->lease,
        .device = s->device->name,
        .tab = s->tab,
        .attached = s->caps.attached,
        .observer = s->observer,
    };
}

bool group_find_tab(const struct cached_group *g, uint64_t session,
                    struct group_tab *out)
{
    const struct cached_session *s = session_find(g->ns->cache, session);
    if (s == NULL || s->device->group != g) {
        return false;
    }
    fill_tab(s, out);
    return true;
}

/* The cursor is the address of the session that the last call returned. `d` is
 * the next device to search when the current device has no more sessions. */
bool group_next_tab(const struct cached_group *g, const char *device,
                    uint64_t *cursor, struct group_tab *out)
{
    const struct cached_session *s =
        (const struct cached_session *)(uintptr_t)*cursor;
    const struct cached_device *d = NULL;
    if (s != NULL) {
        d = device == NULL ? s->device->next : NULL;
        s = s->next;
    } else {
        d = device == NULL ? g->devices : device_find(g, device);
    }
    while (s == NULL && d != NULL) {
        s = d->sessions;
        d = device == NULL ? d->next : NULL;
    }
    if (s == NULL) {
        return false;
    }
    *cursor = (uint64_t)(uintptr_t)s;
    fill_tab(s, out);
    return true;
}

struct group_cache_counts group_cache_count(const struct group_cache *cache)
{
    return (struct group_cache_counts){
        .groups = rows_in(cache->groups),
        .devices = rows_in(cache->devices),
        .sessions = rows_in(cache->sessions),
        .changes = cache->changes,
        .replays = cache->replays,
        .wholes = cache->wholes,
    };
}
