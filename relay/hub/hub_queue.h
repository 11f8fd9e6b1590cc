/* hub_queue.h - frames that wait for a connection, by class.
 *
 * Control (answers, leadership, pings) comes first and is never dropped; a
 * client that doesn't read it is closed. New presence replaces unsent presence.
 * Direct messages are bounded; when their class is full, the sender gets an
 * error. Shared state and kept messages wait in the cluster until there is
 * room.
 *
 * For a slow link, the edge holds frames back, so that urgent ones can pass
 * them. The kernel would have taken megabytes of them. So that no sender is
 * refused sooner, such a queue has more room for direct messages, and they go
 * to the link when that runs out, too. An HTTP link needs that room for urgent
 * ones as well, since no kernel takes them between two reads.
 *
 * A packet is encoded once and shared by its receivers. */
#ifndef RELAY_HUB_HUB_QUEUE_H
#define RELAY_HUB_HUB_QUEUE_H

#include "relay/hub/hub.h"

struct browser_conn;

/* in an answer that says "try again" */
#define HUB_RETRY_MS 1000

/* In the order of sending. Kept messages can't overtake each other, so all of
 * them go as early as the most urgent one. */
enum hub_class {
    HUB_CONTROL,
    HUB_URGENT,
    HUB_PRESENCE,
    HUB_SHARED,
    HUB_NORMAL,
    HUB_BULK,
    HUB_KEPT,
    HUB_CLASSES
};

struct packet {        /* an encoded frame, shared by its receivers */
    uint64_t revision; /* set if the packet is a View that serves as a cursor */
    uint32_t refs;
    uint32_t n;
    uint8_t urgency; /* of a Delivery: Pb__Urgency */
    bool update;     /* it's a Shared, or a View that a later one can replace */
    uint8_t data[];
};
struct outgoing {
    struct outgoing *next;
    struct packet *packet;
};
struct outbox { /* exists only while it has frames */
    struct outgoing *first[HUB_CLASSES];
    struct outgoing *last[HUB_CLASSES];
    uint32_t bytes[HUB_CLASSES];
    uint32_t frames[HUB_CLASSES];
    uint32_t kept_urgent; /* frames in HUB_KEPT that are urgent */
    uint32_t kept_bulk;
    bool held; /* see hub_hold_back() */
};

void hub_queues_init(struct hub *h);
/* Queues a frame for one connection; `frame` stays the caller's. False: the
 * queue is full, which only happens to direct messages. */
bool hub_send(struct hub *h, struct browser_conn *c, enum hub_class class,
              const Pb__RelayFrame *frame);
bool hub_send_packet(struct hub *h, struct browser_conn *c,
                     enum hub_class class, struct packet *p);
/* The message for a request of an unknown tab. hub_answer() adds REFUSAL_NO_TAB
 * to it. The library of 0.4.0 matches its words. */
extern const char hub_no_tab[];
/* Answers a request; does nothing if `re` is 0. */
void hub_answer(struct hub *h, struct browser_conn *c, uint32_t re,
                enum baton_status status, const char *message);
/* The same, with REFUSAL_BYTES. */
void hub_answer_too_long(struct hub *h, struct browser_conn *c, uint32_t re,
                         enum baton_status status, const char *message);
/* True if the cluster has refused a client's data for its size. */
bool hub_reply_is_too_long(const struct baton_reply *r);
/* The part of the queue that a class may fill. */
uint32_t hub_share_of(const struct hub *h, enum hub_class class);
/* HUB_SHARED and HUB_KEPT take any frame; ask this before you read a page. */
bool hub_has_space(const struct hub *h, const struct browser_conn *c,
                   enum hub_class class);
/* Drops the Shared frames that wait. */
void hub_queue_drop_updates(struct browser_conn *c);
/* Drops the Views that wait if they are many, and the group's state can replace
 * them. False: they stay. */
bool hub_queue_merge_views(struct browser_conn *c);
/* True if the queue's next frame shouldn't be held back. */
bool hub_queue_must_send(const struct hub *h, const struct browser_conn *c);
/* Accepts NULL. */
uint64_t hub_queue_direct_bytes(const struct outbox *o);
void hub_queue_clear(struct browser_conn *c);
void hub_make_ready(struct hub *h, struct browser_conn *c);
void hub_broadcast(struct hub *h, const Pb__RelayFrame *frame);
/* Takes the next frame of a queue that isn't empty; the caller drops it.
 * *out_made_space: the frame's class was full, and has room now. */
struct packet *hub_queue_take(struct hub *h, struct browser_conn *c,
                              bool *out_made_space);

/* The queue takes no more frames, and the edge closes the connection. */
void hub_conn_close(struct hub *h, struct browser_conn *c, Pb__CloseCode code,
                    const char *why);
/* Charge one message to the device, or to its user. False: too many; the
 * connection is being closed. */
MUST_USE bool hub_charge_device(struct hub *h, struct browser_conn *c);
MUST_USE bool hub_charge_user(struct hub *h, struct browser_conn *c);

#endif
