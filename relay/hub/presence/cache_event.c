#include <string.h>

#include "relay/hub/presence/cache_state.h"

/* A session as a row or an event describes it. */
struct said {
    uint64_t session;
    uint64_t lease;
    const char *device;
    const char *tab;
    Pb__Capability *const *capabilities;
    size_t capabilities_n;
    char *const *features;
    size_t features_n;
    bool attached;
    uint64_t revision;
    uint64_t now_ms;
};

/* The session may be a holder or backup that was reported before the session
 * itself. */
static uint32_t announce(struct cached_session *s, uint64_t revision)
{
    struct cached_device *d = s->device;
    struct cached_group *g = d->group;
    if (g->holder.session == s->id || g->holder.backup == s->id) {
        group_changed(g, revision);
    }
    return d->holder.session == s->id ? PB__DEVICE_FIELD__DEVICE_LEADER : 0;
}

/* Then a change of any session may change the device's capabilities. */
static bool lacks_holder(const struct cached_device *d)
{
    return session_find(d->group->ns->views, d->holder.session) == NULL;
}

void session_remove(struct cached_session *s, uint64_t revision,
                    uint64_t now_ms)
{
    struct cached_device *d = s->device;
    if (d->group->holder.session == s->id) {
        past_add(d->group);
    }
    session_tally(s, -1);
    if (cached_features_set(s, NULL, 0) || lacks_holder(d)) {
        device_changed(d, PB__DEVICE_FIELD__DEVICE_CAPABILITIES, revision);
    }
    session_drop(s);
    device_changed(d, PB__DEVICE_FIELD__DEVICE_TABS, revision);
    device_place(d, revision, now_ms);
}

/* Finds the session's row. After a restart of the watch, an old row with this
 * id may belong to another cluster; then it isn't a match. */
static struct cached_session *known_session(struct cached_group *g,
                                            const struct said *said)
{
    struct cached_session *s = session_find(g->ns->views, said->session);
    if (s == NULL || (s->device->group == g &&
                      (s->load == g->load ||
                       (strcmp(s->tab, said->tab) == 0 &&
                        strcmp(s->device->name, said->device) == 0)))) {
        return s;
    }
    session_remove(s, said->revision, said->now_ms);
    return NULL;
}

static void put_session(struct cached_group *g, const struct said *said)
{
    struct cached_session *s = known_session(g, said);
    const bool is_new = s == NULL;
    uint32_t mask = 0;
    if (is_new) {
        struct cached_device *d = device_need(g, said->device);
        s = session_make(d, said->session, said->tab);
        mask = announce(s, said->revision) | PB__DEVICE_FIELD__DEVICE_TABS;
        if (d->presence == PB__PRESENCE__PRESENCE_OFFLINE) {
            /* If the session is detached, its relay is restarting. */
            d->presence = PB__PRESENCE__PRESENCE_AWAY;
            mask = DEVICE_ALL;
        }
    }
    struct cached_device *d = s->device;
    const struct cached_caps was = s->caps;
    const bool known = s->load == g->load;
    session_tally(s, -1);
    s->lost = s->lost && said->attached && said->lease == s->lease;
    caps_set(&s->caps, said->capabilities, said->capabilities_n);
    s->caps.attached = said->attached;
    s->load = g->load;
    s->lease = said->lease;
    session_tally(s, 1);
    const bool same = !is_new && caps_same(&was, &s->caps);
    const bool shown = lacks_holder(d) ? !same || was.attached != said->attached
                                       : !same && d->holder.session == s->id;
    if (cached_features_set(s, said->features, said->features_n) || shown) {
        mask |= PB__DEVICE_FIELD__DEVICE_CAPABILITIES;
    }
    if (said->attached && !was.attached) {
        away_wake(d, said->now_ms);
    }
    device_changed(d, mask, said->revision);
    device_place(d, said->revision, said->now_ms);
    if (s->id == d->holder.session && !known) {
        group_hurry(d->group);
    }
}

static bool set_holder(struct holder *to, struct holder h)
{
    if (h.session == 0) {
        h = (struct holder){.session = 0};
    }
    bool same = to->session == h.session && to->epoch == h.epoch &&
                to->backup == h.backup;
    *to = h;
    return !same;
}

void scope_put(struct cached_group *g, const char *device, struct holder h,
               uint64_t revision)
{
    if (device[0] == '\0') {
        if (!group_ready(g)) {
            /* even without a current holder */
            g->lost = max_u64(g->lost, h.epoch);
        } else if (h.session == 0 || h.epoch != g->holder.epoch) {
            past_add(g);
        }
        if (set_holder(&g->holder, h)) {
            group_changed(g, revision);
        }
        return;
    }
    struct cached_device *d = device_need(g, device);
    struct holder was = d->holder;
    if (set_holder(&d->holder, h) &&
        (was.session != h.session || was.epoch != h.epoch)) {
        device_changed(d,
                       PB__DEVICE_FIELD__DEVICE_LEADER |
                           PB__DEVICE_FIELD__DEVICE_CAPABILITIES,
                       revision);
        group_hurry(g);
    }
}

