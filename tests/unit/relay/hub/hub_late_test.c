/* hub_late_test.c - tests that frames, calls and mail of a device's earlier
 * connection don't undo what a later one did. */
#include "relay/hub/hub.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "relay/hub/hub_inner.h"
#include "tests/unit/assert_stub.h"
#include "tests/unit/relay/hub/hub_news.h"
#include "tests/unit/relay/hub/hub_say.h"

#define PHONE_SESSION 105

static const struct kit_hello phone = {"alice", "phone", "app", PHONE_SESSION};

/* --- sessions ------------------------------------------------------------- */

/* The phone's session is at another relay, and this one has no tab for it. */
static void phone_moves(struct kit *k)
{
    hub_disconnect(k->hub, 2, k->now_ms);
    kit_take(k, PHONE_SESSION);
    kit_wait(k, 100);
    say_forget(k);
}

static void a_late_hello_doesnt_take_the_session(void **state)
{
    struct kit *k = *state;
    phone_moves(k);
    k->idle = true;
    for (uint64_t known = 0; known <= 1; known++) {
        struct kit_hello late = phone;
        late.session *= known;
        k->stuck = 2;
        assert_int_equal(kit_hello(k, &late), 2);
        kit_wait(k, 500);
        hub_disconnect(k->hub, 2, k->now_ms);
        kit_wait(k, 11000);
        const struct kit_session *s = kit_session(k, PHONE_SESSION);
        assert_true(s->open);
        assert_int_equal(s->lease, KIT_OTHER_LEASE);
        assert_false(s->observer);
    }
}

static void a_tab_that_answers_takes_its_session_back(void **state)
{
    struct kit *k = *state;
    phone_moves(k);
    (void)kit_hello(k, &phone);
    kit_wait(k, 30);
    assert_int_equal(kit_session(k, PHONE_SESSION)->lease, k->lease);
    assert_true(say_has(k, "2: state tab 1 session 105 resumed"));
}

/* The tab had answered, but it moved again before this relay read the echo. */
static void a_late_echo_doesnt_take_the_session(void **state)
{
    struct kit *k = *state;
    phone_moves(k);
    kit_answer_pings(k, false);
    const hub_conn c = kit_hello(k, &phone);
    kit_wait(k, 30);
    kit_session(k, PHONE_SESSION)->attachment++;
    kit_echo(k, c, k->ping, 1);
    kit_wait(k, 100);
    assert_int_equal(kit_session(k, PHONE_SESSION)->lease, KIT_OTHER_LEASE);
}

/* The tab may have tried another relay in between, whose attach still waits. */
static void a_return_to_the_same_relay_voids_other_attaches(void **state)
{
    struct kit *k = *state;
    const struct kit_session *s = kit_session(k, PHONE_SESSION);
    const uint32_t before = s->attachment;
    hub_disconnect(k->hub, 2, k->now_ms);
    (void)kit_hello(k, &phone);
    kit_wait(k, 100);
    assert_int_equal(s->attachment, before + 1);
}

static void a_tab_recovers_from_an_attach_that_came_first(void **state)
{
    struct kit *k = *state;
    hub_disconnect(k->hub, 2, k->now_ms);
    (void)kit_hello(k, &phone);
    kit_take(k, PHONE_SESSION);
    kit_wait(k, 100);
    assert_int_equal(kit_session(k, PHONE_SESSION)->lease, k->lease);
    assert_false(say_has(k, "CONFLICT"));
}

/* The library hears late that the session had left, and then that our attach
 * has brought it back. It reports the session's grant only this once. */
