/* hub_delivery.h - messages between tabs, here and at other relays. */
#ifndef RELAY_HUB_MESSAGES_HUB_DELIVERY_H
#define RELAY_HUB_MESSAGES_HUB_DELIVERY_H

#include "relay/hub/hub.h"

struct browser_conn;
struct hub_group;
struct packet;

/* The result of a tab's message: counts of local connections and of mails to
 * other relays. */
struct mail_outcome {
    uint32_t sent;
    uint32_t busy;  /* queue full */
    uint32_t cut;   /* relay unreachable now */
    uint32_t apart; /* no backplane to that relay */
    uint32_t deaf;  /* tabs whose client doesn't know requests */
};
struct reply_address { /* a request that waits for its answer */
    hub_conn conn;
    uint32_t serial;
    uint32_t re;
    uint64_t since; /* of its tab, as in MailDelivery */
    uint64_t
        subscription; /* not 0: the sender is this subscription, not a tab */
    bool keeps;       /* it has asked an older cluster to keep the message */
};
/* Collects the results of a message's mails; the sender is answered when all
 * are known. */
struct receipt {
    struct mail_outcome outcome;
    uint32_t mails; /* without a result yet */
    struct reply_address reply_to;
    bool to_all; /* then an empty group is no error */
};

struct mail {
    struct mail *next;
    uint64_t lease; /* of the receiving relay */
    struct packet *packet;
    struct receipt *receipt; /* NULL: nobody needs the result */
};
struct mails { /* in order of sending */
    struct mail *first;
    struct mail *last;
};

struct receiver { /* a session that a message is for */
    uint64_t lease;
    uint64_t session;
};

struct leader_claim { /* epoch 0: the tab doesn't speak as a leader */
    uint32_t tab;
    Pb__Level level;
    uint64_t epoch;
};

/* --- hub_delivery.c
 * ----------------------------------------------------------- */
/* `c` may be NULL. */
struct reply_address hub_reply_address(const struct browser_conn *c,
                                       uint32_t re);
/* Sends a message to the tabs that are connected now. `m` may have any target,
 * with a device as in TabSend for a leader or backup. */
void hub_send_direct(struct hub *h, struct hub_group *g,
                     const Pb__KeptMessage *m, struct reply_address reply_to);
/* True if some tabs of the device may get the message. */
bool hub_is_for_device(const Pb__KeptMessage *m, const char *device);
/* Marks the connection's tabs that get the message. False: none does. */
bool hub_mark_receivers(struct browser_conn *c, const Pb__KeptMessage *m);
/* Sends one frame for the connection's tabs that are `meant`. False: there's no
 * room. */
bool hub_deliver_to(struct hub *h, struct browser_conn *c, Pb__Delivery *d);
/* Starts a mail about this group; the caller adds the content. */
Pb__RelayMail hub_mail_about(const struct hub *h, const struct hub_group *g);
/* Sends a packet to one relay. `receipt` collects the result, or is NULL. */
void hub_mail_send(struct hub *h, uint64_t lease, struct packet *p,
                   struct receipt *receipt);
void hub_mail_send_delivery(struct hub *h, const struct hub_group *g,
                            uint64_t lease, Pb__MailDelivery *there,
                            struct receipt *receipt);
/* These fill h->messages.receivers: with the sessions that get a message, or
 * with one session for each other relay of the group. */
void hub_find_receivers(struct hub *h, const struct hub_group *g,
                        const Pb__KeptMessage *m);
void hub_find_relays(struct hub *h, const struct hub_group *g);
/* Sends a mail to all other relays with tabs of the group. */
void hub_mail_broadcast(struct hub *h, const struct hub_group *g,
                        const Pb__RelayMail *mail);
/* Where the sender of a mailed message has gone since that revision. After
 * another relay, its later messages may have arrived already. */
enum sender_location {
    SENDER_STAYS, /* as far as this relay knows */
    SENDER_MOVED, /* to another relay */
    SENDER_LOST, /* it has closed or lost another relay, so it may have moved */
};
enum sender_location hub_sender_location(const struct hub_group *g,
                                         const Pb__RelayMail *mail,
                                         const Pb__Delivery *d, uint64_t since);
/* Takes a MailDelivery of another relay. */
void hub_delivery_receive(struct hub *h, const struct hub_group *g,
                          const Pb__RelayMail *mail);
/* Gives the mails that waited for a link to that relay their result. */
void hub_mail_link_result(struct hub *h, uint64_t lease,
                          enum baton_status status);
void hub_mail_fini(struct hub *h);

#endif
