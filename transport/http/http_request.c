#include "transport/http/http_request.h"

#include <llhttp.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "proto/codec.h"
#include "transport/http/httpd_inner.h"
#include "util/text/digits.h"

#define METHOD_MAX 32
/* A first line has also the method, the version, and perhaps the host. */
#define LINE_MAX_BYTES (HTTP_TARGET_MAX + 512)
/* The connection closes rather than drop a longer body. */
#define DROPPED_BYTES_MAX (8u << 20)
/* For a chunk's size and line ends. The rest of a body's framing, extensions
 * and trailers, may be as long as a head (RFC 9112, 7.1.1). */
#define CHUNK_FRAMING_BYTES 20
/* CR LF CR LF */
#define CHUNKS_TAIL 0x0d0a0d0au

static const char no_http[] =
    "not an HTTP request: expected METHOD TARGET HTTP/1.1, lines that end with "
    "CR LF, no control characters";
static const char no_chunk[] = "the body has a malformed chunk";
static const char too_long[] = "the request's target is longer than 4096 bytes";
static const char no_memory[] =
    "too many requests are on their way at once, and this was the slowest";
static_assert(HTTP_TARGET_MAX == 4096, "as in the sentence");
static_assert(HTTP_HEAD_MAX == 40960, "as in the sentences");

#define NAME(text) {(const uint8_t *)(text), sizeof(text) - 1}
static const struct bytes header_names[HTTP_HEADERS] = {
    [HEADER_ACCEPT] = NAME("accept"),
    [HEADER_ACCEPT_ENCODING] = NAME("accept-encoding"),
    [HEADER_AUTHORIZATION] = NAME("authorization"),
    [HEADER_CONNECTION] = NAME("connection"),
    [HEADER_CONTENT_ENCODING] = NAME("content-encoding"),
    [HEADER_EXPECT] = NAME("expect"),
    [HEADER_FORWARDED] = NAME("forwarded"),
    [HEADER_HOST] = NAME("host"),
    [HEADER_IF_NONE_MATCH] = NAME("if-none-match"),
    [HEADER_LAST_EVENT_ID] = NAME("last-event-id"),
    [HEADER_ORIGIN] = NAME("origin"),
    [HEADER_TRANSFER_ENCODING] = NAME("transfer-encoding"),
    [HEADER_UPGRADE] = NAME("upgrade"),
    [HEADER_WEBSOCKET_EXTENSIONS] = NAME("sec-websocket-extensions"),
    [HEADER_WEBSOCKET_KEY] = NAME("sec-websocket-key"),
    [HEADER_WEBSOCKET_PROTOCOL] = NAME("sec-websocket-protocol"),
    [HEADER_WEBSOCKET_VERSION] = NAME("sec-websocket-version"),
    [HEADER_X_FORWARDED_FOR] = NAME("x-forwarded-for"),
};

/* The last head that was parsed. Pages that no header reaches cost nothing. */
struct http_head {
    llhttp_settings_t settings;
    struct http_request request;
    struct bytes url;
    enum http_header header; /* the one being read; HTTP_HEADERS: another */
    uint32_t lines_n[HTTP_HEADERS];
    size_t values_n[HTTP_HEADERS];
    char method[METHOD_MAX + 1];
    char target[HTTP_TARGET_MAX + 2];
    char values[HTTP_HEADERS][HTTP_HEAD_MAX];
};

struct http_body {
    llhttp_t parser;
    uint64_t read_n;
    uint64_t needed_n; /* of those bytes: data and CHUNK_FRAMING_BYTES */
    uint32_t tail;     /* its last four bytes so far */
    bool too_long;
};

/* --- tokens and targets --------------------------------------------------- */

const char *http_bearer(const struct http_request *r)
{
    static const char scheme[] = "Bearer ";
    const char *header = r->headers[HEADER_AUTHORIZATION];
    if (strncasecmp(header, scheme, sizeof scheme - 1) != 0) {
        return NULL;
    }
    header += sizeof scheme - 1;
    return header + strspn(header, " \t");
}

