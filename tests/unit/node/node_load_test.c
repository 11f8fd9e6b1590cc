/* node_load_test.c - a follower loads a snapshot. From some size on, a thread
 * reads its rows, and its watches go elsewhere first. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "proto/codec.h"
#include "tests/lab/lab.h"
#include "tests/unit/assert_stub.h"

#define LARGE_N   22000u /* sessions */
#define SMALL_N   4000u
#define AT_ONCE_N 2000u
#define WATCHER   2u /* a connection to the follower */

static struct lab lab;
static raft_id leader;
static raft_id follower;
static uint64_t lease;
static uint64_t sequence;
static bool installed;
static bool watcher_left;
static char last_words[256];

static void answered(void *arg, raft_id node, uint64_t conn, struct bytes body)
{
    static uint8_t memory[1 << 20];
    struct arena arena;
    (void)arg;
    (void)node;
    arena_init(&arena, memory, sizeof memory);
    const Pb__ClientMessage *m = codec_decode_message(body, &arena);
    assert_int_equal(m->status, PB__STATUS__OK);
    lease = conn != WATCHER && lease == 0 ? m->reply->id : lease;
}

static void closed(void *arg, raft_id node, uint64_t conn, const char *why)
{
    (void)arg;
    (void)why;
    assert_int_equal(conn, WATCHER);
    assert_true(node_applied(lab_node(&lab, node)->real) < SMALL_N);
    watcher_left = true;
}

static void logged(void *arg, raft_id node, int level, const char *line)
{
    (void)arg;
    (void)node;
    (void)level;
    installed = installed || strstr(line, "snapshot_installed") == line;
}

static void ended(void *arg, raft_id node, const char *why)
{
    (void)arg;
    assert_int_equal(node, follower);
    (void)snprintf(last_words, sizeof last_words, "%s", why);
}

static void ask(raft_id node, uint64_t conn, Pb__ClientRequest request)
{
    static const uint8_t correlation[16];
    uint8_t body[512];
    request.version = PROTOCOL_VERSION;
    request.id = sequence + 1;
    request.correlation_id =
        codec_binary((struct bytes){correlation, sizeof correlation});
    const size_t n = codec_encode(&request.base, body, sizeof body);
    lab_client(&lab, node, conn, (struct bytes){body, n});
}

static void command(Pb__Command c)
{
    Pb__ClientRequest request = PB__CLIENT_REQUEST__INIT;
    c.lease = lease;
    c.first_outstanding = c.sequence = lease == 0 ? 0 : ++sequence;
    request.op_case = PB__CLIENT_REQUEST__OP_COMMAND;
    request.command = &c;
    ask(leader, 1, request);
}

/* A device's sessions and a group's devices are far apart among the rows. */
static void open_session(uint32_t i)
{
    static const uint8_t secret[16] = {7};
    char names[3][16];
    (void)snprintf(names[0], sizeof names[0], "g%u", i % 1000);
    (void)snprintf(names[1], sizeof names[1], "d%u", i % 3000);
    (void)snprintf(names[2], sizeof names[2], "t%u", i);
    Pb__Path path = PB__PATH__INIT;
    Pb__OpenSession open = PB__OPEN_SESSION__INIT;
    Pb__Command c = PB__COMMAND__INIT;
    path.namespace_ = (char *)"ns";
    path.group = names[0];
    path.device = names[1];
    open.path = &path;
    open.tab = names[2];
    open.secret = codec_binary((struct bytes){secret, sizeof secret});
    c.op_case = PB__COMMAND__OP_OPEN_SESSION;
    c.open_session = &open;
    command(c);
}

