/* turn_bounds_test.c - the work of one turn, and the work that a leader puts
 * into the log before a client's command, have limits that don't grow with the
 * number of sessions or watches. All limits are counts, on a single node. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "proto/codec.h"
#include "session/views.h"
#include "tests/unit/assert_stub.h"
#include "tests/unit/node/turn_rig.h"

#define TTL_MS 2000u

static uint64_t detached(void)
{
    struct registry_counts counts;
    registry_counts(node_registry(turns_node()), &counts);
    return counts.detached;
}

/* Opens sessions, and lets time pass until the first expiry is proposed. */
static void begin_expiry(uint32_t leases_n)
{
    turns_ask_sessions(turns_open_leases(leases_n, TTL_MS), leases_n, SESSIONS);
    turns_settle();
    const struct raft *raft = node_raft(turns_node());
    const raft_index before = raft_last(raft);
    for (uint32_t ms = 0; raft_last(raft) == before; ms += 400) {
        assert_true(ms < 2 * TTL_MS);
        lab_stall(&turns.lab, 1, 400);
    }
}

/* No more time passes, and the node gets only the turns that it asks for. Each
 * batch may add `entries_max` entries. */
static void expire_in_batches(uint32_t leases_n, uint64_t entries_max)
{
    const struct lab_node *n = lab_node(&turns.lab, 1);
    const struct raft *raft = node_raft(turns_node());
    begin_expiry(leases_n);
    while (detached() < SESSIONS) {
        assert_in_range(raft_last(raft) - node_applied(turns_node()), 0,
                        entries_max);
        if (turn_deadline_ms(turns_node()) <= n->now_ms) {
            lab_stall(&turns.lab, 1, 0);
        } else {
            /* With nothing in flight, it would idle while work is due. */
            assert_true(raft_last(raft) > node_applied(turns_node()));
            assert_true(lab_write(&turns.lab, 1));
        }
    }
}

static void test_a_large_lease_is_swept_in_batches(void **state)
{
    (void)state;
    expire_in_batches(1, DUE_SESSIONS_MAX / SWEEP_MAX);
}

static void test_sweeps_are_slow_while_the_store_lags(void **state)
{
    (void)state;
    begin_expiry(1);
    sim_store_set_lags(lab_node(&turns.lab, 1)->store, true);
    lab_settle(&turns.lab);
    const uint64_t first_n = detached();
    assert_in_range(first_n, 1, 2 * DUE_SESSIONS_MAX);
    lab_run(&turns.lab, 60);
    assert_int_equal(detached() - first_n, 3 * DUE_SESSIONS_MAX);
}

/* Lets time pass until the first sessions are detached. */
static void begin_sweep(void)
{
    while (detached() == 0) {
        if (!lab_write(&turns.lab, 1)) {
            lab_stall(&turns.lab, 1, 400);
        }
    }
}

/* Returns how many sessions the next batch detaches, if the one in flight takes
 * `ms` to commit. */
static uint64_t batch_after(uint64_t ms)
{
    const struct raft *raft = node_raft(turns_node());
    uint64_t before_n = 0;
    for (uint32_t batch = 0; batch < 2; batch++) {
        while (raft_last(raft) == node_applied(turns_node())) {
            lab_stall(&turns.lab, 1, 0);
        }
        before_n = detached();
        lab_stall(&turns.lab, 1, batch == 0 ? ms : 0);
        while (detached() == before_n) {
            assert_true(lab_write(&turns.lab, 1));
        }
    }
    return detached() - before_n;
}

static void test_batches_are_small_while_clients_write(void **state)
{
    (void)state;
    const uint64_t lease = turns_open_leases(1, 60000);
    begin_expiry(1);
    begin_sweep();
    assert_int_equal(detached(), DUE_SESSIONS_MAX);
    assert_int_equal(batch_after(0), DUE_SESSIONS_MAX);
    turns_ask_sessions(lease, 1, 1);
    lab_gather(&turns.lab, 1, false);
    assert_int_equal(batch_after(0), 128);
    assert_int_equal(batch_after(4), 128);
    assert_int_equal(batch_after(8), 256);
    assert_int_equal(batch_after(100), DUE_SESSIONS_MAX);
    assert_int_equal(batch_after(1), 128);
}

