/* node_http_test.c - tests the HTTP routes of a node that leads alone: parsing,
 * answers and refusals. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "tests/unit/assert_stub.h"
#include "tests/unit/node/node_http_rig.h"

static void test_before_a_leader(void **state)
{
    (void)state;
    assert_int_equal(get("/healthz"), 200);
    assert_string_equal(rig->body, "ok\n");
    assert_int_equal(get("/readyz"), 503);
    assert_string_equal(rig->body, "not ready: no leader is known\n");
    assert_int_equal(get("/v1/leader/ns/g"), 503);
    assert_true(has("\"error\":\"NOT_LEADER\""));
    assert_false(has("\"leader")); /* without a leader, there is no address */
    /* Requests that need no leader are still answered. */
    assert_int_equal(get("/v1/leader/ns/g?consistency=stale"), 404);
    assert_true(has("\"consistency\":\"stale\""));
    assert_int_equal(get("/status"), 200);
    assert_int_equal(get("/metrics"), 200);
}

static void test_pages(void **state)
{
    (void)state;
    run(3000);
    assert_int_equal(get("/readyz"), 200);
    assert_string_equal(rig->body, "ready\n");
    assert_int_equal(get("/status"), 200);
    assert_true(has("\"role\":\"leader\""));
    assert_int_equal(rig->body[0], '{');
    assert_int_equal(get("/metrics"), 200);
    assert_true(has("# TYPE "));
    assert_true(has("# HELP "));
}

static void test_unknown_paths(void **state)
{
    (void)state;
    const char *const paths[] = {
        "",
        "/",
        "/v1",
        "/v1/leader",
        "/v1/sessions",
        "/metricsx",
        "healthz",
        "/v2/leader/a/b",
        "/V1/leader/a/b",
    };
    for (size_t i = 0; i < countof(paths); i++) {
        assert_int_equal(get(paths[i]), 404);
        assert_true(has("/v1/leader/NAMESPACE/GROUP[/DEVICE]"));
    }
    assert_int_equal(get("/healthz?x=1"), 200);
}

static void test_malformed(void **state)
{
    (void)state;
    static char long_name[64 + 3 * NAME_BYTES_MAX];
    static const char *const paths[] = {
        "/v1/leader/",       "/v1/leader/ns",       "/v1/leader/ns/",
        "/v1/leader//g",     "/v1/leader/ns/g/d/t", "/v1/leader/ns/g/d/t/u",
        "/v1/leader/ns/g/",  "/v1/leader/ns/%",     "/v1/leader/ns/%4",
        "/v1/leader/ns/%4g", "/v1/leader/ns/%g4",   "/v1/leader/ns/%00",
        "/v1/sessions/",     "/v1/sessions/ns/g/d",
    };
    static const struct {
        const char *path;
        const char *message;
    } names[] = {
        {"/v1/leader/ns/a%2Fb", "The group's name has '/' at byte 2"},
        {"/v1/leader/ns/a%0ab", "name has U+000A (a control character) at"},
        {"/v1/leader/ns/%ff", "name has malformed UTF-8 at byte 1"},
        {"/v1/leader/ns/%c3", "name has malformed UTF-8 at byte 1"},
        {"/v1/leader/ns/g/d%e2%80%8b",
         "The device's name has U+200B ZERO WIDTH SPACE at byte 2"},
        {"/v1/sessions/n%c2%ads", "The namespace has U+00AD SOFT HYPHEN at"},
        {"/v1/sessions/%0a", "The namespace is malformed"},
    };
    for (size_t i = 0; i < countof(paths); i++) {
        if (get(paths[i]) != 400) {
            fail_msg("%s: %u", paths[i], rig->status);
        }
        assert_true(
            has("{\"error\":\"INVALID\",\"message\":\"expected GET /v1/"));
    }
    for (size_t i = 0; i < countof(names); i++) {
        assert_int_equal(get(names[i].path), 400);
        assert_true(has(names[i].message));
    }
    (void)snprintf(long_name, sizeof long_name, "/v1/sessions/");
    memset(long_name + strlen(long_name), 'x', NAME_BYTES_MAX + 1);
    assert_int_equal(get(long_name), 400);
}