const char *http_target_fault(const char *target)
{
    if (target[0] != '/') {
        return "malformed request target: expected one that begins with /";
    }
    for (const char *at = strchr(target, '%'); at != NULL;
         at = strchr(at + 1, '%')) {
        uint8_t c = 0;
        if (strnlen(at, 3) < 3 || !hex_read(&c, (const uint8_t *)at + 1, 1)) {
            return "malformed request target: expected two hex digits behind "
                   "each %";
        }
        if (c < 0x20 || c == 0x7f) {
            return "malformed request target: no name has a control "
                   "character";
        }
    }
    return NULL;
}

bool http_is_at(const char *target, const char *path)
{
    const size_t n = strlen(path);
    return strncmp(target, path, n) == 0 &&
           (target[n] == 0 || target[n] == '?');
}

/* --- llhttp's callbacks. A head is parsed at once, so each text is whole. --
 */

static struct http_head *head_of(const llhttp_t *parser)
{
    return ((const struct http_conn *)parser->data)->d->head;
}

static int on_url(llhttp_t *parser, const char *at, size_t n)
{
    head_of(parser)->url = (struct bytes){(const uint8_t *)at, n};
    return 0;
}

static int on_name(llhttp_t *parser, const char *at, size_t n)
{
    const struct http_conn *c = parser->data;
    struct http_head *h = c->d->head;
    /* Trailers are ignored. */
    h->header = c->body != NULL ? HTTP_HEADERS : 0;
    while (
        h->header < HTTP_HEADERS &&
        (header_names[h->header].n != n ||
         strncasecmp(at, (const char *)header_names[h->header].data, n) != 0)) {
        h->header++;
    }
    if (h->header < HTTP_HEADERS) {
        h->lines_n[h->header]++;
    }
    return n == 0 && c->body == NULL ? -1 : 0;
}

static int on_value(llhttp_t *parser, const char *at, size_t n)
{
    const struct http_conn *c = parser->data;
    struct http_head *h = c->d->head;
    const struct bytes value =
        http_trimmed((struct bytes){(const uint8_t *)at, n});
    if (c->body != NULL || h->header == HTTP_HEADERS || value.n == 0) {
        return 0;
    }
    char *text = h->values[h->header];
    size_t *text_n = &h->values_n[h->header];
    ASSERT(*text_n + value.n + 2 <= HTTP_HEAD_MAX);
    if (*text_n > 0) {
        text[(*text_n)++] = ',';
    }
    memcpy(text + *text_n, value.data, value.n);
    *text_n += value.n;
    text[*text_n] = 0;
    h->request.headers[h->header] = text;
    return 0;
}

static int on_body(llhttp_t *parser, const char *at, size_t n)
{
    struct http_conn *c = parser->data;
    c->body->needed_n += n;
    if (!c->takes_body || c->body->too_long || c->evicted) {
        return 0;
    }
    c->body->too_long = http_held(c, HELD_PART).n + n > c->bytes_max;
    if (!c->body->too_long &&
        !http_hold(c, HELD_PART, (struct bytes){(const uint8_t *)at, n})) {
        ASSERT(c->evicted);
    }
    return 0;
}

static int on_chunk(llhttp_t *parser)
{
    const struct http_conn *c = parser->data;
    c->body->needed_n += CHUNK_FRAMING_BYTES;
    return 0;
}

static int on_end(llhttp_t *parser)
{
    (void)parser;
    return HPE_PAUSED;
}

struct http_head *http_head_open(void)
{
    struct http_head *h = malloc(sizeof *h);
    if (h != NULL) {
        llhttp_settings_init(&h->settings);
        h->settings.on_url = on_url;
        h->settings.on_header_field = on_name;
        h->settings.on_header_value = on_value;
        h->settings.on_headers_complete = on_end;
        h->settings.on_chunk_header = on_chunk;
        h->settings.on_body = on_body;
        h->settings.on_message_complete = on_end;
    }
    return h;
}

/* --- gathering a head ----------------------------------------------------- */

