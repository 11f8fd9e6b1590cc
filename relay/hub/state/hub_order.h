/* hub_order.h - keeps a delayed write or kept message from undoing a later one.
 * hub_shared.h tells a write's story; see also WriteOrder in command.proto, and
 * docs/internals/design/shared-data.md.
 *
 * A client may give up on this relay and write through another relay while its
 * old write is still under way here. So each write carries `since`: a revision
 * at which the client still used this connection. If the device has written
 * through another connection after that revision, the cluster answers
 * WRITE_LATE.
 *
 * A relay can't tell how long a frame has waited, so it gets `since` from
 * pings. A client that echoes a ping still used the connection at each revision
 * that the relay knew before that ping.
 *
 *   write --> WRITE_LATE --> ping --> echo --> retry with a newer `since`
 *                              '--> the connection ends: the write is dropped
 *
 * For example, a client sends x=1 to relay A, with `since` 10, and A stalls.
 * The client moves to relay B and writes x=2 at revision 12. When A's write
 * arrives at last, the cluster refuses it, because 12 is after 10. The client
 * has left A, so no echo comes, and x stays 2.
 *
 * Two connections of one device could make each other late forever. So a write
 * that was late repeatedly may pass its *rival*, the source that caused the
 * last refusal. The echo after that refusal proves that the client used both at
 * once. It proves nothing about a connection that the client has opened since.
 *
 * A client that numbers its writes needs none of this, since the cluster
 * refuses a lower number than the last. But a write quota refuses a message
 * before the log, so the cluster never learns that number, and a former
 * connection could still store the refused message. A client that has
 * reconnected therefore gets such a refusal only after one of its messages has
 * made the former connections late. For a numbered message,
 * WriteOrder.sole_source has that effect.
 *
 * A connection's writes may also overtake each other, because libbaton retries
 * each call alone. So writes that are in flight together form a *pipeline*, in
 * which each names the previous one. The cluster answers OUT_OF_ORDER unless
 * that one came just before (docs/internals/design/shared-data.md).
 *
 * A *job* is one entry of a connection's write queue (hub_writes.c). */
#ifndef RELAY_HUB_STATE_HUB_ORDER_H
#define RELAY_HUB_STATE_HUB_ORDER_H

#include "domain/order.h"
#include "relay/hub/hub.h"

struct browser_conn;
struct hub_group;

/* A further writer replaces the oldest, whose next refusal is retried again. */
#define SECURED_WRITERS_MAX 4

/* A connection's proof that its client still uses it. */
struct conn_order {
    /* The client is known to have used the connection at this revision. */
    uint64_t since;
    /* The value that `since` gets when the awaited echo comes. */
    uint64_t ping_since;
    /* The same two proofs by the relay's clock, which also advances during an
     * outage. */
    uint64_t used_ms;
    uint64_t ping_used_ms;
    uint64_t began_ms; /* when the relay took the hello */
    /* The number of the ping whose echo is awaited, or 0. The echo of a later
     * ping counts, too. */
    uint32_t ping;
    /* The first ping after hub_order_refused(). It is 0 once the client has
     * echoed that ping, or a job has taken over the wait. */
    uint32_t refusal_ping;
    /* A write queue that is created before the echo of `ping` must wait for it.
     */
    bool paused;
    /* The client has had another connection, which may still hold messages. */
    bool has_former;
    /* Numbered messages name this connection as their sole source. */
    bool is_sole;
    /* A ring of the writers whose messages on former connections are late.
     * Writer 0 stands for all unnumbered messages. */
    uint64_t secured[SECURED_WRITERS_MAX];
    uint64_t secured_n;
};

/* The write queue's own copy of that proof, since a write queue may outlive its
 * connection. */
struct queue_order {
    uint64_t source; /* identifies the connection to the cluster */
    uint64_t since;
    uint64_t used_ms;
    struct order_lateness lateness; /* how often the first job was late */
    uint64_t rival;   /* the source that made it late last, or else its own */
    bool awaits_echo; /* no call starts until hub_writes_resume() */
    bool is_sole;     /* as in struct conn_order */
    /* The messages that have started in the period up to burst_until_ms. */
    uint32_t burst_bytes;
    uint64_t burst_until_ms;
};

