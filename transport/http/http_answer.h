/* http_answer.h - answers a request, at once or as a stream.
 *
 * An answer may come before the request's body, which is then dropped. The
 * functions copy their data, and do nothing if the client is gone. */
#ifndef TRANSPORT_HTTP_HTTP_ANSWER_H
#define TRANSPORT_HTTP_HTTP_ANSWER_H

#include "transport/http/httpd.h"

#define HTTP_TEXT "text/plain; charset=utf-8"
#define HTTP_HTML "text/html; charset=utf-8"

struct http_answer {
    uint32_t status;
    const char *type;
    /* Makes caches ask again with it. NULL: they must not store the answer. */
    const char *etag;
    const char *headers; /* further lines, each with CR LF; NULL: none */
    struct bytes body;   /* left out for HEAD and 304 */
    bool last;           /* the connection closes after it */
};

/* Afterwards, `c` is no longer the owner's. */
void http_answer(struct http_conn *c, const struct http_answer *a);
/* The same with one line of text, and the connection closes. */
void http_refuse(struct http_conn *c, uint32_t status, const char *text);
void http_refuse_with(struct http_conn *c, uint32_t status, const char *text,
                      const char *headers);

/* An answer of unknown length, which has no time limit. `c` needs a user. Call
 * http_flush() after some parts, and wait while http_is_blocked(). */
void http_answer_begin(struct http_conn *c, const struct http_answer *a);
void http_answer_more(struct http_conn *c, struct bytes part);
void http_answer_end(struct http_conn *c);

#endif
