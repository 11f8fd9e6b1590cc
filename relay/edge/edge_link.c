/* edge_link.c - opens and ends HTTP links, and streams their output to the
 * client's reads. edge_link.h explains the links; edge_link_call.c handles
 * their input.
 *
 * A record is a frame with its length in front. A link's reader is the POST
 * whose answer currently streams records to the client. Its writer is a POST
 * with input, whose answer is delayed to slow the client. */
#include "relay/edge/edge_link.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <xxhash.h>

#include "client/system.h"
#include "proto/codec.h"
#include "relay/common/origin.h"
#include "util/growing.h"
#include "util/text/digits.h"
#include "util/text/utf8.h"

/* An answer ends after so many bytes, which limits what a link keeps. */
#define ANSWER_BYTES (128u << 10)
/* A read's answer that is this old ends as soon as it has a record. The hub's
 * ping provides one within another 10 s. So the answer ends before the 30 s at
 * which some load balancers cut it off. */
#define ANSWER_MS 15000
/* A closed link stays this long, so that its client can read the close code. */
#define LINGER_MS     5000
#define OUT_BYTES_MIN 256

#define TYPE          "application/x-baton"
#define HEADERS_BYTES (ORIGIN_BYTES + 160)

#define LINK_OF(node) LIST_OWNER(node, struct http_link, in_closed)

/* --- answers -------------------------------------------------------------- */

/* The CORS headers allow any origin, since even a refused page must learn the
 * reason. They allow cookies because a load balancer may choose the relay by
 * one; no answer depends on cookies. x-accel-buffering makes an nginx proxy
 * pass each record on at once, instead of buffering the answer. */
static void write_headers(const struct link_call *call, char out[HEADERS_BYTES])
{
    (void)snprintf(out, HEADERS_BYTES,
                   "access-control-allow-origin: %s\r\n"
                   "access-control-allow-credentials: true\r\n"
                   "x-accel-buffering: no\r\n",
                   call->origin[0] != 0 ? call->origin : "*");
}

void edge_link_answer(struct link_call *call, uint32_t status,
                      struct bytes body)
{
    char headers[HEADERS_BYTES];
    write_headers(call, headers);
    /* A refusal closes the HTTP connection (`last`), so that a load balancer
     * may send the client's next request to another relay. */
    http_answer(call->conn,
                &(struct http_answer){.status = status,
                                      .type = status == 200 ? TYPE : HTTP_TEXT,
                                      .headers = headers,
                                      .body = body,
                                      .last = status != 200});
    free(call);
}

static void end_reader(struct http_link *l)
{
    if (l->reader != NULL) {
        http_answer_end(l->reader->conn);
        free(l->reader);
        l->reader = NULL;
    }
}

void edge_link_pause(struct http_link *l, bool pause)
{
    if (!l->paused) {
        l->received_at_pause = l->received;
    }
    l->paused = pause;
    if (!pause && l->writer != NULL) {
        edge_link_answer(l->writer, 200, (struct bytes){0});
        l->writer = NULL;
    }
}

/* --- records -------------------------------------------------------------- */

static void write_head(uint8_t out[LINK_HEAD_BYTES], uint32_t head)
{
    for (size_t i = 0; i < LINK_HEAD_BYTES; i++) {
        out[i] = (uint8_t)(head >> 8 * (LINK_HEAD_BYTES - 1 - i));
    }
}

static struct bytes close_record(struct edge_close how,
                                 uint8_t out[LINK_CLOSE_BYTES])
{
    char *text = (char *)out + LINK_HEAD_BYTES + 2;
    utf8_show(codec_text(how.why), text, WEBSOCKET_REASON_BYTES);
    const size_t n = 2 + strlen(text);
    write_head(out, LINK_CLOSE_BIT | (uint32_t)n);
    out[LINK_HEAD_BYTES] = (uint8_t)(how.code >> 8);
    out[LINK_HEAD_BYTES + 1] = (uint8_t)how.code;
    return (struct bytes){out, LINK_HEAD_BYTES + n};
}

