/* Builds Views, the frames that show a group to its clients, from the group
 * cache's structs, its *rows*. group_cache_next_change() serves the clients
 * that are up to date, and group_cache_since() a client that catches up from
 * its *cursor*, the revision of its last View. group_cache.h has both
 * contracts.
 *
 * All Views are built in one buffer, and most texts point into the rows. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "relay/hub/presence/cache_state.h"

/* view_cursor.next_device is 0 at the start, then the address of a device's
 * row, and at the end this value, which is no row's address. */
#define NO_MORE_DEVICES 1u

static char *text(const char *t)
{
    return (char *)(uintptr_t)t; /* Views are only read */
}

static void begin_view(struct group_cache *cache)
{
    struct view_buffer *buffer = &cache->buffer;
    pb__view__init(&buffer->view);
    buffer->view.stream = cache->stream;
    buffer->view.devices = buffer->device_list;
    buffer->view.roles = buffer->role_list;
}

/* Adds the group's *holder*, the tab that leads it. An empty GroupLeader says
 * that no tab leads. */
static void add_leader(struct group_cache *cache, const struct cached_group *g)
{
    struct view_buffer *buffer = &cache->buffer;
    pb__group_leader__init(&buffer->leader);
    buffer->view.leader = &buffer->leader;
    const struct cached_session *s = session_find(cache, g->holder.session);
    if (s == NULL) {
        return;
    }
    buffer->leader.session = s->id;
    buffer->leader.epoch = g->holder.epoch;
    buffer->leader.tab = text(s->tab);
    buffer->leader.device = text(s->device->name);
    const struct cached_session *backup = session_find(cache, g->holder.backup);
    if (backup != NULL) {
        buffer->leader.backup_device = text(backup->device->name);
    }
}

static void add_past_holder(struct group_cache *cache,
                            const struct past_holder *p)
{
    struct view_buffer *buffer = &cache->buffer;
    pb__group_leader__init(&buffer->leader);
    buffer->view.leader = &buffer->leader;
    buffer->leader.session = p->session;
    buffer->leader.epoch = p->epoch;
    buffer->leader.device = text(p->names);
    buffer->leader.tab = text(p->names + strlen(p->names) + 1);
}

/* Adds a DeviceView with the fields in `mask`. Clients drop an OFFLINE device,
 * so it needs no other field. */
static void add_device(struct group_cache *cache, const struct cached_device *d,
                       uint32_t mask)
{
    struct view_buffer *buffer = &cache->buffer;
    size_t i = buffer->view.n_devices++;
    ASSERT(i < VIEW_DEVICES_MAX);
    Pb__DeviceView *m = &buffer->devices[i];
    buffer->device_list[i] = m;
    pb__device_view__init(m);
    m->device = text(d->name);
    if (d->presence == PB__PRESENCE__PRESENCE_OFFLINE) {
        mask = PB__DEVICE_FIELD__DEVICE_PRESENCE;
    }
    mask = device_visible_fields(d, mask);
    m->mask = mask;
    if ((mask & PB__DEVICE_FIELD__DEVICE_PRESENCE) != 0) {
        m->presence = (Pb__Presence)d->presence;
    }
    if ((mask & PB__DEVICE_FIELD__DEVICE_TABS) != 0) {
        m->tabs = d->sessions_n;
    }
    if ((mask & PB__DEVICE_FIELD__DEVICE_ACTIVITY) != 0 && d->status != NULL &&
        d->status->activity != NULL) {
        m->activity = d->status->activity;
    }
    const struct cached_session *s = session_find(cache, d->holder.session);
    if ((mask & PB__DEVICE_FIELD__DEVICE_LEADER) != 0 && s != NULL) {
        m->tab = text(s->tab);
        m->session = s->id;
        m->epoch = d->holder.epoch;
    }
    if ((mask & PB__DEVICE_FIELD__DEVICE_CAPABILITIES) == 0) {
        return;
    }
    m->features = buffer->features[i];
    m->n_features = cached_features_get(d, buffer->features[i]);
    /* A device shows its holder's capabilities, or else another session's. */
    s = s != NULL ? s : caps_fallback_session(d);
    if (s != NULL) {
        m->capabilities = buffer->capability_lists[i];
        m->n_capabilities = caps_get(&s->caps, buffer->capabilities[i],
                                     buffer->capability_lists[i]);
    }
}

