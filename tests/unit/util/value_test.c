/* value_test.c - tests util/text/value.h: quotes and other syntax around a
 * value must not become part of it. */
#include "util/text/value.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "tests/unit/assert_stub.h"

static struct bytes view(const char *text)
{
    return (struct bytes){(const uint8_t *)text, strlen(text)};
}

static void test_unwraps_one(void **state)
{
    (void)state;
    static const struct {
        const char *in;
        const char *out;
    } rows[] = {
        {"", ""},
        {"shop", "shop"},
        {"  shop\t", "shop"},
        {"shop\r", "shop"},
        {"shop\n", "shop"},
        {"\xC2\xA0shop\xE2\x80\x8B", "shop"},
        {"\"shop\"", "shop"},
        {"'shop'", "shop"},
        {"`shop`", "shop"},
        {"\xE2\x80\x9Cshop\xE2\x80\x9D", "shop"},
        {"\xE2\x80\x9Eshop\xE2\x80\x9C", "shop"},
        {"\xE2\x80\x98shop\xE2\x80\x99", "shop"},
        {"\xC2\xABshop\xC2\xBB", "shop"},
        {"\"shop\xE2\x80\x9D", "shop"},
        {"'\"shop\"'", "shop"},
        {"\" shop \"", "shop"},
        {"\"shop\",", "shop"},
        {"\"shop\" ;", "shop"},
        {"shop,", "shop"},
        {"\"\"", ""},
        {"my shop", "my shop"},
        {"rock'n'roll", "rock'n'roll"},
        {"the boys'", "the boys'"},
        {"\"'n sync\"", "'n sync"},
        {"5\" screen", "5\" screen"},
        {"a,b", "a,b"},
        {"/srv/caf\xE9", "/srv/caf\xE9"},
        {"C:\\x", "C:\\x"},
    };
    for (size_t i = 0; i < countof(rows); i++) {
        char out[VALUE_BYTES_MAX + 1] = "?";
        size_t n = 0;
        const char *wrong = value_plain(view(rows[i].in), VALUE_ONE, out, &n);
        if (wrong != NULL) {
            fail_msg("%s: %s", rows[i].in, wrong);
        }
        assert_string_equal(out, rows[i].out);
        assert_int_equal(n, strlen(out));
    }
}

static void test_unwraps_lists(void **state)
{
    (void)state;
    static const struct {
        const char *in;
        const char *out;
    } rows[] = {
        {"", ""},
        {"a:1,b:2", "a:1,b:2"},
        {" a:1 , b:2 ,", "a:1,b:2"},
        {"a:1,,b:2,", "a:1,b:2"},
        {"a:1;b:2", "a:1,b:2"},
        {"\"a:1,b:2\"", "a:1,b:2"},
        {"\"a:1\", \"b:2\"", "a:1,b:2"},
        {"'a:1',b:2", "a:1,b:2"},
        {"[a:1, b:2]", "a:1,b:2"},
        {"[\"a:1\", \"b:2\"],", "a:1,b:2"},
        {"[::1]:7201,[::2]:7201", "[::1]:7201,[::2]:7201"},
        {"a:1\nb:2\n", "a:1,b:2"},
        {"- a:1\r\n- 'b:2'\r\n", "a:1,b:2"},
        {"1 = a:1, 2 =b:2, 3=\tc:3", "1=a:1,2=b:2,3=c:3"},
        {"\"1 = a:1\", = , a =", "1=a:1,=,a="},
    };
    for (size_t i = 0; i < countof(rows); i++) {
        char out[VALUE_BYTES_MAX + 1] = "?";
        size_t n = 0;
        const char *wrong = value_plain(view(rows[i].in), VALUE_LIST, out, &n);
        if (wrong != NULL) {
            fail_msg("%s: %s", rows[i].in, wrong);
        }
        assert_string_equal(out, rows[i].out);
        assert_int_equal(n, strlen(out));
    }
}

static void test_refuses_ambiguous_values(void **state)
{
    (void)state;
    static const struct {
        const char *in;
        enum value_kind kind;
        const char *says;
    } rows[] = {
        {"\"shop", VALUE_ONE, "begins with a quote"},
        {"'shop", VALUE_ONE, "begins with a quote"},
        {"\"", VALUE_ONE, "begins with a quote"},
        {"shop\"", VALUE_ONE, "ends with a quote"},
        {"\"a\", \"b\"", VALUE_ONE, "quotes within quotes"},
        {"\"a\\\"b\"", VALUE_ONE, "quotes within quotes"},
        {"\"caf\\u00e9\"", VALUE_ONE, "a backslash in quotes"},
        {"a:1,\"b:2", VALUE_LIST, "begins with a quote"},
    };
    for (size_t i = 0; i < countof(rows); i++) {
        char out[VALUE_BYTES_MAX + 1];
        size_t n = 0;
        const char *wrong =
            value_plain(view(rows[i].in), rows[i].kind, out, &n);
        if (wrong == NULL || strstr(wrong, rows[i].says) == NULL) {
            fail_msg("%s: \"%s\"", rows[i].in, wrong == NULL ? "good" : wrong);
        }
    }
}

static void test_arguments(void **state)
{
    (void)state;
    static const struct {
        const char *in;
        const char *out; /* NULL: refused */
    } rows[] = {
        {"\"jobs/nightly\"", "jobs/nightly"},
        {" 'jobs/nightly' ", "jobs/nightly"},
        {"\u201cjobs\u201d", "jobs"},
        {"\"\"", ""},
        {"", ""},
        /* without a quote at the beginning: unchanged */
        {"jobs/nightly ", "jobs/nightly "},
        {"jobs/a,", "jobs/a,"},
        {"Bob's", "Bob's"},
        {"5\"", "5\""},
        {"\"jobs/nightly", NULL},
        {"\"jobs\"/\"nightly\"", NULL},
    };
    for (size_t i = 0; i < countof(rows); i++) {
        char text[64];
        (void)snprintf(text, sizeof text, "%s", rows[i].in);
        const char *wrong = value_argument(text);
        assert_int_equal(wrong == NULL, rows[i].out != NULL);
        assert_string_equal(text, wrong == NULL ? rows[i].out : rows[i].in);
    }
}

static void test_finds_a_comment_after_quotes(void **state)
{
    (void)state;
    static const struct {
        const char *in;
        const char *before;
    } rows[] = {
        {"\"shop\"  # ours", "\"shop\""},
        {"'shop' ; ours", "'shop'"},
        {"\"a\" # \"b\"", "\"a\""},
        {"\"team #1\"", "\"team #1\""},
        {"\"team #1\" # ours", "\"team #1\""},
        {"shop # ours", "shop # ours"}, /* may be part of the name */
        {"\"a\", \"b\"", "\"a\", \"b\""},
        {"\"open # end", "\"open # end"},
        {"", ""},
    };
    for (size_t i = 0; i < countof(rows); i++) {
        assert_int_equal(value_before_comment(view(rows[i].in)),
                         strlen(rows[i].before));
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_unwraps_one),
        cmocka_unit_test(test_unwraps_lists),
        cmocka_unit_test(test_refuses_ambiguous_values),
        cmocka_unit_test(test_arguments),
        cmocka_unit_test(test_finds_a_comment_after_quotes),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