/* The client's own numbering of a write. As in WriteOrder, `writer` is the id
 * of a series of writes, and `sequence` counts within that series. Both are 0
 * if the client doesn't number its writes. */
struct client_order {
    const char *device;
    bool is_message; /* a kept message, not a key */
    uint64_t writer;
    uint64_t sequence;
};

/* A call's place in its connection's pipeline, as in WriteOrder. */
struct pipeline_place {
    uint64_t position; /* 0: the call is in no pipeline */
    uint64_t previous;
    uint32_t burst_bytes; /* its part of hub_group.burst_bytes */
};

/* From the last answer to a pipeline in a namespace. */
struct pipeline_limits {
    /* The relay's lease then. Another lease may be from an older cluster. */
    uint64_t lease;
    /* order_burst_bytes(); 0: the cluster may ignore `previous`. */
    uint64_t burst_bytes;
};

/* Sets the connection's first `since`. */
void hub_order_hello(const struct hub *h, struct browser_conn *c,
                     const Pb__TabHello *hello);
/* Call it when a ping is sent. */
void hub_order_ping(const struct hub *h, struct browser_conn *c);
/* Takes the echo of ping number `seq`. Returns true if that echo was awaited;
 * the caller then calls hub_writes_resume(). */
MUST_USE bool hub_order_echo(struct browser_conn *c, uint32_t seq);
/* Schedules a ping whose echo raises `since` to at least `revision`, unless
 * such a ping is under way. */
void hub_order_request_echo(struct hub *h, struct browser_conn *c,
                            uint64_t revision);
/* Makes the connection's next write queue wait until an echo shows that the
 * client has read all answers so far. */
void hub_order_pause(struct hub *h, struct browser_conn *c, uint64_t revision);
/* Call it when the relay itself temporarily refuses a frame that may be a kept
 * message. A client that misses the refusal repeats that message on its next
 * connection, so later messages must wait until it has read the refusal. */
void hub_order_refused(struct browser_conn *c);
/* True if the client may not have read such a refusal yet. Reports each refusal
 * once, so the caller must hold back all later messages. */
MUST_USE bool hub_order_take_refusal(struct browser_conn *c);
/* Takes the cluster's answer to a message. Returns true if it is a refusal that
 * may not be final yet; the caller then retries the message instead of passing
 * the refusal on. `writer` is 0 unless the client numbers its messages. `c` is
 * NULL if the connection has ended. */
MUST_USE bool hub_order_posted(struct browser_conn *c, struct queue_order *o,
                               uint64_t writer, const struct baton_reply *r);

/* Returns the state for a new write queue of the connection. */
struct queue_order hub_order_begin(const struct hub *h,
                                   const struct browser_conn *c);
/* Builds the WriteOrder for the write queue's next call, in h->shared.op. */
Pb__WriteOrder *hub_order_of(struct hub *h, const struct queue_order *o,
                             struct client_order client,
                             struct pipeline_place place);
/* Learns the namespace's pipeline_limits from a write's answer. */
void hub_order_answered(const struct hub *h, const struct hub_group *g,
                        struct pipeline_place place,
                        const struct baton_reply *r);
/* True if a write may start while earlier ones are in flight. `message_bytes`
 * is 0 unless it is a kept message. */
bool hub_order_may_follow(const struct hub *h, const struct hub_group *g,
                          const struct queue_order *o, uint32_t message_bytes);
/* Counts a starting write in the burst, until hub_order_leave(). */
struct pipeline_place hub_order_enter(const struct hub *h, struct hub_group *g,
                                      struct queue_order *o,
                                      uint32_t message_bytes);
void hub_order_leave(struct hub_group *g, struct pipeline_place place);
/* Takes a WRITE_LATE for the write queue's first job. The job waits for an
 * echo, and hub_writes_resume() then retries it. */
void hub_order_late(struct hub *h, struct browser_conn *c,
                    struct queue_order *o, const struct baton_reply *r);

#endif
