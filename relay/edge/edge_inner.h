/* edge_inner.h - state and functions that the edge's files share.
 *
 *   edge.c          the server and its events
 *   edge_admit.c    Origin, subprotocol, rate limits
 *   edge_socket.c   WebSockets: their places in the hubs, and output
 *   edge_link.c     HTTP links, which replace a WebSocket
 *   edge_link_call.c  their requests
 *   edge_pace.c     marks, and output that waits for a slow link
 *   edge_backlog.c  messages that wait for a later turn
 *   edge_message.c  decoding and admission of messages
 *   edge_revoke.c   revoked tokens
 *   edge_http.c     pages
 *   edge_api.c      POSTs: requests of the app's backend, and goodbyes
 *   edge_stream.c   the streams of /v1/watch
 *   edge_goodbye.c  a closing page's goodbye
 */
#ifndef RELAY_EDGE_EDGE_INNER_H
#define RELAY_EDGE_EDGE_INNER_H

#include "proto/arena.h"
#include "proto/list.h"
#include "proto/map.h"
#include "proto/rate.h"
#include "relay/common/fair.h"
#include "relay/common/resource.h"
#include "relay/edge/edge.h"
#include "relay/edge/edge_queue.h"
#include "relay/token/token_rooms.h"
#include "transport/http/http_answer.h"
#include "transport/http/http_request.h"
#include "transport/http/websocket.h"

struct edge_backlog;
struct held_part;
struct http_link;
struct send_window;

/* The first member of a connection's user says which struct that is. */
enum edge_user {
    EDGE_SOCKET,
    EDGE_CALL,
    EDGE_STREAM,
    EDGE_LINK_CALL,
};

/* A WebSocket or an HTTP link. Kept small, since most are idle. */
struct socket {
    enum edge_user kind;
    hub_conn conn;
    union {
        struct http_conn *link; /* NULL: it has ended, but its backlog hasn't */
        struct http_link *http; /* the same, with by_http */
    };
    uint8_t uplink; /* index of the one whose hub has `conn` */
    bool json : 1, by_http : 1;
    bool marks : 1;    /* its client sends marks back */
    uint16_t unmarked; /* bytes since its last echo, while it has no window */
    uint32_t token_s;  /* when it sent its last token, in seconds */
    uint32_t address;  /* a hash */
    /* when a doubtful token ends, in seconds; 0: it isn't doubtful */
    uint32_t doubt_s;
    struct token_stamp stamp;
    struct share_hold place; /* in shares.connections, from its hello on */
    struct share_hold descriptor;
    char *origin; /* of its page, for each token; NULL: a program */
    struct edge_backlog *backlog; /* messages that wait for a later turn */
    struct held_part *held;       /* messages that wait for a key or a proof */
    struct send_window *window;   /* NULL: it gets little */
};

/* for all of a request's calls to the cluster */
#define EDGE_ANSWER_MS 60000
#define EDGE_FULL_TEXT "this relay is full"

/* The rate limit of one address or user. */
struct bucket {
    rate_mark mark;
    uint32_t whose; /* hash of the address or user; 0: free */
};
#define BUCKETS_N    16384
#define BUCKETS_NEAR 8

