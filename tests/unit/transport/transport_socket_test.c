/* Streams whose sockets the loop watches itself, and those that it can't
 * find. */
#include "tests/unit/transport/transport_harness.h"

#include <dlfcn.h>

#include "transport/stream/net.h"
#include "transport/stream/socket_of.h"
#include "transport/stream/stream.h"

/* --- other kinds of NNG -----------------------------------------------------
 */

/* These functions take the place of NNG's, for operations without a callback.
 */
static enum quirk {
    AS_IT_IS,
    HIDES_RESULTS, /* a cancel overwrites the result, as in version 1.12 */
    NEVER_TRIES,   /* only NNG's own threads move bytes */
} quirk;
static thread_local const nng_aio *quirky;

static void start(const char *name, nng_stream *s, nng_aio *aio)
{
    void (*real)(nng_stream *, nng_aio *) = dlsym(RTLD_NEXT, name);
    if (aio == quirky && quirk == NEVER_TRIES) {
        nng_sleep_aio(DEADLINE_MS, aio);
    } else {
        real(s, aio);
    }
}

void nng_stream_recv(nng_stream *s, nng_aio *aio)
{
    start("nng_stream_recv", s, aio);
}

void nng_stream_send(nng_stream *s, nng_aio *aio)
{
    start("nng_stream_send", s, aio);
}

int nng_aio_result(nng_aio *aio)
{
    int (*real)(nng_aio *) = dlsym(RTLD_NEXT, "nng_aio_result");
    return aio == quirky && quirk == HIDES_RESULTS ? NNG_ECANCELED : real(aio);
}

static int hide_results(void **state)
{
    (void)state;
    quirk = HIDES_RESULTS;
    return 0;
}

static int never_try(void **state)
{
    (void)state;
    quirk = NEVER_TRIES;
    return 0;
}

static int end_quirk(void **state)
{
    (void)state;
    quirk = AS_IT_IS;
    return 0;
}

#define QUIRK_TEST(test, setup) {#test "_" #setup, test, setup, end_quirk, NULL}

/* --- streams -------------------------------------------------------------- */

/* A stream that was dialled, and the socket at its other end. */
struct pair {
    nng_stream *nng;
    int other;
    struct stream stream;
    size_t frames_n;
    bool ended;
};

