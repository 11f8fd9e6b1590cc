/* hub_lease_test.c - tests a relay that was suspended or cut off. After the end
 * of its lease, it may attach some sessions again. After lost answers, it must
 * close others. */
#include "relay/hub/hub.h"

#include <setjmp.h>
#include <stdarg.h>
#include <string.h>

#include <cmocka.h>

#include "relay/hub/hub_inner.h"
#include "tests/unit/assert_stub.h"
#include "tests/unit/relay/hub/hub_cluster.h"
#include "tests/unit/relay/hub/hub_news.h"
#include "tests/unit/relay/hub/hub_say.h"

#define SESSION 102 /* the laptop's session, see LAPTOP_LEADS */

static const struct kit_hello laptop = {"alice", "laptop", "mail", 0};

static int set_up(void **state)
{
    const struct hub_options o = {.label = "r1", .connections_max = 16};
    *state = say_open(&o);
    return 0;
}

/* The hub stops for a while, and the cluster ends its lease. */
static void stand_still(struct kit *k)
{
    k->now_ms += 6000;
    kit_end_lease(k);
    k->now_ms += 3000;
}

static hub_conn leads(struct kit *k)
{
    const hub_conn c = kit_hello(k, &laptop);
    kit_wait(k, 100);
    say_expect(k, LAPTOP_LEADS);
    return c;
}

/* The client continued on another relay, and its session stays there. The old
 * connection still looks open, and an old echo is unread. */
static void a_tab_that_went_on_elsewhere(void **state)
{
    struct kit *k = *state;
    const hub_conn c = leads(k);
    kit_answer_pings(k, false);
    kit_wait(k, 1600);
    const uint32_t old = k->ping;
    stand_still(k);
    kit_take(k, SESSION);
    kit_echo(k, c, old, 1);
    kit_wait(k, 20);
    kit_echo(k, c, old, 1);
    kit_wait(k, 30000);
    assert_int_equal(k->calls[HUB_ATTACH], 0);
    assert_int_equal(kit_session(k, SESSION)->lease, KIT_OTHER_LEASE);
}

/* The hub doesn't attach a session whose connection had already ended. */
static void a_tab_without_a_connection(void **state)
{
    struct kit *k = *state;
    const hub_conn c = leads(k);
    stand_still(k);
    kit_take(k, SESSION);
    hub_disconnect(k->hub, c, k->now_ms);
    kit_wait(k, 30000);
    assert_int_equal(k->calls[HUB_ATTACH], 0);
    assert_int_equal(k->calls[HUB_CLOSE], 0);
    assert_int_equal(kit_session(k, SESSION)->lease, KIT_OTHER_LEASE);
}

/* The client is still connected and proves it at once, so it keeps its
 * session. */
static void a_tab_that_stayed(void **state)
{
    struct kit *k = *state;
    (void)leads(k);
    stand_still(k);
    kit_wait(k, 100);
    assert_int_equal(k->calls[HUB_ATTACH], 1);
    assert_int_equal(k->calls[HUB_OPEN], 1);
    assert_true(kit_session(k, SESSION)->attached);
    assert_int_equal(kit_session(k, SESSION)->lease, k->lease);
}

/* The client came from another relay while the cluster was away, and returned
 * to it before the cluster did. Its connection here is dead, but not closed
 * yet. */
static void a_tab_that_didn_t_wait(void **state)
{
    struct kit *k = *state;
    const uint64_t id = kit_open_elsewhere(k, "alice", "laptop", "mail");
    kit_secret("mail", kit_session(k, id)->secret);
    /* The relay's view has the session, so it needn't ask whose that is. */
    (void)kit_hello(k, &(struct kit_hello){"alice", "phone", NULL, 0});
    kit_wait(k, 100);
    k->away = true;
    const struct kit_hello back = {"alice", "laptop", "mail", id};
    (void)kit_hello(k, &back);
    kit_wait(k, 1000);
    assert_true(k->calls[HUB_ATTACH] > 1);
    kit_answer_pings(k, false);
    kit_wait(k, 3000);
    k->away = false;
    kit_wait(k, 30000);
    assert_int_equal(kit_session(k, id)->lease, KIT_OTHER_LEASE);
}

/* While the cluster is away, only one call at a time is tried. The client
 * leaves before its own call is sent. */
static void a_tab_that_left_before_its_turn(void **state)
{
    struct kit *k = *state;
    const uint64_t id = kit_open_elsewhere(k, "alice", "laptop", "mail");
    kit_secret("mail", kit_session(k, id)->secret);
    k->away = true;
    const struct kit_hello other = {"bob", "phone", "chat", 0};
    const struct kit_hello back = {"alice", "laptop", "mail", id};
    (void)kit_hello(k, &other);
    kit_wait(k, 100);
    const hub_conn c = kit_hello(k, &back);
    kit_wait(k, 100);
    hub_disconnect(k->hub, c, k->now_ms);
    k->away = false;
    kit_wait(k, 30000);
    assert_int_equal(kit_session(k, id)->lease, KIT_OTHER_LEASE);
}

