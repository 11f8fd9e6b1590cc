/* hub_kept_test.c - tests kept messages, requests and urgency, as frames to the
 * browsers. */
#include "relay/hub/hub.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "tests/unit/assert_stub.h"
#include "tests/unit/relay/hub/hub_news.h"
#include "tests/unit/relay/hub/hub_shelf.h"

static int set_up(void **state)
{
    const struct hub_options o = {.connections_max = 16,
                                  .queue_bytes = 32768,
                                  .message_bytes = 30000,
                                  .reports_kept = true,
                                  .reports_steps = true};
    *state = shelf_open(&o);
    return 0;
}

static Pb__TabSend to(Pb__Target target, const char *device, bool keep)
{
    Pb__TabSend s = PB__TAB_SEND__INIT;
    s.target = target;
    s.device = (char *)device;
    s.keep = keep;
    return s;
}

/* The laptop sends a kept message to all. */
static void keep(struct kit *k, struct bytes data)
{
    Pb__TabSend s = to(PB__TARGET__TARGET_ALL, "", true);
    shelf_send(k, 1, &s, data);
    kit_wait(k, 20);
}

/* Connects the phone again, with this cursor. */
static void come_back(struct kit *k, uint64_t stream, uint64_t revision)
{
    static const struct kit_hello phone = {"alice", "phone", "app", 0};
    Pb__Cursor cursor = PB__CURSOR__INIT;
    cursor.stream = stream;
    cursor.revision = revision;
    hub_disconnect(k->hub, 2, k->now_ms);
    say_forget(k);
    k->kept = &cursor;
    (void)kit_hello(k, &phone);
    k->kept = NULL;
    kit_wait(k, 100);
}

static void a_repeated_message_arrives_once(void **state)
{
    struct kit *k = *state;
    Pb__TabSend s = to(PB__TARGET__TARGET_ALL, "", true);
    s.id = 77;
    shelf_send(k, 1, &s, codec_text("hi"));
    shelf_send(k, 1, &s, codec_text("hi"));
    kit_wait(k, 20);
    say_expect(k, "1: sent kept re 9\n1: sent kept re 9\n"
                  "2: delivery from laptop/mail to 1: hi kept\n"
                  "1: cursor\n");
    struct hub_kept_report posted;
    assert_true(hub_next_kept_report(k->hub, &posted));
    assert_string_equal(posted.group, "alice");
    assert_int_equal(posted.message->delivery->id, 77);
    assert_false(hub_next_kept_report(k->hub, &posted));
}

static void own_messages_are_not_read_back(void **state)
{
    struct kit *k = *state;
    const uint32_t reads_n = k->calls[HUB_READ];
    keep(k, codec_text("a"));
    keep(k, codec_text("b"));
    assert_non_null(strstr(((struct say *)k->arg)->text, "to 1: a kept\n"));
    assert_non_null(strstr(((struct say *)k->arg)->text, "to 1: b kept\n"));
    assert_int_equal(k->calls[HUB_READ], reads_n);
}

/* The cluster may have erased the message meanwhile. */
static void an_own_message_is_read_back_after_a_delay(void **state)
{
    struct kit *k = *state;
    Pb__TabSend s = to(PB__TARGET__TARGET_ALL, "", true);
    const uint32_t reads_n = k->calls[HUB_READ];
    /* The answer comes at once, but its event waits behind this news. */
    shelf_add(k, "key", codec_text("value"));
    k->last->at_ms = k->now_ms + 200;
    shelf_send(k, 1, &s, codec_text("late"));
    kit_wait(k, 300);
    assert_non_null(strstr(((struct say *)k->arg)->text, "to 1: late kept\n"));
    assert_int_equal(k->calls[HUB_READ], reads_n + 1);
}

static void an_own_message_skips_none_of_another_relay(void **state)
{
    struct kit *k = *state;
    keep(k, codec_text("theirs"));
    say_forget(k);
    shelf_add(k, "", k->shelf->items[0].value);
    keep(k, codec_text("ours"));
    const char *first = strstr(((struct say *)k->arg)->text, "theirs kept");
    assert_non_null(first);
    assert_non_null(strstr(first, "ours kept"));
}

