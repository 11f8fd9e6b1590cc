/* origin_test.c - tests origins and their patterns. */
#include "relay/common/origin.h"

#include <setjmp.h>
#include <stdarg.h>
#include <string.h>

#include <cmocka.h>

#include "proto/codec.h"
#include "tests/unit/assert_stub.h"

static void test_forms(void **state)
{
    (void)state;
    static const char *const rows[][2] = {
        {"HTTPS://A.Example.:443/", "https://a.example"},
        {"http://[::1]:80", "http://[::1]"},
        {"http://[::1]", "http://[::1]"},
        {"http://localhost:*", "http://localhost:*"},
        {"capacitor://localhost:443", "capacitor://localhost:443"},
        {"moz-extension://*/", "moz-extension://"},
        {"*", "*"},
        {"", NULL},
        {"null", NULL},
        {"a.example", NULL},
        {"://a", NULL},
        {"https://", NULL},
        {"https://*", NULL},
        {"https://*.", NULL},
        {"moz-extension://*.", NULL},
        {"https://a*.example", NULL},
        {"https://a.*.example", NULL},
        {"*://a.example", NULL},
        {"https://a.example/app", NULL},
        {"https://a.example:x", NULL},
    };
    for (size_t i = 0; i < countof(rows); i++) {
        char form[ORIGIN_BYTES];
        const bool good = origin_canonical(codec_text(rows[i][0]), form);
        if (good != (rows[i][1] != NULL) ||
            (good && strcmp(form, rows[i][1]) != 0)) {
            fail_msg("%s: %s", rows[i][0], good ? form : "refused");
        }
    }
}

static void test_matches(void **state)
{
    (void)state;
    static const struct {
        const char *list;
        const char *origin;
        bool matches;
    } rows[] = {
        {"https://a.example", "HTTPS://A.example:443/", true},
        {"https://a.example", "https://a.example:8443", false},
        {"https://a.example", "http://a.example", false},
        {"https://*.a.example", "https://x.y.a.example", true},
        {"https://*.a.example", "https://a.example", false},
        {"https://*.a.example", "https://xa.example", false},
        {"https://*.a.example", "https://.a.example", false},
        {"https://*.a.example", "https://x.a.example.other", false},
        {"https://*.a.example", "https://x.a.example:8443", false},
        {"https://*.a.example", "https://*.a.example", false},
        {"http://localhost:*", "http://localhost:5173", true},
        {"http://localhost:*", "http://localhost", true},
        {"https://b,moz-extension://", "moz-extension://4f0e-77", true},
        {"moz-extension://", "chrome-extension://abc", false},
        {"moz-extension://", "null", false},
        {"*", "null", true},
        {"", "https://a.example", false},
    };
    for (size_t i = 0; i < countof(rows); i++) {
        if (origin_is_listed(rows[i].list, rows[i].origin) != rows[i].matches) {
            fail_msg("%s for %s", rows[i].list, rows[i].origin);
        }
    }
}

static void test_own_host(void **state)
{
    (void)state;
    static const struct {
        const char *origin;
        const char *host;
        bool same;
    } rows[] = {
        {"https://a.example", "a.example", true},
        {"https://a.example", "a.example:443", true},
        {"https://a.example", "a.example:80", true},
        {"https://a.example", "A.Example.:443", true},
        {"https://a.example", "a.example:", true},
        {"HTTPS://A.example:443", "a.example", true},
        {"http://a.example", "a.example:80", true},
        {"http://a.example:443", "a.example:443", true},
        {"https://a.example:8443", "a.example:8443", true},
        {"https://[2001:db8::a]", "[2001:DB8::A]:443", true},
        {"http://[::1]", "[::1]:80", true},
        {"http://[::1]:7401", "[::1]:7401", true},
        {"http://[::1]", "[::1:80]", false},
        {"http://a.example", "a.example:443", false},
        {"https://a.example", "a.example:8443", false},
        {"https://a.example:8443", "a.example", false},
        {"https://a.example:8443", "a.example:80", false},
        {"https://a.example", "b.example:443", false},
        {"https://x.a.example", "*.a.example", false},
        {"https://a.example", "a.example:*", false},
        {"moz-extension://", "*", false},
        {"https://a.example", "", false},
        {"null", "null", false},
    };
    for (size_t i = 0; i < countof(rows); i++) {
        if (origin_is_at(rows[i].origin, rows[i].host) != rows[i].same) {
            fail_msg("%s at %s", rows[i].origin, rows[i].host);
        }
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_forms),
        cmocka_unit_test(test_matches),
        cmocka_unit_test(test_own_host),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