/* Connects another client, so that the relay has a lease and a watch. After
 * that, all answers are lost. */
static void lose_answers(struct kit *k)
{
    const struct kit_hello other = {"bob", "phone", "chat", 0};
    (void)kit_hello(k, &other);
    kit_wait(k, 100);
    k->lost_permille = 1000;
}

/* The relay has attached the session but got no answer, not even to the retry.
 * Then the client disconnects. If the relay didn't close the session, it would
 * lead as long as the relay lives. */
static void an_attached_session_without_an_answer_is_closed(void **state)
{
    struct kit *k = *state;
    const uint64_t id = kit_open_elsewhere(k, "alice", "laptop", "mail");
    const struct kit_session *s = kit_session(k, id);
    kit_secret("mail", kit_session(k, id)->secret);
    /* With the group's view, the relay needn't ask whose session it is. */
    (void)kit_hello(k, &(struct kit_hello){"alice", "tv", NULL, 0});
    lose_answers(k);
    k->delay_ms = 3000; /* delays the events */
    const struct kit_hello back = {"alice", "laptop", "mail", id};
    const hub_conn c = kit_hello(k, &back);
    for (int i = 0; i < 1000 && s->lease == KIT_OTHER_LEASE; i++) {
        kit_wait(k, 10);
    }
    k->lost_permille = 0;
    k->away = true;
    const uint32_t asked = k->calls[HUB_ATTACH];
    for (int i = 0; i < 300 && k->calls[HUB_ATTACH] == asked; i++) {
        kit_wait(k, 10);
    }
    assert_int_equal(k->calls[HUB_ATTACH], asked + 1);
    hub_disconnect(k->hub, c, k->now_ms);
    k->away = false;
    kit_wait(k, 30000);
    assert_int_equal(s->lease, k->lease);
    assert_false(s->open);
}

/* The same if the only answer is that the name is in use: the relay itself
 * opened that session. */
static void an_opened_session_without_an_answer_is_closed(void **state)
{
    struct kit *k = *state;
    lose_answers(k);
    k->idle = true; /* no event reports the session */
    const uint32_t before_n = k->sessions_n;
    const hub_conn c = kit_hello(k, &laptop);
    for (int i = 0; i < 1000 && k->sessions_n == before_n; i++) {
        kit_wait(k, 10);
    }
    k->lost_permille = 0;
    k->now_ms += 2000;
    (void)hub_tick(k->hub, k->now_ms);
    struct hub_call call;
    while (hub_next_call(k->hub, &call)) {
        kit_cluster_call(k, &call);
    }
    (void)kit_cluster_events(k);
    hub_disconnect(k->hub, c, k->now_ms);
    kit_wait(k, 30000);
    assert_int_equal(k->sessions_n, before_n + 1);
    assert_false(k->sessions[before_n].open);
}

static struct baton_reply refusal;

static void answer(struct kit *k, uint64_t tag, struct baton_reply reply)
{
    struct kit_news *n = kit_news(k, BATON_DONE);
    n->e.tag = tag;
    n->reply = reply;
}

/* The first OPEN times out, and takes effect just before its retry. */
static bool refuse_retry(struct kit *k, const struct hub_call *call)
{
    if (call->type != HUB_OPEN) {
        return false;
    }
    if (k->calls[HUB_OPEN] == 1) {
        answer(k, call->tag, (struct baton_reply){.status = BATON_UNKNOWN});
        return true;
    }
    struct hub_call first = *call;
    first.tag = UINT64_MAX;
    kit_cluster_call(k, &first);
    answer(k, call->tag, refusal);
    return true;
}

static void expect_one_session_until_the_end(struct kit *k)
{
    k->on_call = refuse_retry;
    const hub_conn c = kit_hello(k, &laptop);
    kit_wait(k, 5000);
    assert_int_equal(k->calls[HUB_OPEN], 2);
    assert_int_equal(hub_count(k->hub).sessions, 1);
    assert_true(k->sessions[0].open);
    hub_disconnect(k->hub, c, k->now_ms);
    kit_wait(k, 30000);
    assert_int_equal(hub_count(k->hub).sessions, 0);
    assert_false(k->sessions[0].open);
}

static void a_refused_retry_leaves_the_session(void **state)
{
    refusal = (struct baton_reply){.status = BATON_LIMIT};
    expect_one_session_until_the_end(*state);
}

static void a_conflict_of_a_retry_leaves_the_session(void **state)
{
    refusal = (struct baton_reply){.status = BATON_CONFLICT, .detail = 7};
    expect_one_session_until_the_end(*state);
}

static uint64_t denied_until_ms;

/* The first open succeeds, but its answer is lost. */
static bool lose_then_deny(struct kit *k, const struct hub_call *call)
{
    if (call->type != HUB_OPEN || k->now_ms >= denied_until_ms) {
        return false;
    }
    if (k->calls[HUB_OPEN] == 1) {
        struct hub_call unanswered = *call;
        unanswered.tag = UINT64_MAX;
        kit_cluster_call(k, &unanswered);
        answer(k, call->tag, (struct baton_reply){.status = BATON_UNKNOWN});
    } else {
        answer(k, call->tag,
               (struct baton_reply){.status = BATON_NOT_ALLOWED,
                                    .reason = REASON_VERB});
    }
    return true;
}