static void missed_messages_are_recovered(void **state)
{
    struct kit *k = *state;
    keep(k, codec_text("seen"));
    const uint64_t cursor = k->revision;
    hub_disconnect(k->hub, 2, k->now_ms);
    keep(k, shelf_filler('a', 20000));
    Pb__TabSend s = to(PB__TARGET__TARGET_DEVICE, "tablet", true);
    shelf_send(k, 1, &s, codec_text("not for the phone"));
    shelf_add(k, "", codec_text("\xff no KeptMessage"));
    keep(k, shelf_filler('b', 20000));
    come_back(k, k->cluster, cursor);
    say_expect(k, "2: cursor\n"
                  "2: delivery from laptop/mail to 1: a*20000 kept recovered\n"
                  "2: cursor\n"
                  "2: delivery from laptop/mail to 1: b*20000 kept recovered\n"
                  "2: cursor current\n");
    assert_int_equal(hub_count(k->hub).messages_recovered, 2);
    assert_int_equal(hub_count(k->hub).messages_lost, 0);
}

/* A device has its session before the relay knows the group. */
static void a_message_before_the_first_view_arrives(void **state)
{
    struct kit *k = *state;
    const struct baton_event gone = {.type = BATON_WATCH_FAILED,
                                     .tag = k->watch};
    hub_event(k->hub, &gone, NULL, k->now_ms);
    (void)kit_hello(k, &(struct kit_hello){"alice", "tablet", "app", 0});
    kit_wait(k, 100);
    uint8_t payload[64];
    Pb__Delivery delivery = PB__DELIVERY__INIT;
    Pb__KeptMessage m = PB__KEPT_MESSAGE__INIT;
    delivery.data = codec_binary(codec_text("early"));
    m.delivery = &delivery;
    m.target = PB__TARGET__TARGET_DEVICE;
    m.to_device = (char *)"tablet";
    const size_t n = codec_encode(&m.base, payload, sizeof payload);
    shelf_add(k, "", (struct bytes){payload, n});
    kit_wait(k, 1200);
    assert_int_equal(hub_count(k->hub).messages_delivered, 1);
}

static void a_gap_is_reported(void **state)
{
    struct kit *k = *state;
    const uint64_t before = k->revision;
    keep(k, codec_text("old"));
    k->shelf->dropped = k->revision;
    keep(k, codec_text("new"));
    come_back(k, k->cluster, before);
    say_expect(k, "2: cursor\n2: cursor gap\n"
                  "2: delivery from laptop/mail to 1: new kept recovered\n"
                  "2: cursor current\n");
    come_back(k, k->cluster, k->revision);
    say_expect(k, "2: cursor\n2: cursor current\n");
    come_back(k, k->cluster + 1, before);
    say_expect(k, "2: cursor gap current\n");
    come_back(k, k->cluster, UINT64_MAX);
    say_expect(k, "2: cursor\n2: cursor gap\n2: cursor current\n");
    come_back(k, 0, 0);
    say_expect(k, "2: cursor current\n");
}

static void a_slow_client_loses_nothing(void **state)
{
    struct kit *k = *state;
    k->stuck = 2;
    for (int c = 'a'; c <= 'c'; c++) {
        keep(k, shelf_filler((char)c, 20000));
    }
    say_forget(k);
    kit_read(k, 2);
    say_expect(k, "2: delivery from laptop/mail to 1: a*20000 kept\n"
                  "2: delivery from laptop/mail to 1: b*20000 kept\n"
                  "2: delivery from laptop/mail to 1: c*20000 kept\n");
}

/* Sends messages up to this letter while the edge holds the phone's frames
 * back, as it does until it has measured a link. */
static void keep_while_held_back(struct kit *k, char last)
{
    k->stuck = 2;
    for (int c = 'a'; c <= last; c++) {
        keep(k, shelf_filler((char)c, 20000));
        assert_false(hub_hold_back(k->hub, 2));
    }
    say_forget(k);
}

static void a_far_client_gets_a_burst_that_the_cluster_drops(void **state)
{
    struct kit *k = *state;
    keep_while_held_back(k, 'c');
    k->shelf->dropped = k->revision;
    kit_read(k, 2);
    say_expect(k, "2: delivery from laptop/mail to 1: a*20000 kept\n"
                  "2: delivery from laptop/mail to 1: b*20000 kept\n"
                  "2: delivery from laptop/mail to 1: c*20000 kept\n");
}

static void a_longer_burst_waits_in_the_cluster(void **state)
{
    struct kit *k = *state;
    keep_while_held_back(k, 'l');
    /* The seventh message exceeds four times queue_bytes. */
    assert_int_equal(hub_waiting_bytes(k->hub, 2) / 20000, 7);
    kit_read(k, 2);
    assert_int_equal(hub_count(k->hub).messages_delivered, 12);
    assert_int_equal(hub_count(k->hub).messages_lost, 0);
}