/* Each turn has another open that takes the name of a detached session. */
static void test_replaced_sessions_hold_up_no_deadline(void **state)
{
    (void)state;
    const uint64_t lease = turns_open_leases(1, 60000);
    turns.replaces = true;
    turns_ask_sessions(turns_open_leases(1, TTL_MS), 1, SESSIONS);
    turns_settle();
    begin_sweep();
    turns.devices_n = SESSIONS - SWEEP_MAX; /* the newest are swept first */
    for (uint32_t i = 0; detached() + i < SESSIONS - SWEEP_MAX; i++) {
        assert_true(i < 4 * SESSIONS / DUE_SESSIONS_MAX);
        turns_ask_sessions(lease, 1, 1);
        lab_gather(&turns.lab, 1, false);
        assert_true(lab_write(&turns.lab, 1));
    }
}

static void test_small_leases_expire_in_batches(void **state)
{
    (void)state;
    expire_in_batches(SESSIONS / SWEEP_MAX, DUE_SESSIONS_MAX / SWEEP_MAX);
}

/* As many as the node takes, on connection 2. */
static void watch_everything(void)
{
    turns_gather();
    for (uint32_t i = 0; i < turns.lab.options.watches_max; i++) {
        Pb__Watch watch = PB__WATCH__INIT;
        Pb__ClientRequest request = PB__CLIENT_REQUEST__INIT;
        request.op_case = PB__CLIENT_REQUEST__OP_WATCH;
        request.watch = &watch;
        turns_ask(2, &request);
    }
    turns_settle();
}

static void test_watches_count_as_work_of_an_entry(void **state)
{
    (void)state;
    const uint64_t lease = turns_open_leases(1, TTL_MS);
    watch_everything();
    turns_ask_sessions(lease, 1, 500);
    lab_gather(&turns.lab, 1, false);
    while (turns.ids_n == 0) {
        assert_true(lab_write(&turns.lab, 1));
    }
    assert_in_range(turns.ids_n, 1, 128);
    lab_settle(&turns.lab);
    assert_int_equal(turns.ids_n, 500);
}

static void test_clients_count_as_work_of_a_turn(void **state)
{
    (void)state;
    const struct lab_node *node = lab_node(&turns.lab, 1);
    uint64_t conn = 0;
    turn_begin(node->real, node->now_ms, LAB_WALL_MS);
    while (turn_takes_more(node->real)) {
        turn_input(node->real,
                   &(struct transport_input){.type = TRANSPORT_CLIENT_CLOSED,
                                             .conn = ++conn});
    }
    turn_end(node->real);
    assert_in_range(conn, 1, 128);
}

/* The sessions belong to two leases in turn. */
static void assert_swept_evenly(void)
{
    uint32_t swept_n[2] = {0};
    for (uint32_t i = 0; i < SESSIONS; i++) {
        struct session_view session;
        assert_int_equal(registry_session(node_registry(turns_node()),
                                          turns.ids[i], &session),
                         BATON_OK);
        swept_n[i % 2] += session.detached;
    }
    assert_int_equal(swept_n[1], swept_n[0]);
}

/* One after the other, each lease would make the store write all pages of rows
 * again. */
static void test_leases_are_swept_side_by_side(void **state)
{
    (void)state;
    const uint64_t lease = turns_open_leases(1, 60000);
    turns_ask_sessions(turns_open_leases(2, TTL_MS), 2, SESSIONS);
    turns_settle();
    begin_sweep();
    assert_in_range(detached(), 1, DUE_SESSIONS_MAX);
    assert_swept_evenly();
    turns_ask_sessions(lease, 1, 1);
    lab_gather(&turns.lab, 1, false);
    for (uint32_t i = 0; i < 3; i++) {
        const uint64_t before_n = detached();
        while (detached() == before_n) {
            lab_stall(&turns.lab, 1, 0);
            (void)lab_write(&turns.lab, 1);
        }
        assert_swept_evenly();
    }
    assert_int_equal(batch_after(0), 128);
}

