/* Sends Views, the frames that show a group's devices and *holder* (its leading
 * tab), to the group's connections. The group cache builds the Views
 * (hub_presence.h). This file removes what a client's token may not see, and
 * paces the rest:
 *
 *   changes:   x x x x       x            x: a change of presence
 *   Views:     V       V        V         after each View comes a pause,
 *              '-------'--------'         in which changes are collected
 *
 *   changes:   x   x x L                  L: a new holder, which is sent at
 *   Views:     V       V                  once, with the changes that waited
 */
#include "relay/hub/hub_inner.h"
#include "relay/hub/messages/hub_delivery.h"

/* Each change goes to every connection, so large groups and busy relays need
 * longer pauses. A pause grows by 1 ms for each receiver, and by 1 ms for every
 * VIEWS_PER_MS Views that the relay sent in the last second. */
#define PAUSE_MIN_MS   20
#define PAUSE_MAX_MS   500
#define VIEWS_PER_MS   100
#define LOAD_WINDOW_MS 1000

/* A token needs `presence` to see the devices, and `read` to see the holder. */
#define VIEW_SCOPES (TOKEN_SCOPE_PRESENCE | TOKEN_SCOPE_READ)

static bool sees_roles(const struct browser_conn *c)
{
    return conn_has_feature(c, PB__FEATURE__FEATURE_ROLES) &&
           (c->scopes & TOKEN_SCOPE_READ) != 0;
}

/* Encodes the part of the View that `scopes` allow; NULL: nothing is left to
 * send. If the client's hello named no user, View.stream (the cluster's id) is
 * *marked* with a hash of the user. The client sends it back in its next hello,
 * which reveals a change of user (sessions/hub_owner.h). */
static struct packet *pack_view(const Pb__View *view,
                                const struct browser_conn *c, uint32_t scopes)
{
    Pb__View visible = *view;
    if (!c->owner.named && view->stream != 0) {
        visible.stream = hub_owner_mark(c->group, view->stream);
    }
    if ((scopes & TOKEN_SCOPE_PRESENCE) == 0) {
        visible.n_devices = 0;
    }
    if ((scopes & TOKEN_SCOPE_READ) == 0) {
        visible.leader = NULL;
    }
    if (!sees_roles(c)) {
        visible.n_roles = 0;
    }
    const bool has_roles = visible.n_roles > 0 || visible.roles_whole;
    const bool filtered = visible.n_devices != view->n_devices ||
                          visible.leader != view->leader ||
                          visible.n_roles != view->n_roles;
    const bool says_nothing = visible.n_devices == 0 &&
                              visible.leader == NULL && !visible.whole &&
                              !has_roles;
    if (((scopes & VIEW_SCOPES) == 0 && !has_roles) ||
        (filtered && says_nothing)) {
        return NULL;
    }
    Pb__RelayFrame frame = PB__RELAY_FRAME__INIT;
    frame.body_case = PB__RELAY_FRAME__BODY_VIEW;
    frame.view = &visible;
    struct packet *p = hub_packet(&frame.base);
    p->revision = visible.revision;
    /* A slow client may skip a mere change of devices, but must see every
     * holder. */
    p->replaceable = visible.revision != 0 && visible.leader == NULL &&
                     !visible.whole && !has_roles;
    return p;
}

/* Queues `p`, which may be NULL, and advances the connection's cursor, the
 * revision from which it would catch up. */
static void queue_view(struct hub *h, struct browser_conn *c,
                       const Pb__View *view, struct packet *p)
{
    if (p != NULL && hub_send_packet(h, c, HUB_PRESENCE, p) &&
        view->revision != 0) {
        c->stream = view->stream;
        c->revision = view->revision;
    }
}

static void drop(struct packet *p)
{
    if (p != NULL) {
        hub_packet_drop(p);
    }
}

