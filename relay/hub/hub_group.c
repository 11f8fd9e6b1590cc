/* Creates, finds and frees the hub's namespaces, groups and devices, and makes
 * each namespace's *watch* (its stream of the cluster's events) cover exactly
 * the hub's groups. hub_group.h describes the objects; hub_watch.c handles what
 * the watches report. */
#include "relay/hub/hub_group.h"

#include <stdlib.h>
#include <string.h>
#include <xxhash.h>

#include "relay/hub/hub_inner.h"

/* An empty namespace loses its watch after this time, because the number of
 * watches is limited (baton_watch). */
#define NAMESPACE_IDLE_MS 60000
/* An *idle* group, one without references, stays long enough for a reload, or a
 * short loss of the network. */
#define GROUP_IDLE_MS 15000

/* --- namespaces ----------------------------------------------------------- */

/* A request for the cluster's id that is still queued will do. A request that
 * was sent may bring the previous cluster's id, so a new request replaces
 * it. */
void hub_ask_cluster(struct hub *h)
{
    const bool still_queued =
        h->cluster_call != 0 && map_get(&h->calls, h->cluster_call) == NULL;
    if (!still_queued) {
        const struct pending_call c = {.type = HUB_CLUSTER};
        h->cluster_call = hub_call(h, &c)->tag;
    }
}

/* Adds the group to the watch under `number`, which the watch repeats with the
 * group's state, or drops it with 0. Without a watch, the next
 * hub_namespace_watch() adds the groups that exist then. */
static void update_watch(struct hub *h, const struct hub_group *g,
                         uint64_t number)
{
    const struct pending_call c = {.type = HUB_GROUP_SET,
                                   .group_name = (char *)group_name(g->cached),
                                   .watch = g->ns->watch,
                                   .group_number = number};
    if (g->ns->watch != 0) {
        (void)hub_call(h, &c);
    }
}

void hub_namespace_watch(struct hub *h, struct hub_namespace *ns)
{
    const struct pending_call c = {.type = HUB_WATCH};
    struct pending_call *made = hub_call(h, &c);
    made->ns = ns;
    ns->watch = made->tag;
    map_put(&h->watches, made->tag, ns);
    for (struct list_node *n = list_first(&ns->groups); n != NULL;
         n = list_after(&ns->groups, n)) {
        const struct hub_group *g =
            LIST_OWNER(n, struct hub_group, in_namespace);
        update_watch(h, g, group_number(g->cached));
    }
}

static struct hub_namespace *namespace_get(struct hub *h, const char *name)
{
    for (struct hub_namespace *ns = h->namespaces; ns != NULL; ns = ns->next) {
        if (strcmp(ns->name, name) == 0) {
            return ns;
        }
    }
    size_t n = strlen(name) + 1;
    struct hub_namespace *ns = hub_alloc(sizeof *ns + n);
    memcpy(ns->name, name, n);
    list_init(&ns->groups);
    ns->next = h->namespaces;
    h->namespaces = ns;
    /* Without a watch, nothing reported whether the cluster was replaced. */
    if (h->cluster == 0 || ns->next == NULL) {
        hub_ask_cluster(h);
    }
    hub_namespace_watch(h, ns);
    return ns;
}

/* A queued HUB_WATCH points to its namespace, which must not be freed yet. */
static bool watch_is_queued(const struct hub *h, const struct hub_namespace *ns)
{
    const struct pending_call *c = h->urgent.first;
    while (c != NULL && c->ns != ns) {
        c = c->next;
    }
    return c != NULL;
}

static void namespace_free(struct hub *h, struct hub_namespace *ns)
{
    if (ns->watch != 0) {
        const struct pending_call c = {.type = HUB_UNWATCH, .watch = ns->watch};
        (void)hub_call(h, &c);
        (void)map_take(&h->watches, ns->watch, ns);
    }
    group_cache_forget(h->cache, ns->name);
    free(ns);
}

uint64_t hub_namespaces_trim(struct hub *h)
{
    uint64_t next_ms = UINT64_MAX;
    struct hub_namespace **at = &h->namespaces;
    while (*at != NULL) {
        struct hub_namespace *ns = *at;
        const uint64_t due_ms = list_first(&ns->groups) != NULL
                                    ? UINT64_MAX
                                    : ns->idle_ms + NAMESPACE_IDLE_MS;
        if (h->now_ms >= due_ms && !watch_is_queued(h, ns)) {
            *at = ns->next;
            namespace_free(h, ns);
        } else {
            next_ms = min_u64(next_ms, max_u64(due_ms, h->now_ms + 1));
            at = &ns->next;
        }
    }
    return next_ms;
}

/* --- groups --------------------------------------------------------------- */

struct hub_group *hub_group_get(struct hub *h, const char *namespace_name,
                                const char *group)
{
    struct hub_namespace *ns = namespace_get(h, namespace_name);
    struct cached_group *cached = group_hold(h->cache, namespace_name, group);
    struct hub_group *g = group_context(cached);
    if (g != NULL) {
        /* An idle group has ignored its events, so the cluster may have stored
         * a message for it at any revision so far. */
        g->newest_kept = g->refs == 0 ? group_revision(cached) : g->newest_kept;
        h->idle_groups_n -= g->refs == 0;
        /* `g` has its own reference to the cached group already. */
        group_release(h->cache, cached);
        g->refs++;
        return g;
    }
    g = hub_alloc(sizeof *g);
    g->cached = cached;
    g->ns = ns;
    g->refs = 1;
    g->is_room = room_of_group(group) != NULL;
    list_append(&ns->groups, &g->in_namespace);
    group_set_context(cached, g);
    update_watch(h, g, group_number(cached));
    return g;
}

struct hub_group *hub_group_find(struct hub *h, const char *namespace_name,
                                 const char *group)
{
    const struct cached_group *cached =
        group_cache_find(h->cache, namespace_name, group);
    struct hub_group *g = cached == NULL ? NULL : group_context(cached);
    return g != NULL && g->refs > 0 ? g : NULL;
}

void hub_group_free(struct hub *h, struct hub_group *g)
{
    ASSERT(g->refs == 0);
    ASSERT(h->idle_groups_n > 0);
    h->idle_groups_n--;
    update_watch(h, g, 0);
    hub_posted_forget(h, g);
    list_remove(&g->in_namespace);
    g->ns->idle_ms = h->now_ms;
    heap_drop(&h->timers, &g->timer);
    group_release(h->cache, g->cached);
    free(g->senders.kept);
    free(g->senders.writers);
    free(g);
}

/* Two things keep an idle group. Only relays know of a frozen device, so the
 * cluster couldn't restore it. And a tab's reservation of a key must end when
 * the watch reports that its group was erased. */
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
    /* Idle groups need a limit, because a backend may address many more users
     * than the relay has connections. */
    const bool stays = ++h->idle_groups_n <= h->o.connections_max;
    /* In any case the group stays until its rate limit has recovered, or
     * reconnecting would reset the limit. */
    const uint64_t over_ms =
        max_u64(rate_over_ms(g->rate), h->now_ms + (stays ? GROUP_IDLE_MS : 0));
    /* An idle group gets no presence from other relays, so it must ask again
     * later. Its pause between Views ends here, because the timer now serves
     * its expiry. */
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
