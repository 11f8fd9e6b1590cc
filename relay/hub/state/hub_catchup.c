/* Reads a group's shared data from the cluster for the connections whose
 * cursors are behind. This file sends the map's changes to the clients, and
 * passes kept messages to messages/hub_kept.c. hub_shared.h tells the story.
 *
 *   hub_catchup_event   marks cursors as behind
 *   hub_catchup_wake    queues one read for the whole group
 *   hub_catchup_begin   reads from the oldest cursor that is behind or, for
 *                       CATCHUP_PAGES, the page that a connection needs next
 *   hub_catchup_done    gives each connection what is new to it
 *
 * Reads are linearizable. So a cursor beyond a result's revision can't come
 * from this cluster's present log, and is reset.
 *
 * The *map* has the group's keys and values. A *cursor* says how far a client
 * has the map or the messages: a `stream`, which is the cluster's id, and a
 * `revision` in its log. A *page* is one part of a read's result, and
 * GetShared.cursor only selects the next page. */
#include <stdlib.h>
#include <string.h>

#include "domain/retry.h"
#include "relay/hub/hub_inner.h"

/* The delay before a failed read is retried. It is short after a temporary
 * error, and longer while the cluster has no majority. It is longest after a
 * refusal, which usually lasts until an operator acts. */
#define RETRY_MS         100
#define RETRY_STALE_MS   1000
#define RETRY_REFUSED_MS 5000

/* The cluster's default size of a page. A small send queue gets smaller
 * pages. */
#define PAGE_BYTES_MAX (256u << 10)

/* --- requests and keys, also for writes and for rooms --------------------- */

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

/* --- sending the map ------------------------------------------------------ */

/* One page on its way to the connections of its read. Most of them have the
 * same cursor, and so share a frame. */
struct map_page {
    const Pb__SharedResult *result;
    /* The read's GetShared.since, which the request for the next page must
     * repeat. */
    uint64_t since;
    /* The newest frame, or NULL, and the cursor for which it was encoded. */
    struct packet *frame;
    struct map_cursor frame_for;
};

/* Encodes one page as a Shared frame. The read may have begun at another
 * connection's older cursor, so versions that this client has are left out. The
 * arrays have a spare entry, so that an empty page doesn't allocate 0 bytes. */
static struct packet *encode_map_page(const struct hub *h,
                                      const struct map_cursor *map,
                                      const Pb__SharedResult *page)
{
    Pb__KeyState *keys = hub_alloc((page->n_keys + 1) * sizeof *keys);
    Pb__Shared update = PB__SHARED__INIT;
    update.keys = hub_alloc((page->n_keys + 1) * sizeof *update.keys);
    for (size_t i = 0; i < page->n_keys; i++) {
        const Pb__KeyVersion *v = page->keys[i];
        if (v->revision > map->at.revision && !hub_key_is_own(v->key)) {
            keys[i] = hub_key_state(v);
            update.keys[update.n_keys] = &keys[i];
            update.n_keys++;
        }
    }
    update.stream = map->at.stream;
    update.first = map->next_page == 0;
    update.whole = update.first && map->at.revision == 0;
    update.since = update.first ? map->at.revision : 0;
    if (page->next == 0) {
        update.revision = page->revision;
        update.wall_ms = hub_wall_ms(h);
        update.prune = page->prune;
        update.live = page->live;
        update.n_live = page->n_live;
    }
    Pb__RelayFrame frame = PB__RELAY_FRAME__INIT;
    frame.body_case = PB__RELAY_FRAME__BODY_SHARED;
    frame.shared = &update;
    struct packet *p = hub_packet(&frame.base);
    p->replaceable = true;
    free((void *)update.keys);
    free(keys);
    return p;
}

static void drop_frame(struct map_page *page)
{
    if (page->frame != NULL) {
        hub_packet_drop(page->frame);
    }
}

static void send_map_page(struct hub *h, struct browser_conn *c,
                          struct map_page *page)
{
    const struct map_cursor *map = c->map;
    if (page->frame == NULL || map->at.stream != page->frame_for.at.stream ||
        map->at.revision != page->frame_for.at.revision ||
        map->next_page != page->frame_for.next_page) {
        drop_frame(page);
        page->frame = encode_map_page(h, map, page->result);
        page->frame_for = *map;
    }
    (void)hub_send_packet(h, c, HUB_SHARED, page->frame);
}

