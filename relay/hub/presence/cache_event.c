/* Applies what the cluster's watch reports to the group cache's structs, its
 * *rows* (cache_state.h). A *scope* is a group or a device, its *holder* is the
 * tab that leads it, and its *backup* is the next in line. The only entry is
 * group_cache_event(), at the end.
 *
 * For each group, the watch sends:
 *
 *   a GroupMark with BATON_WATCH_RESET   state_begin()
 *   the group's sessions and scopes      put_session(), scope_put()
 *   its held roles                       take_role()
 *   a second GroupMark                   state_end()
 *   events, from then on                 take_event()
 *
 * A watch that has missed events starts over. The old rows stay meanwhile, so
 * devices keep their activities and grace periods. Each start raises the
 * group's *generation*, and each reported session gets that number. state_end()
 * then removes the sessions with an older generation. */
#include <string.h>

#include "relay/hub/presence/cache_state.h"

/* A session as the watch describes it, in a SessionInfo or in an Event. */
struct session_report {
    uint64_t session;
    uint64_t lease;
    const char *device;
    const char *tab;
    Pb__Capability *const *capabilities;
    size_t capabilities_n;
    char *const *features;
    size_t features_n;
    bool attached;
    bool observer;
    uint64_t revision;
    uint64_t now_ms;
};

/* The watch may name a holder or backup before its session, and only the
 * session brings the names that a View needs. So a new session can count as a
 * change of the holder. Returns the device's fields that change by that. */
static uint32_t note_if_holder(struct cached_session *s, uint64_t revision)
{
    struct cached_device *d = s->device;
    struct cached_group *g = d->group;
    if (g->holder.session == s->id || g->holder.backup == s->id) {
        group_changed(g, revision);
    }
    return d->holder.session == s->id ? PB__DEVICE_FIELD__DEVICE_LEADER : 0;
}

/* A device shows its holder's capabilities. Without a holder, a change of any
 * session may change what the device shows (caps_fallback_session). */
static bool lacks_holder(const struct cached_device *d)
{
    return session_find(d->group->ns->cache, d->holder.session) == NULL;
}

static void session_remove(struct cached_session *s, uint64_t revision,
                           uint64_t now_ms)
{
    struct cached_device *d = s->device;
    /* The list of past holders copies the names from the row, before it is
     * freed. */
    if (d->group->holder.session == s->id) {
        past_add(d->group);
    }
    session_tally(s, -1);
    /* Clearing the session's features returns true if it had any. Clients get
     * features as part of the capabilities. */
    if (cached_features_set(s, NULL, 0) || lacks_holder(d)) {
        device_changed(d, PB__DEVICE_FIELD__DEVICE_CAPABILITIES, revision);
    }
    session_drop(s);
    device_changed(d, PB__DEVICE_FIELD__DEVICE_TABS, revision);
    device_update_presence(d, revision, now_ms);
}

static bool has_names(const struct cached_session *s,
                      const struct session_report *report)
{
    return strcmp(s->tab, report->tab) == 0 &&
           strcmp(s->device->name, report->device) == 0;
}

/* Finds the session's row; NULL: it needs a new row. After a restart of the
 * watch, an old row with this id may come from another cluster. Such a row has
 * other names, and is removed. */
static struct cached_session *known_session(struct cached_group *g,
                                            const struct session_report *report)
{
    struct cached_session *s = session_find(g->ns->cache, report->session);
    if (s == NULL) {
        return NULL;
    }
    if (s->device->group == g &&
        (s->generation == g->generation || has_names(s, report))) {
        return s;
    }
    session_remove(s, report->revision, report->now_ms);
    return NULL;
}

/* Creates or updates a session's row, and records which fields of its device
 * have changed for clients. session_tally() takes the session out of its
 * device's counts before the change (-1), and adds it again afterwards (1). */
