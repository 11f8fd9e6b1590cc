/* node_queue_test.c - commands in bulk wait outside the log, and other requests
 * pass them. On a single node, whose disk writes when the test says so. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>

#include <cmocka.h>

#include "proto/codec.h"
#include "session/access/access.h"
#include "tests/lab/lab.h"
#include "tests/unit/assert_stub.h"

#define CONNS_N    4u
#define MANY_N     4200u /* connections, in one test */
#define BULK_N     100u
#define FEW_N      8u /* of a connection, which aren't bulk */
#define TIMEOUT_MS 800u

static struct lab lab;
static struct client {
    uint64_t lease;
    uint64_t asked_n;
    uint64_t last_id; /* of the last command that was answered */
    uint32_t done_n;
    uint32_t refused_n;
    uint32_t busy_n;
    uint32_t renewed_n;
} clients[MANY_N + 1];

static void answered(void *arg, raft_id node, uint64_t conn, struct bytes body)
{
    static uint8_t memory[1 << 20];
    struct client *c = &clients[conn];
    struct arena arena;
    (void)arg;
    (void)node;
    arena_init(&arena, memory, sizeof memory);
    const Pb__ClientMessage *m = codec_decode_message(body, &arena);
    assert_non_null(m);
    if (m->status != PB__STATUS__OK) {
        c->refused_n++;
        c->busy_n += m->status == PB__STATUS__BUSY;
    } else if (m->result_case == PB__CLIENT_MESSAGE__RESULT_RENEW) {
        c->renewed_n++;
    } else if (m->result_case == PB__CLIENT_MESSAGE__RESULT_WATCH) {
        return;
    } else if (c->lease == 0) {
        c->lease = m->reply->id;
    } else {
        assert_true(m->id > c->last_id);
        c->last_id = m->id;
        c->done_n++;
    }
}

static void ask(uint64_t conn, Pb__ClientRequest *request)
{
    static const uint8_t correlation[16];
    uint8_t body[512];
    request->version = PROTOCOL_VERSION;
    request->id = ++clients[conn].asked_n;
    request->timeout_ms = TIMEOUT_MS;
    request->correlation_id =
        codec_binary((struct bytes){correlation, sizeof correlation});
    const size_t n = codec_encode(&request->base, body, sizeof body);
    lab_client(&lab, 1, conn, (struct bytes){body, n});
}

static void command(uint64_t conn, Pb__Command *c)
{
    Pb__ClientRequest request = PB__CLIENT_REQUEST__INIT;
    c->lease = clients[conn].lease;
    c->sequence = c->lease == 0 ? 0 : clients[conn].asked_n;
    c->first_outstanding = c->lease != 0;
    request.op_case = PB__CLIENT_REQUEST__OP_COMMAND;
    request.command = c;
    ask(conn, &request);
}

static void open_sessions(uint64_t conn, uint32_t n)
{
    static const uint8_t secret[16] = {7};
    lab_gather(&lab, 1, true);
    for (uint32_t i = 0; i < n; i++) {
        char tab[32];
        (void)snprintf(tab, sizeof tab, "t%u-%u", (unsigned)conn,
                       (unsigned)clients[conn].asked_n);
        Pb__Path path = PB__PATH__INIT;
        Pb__OpenSession open = PB__OPEN_SESSION__INIT;
        Pb__Command c = PB__COMMAND__INIT;
        path.namespace_ = path.group = path.device = (char *)"a";
        open.path = &path;
        open.tab = tab;
        open.secret = codec_binary((struct bytes){secret, sizeof secret});
        c.op_case = PB__COMMAND__OP_OPEN_SESSION;
        c.open_session = &open;
        command(conn, &c);
    }
    lab_gather(&lab, 1, false);
}