/* Sends a page and moves the cursor. */
static void take_map_page(struct hub *h, struct browser_conn *c,
                          struct map_page *shared)
{
    const Pb__SharedResult *page = shared->result;
    struct map_cursor *map = c->map;
    map->at.in_read = false;
    map->refusal_sent = false;
    /* A client that is ahead of the cluster starts again with the whole map. */
    if (map->at.revision > page->revision) {
        *map =
            (struct map_cursor){.at = {.stream = h->cluster, .behind = true}};
        return;
    }
    send_map_page(h, c, shared);
    map->since = shared->since;
    map->next_page = page->next;
    if (page->next == 0) {
        map->at.revision = page->revision;
    } else {
        map->at.behind = true;
    }
}

static void send_map_refusal(struct hub *h, struct browser_conn *c,
                             const struct baton_reply *r)
{
    if (c->map->refusal_sent) {
        return;
    }
    c->map->refusal_sent = true;
    Pb__Shared none = PB__SHARED__INIT;
    Pb__RelayFrame frame = PB__RELAY_FRAME__INIT;
    frame.status = (Pb__Status)r->status;
    frame.message = (char *)r->message;
    frame.body_case = PB__RELAY_FRAME__BODY_SHARED;
    frame.shared = &none;
    (void)hub_send(h, c, HUB_SHARED, &frame);
}

/* --- starting a read ------------------------------------------------------ */

/* Returns the cursor that this kind of read would move, or NULL if the kind
 * doesn't apply to the connection now. */
static struct catchup_cursor *cursor_for(struct browser_conn *c,
                                         enum catchup_kind kind)
{
    if (kind == CATCHUP_KEPT) {
        return c->kept.started ? &c->kept.at : NULL;
    }
    struct map_cursor *map = c->map;
    /* The map's cursor comes from the client, and may belong to another
     * cluster. So it is unusable before the first hub_catchup_join(), which
     * checks both cursors and sets kept.started. */
    if (map == NULL || !c->kept.started) {
        return NULL;
    }
    /* The whole map and an update's further pages are for CATCHUP_PAGES. All
     * else is for CATCHUP_CHANGES. */
    const bool paged = map->next_page != 0 || map->at.revision == 0;
    const enum catchup_kind needed = paged ? CATCHUP_PAGES : CATCHUP_CHANGES;
    return kind == needed ? &map->at : NULL;
}

/* True if a room's member may have been removed without this relay's knowledge.
 * A read could then reveal what was written long after the removal.
 * rooms/hub_member.c wakes the connection when it has checked the
 * membership. */
static bool membership_in_doubt(const struct hub *h,
                                const struct browser_conn *c)
{
    if (!c->is_member) {
        return false;
    }
    const struct membership *m = c->member;
    const bool awaits_rights = m->reading || m->behind;
    /* A removal arrives as an event of the user's own group. */
    const bool sees_removals =
        !h->stale && group_ready(m->outer->group->cached);
    return awaits_rights || !sees_removals;
}

/* A client loses its View when the group's state must be sent again, perhaps
 * from another cluster. Its data then waits until hub_catchup_join() has
 * checked the cursors. */
static bool may_get_data(const struct hub *h, const struct browser_conn *c)
{
    return c->has_view && !membership_in_doubt(h, c);
}

/* True if the connection is behind and can take a page now. */
static bool needs_read(struct hub *h, struct browser_conn *c,
                       enum catchup_kind kind)
{
    const struct catchup_cursor *cursor = cursor_for(c, kind);
    const bool is_due = cursor != NULL && cursor->behind && !cursor->in_read;
    if (!is_due || conn_is_closing(c) || !may_get_data(h, c)) {
        return false;
    }
    if (kind == CATCHUP_KEPT && conn_ordinary_tabs(c) == 0) {
        return false; /* the messages wait in the cluster until a tab opens */
    }
    const bool has_space =
        hub_has_space(h, c, kind == CATCHUP_KEPT ? HUB_KEPT : HUB_SHARED);
    /* Writing to the socket may free space, so the event loop should run the
     * hub again soon. */
    h->wants_turn = h->wants_turn || !has_space;
    return has_space;
}