static void older_clients_get_kept_messages_but_no_requests(void **state)
{
    struct kit *k = *state;
    static const struct kit_hello tv = {"alice", "tv", "app", 0};
    k->kept = NULL;
    k->features = 0;
    (void)kit_hello(k, &tv);
    kit_wait(k, 100);
    Pb__TabSend s = to(PB__TARGET__TARGET_DEVICE, "tv", true);
    shelf_send(k, 1, &s, codec_text("hi"));
    kit_wait(k, 20);
    s.request = 5;
    shelf_send(k, 1, &s, codec_text("work"));
    kit_wait(k, 20);
    say_expect(k, "1: sent kept re 9\n"
                  "3: delivery from laptop/mail to 1: hi kept\n"
                  "2: cursor\n1: cursor\n"
                  "1: answer re 9 NOT_FOUND\n");
}

static void a_request_for_a_device_reaches_one_tab(void **state)
{
    struct kit *k = *state;
    static const struct kit_hello tv = {"alice", "tv", "app", 0};
    k->idle = true;
    (void)kit_hello(k, &tv);
    kit_open_tab(k, 2, 2, "docs");
    kit_wait(k, 100);
    say_forget(k);
    static const char *const devices[] = {"tv", "phone", "car"};
    for (size_t i = 0; i < countof(devices); i++) {
        Pb__TabSend s = to(PB__TARGET__TARGET_TAB, devices[i], false);
        s.request = 5;
        shelf_send(k, 1, &s, codec_text("work"));
        kit_wait(k, 20);
    }
    say_expect(k, "3: delivery from laptop/mail to 1: work request\n"
                  "1: answer re 9\n"
                  "2: delivery from laptop/mail to 1: work request\n"
                  "1: answer re 9\n"
                  "1: answer re 9 NOT_FOUND\n");
}

static void tabs_that_have_a_message_dont_get_it(void **state)
{
    struct kit *k = *state;
    kit_open_tab(k, 1, 2, "docs");
    kit_open_tab(k, 1, 3, "chat");
    char *had[] = {(char *)"docs"};
    for (int kept = 0; kept <= 1; kept++) {
        Pb__TabSend s = to(PB__TARGET__TARGET_DEVICE, "", kept);
        s.had = had;
        s.n_had = 1;
        say_forget(k);
        shelf_send(k, 1, &s, codec_text("hi"));
        kit_wait(k, 20);
        assert_non_null(strstr(((struct say *)k->arg)->text,
                               "1: delivery from laptop/mail to 1: hi"));
    }
}

static void an_older_relays_mark_is_a_gap(void **state)
{
    struct kit *k = *state;
    uint8_t payload[16];
    Pb__KeptMessage mark = PB__KEPT_MESSAGE__INIT;
    mark.unkept_ms = 1000000000000;
    const size_t n = codec_encode(&mark.base, payload, sizeof payload);
    shelf_add(k, "", (struct bytes){payload, n});
    kit_wait(k, 20);
    say_expect(k, "2: cursor gap\n1: cursor gap\n");
}

static void an_older_cluster_keeps_nothing(void **state)
{
    struct kit *k = *state;
    k->shelf->refusal = BATON_UNSUPPORTED;
    keep(k, codec_text("hi"));
    say_expect(k, "2: delivery from laptop/mail to 1: hi\n"
                  "1: sent directly re 9\n");
    come_back(k, k->cluster, k->revision);
    say_expect(k, "2: cursor\n2: cursor gap\n2: cursor current\n");
}

static void send_as(struct kit *k, Pb__Urgency urgency, bool kept,
                    const char *text)
{
    Pb__TabSend s = to(PB__TARGET__TARGET_DEVICE, "phone", kept);
    s.urgency = urgency;
    shelf_send(k, 1, &s, codec_text(text));
    kit_wait(k, 20);
    say_forget(k);
}

static void urgent_messages_go_first(void **state)
{
    struct kit *k = *state;
    k->stuck = 2;
    send_as(k, PB__URGENCY__URGENCY_BULK, false, "6");
    send_as(k, PB__URGENCY__URGENCY_NORMAL, false, "4");
    send_as(k, PB__URGENCY__URGENCY_BULK, true, "2");
    send_as(k, PB__URGENCY__URGENCY_URGENT, true, "3");
    send_as(k, PB__URGENCY__URGENCY_NORMAL, true, "5");
    send_as(k, PB__URGENCY__URGENCY_BULK, true, "7");
    send_as(k, PB__URGENCY__URGENCY_URGENT, false, "1");
    kit_read(k, 2);
    say_expect(k, "2: delivery from laptop/mail to 1: 1\n"
                  "2: delivery from laptop/mail to 1: 2 kept\n"
                  "2: delivery from laptop/mail to 1: 3 kept\n"
                  "2: delivery from laptop/mail to 1: 4\n"
                  "2: delivery from laptop/mail to 1: 5 kept\n"
                  "2: delivery from laptop/mail to 1: 6\n"
                  "2: delivery from laptop/mail to 1: 7 kept\n");
}

