/* Notes in a subscription what has become of its mail. */
#include <stdio.h>

#include "relay/hub/hub_inner.h"
#include "relay/hub/messages/hub_subscription.h"

static void fail(struct hub_subscription *v, enum baton_status status,
                 const char *message)
{
    v->status = status;
    (void)snprintf(v->message, sizeof v->message, "%s", message);
}

void hub_subscription_sent(struct hub *h, uint64_t number,
                           enum baton_status status, const char *message)
{
    struct hub_subscription *v = map_get(&h->messages.subscriptions, number);
    if (v == NULL || v->awaited_n == 0) {
        return;
    }
    if (status != BATON_OK) {
        fail(v, status, message);
    }
    v->awaited_n -= status != BATON_OK || !v->asks;
}

bool hub_subscription_answered(struct hub *h, const struct hub_group *g,
                               const Pb__Delivery *d)
{
    struct hub_subscription *v =
        d->answers == 0 ? NULL
                        : map_get(&h->messages.subscriptions, d->answers);
    if (v == NULL || v->group != g || !v->asks || v->awaited_n == 0) {
        return false;
    }
    v->awaited_n--;
    if (v->answer == NULL) {
        v->answer = hub_packet(&d->base);
    }
    return true;
}

void hub_subscriptions_refused(struct hub *h, const struct hub_namespace *s,
                               const char *message)
{
    for (uint32_t i = 0; i < h->messages.subscriptions.size; i++) {
        struct hub_subscription *v = h->messages.subscriptions.entries[i].value;
        if (v != NULL && v->group->ns == s && v->awaited_n == 0) {
            fail(v, BATON_NOT_ALLOWED, message);
        }
    }
}
