/* client_loop_test.c - tests how libbaton handles the answers and events of
 * nodes: calls and watches. client_right_test.c covers the right to lead. */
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
#include "tests/unit/client_kit.h"
#include "transport/dial.h"

/* The id of another name. Near ones are generations of the same cluster. */
#define OTHER_CLUSTER (CLUSTER + (1ull << 60))

#define ROWS 64u

/* Returns the number of events that the program hasn't fetched. */
static uint32_t waiting(void)
{
    (void)pthread_mutex_lock(&client->lock);
    const uint32_t n = client->events.n;
    (void)pthread_mutex_unlock(&client->lock);
    return n;
}

/* --- calls ---------------------------------------------------------------- */

static void a_hint_is_followed(void **state)
{
    (void)state;
    fakes[0].follower = true;
    fakes[0].leader = &fakes[1];
    fakes_open_session(1, 0);
    struct baton_event e = fakes_await(BATON_DONE, 1);
    assert_int_equal(e.status, BATON_OK);
    assert_int_equal(e.reply->id, 601);
    /* The client asked the other node once, and then only the leader. */
    assert_int_equal(fake_count(&fakes[0], 1000 + PB__COMMAND__OP_OPEN_LEASE),
                     1);
    assert_int_equal(fake_count(&fakes[0], 1000 + PB__COMMAND__OP_OPEN_SESSION),
                     0);
    assert_int_equal(fake_count(&fakes[1], 1000 + PB__COMMAND__OP_OPEN_SESSION),
                     1);
}

/* A request that fits no frame is refused before it is sent, and the message
 * names the limit. */
static void too_long_is_refused_here(void **state)
{
    (void)state;
    char *tab = malloc(2u << 20);
    assert_non_null(tab);
    memset(tab, 'x', 2u << 20);
    tab[(2u << 20) - 1] = '\0';
    struct baton_session_options o = {.scope = {"n", "g", "d"}, .tab = tab};
    struct baton_reply r = {0};
    assert_int_equal(baton_session_open(client, NULL, &o, &r), BATON_LIMIT);
    assert_string_equal(r.message, "the request is too long: at most 1048576 "
                                   "bytes go into a frame");
    baton_reply_free(&r);
    const struct baton_call call = {.tag = 9};
    assert_int_equal(baton_session_open(client, &call, &o, NULL), BATON_LIMIT);
    free(tab);
    assert_int_equal(fake_count(&fakes[0], 1000 + PB__COMMAND__OP_OPEN_SESSION),
                     0);
}

static void a_retry_is_the_same_request(void **state)
{
    (void)state;
    fakes_open_session(1, 0);
    (void)fakes_await(BATON_DONE, 1);
    uint64_t applied = fakes[0].applied;
    /* The request is applied, but the answer is lost with the connection.
     * Another node then answers the retry. */
    fakes[0].drop_once = true;
    fakes_open_session(2, 0);
    struct baton_event e = fakes_await(BATON_DONE, 2);
    assert_int_equal(e.status, BATON_OK);
    assert_int_equal(fakes[0].applied, applied + 1);
    uint64_t attempts = 0;
    for (size_t i = 0; i < countof(fakes); i++) {
        for (size_t j = 0; j < fakes[i].seen_n; j++) {
            const struct seen *s = &fakes[i].seen[j];
            if (s->op == 1000 + PB__COMMAND__OP_OPEN_SESSION &&
                s->sequence == 2) {
                assert_int_equal(s->lease, LEASE_ID);
                attempts++;
            }
        }
    }
    assert_int_equal(attempts, 2);
}

/* Returns the number of reports about the session that the first node received,
 * without retries. *out is the last one. */
static uint32_t reports_of(uint64_t session, struct seen *out)
{
    uint32_t n = 0;
    for (size_t i = 0; i < fakes[0].seen_n; i++) {
        const struct seen *s = &fakes[0].seen[i];
        if (s->session == session && s->id != out->id) {
            n++;
            *out = *s;
        }
    }
    return n;
}