static bool refuse(struct http_conn *c, uint32_t status, const char *text)
{
    c->d->counts.refused_large += status == 431;
    http_conn_refuse(c, status, text);
    return false;
}

/* Some clients send UTF-8 in a target, which llhttp refuses. */
static bool hold_escaped(struct http_conn *c, struct bytes line)
{
    size_t from = 0;
    for (size_t i = 0; i < line.n; i++) {
        char escape[4];
        if (line.data[i] < 0x80) {
            continue;
        }
        (void)snprintf(escape, sizeof escape, "%%%02X", line.data[i]);
        if (!http_hold(c, HELD_PART,
                       (struct bytes){line.data + from, i - from}) ||
            !http_hold(c, HELD_PART, codec_text(escape))) {
            return false;
        }
        from = i + 1;
    }
    return http_hold(c, HELD_PART,
                     (struct bytes){line.data + from, line.n - from});
}

/* Appends a line or a part of one. Proxies and older versions of llhttp differ
 * about folded lines and a bare LF, so both are refused here. */
static bool gather_line(struct http_conn *c, struct bytes line)
{
    struct bytes head = http_held(c, HELD_PART);
    const bool first =
        memchr(head.data, '\n', min_u64(head.n, LINE_MAX_BYTES)) == NULL;
    const bool begins = head.n == 0 || head.data[head.n - 1] == '\n';
    if (begins && line.data[0] <= ' ' && line.data[0] != '\r') {
        return refuse(c, 400, no_http);
    }
    line.n = first ? min_u64(line.n, LINE_MAX_BYTES + 1) : line.n;
    if (!(first ? hold_escaped(c, line) : http_hold(c, HELD_PART, line))) {
        return refuse(c, 503, no_memory);
    }
    head = http_held(c, HELD_PART);
    c->is_head = head.n >= 5 && memcmp(head.data, "HEAD ", 5) == 0;
    if (head.n > (first ? LINE_MAX_BYTES : HTTP_HEAD_MAX)) {
        return first ? refuse(c, 414, too_long)
                     : refuse(c, 431, HTTP_HEAD_TOO_LONG);
    }
    return head.data[head.n - 1] != '\n' || head.data[head.n - 2] == '\r' ||
           refuse(c, 400, no_http);
}

/* Moves input to HELD_PART. True: that is a complete head now. */
static bool gather(struct http_conn *c)
{
    struct bytes *in = &c->d->input;
    while (in->n > 0) {
        const uint8_t *end = memchr(in->data, '\n', in->n);
        const struct bytes line = {
            in->data, end == NULL ? in->n : (size_t)(end - in->data) + 1};
        *in = (struct bytes){in->data + line.n, in->n - line.n};
        if (!gather_line(c, line)) {
            return false;
        }
        const struct bytes head = http_held(c, HELD_PART);
        if (end != NULL && head.n > 2 && head.data[head.n - 3] == '\n') {
            return true;
        }
    }
    return false;
}

/* --- parsing a head ------------------------------------------------------- */

/* Returns the method's length; 0: malformed. */
static size_t take_method(struct http_head *h, struct bytes head)
{
    size_t n = 0;
    for (; n < METHOD_MAX && head.data[n] > ' ' &&
           strchr("\"(),/:;<=>?@[\\]{}\x7f", head.data[n]) == NULL;
         n++) {
        h->method[n] = (char)head.data[n];
    }
    h->method[n] = 0;
    return head.data[n] == ' ' ? n : 0;
}

/* The host of an absolute form replaces the header (RFC 9112, 3.2.2). */
static bool take_target(struct http_head *h)
{
    struct bytes url = h->url;
    const uint8_t *scheme_end = url.n == 0 || url.data[0] == '/'
                                    ? NULL
                                    : memmem(url.data, url.n, "://", 3);
    char *at = h->target;
    if (scheme_end != NULL) {
        /* A blank follows the URL. */
        const char *host = (const char *)scheme_end + 3;
        const size_t host_n = strcspn(host, "/? \r");
        *(char *)mempcpy(h->values[HEADER_HOST], host, host_n) = 0;
        h->request.headers[HEADER_HOST] = h->values[HEADER_HOST];
        url.n -= (size_t)((const uint8_t *)host + host_n - url.data);
        url.data = (const uint8_t *)host + host_n;
        *at = '/';
        at += url.data[0] != '/';
    }
    if (url.n > HTTP_TARGET_MAX) {
        return false;
    }
    *(char *)mempcpy(at, url.data, url.n) = 0;
    return true;
}

