/* Creates, finds and frees the *rows* of the group cache (its structs for
 * namespaces, groups, devices and sessions), and maintains every map and list
 * that points to a row, so that a freed row leaves no pointer behind. The
 * cache's other files decide when a row changes. cache_state.h has a picture of
 * the rows, and the contracts of these functions. */
#include <stdlib.h>
#include <string.h>

#include <xxhash.h>

#include "domain/room.h"
#include "relay/hub/presence/cache_state.h"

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

/* Returns the map key of a group in its namespace, or of a device in its group.
 * The parent's address separates equal names under different parents. */
static uint64_t key_of(const struct group_cache *cache, const void *parent,
                       const char *name)
{
    uint64_t seed = cache->options.seed ^
                    (uint64_t)(uintptr_t)parent * 0x9E3779B97F4A7C15ull;
    return XXH3_64bits_withSeed(name, strlen(name), seed);
}

/* --- namespaces and groups ------------------------------------------------ */

struct cached_namespace *namespace_find(const struct group_cache *cache,
                                        const char *name)
{
    struct cached_namespace *ns = cache->namespaces;
    while (ns != NULL && strcmp(ns->name, name) != 0) {
        ns = ns->next;
    }
    return ns;
}

struct cached_namespace *namespace_ensure(struct group_cache *cache,
                                          const char *name)
{
    struct cached_namespace *ns = namespace_find(cache, name);
    if (ns == NULL) {
        size_t n = strnlen(name, NAME_BYTES_MAX);
        ns = group_cache_alloc(sizeof *ns);
        memcpy(ns->name, name, n);
        ns->cache = cache;
        list_init(&ns->groups);
        list_init(&ns->changed);
        list_init(&ns->whole_only);
        ns->next = cache->namespaces;
        cache->namespaces = ns;
    }
    return ns;
}

struct cached_group *group_find(const struct cached_namespace *ns,
                                const char *name)
{
    const uint64_t key = key_of(ns->cache, ns, name);
    const struct map *groups = &ns->cache->groups[map_for(key)];
    struct cached_group *g = map_get(groups, key);
    while (g != NULL && (g->ns != ns || strcmp(g->name, name) != 0)) {
        g = map_next(groups, key, g);
    }
    return g;
}

struct cached_group *group_ensure(struct cached_namespace *ns, const char *name)
{
    struct cached_group *g = group_find(ns, name);
    if (g == NULL) {
        size_t n = strlen(name) + 1;
        g = group_cache_alloc(offsetof(struct cached_group, name) + n);
        memcpy(g->name, name, n);
        g->ns = ns;
        g->is_room = room_of_group(name) != NULL;
        list_append(&ns->groups, &g->in_namespace);
        g->number = ++ns->cache->last_group_number;
        row_put(ns->cache->groups, key_of(ns->cache, ns, name), g);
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
    roles_clear(g);
    past_clear(g);
    ASSERT(g->sessions_n == 0);
    struct group_cache *cache = g->ns->cache;
    row_take(cache->groups, key_of(cache, g->ns, g->name), g);
    list_remove(&g->in_namespace);
    list_remove(&g->in_whole_only);
    free((void *)g->unsent.devices);
    free(g);
}

void group_erase(struct cached_group *g, uint64_t revision)
{
    struct cached_device *next = NULL;
    for (struct cached_device *d = g->devices; d != NULL; d = next) {
        next = d->next;
        if (d->sessions_n == 0) {
            device_drop(d);
        }
    }
    roles_clear(g);
    past_clear(g);
    /* A client that last saw an earlier revision now needs the whole state, and
     * can't get the leaders that it has missed. */
    g->whole_up_to = revision;
    g->recoverable_from = revision;
    if (!g->unsent.leader && g->unsent.devices_n == 0) {
        group_unqueue(g);
    }
}

/* --- devices and sessions ------------------------------------------------- */

struct cached_device *device_find(const struct cached_group *g,
                                  const char *name)
{
    const uint64_t key = key_of(g->ns->cache, g, name);
    const struct map *devices = &g->ns->cache->devices[map_for(key)];
    struct cached_device *d = map_get(devices, key);
    while (d != NULL && (d->group != g || strcmp(d->name, name) != 0)) {
        d = map_next(devices, key, d);
    }
    return d;
}

struct cached_device *device_ensure(struct cached_group *g, const char *name)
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
            d->next->prev = d;
        }
        g->devices = d;
        struct group_cache *cache = g->ns->cache;
        row_put(cache->devices, key_of(cache, g, name), d);
    }
    return d;
}

