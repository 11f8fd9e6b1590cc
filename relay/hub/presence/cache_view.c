#include <stdlib.h>
#include <string.h>

#include "relay/hub/presence/cache_state.h"

#define TOLD_ALL 1u /* marks the end; no row has this address */

/* Other users see neither a device's capabilities nor its tabs' names. */
static uint32_t shown_of(const struct cached_device *d, uint32_t mask)
{
    return d->group->shared ? mask & (PB__DEVICE_FIELD__DEVICE_PRESENCE |
                                      PB__DEVICE_FIELD__DEVICE_TABS |
                                      PB__DEVICE_FIELD__DEVICE_ACTIVITY)
                            : mask;
}

/* --- changes to send ------------------------------------------------------ */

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
    list_remove(&u->in_changed);
}

void group_changed(struct cached_group *g, uint64_t revision)
{
    g->changed = max_u64(g->changed, revision);
    if (group_ready(g)) {
        g->unsent.leader = true;
        queue_group(g);
    }
}

void group_hurry(struct cached_group *g)
{
    /* A room doesn't show its devices' holders. A View for each of them would
     * make the cost of joins quadratic. */
    if (g->unsent.devices_n > 0 && !(g->shared && g->unsent.paused)) {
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
    group_hurry(g);
}

void device_changed(struct cached_device *d, uint32_t mask, uint64_t revision)
{
    mask = shown_of(d, mask);
    if (mask == 0) {
        return;
    }
    d->changed = max_u64(d->changed, revision);
    struct unsent *u = &d->group->unsent;
    if (!group_ready(d->group)) {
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

/* --- Views ---------------------------------------------------------------- */

static char *text(const char *t)
{
    return (char *)(uintptr_t)t; /* Views are only read */
}

static void begin_view(struct group_cache *v)
{
    struct view_buffer *r = &v->room;
    pb__view__init(&r->view);
    r->view.stream = v->stream;
    r->view.devices = r->device_list;
}

static void add_leader(struct group_cache *v, const struct cached_group *g)
{
    struct view_buffer *r = &v->room;
    pb__group_leader__init(&r->leader);
    r->view.leader = &r->leader;
    const struct cached_session *s = session_find(v, g->holder.session);
    if (s == NULL) {
        return;
    }
    r->leader.session = s->id;
    r->leader.epoch = g->holder.epoch;
    r->leader.tab = text(s->tab);
    r->leader.device = text(s->device->name);
    const struct cached_session *backup = session_find(v, g->holder.backup);
    if (backup != NULL) {
        r->leader.backup_device = text(backup->device->name);
    }
}

/* Makes a View with one former holder. */
static void tell_past(struct group_cache *v, const struct past *p)
{
    struct view_buffer *r = &v->room;
    pb__group_leader__init(&r->leader);
    r->view.leader = &r->leader;
    r->leader.session = p->session;
    r->leader.epoch = p->epoch;
    r->leader.device = text(p->names);
    r->leader.tab = text(p->names + strlen(p->names) + 1);
}

static void add_device(struct group_cache *v, const struct cached_device *d,
                       uint32_t mask)
{
    struct view_buffer *r = &v->room;
    size_t i = r->view.n_devices++;
    ASSERT(i < PART_DEVICES);
    Pb__DeviceView *m = &r->devices[i];
    r->device_list[i] = m;
    pb__device_view__init(m);
    m->device = text(d->name);
    if (d->presence == PB__PRESENCE__PRESENCE_OFFLINE) {
        mask = PB__DEVICE_FIELD__DEVICE_PRESENCE;
    }
    mask = shown_of(d, mask);
    m->mask = mask;
    if ((mask & PB__DEVICE_FIELD__DEVICE_PRESENCE) != 0) {
        m->presence = (Pb__Presence)d->presence;
    }
    if ((mask & PB__DEVICE_FIELD__DEVICE_TABS) != 0) {
        m->tabs = d->sessions_n;
    }
    if ((mask & PB__DEVICE_FIELD__DEVICE_ACTIVITY) != 0 && d->away != NULL &&
        d->away->activity != NULL) {
        m->activity = d->away->activity;
    }
    const struct cached_session *s = session_find(v, d->holder.session);
    if ((mask & PB__DEVICE_FIELD__DEVICE_LEADER) != 0 && s != NULL) {
        m->tab = text(s->tab);
        m->session = s->id;
        m->epoch = d->holder.epoch;
    }
    if ((mask & PB__DEVICE_FIELD__DEVICE_CAPABILITIES) == 0) {
        return;
    }
    m->features = r->features[i];
    m->n_features = cached_features_get(d, r->features[i]);
    s = s != NULL ? s : caps_stand_in(d);
    if (s != NULL) {
        m->capabilities = r->capability_lists[i];
        m->n_capabilities =
            caps_get(&s->caps, r->capabilities[i], r->capability_lists[i]);
    }
}

static void tell_changes(struct group_cache *v, struct cached_group *g)
{
    struct unsent *u = &g->unsent;
    begin_view(v);
    if (u->leader) {
        const struct past *p = past_after(g, u->led);
        if (p != NULL) {
            tell_past(v, p);
            u->led = p->epoch;
            return;
        }
        add_leader(v, g);
        u->leader = false;
        u->led = group_revision(g);
    }
    while (u->devices_n > 0 && v->room.view.n_devices < PART_DEVICES) {
        struct cached_device *d = u->devices[--u->devices_n];
        add_device(v, d, d->mask);
        d->mask = 0;
    }
    if (u->devices_n == 0) {
        v->room.view.revision = group_revision(g);
        group_unqueue(g);
    }
}

bool group_cache_next_change(struct group_cache *v,
                             struct cached_group **out_group,
                             const Pb__View **out)
{
    for (struct namespace_view *ns = v->namespaces; ns != NULL; ns = ns->next) {
        struct list_node *n = list_first(&ns->changed);
        if (n != NULL && !ns->open) {
            struct cached_group *g =
                LIST_OWNER(n, struct cached_group, unsent.in_changed);
            tell_changes(v, g);
            v->changes++;
            *out_group = g;
            *out = &v->room.view;
            return true;
        }
    }
    return false;
}

/* The fields of a device that a client with this cursor may not know. */
static uint32_t news(const struct cached_device *d, bool whole,
                     uint64_t revision)
{
    if (whole) {
        return d->presence == PB__PRESENCE__PRESENCE_OFFLINE ? 0 : DEVICE_ALL;
    }
    /* Changes that only a relay reported, such as frozen or activity, have no
     * revision; so send them again. */
    return d->changed > revision || d->away != NULL ? DEVICE_ALL : 0;
}

bool group_cache_since(struct group_cache *v, struct cached_group *g,
                       struct view_cursor *at, const Pb__View **out)
{
    if (!group_ready(g) || at->told == TOLD_ALL) {
        return false;
    }
    const bool recovered = at->stream == v->stream && at->revision >= g->lost;
    /* A cursor from a relay ahead of us is valid too; the client gets those
     * changes again. */
    const bool whole =
        !recovered || at->revision <= g->since || list_is_in(&g->in_doubted);
    begin_view(v);
    if (recovered && at->told == 0) {
        const struct past *p = past_after(g, max_u64(at->revision, at->past));
        if (p != NULL) {
            tell_past(v, p);
            at->past = p->epoch;
            *out = &v->room.view;
            return true;
        }
    }
    const struct cached_device *d =
        (const struct cached_device *)(uintptr_t)at->told;
    if (at->told == 0) {
        d = g->devices;
        v->room.view.whole = whole;
        v->room.view.recovered = whole && recovered;
        v->wholes += whole;
        v->replays += !whole;
        if (whole || g->changed > at->revision) {
            add_leader(v, g);
        }
    }
    for (; d != NULL && v->room.view.n_devices < PART_DEVICES; d = d->next) {
        uint32_t mask = news(d, whole, at->revision);
        if (mask != 0) {
            add_device(v, d, mask);
        }
    }
    at->told = d != NULL ? (uint64_t)(uintptr_t)d : TOLD_ALL;
    if (d == NULL) {
        /* A cursor never moves back, even if it came from a relay ahead of
         * us. */
        v->room.view.revision =
            max_u64(group_revision(g), whole ? 0 : at->revision);
        v->room.view.recovered = recovered;
    }
    *out = &v->room.view;
    return true;
}

bool view_leader_is_old(const Pb__View *view, uint64_t seen)
{
    const Pb__GroupLeader *l = view->leader;
    if (l == NULL) {
        return false;
    }
    const bool past = view->revision == 0 && view->n_devices == 0;
    return past ? l->epoch <= seen
                : view->revision != 0 && view->revision <= seen;
}