void hub_view_catch_up(struct hub *h, struct browser_conn *c)
{
    if (conn_is_closing(c)) {
        return;
    }
    const Pb__View *view = NULL;
    bool any = false;
    c->has_view = false;
    /* Views carry the cluster's id, so they wait while the hub asks for it. */
    if (h->cluster_call != 0) {
        return;
    }
    /* The client may have sent the marked id that pack_view() gave it. */
    hub_owner_unmark(h, c);
    struct view_cursor at = {.stream = c->stream,
                             .revision = c->revision,
                             .without_roles = !sees_roles(c),
                             .may_be_foreign = !c->has_own_cursor};
    if (c->stream != h->cluster) {
        c->written_revision = 0;
        c->holders_seen_to = 0;
    } else {
        c->holders_seen_to = max_u64(c->holders_seen_to, c->revision);
    }
    if (at.may_be_foreign && !c->group->presence_exchanged) {
        group_missed_presence(c->group->cached, h->now_ms);
    }
    while (group_cache_since(h->cache, c->group->cached, &at, &view)) {
        any = true;
        struct packet *p = pack_view(view, c, c->scopes);
        queue_view(h, c, view, p);
        drop(p);
    }
    c->has_view = any;
    if (any) {
        c->holders_seen_to = max_u64(c->holders_seen_to, c->revision);
        hub_presence_exchange_once(h, c->group);
        /* The client may also have missed shared state and stored messages. */
        hub_catchup_join(h, c);
    }
    /* The client's own messages may have waited for the group's state. */
    hub_deferred_send(h, c);
}

/* --- pauses --------------------------------------------------------------- */

/* Counts `more` Views. Returns the number sent in the last full second, or in
 * the current second if that is higher. */
static uint32_t count_views(struct hub *h, uint32_t more)
{
    const uint64_t age_ms = h->now_ms - h->presence.views_since_ms;
    if (age_ms >= LOAD_WINDOW_MS) {
        h->presence.views_before =
            age_ms < 2 * LOAD_WINDOW_MS ? h->presence.views_n : 0;
        h->presence.views_n = 0;
        h->presence.views_since_ms = h->now_ms;
    }
    h->presence.views_n += more;
    return h->presence.views_n > h->presence.views_before
               ? h->presence.views_n
               : h->presence.views_before;
}

static void pause_group(struct hub *h, struct hub_group *g)
{
    const uint64_t ms = PAUSE_MIN_MS + (uint64_t)g->conns_n +
                        count_views(h, g->conns_n) / VIEWS_PER_MS;
    group_pause(g->cached);
    heap_put(&h->timers,
             (struct heap_item){h->now_ms + min_u64(ms, PAUSE_MAX_MS),
                                HUB_TIMER_GROUP, &g->timer});
}

void hub_group_due(struct hub *h, struct hub_group *g)
{
    if (g->refs == 0) {
        hub_group_expire(h, g);
    } else {
        group_resume(g->cached);
    }
}

/* --- changes -------------------------------------------------------------- */

/* Most clients may see all of the View, so they share a few packets: with the
 * user's mark or without, and with roles or without. A client that already
 * knows the View's holder gets that part as if it lacked `read`. */
static void send_change(struct hub *h, const struct hub_group *g,
                        const Pb__View *view)
{
    struct packet *unfiltered[2][2] = {{NULL}};
    for (struct browser_conn *c = g->conns; c != NULL; c = c->group_next) {
        if (!c->has_view) {
            continue;
        }
        const uint32_t scopes = view_leader_is_old(view, c->holders_seen_to)
                                    ? c->scopes & ~(uint32_t)TOKEN_SCOPE_READ
                                    : c->scopes;
        if ((scopes & VIEW_SCOPES) == VIEW_SCOPES) {
            struct packet **shared = &unfiltered[c->owner.named][sees_roles(c)];
            *shared =
                *shared == NULL ? pack_view(view, c, VIEW_SCOPES) : *shared;
            queue_view(h, c, view, *shared);
        } else {
            struct packet *filtered = pack_view(view, c, scopes);
            queue_view(h, c, view, filtered);
            drop(filtered);
        }
    }
    for (size_t i = 0; i < countof(unfiltered); i++) {
        drop(unfiltered[i][0]);
        drop(unfiltered[i][1]);
    }
}

void hub_view_send_changes(struct hub *h)
{
    struct cached_group *g = NULL;
    const Pb__View *view = NULL;
    if (h->cluster_call != 0) {
        return;
    }
    while (group_cache_next_change(h->cache, &g, &view)) {
        struct hub_group *group = group_context(g);
        if (group != NULL && group->conns != NULL) {
            send_change(h, group, view);
            pause_group(h, group);
        }
    }
}