static void report(uint64_t tag, uint64_t session)
{
    const struct baton_session_changes changes = {.set_observer = true};
    const struct baton_call call = {.tag = tag};
    assert_int_equal(baton_session_update(client, &call, session, &changes),
                     BATON_OK);
}

/* A report without a change leaves no trace in the cluster. If it were repeated
 * after a newer report, it would undo that one. */
static void reports_of_a_session_wait_for_each_other(void **state)
{
    (void)state;
    fakes_open_session(1, 0);
    (void)fakes_await(BATON_DONE, 1);
    fakes[0].holds = 1000 + PB__COMMAND__OP_UPDATE_SESSION;
    fakes[1].holds = fakes[0].holds;
    report(2, 601);
    report(3, 601);
    /* Calls are sent in order, so the second report about 601 would arrive
     * before this one. */
    report(4, 602);
    struct seen first = {0};
    struct seen other = {0};
    AWAIT(reports_of(602, &other) > 0);
    assert_int_equal(reports_of(601, &first), 1);
    fakes[0].holds = 0;
    fakes[1].holds = 0;
    fake_apply(&fakes[0], &first);
    assert_int_equal(fakes_await(BATON_DONE, 3).status, BATON_OK);
}

/* The next mutation is applied, its answer is lost, and the retry is refused
 * with `then`. */
static void lose_an_answer(enum baton_status then)
{
    for (size_t i = 0; i < countof(fakes); i++) {
        fakes[i].drop_once = true;
        fakes[i].then = then;
    }
}

/* Nodes refuse the retries shortly before the deadline. So the client can't
 * know whether the first attempt had an effect. */
static void refused_in_the_end_is_unknown(void **state)
{
    (void)state;
    static const enum baton_status refusals[] = {BATON_BUSY, BATON_UNAVAILABLE};
    fakes_open_session(1, 0);
    (void)fakes_await(BATON_DONE, 1);
    for (uint64_t i = 0; i < countof(refusals); i++) {
        const uint64_t applied = fakes[0].applied;
        lose_an_answer(refusals[i]);
        fakes_open_session(2 + i, 500);
        struct baton_event e = fakes_await(BATON_DONE, 2 + i);
        assert_int_equal(fakes[0].applied, applied + 1);
        assert_int_equal(e.status, BATON_UNKNOWN);
        assert_non_null(strstr(e.message, "may have taken effect"));
        fakes[0].refuses = BATON_OK;
        fakes[1].refuses = BATON_OK;
    }
}

/* With calls that wait longer and longer, so many refusals would take 14 s. */
static void a_call_looks_out_for_the_leader(void **state)
{
    (void)state;
    fakes_open_session(1, 0);
    (void)fakes_await(BATON_DONE, 1);
    for (size_t i = 0; i < 2; i++) {
        fakes[i].refuses = BATON_UNAVAILABLE;
        fakes[i].refuses_n = 32;
    }
    fakes_open_session(2, 9000);
    fakes_open_session(3, 9000);
    assert_int_equal(fakes_await(BATON_DONE, 2).status, BATON_OK);
    assert_int_equal(fakes_await(BATON_DONE, 3).status, BATON_OK);
}

/* The end of the lease doesn't answer it either, because the results of its
 * calls are deleted with it. */
static void a_call_is_unknown_after_its_lease(void **state)
{
    (void)state;
    fakes_open_session(1, 0);
    (void)fakes_await(BATON_DONE, 1);
    const uint64_t applied = fakes[0].applied;
    lose_an_answer(BATON_NOT_FOUND);
    fakes_open_session(2, 0);
    struct baton_event e = fakes_await(BATON_DONE, 2);
    assert_int_equal(fakes[0].applied, applied + 1);
    assert_int_equal(e.status, BATON_UNKNOWN);
}

static atomic_int closed_as;

static void *close_client(void *arg)
{
    (void)arg;
    atomic_store(&closed_as,
                 (int)baton_close(client, BATON_LEAVE_CLOSE, PATIENCE_MS));
    return NULL;
}

