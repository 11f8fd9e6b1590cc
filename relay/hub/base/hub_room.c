#include "relay/hub/base/hub_room.h"

#include <stdlib.h>
#include <string.h>
#include <xxhash.h>

#include "relay/hub/base/hub_base.h"

/* how long an empty namespace stays watched; the number of watches is limited
 * (baton_watch) */
#define NAMESPACE_IDLE_MS 60000
/* how long an empty room stays: a reload, or a short loss of the network */
#define ROOM_IDLE_MS 15000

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
static void tell_watch(struct hub *h, const struct hub_room *r, uint64_t number)
{
    const struct pending_call c = {.type = HUB_GROUP_SET,
                                   .group = (char *)group_name(r->group),
                                   .session = r->ns->watch,
                                   .epoch = number};
    if (r->ns->watch != 0) {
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
    for (struct list_node *n = list_first(&s->rooms); n != NULL;
         n = list_after(&s->rooms, n)) {
        const struct hub_room *r = LIST_OWNER(n, struct hub_room, in_namespace);
        tell_watch(h, r, group_number(r->group));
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
    list_init(&s->rooms);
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
    views_forget(h->views, s->name);
    free(s);
}

uint64_t hub_namespaces_trim(struct hub *h)
{
    uint64_t next_ms = UINT64_MAX;
    struct hub_namespace **at = &h->namespaces;
    while (*at != NULL) {
        struct hub_namespace *s = *at;
        const uint64_t due_ms = list_first(&s->rooms) != NULL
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

struct hub_room *hub_room_get(struct hub *h, const char *namespace_name,
                              const char *group)
{
    struct hub_namespace *s = namespace_get(h, namespace_name);
    struct view_group *g = group_hold(h->views, namespace_name, group);
    struct hub_room *r = group_user(g);
    if (r != NULL) {
        r->kept_at = r->refs == 0 ? group_revision(g) : r->kept_at;
        h->idle_rooms_n -= r->refs == 0;
        group_release(h->views, g);
        r->refs++;
        return r;
    }
    r = hub_alloc(sizeof *r);
    r->group = g;
    r->ns = s;
    r->refs = 1;
    r->shared = room_of_group(group) != NULL;
    list_append(&s->rooms, &r->in_namespace);
    group_set_user(g, r);
    tell_watch(h, r, group_number(g));
    return r;
}

struct hub_room *hub_room_find(struct hub *h, const char *namespace_name,
                               const char *group)
{
    const struct view_group *g = group_held(h->views, namespace_name, group);
    struct hub_room *r = g == NULL ? NULL : group_user(g);
    return r != NULL && r->refs > 0 ? r : NULL;
}

void hub_room_free(struct hub *h, struct hub_room *r)
{
    ASSERT(r->refs == 0);
    ASSERT(h->idle_rooms_n > 0);
    h->idle_rooms_n--;
    tell_watch(h, r, 0);
    list_remove(&r->in_namespace);
    r->ns->idle_ms = h->now_ms;
    heap_drop(&h->timers, &r->timer);
    group_release(h->views, r->group);
    free(r);
}

/* Only relays know of a freeze, and the device has no session that would keep
 * the room. A reservation must end when the watch reports its group's Forget.
 */
void hub_room_expire(struct hub *h, struct hub_room *r)
{
    if (group_has_frozen(r->group) || r->reservations_n > 0) {
        heap_put(&h->timers, (struct heap_item){h->now_ms + ROOM_IDLE_MS,
                                                HUB_TIMER_ROOM, &r->timer});
    } else {
        hub_room_free(h, r);
    }
}

void hub_room_drop(struct hub *h, struct hub_room *r)
{
    ASSERT(r->refs > 0);
    r->refs--;
    if (r->refs > 0) {
        return;
    }
    ASSERT(r->conns == NULL);
    /* A backend may visit many more users than the relay has connections. */
    const bool stays = ++h->idle_rooms_n <= h->o.connections_max;
    const uint64_t over_ms =
        max_u64(rate_over_ms(r->paid), h->now_ms + (stays ? ROOM_IDLE_MS : 0));
    /* The room keeps its rate limit, so reconnecting doesn't reset it. Other
     * relays don't send presence to an empty room; it asks again later. */
    r->greeted = false;
    group_resume(r->group);
    heap_put(&h->timers,
             (struct heap_item){over_ms, HUB_TIMER_ROOM, &r->timer});
}

void hub_room_join(struct hub_room *r, struct browser_conn *c)
{
    c->room = r;
    c->room_next = r->conns;
    c->room_at = &r->conns;
    if (r->conns != NULL) {
        r->conns->room_at = &c->room_next;
    }
    r->conns = c;
    r->conns_n++;
}

void hub_room_leave(struct browser_conn *c)
{
    *c->room_at = c->room_next;
    if (c->room_next != NULL) {
        c->room_next->room_at = c->room_at;
    }
    c->room->conns_n--;
    c->room = NULL;
}

/* --- devices -------------------------------------------------------------- */

static uint64_t hash_of(const struct hub *h, const struct hub_room *r,
                        const char *name)
{
    uint64_t seed = h->o.seed ^ (uint64_t)(uintptr_t)r;
    return XXH3_64bits_withSeed(name, strlen(name), seed);
}

struct hub_device *hub_device_find(const struct hub *h,
                                   const struct hub_room *r, const char *name)
{
    const uint64_t hash = hash_of(h, r, name);
    struct hub_device *d = map_get(&h->devices, hash);
    while (d != NULL && (d->room != r || strcmp(d->name, name) != 0)) {
        d = map_next(&h->devices, hash, d);
    }
    return d;
}

struct hub_device *hub_device_get(struct hub *h, struct hub_room *r,
                                  const char *name)
{
    struct hub_device *d = hub_device_find(h, r, name);
    if (d != NULL) {
        return d;
    }
    size_t n = strlen(name) + 1;
    d = hub_alloc(sizeof *d + n);
    memcpy(d->name, name, n);
    d->hash = hash_of(h, r, name);
    d->room = r;
    hub_room_hold(r);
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
    hub_room_drop(h, d->room);
    free(d->activity);
    free(d->parent);
    free(d);
}
