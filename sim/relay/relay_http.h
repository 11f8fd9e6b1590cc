/* relay_http.h - a simulated relay's side of the servers' connections. It gives
 * POSTs to the product's backend. /v1/watch runs the product's feeds and
 * edge_stream.c, for which this file replaces the HTTP server.
 *
 * A request is one frame: the target, a line feed, and the body or the
 * Last-Event-ID. An answer is the status, a line feed and the body. A watch's
 * body goes on in further frames. */
#ifndef SIM_RELAY_RELAY_HTTP_H
#define SIM_RELAY_RELAY_HTTP_H

#include "relay/api/backend.h"
#include "sim/relay/process.h"

struct edge;

struct edge *relay_http_open(struct uplinks *uplinks, struct backend *backend);
void relay_http_close(struct edge *e);
/* Takes any input from a server, whose token gives `grant`. */
void relay_http_take(struct edge *e, const struct process_input *in,
                     const struct token_grant *grant);
/* Call it after backend_turn(). Returns the latest time for the next call. */
uint64_t relay_http_turn(struct edge *e, struct slice now);
/* Ends waits and watches, and refuses further requests. */
void relay_http_drain(struct edge *e, uint64_t until_ms);

#endif
