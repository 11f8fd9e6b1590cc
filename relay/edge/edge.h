/* edge.h - the side of a relay that clients connect to. The edge owns the HTTP
 * server (transport/http/httpd.h), checks tokens and limits, and passes each
 * input to the module that acts on it:
 *
 *   a page's WebSocket or HTTP link  <-->  a hub (relay/hub/hub.h)
 *   a backend's POST to /v1/...      <-->  the API (relay/api/backend.h)
 *   a backend's GET /v1/watch        <---  a change stream (relay/api/watch/)
 *   any other GET                    <---  files, metrics and health probes
 *
 * A hub has the state of the connected pages, and does no I/O. The relay has
 * one hub for each cluster; with its connection to that cluster, it forms an
 * uplink. A page's connection takes these steps:
 *
 *   1. edge_http.c routes the request.
 *   2. edge_socket.c accepts the WebSocket, if edge_admit.c allows its Origin
 *      and address. The connection starts in the default cluster's hub.
 *   3. edge_backlog.c passes each message on, or queues it if the relay is
 *      busy.
 *   4. edge_message.c decodes the message and calls hub_frame(). The first
 *      message is the hello, which has the token. The connection then moves to
 *      the hub that serves the token's namespace (relay/cluster/uplinks.h).
 *   5. edge_socket.c writes the hub's frames, as fast as edge_pace.c allows.
 *
 * The other files:
 *
 *   edge.c          opens the server and dispatches its events
 *   edge_inner.h    the state that the edge's files share
 *   edge_link*.c    HTTP links: POSTs that replace a blocked WebSocket
 *   edge_goodbye.c  the POST by which a closing page ends its session
 *   edge_api.c      the backend's POSTs
 *   edge_stream.c   the server-sent events of /v1/watch
 *   edge_revoke.c   refuses revoked tokens
 *   access_log.h    logs connections, refusals and direct messages
 *   edge_queue.h, window.h, forwarded.h, json_in.h: stand-alone utilities
 *
 * The relay's loop sleeps in the edge. One pass of that loop is a turn:
 *
 *   for (;;) {
 *       edge_wait(e, ms);     passes input to the hubs
 *       ... the cluster, other relays, hub_tick() ...
 *       edge_flush(e);        starts to write the output of the hubs
 *   }
 *
 * All functions run on the loop's thread. */
#ifndef RELAY_EDGE_EDGE_H
#define RELAY_EDGE_EDGE_H

#include "relay/api/backend.h"
#include "relay/cluster/uplinks.h"
#include "relay/daemon/metrics.h"
#include "relay/token/token_source.h"
#include "transport/http/httpd.h"

/* Size of the longest message from a browser. JSON has bytes in hex. */
#define EDGE_FRAME_MAX      HUB_FRAME_BYTES_MAX
#define EDGE_JSON_FRAME_MAX (2 * (size_t)HUB_FRAME_BYTES_MAX)

struct edge;
struct change_streams;
struct http_guard;

/* The strings and the structs must outlive the edge. */
struct edge_options {
    const char *listen;
    const char *tls_cert; /* PEM files; both or NULL */
    const char *tls_key;
    /* The allowed Origins: patterns of relay/common/origin.h, separated by
     * commas. Empty: only pages from the relay's own host. */
    const char *origins;
    const char *web;  /* directory served as /baton/; NULL: none */
    const char *demo; /* directory served as / and /demo/; NULL: none */
    /* number of our proxies that add an address to X-Forwarded-For */
    uint32_t forwarded;
    /* The most connections that one namespace may have. */
    uint32_t connections_limit;
    /* The most connections in all: that limit, plus a reserve for other
     * namespaces (relay/common/resource.h). */
    uint32_t connections_max;
    uint32_t connections_wanted; /* the edge warns if fewer are possible */
    /* Descriptors that the edge must leave to the relay's backend calls, in
     * addition to those in edge_descriptors(). */
    uint32_t spare_descriptors;
    /* Rate limits; 0: unlimited. */
    uint32_t connects_per_second; /* per address */
    uint32_t user_connects_per_second;
    uint32_t address_messages_per_second;
    uint32_t backend_requests_per_second; /* per address */
    /* shortest frame that is compressed; 0: no permessage-deflate */
    uint32_t deflate_bytes;
    /* An HTTP connection closes after this long without a request. */
    uint32_t idle_ms;
    uint64_t seed;
    struct token_rules rules;
    struct token_source *source; /* fetches unknown keys */
    const struct uplinks *uplinks;
    struct backend *backend;
    struct change_streams *change_streams;
    const struct metrics_from *metrics;
    /* Checks the bearer token for /metrics and for the details of /readyz. */
    struct http_guard *guard;
    bool open_metrics; /* /metrics needs no token */
    bool access_log;   /* see access_log.h */
};

