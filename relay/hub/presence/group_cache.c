#include "relay/hub/presence/group_cache.h"

#include <stdlib.h>
#include <string.h>

#include "relay/hub/presence/cache_state.h"

#define GONE_MAX       65536
#define PAST_MAX       65536
#define LEAVE_GRACE_MS 12000
#define FROZEN_MS      3600000
#define FROZEN_MAX     64

struct group_cache *group_cache_open(const struct group_cache_options *options)
{
    struct group_cache *v = group_cache_alloc(sizeof *v);
    v->options = *options;
    if (options->gone_max == 0) {
        v->options.gone_max = GONE_MAX;
    }
    if (options->past_max == 0) {
        v->options.past_max = PAST_MAX;
    }
    if (options->leave_grace_ms == 0) {
        v->options.leave_grace_ms = LEAVE_GRACE_MS;
    }
    if (options->close_grace_ms == 0) {
        v->options.close_grace_ms = v->options.leave_grace_ms;
    }
    if (options->frozen_ms == 0) {
        v->options.frozen_ms = FROZEN_MS;
    }
    if (options->frozen_max == 0) {
        v->options.frozen_max = FROZEN_MAX;
    }
    v->stream = 1;
    list_init(&v->endings);
    list_init(&v->past);
    return v;
}

void group_cache_close(struct group_cache *v)
{
    if (v == NULL) {
        return;
    }
    while (v->namespaces != NULL) {
        struct namespace_view *ns = v->namespaces;
        while (list_first(&ns->groups) != NULL) {
            group_drop(LIST_OWNER(list_first(&ns->groups), struct cached_group,
                                  in_namespace));
        }
        v->namespaces = ns->next;
        free(ns);
    }
    for (uint32_t i = 0; i < MAPS_N; i++) {
        map_fini(&v->sessions[i]);
        map_fini(&v->devices[i]);
        map_fini(&v->groups[i]);
        map_fini(&v->features[i]);
    }
    free(v);
}

void group_cache_forget(struct group_cache *v, const char *namespace_name)
{
    struct namespace_view **at = &v->namespaces;
    while (*at != NULL && strcmp((*at)->name, namespace_name) != 0) {
        at = &(*at)->next;
    }
    struct namespace_view *ns = *at;
    if (ns != NULL) {
        ASSERT(list_first(&ns->groups) == NULL);
        *at = ns->next;
        free(ns);
    }
}

uint64_t group_cache_tick(struct group_cache *v, uint64_t now_ms)
{
    return away_tick(v, now_ms);
}

void group_cache_set_stream(struct group_cache *v, uint64_t stream)
{
    v->stream = stream;
}

struct cached_group *group_hold(struct group_cache *v,
                                const char *namespace_name, const char *group)
{
    struct cached_group *g =
        group_need(namespace_need(v, namespace_name), group);
    g->holds++;
    return g;
}

void group_release(struct group_cache *v, struct cached_group *g)
{
    ASSERT(g->ns->views == v);
    ASSERT(g->holds > 0);
    if (--g->holds == 0) {
        group_drop(g);
    }
}

struct cached_group *group_cache_find(const struct group_cache *v,
                                      const char *namespace_name,
                                      const char *group)
{
    const struct namespace_view *ns = namespace_find(v, namespace_name);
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
    return g->user;
}

void group_set_context(struct cached_group *g, void *user)
{
    g->user = user;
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

uint64_t group_revision(const struct cached_group *g)
{
    return max_u64(g->ns->revision, g->state_at);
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
    };
}

bool group_find_tab(const struct cached_group *g, uint64_t session,
                    struct group_tab *out)
{
    const struct cached_session *s = session_find(g->ns->views, session);
    if (s == NULL || s->device->group != g) {
        return false;
    }
    fill_tab(s, out);
    return true;
}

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

struct group_cache_counts group_cache_count(const struct group_cache *v)
{
    return (struct group_cache_counts){
        .groups = rows_in(v->groups),
        .devices = rows_in(v->devices),
        .sessions = rows_in(v->sessions),
        .changes = v->changes,
        .replays = v->replays,
        .wholes = v->wholes,
    };
}
