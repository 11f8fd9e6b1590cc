#include "relay/hub/visits/hub_visit.h"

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

struct hub_visit *hub_visit_open(struct hub *h, const char *namespace_name,
                                 const char *group)
{
    struct hub_visit *v = hub_alloc(sizeof *v);
    do {
        h->random++;
        const uint64_t bits =
            XXH3_64bits_withSeed(&h->random, sizeof h->random, h->o.seed);
        v->number = (bits >> (64 - NUMBER_BITS)) | 1;
    } while (map_get(&h->visits, v->number) != NULL);
    v->room = hub_room_get(h, namespace_name, group);
    map_put(&h->visits, v->number, v);
    return v;
}

void hub_visit_close(struct hub *h, struct hub_visit *v)
{
    (void)map_take(&h->visits, v->number, v);
    hub_room_drop(h, v->room);
    if (v->answer != NULL) {
        hub_packet_drop(v->answer);
    }
    free(v);
}

const struct view_group *hub_visit_group(const struct hub_visit *v)
{
    return group_ready(v->room->group) ? v->room->group : NULL;
}

/* --- messages ------------------------------------------------------------- */

bool hub_visit_reaches(struct hub *h, const struct hub_visit *v,
                       Pb__KeptMessage m, bool asks)
{
    Pb__Delivery d = *m.delivery;
    d.request = asks ? v->number : 0;
    m.delivery = &d;
    hub_find_receivers(h, v->room, &m);
    return h->receivers_n > 0;
}

void hub_visit_send(struct hub *h, struct hub_visit *v, Pb__KeptMessage m,
                    bool asks)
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
    hub_step(h, "sent", &d, 0);
    hub_send_live(h, v->room, &m, (struct asker){.visit = v->number});
}

const Pb__Delivery *hub_visit_answer(struct hub *h, const struct hub_visit *v)
{
    if (v->answer == NULL) {
        return NULL;
    }
    const struct bytes encoded = {v->answer->data, v->answer->n};
    return (const Pb__Delivery *)hub_unpack(h, &pb__delivery__descriptor,
                                            encoded);
}

/* Mails a delivery that is for no session. `asker` learns whether it left. */
static void post(struct hub *h, const struct hub_room *r, uint64_t lease,
                 Pb__MailDelivery *there, struct asker asker)
{
    struct receipt *receipt = hub_alloc(sizeof *receipt);
    receipt->asker = asker;
    hub_post_delivery(h, r, lease, there, receipt);
}

bool hub_visit_reply(struct hub *h, const struct hub_room *r,
                     const Pb__KeptMessage *m, struct asker asker)
{
    const size_t start_n = strlen(ADDRESS_START);
    uint64_t lease = 0;
    if (m->delivery->answers == 0 ||
        strncmp(m->to_tab, ADDRESS_START, start_n) != 0 ||
        !decimal_read_bytes(codec_text(m->to_tab + start_n), UINT64_MAX,
                            &lease)) {
        return false;
    }
    if (hub_visit_answered(h, r, m->delivery)) {
        hub_answer(h, hub_conn_of(h, asker.conn), asker.re, BATON_OK, "");
    } else if (lease == h->lease) {
        hub_answer(h, hub_conn_of(h, asker.conn), asker.re, BATON_NOT_FOUND,
                   "the backend doesn't wait for this answer any more");
    } else {
        Pb__MailDelivery there = PB__MAIL_DELIVERY__INIT;
        there.delivery = m->delivery;
        post(h, r, lease, &there, asker);
    }
    return true;
}

/* --- presence ------------------------------------------------------------- */

/* A relay answers a MailAsk with any number of mails. So a request for nobody
 * follows it: mail stays in order, and that request's bounce marks the end. */
static void ask_relay(struct hub *h, const struct hub_visit *v, uint64_t lease)
{
    Pb__MailAsk ask = PB__MAIL_ASK__INIT;
    Pb__RelayMail mail = hub_mail_about(h, v->room);
    mail.mail_case = PB__RELAY_MAIL__MAIL_ASK;
    mail.ask = &ask;
    struct packet *p = hub_packet(&mail.base);
    hub_post(h, lease, p, NULL);
    hub_packet_drop(p);

    Pb__Delivery d = PB__DELIVERY__INIT;
    d.request = v->number;
    Pb__MailDelivery there = PB__MAIL_DELIVERY__INIT;
    there.delivery = &d;
    there.bounce = true;
    post(h, v->room, lease, &there, (struct asker){.visit = v->number});
}

void hub_visit_gather(struct hub *h, struct hub_visit *v)
{
    ASSERT(v->awaited_n == 0);
    hub_find_relays(h, v->room);
    v->asks = true;
    v->awaited_n = h->receivers_n;
    for (uint32_t i = 0; i < h->receivers_n; i++) {
        ask_relay(h, v, h->receivers[i].lease);
    }
}

bool hub_visit_view(struct hub *h, const struct hub_visit *v,
                    struct views_cursor *at, const Pb__View **out)
{
    return views_since(h->views, v->room->group, at, out);
}
