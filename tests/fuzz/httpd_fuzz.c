/* httpd_fuzz.c - sends any bytes to the HTTP server, as requests and then as
 * the frames of a WebSocket. Its owner must get the same events however the
 * bytes are split, and the connection must leave nothing behind. */
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>
#include <xxhash.h>

#include "proto/codec.h"
#include "tests/unit/assert_stub.h"
#include "transport/http/http_answer.h"
#include "transport/http/httpd_inner.h"
#include "transport/http/websocket.h"

#define DATA_MAX 300
/* Each piece costs some system calls. */
#define PIECES_MAX 200

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

/* The owner's record of one connection's events. */
struct seen {
    uint64_t hash;
    bool kept; /* the connection has a user */
};

static void note(struct seen *s, struct bytes b)
{
    s->hash = XXH3_64bits_withSeed(b.data, b.n, s->hash);
}

static void answer(struct seen *s, struct http_conn *c, struct bytes body)
{
    http_answer(c, &(struct http_answer){200, HTTP_TEXT, .body = body});
    s->kept = false;
}

static void take_request(struct seen *s, const struct http_event *e)
{
    const struct http_request *r = e->request;
    const struct websocket_terms terms = {"fuzz", DATA_MAX, false};
    note(s, codec_text(r->method));
    note(s, codec_text(r->target));
    note(s, codec_text(http_target_fault(r->target)));
    for (int i = 0; i < HTTP_HEADERS; i++) {
        ASSERT(strpbrk(r->headers[i], "\r\n") == NULL);
        note(s, codec_text(r->headers[i]));
    }
    ASSERT(!s->kept);
    s->kept = true;
    http_set_user(e->conn, s);
    if (websocket_is_asked(r)) {
        s->kept = websocket_accept(e->conn, r, &terms);
    } else if (strcmp(r->method, "POST") == 0) {
        http_read_body(e->conn, DATA_MAX);
    } else {
        answer(s, e->conn, codec_text(r->target));
    }
}

static void take(struct seen *s, const struct http_event *e)
{
    ASSERT(e->type == HTTP_ASKED || (s->kept && e->user == s));
    if (e->type == HTTP_ASKED) {
        take_request(s, e);
    } else if (e->type == HTTP_GONE) {
        s->kept = false;
    } else if (e->type == HTTP_MESSAGE || e->type == HTTP_BODY) {
        ASSERT(e->data.n <= DATA_MAX);
        note(s, e->data);
    }
    if (e->type == HTTP_MESSAGE) {
        websocket_send(e->conn, e->data);
    } else if (e->type != HTTP_ASKED && e->type != HTTP_GONE) {
        if (e->conn->phase == PHASE_SOCKET) {
            websocket_close(e->conn, 4000, "refused");
        } else {
            answer(s, e->conn, (struct bytes){0});
        }
    }
}

/* Runs the server until it waits for the client. */
static void settle(struct httpd *d, struct seen *s, int client)
{
    static uint8_t dropped[1 << 16];
    struct http_event e;
    bool got = false;
    do {
        httpd_wait(d, 0);
        while (httpd_next(d, &e)) {
            take(s, &e);
        }
        got = recv(client, dropped, sizeof dropped, 0) > 0;
    } while (got || httpd_has_work(d));
}

static uint64_t feed(struct httpd *d, struct bytes in, size_t piece)
{
    struct seen s = {0};
    int fds[2];
    const int failed = socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, fds);
    ASSERT(failed == 0);
    httpd_adopt(d, fds[0], 7);
    for (size_t at = 0; at < in.n; at += piece) {
        const size_t n = min_u64(piece, in.n - at);
        (void)send(fds[1], in.data + at, n, MSG_NOSIGNAL);
        settle(d, &s, fds[1]);
    }
    (void)shutdown(fds[1], SHUT_WR);
    settle(d, &s, fds[1]);
    (void)close(fds[1]);
    ASSERT(!s.kept);
    ASSERT(d->connections_n == 0);
    ASSERT(d->addresses[7].arriving_n == 0);
    ASSERT(d->addresses[7].open_n == 0);
    for (int i = 0; i < POOLS; i++) {
        ASSERT(d->pools[i].bytes == 0);
    }
    return s.hash;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static struct httpd *d;
    if (d == NULL) {
        const struct httpd_options o = {.listen = "127.0.0.1:0",
                                        .connections_max = 4,
                                        .answer_ms = 60000,
                                        .idle_ms = 60000,
                                        .deflate_bytes = 16};
        char error[256];
        d = httpd_open(&o, error, sizeof error);
        ASSERT(d != NULL);
    }
    const struct bytes in = {data, size};
    const uint64_t whole = feed(d, in, HTTP_READ_BYTES);
    ASSERT(feed(d, in, min_u64(1 + size / PIECES_MAX, HTTP_READ_BYTES)) ==
           whole);
    return 0;
}
