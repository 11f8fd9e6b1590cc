/* recovery_test.c - a recovery's floor is above all that earlier clusters can
 * have reached, and no baton survives it, whatever the registry's state. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "node/recovery/jump.h"
#include "session/recovery.h"
#include "tests/unit/assert_stub.h"
#include "tests/unit/session/registry_kit.h"
#include "tests/unit/session/registry_noise.h"

#define DAY_MS   86400000ull
#define YEAR_MS  (365 * DAY_MS)
#define NOW_MS   (GENERATION_ZERO_MS + 2 * YEAR_MS)
#define LINE(ms) (((ms) - GENERATION_ZERO_MS) * GENERATION_INDEXES)

static void test_clocks(void **state)
{
    static const struct {
        struct jump_from from;
        enum jump_result result;
    } cases[] = {
        {{.now_ms = NOW_MS}, JUMP_OK},
        {{900, NOW_MS - DAY_MS, 6000000, NOW_MS, 0, 0}, JUMP_OK},
        {{900, NOW_MS + JUMP_SKEW_MS, 0, NOW_MS, 0, 0}, JUMP_OK},
        {{900, NOW_MS + JUMP_SKEW_MS + 1, 0, NOW_MS, 0, 0}, JUMP_CLOCK_BEHIND},
        {{900, 0, 0, DAY_MS, 0, 0}, JUMP_CLOCK_BEHIND},
        {{900, DAY_MS, 0, NOW_MS, 0, 0}, JUMP_OK},
        {{900, NOW_MS + DAY_MS, 0, NOW_MS, 5000, 0}, JUMP_OK},
        {{LINE(NOW_MS - DAY_MS), NOW_MS - DAY_MS, 0, NOW_MS, 0, 0}, JUMP_OK},
        {{LINE(NOW_MS + 1), NOW_MS, 0, NOW_MS, 0, 0}, JUMP_STATE_AHEAD},
        /* The clock has passed the data, but perhaps not the lost entries. */
        {{LINE(NOW_MS - 1), NOW_MS - DAY_MS, 0, NOW_MS, 0, 0},
         JUMP_STATE_AHEAD},
        {{LINE(NOW_MS + DAY_MS), NOW_MS, 9, NOW_MS, 1, 0}, JUMP_OK},
        {{900, NOW_MS, 4095, NOW_MS, LINE(NOW_MS + DAY_MS) + 4095, 0}, JUMP_OK},
        /* An old snapshot, after a recovery on a machine with a later clock. */
        {{900, NOW_MS - DAY_MS, 0, NOW_MS, 0, 2 * YEAR_MS + 1},
         JUMP_STATE_AHEAD},
        {{900, NOW_MS - DAY_MS, 0, NOW_MS, 1, 3 * YEAR_MS}, JUMP_OK},
        {{900, NOW_MS, 0, NOW_MS + 60 * YEAR_MS, 0, 0}, JUMP_OK},
        {{900, NOW_MS, 0, NOW_MS + 70 * YEAR_MS, 0, 0}, JUMP_TOO_HIGH},
        {{900, NOW_MS, 0, NOW_MS, UINT64_MAX, 0}, JUMP_TOO_HIGH},
    };
    (void)state;
    for (size_t i = 0; i < countof(cases); i++) {
        const struct jump_from *from = &cases[i].from;
        uint64_t generation = 0;
        assert_int_equal(jump_choose(from, &generation), cases[i].result);
        if (cases[i].result == JUMP_OK) {
            const uint64_t lowest = generation_floor(generation) - from->span;
            assert_true(lowest > max_u64(from->index, from->above));
            assert_true(lowest > generation_floor(from->earlier));
            assert_true(lowest > LINE(from->now_ms));
            assert_true(generation_floor(generation) < 1ull << 53);
        }
    }
}

/* The lost cluster went on after the last epoch that storage saw. */
static void test_above_has_a_margin(void **state)
{
    const uint64_t seen = LINE(NOW_MS + YEAR_MS);
    const struct jump_from from = {
        .index = seen - 1000, .now_ms = NOW_MS, .above = seen};
    uint64_t generation = 0;
    (void)state;
    assert_int_equal(jump_choose(&from, &generation), JUMP_OK);
    assert_true(generation_floor(generation) > seen + 10000000000ull);
}

