/* node_watch_walk_test.c - tests how a new watch gets the state: in parts, as
 * its connection has room, while the registry changes. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "node/events/watch_state.h"
#include "session/views.h"
#include "tests/unit/assert_stub.h"
#include "tests/unit/node/node_watch_rig.h"

#define WATCH_STEPS_A_PUMP (BUDGET_BACKGROUND / WORK_STEP)
#define WATCH_LOOKS_A_PUMP (BUDGET_BACKGROUND / WORK_FRAME)
#define WATCH_QUIET_A_PUMP (BUDGET_BACKGROUND / WORK_SOCKET)

/* There are more groups than one pump covers. Changes in groups already sent
 * must be sent as events. Other changes are left to the walk. */
static void test_events_during_the_walk(void **state)
{
    struct rig *r = *state;
    char path[64];
    rig_init(r, &rig_many, 1u << 20);
    uint64_t l = rig_lease(r, 1);
    for (uint32_t i = 0; i < 4100; i++) {
        (void)snprintf(path, sizeof path, "ns/g%u/d/t", i);
        (void)rig_quick_session(r, l, path);
    }
    struct rig_client *c = rig_watch(r, 0, (struct rig_filter){.from = 0});
    c->room = 64u << 20;
    assert_true(rig_pump(r));
    assert_false(c->synced);
    assert_true(c->sessions_n >= 1024);
    uint32_t before = c->batches;
    uint64_t walked = rig_quick_session(r, l, "ns/g5/d/late");
    assert_int_equal(c->batches, before + 1);
    assert_true(rig_believes(c, walked));
    uint64_t ahead = rig_quick_session(r, l, "ns/g4099/d/late");
    uint64_t newer = rig_quick_session(r, l, "ns/new/d/t");
    assert_int_equal(c->batches, before + 1);
    assert_false(rig_believes(c, ahead));
    rig_settle(r);
    assert_true(c->synced);
    assert_int_equal(c->resets, 0);
    assert_true(rig_believes(c, ahead));
    assert_true(rig_believes(c, newer));
    rig_assert_true_belief(r, c, (struct rig_filter){.from = 0});
    rig_fini(r);
}

static void test_walk_waits_for_room(void **state)
{
    struct rig *r = *state;
    rig_init(r, NULL, 1u << 20);
    uint64_t l = rig_lease(r, 1);
    (void)rig_session(r, l, "ns/g/d/t1");
    r->clients[0].room = 1000;
    struct rig_client *c = rig_watch(r, 0, (struct rig_filter){.from = 0});
    assert_false(rig_pump(r));
    assert_int_equal(c->parts, 0);
    c->room = RIG_ROOM_FULL;
    assert_false(rig_pump(r));
    assert_true(c->synced);
    assert_int_equal(c->resets, 0);
    rig_fini(r);
}

static void pump_all(struct rig *r)
{
    for (uint32_t i = 0; rig_pump(r); i++) {
        assert_true(i < 1000);
    }
}

/* Two large watches share a connection, and each has its own lead. */
static void test_walk_stays_near_its_connection(void **state)
{
    struct rig *r = *state;
    char path[64];
    rig_init(r, &rig_many, 1u << 20);
    uint64_t l = rig_lease(r, 1);
    for (uint32_t i = 0; i < 8000; i++) {
        (void)snprintf(path, sizeof path, "ns/g%u/d/t", i);
        (void)rig_quick_session(r, l, path);
    }
    r->clients[0].stalls = true;
    r->clients[0].room = 16u << 20;
    struct rig_client *c = rig_watch(r, 0, (struct rig_filter){.from = 0});
    pump_all(r);
    assert_in_range(c->output.sent_n, WATCH_AHEAD_BYTES, 2 * WATCH_AHEAD_BYTES);
    rig_add_crowd(r, 0, (struct rig_filter){.from = 0}, 1);
    for (uint32_t round = 0; round < 2; round++) {
        const uint32_t others = c->others;
        const uint32_t parts = c->parts;
        pump_all(r);
        assert_true(c->others > others);
        assert_int_equal(c->parts > parts, round > 0);
        assert_false(c->synced);
        c->output.written_n = c->output.sent_n;
    }
    /* Renewals wait for a lease's watch. */
    r->clients[1].stalls = true;
    r->clients[1].room = 16u << 20;
    c = rig_watch(r, 1, (struct rig_filter){.lease = l});
    pump_all(r);
    assert_true(c->synced && c->output.sent_n > 2 * WATCH_AHEAD_BYTES);
    rig_fini(r);
}

