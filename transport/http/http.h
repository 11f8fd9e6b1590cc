/* http.h - a node's HTTP: httpd.h as a part of its transport.
 *
 *    request --> transport_next(): TRANSPORT_HTTP
 *    answer  <-- transport_http_reply(ticket, ...)
 *
 * It knows no routes: each request becomes an input of the loop, which answers
 * when it can. The input's body is the request's target as sent, with its query
 * and percent-encoding. So names may contain any character. After timeout_ms
 * the client gets 503, and a later answer is dropped.
 *
 * Only GET and HEAD (405), no bodies (413), no WebSockets and no foreign Host
 * (403). A malformed escape or an encoded control character gets 400. Requests
 * without a token (401) and those for fixed files don't become inputs. */
#ifndef TRANSPORT_HTTP_HTTP_H
#define TRANSPORT_HTTP_HTTP_H

#include "transport/http/http_answer.h"
#include "transport/transport.h"

struct http;
struct http_guard;

/* Needs no token. Only a request that accepts text/html by name gets an HTML
 * file; a program's request for that path goes to the loop. */
struct http_file {
    const char *path;
    const char *type;
    const char *text;
};

/* The last four may be NULL, and must outlive the server. */
struct http_options {
    const char *listen;            /* HOST:PORT */
    uint32_t connections_max;      /* 0: 256 */
    uint32_t timeout_ms;           /* 0: 5,000 */
    uint32_t idle_ms;              /* between two requests; 0: 60,000 */
    const char *hosts;             /* NAME,... that Host may be; "": any */
    struct http_guard *guard;      /* tokens and TLS (http_guard.h) */
    const char *const *open_paths; /* need no token; the last one is NULL */
    const struct http_file *files; /* the last path is NULL */
};

/* Returns NULL and a message on failure. At most one for each transport. */
struct http *http_open(struct transport *t, const struct http_options *options,
                       char *error, size_t error_bytes);
/* Call it before transport_close(). Cuts off unfinished requests. */
void http_close(struct http *h);

/* Returns the port, for tests that listen on port 0. */
uint16_t http_port(const struct http *h);

#endif
