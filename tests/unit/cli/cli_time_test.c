#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdlib.h>
#include <time.h>

#include <cmocka.h>

#include "cli/cli_time.h"
#include "tests/unit/assert_stub.h"

/* 2027-03-28 15:00:00 CEST, on the day on which summer time begins. */
#define NOW_MS UINT64_C(1806238800000)

static void times_as_people_type_them(void **state)
{
    (void)state;
    static const char *const rows[][2] = {
        {"now", "2027-03-28 15:00:00 CEST"},
        {"14:02", "2027-03-28 14:02:00 CEST"},
        {"16:02", "2027-03-27 16:02:00 CET"},
        {"2:02 PM", "2027-03-28 14:02:00 CEST"},
        {"12am", "2027-03-28 00:00:00 CET"},
        {"yesterday 9:30", "2027-03-27 09:30:00 CET"},
        {"today", "2027-03-28 00:00:00 CET"},
        {"12:02 UTC", "2027-03-28 14:02:00 CEST"},
        {"2027-01-31", "2027-01-31 00:00:00 CET"},
        {"2027-01-31T14:02:07.250Z", "2027-01-31 15:02:07 CET"},
        {"2027-01-31 14:02 -05:30", "2027-01-31 20:32:00 CET"},
        {"2027-01-31 14:02:07 CET", "2027-01-31 14:02:07 CET"},
        {"1h30m", "2027-03-28 13:30:00 CEST"},
        {"10 min ago", "2027-03-28 14:50:00 CEST"},
        {"1M", "2027-03-28 14:59:00 CEST"},
        {"10m ", "2027-03-28 14:50:00 CEST"},
        {"14:02 ", "2027-03-28 14:02:00 CEST"},
        {"2d", "2027-03-26 14:00:00 CET"},
        {"1 hour ago", "2027-03-28 14:00:00 CEST"},
        {"An hour ago", "2027-03-28 14:00:00 CEST"},
        {"2 hours 5 minutes ago", "2027-03-28 12:55:00 CEST"},
        {"-1h", "2027-03-28 14:00:00 CEST"},
        {"1 week ago", "2027-03-21 14:00:00 CET"},
        {"1806238800", "2027-03-28 15:00:00 CEST"},
        {"@1806238800.25", "2027-03-28 15:00:00 CEST"},
        {"1806238800999", "2027-03-28 15:00:00 CEST"},
    };
    for (size_t i = 0; i < countof(rows); i++) {
        struct typed_time time;
        assert_true(cli_time_read(rows[i][0], NOW_MS, &time));
        const struct time_text shown = cli_time_local(time.ms, TIME_FULL);
        assert_string_equal(shown.text, rows[i][1]);
    }
}

static void others_are_refused(void **state)
{
    (void)state;
    static const char *const texts[] = {
        "",     "14",         "24:00",        "14:60",      "14:",
        "13pm", "2027-02-30", "2027-13-01",   "14:02 PST",  "14:02+",
        "1y",   "h",          "99999999999d", "1969-01-01", "0",
        "ago",  "-",          "1 month ago",  "20270328",   "18062388000"};
    for (size_t i = 0; i < countof(texts); i++) {
        struct typed_time time;
        if (cli_time_read(texts[i], NOW_MS, &time)) {
            fail_msg("accepted \"%s\"", texts[i]);
        }
    }
}

static void durations_have_one_form(void **state)
{
    (void)state;
    static const struct {
        const char *text;
        uint64_t ms; /* UINT64_MAX: it is refused */
    } rows[] = {
        {"0", 0},           {"500ms", 500},        {"5min", 300000},
        {"1h30m", 5400000}, {"1h 30m", 5400000},   {"2 hours", 7200000},
        {"1d", 86400000},   {"1d1ms", UINT64_MAX}, {"1M", UINT64_MAX},
        {"5", UINT64_MAX},  {"-1h", UINT64_MAX},   {"1h ago", UINT64_MAX},
        {"", UINT64_MAX},
    };
    for (size_t i = 0; i < countof(rows); i++) {
        uint64_t ms = UINT64_MAX;
        assert_int_equal(cli_time_duration(rows[i].text, 86400000, &ms),
                         rows[i].ms != UINT64_MAX);
        assert_int_equal(ms, rows[i].ms);
    }
}

int main(void)
{
    (void)setenv("TZ", "CET-1CEST,M3.5.0,M10.5.0/3", 1);
    tzset();
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(times_as_people_type_them),
        cmocka_unit_test(others_are_refused),
        cmocka_unit_test(durations_have_one_form),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
