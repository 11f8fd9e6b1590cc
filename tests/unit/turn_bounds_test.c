/* turn_bounds_test.c - the work of one turn, and the work that a leader puts
 * into the log before a client's command, have limits that don't grow with the
 * number of sessions or watches. All limits are counts, on a single node. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "proto/codec.h"
#include "session/views.h"
#include "tests/lab/lab.h"
#include "tests/unit/assert_stub.h"

#define SESSIONS (10 * DUE_SESSIONS_MAX)
#define TTL_MS   2000u
#define LISTER   9u /* a connection */

static struct lab lab;
static uint64_t ids[SESSIONS]; /* of the replies since the last gather() */
static uint32_t ids_n;
/* OK answers by connection. Connection 1 expects no refusal. */
static uint32_t answers_n[LAB_CONNS_MAX];
static uint32_t busy_n;
static uint64_t sequence; /* all leases share one count */
static uint32_t devices_n;
static uint64_t group_lease;
static uint64_t saved_index;          /* of the last page of a snapshot */
static uint64_t largest_rows;         /* of a checkpoint */
static uint64_t listed[2 * SESSIONS]; /* the sessions sent to LISTER */
static uint32_t listed_n;
static uint64_t next_page;

static void answered(void *arg, raft_id node, uint64_t conn, struct bytes body)
{
    static uint8_t memory[1 << 20];
    struct arena arena;
    (void)arg;
    (void)node;
    arena_init(&arena, memory, sizeof memory);
    const Pb__ClientMessage *m = codec_decode_message(body, &arena);
    assert_non_null(m);
    answers_n[conn] += m->status == PB__STATUS__OK;
    busy_n += m->status == PB__STATUS__BUSY;
    if (conn == LISTER &&
        m->result_case == PB__CLIENT_MESSAGE__RESULT_SESSIONS) {
        for (size_t i = 0; i < m->sessions->n_sessions; i++) {
            listed[listed_n++] = m->sessions->sessions[i]->session;
        }
        next_page = m->sessions->next;
    }
    if (conn != 1) {
        return;
    }
    assert_int_equal(m->status, PB__STATUS__OK);
    if (m->result_case == PB__CLIENT_MESSAGE__RESULT_SNAPSHOT) {
        assert_false(m->snapshot->last);
        saved_index = m->snapshot->index;
    } else {
        ids[ids_n++] = m->reply->id;
    }
}

static void logged(void *arg, raft_id node, int level, const char *line)
{
    (void)arg;
    (void)node;
    (void)level;
    const char *rows = strstr(line, " rows=");
    if (strstr(line, "checkpoint index=") == line && rows != NULL) {
        largest_rows = max_u64(largest_rows, strtoull(rows + 6, NULL, 10));
    }
}

static int start(void **state)
{
    lab_init(&lab, 1,
             &(struct lab_listener){.client = answered, .log = logged});
    struct registry_limits *limits = &lab.options.registry_limits;
    limits->groups_n = limits->devices_n = limits->sessions_n = 4 * SESSIONS;
    limits->scope_extras_n = limits->session_extras_n = 4 * SESSIONS;
    limits->window_blocks_n = limits->leases_n = 4096;
    lab.options.pending_max = lab.options.bulk_entries = 8192;
    lab.options.entries_n = 16384;
    lab.options.commands_held = *state != NULL ? *(uint32_t *)*state : 0;
    lab.options.watches_max = lab.options.watches_per_connection_max = 256;
    sequence = 0;
    devices_n = 0;
    assert_true(lab_start(&lab, 1));
    lab_run(&lab, 3000);
    return 0;
}

static int end(void **state)
{
    (void)state;
    lab_fini(&lab);
    return 0;
}

static void gather(void)
{
    ids_n = 0;
    busy_n = 0;
    memset(answers_n, 0, sizeof answers_n);
    lab_gather(&lab, 1, true);
}

static void settle(void)
{
    lab_gather(&lab, 1, false);
    lab_settle(&lab);
}

static void ask(uint64_t conn, Pb__ClientRequest *request)
{
    static const uint8_t correlation[16];
    static uint64_t id;
    uint8_t body[512];
    request->version = PROTOCOL_VERSION;
    request->id = ++id;
    request->correlation_id =
        codec_binary((struct bytes){correlation, sizeof correlation});
    const size_t n = codec_encode(&request->base, body, sizeof body);
    lab_client(&lab, 1, conn, (struct bytes){body, n});
}

