/* cluster_map_test.c - tests the map from namespaces to clusters: its forms,
 * the choice among patterns, and the message of each refusal. */
#include "client/names/cluster_map.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "tests/unit/assert_stub.h"

static struct cluster_map map;
static char error[1024];

static bool reads(const char *text)
{
    const struct cluster_settings from = {{text, "map"},
                                          {"d:1,d:2", "endpoints"}};
    error[0] = 0;
    return cluster_map_read(&map, &from, error, sizeof error);
}

static void must_read(const char *text)
{
    if (!reads(text)) {
        fail_msg("%s: %s", text, error);
    }
}

static const char *endpoints_of(const char *namespace_name)
{
    return map.clusters[cluster_map_find(&map, namespace_name)].endpoints;
}

static void empty_maps(void **state)
{
    (void)state;
    static const char *const rows[] = {"", " ", "\"\"", "[]", ","};
    for (size_t i = 0; i < countof(rows); i++) {
        must_read(rows[i]);
        assert_int_equal(map.clusters_n, 1);
        assert_int_equal(cluster_map_find(&map, "shop"), CLUSTER_MAP_DEFAULT);
    }
}

static void forms_of_one_map(void **state)
{
    (void)state;
    static const char *const rows[] = {
        "shop|team-*=a:1,a:2,games=[::1]:3",
        "shop | team-* = a:1, a:2; games = [::1]:3,",
        "\"shop|team-*=a:1,a:2,games=[::1]:3\"",
        "[\"shop|team-*=a:1\", \"a:2\", \"games=[::1]:3\"]",
        "- shop|team-*=http://a:1/, a:2, a:1\r\n- games=tcp://[::1]:3\r\n",
        "shop=a:1,a:2,games=[::1]:3,team-*=A:2,a:1",
    };
    for (size_t i = 0; i < countof(rows); i++) {
        must_read(rows[i]);
        assert_int_equal(map.clusters_n, 3);
        assert_string_equal(map.clusters[0].name, "*");
        assert_string_equal(map.clusters[1].name, "shop");
        assert_string_equal(map.clusters[2].name, "games");
        assert_string_equal(endpoints_of("shop"), "a:1,a:2");
        assert_string_equal(endpoints_of("team-red"), "a:1,a:2");
        assert_string_equal(endpoints_of("games"), "[::1]:3");
        assert_string_equal(endpoints_of("other"), "");
    }
}

static void the_closest_pattern_wins(void **state)
{
    (void)state;
    static const char *const maps[] = {
        "t*=a:1,team*=b:1,team=c:1,team-old=d:2,d:1",
        "team-old=d:1,d:2,team=c:1,team*=b:1,t*=a:1",
    };
    static const char *const rows[][2] = {
        {"t", "a:1"},     {"tea", "a:1"},   {"team", "c:1"},
        {"teams", "b:1"}, {"team-old", ""}, {"team-older", "b:1"},
        {"Team", ""},     {"steam", ""},    {"", ""},
        {NULL, ""},
    };
    for (size_t m = 0; m < countof(maps); m++) {
        must_read(maps[m]);
        assert_int_equal(map.clusters_n, 4);
        for (size_t i = 0; i < countof(rows); i++) {
            assert_string_equal(endpoints_of(rows[i][0]), rows[i][1]);
        }
    }
}

static void names_are_canonical(void **state)
{
    (void)state;
    must_read("cafe\u0301=a:1,\u00E9t\u00E9\u2011*=b:1,the*=c:1");
    assert_string_equal(map.clusters[1].name, "caf\u00E9");
    assert_string_equal(endpoints_of("caf\u00E9"), "a:1");
    assert_string_equal(endpoints_of(" cafe\u0301 "), "a:1");
    assert_string_equal(endpoints_of("e\u0301te\u0301-2026"), "b:1");
    /* Both spellings of one name, whose bytes differ in the prefix. */
    assert_string_equal(endpoints_of("the\u0301"), "");
    assert_string_equal(endpoints_of("th\u00E9"), "");
}

