#include "relay/hub/messages/hub_subscription.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <xxhash.h>

#include "proto/text/digits.h"
#include "relay/hub/hub_inner.h"

#define ADDRESS_START "backend/"
/* JavaScript's numbers have this many bits */
#define NUMBER_BITS 53

struct hub_subscription *hub_subscription_open(struct hub *h,
                                               const char *namespace_name,
                                               const char *group)
{
    struct hub_subscription *v = hub_alloc(sizeof *v);
    do {
        h->random++;
        const uint64_t bits =
            XXH3_64bits_withSeed(&h->random, sizeof h->random, h->o.seed);
        v->number = (bits >> (64 - NUMBER_BITS)) | 1;
    } while (map_get(&h->messages.subscriptions, v->number) != NULL);
    v->group = hub_group_get(h, namespace_name, group);
    map_put(&h->messages.subscriptions, v->number, v);
    return v;
}

void hub_subscription_close(struct hub *h, struct hub_subscription *v)
{
    (void)map_take(&h->messages.subscriptions, v->number, v);
    hub_group_drop(h, v->group);
    if (v->answer != NULL) {
        hub_packet_drop(v->answer);
    }
    free(v);
}

const struct cached_group *
hub_subscription_group(const struct hub_subscription *v)
{
    return group_ready(v->group->cached) ? v->group->cached : NULL;
}

/* --- messages ------------------------------------------------------------- */

bool hub_subscription_reaches(struct hub *h, const struct hub_subscription *v,
                              Pb__KeptMessage m, bool asks)
{
    Pb__Delivery d = *m.delivery;
    d.request = asks ? v->number : 0;
    m.delivery = &d;
    hub_find_receivers(h, v->group, &m);
    return h->messages.receivers_n > 0;
}

void hub_subscription_send(struct hub *h, struct hub_subscription *v,
                           Pb__KeptMessage m, bool asks)
{
    char address[sizeof ADDRESS_START + 20];
    Pb__Delivery d = *m.delivery;
    ASSERT(v->awaited_n == 0);
    if (asks) {
        (void)snprintf(address, sizeof address, ADDRESS_START "%" PRIu64,
                       h->lease);
        d.tab = address;
        d.request = v->number;
    }
    m.delivery = &d;
    v->asks = asks;
    v->awaited_n = 1;
    hub_report_step(h, "sent", &d, 0);
    hub_send_direct(h, v->group, &m,
                    (struct reply_address){.subscription = v->number});
}

const Pb__Delivery *hub_subscription_answer(struct hub *h,
                                            const struct hub_subscription *v)
{
    if (v->answer == NULL) {
        return NULL;
    }
    const struct bytes encoded = {v->answer->data, v->answer->n};
    return (const Pb__Delivery *)hub_unpack(h, &pb__delivery__descriptor,
                                            encoded);
}

/* Mails a delivery that is for no session. `reply_to` learns whether it left.
 */
static void post(struct hub *h, const struct hub_group *g, uint64_t lease,
                 Pb__MailDelivery *there, struct reply_address reply_to)
{
    struct receipt *receipt = hub_alloc(sizeof *receipt);
    receipt->reply_to = reply_to;
    hub_mail_send_delivery(h, g, lease, there, receipt);
}

bool hub_subscription_reply(struct hub *h, const struct hub_group *g,
                            const Pb__KeptMessage *m,
                            struct reply_address reply_to)
{
    const size_t start_n = strlen(ADDRESS_START);
    uint64_t lease = 0;
    if (m->delivery->answers == 0 ||
        strncmp(m->to_tab, ADDRESS_START, start_n) != 0 ||
        !decimal_read_bytes(codec_text(m->to_tab + start_n), UINT64_MAX,
                            &lease)) {
        return false;
    }
    if (hub_subscription_answered(h, g, m->delivery)) {
        hub_answer(h, hub_conn_of(h, reply_to.conn), reply_to.re, BATON_OK, "");
    } else if (lease == h->lease) {
        hub_answer(h, hub_conn_of(h, reply_to.conn), reply_to.re,
                   BATON_NOT_FOUND,
                   "the backend doesn't wait for this answer any more");
    } else {
        Pb__MailDelivery there = PB__MAIL_DELIVERY__INIT;
        there.delivery = m->delivery;
        post(h, g, lease, &there, reply_to);
    }
    return true;
}

/* --- presence ------------------------------------------------------------- */

/* A relay answers a MailAsk with any number of mails. So a request for nobody
 * follows it: mail stays in order, and that request's bounce marks the end. */
static void ask_relay(struct hub *h, const struct hub_subscription *v,
                      uint64_t lease)
{
    Pb__MailAsk ask = PB__MAIL_ASK__INIT;
    Pb__RelayMail mail = hub_mail_about(h, v->group);
    mail.mail_case = PB__RELAY_MAIL__MAIL_ASK;
    mail.ask = &ask;
    struct packet *p = hub_packet(&mail.base);
    hub_mail_send(h, lease, p, NULL);
    hub_packet_drop(p);

    Pb__Delivery d = PB__DELIVERY__INIT;
    d.request = v->number;
    Pb__MailDelivery there = PB__MAIL_DELIVERY__INIT;
    there.delivery = &d;
    there.bounce = true;
    post(h, v->group, lease, &there,
         (struct reply_address){.subscription = v->number});
}

void hub_subscription_gather(struct hub *h, struct hub_subscription *v)
{
    ASSERT(v->awaited_n == 0);
    hub_find_relays(h, v->group);
    v->asks = true;
    v->awaited_n = h->messages.receivers_n;
    for (uint32_t i = 0; i < h->messages.receivers_n; i++) {
        ask_relay(h, v, h->messages.receivers[i].lease);
    }
}

bool hub_subscription_view(struct hub *h, const struct hub_subscription *v,
                           struct view_cursor *at, const Pb__View **out)
{
    return group_cache_since(h->cache, v->group->cached, at, out);
}
