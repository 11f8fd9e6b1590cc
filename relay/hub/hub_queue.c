/* Keeps each connection's outgoing frames within their limits, and chooses the
 * frame to send next. It also closes connections that read too slowly or send
 * too fast. hub_queue.h describes the classes of frames and their limits. */
#include "relay/hub/hub_queue.h"

#include <stdlib.h>
#include <string.h>

#include "domain/retry.h"
#include "relay/hub/hub_inner.h"

/* One long message can fill a class's whole share. So a few messages may exceed
 * the share if their average size is above LONG_BYTES. */
#define LONG_BYTES        8192
#define LONG_MESSAGES_MAX 4
/* For a slow link, the edge (the code for sockets) *holds back* frames: it
 * leaves them in this queue. Direct (not stored) messages of one urgency may
 * wait up to this many times queue_bytes, and a user's messages up to the
 * user's share of HOLD_BACK_BYTES. The queue accepts a quarter more, for the
 * time until the edge takes them. Kept messages have the same two limits for
 * themselves, without shares: beyond them, they only wait in the cluster. */
#define HOLD_BACK_QUEUES 4
#define HOLD_BACK_BYTES  (128u << 20)
/* This many Views may wait before they merge, and one more for every
 * TABS_PER_VIEW tabs. Merging replaces them with a View that may list all the
 * group's devices, so a large group needs more Views to gain from it. */
#define VIEWS_MIN     4
#define TABS_PER_VIEW 4
/* Most outboxes never need more items than this. */
#define ITEMS_FIRST 16
/* A group with this many connections here is large: writing one message to all
 * of them takes about half a slice of the relay's turn. */
#define LARGE_GROUP_CONNS 32
/* A longer list gains little from sharing its write. It leaves in this turn, so
 * that waiting never fills a queue. */
#define WAITING_BYTES_MAX 8192

void hub_queues_init(struct hub *h)
{
    resource_init(&h->direct_bytes,
                  share_among_users(HOLD_BACK_BYTES + HOLD_BACK_BYTES / 4));
}

/* --- connections with output ---------------------------------------------- */

static void push_conn(struct conn_queue *q, hub_conn id)
{
    if (q->n == q->size && q->at > q->size / 2) {
        q->n -= q->at;
        memmove(q->ids, q->ids + q->at, q->n * sizeof *q->ids);
        q->at = 0;
    } else if (q->n == q->size) {
        q->size = q->size == 0 ? 64 : q->size * 2;
        q->ids = realloc(q->ids, q->size * sizeof *q->ids);
        ASSERT(q->ids != NULL);
    }
    q->ids[q->n] = id;
    q->n++;
}

void hub_make_ready(struct hub *h, struct browser_conn *c)
{
    if (!c->ready) {
        c->ready = true;
        push_conn(&h->ready, c->id);
    }
}

void hub_queue_offer_turn(struct membership *m)
{
    if (!list_is_in(&m->in_ready)) {
        list_append(&m->outer->rooms->ready, &m->in_ready);
    }
}

/* A queue that is held back needs hub_hold_back() after each frame. */
static bool can_wait(const struct hub *h, const struct browser_conn *c,
                     enum hub_class class)
{
    const struct outbox *o = c->out;
    return class > HUB_URGENT && c->group->conns_n >= LARGE_GROUP_CONNS &&
           o->kept_urgent == 0 && !o->held_back &&
           o->lists[class].bytes <
               min_u64(WAITING_BYTES_MAX, hub_share_of(h, class) / 8);
}

/* Makes sure that the edge comes for the newest frame of this class. If it can
 * wait, it leaves with the first frame of its list. */
static void schedule(struct hub *h, struct browser_conn *c,
                     enum hub_class class)
{
    if (!can_wait(h, c, class)) {
        hub_make_ready(h, c);
        return;
    }
    if (c->out->lists[class].n > 1) {
        return;
    }
    if (c->is_member) {
        hub_queue_offer_turn(c->member);
        c = c->member->outer;
    }
    if (!c->can_wait) {
        c->can_wait = true;
        push_conn(&h->can_wait, c->id);
    }
}