static void wrong_messages_are_refused(void **state)
{
    struct kit *k = *state;
    Pb__TabSend all[5];
    for (size_t i = 0; i < countof(all); i++) {
        all[i] = to(PB__TARGET__TARGET_DEVICE, "phone", true);
    }
    all[1].urgency = (Pb__Urgency)3;
    all[2].kind = (char *)"a\nb";
    all[3].device = (char *)"a/b";
    all[4].target = PB__TARGET__TARGET_TAB;
    for (size_t i = 0; i < countof(all); i++) {
        shelf_send(k, 1, &all[i], shelf_filler('a', i == 0 ? 30001 : 30000));
        kit_wait(k, 20);
        say_expect(k, "1: answer re 9 INVALID\n");
    }
}

static void an_undelivered_request_is_answered(void **state)
{
    struct kit *k = *state;
    uint64_t nobody = 999;
    Pb__Delivery d = PB__DELIVERY__INIT;
    d.request = 5;
    d.session = 42;
    Pb__MailDelivery delivery = PB__MAIL_DELIVERY__INIT;
    delivery.sessions = &nobody;
    delivery.n_sessions = 1;
    delivery.delivery = &d;
    delivery.bounce = true;
    Pb__RelayMail mail = PB__RELAY_MAIL__INIT;
    mail.from = KIT_OTHER_LEASE;
    mail.namespace_ = (char *)"acme";
    mail.group = (char *)"alice";
    mail.mail_case = PB__RELAY_MAIL__MAIL_DELIVERY;
    mail.delivery = &delivery;
    hub_mail(k->hub, &mail, k->now_ms);
    uint64_t lease = 0;
    const Pb__RelayMail *back = NULL;
    assert_true(hub_next_mail(k->hub, &lease, &back));
    assert_int_equal(lease, KIT_OTHER_LEASE);
    assert_int_equal(back->delivery->sessions[0], 42);
    assert_int_equal(back->delivery->delivery->answers, 5);
    assert_int_equal(back->delivery->delivery->failed,
                     PB__FAILURE__FAILURE_UNDELIVERED);
    hub_mailed(k->hub, BATON_OK);
}

static void a_message_can_be_followed(void **state)
{
    struct kit *k = *state;
    uint8_t id[16] = {0xab};
    Pb__TabSend s = to(PB__TARGET__TARGET_ALL, "", true);
    s.correlation_id = codec_binary((struct bytes){id, sizeof id});
    shelf_send(k, 1, &s, codec_text("hi"));
    kit_wait(k, 20);
    assert_int_equal(k->correlated[HUB_WRITE], 0xab);
    static const char *const steps[] = {"sent", "kept", "delivered"};
    struct hub_step_report step;
    for (size_t i = 0; i < countof(steps); i++) {
        assert_true(hub_next_step_report(k->hub, &step));
        assert_string_equal(step.what, steps[i]);
        assert_memory_equal(step.correlation, id, sizeof id);
    }
    assert_false(hub_next_step_report(k->hub, &step));
}

#define TEST(f) cmocka_unit_test_setup_teardown(f, set_up, shelf_tear_down)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(a_repeated_message_arrives_once),
        TEST(own_messages_are_not_read_back),
        TEST(an_own_message_is_read_back_after_a_delay),
        TEST(an_own_message_skips_none_of_another_relay),
        TEST(missed_messages_are_recovered),
        TEST(a_message_before_the_first_view_arrives),
        TEST(a_gap_is_reported),
        TEST(a_slow_client_loses_nothing),
        TEST(a_far_client_gets_a_burst_that_the_cluster_drops),
        TEST(a_longer_burst_waits_in_the_cluster),
        TEST(older_clients_get_kept_messages_but_no_requests),
        TEST(a_request_for_a_device_reaches_one_tab),
        TEST(tabs_that_have_a_message_dont_get_it),
        TEST(an_older_relays_mark_is_a_gap),
        TEST(an_older_cluster_keeps_nothing),
        TEST(urgent_messages_go_first),
        TEST(wrong_messages_are_refused),
        TEST(an_undelivered_request_is_answered),
        TEST(a_message_can_be_followed),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
