/* node_follower_test.c - reads that wait while leaders or rules change. Node 1
 * leads at first, and has the client. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "proto/codec.h"
#include "tests/lab/lab.h"
#include "tests/unit/assert_stub.h"

#define LEADER   "/v1/leader/ns/g"
#define SESSIONS "/v1/sessions/ns"

static struct lab lab;
static struct {
    uint32_t answers_n; /* by HTTP */
    uint32_t status;
    char body[1024];
    Pb__Status client_status;
    uint64_t lease;
    uint64_t sequence;
} seen;

static void on_http(void *arg, uint64_t ticket, uint32_t status,
                    struct bytes body)
{
    (void)arg;
    (void)ticket;
    seen.answers_n++;
    seen.status = status;
    (void)snprintf(seen.body, sizeof seen.body, "%.*s", (int)body.n,
                   (const char *)body.data);
}

static void on_client(void *arg, raft_id node, uint64_t conn, struct bytes body)
{
    static uint8_t memory[1 << 16];
    struct arena arena;
    (void)arg;
    (void)node;
    (void)conn;
    arena_init(&arena, memory, sizeof memory);
    const Pb__ClientMessage *m = codec_decode_message(body, &arena);
    assert_non_null(m);
    seen.client_status = m->status;
    seen.lease = seen.lease != 0 ? seen.lease : m->reply->id;
}

static void order(Pb__Command *command)
{
    static const uint8_t correlation[16];
    uint8_t body[1024];
    Pb__ClientRequest request = PB__CLIENT_REQUEST__INIT;
    command->lease = seen.lease;
    command->sequence = seen.lease == 0 ? 0 : ++seen.sequence;
    request.version = PROTOCOL_VERSION;
    request.correlation_id = codec_binary((struct bytes){correlation, 16});
    request.op_case = PB__CLIENT_REQUEST__OP_COMMAND;
    request.command = command;
    const size_t n = codec_encode(&request.base, body, sizeof body);
    seen.client_status = PB__STATUS__UNKNOWN;
    lab_client(&lab, 1, 1, (struct bytes){body, n});
}

/* Commits what was ordered, while the frames for node 2 wait. */
static void commit_without_node_2(void)
{
    while (lab_write(&lab, 1) || lab_write(&lab, 3) ||
           lab_deliver(&lab, 1, 3) || lab_deliver(&lab, 3, 1)) {
    }
    assert_int_equal(seen.client_status, PB__STATUS__OK);
}

static void open_session(void)
{
    static const uint8_t secret[16] = {7};
    Pb__Path path = PB__PATH__INIT;
    path.namespace_ = (char *)"ns";
    path.group = (char *)"g";
    path.device = (char *)"laptop";
    Pb__OpenSession session = PB__OPEN_SESSION__INIT;
    session.path = &path;
    session.tab = (char *)"tab";
    session.secret = codec_binary((struct bytes){secret, sizeof secret});
    Pb__Command command = PB__COMMAND__INIT;
    command.op_case = PB__COMMAND__OP_OPEN_SESSION;
    command.open_session = &session;
    order(&command);
    commit_without_node_2();
}

static void enable_access_control(void)
{
    static char *admin = (char *)"admin";
    Pb__ChangeAccess change = PB__CHANGE_ACCESS__INIT;
    Pb__Command command = PB__COMMAND__INIT;
    command.op_case = PB__COMMAND__OP_CHANGE_ACCESS;
    command.change_access = &change;
    change.change = PB__ACCESS_CHANGE__ACCESS_ADD_IDENTITY;
    change.name = change.certificate = admin;
    change.roles = &admin;
    change.n_roles = 1;
    order(&command);
    commit_without_node_2();
    pb__change_access__init(&change);
    change.change = PB__ACCESS_CHANGE__ACCESS_ENABLE;
    order(&command);
    commit_without_node_2();
}

static int start(void **state)
{
    static const uint8_t nonce[16] = {1};
    (void)state;
    memset(&seen, 0, sizeof seen);
    lab_init(&lab, 3,
             &(struct lab_listener){.client = on_client, .http = on_http});
    lab.commands = COMMAND_VERSION;
    for (raft_id id = 1; id <= 3; id++) {
        assert_true(lab_start(&lab, id));
    }
    lab_settle(&lab);
    lab_tick(&lab, 1, 2000);
    lab_run(&lab, 300);
    lab_give(&lab, 1,
             (struct transport_input){.type = TRANSPORT_CLIENT_OPEN,
                                      .conn = 1,
                                      .body = codec_text("admin")});
    Pb__OpenLease lease = PB__OPEN_LEASE__INIT;
    lease.nonce = codec_binary((struct bytes){nonce, sizeof nonce});
    lease.ttl_ms = 600000;
    Pb__Command command = PB__COMMAND__INIT;
    command.op_case = PB__COMMAND__OP_OPEN_LEASE;
    command.open_lease = &lease;
    order(&command);
    lab_settle(&lab);
    return 0;
}

static int end(void **state)
{
    (void)state;
    lab_fini(&lab);
    return 0;
}

static void get(raft_id node, const char *path)
{
    lab_give(&lab, node,
             (struct transport_input){
                 .type = TRANSPORT_HTTP, .conn = 1, .body = codec_text(path)});
}

