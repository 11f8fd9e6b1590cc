/* hub_upcall.h - upcalls: the tabs' messages and requests for the app's backend
 * (docs/internals/adr/0041-upcalls.md).
 *
 *   TabSend --> waits --hub_next_upcall()--> runs --hub_upcall_end()--> answer
 *                 '--> refused: it waited too long, or its term is over
 *
 * The hub decides which upcall runs next, and the caller makes it. Namespaces
 * and their users take turns. A tab's messages run one at a time, in order;
 * requests don't wait for each other. An upcall that waits ends with its
 * connection. */
#ifndef RELAY_HUB_MESSAGES_HUB_UPCALL_H
#define RELAY_HUB_MESSAGES_HUB_UPCALL_H

#include "relay/hub/messages/hub_delivery.h"

/* of one user, at once */
#define UPCALLS_USER_RUNNING_MAX 8
#define UPCALLS_USER_WAITING_MAX 256

struct tab;
struct upcall;

struct hub_upcall {
    struct upcall *call; /* lasts until hub_upcall_end() */
    const char *namespace_name;
    const char *group;
    const Pb__Delivery *delivery;
    /* The tab has led under these since it sent the message; 0: it hasn't. */
    uint64_t group_epoch;
    uint64_t device_epoch;
};
/* Gets the next one; it lasts until the next call for the hub. False: none. */
bool hub_next_upcall(struct hub *h, struct hub_upcall *out);
/* True if hub_next_upcall() has something to do. */
bool hub_upcalls_are_due(struct hub *h);

struct upcall_result {
    bool left;            /* the backend may have got it */
    uint32_t http_status; /* 0: no response came */
    bool whole;           /* `body` is complete */
    const char *content_type;
    struct bytes body;
};
/* Answers the tab, if its connection is still there. */
void hub_upcall_end(struct hub *h, struct upcall *call,
                    const struct upcall_result *result);

/* --- for the hub ---------------------------------------------------------- */
void hub_upcalls_init(struct hub *h);
void hub_upcalls_fini(struct hub *h);
/* Takes a checked message of that tab. It answers `re` now or later. */
void hub_upcall_add(struct hub *h, const struct tab *t, const Pb__Delivery *d,
                    uint32_t re);
/* The connection's queue has room again. */
void hub_upcalls_wake(struct hub *h, const struct browser_conn *c);
/* The connection ends. */
void hub_upcalls_leave(struct hub *h, const struct browser_conn *c);
/* Refuses those that waited too long. Returns the time of the next call. */
uint64_t hub_upcalls_tick(struct hub *h);

#endif
