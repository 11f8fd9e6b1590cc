/* client_right_test.c - tests how long a client's sessions may lead. They must
 * learn of the end in time, whatever the program and the nodes do. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>
#include <poll.h>
#include <pthread.h>
#include <time.h>

#include "tests/unit/assert_stub.h"
#include "tests/unit/client/client_kit.h"

/* Simulates a suspended machine: the clock advances, but the library's waits in
 * poll(2) don't end. */
static thread_local bool is_test;
static atomic_bool sleeps;

int poll(struct pollfd *fds, nfds_t n, int timeout_ms)
{
    const struct timespec t = {timeout_ms / 1000,
                               (long)(timeout_ms % 1000) * 1000000};
    const bool ends = timeout_ms >= 0 && (is_test || !atomic_load(&sleeps));
    return ppoll(fds, n, ends ? &t : NULL, NULL);
}

/* Lets session 601 lead its device under epoch 601. The first node is the Raft
 * leader. */
static void lead(void)
{
    fakes[1].follower = true;
    fakes[1].leader = &fakes[0];
    fakes_open_session(1, 0);
    (void)fakes_await(BATON_DONE, 1);
    AWAIT(fakes[0].watch_id != 0);
    fake_tell_role(&fakes[0], 601);
    const struct baton_event e = fakes_await(BATON_GRANTED, 0);
    assert_int_equal(e.session, 601);
    assert_int_equal(e.epoch, 601);
    assert_string_equal(e.scope, "acme/alice/laptop");
    assert_true(baton_right_ms(client) > 0);
}

/* Renewals are acknowledged again. The client asks for the state of its roles,
 * and doesn't lead until it has the answer. */
static void renewals_return(uint64_t watch_before)
{
    fakes[0].mute_renew = false;
    fakes[1].mute_renew = false;
    AWAIT(fakes[0].watch_id != watch_before && fakes[0].watch_from == 0);
    /* The answer must include the last renewal. An older state could report a
     * lost role as held. */
    assert_int_equal(fakes[0].watch_seen, RENEWED_AT);
    assert_true(baton_right_ms(client) > 0);
    struct baton_event e;
    while (baton_poll(client, 0, &e)) {
        assert_int_not_equal(e.type, BATON_GRANTED);
    }
}

static void the_holder_learns_of_the_end_in_time(void **state)
{
    (void)state;
    lead();
    /* From now on renewals are lost. The client gives a warning and then ends
     * the role, without any message from the cluster. */
    fakes[0].mute_renew = true;
    fakes[1].mute_renew = true;
    struct baton_event e = fakes_await(BATON_ENDING, 0);
    assert_true(e.deadline_ms <= 300);
    e = fakes_await(BATON_LOST, 0);
    assert_int_equal(e.epoch, 601);
    assert_int_equal(baton_right_ms(client), 0);
    /* The lease was only late, and the cluster still has the session as the
     * holder. */
    renewals_return(fakes[0].watch_id);
    fake_tell_role(&fakes[0], 601);
    e = fakes_await(BATON_GRANTED, 0);
    assert_int_equal(e.epoch, 601);
    assert_true(baton_right_ms(client) > 0);
    /* The lease is late again. It survives, but meanwhile another session got
     * the baton. */
    fakes[0].mute_renew = true;
    fakes[1].mute_renew = true;
    (void)fakes_await(BATON_LOST, 0);
    renewals_return(fakes[0].watch_id);
    fake_tell_role(&fakes[0], 0);
    e = fakes_await(BATON_ROLE, 0);
    assert_int_equal(e.role, BATON_ROLE_CANDIDATE);
}

/* --- on_lost -------------------------------------------------------------- */

static pthread_mutex_t program = PTHREAD_MUTEX_INITIALIZER;
static atomic_uint lost_n;
static atomic_bool stuck;

/* Like many programs, the callback locks the data that it works on. */
static void on_lost(void *arg, uint64_t session, const char *scope,
                    uint64_t epoch)
{
    (void)arg;
    struct timespec until;
    (void)clock_gettime(CLOCK_REALTIME, &until);
    until.tv_sec += PATIENCE_MS / 1000;
    if (pthread_mutex_timedlock(&program, &until) != 0) {
        atomic_store(&stuck, true);
        return;
    }
    lost_n += session == 601 && epoch == 601 &&
              strcmp(scope, "acme/alice/laptop") == 0;
    (void)pthread_mutex_unlock(&program);
}

/* The right to lead ends while the program holds its own lock and waits for an
 * answer. The call must end at its deadline, so that on_lost can run. */
static void on_lost_may_wait_for_a_caller(void **state)
{
    (void)state;
    const struct baton_options o = {.on_lost = on_lost};
    fakes_open(&o);
    lead();
    const struct baton_capability battery = {BATON_BATTERY, 50};
    const struct baton_session_changes changes = {.capabilities = &battery,
                                                  .capabilities_n = 1};
    const struct baton_call call = {.timeout_ms = 2500};
    (void)pthread_mutex_lock(&program);
    /* The nodes don't run, so neither this call nor a renewal gets an
     * answer. */
    assert_int_equal(baton_session_update(client, &call, 601, &changes),
                     BATON_UNKNOWN);
    assert_int_equal(baton_right_ms(client), 0);
    (void)pthread_mutex_unlock(&program);
    AWAIT(lost_n == 1 || stuck);
    assert_false(stuck);
    fakes_close();
}