void device_drop(struct cached_device *d)
{
    ASSERT(d->sessions == NULL);
    device_unqueue(d);
    absence_end(d);
    if (d->status != NULL) {
        if (d->status->endings != 0) {
            list_remove(&d->status->in_endings);
        }
        free(d->status->activity);
        free(d->status);
    }
    if (d->next != NULL) {
        d->next->prev = d->prev;
    }
    if (d->prev != NULL) {
        d->prev->next = d->next;
    } else {
        d->group->devices = d->next;
    }
    struct group_cache *cache = d->group->ns->cache;
    row_take(cache->devices, key_of(cache, d->group, d->name), d);
    free(d);
}

struct cached_session *session_find(const struct group_cache *cache,
                                    uint64_t id)
{
    return map_get(&cache->sessions[map_for(id)], id);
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
        s->next->prev = s;
    }
    d->sessions = s;
    d->sessions_n++;
    d->group->sessions_n++;
    row_put(d->group->ns->cache->sessions, id, s);
    return s;
}

void session_tally(const struct cached_session *s, int by)
{
    const struct cached_caps *caps = &s->caps;
    const bool hidden = caps_hidden(caps);
    if (caps->attached && !s->reported_gone) {
        s->device->attached_n += (uint32_t)by;
        s->device->active_n += (uint32_t)(hidden ? 0 : by);
    }
}

void session_drop(struct cached_session *s)
{
    struct cached_device *d = s->device;
    /* Setting no features frees the session's entry in the map of features. */
    (void)cached_features_set(s, NULL, 0);
    if (s->next != NULL) {
        s->next->prev = s->prev;
    }
    if (s->prev != NULL) {
        s->prev->next = s->next;
    } else {
        d->sessions = s->next;
    }
    ASSERT(d->sessions_n > 0 && d->group->sessions_n > 0);
    d->sessions_n--;
    d->group->sessions_n--;
    row_take(d->group->ns->cache->sessions, s->id, s);
    free(s);
}

/* --- queues of absent devices --------------------------------------------- */

struct device_status *device_status_get(struct cached_device *d)
{
    if (d->status == NULL) {
        d->status = group_cache_alloc(sizeof *d->status);
        d->status->device = d;
    }
    return d->status;
}

void absence_end(struct cached_device *d)
{
    struct device_status *status = d->status;
    if (status == NULL || status->absence == ABSENCE_NONE) {
        return;
    }
    struct absence_queue *q = &d->group->ns->cache->absent[status->absence];
    d->group->frozen_n -= status->absence == ABSENCE_FROZEN;
    *(status->prev != NULL ? &status->prev->next : &q->first) = status->next;
    *(status->next != NULL ? &status->next->prev : &q->last) = status->prev;
    status->next = NULL;
    status->prev = NULL;
    status->absence = ABSENCE_NONE;
    ASSERT(q->n > 0);
    q->n--;
}

/* All entries of a queue have the same duration, so appending keeps the queue
 * sorted by deadline. */
void absence_begin(struct cached_device *d, enum absence absence,
                   uint64_t now_ms)
{
    struct group_cache *cache = d->group->ns->cache;
    struct device_status *status = device_status_get(d);
    if (status->absence == absence) {
        return;
    }
    absence_end(d);
    struct absence_queue *q = &cache->absent[absence];
    d->group->frozen_n += absence == ABSENCE_FROZEN;
    status->absence = (uint8_t)absence;
    const uint32_t grace_ms = absence == ABSENCE_CLOSED
                                  ? cache->options.close_grace_ms
                                  : cache->options.leave_grace_ms;
    status->until_ms =
        now_ms +
        (absence == ABSENCE_FROZEN ? cache->options.frozen_ms : grace_ms);
    status->prev = q->last;
    *(q->last != NULL ? &q->last->next : &q->first) = status;
    q->last = status;
    q->n++;
}

/* --- changes to send ------------------------------------------------------ */

/* A room shows a device to other users, who must see neither its capabilities
 * nor its tabs' names. */
