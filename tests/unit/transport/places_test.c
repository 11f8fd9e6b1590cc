/* places_test.c - tests transport/stream/places.h, with an opener that has no
 * sockets. */
#include "transport/stream/places.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "tests/unit/assert_stub.h"

struct scripted {
    /* For each call: open, missing, in use, failed. The last one repeats. */
    const char *results;
    uint16_t chosen;
    char calls[1024];
};

static enum place_result open_one(void *user, const char *host, uint16_t *port,
                                  const char **out_why)
{
    static const char letters[] = "omuf";
    struct scripted *s = user;
    const size_t n = strlen(s->calls);
    const enum place_result result =
        (enum place_result)(strchr(letters, s->results[0]) - letters);
    s->results += s->results[1] != 0;
    (void)snprintf(s->calls + n, sizeof s->calls - n, "%s:%u ", host, *port);
    *port = result == PLACE_OPEN && *port == 0 ? ++s->chosen : *port;
    *out_why = host;
    return result;
}

static void close_all(void *user)
{
    struct scripted *s = user;
    const size_t n = strlen(s->calls);
    (void)snprintf(s->calls + n, sizeof s->calls - n, "close ");
}

static void each_address_gets_a_socket_at_one_port(void **state)
{
    (void)state;
    const struct {
        const char *address;
        bool both_families;
        const char *results;
        const char *calls;
    } all[] = {
        {"localhost:7", true, "o", "127.0.0.1:7 [::1]:7 "},
        {"localhost:0", true, "o", "127.0.0.1:0 [::1]:1 "},
        {"localhost:0", true, "mo", "127.0.0.1:0 [::1]:0 "},
        {"localhost:7", true, "om", "127.0.0.1:7 [::1]:7 "},
        {"localhost:0", true, "ouo",
         "127.0.0.1:0 [::1]:1 close 127.0.0.1:0 [::1]:2 "},
        {":7", true, "o", "[::]:7 "},
        {":7", true, "mo", "[::]:7 0.0.0.0:7 "},
        {":7", false, "o", "[::]:7 0.0.0.0:7 "},
    };
    for (size_t i = 0; i < countof(all); i++) {
        struct scripted s = {.results = all[i].results};
        const struct place_opener o = {open_one, close_all, &s,
                                       all[i].both_families};
        char error[128];
        assert_true(places_open(all[i].address, &o, error, sizeof error));
        assert_string_equal(s.calls, all[i].calls);
    }
}

static void a_failure_leaves_no_socket(void **state)
{
    (void)state;
    const struct {
        const char *address;
        const char *results;
        const char *calls;
        const char *error;
    } all[] = {
        {"localhost:7", "ou", "127.0.0.1:7 [::1]:7 close ",
         "can't listen on localhost:7: [::1]"},
        {"localhost:0", "of", "127.0.0.1:0 [::1]:1 close ",
         "can't listen on localhost:0: [::1]"},
        {"localhost:0", "m", "127.0.0.1:0 [::1]:0 ",
         "can't listen on localhost:0: [::1]"},
        {"localhost", "o", "", "localhost isn't HOST:PORT"},
    };
    for (size_t i = 0; i < countof(all); i++) {
        struct scripted s = {.results = all[i].results};
        const struct place_opener o = {open_one, close_all, &s, true};
        char error[128];
        assert_false(places_open(all[i].address, &o, error, sizeof error));
        assert_string_equal(s.calls, all[i].calls);
        assert_string_equal(error, all[i].error);
    }
}

static void the_search_for_a_free_port_ends(void **state)
{
    (void)state;
    struct scripted s = {.results = "u"};
    const struct place_opener o = {open_one, close_all, &s, true};
    char error[128];
    assert_false(places_open("[::1]:0", &o, error, sizeof error));
    assert_int_equal(strlen(s.calls), 16 * strlen("[::1]:0 close "));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(each_address_gets_a_socket_at_one_port),
        cmocka_unit_test(a_failure_leaves_no_socket),
        cmocka_unit_test(the_search_for_a_free_port_ends),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
