/* shared_memory_test.c - the memory that shared data takes, against its costs.
 * tests/bench/shared_bench.c measures the same at full size. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "session/shared/read.h"
#include "session/shared/usage.h"
#include "session/table/state.h"
#include "tests/bench/fill.h"
#include "tests/unit/assert_stub.h"
#include "tests/unit/session/registry_kit.h"

/* Each bin has a page that isn't full. */
#define OPEN_PAGES_BYTES(bins_n) ((bins_n) * CELL_PAGE_BYTES)

static uint8_t filler[KEY_VALUE_BYTES_MAX];

/* The cluster is a year old, and all commands come from lease 1. */
static void begin(struct kit *k, uint32_t shared_bytes)
{
    struct registry_limits limits = KIT_LIMITS;
    limits.shared_bytes = shared_bytes;
    kit_init_limits(k, &limits);
    k->unchecked = true;
    k->time_ms = 365ull * 86400000;
    assert_int_equal(kit_lease(k, 1, "relay"), 1);
    wall_set(k->r, 1800000000000ull);
    for (size_t i = 0; i < sizeof filler; i++) {
        filler[i] = (uint8_t)(i * 7 + i / 251);
    }
}

static void checkpoint(struct kit *k)
{
    static uint8_t memory[ROW_BYTES_MAX];
    struct arena arena;
    struct row_change change;
    do {
        arena_init(&arena, memory, sizeof memory);
    } while (registry_rows_next(k->r, &arena, &change));
}

static enum baton_status apply(struct kit *k, Pb__Command *command)
{
    const enum baton_status status = kit_client(k, 1, command)->status;
    if (registry_wants_checkpoint(k->r)) {
        checkpoint(k);
    }
    return status;
}

/* Without an order, so that no dedup records count. */
static Pb__Command *write_of(struct fill *fill, uint64_t number, size_t value_n)
{
    Pb__Command *command = fill_write(fill, number);
    command->put_key->order = NULL;
    command->put_key->value = codec_binary((struct bytes){filler, value_n});
    return command;
}

static uint64_t memory_bytes(const struct kit *k)
{
    return (uint64_t)k->r->shared.cells.pages.live * CELL_PAGE_BYTES +
           registry_shared_memory(k->r).indexes;
}

/* Values of 1 to 8 bytes meet each end of a cell. */
static void test_a_small_key_takes_150_bytes_more(void **state)
{
    (void)state;
    struct kit k;
    struct fill fill = {
        .namespace_name = "notes", .users_n = 2000, .seen = 1u << 31};
    const uint64_t keys_n = fill.users_n * FILL_KEYS_N;
    uint64_t own_bytes = 0;
    begin(&k, 4u << 20);
    for (uint64_t i = 0; i < keys_n; i++) {
        assert_int_equal(apply(&k, write_of(&fill, i, 1 + i % 8)), BATON_OK);
        own_bytes += strlen(fill.key) + 1 + i % 8;
    }
    assert_in_range(memory_bytes(&k) - own_bytes, 0, 150 * keys_n);
    kit_fini(&k);
}

/* A thousandth of the users and of the default limit. */
static void test_users_change_their_settings_ten_times(void **state)
{
    (void)state;
    struct kit k;
    struct shared_counts counts;
    struct fill fill = {.namespace_name = "notes", .users_n = 1000};
    begin(&k, SHARED_BYTES_DEFAULT / 1000);
    for (uint64_t i = 0; i < 10 * fill.users_n * FILL_KEYS_N; i++) {
        assert_int_equal(apply(&k, write_of(&fill, i, 1)), BATON_OK);
    }
    registry_check(k.r);
    registry_shared_counts(k.r, &counts);
    assert_int_equal(counts.keys, fill.users_n * FILL_KEYS_N);
    assert_in_range(counts.bytes, 0, counts.bytes_max / 100 * 75);
    assert_in_range(counts.bytes + counts.old_bytes, counts.bytes_max - 200,
                    counts.bytes_max);
    kit_fini(&k);
}

/* Keys have the longest facts, and each group a namespace of its own. These
 * sizes leave the most room at the end of a cell or page. */
