/* hub_messages.h - how a message gets from its sender to its receivers.
 *
 * A tab sends a TabSend frame. If the relay doesn't know the group yet, the
 * message waits (hub_deferred.c). hub_send.c then checks the message and
 * chooses its way. Each receiving connection gets one Delivery frame, which
 * lists the receiving tabs.
 *
 *   way               route                             file
 *   ----------------  --------------------------------  ------------------
 *   within a device   tab -> tab, inside the browser    local-delivery.ts
 *   direct            tab -> relays -> connected tabs   hub_delivery.c
 *   kept              tab -> relay -> cluster           hub_writes.c
 *                     cluster -> relays -> tabs         hub_kept.c
 *   early copy        tab -> relays -> connected tabs   hub_copies.c
 *   to the backend    tab -> relay -> HTTP POST         hub_upcall.c
 *   from the backend  HTTP API -> relays -> tabs        hub_subscription.c
 *
 * Within a device, the browser's library delivers by itself (web/src/host/). If
 * the message also goes through the relay, the library drops the duplicate.
 * Other clients can list the tabs that they have served in TabSend.had.
 *
 * A direct message reaches only the tabs that are connected now. Between two
 * relays it travels as *mail*: a RelayMail on the backplane. Requests between
 * tabs, and their answers, are direct messages.
 *
 * A kept message goes into the cluster's log, and only then does its sender get
 * OK. Each connection has a cursor in the group's kept messages, so a device
 * that was offline gets what it missed, in order. Kept messages are written and
 * read like shared state (state/hub_shared.h). The HTTP API writes the
 * backend's kept messages to the cluster itself. A relay needn't read the
 * messages that it has posted (hub_posted.h).
 *
 * An early copy is a kept message that also goes directly, because the cluster
 * is unreachable or full. It confirms nothing to the sender.
 *
 * hub_report.c reports what became of messages, for the log and the webhook.
 *
 * A *revision* is a position in the cluster's log, and a *cursor* is the
 * revision up to which a client has its data. A View is the frame that shows a
 * client its group's devices and leaders. */
#ifndef RELAY_HUB_MESSAGES_HUB_MESSAGES_H
#define RELAY_HUB_MESSAGES_HUB_MESSAGES_H

#include "baton/v1/client.pb-c.h"
#include "relay/common/resource.h"
#include "relay/hub/messages/hub_delivery.h"
#include "relay/hub/messages/hub_posted.h"
#include "relay/hub/state/hub_shared.h"
#include "util/growing.h"
#include "util/list.h"

struct tab;

/* A connection's position in its group's kept messages. */
struct kept_cursor {
    struct catchup_cursor at;
    /* The ids of the early copies that the connection has taken. Owned; NULL if
     * there are none. */
    struct copies *copies;
    /* How far those copies have advanced in their senders' order. Owned; NULL
     * if there are none, or if the client checks that order itself. */
    struct copy_marks *marks;
    /* If the client may have had an earlier connection: the group's revision at
     * the start, or the hello's cursor if that is higher. Otherwise 0. */
    uint64_t returned_at;
    /* hub_kept_start() has run, after the connection's first View. Until then,
     * `at` has the unchecked cursor from the hello. */
    bool started;
    /* The hello had a cursor, so the client understands Kept frames. */
    bool client_has_cursor;
    /* The connection has all messages that its client missed while offline. */
    bool caught_up;
    /* The cursor has moved without a Delivery, so a Kept frame is due. */
    bool cursor_unsent;
};

/* The devices that sent a group's newest kept messages. hub_copies.c uses them
 * to recognize an early copy that a later message has overtaken. The table is
 * small because each group has one; an eviction only withholds more copies. */
struct recent_senders {
    struct recent_sender {
        uint64_t device;   /* a hash of the device's name */
        uint64_t revision; /* of the device's newest kept message */
    } all[4];
    uint64_t evicted; /* the highest revision that has left the table */
    /* The newest kept messages that this relay has read; owned, or NULL. A
     * sender that missed their answers repeats them. */
    struct copies *kept;
    uint64_t newest;        /* the revision of the last of those messages */
    struct copies *writers; /* of numbered kept messages; owned, or NULL */
    /* The relay may have skipped messages up to this revision. */
    uint64_t skipped_to;
};

/* The unread step reports are list[at .. n); `size` entries are allocated. */
struct step_queue {
    struct hub_step_report *list;
    uint32_t at;
    uint32_t n;
    uint32_t size;
};

/* This folder's part of struct hub. */
struct hub_messages {
    /* Mail that hub_next_mail() hasn't returned yet. */
    struct mail_queue outgoing;
    /* Mail that the backplane buffers until the link to its relay opens. The
     * hub keeps these entries, without their packets, to answer the senders. */
    struct mail_queue waiting;
    /* The mail that hub_next_mail() returned last, until its result is
     * reported. */
    struct mail *sending;
    /* The result of the last hub_find_receivers() or hub_find_relays(). */
    struct receiver *receivers;
    uint32_t receivers_n;
    uint32_t receivers_size;
    struct map subscriptions; /* backend subscriptions, by number */
    struct posted_message posted[POSTED_MAX];
    /* The queues of hub_report.c. */
    struct queued_report *reports_first;
    struct queued_report *reports_last;
    struct step_queue steps;
    struct queued_access *access_first;
    struct queued_access *access_last;
    /* The backend calls of hub_upcall.c. */
    struct {
        struct map users;      /* by the address of their hub_group */
        struct resource turns; /* users who may be able to start a call */
        struct list waiting;   /* all users' calls, oldest first */
        struct list running;
        struct resource capacity;      /* each running call uses one unit */
        struct resource waiting_bytes; /* memory of the waiting calls */
    } upcalls;
};

