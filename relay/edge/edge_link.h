/* edge_link.h - an HTTP link: a series of POSTs that replaces a WebSocket where
 * the network blocks those. docs/reference/relay-protocol.md has the requests.
 *
 *   client --- write {frames from number n} ---> edge_backlog_put()
 *          --- read {from byte n} -----------.
 *          <-- records, as a stream ---------'-- edge_link_send()
 *
 * A record is a frame with its length in front. Both directions count from the
 * link's start, so a client can repeat any request, and a late duplicate has no
 * effect.
 *
 * The link keeps its output until a later read confirms it. To limit that
 * output, the relay ends a read's answer when it is long or old, which makes
 * the client send the next read.
 *
 * A link outlives its struct socket, which connects it to the hub, for a while,
 * so that the client can read the close code. An open link needs no timeout,
 * since the hub closes a silent connection. */
#ifndef RELAY_EDGE_EDGE_LINK_H
#define RELAY_EDGE_EDGE_LINK_H

#include "relay/edge/edge_inner.h"

#define LINK_ID_DIGITS     16
#define LINK_SECRET_DIGITS 32
/* A record begins with its length, in four bytes. LINK_CLOSE_BIT in that length
 * marks the link's last record, which has a close code of two bytes and a
 * reason. */
#define LINK_HEAD_BYTES  4
#define LINK_CLOSE_BIT   0x80000000u
#define LINK_CLOSE_BYTES (LINK_HEAD_BYTES + 2 + WEBSOCKET_REASON_BYTES)

enum link_step {
    LINK_OPEN,
    LINK_READ,
    LINK_POLL, /* a read whose answer ends with its first records */
    LINK_WRITE,
    LINK_CLOSE, /* the last write */
    LINK_STEPS,
};

/* A request, from its head to the end of its answer. */
struct link_call {
    enum edge_user kind;
    enum link_step step;
    struct http_conn *conn;
    struct http_link *link; /* set while it is that link's reader or writer */
    uint64_t id;            /* of the link */
    uint64_t from;          /* a read's first byte, or a write's first frame */
    uint64_t since_ms;      /* when a read's answer began */
    char origin[];          /* empty: the client is no browser */
};

/* edge_link.c owns the output, edge_link_call.c the input. */
struct http_link {
    struct socket *socket; /* NULL: it has ended */
    /* The id is in URLs, so it is no secret. Its upper half identifies this
     * process. Each request proves its right to the link with `secret`. */
    uint64_t id;
    char secret[LINK_SECRET_DIGITS + 1];
    bool trusted;               /* its client has shown a token */
    bool paused;                /* the socket's backlog is long */
    struct list_node in_closed; /* e->links.closing or .closed */
    uint64_t closed_ms;

    /* The read whose answer is open, or NULL. All of `out` has been written to
     * that answer. */
    struct link_call *reader;
    /* The client has confirmed this many bytes. `out` has the bytes after
     * them. */
    uint64_t confirmed;
    uint8_t *out;
    size_t out_n, out_capacity;

    /* The write whose answer is delayed while the link is paused, or NULL. The
     * delay slows the client, which sends one write at a time. */
    struct link_call *writer;
    uint64_t received;          /* the number of the next frame to accept */
    uint64_t received_at_pause; /* the same, when the pause began */
};

/* --- edge_link_call.c ----------------------------------------------------- */
bool edge_is_link_request(const struct http_request *r);
void edge_link_request(struct edge *e, const struct http_event *incoming);
void edge_link_event(struct edge *e, const struct http_event *event);

/* --- edge_link.c ---------------------------------------------------------- */
/* Answers a call, and frees it. `body` has records if the status is 200, and
 * otherwise a sentence. */
void edge_link_answer(struct link_call *call, uint32_t status,
                      struct bytes body);
/* Opens a link, and answers the call with the link's id and secret. A refused
 * client gets a close record instead. */
void edge_link_open(struct edge *e, const struct http_event *incoming,
                    struct link_call *call);
/* True if this process has given out such ids. */
bool edge_link_is_ours(const struct edge *e, uint64_t id);
/* Makes a read or a poll the link's reader, and ends the previous reader. */
void edge_link_read(struct edge *e, struct http_link *l,
                    struct link_call *call);
/* While a link is paused, its writes get no answer. */
void edge_link_pause(struct http_link *l, bool pause);
/* These four do for a link what the server's functions do for a WebSocket.
 * `more` asks for another edge_socket_flush() when the answer is writable. */
bool edge_link_is_blocked(const struct http_link *l);
void edge_link_send(struct http_link *l, struct bytes message);
void edge_link_flush(struct http_link *l, bool more);
void edge_link_close(struct edge *e, struct http_link *l,
                     struct edge_close how);
/* Ends the link's socket and requests, and frees the link. */
void edge_link_end(struct edge *e, struct http_link *l);
/* Ends the sockets of links that were closed in the previous turn. Frees closed
 * links after a few seconds, or earlier if there are too many. */
void edge_link_turn(struct edge *e);

#endif