static void a_grant_behind_a_late_move_reaches_the_tab(void **state)
{
    struct kit *k = *state;
    const struct baton_event taken = {
        .type = BATON_SESSION_TAKEN, .session = PHONE_SESSION, .revision = 1};
    const struct baton_event granted = {
        .type = BATON_GRANTED,
        .session = PHONE_SESSION,
        .epoch = kit_scope(k, "alice", "phone")->epoch,
        .scope = "acme/alice/phone",
        .device = "phone",
        .tab = "app"};
    kit_answer_pings(k, true);
    hub_event(k->hub, &taken, NULL, k->now_ms);
    hub_event(k->hub, &granted, NULL, k->now_ms);
    kit_wait(k, 1000);
    const struct tab *t = map_get(&k->hub->sessions.by_id, PHONE_SESSION);
    assert_non_null(t);
    assert_true(t->lead[HUB_DEVICE].announced);
}

static bool end_tab_during_attach(struct kit *k, const struct hub_call *call)
{
    const struct baton_event taken = {
        .type = BATON_SESSION_TAKEN, .session = PHONE_SESSION, .revision = 1};
    const struct tab *t = map_get(&k->hub->sessions.by_id, PHONE_SESSION);
    if (call->type == HUB_ATTACH) {
        hub_disconnect(k->hub, t->conn->id, k->now_ms);
        hub_event(k->hub, &taken, NULL, k->now_ms);
        k->on_call = NULL;
    }
    return false;
}

/* The tab ends because of an old move, while its attach is under way. The
 * session is on our lease then, and nobody else would ever close it. */
static void a_session_that_returns_to_an_ended_tab_is_closed(void **state)
{
    struct kit *k = *state;
    k->on_call = end_tab_during_attach;
    hub_disconnect(k->hub, 2, k->now_ms);
    (void)kit_hello(k, &phone);
    kit_wait(k, 10000);
    assert_null(k->on_call);
    assert_false(kit_session(k, PHONE_SESSION)->open);
}

static void an_earlier_connection_doesnt_take_the_tab(void **state)
{
    struct kit *k = *state;
    const hub_conn earlier =
        kit_hello(k, &(struct kit_hello){"alice", "phone", NULL, 0});
    (void)kit_hello(k, &phone);
    kit_wait(k, 100);
    say_forget(k);
    kit_open_tab(k, earlier, 1, "app");
    say_expect(k, "3: close 4005 the device connected again\n");
}

static const struct kit_hello unnamed = {"alice", "phone", "app", 0};

/* Until then, a late goodbye at another relay could close the session. */
static void a_reopened_tab_leads_once_the_cluster_knows(void **state)
{
    struct kit *k = *state;
    hub_disconnect(k->hub, 2, k->now_ms);
    const struct tab *t =
        hub_tab_of(hub_conn_of(k->hub, kit_hello(k, &unnamed)), 1);
    assert_false(hub_leads(t));
    kit_turn(k);
    assert_true(kit_session(k, PHONE_SESSION)->reopened);
    assert_true(hub_leads(t));
}

static void a_late_connections_goodbye_waits_for_the_tab(void **state)
{
    struct kit *k = *state;
    Pb__TabLeave leave = PB__TAB_LEAVE__INIT;
    Pb__TabFrame f = PB__TAB_FRAME__INIT;
    leave.tab = 1;
    f.op_case = PB__TAB_FRAME__OP_LEAVE;
    f.leave = &leave;
    const hub_conn late = kit_hello(k, &unnamed);
    kit_send(k, late, &f);
    kit_wait(k, 2000);
    assert_true(kit_session(k, PHONE_SESSION)->open);
    kit_wait(k, 2000);
    assert_false(kit_session(k, PHONE_SESSION)->open);
}

/* --- activities ----------------------------------------------------------- */

#define UPDATE_ID 50

static void tell_activity(struct kit *k, hub_conn c, const char *text,
                          bool seen)
{
    Pb__TabUpdate update = PB__TAB_UPDATE__INIT;
    update.tab = 1;
    update.set_activity = true;
    update.activity = (char *)text;
    update.activity_seen = seen;
    Pb__TabFrame f = PB__TAB_FRAME__INIT;
    f.id = k->writer == 0 ? 0 : UPDATE_ID;
    f.op_case = PB__TAB_FRAME__OP_UPDATE;
    f.update = &update;
    kit_send(k, c, &f);
    kit_wait(k, 100);
}