static void put_session(struct cached_group *g,
                        const struct session_report *report)
{
    struct cached_session *s = known_session(g, report);
    const bool is_new = s == NULL;
    uint32_t mask = 0;
    if (is_new) {
        struct cached_device *d = device_ensure(g, report->device);
        s = session_make(d, report->session, report->tab);
        mask =
            note_if_holder(s, report->revision) | PB__DEVICE_FIELD__DEVICE_TABS;
        if (d->presence == PB__PRESENCE__PRESENCE_OFFLINE) {
            /* Even a detached session shows its device for a grace period,
             * since its relay may be restarting. */
            d->presence = PB__PRESENCE__PRESENCE_AWAY;
            mask = DEVICE_ALL;
        }
    }
    struct cached_device *d = s->device;
    const struct cached_caps was = s->caps;
    const bool in_this_generation = s->generation == g->generation;
    session_tally(s, -1);
    /* A relay's report that the device is gone holds only while the session
     * stays attached at that relay. */
    s->reported_gone =
        s->reported_gone && report->attached && report->lease == s->lease;
    caps_set(&s->caps, report->capabilities, report->capabilities_n);
    s->caps.attached = report->attached;
    s->generation = g->generation;
    s->lease = report->lease;
    s->observer = report->observer;
    session_tally(s, 1);
    const bool same = !is_new && caps_same(&was, &s->caps);
    /* Without a holder, any session's capabilities or attachment may change
     * what the device shows. With a holder, only that session's capabilities
     * count. */
    const bool caps_changed = lacks_holder(d)
                                  ? !same || was.attached != report->attached
                                  : !same && d->holder.session == s->id;
    if (cached_features_set(s, report->features, report->features_n) ||
        caps_changed) {
        mask |= PB__DEVICE_FIELD__DEVICE_CAPABILITIES;
    }
    if (report->attached && !was.attached) {
        device_attached(d, report->now_ms);
    }
    device_changed(d, mask, report->revision);
    device_update_presence(d, report->revision, report->now_ms);
    if (s->id == d->holder.session && !in_this_generation) {
        /* The name of the device's holder is known only now, and a new holder
         * doesn't wait for the pause between Views. */
        group_flush(d->group);
    }
}

/* Returns true if *to has changed. */
static bool set_holder(struct holder *to, struct holder holder)
{
    if (holder.session == 0) {
        holder = (struct holder){.session = 0};
    }
    bool same = to->session == holder.session && to->epoch == holder.epoch &&
                to->backup == holder.backup;
    *to = holder;
    return !same;
}

/* Sets the holder of a device, or of the group if `device` is empty. */
static void scope_put(struct cached_group *g, const char *device,
                      struct holder holder, uint64_t revision)
{
    if (device[0] == '\0') {
        if (!group_ready(g)) {
            /* past_begin() needs the newest epoch, even if no tab leads now. */
            g->recoverable_from = max_u64(g->recoverable_from, holder.epoch);
        } else if (holder.session == 0 || holder.epoch != g->holder.epoch) {
            past_add(g);
        }
        if (set_holder(&g->holder, holder)) {
            group_changed(g, revision);
        }
        return;
    }
    struct cached_device *d = device_ensure(g, device);
    struct holder was = d->holder;
    if (set_holder(&d->holder, holder) &&
        (was.session != holder.session || was.epoch != holder.epoch)) {
        device_changed(d,
                       PB__DEVICE_FIELD__DEVICE_LEADER |
                           PB__DEVICE_FIELD__DEVICE_CAPABILITIES,
                       revision);
        group_flush(g);
    }
}

/* --- loading a group's state ---------------------------------------------- */

/* The watch may miss events of the group from now on, so its Views stop. */
static void state_invalidate(struct cached_group *g)
{
    g->phase = GROUP_UNKNOWN;
    g->state_at = 0;
    group_unqueue(g);
}

static void state_begin(struct cached_group *g)
{
    state_invalidate(g);
    g->phase = GROUP_LOADING;
    g->generation++;
    roles_clear(g);
    past_clear(g);
    g->recoverable_from = 0;
}

/* Removes the device's sessions that the new state didn't have. If its holder
 * was among them, the device has no holder any more. */
static void sweep_device(struct cached_device *d, uint64_t now_ms)
{
    struct cached_group *g = d->group;
    bool holder_stays = false;
    struct cached_session *next = NULL;
    for (struct cached_session *s = d->sessions; s != NULL; s = next) {
        next = s->next;
        if (s->generation != g->generation) {
            session_remove(s, g->state_at, now_ms);
        } else {
            holder_stays = holder_stays || s->id == d->holder.session;
        }
    }
    if (d->holder.session != 0 && !holder_stays) {
        scope_put(g, d->name, (struct holder){0}, g->state_at);
    }
    if (d->sessions_n == 0) {
        device_update_presence(d, g->state_at, now_ms);
    }
}

