/* hub_messages.h - the ways of a message. */
#ifndef RELAY_HUB_MESSAGES_HUB_MESSAGES_H
#define RELAY_HUB_MESSAGES_HUB_MESSAGES_H

#include "baton/v1/client.pb-c.h"
#include "host/growing.h"
#include "proto/list.h"
#include "relay/common/resource.h"
#include "relay/hub/messages/hub_delivery.h"
#include "relay/hub/state/hub_shared.h"

struct tab;

struct kept_cursor {
    struct catchup_cursor at;
    struct copies *copies;  /* NULL: it has taken no early copy */
    bool started;           /* the group's first View is out */
    bool client_has_cursor; /* its client takes Kept frames */
    bool current;           /* it has got what it missed before it began */
    bool untold;            /* its client has an older cursor */
};

/* The devices whose kept messages a room has read last, each with the highest
 * revision. */
struct recent_senders {
    struct recent_sender {
        uint64_t device; /* a hash of its name */
        uint64_t revision;
    } all[4];
    uint64_t evicted; /* no other device's revision is higher */
};

struct step_queue { /* a queue in [at .. n) */
    struct hub_step_report *list;
    uint32_t at;
    uint32_t n;
    uint32_t size;
};

struct hub_messages {
    struct mails mails;
    /* mails without their packets, until the link to their relay opens */
    struct mails waiting;
    struct mail *tried; /* the mail given out last, until hub_mailed() */
    struct receiver *receivers; /* scratch: the receivers of a message */
    uint32_t receivers_n;
    uint32_t receivers_size;
    struct map subscriptions;    /* by number */
    struct posted *posted_first; /* for hub_next_kept_report() */
    struct posted *posted_last;
    struct step_queue steps;
    struct {                   /* hub_upcall.c */
        struct map users;      /* by the address of their room */
        struct resource turns; /* of users */
        struct list waiting;   /* oldest first */
        struct list running;
        struct resource places; /* of those that run */
        struct resource waiting_bytes;
    } upcalls;
};

/* --- hub_send.c ----------------------------------------------------------- */
/* NULL: the tab exists, and leads if it says so. */
const char *hub_sender_error(struct hub *h, const struct browser_conn *c,
                             const struct leader_claim *said,
                             enum baton_status *status);
void hub_message_route(struct hub *h, struct browser_conn *c,
                       const Pb__TabSend *send, uint32_t re);

/* --- hub_deferred.c ----------------------------------------------------------
 */
void hub_deferred_add_hello(struct browser_conn *c, const Pb__TabHello *hello);
/* Holds or refuses a message that came too early. False: send it now. */
bool hub_deferred_add(struct hub *h, struct browser_conn *c,
                      const Pb__TabSend *send, uint32_t re);
/* Sends those that can be sent now: the group is known, and the sending tab has
 * a session if it needs one. */
void hub_deferred_send(struct hub *h, struct browser_conn *c);
uint32_t hub_deferred_count(const struct browser_conn *c);
void hub_deferred_fini(struct browser_conn *c);

/* --- hub_kept.c ----------------------------------------------------------- */
void hub_kept_start(struct hub *h, struct browser_conn *c);
/* Delivers a page to the connections that it was read for. NULL: the cluster
 * keeps no messages. */
void hub_kept_page(struct hub *h, struct hub_group *g,
                   const Pb__SharedResult *page);

/* --- hub_copies.c --------------------------------------------------------- */
/* Offers an early copy to the group's connections, here and at other relays. */
void hub_copies_send(struct hub *h, const struct hub_group *g,
                     Pb__MailCopy *copy);
void hub_copies_receive(struct hub *h, const struct hub_group *g,
                        const Pb__RelayMail *mail);
/* The tab comes from an earlier connection to this relay: sets `here_since`. */
void hub_copies_tab_reconnected(const struct browser_conn *c, struct tab *t);
bool hub_copies_has(const struct browser_conn *c, uint64_t id);
void hub_copies_forget(struct browser_conn *c);
/* Call it for each kept message that the room has read. */
void hub_copies_note_kept(struct hub_group *g, const Pb__Delivery *d);

/* --- hub_report.c --------------------------------------------------------- */
/* `message` is an encoded KeptMessage. */
void hub_report_kept(struct hub *h, struct hub_group *g, struct packet *message,
                     uint64_t revision);
void hub_reports_fini(struct hub *h);

/* --- hub_report.c -----------------------------------------------------------
 */
void hub_report_step(struct hub *h, const char *what, const Pb__Delivery *d,
                     uint64_t revision);

#endif
