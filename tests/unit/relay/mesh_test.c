#include "tests/unit/relay/backplane_kit.h"

#include <arpa/inet.h>
#include <errno.h>
#include <fcntl.h>
#include <sys/socket.h>
#include <unistd.h>

#include "proto/codec.h"
#include "proto/frame.h"
#include "transport/hello.h"

/* The third one is long enough with its quotes only. */
static const char *const secret_texts[] = {
    "the secret number 0", "the secret number 1", "\"in quotes: 14.\"",
    "\"quoted, and with a space\" "};
static char secrets[countof(secret_texts)][64];

static int make_secrets(void **state)
{
    (void)state;
    for (size_t i = 0; i < countof(secrets); i++) {
        (void)snprintf(secrets[i], sizeof secrets[i],
                       "/tmp/baton-mesh-secret-XXXXXX");
        int fd = mkstemp(secrets[i]);
        assert_true(fd >= 0);
        assert_true(dprintf(fd, "%s\n", secret_texts[i]) > 0);
        assert_int_equal(close(fd), 0);
    }
    return 0;
}

static int remove_secrets(void **state)
{
    (void)state;
    int failed = 0;
    for (size_t i = 0; i < countof(secrets); i++) {
        failed += unlink(secrets[i]);
    }
    return failed;
}

static int close_all(void **state)
{
    (void)state;
    for (size_t i = 0; i < RELAYS_MAX; i++) {
        if (relays[i].b != NULL) {
            relay_close(i);
        }
        relays[i] = (struct relay){0};
    }
    return 0;
}

static void open_with(size_t i, const char *secret)
{
    relay_open(i, &(struct backplane_options){.listen = "127.0.0.1:0",
                                              .secret_file = secret});
}

/* --- authentication ------------------------------------------------------- */

static void secrets_must_be_the_same(void **state)
{
    (void)state;
    const struct {
        const char *of[2];
        bool ok;
    } all[] = {
        {{secrets[0], secrets[0]}, true},  {{secrets[2], secrets[2]}, true},
        {{secrets[0], secrets[1]}, false}, {{secrets[0], NULL}, false},
        {{NULL, secrets[0]}, false},
    };
    for (size_t i = 0; i < countof(all); i++) {
        open_with(0, all[i].of[0]);
        open_with(1, all[i].of[1]);
        all_know_all();
        assert_true(send_number(0, 1, 1));
        if (all[i].ok) {
            WAIT_FOR(relays[1].mails == 1);
        } else {
            WAIT_FOR(backplane_count(relays[0].b).dropped > 0);
            /* The relay isn't dialled again for a while. */
            assert_false(send_number(0, 1, 2));
            assert_int_equal(relays[1].mails, 0);
            assert_int_equal(backplane_count(relays[0].b).connected, 0);
        }
        (void)close_all(NULL);
    }
}

/* The registry may know an old address. */
static void another_relay_at_the_address(void **state)
{
    (void)state;
    open_with(0, NULL);
    open_with(1, NULL);
    backplane_peer(relays[0].b, 77, relays[1].address);
    relays[1].lease = 77;
    assert_true(send_number(0, 1, 1));
    WAIT_FOR(backplane_count(relays[0].b).dropped == 1);
    assert_int_equal(relays[1].mails, 0);
    /* The registry is updated. At the same address, the newer relay replaces
     * the older one. */
    relays[1].lease = 101;
    backplane_peer(relays[0].b, 101, relays[1].address);
    assert_int_equal(backplane_count(relays[0].b).peers, 1);
    assert_true(send_number(0, 1, 2));
    WAIT_FOR(relays[1].mails == 1);
}

/* The relay was killed and restarted at its address. Its old lease exists until
 * it expires, and may be reported last. */
