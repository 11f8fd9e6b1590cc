/* fair_test.c - tests the order in which relay/common/fair.h serves its
 * members. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "relay/common/fair.h"
#include "tests/unit/assert_stub.h"

#define MEMBERS 100

struct rig {
    struct fair queue;
    uint32_t places[MEMBERS];
};

static uint64_t put(struct rig *r, uint32_t member, uint64_t bytes)
{
    return fair_put(&r->queue, &r->places[member], bytes, 0);
}

static uint32_t take(struct rig *r)
{
    const uint32_t *place = fair_first(&r->queue);
    assert_non_null(place);
    fair_take(&r->queue);
    assert_int_equal(*place, 0);
    return (uint32_t)(place - r->places);
}

static int set_up(void **state)
{
    *state = calloc(1, sizeof(struct rig));
    return *state == NULL;
}

static int tear_down(void **state)
{
    struct rig *r = *state;
    free(r->queue.members.items);
    free(r);
    return 0;
}

static void equal_items_take_turns(void **state)
{
    struct rig *r = *state;
    assert_null(fair_first(&r->queue));
    for (uint32_t i = 0; i < MEMBERS; i++) {
        (void)put(r, i, 50);
    }
    for (uint32_t i = 0; i < 10 * MEMBERS; i++) {
        assert_int_equal(take(r), i % MEMBERS);
        (void)put(r, i % MEMBERS, 50);
    }
}

static void a_short_item_passes_long_ones(void **state)
{
    struct rig *r = *state;
    for (uint32_t i = 1; i < MEMBERS; i++) {
        (void)put(r, i, 10000);
    }
    for (uint32_t i = 0; i < 10 * MEMBERS; i++) {
        (void)put(r, take(r), 10000);
        (void)put(r, 0, 100);
        assert_int_equal(take(r), 0);
    }
}

/* Member 1 always has a short item, yet doesn't starve the long one. */
static void each_item_is_due_in_the_end(void **state)
{
    struct rig *r = *state;
    uint32_t passed_bytes = 0;
    (void)put(r, 0, 10000);
    for ((void)put(r, 1, 100); take(r) == 1; (void)put(r, 1, 100)) {
        passed_bytes += 100;
        assert_true(passed_bytes <= 20000);
    }
    assert_true(passed_bytes >= 10000);
}

static void a_member_can_stay_behind_another(void **state)
{
    struct rig *r = *state;
    const uint64_t due = put(r, 0, 10000);
    (void)put(r, 1, 100);
    assert_int_equal(fair_put(&r->queue, &r->places[1], 100, due), due);
    assert_int_equal(take(r), 0);
    assert_int_equal(take(r), 1);
    assert_null(fair_first(&r->queue));
}

int main(void)
{
#define CASE(f) cmocka_unit_test_setup_teardown(f, set_up, tear_down)
    const struct CMUnitTest tests[] = {
        CASE(equal_items_take_turns),
        CASE(a_short_item_passes_long_ones),
        CASE(each_item_is_due_in_the_end),
        CASE(a_member_can_stay_behind_another),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