/* For the call that closes the lease, its end is the wanted result. */
static void a_lease_that_is_gone_is_closed(void **state)
{
    (void)state;
    fakes_open(NULL);
    fakes_open_session(1, 0);
    (void)fakes_await(BATON_DONE, 1);
    lose_an_answer(BATON_NOT_FOUND);
    pthread_t thread;
    atomic_store(&closed_as, -1);
    assert_int_equal(pthread_create(&thread, NULL, close_client, NULL), 0);
    AWAIT(atomic_load(&closed_as) >= 0);
    assert_int_equal(pthread_join(thread, NULL), 0);
    assert_int_equal(closed_as, BATON_OK);
    assert_int_equal(
        fake_count(&fakes[0], 1000 + PB__COMMAND__OP_CLOSE_LEASE) +
            fake_count(&fakes[1], 1000 + PB__COMMAND__OP_CLOSE_LEASE),
        2);
    fake_close(&fakes[0]);
    fake_close(&fakes[1]);
}

static void unanswered_is_unknown(void **state)
{
    (void)state;
    fakes_open_session(1, 0);
    (void)fakes_await(BATON_DONE, 1);
    fakes[0].silent = true;
    fakes[1].silent = true;
    fakes_open_session(2, 300);
    struct baton_event e = fakes_await(BATON_DONE, 2);
    assert_int_equal(e.status, BATON_UNKNOWN);
    assert_non_null(strstr(e.message, "may have taken effect"));
    struct baton_query q = {.scope = {"acme", "alice", NULL}};
    struct baton_call call = {.tag = 3, .timeout_ms = 300};
    assert_int_equal(baton_leader(client, &call, &q, NULL), BATON_OK);
    e = fakes_await(BATON_DONE, 3);
    assert_int_equal(e.status, BATON_NO_QUORUM);
}

/* The node answered the first request, and then nothing more. */
static void an_old_answer_keeps_no_link(void **state)
{
    (void)state;
    const struct baton_query q = {.scope = {"acme", "alice", NULL}};
    for (uint64_t tag = 1; tag <= 2; tag++) {
        const struct baton_call call = {.tag = tag};
        assert_int_equal(baton_leader(client, &call, &q, NULL), BATON_OK);
        (void)fakes_await(BATON_DONE, tag);
        fakes[0].silent = true;
    }
    assert_int_equal(fake_count(&fakes[0], PB__CLIENT_REQUEST__OP_GET_LEADER),
                     2);
    (void)pthread_mutex_lock(&client->lock);
    const bool up = client->links[0].up;
    (void)pthread_mutex_unlock(&client->lock);
    assert_false(up);
}

static void no_quorum_is_reported_by_the_deadline(void **state)
{
    (void)state;
    fakes[0].no_quorum = true;
    fakes[1].no_quorum = true;
    uint64_t begun = client_now_ms();
    fakes_open_session(1, 400);
    struct baton_event e = fakes_await(BATON_DONE, 1);
    assert_int_equal(e.status, BATON_NO_QUORUM);
    assert_true(strlen(e.message) > 0);
    assert_true(client_now_ms() >= begun);
    /* The quorum is back, and the next call succeeds. */
    fakes[0].no_quorum = false;
    fakes[1].no_quorum = false;
    fakes_open_session(2, 0);
    e = fakes_await(BATON_DONE, 2);
    assert_int_equal(e.status, BATON_OK);
}

static void no_node_is_reachable(void **state)
{
    (void)state;
    fake_close(&fakes[0]);
    fake_close(&fakes[1]);
    struct baton_query q = {.scope = {"acme", "alice", NULL}};
    struct baton_call call = {.timeout_ms = 300};
    struct baton_reply r = {0};
    assert_int_equal(baton_leader(client, &call, &q, &r), BATON_NO_QUORUM);
    assert_non_null(strstr(r.message, "nobody reachable"));
    baton_reply_free(&r);
}