static void command(uint64_t lease, Pb__Command *c)
{
    Pb__ClientRequest request = PB__CLIENT_REQUEST__INIT;
    c->lease = lease;
    c->sequence = lease == 0 ? 0 : ++sequence;
    c->first_outstanding = c->sequence;
    request.op_case = PB__CLIENT_REQUEST__OP_COMMAND;
    request.command = c;
    ask(1, &request);
}

/* Returns the first lease. The others have the next ids. */
static uint64_t open_leases_for(uint32_t n, uint32_t ttl_ms)
{
    gather();
    for (uint32_t i = 0; i < n; i++) {
        const uint64_t nonce[2] = {1, ++sequence};
        Pb__OpenLease open = PB__OPEN_LEASE__INIT;
        Pb__Command c = PB__COMMAND__INIT;
        open.nonce =
            codec_binary((struct bytes){(const uint8_t *)nonce, sizeof nonce});
        open.ttl_ms = ttl_ms;
        c.op_case = PB__COMMAND__OP_OPEN_LEASE;
        c.open_lease = &open;
        command(0, &c);
    }
    settle();
    assert_int_equal(ids[n - 1], ids[0] + n - 1);
    return ids[0];
}

static uint64_t open_leases(uint32_t n)
{
    return open_leases_for(n, TTL_MS);
}

/* Asks for `n` sessions, as devices of the group ns/g. */
static void ask_sessions(uint64_t first_lease, uint32_t leases_n, uint32_t n)
{
    static const uint8_t secret[16] = {7};
    gather();
    for (uint32_t i = 0; i < n; i++) {
        char device[32];
        (void)snprintf(device, sizeof device, "d%u", devices_n++);
        Pb__Path path = PB__PATH__INIT;
        Pb__OpenSession open = PB__OPEN_SESSION__INIT;
        Pb__Command c = PB__COMMAND__INIT;
        path.namespace_ = (char *)"ns";
        path.group = (char *)"g";
        path.device = device;
        open.path = &path;
        open.tab = (char *)"t";
        open.secret = codec_binary((struct bytes){secret, sizeof secret});
        c.op_case = PB__COMMAND__OP_OPEN_SESSION;
        c.open_session = &open;
        command(first_lease + i % leases_n, &c);
    }
}

static const struct node *node(void)
{
    return lab_node(&lab, 1)->real;
}

static uint64_t detached(void)
{
    struct registry_counts counts;
    registry_counts(node_registry(node()), &counts);
    return counts.detached;
}

/* Opens sessions, and lets time pass until the first expiry is proposed. */
static void begin_expiry(uint32_t leases_n)
{
    ask_sessions(open_leases(leases_n), leases_n, SESSIONS);
    settle();
    const struct raft *raft = node_raft(node());
    const raft_index before = raft_last(raft);
    for (uint32_t ms = 0; raft_last(raft) == before; ms += 400) {
        assert_true(ms < 2 * TTL_MS);
        lab_stall(&lab, 1, 400);
    }
}

/* No more time passes, and the node gets only the turns that it asks for. Each
 * batch may add `entries_max` entries. */
