/* hub_delivery.h - finds a message's receivers, and delivers to them here or
 * through other relays. hub_messages.h tells the story.
 *
 * *Mail* is a RelayMail from one relay to another. Its address is the receiving
 * relay's lease. Presence and early copies use the same queue of mail.
 *
 * All functions take a message as a KeptMessage, even a direct message, because
 * that type has both the target and the Delivery.
 *
 * A *kept* message goes through the cluster's log. Its *early copy* goes
 * directly while the cluster can't take it. */
#ifndef RELAY_HUB_MESSAGES_HUB_DELIVERY_H
#define RELAY_HUB_MESSAGES_HUB_DELIVERY_H

#include "relay/hub/hub.h"

struct browser_conn;
struct hub_group;
struct packet;
struct tab;

/* The outcomes of a direct message, counted over its receivers. */
struct delivery_counts {
    uint32_t sent;         /* frames queued here, and mails that have left */
    uint32_t busy;         /* connections whose queue was full */
    uint32_t unreachable;  /* mails whose relay can't be reached now */
    uint32_t no_backplane; /* mails whose relay can never be reached */
    uint32_t too_old;      /* tabs whose client doesn't know requests */
};

/* The sender that awaits a message's result. The sender may be gone by then, so
 * the address has numbers instead of pointers. */
struct reply_address {
    hub_conn conn;
    uint32_t serial; /* differs if another connection has reused the id */
    uint32_t re;     /* id of the frame to answer; 0: none */
    /* The revision at which the sending tab got its session at this relay, for
     * hub_sender_location(); 0 if unknown. */
    uint64_t since;
    /* If not 0, the sender is the backend subscription with this number. */
    uint64_t subscription;
    /* The tab wanted the message kept, but the cluster is too old for that. The
     * tab still expects a Sent frame as its answer. */
    bool wanted_kept;
};

/* Collects the results of a message's mails. The last result answers the sender
 * and frees the receipt. */
struct receipt {
    struct delivery_counts counts;
    uint32_t pending_n; /* mails without a result yet */
    struct reply_address reply_to;
    bool to_all; /* a broadcast succeeds even without receivers */
};

struct mail {
    struct mail *next;
    uint64_t lease;          /* of the receiving relay */
    struct packet *packet;   /* a reference; NULL after hub_next_mail() */
    struct receipt *receipt; /* NULL: no sender awaits the result */
};

/* Mail in the order of sending. */
struct mail_queue {
    struct mail *first;
    struct mail *last;
};

/* A receiving tab's session, and the lease of that tab's relay. */
struct receiver {
    uint64_t lease;
    uint64_t session;
    struct tab *tab; /* during the delivery, if it is connected here */
};

#define FANOUT_FRAMES_MAX 8
#define FANOUT_TABS_MAX   8

/* One message on its way to the connections here. Their frames differ only in
 * Delivery.tabs and Delivery.recovered. Clients number their tabs from 1, so
 * most connections can share a frame, which is encoded once. */
struct fanout {
    Pb__Delivery *delivery;
    /* Counts all frames so far; `frames` is a ring of the newest. */
    uint32_t frames_n;
    struct fanout_frame {
        struct packet *packet;
        uint32_t tabs[FANOUT_TABS_MAX];
        uint32_t tabs_n;
        bool recovered;
    } frames[FANOUT_FRAMES_MAX];
};

/* A tab's claim to lead its device, its group or a slot under this epoch. With
 * epoch 0, the tab claims nothing. */
struct leader_claim {
    uint32_t tab;
    Pb__Level level;
    uint64_t epoch;
    const char *slot; /* replaces `level`; "": none */
};

/* `c` may be NULL; the result then discards the answer. */
struct reply_address hub_reply_address(const struct browser_conn *c,
                                       uint32_t re);
/* Sends a message to the tabs that are connected now, and answers `reply_to`
 * when all mail has left or failed. If the target is a leader or backup, an
 * empty `to_device` means the group's. With Delivery.role, the leader is that
 * role's holder. */
void hub_send_direct(struct hub *h, struct hub_group *g,
                     const Pb__KeptMessage *m, struct reply_address reply_to);
/* True if the target includes tabs of this device. Only for the targets that a
 * kept message can have. */
bool hub_is_for_device(const Pb__KeptMessage *m, const char *device);
/* Marks the connection's tabs that get a kept message or its early copy, for
 * hub_deliver_to(). Returns false if there are none. */
bool hub_mark_receivers(struct browser_conn *c, const Pb__KeptMessage *m);
/* Queues one Delivery for the connection's marked tabs, and clears the marks.
 * Returns false if the queue has no space. Between two calls with one fanout,
 * only `recovered` may change in its Delivery. */
bool hub_deliver_to(struct hub *h, struct browser_conn *c, struct fanout *f);
void hub_fanout_fini(struct fanout *f);
/* Starts a mail about this group; the caller adds the content. */
Pb__RelayMail hub_mail_about(const struct hub *h, const struct hub_group *g);
/* Queues an encoded RelayMail for one relay, with its own reference to `p`.
 * `receipt` collects the result, or is NULL. */
void hub_mail_send(struct hub *h, uint64_t lease, struct packet *p,
                   struct receipt *receipt);
/* The same for a MailDelivery, which this function encodes. */
void hub_mail_send_delivery(struct hub *h, const struct hub_group *g,
                            uint64_t lease, Pb__MailDelivery *delivery,
                            struct receipt *receipt);
/* Fills h->messages.receivers with the sessions that get the message. */
void hub_find_receivers(struct hub *h, const struct hub_group *g,
                        const Pb__KeptMessage *m);
/* Fills h->messages.receivers with one entry for each other relay that has tabs
 * of the group. */
void hub_find_relays(struct hub *h, const struct hub_group *g);
/* Sends a mail to all other relays that have tabs of the group. */
void hub_mail_broadcast(struct hub *h, const struct hub_group *g,
                        const Pb__RelayMail *mail);
/* Says whether the sending tab is still at the relay that mailed its message.
 * If the tab has moved, its later messages may have arrived already through the
 * new relay, and this message would be out of order. */
enum sender_location {
    SENDER_STAYS,          /* as far as this relay knows */
    SENDER_MOVED,          /* it is attached to another relay */
    SENDER_MAY_HAVE_MOVED, /* it has closed, or its new relay is gone */
};

/* `since` is the revision at which the tab got its session at the mail's
 * relay. */
enum sender_location hub_sender_location(const struct hub_group *g,
                                         const Pb__RelayMail *mail,
                                         const Pb__Delivery *d, uint64_t since);
/* Delivers another relay's MailDelivery to the tabs here. */
void hub_delivery_receive(struct hub *h, const struct hub_group *g,
                          const Pb__RelayMail *mail);
/* Gives `status` as the result to all mail that waited for a link to the relay
 * with this lease. */
void hub_mail_link_result(struct hub *h, uint64_t lease,
                          enum baton_status status);
void hub_mail_fini(struct hub *h);

struct cached_group;
/* Writes the error text for a direct message that has no receiver. If it was
 * meant for a leader, the text lists the named roles that do have a holder. */
void hub_explain_absence(const struct cached_group *g, const Pb__KeptMessage *m,
                         char out[BATON_MESSAGE_BYTES]);

#endif
