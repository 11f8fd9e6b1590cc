#include "tests/unit/transport/certificates.h"

#include <openssl/crypto.h>
#include <sys/wait.h>

#include "transport/tls/tls.h"

static void peers_and_clients_of_one_authority(void **state)
{
    (void)state;
    struct node a;
    struct node b;
    with_tls(&a, 1, "good");
    with_tls(&b, 2, "good");
    a.echo = true;
    a.also = &b;
    node_open(&a);
    node_open(&b);
    know(&a, &b);
    know(&b, &a);
    WAIT_FOR(&a, a.n[TRANSPORT_PEER_UP] == 1 && b.n[TRANSPORT_PEER_UP] == 1);
    static uint8_t body[3000000];
    memset(body, 7, sizeof body);
    assert_true(transport_peer_send(a.t, 2, (struct bytes){body, sizeof body}));
    assert_true(transport_peer_send(a.t, 2, (struct bytes){body, 10}));
    WAIT_FOR(&a, b.n[TRANSPORT_PEER_FRAME] == 2);
    assert_int_equal(b.body_sum, sizeof body + 10);

    struct link_loop *loop = loop_open(&(struct link_loop_options){
        .tls_ca_file = in_dir("good-ca.pem"),
        .tls_cert_key_file = in_dir("good.pem"),
    });
    struct link *l = link_open(
        loop,
        &(struct link_options){.address = local(transport_client_port(a.t))});
    assert_int_equal(next_event(&a, loop).type, LINK_UP);
    for (size_t i = 1; i <= 100; i++) {
        assert_true(link_send(l, (struct bytes){body, i * 100}));
    }
    for (size_t i = 1; i <= 100; i++) {
        struct link_event e = next_event(&a, loop);
        assert_int_equal(e.type, LINK_FRAME);
        assert_int_equal(e.body.n, i * 100);
    }
    link_loop_close(loop);
    node_close(&a);
    node_close(&b);
}

/* Frames of many sizes span records, flights and the parts of a queue, while
 * the other side doesn't read. Counts stay those of the plain bytes. */
static void long_queues_arrive_unchanged(void **state)
{
    (void)state;
    static const size_t sizes[] = {1,     4092,  16380, 16381, 300000,
                                   70000, 90000, 7,     90000, 245756};
    static uint8_t bytes[400000];
    const size_t frames_n = 10 * countof(sizes);
    for (size_t i = 0; i < sizeof bytes; i++) {
        bytes[i] = (uint8_t)(i % 251);
    }
    struct node n;
    with_tls(&n, 1, "good");
    n.echo = true;
    n.o.client_queue_bytes = 16u << 20;
    node_open(&n);
    struct link_loop *loop = loop_open(&(struct link_loop_options){
        .tls_ca_file = in_dir("good-ca.pem"),
        .tls_cert_key_file = in_dir("good.pem"),
        .queue_bytes = 16u << 20,
    });
    struct link *l = link_open(
        loop,
        &(struct link_options){.address = local(transport_client_port(n.t))});
    assert_int_equal(next_event(&n, loop).type, LINK_UP);
    for (size_t i = 0; i < frames_n; i++) {
        assert_true(
            link_send(l, (struct bytes){bytes + i, sizes[i % countof(sizes)]}));
    }
    link_loop_flush(loop);
    WAIT_FOR(
        &n, (link_loop_wait(loop, 0), n.n[TRANSPORT_CLIENT_FRAME] == frames_n));
    uint64_t written_n = 0;
    for (size_t i = 0; i < frames_n; i++) {
        const struct link_event e = next_event(&n, loop);
        assert_int_equal(e.body.n, sizes[i % countof(sizes)]);
        assert_memory_equal(e.body.data, bytes + i, e.body.n);
        const struct transport_output o = transport_output(n.t, n.conn);
        assert_in_range(o.written_n, written_n, o.sent_n);
        written_n = o.written_n;
    }
    struct transport_stats s;
    WAIT_FOR(&n, (transport_stats(n.t, &s), s.queued_bytes == 0));
    assert_int_equal(s.bytes_out, link_received(l));
    link_loop_close(loop);
    node_close(&n);
}

static void peer_of_another_authority(void **state)
{
    (void)state;
    struct node a;
    struct node b;
    with_tls(&a, 1, "good");
    with_tls(&b, 2, "other");
    a.also = &b;
    node_open(&a);
    node_open(&b);
    know(&a, &b);
    know(&b, &a);
    struct transport_stats sa;
    struct transport_stats sb;
    WAIT_FOR(&a, (transport_stats(a.t, &sa), transport_stats(b.t, &sb),
                  sa.peer_dials >= 3 && sb.peer_dials >= 3));
    assert_int_equal(a.n[TRANSPORT_PEER_UP] + b.n[TRANSPORT_PEER_UP], 0);
    assert_int_equal(a.n[TRANSPORT_PEER_HELLO] + b.n[TRANSPORT_PEER_HELLO], 0);
    node_close(&a);
    node_close(&b);
}

