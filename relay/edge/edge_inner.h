/* edge_inner.h - the state and functions that the edge's files share. edge.h
 * tells the story and lists the files.
 *
 * An uplink is the relay's hub and connection for one cluster. A grant has the
 * user and permissions of a verified token. The revocations are the relay's
 * copy of a cluster's list of revoked tokens; their read_n counts the entries
 * read so far, and so serves as the copy's version. */
#ifndef RELAY_EDGE_EDGE_INNER_H
#define RELAY_EDGE_EDGE_INNER_H

#include "relay/common/fair.h"
#include "relay/common/resource.h"
#include "relay/edge/access_log.h"
#include "relay/edge/edge.h"
#include "relay/edge/edge_queue.h"
#include "relay/token/token_rooms.h"
#include "transport/http/http_answer.h"
#include "transport/http/http_request.h"
#include "transport/http/websocket.h"
#include "util/arena.h"
#include "util/list.h"
#include "util/map.h"
#include "util/rate.h"

struct edge_backlog;
struct token_wait;
struct http_link;
struct send_window;

/* The HTTP server keeps one pointer for each connection (http_set_user()). Each
 * struct that the edge puts there begins with this tag, by which edge.c
 * dispatches the connection's events. */
enum edge_user {
    EDGE_SOCKET,    /* a page's WebSocket */
    EDGE_CALL,      /* a backend's POST, or a closing page's goodbye */
    EDGE_STREAM,    /* a GET of /v1/watch */
    EDGE_LINK_CALL, /* one of the POSTs that replace a blocked WebSocket */
};

/* A page's connection, over a WebSocket or an HTTP link (edge_link.h). The
 * struct is kept small, since a relay has many and most are idle. */
struct socket {
    enum edge_user kind;
    hub_conn conn; /* its number in the hub */
    /* The WebSocket, or with by_http the HTTP link. For both kinds, `transport`
     * is NULL once the client is gone; the socket then lasts until its backlog
     * is empty. */
    union {
        struct http_conn *transport;
        struct http_link *http;
    };
    uint8_t uplink; /* the index of the uplink whose hub has `conn` */
    bool json : 1, by_http : 1, by_socket_io : 1;
    /* True if the client supports marks: small frames that it answers as soon
     * as it reads them, which shows how fast its network is (edge_pace.c). */
    bool marks : 1;
    /* The bytes sent since the client last answered a ping. When they reach a
     * few KiB, the socket gets a `window`, which limits its bytes in flight. */
    uint16_t unmarked;
    /* When the client's last token was checked, in seconds of the loop's clock.
     * It is 0 until the hello's token has been checked. */
    uint32_t token_s;
    uint32_t address; /* from edge_address() */
    /* A token is suspect if it names no device, and another device of its user
     * was revoked: it may be that device's token. The connection is closed at
     * this second unless a new token comes. 0: the token isn't suspect. */
    uint32_t suspect_until_s;
    /* The facts about the token that later revocations are compared with. */
    struct token_stamp stamp;
    /* From its hello on, the socket counts against its namespace's shares. */
    struct share_hold connection_share;
    struct share_hold descriptor;
    /* The page's Origin, against which each of its tokens is checked. It is
     * NULL for a client that isn't a browser. */
    char *origin;
    struct edge_backlog *backlog; /* messages that wait for a later turn */
    /* Messages that wait until a token can be checked (edge_message.c). */
    struct token_wait *token_wait;
    struct send_window *window;   /* NULL while the client gets little output */
    struct access_client *access; /* NULL without the access log */
};

static inline Pb__Transport edge_socket_transport(const struct socket *s)
{
    if (s->by_socket_io) {
        return PB__TRANSPORT__TRANSPORT_SOCKET_IO;
    }
    return s->by_http ? PB__TRANSPORT__TRANSPORT_HTTP
                      : PB__TRANSPORT__TRANSPORT_WEBSOCKET;
}

/* The HTTP server's time limit for an answer. It covers all calls that one
 * request makes to the cluster. */
#define EDGE_ANSWER_MS 60000
#define EDGE_FULL_TEXT "this relay is full"

/* The rate limit of one address or user. */
struct bucket {
    rate_mark mark;
    uint32_t owner_hash; /* hash of the address or user; 0: free */
};
#define BUCKETS_N    16384
#define BUCKETS_NEAR 8 /* entries searched for one owner */

