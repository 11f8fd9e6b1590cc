/* Keeps a write that was delayed at this relay from undoing a later write,
 * which the page has made through another relay. hub_order.h has an example.
 *
 * Each write carries a WriteOrder with `since`: the newest revision (position
 * in the cluster's log) at which the page provably used this connection. The
 * cluster answers WRITE_LATE if the device has written through another
 * connection after that. The proof is the page's echo of a ping: the page was
 * still here at the revision that the relay knew before the ping.
 *
 * A `writer` is the id of a series of writes, which `sequence` numbers. */
#include "relay/hub/state/hub_order.h"

#include "relay/hub/hub_inner.h"

/* A connection sends one burst of messages in this time, and further ones one
 * at a time. Other relays may be much farther from the cluster, or busy. */
#define BURST_MS 64

/* A page normally writes only after it has read the Welcome, the answer to this
 * hello. So `since` can start at the present revision. But messages inside the
 * hello (n_sends) are older, and may have waited long for a paused relay. With
 * such messages, `since` starts at 0, which proves nothing. */
void hub_order_hello(const struct hub *h, struct browser_conn *c,
                     const Pb__TabHello *hello)
{
    c->order.since = hello->n_sends == 0 ? group_revision(c->group->cached) : 0;
    c->order.used_ms = hello->n_sends == 0 ? h->now_ms : 0;
    c->order.began_ms = h->now_ms;
    c->order.has_former = hello->kept != NULL && hello->kept->stream != 0;
}

void hub_order_ping(const struct hub *h, struct browser_conn *c)
{
    struct conn_order *o = &c->order;
    /* An awaited ping isn't replaced. Otherwise a client whose echoes lag by a
     * whole interval would never prove anything. */
    if (o->ping == 0) {
        o->ping = c->pings;
        o->ping_since = max_u64(o->since, group_revision(c->group->cached));
        o->ping_used_ms = h->now_ms;
    }
}

bool hub_order_echo(struct browser_conn *c, uint32_t seq)
{
    struct conn_order *o = &c->order;
    if (seq >= o->refusal_ping) {
        o->refusal_ping = 0;
    }
    if (o->ping == 0 || seq < o->ping) {
        return false;
    }
    o->ping = 0;
    o->paused = false;
    o->since = o->ping_since;
    o->used_ms = o->ping_used_ms;
    return true;
}

void hub_order_request_echo(struct hub *h, struct browser_conn *c,
                            uint64_t revision)
{
    struct conn_order *o = &c->order;
    /* Unless the awaited ping proves enough, await the next ping instead, and
     * make it due now. */
    if (o->ping == 0 || o->ping_since < revision) {
        o->ping = c->pings + 1;
        o->ping_since = max_u64(o->since, revision);
        o->ping_used_ms = h->now_ms;
        c->next_ping_ms = h->now_ms;
        hub_conn_schedule(h, c);
    }
}

void hub_order_pause(struct hub *h, struct browser_conn *c, uint64_t revision)
{
    c->order.paused = true;
    /* The page must read the refusal of its message before its next write
     * starts. Only the echo of a ping behind that refusal proves this, so a
     * ping that is already under way no longer counts. */
    c->order.ping = 0;
    hub_order_request_echo(h, c, revision);
}

void hub_order_refused(struct browser_conn *c)
{
    c->order.refusal_ping = c->pings + 1;
}

bool hub_order_take_refusal(struct browser_conn *c)
{
    const bool unread = c->order.refusal_ping != 0;
    c->order.refusal_ping = 0;
    return unread;
}

static bool is_secured(const struct conn_order *o, uint64_t writer)
{
    for (size_t i = 0; i < min_u64(o->secured_n, SECURED_WRITERS_MAX); i++) {
        if (o->secured[i] == writer) {
            return true;
        }
    }
    return false;
}

bool hub_order_posted(struct browser_conn *c, struct queue_order *o,
                      uint64_t writer, const struct baton_reply *r)
{
    if (c == NULL || !c->order.has_former || is_secured(&c->order, writer)) {
        return false;
    }
    struct conn_order *conn = &c->order;
    if (reason_is_throttle(r->reason)) {
        /* A sole source can cost the client's next connection a round trip, so
         * a connection becomes one only when it meets a quota. */
        conn->is_sole = o->is_sole = true;
        return true;
    }
    /* A repeat, with detail 1, leaves no dedup record of this connection. */
    if (r->status == BATON_OK && r->detail == 0 &&
        (writer == 0 || o->is_sole)) {
        conn->secured[conn->secured_n++ % SECURED_WRITERS_MAX] = writer;
    }
    return false;
}

