/* The map, beside a plain list of the same pairs. */
#include <setjmp.h>
#include <stdarg.h>
#include <string.h>

#include <cmocka.h>

#include "tests/unit/assert_stub.h"
#include "util/growing.h"

#define VALUES 600

static char objects[VALUES];

/* Keys of all kinds: ids in a row, 0, spread ones, a few that many share. */
static uint64_t key_of(int kind, uint32_t i)
{
    switch (kind) {
    case 0:
        return i;
    case 1:
        return i * 0x9E3779B97F4A7C15u;
    case 2:
        return (uint64_t)i << 48;
    default:
        return i % 7;
    }
}

static uint32_t count(const struct map *m, uint64_t key, const void *value)
{
    uint32_t n = 0;
    for (const void *v = map_get(m, key); v != NULL; v = map_next(m, key, v)) {
        n += v == value;
    }
    return n;
}

static void test_same_as_a_list(void **state)
{
    (void)state;
    for (int kind = 0; kind < 4; kind++) {
        struct map m = {0};
        bool has[VALUES] = {false};
        uint32_t n = 0;
        uint32_t x = 7;
        for (int step = 0; step < 20000; step++) {
            x = x * 1664525u + 1013904223u;
            const uint32_t i = (x >> 8) % VALUES;
            const uint64_t key = key_of(kind, i);
            assert_int_equal(count(&m, key, &objects[i]), has[i]);
            if (has[i]) {
                assert_true(map_take(&m, key, &objects[i]));
            } else {
                assert_false(map_take(&m, key, &objects[i]));
                map_put(&m, key, &objects[i]);
            }
            has[i] = !has[i];
            n = has[i] ? n + 1 : n - 1;
            assert_int_equal(m.n, n);
        }
        for (uint32_t i = 0; i < VALUES; i++) {
            assert_int_equal(count(&m, key_of(kind, i), &objects[i]), has[i]);
        }
        map_fini(&m);
    }
}

static void test_empty(void **state)
{
    (void)state;
    struct map m = {0};
    assert_null(map_get(&m, 0));
    assert_false(map_take(&m, 0, map_get(&m, 0)));
    map_put(&m, 5, objects);
    assert_null(map_get(&m, 0));
    assert_false(map_take(&m, 0, map_get(&m, 0)));
    assert_ptr_equal(map_get(&m, 5), objects);
    map_fini(&m);
}

/* Without memory of its own, it's as large as the caller made it. */
static void test_given_memory(void **state)
{
    (void)state;
    struct map_entry first[16] = {0};
    struct map_entry second[32] = {0};
    struct map m = {0};
    assert_null(map_move(&m, first, countof(first)));
    for (uint64_t key = 1; !map_is_full(&m); key++) {
        map_add(&m, key, objects);
    }
    assert_int_equal(m.n, 8);
    assert_ptr_equal(map_move(&m, second, countof(second)), first);
    assert_int_equal(m.n, 8);
    assert_false(map_is_full(&m));
    for (uint64_t key = 1; key <= 8; key++) {
        assert_ptr_equal(map_get(&m, key), objects);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_same_as_a_list),
        cmocka_unit_test(test_empty),
        cmocka_unit_test(test_given_memory),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