static void set_activity(struct kit *k, hub_conn c, const char *text)
{
    tell_activity(k, c, text, false);
}

static Pb__RelayMail mail_from(uint64_t lease)
{
    Pb__RelayMail mail = PB__RELAY_MAIL__INIT;
    mail.from = lease;
    mail.namespace_ = (char *)"acme";
    mail.group = (char *)"alice";
    return mail;
}

static void mail_stamped(struct kit *k, const char *text,
                         struct activity_order order,
                         struct activity_stamp stamp)
{
    Pb__MailPresence p = PB__MAIL_PRESENCE__INIT;
    p.device = (char *)"phone";
    p.activity = (char *)text;
    p.number = UINT32_MAX + k->now_ms;
    p.activity_number = order.number;
    p.activity_since = order.since;
    p.activity_writer = stamp.writer;
    p.activity_sequence = stamp.sequence;
    Pb__RelayMail mail = mail_from(KIT_OTHER_LEASE);
    mail.mail_case = PB__RELAY_MAIL__MAIL_PRESENCE;
    mail.presence = &p;
    hub_mail(k->hub, &mail, k->now_ms);
    kit_wait(k, 100);
}

static void mail_ordered(struct kit *k, const char *text,
                         struct activity_order order)
{
    mail_stamped(k, text, order, (struct activity_stamp){0, 0});
}

/* Its numbers are beyond this relay's: the other one has handled it last. */
static void mail_activity(struct kit *k, const char *text, uint64_t since)
{
    mail_ordered(k, text,
                 (struct activity_order){since, UINT32_MAX + k->now_ms});
}

static void an_earlier_connections_activity_is_dropped(void **state)
{
    struct kit *k = *state;
    set_activity(k, 2, "free");
    say_forget(k);
    mail_activity(k, "in a call", PHONE_SESSION - 1);
    mail_activity(k, "", 0); /* a relay that knows none */
    say_expect(k, "");
    mail_activity(k, "moved on", PHONE_SESSION + 1);
    assert_true(say_has(k, "1: view phone[moved on]"));
}

static void only_a_living_connection_replaces_a_later_activity(void **state)
{
    struct kit *k = *state;
    mail_activity(k, "free", PHONE_SESSION + 1);
    say_forget(k);
    k->stuck = 2;
    set_activity(k, 2, "in a call");
    say_expect(k, "");
    kit_read(k, 2);
    assert_true(say_has(k, "1: view phone[in a call]"));
}

static void an_activity_that_was_only_seen_replaces_none(void **state)
{
    struct kit *k = *state;
    mail_activity(k, "free", 2);
    tell_activity(k, 2, "in a call", true);
    assert_true(say_has(k, "1: view phone[free]"));
    assert_false(say_has(k, "view phone[in a call]"));
}

static void an_activity_that_was_only_seen_fills_a_blank(void **state)
{
    struct kit *k = *state;
    tell_activity(k, 2, "in a call", true);
    assert_true(say_has(k, "1: view phone[in a call]"));
    mail_activity(k, "free", 2);
    assert_true(say_has(k, "1: view phone[free]"));
}

static void
an_activity_without_a_session_is_shown_and_then_ordered(void **state)
{
    struct kit *k = *state;
    const uint64_t before = k->revision;
    hub_disconnect(k->hub, 2, k->now_ms);
    k->away = true;
    set_activity(k, kit_hello(k, &phone), "free");
    assert_true(say_has(k, "1: view phone[free]"));
    k->away = false;
    kit_wait(k, 3000);
    say_forget(k);
    mail_activity(k, "in a call", before);
    say_expect(k, "");
}

