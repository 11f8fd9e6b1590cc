/* client_loop_test.c - tests how libbaton handles the answers and events of
 * nodes: calls, and another cluster. client_right_test.c covers the right to
 * lead, client_watch_test.c watches. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "client/client.h"
#include "client/events.h"
#include "client/system.h"
#include "tests/unit/assert_stub.h"
#include "tests/unit/client/client_kit.h"

/* The id of another name. Near ones are generations of the same cluster. */
#define OTHER_CLUSTER (CLUSTER + (1ull << 60))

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

/* Dates the first node's last answer to the millisecond in which the open call
 * was sent, as happens on a fast machine. */
static void answer_and_request_coincide(void)
{
    AWAIT(fake_count(&fakes[0], PB__CLIENT_REQUEST__OP_GET_LEADER) == 2);
    (void)pthread_mutex_lock(&client->lock);
    const struct list_node *first = list_first(&client->calls.all);
    const struct call *c =
        first == NULL ? NULL : LIST_OWNER(first, struct call, in_all);
    if (c != NULL && c->state.in_flight && c->state.endpoint == 0) {
        client->links[0].heard_ms = c->state.sent_ms;
    }
    (void)pthread_mutex_unlock(&client->lock);
}

/* The node answered the first request, and then nothing more. */
static void an_old_answer_keeps_no_link(void **state)
{
    (void)state;
    const struct baton_query q = {.scope = {"acme", "alice", NULL}};
    struct client_link links[2];
    for (uint64_t tag = 1; tag <= 2; tag++) {
        const struct baton_call call = {.tag = tag};
        assert_int_equal(baton_leader(client, &call, &q, NULL), BATON_OK);
        if (tag == 2) {
            answer_and_request_coincide();
        }
        (void)fakes_await(BATON_DONE, tag);
        fakes[0].silent = true;
        (void)pthread_mutex_lock(&client->lock);
        links[tag - 1] = client->links[0];
        (void)pthread_mutex_unlock(&client->lock);
    }
    assert_int_equal(fake_count(&fakes[0], PB__CLIENT_REQUEST__OP_GET_LEADER),
                     2);
    /* The client has closed the link, but may have dialed again since. */
    assert_true(links[0].up);
    assert_true(!links[1].up || links[1].dialed_ms > links[0].dialed_ms);
}

/* Each read ends before its attempt counts as stuck. Without a lease, nothing
 * else notices that the first node has gone silent. */
static void short_reads_leave_a_silent_node(void **state)
{
    (void)state;
    const struct baton_query q = {.scope = {"acme", "alice", NULL}};
    uint64_t tag = 1;
    struct baton_call call = {.tag = tag};
    assert_int_equal(baton_leader(client, &call, &q, NULL), BATON_OK);
    (void)fakes_await(BATON_DONE, tag);
    fakes[0].silent = true;
    call.timeout_ms = 300;
    while (fake_count(&fakes[1], PB__CLIENT_REQUEST__OP_GET_EVENTS) == 0) {
        call.tag = ++tag;
        assert_true(tag < 40);
        assert_int_equal(baton_events(client, &call, &q, NULL), BATON_OK);
        (void)fakes_await(BATON_DONE, tag);
    }
}

/* The same for calls that only the Raft leader answers. */
static void short_calls_leave_a_silent_leader(void **state)
{
    (void)state;
    const struct baton_query q = {.scope = {"acme", "alice", NULL}};
    struct baton_call call = {.tag = 1};
    while (fake_count(&fakes[1], PB__CLIENT_REQUEST__OP_GET_LEADER) == 0) {
        assert_true(call.tag < 40);
        assert_int_equal(baton_leader(client, &call, &q, NULL), BATON_OK);
        (void)fakes_await(BATON_DONE, call.tag++);
        fakes[0].silent = true;
        call.timeout_ms = 300;
    }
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
    assert_int_equal(e.status, BATON_UNKNOWN);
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

/* A recovery keeps the survivor's whole log, so the new cluster may have a
 * command that the old one never answered. */
static void a_call_across_a_recovery_is_unknown(void **state)
{
    (void)state;
    fakes_open_session(1, 0);
    (void)fakes_await(BATON_DONE, 1);
    fakes[0].holds = 1000 + PB__COMMAND__OP_UPDATE_SESSION;
    fakes[1].holds = fakes[0].holds;
    report(2, 601);
    report(3, 601); /* waits for the first one, and is never sent */
    AWAIT(fakes[0].held.id != 0);
    fake_close(&fakes[0]);
    fake_close(&fakes[1]);
    fakes[0].holds = 0;
    fake_start(&fakes[0], CLUSTER + 1);
    const struct baton_event e = fakes_await(BATON_DONE, 2);
    assert_int_equal(e.status, BATON_UNKNOWN);
    assert_non_null(strstr(e.message, "may have taken effect"));
    assert_int_not_equal(fakes_await(BATON_DONE, 3).status, BATON_UNKNOWN);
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
        WITH_NODES(short_reads_leave_a_silent_node),
        WITH_NODES(short_calls_leave_a_silent_leader),
        WITH_NODES(no_quorum_is_reported_by_the_deadline),
        WITH_NODES(no_node_is_reachable),
        WITH_NODES(another_cluster_takes_its_place),
        WITH_NODES(a_call_across_a_recovery_is_unknown),
        WITH_NODES(a_session_of_another_cluster_is_known_first),
        WITH_NODES(endpoints_of_two_clusters),
        WITH_NODES(a_later_generation_replaces_ours),
        WITH_NODES(an_earlier_generation_never_does),
        cmocka_unit_test(options_are_checked),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
