/* digits_test.c - tests hex, and decimal numbers with and without units. */
#include <ctype.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>

#include <cmocka.h>

#include "tests/unit/assert_stub.h"
#include "util/text/digits.h"

static void hex_agrees_with_the_c_library(void **state)
{
    (void)state;
    for (int i = 0; i < 256; i++) {
        const uint8_t bytes[2] = {(uint8_t)i, (uint8_t)(255 - i)};
        char got[5];
        char want[5];
        uint8_t back[2];
        hex_write(got, bytes, 2);
        (void)snprintf(want, sizeof want, "%02x%02x", bytes[0], bytes[1]);
        assert_string_equal(got, want);
        (void)snprintf(want, sizeof want, "%02X%02x", bytes[0], bytes[1]);
        assert_true(hex_read(back, want, 2));
        assert_memory_equal(back, bytes, 2);
        const uint8_t digits[3] = {'0', (uint8_t)i, '0'};
        assert_int_equal(hex_read(back, digits, 1), isxdigit(i) != 0);
        assert_int_equal(hex_read(back, digits + 1, 1), isxdigit(i) != 0);
    }
}

static void numbers(void **state)
{
    (void)state;
    uint64_t n = 7;
    assert_true(decimal_read("18446744073709551615", UINT64_MAX, &n));
    assert_false(decimal_read("18446744073709551616", UINT64_MAX, &n));
    assert_false(decimal_read("", 9, &n));
    assert_false(decimal_read("-1", 9, &n));
    assert_false(decimal_read("+1", UINT64_MAX, &n));
    assert_false(decimal_read("1x", 9, &n));
    assert_false(decimal_read(" 1", 9, &n));
    assert_false(decimal_read("10", 9, &n));
    assert_false(decimal_read("1", 0, &n));
    assert_true(n == UINT64_MAX);
    assert_true(decimal_read("009", 9, &n));
    assert_int_equal(n, 9);
}

static void units(void **state)
{
    (void)state;
    static const struct decimal_unit table[] = {
        {"m", 60000}, {"ms", 1}, {NULL, 0}};
    static const char *const bad[] = {"",   "m",   "1",    "1s",
                                      "3m", "1 m", "1msx", "307445734561826m"};
    uint64_t n = 0;
    assert_true(decimal_read_with_unit("2m", table, 120000, &n));
    assert_int_equal(n, 120000);
    assert_true(decimal_read_with_unit("2ms", table, 120000, &n));
    for (size_t i = 0; i < countof(bad); i++) {
        assert_false(decimal_read_with_unit(bad[i], table, 120000, &n));
    }
    assert_int_equal(n, 2);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(hex_agrees_with_the_c_library),
        cmocka_unit_test(numbers),
        cmocka_unit_test(units),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