static void add_role(struct view_buffer *buffer, const Pb__RoleView *role)
{
    const size_t i = buffer->view.n_roles++;
    ASSERT(i < VIEW_ROLES_MAX);
    struct shown_role *r = &buffer->roles[i];
    (void)snprintf(r->name, sizeof r->name, "%s", role->name);
    (void)snprintf(r->device, sizeof r->device, "%s", role->device);
    (void)snprintf(r->tab, sizeof r->tab, "%s", role->tab);
    r->view = *role;
    r->view.name = r->name;
    r->view.device = r->device;
    r->view.tab = r->tab;
    buffer->role_list[i] = &r->view;
}

/* False: more roles have changed than fit into this View. */
static bool add_changed_roles(struct view_buffer *buffer,
                              struct cached_group *g)
{
    while (roles_first_unsent(g) != NULL &&
           buffer->view.n_roles < VIEW_ROLES_MAX) {
        add_role(buffer, roles_first_unsent(g));
        roles_mark_sent(g);
    }
    return roles_first_unsent(g) == NULL;
}

/* Adds the next roles for a client that catches up. The client gets all roles,
 * because its cursor may come from an older relay, which showed none. */
static void add_held_roles(struct view_buffer *buffer,
                           const struct cached_group *g, struct view_cursor *at)
{
    if (at->without_roles || g->roles == NULL) {
        return;
    }
    if (at->next_device == 0) {
        buffer->view.roles_whole = true;
        at->next_role = list_first(&g->roles->held);
    }
    while (at->next_role != NULL && buffer->view.n_roles < VIEW_ROLES_MAX) {
        add_role(buffer,
                 &LIST_OWNER(at->next_role, struct cached_role, in_held)->view);
        at->next_role = list_after(&g->roles->held, at->next_role);
    }
}

static bool is_at_end(const struct view_cursor *at)
{
    return at->next_device == NO_MORE_DEVICES && at->next_role == NULL;
}

/* Builds the next View of the group's unsent changes. The group stays in the
 * queue until its last View. Only that View has a revision, because a client
 * must not resume from the middle. */
static void build_changes(struct group_cache *cache, struct cached_group *g)
{
    struct unsent *u = &g->unsent;
    begin_view(cache);
    /* Roles come first, so a client without them still gets the revision. */
    if (!add_changed_roles(&cache->buffer, g)) {
        return;
    }
    if (u->leader) {
        const struct past_holder *p = past_after(g, u->holders_sent_to);
        if (p != NULL) {
            add_past_holder(cache, p);
            u->holders_sent_to = p->epoch;
            return;
        }
        add_leader(cache, g);
        u->leader = false;
        u->holders_sent_to = group_revision(g);
        past_release_sent(g);
    }
    while (u->devices_n > 0 &&
           cache->buffer.view.n_devices < VIEW_DEVICES_MAX) {
        struct cached_device *d = u->devices[--u->devices_n];
        add_device(cache, d, d->mask);
        d->mask = 0;
    }
    if (u->devices_n == 0) {
        cache->buffer.view.revision = group_revision(g);
        group_unqueue(g);
    }
}

bool group_cache_next_change(struct group_cache *cache,
                             struct cached_group **out_group,
                             const Pb__View **out)
{
    for (struct cached_namespace *ns = cache->namespaces; ns != NULL;
         ns = ns->next) {
        struct list_node *n = list_first(&ns->changed);
        if (n != NULL && !ns->mid_revision) {
            struct cached_group *g =
                LIST_OWNER(n, struct cached_group, unsent.in_changed);
            build_changes(cache, g);
            cache->changes++;
            *out_group = g;
            *out = &cache->buffer.view;
            return true;
        }
    }
    return false;
}

