/* http_request.h - reads requests (RFC 9112), with llhttp.
 *
 * The server itself refuses a request that is malformed (400), too slow (408),
 * or whose target (414) or head (431) is too long. Then it closes the
 * connection, since the next request might begin anywhere. */
#ifndef TRANSPORT_HTTP_HTTP_REQUEST_H
#define TRANSPORT_HTTP_HTTP_REQUEST_H

#include "transport/http/httpd.h"

#define HTTP_TARGET_MAX 4096
/* A browser sends all cookies of a host, and a token can be long. */
#define HTTP_HEAD_MAX      40960
#define HTTP_HEAD_TOO_LONG "the request's headers have more than 40960 bytes"

/* The headers that Baton reads. */
enum http_header {
    HEADER_ACCEPT,
    HEADER_ACCEPT_ENCODING,
    HEADER_AUTHORIZATION,
    HEADER_CONNECTION,
    HEADER_CONTENT_ENCODING,
    HEADER_EXPECT,
    HEADER_FORWARDED,
    HEADER_HOST,
    HEADER_IF_NONE_MATCH,
    HEADER_LAST_EVENT_ID,
    HEADER_ORIGIN,
    HEADER_TRANSFER_ENCODING,
    HEADER_UPGRADE,
    HEADER_WEBSOCKET_EXTENSIONS,
    HEADER_WEBSOCKET_KEY,
    HEADER_WEBSOCKET_PROTOCOL,
    HEADER_WEBSOCKET_VERSION,
    HEADER_X_FORWARDED_FOR,
    HTTP_HEADERS,
};

struct http_request {
    const char *method;
    /* The path and the query as sent, so that a name may contain any character.
     * Only bytes outside ASCII have become escapes. */
    const char *target;
    /* "" if it is absent or empty. Repeated ones are joined with commas. */
    const char *headers[HTTP_HEADERS];
    bool has_body;
};

/* Call it for HTTP_ASKED. HTTP_BODY or HTTP_TOO_LONG follows. */
void http_read_body(struct http_conn *c, size_t bytes_max);

/* Returns what is wrong with a target, or NULL. */
const char *http_target_fault(const char *target);
/* True if the target is this path, with any query. */
bool http_is_at(const char *target, const char *path);
/* Returns the token of the header Authorization: Bearer TOKEN, or NULL. */
const char *http_bearer(const struct http_request *r);

/* Returns the first item of a list without the blanks around it, and removes it
 * and its separator from *rest. */
struct bytes http_take_item(struct bytes *rest, char separator);
/* True if the item is this word, in any case. */
bool http_is_word(struct bytes item, const char *word);
/* True if a list with commas has the word. */
bool http_lists(const char *list, const char *word);

#endif