struct edge {
    struct edge_options o;
    struct tls_public *certificate; /* NULL: no TLS */
    struct httpd *server;
    uint64_t input_us;  /* when this turn's input began */
    uint64_t flush_us;  /* how long the last edge_flush() took */
    bool output_waits;  /* edge_flush() has left some for the next turn */
    struct slice slice; /* see edge_wait() */
    bool draining;      /* the relay is stopping */
    const struct token_keys *keys;
    uint32_t connections;     /* connections known to the hubs */
    uint32_t silent;          /* connections without a hello so far */
    uint32_t connections_max; /* limited by the available descriptors */
    uint64_t access_n;        /* the number of the access log's last record */
    uint64_t origin_log_ms;   /* earliest time to log a refused Origin */
    uint64_t token_log_ms;    /* earliest time to log a refused token */
    /* True once the log has warned that a token lacked the claim named by the
     * setting namespace-claim, and so got the default namespace. */
    bool fallback_logged;
    /* The connections whose token can't be checked yet, oldest first: its
     * signing key is being fetched, or the revocations are out of date
     * (edge_message.c). */
    struct list token_waits;
    /* The size of their queued messages. It also covers connections that aren't
     * in the list, because they wait for their client's proof: a signature by
     * the device key that the token names. */
    uint64_t token_wait_bytes;
    struct list late_calls; /* POSTs that wait for the revocations */
    /* POSTs that the API has started but may answer much later, such as a
     * request to a page. Their tokens may expire meanwhile, so they are checked
     * again at waiting_check_ms. */
    struct list waiting_calls;
    uint64_t waiting_check_ms;
    /* The state of edge_revoke.c. */
    struct {
        /* For each uplink, the read_n of its revocations when the open
         * connections were last checked against them. */
        uint64_t judged_n[CLUSTER_MAP_CLUSTERS_MAX];
        uint32_t waiting; /* bits of the uplinks for which tokens wait */
        /* The earliest suspect_until_s of all sockets; 0: none. */
        uint32_t suspect_until_s;
        /* The earliest time to log that a revocation ends before its token. */
        uint64_t short_log_ms;
    } revoke;
    /* The state of edge_stream.c. */
    struct {
        struct list all;
        /* The streams that may have something to write. */
        struct list ready;
        uint64_t woken_ms; /* when all were last made ready */
        uint64_t news; /* the change streams' count of changes at that time */
    } streams;
    /* The state of edge_link.c. */
    struct {
        struct map all;      /* by id */
        struct list closing; /* closed, but still with their socket */
        struct list closed;  /* oldest first; their clients may not know yet */
        uint32_t closed_n;
    } links;
    /* The limits that namespaces share (relay/common/resource.h). */
    struct {
        struct resource connections;
        /* Sockets, streams and requests that wait for their answer. The server
         * replaces its other connections when it is full. */
        struct resource descriptors;
        struct resource streams;
        struct resource late_calls;
    } shares;
    struct fair backlogs; /* the sockets with a backlog (edge_backlog.c) */
    uint64_t backlog_bytes;
    uint32_t calls_n;         /* the backend's requests that are under way */
    uint64_t large_log_ms;    /* earliest time to log too large headers */
    uint64_t large_refused_n; /* such refusals up to the previous turn */
    struct arena arena; /* holds the decoded form of the current message */
    char *json;         /* a buffer for one outgoing message in JSON */
    size_t json_bytes;
    /* The rooms that the current message's token allows. */
    struct token_rooms rooms;
    struct edge_counts counts;
    struct bucket buckets[BUCKETS_N];
    alignas(max_align_t) uint8_t arena_memory[1u << 20];
    struct socket *sockets[]; /* see edge_socket_entry() */
};

static inline struct hub *edge_hub(const struct edge *e, const struct socket *s)
{
    return e->o.uplinks->all[s->uplink].hub;
}

/* Returns the owner for a resource that is divided among namespaces, but not
 * among their users. */
static inline struct share_owner
edge_namespace_owner(const struct token_grant *grant)
{
    return (struct share_owner){grant->namespace_name, ""};
}

/* Returns the entry of e->sockets for a connection of an uplink's hub. Each
 * uplink has a row of connections_max + 1 entries, since hubs count from 1. */