static void expire_in_batches(uint32_t leases_n, uint64_t entries_max)
{
    const struct lab_node *n = lab_node(&lab, 1);
    const struct raft *raft = node_raft(node());
    begin_expiry(leases_n);
    while (detached() < SESSIONS) {
        assert_in_range(raft_last(raft) - node_applied(node()), 0, entries_max);
        if (turn_deadline_ms(node()) <= n->now_ms) {
            lab_stall(&lab, 1, 0);
        } else {
            /* With nothing in flight, it would idle while work is due. */
            assert_true(raft_last(raft) > node_applied(node()));
            assert_true(lab_write(&lab, 1));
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
    sim_store_set_lags(lab_node(&lab, 1)->store, true);
    lab_settle(&lab);
    const uint64_t first_n = detached();
    assert_in_range(first_n, 1, 2 * DUE_SESSIONS_MAX);
    lab_run(&lab, 60);
    assert_int_equal(detached() - first_n, 3 * DUE_SESSIONS_MAX);
}

static void test_small_leases_expire_in_batches(void **state)
{
    (void)state;
    expire_in_batches(SESSIONS / SWEEP_MAX, DUE_SESSIONS_MAX / SWEEP_MAX);
}

/* As many as the node takes, on connection 2. */
static void watch_everything(void)
{
    gather();
    for (uint32_t i = 0; i < lab.options.watches_max; i++) {
        Pb__Watch watch = PB__WATCH__INIT;
        Pb__ClientRequest request = PB__CLIENT_REQUEST__INIT;
        request.op_case = PB__CLIENT_REQUEST__OP_WATCH;
        request.watch = &watch;
        ask(2, &request);
    }
    settle();
}

static void test_watches_count_as_work_of_an_entry(void **state)
{
    (void)state;
    const uint64_t lease = open_leases(1);
    watch_everything();
    ask_sessions(lease, 1, 500);
    lab_gather(&lab, 1, false);
    while (ids_n == 0) {
        assert_true(lab_write(&lab, 1));
    }
    assert_in_range(ids_n, 1, 128);
    lab_settle(&lab);
    assert_int_equal(ids_n, 500);
}

/* Asks about the group ns/g, which has SESSIONS devices. */
static void ask_about_group(uint64_t conn, Pb__ClientRequest__OpCase op,
                            uint32_t n)
{
    Pb__Path path = PB__PATH__INIT;
    Pb__GetLeader leader = PB__GET_LEADER__INIT;
    Pb__GetExplain explain = PB__GET_EXPLAIN__INIT;
    Pb__GetSessions sessions = PB__GET_SESSIONS__INIT;
    Pb__GetEvents events = PB__GET_EVENTS__INIT;
    Pb__ClientRequest request = PB__CLIENT_REQUEST__INIT;
    path.namespace_ = sessions.namespace_ = (char *)"ns";
    path.group = (char *)"g";
    leader.scope = explain.scope = &path;
    sessions.consistency = PB__CONSISTENCY__STALE;
    events.from = node_applied(node()) - 1000;
    request.op_case = op;
    if (op == PB__CLIENT_REQUEST__OP_GET_LEADER) {
        request.get_leader = &leader;
    } else if (op == PB__CLIENT_REQUEST__OP_GET_EXPLAIN) {
        request.get_explain = &explain;
    } else if (op == PB__CLIENT_REQUEST__OP_GET_SESSIONS) {
        request.get_sessions = &sessions;
    } else {
        request.get_events = &events;
    }
    for (uint32_t i = 0; i < n; i++) {
        ask(conn, &request);
    }
}

static int start_with_group(void **state)
{
    (void)start(state);
    group_lease = open_leases_for(1, 60000);
    ask_sessions(group_lease, 1, SESSIONS);
    settle();
    gather();
    return 0;
}

static void test_contenders_count_as_work_of_an_explanation(void **state)
{
    (void)state;
    ask_about_group(2, PB__CLIENT_REQUEST__OP_GET_EXPLAIN, 20);
    lab_gather(&lab, 1, false);
    assert_in_range(answers_n[2], 1, 4);
    lab_settle(&lab);
    assert_int_equal(answers_n[2], 20);
}

static void test_others_pass_the_pages_of_a_client(void **state)
{
    (void)state;
    const Pb__ClientRequest__OpCase ops[] = {
        PB__CLIENT_REQUEST__OP_GET_EXPLAIN, PB__CLIENT_REQUEST__OP_GET_SESSIONS,
        PB__CLIENT_REQUEST__OP_GET_EVENTS};
    for (size_t i = 0; i < countof(ops); i++) {
        ask_about_group(2, ops[i], 50);
        ask_about_group(3, ops[i], 1);
        ask_about_group(4, PB__CLIENT_REQUEST__OP_GET_LEADER, 1);
        lab_gather(&lab, 1, false);
        assert_in_range(answers_n[2], 1, 10);
        assert_int_equal(answers_n[3], 1);
        assert_int_equal(answers_n[4], 1);
        lab_settle(&lab);
        assert_int_equal(answers_n[2], 50);
        gather();
    }
}

static void list_page(uint64_t cursor, uint32_t limit)
{
    Pb__GetSessions sessions = PB__GET_SESSIONS__INIT;
    Pb__ClientRequest request = PB__CLIENT_REQUEST__INIT;
    sessions.cursor = cursor;
    sessions.limit = limit;
    request.op_case = PB__CLIENT_REQUEST__OP_GET_SESSIONS;
    request.get_sessions = &sessions;
    ask(LISTER, &request);
    settle();
    gather();
}

static void close_session(uint64_t id)
{
    Pb__CloseSession close = PB__CLOSE_SESSION__INIT;
    Pb__Command c = PB__COMMAND__INIT;
    close.session = id;
    c.op_case = PB__COMMAND__OP_CLOSE_SESSION;
    c.close_session = &close;
    command(group_lease, &c);
    settle();
    gather();
}

/* A page that counted from the group's start would be shifted by the close. */
static void test_a_list_continues_at_its_bookmark(void **state)
{
    (void)state;
    list_page(0, 300);
    list_page(0, 100);
    const uint64_t second = next_page;
    list_page(second, 100);
    const uint64_t third = next_page;
    assert_memory_equal(listed + 300, listed, 200 * sizeof *listed);
    close_session(listed[0]);
    list_page(third, 100);
    assert_memory_equal(listed + 500, listed + 200, 100 * sizeof *listed);
    /* Without the bookmark's session, it does count. */
    close_session(listed[99]);
    list_page(second, 1);
    assert_int_equal(listed[600], listed[102]);
    /* So it does when other lists have taken the bookmark's place. */
    for (uint32_t i = 0; i < 256; i++) {
        list_page(0, 1);
    }
    list_page(third, 1);
    assert_int_equal(listed[listed_n - 1], listed[202]);
}

static void test_a_cursor_suits_old_nodes(void **state)
{
    (void)state;
    list_page(0, 4);
    assert_int_equal((uint32_t)next_page, 4);
}

static void test_one_client_cannot_take_all_room_for_pages(void **state)
{
    (void)state;
    const uint32_t room = lab.options.reads_max;
    ask_about_group(2, PB__CLIENT_REQUEST__OP_GET_SESSIONS, room + 7);
    ask_about_group(3, PB__CLIENT_REQUEST__OP_GET_SESSIONS, 100);
    settle();
    assert_int_equal(answers_n[2], room);
    assert_int_equal(busy_n, 7);
    assert_int_equal(answers_n[3], 100);
}

static void test_pages_end_with_their_connection_or_time(void **state)
{
    (void)state;
    ask_about_group(2, PB__CLIENT_REQUEST__OP_GET_EXPLAIN, 50);
    ask_about_group(3, PB__CLIENT_REQUEST__OP_GET_EXPLAIN, 50);
    lab_gather(&lab, 1, false);
    const uint32_t before_n = answers_n[2];
    lab_client_close(&lab, 1, 2);
    const uint32_t in_time_n = answers_n[3];
    lab_stall(&lab, 1, 5001);
    lab_settle(&lab);
    assert_int_equal(answers_n[2], before_n);
    assert_int_equal(answers_n[3], in_time_n);
    assert_int_equal(busy_n, 50 - in_time_n);
}

static void test_pages_end_when_the_rules_change(void **state)
{
    (void)state;
    Pb__ChangeAccess change = PB__CHANGE_ACCESS__INIT;
    Pb__Command c = PB__COMMAND__INIT;
    change.change = PB__ACCESS_CHANGE__ACCESS_ADD_IDENTITY;
    change.name = change.certificate = (char *)"new";
    c.op_case = PB__COMMAND__OP_CHANGE_ACCESS;
    c.change_access = &change;
    ask_about_group(2, PB__CLIENT_REQUEST__OP_GET_EVENTS, 50);
    ask_about_group(3, PB__CLIENT_REQUEST__OP_GET_EXPLAIN, 50);
    command(group_lease, &c);
    lab_gather(&lab, 1, false);
    while (ids_n == 0) {
        assert_true(lab_write(&lab, 1));
    }
    const uint32_t before_n = answers_n[2] + answers_n[3];
    lab_settle(&lab);
    assert_in_range(before_n, 1, 40);
    assert_int_equal(busy_n, 100 - before_n);
}

static void test_clients_count_as_work_of_a_turn(void **state)
{
    (void)state;
    const struct lab_node *node = lab_node(&lab, 1);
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

/* One after the other, each lease would make the store write all pages of rows
 * again. */
static void test_leases_are_swept_side_by_side(void **state)
{
    (void)state;
    ask_sessions(open_leases(2), 2, SESSIONS);
    settle();
    while (detached() == 0) {
        if (!lab_write(&lab, 1)) {
            lab_stall(&lab, 1, 400);
        }
    }
    uint32_t swept_n[2] = {0};
    for (uint32_t i = 0; i < SESSIONS; i++) {
        struct session_view session;
        assert_int_equal(
            registry_session(node_registry(node()), ids[i], &session),
            BATON_OK);
        swept_n[i % 2] += session.detached;
    }
    assert_in_range(swept_n[0], 1, DUE_SESSIONS_MAX / 2);
    assert_int_equal(swept_n[1], swept_n[0]);
}

/* With the settings of `lab.options`. */
static void restart(void)
{
    lab_crash(&lab, 1);
    assert_true(lab_start(&lab, 1));
    while (raft_role_now(node_raft(node())) != RAFT_LEADER) {
        lab_stall(&lab, 1, 100);
        lab_settle(&lab);
    }
}

static void test_heartbeats_are_logged_in_parts(void **state)
{
    (void)state;
    const uint32_t entries_n = 5;
    uint64_t firsts[5];
    lab.options.registry_limits.leases_n = 2 * entries_n * TOUCHED_MAX;
    restart();
    for (uint32_t i = 0; i < entries_n; i++) {
        firsts[i] = open_leases_for(TOUCHED_MAX, 60000);
    }
    for (uint32_t i = 0; i < entries_n; i++) {
        gather();
        for (uint32_t k = 0; k < TOUCHED_MAX; k++) {
            Pb__Renew renew = PB__RENEW__INIT;
            Pb__ClientRequest request = PB__CLIENT_REQUEST__INIT;
            renew.lease = firsts[i] + k;
            request.op_case = PB__CLIENT_REQUEST__OP_RENEW;
            request.renew = &renew;
            ask(2, &request);
        }
        settle();
    }
    const struct raft *raft = node_raft(node());
    const raft_index end = raft_last(raft) + entries_n;
    for (uint32_t ms = 0; raft_last(raft) < end; ms += 200) {
        const raft_index before = raft_last(raft);
        assert_true(ms < 5000);
        lab_stall(&lab, 1, 200);
        assert_in_range(raft_last(raft) - before, 0, 2);
        lab_settle(&lab);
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
    saved_index = 0;
    ask(1, &request);
    lab_settle(&lab);
    return saved_index;
}

/* Opens sessions while a snapshot is saved, and some more after that. */
static void open_beside_a_save(size_t backlog_bytes)
{
    struct registry_counts counts;
    lab.options.backlog_bytes = backlog_bytes;
    lab.options.checkpoint_entries = CHECKPOINT_ENTRIES;
    lab.options.log_keep_entries = 0;
    lab.options.log_level = 3;
    restart();
    const uint64_t lease = open_leases_for(1, 60000);
    ask_sessions(lease, 1, SESSIONS / 2);
    settle();
    const uint64_t pinned = save_page(0);
    largest_rows = 0;
    ask_sessions(lease, 1, SESSIONS);
    settle();
    assert_int_equal(save_page(pinned), pinned);
    assert_int_equal(raft_first(node_raft(node())), pinned + 1);
    lab_client_close(&lab, 1, 1);
    lab_settle(&lab);
    ask_sessions(lease, 1, CHECKPOINT_ENTRIES);
    settle();
    lab_run(&lab, 300);
    assert_true(raft_first(node_raft(node())) + CHECKPOINT_ENTRIES >
                node_applied(node()));
    restart(); /* compares the stored rows with their hash */
    registry_counts(node_registry(node()), &counts);
    assert_int_equal(counts.sessions, devices_n);
}

static void test_a_crowd_of_watches_lags_behind_a_sweep(void **state)
{
    (void)state;
    Pb__CloseLease close = PB__CLOSE_LEASE__INIT;
    Pb__Command c = PB__COMMAND__INIT;
    close.detach = true;
    c.op_case = PB__COMMAND__OP_CLOSE_LEASE;
    c.close_lease = &close;
    lab.options.bulk_entries = 128;
    restart();
    const uint64_t lease = open_leases_for(1, 60000);
    ask_sessions(lease, 1, DUE_SESSIONS_MAX);
    settle();
    watch_everything();
    const raft_index before = node_applied(node());
    gather();
    command(lease, &c);
    lab_gather(&lab, 1, false);
    for (uint32_t i = 0; detached() < DUE_SESSIONS_MAX; i++) {
        assert_true(i < 10);
        if (!lab_write(&lab, 1)) {
            lab_stall(&lab, 1, 0);
        }
    }
    const uint32_t early_n = answers_n[2];
    lab_settle(&lab);
    assert_in_range(early_n, 1, answers_n[2] - 1);
    assert_int_equal(answers_n[2],
                     lab.options.watches_max * (node_applied(node()) - before));
}

static void list_identities(uint32_t times_n)
{
    Pb__GetAccess get = PB__GET_ACCESS__INIT;
    Pb__ClientRequest request = PB__CLIENT_REQUEST__INIT;
    get.all = true;
    request.op_case = PB__CLIENT_REQUEST__OP_GET_ACCESS;
    request.get_access = &get;
    gather();
    for (uint32_t i = 0; i < times_n; i++) {
        ask(2, &request);
    }
    settle();
}

static void test_lists_of_identities_are_rare_beside_many_leases(void **state)
{
    (void)state;
    lab.options.registry_limits.leases_n = 40000;
    restart();
    list_identities(5);
    assert_int_equal(answers_n[2], 5);
    for (uint32_t i = 0; i < 4; i++) {
        (void)open_leases_for(4096, 60000);
    }
    for (uint32_t i = 0; i < 2; i++) {
        list_identities(5);
        assert_int_equal(answers_n[2], 1);
        assert_int_equal(busy_n, 4);
        lab_run(&lab, 100);
    }
}

static void test_a_snapshot_makes_no_checkpoint_larger(void **state)
{
    (void)state;
    open_beside_a_save(lab.options.backlog_bytes);
    assert_in_range(largest_rows, 1, CHECKPOINT_ROWS_MAX);
}

static void test_a_full_backlog_delays_checkpoints(void **state)
{
    (void)state;
    open_beside_a_save(20000);
    assert_true(largest_rows > SESSIONS);
}

#define ON_A_NODE(test) cmocka_unit_test_setup_teardown(test, start, end)
#define ON_A_GROUP(test)                                                       \
    cmocka_unit_test_setup_teardown(test, start_with_group, end)

int main(void)
{
    const struct CMUnitTest tests[] = {
        ON_A_NODE(test_a_large_lease_is_swept_in_batches),
        ON_A_NODE(test_leases_are_swept_side_by_side),
        ON_A_NODE(test_sweeps_are_slow_while_the_store_lags),
        ON_A_NODE(test_small_leases_expire_in_batches),
        ON_A_NODE(test_watches_count_as_work_of_an_entry),
        ON_A_NODE(test_a_crowd_of_watches_lags_behind_a_sweep),
        ON_A_GROUP(test_contenders_count_as_work_of_an_explanation),
        ON_A_GROUP(test_others_pass_the_pages_of_a_client),
        ON_A_GROUP(test_a_list_continues_at_its_bookmark),
        cmocka_unit_test_prestate_setup_teardown(test_a_cursor_suits_old_nodes,
                                                 start_with_group, end,
                                                 &(uint32_t){5}),
        ON_A_GROUP(test_one_client_cannot_take_all_room_for_pages),
        ON_A_GROUP(test_pages_end_with_their_connection_or_time),
        ON_A_GROUP(test_pages_end_when_the_rules_change),
        ON_A_NODE(test_clients_count_as_work_of_a_turn),
        ON_A_NODE(test_heartbeats_are_logged_in_parts),
        ON_A_NODE(test_lists_of_identities_are_rare_beside_many_leases),
        ON_A_NODE(test_a_snapshot_makes_no_checkpoint_larger),
        ON_A_NODE(test_a_full_backlog_delays_checkpoints),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
