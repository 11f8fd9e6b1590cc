/* Defers a connection's messages until the relay can route them. A page may
 * send at once, even inside its hello. But the relay needs the group's state to
 * find the receivers, and the tab's session to check that the sender leads.
 * Each tab's messages keep their order. hub_messages.h tells the story. */
#include <stdlib.h>

#include "relay/hub/hub_inner.h"

/* The browser's library queues this many messages while it is offline, and may
 * send them all when it connects. */
#define DEFERRED_MAX 1000

struct deferred_message {
    struct deferred_message *next;
    struct packet *send; /* an encoded TabSend */
    struct correlation correlation;
    uint32_t re;    /* id of the frame to answer; 0: none */
    uint32_t tab;   /* the client's number for the sending tab */
    bool as_leader; /* the message names an epoch */
    bool in_hello;  /* so the rate limits haven't counted it yet */
    bool needs_group;
};

static struct deferred_message *make_message(const Pb__TabSend *send)
{
    struct deferred_message *m = hub_alloc(sizeof *m);
    m->send = hub_packet(&send->base);
    m->tab = send->tab;
    m->as_leader = send->epoch != 0;
    m->needs_group = hub_message_needs_group(send);
    return m;
}

static void free_message(struct deferred_message *m)
{
    hub_packet_drop(m->send);
    free(m);
}

void hub_deferred_fini(struct browser_conn *c)
{
    while (c->deferred != NULL) {
        struct deferred_message *m = c->deferred;
        c->deferred = m->next;
        free_message(m);
    }
}

uint32_t hub_deferred_count(const struct browser_conn *c)
{
    uint32_t n = 0;
    for (const struct deferred_message *m = c->deferred; m != NULL;
         m = m->next) {
        n++;
    }
    return n;
}

/* True if a message of the tab waits before `end`, or anywhere if `end` is
 * NULL. */
static bool has_earlier(const struct browser_conn *c, uint32_t tab,
                        const struct deferred_message *end)
{
    const struct deferred_message *m = c->deferred;
    while (m != end && m->tab != tab) {
        m = m->next;
    }
    return m != end;
}

void hub_deferred_add_hello(struct browser_conn *c, const Pb__TabHello *hello)
{
    ASSERT(c->deferred == NULL);
    struct deferred_message **at = &c->deferred;
    for (size_t i = 0; i < hello->n_sends; i++) {
        *at = make_message(hello->sends[i]);
        (*at)->in_hello = true;
        at = &(*at)->next;
    }
}

/* True if the group's state should come soon, because the tab has got a session
 * or the watch, the namespace's stream of events from the cluster, is running.
 * Otherwise the cluster may be unreachable, and a quick refusal serves the
 * sender better than a long wait. */
static bool may_wait(const struct hub *h, const struct browser_conn *c,
                     uint32_t tab)
{
    const struct tab *t = hub_tab_of(c, tab);
    const struct hub_namespace *ns = c->group->ns;
    return t != NULL && ns->watch != 0 &&
           (tab_is_attached(&t->state) || (ns->synced && !h->stale));
}

static bool must_defer(const struct hub *h, const struct browser_conn *c,
                       const Pb__TabSend *send)
{
    /* Such a message could be routed at any time, so it would overtake the
     * deferred messages of its tab. */
    if (!hub_message_needs_group(send) && hub_tab_of(c, send->tab) != NULL &&
        has_earlier(c, send->tab, NULL)) {
        return true;
    }
    if (!may_wait(h, c, send->tab)) {
        return false;
    }
    /* Even if the group is known, the message must not overtake deferred
     * messages of its tab that are about to be sent: those that wait only until
     * the client has got the group's state (has_view), or whose tab has its
     * session by now. */
    const bool follows_deferred =
        has_earlier(c, send->tab, NULL) &&
        (!c->has_view || tab_is_attached(&hub_tab_of(c, send->tab)->state));
    return !group_ready(c->group->cached) || follows_deferred;
}

bool hub_deferred_add(struct hub *h, struct browser_conn *c,
                      const Pb__TabSend *send, uint32_t re)
{
    if (!must_defer(h, c, send)) {
        return false;
    }
    uint64_t bytes = 0;
    uint32_t n = 0;
    struct deferred_message **at = &c->deferred;
    for (; *at != NULL; at = &(*at)->next) {
        bytes += (*at)->send->n;
        n++;
    }
    if (n >= DEFERRED_MAX ||
        (n > 0 && bytes + send->data.len > h->o.queue_bytes)) {
        hub_answer(h, c, re, BATON_BUSY,
                   "too many messages wait until this relay knows the group: "
                   "try again");
        if (send->keep) {
            hub_order_refused(c);
        }
        return true;
    }
    *at = make_message(send);
    (*at)->re = re;
    (*at)->correlation = h->correlation;
    return true;
}

static bool must_wait(const struct hub *h, const struct browser_conn *c,
                      const struct deferred_message *m)
{
    if (!c->has_view) {
        /* A hello's messages get no answer, so a refusal would lose them
         * silently. Other messages wait only while the group's state should
         * come soon, or to stay in order. */
        return m->in_hello || may_wait(h, c, m->tab) ||
               (!m->needs_group && has_earlier(c, m->tab, m));
    }
    /* A leader's message waits for its tab's session. Later messages of that
     * tab wait behind it to stay in order. */
    const struct tab *t = hub_tab_of(c, m->tab);
    return t != NULL && !tab_is_attached(&t->state) &&
           (m->as_leader || has_earlier(c, m->tab, m));
}

static void send_now(struct hub *h, struct browser_conn *c,
                     const struct deferred_message *m)
{
    /* The message needs its own arena, because delivery reuses the hub's.
     * Decoded fields take several times their encoded size. */
    const size_t n = 4096 + 16 * (size_t)m->send->n;
    uint8_t *memory = malloc(n);
    ASSERT(memory != NULL);
    struct arena a;
    arena_init(&a, memory, n);
    const Pb__TabSend *send = (const Pb__TabSend *)codec_decode(
        &pb__tab_send__descriptor, (struct bytes){m->send->data, m->send->n},
        &a);
    if (send != NULL) {
        const struct correlation before = h->correlation;
        h->correlation = m->correlation;
        hub_message_route(h, c, send, m->re);
        h->correlation = before;
    }
    free(memory);
}

void hub_deferred_send(struct hub *h, struct browser_conn *c)
{
    struct deferred_message **at = &c->deferred;
    while (*at != NULL && !conn_is_closing(c)) {
        struct deferred_message *m = *at;
        if (must_wait(h, c, m)) {
            at = &m->next;
            continue;
        }
        *at = m->next;
        /* A hello's message is dropped if it exceeds a rate limit. */
        if (!m->in_hello ||
            (hub_charge_device(h, c) && hub_charge_user(h, c))) {
            send_now(h, c, m);
        }
        free_message(m);
    }
}
