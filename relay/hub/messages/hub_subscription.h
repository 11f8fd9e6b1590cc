/* hub_subscription.h - lets the HTTP API see a group and reach its tabs for the
 * app's backend, which has no session there. hub_messages.h tells the story;
 * see also docs/internals/design/relay.md.
 *
 *   open --> the group is known --> send or gather --> awaited_n is 0 --> close
 *
 * A backend subscription keeps its group in the group cache. It has no timer
 * and no callback: the caller polls it whenever the hub has run, and may
 * close it at any time.
 *
 * A page sends its answer to the tab that made the request. So a subscription's
 * request comes from the tab "backend/LEASE"; no real tab has a slash in its
 * name. The page's relay mails the answer to the relay with that lease. */
#ifndef RELAY_HUB_MESSAGES_HUB_SUBSCRIPTION_H
#define RELAY_HUB_MESSAGES_HUB_SUBSCRIPTION_H

#include "relay/hub/messages/hub_delivery.h"
#include "relay/hub/presence/group_cache.h"

/* The caller only reads the fields. */
struct hub_subscription {
    uint64_t number;         /* random; requests and their answers carry it */
    struct hub_group *group; /* a reference */
    /* A request is complete when its answer comes. A plain message is complete
     * when it has left. */
    bool is_request;
    /* The results that haven't come yet: one for a message or request, or one
     * for each relay that was asked for presence. */
    uint32_t awaited_n;
    /* Not OK if the cluster has refused the namespace, or if sending has
     * failed. `message` then has the reason. */
    enum baton_status status;
    char message[BATON_MESSAGE_BYTES];
    struct packet *answer; /* the first answer, an encoded Delivery; or NULL */
};

/* --- hub_subscription.c --------------------------------------------------- */
struct hub_subscription *hub_subscription_open(struct hub *h,
                                               const char *namespace_name,
                                               const char *group);
void hub_subscription_close(struct hub *h, struct hub_subscription *sub);
/* Returns NULL until this relay knows the group's state. Wait for that before
 * you send or gather. */
const struct cached_group *
hub_subscription_group(const struct hub_subscription *sub);

/* True if hub_subscription_send() would find a receiver that has a relay. Sends
 * nothing. */
bool hub_subscription_reaches(struct hub *h, const struct hub_subscription *sub,
                              Pb__KeptMessage m, bool is_request);
/* Sends a direct message or a request. `awaited_n` must be 0. */
void hub_subscription_send(struct hub *h, struct hub_subscription *sub,
                           Pb__KeptMessage m, bool is_request);
/* Returns NULL if no answer has come. The result lasts until the next call for
 * the hub. */
const Pb__Delivery *hub_subscription_answer(struct hub *h,
                                            const struct hub_subscription *sub);
/* Asks the group's other relays for the presence that the cluster doesn't have:
 * activities, and which devices are frozen. The answers go into the group
 * cache. `awaited_n` must be 0. */
void hub_subscription_gather(struct hub *h, struct hub_subscription *sub);
/* Gets the group's next View, the message that shows its devices and leaders,
 * as group_cache_since() does. */
bool hub_subscription_view(struct hub *h, const struct hub_subscription *sub,
                           struct view_cursor *at, const Pb__View **out);

/* For hub_send.c: passes a tab's answer on to a subscription, here or at
 * another relay. Returns false if the message is no answer to the backend. */
bool hub_subscription_reply(struct hub *h, const struct hub_group *g,
                            const Pb__KeptMessage *m,
                            struct reply_address reply_to);

/* --- hub_subscription_result.c: for the hub's own files ------------------- */
/* Records whether a message has left. Does nothing if the subscription has been
 * closed. */
void hub_subscription_sent(struct hub *h, uint64_t number,
                           enum baton_status status, const char *message);
/* Records an answer. Returns false if no subscription of that group waits for
 * it. */
bool hub_subscription_answered(struct hub *h, const struct hub_group *g,
                               const Pb__Delivery *d);
struct hub_namespace;
/* The cluster has refused to watch the namespace. Fails the namespace's
 * subscriptions, except those that await a result. */
void hub_subscriptions_refused(struct hub *h, const struct hub_namespace *ns,
                               const char *message);

#endif
