/* client_watch_test.c - tests how libbaton keeps watches going: on other nodes,
 * and for slow programs. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "client/client.h"
#include "client/events.h"
#include "client/loop.h"
#include "client/system.h"
#include "tests/unit/assert_stub.h"
#include "tests/unit/client/client_kit.h"
#include "transport/dial.h"

#define ROWS 64u

/* Returns the number of events that the program hasn't fetched. */
static uint32_t waiting(void)
{
    (void)pthread_mutex_lock(&client->lock);
    const uint32_t n = client->events.n;
    (void)pthread_mutex_unlock(&client->lock);
    return n;
}

static void batch(struct fake *f, uint64_t revision)
{
    Pb__Event event = PB__EVENT__INIT;
    Pb__Event *events[] = {&event};
    event.kind = PB__EVENT_KIND__GRANTED;
    event.revision = revision;
    event.namespace_ = (char *)"acme";
    event.group = (char *)"alice";
    event.session = 1;
    event.group_scope = true;
    Pb__EventBatch one = PB__EVENT_BATCH__INIT;
    Pb__EventBatch *batches[] = {&one};
    one.revision = revision;
    one.events = events;
    one.n_events = 1;
    Pb__WatchPart part = PB__WATCH_PART__INIT;
    part.batches = batches;
    part.n_batches = 1;
    fake_tell(f, &part);
}

static void a_watch_goes_on_elsewhere(void **state)
{
    (void)state;
    struct baton_watch w = {.tag = 5, .namespace_name = "acme", .from = 100};
    assert_int_equal(baton_watch(client, &w), BATON_OK);
    AWAIT(fakes[0].watch_id != 0);
    assert_int_equal(fakes[0].watch_from, 100);
    batch(&fakes[0], 100);
    batch(&fakes[0], 104);
    struct baton_event e = fakes_await(BATON_WATCH_EVENT, 5);
    assert_int_equal(e.revision, 100);
    assert_string_equal(e.kind, "GRANTED");
    assert_string_equal(e.scope, "acme/alice");
    e = fakes_await(BATON_WATCH_EVENT, 5);
    assert_int_equal(e.revision, 104);
    fake_close(&fakes[0]);
    AWAIT(fakes[1].watch_id != 0);
    /* The watch resumes after the last event. The client drops an event that
     * the new node repeats. */
    assert_int_equal(fakes[1].watch_from, 105);
    batch(&fakes[1], 104);
    batch(&fakes[1], 105);
    e = fakes_await(BATON_WATCH_EVENT, 5);
    assert_int_equal(e.revision, 105);
}

/* The node leaves the connection open, so only its goodbye can move the
 * watch. */
static void a_goodbye_moves_a_watch(void **state)
{
    (void)state;
    Pb__Goodbye goodbye = PB__GOODBYE__INIT;
    Pb__ClientMessage m = PB__CLIENT_MESSAGE__INIT;
    struct baton_watch w = {.tag = 5, .namespace_name = "acme", .from = 100};
    assert_int_equal(baton_watch(client, &w), BATON_OK);
    AWAIT(fakes[0].watch_id != 0);
    goodbye.reason = (char *)"this node loads a snapshot";
    m.result_case = PB__CLIENT_MESSAGE__RESULT_GOODBYE;
    m.goodbye = &goodbye;
    fake_answer(&fakes[0], fakes[0].watch_conn, &m);
    AWAIT(fakes[1].watch_id != 0);
    assert_int_equal(fakes[1].watch_from, 100);
}

/* The node's proof is newer than the watch's, but older than its warning. */
static void a_watch_does_not_return_to_a_node_that_is_behind(void **state)
{
    (void)state;
    struct fake *f = &fakes[0];
    struct baton_watch w = {.tag = 5, .namespace_name = "acme", .from = 100};
    f->holds = PB__CLIENT_REQUEST__OP_GET_ACCESS;
    assert_int_equal(baton_watch(client, &w), BATON_OK);
    AWAIT(f->held.id != 0);
    Pb__ClientMessage proof = PB__CLIENT_MESSAGE__INIT;
    proof.id = f->held.id;
    const uint64_t probed_ms = client_now_ms();
    AWAIT(client_now_ms() > probed_ms);

    Pb__WatchPart part = PB__WATCH_PART__INIT;
    const uint64_t first_id = f->watch_id;
    part.lagging = true;
    fake_tell(f, &part);
    AWAIT(f->watch_id != first_id || fakes[1].watch_id != 0);

    fake_answer(f, f->held.conn, &proof);
    part.lagging = false;
    part.alone = true;
    fake_tell(f, &part);
    AWAIT(fakes[1].watch_id != 0);
}