static void refusals(void **state)
{
    (void)state;
    static const char *const rows[][2] = {
        {"a:1", "map: expected NAMESPACE=HOST:PORT,... with | between "
                "namespaces of one cluster, got \"a:1\""},
        {"x,y=a:1", "expected NAMESPACE=HOST:PORT,... with | between"},
        {"=a:1", "a namespace is missing before an = or beside a |"},
        {"x||y=a:1", "a namespace is missing"},
        {"*=a:1", "* alone would be every namespace: put that cluster into"},
        {"*-eu=a:1", "\"*-eu\" has a * before its end"},
        {"x**=a:1", "\"x**\" has a * before its end"},
        {"x y=a:1", "\"x y\" has a blank: put | between namespaces"},
        {"x[12]=a:1", "\"x[12]\" has a quote, bracket"},
        {"x\"y=a:1", "has a quote"},
        {"x/g=a:1", "\"x/g\" isn't a namespace: expected 1 to 128 bytes "
                    "without /: it has '/' at byte 2"},
        {"x=", "the addresses of \"x\": entry 1, \"\", isn't HOST:PORT"},
        {"x=a:1,y,z=b:1", "the addresses of \"x\": entry 2, \"y\", isn't "
                          "HOST:PORT: it has no port"},
        {"x=a:1 y=b:1", "\"x\" has an = or | among its addresses"},
        {"x=a:1|a:2", "\"x\" has an = or | among its addresses"},
        {"x=a:1,x=b:1", "\"x\" is given twice: keep it once"},
        {"x*|x*=a:1", "\"x*\" is given twice"},
        {"caf\u00E9=a:1,cafe\u0301=b:1", "\"caf\u00E9\" is given twice"},
        {"x=a:1,a:2,y=a:2", "\"y\" shares a:2 with x, but not all addresses"},
        {"x=a:1,y=a:1,a:2", "\"y\" shares a:1 with x, but not all addresses"},
        {"x=d:1", "\"x\" shares d:1 with endpoints, but not all addresses"},
        {"\"x=a:1", "map: begins with a quote that isn't closed"},
    };
    for (size_t i = 0; i < countof(rows); i++) {
        if (reads(rows[i][0]) || strstr(error, rows[i][1]) == NULL) {
            fail_msg("%s: \"%s\"", rows[i][0], error);
        }
    }
}

/* Reads `n` namespaces, each in a cluster of its own or all in one. */
static bool reads_many(uint32_t n, bool apart)
{
    static char text[16384];
    size_t at = 0;
    for (uint32_t i = 1; i <= n; i++) {
        at += (size_t)snprintf(text + at, sizeof text - at, "n%u=a:%u,", i,
                               apart ? i : 1);
    }
    return reads(text);
}

static void limits(void **state)
{
    (void)state;
    assert_true(reads_many(CLUSTER_MAP_CLUSTERS_MAX - 1, true));
    assert_string_equal(endpoints_of("n15"), "a:15");
    assert_false(reads_many(CLUSTER_MAP_CLUSTERS_MAX, true));
    assert_non_null(strstr(error, "has more than 15 clusters"));
    assert_true(reads_many(CLUSTER_MAP_PATTERNS_MAX, false));
    assert_false(reads_many(CLUSTER_MAP_PATTERNS_MAX + 1, false));
    assert_non_null(strstr(error, "has more than 256 namespaces"));
    assert_false(reads_many(1000, false));
    assert_non_null(strstr(error, "is longer than 4096 bytes"));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(empty_maps),
        cmocka_unit_test(forms_of_one_map),
        cmocka_unit_test(the_closest_pattern_wins),
        cmocka_unit_test(names_are_canonical),
        cmocka_unit_test(refusals),
        cmocka_unit_test(limits),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
