/* token_pace_test.c - tests relay/token/token_pace.h: when the relay asks a
 * login service for keys, and which addresses it accepts. */
#include "relay/token/token_pace.h"

#include <setjmp.h>
#include <stdarg.h>
#include <string.h>

#include <cmocka.h>

#include "relay/token/token_fetch.h"
#include "tests/unit/assert_stub.h"

static void test_fresh(void **state)
{
    (void)state;
    static const struct {
        const char *cache_control;
        const char *age;
        uint32_t fresh_s;
    } rows[] = {
        {NULL, NULL, 300},
        {"", NULL, 300},
        {"public", NULL, 300},
        {"max-age=600", NULL, 600},
        {"public, max-age=600, must-revalidate, no-transform", "100", 500},
        {"private,MAX-AGE=600", "0", 600},
        {"public, max-age=22347, s-maxage=1", NULL, 3600},
        {"max-age=600", "700", 60},
        {"max-age=15", NULL, 60},
        {"max-age=0", NULL, 60},
        {"no-cache", NULL, 60},
        {"no-cache, no-store, max-age=600", NULL, 60},
        {"max-age=99999999999999999999999", NULL, 3600},
        {"max-age=", "x", 60},
        {"max-age=\"600\"", NULL, 60},
        {" , ,, max-age=600", NULL, 600},
    };
    for (size_t i = 0; i < countof(rows); i++) {
        assert_int_equal(token_pace_fresh_s(rows[i].cache_control, rows[i].age),
                         rows[i].fresh_s);
    }
}

/* The answer sets the next time. After a failure, the relay retries soon and
 * then at growing intervals. */
static void test_due(void **state)
{
    (void)state;
    struct token_pace p = {.next_ms = 0};
    static const uint64_t after_ms[] = {5000,  10000,  20000,  40000,
                                        80000, 160000, 300000, 300000};
    uint64_t now = 1000000;
    assert_true(token_pace_due_ms(&p) <= now);
    token_pace_began(&p, now);
    assert_int_equal(token_pace_due_ms(&p), UINT64_MAX);
    token_pace_done(&p, now + 7, 600);
    assert_int_equal(token_pace_due_ms(&p), now + 7 + 600000);
    for (int round = 0; round < 2; round++) {
        for (size_t i = 0; i < countof(after_ms); i++) {
            now = token_pace_due_ms(&p);
            token_pace_began(&p, now);
            token_pace_failed(&p, now);
            assert_int_equal(token_pace_due_ms(&p), now + after_ms[i]);
        }
        now = token_pace_due_ms(&p);
        token_pace_began(&p, now);
        token_pace_done(&p, now, 60);
    }
}

/* For an hour, clients send tokens of unknown keys. The relay asks the service
 * a few times at once, and then every ten seconds. */
static void test_storm(void **state)
{
    (void)state;
    struct token_pace p = {.next_ms = 0};
    uint32_t asked = 0;
    const uint64_t begin = 1000000;
    for (uint64_t now = begin; now < begin + 3600000; now += 100) {
        token_pace_ask(&p);
        if (now >= token_pace_due_ms(&p)) {
            asked++;
            token_pace_began(&p, now);
            token_pace_done(&p, now, 3600);
        }
        if (now == begin + 1000) {
            assert_int_equal(asked, TOKEN_PACE_ASKED_MAX);
        }
    }
    assert_in_range(asked, 360, 360 + TOKEN_PACE_ASKED_MAX);
    /* After a quiet period, a token with a new key doesn't wait. */
    token_pace_ask(&p);
    assert_true(token_pace_due_ms(&p) <= begin + 3600000 + 60000);
}

/* The test only parses the addresses and connects to none. */
static void test_addresses(void **state)
{
    (void)state;
    static const struct {
        const char *url;
        const char *fault; /* beginning of the message; NULL: valid */
    } rows[] = {
        {"https://login.example/keys", NULL},
        {"HTTPS://login.example:8443/realms/a/certs?x=1", NULL},
        {"http://localhost:8080/realms/a/certs", NULL},
        {"http://127.0.0.1/keys", NULL},
        {"http://127.1.2.3:1/keys", NULL},
        {"http://[::1]:8080/keys", NULL},
        {"http://login.example/keys", "expected https://: with http://"},
        {"http://127.0.0.1.example/keys", "expected https://: with http://"},
        {"http://localhost.example/keys", "expected https://: with http://"},
        {"http://127.0.0.1@login.example/keys",
         "expected https://: with http://"},
        {"http://[fd00::1]/keys", "expected https://: with http://"},
        {"ftp://127.0.0.1/keys", "expected https://HOST/PATH"},
        {"file:///keys.json", "expected https://HOST/PATH"},
        {"login.example/keys", "expected https://HOST/PATH"},
        {"/keys.json", "expected https://HOST/PATH"},
        {"", "expected https://HOST/PATH"},
        {"https://", "expected https://HOST/PATH"},
    };
    for (size_t i = 0; i < countof(rows); i++) {
        const char *fault = token_fetch_url_error(rows[i].url);
        const char *expected = rows[i].fault;
        if (expected == NULL
                ? fault != NULL
                : fault == NULL ||
                      strncmp(fault, expected, strlen(expected)) != 0) {
            fail_msg("%s: %s", rows[i].url, fault != NULL ? fault : "taken");
        }
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_fresh),
        cmocka_unit_test(test_due),
        cmocka_unit_test(test_storm),
        cmocka_unit_test(test_addresses),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
