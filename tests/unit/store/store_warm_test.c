/* store_warm_test.c - a store that took its memory at the start doesn't grow
 * with its first large transaction. */
#include <malloc.h>
#include <setjmp.h>
#include <stdarg.h>

#include "store/store.h"
#include "tests/unit/assert_stub.h"
#include "tests/unit/store/store_lab.h"

#include <cmocka.h>

#define ENTRIES     1500u
#define ENTRY_BYTES 1000u

#ifdef __SANITIZE_ADDRESS__
size_t heap_bytes(void) __asm__("__sanitizer_get_current_allocated_bytes");
#else
static size_t heap_bytes(void)
{
    const struct mallinfo2 heap = mallinfo2();
    return heap.uordblks + heap.hblkhd;
}
#endif

static int64_t growth_with(uint64_t warm_bytes)
{
    struct lab lab;
    lab_init(&lab);
    lab.options.map_bytes = 16 << 20;
    lab.options.warm_bytes = warm_bytes;
    lab_must_open(&lab);
    const uint64_t empty = lab_fingerprint(&lab);
    lab_must_close(&lab);
    lab_must_open(&lab);
    assert_int_equal(lab_fingerprint(&lab), empty);

    const size_t before = heap_bytes();
    for (uint32_t i = 0; i < ENTRIES; i++) {
        lab_append(&lab, ENTRY_BYTES);
    }
    (void)lab_commit(&lab);
    lab_append(&lab, 1); /* the journal's buffers shrink after a short record */
    (void)lab_commit(&lab);
    struct store_event read;
    store_read_log(lab.s, 1, lab.last, lab.last, 100); /* waits for LMDB */
    lab_event(&lab, &read);
    const size_t after = heap_bytes();
    lab_end(&lab);
    return (int64_t)after - (int64_t)before;
}

static void test_a_large_transaction_finds_its_pages(void **state)
{
    (void)state;
    assert_true(growth_with(0) - growth_with(4 << 20) >= ENTRIES * ENTRY_BYTES);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_a_large_transaction_finds_its_pages),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