static void a_lease_that_outlives_its_relay(void **state)
{
    (void)state;
    open_with(0, NULL);
    open_with(1, NULL);
    backplane_peer(relays[0].b, 101, relays[1].address);
    backplane_peer(relays[0].b, 77, relays[1].address);
    assert_int_equal(backplane_count(relays[0].b).peers, 1);
    assert_true(send_number(0, 1, 1));
    WAIT_FOR(relays[1].mails == 1);
    backplane_peer(relays[0].b, 77, NULL);
    assert_true(send_number(0, 1, 2));
    WAIT_FOR(relays[1].mails == 2);
}

static void a_relay_that_is_gone(void **state)
{
    (void)state;
    open_with(0, NULL);
    open_with(1, NULL);
    all_know_all();
    assert_true(send_number(0, 1, 1));
    WAIT_FOR(relays[1].mails == 1);
    char listen[160];
    (void)snprintf(listen, sizeof listen, "%s", relays[1].address);
    relay_close(1);
    WAIT_FOR(backplane_count(relays[0].b).connected == 0);
    /* One mail may be lost before the relay notices. All later ones are
     * refused, while it keeps dialling at growing intervals. */
    uint64_t i = 1;
    while (backplane_count(relays[0].b).dropped == 0) {
        (void)send_number(0, 1, ++i);
        turn(5);
    }
    for (int n = 0; n < 200; n++) {
        assert_false(send_number(0, 1, ++i));
        turn(5);
    }
    /* The other relay is back at its address. The connection opens without any
     * mail. */
    relay_open(1, &(struct backplane_options){.listen = listen});
    WAIT_FOR(backplane_count(relays[0].b).connected == 1);
    assert_true(send_number(0, 1, ++i));
    WAIT_FOR(relays[1].mails == 1);
    assert_int_equal(relays[1].wrong, 0);
}

static enum backplane_result send_to(uint64_t lease)
{
    static const uint8_t mail[] = "mail";
    return backplane_send(relays[0].b, lease,
                          (struct bytes){mail, sizeof mail});
}

/* The connection is still opening, so the mail waits. Its fate is reported
 * later: sent, no answer, or unknown relay. */
static void mail_that_waits(void **state)
{
    (void)state;
    open_with(0, NULL);
    open_with(1, NULL);
    all_know_all();
    assert_int_equal(send_to(101), BACKPLANE_WAITS);
    WAIT_FOR(relays[0].opened == 1);
    assert_int_equal(relays[0].way.lease, 101);
    assert_int_equal(send_to(101), BACKPLANE_SENT);
    WAIT_FOR(relays[1].mails == 2);
    backplane_peer(relays[0].b, 77, "127.0.0.1:1");
    assert_int_equal(send_to(77), BACKPLANE_WAITS);
    WAIT_FOR(relays[0].lost == 1);
    assert_int_equal(relays[0].way.lease, 77);
    assert_int_equal(send_to(77), BACKPLANE_DROPPED);
    backplane_peer(relays[0].b, 78, "127.0.0.1:2");
    assert_int_equal(send_to(78), BACKPLANE_WAITS);
    backplane_peer(relays[0].b, 78, NULL);
    WAIT_FOR(relays[0].lost == 2);
    assert_int_equal(relays[0].way.lease, 78);
    assert_int_equal(relays[0].opened, 1);
}

/* The last mail may be lost with the stream. So a new connection is reported
 * even without mail. */
static void a_way_that_opens_again(void **state)
{
    (void)state;
    open_with(0, NULL);
    open_with(1, NULL);
    all_know_all();
    assert_true(send_number(0, 1, 1));
    WAIT_FOR(relays[0].opened == 1);
    /* A stream that ends earlier counts as a failure, and is dialled again
     * anyway. */
    const uint64_t steady_ms = host_now_ms() + 1000;
    WAIT_FOR(host_now_ms() > steady_ms);
    char listen[160];
    (void)snprintf(listen, sizeof listen, "%s", relays[1].address);
    relay_close(1);
    relay_open(1, &(struct backplane_options){.listen = listen});
    WAIT_FOR(relays[0].opened == 2);
    assert_int_equal(relays[0].lost, 0);
}

/* One relay doesn't read. Mail beyond its queue is refused, and the rest
 * arrives in order when it reads again. Other relays aren't delayed. */