/* --- missing news of roles ------------------------------------------------ */

/* Renewals are acknowledged, but no node sends news of roles. The client must
 * stop leading, because another session may have the baton. */
static void no_right_to_lead_without_news(void **state)
{
    (void)state;
    lead();
    const struct seen watch = {.conn = fakes[0].watch_conn,
                               .id = fakes[0].watch_id};
    fakes[0].no_watches = BATON_LIMIT;
    fakes[1].no_watches = BATON_LIMIT;
    fake_refuse(&fakes[0], &watch, BATON_LIMIT);
    const struct baton_event e = fakes_await(BATON_LOST, 0);
    assert_int_equal(e.epoch, 601);
    assert_int_equal(baton_right_ms(client), 0);
    const uint64_t renewed =
        fake_count(&fakes[0], PB__CLIENT_REQUEST__OP_RENEW);
    AWAIT(fake_count(&fakes[0], PB__CLIENT_REQUEST__OP_RENEW) > renewed + 2);
    assert_int_equal(baton_right_ms(client), 0);
    /* The nodes accept watches again. */
    fakes[0].no_watches = BATON_OK;
    fakes[1].no_watches = BATON_OK;
    /* The watch first resumes from its last position. The client then requests
     * the full state. */
    AWAIT(fakes[0].watch_from > 700);
    AWAIT(fakes[0].watch_from == 0);
    assert_true(baton_right_ms(client) > 0);
    fake_tell_role(&fakes[0], 601);
    assert_int_equal(fakes_await(BATON_GRANTED, 0).epoch, 601);
}

/* The node hasn't sent the latest news of roles, for example after a restart.
 * Its acknowledgements must not prolong the right to lead. */
static void outdated_news_proves_no_right(void **state)
{
    (void)state;
    lead();
    fakes[0].behind = true;
    fakes[1].behind = true;
    assert_int_equal(fakes_await(BATON_LOST, 0).epoch, 601);
    assert_int_equal(baton_right_ms(client), 0);
    fakes[0].behind = false;
    fakes[1].behind = false;
    AWAIT(baton_right_ms(client) > 0);
}

/* A client's roles didn't change for a long time. The next leader must only
 * search the history since the last renewal. Since the last news, it would
 * search hours of unrelated events, and meanwhile no client could prove its
 * right. */
static void quiet_roles_are_asked_for_since_the_last_renewal(void **state)
{
    (void)state;
    lead();
    const uint64_t until_ms = client_now_ms() + baton_right_ms(client);
    /* Wait until a renewal is acknowledged that was sent after the state. */
    AWAIT(client_now_ms() + baton_right_ms(client) > until_ms + 100);
    const uint64_t before = fakes[0].watch_id;
    transport_conn_close(fakes[0].t, fakes[0].watch_conn, "the test wants it");
    AWAIT(fakes[0].watch_id != before || fakes[1].watch_id != 0);
    const struct fake *next = &fakes[fakes[0].watch_id == before];
    assert_int_equal(next->watch_from, RENEWED_AT + 1);
}

/* An event loop fetches only when there is an event. Silence must not count as
 * a hang. */
static void an_idle_event_loop_is_not_hung(void **state)
{
    (void)state;
    const struct baton_options o = {.stall_ms = 400};
    fakes_open(&o);
    fakes_open_session(1, 0);
    (void)fakes_await(BATON_DONE, 1);
    struct pollfd fd = {.fd = baton_fd(client), .events = POLLIN};
    const uint64_t until_ms = client_now_ms() + PATIENCE_MS;
    while (fake_count(&fakes[0], PB__CLIENT_REQUEST__OP_RENEW) < 15) {
        assert_true(client_now_ms() < until_ms);
        fakes_turn();
        struct baton_event e;
        while (poll(&fd, 1, 0) == 1 && baton_poll(client, 0, &e)) {
            assert_int_not_equal(e.type, BATON_LEASE_ENDED);
        }
        assert_true(baton_right_ms(client) > 0);
    }
    fakes_close();
}

/* A session is attached from another lease, and the query for its roles gets no
 * answer. */
static void an_attached_sessions_roles_are_queried(void **state)
{
    (void)state;
    const struct baton_options o = {.timeout_ms = 1500};
    fakes_open(&o);
    fakes_open_session(1, 0);
    (void)fakes_await(BATON_DONE, 1);
    AWAIT(fakes[0].watch_id != 0);
    const uint64_t before = fakes[0].watch_id;
    fakes[0].mute_reads = true;
    fakes[1].follower = true;
    fakes[1].leader = &fakes[0];
    fake_tell_attached(&fakes[0]);
    AWAIT(fakes[0].watch_id != before && fakes[0].watch_from == 0);
    fake_tell_role(&fakes[0], 550);
    assert_int_equal(fakes_await(BATON_GRANTED, 0).epoch, 550);
    fakes_close();
}

