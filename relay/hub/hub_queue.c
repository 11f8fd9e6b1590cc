/* Keeps each connection's outgoing frames within their limits, and chooses the
 * frame to send next. It also closes connections that read too slowly or send
 * too fast. hub_queue.h describes the classes of frames and their limits. */
#include "relay/hub/hub_queue.h"

#include <stdlib.h>
#include <string.h>

#include "relay/hub/hub_inner.h"

/* One long message can fill a class's whole share. So a few messages may exceed
 * the share if their average size is above LONG_BYTES. */
#define LONG_BYTES        8192
#define LONG_MESSAGES_MAX 4
/* For a slow link, the edge (the code for sockets) *holds back* frames: it
 * leaves them in this queue. Direct (not stored) messages of one urgency may
 * wait up to this many times queue_bytes, and a user's messages up to the
 * user's share of HOLD_BACK_BYTES. The queue accepts a quarter more, for the
 * time until the edge takes them. */
#define HOLD_BACK_QUEUES 4
#define HOLD_BACK_BYTES  (128u << 20)
/* This many Views may wait before they merge, and one more for every
 * TABS_PER_VIEW tabs. Merging replaces them with a View that may list all the
 * group's devices, so a large group needs more Views to gain from it. */
#define VIEWS_MIN     4
#define TABS_PER_VIEW 4

void hub_queues_init(struct hub *h)
{
    resource_init(&h->direct_bytes,
                  share_among_users(HOLD_BACK_BYTES + HOLD_BACK_BYTES / 4));
}

void hub_make_ready(struct hub *h, struct browser_conn *c)
{
    if (c->ready) {
        return;
    }
    if (h->ready_n == h->ready_size) {
        uint32_t size = h->ready_size == 0 ? 64 : h->ready_size * 2;
        hub_conn *made = hub_alloc(size * sizeof *made);
        if (h->ready_n > 0) {
            memcpy(made, h->ready, h->ready_n * sizeof *made);
        }
        free(h->ready);
        h->ready = made;
        h->ready_size = size;
    }
    c->ready = true;
    h->ready[h->ready_n] = c->id;
    h->ready_n++;
}

static void clear_class(struct outbox *o, enum hub_class class)
{
    while (o->first[class] != NULL) {
        struct outgoing *gone = o->first[class];
        o->first[class] = gone->next;
        hub_packet_drop(gone->packet);
        free(gone);
    }
    o->last[class] = NULL;
    o->bytes[class] = 0;
    o->frames[class] = 0;
}

static bool is_direct(enum hub_class class)
{
    return class == HUB_URGENT || class == HUB_NORMAL || class == HUB_BULK;
}