static void a_slow_relay(void **state)
{
    (void)state;
    struct backplane_options o = {.listen = "127.0.0.1:0",
                                  .queue_bytes = 256u << 10};
    for (size_t i = 0; i < 3; i++) {
        relay_open(i, &o);
    }
    all_know_all();
    assert_true(send_number(0, 1, 0));
    WAIT_FOR(relays[1].mails == 1);
    relays[1].stopped = true;
    uint64_t sent = 1;
    while (send_number(0, 1, sent)) {
        sent++;
        turn(0);
    }
    assert_true(send_number(0, 2, 0));
    WAIT_FOR(relays[2].mails == 1);
    assert_int_equal(backplane_count(relays[0].b).dropped, 1);
    relays[1].stopped = false;
    WAIT_FOR(relays[1].mails == sent);
    assert_true(send_number(0, 1, sent));
    WAIT_FOR(relays[1].mails == sent + 1);
    assert_int_equal(relays[1].wrong, 0);
}

/* The kernel accepts mail for a relay that is suspended or cut off. So only
 * missing answers show that it is gone. */
static void a_silent_relay(void **state)
{
    (void)state;
    const struct backplane_options o = {.listen = "127.0.0.1:0",
                                        .answer_ms = 400};
    relay_open(0, &o);
    relay_open(1, &o);
    all_know_all();
    assert_true(send_number(0, 1, 0));
    WAIT_FOR(relays[1].mails == 1);
    relays[1].stopped = true;
    assert_true(send_number(0, 1, 1));
    WAIT_FOR(backplane_count(relays[0].b).connected == 0);
    relays[1].stopped = false;
    /* Mail may have been lost; the new connection reports it. */
    WAIT_FOR(relays[0].opened == 2);
    assert_true(send_number(0, 1, 2));
    WAIT_FOR(relays[1].next[0] == 3);
    assert_int_equal(relays[1].wrong, 0);
}

/* --- malformed input ------------------------------------------------------ */

static int dial(const struct relay *r)
{
    struct sockaddr_in sa = {.sin_family = AF_INET};
    sa.sin_port =
        htons((uint16_t)strtoul(strrchr(r->address, ':') + 1, NULL, 10));
    sa.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
    int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    assert_true(fd >= 0);
    assert_int_equal(connect(fd, (void *)&sa, sizeof sa), 0);
    assert_int_equal(fcntl(fd, F_SETFL, O_NONBLOCK), 0);
    return fd;
}

static void put(int fd, const void *data, size_t n)
{
    /* The other side may have closed the connection already. */
    ssize_t sent = send(fd, data, n, MSG_NOSIGNAL);
    assert_true(sent == (ssize_t)n || errno == EPIPE || errno == ECONNRESET);
}

static void put_hello(int fd, const struct hello *h)
{
    uint8_t frame[FRAME_HEAD_BYTES + HELLO_BODY_MAX];
    struct hello_frame f = {0};
    size_t n = hello_encode_peer(h, &f, frame + FRAME_HEAD_BYTES);
    frame_head(frame, n);
    put(fd, frame, FRAME_HEAD_BYTES + n);
}

/* Returns true if the connection was closed. Drops all data before that. */
static bool has_ended(int fd)
{
    uint8_t some[4096];
    ssize_t n = 0;
    do {
        n = recv(fd, some, sizeof some, 0);
    } while (n > 0);
    return n == 0 || errno != EAGAIN;
}

static const struct hello good = {
    .version = PROTOCOL_VERSION, .incarnation = 555, .boot = 101};

