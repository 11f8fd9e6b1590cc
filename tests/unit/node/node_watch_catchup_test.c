/* node_watch_catchup_test.c - resumed watches that catch up together. Work is
 * counted in pumps and reads from the disk. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>

#include <cmocka.h>

#include "tests/unit/assert_stub.h"
#include "tests/unit/node/node_watch_rig.h"

#define GROUPS_N 500u

/* Opens `tabs_n` sessions in each group. Returns the first revision. */
static uint64_t fill(struct rig *r, uint64_t lease, uint32_t tabs_n)
{
    const uint64_t from = r->kit.index + 1;
    for (uint32_t i = 0; i < tabs_n * GROUPS_N; i++) {
        char path[64];
        (void)snprintf(path, sizeof path, "ns/g%u/d/t%u", i % GROUPS_N,
                       (uint32_t)r->kit.index);
        (void)rig_quick_session(r, lease, path);
    }
    return from;
}

/* A watch for each group, on client 0. */
static void resume_groups(struct rig *r, uint64_t from)
{
    r->clients[0].room = UINT32_MAX;
    for (uint32_t i = 0; i < GROUPS_N; i++) {
        char group[16];
        uint32_t reason = 0;
        (void)snprintf(group, sizeof group, "g%u", i);
        assert_int_equal(
            rig_try_watch(r, 0, 101 + i,
                          (struct rig_filter){"ns", group, 0, from}, &reason),
            BATON_OK);
    }
}

/* Alone, each of them would read and decode all 4,000 batches. */
static void resume_many(struct rig *r, size_t history_bytes, uint32_t reads_max)
{
    uint32_t reads_n = 0;
    rig_init(r, &rig_many, history_bytes);
    rig_allow_crowds(r);
    const uint64_t l = rig_lease(r, 1);
    resume_groups(r, fill(r, l, 8));
    for (uint32_t pumps_n = 0; watches_lag(r->ws); pumps_n++) {
        assert_true(pumps_n < 20);
        (void)rig_pump(r);
        reads_n += rig_disk(r);
    }
    assert_in_range(reads_n, reads_max > 0, reads_max);
    assert_int_equal(r->clients[0].others, 8 * GROUPS_N);
    (void)fill(r, l, 1);
    assert_int_equal(r->clients[0].others, 9 * GROUPS_N);
    rig_fini(r);
}

static void test_resumed_watches_share_the_decoding(void **state)
{
    resume_many(*state, 16u << 20, 0);
}

static void test_resumed_watches_share_the_disk(void **state)
{
    resume_many(*state, 64u << 10, 10);
}

static void test_late_ones_do_not_hold_up_a_pass(void **state)
{
    struct rig *r = *state;
    rig_init(r, &rig_many, 16u << 20);
    rig_allow_crowds(r);
    const uint64_t from = fill(r, rig_lease(r, 1), 16);
    const struct rig_filter f = {"ns", "g499", 0, from};
    const struct rig_client *c = rig_watch(r, 0, f);
    uint32_t late_n = 0;
    while (c->batches < 16) {
        uint32_t reason = 0;
        assert_true(late_n < 5);
        (void)rig_pump(r);
        assert_int_equal(rig_try_watch(r, 1, 101 + late_n++, f, &reason),
                         BATON_OK);
    }
    assert_true(late_n > 1);
    rig_settle(r);
    assert_int_equal(r->clients[1].others, 16 * late_n);
    rig_fini(r);
}

static void test_a_busy_crowd_leaves_the_catchup_batch(void **state)
{
    struct rig *r = *state;
    rig_init(r, &rig_many, 16u << 20);
    rig_allow_crowds(r);
    const uint64_t from = fill(r, rig_lease(r, 1), 2);
    const struct rig_client *c =
        rig_watch(r, 0, (struct rig_filter){"ns", "g499", 0, from});
    r->clients[1].room = UINT32_MAX;
    rig_add_crowd(r, 1, (struct rig_filter){"ns", NULL, 0, from}, 100);
    for (uint32_t pumps_n = 0; c->batches < 2; pumps_n++) {
        assert_true(pumps_n < 4);
        (void)rig_pump(r);
    }
    while (rig_pump(r)) {
    }
    assert_int_equal(r->clients[1].others, 100 * 2 * GROUPS_N);
    rig_fini(r);
}

