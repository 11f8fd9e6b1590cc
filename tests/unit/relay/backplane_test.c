#include "tests/unit/relay/backplane_kit.h"
#include "tests/unit/relay/redis_kit.h"

/* backplane_test.c - tests relay/backplane/backplane.h. Each test runs with
 * every kind of backplane. */
static struct backplane_options options;

static void know(void)
{
    all_know_all();
    if (options.redis != NULL) {
        WAIT_FOR(all_connected());
    }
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

static void open_all(size_t n)
{
    for (size_t i = 0; i < n; i++) {
        relay_open(i, &options);
    }
    know();
}

static void mail_arrives_in_order(void **state)
{
    (void)state;
    enum {
        MAILS = 3000
    };
    open_all(2);
    for (uint64_t i = 0; i < MAILS; i++) {
        assert_true(send_number(0, 1, i));
        assert_true(send_number(1, 0, i));
        if (i % 100 == 0) {
            turn(0);
        }
    }
    WAIT_FOR(relays[0].mails == MAILS && relays[1].mails == MAILS);
    assert_int_equal(relays[0].wrong + relays[1].wrong, 0);
    assert_int_equal(relays[0].from, 101);
    struct backplane_counts c = backplane_count(relays[0].b);
    assert_int_equal(c.sent, MAILS);
    assert_int_equal(c.received, MAILS);
    assert_int_equal(c.dropped, 0);
    assert_int_equal(c.peers, 1);
    assert_int_equal(c.connected, 1);
}

static void all_reach_all(void **state)
{
    (void)state;
    enum {
        MAILS = 50
    };
    /* With TLS, each pair needs two handshakes, all on this machine. */
    const size_t count = options.tls_ca_file != NULL ? 5 : 16;
    open_all(count);
    for (uint64_t m = 0; m < MAILS; m++) {
        for (size_t i = 0; i < count; i++) {
            for (size_t k = 0; k < count; k++) {
                assert_true(i == k || send_number(i, k, m));
            }
        }
    }
    for (size_t i = 0; i < count; i++) {
        WAIT_FOR(relays[i].mails == (count - 1) * MAILS);
        assert_int_equal(relays[i].wrong, 0);
    }
}

static void invalid_mail(void **state)
{
    (void)state;
    static const uint8_t long_mail[BACKPLANE_MAIL_MAX + 1];
    open_all(2);
    const struct {
        uint64_t lease;
        size_t n;
    } all[] = {
        {999, 10},                     /* unknown relay */
        {101, 0},                      /* empty */
        {101, BACKPLANE_MAIL_MAX + 1}, /* too long */
        {100, 10},                     /* the sender itself */
    };
    for (size_t i = 0; i < countof(all); i++) {
        assert_false(backplane_send(relays[0].b, all[i].lease,
                                    (struct bytes){long_mail, all[i].n}));
    }
    assert_int_equal(backplane_count(relays[0].b).dropped, countof(all));
    /* A relay that the registry has removed. */
    assert_true(send_number(0, 1, 1));
    WAIT_FOR(relays[1].mails == 1);
    backplane_peer(relays[0].b, 101, NULL);
    backplane_peer(relays[0].b, 101, NULL);
    assert_false(send_number(0, 1, 2));
    assert_int_equal(backplane_count(relays[0].b).peers, 0);
    know();
    assert_true(send_number(0, 1, 3));
    WAIT_FOR(relays[1].mails == 2);
}

/* A relay's lease ends and it opens another one. Mail from and to the new lease
 * arrives. */
static void a_relay_with_a_new_lease(void **state)
{
    (void)state;
    open_all(2);
    assert_true(send_number(0, 1, 1));
    assert_true(send_number(1, 0, 1));
    WAIT_FOR(relays[0].mails == 1 && relays[1].mails == 1);
    relays[1].lease = 110;
    backplane_set_lease(relays[1].b, 110);
    backplane_set_lease(relays[1].b, 110);
    know();
    backplane_peer(relays[0].b, 101, NULL);
    assert_true(send_number(0, 1, 2));
    assert_true(send_number(1, 0, 2));
    WAIT_FOR(relays[0].mails == 2 && relays[1].mails == 2);
    assert_int_equal(relays[0].from, 110);
    assert_int_equal(relays[1].from, 100);
    assert_int_equal(backplane_count(relays[0].b).peers, 1);
}

/* The descriptor is readable while there is work, and only then. */
static void descriptor_is_readable_while_there_is_work(void **state)
{
    (void)state;
    open_all(2);
    struct pollfd p = {.fd = backplane_fd(relays[1].b), .events = POLLIN};
    for (uint64_t i = 0; i < 200; i++) {
        assert_true(send_number(0, 1, 2 * i));
        assert_true(send_number(0, 1, 2 * i + 1));
        backplane_flush(relays[0].b);
        /* From here on, only the descriptors trigger turns. */
        uint64_t until = host_now_ms() + DEADLINE_MS;
        while (relays[1].mails < 2 * i + 2) {
            assert_true(host_now_ms() < until);
            turn(DEADLINE_MS);
        }
        /* The descriptor stays readable until all mail is taken. */
        if (i == 100) {
            assert_true(send_number(0, 1, 1000));
            assert_true(send_number(0, 1, 1001));
            /* Run only the sender. It may hold back this mail until the
             * receiver confirms the earlier one. */
            relays[1].stopped = true;
            uint64_t from = 0;
            struct bytes mail;
            do {
                WAIT_FOR(poll(&p, 1, 0) == 1);
            } while (!backplane_next(relays[1].b, host_now_ms(), &from, &mail));
            WAIT_FOR(poll(&p, 1, 0) == 1);
            return;
        }
    }
}

static void quiet_when_idle(void **state)
{
    (void)state;
    open_all(2);
    assert_true(send_number(0, 1, 1));
    WAIT_FOR(relays[1].mails == 1);
    /* Wait until everything under way has ended. */
    struct pollfd p[] = {{backplane_fd(relays[0].b), POLLIN, 0},
                         {backplane_fd(relays[1].b), POLLIN, 0}};
    uint64_t until = host_now_ms() + DEADLINE_MS;
    while (poll(p, countof(p), 300) != 0) {
        assert_true(host_now_ms() < until);
        turn(0);
    }
}

#define KIND(test, name, setup) {#test "_" name, test, setup, close_all, NULL}
#define ALL_TESTS(name, setup)                                                 \
    KIND(mail_arrives_in_order, name, setup),                                  \
        KIND(all_reach_all, name, setup), KIND(invalid_mail, name, setup),     \
        KIND(a_relay_with_a_new_lease, name, setup),                           \
        KIND(descriptor_is_readable_while_there_is_work, name, setup),         \
        KIND(quiet_when_idle, name, setup)

static char dir[64];

static const char *in_dir(const char *name)
{
    static char paths[8][128];
    static size_t next;
    char *path = paths[next++ % countof(paths)];
    (void)snprintf(path, sizeof paths[0], "%s/%s", dir, name);
    return path;
}

static int plain(void **state)
{
    (void)state;
    options = (struct backplane_options){.listen = "127.0.0.1:0"};
    return 0;
}

static int with_secret(void **state)
{
    (void)state;
    options = (struct backplane_options){.listen = "127.0.0.1:0",
                                         .secret_file = in_dir("secret")};
    return 0;
}

static int with_tls(void **state)
{
    (void)state;
    options =
        (struct backplane_options){.listen = "127.0.0.1:0",
                                   .tls_ca_file = in_dir("ca.pem"),
                                   .tls_cert_key_file = in_dir("relay.pem")};
    return 0;
}

/* Two servers for all tests: one with a password, one with TLS. */
static struct server servers[2];
static char urls[2][96];

static int with_redis(void **state)
{
    (void)state;
    options = (struct backplane_options){.redis = urls[0]};
    return 0;
}

static int with_redis_tls(void **state)
{
    (void)state;
    options =
        (struct backplane_options){.redis = urls[1],
                                   .tls_ca_file = in_dir("ca.pem"),
                                   .tls_cert_key_file = in_dir("relay.pem")};
    return 0;
}

static void start_servers(void)
{
    static const char *const password[] = {"--port", "PORT", "--requirepass",
                                           "pass word", NULL};
    server_start(&servers[0], dir, password);
    (void)snprintf(urls[0], sizeof urls[0],
                   "redis://:pass%%20word@127.0.0.1:%u/test", servers[0].port);
    const char *const tls[] = {"--port",
                               "0",
                               "--tls-port",
                               "PORT",
                               "--tls-cert-file",
                               "relay.crt",
                               "--tls-key-file",
                               "relay.key",
                               "--tls-ca-cert-file",
                               "ca.pem",
                               NULL};
    server_start(&servers[1], dir, tls);
    (void)snprintf(urls[1], sizeof urls[1], "rediss://127.0.0.1:%u",
                   servers[1].port);
}

static int make_files(void **state)
{
    (void)state;
    (void)snprintf(dir, sizeof dir, "/tmp/baton-backplane-XXXXXX");
    assert_non_null(mkdtemp(dir));
    char command[1024];
    (void)snprintf(
        command, sizeof command,
        "(set -e; cd %s; echo 0123456789abcdef >secret; "
        "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes "
        "-keyout ca.key -out ca.pem -days 2 -subj /CN=ca; "
        "openssl req -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes "
        "-keyout relay.key -out relay.csr -subj /CN=relay; "
        "openssl x509 -req -in relay.csr -CA ca.pem -CAkey ca.key "
        "-CAcreateserial -days 2 -out relay.crt; "
        "cat relay.crt relay.key >relay.pem) >%s/log 2>&1",
        dir, dir);
    int failed = system(command); /* NOLINT: our own text */
    if (failed == 0) {
        start_servers();
    }
    return failed;
}

static int remove_files(void **state)
{
    (void)state;
    server_stop(&servers[0]);
    server_stop(&servers[1]);
    char command[128];
    (void)snprintf(command, sizeof command, "rm -r %s", dir);
    return system(command); /* NOLINT */
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        ALL_TESTS("by_mesh", plain),
        ALL_TESTS("by_mesh_with_secret", with_secret),
        ALL_TESTS("by_mesh_with_tls", with_tls),
        ALL_TESTS("by_redis", with_redis),
        ALL_TESTS("by_redis_with_tls", with_redis_tls),
    };
    return cmocka_run_group_tests(tests, make_files, remove_files);
}