static void a_denied_retry_leaves_no_session_behind(void **state)
{
    struct kit *k = *state;
    denied_until_ms = k->now_ms + 3000;
    k->idle = true; /* no event reports the session */
    k->on_call = lose_then_deny;
    (void)kit_hello(k, &laptop);
    kit_wait(k, 2000);
    assert_non_null(strstr(((struct say *)k->arg)->text, "NOT_ALLOWED"));
    assert_true(k->sessions[0].open);
    kit_wait(k, 2000);
    assert_false(k->sessions[0].open);
}

static void a_lasting_denial_ends_the_retries(void **state)
{
    struct kit *k = *state;
    denied_until_ms = UINT64_MAX;
    k->idle = true; /* no event reports the session */
    k->on_call = lose_then_deny;
    (void)kit_hello(k, &laptop);
    kit_wait(k, 61000);
    const uint64_t opens_n = k->calls[HUB_OPEN];
    kit_wait(k, 10000);
    assert_int_equal(k->calls[HUB_OPEN], opens_n);
}

/* Returns true if a repeated grant of the laptop's device reaches the page. */
static bool repeat_is_granted(struct kit *k, uint64_t epoch)
{
    say_forget(k);
    struct kit_news *n = kit_news(k, BATON_GRANTED);
    n->e.session = SESSION;
    n->e.epoch = epoch;
    n->e.message = GRANT_REPEATED;
    kit_wait(k, 20);
    return strstr(((struct say *)k->arg)->text, "grant") != NULL;
}

static void a_repeated_grant_counts_only_if_it_is_news(void **state)
{
    struct kit *k = *state;
    (void)leads(k);
    assert_false(repeat_is_granted(k, 103));
    assert_true(repeat_is_granted(k, 105));
}

static void travel_slowly(struct kit *k)
{
    kit_wait(k, 6000);
}

static void stall(struct kit *k)
{
    kit_turn(k);
    k->now_ms += 6000;
}

static void stall_and_tick(struct kit *k)
{
    stall(k);
    kit_turn(k);
}

/* Returns true if a tab counts as slow after its hello has been delayed. */
static bool hello_is_slow(struct kit *k, void (*delay)(struct kit *k))
{
    k->before_hello = delay;
    const hub_conn c = kit_hello(k, &laptop);
    const bool slow =
        hub_tab_of(hub_conn_of(k->hub, c), 1)->liveness.rtt_ms >= 2000;
    hub_disconnect(k->hub, c, k->now_ms);
    kit_wait(k, 30000);
    return slow;
}

static void the_relay_s_own_stall_makes_no_tab_slow(void **state)
{
    assert_true(hello_is_slow(*state, travel_slowly));
    assert_false(hello_is_slow(*state, stall));
    assert_false(hello_is_slow(*state, stall_and_tick));
}

static bool throttle_first_update(struct kit *k, const struct hub_call *call)
{
    if (call->type != HUB_UPDATE || k->calls[HUB_UPDATE] > 1) {
        return false;
    }
    answer(k, call->tag,
           (struct baton_reply){.status = BATON_LIMIT,
                                .reason = REASON_WRITES_QUOTA});
    return true;
}

static void a_throttled_update_waits_for_an_echo(void **state)
{
    struct kit *k = *state;
    const hub_conn c = leads(k);
    k->on_call = throttle_first_update;
    Pb__TabUpdate update = PB__TAB_UPDATE__INIT;
    update.tab = 1;
    update.set_observer = true;
    update.observer = true;
    Pb__TabFrame frame = PB__TAB_FRAME__INIT;
    frame.op_case = PB__TAB_FRAME__OP_UPDATE;
    frame.update = &update;
    kit_send(k, c, &frame);
    kit_wait(k, 20);
    assert_int_equal(k->calls[HUB_UPDATE], 1);
    kit_wait(k, 12000);
    assert_true(kit_session(k, SESSION)->observer);
}

int main(void)
{
#define FLOW(f) cmocka_unit_test_setup_teardown(f, set_up, say_tear_down)
    const struct CMUnitTest tests[] = {
        FLOW(a_tab_that_went_on_elsewhere),
        FLOW(a_tab_without_a_connection),
        FLOW(a_tab_that_stayed),
        FLOW(a_tab_that_didn_t_wait),
        FLOW(a_tab_that_left_before_its_turn),
        FLOW(an_attached_session_without_an_answer_is_closed),
        FLOW(an_opened_session_without_an_answer_is_closed),
        FLOW(a_refused_retry_leaves_the_session),
        FLOW(a_conflict_of_a_retry_leaves_the_session),
        FLOW(a_denied_retry_leaves_no_session_behind),
        FLOW(a_lasting_denial_ends_the_retries),
        FLOW(a_repeated_grant_counts_only_if_it_is_news),
        FLOW(the_relay_s_own_stall_makes_no_tab_slow),
        FLOW(a_throttled_update_waits_for_an_echo),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
