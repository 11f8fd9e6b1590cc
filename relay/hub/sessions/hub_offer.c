/* Offers a tab the lead. The offer is repeated after a reconnect until its
 * deadline, because an unanswered offer costs the tab a cooldown. */
#include "relay/hub/hub_inner.h"

/* Does nothing for a disconnected tab; it may reconnect in time. */
static void tell(struct hub *h, const struct tab *t, Pb__Level level)
{
    const struct lead *l = &t->lead[level - 1];
    if (t->conn == NULL || l->offer == 0 || h->now_ms >= l->offer_until_ms) {
        return;
    }
    Pb__Offer offer = PB__OFFER__INIT;
    offer.tab = t->number;
    offer.level = level;
    offer.offer = l->offer;
    offer.deadline_ms =
        (uint32_t)min_u64(l->offer_until_ms - h->now_ms, UINT32_MAX);
    Pb__RelayFrame frame = PB__RELAY_FRAME__INIT;
    frame.body_case = PB__RELAY_FRAME__BODY_OFFER;
    frame.offer = &offer;
    (void)hub_send(h, t->conn, HUB_CONTROL, &frame);
}

void hub_offered(struct hub *h, struct tab *t, Pb__Level level,
                 const struct baton_event *e)
{
    struct lead *l = hub_lead_of(t, level);
    l->offer = e->epoch;
    l->offer_until_ms = h->now_ms + e->deadline_ms;
    tell(h, t, level);
}

void hub_offer_again(struct hub *h, const struct tab *t)
{
    tell(h, t, PB__LEVEL__LEVEL_DEVICE);
    tell(h, t, PB__LEVEL__LEVEL_GROUP);
}