struct edge {
    struct edge_options o;
    struct tls_public *certificate; /* NULL: no TLS */
    struct httpd *server;
    uint64_t input_us;  /* when this turn's input began */
    uint64_t flush_us;  /* how long the last edge_flush() took */
    struct slice slice; /* see edge_wait() */
    bool draining;
    const struct token_keys *keys;
    uint32_t connections;     /* connections known to the hubs */
    uint32_t silent;          /* connections without a hello so far */
    uint32_t connections_max; /* limited by the available descriptors */
    uint64_t origin_told_ms;  /* earliest time to log a refused Origin */
    uint64_t token_told_ms;   /* earliest time to log a refused token */
    bool fallback_told;       /* a token has lacked namespace-claim */
    /* connections whose messages wait for a key, oldest first */
    struct list held;
    uint64_t held_bytes;
    struct list late_calls;    /* POSTs that wait for the revocations */
    struct list waiting_calls; /* POSTs whose job may wait for long */
    uint64_t waiting_look_ms;
    struct {
        /* by uplink: its read_n when the connections were last judged */
        uint64_t judged_n[CLUSTER_MAP_CLUSTERS_MAX];
        uint32_t waiting;  /* bits of the uplinks for which tokens wait */
        uint32_t doubt_s;  /* the earliest of all connections; 0: none */
        uint64_t short_ms; /* earliest time to log a short revocation */
    } revoke;
    struct {
        struct list all;
        struct list ready; /* they may have something to write */
        uint64_t woken_ms; /* when all were last made ready */
        uint64_t news;     /* the feeds' count at that time */
    } streams;
    struct {
        struct map all;      /* by id */
        struct list closing; /* closed, but still with their socket */
        struct list closed;  /* oldest first; their clients may not know yet */
        uint32_t closed_n;
    } links;
    struct {
        struct resource connections;
        /* Sockets, streams and requests that wait for their answer. The server
         * replaces its other connections when it is full. */
        struct resource descriptors;
        struct resource streams;
        struct resource late_calls;
    } shares;
    struct fair backlogs;
    uint64_t backlog_bytes;
    uint32_t calls_n;       /* the backend's requests that are under way */
    uint64_t large_told_ms; /* earliest time to log too large headers */
    uint64_t large_told_n;  /* how many were refused until the last look */
    struct arena arena;
    char *json; /* for one message */
    size_t json_bytes;
    struct token_rooms rooms; /* of the token in the current message */
    struct edge_counts counts;
    struct bucket buckets[BUCKETS_N];
    _Alignas(max_align_t) uint8_t arena_memory[1u << 20];
    struct socket *sockets[]; /* see edge_socket_entry() */
};

static inline struct hub *edge_hub(const struct edge *e, const struct socket *s)
{
    return e->o.uplinks->all[s->uplink].hub;
}

/* For a resource that only namespaces divide. */
static inline struct share_owner
edge_namespace_owner(const struct token_grant *grant)
{
    return (struct share_owner){grant->namespace_name, ""};
}

/* Returns the entry of e->sockets for a connection of an uplink's hub. */
static inline struct socket **edge_socket_entry(struct edge *e, size_t uplink,
                                                hub_conn c)
{
    ASSERT(uplink < e->o.uplinks->n);
    ASSERT(c <= e->o.connections_max);
    return &e->sockets[uplink * (e->o.connections_max + 1) + c];
}

/* --- edge_admit.c --------------------------------------------------------- */
/* Checks the page's Origin. Programs without a browser send none and could send
 * any. The caller frees *out_origin, which a program leaves untouched. */
MUST_USE bool edge_admit_origin(struct edge *e, const struct http_request *r,
                                char **out_origin);
/* Hash of the client's address: its own, or the one that our proxy passes
 * on. */
uint32_t edge_address(const struct edge *e, const struct http_event *asked);
/* Logs now and then that the server has refused too long headers. */
void edge_log_large_headers(struct edge *e);
/* Logs now and then why a token was refused, without names of users. */
void edge_log_refused_token(struct edge *e, const struct token_refusal *why);
/* Charge a rate limit. False: over the limit. */
MUST_USE bool edge_admit_address(struct edge *e, uint32_t address);
MUST_USE bool edge_admit_user(struct edge *e, const struct token_grant *grant);
MUST_USE bool edge_admit_message(struct edge *e, uint32_t address);
MUST_USE bool edge_admit_request(struct edge *e, uint32_t address);

/* --- edge_socket.c -------------------------------------------------------- */
void edge_socket_open(struct edge *e, const struct http_event *asked);
struct edge_close {
    Pb__CloseCode code;
    const char *why;
};
/* Returns a socket without a link, which has its place in a hub. NULL: the
 * client is refused, and *out is set. */
struct socket *edge_socket_admit(struct edge *e, const struct http_event *asked,
                                 struct edge_close *out);
/* Counts the socket for its namespace. False: that has no room, and the
 * connection is being closed. */
MUST_USE bool edge_socket_take_share(struct edge *e, struct socket *s,
                                     const struct token_grant *grant);
void edge_socket_event(struct edge *e, const struct http_event *event);
/* These three work for both kinds of link. */
void edge_socket_send(const struct socket *s, struct bytes message);
void edge_socket_pause(const struct socket *s, bool pause);
void edge_socket_trust(const struct socket *s);
/* Takes its link away, which may free it. */
void edge_socket_disconnected(struct edge *e, struct socket *s);
/* Moves a connection to another uplink's hub, before its hello. */
void edge_socket_move(struct edge *e, struct socket *s, uint32_t uplink);
/* Writes the hub's waiting frames, and closes the connection if the hub says
 * so. */
void edge_socket_flush(struct edge *e, struct socket *s);
/* Frees a socket that has neither a link nor a backlog. */
void edge_socket_end(struct edge *e, struct socket *s);