static void strangers_are_closed(void **state)
{
    (void)state;
    static const uint8_t http[] = "GET / HTTP/1.1\r\nHost: relay\r\n\r\n";
    static const uint8_t empty[FRAME_HEAD_BYTES];
    static const uint8_t noise[] = {0, 0, 0, 5, 0xff, 0xff, 0xff, 0xff, 0xff};
    struct hello node = good;
    node.node = 1;
    struct hello nobody = good;
    nobody.incarnation = 0;
    struct hello elsewhere = good;
    elsewhere.boot = 102;
    struct hello newer = good;
    newer.version = 9;
    const struct {
        struct bytes bytes;
        const struct hello *hello;
    } all[] = {
        {{http, sizeof http - 1}, NULL},
        {{empty, sizeof empty}, NULL},
        {{noise, sizeof noise}, NULL},
        {{NULL, 0}, &node},
        {{NULL, 0}, &nobody},
        {{NULL, 0}, &elsewhere},
        {{NULL, 0}, &newer},
        {{empty, sizeof empty}, &good},
        {{http, sizeof http - 1}, &good},
    };
    for (size_t secret = 0; secret < 2; secret++) {
        open_with(0, secret == 0 ? NULL : secrets[0]);
        open_with(1, secret == 0 ? NULL : secrets[0]);
        all_know_all();
        for (size_t i = 0; i < countof(all); i++) {
            int fd = dial(&relays[1]);
            if (all[i].hello != NULL) {
                put_hello(fd, all[i].hello);
            }
            if (all[i].bytes.n > 0) {
                put(fd, all[i].bytes.data, all[i].bytes.n);
            }
            WAIT_FOR(has_ended(fd));
            (void)close(fd);
            assert_true(send_number(0, 1, i));
            WAIT_FOR(relays[1].mails == i + 1);
        }
        (void)close_all(NULL);
    }
}

static struct hello next_hello(int fd)
{
    static uint8_t memory[HELLO_ARENA_BYTES];
    struct arena a;
    uint8_t in[FRAME_HEAD_BYTES + HELLO_BODY_MAX];
    ssize_t n = 0;
    struct hello h;
    struct hello_frame f;
    arena_init(&a, memory, sizeof memory);
    WAIT_FOR((n = recv(fd, in, sizeof in, 0)) > 0);
    const struct bytes body = {in + FRAME_HEAD_BYTES,
                               (size_t)n - FRAME_HEAD_BYTES};
    assert_int_equal(hello_decode_peer(body, &a, &h, &f), HELLO_OK);
    return h;
}

/* With a secret, mail without proof is refused. A stranger also can't return
 * the relay's own proof. */
static void no_mail_without_proof(void **state)
{
    (void)state;
    open_with(1, secrets[0]);
    for (size_t i = 0; i < 2; i++) {
        int fd = dial(&relays[1]);
        put_hello(fd, &good);
        struct hello theirs = next_hello(fd);
        assert_int_equal(theirs.incarnation, 101);
        assert_true(theirs.has_proof);
        if (i == 0) {
            put(fd, "\0\0\0\4mail", 8);
        } else {
            struct hello mirrored = good;
            mirrored.has_proof = true;
            memcpy(mirrored.proof, theirs.proof, sizeof mirrored.proof);
            put_hello(fd, &mirrored);
            put(fd, "\0\0\0\4mail", 8);
        }
        WAIT_FOR(has_ended(fd));
        (void)close(fd);
    }
    assert_int_equal(relays[1].mails, 0);
}

/* For a relay of version 0.1.0, quotes and spaces belong to the secret. */
static void a_relay_of_0_1_0(void **state)
{
    (void)state;
    const struct bytes secret = codec_text(secret_texts[3]);
    struct hello older = good;
    memset(older.nonce, 7, sizeof older.nonce);
    open_with(1, secrets[3]);
    int fd = dial(&relays[1]);
    put_hello(fd, &older);
    const struct hello theirs = next_hello(fd);
    assert_true(hello_is_proven(&theirs, HELLO_ACCEPTS, older.nonce, secret));
    hello_prove(&older, HELLO_DIALS, theirs.nonce, secret);
    put_hello(fd, &older);
    put(fd, "\0\0\0\4mail", 8);
    WAIT_FOR(relays[1].mails == 1);
    (void)close(fd);
}

/* Sends greetings and mail with random changes on many connections. The relay
 * may accept or close each one, and a pair of other relays must not be
 * disturbed. */
