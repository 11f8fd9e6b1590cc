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

/* A page normally writes only after it has read the Welcome, the answer to this
 * hello. So `since` can start at the present revision. But messages inside the
 * hello (n_sends) are older, and may have waited long for a paused relay. With
 * such messages, `since` starts at 0, which proves nothing. */
void hub_order_hello(struct browser_conn *c, const Pb__TabHello *hello)
{
    c->order.since = hello->n_sends == 0 ? group_revision(c->group->cached) : 0;
}

void hub_order_ping(struct browser_conn *c)
{
    struct conn_order *o = &c->order;
    /* An awaited ping isn't replaced. Otherwise a client whose echoes lag by a
     * whole interval would never prove anything. */
    if (o->ping == 0) {
        o->ping = c->pings;
        o->ping_since = max_u64(o->since, group_revision(c->group->cached));
    }
}

bool hub_order_echo(struct browser_conn *c, uint32_t seq)
{
    struct conn_order *o = &c->order;
    if (o->ping == 0 || seq < o->ping) {
        return false;
    }
    o->ping = 0;
    o->paused = false;
    o->since = o->ping_since;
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

struct queue_order hub_order_begin(const struct hub *h,
                                   const struct browser_conn *c)
{
    /* `source` identifies the connection to the cluster. The random seed keeps
     * the sources of different relays apart. Source 0 is reserved for clients
     * that number their own writes. */
    return (struct queue_order){.source = max_u64(h->o.seed + c->serial, 1),
                                .since = c->order.since,
                                .awaits_echo = c->order.paused};
}

Pb__WriteOrder *hub_order_of(struct hub *h, const struct queue_order *o,
                             struct client_order client)
{
    Pb__WriteOrder *order = &h->shared.op.order;
    pb__write_order__init(order);
    order->since = o->since;
    /* This is 0 unless the write was late repeatedly. It then lets the write
     * pass another connection that writes all the time (proto/order.h). */
    order->contend_until_ms = o->lateness.contend_until_ms;
    if (client.writer != 0 && client.sequence != 0) {
        order->writer = client.writer;
        order->sequence = client.sequence;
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

void hub_order_late(struct hub *h, struct browser_conn *c,
                    struct queue_order *o, const struct baton_reply *r)
{
    ASSERT(r->reason == REASON_WRITE_LATE);
    order_note_late(&o->lateness, r->detail);
    o->awaits_echo = true;
    hub_order_request_echo(h, c, r->revision);
}
