/* httpd_inner.h - state and functions that the server's files share.
 *
 *   httpd.c         the turn: events, new connections, time limits
 *   http_conn.c     one connection's phases and bytes, with TLS
 *   http_held.c     buffers under the cap
 *   http_list.c     lists in headers and queries
 *   http_request.c  http_answer.c  websocket_accept.c  websocket.c
 *
 *        .---------------------------------------------.
 *        v                                             |
 *      HEAD --> ANSWER <--> BODY        WRITE ------> IDLE
 *                 |  '--> STREAM ------> ^ |
 *                 '--> SOCKET --> CLOSING  '--> LINGER --> ENDED
 */
#ifndef TRANSPORT_HTTP_HTTPD_INNER_H
#define TRANSPORT_HTTP_HTTPD_INNER_H

#include <pthread.h>
#include <time.h>

#include "transport/http/http_listen.h"
#include "transport/http/http_request.h"
#include "transport/tls/tls_session.h"
#include "util/list.h"
#include "util/rate.h"

/* One read. A whole TLS record fits. */
#define HTTP_READ_BYTES 20480
/* Output that is gathered for one write. */
#define HTTP_BATCH_BYTES 65536
/* Addresses with equal hashes share a limit. */
#define HTTP_ADDRESSES 16384

/* In each phase, a connection waits for the event that is named beside it. Up
 * to PHASE_CLOSING it waits for its client, and can lose its place. */
enum http_phase {
    PHASE_IDLE,    /* the next request */
    PHASE_LINGER,  /* the client's end: unread input would reset the answer */
    PHASE_HEAD,    /* the handshake of TLS, and the rest of the head */
    PHASE_BODY,    /* the rest of the body */
    PHASE_WRITE,   /* the client reads more of the answer */
    PHASE_CLOSING, /* the client's close frame */
    PHASE_ANSWER,  /* the owner */
    PHASE_STREAM,
    PHASE_SOCKET,
    PHASE_ENDED, /* a turn that has time to free it */
    HTTP_PHASES,
};

/* Separate caps, so that strangers can't take the memory of others. */
enum http_pool {
    POOL_TRUSTED,
    POOL_STRANGERS_IN,
    POOL_STRANGERS_OUT,
    POOLS
};

enum http_use {
    HELD_PART, /* an incomplete head, body or message */
    HELD_REST, /* input behind a request that isn't answered yet */
    HELD_OUT,  /* bytes that the socket didn't take */
    HELD_USES,
};

struct http_held {
    struct list_node in_pool;
    struct http_conn *conn;
    enum http_use use;
    enum http_pool pool;
    size_t from, to, room; /* in `data` */
    uint8_t data[];
};

/* Kept small, since most are idle WebSockets. */
struct http_conn {
    struct httpd *d;
    void *user;
    struct tls_session *tls;
    struct http_held *held[HELD_USES];
    struct http_body *body;          /* while the body is incomplete */
    struct websocket_frames *frames; /* while a message is incomplete */
    struct list_node in_phase;
    struct list_node in_ready;
    struct list_node in_stepped; /* under the lock */
    uint64_t since_ms;           /* in this phase */
    rate_mark dataless;          /* frames of a WebSocket without data */
    int fd;
    uint32_t peer;
    uint32_t bytes_max; /* of a body or a message */
    uint8_t phase;      /* enum http_phase */
    /* The kernel reports each of these once. */
    bool readable : 1, writable : 1, ending : 1, broken : 1;
    bool secure : 1;   /* it speaks TLS */
    bool stepping : 1; /* its handshake is on the other thread */
    bool stepped : 1;  /* and has come back */
    bool at_end : 1;   /* all input is read */
    bool visited : 1;  /* it has had a turn */
    bool excess : 1;   /* it came when the server was full */
    bool evicted : 1;  /* it has lost HELD_PART */
    bool lost : 1;     /* the owner's calls do nothing; HTTP_GONE is due */
    bool trusted : 1, paused : 1, wants_room : 1;
    /* Of the request. */
    bool is_head : 1, is_old : 1, expects : 1, last : 1;
    bool takes_body : 1; /* the owner waits for HTTP_BODY */
    /* Of the WebSocket. */
    bool text : 1, deflates : 1;
    bool skips : 1;       /* the owner wants no more messages */
    bool peer_closed : 1; /* the client has sent a valid close frame */
};