static void test_a_waiting_crowd_does_not_slow_a_pass(void **state)
{
    struct rig *r = *state;
    rig_init(r, &rig_many, 16u << 20);
    rig_allow_crowds(r);
    const uint64_t from = fill(r, rig_lease(r, 1), 16);
    const struct rig_client *c =
        rig_watch(r, 0, (struct rig_filter){"ns", "g499", 0, from});
    assert_true(rig_pump(r));
    rig_add_crowd(r, 1, (struct rig_filter){"ns", NULL, 0, from}, 1000);
    for (uint32_t pumps_n = 0; c->batches < 16; pumps_n++) {
        assert_true(pumps_n < 3);
        (void)rig_pump(r);
    }
    rig_fini(r);
}

static void test_a_near_watch_does_not_wait_for_the_disk(void **state)
{
    struct rig *r = *state;
    rig_init(r, &rig_many, 64u << 10);
    const uint64_t from = fill(r, rig_lease(r, 1), 4);
    (void)rig_watch(r, 0, (struct rig_filter){"ns", "g0", 0, from});
    assert_false(rig_pump(r));
    const struct rig_client *c = rig_watch(
        r, 1, (struct rig_filter){"ns", "g499", 0, r->kit.index - 50});
    assert_false(rig_pump(r));
    assert_int_equal(c->batches, 1);
    rig_fini(r);
}

/* The group has 400 batches, and no event but the last finds its watch. */
static void test_a_forgotten_group_resets_only_its_watches(void **state)
{
    struct rig *r = *state;
    rig_init(r, &rig_many, 16u << 20);
    const uint64_t leases[] = {rig_lease(r, 1), rig_lease(r, 2)};
    const uint64_t from = r->kit.index + 1;
    const struct rig_filter filters[] = {
        {"ns", "gone", 0, from},       {"ns", NULL, 0, from},
        {NULL, NULL, leases[0], from}, {"ns", "stays", 0, from},
        {"other", NULL, 0, from},      {NULL, NULL, leases[1], from}};
    r->seen = from - 1;
    (void)rig_quick_session(r, leases[1], "ns/stays/d/first");
    for (uint32_t i = 0; i < 200; i++) {
        rig_quick_close(r, leases[0],
                        rig_quick_session(r, leases[0], "ns/gone/d/t"));
    }
    rig_forget(r, leases[0], "ns/gone");
    (void)rig_quick_session(r, leases[1], "ns/stays/d/last");
    for (uint32_t i = 0; i < countof(filters); i++) {
        (void)rig_watch(r, i, filters[i]);
    }
    assert_true(rig_pump(r));
    assert_false(rig_pump(r));
    for (uint32_t i = 0; i < countof(filters); i++) {
        assert_int_equal(r->clients[i].resets, i < 3);
        rig_assert_true_belief(r, &r->clients[i], filters[i]);
    }
    rig_fini(r);
}

/* It needs no pump, and doesn't wait for the pass of other watches. */
static void test_a_heartbeat_finds_its_watch_told(void **state)
{
    struct rig *r = *state;
    rig_init(r, &rig_many, 16u << 20);
    rig_allow_crowds(r);
    const uint64_t others = rig_lease(r, 1);
    const uint64_t own = rig_lease(r, 2);
    resume_groups(r, fill(r, others, 8));
    assert_true(rig_pump(r));
    const uint64_t session = rig_quick_session(r, own, "ns/own/d/t");
    (void)fill(r, others, 1);
    const struct rig_client *c =
        rig_watch(r, 1, (struct rig_filter){.lease = own, .from = session});
    assert_true(rig_heartbeat(r, 1, own));
    assert_true(rig_believes(c, session));
    rig_fini(r);
}

