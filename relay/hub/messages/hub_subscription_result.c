/* Records results in a backend subscription, where the HTTP API polls for them:
 * a message has left, an answer has come, or the cluster has refused the
 * namespace. hub_subscription.h tells the story.
 *
 * hub_subscription.c calls hub_delivery.c, which reports its results here. As
 * one file, the two halves would make a circle of calls. */
#include <stdio.h>

#include "relay/hub/hub_inner.h"
#include "relay/hub/messages/hub_subscription.h"

static void fail(struct hub_subscription *sub, enum baton_status status,
                 const char *message)
{
    sub->status = status;
    (void)snprintf(sub->message, sizeof sub->message, "%s", message);
}

void hub_subscription_sent(struct hub *h, uint64_t number,
                           enum baton_status status, const char *message)
{
    struct hub_subscription *sub = map_get(&h->messages.subscriptions, number);
    if (sub == NULL || sub->awaited_n == 0) {
        return;
    }
    if (status != BATON_OK) {
        fail(sub, status, message);
    }
    /* A request that has left still awaits its answer. */
    const bool complete = status != BATON_OK || !sub->is_request;
    sub->awaited_n -= complete;
}

bool hub_subscription_answered(struct hub *h, const struct hub_group *g,
                               const Pb__Delivery *d)
{
    struct hub_subscription *sub =
        d->answers == 0 ? NULL
                        : map_get(&h->messages.subscriptions, d->answers);
    /* The group must match, so that no user can answer another user's
     * request. */
    if (sub == NULL || sub->group != g || !sub->is_request ||
        sub->awaited_n == 0) {
        return false;
    }
    sub->awaited_n--;
    if (sub->answer == NULL) {
        sub->answer = hub_packet(&d->base);
    }
    return true;
}

void hub_subscriptions_refused(struct hub *h, const struct hub_namespace *ns,
                               const char *message)
{
    for (uint32_t i = 0; i < h->messages.subscriptions.size; i++) {
        struct hub_subscription *sub =
            h->messages.subscriptions.entries[i].value;
        if (sub != NULL && sub->group->ns == ns && sub->awaited_n == 0) {
            fail(sub, BATON_NOT_ALLOWED, message);
        }
    }
}