static void expect(uint32_t answers_n, uint32_t status, const char *text)
{
    assert_int_equal(seen.answers_n, answers_n);
    assert_int_equal(seen.status, status);
    assert_non_null(strstr(seen.body, text));
}

static void test_a_follower_waits_for_its_entries(void **state)
{
    (void)state;
    open_session();
    while (lab_lose(&lab, 1, 2)) {
    }
    get(2, LEADER);
    lab_settle(&lab);
    assert_int_equal(seen.answers_n, 0);
    lab_run(&lab, 500);
    expect(1, 200, "laptop");
}

static void test_requests_share_a_question(void **state)
{
    (void)state;
    for (int i = 0; i < 10; i++) {
        get(2, LEADER);
    }
    assert_int_equal(lab_frames(&lab, 2, 1), 1);
    lab_settle(&lab);
    expect(10, 404, "NOT_FOUND");
}

/* The leader's answer is older than the second request. */
static void test_an_answer_confirms_no_later_request(void **state)
{
    (void)state;
    get(2, LEADER);
    while (lab_deliver(&lab, 2, 1) || lab_deliver(&lab, 1, 3) ||
           lab_deliver(&lab, 3, 1)) {
    }
    open_session();
    get(2, LEADER);
    lab_settle(&lab);
    expect(2, 200, "laptop");
}

static void test_a_lost_question_is_repeated(void **state)
{
    (void)state;
    get(2, LEADER);
    assert_true(lab_lose(&lab, 2, 1));
    lab_run(&lab, 200);
    expect(1, 404, "NOT_FOUND");
}

/* One of the two nodes becomes the leader, and the other asks that one. */
static void test_requests_outlast_an_election(void **state)
{
    (void)state;
    open_session();
    lab_crash(&lab, 1);
    get(2, LEADER);
    get(3, SESSIONS);
    get(2, SESSIONS);
    lab_run(&lab, 2900);
    expect(3, 200, "laptop");
}

static void test_a_deposed_leader_asks_its_successor(void **state)
{
    (void)state;
    open_session();
    lab.cut[1][2] = lab.cut[2][1] = lab.cut[1][3] = lab.cut[3][1] = true;
    lab_settle(&lab);
    get(1, LEADER);
    lab_run(&lab, 2500);
    assert_int_equal(seen.answers_n, 0);
    memset(lab.cut, 0, sizeof lab.cut);
    lab_run(&lab, 300);
    expect(1, 200, "laptop");
}

static void test_a_lone_node_says_so(void **state)
{
    (void)state;
    lab_crash(&lab, 1);
    lab_crash(&lab, 3);
    get(2, LEADER);
    lab_run(&lab, 3100);
    expect(1, 503, "NO_QUORUM");
    get(2, SESSIONS);
    expect(2, 503, "NO_QUORUM");
}

/* Node 2 takes the requests before it knows of access control. */
static void test_new_rules_hide_names(void **state)
{
    (void)state;
    enable_access_control();
    open_session();
    get(2, LEADER);
    lab_gather(&lab, 2, true);
    get(2, "/v1/state/ns/g");
    get(2, SESSIONS);
    lab_gather(&lab, 2, false);
    assert_int_equal(seen.answers_n, 0);
    while (seen.answers_n < 3) {
        assert_true(lab_deliver(&lab, 0, 0) || lab_write(&lab, 2));
        assert_true(seen.answers_n == 0 || seen.status == 403);
    }
}

/* Node 2's cluster time stands still, as it does while a node is down. */
static void test_a_follower_shows_no_expired_key(void **state)
{
    (void)state;
    Pb__Path group = PB__PATH__INIT;
    group.namespace_ = (char *)"ns";
    group.group = (char *)"g";
    Pb__PutKey put = PB__PUT_KEY__INIT;
    put.group = &group;
    put.key = (char *)"k";
    put.ttl_ms = 1000;
    Pb__Command command = PB__COMMAND__INIT;
    command.op_case = PB__COMMAND__OP_PUT_KEY;
    command.put_key = &put;
    order(&command);
    lab_settle(&lab);
    get(2, "/v1/state/ns/g/k");
    lab_settle(&lab);
    expect(1, 200, "\"k\"");
    /* The expiry can't commit yet. */
    lab_node(&lab, 1)->held = lab_node(&lab, 2)->held = true;
    for (int i = 0; i < 12; i++) {
        lab_tick(&lab, 1, 100);
        lab_settle(&lab);
    }
    get(2, "/v1/state/ns/g/k");
    for (int i = 0; i < 20 && lab_deliver(&lab, 0, 0); i++) {
    }
    assert_int_equal(seen.answers_n, 1);
    lab_node(&lab, 1)->held = lab_node(&lab, 2)->held = false;
    lab_run(&lab, 300);
    expect(2, 404, "NOT_FOUND");
}

#define TEST(test) cmocka_unit_test_setup_teardown(test, start, end)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_a_follower_waits_for_its_entries),
        TEST(test_requests_share_a_question),
        TEST(test_an_answer_confirms_no_later_request),
        TEST(test_a_lost_question_is_repeated),
        TEST(test_requests_outlast_an_election),
        TEST(test_a_deposed_leader_asks_its_successor),
        TEST(test_a_lone_node_says_so),
        TEST(test_a_follower_shows_no_expired_key),
        TEST(test_new_rules_hide_names),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