/* Returns the fields of a device that a client with this cursor may not know.
 */
static uint32_t missed_fields(const struct cached_device *d, bool whole,
                              const struct view_cursor *at)
{
    if (whole) {
        return d->presence == PB__PRESENCE__PRESENCE_OFFLINE ? 0 : DEVICE_ALL;
    }
    /* Changes that only a relay reported, such as frozen or activity, have no
     * revision; so a device with a `status`, which stores them, counts as
     * changed. */
    if (d->changed > at->revision || d->status != NULL) {
        return DEVICE_ALL;
    }
    if (!at->may_be_foreign) {
        return 0;
    }
    /* The client may lack an unchanged device, too. Its previous relay may have
     * shown the device as OFFLINE, after a report or a grace period that this
     * cache never saw. This cache knows no activity, so the client keeps any
     * activity that it has. */
    return DEVICE_ALL & ~(uint32_t)PB__DEVICE_FIELD__DEVICE_ACTIVITY;
}

bool group_cache_since(struct group_cache *cache, struct cached_group *g,
                       struct view_cursor *at, const Pb__View **out)
{
    if (!group_ready(g) || is_at_end(at)) {
        return false;
    }
    /* `recovered`: the cache has every holder since the cursor. `whole`: the
     * client must replace all that it knows, because the cache can't list the
     * devices that were removed since. */
    const bool recovered =
        at->stream == cache->stream && at->revision >= g->recoverable_from;
    /* A cursor from a relay ahead of us is valid too; the client gets those
     * changes again. */
    const bool whole = !recovered || at->revision <= g->whole_up_to ||
                       list_is_in(&g->in_whole_only);
    begin_view(cache);
    if (recovered && at->next_device == 0) {
        const struct past_holder *p =
            past_after(g, max_u64(at->revision, at->past));
        if (p != NULL) {
            add_past_holder(cache, p);
            at->past = p->epoch;
            *out = &cache->buffer.view;
            return true;
        }
    }
    add_held_roles(&cache->buffer, g, at);
    const struct cached_device *d =
        at->next_device == NO_MORE_DEVICES
            ? NULL
            : (const struct cached_device *)(uintptr_t)at->next_device;
    if (at->next_device == 0) {
        d = g->devices;
        cache->buffer.view.whole = whole;
        cache->buffer.view.recovered = whole && recovered;
        cache->wholes += whole;
        cache->replays += !whole;
        if (whole || g->changed > at->revision) {
            add_leader(cache, g);
        }
    }
    for (; d != NULL && cache->buffer.view.n_devices < VIEW_DEVICES_MAX;
         d = d->next) {
        uint32_t mask = missed_fields(d, whole, at);
        if (mask != 0) {
            add_device(cache, d, mask);
        }
    }
    at->next_device = d != NULL ? (uint64_t)(uintptr_t)d : NO_MORE_DEVICES;
    if (is_at_end(at)) {
        /* Only a whole View can move a cursor back. Otherwise the cursor keeps
         * its revision if it came from a relay ahead of us. */
        cache->buffer.view.revision =
            max_u64(group_revision(g), whole ? 0 : at->revision);
        cache->buffer.view.recovered = recovered;
    }
    *out = &cache->buffer.view;
    return true;
}

bool view_leader_is_old(const Pb__View *view, uint64_t seen)
{
    const Pb__GroupLeader *l = view->leader;
    if (l == NULL) {
        return false;
    }
    /* A past holder comes alone, in a View without a revision. Its epoch is the
     * revision at which it began to lead. */
    const bool past = view->revision == 0 && view->n_devices == 0;
    return past ? l->epoch <= seen
                : view->revision != 0 && view->revision <= seen;
}