static inline struct socket **edge_socket_entry(struct edge *e, size_t uplink,
                                                hub_conn c)
{
    ASSERT(uplink < e->o.uplinks->n);
    ASSERT(c <= e->o.connections_max);
    return &e->sockets[uplink * (e->o.connections_max + 1) + c];
}

/* --- edge_admit.c --------------------------------------------------------- */
/* Returns true if the page's Origin may connect, and sets *out_origin to a copy
 * that the caller frees. A request without an Origin passes, and leaves
 * *out_origin untouched: its client is no browser, and could send any
 * Origin. */
MUST_USE bool edge_admit_origin(struct edge *e, const struct http_request *r,
                                char **out_origin);
/* Hash of the client's address: its own, or the one that our proxy passes
 * on. */
uint32_t edge_address(const struct edge *e, const struct http_event *incoming);
/* Logs now and then that the server has refused too long headers. */
void edge_log_large_headers(struct edge *e);
/* Begins a client's record for the access log; NULL: that log is off. */
struct access_client *edge_access_record(struct edge *e,
                                         const struct http_event *incoming,
                                         const char *via);
/* Counts a refused token, and notes it in the client's record. Logs now and
 * then why, without names of users. */
void edge_note_refused_token(struct edge *e, struct access_client *access,
                             const struct token_refusal *why);
/* Charge a rate limit. False: over the limit. */
MUST_USE bool edge_admit_address(struct edge *e, uint32_t address);
MUST_USE bool edge_admit_user(struct edge *e, const struct token_grant *grant);
MUST_USE bool edge_admit_message(struct edge *e, uint32_t address);
MUST_USE bool edge_admit_request(struct edge *e, uint32_t address);

/* --- edge_socket.c -------------------------------------------------------- */
/* Upgrades the request to a WebSocket, or refuses it. */
void edge_socket_open(struct edge *e, const struct http_event *incoming);
struct edge_close {
    Pb__CloseCode code;
    const char *why;
};
/* Checks a new client's Origin and the limits, and connects it to the default
 * hub. The caller sets the socket's transport. Returns NULL, and sets *out, if
 * the client is refused. */
struct socket *edge_socket_admit(struct edge *e,
                                 const struct http_event *incoming,
                                 struct edge_close *out);
/* Counts the socket against its namespace's shares. Returns false, and starts
 * to close the connection, if a share is used up. */
MUST_USE bool edge_socket_take_share(struct edge *e, struct socket *s,
                                     const struct token_grant *grant);
void edge_socket_event(struct edge *e, const struct http_event *event);
/* These three act on a WebSocket or an HTTP link. Pausing stops the input. A
 * trusted client has shown a valid token, so the server won't take its memory
 * for strangers. */
void edge_socket_send(const struct socket *s, struct bytes message);
void edge_socket_pause(const struct socket *s, bool pause);
void edge_socket_trust(const struct socket *s);
/* Reports that the client is gone. Frees the socket, unless it has a
 * backlog. `how` counts unless the hub has closed the connection. */
void edge_socket_disconnected(struct edge *e, struct socket *s,
                              enum websocket_ending how);
/* Moves a connection to another uplink's hub, before its hello. */
void edge_socket_move(struct edge *e, struct socket *s, uint32_t uplink);
/* Writes the hub's waiting frames, and closes the connection if the hub says
 * so. */
void edge_socket_flush(struct edge *e, struct socket *s);
/* Frees a socket that has neither a transport nor a backlog. */
void edge_socket_end(struct edge *e, struct socket *s);

/* --- edge_pace.c ---------------------------------------------------------- */
/* Must see each decoded frame of a client. Returns true if the frame was the
 * answer to a mark, which the hub doesn't get. */
bool edge_pace_takes(struct edge *e, struct socket *s,
                     const Pb__TabFrame *frame);
/* False: the hub's next frame waits for the client to read. */
bool edge_pace_admits(struct edge *e, struct socket *s);
/* As edge_socket_send(), for a frame of the hub. */
void edge_pace_send(struct edge *e, struct socket *s, struct bytes message);

/* --- edge_backlog.c ------------------------------------------------------- */
/* Passes a message to edge_message(), now or in a later turn. With a `refusal`
 * other than CLOSE_NONE, the connection is instead closed after its earlier
 * messages, and `in` is the reason. */
void edge_backlog_put(struct edge *e, struct socket *s, struct bytes in,
                      Pb__CloseCode refusal);
