/* dial.h - outgoing connections to nodes, many on one thread. libbaton and the
 * command line use them.
 *
 *    link_open --> connecting --Hello both ways--> LINK_UP --> LINK_FRAME ...
 *                      '-- refused, late, broken --> LINK_DOWN <--'
 *
 * A link_loop owns an eventfd, an inbox and any number of links. One thread
 * uses it; only link_loop_wake() may be called from others. Only
 * link_loop_wait() blocks. A link is one attempt at one node and doesn't
 * reconnect. After LINK_DOWN, call link_close() and open another one.
 *
 * Ownership: sends copy their data. An event's data is valid until the next
 * link_loop_next(). A link is valid until link_close() or link_loop_close(),
 * even after LINK_DOWN.
 *
 *    struct link_loop *loop = link_loop_open(&options, error, sizeof error);
 *    struct link_options to = {.address = "127.0.0.1:7400"};
 *    struct link *l = link_open(loop, &to);
 *    for (;;) {
 *        link_loop_wait(loop, timeout_ms);
 *        struct link_event e;
 *        while (link_loop_next(loop, &e)) {
 *            ... link_send(l, body) ...
 *        }
 *        link_loop_flush(loop);
 *    } */
#ifndef TRANSPORT_DIAL_H
#define TRANSPORT_DIAL_H

#include "domain/bootstrap.h"
#include "util/base.h"

struct link_loop;
struct link;

struct link_loop_options {
    /* Set both for TLS, or neither. Both sides must show a certificate of this
     * CA. The second is a PEM file with certificate and key. */
    const char *tls_ca_file;
    const char *tls_cert_key_file;
    const char *tls_key_file; /* as tls_files.key */
    uint64_t queue_bytes;     /* limit for data queued on one link; 0: 4 MiB */
    uint32_t dial_ms;         /* time to connect; 0: 5,000 */
    uint32_t hello_ms; /* time for the Hello after connecting; 0: 5,000 */
    /* Uses no NNG (direct.h), and can't reach admin sockets. */
    bool direct;
    bool wants_members; /* nodes send a MemberList, also after each change */
    bool wants_updates; /* further Hellos arrive as frames */
};

struct link_options {
    const char *address; /* HOST:PORT, or the path of an admin socket */
    /* An admin socket: frames are AdminRequest and AdminReply, without a
     * Hello. */
    bool admin;
    uint64_t cluster; /* the node's cluster must match; 0: any */
    /* Raises the loop's dial_ms to this, and its hello_ms to three times this,
     * because TLS adds two round trips. */
    uint32_t round_trip_max_ms;
    void *user; /* returned by link_user() */
};

enum link_event_type {
    LINK_UP = 1, /* connected; link_peer() describes the node */
    /* body: one ClientMessage or AdminReply, including events and Goodbye */
    LINK_FRAME,
    LINK_ROOM, /* the queue was full and is now below half of its limit */
    LINK_DOWN, /* the link's last event; link_why() has the reason */
};

struct link_event {
    enum link_event_type type;
    struct link *link;
    struct bytes body;
};

/* The node, as described in its Hello. */
struct link_peer {
    uint64_t cluster;
    struct bootstrap bootstrap;
    uint32_t node;
    uint64_t incarnation;
    uint64_t boot;
    char endpoint[128]; /* its address for clients */
    char http[128];
    bool mapped; /* its cluster has a cluster map */
};

/* Returns NULL and a message on failure. */
struct link_loop *link_loop_open(const struct link_loop_options *options,
                                 char *error, size_t error_bytes);
/* Closes every link without waiting for queued data. */
void link_loop_close(struct link_loop *loop);

/* Waits for an event, for link_loop_wake(), or for timeout_ms (-1: no limit).
 * May return early. */
void link_loop_wait(struct link_loop *loop, int timeout_ms);
/* link_loop_wait() also returns while `fd` is readable (-1: none). The caller
 * owns it. Useful for a timer that runs while the machine sleeps. */
void link_loop_set_alarm(struct link_loop *loop, int fd);
/* Sets the token that each link to a client port shows before all later
 * requests, also on open links. 1 to BEARER_BYTES_MAX bytes. */
void link_loop_set_token(struct link_loop *loop, struct bytes token);
/* For any thread and for signal handlers. */
void link_loop_wake(struct link_loop *loop);

/* Returns false if there is no event. Each link's events are in order, and
 * links take turns. */
bool link_loop_next(struct link_loop *loop, struct link_event *out);

/* Starts to write everything sent since the last call, mostly with one write
 * for each link. */
void link_loop_flush(struct link_loop *loop);

/* Starts to connect. Never returns NULL: errors arrive as LINK_DOWN. */
struct link *link_open(struct link_loop *loop,
                       const struct link_options *options);

/* Closes and frees the link at once. Queued data is lost, and no more events
 * follow. */
void link_close(struct link *l);

/* Sends a ClientRequest or AdminRequest and adds its length. 0 < body.n <=
 * FRAME_CLIENT_BYTES_MAX. Returns false if the link is down or its queue is
 * full; then nothing is queued. */
bool link_send(struct link *l, struct bytes body);

bool link_is_up(const struct link *l);
/* Returns how many more bytes can be queued; 0 if the link is down. */
uint64_t link_room(const struct link *l);
/* Returns the bytes that the kernel hasn't taken yet. */
uint64_t link_queued(const struct link *l);
/* Returns all bytes ever received, including those of an incomplete frame. */
uint64_t link_received(const struct link *l);
void *link_user(const struct link *l);
/* All zero before LINK_UP. */
const struct link_peer *link_peer(const struct link *l);
/* After LINK_DOWN: a message and a status. BATON_UNSUPPORTED;
 * BATON_NOT_ALLOWED: another cluster; BATON_LIMIT: the node has too many
 * connections; BATON_UNAVAILABLE: anything else. */
const char *link_why(const struct link *l);
int link_status(const struct link *l);
/* In that message, this marks a likely fault in the settings for TLS. */
#define LINK_NO_TLS ": no TLS connection: "
/* In link_why() if the lookup of the name goes on, for a later link. */
#define LINK_UNRESOLVED "no name server has answered yet"

#endif