/* Each refusal must name the parameter and the expected values. A misspelled
 * parameter must never be ignored. */
static void test_parameters(void **state)
{
    (void)state;
    static const struct {
        const char *path;
        const char *message;
    } table[] = {
        {"leader/ns/g?stale", "there is no parameter \\\"stale\\\" here: "
                              "expected consistency"},
        {"leader/ns/g?stale=", "there is no parameter \\\"stale\\\" here"},
        {"leader/ns/g?stale=maybe", "there is no parameter \\\"stale\\\""},
        {"leader/ns/g??", "there is no parameter \\\"?\\\" here"},
        {"leader/ns/g?%zz=1", "malformed parameter: expected two hex digits"},
        {"leader/ns/g?consistency=%4", "malformed parameter"},
        {"leader/ns/g?consistency=st+ale", "got \\\"st+ale\\\""},
        {"leader/ns/g?=1", "there is no parameter \\\"\\\" here"},
        {"leader/ns/g?limit=1", "there is no parameter \\\"limit\\\" here"},
        {"leader/ns/g?cursor=1", "there is no parameter \\\"cursor\\\" here"},
        {"leader/ns/g?consistency=none",
         "consistency: expected linearizable, stale or lease, got "
         "\\\"none\\\"\""},
        {"leader/ns/g?consistency=STALE", "got \\\"STALE\\\""},
        {"leader/ns/g?consistency=", "got \\\"\\\""},
        {"leader/ns/g?consistency", "got \\\"\\\""},
        {"leader/ns/g?consistency=stale&consistency=stale",
         "consistency is given twice: expected it once"},
        {"sessions/ns?stale=1",
         "there is no parameter \\\"stale\\\" here: "
         "expected consistency, cursor, limit or contenders"},
        {"sessions/ns?consistency=1", "consistency: expected "},
        {"sessions/ns?cursor", "cursor: expected a whole number, `next` of "
                               "the page before, got \\\"\\\""},
        {"sessions/ns?cursor=-1", "got \\\"-1\\\""},
        {"sessions/ns?cursor=18446744073709551616", "cursor: expected"},
        {"sessions/ns?limit=", "limit: expected a whole number up to "
                               "4294967295, got \\\"\\\""},
        {"sessions/ns?limit=4294967296", "got \\\"4294967296\\\""},
        {"sessions/ns?limit=1x", "got \\\"1x\\\""},
        {"sessions/ns?limit=1&cursor=0&limit=1", "limit is given twice"},
    };
    run(3000);
    for (size_t i = 0; i < countof(table); i++) {
        char path[128];
        (void)snprintf(path, sizeof path, "/v1/%s", table[i].path);
        if (get(path) != 400 || !has("\"error\":\"INVALID\"") ||
            !has(table[i].message)) {
            fail_msg("%s: %u %s", path, rig->status, rig->body);
        }
    }
    assert_int_equal(get("/v1/sessions/ns?"), 200);
    assert_int_equal(get("/v1/sessions/ns?&consistency=stale&"), 200);
    assert_int_equal(get("/v1/sessions/ns?c%6Fnsistency=st%61le"), 200);
    assert_int_equal(get("/v1/sessions/ns?&&limit=1&&cursor=0&"), 200);
    /* Health checks may add a parameter to bypass caches. */
    assert_int_equal(get("/readyz?nocache=1"), 200);
    assert_int_equal(get("/status?x"), 200);
    assert_int_equal(get("/metrics?x="), 200);
}

