#include "transport/http/http_answer.h"

#include <stdio.h>

#include "proto/codec.h"
#include "transport/http/httpd_inner.h"

static const char *phrase_of(uint32_t status)
{
    static const struct {
        uint32_t status;
        const char *phrase;
    } all[] = {
        {200, "OK"},
        {304, "Not Modified"},
        {400, "Bad Request"},
        {401, "Unauthorized"},
        {403, "Forbidden"},
        {404, "Not Found"},
        {405, "Method Not Allowed"},
        {408, "Request Timeout"},
        {409, "Conflict"},
        {410, "Gone"},
        {413, "Content Too Large"},
        {414, "URI Too Long"},
        {415, "Unsupported Media Type"},
        {417, "Expectation Failed"},
        {426, "Upgrade Required"},
        {429, "Too Many Requests"},
        {431, "Request Header Fields Too Large"},
        {500, "Internal Server Error"},
        {501, "Not Implemented"},
        {503, "Service Unavailable"},
        {505, "HTTP Version Not Supported"},
    };
    for (size_t i = 0; i < countof(all); i++) {
        if (all[i].status == status) {
            return all[i].phrase;
        }
    }
    return ""; /* RFC 9112, 4, allows that */
}

static void put_number(struct http_conn *c, uint64_t number, unsigned base)
{
    uint8_t digits[20];
    size_t at = sizeof digits;
    do {
        digits[--at] = (uint8_t)"0123456789abcdef"[number % base];
        number /= base;
    } while (number > 0);
    http_put(c, (struct bytes){digits + at, sizeof digits - at});
}

static const char *date_of(struct httpd *d)
{
    const time_t now_s = time(NULL);
    struct tm tm;
    if (now_s != d->date_s && gmtime_r(&now_s, &tm) != NULL) {
        (void)strftime(d->date, sizeof d->date, "%a, %d %b %Y %H:%M:%S GMT",
                       &tm);
        d->date_s = now_s;
    }
    return d->date;
}

/* Each open connection can ask for a page in each turn, so an address must not
 * gather thousands. */
static bool is_surplus(const struct http_conn *c)
{
    const uint32_t most = c->d->o.address_requests_max;
    return !c->trusted && most != 0 &&
           c->d->addresses[c->peer % HTTP_ADDRESSES].open_n > most;
}

/* Leaves out the body's length and the empty line. */
static void put_head(struct http_conn *c, const struct http_answer *a,
                     bool streams)
{
    ASSERT(a->status >= 200 && a->status <= 599);
    /* After an eviction, further requests may be missing. */
    c->last = c->last || a->last || c->evicted || is_surplus(c) ||
              !http_body_is_cheap(c);
    c->takes_body = false;
    http_drop(c, HELD_PART);
    http_put_text(c, "HTTP/1.1 ");
    put_number(c, a->status, 10);
    http_put_text(c, " ");
    http_put_text(c, phrase_of(a->status));
    http_put_text(c, "\r\ndate: ");
    http_put_text(c, date_of(c->d));
    http_put_text(c, "\r\ncontent-type: ");
    http_put_text(c, a->type);
    if (a->etag != NULL) {
        http_put_text(c, "\r\ncache-control: no-cache\r\netag: ");
        http_put_text(c, a->etag);
    } else {
        http_put_text(c, "\r\ncache-control: no-store");
        /* A proxy that compresses a stream holds its parts back. */
        http_put_text(c, streams ? ", no-transform" : "");
    }
    http_put_text(c, "\r\nx-content-type-options: nosniff\r\n");
    if (a->status == 401) {
        http_put_text(c, "www-authenticate: Bearer\r\n");
    }
    if (a->headers != NULL) {
        http_put_text(c, a->headers);
    }
    if (c->last) {
        http_put_text(c, "connection: close\r\n");
        return;
    }
    /* Node.js and others drop an idle connection before this time. */
    http_put_text(c, c->is_old ? "connection: keep-alive\r\n" : "");
    http_put_text(c, "keep-alive: timeout=");
    put_number(c, c->d->o.idle_ms / 1000, 10);
    http_put_text(c, "\r\n");
}

void http_answer(struct http_conn *c, const struct http_answer *a)
{
    c->user = NULL;
    if (c->lost) {
        return;
    }
    put_head(c, a, false);
    http_put_text(c, "content-length: ");
    put_number(c, a->body.n, 10);
    http_put_text(c, "\r\n\r\n");
    if (!c->is_head && a->status != 304) {
        http_put(c, a->body);
    }
    http_conn_go_on(c);
}

void http_refuse_with(struct http_conn *c, uint32_t status, const char *text,
                      const char *headers)
{
    char line[256];
    (void)snprintf(line, sizeof line, "%u %s\n", status, text);
    http_answer(c, &(struct http_answer){.status = status,
                                         .type = HTTP_TEXT,
                                         .headers = headers,
                                         .body = codec_text(line),
                                         .last = true});
}

void http_refuse(struct http_conn *c, uint32_t status, const char *text)
{
    http_refuse_with(c, status, text, NULL);
}

/* --- streams. HTTP/1.0 has no chunks: there, the close ends the answer. ----
 */

void http_answer_begin(struct http_conn *c, const struct http_answer *a)
{
    ASSERT(c->user != NULL);
    if (c->lost) {
        return;
    }
    c->last = c->last || c->is_old;
    put_head(c, a, true);
    http_put_text(c, c->is_old ? "\r\n" : "transfer-encoding: chunked\r\n\r\n");
    http_conn_enter(c, PHASE_STREAM);
    http_answer_more(c, a->body);
    http_flush(c);
}

void http_answer_more(struct http_conn *c, struct bytes part)
{
    if (c->lost || c->is_head || part.n == 0) {
        return;
    }
    if (c->is_old) {
        http_put(c, part);
        return;
    }
    put_number(c, part.n, 16);
    http_put_text(c, "\r\n");
    http_put(c, part);
    http_put_text(c, "\r\n");
}

void http_answer_end(struct http_conn *c)
{
    c->user = NULL;
    c->wants_room = false;
    if (!c->lost) {
        http_put_text(c, c->is_head || c->is_old ? "" : "0\r\n\r\n");
        http_conn_go_on(c);
    }
}