/* The Raft leader has changed. It answers the query for the session's roles,
 * but the watch, still served by the previous leader, has already reported a
 * later event. So the client must ask again. */
static void an_answer_older_than_the_news_causes_a_retry(void **state)
{
    (void)state;
    fakes[1].follower = true;
    fakes[1].leader = &fakes[0];
    fakes_open_session(1, 0);
    (void)fakes_await(BATON_DONE, 1);
    AWAIT(fakes[0].watch_id != 0);
    fakes[0].holds = PB__CLIENT_REQUEST__OP_GET_SESSIONS;
    fake_tell_attached(&fakes[0]);
    AWAIT(fakes[0].held.id != 0);
    const struct seen first = fakes[0].held;
    fake_tell_passed_on(&fakes[0], RENEWED_AT + 2);
    fake_answer_role(&fakes[0], &first, RENEWED_AT + 1, 550);
    AWAIT(fakes[0].held.id != first.id);
    fake_answer_role(&fakes[0], &fakes[0].held, RENEWED_AT + 3, RENEWED_AT + 3);
    assert_int_equal(fakes_await(BATON_GRANTED, 0).epoch, RENEWED_AT + 3);
}

/* The machine is suspended and resumes after the right has ended. The program
 * must learn of it at once, not after the interrupted wait. */
static void waits_end_though_the_machine_slept(void **state)
{
    (void)state;
    lead();
    atomic_store(&sleeps, true);
    struct baton_event e = {0};
    const uint64_t until_ms = client_now_ms() + PATIENCE_MS;
    while (e.type != BATON_LOST && client_now_ms() < until_ms) {
        (void)baton_poll(client, 100, &e);
    }
    atomic_store(&sleeps, false);
    assert_int_equal(e.type, BATON_LOST);
}

/* --- a successor that waits ----------------------------------------------- */

static uint64_t stops_n(void)
{
    return fake_count(&fakes[0], 1000 + PB__COMMAND__OP_STOPPED);
}

/* Runs the nodes until two more renewals have come, without fetching events. */
static void let_the_client_talk(void)
{
    const int op = PB__CLIENT_REQUEST__OP_RENEW;
    const uint64_t before = fake_count(&fakes[0], op);
    AWAIT(fake_count(&fakes[0], op) >= before + 2);
}

static void lose_to_a_successor(void)
{
    fake_tell_taken_away(&fakes[0], 720);
    const struct baton_event lost = fakes_await(BATON_LOST, 0);
    assert_string_equal(lost.kind, "AWAITED");
}

static void the_next_poll_and_on_lost_confirm(void **state)
{
    struct baton_event e;
    const struct baton_options o = {.on_lost = on_lost};
    (void)state;
    fakes_open(&o);
    lead();
    (void)pthread_mutex_lock(&program);
    lose_to_a_successor();
    (void)baton_poll(client, 0, &e);
    let_the_client_talk();
    assert_int_equal(stops_n(), 0);
    (void)pthread_mutex_unlock(&program);
    AWAIT(stops_n() == 1);
    fakes_close();
    lost_n = 0;
}

static void a_fetched_loss_confirms_nothing(void **state)
{
    struct baton_event e;
    (void)state;
    lead();
    lose_to_a_successor();
    let_the_client_talk();
    assert_int_equal(stops_n(), 0);
    (void)baton_poll(client, 0, &e);
    AWAIT(stops_n() == 1);
}

static void a_slow_program_confirms_by_itself(void **state)
{
    struct baton_event e;
    const struct baton_call call = {.tag = 77};
    const struct baton_handover h = {
        .scope = {"acme", "alice", "laptop"}, .session = 601, .epoch = 601};
    (void)state;
    lead();
    lose_to_a_successor();
    assert_true(baton_stopping(client));
    (void)baton_poll(client, 0, &e);
    let_the_client_talk();
    assert_int_equal(stops_n(), 0);
    assert_int_equal(baton_stopped(client, &call, &h), BATON_OK);
    AWAIT(stops_n() == 1);
}

int main(void)
{
    is_test = true;
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_next_poll_and_on_lost_confirm),
        WITH_NODES(a_fetched_loss_confirms_nothing),
        WITH_NODES(a_slow_program_confirms_by_itself),
        WITH_NODES(the_holder_learns_of_the_end_in_time),
        cmocka_unit_test(on_lost_may_wait_for_a_caller),
        WITH_NODES(no_right_to_lead_without_news),
        WITH_NODES(outdated_news_proves_no_right),
        WITH_NODES(quiet_roles_are_asked_for_since_the_last_renewal),
        cmocka_unit_test(an_idle_event_loop_is_not_hung),
        cmocka_unit_test(an_attached_sessions_roles_are_queried),
        WITH_NODES(an_answer_older_than_the_news_causes_a_retry),
        WITH_NODES(waits_end_though_the_machine_slept),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
