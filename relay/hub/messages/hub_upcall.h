/* hub_upcall.h - backend calls ("upcalls"): the tabs' messages and requests for
 * the app's backend. hub_messages.h has the other ways of a message; see also
 * docs/internals/design/relay.md.
 *
 *   TabSend --> waits --hub_next_upcall()--> runs --hub_upcall_end()--> answer
 *                 '--> refused: it waited too long, or its epoch has ended
 *
 * The hub decides which call runs next, and relay/webhook/ makes the HTTP POST.
 * Namespaces and their users take turns. A tab's messages run one at a time, so
 * they stay in order; requests don't wait for each other. A waiting call is
 * dropped when its connection ends, because the page repeats its messages.
 *
 * Calls count toward messages-per-second. They report no epoch while the
 * relay's own lease is in doubt. A stopping relay waits up to drain-ms for
 * running calls. Even a request can reach the backend twice, if the backend
 * closes a keep-alive connection without responding. A page addresses a device
 * that is really named "backend" as { device: "backend" }. */
#ifndef RELAY_HUB_MESSAGES_HUB_UPCALL_H
#define RELAY_HUB_MESSAGES_HUB_UPCALL_H

#include "relay/hub/messages/hub_delivery.h"

/* These limits keep one user from occupying the backend or the relay's
 * memory. */
#define UPCALLS_USER_RUNNING_MAX 8
#define UPCALLS_USER_WAITING_MAX 256

struct tab;
struct upcall;

/* A backend call that the hub's caller must make now. */
struct hub_upcall {
    struct upcall *call; /* lasts until hub_upcall_end() */
    const char *namespace_name;
    const char *group;
    const Pb__Delivery *delivery;
    /* The epochs under which the tab has led its group and its device ever
     * since it sent the message; 0 if it hasn't. */
    uint64_t group_epoch;
    uint64_t device_epoch;
};

/* Starts the next backend call; returns false if none can start. The names and
 * the Delivery in *out last until the next call for the hub. */
bool hub_next_upcall(struct hub *h, struct hub_upcall *out);
/* True if hub_next_upcall() has something to do. */
bool hub_upcalls_are_due(struct hub *h);

struct upcall_result {
    bool left;            /* the POST may have reached the backend */
    uint32_t http_status; /* 0: no response came */
    bool whole;           /* `body` is complete */
    const char *content_type;
    struct bytes body;
};

/* Frees the call, and answers the tab if its connection is still open. */
void hub_upcall_end(struct hub *h, struct upcall *call,
                    const struct upcall_result *result);

/* --- for the hub's own files ---------------------------------------------- */
void hub_upcalls_init(struct hub *h);
void hub_upcalls_fini(struct hub *h);
/* Queues a message that hub_send.c has checked. The frame with the id `re` is
 * answered now or later. */
void hub_upcall_add(struct hub *h, const struct tab *t, const Pb__Delivery *d,
                    uint32_t re);
/* Call it when the connection's send queue has space for replies again. */
void hub_upcalls_wake(struct hub *h, const struct browser_conn *c);
/* Drops the waiting calls of a connection that ends. Running calls continue. */
void hub_upcalls_leave(struct hub *h, const struct browser_conn *c);
/* Refuses the calls that have waited too long. Returns the next deadline, or
 * UINT64_MAX. */
uint64_t hub_upcalls_tick(struct hub *h);

#endif
