/* http_server.h - batond's HTTP server, as its settings describe it: the
 * address, the guard, and the files of the page. node_http.h has the routes. */
#ifndef NODE_DAEMON_HTTP_SERVER_H
#define NODE_DAEMON_HTTP_SERVER_H

#include "node/daemon/config.h"

/* Starts zeroed. */
struct http_server {
    struct http_guard *guard;
    struct http *http; /* NULL: the node has no HTTP */
};

/* Reads the token file and the certificate, before the node touches its data.
 * Both functions return false and a message on failure. `c` must outlive the
 * server. */
MUST_USE bool http_server_read(struct http_server *s, const struct config *c,
                               char *error, size_t error_bytes);
MUST_USE bool http_server_open(struct http_server *s, const struct config *c,
                               struct transport *t, char *error,
                               size_t error_bytes);
/* Reads the files that have changed, or with `all` every one. Call it in each
 * turn. */
void http_server_look(struct http_server *s, bool all);
/* Call it before transport_close(). */
void http_server_close(struct http_server *s);

#endif
