/* edge.h - the browser side of a relay: WebSocket frames to and from the hub,
 * and pages over HTTP. Its server (httpd.h) is the relay's loop.
 *
 *   browser --TLS, HTTP, 101--> admitted? --frames--> hub_frame()
 *           <------ one write for all waiting frames -- hub_next_frame()
 *
 * A connection is admitted if its page's Origin is allowed, it speaks baton.v1
 * or baton.v1.json, and its address doesn't connect too often. The first frame
 * has the token. A connection begins at the default cluster's hub, and moves to
 * that of its token's namespace with its hello (uplinks.h).
 *
 *   for (;;) {
 *       edge_wait(e, ms);     passes input to the hub
 *       ... the cluster, other relays, hub_tick() ...
 *       edge_flush(e);        starts to write all output of the hub
 *   }
 */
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
    /* patterns of relay/common/origin.h, with commas; empty: only the relay's
     * host */
    const char *origins;
    const char *web;  /* directory served as /baton/; NULL: none */
    const char *demo; /* directory served as / and /demo/; NULL: none */
    /* number of our proxies that add an address to X-Forwarded-For */
    uint32_t forwarded;
    uint32_t connections_limit; /* of one namespace */
    uint32_t connections_max;   /* with the reserve (relay/common/resource.h) */
    uint32_t connections_wanted; /* the edge warns if fewer are possible */
    uint32_t spare_descriptors;  /* for others, beyond edge_descriptors() */
    /* Rate limits; 0: unlimited. */
    uint32_t connects_per_second; /* per address */
    uint32_t user_connects_per_second;
    uint32_t address_messages_per_second;
    uint32_t backend_requests_per_second; /* per address */
    /* shortest frame that is compressed; 0: no permessage-deflate */
    uint32_t deflate_bytes;
    uint32_t idle_ms; /* between two HTTP requests of a connection */
    uint64_t seed;
    struct token_rules rules;
    struct token_source *source; /* fetches unknown keys */
    const struct uplinks *uplinks;
    struct backend *backend;
    struct change_streams *change_streams;
    const struct metrics_from *metrics;
    struct http_guard *guard; /* of the status pages */
    bool open_metrics;        /* /metrics needs no token */
};

/* Returns how many descriptors the process needs for so many connections. */
uint64_t edge_descriptors(uint32_t connections_max);
/* It lasts as long as the process. NULL on failure, with a sentence in `error`.
 */
struct edge *edge_open(const struct edge_options *options, char *error,
                       size_t error_bytes);

/* For its port, and to wake edge_wait() or let it watch a descriptor. */
struct httpd *edge_server(const struct edge *e);
/* connections_limit, or less if there are too few descriptors. */
uint32_t edge_connections_max(const struct edge *e);

/* Sets the keys that verify tokens; they stay the caller's until replaced.
 * Returns the number of connections whose key isn't in the set; hub_keys() says
 * what happens to them. */
uint32_t edge_set_keys(struct edge *e, const struct token_keys *keys);
/* Lets the next turns check waiting tokens again, after a fetch of keys. Call
 * it after edge_set_keys(). */
void edge_retry_tokens(struct edge *e);
/* Closes connections whose tokens were revoked, and goes on with the tokens
 * that waited for the revocations. Call it after uplinks_turn(). */
void edge_revoke_turn(struct edge *e, uint64_t now_ms);
/* Writes to the streams of /v1/watch, and ends those that may not go on. Call
 * it after change_streams_turn(). Returns the latest time for the next call. */
uint64_t edge_stream_turn(struct edge *e, uint64_t now_ms);
/* Reloads the certificate files for new connections. False: they are unusable
 * and the old ones stay; `error` has a sentence. */
MUST_USE bool edge_reload_tls(struct edge *e, char *error, size_t error_bytes);
/* When the certificate expires, in Unix seconds; 0: no TLS. */
uint64_t edge_certificate_ends_s(const struct edge *e);

/* Handles input; waits for it at most timeout_ms. Returns this turn's slice.
 * Reading and writing the sockets has no such limit. So the slice grows
 * with their time, and busy sockets starve nothing. */
struct slice edge_wait(struct edge *e, uint64_t timeout_ms);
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
    uint64_t revoked; /* connections and requests with such a token */
    uint64_t delayed; /* messages that went to the backlog */
    uint64_t requests, requests_failed; /* of the backend's API */
    uint64_t streams;                   /* now, of /v1/watch */
    uint64_t stream_events;
    uint64_t links;           /* now, by HTTP */
    uint64_t links_elsewhere; /* requests for another relay's link */
    struct httpd_counts server;
};
struct edge_counts edge_count(const struct edge *e);

#endif
