/* hub_queue.h - the frames that wait for a connection. The features queue
 * frames with hub_send() and hub_answer(); hub_output.c gives them to the
 * *edge*, the code that writes to the sockets (hub.h).
 *
 * Each class of frames has its own list and its own share of queue_bytes. When
 * a client reads too slowly and a share is full:
 *
 *   control (answers, leading, pings)  the hub closes the connection
 *   presence (Views)                   the latest state replaces the Views
 *   direct messages                    the queue refuses the message
 *   shared state, kept messages        the data waits in the cluster
 *
 * For a slow link, the edge *holds frames back* in this queue, so that urgent
 * frames can overtake them. The kernel would otherwise have buffered megabytes
 * of them. Such a queue gets extra space for direct messages, so that holding
 * back doesn't make it refuse them sooner. When the extra space runs out, the
 * edge sends the messages after all. An HTTP link needs the extra space even
 * for urgent messages, since no kernel takes them between two of the client's
 * reads. Kept messages get extra space, too. Otherwise the end of a burst could
 * evict its beginning from the cluster while the edge still measures the link.
 *
 * A write to a socket costs as much as queueing dozens of frames. So the data
 * of a large group *can wait*: the edge writes it after all other output, and
 * reads new input in between. A message that arrives meanwhile shares the
 * writes that are still to come. Control frames, urgent messages and long
 * queues never wait. */
#ifndef RELAY_HUB_HUB_QUEUE_H
#define RELAY_HUB_HUB_QUEUE_H

#include "relay/hub/hub.h"

struct browser_conn;
struct membership;

/* An answer with a temporary status asks the client to retry after this
 * time. */
#define HUB_RETRY_MS 1000

/* The classes in the order of sending. URGENT, NORMAL and BULK are direct
 * messages, which only pass through relays. Kept messages, which the cluster
 * stores, can't overtake each other, so all of them go as early as the most
 * urgent among them. */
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

/* Three tags of together 4 bytes, each with a varint of 32 bits. */
#define HUB_ROOM_HEAD_BYTES 19

/* A message that is encoded once, in the `n` bytes of `data`, and shared by all
 * its receivers. */
struct packet {
    /* The revision of a View from which a client can resume; else 0. */
    uint64_t revision;
    uint32_t refs;
    uint32_t n;
    /* The Pb__Urgency of a Delivery. */
    uint8_t urgency;
    /* True for a Shared frame or a View that a later state can replace. */
    bool replaceable;
    /* Space for hub_packet_in_room(), directly before the data. */
    uint8_t room_head[HUB_ROOM_HEAD_BYTES];
    uint8_t data[];
};
struct outgoing {
    struct outgoing *next;
    struct packet *packet;
};
/* An item of an outbox's lists. A link is an index in outbox.items plus 1, so
 * that the outbox can grow; 0 ends a list. */
struct queued_frame {
    struct packet *packet;
    uint32_t next;
};
struct frame_list {
    uint32_t first;
    uint32_t last;
    uint32_t bytes;
    uint32_t n;
};
/* A connection's queue, in one allocation. It exists only while it has frames,
 * since most connections are quiet. */
struct outbox {
    struct frame_list lists[HUB_CLASSES];
    uint32_t frames_n;
    /* Of `size` items, the first used_n are in a class's list or in `spare`. */
    uint32_t size;
    uint32_t used_n;
    uint32_t spare;
    /* These two count the urgent and the bulk frames in HUB_KEPT. */
    uint32_t kept_urgent;
    uint32_t kept_bulk;
    /* True once the edge has called hub_hold_back(). */
    bool held_back;
    struct queued_frame items[];
};

/* The connections ids[at .. n) have output, oldest first. A connection that
 * ends leaves its id in the queue, where it is skipped. */
struct conn_queue {
    hub_conn *ids;
    uint32_t at;
    uint32_t n;
    uint32_t size;
};

void hub_queues_init(struct hub *h);
/* Queues a frame for one connection; `frame` stays the caller's. False: the
 * frame wasn't queued, because the connection is closing or the class is
 * full. */
bool hub_send(struct hub *h, struct browser_conn *c, enum hub_class class,
              const Pb__RelayFrame *frame);
/* The same for an encoded frame, to which the queue takes its own reference. */
bool hub_send_packet(struct hub *h, struct browser_conn *c,
                     enum hub_class class, struct packet *p);
/* The message for a request of an unknown tab. hub_answer() adds REFUSAL_NO_TAB
 * to it. Don't reword it: the browser library of release 0.4.0 compares the
 * text. */
extern const char hub_no_tab[];
/* Answers the client's frame with the id `re` by a status. Does nothing if `re`
 * is 0, since the client wants no answer then. */
void hub_answer(struct hub *h, struct browser_conn *c, uint32_t re,
                enum baton_status status, const char *message);
/* Like hub_answer(), and adds REFUSAL_BYTES: the client's data was too long. */
void hub_answer_too_long(struct hub *h, struct browser_conn *c, uint32_t re,
                         enum baton_status status, const char *message);
/* True if the cluster has refused a client's data for its size. */
bool hub_reply_is_too_long(const struct baton_reply *r);
/* Returns the bytes that a class may fill in a connection's queue. */
uint32_t hub_share_of(const struct hub *h, enum hub_class class);
/* HUB_SHARED and HUB_KEPT never refuse a frame, so ask this before you read
 * more data from the cluster. */
bool hub_has_space(const struct hub *h, const struct browser_conn *c,
                   enum hub_class class);
/* Drops the queued Shared frames, which carry changes of shared state. */
void hub_queue_drop_updates(struct browser_conn *c);
/* Drops the Views that wait if they are many, and the group's state can replace
 * them. False: they stay. */
bool hub_queue_merge_views(struct browser_conn *c);
/* True if the queue's next frame shouldn't be held back. */
bool hub_queue_must_send(const struct hub *h, const struct browser_conn *c);
/* Returns the size of the queued direct messages. `o` may be NULL. */
uint64_t hub_queue_direct_bytes(const struct outbox *o);
void hub_queue_clear(struct hub *h, struct browser_conn *c);
/* Makes hub_next_ready() return the connection. */
void hub_make_ready(struct hub *h, struct browser_conn *c);
/* Gives a membership a turn in its outer connection's output. */
void hub_queue_offer_turn(struct membership *m);
/* Sends a control frame to all connections that have had their hello. */
void hub_broadcast(struct hub *h, const Pb__RelayFrame *frame);
/* Takes the next frame of a queue that isn't empty; the caller drops the
 * packet. *out_made_space: the frame's class was full, and has space now. */
struct packet *hub_queue_take(struct hub *h, struct browser_conn *c,
                              bool *out_made_space);

/* Marks the connection and its memberships as closing; the first reason counts.
 * Nothing is freed yet, so the caller's pointers stay valid. */
void hub_conn_close(struct hub *h, struct browser_conn *c, Pb__CloseCode code,
                    const char *why);
/* These two count a frame against the rate limit of the device, or of its user.
 * False: the limit is exceeded, and the connection is closing. */
MUST_USE bool hub_charge_device(struct hub *h, struct browser_conn *c);
MUST_USE bool hub_charge_user(struct hub *h, struct browser_conn *c);

#endif
