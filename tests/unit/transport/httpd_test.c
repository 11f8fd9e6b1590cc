/* The server's own promises: streams, waiting answers, and its limits.
 * tests/cluster/http_rules_test.py and websocket_rules_test.py have the rules
 * of the protocols. */
#include "tests/unit/transport/transport_harness.h"
#include "transport/http/http_answer.h"
#include "transport/http/http_request.h"

static struct httpd *server;
static struct http_event last; /* with a user, or a request for /wait */
static uint32_t events_n[HTTP_GONE + 1];
static char got[1 << 16];

static void open_server(struct httpd_options o)
{
    char error[256] = "";
    o.listen = "127.0.0.1:0";
    o.connections_max = o.connections_max == 0 ? 1000 : o.connections_max;
    o.idle_ms = o.idle_ms == 0 ? 600000 : o.idle_ms;
    o.answer_ms = 600000;
    server = httpd_open(&o, error, sizeof error);
    assert_string_equal(error, "");
    memset(events_n, 0, sizeof events_n);
}

static struct bytes bytes_of(const char *text)
{
    return (struct bytes){(const uint8_t *)text, strlen(text)};
}

static void say(struct http_conn *c, const char *text)
{
    http_answer(c,
                &(struct http_answer){200, HTTP_TEXT, .body = bytes_of(text)});
}

/* /wait is left to the test, and /body is read. Others get their target. */
static void serve(void)
{
    struct http_event e;
    httpd_wait(server, 1);
    while (httpd_next(server, &e)) {
        events_n[e.type]++;
        if (e.type == HTTP_BODY) {
            say(e.conn, "read");
        } else if (e.type != HTTP_ASKED) {
            last = e;
        } else if (http_is_at(e.request->target, "/wait")) {
            http_set_user(e.conn, &last);
            last = e;
        } else if (e.request->has_body) {
            http_set_user(e.conn, &last);
            if (http_is_at(e.request->target, "/trusted")) {
                http_trust(e.conn);
            }
            http_read_body(e.conn, 1 << 20);
        } else {
            say(e.conn, e.request->target);
        }
    }
}

static void await_events(enum http_event_type type, uint32_t n)
{
    for (const uint64_t end_ms = now_ms() + DEADLINE_MS; events_n[type] < n;) {
        assert_true(now_ms() < end_ms);
        serve();
    }
}

static void send_all(int fd, struct bytes b)
{
    for (const uint64_t end_ms = now_ms() + DEADLINE_MS; b.n > 0;) {
        const ssize_t n = send(fd, b.data, b.n, MSG_NOSIGNAL);
        assert_true(n > 0 || (errno == EAGAIN && now_ms() < end_ms));
        if (n > 0) {
            b = (struct bytes){b.data + n, b.n - (size_t)n};
        } else {
            serve();
        }
    }
}

static int connect_with(const char *text)
{
    const int fd = tcp_connect(httpd_port(server));
    send_all(fd, bytes_of(text));
    return fd;
}

/* Reads into `got` until it has `text`; NULL: until the connection ends. */
static void expect(int fd, const char *text)
{
    size_t n = 0;
    got[0] = 0;
    for (const uint64_t end_ms = now_ms() + DEADLINE_MS;
         text == NULL || strstr(got, text) == NULL;) {
        const ssize_t more = recv(fd, got + n, sizeof got - 1 - n, 0);
        const bool ended = more == 0 || (more < 0 && errno != EAGAIN);
        if (ended && text == NULL) {
            return;
        }
        if (ended || now_ms() > end_ms) {
            fail_msg("no \"%s\" in: %s", text, got);
        }
        n += more > 0 ? (size_t)more : 0;
        got[n] = 0;
        serve();
    }
}

static void close_all(const int *fds, size_t n)
{
    httpd_close(server);
    for (size_t i = 0; i < n; i++) {
        (void)close(fds[i]);
    }
}

#define GET(path) "GET " path " HTTP/1.1\r\nHost: x\r\n\r\n"

static void answers_wait_and_keep_their_order(void **state)
{
    (void)state;
    open_server((struct httpd_options){0});
    const int fds[] = {connect_with(GET("/wait") GET("/second")),
                       connect_with(GET("/other"))};
    (void)shutdown(fds[0], SHUT_WR);
    expect(fds[1], "/other");
    await_events(HTTP_ASKED, 2);
    say(last.conn, "first");
    expect(fds[0], NULL);
    assert_non_null(strstr(got, "\r\n\r\nfirstHTTP/1.1 200 OK\r\n"));
    assert_non_null(strstr(got, "\r\n\r\n/second"));
    close_all(fds, 2);
}

static struct http_conn *begin_stream(uint32_t asked_n)
{
    await_events(HTTP_ASKED, asked_n);
    http_answer_begin(last.conn, &(struct http_answer){
                                     200, HTTP_TEXT, .body = bytes_of("one")});
    return last.conn;
}