static void test_leader(void **state)
{
    (void)state;
    char want[64];
    run(3000);
    uint64_t lease = open_lease();
    uint64_t session = open_session(lease, "acme/ann \xc3\xa9/lap top/t1");
    assert_int_equal(get("/v1/leader/acme/ann%20%C3%a9"), 200);
    assert_true(has("\"scope\":\"acme/ann \xc3\xa9\""));
    assert_true(has("\"device\":\"lap top\""));
    assert_true(has("\"tab\":\"t1\""));
    assert_true(has("\"relay\":\"relay-1\""));
    assert_true(has("\"consistency\":\"linearizable\""));
    (void)snprintf(want, sizeof want, "\"session\":\"%llu\"",
                   (unsigned long long)session);
    assert_true(has(want));
    assert_int_equal(get("/v1/leader/acme/ann%20%C3%A9/lap%20top"), 200);
    assert_true(has("\"scope\":\"acme/ann \xc3\xa9/lap top\""));
    assert_true(has(want));
    assert_int_equal(get("/v1/leader/acme/nobody"), 404);
    assert_true(has("\"error\":\"NOT_FOUND\""));
    assert_int_equal(get("/v1/leader/acme/ann%20%C3%A9?consistency=stale"),
                     200);
    assert_true(has("\"consistency\":\"stale\""));
    /* Each part of the path is decoded exactly once. */
    static const char *const names[][2] = {
        {".", "."}, {"..", "%2e%2E"}, {"g+", "g+"}, {"%2f", "%252f"}};
    for (size_t i = 0; i < countof(names); i++) {
        char text[64];
        (void)snprintf(text, sizeof text, "acme/%s/d/t1", names[i][0]);
        (void)open_session(lease, text);
        (void)snprintf(text, sizeof text, "/v1/leader/acme/%s", names[i][1]);
        assert_int_equal(get(text), 200);
        (void)snprintf(text, sizeof text, "\"scope\":\"acme/%s\"", names[i][0]);
        assert_true(has(text));
    }
    assert_int_equal(get("/v1/leader/acme/g%20"), 404);
    /* The request asks for a read under a quorum lease. That is switched off,
     * so the node asks a majority. */
    assert_int_equal(get("/v1/leader/acme/ann%20%C3%A9?consistency=lease"),
                     200);
    assert_true(has("\"consistency\":\"linearizable\""));
}

static uint32_t count(const char *text)
{
    uint32_t n = 0;
    for (const char *at = strstr(rig->body, text); at != NULL;
         at = strstr(at + 1, text)) {
        n++;
    }
    return n;
}

static void test_sessions(void **state)
{
    (void)state;
    char path[128];
    uint32_t total = 0;
    uint32_t pages = 0;
    uint64_t cursor = 0;
    run(3000);
    uint64_t lease = open_lease();
    for (uint32_t i = 0; i < 11; i++) {
        (void)snprintf(path, sizeof path, "%s/g%u/d/t%u", i < 9 ? "a" : "b",
                       i % 3, i);
        (void)open_session(lease, path);
    }
    assert_int_equal(get("/v1/sessions/a"), 200);
    assert_int_equal(count("\"session\":"), 9);
    assert_true(has("\"next\":\"0\""));
    assert_int_equal(get("/v1/sessions/a/g1"), 200);
    assert_int_equal(count("\"session\":"), 3);
    assert_int_equal(count("\"group\":\"a/g1\""), 3);
    assert_int_equal(get("/v1/sessions/b"), 200);
    assert_int_equal(count("\"session\":"), 2);
    assert_int_equal(get("/v1/sessions/c"), 200);
    assert_true(has("\"sessions\":[]"));
    /* The pages end, and contain each session once. */
    do {
        (void)snprintf(path, sizeof path, "/v1/sessions/a?limit=2&cursor=%llu",
                       (unsigned long long)cursor);
        assert_int_equal(get(path), 200);
        assert_true(count("\"session\":") <= 2);
        total += count("\"session\":");
        const char *next = strstr(rig->body, "\"next\":\"");
        assert_non_null(next);
        cursor = strtoull(next + 8, NULL, 10);
        pages++;
    } while (cursor != 0 && pages < 20);
    assert_int_equal(total, 9);
    assert_true(pages <= 6);
    /* An invalid cursor gives an empty last page. */
    assert_int_equal(get("/v1/sessions/a?cursor=9223372036854775807"), 200);
}