/* With the settings of `lab.options`. */
static void restart(void)
{
    lab_crash(&turns.lab, 1);
    assert_true(lab_start(&turns.lab, 1));
    while (raft_role_now(node_raft(turns_node())) != RAFT_LEADER) {
        lab_stall(&turns.lab, 1, 100);
        lab_settle(&turns.lab);
    }
}

static void test_heartbeats_are_logged_in_parts(void **state)
{
    (void)state;
    const uint32_t entries_n = 5;
    uint64_t firsts[5];
    turns.lab.options.registry_limits.leases_n = 2 * entries_n * TOUCHED_MAX;
    restart();
    for (uint32_t i = 0; i < entries_n; i++) {
        firsts[i] = turns_open_leases(TOUCHED_MAX, 60000);
    }
    for (uint32_t i = 0; i < entries_n; i++) {
        turns_gather();
        for (uint32_t k = 0; k < TOUCHED_MAX; k++) {
            Pb__Renew renew = PB__RENEW__INIT;
            Pb__ClientRequest request = PB__CLIENT_REQUEST__INIT;
            renew.lease = firsts[i] + k;
            request.op_case = PB__CLIENT_REQUEST__OP_RENEW;
            request.renew = &renew;
            turns_ask(2, &request);
        }
        turns_settle();
    }
    const struct raft *raft = node_raft(turns_node());
    const raft_index end = raft_last(raft) + entries_n;
    for (uint32_t ms = 0; raft_last(raft) < end; ms += 200) {
        const raft_index before = raft_last(raft);
        assert_true(ms < 5000);
        lab_stall(&turns.lab, 1, 200);
        assert_in_range(raft_last(raft) - before, 0, 2);
        lab_settle(&turns.lab);
    }
}

#define CHECKPOINT_ENTRIES 256u
/* A session's and its device's, and a few of group, lease and replies. */
#define CHECKPOINT_ROWS_MAX (2 * CHECKPOINT_ENTRIES + 16)

/* Always gets the first page, which isn't the last. */
static uint64_t save_page(uint64_t checkpoint)
{
    Pb__GetSnapshot get = PB__GET_SNAPSHOT__INIT;
    Pb__ClientRequest request = PB__CLIENT_REQUEST__INIT;
    get.checkpoint = checkpoint;
    request.op_case = PB__CLIENT_REQUEST__OP_GET_SNAPSHOT;
    request.get_snapshot = &get;
    turns.saved_index = 0;
    turns_ask(1, &request);
    lab_settle(&turns.lab);
    return turns.saved_index;
}

/* Opens sessions while a snapshot is saved, and some more after that. */
static void open_beside_a_save(void)
{
    struct registry_counts counts;
    turns.lab.options.checkpoint_entries = CHECKPOINT_ENTRIES;
    turns.lab.options.log_keep_entries = 0;
    turns.lab.options.log_level = 3;
    restart();
    const uint64_t lease = turns_open_leases(1, 60000);
    turns_ask_sessions(lease, 1, SESSIONS / 2);
    turns_settle();
    const uint64_t pinned = save_page(0);
    turns.largest_rows = 0;
    turns_ask_sessions(lease, 1, SESSIONS);
    turns_settle();
    assert_int_equal(save_page(pinned), pinned);
    assert_int_equal(raft_first(node_raft(turns_node())), pinned + 1);
    lab_client_close(&turns.lab, 1, 1);
    lab_settle(&turns.lab);
    turns_ask_sessions(lease, 1, CHECKPOINT_ENTRIES);
    turns_settle();
    lab_run(&turns.lab, 300);
    assert_true(raft_first(node_raft(turns_node())) + CHECKPOINT_ENTRIES >
                node_applied(turns_node()));
    restart(); /* compares the stored rows with their hash */
    registry_counts(node_registry(turns_node()), &counts);
    assert_int_equal(counts.sessions, turns.devices_n);
}