/* Appends n bytes to the link's output, and returns them for the caller to
 * fill. */
static uint8_t *extend(struct http_link *l, size_t n)
{
    if (l->out_n + n > l->out_capacity) {
        l->out_capacity =
            max_u64(OUT_BYTES_MIN, max_u64(l->out_n + n, 2 * l->out_n));
        l->out = realloc(l->out, l->out_capacity);
        ASSERT(l->out != NULL);
    }
    l->out_n += n;
    return l->out + l->out_n - n;
}

static void write_to_reader(const struct http_link *l, struct bytes records)
{
    if (l->reader != NULL) {
        http_answer_more(l->reader->conn, records);
    }
}

bool edge_link_is_blocked(const struct http_link *l)
{
    return l->reader == NULL || l->out_n >= ANSWER_BYTES ||
           http_is_blocked(l->reader->conn);
}

void edge_link_send(struct http_link *l, struct bytes message)
{
    ASSERT(message.n > 0); /* an empty record only begins an answer */
    if (!list_is_in(&l->in_closed)) {
        uint8_t *record = extend(l, LINK_HEAD_BYTES + message.n);
        write_head(record, (uint32_t)message.n);
        memcpy(record + LINK_HEAD_BYTES, message.data, message.n);
        write_to_reader(l, (struct bytes){record, LINK_HEAD_BYTES + message.n});
    }
}

void edge_link_flush(struct http_link *l, bool more)
{
    const struct link_call *r = l->reader;
    if (r == NULL) {
        return;
    }
    /* The answer ends if the link is closed, or the answer is long. A poll's
     * answer, or an old one, ends as soon as it has a record. */
    if (list_is_in(&l->in_closed) || l->out_n >= ANSWER_BYTES ||
        (l->out_n > 0 && (r->step == LINK_POLL ||
                          client_now_ms() >= r->since_ms + ANSWER_MS))) {
        end_reader(l);
        return;
    }
    http_flush(r->conn);
    if (more) {
        http_want_room(r->conn);
    }
}

/* Drops the output before the byte `from`, which the client has received. An
 * empty buffer is freed, so that idle links stay small. */
static void confirm(struct http_link *l, uint64_t from)
{
    const size_t n = from - l->confirmed;
    l->confirmed = from;
    l->out_n -= n;
    if (l->out_n > 0) {
        memmove(l->out, l->out + n, l->out_n);
        return;
    }
    free(l->out);
    l->out = NULL;
    l->out_capacity = 0;
}

void edge_link_read(struct edge *e, struct http_link *l, struct link_call *call)
{
    /* Each answer begins with an empty record, which shows the client at once
     * whether a proxy buffers the answer. */
    static const uint8_t empty[LINK_HEAD_BYTES];
    char headers[HEADERS_BYTES];
    if (call->from < l->confirmed || call->from - l->confirmed > l->out_n) {
        edge_link_answer(call, 400,
                         codec_text("the link has no such place any more\n"));
        return;
    }
    /* The client has abandoned the previous read, so its unsent bytes would
     * never drain. */
    if (l->reader != NULL && http_is_blocked(l->reader->conn)) {
        (void)shutdown(http_socket(l->reader->conn), SHUT_RDWR);
    }
    end_reader(l);
    confirm(l, call->from);
    l->reader = call;
    call->link = l;
    call->since_ms = client_now_ms();
    write_headers(call, headers);
    http_answer_begin(call->conn,
                      &(struct http_answer){.status = 200,
                                            .type = TYPE,
                                            .headers = headers,
                                            .body = {empty, sizeof empty}});
    write_to_reader(l, (struct bytes){l->out, l->out_n});
    if (l->socket != NULL) {
        /* Frames may have waited in the hub while the link had no reader. */
        hub_wake(edge_hub(e, l->socket), l->socket->conn);
    } else {
        end_reader(l);
    }
}