/* The first node refuses watches, for example because it keeps out of the
 * cluster. The client has no other connection yet. */
static void a_watch_that_is_refused_is_asked_for_elsewhere(void **state)
{
    (void)state;
    fakes[0].no_watches = BATON_UNAVAILABLE;
    struct baton_watch w = {.tag = 5, .namespace_name = "acme", .from = 100};
    assert_int_equal(baton_watch(client, &w), BATON_OK);
    AWAIT(fakes[1].watch_id != 0);
    assert_int_equal(fakes[1].watch_from, 100);
}

static void a_compacted_watch_starts_over(void **state)
{
    (void)state;
    struct baton_watch w = {.tag = 5, .namespace_name = "acme", .from = 3};
    assert_int_equal(baton_watch(client, &w), BATON_OK);
    AWAIT(fakes[0].watch_id != 0);
    struct seen s = {.conn = fakes[0].watch_conn, .id = fakes[0].watch_id};
    uint64_t first = fakes[0].watch_id;
    fake_refuse(&fakes[0], &s, BATON_COMPACTED);
    /* Another node may keep more history. */
    AWAIT(fakes[1].watch_id != 0);
    assert_int_equal(fakes[1].watch_from, 3);
    s = (struct seen){.conn = fakes[1].watch_conn, .id = fakes[1].watch_id};
    uint64_t second = fakes[1].watch_id;
    fake_refuse(&fakes[1], &s, BATON_COMPACTED);
    (void)fakes_await(BATON_WATCH_RESET, 5);
    AWAIT(fakes[0].watch_id != first || fakes[1].watch_id != second);
    assert_int_equal(fakes[fakes[0].watch_id == first].watch_from, 0);
}

static void tell_rows(struct fake *f, uint64_t first, bool synced)
{
    Pb__SessionInfo row[ROWS];
    Pb__SessionInfo *rows[ROWS];
    for (uint64_t i = 0; i < ROWS; i++) {
        row[i] = (Pb__SessionInfo)PB__SESSION_INFO__INIT;
        row[i].session = first + i;
        row[i].namespace_ = (char *)"acme";
        row[i].group = (char *)"g";
        row[i].device = (char *)"d";
        row[i].tab = (char *)"t";
        rows[i] = &row[i];
    }
    Pb__WatchPart part = PB__WATCH_PART__INIT;
    part.sessions = rows;
    part.n_sessions = ROWS;
    part.synced = synced;
    part.revision = 1000000;
    fake_tell(f, &part);
}

/* The state is larger than the queue of events, and the program fetches none.
 * It must still arrive completely, and only once. */
static void a_slow_program_gets_all_of_the_state(void **state)
{
    (void)state;
    struct baton_watch w = {.tag = 5, .namespace_name = "acme"};
    assert_int_equal(baton_watch(client, &w), BATON_OK);
    AWAIT(fakes[0].watch_id != 0);
    const uint64_t id = fakes[0].watch_id;
    const uint64_t parts = EVENTS_QUEUED_MAX / ROWS + 10;
    for (uint64_t i = 0; i < parts; i++) {
        tell_rows(&fakes[0], 1 + i * ROWS, false);
        AWAIT(waiting() == (i + 1) * ROWS);
    }
    /* The answer to this query comes after the client has handled the rows. */
    struct baton_query q = {.scope = {"acme", "alice", NULL}};
    const struct baton_call call = {.tag = 6};
    assert_int_equal(baton_leader(client, &call, &q, NULL), BATON_OK);
    AWAIT(waiting() == parts * ROWS + 1);
    assert_int_equal(fake_count(&fakes[0], PB__CLIENT_REQUEST__OP_UNWATCH), 0);
    assert_int_equal(fakes[0].watch_id, id);
    tell_rows(&fakes[0], 1 + parts * ROWS, true);
    /* From here on, the client may pause the watch and resume it later. */
    AWAIT(fake_count(&fakes[0], PB__CLIENT_REQUEST__OP_UNWATCH) == 1);
    struct baton_event e;
    uint64_t next = 1;
    while (next <= (parts + 1) * ROWS) {
        assert_true(baton_poll(client, 0, &e));
        if (e.type != BATON_DONE) {
            assert_int_equal(e.type, BATON_WATCH_SESSION);
            assert_int_equal(e.session, next++);
        }
    }
    (void)fakes_await(BATON_WATCH_SYNCED, 5);
    AWAIT(fakes[0].watch_id != id);
    assert_int_equal(fakes[0].watch_from, 1000001);
    assert_false(baton_poll(client, 0, &e));
}

