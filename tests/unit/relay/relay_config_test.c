/* relay_config_test.c - tests baton-relay's settings, and the message of each
 * refusal. */
#include "relay/daemon/relay_config.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <cmocka.h>

#include "tests/unit/assert_stub.h"

#define FLAGS_MAX 8

static struct relay_config config;
static char error[1024];

static enum settings_result read_flags(const char *const *flags)
{
    char *argv[FLAGS_MAX + 2] = {(char *)(uintptr_t)"baton-relay"};
    char *environment[] = {(char *)(uintptr_t)"BATON_ENDPOINTS=a:1",
                           (char *)(uintptr_t)"BATON_RELAY_DRAIN_MS=70",
                           /* Kubernetes sets these for a service named
                            * baton-relay. */
                           (char *)(uintptr_t)"BATON_RELAY_SERVICE_HOST=::1",
                           (char *)(uintptr_t)"BATON_RELAY_PORT=tcp://[::1]:1",
                           NULL};
    int argc = 1;
    for (; flags[argc - 1] != NULL; argc++) {
        argv[argc] = (char *)(uintptr_t)flags[argc - 1];
    }
    error[0] = 0;
    const struct settings_source source = {argc, argv, environment};
    return relay_config_read(&config, &source, error, sizeof error);
}

static void test_good(void **state)
{
    (void)state;
    static const char *const flags[] = {
        "--keys",    "k",    "--origin", "https://a.example,http://b:8080",
        "--profile", "fast", NULL};
    if (read_flags(flags) != SETTINGS_RUN) {
        fail_msg("%s", error);
    }
    assert_true(config.fast);
    assert_int_equal(config.drain_ms, 70);
    assert_int_equal(config.ttl_ms, 5000);
    assert_string_equal(config.endpoints, "");
    assert_string_equal(config.listen, "127.0.0.1:7401");
}

static void test_regions(void **state)
{
    (void)state;
    const char *flags[] = {"--keys",   "k",    "--profile", "regions",
                           "--ttl-ms", "5000", NULL};
    assert_int_equal(read_flags(flags), SETTINGS_RUN);
    assert_int_equal(config.ttl_ms, 5000);
    flags[4] = NULL;
    assert_int_equal(read_flags(flags), SETTINGS_RUN);
    assert_int_equal(config.ttl_ms, 10000);
    assert_false(config.fast);
}

/* All spellings become the form that browsers send. */
static void test_origins(void **state)
{
    (void)state;
    static const char *const rows[][2] = {
        {"https://a.example/", "https://a.example"},
        {"https://a.example:443, http://b:80/", "https://a.example,http://b"},
        {"HTTPS://A.example.,", "https://a.example"},
        {"Chrome-Extension://ABC/,moz-extension://*",
         "chrome-extension://abc,moz-extension://"},
        {"https://*.A.example:443/", "https://*.a.example"},
        {"http://b:443", "http://b:443"},
        {"\"https://a.example\"", "https://a.example"},
        {"*", "*"},
    };
    for (size_t i = 0; i < countof(rows); i++) {
        const char *const flags[] = {"--keys", "k", "--origin", rows[i][0],
                                     NULL};
        if (read_flags(flags) != SETTINGS_RUN) {
            fail_msg("%s", error);
        }
        assert_string_equal(config.origin, rows[i][1]);
    }
}

static void test_names(void **state)
{
    (void)state;
    static const char *const flags[] = {
        "--keys",     "k",      "--namespace", "cafe\u0301", "--label",
        "a/b\u00a0c", "--mesh", "\ufeffblue",  NULL};
    assert_int_equal(read_flags(flags), SETTINGS_RUN);
    assert_string_equal(config.namespace_name, "caf\u00e9");
    assert_string_equal(config.label, "a/b c");
    assert_string_equal(config.mesh, "blue");
}

static void test_shortest_leases(void **state)
{
    (void)state;
    static const char *const flags[][FLAGS_MAX] = {
        {"--keys", "k", "--ttl-ms", "4000"},
        {"--keys", "k", "--ttl-ms", "3000", "--profile", "fast"},
    };
    for (size_t i = 0; i < countof(flags); i++) {
        assert_int_equal(read_flags(flags[i]), SETTINGS_RUN);
    }
}

