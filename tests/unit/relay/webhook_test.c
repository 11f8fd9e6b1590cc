#include "relay/webhook/webhook.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

#include "tests/unit/assert_stub.h"

static void pauses(void **state)
{
    (void)state;
    const struct {
        uint32_t failures;
        int64_t retry_after_s;
        struct webhook_pause pause;
    } all[] = {
        {1, 0, {1000, 1000}},       {7, 0, {1000, 64000}},
        {1, 30, {30000, 30000}},    {7, 30, {30000, 64000}},
        {2, -5, {1000, 2000}}, /* a date in the past */
        {1, 901, {900000, 900000}}, {1, INT64_MAX, {900000, 900000}},
    };
    for (size_t i = 0; i < countof(all); i++) {
        const struct webhook_pause got =
            webhook_pause(all[i].failures, all[i].retry_after_s);
        assert_int_equal(got.least_ms, all[i].pause.least_ms);
        assert_int_equal(got.usual_ms, all[i].pause.usual_ms);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(pauses)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