struct queue_order hub_order_begin(const struct hub *h,
                                   const struct browser_conn *c)
{
    /* `source` identifies the connection to the cluster. The random seed keeps
     * the sources of different relays apart. Source 0 is reserved for clients
     * that number their own writes. */
    return (struct queue_order){.source = max_u64(h->o.seed + c->serial, 1),
                                .since = c->order.since,
                                .used_ms = c->order.used_ms,
                                .awaits_echo = c->order.paused,
                                .is_sole = c->order.is_sole};
}

Pb__WriteOrder *hub_order_of(struct hub *h, const struct queue_order *o,
                             struct client_order client,
                             struct pipeline_place place)
{
    Pb__WriteOrder *order = &h->shared.op.order;
    pb__write_order__init(order);
    order->since = o->since;
    order->pipeline = place.position == 0 ? 0 : o->source;
    order->position = place.position;
    order->previous = place.previous;
    /* This is 0 unless the write was late repeatedly. It then lets the write
     * pass another connection that writes all the time (domain/order.h). */
    order->contend_until_ms =
        place.previous == 0 ? o->lateness.contend_until_ms : 0;
    order->rival = o->lateness.late_n > 0 ? o->rival : 0;
    if (client.writer != 0 && client.sequence != 0) {
        order->writer = client.writer;
        order->sequence = client.sequence;
        order->sole_source = o->is_sole && client.is_message ? o->source : 0;
        return order;
    }
    /* The page gives no numbers, so the relay numbers the write. The device
     * gets two series, because its messages and its keys need no common order.
     * order_name() hashes the kind and the device into the id of the series,
     * which is thus the same at every relay. */
    const char *kind = client.is_message ? ".baton/messages" : ".baton/keys";
    order->writer = order_name(order_name(0, kind), client.device);
    order->source = o->source;
    order->sequence = ++h->shared.op.writes_n;
    return order;
}

void hub_order_answered(const struct hub *h, const struct hub_group *g,
                        struct pipeline_place place,
                        const struct baton_reply *r)
{
    if (place.position != 0 && order_advances(r->status, r->reason)) {
        /* One catch-up read fetches no more than a send queue's share. */
        g->ns->pipelines = (struct pipeline_limits){
            h->lease, min_u64(r->epoch, hub_share_of(h, HUB_SHARED))};
    }
}

static uint32_t burst_bytes_of(uint32_t message_bytes)
{
    return message_bytes == 0
               ? 0
               : (uint32_t)max_u64(message_bytes, ORDER_MESSAGE_BYTES_MIN);
}

bool hub_order_may_follow(const struct hub *h, const struct hub_group *g,
                          const struct queue_order *o, uint32_t message_bytes)
{
    const struct pipeline_limits *limits = &g->ns->pipelines;
    if (h->lease == 0 || limits->lease != h->lease ||
        limits->burst_bytes == 0) {
        return false;
    }
    const uint32_t recent = h->now_ms < o->burst_until_ms ? o->burst_bytes : 0;
    return message_bytes == 0 ||
           max_u64(g->burst_bytes, recent) + burst_bytes_of(message_bytes) <=
               limits->burst_bytes;
}

struct pipeline_place hub_order_enter(const struct hub *h, struct hub_group *g,
                                      struct queue_order *o,
                                      uint32_t message_bytes)
{
    const uint32_t n = burst_bytes_of(message_bytes);
    if (h->now_ms >= o->burst_until_ms) {
        o->burst_until_ms = h->now_ms + BURST_MS;
        o->burst_bytes = 0;
    }
    o->burst_bytes += n;
    g->burst_bytes += n;
    return (struct pipeline_place){.burst_bytes = n};
}

void hub_order_leave(struct hub_group *g, struct pipeline_place place)
{
    ASSERT(g->burst_bytes >= place.burst_bytes);
    g->burst_bytes -= place.burst_bytes;
}

void hub_order_late(struct hub *h, struct browser_conn *c,
                    struct queue_order *o, const struct baton_reply *r)
{
    ASSERT(r->reason == REASON_WRITE_LATE);
    order_note_late(&o->lateness, r->detail);
    o->rival = r->id != 0 ? r->id : o->source;
    o->awaits_echo = true;
    hub_order_request_echo(h, c, r->revision);
}
