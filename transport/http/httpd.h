/* httpd.h - the server for HTTP/1.1 and WebSockets of nodes and relays. It runs
 * on its owner's loop, never blocks, and knows no routes.
 *
 *   for (;;) {
 *       httpd_wait(d, ms);
 *       while (httpd_next(d, &event)) { ... }
 *   }
 *
 *   HTTP_ASKED --> http_answer(), now or later               http_answer.h
 *       |--------> http_read_body() --> HTTP_BODY --^        http_request.h
 *       '--------> websocket_accept() --> HTTP_MESSAGE ...   websocket.h
 *
 * In one turn, a connection gets one read and at most one new request. Its
 * compressed messages stop once they have inflated to the size of a read.
 *
 * The server faces the internet. Each wait for a client has a time limit, and
 * all buffers are under a cap. When connections or memory run short, the client
 * that has waited longest loses its place. So slow or silent clients can't keep
 * out others.
 *
 * A client that has closed its sending side still gets its responses. HTTP/1.1
 * requests need a Host header.
 *
 * TLS sessions resume with tickets. Each process has its own ticket key, which
 * changes every six hours and with the certificate. So a client that moves to
 * another relay makes a full handshake. */
#ifndef TRANSPORT_HTTP_HTTPD_H
#define TRANSPORT_HTTP_HTTPD_H

#include "util/base.h"

struct httpd;
struct http_conn;
struct http_request;
struct tls_public;

struct httpd_options {
    const char *listen; /* HOST:PORT or :PORT */
    /* Read for each new connection, so that the owner can replace it. It or its
     * value NULL: no TLS. */
    struct tls_public *const *certificate;
    uint32_t connections_max;
    /* Unfinished requests of one address, and its connections that stay open
     * without a token. 0: unlimited. */
    uint32_t address_requests_max;
    uint32_t answer_ms; /* for the owner's answer; then the client gets 503 */
    uint32_t idle_ms;   /* between two requests */
    /* the shortest message that is compressed; 0: no permessage-deflate */
    uint32_t deflate_bytes;
    uint64_t seed; /* for hashes of addresses */
};

/* NULL on failure, with a sentence in `error`. */
MUST_USE struct httpd *httpd_open(const struct httpd_options *options,
                                  char *error, size_t error_bytes);
/* Cuts off all connections, without events. Accepts NULL. */
void httpd_close(struct httpd *d);
uint16_t httpd_port(const struct httpd *d);

/* Begins a turn. Waits for work, at most timeout_ms. */
void httpd_wait(struct httpd *d, uint64_t timeout_ms);
/* Ends httpd_wait(). For any thread and for signal handlers. */
void httpd_wake(struct httpd *d);
/* httpd_wait() also returns while `fd` is readable. False: out of memory. */
MUST_USE bool httpd_watch(struct httpd *d, int fd);
/* For an owner that sleeps elsewhere: the next turn is due when this descriptor
 * is readable, or httpd_has_work() is true. */
int httpd_fd(const struct httpd *d);
bool httpd_has_work(struct httpd *d);

enum http_event_type {
    HTTP_ASKED,   /* a request's head has arrived */
    HTTP_BODY,    /* data: all of it */
    HTTP_MESSAGE, /* data: a whole message of a WebSocket */
    /* A body or a message exceeds its limit, and is dropped. The owner answers,
     * or closes the WebSocket. The next three are only for WebSockets. */
    HTTP_TOO_LONG,
    HTTP_NO_MEMORY,
    HTTP_NOT_INFLATED,
    HTTP_NOT_UTF8,
    HTTP_ROOM, /* see http_want_room() */
    /* The request or the WebSocket has ended, and `conn` is no longer the
     * owner's. Only if it has a `user`. */
    HTTP_GONE,
};

/* `request` and `data` are valid until the next httpd_next(). */
struct http_event {
    enum http_event_type type;
    struct http_conn *conn;
    void *user;
    const struct http_request *request;
    struct bytes data;
    bool text; /* the message is one of text, and valid UTF-8 */
};

/* False: the turn is over. */
MUST_USE bool httpd_next(struct httpd *d, struct http_event *out);

/* An owner that keeps `c` beyond its event sets a user. `c` is then valid until
 * the answer is complete, or until HTTP_GONE. */
void http_set_user(struct http_conn *c, void *user);
/* The client has shown a token. Strangers can't take its memory any more. */
void http_trust(struct http_conn *c);
/* Stops or resumes reading. */
void http_pause(struct http_conn *c, bool pause);
/* Writes what websocket_send() and http_answer_more() have gathered. */
void http_flush(struct http_conn *c);
/* True if output waits because the client reads too slowly. */
bool http_is_blocked(const struct http_conn *c);
/* Asks for one HTTP_ROOM in a later turn, when no output waits. */
void http_want_room(struct http_conn *c);
int http_socket(const struct http_conn *c);
/* A hash of the remote address (http_address_hash()). */
uint32_t http_peer(const struct http_conn *c);

struct httpd_counts {
    uint32_t websockets; /* now, until their close is acknowledged */
    uint32_t writing;    /* now: answers that their clients haven't read */
    uint64_t refused_address;
    uint64_t refused_large;  /* heads */
    uint64_t refused_tls;    /* handshakes, by either side */
    uint64_t closed_by_peer; /* WebSockets whose client sent a close frame */
    /* of WebSockets: messages in, and frames out */
    uint64_t bytes_in, bytes_out;
    uint64_t deflated, deflate_saved_bytes, inflated;
};
struct httpd_counts httpd_count(const struct httpd *d);

#endif