static void take_event(struct cached_group *g, const Pb__Event *e,
                       uint64_t revision, uint64_t now_ms)
{
    struct cached_session *s = NULL;
    switch ((int)e->kind) {
    case PB__EVENT_KIND__SESSION_OPENED:
    case PB__EVENT_KIND__SESSION_UPDATED:
    case PB__EVENT_KIND__SESSION_ATTACHED:
    case PB__EVENT_KIND__SESSION_DETACHED:
        put_session(g,
                    &(struct said){
                        .session = e->session,
                        .lease = e->lease,
                        .device = e->device,
                        .tab = e->tab,
                        .capabilities = e->capabilities,
                        .capabilities_n = e->n_capabilities,
                        .features = e->features,
                        .features_n = e->n_features,
                        .attached = e->kind != PB__EVENT_KIND__SESSION_DETACHED,
                        .revision = revision,
                        .now_ms = now_ms,
                    });
        return;
    case PB__EVENT_KIND__SESSION_CLOSED:
        s = session_find(g->ns->views, e->session);
        if (s != NULL && s->device->group == g) {
            session_remove(s, revision, now_ms);
        }
        return;
    case PB__EVENT_KIND__GRANTED:
    case PB__EVENT_KIND__VACATED:
    case PB__EVENT_KIND__BACKUP_CHANGED:
        scope_put(g, e->group_scope ? "" : e->device,
                  (struct holder){e->session, e->epoch, e->backup}, revision);
        return;
    case PB__EVENT_KIND__GROUP_FORGOTTEN:
        group_erase(g, revision);
        return;
    default: /* changes nothing in a View */
        return;
    }
}

static void take_session(struct cached_group *g, const Pb__SessionInfo *row,
                         uint64_t revision, uint64_t now_ms)
{
    put_session(g, &(struct said){
                       .session = row->session,
                       .lease = row->lease,
                       .device = row->device,
                       .tab = row->tab,
                       .capabilities = row->capabilities,
                       .capabilities_n = row->n_capabilities,
                       .features = row->features,
                       .features_n = row->n_features,
                       .attached = !row->detached,
                       .revision = revision,
                       .now_ms = now_ms,
                   });
}

/* Takes a row or an event, if its group has begun to load. */
static void take_news(struct namespace_view *ns, const ProtobufCMessage *raw,
                      uint64_t revision, uint64_t now_ms)
{
    const Pb__Event *e = (const Pb__Event *)raw;
    const Pb__SessionInfo *session = (const Pb__SessionInfo *)raw;
    const Pb__LeaderResult *scope = (const Pb__LeaderResult *)raw;
    const bool is_event = raw->descriptor == &pb__event__descriptor;
    const bool is_session = raw->descriptor == &pb__session_info__descriptor;
    ASSERT(is_event || is_session ||
           raw->descriptor == &pb__leader_result__descriptor);
    struct cached_group *g = group_find(ns, is_event     ? e->group
                                            : is_session ? session->group
                                                         : scope->scope->group);
    if (g == NULL || g->phase == GROUP_UNKNOWN) {
        return;
    }
    if (is_event) {
        take_event(g, e, revision, now_ms);
    } else if (is_session) {
        take_session(g, session, revision, now_ms);
    } else {
        scope_put(g, scope->scope->device,
                  (struct holder){scope->session, scope->epoch, scope->backup},
                  revision);
    }
}

/* A mark with another number is for a row that was dropped. */
static void take_mark(struct namespace_view *ns,
                      const struct baton_event *event,
                      const Pb__GroupMark *mark, uint64_t now_ms)
{
    struct cached_group *g = group_find(ns, mark->group);
    if (g == NULL || g->number != mark->number) {
        return;
    }
    if (event->type == BATON_WATCH_RESET) {
        state_begin(g);
    } else if (g->phase == GROUP_LOADS) {
        state_end(g, mark, event->revision, now_ms);
    }
}

static void lose_all(struct namespace_view *ns)
{
    for (struct list_node *n = list_first(&ns->groups); n != NULL;
         n = list_after(&ns->groups, n)) {
        state_lose(LIST_OWNER(n, struct cached_group, in_namespace));
    }
    ns->open = false;
}

void group_cache_event(struct group_cache *v, const char *namespace_name,
                       const struct baton_event *event,
                       const ProtobufCMessage *raw, uint64_t now_ms)
{
    struct namespace_view *ns = namespace_need(v, namespace_name);
    const uint64_t revision = event->revision;
    if (raw != NULL && raw->descriptor == &pb__group_mark__descriptor) {
        take_mark(ns, event, (const Pb__GroupMark *)raw, now_ms);
    } else if (raw != NULL) {
        take_news(ns, raw, revision, now_ms);
    } else if (event->type == BATON_WATCH_SYNCED) {
        ns->revision = revision;
    } else {
        lose_all(ns);
    }
    if (event->type == BATON_WATCH_EVENT) {
        if (revision > ns->revision) {
            doubts_end(ns, revision - 1, now_ms);
        }
        ns->open = event->more;
        ns->revision = ns->open ? ns->revision : revision;
    }
    away_forget(v, now_ms);
}
