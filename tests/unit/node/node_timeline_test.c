/* node_timeline_test.c - a node keeps its timeline for events-keep-hours, and
 * within its share of the disk. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "node/timeline/node_timeline.h"
#include "sim/disk/disk.h"
#include "tests/unit/assert_stub.h"
#include "tests/unit/node/turn_rig.h"

#define KEEP_MS 60000u

static const struct sim_disk *disk(void)
{
    return lab_node(&turns.lab, 1)->disk;
}

static void restart(void)
{
    lab_run(&turns.lab, 1000);
    lab_crash(&turns.lab, 1);
    assert_true(lab_start(&turns.lab, 1));
    lab_run(&turns.lab, 3000);
}

/* Returns the first session. */
static uint64_t open_sessions(uint32_t n)
{
    turns_ask_sessions(turns_open_leases(1, LEASE_TTL_MAX_MS), 1, n);
    turns_settle();
    lab_run(&turns.lab, 1000);
    return turns.ids[0];
}

static bool has(uint64_t session)
{
    node_timeline_flush(lab_node(&turns.lab, 1)->real);
    lab_run(&turns.lab, 100);
    const uint64_t key =
        timeline_key(timeline_partition_of("ns", "g"), session);
    const struct sim_items *all = &disk()->timeline;
    const uint32_t at = sim_items_from(all, key);
    return at < all->n && all->at[at].index == key;
}

static void records_leave_by_age_even_on_a_quiet_cluster(void **state)
{
    (void)state;
    turns.lab.options.events_keep_ms = KEEP_MS;
    restart();
    const uint64_t older = open_sessions(1);
    lab_run(&turns.lab, KEEP_MS / 2);
    const uint64_t newer = open_sessions(1);
    restart();
    lab_run(&turns.lab, KEEP_MS / 4);
    assert_true(has(older));
    lab_run(&turns.lab, KEEP_MS / 4 + 5000);
    assert_false(has(older));
    assert_true(has(newer));
    assert_in_range(disk()->extent.from, older + 1, newer);
    lab_run(&turns.lab, KEEP_MS);
    assert_false(has(newer));
}

static void the_oldest_records_make_space(void **state)
{
    const uint64_t budget = 50ull * TIMELINE_BYTES_AN_ENTRY;
    (void)state;
    turns.lab.options.events_keep_n = 50;
    restart();
    const uint64_t first = open_sessions(10);
    uint64_t last = 0;
    for (int i = 0; i < 80; i++) {
        last = open_sessions(10);
        assert_true(disk()->timeline_bytes <= budget);
    }
    assert_false(has(first));
    assert_true(has(last));
    assert_true(disk()->timeline_bytes > budget * 3 / 4);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(
            records_leave_by_age_even_on_a_quiet_cluster, turns_start,
            turns_end),
        cmocka_unit_test_setup_teardown(the_oldest_records_make_space,
                                        turns_start, turns_end),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