/* --- edge_pace.c ---------------------------------------------------------- */
/* Sees each decoded frame of a client. True: it was a mark, and is done. */
bool edge_pace_takes(struct edge *e, struct socket *s,
                     const Pb__TabFrame *frame);
/* False: the hub's next frame waits for the client to read. */
bool edge_pace_admits(struct edge *e, struct socket *s);
/* As edge_socket_send(), for a frame of the hub. */
void edge_pace_send(struct edge *e, struct socket *s, struct bytes message);

/* --- edge_backlog.c ------------------------------------------------------- */
/* Passes a message or a refusal (edge_queue.h) to edge_message(), now or in a
 * later turn. */
void edge_backlog_put(struct edge *e, struct socket *s, struct bytes in,
                      Pb__CloseCode refusal);
/* Takes over at least one message that came before those in the backlog. They
 * are due no earlier than `after`. Returns when, so that the caller can keep
 * connections in order. */
uint64_t edge_backlog_put_first(struct edge *e, struct socket *s,
                                struct edge_queue older, uint64_t after);
/* Passes on all of a connection's messages now. */
void edge_backlog_finish(struct edge *e, struct socket *s);
/* Passes on messages for one slice. */
void edge_backlog_turn(struct edge *e);

/* --- edge_message.c ------------------------------------------------------- */
void edge_message(struct edge *e, struct socket *s, struct bytes in,
                  struct edge_arrival arrival);
/* Drops the connection's messages that wait for a key. */
void edge_message_drop(struct edge *e, struct socket *s);
/* Says why the connection's held messages wait. */
const char *edge_message_wait_reason(const struct socket *s);

/* --- edge_revoke.c -------------------------------------------------------- */
/* Returns why a backend's token is no longer good, or NULL. *judged_n: the
 * revocations that it has passed, by their read_n. */
const char *edge_token_recheck(struct edge *e, const struct token_grant *grant,
                               uint64_t *judged_n, char room[TOKEN_WHY_BYTES]);
/* True if a page's token should wait for its cluster's revocations. Then
 * edge_revoke_turn() calls edge_retry_tokens() later. */
bool edge_revoke_waits(struct edge *e, const struct token_grant *grant);
const struct revocations *edge_revoke_list(const struct edge *e,
                                           const struct token_grant *grant);
/* Judges a verified token for a device's name as given; empty: none. False:
 * it's refused, and *why is set. */
MUST_USE bool edge_revoke_admits(struct edge *e,
                                 const struct token_grant *grant,
                                 const char *device, struct token_refusal *why);
/* The same for a token of a connection, which remembers it. `device` NULL: as
 * in the connection's hello. */
MUST_USE bool edge_revoke_admits_on(struct edge *e, struct socket *s,
                                    const struct token_grant *grant,
                                    const char *device,
                                    struct token_refusal *why);

/* --- edge_http.c ---------------------------------------------------------- */
void edge_http_request(struct edge *e, const struct http_event *asked);

/* --- edge_api.c ----------------------------------------------------------- */
/* PATH_NONE: it's a goodbye. */
void edge_api_request(struct edge *e, const struct http_event *asked,
                      enum request_path path);
/* Takes a GET of EDGE_WATCH_PATH. */
void edge_api_watch(struct edge *e, const struct http_event *asked);
void edge_api_event(struct edge *e, const struct http_event *event);
/* Starts the requests that waited for the revocations, or gives them up. */
void edge_api_resume(struct edge *e, uint64_t now_ms);
/* Starts to write the backend's answers. */
void edge_api_flush(struct edge *e);

/* --- edge_stream.c -------------------------------------------------------- */
#define EDGE_WATCH_PATH  "/v1/watch"
#define EDGE_STREAMS_MAX 512
/* Takes over a request whose token is a backend's. */
void edge_stream_open(struct edge *e, const struct http_event *asked,
                      const struct token_grant *grant);
void edge_stream_event(struct edge *e, const struct http_event *event);

/* --- edge_goodbye.c ------------------------------------------------------- */
struct edge_verdict {
    uint32_t code; /* HTTP status */
    enum baton_status status;
    const char *text;
};
/* True if the query has the word `leave`. */
bool edge_is_goodbye(const char *target);
/* `origin`: of its page, already admitted; NULL: a program. */
struct edge_verdict edge_goodbye(struct edge *e, const char *origin,
                                 struct bytes body);

#endif
