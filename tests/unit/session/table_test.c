/* table_test.c - tests linear hashing: while the table grows by one bucket at a
 * time, all objects must be found. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "session/table/table.h"
#include "tests/unit/assert_stub.h"

#define ITEMS 1000

struct item {
    uint32_t hash;
    pool_index next;
    uint32_t key;
};

static struct item items[ITEMS + 1];
static pool_index heads[1024];

static void begin(struct table *t, struct pool *p, uint32_t capacity)
{
    memset(items, 0, sizeof items);
    memset(heads, 0, sizeof heads);
    *p = (struct pool){.base = (uint8_t *)items,
                       .item_bytes = sizeof(struct item),
                       .capacity = ITEMS,
                       .high = ITEMS};
    table_init(t, heads, capacity, offsetof(struct item, hash),
               offsetof(struct item, next));
}

static pool_index find(const struct table *t, const struct pool *p,
                       uint32_t hash, uint32_t key)
{
    pool_index s = table_first(t, hash);
    while (s != 0 && (items[s].hash != hash || items[s].key != key)) {
        s = table_next(t, p, s);
    }
    return s;
}

/* Returns the number of objects that a search for this hash may visit. */
static uint32_t chain(const struct table *t, const struct pool *p,
                      uint32_t hash)
{
    uint32_t n = 0;
    for (pool_index s = table_first(t, hash); s != 0; s = table_next(t, p, s)) {
        n++;
    }
    return n;
}

/* Returns hashes of several kinds: well spread, all in one bucket of the first
 * level, and all equal. */
static uint32_t hash_of(int kind, uint32_t key)
{
    switch (kind) {
    case 0:
        return key * 2654435761u;
    case 1:
        return key << 4;
    default:
        return 7;
    }
}

static void test_finds_all_while_it_grows_and_shrinks(void **state)
{
    (void)state;
    for (int kind = 0; kind < 3; kind++) {
        struct table t;
        struct pool p;
        begin(&t, &p, 1024);
        for (pool_index s = 1; s <= ITEMS; s++) {
            items[s] = (struct item){.hash = hash_of(kind, s), .key = s};
            table_add(&t, &p, s);
            assert_int_equal(find(&t, &p, hash_of(kind, s), s), s);
        }
        table_check(&t, &p);
        for (pool_index s = 1; s <= ITEMS; s++) {
            assert_int_equal(find(&t, &p, hash_of(kind, s), s), s);
            /* With well spread hashes, searches stay short. */
            assert_true(kind != 0 || chain(&t, &p, hash_of(kind, s)) <= 2);
        }
        for (pool_index s = 1; s <= ITEMS; s += 2) {
            table_remove(&t, &p, s);
        }
        table_check(&t, &p);
        for (pool_index s = 1; s <= ITEMS; s++) {
            pool_index want = s % 2 == 1 ? 0 : s;
            assert_int_equal(find(&t, &p, hash_of(kind, s), s), want);
        }
    }
}

static void test_stops_growing_at_its_capacity(void **state)
{
    (void)state;
    struct table t;
    struct pool p;
    begin(&t, &p, 64);
    for (pool_index s = 1; s <= ITEMS; s++) {
        items[s] = (struct item){.hash = hash_of(0, s), .key = s};
        table_add(&t, &p, s);
    }
    table_check(&t, &p);
    for (size_t i = 64; i < countof(heads); i++) {
        assert_int_equal(heads[i], 0);
    }
    assert_int_equal(find(&t, &p, hash_of(0, 500), 500), 500);
}

/* The expected number may be wrong in both directions. */
static void test_expected_objects(void **state)
{
    (void)state;
    static const uint64_t expected[] = {0, 17, 512, 700, ITEMS, 1ull << 40};
    for (size_t i = 0; i < countof(expected); i++) {
        struct table t;
        struct pool p;
        begin(&t, &p, 1024);
        table_expect(&t, expected[i]);
        for (pool_index s = 1; s <= ITEMS; s++) {
            items[s] = (struct item){.hash = hash_of(0, s), .key = s};
            table_add(&t, &p, s);
        }
        table_check(&t, &p);
        for (pool_index s = 1; s <= ITEMS; s++) {
            assert_int_equal(find(&t, &p, hash_of(0, s), s), s);
            assert_true(chain(&t, &p, hash_of(0, s)) <= 2);
        }
    }
}

static void test_capacity(void **state)
{
    (void)state;
    assert_int_equal(table_capacity(0), TABLE_BUCKETS_MIN);
    assert_int_equal(table_capacity(16), 16);
    assert_int_equal(table_capacity(17), 32);
    assert_int_equal(table_capacity(1u << 22), 1u << 22);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_finds_all_while_it_grows_and_shrinks),
        cmocka_unit_test(test_stops_growing_at_its_capacity),
        cmocka_unit_test(test_expected_objects),
        cmocka_unit_test(test_capacity),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