/* --- open and end --------------------------------------------------------- */

/* Returns the upper half of this process' link ids. It is a hash, because
 * clients must not learn the seed itself. */
static uint64_t id_prefix(const struct edge *e)
{
    return XXH3_64bits(&e->o.seed, sizeof e->o.seed) >> 32;
}

bool edge_link_is_ours(const struct edge *e, uint64_t id)
{
    return id >> 32 == id_prefix(e);
}

static struct http_link *make_link(struct edge *e, struct socket *s)
{
    struct http_link *l = calloc(1, sizeof *l);
    ASSERT(l != NULL);
    do {
        struct {
            uint32_t id;
            uint8_t secret[LINK_SECRET_DIGITS / 2];
        } drawn;
        const bool good = client_fill_random(&drawn, sizeof drawn);
        ASSERT(good);
        l->id = id_prefix(e) << 32 | drawn.id;
        hex_write(l->secret, drawn.secret, sizeof drawn.secret);
    } while (map_get(&e->links.all, l->id) != NULL);
    map_put(&e->links.all, l->id, l);
    l->socket = s;
    s->http = l;
    s->by_http = true;
    return l;
}

void edge_link_open(struct edge *e, const struct http_event *incoming,
                    struct link_call *call)
{
    const uint32_t n = LINK_ID_DIGITS + LINK_SECRET_DIGITS;
    uint8_t out[LINK_CLOSE_BYTES];
    struct edge_close refusal;
    struct socket *s = edge_socket_admit(e, incoming, &refusal);
    if (s == NULL) {
        edge_link_answer(call, 200, close_record(refusal, out));
        return;
    }
    const struct http_link *l = make_link(e, s);
    write_head(out, n);
    (void)snprintf((char *)out + LINK_HEAD_BYTES, n + 1, "%016" PRIx64 "%s",
                   l->id, l->secret);
    edge_link_answer(call, 200, (struct bytes){out, LINK_HEAD_BYTES + n});
}

void edge_link_close(struct edge *e, struct http_link *l, struct edge_close how)
{
    uint8_t buffer[LINK_CLOSE_BYTES];
    if (!list_is_in(&l->in_closed)) {
        const struct bytes record = close_record(how, buffer);
        memcpy(extend(l, record.n), record.data, record.n);
        write_to_reader(l, record);
        /* The caller still uses the socket, so the next turn ends it. */
        list_append(&e->links.closing, &l->in_closed);
        httpd_wake(e->server);
    }
    end_reader(l);
}

static void end_socket(struct edge *e, struct http_link *l)
{
    struct socket *s = l->socket;
    /* Ending the pause answers a delayed write. */
    edge_link_pause(l, false);
    list_remove(&l->in_closed);
    list_append(&e->links.closed, &l->in_closed);
    e->links.closed_n++;
    l->closed_ms = client_now_ms();
    l->socket = NULL;
    /* A link can't break: unless its client closes it, the hub does. */
    edge_socket_disconnected(e, s, WEBSOCKET_CLOSED);
}

void edge_link_end(struct edge *e, struct http_link *l)
{
    if (l->socket != NULL) {
        end_socket(e, l);
    }
    ASSERT(l->writer == NULL);
    end_reader(l);
    list_remove(&l->in_closed);
    e->links.closed_n--;
    const bool found = map_take(&e->links.all, l->id, l);
    ASSERT(found);
    free(l->out);
    free(l);
}

void edge_link_turn(struct edge *e)
{
    struct list_node *first = NULL;
    while ((first = list_first(&e->links.closing)) != NULL) {
        end_socket(e, LINK_OF(first));
    }
    while ((first = list_first(&e->links.closed)) != NULL &&
           (e->links.closed_n > e->connections_max ||
            client_now_ms() >= LINK_OF(first)->closed_ms + LINGER_MS)) {
        edge_link_end(e, LINK_OF(first));
    }
}