uint32_t device_visible_fields(const struct cached_device *d, uint32_t mask)
{
    return d->group->is_room ? mask & (PB__DEVICE_FIELD__DEVICE_PRESENCE |
                                       PB__DEVICE_FIELD__DEVICE_TABS |
                                       PB__DEVICE_FIELD__DEVICE_ACTIVITY)
                             : mask;
}

static void queue_group(struct cached_group *g)
{
    if (!list_is_in(&g->unsent.in_changed)) {
        list_append(&g->ns->changed, &g->unsent.in_changed);
    }
}

void group_unqueue(struct cached_group *g)
{
    struct unsent *u = &g->unsent;
    while (u->devices_n > 0) {
        u->devices[--u->devices_n]->mask = 0;
    }
    u->leader = false;
    roles_unqueue(g);
    list_remove(&u->in_changed);
}

void group_changed(struct cached_group *g, uint64_t revision)
{
    g->changed = max_u64(g->changed, revision);
    if (g->phase == GROUP_READY) {
        g->unsent.leader = true;
        queue_group(g);
    }
}

void role_changed(struct cached_group *g, const Pb__Contender *c,
                  uint64_t epoch)
{
    roles_put(g, c, epoch);
    if (g->phase == GROUP_READY) {
        queue_group(g);
    }
}

void group_flush(struct cached_group *g)
{
    /* A room doesn't show its devices' holders. A View for each of them would
     * make the cost of joins quadratic. */
    if (g->unsent.devices_n > 0 && !(g->is_room && g->unsent.paused)) {
        queue_group(g);
    }
}

void group_pause(struct cached_group *g)
{
    g->unsent.paused = true;
}

void group_resume(struct cached_group *g)
{
    g->unsent.paused = false;
    group_flush(g);
}

void device_changed(struct cached_device *d, uint32_t mask, uint64_t revision)
{
    mask = device_visible_fields(d, mask);
    if (mask == 0) {
        return;
    }
    d->changed = max_u64(d->changed, revision);
    struct unsent *u = &d->group->unsent;
    if (d->group->phase != GROUP_READY) {
        return;
    }
    if (d->mask == 0) {
        if (u->devices_n == u->devices_max) {
            u->devices_max = u->devices_max * 2 + 4;
            u->devices = realloc((void *)u->devices,
                                 u->devices_max * sizeof u->devices[0]);
            ASSERT(u->devices != NULL);
        }
        u->devices[u->devices_n++] = d;
    }
    d->mask |= (uint8_t)mask;
    if (!u->paused) {
        queue_group(d->group);
    }
}

void device_unqueue(struct cached_device *d)
{
    struct unsent *u = &d->group->unsent;
    if (d->mask == 0) {
        return;
    }
    uint32_t i = 0;
    while (u->devices[i] != d) {
        i++;
        ASSERT(i < u->devices_n);
    }
    u->devices[i] = u->devices[--u->devices_n];
    d->mask = 0;
}

/* --- past holders --------------------------------------------------------- */

/* A *holder* is the tab that leads. This limit keeps a group whose holder
 * changes often from evicting the past holders of all other groups. */
#define PAST_PER_GROUP_MAX 32

/* Drops the group's oldest past holder. A client whose cursor (last seen
 * revision) is before that epoch can't be *recovered* any more: it can't get
 * every holder that it has missed. */
static void forget_oldest(struct cached_group *g)
{
    ASSERT(g->past != NULL);
    struct past_holder **at = &g->past;
    while ((*at)->older != NULL) {
        at = &(*at)->older;
    }
    struct past_holder *p = *at;
    *at = NULL;
    g->recoverable_from = max_u64(g->recoverable_from, p->epoch);
    if (list_is_in(&p->in_past)) {
        list_remove(&p->in_past);
        ASSERT(g->ns->cache->past_n > 0);
        g->ns->cache->past_n--;
    }
    free(p);
}

static uint32_t count_past(const struct cached_group *g)
{
    uint32_t n = 0;
    for (const struct past_holder *p = g->past; p != NULL; p = p->older) {
        n++;
    }
    return n;
}

void past_release_sent(struct cached_group *g)
{
    struct group_cache *cache = g->ns->cache;
    for (struct past_holder *p = g->past; p != NULL && !list_is_in(&p->in_past);
         p = p->older) {
        if (p->epoch <= g->unsent.holders_sent_to) {
            list_append(&cache->past, &p->in_past);
            cache->past_n++;
        }
    }
    while (cache->past_n > cache->options.past_max) {
        forget_oldest(
            LIST_OWNER(list_first(&cache->past), struct past_holder, in_past)
                ->group);
    }
}

