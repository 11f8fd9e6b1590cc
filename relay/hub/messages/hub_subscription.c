/* Sends the backend's messages and requests to a group's tabs, routes the tabs'
 * answers back, and gathers presence from other relays. The HTTP API calls this
 * file; hub_subscription.h tells the story.
 *
 * *Mail* is a RelayMail to another relay, whose address is the id of its lease
 * at the cluster.
 *
 * A *subscription* keeps a group in the cache for the HTTP API, and collects
 * the results that the API polls for. All messages here go directly to
 * connected tabs. Their type is Pb__KeptMessage only because it holds a target
 * and a Delivery. */
#include "relay/hub/messages/hub_subscription.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <xxhash.h>

#include "relay/hub/hub_inner.h"
#include "util/text/digits.h"

/* With this relay's lease after it, this is the tab name that answers go to. */
#define ADDRESS_PREFIX "backend/"

struct hub_subscription *hub_subscription_open(struct hub *h,
                                               const char *namespace_name,
                                               const char *group)
{
    struct hub_subscription *sub = hub_alloc(sizeof *sub);
    /* Pages return the number in their answers, so it must fit a JavaScript
     * number. It is never 0, which means "no request". */
    do {
        h->random++;
        const uint64_t bits =
            XXH3_64bits_withSeed(&h->random, sizeof h->random, h->o.seed);
        sub->number = (bits >> (64 - HUB_ID_BITS)) | 1;
    } while (map_get(&h->messages.subscriptions, sub->number) != NULL);
    sub->group = hub_group_get(h, namespace_name, group);
    map_put(&h->messages.subscriptions, sub->number, sub);
    return sub;
}

void hub_subscription_close(struct hub *h, struct hub_subscription *sub)
{
    (void)map_take(&h->messages.subscriptions, sub->number, sub);
    hub_group_drop(h, sub->group);
    if (sub->answer != NULL) {
        hub_packet_drop(sub->answer);
    }
    free(sub);
}

const struct cached_group *
hub_subscription_group(const struct hub_subscription *sub)
{
    return group_ready(sub->group->cached) ? sub->group->cached : NULL;
}

/* --- messages ------------------------------------------------------------- */

bool hub_subscription_reaches(struct hub *h, const struct hub_subscription *sub,
                              Pb__KeptMessage m, bool is_request)
{
    Pb__Delivery d = *m.delivery;
    d.request = is_request ? sub->number : 0;
    m.delivery = &d;
    hub_find_receivers(h, sub->group, &m);
    return h->messages.receivers_n > 0;
}

void hub_subscription_send(struct hub *h, struct hub_subscription *sub,
                           Pb__KeptMessage m, bool is_request)
{
    char address[sizeof ADDRESS_PREFIX + 20]; /* a lease has up to 20 digits */
    Pb__Delivery d = *m.delivery;
    ASSERT(sub->awaited_n == 0);
    if (is_request) {
        (void)snprintf(address, sizeof address, ADDRESS_PREFIX "%" PRIu64,
                       h->lease);
        d.tab = address;
        d.request = sub->number;
    }
    m.delivery = &d;
    sub->is_request = is_request;
    sub->awaited_n = 1;
    hub_report_step(h, "sent", &d, 0);
    hub_report_backend_send(h, sub->group, &m);
    hub_send_direct(h, sub->group, &m,
                    (struct reply_address){.subscription = sub->number});
}

const Pb__Delivery *hub_subscription_answer(struct hub *h,
                                            const struct hub_subscription *sub)
{
    if (sub->answer == NULL) {
        return NULL;
    }
    const struct bytes encoded = {sub->answer->data, sub->answer->n};
    return (const Pb__Delivery *)hub_unpack(h, &pb__delivery__descriptor,
                                            encoded);
}

/* Mails a delivery that names no receiving session. `reply_to` learns whether
 * the mail has left; hub_delivery.c then frees the receipt. */
static void mail_with_receipt(struct hub *h, const struct hub_group *g,
                              uint64_t lease, Pb__MailDelivery *delivery,
                              struct reply_address reply_to)
{
    struct receipt *receipt = hub_alloc(sizeof *receipt);
    receipt->reply_to = reply_to;
    hub_mail_send_delivery(h, g, lease, delivery, receipt);
}

bool hub_subscription_reply(struct hub *h, const struct hub_group *g,
                            const Pb__KeptMessage *m,
                            struct reply_address reply_to)
{
    const size_t prefix_n = strlen(ADDRESS_PREFIX);
    uint64_t lease = 0;
    if (m->delivery->answers == 0 ||
        strncmp(m->to_tab, ADDRESS_PREFIX, prefix_n) != 0 ||
        !decimal_read_bytes(codec_text(m->to_tab + prefix_n), UINT64_MAX,
                            &lease)) {
        return false;
    }
    /* The subscription waits at this relay, or has stopped waiting here, or is
     * at the relay with `lease`. */
    if (hub_subscription_answered(h, g, m->delivery)) {
        hub_answer(h, hub_conn_of(h, reply_to.conn), reply_to.re, BATON_OK, "");
    } else if (lease == h->lease) {
        hub_answer(h, hub_conn_of(h, reply_to.conn), reply_to.re,
                   BATON_NOT_FOUND,
                   "the backend doesn't wait for this answer any more");
    } else {
        Pb__MailDelivery delivery = PB__MAIL_DELIVERY__INIT;
        delivery.delivery = m->delivery;
        mail_with_receipt(h, g, lease, &delivery, reply_to);
    }
    return true;
}

/* --- presence ------------------------------------------------------------- */

/* A relay answers a MailAsk with any number of mails, and marks none as the
 * last. So a request without receivers follows, which that relay returns as
 * undelivered. Mail stays in order, so this bounce marks the end. */
static void ask_for_presence(struct hub *h, const struct hub_subscription *sub,
                             uint64_t lease)
{
    Pb__MailAsk ask = PB__MAIL_ASK__INIT;
    Pb__RelayMail mail = hub_mail_about(h, sub->group);
    mail.mail_case = PB__RELAY_MAIL__MAIL_ASK;
    mail.ask = &ask;
    struct packet *p = hub_packet(&mail.base);
    hub_mail_send(h, lease, p, NULL);
    hub_packet_drop(p);

    Pb__Delivery d = PB__DELIVERY__INIT;
    d.request = sub->number;
    Pb__MailDelivery delivery = PB__MAIL_DELIVERY__INIT;
    delivery.delivery = &d;
    delivery.bounce = true;
    mail_with_receipt(h, sub->group, lease, &delivery,
                      (struct reply_address){.subscription = sub->number});
}

void hub_subscription_gather(struct hub *h, struct hub_subscription *sub)
{
    ASSERT(sub->awaited_n == 0);
    hub_find_relays(h, sub->group);
    sub->is_request = true;
    sub->awaited_n = h->messages.receivers_n;
    for (uint32_t i = 0; i < h->messages.receivers_n; i++) {
        ask_for_presence(h, sub, h->messages.receivers[i].lease);
    }
}

bool hub_subscription_view(struct hub *h, const struct hub_subscription *sub,
                           struct view_cursor *at, const Pb__View **out)
{
    return group_cache_since(h->cache, sub->group->cached, at, out);
}