static void answers_stream(void **state)
{
    (void)state;
    open_server((struct httpd_options){0});
    int fds[2] = {connect_with(GET("/wait") GET("/next"))};
    struct http_conn *c = begin_stream(1);
    expect(fds[0], "transfer-encoding: chunked\r\n\r\n3\r\none\r\n");
    http_answer_more(c, bytes_of(""));
    http_answer_more(c, bytes_of("eleven more"));
    http_flush(c);
    expect(fds[0], "\r\neleven more\r\n");
    assert_string_equal(got, "b\r\neleven more\r\n");
    http_answer_end(c);
    expect(fds[0], "/next");
    assert_memory_equal(got, "0\r\n\r\nHTTP/1.1 200", 17);

    fds[1] =
        connect_with("GET /wait HTTP/1.0\r\nConnection: keep-alive\r\n\r\n");
    http_answer_end(begin_stream(3));
    expect(fds[1], NULL);
    assert_string_equal(strstr(got, "connection:"),
                        "connection: close\r\n\r\none");
    close_all(fds, 2);
}

static void a_stream_waits_for_its_reader(void **state)
{
    (void)state;
    static const uint8_t part[1 << 16];
    open_server((struct httpd_options){0});
    const int fd = connect_with(GET("/wait"));
    struct http_conn *c = begin_stream(1);
    for (int i = 0; i < 10000 && !http_is_blocked(c); i++) {
        http_answer_more(c, (struct bytes){part, sizeof part});
        http_flush(c);
    }
    assert_true(http_is_blocked(c));
    http_want_room(c);
    for (const uint64_t end_ms = now_ms() + DEADLINE_MS;
         events_n[HTTP_ROOM] == 0;) {
        assert_true(now_ms() < end_ms);
        (void)recv(fd, got, sizeof got, 0);
        serve();
    }
    assert_false(http_is_blocked(c));
    /* Only a write finds out that the reader is gone. */
    (void)close(fd);
    http_answer_more(c, bytes_of("more"));
    http_flush(c);
    await_events(HTTP_GONE, 1);
    assert_int_equal(events_n[HTTP_ROOM], 1);
    close_all(NULL, 0);
}

static void idle_connections_end(void **state)
{
    (void)state;
    open_server((struct httpd_options){.idle_ms = 50});
    const int fd = connect_with(GET("/once"));
    expect(fd, NULL);
    assert_null(strstr(got, "connection: close"));
    assert_non_null(strstr(got, "\r\n\r\n/once"));
    close_all(&fd, 1);
}

#define POST(path)                                                             \
    "POST " path " HTTP/1.1\r\nHost: x\r\nContent-Length: 200001\r\n\r\n"

static void the_slowest_client_loses_its_place(void **state)
{
    (void)state;
    int fds[5];
    open_server((struct httpd_options){.connections_max = 2});
    fds[0] = connect_with(GET("/wait"));
    await_events(HTTP_ASKED, 1);
    struct http_conn *waiting = last.conn;
    fds[1] = connect_with(POST("/slow"));
    await_events(HTTP_ASKED, 2);
    fds[2] = connect_with(GET("/new"));
    expect(fds[2], "/new");
    expect(fds[1], "503 too many connections, and this was the slowest\n");
    await_events(HTTP_GONE, 1);
    /* An idle connection has no claim to its place either. */
    fds[3] = connect_with(GET("/wait"));
    expect(fds[2], NULL);
    await_events(HTTP_ASKED, 4);
    /* Requests that wait for the owner do. */
    fds[4] = connect_with(GET("/late"));
    expect(fds[4], "503 too many connections: try again later\n");
    say(waiting, "kept");
    expect(fds[0], "kept");
    close_all(fds, 5);
}

/* 64 bodies fill the 16 MiB of strangers. */
static void strangers_take_only_each_others_memory(void **state)
{
    (void)state;
    static const uint8_t most[200000];
    int fds[70];
    open_server((struct httpd_options){0});
    for (uint32_t i = 0; i < countof(fds); i++) {
        fds[i] = connect_with(i == 0 ? POST("/trusted") : POST("/stranger"));
        send_all(fds[i], (struct bytes){most, sizeof most});
        await_events(HTTP_ASKED, i + 1);
    }
    expect(fds[1], "503 too many requests are on their way at once");
    const int kept[] = {fds[0], fds[countof(fds) - 1]};
    for (size_t i = 0; i < countof(kept); i++) {
        send_all(kept[i], bytes_of("."));
        expect(kept[i], "\r\n\r\nread");
    }
    close_all(fds, countof(fds));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(answers_wait_and_keep_their_order),
        cmocka_unit_test(answers_stream),
        cmocka_unit_test(a_stream_waits_for_its_reader),
        cmocka_unit_test(idle_connections_end),
        cmocka_unit_test(the_slowest_client_loses_its_place),
        cmocka_unit_test(strangers_take_only_each_others_memory),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