/* --- an outbox's lists ---------------------------------------------------- */

/* Returns the outbox with space for another frame. `o` may be NULL. */
static struct outbox *with_space(struct outbox *o)
{
    if (o == NULL) {
        o = malloc(sizeof *o + ITEMS_FIRST * sizeof *o->items);
        ASSERT(o != NULL);
        *o = (struct outbox){.size = ITEMS_FIRST};
    } else if (o->frames_n == o->size) {
        o->size *= 2;
        o = realloc(o, sizeof *o + o->size * sizeof *o->items);
        ASSERT(o != NULL);
    }
    return o;
}

/* The outbox takes over one reference to `p`. */
static void push_frame(struct outbox *o, enum hub_class class, struct packet *p)
{
    struct frame_list *list = &o->lists[class];
    uint32_t link = o->spare;
    ASSERT(o->frames_n < o->size);
    if (link != 0) {
        o->spare = o->items[link - 1].next;
    } else {
        link = ++o->used_n;
    }
    o->items[link - 1] = (struct queued_frame){p, 0};
    if (list->n == 0) {
        list->first = link;
    } else {
        o->items[list->last - 1].next = link;
    }
    list->last = link;
    list->bytes += p->n;
    list->n++;
    o->frames_n++;
}

/* The caller gets the outbox's reference. */
static struct packet *pop_frame(struct outbox *o, enum hub_class class)
{
    struct frame_list *list = &o->lists[class];
    const uint32_t link = list->first;
    ASSERT(link != 0);
    struct queued_frame *item = &o->items[link - 1];
    list->first = item->next;
    list->bytes -= item->packet->n;
    list->n--;
    o->frames_n--;
    item->next = o->spare;
    o->spare = link;
    return item->packet;
}

static void clear_class(struct outbox *o, enum hub_class class)
{
    while (o->lists[class].n > 0) {
        hub_packet_drop(pop_frame(o, class));
    }
}

/* --- the classes' rules --------------------------------------------------- */

static bool is_direct(enum hub_class class)
{
    return class == HUB_URGENT || class == HUB_NORMAL || class == HUB_BULK;
}

uint64_t hub_queue_direct_bytes(const struct outbox *o)
{
    return o == NULL
               ? 0
               : (uint64_t)o->lists[HUB_URGENT].bytes +
                     o->lists[HUB_NORMAL].bytes + o->lists[HUB_BULK].bytes;
}

/* Updates the connection's part of its user's share after the queue has
 * changed. */
static void count_direct(struct hub *h, struct browser_conn *c)
{
    const uint64_t bytes = hub_queue_direct_bytes(c->out);
    if (resource_is_held(&c->direct_bytes)) {
        resource_resize(&c->direct_bytes, bytes);
    } else if (bytes > 0) {
        resource_hold(&h->direct_bytes, hub_user_of(c), bytes,
                      &c->direct_bytes);
    }
}

void hub_queue_clear(struct hub *h, struct browser_conn *c)
{
    resource_release(&c->direct_bytes);
    if (c->out != NULL) {
        h->queued_kept_bytes -= c->out->lists[HUB_KEPT].bytes;
        for (int i = 0; i < HUB_CLASSES; i++) {
            clear_class(c->out, (enum hub_class)i);
        }
        free(c->out);
        c->out = NULL;
    }
}

/* Keeps the invariant that an existing outbox has frames. */
static void drop_if_empty(struct browser_conn *c)
{
    if (c->out->frames_n == 0) {
        free(c->out);
        c->out = NULL;
    }
}

void hub_queue_drop_updates(struct browser_conn *c)
{
    struct outbox *o = c->out;
    if (o == NULL) {
        return;
    }
    for (uint32_t n = o->lists[HUB_SHARED].n; n > 0; n--) {
        struct packet *p = pop_frame(o, HUB_SHARED);
        if (p->replaceable) {
            hub_packet_drop(p);
        } else {
            push_frame(o, HUB_SHARED, p);
        }
    }
    drop_if_empty(c);
}

