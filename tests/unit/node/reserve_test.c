/* reserve_test.c - a cleared reservation is zero, and has the same pages. */
#include <setjmp.h>
#include <stdarg.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#include <cmocka.h>

#include "node/memory/reserve.h"
#include "tests/unit/assert_stub.h"

#define PAGES_N 40000u /* more than two calls of mincore() cover */

static void test_clearing_keeps_the_used_pages_and_takes_no_others(void **state)
{
    static const size_t used[] = {0, 1, 3, 16383, 16384, 32768, PAGES_N - 1};
    static uint8_t resident[PAGES_N];
    const size_t page_bytes = (size_t)sysconf(_SC_PAGESIZE);
    const size_t bytes_n = PAGES_N * page_bytes - 100;
    uint8_t *memory = reserve_take(bytes_n);
    (void)state;
    assert_non_null(memory);
    (void)madvise(memory, bytes_n, MADV_NOHUGEPAGE);
    for (size_t i = 0; i < countof(used); i++) {
        const size_t at = used[i] * page_bytes;
        memset(memory + at, 0xff, min_u64(page_bytes, bytes_n - at));
    }

    reserve_clear(memory, bytes_n);

    size_t resident_n = 0;
    assert_int_equal(mincore(memory, bytes_n, resident), 0);
    for (size_t i = 0; i < PAGES_N; i++) {
        resident_n += resident[i] & 1u;
    }
    assert_int_equal(resident_n, countof(used));
    for (size_t i = 0; i < countof(used); i++) {
        const size_t at = used[i] * page_bytes;
        assert_true(resident[used[i]] & 1u);
        for (size_t b = at; b < min_u64(at + page_bytes, bytes_n); b++) {
            assert_int_equal(memory[b], 0);
        }
    }
    reserve_release(memory, bytes_n);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(
            test_clearing_keeps_the_used_pages_and_takes_no_others),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