/* Opens and closes random sessions near the position of the walk. */
static void churn(struct rig *r, uint64_t on, uint64_t *ids, uint32_t n,
                  uint32_t *seed)
{
    char path[64];
    for (uint32_t i = 0; i < 3; i++) {
        *seed = *seed * 1664525u + 1013904223u;
        uint32_t at = (*seed >> 8) % n;
        if (ids[at] != 0) {
            rig_quick_close(r, on, ids[at]);
            ids[at] = 0;
        } else {
            (void)snprintf(path, sizeof path, "ns/g/d%u/t%u", at / 3, at);
            ids[at] = rig_quick_session(r, on, path);
        }
    }
}

/* The group is far larger than the connection's room, and changes during the
 * walk. The walk must still reach the end without starting over. */
static void told_in_parts(struct rig *r, struct rig_filter f)
{
    enum {
        N = 3000
    };
    static uint64_t ids[N];
    char path[64];
    uint32_t seed = 7;
    rig_init(r, &rig_many, 1u << 20);
    uint64_t l = rig_lease(r, 1);
    uint64_t other = rig_lease(r, 2);
    f.lease = f.lease == 0 ? 0 : l;
    for (uint32_t i = 0; i < N; i++) {
        (void)snprintf(path, sizeof path, "ns/g/d%u/t%u", i / 3, i);
        ids[i] = rig_quick_session(r, l, path);
        (void)snprintf(path, sizeof path, "ns/h/d%u/t%u", i / 3, i);
        (void)rig_quick_session(r, other, path);
    }
    struct rig_client *c = rig_watch(r, 0, f);
    uint32_t pumps = 0;
    for (; !c->synced; pumps++) {
        assert_true(pumps < 1000);
        c->room = 264u << 10;
        (void)rig_pump(r);
        churn(r, l, ids, N, &seed);
    }
    assert_true(pumps > 10);
    rig_settle(r);
    assert_int_equal(c->resets, 0);
    rig_assert_true_belief(r, c, f);
    rig_fini(r);
}

static void test_large_group(void **state)
{
    told_in_parts(*state,
                  (struct rig_filter){.namespace_name = "ns", .group = "g"});
}

static void test_large_groups(void **state)
{
    told_in_parts(*state, (struct rig_filter){.from = 0});
}

static void test_large_lease(void **state)
{
    told_in_parts(*state, (struct rig_filter){.lease = 1});
}

/* The last session that was sent is closed, and its whole group disappears. The
 * walk must continue with the remaining sessions. */
static void test_walk_loses_its_place(void **state)
{
    struct rig *r = *state;
    char path[64];
    struct rig_filter f = {.namespace_name = "ns", .group = "g"};
    rig_init(r, &rig_many, 1u << 20);
    uint64_t l = rig_lease(r, 1);
    uint64_t ids[2000];
    for (uint32_t i = 0; i < countof(ids); i++) {
        (void)snprintf(path, sizeof path, "ns/g/d%u/t", i);
        ids[i] = rig_quick_session(r, l, path);
    }
    struct rig_client *c = rig_watch(r, 0, f);
    c->room = 300u << 10;
    (void)rig_pump(r);
    assert_true(c->sessions_n > 0 && c->sessions_n < countof(ids));
    c->room = 64u << 20;
    for (uint32_t i = 0; i < countof(ids); i++) {
        if (rig_believes(c, ids[i])) {
            rig_quick_close(r, l, ids[i]);
        }
    }
    c->room = 300u << 10;
    (void)rig_pump(r);
    assert_false(c->synced);
    c->room = 64u << 20;
    for (uint32_t i = 0; i < countof(ids); i++) {
        struct session_view v;
        if (registry_session(r->kit.r, ids[i], &v) == BATON_OK) {
            rig_quick_close(r, l, ids[i]);
        }
    }
    assert_int_equal(c->sessions_n, 0);
    uint64_t taken = rig_quick_session(r, l, "ns/other/d/t");
    uint64_t again = rig_quick_session(r, l, "ns/g/d/t");
    rig_settle(r);
    assert_true(c->synced);
    assert_int_equal(c->resets, 0);
    assert_false(rig_believes(c, taken));
    assert_true(rig_believes(c, again));
    rig_assert_true_belief(r, c, f);
    rig_fini(r);
}

