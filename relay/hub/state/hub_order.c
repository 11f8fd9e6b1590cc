#include "relay/hub/state/hub_order.h"

#include "relay/hub/hub_inner.h"

/* A client writes after the Welcome, so it still uses the connection now. The
 * hello's own messages may have waited for a paused relay. */
void hub_order_hello(struct browser_conn *c, const Pb__TabHello *hello)
{
    c->order.since = hello->n_sends == 0 ? group_revision(c->group->cached) : 0;
}

void hub_order_ping(struct browser_conn *c)
{
    struct conn_order *o = &c->order;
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
    c->order.ping = 0; /* an earlier ping's echo wouldn't show that */
    hub_order_request_echo(h, c, revision);
}

struct writer_order hub_order_begin(const struct hub *h,
                                    const struct browser_conn *c)
{
    return (struct writer_order){.source = max_u64(h->o.seed + c->serial, 1),
                                 .since = c->order.since,
                                 .waits = c->order.paused};
}

Pb__WriteOrder *hub_order_of(struct hub *h, const struct writer_order *o,
                             struct told_order told)
{
    Pb__WriteOrder *order = &h->shared.op.order;
    pb__write_order__init(order);
    order->since = o->since;
    order->contend_until_ms = o->lateness.contend_until_ms;
    if (told.writer != 0 && told.sequence != 0) {
        order->writer = told.writer;
        order->sequence = told.sequence;
        return order;
    }
    const char *kind = told.is_message ? ".baton/messages" : ".baton/keys";
    order->writer = order_name(order_name(0, kind), told.device);
    order->source = o->source;
    order->sequence = ++h->shared.op.writes_n;
    return order;
}

void hub_order_late(struct hub *h, struct browser_conn *c,
                    struct writer_order *o, const struct baton_reply *r)
{
    ASSERT(r->reason == REASON_WRITE_LATE);
    order_note_late(&o->lateness, r->detail);
    o->waits = true;
    hub_order_request_echo(h, c, r->revision);
}