static int start(void **state)
{
    (void)state;
    lab_init(&lab, 3,
             &(struct lab_listener){.log = logged,
                                    .client = answered,
                                    .closed = closed,
                                    .ended = ended});
    struct registry_limits *limits = &lab.options.registry_limits;
    limits->groups_n = limits->devices_n = limits->sessions_n = 3 * LARGE_N;
    limits->scope_extras_n = limits->session_extras_n = 3 * LARGE_N;
    lab.options.pending_max = lab.options.bulk_entries = 8192;
    lab.options.entries_n = 16384;
    lab.options.checkpoint_entries = lab.options.log_keep_entries = 500;
    lease = sequence = leader = 0;
    installed = watcher_left = false;
    last_words[0] = 0;
    for (raft_id id = 1; id <= 3; id++) {
        assert_true(lab_start(&lab, id));
    }
    lab_run(&lab, 3000);
    leader = raft_leader(node_raft(lab_node(&lab, 1)->real));
    follower = leader % 3 + 1;
    return 0;
}

static int end(void **state)
{
    (void)state;
    lab_fini(&lab);
    return 0;
}

/* The follower is away while the sessions open, and returns with a watch. */
static void miss_sessions(uint32_t n, uint32_t capacity_percent)
{
    static const uint8_t nonce[16] = {1};
    Pb__OpenLease open = PB__OPEN_LEASE__INIT;
    Pb__Command c = PB__COMMAND__INIT;
    Pb__Watch watch = PB__WATCH__INIT;
    Pb__ClientRequest request = PB__CLIENT_REQUEST__INIT;
    lab_crash(&lab, follower);
    open.nonce = codec_binary((struct bytes){nonce, sizeof nonce});
    open.ttl_ms = 60000;
    c.op_case = PB__COMMAND__OP_OPEN_LEASE;
    c.open_lease = &open;
    command(c);
    lab_settle(&lab);
    for (uint32_t i = 0; i < n;) {
        lab_gather(&lab, leader, true);
        do {
            open_session(i++);
        } while (i % AT_ONCE_N != 0);
        lab_gather(&lab, leader, false);
        lab_settle(&lab);
    }
    lab.options.registry_limits.capacity_percent = capacity_percent;
    assert_true(lab_start(&lab, follower));
    watch.namespace_ = (char *)"elsewhere";
    request.op_case = PB__CLIENT_REQUEST__OP_WATCH;
    request.watch = &watch;
    ask(follower, WATCHER, request);
    lab_settle(&lab);
    /* The snapshot waits until the leader has stored its last checkpoint. */
    for (uint32_t i = 0; i < 10 && !installed && last_words[0] == 0; i++) {
        lab_stall(&lab, leader, 250);
        lab_settle(&lab);
    }
}

/* node_check() has looked at every object. */
static void assert_has_sessions(uint32_t n)
{
    struct registry_counts counts;
    const struct node *node = lab_node(&lab, follower)->real;
    assert_true(installed);
    registry_counts(node_registry(node), &counts);
    assert_int_equal(counts.sessions, n);
    assert_int_equal(node_applied(node),
                     node_applied(lab_node(&lab, leader)->real));
}

static void test_a_small_snapshot_keeps_the_watches(void **state)
{
    (void)state;
    miss_sessions(SMALL_N, 100);
    assert_has_sessions(SMALL_N);
    assert_false(watcher_left);
}

static void test_a_large_one_sends_them_away_first(void **state)
{
    (void)state;
    miss_sessions(LARGE_N, 100);
    assert_has_sessions(LARGE_N);
    assert_true(watcher_left);
}

static void test_a_load_can_end_before_its_rows(void **state)
{
    (void)state;
    miss_sessions(LARGE_N, 10);
    assert_non_null(strstr(last_words, "capacity-percent = 10"));
}

#define ON_NODES(test) cmocka_unit_test_setup_teardown(test, start, end)

int main(void)
{
    const struct CMUnitTest tests[] = {
        ON_NODES(test_a_small_snapshot_keeps_the_watches),
        ON_NODES(test_a_large_one_sends_them_away_first),
        ON_NODES(test_a_load_can_end_before_its_rows),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
