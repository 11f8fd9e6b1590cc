/* The heap, beside a plain list of the same items. */
#include <setjmp.h>
#include <stdarg.h>
#include <string.h>

#include <cmocka.h>

#include "tests/unit/assert_stub.h"
#include "util/growing.h"

#define ITEMS 200

static uint32_t earliest(const struct heap_item *items, const uint32_t *places)
{
    uint32_t first = ITEMS;
    for (uint32_t i = 0; i < ITEMS; i++) {
        if (places[i] != 0 &&
            (first == ITEMS || heap_is_before(&items[i], &items[first]))) {
            first = i;
        }
    }
    return first;
}

static void test_same_as_a_list(void **state)
{
    (void)state;
    struct heap h = {0};
    struct heap_item items[ITEMS];
    uint32_t places[ITEMS] = {0};
    uint32_t x = 3;
    for (int step = 0; step < 20000; step++) {
        x = x * 1664525u + 1013904223u;
        const uint32_t i = (x >> 8) % ITEMS;
        const uint32_t what = (x >> 20) % 4;
        if (what == 0) {
            heap_drop(&h, &places[i]);
            assert_int_equal(places[i], 0);
        } else if (what == 1) {
            const uint32_t first = earliest(items, places);
            struct heap_item out;
            assert_int_equal(heap_take(&h, 50, &out),
                             first < ITEMS && items[first].at <= 50);
            assert_true(first == ITEMS ||
                        (places[first] == 0) == (items[first].at <= 50));
        } else {
            items[i] = (struct heap_item){(x >> 12) % 100, i, &places[i]};
            heap_put(&h, items[i]);
            assert_int_equal(heap_at(&h, places[i]), items[i].at);
        }
        heap_check(&h);
        const uint32_t first = earliest(items, places);
        assert_true(heap_at(&h, 1) ==
                    (first == ITEMS ? UINT64_MAX : items[first].at));
    }
    free(h.items);
}

/* Items that nobody moves, all at once: in the order of their ids. */
static void test_without_places(void **state)
{
    (void)state;
    struct heap_item items[ITEMS + 1];
    struct heap h = {.items = items, .size = countof(items)};
    for (uint64_t i = 0; i < ITEMS; i++) {
        heap_set(&h, (struct heap_item){7, i * 77 % ITEMS, NULL});
    }
    struct heap_item out;
    assert_false(heap_take(&h, 6, &out));
    for (uint64_t i = 0; i < ITEMS; i++) {
        assert_true(heap_take(&h, 7, &out));
        assert_int_equal(out.id, i);
    }
    assert_false(heap_take(&h, UINT64_MAX, &out));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_same_as_a_list),
        cmocka_unit_test(test_without_places),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