static void start_nodes(uint32_t nodes_n, uint32_t pending_max)
{
    lab_init(&lab, nodes_n, &(struct lab_listener){.client = answered});
    lab.options.registry_limits.sessions_n = 4096;
    lab.options.registry_limits.session_extras_n = 4096;
    lab.options.pending_max = pending_max;
    lab.options.entries_n = pending_max;
    lab.options.bulk_entries = BULK_N;
    lab.options.watches_max = lab.options.watches_per_connection_max = 256;
    for (raft_id id = 1; id <= nodes_n; id++) {
        assert_true(lab_start(&lab, id));
    }
    lab_run(&lab, nodes_n == 1 ? 1500 : 5000);
    for (uint64_t conn = 1; conn < CONNS_N; conn++) {
        const uint8_t nonce[16] = {(uint8_t)conn};
        Pb__OpenLease open = PB__OPEN_LEASE__INIT;
        Pb__Command c = PB__COMMAND__INIT;
        open.nonce = codec_binary((struct bytes){nonce, sizeof nonce});
        open.ttl_ms = 10000;
        c.op_case = PB__COMMAND__OP_OPEN_LEASE;
        c.open_lease = &open;
        clients[conn] = (struct client){.lease = 0};
        command(conn, &c);
    }
    lab_settle(&lab);
}

static int start(void **state)
{
    (void)state;
    start_nodes(1, 1024);
    return 0;
}

static int end(void **state)
{
    (void)state;
    lab_fini(&lab);
    return 0;
}

static uint64_t unapplied_n(void)
{
    const struct node *node = lab_node(&lab, 1)->real;
    return raft_last(node_raft(node)) - node_applied(node);
}

/* Lets the disk write until the connection has so many answers. */
static void until_done(uint64_t conn, uint32_t n)
{
    while (clients[conn].done_n < n) {
        assert_in_range(unapplied_n(), 0, BULK_N + 2 * FEW_N);
        lab_stall(&lab, 1, 0);
        assert_true(lab_write(&lab, 1));
    }
}

static void test_others_pass_the_bulk(void **state)
{
    (void)state;
    Pb__Renew renew = PB__RENEW__INIT;
    Pb__ClientRequest request = PB__CLIENT_REQUEST__INIT;
    open_sessions(1, 800);
    assert_int_equal(unapplied_n(), BULK_N + FEW_N);
    renew.lease = clients[1].lease;
    request.op_case = PB__CLIENT_REQUEST__OP_RENEW;
    request.renew = &renew;
    ask(1, &request);
    open_sessions(2, 1);
    until_done(2, 1);
    assert_int_equal(clients[1].renewed_n, 1);
    assert_in_range(clients[1].done_n, 1, BULK_N + FEW_N);
    until_done(1, 400);
    lab_stall(&lab, 1, 0);
    assert_int_equal(unapplied_n(), (BULK_N + 5) / 6);
    lab_settle(&lab);
    assert_int_equal(clients[1].done_n, 800);
}

static void watch_often(const char *namespace_name)
{
    Pb__Watch watch = PB__WATCH__INIT;
    Pb__ClientRequest request = PB__CLIENT_REQUEST__INIT;
    watch.namespace_ = (char *)(uintptr_t)namespace_name;
    request.op_case = PB__CLIENT_REQUEST__OP_WATCH;
    request.watch = &watch;
    for (uint32_t i = 0; i < 11 * 8; i++) {
        ask(2, &request);
    }
}

static void test_watched_commands_count_as_several(void **state)
{
    (void)state;
    watch_often("elsewhere");
    open_sessions(1, 200);
    assert_int_equal(unapplied_n(), BULK_N + FEW_N);
    lab_settle(&lab);
    watch_often("a");
    open_sessions(1, 200);
    assert_int_equal(unapplied_n(), (BULK_N + 11) / 12 + FEW_N);
    lab_settle(&lab);
    lab_client_close(&lab, 1, 2);
    open_sessions(1, 200);
    assert_int_equal(unapplied_n(), BULK_N + FEW_N);
}

static void test_bulk_waits_while_the_store_lags(void **state)
{
    (void)state;
    const struct lab_node *n = lab_node(&lab, 1);
    sim_store_set_lags(n->store, true);
    lab_stall(&lab, 1, 0);
    open_sessions(1, 100);
    open_sessions(2, 1);
    lab_settle(&lab);
    assert_int_equal(clients[1].done_n, FEW_N);
    assert_int_equal(clients[2].done_n, 1);
    assert_in_range(turn_deadline_ms(n->real) - n->now_ms, 1, 2);
    lab_run(&lab, 510);
    assert_int_equal(clients[1].done_n, FEW_N + 2);
    sim_store_set_lags(n->store, false);
    lab_run(&lab, LAB_STEP_MS);
    assert_int_equal(clients[1].done_n, 100);
}