static void test_costs_cover_the_memory(void **state)
{
    (void)state;
    static const size_t sizes[] = {0, 1, 2, 3, 200, 235, 236, 491, 65536};
    for (size_t at = 0; at < 4 * countof(sizes); at++) {
        struct kit k;
        char name[16];
        const uint64_t keys_n = at % 2 == 0 ? 1 : FILL_KEYS_N;
        struct fill fill = {
            .namespace_name = name, .users_n = 1u << 20, .seen = UINT64_MAX};
        begin(&k, 1u << 20);
        for (uint64_t i = 0; k.out->reply.status == BATON_OK; i++) {
            Pb__Command *command = write_of(
                &fill, i / keys_n * FILL_KEYS_N + i % keys_n, sizes[at / 4]);
            (void)snprintf(name, sizeof name, "%u", (unsigned)(i / keys_n));
            command->put_key->ttl_ms = at % 4 < 2 ? 0 : KEY_TTL_MAX_MS;
            (void)apply(&k, command);
        }
        assert_in_range(memory_bytes(&k), 0,
                        k.r->shared.bytes + OPEN_PAGES_BYTES(2));
        kit_fini(&k);
    }
}

static void assert_value(const struct kit *k, struct fill *fill,
                         uint64_t number, size_t value_n)
{
    static alignas(ARENA_ALIGN) uint8_t memory[SHARED_PAGE_ARENA_BYTES];
    struct arena arena;
    Pb__GetShared ask = PB__GET_SHARED__INIT;
    Pb__SharedResult page;
    uint32_t reason = REASON_NONE;
    arena_init(&arena, memory, sizeof memory);
    ask.group = fill_write(fill, number)->put_key->group;
    ask.key = fill->key;
    assert_int_equal(registry_shared(k->r, &ask, 0, &arena, &page, &reason),
                     BATON_OK);
    assert_int_equal(page.n_keys, 1);
    assert_int_equal(page.keys[0]->write_id, fill->put.write_id);
    assert_int_equal(page.keys[0]->value.len, value_n);
    assert_memory_equal(page.keys[0]->value.data, filler, value_n);
}

/* Old versions of one size make room for those of another, between current
 * values that stay. */
static void test_freed_memory_serves_any_size(void **state)
{
    (void)state;
    static const size_t sizes[] = {1, 5000, 100, 700, 30, 256};
    struct kit k;
    struct fill fill = {.namespace_name = "notes", .users_n = 1u << 20};
    uint64_t number = 0;
    uint64_t ends[countof(sizes)];
    begin(&k, 1u << 20);
    for (size_t at = 0; at < countof(sizes); at++) {
        for (size_t bytes = 0; bytes < 1u << 20; number++) {
            for (int i = 0; i < 10; i++) {
                Pb__Command *command = write_of(&fill, number, sizes[at]);
                command->put_key->write_id += (uint64_t)(9 - i);
                assert_int_equal(apply(&k, command), BATON_OK);
                bytes += cost_of(ITEM_COST, sizes[at]);
            }
        }
        ends[at] = number;
        registry_check(k.r);
    }
    assert_in_range((uint64_t)k.r->shared.cells.pages.high * CELL_PAGE_BYTES, 0,
                    (1u << 20) + deleted_bytes_max(1u << 20) / 2 +
                        OPEN_PAGES_BYTES(8));
    for (uint64_t i = 0, at = 0; i < number; i++) {
        at += i == ends[at];
        assert_value(&k, &fill, i, sizes[at]);
    }
    kit_fini(&k);
}

/* No entry drops more than a few versions beyond the room that it needs. */
static void test_a_lower_limit_is_reached_in_steps(void **state)
{
    (void)state;
    struct kit k;
    struct fill fill = {.namespace_name = "notes", .users_n = 20};
    Pb__Command command = PB__COMMAND__INIT;
    Pb__SetLimits limits = PB__SET_LIMITS__INIT;
    uint64_t number = 0;
    begin(&k, 256u << 10);
    while (number < 1000) {
        assert_int_equal(apply(&k, write_of(&fill, number++, 1)), BATON_OK);
    }
    limits.shared_bytes_max = 30000;
    command.op_case = PB__COMMAND__OP_SET_LIMITS;
    command.set_limits = &limits;
    assert_int_equal(apply(&k, &command), BATON_OK);
    while (k.r->shared.bytes > limits.shared_bytes_max) {
        const uint64_t before = k.r->shared.bytes;
        assert_int_equal(apply(&k, write_of(&fill, number++, 1)), BATON_OK);
        assert_in_range(before - k.r->shared.bytes, 1, 4096 + 200);
    }
    registry_check(k.r);
    kit_fini(&k);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_a_small_key_takes_150_bytes_more),
        cmocka_unit_test(test_users_change_their_settings_ten_times),
        cmocka_unit_test(test_costs_cover_the_memory),
        cmocka_unit_test(test_freed_memory_serves_any_size),
        cmocka_unit_test(test_a_lower_limit_is_reached_in_steps),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