uint32_t hub_share_of(const struct hub *h, enum hub_class class)
{
    if (class == HUB_CONTROL) {
        return h->o.queue_bytes;
    }
    return h->o.queue_bytes / (class == HUB_PRESENCE ? 2 : 4);
}

bool hub_has_space(const struct hub *h, const struct browser_conn *c,
                   enum hub_class class)
{
    const struct outbox *o = c->out;
    if (o == NULL || o->lists[class].bytes < hub_share_of(h, class)) {
        return true;
    }
    return class == HUB_KEPT && o->held_back &&
           o->lists[class].bytes / HOLD_BACK_QUEUES < h->o.queue_bytes &&
           h->queued_kept_bytes < HOLD_BACK_BYTES;
}

/* Drops all queued Views, since an incomplete list of changes is useless. When
 * the client reads again, it catches up from the last View that it got. */
static void drop_views(struct browser_conn *c)
{
    clear_class(c->out, HUB_PRESENCE);
    c->has_view = false;
    c->revision = c->written_revision;
    drop_if_empty(c);
}

bool hub_queue_merge_views(struct browser_conn *c)
{
    if (!c->has_view ||
        c->out->lists[HUB_PRESENCE].n <=
            VIEWS_MIN + group_tabs_n(c->group->cached) / TABS_PER_VIEW) {
        return false;
    }
    uint32_t link = c->out->lists[HUB_PRESENCE].first;
    while (link != 0 && c->out->items[link - 1].packet->replaceable) {
        link = c->out->items[link - 1].next;
    }
    if (link == 0) {
        drop_views(c);
    }
    return link == 0;
}

/* True if the edge may go on holding back a class of `bytes`. The extra quarter
 * must still be free, also in the user's share. */
static bool may_hold_back(const struct hub *h, const struct browser_conn *c,
                          uint64_t bytes)
{
    return bytes <= (uint64_t)h->o.queue_bytes * HOLD_BACK_QUEUES &&
           resource_allows(&h->direct_bytes, hub_user_of(c),
                           HOLD_BACK_BYTES / 4);
}

/* True if a class of `bytes` fits into the space for holding back, including
 * the extra quarter. */
static bool fits_extra_space(const struct hub *h, const struct browser_conn *c,
                             uint64_t bytes)
{
    const uint64_t limit = (uint64_t)h->o.queue_bytes * HOLD_BACK_QUEUES;
    return bytes <= limit + limit / 4 &&
           resource_allows(&h->direct_bytes, hub_user_of(c), 0);
}

bool hub_queue_must_send(const struct hub *h, const struct browser_conn *c)
{
    const struct outbox *o = c->out;
    const uint32_t most =
        (uint32_t)max_u64(o->lists[HUB_NORMAL].bytes, o->lists[HUB_BULK].bytes);
    return o->lists[HUB_CONTROL].n > 0 || o->lists[HUB_URGENT].n > 0 ||
           (most > 0 && !may_hold_back(h, c, most));
}

/* True if the class takes a frame of `n` bytes; an empty class takes any. If
 * the class is full, this applies its rule (hub_queue.h), which may free the
 * outbox. */
static bool accepts_frame(struct hub *h, struct browser_conn *c,
                          enum hub_class class, uint32_t n)
{
    struct outbox *o = c->out;
    if (o == NULL || o->lists[class].n == 0 ||
        o->lists[class].bytes + n <= hub_share_of(h, class)) {
        return true;
    }
    /* The edge paces a client that knows Mark frames, which serve to measure
     * its link. Such a client gets the extra space at once, because a burst may
     * come before the edge can hold it back. */
    const bool paced =
        o->held_back || conn_has_feature(c, PB__FEATURE__FEATURE_MARKS);
    if (paced && is_direct(class) &&
        fits_extra_space(h, c, o->lists[class].bytes + n)) {
        return true;
    }
    switch (class) {
    case HUB_CONTROL:
    case HUB_CLASSES:
        h->counts.closed_slow++;
        hub_conn_close(h, c, PB__CLOSE_CODE__CLOSE_SLOW,
                       "the client doesn't read its messages");
        break;
    case HUB_PRESENCE:
        if (!c->has_view) {
            return true; /* a client that catches up needs all parts */
        }
        h->counts.dropped_presence++;
        drop_views(c);
        hub_make_ready(h, c);
        break;
    case HUB_URGENT:
    case HUB_NORMAL:
    case HUB_BULK:
        if (o->lists[class].n < LONG_MESSAGES_MAX &&
            o->lists[class].bytes + n > (o->lists[class].n + 1) * LONG_BYTES) {
            return true;
        }
        h->counts.refused_queue_full++;
        break;
    case HUB_SHARED:
    case HUB_KEPT:
        return true;
    }
    return false;
}

