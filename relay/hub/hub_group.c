#include "relay/hub/hub_group.h"

#include <stdlib.h>
#include <string.h>
#include <xxhash.h>

#include "relay/hub/hub_inner.h"

/* how long an empty namespace stays watched; the number of watches is limited
 * (baton_watch) */
#define NAMESPACE_IDLE_MS 60000
/* how long an empty room stays: a reload, or a short loss of the network */
#define GROUP_IDLE_MS 15000

/* --- namespaces ----------------------------------------------------------- */

void hub_ask_cluster(struct hub *h)
{
    const bool waits =
        h->cluster_call != 0 && map_get(&h->calls, h->cluster_call) == NULL;
    if (!waits) {
        const struct pending_call c = {.type = HUB_CLUSTER};
        h->cluster_call = hub_call(h, &c)->tag;
    }
}

/* Adds the group to the watch under that number, or drops it with 0. */
static void tell_watch(struct hub *h, const struct hub_group *g,
                       uint64_t number)
{
    const struct pending_call c = {.type = HUB_GROUP_SET,
                                   .group_name = (char *)group_name(g->cached),
                                   .session = g->ns->watch,
                                   .epoch = number};
    if (g->ns->watch != 0) {
        (void)hub_call(h, &c);
    }
}

void hub_namespace_watch(struct hub *h, struct hub_namespace *s)
{
    const struct pending_call c = {.type = HUB_WATCH};
    struct pending_call *made = hub_call(h, &c);
    made->ns = s;
    s->watch = made->tag;
    map_put(&h->watches, made->tag, s);
    for (struct list_node *n = list_first(&s->groups); n != NULL;
         n = list_after(&s->groups, n)) {
        const struct hub_group *g =
            LIST_OWNER(n, struct hub_group, in_namespace);
        tell_watch(h, g, group_number(g->cached));
    }
}

static struct hub_namespace *namespace_get(struct hub *h, const char *name)
{
    for (struct hub_namespace *s = h->namespaces; s != NULL; s = s->next) {
        if (strcmp(s->name, name) == 0) {
            return s;
        }
    }
    size_t n = strlen(name) + 1;
    struct hub_namespace *s = hub_alloc(sizeof *s + n);
    memcpy(s->name, name, n);
    list_init(&s->groups);
    s->next = h->namespaces;
    h->namespaces = s;
    if (h->cluster == 0) {
        hub_ask_cluster(h);
    }
    hub_namespace_watch(h, s);
    return s;
}

static bool is_asked_for(const struct hub *h, const struct hub_namespace *s)
{
    const struct pending_call *c = h->urgent.first;
    while (c != NULL && c->ns != s) {
        c = c->next;
    }
    return c != NULL;
}

static void forget(struct hub *h, struct hub_namespace *s)
{
    if (s->watch != 0) {
        const struct pending_call c = {.type = HUB_UNWATCH,
                                       .session = s->watch};
        (void)hub_call(h, &c);
        (void)map_take(&h->watches, s->watch, s);
    }
    group_cache_forget(h->cache, s->name);
    free(s);
}

uint64_t hub_namespaces_trim(struct hub *h)
{
    uint64_t next_ms = UINT64_MAX;
    struct hub_namespace **at = &h->namespaces;
    while (*at != NULL) {
        struct hub_namespace *s = *at;
        const uint64_t due_ms = list_first(&s->groups) != NULL
                                    ? UINT64_MAX
                                    : s->idle_ms + NAMESPACE_IDLE_MS;
        if (h->now_ms >= due_ms && !is_asked_for(h, s)) {
            *at = s->next;
            forget(h, s);
        } else {
            next_ms = min_u64(next_ms, max_u64(due_ms, h->now_ms + 1));
            at = &s->next;
        }
    }
    return next_ms;
}

/* --- groups --------------------------------------------------------------- */

struct hub_group *hub_group_get(struct hub *h, const char *namespace_name,
                                const char *group)
{
    struct hub_namespace *s = namespace_get(h, namespace_name);
    struct cached_group *g = group_hold(h->cache, namespace_name, group);
    struct hub_group *r = group_context(g);
    if (r != NULL) {
        r->kept_at = r->refs == 0 ? group_revision(g) : r->kept_at;
        h->idle_groups_n -= r->refs == 0;
        group_release(h->cache, g);
        r->refs++;
        return r;
    }
    r = hub_alloc(sizeof *r);
    r->cached = g;
    r->ns = s;
    r->refs = 1;
    r->is_room = room_of_group(group) != NULL;
    list_append(&s->groups, &r->in_namespace);
    group_set_context(g, r);
    tell_watch(h, r, group_number(g));
    return r;
}

