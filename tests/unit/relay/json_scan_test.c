/* json_scan_test.c - tests relay/common/json_scan.h: the grammar, and the forms
 * that jansson alone refuses. */
#include "relay/common/json_scan.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "proto/codec.h"
#include "tests/unit/assert_stub.h"

static void test_faults(void **state)
{
    (void)state;
    static const struct {
        const char *text;
        size_t at;
    } rows[] = {
        {"", 0},
        {"[1,]", 3},
        {"[1}", 2},
        {"{\"a\":1,}", 7},
        {"{\"a\" 1}", 5},
        {"{a:1}", 1},
        {"{10000000000000000000:1}", 1},
        {"01", 0},
        {"-", 1},
        {"1.", 2},
        {"1e+", 3},
        {".5", 0},
        {"NaN", 0},
        {"tru", 0},
        {"\"a", 2},
        {"\"\n\"", 1},
        {"\"\\x\"", 2},
        {"\"\\u12\"", 2},
        {"\"\\ud83d\\u12\"", 8},
        {"\"\xed\xa0\xbd\"", 1},
    };
    for (size_t i = 0; i < countof(rows); i++) {
        const struct bytes text = codec_text(rows[i].text);
        size_t at = 0;
        if (json_scan_value(text, &at) == NULL || at != rows[i].at) {
            fail_msg("%s: at %zu", rows[i].text, at);
        }
        assert_null(
            json_scan_load(text, JSON_DECODE_ANY, JSON_HALF_SHOWN, NULL));
    }
    assert_false(json_scan_is_value(codec_text("1.0.5")));
    assert_null(json_scan_load(codec_text("1.0.5"), JSON_DECODE_ANY,
                               JSON_HALF_SHOWN, NULL));
}

static void test_replacements(void **state)
{
    (void)state;
    static const char *const rows[][2] = {
        {" { \"a\" : [ ] , \"b\" : { } } ", "{\"a\":[],\"b\":{}}"},
        {"[true,false,null,\"\\\\ud83d\"]", "[true,false,null,\"\\\\ud83d\"]"},
        {"999999999999999999", "999999999999999999"},
        {"[-9999999999999999999,1]", "[\"-9999999999999999999\",1]"},
        {"[42.0,4.2E1,4200e-2,-0.0,0e99999999999999999999]", "[42,42,42,0,0]"},
        {"9e15", "9000000000000000"},
        {"9007199254740991.0", "9007199254740991"},
        {"9007199254740992.0", "9007199254740992.0"},
        {"[0.5,1.00000000000000000001]", "[0.5,1.0]"},
        {"\"\\ud83d\\ude00\"", "\"\\uD83D\\uDE00\""},
        {"{\"\\ud83d\":\"\\ude00\\ud83d\"}",
         "{\"\\uFFFD\":\"\\uFFFD\\uFFFD\"}"},
        {"\"\\ud83d\\ud83d\\ude00\\ud83d\\n\"",
         "\"\\uFFFD\\uD83D\\uDE00\\uFFFD\\n\""},
    };
    for (size_t i = 0; i < countof(rows); i++) {
        const struct bytes text = codec_text(rows[i][0]);
        json_t *value =
            json_scan_load(text, JSON_DECODE_ANY, JSON_HALF_SHOWN, NULL);
        char *got = json_dumps(value, JSON_ENCODE_ANY | JSON_COMPACT |
                                          JSON_ENSURE_ASCII);
        assert_true(json_scan_is_value(text));
        assert_non_null(got);
        assert_string_equal(got, rows[i][1]);
        free(got);
        json_decref(value);
    }
}

static void test_depth(void **state)
{
    (void)state;
    static uint8_t text[2 * (JSON_SCAN_DEPTH_MAX + 1)];
    memset(text, '[', sizeof text / 2);
    memset(text + sizeof text / 2, ']', sizeof text / 2);
    assert_true(json_scan_is_value((struct bytes){text + 1, sizeof text - 2}));
    assert_false(json_scan_is_value((struct bytes){text, sizeof text}));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_faults),
        cmocka_unit_test(test_replacements),
        cmocka_unit_test(test_depth),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