static void clients_without_a_certificate(void **state)
{
    (void)state;
    struct node n;
    with_tls(&n, 1, "good");
    n.o.hello_ms = 500;
    node_open(&n);
    /* One client sends plain text, and one is silent. */
    int fd = tcp_connect(transport_client_port(n.t));
    int silent = tcp_connect(transport_client_port(n.t));
    put_client_hello(&n, fd);
    expect_end(&n, fd);
    const struct link_loop_options all[] = {
        {.hello_ms = 2000}, /* without TLS */
        {.tls_ca_file = in_dir("other-ca.pem"),
         .tls_cert_key_file = in_dir("other.pem"),
         .hello_ms = 2000},
    };
    for (size_t i = 0; i < countof(all); i++) {
        struct link_loop *loop = loop_open(&all[i]);
        struct link *l =
            link_open(loop, &(struct link_options){
                                .address = local(transport_client_port(n.t))});
        assert_int_equal(next_event(&n, loop).type, LINK_DOWN);
        assert_int_equal(link_status(l), BATON_UNAVAILABLE);
        link_loop_close(loop);
    }
    assert_int_equal(n.n[TRANSPORT_CLIENT_OPEN], 0);
    expect_end(&n, silent);
    (void)close(fd);
    (void)close(silent);
    node_close(&n);
}

/* Closes links while they dial, negotiate TLS, or exchange Hellos. */
static void closing_at_every_stage(void **state)
{
    (void)state;
    struct node n;
    with_tls(&n, 1, "good");
    node_open(&n);
    struct link_loop *loop = loop_open(&(struct link_loop_options){
        .tls_ca_file = in_dir("good-ca.pem"),
        .tls_cert_key_file = in_dir("good.pem"),
    });
    for (int i = 0; i < 100; i++) {
        struct link *l =
            link_open(loop, &(struct link_options){
                                .address = local(transport_client_port(n.t))});
        for (int turns = 0; turns < i % 7; turns++) {
            struct link_event e;
            link_loop_wait(loop, 1);
            (void)link_loop_next(loop, &e);
            turn(&n, 0);
        }
        link_close(l);
    }
    link_loop_close(loop);
    struct transport_stats s;
    WAIT_FOR(&n, (transport_stats(n.t, &s), s.clients == 0));
    node_close(&n);
}

static void wrong_files_are_named(void **state)
{
    (void)state;
    const struct {
        const char *ca;
        const char *pem;
        const char *says;
    } all[] = {
        {"good-ca.pem", "missing.pem", "missing.pem"},
        {"missing.pem", "good.pem", "missing.pem"},
        {"good-ca.pem", "good.crt", "good.crt"}, /* without a key */
        {"good.key", "good.pem", "good.key"},    /* without a certificate */
    };
    for (size_t i = 0; i < countof(all); i++) {
        struct node n;
        node_options(&n, 1);
        char ca[128];
        char pem[128];
        (void)snprintf(ca, sizeof ca, "%s/%s", dir, all[i].ca);
        (void)snprintf(pem, sizeof pem, "%s/%s", dir, all[i].pem);
        n.o.tls_ca_file = ca;
        n.o.tls_cert_key_file = pem;
        char error[256] = "";
        assert_null(transport_open(&n.o, error, sizeof error));
        if (strstr(error, all[i].says) == NULL) {
            fail_msg("%s", error);
        }
    }
    struct node n;
    node_options(&n, 1);
    n.o.tls_ca_file = in_dir("good-ca.pem");
    char error[256] = "";
    assert_null(transport_open(&n.o, error, sizeof error));
    assert_non_null(strstr(error, "both"));
}

static void exit_with_error(void)
{
    _exit(1);
}

/* libbaton's threads can still use OpenSSL then. This runs first, because a
 * child of a process with threads may do little. */
static void an_exit_leaves_openssl_alone(void **state)
{
    (void)state;
    (void)fflush(NULL);
    const pid_t child = fork();
    if (child == 0) {
        const struct tls_files files = {.ca = in_dir("good-ca.pem"),
                                        .cert_key = in_dir("good.pem")};
        const char *wrong = NULL;
        char why[TLS_WHY_BYTES];
        struct tls_identity *identity = tls_open(&files, &wrong, why);
        const bool armed = identity != NULL && OPENSSL_atexit(exit_with_error);
        tls_close(identity);
        exit(armed ? 0 : 2);
    }
    int status = -1;
    assert_int_equal(waitpid(child, &status, 0), child);
    assert_int_equal(status, 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(an_exit_leaves_openssl_alone),
        cmocka_unit_test(peers_and_clients_of_one_authority),
        cmocka_unit_test(long_queues_arrive_unchanged),
        cmocka_unit_test(peer_of_another_authority),
        cmocka_unit_test(clients_without_a_certificate),
        cmocka_unit_test(closing_at_every_stage),
        cmocka_unit_test(wrong_files_are_named),
        DIRECT_TEST(peers_and_clients_of_one_authority),
        DIRECT_TEST(long_queues_arrive_unchanged),
        DIRECT_TEST(clients_without_a_certificate),
        DIRECT_TEST(closing_at_every_stage),
    };
    return cmocka_run_group_tests(tests, make_certificates,
                                  remove_certificates);
}
