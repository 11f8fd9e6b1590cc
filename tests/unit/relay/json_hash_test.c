/* json_hash_test.c - the same JSON has one hash, however it is written. */
#include "relay/common/json_hash.h"

#include <setjmp.h>
#include <stdarg.h>
#include <string.h>

#include <cmocka.h>

#include "proto/codec.h"
#include "relay/common/json_scan.h"
#include "tests/unit/assert_stub.h"

static uint64_t hash_of(const char *text)
{
    return json_hash(codec_text(text), 7);
}

static void test_spellings_agree(void **state)
{
    static const char *const pairs[][2] = {
        {"[1,true]", " [ 1 ,\n true ] "},
        {"{\"a\":1,\"b\":{\"c\":[],\"d\":2}}",
         "{\"b\":{\"d\":2,\"c\":[]},\"a\":1}"},
        {"\"\u00e9\u20ac\U0001F600\"", "\"\\u00E9\\u20ac\\ud83d\\ude00\""},
        {"\"/\\n\\\"\\\\\"", "\"\\/\\u000a\\u0022\\u005c\""},
    };
    (void)state;
    for (size_t i = 0; i < countof(pairs); i++) {
        assert_int_equal(hash_of(pairs[i][0]), hash_of(pairs[i][1]));
    }
}

static void test_values_differ(void **state)
{
    static const char *const texts[] = {"",
                                        "1",
                                        "\"1\"",
                                        "[1]",
                                        "[[1]]",
                                        "[]",
                                        "{}",
                                        "\"\"",
                                        "\"\\u0000\"",
                                        "\" \"",
                                        "[1,2]",
                                        "[2,1]",
                                        "[12]",
                                        "[[1],2]",
                                        "[[1,2]]",
                                        "{\"a\":1,\"b\":2}",
                                        "{\"a\":2,\"b\":1}",
                                        "{\"a\":\"b\"}",
                                        "{\"b\":\"a\"}",
                                        "[\"a\",\"b\"]",
                                        "9007199254740992",
                                        "9007199254740993",
                                        "\"\\ud83d\"",
                                        "\"\\u12",
                                        "]",
                                        "\"\xf0\""};
    (void)state;
    for (size_t i = 0; i < countof(texts); i++) {
        for (size_t k = 0; k < i; k++) {
            assert_int_not_equal(hash_of(texts[i]), hash_of(texts[k]));
        }
    }
}

static void test_the_deepest_value(void **state)
{
    static char text[2 * JSON_SCAN_DEPTH_MAX + 2] = " ";
    (void)state;
    memset(text + 1, '[', JSON_SCAN_DEPTH_MAX);
    memset(text + 1 + JSON_SCAN_DEPTH_MAX, ']', JSON_SCAN_DEPTH_MAX);
    assert_int_equal(hash_of(text), hash_of(text + 1));
}

/* With another hash, a repeat across an upgrade would take effect again. */
static void test_the_hash_is_pinned(void **state)
{
    (void)state;
    assert_int_equal(hash_of("{\"a\":[1,\"b\"],\"c\":null}"),
                     0xd032dc2cb6953c7b);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_spellings_agree),
        cmocka_unit_test(test_values_differ),
        cmocka_unit_test(test_the_deepest_value),
        cmocka_unit_test(test_the_hash_is_pinned),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