/* Checks what llhttp leaves to its user. */
static bool check_head(struct http_conn *c, const llhttp_t *parser)
{
    const struct http_head *h = c->d->head;
    const char *coding = h->request.headers[HEADER_TRANSFER_ENCODING];
    const char *expect = h->request.headers[HEADER_EXPECT];
    const char *version = (const char *)h->url.data + h->url.n;
    /* llhttp also reads RTSP. */
    if (parser->http_major != 1 || version[strspn(version, " ")] != 'H') {
        return refuse(c, 505, "expected HTTP/1.1 or HTTP/1.0");
    }
    if (h->lines_n[HEADER_HOST] > 1 ||
        (h->lines_n[HEADER_HOST] == 0 && !c->is_old)) {
        return refuse(c, 400, "expected one header Host");
    }
    if (h->lines_n[HEADER_TRANSFER_ENCODING] > 0 &&
        ((parser->flags & F_CHUNKED) == 0 || c->is_old)) {
        return refuse(c, 400, "expected a Content-Length, or chunks");
    }
    if (coding[0] != 0 && strcasecmp(coding, "chunked") != 0) {
        return refuse(c, 501, "the only Transfer-Encoding is chunked");
    }
    c->expects = expect[0] != 0 && !c->is_old;
    return !c->expects || strcasecmp(expect, "100-continue") == 0 ||
           refuse(c, 417, "the only Expect is 100-continue");
}

static bool parse_head(struct http_conn *c, llhttp_t *parser)
{
    struct http_head *h = c->d->head;
    /* Its NUL makes it a string. */
    if (!http_hold(c, HELD_PART, (struct bytes){(const uint8_t *)"", 1})) {
        return refuse(c, 503, no_memory);
    }
    struct bytes head = http_give_part(c);
    head.n--;
    const size_t method_n = take_method(h, head);
    h->request = (struct http_request){h->method, h->target, {NULL}, false};
    for (int i = 0; i < HTTP_HEADERS; i++) {
        h->request.headers[i] = "";
        h->values_n[i] = h->lines_n[i] = 0;
    }
    h->header = HTTP_HEADERS;
    llhttp_init(parser, HTTP_REQUEST, &h->settings);
    parser->data = c;
    /* llhttp knows only some methods, and reads all requests alike. */
    if (method_n == 0 || llhttp_execute(parser, "GET", 3) != HPE_OK ||
        llhttp_execute(parser, (const char *)head.data + method_n,
                       head.n - method_n) != HPE_PAUSED ||
        llhttp_get_error_pos(parser) != (const char *)head.data + head.n) {
        return refuse(c, 400, no_http);
    }
    c->is_old = parser->http_minor == 0;
    /* llhttp misses the word before a tab. */
    c->last = llhttp_should_keep_alive(parser) == 0 ||
              http_lists(h->request.headers[HEADER_CONNECTION], "close");
    h->request.has_body =
        (parser->flags & F_CHUNKED) != 0 || parser->content_length > 0;
    return (take_target(h) || refuse(c, 414, too_long)) &&
           check_head(c, parser);
}

