/* http_client.h - sets up libcurl for the relay's own requests to one URL: the
 * login service's keys, the webhook, or backend calls. It chooses the server's
 * addresses, the proxy, the certificate authorities, and the time to connect.
 *
 * libcurl resolves a name within a request's time limit, and drops the lookup
 * when that ends. Behind a slow name server, no request would ever connect. So
 * transport/stream/names.h resolves the name in advance, and each request gets
 * the addresses. Without those, and for a proxy or a redirect, libcurl still
 * resolves by itself.
 *
 * One thread at a time uses a client.
 *
 * keys-url is resolved before each fetch. The other URLs are resolved every 30
 * s, and after a request without a response. Connections that were opened
 * before a timeout aren't reused. If a CA file changes, new connections use its
 * new contents within 10 s. */
#ifndef RELAY_COMMON_HTTP_CLIENT_H
#define RELAY_COMMON_HTTP_CLIENT_H

#include <curl/curl.h>

#include "util/base.h"

struct http_client;

struct http_client_options {
    const char *url;
    /* PEM; NULL: the system's authorities. It must outlive the client. */
    const char *ca_file;
};

/* True if the URL names this machine. */
bool http_client_is_loopback(CURLU *url);

/* NULL: the URL is invalid, or memory is short. */
MUST_USE struct http_client *http_client_open(struct http_client_options o);
/* The client's requests must have ended. Accepts NULL. */
void http_client_close(struct http_client *c);

/* Starts the first lookup, and waits up to a second for its end. */
void http_client_resolve(struct http_client *c);
/* Starts another lookup if one is due. Returns the time until the next call. */
uint64_t http_client_refresh(struct http_client *c);

/* Sets a request's options for connecting. The caller frees *out_addresses
 * after the request, also if this fails. */
MUST_USE bool http_client_set_up(struct http_client *c, CURL *curl,
                                 struct curl_slist **out_addresses);
/* Learns from a finished request which address works. */
void http_client_note_result(struct http_client *c, CURL *curl);

#endif
