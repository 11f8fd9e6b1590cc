#include "relay/backplane/redis_url.h"
#include "tests/unit/relay/backplane_kit.h"
#include "tests/unit/relay/redis_kit.h"

static char dir[64];
static struct server servers[2];

static int open_dir(void **state)
{
    (void)state;
    (void)snprintf(dir, sizeof dir, "/tmp/baton-redis-XXXXXX");
    return mkdtemp(dir) == NULL;
}

static int remove_dir(void **state)
{
    (void)state;
    char command[128];
    (void)snprintf(command, sizeof command, "rm -r %s", dir);
    return system(command); /* NOLINT: our own text */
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
    for (size_t i = 0; i < countof(servers); i++) {
        server_stop(&servers[i]);
        servers[i].port = 0;
    }
    return 0;
}

static void open_at(size_t i, const char *user, const struct server *s)
{
    char url[96];
    (void)snprintf(url, sizeof url, "redis://%s127.0.0.1:%u", user, s->port);
    relay_open(i, &(struct backplane_options){.redis = url});
}

static const char *path_of(const char *url)
{
    const char *slash = strchr(strstr(url, "://") + 3, '/');
    return slash == NULL ? "" : slash + 1;
}

static void addresses(void **state)
{
    (void)state;
    const struct {
        const char *url;
        const char *address; /* NULL: refused */
        const char *user;
        const char *password;
        const char *prefix;
    } all[] = {
        {"redis://host", "host:6379", "", "", "baton"},
        {"redis://host:1/", "host:1", "", "", "baton"},
        {"rediss://[::1]:7/west", "[::1]:7", "", "", "west"},
        {"redis://[::1]", "[::1]:6379", "", "", "baton"},
        {"redis://:p%40:s@h:1", "h:1", "", "p@:s", "baton"},
        {"redis://me:it@h/a:b", "h:6379", "me", "it", "a:b"},
        {"redis://me:a@b@h", "h:6379", "me", "a@b", "baton"},
        {"valkeys://h/2b", "h:6379", "", "", "2b"},
        {"valkey://h/0", "h:6379", "", "", "baton"},
        {"redis://h/0?ssl=false", "h:6379", "", "", "baton"},
        {"redis://h/15", "h:6379", "", "", "baton:15"},
        {"redis://", NULL, NULL, NULL, NULL},
        {"redis:///x", NULL, NULL, NULL, NULL},
        {"http://host", NULL, NULL, NULL, NULL},
        {"redis://me@host", NULL, NULL, NULL, NULL},
        {"redis://:%4@host", NULL, NULL, NULL, NULL},
        {"redis://:%00@host", NULL, NULL, NULL, NULL},
        {"redis://:%zz@host", NULL, NULL, NULL, NULL},
        {"redis://host:99999", NULL, NULL, NULL, NULL},
        {"redis://host/{all}", NULL, NULL, NULL, NULL},
        {"redis://host/a/b", NULL, NULL, NULL, NULL},
    };
    for (size_t i = 0; i < countof(all); i++) {
        struct redis_url u;
        char error[512] = "";
        bool ok = redis_url_parse(all[i].url, &u, error, sizeof error);
        if (ok != (all[i].address != NULL)) {
            fail_msg("%s: %s", all[i].url, error);
        }
        if (ok) {
            assert_string_equal(u.address, all[i].address);
            assert_string_equal(u.user, all[i].user);
            assert_string_equal(u.password, all[i].password);
            assert_string_equal(u.prefix, all[i].prefix);
            assert_int_equal(u.tls, strstr(all[i].url, "s://") != NULL &&
                                        strncmp(all[i].url, "redis:", 6) != 0);
            assert_string_equal(u.legacy, strncmp(u.prefix, "baton", 5) == 0
                                              ? path_of(all[i].url)
                                              : "");
        } else {
            assert_non_null(strstr(error, "redis://"));
        }
    }
    /* Values from the specification of Redis Cluster and from CLUSTER
     * KEYSLOT. */
    assert_int_equal(redis_slot("123456789"), 0x31C3);
    assert_int_equal(redis_slot("foo"), 12182);
}

static void redis_restarts(void **state)
{
    (void)state;
    static const char *const settings[] = {"--port", "PORT", NULL};
    server_start(&servers[0], dir, settings);
    open_at(0, "", &servers[0]);
    open_at(1, "", &servers[0]);
    all_know_all();
    for (uint64_t i = 1; i <= 3; i++) {
        WAIT_FOR(all_connected());
        assert_true(send_number(0, 1, i));
        WAIT_FOR(relays[1].mails == i);
        server_stop(&servers[0]);
        WAIT_FOR(backplane_count(relays[0].b).connected == 0);
        server_start(&servers[0], dir, settings);
    }
    /* Mail to a relay that isn't there is dropped and counted. */
    WAIT_FOR(all_connected());
    uint64_t dropped = backplane_count(relays[0].b).dropped;
    relay_close(1);
    while (backplane_count(relays[0].b).dropped == dropped) {
        assert_true(backplane_send(relays[0].b, 101,
                                   (struct bytes){(const uint8_t *)"x", 1}));
        turn(20);
    }
}

/* The server is suspended or cut off: its port is open, but it doesn't
 * answer. */
static void redis_hangs(void **state)
{
    (void)state;
    static const char *const settings[] = {"--port", "PORT", NULL};
    server_start(&servers[0], dir, settings);
    char url[64];
    (void)snprintf(url, sizeof url, "redis://127.0.0.1:%u", servers[0].port);
    for (size_t i = 0; i < 2; i++) {
        relay_open(
            i, &(struct backplane_options){.redis = url, .answer_ms = 1000});
    }
    all_know_all();
    WAIT_FOR(all_connected());
    assert_int_equal(kill(servers[0].pid, SIGSTOP), 0);
    WAIT_FOR(backplane_count(relays[0].b).connected == 0 &&
             backplane_count(relays[1].b).connected == 0);
    assert_int_equal(kill(servers[0].pid, SIGCONT), 0);
    WAIT_FOR(all_connected());
    assert_true(send_number(0, 1, 1));
    WAIT_FOR(relays[1].mails == 1);
}

