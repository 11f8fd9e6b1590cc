/* exposition_test.c - tests the text of metrics. */
#include <setjmp.h>
#include <stdarg.h>
#include <string.h>

#include <cmocka.h>

#include "tests/unit/assert_stub.h"
#include "util/text/exposition.h"

static void test_kinds_and_units(void **state)
{
    (void)state;
    char out[256];
    struct exposition x = {.out = out, .bytes = sizeof out, .prefix = "p_"};
    exposition_put_all(&x, &(struct metric){"a_total", "A.", UINT64_MAX}, 1);
    exposition_put_us(&x, &(struct metric){"b_seconds", "B.", 2000030});
    assert_int_equal(exposition_finish(&x), strlen(out));
    assert_string_equal(out, "# HELP p_a_total A.\n# TYPE p_a_total counter\n"
                             "p_a_total 18446744073709551615\n"
                             "# HELP p_b_seconds B.\n# TYPE p_b_seconds gauge\n"
                             "p_b_seconds 2.000030\n");
}

static void test_a_bucket_includes_its_bound(void **state)
{
    (void)state;
    static const uint64_t times_ms[] = {0, 1, 2, 3, 4, 5, 32768, 32769};
    static const char *const lines[] = {
        "t_bucket{c=\"x\",le=\"0.001\"} 2\n",
        "t_bucket{c=\"x\",le=\"0.002\"} 3\n",
        "t_bucket{c=\"x\",le=\"0.004\"} 5\n",
        "t_bucket{c=\"x\",le=\"16.384\"} 6\n",
        "t_bucket{c=\"x\",le=\"32.768\"} 7\n",
        "t_bucket{c=\"x\",le=\"+Inf\"} 8\n",
        "t_sum{c=\"x\"} 65.552000\n",
        "t_count{c=\"x\"} 8\n",
    };
    char out[2048];
    struct exposition x = {.out = out, .bytes = sizeof out, .prefix = ""};
    struct durations d = {0};
    for (size_t i = 0; i < countof(times_ms); i++) {
        durations_add(&d, times_ms[i]);
    }
    const struct metric_histogram h = durations_histogram(&d, "t", "T.");
    exposition_histogram(&x, &h, "c=\"x\"");
    for (size_t i = 0; i < countof(lines); i++) {
        assert_non_null(strstr(out, lines[i]));
    }
}

static void test_a_cut_text_is_no_result(void **state)
{
    (void)state;
    static const char whole[] = "# HELP a A.\n# TYPE a gauge\na 1\n";
    char out[sizeof whole];
    for (size_t bytes = 1; bytes <= sizeof whole; bytes++) {
        struct exposition x = {.out = out, .bytes = bytes, .prefix = ""};
        exposition_put_all(&x, &(struct metric){"a", "A.", 1}, 1);
        assert_int_equal(exposition_finish(&x),
                         bytes == sizeof whole ? strlen(whole) : 0);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_kinds_and_units),
        cmocka_unit_test(test_a_bucket_includes_its_bound),
        cmocka_unit_test(test_a_cut_text_is_no_result),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