static void state_end(struct cached_group *g, const Pb__GroupMark *mark,
                      uint64_t revision, uint64_t now_ms)
{
    ASSERT(g->phase == GROUP_LOADING);
    g->state_at = revision;
    for (struct cached_device *d = g->devices; d != NULL; d = d->next) {
        sweep_device(d, now_ms);
    }
    struct group_tab holder;
    if (g->holder.session != 0 &&
        !group_find_tab(g, g->holder.session, &holder)) {
        scope_put(g, "", (struct holder){0}, revision);
    }
    past_begin(g, mark);
    g->unsent.holders_sent_to = revision;
    past_release_sent(g);
    g->whole_up_to = revision;
    g->phase = GROUP_READY;
    /* Clients from other relays may show devices that this state lacks. So for
     * a while, clients that catch up get the whole state instead of changes. */
    whole_only_begin(g, now_ms);
}

/* --- what the watch reports ----------------------------------------------- */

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
                    &(struct session_report){
                        .session = e->session,
                        .lease = e->lease,
                        .device = e->device,
                        .tab = e->tab,
                        .capabilities = e->capabilities,
                        .capabilities_n = e->n_capabilities,
                        .features = e->features,
                        .features_n = e->n_features,
                        .attached = e->kind != PB__EVENT_KIND__SESSION_DETACHED,
                        .observer = e->role == PB__ROLE__ROLE_OBSERVER,
                        .revision = revision,
                        .now_ms = now_ms,
                    });
        return;
    case PB__EVENT_KIND__SESSION_CLOSED:
        s = session_find(g->ns->cache, e->session);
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
    case PB__EVENT_KIND__ROLE_CHANGED:
        if (e->contender != NULL) {
            role_changed(g, e->contender, e->session == 0 ? 0 : e->epoch);
        }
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
    put_session(g, &(struct session_report){
                       .session = row->session,
                       .lease = row->lease,
                       .device = row->device,
                       .tab = row->tab,
                       .capabilities = row->capabilities,
                       .capabilities_n = row->n_capabilities,
                       .features = row->features,
                       .features_n = row->n_features,
                       .attached = !row->detached,
                       .observer = row->observer,
                       .revision = revision,
                       .now_ms = now_ms,
                   });
}

/* Takes a session, a scope or an event, if its group has begun to load. */
static void take_row_or_event(struct cached_namespace *ns,
                              const ProtobufCMessage *raw, uint64_t revision,
                              uint64_t now_ms)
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

static void take_role(struct cached_namespace *ns, const Pb__RoleHolder *row)
{
    struct cached_group *g = group_find(ns, row->group);
    if (g != NULL && g->phase != GROUP_UNKNOWN && row->contender != NULL) {
        role_changed(g, row->contender, row->epoch);
    }
}

/* A mark with another number belongs to an earlier row of the group, which the
 * hub has released since. */
static void take_mark(struct cached_namespace *ns,
                      const struct baton_event *event,
                      const Pb__GroupMark *mark, uint64_t now_ms)
{
    struct cached_group *g = group_find(ns, mark->group);
    if (g == NULL || g->number != mark->number) {
        return;
    }
    if (event->type == BATON_WATCH_RESET) {
        state_begin(g);
    } else if (g->phase == GROUP_LOADING) {
        state_end(g, mark, event->revision, now_ms);
    }
}

static void invalidate_all(struct cached_namespace *ns)
{
    for (struct list_node *n = list_first(&ns->groups); n != NULL;
         n = list_after(&ns->groups, n)) {
        state_invalidate(LIST_OWNER(n, struct cached_group, in_namespace));
    }
    ns->mid_revision = false;
}

void group_cache_event(struct group_cache *cache, const char *namespace_name,
                       const struct baton_event *event,
                       const ProtobufCMessage *raw, uint64_t now_ms)
{
    struct cached_namespace *ns = namespace_ensure(cache, namespace_name);
    const uint64_t revision = event->revision;
    if (raw != NULL && raw->descriptor == &pb__group_mark__descriptor) {
        take_mark(ns, event, (const Pb__GroupMark *)raw, now_ms);
    } else if (raw != NULL && raw->descriptor == &pb__role_holder__descriptor) {
        take_role(ns, (const Pb__RoleHolder *)raw);
    } else if (raw != NULL) {
        take_row_or_event(ns, raw, revision, now_ms);
    } else if (event->type == BATON_WATCH_SYNCED) {
        ns->revision = revision;
    } else {
        /* The whole watch was reset, or has failed. */
        invalidate_all(ns);
    }
    if (event->type == BATON_WATCH_EVENT) {
        if (revision > ns->revision) {
            /* No client has a View from this relay at this event's revision
             * yet. So a period of whole_only_begin() that is over can end just
             * before it. */
            whole_only_expire(ns, revision - 1, now_ms);
        }
        ns->mid_revision = event->more;
        ns->revision = ns->mid_revision ? ns->revision : revision;
    }
    tombstones_trim(cache, now_ms);
}