/* However many watches start at once, the work of one pump is limited, and each
 * watch makes progress. */
static void test_many_walk_at_once(void **state)
{
    struct rig *r = *state;
    char path[64];
    rig_init(r, &rig_many, 1u << 20);
    uint64_t l = rig_lease(r, 1);
    for (uint32_t i = 0; i < 3000; i++) {
        (void)snprintf(path, sizeof path, "ns/g%u/d/t", i);
        (void)rig_quick_session(r, l, path);
    }
    for (uint32_t i = 0; i < RIG_CLIENTS_MAX; i++) {
        (void)rig_watch(r, i, (struct rig_filter){.from = 0});
    }
    uint32_t told = 0;
    for (uint32_t pumps = 0; told < RIG_CLIENTS_MAX * 3000; pumps++) {
        assert_true(pumps < 100);
        uint32_t before = told;
        for (uint32_t i = 0; i < RIG_CLIENTS_MAX; i++) {
            r->clients[i].room = 64u << 20;
        }
        (void)rig_pump(r);
        told = 0;
        for (uint32_t i = 0; i < RIG_CLIENTS_MAX; i++) {
            told += r->clients[i].sessions_n;
        }
        assert_true(told - before <= WATCH_STEPS_A_PUMP);
    }
    rig_fini(r);
}

/* Between the decision to start over and the reset message, no event may be
 * sent. The client would take it for the successor of the earlier ones. */
static void test_nothing_before_reset(void **state)
{
    struct rig *r = *state;
    rig_init(r, NULL, 1u << 20);
    uint64_t l = rig_lease(r, 1);
    (void)rig_session(r, l, "ns/g/d/t");
    struct rig_client *c = rig_watch(r, 0, (struct rig_filter){.from = 0});
    rig_settle(r);
    uint32_t told = c->batches;
    watches_reset(r->ws);
    (void)rig_lease(r, 2);
    assert_int_equal(c->batches, told);
    rig_settle(r);
    assert_int_equal(c->resets, 1);
    assert_true(c->synced);
    rig_assert_true_belief(r, c, (struct rig_filter){.from = 0});
    rig_fini(r);
}

/* While some watches can continue, a pump must say so. No other event would
 * wake the loop for them. */
static void test_pump_reports_waiting_watches(void **state)
{
    struct rig *r = *state;
    const uint32_t n = 3 * WATCH_LOOKS_A_PUMP;
    uint32_t reason = 0;
    rig_init(r, NULL, 1u << 20);
    (void)rig_lease(r, 1);
    watches_free(r->ws);
    r->ws = watches_new(2 * n, n);
    for (uint32_t i = 1; i <= n; i++) {
        const struct rig_filter f = {.from = r->kit.index + 1};
        assert_int_equal(rig_try_watch(r, 0, 100 + i, f, &reason), BATON_OK);
    }
    uint32_t pumps = 0;
    while (rig_pump(r)) {
        assert_true(pumps++ < 100);
    }
    /* No watch was left behind: each gets the next event at once. */
    assert_int_equal(r->clients[0].others, 0);
    (void)rig_lease(r, 2);
    assert_int_equal(r->clients[0].others, n);
    rig_fini(r);
}

/* However many clients have fallen behind, only a few read from the
 * disk at a time, and each one gets its turn. */
static void test_few_read_at_once(void **state)
{
    struct rig *r = *state;
    const uint32_t n = 5 * WATCH_READS_MAX;
    char path[64];
    rig_init(r, NULL, 4096);
    struct rig_client *c = &r->clients[0];
    uint64_t l = rig_lease(r, 1);
    rig_allow_crowds(r);
    rig_add_crowd(r, 0, (struct rig_filter){.namespace_name = "none"}, n);
    rig_settle(r);
    c->takes = false;
    c->others = 0;
    (void)rig_session(r, l, "none/g/d/missed");
    for (uint32_t i = 0; i < 60; i++) {
        (void)snprintf(path, sizeof path, "ns/g%u/d/t", i);
        (void)rig_session(r, l, path);
    }
    c->takes = true;
    assert_false(rig_pump(r));
    /* The answer for a closed watch also frees a slot. */
    watches_close(r->ws, 1, 100 + n);
    uint32_t reads = rig_disk(r);
    assert_int_equal(reads, WATCH_READS_MAX);
    for (uint32_t rounds = 0; reads > 0; rounds++) {
        assert_true(rounds < 20);
        while (rig_pump(r)) {
        }
        reads = rig_disk(r);
        assert_true(reads <= WATCH_READS_MAX);
    }
    /* All have caught up: each gets the next event at once. */
    assert_int_equal(c->others, n - 1);
    (void)rig_session(r, l, "none/g/d/t");
    assert_int_equal(c->others, 2 * (n - 1));
    rig_fini(r);
}