static void test_and_while_those_of_both_followers_do(void **state)
{
    (void)state;
    start_nodes(3, 1024);
    sim_store_set_lags(lab_node(&lab, 2)->store, true);
    lab_run(&lab, 300);
    open_sessions(1, 100);
    lab_settle(&lab);
    assert_int_equal(clients[1].done_n, 100);
    sim_store_set_lags(lab_node(&lab, 3)->store, true);
    lab_run(&lab, 300);
    open_sessions(2, 100);
    lab_settle(&lab);
    assert_int_equal(clients[2].done_n, FEW_N);
    sim_store_set_lags(lab_node(&lab, 2)->store, false);
    lab_run(&lab, 200);
    assert_int_equal(clients[2].done_n, 100);
}

static void test_queues_take_turns(void **state)
{
    (void)state;
    open_sessions(1, 700);
    open_sessions(2, 200);
    until_done(2, 200);
    assert_in_range(clients[1].done_n, 200, 500);
    lab_settle(&lab);
    assert_int_equal(clients[1].done_n, 700);
}

/* The numbers of the last connections equal those of the first, modulo 4,096.
 */
static void test_each_of_thousands_of_connections_has_a_queue(void **state)
{
    (void)state;
    const uint32_t last_n = 3;
    start_nodes(1, 8192);
    for (uint64_t conn = 1; conn <= MANY_N; conn++) {
        clients[conn].lease = clients[1].lease;
        clients[conn].asked_n = 1;
        open_sessions(conn, 1);
    }
    assert_int_equal(unapplied_n(), MANY_N);
    for (uint64_t conn = MANY_N; conn > MANY_N - last_n; conn--) {
        open_sessions(conn, 200);
    }
    assert_int_equal(unapplied_n(), MANY_N + last_n * (FEW_N - 1) + BULK_N);
    lab_settle(&lab);
    assert_int_equal(clients[MANY_N].done_n, 201);
    assert_int_equal(clients[MANY_N - last_n + 1].done_n, 201);
}

static void test_a_costly_read_passes_its_connections_bulk(void **state)
{
    (void)state;
    Pb__GetSessions get = PB__GET_SESSIONS__INIT;
    Pb__ClientRequest request = PB__CLIENT_REQUEST__INIT;
    get.consistency = PB__CONSISTENCY__STALE;
    request.op_case = PB__CLIENT_REQUEST__OP_GET_SESSIONS;
    request.get_sessions = &get;
    open_sessions(1, 300);
    ask(1, &request);
    assert_int_equal(clients[1].last_id, request.id);
}

static void test_queued_commands_count_as_pending(void **state)
{
    (void)state;
    /* One connection leaves a 33rd for the others. */
    open_sessions(1, 1024);
    assert_int_equal(clients[1].refused_n, 31);
    open_sessions(2, 31 + 5);
    assert_int_equal(clients[2].refused_n, 5);
    open_sessions(3, 1);
    lab_settle(&lab);
    assert_int_equal(clients[2].done_n, 31);
    assert_int_equal(clients[3].done_n, 1);
}

static void test_a_closed_connection_loses_its_queue(void **state)
{
    (void)state;
    for (uint64_t conn = 1; conn < CONNS_N; conn++) {
        open_sessions(conn, 200);
    }
    lab_client_close(&lab, 1, 3);
    lab_client_close(&lab, 1, 1);
    open_sessions(3, 100);
    lab_settle(&lab);
    assert_int_equal(clients[1].done_n, BULK_N + FEW_N);
    assert_int_equal(clients[2].done_n, 200);
    assert_int_equal(clients[3].done_n, FEW_N + 100);
}

static void test_late_commands_are_refused(void **state)
{
    (void)state;
    open_sessions(1, 300);
    sim_store_set_lags(lab_node(&lab, 1)->store, true);
    lab_stall(&lab, 1, 400);
    open_sessions(1, 10);
    lab_stall(&lab, 1, TIMEOUT_MS / 4 * 3 - 400);
    assert_int_equal(unapplied_n(), BULK_N + FEW_N + 1);
    assert_int_equal(clients[1].busy_n, 300 - unapplied_n());
    sim_store_set_lags(lab_node(&lab, 1)->store, false);
    lab_stall(&lab, 1, 0);
    lab_settle(&lab);
    assert_int_equal(clients[1].last_id, clients[1].asked_n);
}

