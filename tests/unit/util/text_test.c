/* text_test.c - tests util/text/text.h: text files in all common encodings and
 * formats must become the same plain text. An error must have a position and a
 * cause. */
#include "util/text/text.h"

#include <setjmp.h>
#include <stdarg.h>
#include <string.h>

#include <cmocka.h>

#include "tests/unit/assert_stub.h"

#define TEXT(literal) {(const uint8_t *)(literal), sizeof(literal) - 1}

static void test_makes_plain(void **state)
{
    (void)state;
    static const struct {
        struct bytes in;
        const char *out;
    } rows[] = {
        {TEXT(""), ""},
        {TEXT("a\n"), "a\n"},
        {TEXT("a"), "a\n"},
        {TEXT("\xEF\xBB\xBF"), ""},
        {TEXT("\xEF\xBB\xBF{}\r\n"), "{}\n"},
        {TEXT("a\n\xEF\xBB\xBF"
              "b\n"),
         "a\nb\n"}, /* joined with cat */
        {TEXT("a\r\nb\r\n\r\nc\r\n"), "a\nb\n\nc\n"},
        {TEXT("a\rb\r\rc\r"), "a\nb\n\nc\n"},
        {TEXT("a\nb\r\nc\rd"), "a\nb\nc\nd\n"},
        {TEXT("a\xE2\x80\xA8"
              "b"),
         "a\nb\n"},
        {TEXT("  a \t \n \t\n b c  "), "  a\n\n b c\n"},
        {TEXT("a\xC2\xA0=\xE2\x80\x83"
              "b\xC2\xA0\n"),
         "a = b\n"},
        {TEXT("\xE3\x80\x80"
              "a"),
         " a\n"},
        {TEXT("a\xE2\x80\x8B"
              "b\xE2\x80\xAA\n"),
         "ab\n"},
        /* A family emoji, joined by U+200D. */
        {TEXT("\xF0\x9F\x91\xA9\xE2\x80\x8D\xF0\x9F\x91\xA6"),
         "\xF0\x9F\x91\xA9\xE2\x80\x8D\xF0\x9F\x91\xA6\n"},
        {TEXT("\xFF\xFE"
              "a\0=\0\xE9\0\r\0\n\0"),
         "a=\xC3\xA9\n"},
        {TEXT("\xFE\xFF\0a\0=\0\xE9\0\r\0\n"), "a=\xC3\xA9\n"},
        {TEXT("\xFF\xFE\x3D\xD8\x00\xDE"), "\xF0\x9F\x98\x80\n"},
        {TEXT("\xFF\xFE\x2D\x4E"), "\xE4\xB8\xAD\n"},
        {TEXT("\xFF\xFE"), ""},
        {TEXT("n\0o\0 \0m\0a\0r\0k\0"), "no mark\n"},
        {TEXT("\0n\0o\0 \0m\0a\0r\0k"), "no mark\n"},
    };
    for (size_t i = 0; i < countof(rows); i++) {
        char out[256];
        size_t n = 0;
        struct text_wrong wrong;
        assert_true(TEXT_ROOM(rows[i].in.n) <= sizeof out);
        assert_true(text_plain(rows[i].in, TEXT_STRICT, out, &n, &wrong));
        assert_string_equal(out, rows[i].out);
        assert_int_equal(n, strlen(rows[i].out));
    }
}

static void test_refuses_with_the_place(void **state)
{
    (void)state;
    static const struct {
        struct bytes in;
        size_t line;
        size_t column;
        const char *says;
    } rows[] = {
        {TEXT("a\r\ncaf\xE9\r\n"), 2, 4, "byte 0xe9 isn't UTF-8"},
        {TEXT("\x93quoted\x94"), 1, 1, "Windows-1252"},
        {TEXT("\xC3\xA9\xC3"), 1, 2, "byte 0xc3"},
        {TEXT("PK\x03\x04"), 1, 3, "control character, 0x03"},
        {TEXT("a\rb\x1B[32m"), 2, 2, "control character, 0x1b"},
        {TEXT("a\xC2\x85"), 1, 2, "control character, 0x85"},
        {TEXT("abc\n\0\n"), 2, 1, "a NUL"},
        {TEXT("abcd\nx\0y\0z\0"), 2, 2, "a part of it is in UTF-16"},
        {TEXT("\xFF\xFE"
              "a\0b"),
         1, 3, "ends within a character"},
        {TEXT("\xFF\xFE\x3D\xD8"
              "a\0"),
         1, 2, "half a character, 0xd83d"},
        {TEXT("\xFF\xFE\0\0a\0\0\0"), 1, 2, "a NUL"}, /* UTF-32 */
    };
    for (size_t i = 0; i < countof(rows); i++) {
        char out[256];
        size_t n = 0;
        struct text_wrong wrong;
        assert_false(text_plain(rows[i].in, TEXT_STRICT, out, &n, &wrong));
        assert_int_equal(wrong.line, rows[i].line);
        assert_int_equal(wrong.column, rows[i].column);
        if (strstr(wrong.reason, rows[i].says) == NULL) {
            fail_msg("\"%s\" doesn't say \"%s\"", wrong.reason, rows[i].says);
        }
    }
}

static void test_comments_may_be_in_any_encoding(void **state)
{
    (void)state;
    static const struct {
        struct bytes in;
        const char *out; /* NULL: refused */
    } rows[] = {
        {TEXT("# caf\xE9\na"), "# caf?\na\n"},
        {TEXT(" ; \xC2\x85 f\xFCr\r\na\r\n"), " ; ?? f?r\na\n"},
        {TEXT("# ok\nb\xE9"), NULL},
        {TEXT("a # caf\xE9"), NULL},
        {TEXT("# \0"), NULL},
    };
    for (size_t i = 0; i < countof(rows); i++) {
        char out[64];
        size_t n = 0;
        struct text_wrong wrong;
        assert_int_equal(
            text_plain(rows[i].in, TEXT_COMMENTED, out, &n, &wrong),
            rows[i].out != NULL);
        if (rows[i].out != NULL) {
            assert_string_equal(out, rows[i].out);
        }
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_makes_plain),
        cmocka_unit_test(test_refuses_with_the_place),
        cmocka_unit_test(test_comments_may_be_in_any_encoding),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
