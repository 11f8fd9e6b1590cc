/* hub_visit.h - lets the app's backend see a group and reach its tabs, without
 * a session there (docs/internals/adr/0037-backend-visits.md).
 *
 *   open --> ready --> hub_visit_send() or hub_visit_gather() --> awaited_n 0
 *
 * A visit keeps its group watched. It has no timer: the caller
 * looks at it after each turn of the hub, and closes it when it likes.
 *
 * A page answers a request to the tab that asked. So a visit's request comes
 * from the tab "backend/LEASE", which no real tab can be called. The page's
 * relay sends the answer to the relay with that lease. */
#ifndef RELAY_HUB_VISITS_HUB_VISIT_H
#define RELAY_HUB_VISITS_HUB_VISIT_H

#include "relay/hub/hub_mail.h"
#include "relay/views/views.h"

/* The caller only reads the fields. */
struct hub_visit {
    uint64_t number; /* random; its requests carry it */
    struct hub_room *room;
    bool asks;          /* its mail needs answers */
    uint32_t awaited_n; /* results that haven't come yet */
    /* Not OK: the cluster refused the namespace, or no tab got the message. */
    enum baton_status status;
    char message[BATON_MESSAGE_BYTES];
    struct packet *answer; /* for hub_visit_answer() */
};

/* --- hub_visit.c ---------------------------------------------------------- */
struct hub_visit *hub_visit_open(struct hub *h, const char *namespace_name,
                                 const char *group);
void hub_visit_close(struct hub *h, struct hub_visit *v);
/* NULL: this relay doesn't know the group yet. Sending and gathering need it.
 */
const struct view_group *hub_visit_group(const struct hub_visit *v);

/* True if the message has a receiver with a relay. It's as for
 * hub_visit_send(). */
bool hub_visit_reaches(struct hub *h, const struct hub_visit *v,
                       Pb__KeptMessage m, bool asks);
/* Sends a direct message; with `asks` as a request. */
void hub_visit_send(struct hub *h, struct hub_visit *v, Pb__KeptMessage m,
                    bool asks);
/* NULL: none has come. It lasts until the next call for the hub. */
const Pb__Delivery *hub_visit_answer(struct hub *h, const struct hub_visit *v);
/* Fetches the activities and freezes that the group's other relays know. */
void hub_visit_gather(struct hub *h, struct hub_visit *v);
/* As views_since(). */
bool hub_visit_view(struct hub *h, const struct hub_visit *v,
                    struct views_cursor *at, const Pb__View **out);

/* For the hub: passes on a tab's answer. False: it isn't for a visit. */
bool hub_visit_reply(struct hub *h, const struct hub_room *r,
                     const Pb__KeptMessage *m, struct asker asker);

/* --- hub_visit_result.c: for the hub -------------------------------------- */
/* These ignore a visit that is closed. */
void hub_visit_sent(struct hub *h, uint64_t number, enum baton_status status,
                    const char *message);
/* False: no visit of that group waits for this answer. */
bool hub_visit_answered(struct hub *h, const struct hub_room *r,
                        const Pb__Delivery *d);
struct hub_namespace;
void hub_visits_refused(struct hub *h, const struct hub_namespace *s,
                        const char *message);

#endif