/* No event matches this watch, but others happen. The client must still learn
 * the present revision, so that it can resume elsewhere from there. */
static void test_quiet_watch_learns_the_revision(void **state)
{
    struct rig *r = *state;
    rig_init(r, NULL, 1u << 20);
    uint64_t l = rig_lease(r, 1);
    const struct rig_filter f = {.namespace_name = "ns"};
    struct rig_client *c = rig_watch(r, 0, f);
    rig_settle(r);
    (void)rig_session(r, l, "ns/g/d/t");
    const uint64_t told = r->kit.index;
    const uint32_t batches = c->batches;
    const uint32_t events = c->events;
    c->is_quiet = true;
    r->kit.index = told + WATCH_QUIET_MAX;
    rig_checkpoint(r);
    assert_int_equal(c->revision, told);
    r->kit.index++;
    c->takes = false;
    rig_checkpoint(r);
    c->takes = true;
    rig_checkpoint(r);
    rig_checkpoint(r);
    assert_int_equal(c->revision, r->kit.index);
    assert_int_equal(c->batches, batches + 1);
    assert_int_equal(c->events, events);
    rig_fini(r);
}

static void test_quiet_watches_are_told_in_parts(void **state)
{
    struct rig *r = *state;
    const uint32_t n = 2 * WATCH_QUIET_A_PUMP + 1;
    const struct rig_filter f = {.namespace_name = "ns"};
    uint32_t reason = 0;
    rig_init(r, NULL, 1u << 20);
    watches_free(r->ws);
    r->ws = watches_new(2 * n, n);
    for (uint32_t i = 0; i < n; i++) {
        assert_int_equal(rig_try_watch(r, 0, 200 + i, f, &reason), BATON_OK);
    }
    rig_settle(r);
    r->clients[0].others = 0;
    r->kit.index += WATCH_QUIET_MAX + 1;
    rig_checkpoint(r);
    assert_int_equal(r->clients[0].others, WATCH_QUIET_A_PUMP);
    assert_true(rig_pump(r));
    assert_int_equal(r->clients[0].others, 2 * WATCH_QUIET_A_PUMP);
    assert_false(rig_pump(r));
    assert_int_equal(r->clients[0].others, n);
    rig_fini(r);
}

/* Sending fails in the middle of the state. The walk starts over and reports
 * the reset. */
static void test_walk_starts_over(void **state)
{
    struct rig *r = *state;
    rig_init(r, NULL, 1u << 20);
    uint64_t l = rig_lease(r, 1);
    (void)rig_session(r, l, "ns/g/d/t1");
    struct rig_client *c = rig_watch(r, 0, (struct rig_filter){.from = 0});
    c->takes = false;
    assert_false(rig_pump(r));
    c->takes = true;
    assert_false(rig_pump(r));
    assert_true(c->synced);
    assert_int_equal(c->resets, 1);
    rig_assert_true_belief(r, c, (struct rig_filter){.from = 0});
    rig_fini(r);
}

/* Even with names of maximum length, each part must fit a frame. */
static void test_longest_names(void **state)
{
    struct rig *r = *state;
    static char name[4][NAME_BYTES_MAX + 1];
    char path[600];
    rig_init(r, &rig_many, 1u << 20);
    for (uint32_t i = 0; i < 4; i++) {
        memset(name[i], 'a' + (int)i, NAME_BYTES_MAX);
    }
    uint64_t l = rig_labelled(r, 1, name[0]);
    for (uint32_t i = 0; i < 1100; i++) {
        (void)snprintf(name[1], 9, "%08u", i);
        name[1][8] = 'b';
        (void)snprintf(path, sizeof path, "%s/%s/%s/%s", name[0], name[1],
                       name[2], name[3]);
        (void)rig_quick_session(r, l, path);
    }
    struct rig_client *c = rig_watch(r, 0, (struct rig_filter){.from = 0});
    rig_settle(r);
    assert_true(c->synced);
    assert_int_equal(c->resets, 0);
    assert_int_equal(c->sessions_n, 1100);
    assert_int_equal(c->scopes, 2200);
    rig_fini(r);
}