/* Requests a list of 300 sessions up to `n` times, while the turn accepts
 * input. Returns the number of requests. */
static uint32_t ask_for_lists(const char *path, uint32_t n)
{
    uint32_t asked = 0;
    begin_turn();
    for (; asked < n && turn_takes_more(rig->node); asked++) {
        const struct transport_input input = {.type = TRANSPORT_HTTP,
                                              .conn = asked + 1,
                                              .body = codec_text(path)};
        turn_input(rig->node, &input);
    }
    turn_end(rig->node);
    return asked;
}

/* Opens 300 sessions in ten groups. Returns their lease. */
static uint64_t open_many(void)
{
    char path[64];
    run(3000);
    uint64_t lease = open_lease();
    for (uint32_t i = 0; i < 300; i++) {
        (void)snprintf(path, sizeof path, "a/g%u/d/t%u", i % 10, i);
        (void)open_session(lease, path);
    }
    return lease;
}

/* Continues after the first turn until `n` requests are answered. */
static void answer_in_turns(uint32_t n, uint64_t bytes_max)
{
    for (uint32_t answered = rig->answers; answered < n;
         answered += rig->answers) {
        assert_true(turn_deadline_ms(rig->node) <= rig->place->now_ms);
        turn(NULL);
        assert_in_range(rig->answers_bytes, 1, bytes_max);
    }
}

/* Heartbeats are sent at the end of a turn, so a turn must end in time whatever
 * clients request. */
static void test_a_turn_limits_its_cost(void **state)
{
    (void)state;
    (void)open_many();
    assert_int_equal(get("/v1/sessions/a?consistency=stale"), 200);
    uint64_t list_bytes = rig->answers_bytes;
    const uint64_t bound = (1 << 20) + list_bytes;
    assert_true(60 * list_bytes > bound);

    assert_int_equal(ask_for_lists("/v1/sessions/a?consistency=stale", 1000),
                     1000);
    assert_in_range(rig->answers_bytes, bound / 2, bound);
    answer_in_turns(1000, bound);

    /* The limit for cheap requests doesn't change. */
    assert_int_equal(ask_for_lists("/healthz", 2000), 1024);

    /* Requests that wait for a round are all due at the same time. */
    assert_int_equal(ask_for_lists("/v1/sessions/a", 60), 60);
    answer_in_turns(60, bound);
}

/* The client reconnects after a change of leader. It resumes its lease's watch
 * from an early revision, and renews. */
static void come_back(uint64_t conn, uint64_t lease)
{
    Pb__Watch watch = PB__WATCH__INIT;
    watch.lease = lease;
    watch.from = 1;
    Pb__ClientRequest request = PB__CLIENT_REQUEST__INIT;
    request.id = 2;
    request.op_case = PB__CLIENT_REQUEST__OP_WATCH;
    request.watch = &watch;
    const struct transport_input watches = frame_of(conn, &request);
    turn_input(rig->node, &watches);
    Pb__Renew renew = PB__RENEW__INIT;
    renew.lease = lease;
    renew.number = 1;
    request.id = 3;
    request.op_case = PB__CLIENT_REQUEST__OP_RENEW;
    request.renew = &renew;
    const struct transport_input renews = frame_of(conn, &request);
    turn_input(rig->node, &renews);
}

/* A renewal is answered after all news of the client's roles. Many clients with
 * a long history to search must not delay heartbeats. */
static void test_a_turn_limits_its_search(void **state)
{
    (void)state;
    const uint64_t lease = open_many();
    uint64_t conn = 10;
    begin_turn();
    while (conn < 70 && turn_takes_more(rig->node)) {
        come_back(conn++, lease);
    }
    turn_end(rig->node);
    assert_in_range(conn, 15, 30);
}