static void test_slow_commits_leave_a_least_rate(void **state)
{
    (void)state;
    open_sessions(1, 900);
    lab_stall(&lab, 1, 249);
    assert_int_equal(unapplied_n(), BULK_N + FEW_N);
    lab_stall(&lab, 1, 1);
    assert_int_equal(unapplied_n(), BULK_N + FEW_N + 256);
    lab_stall(&lab, 1, 20);
    assert_int_equal(unapplied_n(), BULK_N + FEW_N + 256 + 20 * 10);
}

static void test_repeats_of_queued_commands_are_dropped(void **state)
{
    (void)state;
    const raft_index before = node_applied(lab_node(&lab, 1)->real);
    open_sessions(1, 300);
    clients[1].asked_n -= 100;
    open_sessions(1, 110);
    lab_settle(&lab);
    assert_int_equal(clients[1].done_n, 310);
    assert_int_equal(clients[1].refused_n, 0);
    assert_int_equal(node_applied(lab_node(&lab, 1)->real), before + 310);
}

static void authenticate(uint64_t conn, const char *token)
{
    Pb__Authenticate shown = PB__AUTHENTICATE__INIT;
    Pb__ClientRequest request = PB__CLIENT_REQUEST__INIT;
    shown.token = codec_binary(codec_text(token));
    request.op_case = PB__CLIENT_REQUEST__OP_AUTHENTICATE;
    request.authenticate = &shown;
    ask(conn, &request);
}

static void give_token(Pb__AccessChange how, const char *token)
{
    struct credential credential = {.has_token = false};
    Pb__ChangeAccess change = PB__CHANGE_ACCESS__INIT;
    Pb__Command c = PB__COMMAND__INIT;
    credential_set_token(&credential, codec_text(token));
    change.change = how;
    change.name = (char *)"relay";
    change.token_hash =
        codec_binary((struct bytes){credential.token_hash, TOKEN_HASH_BYTES});
    c.op_case = PB__COMMAND__OP_CHANGE_ACCESS;
    c.change_access = &change;
    command(2, &c);
    lab_settle(&lab);
    assert_int_equal(clients[2].refused_n, 0);
}

static void test_only_another_identity_flushes_the_queue(void **state)
{
    (void)state;
    give_token(PB__ACCESS_CHANGE__ACCESS_ADD_IDENTITY, "older");
    give_token(PB__ACCESS_CHANGE__ACCESS_ADD_TOKEN, "newer");
    authenticate(1, "older");
    open_sessions(1, 300);
    authenticate(1, "newer");
    assert_int_equal(unapplied_n(), BULK_N + FEW_N);
    authenticate(1, "other");
    assert_int_equal(unapplied_n(), 300);
}

static void test_a_stopping_node_answers_its_queues(void **state)
{
    (void)state;
    open_sessions(1, 500);
    lab_stop(&lab, 1);
    lab_settle(&lab);
    assert_int_equal(clients[1].done_n, BULK_N + FEW_N);
    assert_int_equal(clients[1].refused_n, 500 - BULK_N - FEW_N);
}

#define ON_A_NODE(test) cmocka_unit_test_setup_teardown(test, start, end)

int main(void)
{
    const struct CMUnitTest tests[] = {
        ON_A_NODE(test_others_pass_the_bulk),
        ON_A_NODE(test_queues_take_turns),
        ON_A_NODE(test_bulk_waits_while_the_store_lags),
        cmocka_unit_test_teardown(test_and_while_those_of_both_followers_do,
                                  end),
        ON_A_NODE(test_watched_commands_count_as_several),
        cmocka_unit_test_teardown(
            test_each_of_thousands_of_connections_has_a_queue, end),
        ON_A_NODE(test_a_costly_read_passes_its_connections_bulk),
        ON_A_NODE(test_queued_commands_count_as_pending),
        ON_A_NODE(test_a_closed_connection_loses_its_queue),
        ON_A_NODE(test_late_commands_are_refused),
        ON_A_NODE(test_slow_commits_leave_a_least_rate),
        ON_A_NODE(test_repeats_of_queued_commands_are_dropped),
        ON_A_NODE(test_only_another_identity_flushes_the_queue),
        ON_A_NODE(test_a_stopping_node_answers_its_queues),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
