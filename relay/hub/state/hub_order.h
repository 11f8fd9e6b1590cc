/* hub_order.h - gives a connection's writes and kept messages their order
 * (WriteOrder in command.proto).
 *
 * A relay can't tell how long a frame has waited, or whether its client has
 * moved on. But a client that echoes a ping still used the connection at each
 * revision that the relay knew before that ping.
 *
 *   write --> WRITE_LATE --> ping --> echo --> the write goes again
 *                              '--> the connection ends: the write is dropped
 */
#ifndef RELAY_HUB_STATE_HUB_ORDER_H
#define RELAY_HUB_STATE_HUB_ORDER_H

#include "proto/order.h"
#include "relay/hub/hub.h"

struct browser_conn;

/* Part of a connection. */
struct conn_order {
    uint64_t since;      /* the client used the connection at this revision */
    uint64_t ping_since; /* `since` after the echo of `ping` */
    uint32_t ping;       /* 0: none is awaited */
    bool paused;         /* new writers wait for that echo */
};

/* Part of a connection's writer, which may outlive the connection. */
struct writer_order {
    uint64_t source;
    uint64_t since;
    struct order_lateness lateness; /* of the first job */
    bool waits;                     /* for an echo */
};

/* A write's place, as far as its client gives one. */
struct told_order {
    const char *device;
    bool is_message;
    uint64_t writer; /* 0: none */
    uint64_t sequence;
};

void hub_order_hello(struct browser_conn *c, const Pb__TabHello *hello);
/* Call it when a ping is sent. */
void hub_order_ping(struct browser_conn *c);
/* True: the awaited echo has come, so call hub_writer_resume(). */
MUST_USE bool hub_order_echo(struct browser_conn *c, uint32_t seq);
/* Makes sure that a ping is under way whose echo proves that revision. */
void hub_order_request_echo(struct hub *h, struct browser_conn *c,
                            uint64_t revision);
/* Pauses new writers until the client has read all answers so far. */
void hub_order_pause(struct hub *h, struct browser_conn *c, uint64_t revision);

struct writer_order hub_order_begin(const struct hub *h,
                                    const struct browser_conn *c);
/* Returns the order for the next call, in the hub's memory. */
Pb__WriteOrder *hub_order_of(struct hub *h, const struct writer_order *o,
                             struct told_order told);
/* The cluster found the first job late. hub_writer_resume() continues it. */
void hub_order_late(struct hub *h, struct browser_conn *c,
                    struct writer_order *o, const struct baton_reply *r);

#endif
