/* Decides which changes of a group its clients see, and when:
 *
 *   changes:   x     x x x x      x     x         x: presence
 *   Views:     V     |   V        V     V         L: a new holder
 *              '-----'   '-----'        a pause, longer under load
 *
 *   changes:   x   x x L x
 *   Views:     V       V                a new holder is sent at once,
 *                                       with the presence that waited
 */
#include "relay/hub/hub_inner.h"
#include "relay/hub/messages/hub_delivery.h"

/* The pause after a View with presence. It grows with the number of receivers,
 * and with the Views that the relay sent in the last second. */
#define PAUSE_MIN_MS   20
#define PAUSE_MAX_MS   500
#define VIEWS_PER_MS   100
#define LOAD_WINDOW_MS 1000

/* a View has both presence and holders; each needs its scope */
#define SEES (TOKEN_SCOPE_PRESENCE | TOKEN_SCOPE_READ)

/* NULL: these scopes allow no part of the View. */
static struct packet *pack_view(const Pb__View *view,
                                const struct browser_conn *c, uint32_t scopes)
{
    Pb__View seen = *view;
    if (!c->owner.named && view->stream != 0) {
        seen.stream = hub_owner_mark(c->group, view->stream);
    }
    if ((scopes & TOKEN_SCOPE_PRESENCE) == 0) {
        seen.n_devices = 0;
    }
    if ((scopes & TOKEN_SCOPE_READ) == 0) {
        seen.leader = NULL;
    }
    const bool cut =
        seen.n_devices != view->n_devices || seen.leader != view->leader;
    if ((scopes & SEES) == 0 ||
        (cut && seen.n_devices == 0 && seen.leader == NULL && !seen.whole)) {
        return NULL;
    }
    Pb__RelayFrame frame = PB__RELAY_FRAME__INIT;
    frame.body_case = PB__RELAY_FRAME__BODY_VIEW;
    frame.view = &seen;
    struct packet *p = hub_packet(&frame.base);
    p->revision = seen.revision;
    p->update = seen.revision != 0 && seen.leader == NULL && !seen.whole;
    return p;
}

static void show(struct hub *h, struct browser_conn *c, const Pb__View *view,
                 struct packet *p)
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
    if (c->closing != PB__CLOSE_CODE__CLOSE_NONE) {
        return;
    }
    const Pb__View *view = NULL;
    bool any = false;
    c->has_view = false;
    if (h->cluster_call != 0) {
        return;
    }
    hub_owner_unmark(h, c);
    struct view_cursor at = {.stream = c->stream, .revision = c->revision};
    if (c->stream != h->cluster) {
        c->read = 0;
        c->seen = 0;
    } else {
        c->seen = max_u64(c->seen, c->revision);
    }
    while (group_cache_since(h->cache, c->group->cached, &at, &view)) {
        any = true;
        struct packet *p = pack_view(view, c, c->scopes);
        show(h, c, view, p);
        drop(p);
    }
    c->has_view = any;
    if (any) {
        c->seen = max_u64(c->seen, c->revision);
        hub_presence_exchange_once(h, c->group);
        hub_catchup_join(h, c);
    }
    hub_deferred_send(h, c);
}

/* --- pauses --------------------------------------------------------------- */

/* Views sent in the last full second, or in the current one if that's more. */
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

static void pause(struct hub *h, struct hub_group *g)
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

/* Most clients see the whole View, so that one is encoded once with the
 * user's mark, and once without. */
static void tell_change(struct hub *h, const struct hub_group *g,
                        const Pb__View *view)
{
    struct packet *wholes[2] = {NULL, NULL};
    for (struct browser_conn *c = g->conns; c != NULL; c = c->group_next) {
        if (!c->has_view) {
            continue;
        }
        const uint32_t scopes = view_leader_is_old(view, c->seen)
                                    ? c->scopes & ~(uint32_t)TOKEN_SCOPE_READ
                                    : c->scopes;
        if ((scopes & SEES) == SEES) {
            struct packet **whole = &wholes[c->owner.named];
            *whole = *whole == NULL ? pack_view(view, c, SEES) : *whole;
            show(h, c, view, *whole);
        } else {
            struct packet *part = pack_view(view, c, scopes);
            show(h, c, view, part);
            drop(part);
        }
    }
    drop(wholes[0]);
    drop(wholes[1]);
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
            tell_change(h, group, view);
            pause(h, group);
        }
    }
}