bool hub_send_packet(struct hub *h, struct browser_conn *c,
                     enum hub_class class, struct packet *p)
{
    if (conn_is_closing(c) || !accepts_frame(h, c, class, p->n)) {
        return false;
    }
    struct outbox *o = with_space(c->out);
    c->out = o;
    p->refs++;
    push_frame(o, class, p);
    if (is_direct(class)) {
        count_direct(h, c);
    }
    if (class == HUB_KEPT) {
        h->queued_kept_bytes += p->n;
        o->kept_urgent += p->urgency == PB__URGENCY__URGENCY_URGENT;
        o->kept_bulk += p->urgency == PB__URGENCY__URGENCY_BULK;
    }
    schedule(h, c, class);
    return true;
}

bool hub_send(struct hub *h, struct browser_conn *c, enum hub_class class,
              const Pb__RelayFrame *frame)
{
    struct packet *p = hub_packet(&frame->base);
    p->replaceable = frame->body_case == PB__RELAY_FRAME__BODY_SHARED;
    bool sent = hub_send_packet(h, c, class, p);
    hub_packet_drop(p);
    return sent;
}

const char hub_no_tab[] = "there is no tab with that number on this connection";

static Pb__RelayFrame answer_of(uint32_t re, enum baton_status status,
                                const char *message)
{
    Pb__RelayFrame frame = PB__RELAY_FRAME__INIT;
    frame.re = re;
    frame.status = (Pb__Status)status;
    frame.message = (char *)message;
    frame.retry_ms = status_is_temporary(status) ? HUB_RETRY_MS : 0;
    return frame;
}

void hub_answer(struct hub *h, struct browser_conn *c, uint32_t re,
                enum baton_status status, const char *message)
{
    Pb__RelayFrame frame = answer_of(re, status, message);
    if (message == hub_no_tab) {
        frame.refusal = PB__REFUSAL__REFUSAL_NO_TAB;
    }
    if (re != 0) {
        (void)hub_send(h, c, HUB_CONTROL, &frame);
    }
}

void hub_answer_too_long(struct hub *h, struct browser_conn *c, uint32_t re,
                         enum baton_status status, const char *message)
{
    Pb__RelayFrame frame = answer_of(re, status, message);
    frame.refusal = PB__REFUSAL__REFUSAL_BYTES;
    if (re != 0) {
        (void)hub_send(h, c, HUB_CONTROL, &frame);
    }
}

bool hub_reply_is_too_long(const struct baton_reply *r)
{
    return r->reason == REASON_STATE_BYTES || r->reason == REASON_VALUE_BYTES ||
           r->reason == REASON_MESSAGE_BYTES;
}

void hub_broadcast(struct hub *h, const Pb__RelayFrame *frame)
{
    /* Ids above connections_max are memberships in rooms. They need no GoAway,
     * because they move with their device's real connection. */
    const hub_conn last = frame->body_case == PB__RELAY_FRAME__BODY_GO_AWAY
                              ? h->o.connections_max
                              : h->ids_n;
    struct packet *p = hub_packet(&frame->base);
    for (hub_conn id = 1; id <= last; id++) {
        if (h->conns[id] != NULL && h->conns[id]->group != NULL) {
            (void)hub_send_packet(h, h->conns[id], HUB_CONTROL, p);
        }
    }
    hub_packet_drop(p);
}