void hub_catchup_wake(struct hub *h, struct browser_conn *c)
{
    for (enum catchup_kind kind = 0; c->group != NULL && kind < CATCHUP_KINDS;
         kind++) {
        if (!c->group->reading[kind] && needs_read(h, c, kind)) {
            c->group->reading[kind] = true;
            const struct pending_call call = {.type = HUB_READ,
                                              .class = CALLS_READS,
                                              .group = c->group,
                                              .catchup = kind};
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

/* Starts a read, unless the cursor has passed the change at `revision`. */
static void note_change(struct hub *h, struct browser_conn *c,
                        struct catchup_cursor *cursor, uint64_t revision)
{
    if (cursor->revision < revision) {
        cursor->behind = true;
        hub_catchup_wake(h, c);
    }
}

/* In an event about a key, `text` is the key's name. */
static bool changes_visible_key(const Pb__Event *e)
{
    return (e->kind == PB__EVENT_KIND__KEY_SET ||
            e->kind == PB__EVENT_KIND__KEY_DELETED) &&
           !hub_key_is_own(e->text);
}

void hub_catchup_event(struct hub *h, struct hub_group *g, const Pb__Event *e)
{
    if (e->kind == PB__EVENT_KIND__MESSAGE_KEPT) {
        hub_posted_event(h, g, e->revision);
        g->newest_kept = e->revision;
        for (struct browser_conn *c = g->conns; c != NULL; c = c->group_next) {
            note_change(h, c, &c->kept.at, e->revision);
        }
        if (!g->reading[CATCHUP_KEPT]) {
            hub_posted_trim(h, g);
        }
    } else if (changes_visible_key(e)) {
        for (struct browser_conn *c = g->conns; c != NULL; c = c->group_next) {
            if (c->map != NULL) {
                note_change(h, c, &c->map->at, e->revision);
            }
        }
    }
}

static void join_read(struct catchup_cursor *cursor)
{
    cursor->in_read = true;
    cursor->behind = false;
}

/* The cursor gets nothing from the pending read, and so needs another. */
static void leave_read(struct catchup_cursor *cursor)
{
    cursor->in_read = false;
    cursor->behind = true;
}

/* Aims `get` at the oldest cursor that is behind, so that one read serves all
 * such connections. Returns false if there are none. */
static bool read_from_oldest(struct hub *h, const struct hub_group *g,
                             enum catchup_kind kind, Pb__GetShared *get)
{
    bool any = false;
    get->since = UINT64_MAX;
    for (struct browser_conn *c = g->conns; c != NULL; c = c->group_next) {
        if (needs_read(h, c, kind)) {
            struct catchup_cursor *cursor = cursor_for(c, kind);
            get->since = min_u64(get->since, cursor->revision);
            join_read(cursor);
            any = true;
        }
    }
    return any;
}

/* Aims `get` at the page that the first waiting connection needs. Others join
 * only if they need the same page. Returns false if no connection waits. */
static bool read_next_page(struct hub *h, const struct hub_group *g,
                           Pb__GetShared *get)
{
    bool any = false;
    for (struct browser_conn *c = g->conns; c != NULL; c = c->group_next) {
        if (!needs_read(h, c, CATCHUP_PAGES)) {
            continue;
        }
        struct map_cursor *map = c->map;
        const uint64_t since = map->next_page == 0 ? 0 : map->since;
        if (!any) {
            get->since = since;
            get->cursor = map->next_page;
            any = true;
        }
        if (get->since == since && get->cursor == map->next_page) {
            join_read(&map->at);
        }
    }
    return any;
}

/* Answers the read at once if this relay has posted all its messages. */
static bool read_posted(struct hub *h, struct hub_group *g,
                        const Pb__GetShared *get)
{
    struct posted_page page;
    const bool complete = hub_posted_page(h, g, get, &page);
    if (complete) {
        hub_kept_page(h, g, &page.result);
    }
    hub_posted_trim(h, g);
    return complete;
}

ProtobufCMessage *hub_catchup_begin(struct hub *h, struct pending_call *call)
{
    struct hub_group *g = call->group;
    const enum catchup_kind kind = call->catchup;
    Pb__GetShared *get = hub_shared_read(h, g);
    get->messages = kind == CATCHUP_KEPT;
    get->keys = !get->messages;
    g->reading[kind] = kind == CATCHUP_PAGES
                           ? read_next_page(h, g, get)
                           : read_from_oldest(h, g, kind, get);
    if (g->reading[kind] && kind == CATCHUP_KEPT) {
        g->reading[kind] = !read_posted(h, g, get);
    }
    if (!g->reading[kind]) {
        return NULL;
    }
    call->read_since = get->since;
    h->counts.state_reads += kind != CATCHUP_KEPT;
    return &get->base;
}

/* --- the cluster's answer ------------------------------------------------- */

/* Returns the connection's cursor if the pending read is for it, else NULL. */
static struct catchup_cursor *cursor_in_read(struct browser_conn *c,
                                             enum catchup_kind kind)
{
    struct catchup_cursor *cursor = cursor_for(c, kind);
    return cursor != NULL && cursor->in_read ? cursor : NULL;
}

static void report_refusal(struct hub *h, struct browser_conn *c,
                           enum catchup_kind kind, const struct baton_reply *r)
{
    if (kind != CATCHUP_KEPT) {
        send_map_refusal(h, c, r);
    } else if (may_get_data(h, c)) {
        hub_kept_refused(h, c);
    }
}

/* The cursors stay behind, so that no early copy overtakes an unread message.
 * The group's read counts as pending during the delay, so that new events don't
 * start a second read. */
static void retry_read(struct hub *h, const struct pending_call *call,
                       const struct baton_reply *r)
{
    const bool temporary = status_is_temporary(r->status);
    for (struct browser_conn *c = call->group->conns; c != NULL;
         c = c->group_next) {
        struct catchup_cursor *cursor = cursor_in_read(c, call->catchup);
        if (cursor != NULL) {
            leave_read(cursor);
        }
        if (cursor != NULL && !temporary) {
            report_refusal(h, c, call->catchup, r);
        }
    }
    const uint32_t retry_ms = h->stale ? RETRY_STALE_MS : RETRY_MS;
    (void)hub_call_later(h, call, temporary ? retry_ms : RETRY_REFUSED_MS);
}

/* True if the cluster's log ends before the read's start, as after a restore
 * from a backup. */
static bool starts_beyond_log(const struct pending_call *call,
                              const struct baton_reply *r)
{
    return r->status == BATON_INVALID && r->reason == REASON_BEHIND &&
           call->read_since != 0;
}

void hub_catchup_done(struct hub *h, const struct pending_call *call,
                      const struct baton_reply *r, const Pb__SharedResult *page)
{
    struct hub_group *group = call->group;
    /* take_map_page() and hub_kept_page() reset a cursor that is beyond a
     * page's revision. So an empty page from before the read's start resets all
     * cursors of that read. */
    Pb__SharedResult rewind_page = PB__SHARED_RESULT__INIT;
    if (starts_beyond_log(call, r)) {
        rewind_page.revision =
            min_u64(group_revision(group->cached), call->read_since - 1);
        page = &rewind_page;
    }
    /* A cluster that is too old to keep messages has none to wait for. */
    const bool keeps_nothing =
        call->catchup == CATCHUP_KEPT && r->status == BATON_UNSUPPORTED;
    if (page == NULL && !keeps_nothing) {
        retry_read(h, call, r);
        return;
    }
    struct map_page shared = {.result = page, .since = call->read_since};
    for (struct browser_conn *c = group->conns; c != NULL; c = c->group_next) {
        struct catchup_cursor *cursor = cursor_in_read(c, call->catchup);
        /* The group's state or the membership may have become uncertain during
         * the read. */
        if (cursor != NULL && !may_get_data(h, c)) {
            leave_read(cursor);
        } else if (cursor != NULL && call->catchup != CATCHUP_KEPT) {
            take_map_page(h, c, &shared);
        }
    }
    drop_frame(&shared);
    if (call->catchup == CATCHUP_KEPT) {
        hub_kept_page(h, group, page);
    }
    group->reading[call->catchup] = false;
    for (struct browser_conn *c = group->conns; c != NULL; c = c->group_next) {
        hub_catchup_wake(h, c);
    }
}