static void push_past(struct cached_group *g, const Pb__PastHolder *holder)
{
    const size_t device_n = strlen(holder->device) + 1;
    const size_t tab_n = strlen(holder->tab) + 1;
    struct past_holder *p = group_cache_alloc(
        offsetof(struct past_holder, names) + device_n + tab_n);
    memcpy(p->names, holder->device, device_n);
    memcpy(p->names + device_n, holder->tab, tab_n);
    p->group = g;
    p->session = holder->session;
    p->epoch = holder->epoch;
    p->older = g->past;
    g->past = p;
    if (count_past(g) > PAST_PER_GROUP_MAX) {
        forget_oldest(g);
    }
    past_release_sent(g);
}

/* The end of a session and the change of its scope may both report one holder;
 * the comparison of epochs skips the repeat. A holder without a session's row
 * has no names to show, so clients will miss it. */
void past_add(struct cached_group *g)
{
    const struct holder *holder = &g->holder;
    if (g->phase != GROUP_READY || holder->session == 0 ||
        (g->past != NULL && g->past->epoch >= holder->epoch)) {
        return;
    }
    struct cached_session *s = session_find(g->ns->cache, holder->session);
    if (s == NULL) {
        g->recoverable_from = max_u64(g->recoverable_from, holder->epoch);
        return;
    }
    push_past(g, &(Pb__PastHolder){.session = s->id,
                                   .epoch = holder->epoch,
                                   .device = s->device->name,
                                   .tab = s->tab});
}

const struct past_holder *past_after(const struct cached_group *g,
                                     uint64_t epoch)
{
    const struct past_holder *next = NULL;
    for (const struct past_holder *p = g->past; p != NULL && p->epoch > epoch;
         p = p->older) {
        next = p;
    }
    return next;
}

void past_clear(struct cached_group *g)
{
    while (g->past != NULL) {
        forget_oldest(g);
    }
}

/* A cursor from before the watch began can be recovered in two cases, and the
 * case that reaches further back counts. `mark` is the message that ends the
 * group's state.
 *
 * First, the node sends all holders after mark->holders_since.
 *
 * Second, the state may show that no holder was elected since the cursor. A
 * group keeps its newest epoch while it has sessions, and loading has put that
 * epoch into recoverable_from. A session's id is the revision of its opening,
 * so the group has had sessions at least since the lowest id. For example, with
 * the newest epoch 40 and the oldest session 50, no tab was elected after 50.
 * Before 50, the group may have been empty and have forgotten an epoch. */
void past_begin(struct cached_group *g, const Pb__GroupMark *mark)
{
    ASSERT(g->past == NULL);
    uint64_t oldest = g->state_at;
    for (const struct cached_device *d = g->devices; d != NULL; d = d->next) {
        for (const struct cached_session *s = d->sessions; s != NULL;
             s = s->next) {
            oldest = min_u64(oldest, s->id);
        }
    }
    g->recoverable_from =
        min_u64(max_u64(g->recoverable_from, oldest), mark->holders_since);
    for (size_t i = 0; i < mark->n_holders; i++) {
        if (g->holder.session == 0 ||
            mark->holders[i]->epoch != g->holder.epoch) {
            push_past(g, mark->holders[i]);
        }
    }
}

/* --- groups that give only whole Views ------------------------------------ */

/* A *whole* View replaces all that a client knows of the group. The period must
 * outlast the grace periods of devices at other relays (cache_state.h). */
void whole_only_begin(struct cached_group *g, uint64_t now_ms)
{
    g->whole_only_until_ms =
        now_ms + 2 * (uint64_t)g->ns->cache->options.leave_grace_ms;
    list_remove(&g->in_whole_only);
    list_append(&g->ns->whole_only, &g->in_whole_only);
}

void whole_only_expire(struct cached_namespace *ns, uint64_t revision,
                       uint64_t now_ms)
{
    for (struct list_node *n; (n = list_first(&ns->whole_only)) != NULL;) {
        struct cached_group *g =
            LIST_OWNER(n, struct cached_group, in_whole_only);
        if (g->whole_only_until_ms > now_ms) {
            return;
        }
        g->whole_up_to = max_u64(g->whole_up_to, revision);
        list_remove(n);
    }
}