/* Returns how many reads of connection 3 were answered meanwhile. */
static uint32_t read_beside_sessions(uint64_t lease, uint32_t sessions_n)
{
    Pb__GetPolicies get = PB__GET_POLICIES__INIT;
    Pb__ClientRequest request = PB__CLIENT_REQUEST__INIT;
    request.op_case = PB__CLIENT_REQUEST__OP_GET_POLICIES;
    request.get_policies = &get;
    turns_ask_sessions(lease, 1, sessions_n);
    turns_ask(3, &request);
    lab_gather(&turns.lab, 1, false);
    assert_true(lab_write(&turns.lab, 1));
    return turns.answers_n[3];
}

/* Entries are committed faster than they are applied, and each round confirms
 * another read. */
static void test_a_read_waits_only_for_earlier_entries(void **state)
{
    (void)state;
    turns.lab.options.bulk_entries = 1u << 20;
    restart();
    const struct raft *raft = node_raft(turns_node());
    const uint64_t lease = turns_open_leases(1, 60000);
    watch_everything();
    turns_ask_sessions(lease, 1, 1000);
    lab_gather(&turns.lab, 1, false);
    assert_true(lab_write(&turns.lab, 1));
    const raft_index committed = raft_commit(raft);
    uint32_t answers_n = 0;
    while (node_applied(turns_node()) < committed) {
        assert_int_equal(answers_n, 0);
        answers_n = read_beside_sessions(lease, 500);
    }
    assert_true(node_applied(turns_node()) < raft_commit(raft));
    assert_int_equal(answers_n, 1);
}

static void list_identities(uint32_t times_n)
{
    Pb__GetAccess get = PB__GET_ACCESS__INIT;
    Pb__ClientRequest request = PB__CLIENT_REQUEST__INIT;
    get.all = true;
    request.op_case = PB__CLIENT_REQUEST__OP_GET_ACCESS;
    request.get_access = &get;
    turns_gather();
    for (uint32_t i = 0; i < times_n; i++) {
        turns_ask(2, &request);
    }
    turns_settle();
}

static void test_lists_of_identities_are_rare_beside_many_leases(void **state)
{
    (void)state;
    turns.lab.options.registry_limits.leases_n = 40000;
    restart();
    list_identities(5);
    assert_int_equal(turns.answers_n[2], 5);
    for (uint32_t i = 0; i < 4; i++) {
        (void)turns_open_leases(4096, 60000);
    }
    for (uint32_t i = 0; i < 2; i++) {
        list_identities(5);
        assert_int_equal(turns.answers_n[2], 1);
        assert_int_equal(turns.busy_n, 4);
        lab_run(&turns.lab, 100);
    }
}

static void test_a_snapshot_makes_no_checkpoint_larger(void **state)
{
    (void)state;
    open_beside_a_save();
    assert_in_range(turns.largest_rows, 1, CHECKPOINT_ROWS_MAX);
}

static void test_without_layers_checkpoints_are_delayed(void **state)
{
    (void)state;
    open_beside_a_save();
    assert_true(turns.largest_rows > SESSIONS);
}

#define ON_A_NODE(test)                                                        \
    cmocka_unit_test_setup_teardown(test, turns_start, turns_end)

int main(void)
{
    uint32_t before_layers = COMMAND_VERSION_LAYERED - 1;
    const struct CMUnitTest tests[] = {
        ON_A_NODE(test_a_large_lease_is_swept_in_batches),
        ON_A_NODE(test_leases_are_swept_side_by_side),
        ON_A_NODE(test_sweeps_are_slow_while_the_store_lags),
        ON_A_NODE(test_batches_are_small_while_clients_write),
        ON_A_NODE(test_replaced_sessions_hold_up_no_deadline),
        ON_A_NODE(test_small_leases_expire_in_batches),
        ON_A_NODE(test_watches_count_as_work_of_an_entry),
        ON_A_NODE(test_clients_count_as_work_of_a_turn),
        ON_A_NODE(test_a_read_waits_only_for_earlier_entries),
        ON_A_NODE(test_heartbeats_are_logged_in_parts),
        ON_A_NODE(test_lists_of_identities_are_rare_beside_many_leases),
        ON_A_NODE(test_a_snapshot_makes_no_checkpoint_larger),
        cmocka_unit_test_prestate_setup_teardown(
            test_without_layers_checkpoints_are_delayed, turns_start, turns_end,
            &before_layers),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