uint64_t hub_queue_direct_bytes(const struct outbox *o)
{
    return o == NULL ? 0
                     : (uint64_t)o->bytes[HUB_URGENT] + o->bytes[HUB_NORMAL] +
                           o->bytes[HUB_BULK];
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

void hub_queue_clear(struct browser_conn *c)
{
    resource_release(&c->direct_bytes);
    if (c->out != NULL) {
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
    for (int i = 0; i < HUB_CLASSES; i++) {
        if (c->out->first[i] != NULL) {
            return;
        }
    }
    free(c->out);
    c->out = NULL;
}

void hub_queue_drop_updates(struct browser_conn *c)
{
    struct outbox *o = c->out;
    if (o == NULL) {
        return;
    }
    o->last[HUB_SHARED] = NULL;
    for (struct outgoing **at = &o->first[HUB_SHARED]; *at != NULL;) {
        struct outgoing *entry = *at;
        if (entry->packet->replaceable) {
            *at = entry->next;
            o->bytes[HUB_SHARED] -= entry->packet->n;
            o->frames[HUB_SHARED]--;
            hub_packet_drop(entry->packet);
            free(entry);
        } else {
            o->last[HUB_SHARED] = entry;
            at = &entry->next;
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
    return c->out == NULL || c->out->bytes[class] < hub_share_of(h, class);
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
        c->out->frames[HUB_PRESENCE] <=
            VIEWS_MIN + group_tabs_n(c->group->cached) / TABS_PER_VIEW) {
        return false;
    }
    const struct outgoing *entry = c->out->first[HUB_PRESENCE];
    while (entry != NULL && entry->packet->replaceable) {
        entry = entry->next;
    }
    if (entry == NULL) {
        drop_views(c);
    }
    return entry == NULL;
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
        (uint32_t)max_u64(o->bytes[HUB_NORMAL], o->bytes[HUB_BULK]);
    return o->first[HUB_CONTROL] != NULL || o->first[HUB_URGENT] != NULL ||
           (most > 0 && !may_hold_back(h, c, most));
}

/* True if the class takes a frame of `n` bytes; an empty class takes any. If
 * the class is full, this applies its rule (hub_queue.h), which may free the
 * outbox. */
static bool accepts_frame(struct hub *h, struct browser_conn *c,
                          enum hub_class class, uint32_t n)
{
    struct outbox *o = c->out;
    const uint32_t share = hub_share_of(h, class);
    /* The edge paces a client that knows Mark frames, which serve to measure
     * its link. Such a client gets the extra space at once, because a burst may
     * come before the edge can hold it back. */
    const bool paced =
        o->held_back || conn_has_feature(c, PB__FEATURE__FEATURE_MARKS);
    if (o->first[class] == NULL || o->bytes[class] + n <= share ||
        (paced && is_direct(class) &&
         fits_extra_space(h, c, o->bytes[class] + n))) {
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
        if (o->frames[class] < LONG_MESSAGES_MAX &&
            o->bytes[class] + n > (o->frames[class] + 1) * LONG_BYTES) {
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
    if (conn_is_closing(c)) {
        return false;
    }
    if (c->out == NULL) {
        c->out = hub_alloc(sizeof *c->out);
    }
    if (!accepts_frame(h, c, class, p->n)) {
        return false;
    }
    struct outgoing *entry = hub_alloc(sizeof *entry);
    entry->packet = p;
    p->refs++;
    struct outbox *o = c->out;
    if (o->last[class] == NULL) {
        o->first[class] = entry;
    } else {
        o->last[class]->next = entry;
    }
    o->last[class] = entry;
    o->bytes[class] += p->n;
    o->frames[class]++;
    count_direct(h, c);
    if (class == HUB_KEPT) {
        o->kept_urgent += p->urgency == PB__URGENCY__URGENCY_URGENT;
        o->kept_bulk += p->urgency == PB__URGENCY__URGENCY_BULK;
    }
    hub_make_ready(h, c);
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
    } else if (o->frames[HUB_KEPT] > o->kept_bulk) {
        kept_after = HUB_NORMAL;
    }
    enum hub_class class = HUB_CONTROL;
    while (o->first[class] == NULL && class != kept_after) {
        class ++;
    }
    return o->first[class] != NULL ? class : HUB_KEPT;
}

struct packet *hub_queue_take(struct hub *h, struct browser_conn *c,
                              bool *out_made_space)
{
    struct outbox *o = c->out;
    const enum hub_class class = next_class(o);
    const bool had_space = hub_has_space(h, c, class);
    struct outgoing *first = o->first[class];
    ASSERT(first != NULL);
    struct packet *p = first->packet;
    o->first[class] = first->next;
    o->last[class] = first->next == NULL ? NULL : o->last[class];
    o->bytes[class] -= p->n;
    o->frames[class]--;
    count_direct(h, c);
    if (class == HUB_KEPT) {
        o->kept_urgent -= p->urgency == PB__URGENCY__URGENCY_URGENT;
        o->kept_bulk -= p->urgency == PB__URGENCY__URGENCY_BULK;
    }
    free(first);
    c->written_revision = p->revision != 0 ? p->revision : c->written_revision;
    drop_if_empty(c);
    *out_made_space = !had_space && hub_has_space(h, c, class);
    return p;
}

/* --- closing -------------------------------------------------------------- */

static void close_one(struct hub *h, struct browser_conn *c, Pb__CloseCode code,
                      const char *why)
{
    if (!conn_is_closing(c)) {
        c->closing = (uint16_t)code;
        c->close_reason = strdup(why);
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
