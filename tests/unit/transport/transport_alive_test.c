#include <poll.h>
#include <xxhash.h>

#include "tests/unit/transport/transport_harness.h"

/* Without acknowledgements during a long request, the client would take the
 * node for dead. */
static void a_long_request_is_acknowledged(void **state)
{
    (void)state;
    struct node n;
    node_options(&n, 3);
    node_open(&n);
    int fd = greeted(&n);
    static uint8_t body[100000];
    const uint8_t head[] = {0, 1, 0x86, 0xA0};
    put(&n, fd, head, sizeof head);
    size_t sent = 0;
    size_t size = 0;
    uint8_t *message = NULL;
    /* A slow link: a byte per millisecond at most, however fast the machine. */
    while (poll(&(struct pollfd){.fd = fd, .events = POLLIN}, 1, 1) <= 0) {
        assert_true(sent < sizeof body - 1);
        put(&n, fd, body + sent++, 1);
        turn(&n, 10);
    }
    message = get_frame(&n, fd, &size);
    assert_non_null(message);
    struct arena a;
    static uint8_t memory[4096];
    arena_init(&a, memory, sizeof memory);
    const Pb__ClientMessage *m =
        codec_decode_message((struct bytes){message, size}, &a);
    assert_non_null(m);
    assert_int_equal(m->id, 0);
    assert_int_equal(m->result_case, PB__CLIENT_MESSAGE__RESULT__NOT_SET);
    free(message);
    assert_int_equal(n.n[TRANSPORT_CLIENT_FRAME], 0);
    put(&n, fd, body + sent, sizeof body - sent);
    WAIT_FOR(&n, n.n[TRANSPORT_CLIENT_FRAME] == 1);
    (void)close(fd);
    node_close(&n);
}

/* Finds NNG's hidden descriptor: the one whose remote end is ours. */
static int other_end(int fd)
{
    struct sockaddr_in ours = {0};
    socklen_t n = sizeof ours;
    assert_int_equal(getsockname(fd, (void *)&ours, &n), 0);
    for (int other = 3; other < 1024; other++) {
        struct sockaddr_in theirs = {0};
        n = sizeof theirs;
        if (getpeername(other, (void *)&theirs, &n) == 0 &&
            theirs.sin_family == AF_INET && theirs.sin_port == ours.sin_port) {
            return other;
        }
    }
    return -1;
}

/* If a client's machine loses power, only the kernel can notice. By default, it
 * takes hours. */
static void the_kernel_notices_lost_clients(void **state)
{
    (void)state;
    struct node n;
    node_options(&n, 3);
    node_open(&n);
    int fd = greeted(&n);
    const int other = other_end(fd);
    assert_true(other >= 0);
    int value = 0;
    socklen_t size = sizeof value;
    assert_int_equal(getsockopt(other, SOL_SOCKET, SO_KEEPALIVE, &value, &size),
                     0);
    assert_int_equal(value, 1);
    assert_int_equal(
        getsockopt(other, IPPROTO_TCP, TCP_KEEPIDLE, &value, &size), 0);
    assert_int_equal(value, 20);
    assert_int_equal(
        getsockopt(other, IPPROTO_TCP, TCP_USER_TIMEOUT, &value, &size), 0);
    assert_int_equal(value, 60000);
    (void)close(fd);
    node_close(&n);
}

/* TCP's own checksum misses some damage. A peer of version 0.1.0 has no
 * other. */
static void damaged_frames_are_refused(void **state)
{
    (void)state;
    struct node n;
    node_options(&n, 1);
    node_open(&n);
    struct hello mine = {
        .version = PROTOCOL_VERSION, .cluster = CLUSTER, .node = 2};
    struct hello theirs;
    struct hello_frame f;
    int old = tcp_connect(transport_peer_port(n.t));
    put_peer_hello(&n, old, &mine);
    assert_true(get_peer_hello(&n, old, &theirs, &f));
    put(&n, old, "\0\0\0\1p", 5);
    WAIT_FOR(&n, n.n[TRANSPORT_PEER_FRAME] == 1);
    (void)close(old);

    mine.checks = true;
    int peer = tcp_connect(transport_peer_port(n.t));
    put_peer_hello(&n, peer, &mine);
    assert_true(get_peer_hello(&n, peer, &theirs, &f));
    assert_true(theirs.checks);
    uint8_t frame[5 + sizeof(XXH64_canonical_t)] = "\0\0\0\1q";
    XXH64_canonicalFromHash((XXH64_canonical_t *)(frame + 5),
                            XXH3_64bits(frame, 5));
    put(&n, peer, frame, 7); /* in two parts */
    put(&n, peer, frame + 7, sizeof frame - 7);
    WAIT_FOR(&n, n.n[TRANSPORT_PEER_FRAME] == 2);
    frame[4] ^= 4;
    put(&n, peer, frame, sizeof frame);
    expect_end(&n, peer);
    assert_int_equal(n.n[TRANSPORT_PEER_FRAME], 2);
    assert_non_null(strstr(n.log, "frame_damaged"));
    (void)close(peer);
    node_close(&n);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_long_request_is_acknowledged),
        cmocka_unit_test(the_kernel_notices_lost_clients),
        cmocka_unit_test(damaged_frames_are_refused),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
