/* pool_test.c - tests session/table/pool.c: pools, and the names in them. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "session/table/state.h"
#include "tests/unit/assert_stub.h"
#include "tests/unit/session/registry_kit.h"

/* With more than 0.4.0 took, a node under ulimit would lose sessions by an
 * upgrade, and might not open its directory. */
#define RELEASED_BYTES 12978377152ull

struct item {
    uint32_t words[6];
};

static void test_takes_zeroed_items_in_order(void **state)
{
    (void)state;
    static struct item items[4];
    struct pool p = {.base = (uint8_t *)items,
                     .item_bytes = sizeof(struct item),
                     .capacity = 3};
    memset(items, 0, sizeof items);
    for (pool_index want = 1; want <= 3; want++) {
        pool_index s = pool_take(&p);
        assert_int_equal(s, want);
        struct item *item = pool_at(&p, s);
        memset(item, 0xEE, sizeof *item);
    }
    pool_give(&p, 1);
    pool_give(&p, 3);
    /* The index returned last is reused first, and is zeroed. */
    static const struct item zero;
    pool_index s = pool_take(&p);
    assert_int_equal(s, 3);
    assert_memory_equal(pool_at(&p, s), &zero, sizeof zero);
    s = pool_take(&p);
    assert_int_equal(s, 1);
    assert_memory_equal(pool_at(&p, s), &zero, sizeof zero);
}

static void test_names_keep_every_length(void **state)
{
    (void)state;
    struct kit k;
    kit_init(&k);
    struct name_pools *n = &k.r->names;
    name_ref refs[NAME_BYTES_MAX + 1];
    uint8_t text[NAME_BYTES_MAX];
    /* Often enough to use up the room if a dropped name kept its place. */
    for (int round = 0; round < 30; round++) {
        for (size_t i = 0; i <= NAME_BYTES_MAX; i++) {
            memset(text, (int)('a' + i % 26), sizeof text);
            refs[i] = name_put(n, (struct bytes){text, i});
            assert_int_equal(refs[i] == 0, i == 0);
        }
        for (size_t i = 0; i <= NAME_BYTES_MAX; i++) {
            memset(text, (int)('a' + i % 26), sizeof text);
            struct bytes name = name_get(n, refs[i]);
            assert_int_equal(name.n, i);
            assert_memory_equal(name.data, text, i);
            assert_int_equal(name.data[i], 0); /* messages need the NUL */
            name_drop(n, refs[i]);
        }
    }
    kit_fini(&k);
}

static void test_names_force_a_checkpoint_before_they_run_out(void **state)
{
    (void)state;
    static const uint8_t text[NAME_BYTES_MAX];
    const struct bytes name = {text, sizeof text};
    struct kit k;
    kit_init(&k);
    uint32_t n = 0;
    for (; !registry_needs_checkpoint(k.r); n++) {
        (void)name_put(&k.r->names, name);
    }
    assert_true(n > 5 * k.r->limits.sessions_n / 2);
    assert_true(registry_is_nearly_full(k.r));
    for (n = 0; n < 4 * SWEEP_MAX; n++) {
        (void)name_put(&k.r->names, name);
    }
    kit_fini(&k);
}

/* Memory for a million sessions is mostly names, so short ones take little. */
static void test_names_take_little_more_than_their_length(void **state)
{
    (void)state;
    static const uint8_t text[NAME_BYTES_MAX];
    static const struct {
        size_t bytes;
        ptrdiff_t takes;
    } rows[] = {{1, 16},  {14, 16}, {15, 32},  {30, 32},
                {31, 64}, {62, 64}, {63, 136}, {NAME_BYTES_MAX, 136}};
    struct kit k;
    kit_init(&k);
    for (size_t i = 0; i < countof(rows); i++) {
        const struct bytes name = {text, rows[i].bytes};
        const name_ref first = name_put(&k.r->names, name);
        const name_ref second = name_put(&k.r->names, name);
        assert_int_equal(name_get(&k.r->names, second).data -
                             name_get(&k.r->names, first).data,
                         rows[i].takes);
    }
    kit_fini(&k);
}

static void test_memory_matches_its_estimate(void **state)
{
    (void)state;
    const struct registry_limits small = KIT_LIMITS;
    const struct registry_limits big = REGISTRY_LIMITS_DEFAULT;
    assert_int_equal(registry_bytes(&small) % 64, 0);
    /* This is address space, not memory, but a small machine must be able to
     * reserve it. */
    assert_true(registry_bytes(&big) <= RELEASED_BYTES);
    struct kit k;
    kit_init(&k); /* aborts if the used size differs from registry_bytes() */
    registry_check(k.r);
    kit_fini(&k);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_takes_zeroed_items_in_order),
        cmocka_unit_test(test_names_force_a_checkpoint_before_they_run_out),
        cmocka_unit_test(test_names_keep_every_length),
        cmocka_unit_test(test_names_take_little_more_than_their_length),
        cmocka_unit_test(test_memory_matches_its_estimate),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