static void test_ids_of_generations(void **state)
{
    static const uint64_t names[] = {0, 12345, UINT64_MAX - 5};
    (void)state;
    for (size_t i = 0; i < countof(names); i++) {
        assert_true(generation_follows(names[i] + 9, names[i]));
        assert_true(generation_follows(names[i] + GENERATION_MAX, names[i]));
        assert_false(generation_follows(names[i], names[i] + 9));
        assert_false(generation_follows(names[i], names[i]));
    }
}

static void make_noise(struct kit *k, struct noise *noise, uint64_t floor)
{
    static struct message message;
    for (uint32_t n = 100 + noise_below(noise, 300); n > 0; n--) {
        k->time_ms += noise_one_in(noise, 12) ? noise_below(noise, 700) : 0;
        if (noise_one_in(noise, 10)) {
            (void)kit_due(k);
        }
        noise->term = k->term;
        noise_command(noise, &message);
        (void)kit_apply(k, &message.command);
        noise_note(noise, k->out);
        for (uint32_t i = 0; i < k->out->events_n; i++) {
            const struct event *e = &k->out->events[i];
            assert_true(e->kind != EVENT_GRANTED || e->epoch > floor);
        }
    }
}

/* Recovers again and again. The rows are all that a node gets, so the run
 * continues from them. */
static void test_any_state(void **state)
{
    struct kit k;
    struct kit_rows rows = {.rows = NULL};
    struct noise noise = {.seed = 1};
    uint64_t floor = 0;
    uint64_t batons_n = 0;
    (void)state;
    kit_fill(&k);
    for (int round = 0; round < 40; round++) {
        struct registry_counts before;
        struct registry_counts after;
        struct kit loaded;
        registry_counts(k.r, &before);
        floor += 1ull << 47;
        registry_recover(k.r, (struct registry_jump){floor, NOW_MS}, k.out);
        registry_check(k.r);
        k.index = floor;
        kit_checkpoint(&k, &rows);
        kit_restore(&k, &rows, &loaded);
        kit_fini(&k);
        k = loaded;
        registry_counts(k.r, &after);
        assert_int_equal(after.batons + after.leases, 0);
        assert_int_equal(after.detached, after.sessions);
        assert_int_equal(after.sessions, before.sessions);
        batons_n += before.batons;
        noise = (struct noise){.seed = noise.seed, .r = k.r};
        make_noise(&k, &noise, floor);
    }
    assert_true(batons_n > 40);
    kit_fini(&k);
    kit_rows_fini(&rows);
}

/* A lease with many sessions closes in parts. */
static void test_closing_lease(void **state)
{
    struct kit k;
    struct registry_counts counts;
    char path[] = "ns/g/d/t..";
    (void)state;
    kit_init(&k);
    const uint64_t closing = kit_lease(&k, 1, "");
    const uint64_t living = kit_lease(&k, 2, "");
    for (int i = 0; i < 200; i++) {
        path[8] = (char)('a' + i / 20);
        path[9] = (char)('a' + i % 20);
        (void)kit_session(&k, i % 2 == 0 ? closing : living, path, 0);
    }
    assert_int_equal(kit_close_lease(&k, closing, false)->status, BATON_OK);
    k.index = LINE(NOW_MS);
    registry_recover(k.r, (struct registry_jump){k.index, NOW_MS}, k.out);
    registry_check(k.r);
    kit_wait(&k, 29000);
    registry_counts(k.r, &counts);
    assert_int_equal(counts.detached, 100);
    assert_int_equal(counts.sessions, 100);
    kit_wait(&k, 2000);
    registry_counts(k.r, &counts);
    assert_int_equal(counts.sessions, 0);
    kit_fini(&k);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_clocks),
        cmocka_unit_test(test_above_has_a_margin),
        cmocka_unit_test(test_ids_of_generations),
        cmocka_unit_test(test_any_state),
        cmocka_unit_test(test_closing_lease),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