/* Returns the first class with a frame. HUB_KEPT has no fixed rank: it comes
 * right after the class that matches its most urgent message. For example, one
 * urgent kept message is sent right after HUB_URGENT, together with all kept
 * messages that were queued before it. */
static enum hub_class next_class(const struct outbox *o)
{
    enum hub_class kept_after = HUB_BULK;
    if (o->kept_urgent > 0) {
        kept_after = HUB_URGENT;
    } else if (o->lists[HUB_KEPT].n > o->kept_bulk) {
        kept_after = HUB_NORMAL;
    }
    enum hub_class class = HUB_CONTROL;
    while (o->lists[class].n == 0 && class != kept_after) {
        class ++;
    }
    return o->lists[class].n > 0 ? class : HUB_KEPT;
}

struct packet *hub_queue_take(struct hub *h, struct browser_conn *c,
                              bool *out_made_space)
{
    struct outbox *o = c->out;
    const enum hub_class class = next_class(o);
    /* Not hub_has_space(): extra space may have appeared unnoticed. */
    const bool was_full = o->lists[class].bytes >= hub_share_of(h, class);
    struct packet *p = pop_frame(o, class);
    if (is_direct(class)) {
        count_direct(h, c);
    }
    if (class == HUB_KEPT) {
        h->queued_kept_bytes -= p->n;
        o->kept_urgent -= p->urgency == PB__URGENCY__URGENCY_URGENT;
        o->kept_bulk -= p->urgency == PB__URGENCY__URGENCY_BULK;
    }
    if (p->revision != 0) {
        c->written_revision = p->revision;
        c->has_own_cursor = true;
    }
    drop_if_empty(c);
    *out_made_space = was_full && hub_has_space(h, c, class);
    return p;
}

/* --- closing -------------------------------------------------------------- */

/* A close ends no term, since the tabs may reconnect. If they don't, this last
 * frame has told them why their rights run out. It passes the queue's limits.
 */
static void send_why(struct hub *h, struct browser_conn *c)
{
    Pb__RelayFrame frame = PB__RELAY_FRAME__INIT;
    frame.why = hub_conn_why(c, hub_conn_end_reason(h, c));
    if (frame.why[0] != '\0' && c->tabs != NULL) {
        c->out = with_space(c->out);
        push_frame(c->out, HUB_CONTROL, hub_packet(&frame.base));
    }
}

static void close_one(struct hub *h, struct browser_conn *c, Pb__CloseCode code,
                      const char *why)
{
    if (!conn_is_closing(c)) {
        c->closing = (uint16_t)code;
        c->close_reason = strdup(why);
        send_why(h, c);
        heap_drop(&h->timers, &c->timer);
        hub_make_ready(h, c);
    }
}

void hub_conn_close(struct hub *h, struct browser_conn *c, Pb__CloseCode code,
                    const char *why)
{
    ASSERT(code != PB__CLOSE_CODE__CLOSE_NONE);
    h->counts.closed_rate +=
        code == PB__CLOSE_CODE__CLOSE_RATE && !conn_is_closing(c);
    close_one(h, c, code, why);
    for (struct membership *m = hub_first_member(c); m != NULL; m = m->next) {
        close_one(h, m->inner, code, why);
    }
}

bool hub_charge_device(struct hub *h, struct browser_conn *c)
{
    if (rate_pay(&c->rate, h->now_ms, h->o.messages_per_second)) {
        return true;
    }
    hub_conn_close(h, c, PB__CLOSE_CODE__CLOSE_RATE,
                   "too many messages at once");
    return false;
}

/* A frame in a room counts for the member's own user, so that joining rooms
 * doesn't multiply the limit. */
bool hub_charge_user(struct hub *h, struct browser_conn *c)
{
    struct hub_group *user = c->is_member ? c->member->outer->group : c->group;
    if (rate_pay(&user->rate, h->now_ms, h->o.user_messages_per_second)) {
        return true;
    }
    hub_conn_close(h, c, PB__CLOSE_CODE__CLOSE_RATE,
                   "too many messages of this user at once");
    return false;
}
