/* resource_test.c - tests how relay/common/resource.h divides a limit, and its
 * turns.
 */
#include "relay/common/resource.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

#include "tests/unit/assert_stub.h"

#define OWNERS_N 4

struct greedy {
    struct share_owner owner;
    uint64_t gets;
};

static uint64_t take_all(struct resource *s, struct share_owner owner,
                         struct share_hold *hold)
{
    while (resource_allows(s, owner, 1)) {
        resource_hold(s, owner, hold->n + 1, hold);
    }
    return hold->n;
}

static void finish(struct resource *s, struct share_hold holds[OWNERS_N])
{
    for (size_t i = 0; i < OWNERS_N; i++) {
        resource_release(&holds[i]);
    }
    resource_fini(s);
}

static void each_owner_leaves_space(void **state)
{
    (void)state;
    const struct {
        struct share_limits limits;
        struct greedy owners[OWNERS_N];
    } cases[] = {
        {share_among_users(256),
         {{{"a", "x"}, 256},
          {{"a", "y"}, 86},
          {{"a", "z"}, 28},
          {{"b", "x"}, 72}}},
        {share_among_users(256),
         {{{"a", "x"}, 256},
          {{"b", "x"}, 128},
          {{"c", "x"}, 64},
          {{"d", "x"}, 32}}},
        {share_among_namespaces(400),
         {{{"a", "x"}, 400},
          {{"a", "y"}, 0},
          {{"b", "x"}, 80},
          {{"c", "x"}, 16}}},
        {share_among_namespaces(1),
         {{{"a", "x"}, 1}, {{"a", "y"}, 0}, {{"b", "x"}, 1}, {{"c", "x"}, 0}}},
    };
    for (size_t i = 0; i < countof(cases); i++) {
        struct resource s;
        struct share_hold holds[OWNERS_N] = {0};
        resource_init(&s, cases[i].limits);
        for (size_t k = 0; k < OWNERS_N; k++) {
            const struct greedy *g = &cases[i].owners[k];
            assert_int_equal(take_all(&s, g->owner, &holds[k]), g->gets);
        }
        finish(&s, holds);
    }
}

static void a_late_namespace_catches_up(void **state)
{
    (void)state;
    const struct share_owner owners[] = {{"a", "x"}, {"b", "x"}};
    struct resource s;
    struct share_hold holds[OWNERS_N] = {0};
    resource_init(&s, share_among_users(300));
    for (size_t i = 0; i < 20; i++) {
        resource_release(&holds[i % 2]);
        (void)take_all(&s, owners[i % 2], &holds[i % 2]);
    }
    assert_in_range(holds[0].n, 198, 202);
    assert_in_range(holds[1].n, 198, 202);
    finish(&s, holds);
}

static void namespaces_and_users_take_turns(void **state)
{
    (void)state;
    const struct share_owner owners[OWNERS_N] = {
        {"a", "x"}, {"a", "x"}, {"a", "y"}, {"b", "x"}};
    const size_t order[] = {0, 3, 2};
    struct resource waiting;
    struct resource running;
    struct share_hold holds[OWNERS_N] = {0};
    resource_init(&waiting, (struct share_limits){0});
    resource_init(&running, share_among_namespaces(2));
    for (size_t i = 0; i < OWNERS_N; i++) {
        resource_hold(&waiting, owners[i], 1, &holds[i]);
    }
    assert_true(resource_is_large(&holds[0]));
    assert_false(resource_is_large(&holds[2]));
    for (size_t i = 0; i < countof(order); i++) {
        struct share_hold *next = resource_next(&waiting, &running);
        assert_ptr_equal(next, &holds[order[i]]);
        resource_hold(&running, resource_owner(next), 1, next);
    }
    assert_null(resource_next(&waiting, &running));
    resource_release(&holds[0]);
    assert_ptr_equal(resource_next(&waiting, &running), &holds[1]);
    finish(&running, holds);
    resource_fini(&waiting);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(each_owner_leaves_space),
        cmocka_unit_test(a_late_namespace_catches_up),
        cmocka_unit_test(namespaces_and_users_take_turns),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
