/* period_test.c - tests the names of periods. */
#include <setjmp.h>
#include <stdarg.h>
#include <time.h>

#include <cmocka.h>

#include "domain/period.h"
#include "tests/unit/assert_stub.h"

#define MINUTE INT64_C(60000)
#define HOUR   (60 * MINUTE)
#define DAY    (24 * HOUR)
#define FRIDAY INT64_C(1798761600000) /* 2027-01-01T00:00Z */

static void names(void **state)
{
    (void)state;
    static const struct {
        uint64_t every_ms;
        int64_t after_ms;
        int64_t offset_ms;
        const char *name;
    } rows[] = {
        {1000, 61500, 0, "2027-01-01T00:01:01Z"},
        {5 * MINUTE, 9 * MINUTE, HOUR, "2027-01-01T00:05Z"},
        {6 * HOUR, 5 * HOUR, HOUR, "2027-01-01T06:00"},
        {DAY, 0, -HOUR, "2026-12-31"},
        {DAY, -1000, 0, "2026-12-31"},
        {DAY, -20, 0, "2027-01-01"},
        {1000, -20, 0, "2026-12-31T23:59:59Z"},
        {7 * DAY, 3 * DAY - 1000, 0, "2026-12-28"},
        {7 * DAY, 3 * DAY, 0, "2027-01-04"},
        {7 * DAY, -FRIDAY, 0, "1970-01-01"},
        /* 03:00 in Tokyo and in Los Angeles */
        {DAY, -6 * HOUR, 9 * HOUR, "2027-01-01"},
        {DAY, 11 * HOUR, -8 * HOUR, "2027-01-01"},
        /* 02:00 comes twice */
        {HOUR, 0, 2 * HOUR, "2027-01-01T00:00Z"},
        {HOUR, HOUR, HOUR, "2027-01-01T01:00Z"},
        /* two midnights, 23 hours apart */
        {DAY, 0, 0, "2027-01-01"},
        {DAY, 23 * HOUR, HOUR, "2027-01-02"},
    };
    for (size_t i = 0; i < countof(rows); i++) {
        char name[PERIOD_NAME_BYTES];
        const int64_t utc_ms = FRIDAY + rows[i].after_ms;
        const struct period_clock clock = {
            (uint64_t)utc_ms, (uint64_t)(utc_ms + rows[i].offset_ms)};
        period_name(clock, rows[i].every_ms, name);
        assert_string_equal(name, rows[i].name);
    }
}

static void dates_agree_with_the_c_library(void **state)
{
    (void)state;
    for (uint64_t day = 0; day < 160000; day += day < 1500 ? 1 : 293) {
        char name[PERIOD_NAME_BYTES];
        char want[PERIOD_NAME_BYTES];
        struct tm parts;
        const time_t seconds = (time_t)(day * 86400);
        (void)strftime(want, sizeof want, "%F", gmtime_r(&seconds, &parts));
        period_name((struct period_clock){0, day * PERIOD_DAY_MS},
                    PERIOD_DAY_MS, name);
        assert_string_equal(name, want);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(names),
        cmocka_unit_test(dates_agree_with_the_c_library),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