static void *do_nothing(void *arg)
{
    return arg;
}

/* Ends the loop's thread, so that the test can take its steps. */
static void take_over_the_loop(void)
{
    (void)pthread_mutex_lock(&client->lock);
    client->stopping = true;
    (void)pthread_mutex_unlock(&client->lock);
    link_loop_wake(client->loop);
    assert_int_equal(pthread_join(client->thread, NULL), 0);
    assert_int_equal(pthread_create(&client->thread, NULL, do_nothing, NULL),
                     0);
    client->stopping = false;
}

/* Returns true if the loop would now wait for the program. */
static bool take_a_step(void)
{
    link_loop_wait(client->loop, 0);
    return loop_take(client);
}

static void take_without_a_pause(uint32_t until_n)
{
    AWAIT((assert_false(take_a_step()), waiting() == until_n));
}

static void a_state_is_read_in_steps(void **state)
{
    (void)state;
    struct baton_watch w = {.tag = 5, .namespace_name = "acme"};
    assert_int_equal(baton_watch(client, &w), BATON_OK);
    AWAIT(fakes[0].watch_id != 0);
    take_over_the_loop();
    const uint32_t rows_n = EVENTS_AHEAD + 8 * EVENTS_STEP;
    /* A step spans turns, however few rows arrive in each. */
    for (uint32_t i = 0; i < rows_n; i += ROWS) {
        tell_rows(&fakes[0], 1 + i, false);
        if (i + ROWS < EVENTS_AHEAD) {
            take_without_a_pause(i + ROWS);
        }
    }
    AWAIT(take_a_step());
    assert_int_equal(waiting(), EVENTS_AHEAD);
    (void)pthread_mutex_lock(&client->lock);
    events_await_fetching(client);
    (void)pthread_mutex_unlock(&client->lock);
    AWAIT(take_a_step());
    assert_int_equal(waiting(), EVENTS_AHEAD + 2 * ROWS);
    /* A call's answer is behind all rows. */
    struct baton_query q = {.scope = {"acme", "alice", NULL}};
    const struct baton_call call = {.tag = 6};
    assert_int_equal(baton_leader(client, &call, &q, NULL), BATON_OK);
    take_without_a_pause(rows_n);
}

static void a_refused_watch_ends(void **state)
{
    (void)state;
    struct baton_watch w = {.tag = 5, .namespace_name = "acme", .from = 3};
    assert_int_equal(baton_watch(client, &w), BATON_OK);
    AWAIT(fakes[0].watch_id != 0);
    struct seen s = {.conn = fakes[0].watch_conn, .id = fakes[0].watch_id};
    fake_refuse(&fakes[0], &s, BATON_LIMIT);
    struct baton_event e = fakes_await(BATON_WATCH_FAILED, 5);
    assert_int_equal(e.status, BATON_LIMIT);
    assert_int_equal(baton_unwatch(client, 5), BATON_NOT_FOUND);
}

/* Released programs know no such type of event. */
static void a_programs_watch_has_no_rows_of_roles(void **state)
{
    (void)state;
    struct baton_watch w = {.tag = 5, .namespace_name = "acme"};
    assert_int_equal(baton_watch(client, &w), BATON_OK);
    AWAIT(fakes[0].watch_id != 0);
    Pb__Contender contender = PB__CONTENDER__INIT;
    Pb__RoleHolder role = PB__ROLE_HOLDER__INIT;
    Pb__WatchPart part = PB__WATCH_PART__INIT;
    role.contender = &contender;
    part.roles = (Pb__RoleHolder *[]){&role};
    part.n_roles = 1;
    part.revision = 100;
    part.synced = true;
    fake_tell(&fakes[0], &part);
    struct baton_event e = {0};
    while (e.type != BATON_WATCH_SYNCED) {
        AWAIT(baton_poll(client, 0, &e));
        assert_int_not_equal(e.type, BATON_WATCH_ROLE);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        WITH_NODES(a_watch_goes_on_elsewhere),
        WITH_NODES(a_goodbye_moves_a_watch),
        WITH_NODES(a_watch_does_not_return_to_a_node_that_is_behind),
        WITH_NODES(a_watch_that_is_refused_is_asked_for_elsewhere),
        WITH_NODES(a_compacted_watch_starts_over),
        WITH_NODES(a_slow_program_gets_all_of_the_state),
        WITH_NODES(a_state_is_read_in_steps),
        WITH_NODES(a_programs_watch_has_no_rows_of_roles),
        WITH_NODES(a_refused_watch_ends),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
