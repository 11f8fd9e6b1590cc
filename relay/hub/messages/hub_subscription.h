/* hub_subscription.h - lets the app's backend see a group and reach its tabs,
 * without a session there (docs/internals/adr/0037-backend-subscriptions.md).
 *
 *   open --> ready --> hub_subscription_send() or hub_subscription_gather() -->
 * awaited_n 0
 *
 * A subscription keeps its group watched. It has no timer: the caller
 * looks at it after each turn of the hub, and closes it when it likes.
 *
 * A page answers a request to the tab that asked. So a subscription's request
 * comes from the tab "backend/LEASE", which no real tab can be called. The
 * page's relay sends the answer to the relay with that lease. */
#ifndef RELAY_HUB_MESSAGES_HUB_SUBSCRIPTION_H
#define RELAY_HUB_MESSAGES_HUB_SUBSCRIPTION_H

#include "relay/hub/messages/hub_delivery.h"
#include "relay/hub/presence/group_cache.h"

/* The caller only reads the fields. */
struct hub_subscription {
    uint64_t number; /* random; its requests carry it */
    struct hub_group *group;
    bool asks;          /* its mail needs answers */
    uint32_t awaited_n; /* results that haven't come yet */
    /* Not OK: the cluster refused the namespace, or no tab got the message. */
    enum baton_status status;
    char message[BATON_MESSAGE_BYTES];
    struct packet *answer; /* for hub_subscription_answer() */
};

/* --- hub_subscription.c
 * ---------------------------------------------------------- */
struct hub_subscription *hub_subscription_open(struct hub *h,
                                               const char *namespace_name,
                                               const char *group);
void hub_subscription_close(struct hub *h, struct hub_subscription *v);
/* NULL: this relay doesn't know the group yet. Sending and gathering need it.
 */
const struct cached_group *
hub_subscription_group(const struct hub_subscription *v);

/* True if the message has a receiver with a relay. It's as for
 * hub_subscription_send(). */
bool hub_subscription_reaches(struct hub *h, const struct hub_subscription *v,
                              Pb__KeptMessage m, bool asks);
/* Sends a direct message; with `asks` as a request. */
void hub_subscription_send(struct hub *h, struct hub_subscription *v,
                           Pb__KeptMessage m, bool asks);
/* NULL: none has come. It lasts until the next call for the hub. */
const Pb__Delivery *hub_subscription_answer(struct hub *h,
                                            const struct hub_subscription *v);
/* Fetches the activities and freezes that the group's other relays know. */
void hub_subscription_gather(struct hub *h, struct hub_subscription *v);
/* As group_cache_since(). */
bool hub_subscription_view(struct hub *h, const struct hub_subscription *v,
                           struct view_cursor *at, const Pb__View **out);

/* For the hub: passes on a tab's answer. False: it isn't for a subscription. */
bool hub_subscription_reply(struct hub *h, const struct hub_group *g,
                            const Pb__KeptMessage *m,
                            struct reply_address reply_to);

/* --- hub_subscription_result.c: for the hub
 * -------------------------------------- */
/* These ignore a subscription that is closed. */
void hub_subscription_sent(struct hub *h, uint64_t number,
                           enum baton_status status, const char *message);
/* False: no subscription of that group waits for this answer. */
bool hub_subscription_answered(struct hub *h, const struct hub_group *g,
                               const Pb__Delivery *d);
struct hub_namespace;
void hub_subscriptions_refused(struct hub *h, const struct hub_namespace *s,
                               const char *message);

#endif