static void test_a_new_watch_passes_long_walks(void **state)
{
    struct rig *r = *state;
    char path[64];
    rig_init(r, &rig_many, 1u << 20);
    uint64_t l = rig_lease(r, 1);
    for (uint32_t i = 0; i < 4100; i++) {
        (void)snprintf(path, sizeof path, "ns/g%u/d/t", i);
        (void)rig_quick_session(r, l, path);
    }
    for (uint32_t i = 0; i < 4; i++) {
        rig_watch(r, i, (struct rig_filter){.from = 0})->room = 64u << 20;
    }
    assert_true(rig_pump(r));
    const struct rig_client *c = rig_watch(
        r, 4, (struct rig_filter){.namespace_name = "ns", .group = "g7"});
    assert_true(rig_pump(r));
    assert_true(c->synced);
    assert_int_equal(c->sessions_n, 1);
    rig_fini(r);
}

static void test_groups_of_other_namespaces_cost_little(void **state)
{
    struct rig *r = *state;
    char path[64];
    rig_init(r, &rig_many, 1u << 20);
    uint64_t l = rig_lease(r, 1);
    for (uint32_t i = 0; i < WATCH_STEPS_A_PUMP + 1000; i++) {
        (void)snprintf(path, sizeof path, "large/g%u/d/t", i);
        (void)rig_quick_session(r, l, path);
    }
    (void)rig_quick_session(r, l, "small/g/d/t");
    for (uint32_t i = 0; i < 100; i++) {
        (void)snprintf(path, sizeof path, "middle/g%u/d/t", i);
        (void)rig_quick_session(r, l, path);
    }
    rig_allow_crowds(r);
    rig_add_crowd(r, 1, (struct rig_filter){.namespace_name = "small"}, 100);
    const struct rig_client *c =
        rig_watch(r, 0, (struct rig_filter){.namespace_name = "middle"});
    assert_false(rig_pump(r));
    assert_true(c->synced);
    assert_int_equal(c->sessions_n, 100);
    rig_fini(r);
}

static void test_large_batches_count_as_several_steps(void **state)
{
    struct rig *r = *state;
    char path[600];
    rig_init(r, &rig_many, 16u << 20);
    uint64_t l = rig_lease(r, 1);
    for (uint32_t i = 0; i < WATCH_STEPS_A_PUMP / 2; i++) {
        (void)snprintf(path, sizeof path, "%0128u/%0128u/%0128u/t", 0u, i, 0u);
        (void)rig_quick_session(r, l, path);
    }
    struct rig_client *c = rig_watch(r, 0, (struct rig_filter){.from = l + 1});
    c->room = 64u << 20;
    assert_true(rig_pump(r));
    assert_in_range(c->batches, 1, WATCH_STEPS_A_PUMP / 3 + 2);
    rig_settle(r);
    assert_int_equal(c->batches, WATCH_STEPS_A_PUMP / 2);
    rig_fini(r);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_events_during_the_walk),
        cmocka_unit_test(test_walk_waits_for_room),
        cmocka_unit_test(test_walk_stays_near_its_connection),
        cmocka_unit_test(test_large_group),
        cmocka_unit_test(test_large_groups),
        cmocka_unit_test(test_large_lease),
        cmocka_unit_test(test_walk_loses_its_place),
        cmocka_unit_test(test_many_walk_at_once),
        cmocka_unit_test(test_walk_starts_over),
        cmocka_unit_test(test_nothing_before_reset),
        cmocka_unit_test(test_pump_reports_waiting_watches),
        cmocka_unit_test(test_few_read_at_once),
        cmocka_unit_test(test_quiet_watch_learns_the_revision),
        cmocka_unit_test(test_quiet_watches_are_told_in_parts),
        cmocka_unit_test(test_longest_names),
        cmocka_unit_test(test_a_new_watch_passes_long_walks),
        cmocka_unit_test(test_groups_of_other_namespaces_cost_little),
        cmocka_unit_test(test_large_batches_count_as_several_steps),
    };
    return cmocka_run_group_tests(tests, rig_make, rig_drop);
}