static void test_a_heartbeat_notices_a_watch_in_a_catchup_batch(void **state)
{
    struct rig *r = *state;
    rig_init(r, &rig_many, 4096);
    const uint64_t own = rig_lease(r, 1);
    const uint64_t from = fill(r, rig_lease(r, 2), 1);
    (void)rig_watch(r, 0, (struct rig_filter){.lease = own, .from = from});
    assert_false(rig_pump(r));
    assert_false(rig_heartbeat(r, 0, own));
    rig_settle(r);
    assert_true(rig_heartbeat(r, 0, own));
    rig_fini(r);
}

/* Time passes, and the disk answers nothing. */
static void pump_after(struct rig *r, uint64_t ms)
{
    r->now_ms += ms;
    for (int i = 0; i < 20; i++) {
        (void)rig_pump(r);
    }
}

/* The watch lacks `lacks_n` revisions, of which the first is only on disk. */
static void resume_from_a_hanging_disk(struct rig *r, uint32_t lacks_n)
{
    rig_init(r, &rig_many, 1024);
    const uint64_t lease = rig_lease(r, 1);
    (void)fill(r, lease, 1);
    const struct rig_filter f = {"ns", NULL, 0, r->kit.index + 1 - lacks_n};
    assert_true(f.from < history_from(r->history));
    const struct rig_client *live =
        rig_watch(r, 1, (struct rig_filter){"ns", NULL, 0, 0});
    const struct rig_client *c = rig_watch(r, 0, f);
    pump_after(r, 1);
    pump_after(r, 9999);
    assert_int_equal(c->parts, 0);
    pump_after(r, 1);
    assert_true(c->synced);
    (void)rig_quick_session(r, lease, "ns/later/d/t");
    rig_assert_true_belief(r, c, f);

    assert_int_equal(rig_disk(r), 1);
    rig_settle(r);
    assert_int_equal(c->batches, 1);
    assert_int_equal(c->resets, 1);
    assert_int_equal(live->resets, 0);
    rig_fini(r);
}

static void test_a_hanging_disk_resets_a_catchup_batch(void **state)
{
    resume_from_a_hanging_disk(*state, GROUPS_N);
}

static void test_a_hanging_disk_resets_a_single_watch(void **state)
{
    resume_from_a_hanging_disk(*state, 12);
}

static void test_a_slow_disk_resets_no_watch(void **state)
{
    struct rig *r = *state;
    rig_init(r, &rig_many, 64u << 10);
    const uint64_t from = fill(r, rig_lease(r, 1), 8);
    const struct rig_client *c =
        rig_watch(r, 0, (struct rig_filter){"ns", "g499", 0, from});
    do {
        pump_after(r, 1);
        pump_after(r, 9000);
    } while (rig_disk(r) > 0);
    assert_true(r->now_ms > 3 * 9000);
    assert_int_equal(c->batches, 8);
    assert_int_equal(c->resets, 0);
    rig_fini(r);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_resumed_watches_share_the_decoding),
        cmocka_unit_test(test_resumed_watches_share_the_disk),
        cmocka_unit_test(test_late_ones_do_not_hold_up_a_pass),
        cmocka_unit_test(test_a_busy_crowd_leaves_the_catchup_batch),
        cmocka_unit_test(test_a_waiting_crowd_does_not_slow_a_pass),
        cmocka_unit_test(test_a_near_watch_does_not_wait_for_the_disk),
        cmocka_unit_test(test_a_forgotten_group_resets_only_its_watches),
        cmocka_unit_test(test_a_heartbeat_finds_its_watch_told),
        cmocka_unit_test(test_a_heartbeat_notices_a_watch_in_a_catchup_batch),
        cmocka_unit_test(test_a_hanging_disk_resets_a_catchup_batch),
        cmocka_unit_test(test_a_hanging_disk_resets_a_single_watch),
        cmocka_unit_test(test_a_slow_disk_resets_no_watch),
    };
    return cmocka_run_group_tests(tests, rig_make, rig_drop);
}