/* --- watches -------------------------------------------------------------- */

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
    const uint64_t parts = EVENTS_HELD_MAX / ROWS + 10;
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
    assert_int_equal(waiting(), EVENTS_AHEAD + EVENTS_STEP);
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

/* --- another cluster ------------------------------------------------------ */

/* The new cluster counts from 1 again. The client must not use numbers of the
 * old cluster in its requests. */
static void another_cluster_takes_its_place(void **state)
{
    (void)state;
    struct baton_watch w = {.tag = 5, .namespace_name = "acme", .from = 100};
    assert_int_equal(baton_watch(client, &w), BATON_OK);
    AWAIT(fakes[0].watch_id != 0);
    fakes_open_session(1, 0);
    (void)fakes_await(BATON_DONE, 1);
    fakes[0].silent = true;
    fakes[1].silent = true;
    fakes_open_session(2, 0);
    AWAIT(fake_count(&fakes[0], 1000 + PB__COMMAND__OP_OPEN_SESSION) +
              fake_count(&fakes[1], 1000 + PB__COMMAND__OP_OPEN_SESSION) >
          1);
    for (size_t i = 0; i < countof(fakes); i++) {
        fake_close(&fakes[i]);
        fakes[i].silent = false;
        fakes[i].seen_n = 0;
        fakes[i].watch_id = 0;
    }
    fake_start(&fakes[0], OTHER_CLUSTER);
    (void)fakes_await(BATON_LEASE_ENDED, 0);
    struct baton_event e = fakes_await(BATON_DONE, 2);
    assert_int_equal(e.status, BATON_EXPIRED);
    (void)fakes_await(BATON_WATCH_RESET, 5);
    AWAIT(fakes[0].watch_id != 0);
    assert_int_equal(fakes[0].watch_from, 0);
    assert_int_equal(fake_count(&fakes[0], PB__CLIENT_REQUEST__OP_RENEW), 0);
    fakes_open_session(3, 0);
    e = fakes_await(BATON_DONE, 3);
    assert_int_equal(e.status, BATON_OK);
    assert_int_equal(fake_count(&fakes[0], 1000 + PB__COMMAND__OP_OPEN_LEASE),
                     1);
}

/* Sessions of the new cluster reuse the numbers of the old one. The program
 * must still get the answer to its call before the grant. */
static void a_session_of_another_cluster_is_known_first(void **state)
{
    (void)state;
    fakes_open_session(1, 0);
    assert_int_equal(fakes_await(BATON_DONE, 1).reply->id, 601);
    fake_close(&fakes[0]);
    fake_close(&fakes[1]);
    fakes[0].watch_id = 0;
    fakes[0].holds = 1000 + PB__COMMAND__OP_OPEN_SESSION;
    fake_start(&fakes[0], OTHER_CLUSTER);
    (void)fakes_await(BATON_LEASE_ENDED, 0);
    fakes_open_session(2, 0);
    AWAIT(fakes[0].held.id != 0 && fakes[0].watch_id != 0);
    fake_tell_role(&fakes[0], 601);
    /* Two more renewals on the same connection prove that the client has
     * handled the role. */
    const uint64_t renewed =
        fake_count(&fakes[0], PB__CLIENT_REQUEST__OP_RENEW);
    AWAIT(fake_count(&fakes[0], PB__CLIENT_REQUEST__OP_RENEW) > renewed + 1);
    struct baton_event e;
    while (baton_poll(client, 0, &e)) {
        assert_int_not_equal(e.type, BATON_GRANTED);
    }
    fake_apply(&fakes[0], &fakes[0].held);
    assert_int_equal(fakes_await(BATON_DONE, 2).reply->id, 601);
    assert_int_equal(fakes_await(BATON_GRANTED, 0).session, 601);
}

/* Endpoints of two running clusters are a mistake in the configuration. The
 * client stays with the cluster that it knows. */