static const struct {
    const char *flags[FLAGS_MAX];
    const char *want;
} wrong_flags[] = {
    {{NULL},
     "keys: needed: --keys FILE (baton-token new-key makes one), "
     "--keys-url URL or --secret-file FILE"},
    {{"--keys", "https://127.0.0.1/keys"},
     "command line: keys: expected a file: keys-url takes an address"},
    {{"--keys", "k", "--keys-url-ca", "c"},
     "command line: keys-url-ca: needs keys-url"},
    {{"--keys", "k", "--webhook-ca", "c"},
     "command line: webhook-ca: needs webhook-url or backend-url"},
    {{"--keys", "k", "--tls-cert", "c"},
     "command line: tls-cert: needs tls-key"},
    {{"--keys", "k", "--tls-key", "c"},
     "command line: tls-key: needs tls-cert"},
    {{"--keys", "k", "--cluster-tls-ca", "c"},
     "command line: cluster-tls-ca: needs cluster-tls-cert-key"},
    {{"--keys", "k", "--origin", "https://a,b"},
     "command line: origin: expected https://HOST[:PORT],... as browsers "
     "name a page's origin, got \"b\""},
    {{"--keys", "k", "--origin", "https://a/app"},
     "command line: origin: expected https://HOST[:PORT],... as browsers "
     "name a page's origin, got \"https://a/app\""},
    {{"--keys", "k", "--listen", "7401"},
     "command line: listen: expected HOST:PORT, got \"7401\""},
    {{"--keys", "k", "--mesh-listen", "x"},
     "command line: mesh-listen: expected HOST:PORT, got \"x\""},
    {{"--keys", "k", "--advertise", "x:0"},
     "command line: advertise: expected HOST:PORT, got \"x:0\""},
    {{"--keys", "k", "--backplane", "kafka"},
     "command line: backplane: expected mesh, none or redis://HOST:PORT"},
    {{"--keys", "k", "--backplane", "redis+sentinel://a:26379/main"},
     "command line: backplane: Redis Sentinel isn't supported: name the "
     "primary, by a host name that follows its failovers, or a node of a "
     "Redis Cluster"},
    {{"--keys", "k", "--redis-ca", "ca.pem"},
     "command line: redis-ca: needs a backplane that begins with "
     "rediss://"},
    {{"--keys", "k", "--profile", "slow"},
     "command line: profile: expected default, fast or regions"},
    {{"--keys", "k", "--namespace", "a/b"},
     "command line: namespace: expected a name of at most 128 bytes, "
     "without /: it has '/' at byte 2"},
    {{"--keys", "k", "--ttl-ms", "10"},
     "command line: ttl-ms: expected a whole number from 1000 to 600000, "
     "got \"10\""},
    {{"--keys", "k", "--ttl-ms", "3999"},
     "command line: ttl-ms: expected at least 4000 by the profile default, "
     "got 3999: with less, leaders would stop and start again between two "
     "pings"},
    {{"--keys", "k", "--ttl-ms", "2999", "--profile", "fast"},
     "command line: ttl-ms: expected at least 3000 by the profile fast, "
     "got 2999: with less, leaders would stop and start again between two "
     "pings"},
    {{"--keys", "k", "--cluster-map", "x=a:1,x=b:1"},
     "command line: cluster-map: \"x\" is given twice: keep it once, with "
     "all addresses of its cluster behind one ="},
    {{"--keys", "k", "--cluster-map", "x=b:1", "--advertise", "r:65535"},
     "command line: advertise: expected a lower port: each cluster in "
     "cluster-map takes the next one"},
    {{"--id", "1"},
     "command line: unknown setting \"id\": baton-relay --help lists all "
     "settings"},
};

static void test_wrong(void **state)
{
    (void)state;
    for (size_t i = 0; i < countof(wrong_flags); i++) {
        assert_int_equal(read_flags(wrong_flags[i].flags), SETTINGS_WRONG);
        assert_string_equal(error, wrong_flags[i].want);
    }
}

static enum settings_result read_file(const char *text)
{
    char path[] = "/tmp/baton-relay-config-XXXXXX";
    const int fd = mkstemp(path);
    assert_true(fd >= 0);
    assert_int_equal(write(fd, text, strlen(text)), strlen(text));
    (void)close(fd);
    const char *const flags[] = {"--keys", "k", "--config", path, NULL};
    const enum settings_result result = read_flags(flags);
    (void)unlink(path);
    return result;
}

static void test_map_in_a_file(void **state)
{
    (void)state;
    assert_int_equal(read_file("cluster-map = shop = b:1, b:2\n"
                               "    team-* = c:1,\n"
                               "        c:2\n"
                               "cluster-map = web = d:1\n"
                               "label = west\n"),
                     SETTINGS_RUN);
    assert_int_equal(config.map.clusters_n, 4);
    assert_string_equal(config.map.clusters[2].endpoints, "c:1,c:2");
    assert_int_equal(cluster_map_find(&config.map, "web"), 3);
    /* A namespace may have the name of a setting. */
    assert_int_equal(read_file("cluster-map = shop = b:1\n  web = d:1\n"),
                     SETTINGS_WRONG);
    assert_non_null(strstr(error, ":2: \"web = d:1\" may be a setting or"));
    assert_int_equal(read_file("  cluster-map = shop = b:1\n  web = w\n"),
                     SETTINGS_RUN);
}

static void test_mesh_addresses(void **state)
{
    (void)state;
    static const char *const rows[][2] = {
        {"[::1]:7499", "[::1]:7501"}, {"r:0", "r:0"}, {"", ""}};
    char address[SETTINGS_PATH_BYTES];
    for (size_t i = 0; i < countof(rows); i++) {
        relay_config_mesh_address(rows[i][0], 2, address);
        assert_string_equal(address, rows[i][1]);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_good),
        cmocka_unit_test(test_regions),
        cmocka_unit_test(test_origins),
        cmocka_unit_test(test_names),
        cmocka_unit_test(test_shortest_leases),
        cmocka_unit_test(test_wrong),
        cmocka_unit_test(test_map_in_a_file),
        cmocka_unit_test(test_mesh_addresses),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