/* The phone comes back while the cluster is away, and sets "free". */
static hub_conn phone_comes_in_outage(struct kit *k)
{
    hub_disconnect(k->hub, 2, k->now_ms);
    k->away = true;
    const hub_conn c = kit_hello(k, &phone);
    set_activity(k, c, "free");
    assert_true(say_has(k, "1: view phone[free]"));
    say_forget(k);
    return c;
}

static void a_cursor_orders_an_activity_at_a_relay_that_lags(void **state)
{
    struct kit *k = *state;
    k->seen_stream = k->cluster;
    k->seen_revision = k->revision + 50;
    (void)phone_comes_in_outage(k);
    mail_activity(k, "in a call", k->revision + 40);
    assert_false(say_has(k, "in a call"));
}

static void an_activity_outlasts_an_older_one_of_a_later_revision(void **state)
{
    struct kit *k = *state;
    const hub_conn c = phone_comes_in_outage(k);
    const struct activity_order older = {k->revision + 40, 2};
    mail_ordered(k, "in a call", older);
    hub_disconnect(k->hub, c, k->now_ms);
    mail_ordered(k, "in a call", older);
    assert_false(say_has(k, "in a call"));
}

/* The other relay's clock is behind, and the phone has moved there. */
static void a_withheld_activity_counts_after_the_connection(void **state)
{
    struct kit *k = *state;
    const hub_conn c = phone_comes_in_outage(k);
    const struct activity_order later = {k->revision + 40, 2};
    k->stuck = c;
    mail_ordered(k, "moved on", later);
    hub_disconnect(k->hub, c, k->now_ms);
    mail_ordered(k, "moved on", later);
    assert_true(say_has(k, "1: view phone[moved on]"));
}

static void a_late_frame_loses_within_one_outage(void **state)
{
    struct kit *k = *state;
    const hub_conn c = phone_comes_in_outage(k);
    k->stuck = c;
    mail_activity(k, "moved on", k->revision);
    assert_true(say_has(k, "1: view phone[moved on]"));
    set_activity(k, c, "in a call");
    assert_false(say_has(k, "in a call"));
    kit_read(k, c);
    assert_true(say_has(k, "1: view phone[in a call]"));
}

/* The relay reads the frame after a pause, and the mail only after that. */
static void a_pause_doesnt_make_an_activity_later(void **state)
{
    struct kit *k = *state;
    const hub_conn c = phone_comes_in_outage(k);
    k->stuck = c;
    kit_wait(k, 500);
    const struct activity_order moved = {k->revision, hub_wall_ms(k->hub)};
    kit_wait(k, 500);
    set_activity(k, c, "in a call");
    mail_ordered(k, "moved on", moved);
    assert_true(say_has(k, "1: view phone[moved on]"));
}

/* The phone has moved between two other relays. The first one knew a later
 * revision, and its clock is ahead. */
static void a_third_relay_follows_the_writers_stamps(void **state)
{
    struct kit *k = *state;
    const struct activity_order first = {k->revision + 40, UINT32_MAX};
    const struct activity_order second = {k->revision, 2};
    mail_stamped(k, "free", second, (struct activity_stamp){7, 21});
    assert_true(say_has(k, "1: view phone[free]"));
    mail_stamped(k, "in a call", first, (struct activity_stamp){7, 20});
    assert_false(say_has(k, "in a call"));
    mail_stamped(k, "asleep", second, (struct activity_stamp){7, 22});
    assert_true(say_has(k, "1: view phone[asleep]"));
    /* The order has risen, so it's the same in any order of arrival. */
    mail_stamped(k, "between", (struct activity_order){k->revision + 20, 2},
                 (struct activity_stamp){8, 99});
    assert_false(say_has(k, "between"));
}

