/* Decides when a group's shared data is read, from which revision on, and for
 * which connections. */
#include "relay/hub/hub_inner.h"

/* waits after a failed read: as a rule, without a majority, after a refusal */
#define AGAIN_MS   100
#define STALE_MS   1000
#define REFUSED_MS 5000

/* NULL: the connection doesn't follow this feed now. */
static struct catchup_cursor *place_in(struct browser_conn *c,
                                       enum catchup_kind feed)
{
    if (feed == CATCHUP_KEPT) {
        return c->kept.started ? &c->kept.at : NULL;
    }
    struct map_cursor *m = c->map;
    if (m == NULL || !c->kept.started) {
        return NULL;
    }
    const bool pages = m->page != 0 || m->at.revision == 0;
    return pages == (feed == CATCHUP_PAGES) ? &m->at : NULL;
}

/* True if the member may have been removed without our knowledge. A read could
 * then show what was written long after that. hub_member_read() follows. */
static bool is_in_doubt(const struct hub *h, const struct browser_conn *c)
{
    return c->is_member &&
           (h->stale || c->member->reading || c->member->behind ||
            !group_ready(c->member->outer->group->cached));
}

/* Without `viewed`, the cluster may be another one; hub_catchup_join() follows.
 */
static bool wants(struct hub *h, struct browser_conn *c, enum catchup_kind feed)
{
    const struct catchup_cursor *p = place_in(c, feed);
    if (p == NULL || !p->behind || p->asked || !c->viewed ||
        c->closing != PB__CLOSE_CODE__CLOSE_NONE || is_in_doubt(h, c) ||
        (feed == CATCHUP_KEPT && c->tabs_n == c->slots_n)) {
        return false;
    }
    const bool room =
        hub_has_space(h, c, feed == CATCHUP_KEPT ? HUB_KEPT : HUB_SHARED);
    h->hurries = h->hurries || !room;
    return room;
}

void hub_catchup_wake(struct hub *h, struct browser_conn *c)
{
    for (enum catchup_kind feed = 0; c->group != NULL && feed < CATCHUP_KINDS;
         feed++) {
        if (!c->group->reading[feed] && wants(h, c, feed)) {
            c->group->reading[feed] = true;
            const struct pending_call call = {.type = HUB_READ,
                                              .class = CALLS_READS,
                                              .group = c->group,
                                              .feed = feed};
            (void)hub_call(h, &call);
        }
    }
}

void hub_catchup_join(struct hub *h, struct browser_conn *c)
{
    if (c->kept.started && c->kept.at.stream == h->cluster) {
        c->kept.at.behind = true;
    } else {
        hub_kept_start(h, c);
    }
    if (c->map != NULL && c->map->at.stream != h->cluster) {
        *c->map = (struct map_cursor){.at.stream = h->cluster};
    }
    if (c->map != NULL) {
        c->map->at.behind = true;
    }
    hub_catchup_wake(h, c);
}

void hub_catchup_event(struct hub *h, struct hub_group *g, const Pb__Event *e)
{
    const bool kept = e->kind == PB__EVENT_KIND__MESSAGE_KEPT;
    const bool key = e->kind == PB__EVENT_KIND__KEY_SET ||
                     e->kind == PB__EVENT_KIND__KEY_DELETED;
    if (!kept && (!key || hub_key_is_own(e->text))) {
        return;
    }
    g->kept_at = kept ? e->revision : g->kept_at;
    for (struct browser_conn *c = g->conns; c != NULL; c = c->group_next) {
        struct catchup_cursor *p = kept ? &c->kept.at : NULL;
        p = key && c->map != NULL ? &c->map->at : p;
        if (p != NULL && p->revision < e->revision) {
            p->behind = true;
            hub_catchup_wake(h, c);
        }
    }
}

/* Connections share a page of the map only at the same point of their
 * updates. */
static bool joins(const struct browser_conn *c, Pb__GetShared *get, bool first)
{
    const uint64_t since = c->map->page == 0 ? 0 : c->map->since;
    if (first) {
        get->since = since;
        get->cursor = c->map->page;
    }
    return get->since == since && get->cursor == c->map->page;
}

ProtobufCMessage *hub_catchup_begin(struct hub *h, struct pending_call *call)
{
    struct hub_group *g = call->group;
    Pb__GetShared *get = hub_shared_read(h, g);
    get->messages = call->feed == CATCHUP_KEPT;
    get->keys = !get->messages;
    get->since = UINT64_MAX;
    bool any = false;
    for (struct browser_conn *c = g->conns; c != NULL; c = c->group_next) {
        if (!wants(h, c, call->feed) ||
            (call->feed == CATCHUP_PAGES && !joins(c, get, !any))) {
            continue;
        }
        struct catchup_cursor *p = place_in(c, call->feed);
        p->asked = true;
        p->behind = false;
        any = true;
        if (call->feed != CATCHUP_PAGES) {
            get->since = min_u64(get->since, p->revision);
        }
    }
    g->reading[call->feed] = any;
    call->epoch = get->since;
    h->counts.state_reads += any && get->keys;
    return any ? &get->base : NULL;
}

/* Returns the connection's place if the pending read is for it. */
static struct catchup_cursor *reply_to(struct browser_conn *c,
                                       enum catchup_kind feed)
{
    struct catchup_cursor *p = place_in(c, feed);
    return p != NULL && p->asked ? p : NULL;
}

static void failed(struct hub *h, const struct pending_call *call,
                   const struct baton_reply *r)
{
    const bool away = status_is_temporary(r->status);
    for (struct browser_conn *c = call->group->conns; c != NULL;
         c = c->group_next) {
        struct catchup_cursor *p = reply_to(c, call->feed);
        if (p != NULL) {
            p->asked = false;
            p->behind = true;
        }
        if (p != NULL && !away) {
            hub_map_refused(h, c, r);
        }
    }
    const uint32_t away_ms = h->stale ? STALE_MS : AGAIN_MS;
    (void)hub_call_later(h, call, away ? away_ms : REFUSED_MS);
}

void hub_catchup_done(struct hub *h, const struct pending_call *call,
                      const struct baton_reply *r, const Pb__SharedResult *page)
{
    struct hub_group *group = call->group;
    /* The log never reached the cursors, as after a restore from a backup. */
    Pb__SharedResult earlier = PB__SHARED_RESULT__INIT;
    if (r->status == BATON_INVALID && r->reason == REASON_BEHIND &&
        call->epoch != 0) {
        earlier.revision =
            min_u64(group_revision(group->cached), call->epoch - 1);
        page = &earlier;
    }
    if (page == NULL &&
        (call->feed != CATCHUP_KEPT || status_is_temporary(r->status))) {
        failed(h, call, r);
        return;
    }
    for (struct browser_conn *c = group->conns; c != NULL; c = c->group_next) {
        struct catchup_cursor *p = reply_to(c, call->feed);
        if (p != NULL && (!c->viewed || is_in_doubt(h, c))) {
            p->asked = false;
            p->behind = true;
        } else if (p != NULL && call->feed != CATCHUP_KEPT) {
            hub_map_page(h, c, call->epoch, page);
        }
    }
    if (call->feed == CATCHUP_KEPT) {
        hub_kept_page(h, group, page);
    }
    group->reading[call->feed] = false;
    for (struct browser_conn *c = group->conns; c != NULL; c = c->group_next) {
        hub_catchup_wake(h, c);
    }
}