struct hub_group *hub_group_find(struct hub *h, const char *namespace_name,
                                 const char *group)
{
    const struct cached_group *g =
        group_cache_find(h->cache, namespace_name, group);
    struct hub_group *r = g == NULL ? NULL : group_context(g);
    return r != NULL && r->refs > 0 ? r : NULL;
}

void hub_group_free(struct hub *h, struct hub_group *g)
{
    ASSERT(g->refs == 0);
    ASSERT(h->idle_groups_n > 0);
    h->idle_groups_n--;
    tell_watch(h, g, 0);
    list_remove(&g->in_namespace);
    g->ns->idle_ms = h->now_ms;
    heap_drop(&h->timers, &g->timer);
    group_release(h->cache, g->cached);
    free(g);
}

/* Only relays know of a freeze, and the device has no session that would keep
 * the room. A reservation must end when the watch reports its group's Forget.
 */
void hub_group_expire(struct hub *h, struct hub_group *g)
{
    if (group_has_frozen(g->cached) || g->reservations_n > 0) {
        heap_put(&h->timers, (struct heap_item){h->now_ms + GROUP_IDLE_MS,
                                                HUB_TIMER_GROUP, &g->timer});
    } else {
        hub_group_free(h, g);
    }
}

void hub_group_drop(struct hub *h, struct hub_group *g)
{
    ASSERT(g->refs > 0);
    g->refs--;
    if (g->refs > 0) {
        return;
    }
    ASSERT(g->conns == NULL);
    /* A backend may subscription many more users than the relay has
     * connections. */
    const bool stays = ++h->idle_groups_n <= h->o.connections_max;
    const uint64_t over_ms =
        max_u64(rate_over_ms(g->paid), h->now_ms + (stays ? GROUP_IDLE_MS : 0));
    /* The room keeps its rate limit, so reconnecting doesn't reset it. Other
     * relays don't send presence to an empty room; it asks again later. */
    g->presence_exchanged = false;
    group_resume(g->cached);
    heap_put(&h->timers,
             (struct heap_item){over_ms, HUB_TIMER_GROUP, &g->timer});
}

void hub_group_join(struct hub_group *g, struct browser_conn *c)
{
    c->group = g;
    c->group_next = g->conns;
    c->group_at = &g->conns;
    if (g->conns != NULL) {
        g->conns->group_at = &c->group_next;
    }
    g->conns = c;
    g->conns_n++;
}

void hub_group_leave(struct browser_conn *c)
{
    *c->group_at = c->group_next;
    if (c->group_next != NULL) {
        c->group_next->group_at = c->group_at;
    }
    c->group->conns_n--;
    c->group = NULL;
}

/* --- devices -------------------------------------------------------------- */

static uint64_t hash_of(const struct hub *h, const struct hub_group *g,
                        const char *name)
{
    uint64_t seed = h->o.seed ^ (uint64_t)(uintptr_t)g;
    return XXH3_64bits_withSeed(name, strlen(name), seed);
}

struct hub_device *hub_device_find(const struct hub *h,
                                   const struct hub_group *g, const char *name)
{
    const uint64_t hash = hash_of(h, g, name);
    struct hub_device *d = map_get(&h->devices, hash);
    while (d != NULL && (d->group != g || strcmp(d->name, name) != 0)) {
        d = map_next(&h->devices, hash, d);
    }
    return d;
}

struct hub_device *hub_device_get(struct hub *h, struct hub_group *g,
                                  const char *name)
{
    struct hub_device *d = hub_device_find(h, g, name);
    if (d != NULL) {
        return d;
    }
    size_t n = strlen(name) + 1;
    d = hub_alloc(sizeof *d + n);
    memcpy(d->name, name, n);
    d->hash = hash_of(h, g, name);
    d->group = g;
    hub_group_hold(g);
    map_put(&h->devices, d->hash, d);
    return d;
}

void hub_device_trim(struct hub *h, struct hub_device *d)
{
    if (d->tabs != NULL || d->conns_n > 0) {
        return;
    }
    (void)map_take(&h->devices, d->hash, d);
    heap_drop(&h->timers, &d->timer);
    hub_group_drop(h, d->group);
    free(d->activity);
    free(d->parent);
    free(d);
}