bool http_next_head(struct http_conn *c, struct http_event *out)
{
    struct httpd *d = c->d;
    llhttp_t parser;
    if (c->evicted) {
        return refuse(c, 503, no_memory);
    }
    /* Some clients end a body with an extra line (RFC 9112, 2.2). */
    while (c->held[HELD_PART] == NULL && d->input.n > 0 &&
           (d->input.data[0] == '\r' || d->input.data[0] == '\n')) {
        d->input = (struct bytes){d->input.data + 1, d->input.n - 1};
    }
    if (d->asked || d->input.n == 0) {
        return false;
    }
    if (c->excess) {
        return refuse(c, 503, "too many connections: try again later");
    }
    if (c->phase == PHASE_IDLE) {
        http_conn_enter(c, PHASE_HEAD);
    }
    if (!gather(c) || !parse_head(c, &parser)) {
        return false;
    }
    if (d->head->request.has_body) {
        c->body = malloc(sizeof *c->body);
        if (c->body == NULL) {
            return refuse(c, 503, no_memory);
        }
        *c->body = (struct http_body){.parser = parser};
        llhttp_resume(&c->body->parser);
    }
    d->asked = true;
    http_conn_enter(c, PHASE_ANSWER);
    out->type = HTTP_ASKED;
    out->request = &d->head->request;
    return true;
}

/* --- the body ------------------------------------------------------------- */

static uint64_t announced_bytes(const struct http_body *b)
{
    return (b->parser.flags & F_CHUNKED) != 0 ? 0 : b->parser.content_length;
}

bool http_body_is_cheap(const struct http_conn *c)
{
    return c->body == NULL ||
           (!c->expects && announced_bytes(c->body) <= DROPPED_BYTES_MAX);
}

void http_read_body(struct http_conn *c, size_t bytes_max)
{
    ASSERT(c == c->d->current);
    ASSERT(c->phase == PHASE_ANSWER);
    c->takes_body = true;
    c->bytes_max = (uint32_t)bytes_max;
    http_conn_enter(c, PHASE_BODY);
    if (c->body == NULL) {
        return;
    }
    c->body->too_long = announced_bytes(c->body) > bytes_max;
    if (c->expects && !c->body->too_long) {
        c->expects = false;
        http_put_text(c, "HTTP/1.1 100 Continue\r\n\r\n");
    }
}

/* Frees c->body at the body's end. False: the request is refused. */
static bool parse_body(struct http_conn *c, bool *out_too_long)
{
    struct bytes *in = &c->d->input;
    llhttp_t *parser = &c->body->parser;
    const char *at = (const char *)in->data;
    const llhttp_errno_t result = llhttp_execute(parser, at, in->n);
    if (result != HPE_OK && result != HPE_PAUSED) {
        return refuse(c, 400, no_chunk);
    }
    const size_t used =
        result == HPE_OK ? in->n : (size_t)(llhttp_get_error_pos(parser) - at);
    c->body->read_n += used;
    if (c->body->read_n > c->body->needed_n + HTTP_HEAD_MAX) {
        return refuse(
            c, 413,
            "the chunks' extensions and trailers are longer than 40960 bytes");
    }
    for (size_t i = used - min_u64(used, sizeof c->body->tail); i < used; i++) {
        c->body->tail = c->body->tail << 8 | in->data[i];
    }
    /* llhttp 8 ends the trailers at a bare LF, where a proxy may read on. */
    if (result == HPE_PAUSED && (parser->flags & F_CHUNKED) != 0 &&
        c->body->tail != CHUNKS_TAIL) {
        return refuse(c, 400, no_chunk);
    }
    *in = (struct bytes){in->data + used, in->n - used};
    *out_too_long = c->body->too_long;
    if (result == HPE_PAUSED) {
        free(c->body);
        c->body = NULL;
    }
    return true;
}

bool http_next_body(struct http_conn *c, struct http_event *out)
{
    bool is_too_long = false;
    if (c->body != NULL && !parse_body(c, &is_too_long)) {
        return false;
    }
    if (c->evicted) {
        return refuse(c, 503, no_memory);
    }
    if (!c->takes_body) {
        if (c->body == NULL) {
            http_conn_go_on(c);
        }
        return false;
    }
    if (c->body != NULL && !is_too_long) {
        return false;
    }
    c->takes_body = false;
    http_conn_enter(c, PHASE_ANSWER);
    out->type = is_too_long ? HTTP_TOO_LONG : HTTP_BODY;
    out->data = http_give_part(c);
    return true;
}