static void a_hellos_writer_stamps_its_activities(void **state)
{
    struct kit *k = *state;
    k->writer = 7;
    const hub_conn c = phone_comes_in_outage(k);
    const struct activity_order first = {k->revision + 40, UINT32_MAX};
    k->stuck = c;
    mail_stamped(k, "in a call", first,
                 (struct activity_stamp){7, UPDATE_ID - 1});
    assert_false(say_has(k, "in a call"));
    mail_stamped(k, "moved on", first,
                 (struct activity_stamp){7, UPDATE_ID + 1});
    assert_true(say_has(k, "1: view phone[moved on]"));
}

/* --- direct messages ------------------------------------------------------ */

static void mail_from_a_senders_former_relay_is_dropped(void **state)
{
    struct kit *k = *state;
    const uint64_t since = kit_open_elsewhere(k, "alice", "tablet", "app");
    kit_wait(k, 100);
    const struct {
        uint64_t from;
        uint64_t since;
        uint64_t answers;
        bool arrives;
    } cases[] = {
        {KIT_OTHER_LEASE, since, 0, true},
        {KIT_OTHER_LEASE + 1, since, 0, false},
        {KIT_OTHER_LEASE + 1, since, 5, true},
        {KIT_OTHER_LEASE + 1, k->revision + 1, 0, true}, /* its next relay */
        {KIT_OTHER_LEASE + 1, 0, 0, true},               /* an older relay */
    };
    for (size_t i = 0; i < countof(cases); i++) {
        uint64_t session = PHONE_SESSION;
        Pb__Delivery d = PB__DELIVERY__INIT;
        d.device = (char *)"tablet";
        d.tab = (char *)"app";
        d.answers = cases[i].answers;
        Pb__MailDelivery delivery = PB__MAIL_DELIVERY__INIT;
        delivery.sessions = &session;
        delivery.n_sessions = 1;
        delivery.delivery = &d;
        delivery.since = cases[i].since;
        Pb__RelayMail mail = mail_from(cases[i].from);
        mail.mail_case = PB__RELAY_MAIL__MAIL_DELIVERY;
        mail.delivery = &delivery;
        say_forget(k);
        hub_mail(k->hub, &mail, k->now_ms);
        kit_turn(k);
        assert_int_equal(say_has(k, "2: delivery"), cases[i].arrives);
    }
}

#define TEST(f)                                                                \
    cmocka_unit_test_setup_teardown(f, say_set_up_two, say_tear_down)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(a_late_hello_doesnt_take_the_session),
        TEST(a_tab_that_answers_takes_its_session_back),
        TEST(a_late_echo_doesnt_take_the_session),
        TEST(a_return_to_the_same_relay_voids_other_attaches),
        TEST(a_tab_recovers_from_an_attach_that_came_first),
        TEST(a_grant_behind_a_late_move_reaches_the_tab),
        TEST(a_session_that_returns_to_an_ended_tab_is_closed),
        TEST(an_earlier_connection_doesnt_take_the_tab),
        TEST(a_reopened_tab_leads_once_the_cluster_knows),
        TEST(a_late_connections_goodbye_waits_for_the_tab),
        TEST(an_earlier_connections_activity_is_dropped),
        TEST(only_a_living_connection_replaces_a_later_activity),
        TEST(an_activity_that_was_only_seen_replaces_none),
        TEST(an_activity_that_was_only_seen_fills_a_blank),
        TEST(an_activity_without_a_session_is_shown_and_then_ordered),
        TEST(a_cursor_orders_an_activity_at_a_relay_that_lags),
        TEST(an_activity_outlasts_an_older_one_of_a_later_revision),
        TEST(a_withheld_activity_counts_after_the_connection),
        TEST(a_late_frame_loses_within_one_outage),
        TEST(a_pause_doesnt_make_an_activity_later),
        TEST(a_third_relay_follows_the_writers_stamps),
        TEST(a_hellos_writer_stamps_its_activities),
        TEST(mail_from_a_senders_former_relay_is_dropped),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
