#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "tests/unit/assert_stub.h"
#include "util/backoff.h"

static const struct backoff redial = {50, 1000};

static void test_doubles_up_to_the_limit(void **state)
{
    (void)state;
    static const uint32_t waits[] = {50, 100, 200, 400, 800, 1000, 1000};
    for (uint32_t i = 0; i < countof(waits); i++) {
        assert_int_equal(backoff_ms(redial, i + 1), waits[i]);
    }
    assert_int_equal(backoff_ms(redial, UINT32_MAX), 1000);
}

static void test_half_is_random(void **state)
{
    (void)state;
    uint32_t least = UINT32_MAX;
    uint32_t most = 0;
    for (uint64_t random = 0; random < 10000; random++) {
        const uint32_t ms = backoff_spread_ms(redial, 2, random);
        least = ms < least ? ms : least;
        most = ms > most ? ms : most;
    }
    assert_int_equal(least, 50);
    assert_int_equal(most, 100);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_doubles_up_to_the_limit),
        cmocka_unit_test(test_half_is_random),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