/* Proposes a session as an older leader would, without checking its name. */
static void propose_older(uint64_t lease, const char *text)
{
    raft_index index = 0;
    Pb__Command *c = open_command(text);
    c->version = COMMAND_VERSION;
    c->lease = lease;
    c->sequence = ++rig->sequence;
    begin_turn();
    assert_int_equal(node_propose_command(rig->node, c, &index), BATON_OK);
    turn_end(rig->node);
    run(50);
}

/* The last session with an old name ends while other sessions join its group.
 * These must end up in the same group, whatever the order of entries. */
static void test_an_older_name_ends(void **state)
{
    (void)state;
    run(3000);
    const uint64_t lease = open_lease();
    propose_older(lease, "ns/g /d/t");
    assert_int_equal(get("/v1/sessions/ns"), 200);
    assert_true(has("\"group\":\"ns/g \""));
    Pb__Command c = PB__COMMAND__INIT;
    Pb__CloseSession m = PB__CLOSE_SESSION__INIT;
    m.session =
        (uint64_t)strtoull(strstr(rig->body, "\"session\":\"") + 11, NULL, 10);
    c.op_case = PB__COMMAND__OP_CLOSE_SESSION;
    c.close_session = &m;
    ask(lease, &c);
    while (sim_store_write(rig->place->store)) {
    }
    /* The close is applied in the turn that receives this request, so the
     * request still goes to the old group. */
    ask(lease, open_command("ns/g/e/t"));
    ask(lease, open_command("ns/g/f/t"));
    const uint32_t status = rig->client_status;
    run(50);
    if (status == PB__STATUS__BUSY) {
        ask(lease, open_command("ns/g/f/t"));
        run(50);
    }
    assert_int_equal(get("/v1/sessions/ns"), 200);
    const char *first = strstr(rig->body, "\"group\":\"");
    const char *second = strstr(first + 1, "\"group\":\"");
    assert_non_null(second);
    assert_memory_equal(first, second, strlen("\"group\":\"ns/g \""));
}

static void test_the_overview_has_the_last_hour(void **state)
{
    (void)state;
    run(3000);
    const uint64_t lease = open_lease();
    for (int i = 0; i < 60; i++) {
        char name[32];
        (void)snprintf(name, sizeof name, "ns/g%d/d/t", i);
        (void)open_session(lease, name);
    }
    run(TREND_SAMPLE_MS);
    assert_int_equal(get("/overview?samples=1"), 200);
    assert_int_equal(count("\"span_ms\""), 1);
    assert_int_equal(count("\"sessions\":60,\"batons\":120"), 1);
    assert_int_equal(count("\"kind\":\"GRANTED\"") +
                         count("\"kind\":\"SESSION_OPENED\""),
                     RECENT_EVENTS_MAX);
    assert_int_not_equal(count("\"group\":\"g59\""), 0);

    /* A stall of a whole sample would be recorded as an outage. */
    for (uint32_t i = 0; i < 5 * (TREND_SAMPLES + 10); i++) {
        lab_stall(&rig->lab, 1, TREND_SAMPLE_MS / 5);
        lab_settle(&rig->lab);
    }
    assert_int_equal(get("/overview?samples=99999999999"), 200);
    assert_int_equal(count("\"span_ms\":5000,"), TREND_SAMPLES);
    const char *oldest = strstr(rig->body, "\"samples\":[{\"number\":");
    assert_non_null(oldest);
    assert_true(strtoul(strchr(oldest + 12, ':') + 1, NULL, 10) >= 10);
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, make_rig, drop_rig)
    const struct CMUnitTest tests[] = {
        TEST(test_before_a_leader),
        TEST(test_pages),
        TEST(test_unknown_paths),
        TEST(test_malformed),
        TEST(test_parameters),
        TEST(test_leader),
        TEST(test_sessions),
        TEST(test_the_overview_has_the_last_hour),
        TEST(test_an_older_name_ends),
        TEST(test_a_turn_limits_its_cost),
        TEST(test_a_turn_limits_its_search),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