/* One relay has a wrong password, and another one's server isn't Redis. Neither
 * connects, and other relays aren't disturbed. */
static void refused(void **state)
{
    (void)state;
    static const char *const settings[] = {"--port", "PORT", "--requirepass",
                                           "right", NULL};
    server_start(&servers[0], dir, settings);
    open_at(0, ":right@", &servers[0]);
    open_at(1, ":right@", &servers[0]);
    open_at(2, ":wrong@", &servers[0]);
    open_at(3, "", &servers[0]);
    /* The mesh port of a relay doesn't speak RESP. */
    relay_open(4, &(struct backplane_options){.listen = "127.0.0.1:0"});
    struct server mesh = {
        .port = (uint16_t)strtoul(strchr(relays[4].address, ':') + 1, NULL, 10),
    };
    open_at(5, "", &mesh);
    for (size_t i = 0; i < 6; i++) {
        backplane_peer(relays[i].b, 101, "redis");
    }
    WAIT_FOR(backplane_count(relays[0].b).connected == 1 &&
             backplane_count(relays[1].b).receives);
    assert_int_equal(backplane_count(relays[1].b).peers, 0);
    assert_true(send_number(0, 1, 1));
    /* By now, the refused relays have failed more than once. */
    for (size_t i = 2; i < 6; i++) {
        WAIT_FOR(!send_number(i, 1, 1));
        assert_int_equal(backplane_count(relays[i].b).connected, 0);
    }
    WAIT_FOR(relays[1].mails == 1);
    assert_int_equal(relays[1].from, 100);
}

/* --- Redis Cluster -------------------------------------------------------- */

static int cli(const struct server *s, const char *command)
{
    char line[256];
    (void)snprintf(line, sizeof line,
                   "redis-cli -p %u %s 2>&1 | grep -q 'OK\\|state:ok'", s->port,
                   command);
    return system(line); /* NOLINT: our own text */
}

static void start_cluster(void)
{
    for (size_t i = 0; i < 2; i++) {
        char file[32];
        (void)snprintf(file, sizeof file, "nodes-%zu.conf", i);
        const char *const settings[] = {"--port",
                                        "PORT",
                                        "--cluster-enabled",
                                        "yes",
                                        "--cluster-port",
                                        "BUS",
                                        "--cluster-config-file",
                                        file,
                                        NULL};
        server_start(&servers[i], dir, settings);
        uint64_t until = host_now_ms() + DEADLINE_MS;
        const char *slots = i == 0 ? "cluster addslotsrange 0 8191"
                                   : "cluster addslotsrange 8192 16383";
        while (cli(&servers[i], slots) != 0) {
            assert_true(host_now_ms() < until);
            turn(50);
        }
        if (i == 1) {
            char meet[96];
            (void)snprintf(meet, sizeof meet, "cluster meet 127.0.0.1 %u %u",
                           servers[1].port, servers[1].bus);
            assert_int_equal(cli(&servers[0], meet), 0);
        }
    }
    uint64_t until = host_now_ms() + DEADLINE_MS;
    while (cli(&servers[0], "cluster info") != 0 ||
           cli(&servers[1], "cluster info") != 0) {
        assert_true(host_now_ms() < until);
        turn(50);
    }
}

/* The relays' channels are in both shards. The relays must find them, though
 * they know the address of only one node. No mail is lost or overtaken on
 * the way, not even the first. */
static void a_cluster(void **state)
{
    (void)state;
    enum {
        RELAYS = 6,
        MAILS = 200
    };
    start_cluster();
    for (size_t i = 0; i < countof(servers); i++) {
        assert_int_equal(
            cli(&servers[i],
                "acl setuser few on '>word' '&baton:*' +spublish +ssubscribe"),
            0);
    }
    for (size_t i = 0; i < RELAYS; i++) {
        open_at(i, "few:word@", &servers[i % 2]);
    }
    for (size_t i = 0; i < RELAYS; i++) {
        WAIT_FOR(backplane_count(relays[i].b).receives);
    }
    all_know_all();
    uint32_t low = 0;
    for (size_t i = 0; i < RELAYS; i++) {
        char channel[32];
        (void)snprintf(channel, sizeof channel, "baton:%zu", 100 + i);
        low += redis_slot(channel) < 8192;
    }
    assert_true(low > 0 && low < RELAYS);
    for (uint64_t m = 1; m <= MAILS; m++) {
        for (size_t from = 0; from < RELAYS; from++) {
            for (size_t to = 0; to < RELAYS; to++) {
                assert_true(from == to || send_number(from, to, m));
            }
        }
        turn(0);
    }
    for (size_t i = 0; i < RELAYS; i++) {
        WAIT_FOR(relays[i].mails >= (uint64_t)(RELAYS - 1) * MAILS);
        assert_int_equal(relays[i].wrong, 0);
        assert_int_equal(relays[i].opened, RELAYS - 1);
        assert_int_equal(backplane_count(relays[i].b).dropped, 0);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(addresses),
        cmocka_unit_test_teardown(redis_restarts, close_all),
        cmocka_unit_test_teardown(redis_hangs, close_all),
        cmocka_unit_test_teardown(refused, close_all),
        cmocka_unit_test_teardown(a_cluster, close_all),
    };
    return cmocka_run_group_tests(tests, open_dir, remove_dir);
}