static void endpoints_of_two_clusters(void **state)
{
    (void)state;
    fakes_open_session(1, 0);
    (void)fakes_await(BATON_DONE, 1);
    fake_close(&fakes[1]);
    fake_start(&fakes[1], OTHER_CLUSTER);
    fakes[0].follower = true;
    fakes[0].leader = &fakes[1];
    fakes_open_session(2, 500);
    struct baton_event e = fakes_await(BATON_DONE, 2);
    assert_int_equal(e.status, BATON_NO_QUORUM);
    assert_int_equal(fakes[1].seen_n, 0);
}

/* A later generation wins, although a node of ours still answers. */
static void a_later_generation_replaces_ours(void **state)
{
    (void)state;
    fakes_open_session(1, 0);
    (void)fakes_await(BATON_DONE, 1);
    fake_close(&fakes[1]);
    fake_start(&fakes[1], CLUSTER + 1);
    fakes[0].follower = true;
    fakes[0].leader = &fakes[1];
    fakes_open_session(2, 0);
    (void)fakes_await(BATON_DONE, 2); /* it may have had the old lease */
    fakes_open_session(3, 0);
    assert_int_equal(fakes_await(BATON_DONE, 3).status, BATON_OK);
    assert_int_equal(fake_count(&fakes[1], 1000 + PB__COMMAND__OP_OPEN_LEASE),
                     1);
}

/* Its epochs are lower, so the client refuses it even if ours is gone. */
static void an_earlier_generation_never_does(void **state)
{
    (void)state;
    fakes_open_session(1, 0);
    (void)fakes_await(BATON_DONE, 1);
    fake_close(&fakes[0]);
    fake_close(&fakes[1]);
    fake_start(&fakes[1], (uint64_t)CLUSTER - 1);
    fakes_open_session(2, 500);
    assert_int_not_equal(fakes_await(BATON_DONE, 2).status, BATON_OK);
    assert_int_equal(fakes[1].seen_n, 0);
}

static void options_are_checked(void **state)
{
    (void)state;
    static const struct baton_options bad[] = {
        {.ttl_ms = 999},           {.ttl_ms = 600001},
        {.drift_permille = 201},   {.endpoints = "nonsense"},
        {.tls_ca_file = "ca.pem"},
    };
    for (size_t i = 0; i < countof(bad); i++) {
        struct baton *none = NULL;
        char error[256] = "";
        assert_int_equal(baton_open(&bad[i], &none, error, sizeof error),
                         BATON_INVALID);
        assert_null(none);
        assert_true(strlen(error) > 0);
    }
}

#define WITH_NODES(test)                                                       \
    cmocka_unit_test_setup_teardown(test, fakes_setup, fakes_teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        WITH_NODES(a_hint_is_followed),
        WITH_NODES(too_long_is_refused_here),
        WITH_NODES(a_retry_is_the_same_request),
        WITH_NODES(reports_of_a_session_wait_for_each_other),
        WITH_NODES(refused_in_the_end_is_unknown),
        WITH_NODES(a_call_looks_out_for_the_leader),
        WITH_NODES(a_call_is_unknown_after_its_lease),
        cmocka_unit_test(a_lease_that_is_gone_is_closed),
        WITH_NODES(unanswered_is_unknown),
        WITH_NODES(an_old_answer_keeps_no_link),
        WITH_NODES(no_quorum_is_reported_by_the_deadline),
        WITH_NODES(no_node_is_reachable),
        WITH_NODES(a_watch_goes_on_elsewhere),
        WITH_NODES(a_goodbye_moves_a_watch),
        WITH_NODES(a_watch_that_is_refused_is_asked_for_elsewhere),
        WITH_NODES(a_compacted_watch_starts_over),
        WITH_NODES(a_slow_program_gets_all_of_the_state),
        WITH_NODES(a_state_is_read_in_steps),
        WITH_NODES(a_refused_watch_ends),
        WITH_NODES(another_cluster_takes_its_place),
        WITH_NODES(a_session_of_another_cluster_is_known_first),
        WITH_NODES(endpoints_of_two_clusters),
        WITH_NODES(a_later_generation_replaces_ours),
        WITH_NODES(an_earlier_generation_never_does),
        cmocka_unit_test(options_are_checked),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