/* Puts the messages of `older`, which isn't empty, at the front of the socket's
 * backlog. Backlogs are served in the order of a virtual due time, which
 * favours short messages (relay/common/fair.h). Returns this backlog's due
 * time, which is at least `after`. To serve socket B after socket A, pass A's
 * result as B's `after`; otherwise pass 0. */
uint64_t edge_backlog_put_first(struct edge *e, struct socket *s,
                                struct edge_queue older, uint64_t after);
/* Passes on all of a connection's messages now. */
void edge_backlog_finish(struct edge *e, struct socket *s);
/* Passes on messages for one slice. */
void edge_backlog_turn(struct edge *e);

/* --- edge_message.c ------------------------------------------------------- */
/* Decodes and checks one message, and passes it to the hub. */
void edge_message(struct edge *e, struct socket *s, struct bytes in,
                  struct edge_arrival arrival);
/* Drops the connection's messages that wait for the check of a token. */
void edge_message_drop(struct edge *e, struct socket *s);
/* Returns a sentence for the client about why those messages wait. */
const char *edge_message_wait_reason(const struct socket *s);

/* --- edge_revoke.c -------------------------------------------------------- */
/* Checks whether a backend's token has expired, lost its key or been revoked
 * since it was verified. Returns NULL, or the reason, which may be in `buffer`.
 * *judged_n remembers the revocations' read_n, so that an unchanged list isn't
 * searched again. */
const char *edge_token_recheck(struct edge *e, const struct token_grant *grant,
                               uint64_t *judged_n,
                               char buffer[TOKEN_WHY_BYTES]);
/* True if a page's token should wait for its cluster's revocations. Then
 * edge_revoke_turn() calls edge_retry_tokens() later. */
bool edge_revoke_waits(struct edge *e, const struct token_grant *grant);
/* Returns the revocations of the cluster that serves the token's namespace. */
const struct revocations *edge_revoke_list(const struct edge *e,
                                           const struct token_grant *grant);
/* Returns false, and sets *why, if a verified token is revoked. `device` is the
 * name as the client spells it, or empty. */
MUST_USE bool edge_revoke_admits(struct edge *e,
                                 const struct token_grant *grant,
                                 const char *device, struct token_refusal *why);
/* The same for a connection's token, whose stamp the socket keeps for later
 * revocations. A NULL `device` means the device of the connection's hello. */
MUST_USE bool edge_revoke_admits_on(struct edge *e, struct socket *s,
                                    const struct token_grant *grant,
                                    const char *device,
                                    struct token_refusal *why);

/* --- edge_http.c ---------------------------------------------------------- */
void edge_http_request(struct edge *e, const struct http_event *incoming);

/* --- edge_api.c ----------------------------------------------------------- */
/* Handles the head of a POST. The path is PATH_NONE for a page's goodbye. */
void edge_api_request(struct edge *e, const struct http_event *incoming,
                      enum request_path path);
/* Takes a GET of EDGE_WATCH_PATH. */
void edge_api_watch(struct edge *e, const struct http_event *incoming);
void edge_api_event(struct edge *e, const struct http_event *event);
/* Starts the requests that waited for the revocations, or gives them up. */
void edge_api_resume(struct edge *e, uint64_t now_ms);
/* Starts to write the backend's answers. */
void edge_api_flush(struct edge *e);

/* --- edge_stream.c -------------------------------------------------------- */
#define EDGE_WATCH_PATH  "/v1/watch"
#define EDGE_STREAMS_MAX 512
/* Takes over a request whose token is a backend's. */
void edge_stream_open(struct edge *e, const struct http_event *incoming,
                      const struct token_grant *grant);
void edge_stream_event(struct edge *e, const struct http_event *event);

/* --- edge_goodbye.c ------------------------------------------------------- */
/* The outcome of a request, from which its JSON answer is made. */
struct edge_verdict {
    uint32_t code; /* HTTP status */
    enum baton_status status;
    const char *text;
};
/* True if the query has the word `leave`. */
bool edge_is_goodbye(const char *target);
/* Acts on a goodbye's body. `origin` has passed edge_admit_origin(), and is
 * NULL if the client is no browser. */
struct edge_verdict edge_goodbye(struct edge *e, const char *origin,
                                 struct bytes body,
                                 struct access_client *access);

#endif