static void changed_bytes(void **state)
{
    (void)state;
    enum {
        ROUNDS = 100,
        AT_ONCE = 20
    };
    open_with(0, NULL);
    open_with(1, NULL);
    all_know_all();
    uint64_t random = 88172645463325252u;
    for (uint64_t round = 0; round < ROUNDS; round++) {
        int fds[AT_ONCE];
        for (size_t i = 0; i < AT_ONCE; i++) {
            uint8_t all[4 * FRAME_HEAD_BYTES + HELLO_BODY_MAX + 300] = {0};
            struct hello_frame f = {0};
            size_t n = hello_encode_peer(&good, &f, all + FRAME_HEAD_BYTES);
            frame_head(all, n);
            n += FRAME_HEAD_BYTES;
            frame_head(all + n, 200);
            n += FRAME_HEAD_BYTES + 200;
            for (size_t changes = 0; changes <= i % 4; changes++) {
                random ^= random << 13;
                random ^= random >> 7;
                random ^= random << 17;
                all[random % n] = (uint8_t)(random >> 32);
            }
            fds[i] = dial(&relays[1]);
            put(fds[i], all, n);
            assert_int_equal(shutdown(fds[i], SHUT_WR), 0);
        }
        uint64_t before = relays[1].next[0];
        assert_true(send_number(0, 1, round + 1));
        WAIT_FOR(relays[1].next[0] > before);
        for (size_t i = 0; i < AT_ONCE; i++) {
            WAIT_FOR(has_ended(fds[i]));
            (void)close(fds[i]);
        }
    }
    assert_int_equal(relays[1].wrong, 0);
}

/* --- options -------------------------------------------------------------- */

static void invalid_options(void **state)
{
    (void)state;
    const struct {
        struct backplane_options o;
        const char *says;
    } all[] = {
        {{.listen = "nowhere"}, "HOST:PORT"},
        {{.listen = "0.0.0.0:0"}, "can't dial"},
        {{.listen = ":0"}, "can't dial"},
        {{.listen = "127.0.0.1:0", .advertise = "me"}, "can't dial"},
        {{.listen = "127.0.0.1:0", .secret_file = "/no/file"}, "/no/file"},
        {{.listen = "127.0.0.1:0", .secret_file = "/dev/null"}, "16 to 255"},
        {{.listen = "127.0.0.1:0", .tls_ca_file = "/no/file"}, "both"},
    };
    for (size_t i = 0; i < countof(all); i++) {
        char error[512] = "";
        assert_null(backplane_open(&all[i].o, error, sizeof error));
        if (strstr(error, all[i].says) == NULL) {
            fail_msg("%zu: %s", i, error);
        }
    }
    relay_open(0, &(struct backplane_options){.listen = "0.0.0.0:0",
                                              .advertise = "relay.example:0"});
    assert_memory_equal(relays[0].address, "relay.example:", 14);
    assert_true(strtoul(relays[0].address + 14, NULL, 10) > 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_teardown(secrets_must_be_the_same, close_all),
        cmocka_unit_test_teardown(another_relay_at_the_address, close_all),
        cmocka_unit_test_teardown(a_lease_that_outlives_its_relay, close_all),
        cmocka_unit_test_teardown(a_relay_that_is_gone, close_all),
        cmocka_unit_test_teardown(mail_that_waits, close_all),
        cmocka_unit_test_teardown(a_way_that_opens_again, close_all),
        cmocka_unit_test_teardown(a_slow_relay, close_all),
        cmocka_unit_test_teardown(a_silent_relay, close_all),
        cmocka_unit_test_teardown(strangers_are_closed, close_all),
        cmocka_unit_test_teardown(no_mail_without_proof, close_all),
        cmocka_unit_test_teardown(a_relay_of_0_1_0, close_all),
        cmocka_unit_test_teardown(changed_bytes, close_all),
        cmocka_unit_test_teardown(invalid_options, close_all),
    };
    return cmocka_run_group_tests(tests, make_secrets, remove_secrets);
}