struct httpd {
    struct httpd_options o;
    struct http_places places;
    int fd; /* an epoll of the connections, the places, and the next two */
    int bell_fd;
    int timer_fd;
    uint64_t now_ms;
    uint64_t timer_ms;  /* when timer_fd fires; UINT64_MAX: never */
    uint64_t accept_ms; /* when to accept next; UINT64_MAX: nobody waits */
    struct {
        struct list all; /* oldest first */
        uint32_t n;
        uint32_t limit_ms; /* 0: none */
    } phases[HTTP_PHASES];
    struct {
        struct list all; /* oldest first */
        size_t bytes;
    } pools[POOLS];
    uint32_t connections_n; /* those that haven't ended */
    uint32_t stepping_n;
    uint32_t ends_left; /* in this turn */
    pthread_mutex_t lock;
    struct list stepped;
    struct list ready;
    struct list_node turn_end; /* in `ready` */
    /* The connection that has its turn. */
    struct http_conn *current;
    struct bytes input;
    bool asked;              /* it has begun a request */
    size_t inflated_n;       /* bytes that its messages have grown to */
    struct http_held *given; /* the data of the last event */
    struct http_conn *batch_of;
    size_t batch_n;
    struct http_head *head;
    struct websocket_frames *spare_frames;
    struct deflater *deflater; /* NULL: off */
    time_t date_s;
    char date[40];
    struct httpd_counts counts;
    struct {
        uint32_t arriving_n; /* unfinished requests */
        uint32_t open_n;     /* connections that may bring requests */
    } addresses[HTTP_ADDRESSES];
    uint8_t batch[HTTP_BATCH_BYTES];
    uint8_t wire[HTTP_READ_BYTES];
    /* A read can complete a record that began in an earlier one. */
    uint8_t plain[HTTP_READ_BYTES + TLS_RECORD_BYTES + 1];
};

/* --- httpd.c -------------------------------------------------------------- */
/* Takes over a connected socket that doesn't block. */
void httpd_adopt(struct httpd *d, int fd, uint32_t peer);
/* Begins a turn no later than that. */
void httpd_set_timer(struct httpd *d, uint64_t at_ms);

/* --- http_conn.c ---------------------------------------------------------- */
/* Also restarts the phase's time. An ended connection stays so. */
void http_conn_enter(struct http_conn *c, enum http_phase phase);
/* Gives it a place in the next turn. */
void http_conn_ready(struct http_conn *c);
/* Begin and end its turn. In between, d->input has its input. */
void http_conn_visit(struct http_conn *c);
void http_conn_leave(struct http_conn *c);
/* True if its other messages wait for the next turn. One read could otherwise
 * inflate to 20 MB. */
bool http_conn_has_had_enough(const struct http_conn *c);
/* Takes the request or the WebSocket from the owner. */
void http_conn_lose(struct http_conn *c);
/* After an answer: goes on to the next request, or to the end. */
void http_conn_go_on(struct http_conn *c);
/* The server's own refusal. Ends a connection that can't be answered. */
void http_conn_refuse(struct http_conn *c, uint32_t status, const char *text);
void http_conn_free(struct http_conn *c);
/* Gathers output for http_flush(). */
void http_put(struct http_conn *c, struct bytes b);
void http_put_text(struct http_conn *c, const char *text);

/* --- http_list.c ---------------------------------------------------------- */
/* Returns the text without the blanks around it. */
struct bytes http_trimmed(struct bytes b);

/* --- http_held.c ---------------------------------------------------------- */
/* Appends to a buffer, and takes the room from the pool's oldest ones. False:
 * no space, and the buffer is dropped. */
MUST_USE bool http_hold(struct http_conn *c, enum http_use use, struct bytes b);
struct bytes http_held(const struct http_conn *c, enum http_use use);
void http_drop(struct http_conn *c, enum http_use use);
/* Takes HELD_PART from the connection. It lasts until the next event. */
struct bytes http_give_part(struct http_conn *c);

/* --- The readers take from d->input. True: *out is set. ------------------- */
MUST_USE struct http_head *http_head_open(void);
MUST_USE bool http_next_head(struct http_conn *c, struct http_event *out);
MUST_USE bool http_next_body(struct http_conn *c, struct http_event *out);
/* False if a close is better than reading and dropping the rest of the body. */
bool http_body_is_cheap(const struct http_conn *c);
MUST_USE bool websocket_next(struct http_conn *c, struct http_event *out);
void websocket_frames_free(struct websocket_frames *f);

#endif