/* --- hub_send.c ----------------------------------------------------------- */
/* Checks that the sending tab exists, and that it leads if it claims so.
 * Returns NULL, or the text of the error whose code is in *status. */
const char *hub_sender_error(struct hub *h, const struct browser_conn *c,
                             const struct leader_claim *claim,
                             enum baton_status *status);
/* True if routing the message needs the group's state. Kept messages and
 * backend calls need no list of receivers, so they need that state only to
 * check an epoch. */
bool hub_message_needs_group(const Pb__TabSend *send);
/* Checks a tab's message and sends it on its way. `re` is the id of the
 * client's frame, which is answered now or later; 0 asks for no answer. */
void hub_message_route(struct hub *h, struct browser_conn *c,
                       const Pb__TabSend *send, uint32_t re);

/* --- hub_deferred.c ------------------------------------------------------- */
/* Defers all messages that came inside the hello. */
void hub_deferred_add_hello(struct browser_conn *c, const Pb__TabHello *hello);
/* Defers a message that can't be routed yet, or refuses it if too many wait.
 * Returns false if the caller must route the message now. */
bool hub_deferred_add(struct hub *h, struct browser_conn *c,
                      const Pb__TabSend *send, uint32_t re);
/* Routes the deferred messages that need not wait any longer. Call it when the
 * connection gets or loses its View, and when a tab gets its session. */
void hub_deferred_send(struct hub *h, struct browser_conn *c);
uint32_t hub_deferred_count(const struct browser_conn *c);
void hub_deferred_fini(struct browser_conn *c);

/* --- hub_kept.c ----------------------------------------------------------- */
/* Sets the connection's cursor and sends it to the client. The cursor from the
 * hello stays if it belongs to this cluster. */
void hub_kept_start(struct hub *h, struct browser_conn *c);
/* Delivers the result of a catch-up read to the connections that it was made
 * for. `page` is NULL if the cluster is too old to keep messages. */
void hub_kept_page(struct hub *h, struct hub_group *g,
                   const Pb__SharedResult *page);
/* The cluster has refused the connection's read, perhaps for a long time. A
 * client that still waits for its missed messages gets a gap instead. */
void hub_kept_refused(struct hub *h, struct browser_conn *c);

/* --- hub_copies.c --------------------------------------------------------- */
/* Offers an early copy to the group's connections, here and at other relays.
 * The sender is known to have waited for its message at `waited_ms`. Returns
 * true if a connection here needs a newer proof of that. */
bool hub_copies_send(struct hub *h, const struct hub_group *g,
                     Pb__MailCopy *copy, uint64_t waited_ms);
/* Offers another relay's MailCopy to the group's connections here. */
void hub_copies_receive(struct hub *h, const struct hub_group *g,
                        const Pb__RelayMail *mail);
/* Call it when a tab returns to this relay on a new connection. Notes in the
 * tab whether this relay still knows all of the tab's confirmed messages. */
void hub_copies_tab_reconnected(const struct browser_conn *c, struct tab *t);
/* True if the connection has taken a copy of the message with this id since the
 * last hub_copies_restart(). */
bool hub_copies_has(const struct browser_conn *c, uint64_t id);
/* True if the connection has taken a copy of a later message of m's sender, but
 * none of `m`, and its client wouldn't notice the wrong order. */
bool hub_copies_overtook(const struct browser_conn *c,
                         const Pb__KeptMessage *m);
/* Lets the connection take the same copies again, for a new tab. Its other tabs
 * still get no copy after a later one of the same sender. */
void hub_copies_restart(struct browser_conn *c);
/* Frees the connection's record of its copies. */
void hub_copies_forget(struct browser_conn *c);
/* Empties the group's recent senders, and frees their memory. */
void hub_copies_forget_group(struct hub_group *g);
/* Call it for each page of kept messages, before the cursors move. */
void hub_copies_note_read(struct hub_group *g, uint64_t revision);
/* Updates the group's recent senders. Call it for each kept message that is
 * read from the cluster. */
void hub_copies_note_kept(struct hub_group *g, const Pb__Delivery *d);

/* --- hub_report.c --------------------------------------------------------- */
/* Reports that the cluster has accepted `message`, an encoded KeptMessage. The
 * report takes its own references to the group and the packet. */
void hub_report_kept(struct hub *h, struct hub_group *g, struct packet *message,
                     uint64_t revision);
void hub_reports_fini(struct hub *h);

/* Reports a step such as "sent" or "lost", if the message has a correlation id.
 * `what` must be a string constant. */
void hub_report_step(struct hub *h, const char *what, const Pb__Delivery *d,
                     uint64_t revision);

/* These three are for the access log. The first reports a tab's direct message,
 * or with a status other than OK the refusal of any message. */
void hub_report_send(struct hub *h, const struct browser_conn *c,
                     const Pb__TabSend *send, enum baton_status status,
                     const char *why);
void hub_report_backend_send(struct hub *h, const struct hub_group *g,
                             const Pb__KeptMessage *m);
/* Reports that the hub refuses a join, or ends a membership. */
void hub_report_room(struct hub *h, const struct browser_conn *outer,
                     const char *room, Pb__CloseCode code, const char *why);

#endif
