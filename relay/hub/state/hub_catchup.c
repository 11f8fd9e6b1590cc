/* Decides when a group's shared data is read, from which revision on, and for
 * which connections. */
#include "relay/hub/hub_inner.h"
#include <stdlib.h>
#include <string.h>

/* waits after a failed read: as a rule, without a majority, after a refusal */
#define AGAIN_MS   100
#define STALE_MS   1000
#define REFUSED_MS 5000

/* The parts that reads and writes of shared data have in common. */

#define PAGE_BYTES_MAX (256u << 10)

Pb__Path *hub_shared_path(struct hub *h, const struct hub_group *g)
{
    pb__path__init(&h->shared.op.path);
    h->shared.op.path.namespace_ = g->ns->name;
    h->shared.op.path.group = (char *)group_name(g->cached);
    return &h->shared.op.path;
}

Pb__GetShared *hub_shared_read(struct hub *h, const struct hub_group *g)
{
    Pb__GetShared *get = &h->shared.op.get;
    pb__get_shared__init(get);
    get->group = hub_shared_path(h, g);
    get->limit_bytes =
        (uint32_t)min_u64(hub_share_of(h, HUB_SHARED), PAGE_BYTES_MAX);
    return get;
}

bool hub_key_is_own(const char *key)
{
    return strncmp(key, HUB_OWN_KEYS, strlen(HUB_OWN_KEYS)) == 0;
}

Pb__KeyState hub_key_state(const Pb__KeyVersion *v)
{
    Pb__KeyState s = PB__KEY_STATE__INIT;
    s.key = v->key;
    s.revision = v->revision;
    s.value = v->value;
    s.deleted = v->deleted;
    s.expired = v->expired;
    s.writer = v->writer;
    s.based_on = v->base_revision;
    s.id = v->write_id;
    s.ttl_ms = v->ttl_ms;
    s.leader_only = v->leader_only;
    s.wall_ms = v->wall_ms;
    return s;
}

/* Sends the group's map to a client, as Shared frames. */

static void send_part(struct hub *h, struct browser_conn *c,
                      const Pb__SharedResult *page)
{
    const struct map_cursor *m = c->map;
    Pb__KeyState *keys = hub_alloc((page->n_keys + 1) * sizeof *keys);
    Pb__Shared part = PB__SHARED__INIT;
    part.keys = hub_alloc((page->n_keys + 1) * sizeof *part.keys);
    for (size_t i = 0; i < page->n_keys; i++) {
        const Pb__KeyVersion *v = page->keys[i];
        if (v->revision > m->at.revision && !hub_key_is_own(v->key)) {
            keys[i] = hub_key_state(v);
            part.keys[part.n_keys] = &keys[i];
            part.n_keys++;
        }
    }
    part.stream = m->at.stream;
    part.first = m->page == 0;
    part.whole = part.first && m->at.revision == 0;
    part.since = part.first ? m->at.revision : 0;
    if (page->next == 0) {
        part.revision = page->revision;
        part.wall_ms = hub_wall_ms(h);
        part.prune = page->prune;
        part.live = page->live;
        part.n_live = page->n_live;
    }
    Pb__RelayFrame frame = PB__RELAY_FRAME__INIT;
    frame.body_case = PB__RELAY_FRAME__BODY_SHARED;
    frame.shared = &part;
    (void)hub_send(h, c, HUB_SHARED, &frame);
    free((void *)part.keys);
    free(keys);
}

static void take_map_page(struct hub *h, struct browser_conn *c, uint64_t since,
                          const Pb__SharedResult *page)
{
    struct map_cursor *m = c->map;
    m->at.in_read = false;
    m->refused = false;
    if (m->at.revision > page->revision) {
        *m = (struct map_cursor){.at = {.stream = h->cluster, .behind = true}};
        return;
    }
    send_part(h, c, page);
    m->since = since;
    m->page = page->next;
    if (page->next == 0) {
        m->at.revision = page->revision;
    } else {
        m->at.behind = true;
    }
}

static void send_map_refusal(struct hub *h, struct browser_conn *c,
                             const struct baton_reply *r)
{
    if (c->map->refused) {
        return;
    }
    c->map->refused = true;
    Pb__Shared none = PB__SHARED__INIT;
    Pb__RelayFrame frame = PB__RELAY_FRAME__INIT;
    frame.status = (Pb__Status)r->status;
    frame.message = (char *)r->message;
    frame.body_case = PB__RELAY_FRAME__BODY_SHARED;
    frame.shared = &none;
    (void)hub_send(h, c, HUB_SHARED, &frame);
}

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
    if (p == NULL || !p->behind || p->in_read || !c->has_view ||
        c->closing != PB__CLOSE_CODE__CLOSE_NONE || is_in_doubt(h, c) ||
        (feed == CATCHUP_KEPT && c->tabs_n == c->slots_n)) {
        return false;
    }
    const bool room =
        hub_has_space(h, c, feed == CATCHUP_KEPT ? HUB_KEPT : HUB_SHARED);
    h->wants_turn = h->wants_turn || !room;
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
                                              .catchup = feed};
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
    get->messages = call->catchup == CATCHUP_KEPT;
    get->keys = !get->messages;
    get->since = UINT64_MAX;
    bool any = false;
    for (struct browser_conn *c = g->conns; c != NULL; c = c->group_next) {
        if (!wants(h, c, call->catchup) ||
            (call->catchup == CATCHUP_PAGES && !joins(c, get, !any))) {
            continue;
        }
        struct catchup_cursor *p = place_in(c, call->catchup);
        p->in_read = true;
        p->behind = false;
        any = true;
        if (call->catchup != CATCHUP_PAGES) {
            get->since = min_u64(get->since, p->revision);
        }
    }
    g->reading[call->catchup] = any;
    call->epoch = get->since;
    h->counts.state_reads += any && get->keys;
    return any ? &get->base : NULL;
}

/* Returns the connection's place if the pending read is for it. */
static struct catchup_cursor *reply_to(struct browser_conn *c,
                                       enum catchup_kind feed)
{
    struct catchup_cursor *p = place_in(c, feed);
    return p != NULL && p->in_read ? p : NULL;
}

static void failed(struct hub *h, const struct pending_call *call,
                   const struct baton_reply *r)
{
    const bool away = status_is_temporary(r->status);
    for (struct browser_conn *c = call->group->conns; c != NULL;
         c = c->group_next) {
        struct catchup_cursor *p = reply_to(c, call->catchup);
        if (p != NULL) {
            p->in_read = false;
            p->behind = true;
        }
        if (p != NULL && !away) {
            send_map_refusal(h, c, r);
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
        (call->catchup != CATCHUP_KEPT || status_is_temporary(r->status))) {
        failed(h, call, r);
        return;
    }
    for (struct browser_conn *c = group->conns; c != NULL; c = c->group_next) {
        struct catchup_cursor *p = reply_to(c, call->catchup);
        if (p != NULL && (!c->has_view || is_in_doubt(h, c))) {
            p->in_read = false;
            p->behind = true;
        } else if (p != NULL && call->catchup != CATCHUP_KEPT) {
            take_map_page(h, c, call->epoch, page);
        }
    }
    if (call->catchup == CATCHUP_KEPT) {
        hub_kept_page(h, group, page);
    }
    group->reading[call->catchup] = false;
    for (struct browser_conn *c = group->conns; c != NULL; c = c->group_next) {
        hub_catchup_wake(h, c);
    }
}