static void pair_dial(struct pair *p)
{
    struct sockaddr_in at = {.sin_family = AF_INET,
                             .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    socklen_t at_n = sizeof at;
    const int listener = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    assert_int_equal(bind(listener, (void *)&at, at_n), 0);
    assert_int_equal(listen(listener, 1), 0);
    assert_int_equal(getsockname(listener, (void *)&at, &at_n), 0);
    char url[64];
    (void)snprintf(url, sizeof url, "tcp://%s", local(ntohs(at.sin_port)));
    nng_stream_dialer *dialer = NULL;
    nng_aio *aio = NULL;
    assert_int_equal(nng_stream_dialer_alloc(&dialer, url), 0);
    assert_int_equal(nng_aio_alloc(&aio, NULL, NULL), 0);
    nng_stream_dialer_dial(dialer, aio);
    nng_aio_wait(aio);
    assert_int_equal(nng_aio_result(aio), 0);
    *p = (struct pair){.nng = nng_aio_get_output(aio, 0),
                       .other = accept(listener, NULL, NULL)};
    assert_true(p->other >= 0);
    nng_aio_free(aio);
    nng_stream_dialer_free(dialer);
    assert_int_equal(close(listener), 0);
}

static void pair_start(struct pair *p, struct stream_env *env)
{
    const struct stream_options o = {
        .body_max = 64, .queue_max = 4096, .user = p};
    assert_true(stream_init(&p->stream, env, p->nng, &o));
    quirky = p->stream.now;
    stream_read(&p->stream);
}

static void pair_write(const struct pair *p, size_t frames_n)
{
    static const uint8_t frame[] = {0, 0, 0, 4, 'd', 'a', 't', 'a'};
    uint8_t *all = malloc(frames_n * sizeof frame);
    for (size_t i = 0; i < frames_n; i++) {
        memcpy(all + i * sizeof frame, frame, sizeof frame);
    }
    assert_int_equal(write(p->other, all, frames_n * sizeof frame),
                     frames_n * sizeof frame);
    free(all);
}

/* Takes one round of posts, without inbox_sleep(). */
static void take_posts(struct stream_env *env)
{
    struct inbox_node *next = NULL;
    for (struct inbox_node *n = inbox_take(&env->inbox); n != NULL; n = next) {
        next = n->next;
        struct stream *s = n->owner;
        struct pair *p = s->user;
        if (!stream_took(s, n->kind)) {
            assert_int_equal(n->kind, INBOX_STREAM_TX);
            continue;
        }
        struct bytes body;
        enum stream_result r = STREAM_MORE;
        while ((r = stream_next(s, &body)) == STREAM_FRAME) {
            assert_memory_equal(body.data, "data", 4);
            p->frames_n++;
        }
        p->ended = r == STREAM_END;
        stream_read(s);
    }
}

static void run_until_ended(const struct pair *p, struct stream_env *env)
{
    const uint64_t until_ms = now_ms() + DEADLINE_MS;
    while (!p->ended) {
        assert_true(now_ms() < until_ms);
        inbox_sleep(&env->inbox, 100);
        take_posts(env);
    }
}

/* Ends the stream from its other end. */
static void pair_end(struct pair *p, struct stream_env *env)
{
    assert_int_equal(close(p->other), 0);
    run_until_ended(p, env);
    quirky = NULL;
    stream_close(&p->stream);
    stream_fini(&p->stream);
}

static void await_data(const struct pair *p)
{
    struct pollfd fd = {.fd = p->stream.socket.fd, .events = POLLIN};
    assert_int_equal(poll(&fd, 1, DEADLINE_MS), 1);
}

static void env_open(struct stream_env *env)
{
    net_start();
    assert_true(stream_env_init(env));
}

/* The kernel reports both with one event. */
static void data_and_its_end_arrive_together(void **state)
{
    (void)state;
    struct stream_env env;
    struct pair p;
    env_open(&env);
    pair_dial(&p);
    pair_start(&p, &env);
    assert_true(p.stream.reads_itself);
    pair_write(&p, 3);
    pair_end(&p, &env);
    assert_int_equal(p.frames_n, 3);
    stream_env_fini(&env);
}

/* The next read finds nothing, which is no error. */
static void data_fills_the_buffer_exactly(void **state)
{
    (void)state;
    struct stream_env env;
    struct pair p;
    env_open(&env);
    pair_dial(&p);
    pair_start(&p, &env);
    pair_write(&p, BUFFERS_BYTES_READ / 8);
    await_data(&p);
    inbox_sleep(&env.inbox, 0);
    take_posts(&env);
    take_posts(&env);
    assert_false(p.ended);
    pair_write(&p, 1);
    pair_end(&p, &env);
    assert_int_equal(p.frames_n, BUFFERS_BYTES_READ / 8 + 1);
    stream_env_fini(&env);
}

static void a_flood_hides_no_other_socket(void **state)
{
    (void)state;
    struct stream_env env;
    struct pair flood;
    struct pair light;
    env_open(&env);
    pair_dial(&flood);
    pair_start(&flood, &env);
    pair_dial(&light);
    pair_start(&light, &env);
    pair_write(&flood, BUFFERS_BYTES_READ / 2);
    await_data(&flood);
    inbox_sleep(&env.inbox, 0);
    pair_write(&light, 1);
    await_data(&light);
    take_posts(&env);
    take_posts(&env);
    assert_int_equal(light.frames_n, 1);
    pair_end(&flood, &env);
    pair_end(&light, &env);
    stream_env_fini(&env);
}

/* A caller with its own event loop stops while frames are left. */
static void a_roused_inbox_stays_readable(void **state)
{
    (void)state;
    struct stream_env env;
    struct pair p;
    env_open(&env);
    pair_dial(&p);
    pair_start(&p, &env);
    assert_true(inbox_doze(&env.inbox));
    pair_write(&p, BUFFERS_BYTES_READ / 2);
    await_data(&p);
    inbox_sleep(&env.inbox, 0);
    inbox_rouse(&env.inbox);
    take_posts(&env);
    take_posts(&env);
    struct pollfd fd = {.fd = env.inbox.fd, .events = POLLIN};
    assert_int_equal(poll(&fd, 1, 0), 1);
    pair_end(&p, &env);
    stream_env_fini(&env);
}

static void open_files(int *fds, size_t n)
{
    for (size_t i = 0; i < n; i++) {
        fds[i] = open("/dev/null", O_RDONLY | O_CLOEXEC);
        assert_true(fds[i] >= 0);
    }
}

static void close_files(const int *fds, size_t n)
{
    for (size_t i = 0; i < n; i++) {
        assert_int_equal(close(fds[i]), 0);
    }
}

/* Other threads of a program open and close files meanwhile. */
static void a_stream_works_wherever_its_descriptor_is(void **state)
{
    (void)state;
    const struct {
        size_t closed_n; /* opened before the dial, and closed after it */
        size_t opened_n; /* after the dial */
        bool found;
    } all[] = {
        {0, 0, true},
        {SOCKET_OF_TRIES_MAX / 2, 0, true},
        {0, SOCKET_OF_TRIES_MAX / 2, true},
        {SOCKET_OF_TRIES_MAX + 64, 0, false},
        {0, SOCKET_OF_TRIES_MAX + 64, false},
    };
    for (size_t i = 0; i < countof(all); i++) {
        int fds[SOCKET_OF_TRIES_MAX + 64];
        struct stream_env env;
        struct pair p;
        env_open(&env);
        open_files(fds, all[i].closed_n);
        pair_dial(&p);
        close_files(fds, all[i].closed_n);
        open_files(fds, all[i].opened_n);
        pair_start(&p, &env);
        close_files(fds, all[i].opened_n);
        /* NNG closes earlier sockets in the background, which leaves gaps, so a
         * far one may be found, too. */
        assert_true(p.stream.reads_itself || !all[i].found);
        pair_write(&p, 2);
        pair_end(&p, &env);
        assert_int_equal(p.frames_n, 2);
        stream_env_fini(&env);
    }
}

#define LONG_BYTES ((size_t)24 << 20)

/* Queues bytes that tell their position, in pieces of many sizes. */
static uint8_t *queue_much(struct pair *p, struct stream_env *env)
{
    static const size_t sizes[] = {
        100,   50000, 7,    3 * BUFFERS_BYTES_PART / 2, 90000, 90000, 90000,
        90000, 90000, 90000};
    uint32_t *all = malloc(LONG_BYTES);
    for (uint32_t i = 0; i < LONG_BYTES / sizeof *all; i++) {
        all[i] = i;
    }
    env_open(env);
    pair_dial(p);
    pair_start(p, env);
    p->stream.queue_max = LONG_BYTES;
    for (size_t at = 0, i = 0; at < LONG_BYTES; i++) {
        const size_t n = min_u64(sizes[i % countof(sizes)], LONG_BYTES - at);
        assert_true(stream_send_bytes(&p->stream,
                                      (struct bytes){(uint8_t *)all + at, n}));
        at += n;
    }
    assert_int_equal(stream_queued(&p->stream), LONG_BYTES);
    return (uint8_t *)all;
}

static void *read_much(void *pair)
{
    const struct pair *p = pair;
    uint8_t *all = malloc(LONG_BYTES);
    (void)recv(p->other, all, LONG_BYTES, MSG_WAITALL);
    (void)shutdown(p->other, SHUT_WR);
    return all;
}

/* One flush suffices: each written part wakes the loop for the next one. */
static void a_long_queue_leaves_in_order(void **state)
{
    (void)state;
    struct stream_env env;
    struct pair p;
    pthread_t reader;
    void *got = NULL;
    uint8_t *sent = queue_much(&p, &env);
    stream_env_flush(&env);
    assert_in_range(env.bytes_out, quirk == NEVER_TRIES ? 0 : 1, 2u << 20);
    assert_int_equal(pthread_create(&reader, NULL, read_much, &p), 0);
    const uint64_t until_ms = now_ms() + DEADLINE_MS;
    while (stream_queued(&p.stream) > 0) {
        inbox_sleep(&env.inbox, DEADLINE_MS);
        assert_true(now_ms() < until_ms);
        take_posts(&env);
    }
    assert_int_equal(pthread_join(reader, &got), 0);
    assert_memory_equal(got, sent, LONG_BYTES);
    pair_end(&p, &env);
    stream_env_fini(&env);
    free(got);
    free(sent);
}

static void the_memory_of_a_long_queue_goes_in_steps(void **state)
{
    (void)state;
    struct stream_env env;
    struct pair p;
    free(queue_much(&p, &env));
    env.pool.keeps_parts = true;
    pair_end(&p, &env);
    assert_int_equal(env.queued_bytes, 0);
#ifndef __SANITIZE_ADDRESS__
    const uint32_t *parts_n = &env.pool.kept_n[BUFFERS_CLASSES - 1];
    const uint32_t before_n = *parts_n;
    assert_in_range(before_n, BUFFERS_FREED_MAX + 1,
                    LONG_BYTES / BUFFERS_BYTES_PART);
    assert_true(buffers_shrink(&env.pool));
    assert_int_equal(*parts_n, before_n - BUFFERS_FREED_MAX);
#endif
    stream_env_fini(&env);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_stream_works_wherever_its_descriptor_is),
        cmocka_unit_test(data_and_its_end_arrive_together),
        cmocka_unit_test(data_fills_the_buffer_exactly),
        cmocka_unit_test(a_flood_hides_no_other_socket),
        cmocka_unit_test(a_long_queue_leaves_in_order),
        cmocka_unit_test(the_memory_of_a_long_queue_goes_in_steps),
        cmocka_unit_test(a_roused_inbox_stays_readable),
        QUIRK_TEST(data_and_its_end_arrive_together, hide_results),
        QUIRK_TEST(data_fills_the_buffer_exactly, hide_results),
        QUIRK_TEST(a_long_queue_leaves_in_order, hide_results),
        QUIRK_TEST(data_and_its_end_arrive_together, never_try),
        QUIRK_TEST(data_fills_the_buffer_exactly, never_try),
        QUIRK_TEST(a_long_queue_leaves_in_order, never_try),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
