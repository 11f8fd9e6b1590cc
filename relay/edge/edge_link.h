/* edge_link.h - an HTTP link: POSTs that replace a WebSocket where none gets
 * through. docs/reference/relay-protocol.md has the requests.
 *
 *   client --- write {frames from number n} ---> edge_backlog_put()
 *          --- read {from byte n} -----------.
 *          <-- records, as a stream ---------'-- edge_link_send()
 *
 * Both directions count from the link's start, so each request can be repeated,
 * and a late one does nothing. The link keeps its output until a later read has
 * confirmed it. An answer ends when it is long or old, so that read follows.
 *
 * A link outlives its socket for a while, so that the client can read the close
 * code. It has no time limit before that, since the hub closes a silent one. */
#ifndef RELAY_EDGE_EDGE_LINK_H
#define RELAY_EDGE_EDGE_LINK_H

#include "relay/edge/edge_inner.h"

#define LINK_ID_DIGITS     16
#define LINK_SECRET_DIGITS 32
/* A record begins with its length, in four bytes. This bit marks the close. */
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
    uint64_t id;
    uint64_t from;
    uint64_t since_ms;
    char origin[]; /* empty: a program */
};

/* edge_link.c owns the output, edge_link_call.c the input. */
struct http_link {
    struct socket *socket; /* NULL: it has ended */
    uint64_t
        id; /* not secret, since URLs have it; it begins with the relay's */
    char secret[LINK_SECRET_DIGITS + 1];
    bool trusted; /* its client has shown a token */
    bool paused;
    struct list_node in_closed; /* e->links.closing or .closed */
    uint64_t closed_ms;

    struct link_call *reader; /* its answer has all of `out` */
    uint64_t confirmed;       /* bytes before `out` */
    uint8_t *out;
    size_t out_n, out_room;

    struct link_call *writer; /* its answer waits while the link is paused */
    uint64_t taken;           /* frames */
    uint64_t taken_unpaused;  /* the same, when the pause began */
};

/* --- edge_link_call.c ----------------------------------------------------- */
bool edge_link_is_asked(const struct http_request *r);
void edge_link_request(struct edge *e, const struct http_event *asked);
void edge_link_event(struct edge *e, const struct http_event *event);

/* --- edge_link.c ---------------------------------------------------------- */
/* Answers a call, and frees it. With 200, `body` has records, else a sentence.
 */
void edge_link_answer(struct link_call *call, uint32_t status,
                      struct bytes body);
/* Takes an open, and answers it. */
void edge_link_open(struct edge *e, const struct http_event *asked,
                    struct link_call *call);
/* True if this process has given out such ids. */
bool edge_link_is_ours(const struct edge *e, uint64_t id);
/* Takes a read or a poll, in place of an earlier one. */
void edge_link_read(struct edge *e, struct http_link *l,
                    struct link_call *call);
/* While a link is paused, its writes get no answer. */
void edge_link_pause(struct http_link *l, bool pause);
/* These four do for a link what the server's functions do for a WebSocket.
 * `more` asks for another edge_socket_flush() when there is room. */
bool edge_link_is_blocked(const struct http_link *l);
void edge_link_send(struct http_link *l, struct bytes message);
void edge_link_flush(struct http_link *l, bool more);
void edge_link_close(struct edge *e, struct http_link *l,
                     struct edge_close how);
/* Ends its socket and its requests, and frees it. */
void edge_link_end(struct edge *e, struct http_link *l);
/* Ends the sockets of closed links, and frees those that nobody reads. */
void edge_link_turn(struct edge *e);

#endif