/* Returns how many descriptors the process needs for so many connections. */
uint64_t edge_descriptors(uint32_t connections_max);
/* Starts to listen. The edge lasts as long as the process. Returns NULL on
 * failure, with a sentence in `error`. */
struct edge *edge_open(const struct edge_options *options, char *error,
                       size_t error_bytes);

/* Returns the HTTP server, so that the caller can read its port, wake
 * edge_wait(), or add a descriptor for it to watch. */
struct httpd *edge_server(const struct edge *e);
/* Returns connections_limit, or less if the process has too few descriptors. */
uint32_t edge_connections_max(const struct edge *e);

/* Sets the keys that verify tokens; they stay the caller's until replaced.
 * Returns the number of connections whose key isn't in the set; hub_keys() says
 * what happens to them. */
uint32_t edge_set_keys(struct edge *e, const struct token_keys *keys);
/* Lets the next turns check waiting tokens again, after a fetch of keys. Call
 * it after edge_set_keys(). */
void edge_retry_tokens(struct edge *e);
/* Closes connections whose tokens were revoked, and goes on with the tokens
 * that waited for an up-to-date list of revocations. Call it after
 * uplinks_turn(). */
void edge_revoke_turn(struct edge *e, uint64_t now_ms);
/* Writes to the streams of /v1/watch, and ends those that may not go on. Call
 * it after change_streams_turn(). Returns the latest time for the next call. */
uint64_t edge_stream_turn(struct edge *e, uint64_t now_ms);
/* Reloads the certificate files for new connections. False: they are unusable
 * and the old ones stay; `error` has a sentence. */
MUST_USE bool edge_reload_tls(struct edge *e, char *error, size_t error_bytes);
/* Returns when the certificate expires; `at_s` is 0 without TLS. */
struct tls_end edge_certificate_end(const struct edge *e);

/* Waits at most timeout_ms for input, and handles it. Returns the time slice
 * that each other kind of work may use in this turn. Reading and writing the
 * sockets has no time limit. The slice therefore grows with the time that the
 * sockets take, so that busy sockets don't starve the other work. */
struct slice edge_wait(struct edge *e, uint64_t timeout_ms);
/* Starts to write the hubs' frames and the API's answers. If it leaves data of
 * large groups for the next turn, edge_wait() doesn't sleep. */
void edge_flush(struct edge *e);

/* Answers new connections with 503 from now on. */
void edge_drain(struct edge *e);
/* Closes all connections with CLOSE_DRAINING. */
void edge_close_all(struct edge *e);
/* Closes the connections whose namespace has another uplink now. */
void edge_close_moved(struct edge *e);
/* True if all WebSockets are gone, closed clients have acknowledged it, and no
 * request of the backend or answer waits. */
bool edge_is_empty(const struct edge *e);

struct edge_counts {
    uint64_t accepted, refused_origin, refused_rate, refused_busy;
    uint64_t refused_token, malformed, pages;
    uint64_t revoked;  /* connections and requests with a revoked token */
    uint64_t unproven; /* tokens that came without their device's key */
    uint64_t delayed;  /* messages that went to the backlog */
    uint64_t requests, requests_failed; /* of the backend's API */
    uint64_t streams;                   /* open streams of /v1/watch */
    uint64_t stream_events;
    uint64_t links;           /* open HTTP links */
    uint64_t links_elsewhere; /* requests for another relay's link */
    struct httpd_counts server;
};
struct edge_counts edge_count(const struct edge *e);

#endif
