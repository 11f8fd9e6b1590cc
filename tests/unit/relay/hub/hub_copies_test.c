/* hub_copies_test.c - tests kept messages while the cluster is away or full:
 * their answers, and their early copies. */
#include "relay/hub/hub.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "tests/unit/assert_stub.h"
#include "tests/unit/relay/hub/hub_copies_kit.h"
#include "tests/unit/relay/hub/hub_news.h"
#include "tests/unit/relay/hub/hub_shelf.h"

static void only_the_cluster_confirms_a_message(void **state)
{
    struct kit *k = *state;
    k->shelf->refusal = BATON_NO_QUORUM;
    send_to(k, 1, "");
    send_to(k, 2, "tablet");
    send_to(k, 3, "");
    kit_wait(k, 3000);
    say_expect(k, "2: delivery from laptop/mail to 1: 1 early\n"
                  "2: delivery from laptop/mail to 1: 3 early\n");
    assert_int_equal(hub_count(k->hub).messages_unkept, 3);
    k->shelf->refusal = BATON_OK;
    kit_wait(k, 300);
    say_expect(k, "1: sent kept re 9\n1: sent kept re 9\n1: sent kept re 9\n"
                  "2: delivery from laptop/mail to 1: 1 kept\n"
                  "2: delivery from laptop/mail to 1: 3 kept\n"
                  "1: cursor\n");
}

static void a_copy_doesnt_pass_a_message_that_the_receiver_lacks(void **state)
{
    struct kit *k = *state;
    const uint64_t cursor = k->revision;
    hub_disconnect(k->hub, 2, k->now_ms);
    send_to(k, 1, "");
    k->shelf->refusal = BATON_NO_QUORUM;
    phone_returns(k, cursor);
    say_forget(k);
    send_to(k, 2, "");
    send_to(k, 3, "");
    kit_wait(k, 3000);
    say_expect(k, "");
    k->shelf->refusal = BATON_OK;
    kit_wait(k, 300);
    const char *said = ((struct say *)k->arg)->text;
    for (int id = 1; id <= 3; id++) {
        char line[32];
        (void)snprintf(line, sizeof line, "to 1: %d kept", id);
        said = strstr(said, line);
        assert_non_null(said);
    }
}

/* Access control refuses the read of the message that the phone has missed. */
static void return_without_access(struct kit *k)
{
    const uint64_t cursor = k->revision;
    hub_disconnect(k->hub, 2, k->now_ms);
    send_to(k, 1, "");
    k->shelf->refusal = BATON_NOT_ALLOWED;
    phone_returns(k, cursor);
    assert_non_null(strstr(((struct say *)k->arg)->text, "2: cursor gap\n"));
    say_forget(k);
}

static void a_copy_doesnt_pass_a_message_whose_read_was_refused(void **state)
{
    struct kit *k = *state;
    return_without_access(k);
    k->shelf->refusal = BATON_NO_QUORUM;
    send_to(k, 2, "");
    kit_wait(k, 3000);
    say_expect(k, "");
}

static void a_refused_read_is_repeated(void **state)
{
    struct kit *k = *state;
    return_without_access(k);
    kit_wait(k, 6000);
    say_expect(k, "");
    k->shelf->refusal = BATON_OK;
    kit_wait(k, 6000);
    say_expect(k, "2: delivery from laptop/mail to 1: 1 kept\n");
}

static void a_receiver_that_reconnects_gets_the_copies_again(void **state)
{
    struct kit *k = *state;
    const uint64_t cursor = k->revision;
    k->shelf->refusal = BATON_NO_QUORUM;
    send_to(k, 1, "");
    kit_wait(k, 3000);
    hub_disconnect(k->hub, 2, k->now_ms);
    phone_returns(k, cursor);
    say_forget(k);
    send_to(k, 2, "");
    say_expect(k, "2: delivery from laptop/mail to 1: 1 early\n"
                  "2: delivery from laptop/mail to 1: 2 early\n");
    kit_wait(k, 3000);
    say_expect(k, "");
}

/* Another relay may have confirmed messages that this one doesn't know. */
static void a_sender_without_a_session_says_what_came_before(void **state)
{
    struct kit *k = *state;
    static const char *const devices[] = {"older", "ahead", "level"};
    k->away = true;
    for (size_t i = 0; i < countof(devices); i++) {
        const struct kit_hello hello = {"alice", devices[i], "app", 0};
        const hub_conn c = kit_hello(k, &hello);
        kit_wait(k, 20);
        Pb__TabSend s = PB__TAB_SEND__INIT;
        s.device = (char *)"phone";
        s.id = i + 1;
        s.writer = i;
        s.after = k->revision + (i == 1);
        say_forget(k);
        send_as(k, c, s);
        say_expect(k,
                   i == 2 ? "2: delivery from level/app to 1: 3 early\n" : "");
    }
}

/* The laptop gives no sequences. Its new connection isn't attached. */
static void copies_continue_if_both_return_to_this_relay(void **state)
{
    struct kit *k = *state;
    static const struct kit_hello laptop = {"alice", "laptop", "mail", 102};
    send_to(k, 1, "");
    Pb__Cursor cursor = PB__CURSOR__INIT;
    cursor.stream = k->cluster;
    cursor.revision = k->revision;
    k->kept = &cursor;
    hub_disconnect(k->hub, 1, k->now_ms);
    (void)kit_hello(k, &laptop); /* attached after the phone's cursor */
    kit_wait(k, 100);
    k->away = true;
    hub_disconnect(k->hub, 2, k->now_ms);
    phone_returns(k, cursor.revision);
    for (uint64_t elsewhere = 0; elsewhere <= 1; elsewhere++) {
        cursor.revision = k->revision + elsewhere;
        k->kept = &cursor;
        hub_disconnect(k->hub, 1, k->now_ms);
        (void)kit_hello(k, &laptop);
        kit_wait(k, 300);
        say_forget(k);
        send_to(k, 2 + elsewhere, "");
        say_expect(
            k, elsewhere ? "" : "2: delivery from laptop/mail to 1: 2 early\n");
    }
}

/* The cluster has kept message 1 of the laptop's former connection, but nobody
 * here has learned that. The laptop gives no sequences, and can't attach. */
static void a_message_from_before_a_reconnect_becomes_a_gap(void **state)
{
    struct kit *k = *state;
    const struct say *said = k->arg;
    static const struct kit_hello laptop = {"alice", "laptop", "mail", 102};
    Pb__Cursor cursor = PB__CURSOR__INIT;
    cursor.stream = k->cluster;
    cursor.revision = k->revision;
    k->kept = &cursor;
    k->away = true;
    hub_disconnect(k->hub, 1, k->now_ms);
    (void)kit_hello(k, &laptop);
    kit_wait(k, 300);
    send_to(k, 2, "");
    assert_non_null(strstr(said->text, "2: delivery from laptop/mail to 1: 2"));
    say_forget(k);
    Pb__Delivery d = PB__DELIVERY__INIT;
    d.device = (char *)laptop.device;
    d.tab = (char *)laptop.tab;
    d.id = 1;
    Pb__KeptMessage m = PB__KEPT_MESSAGE__INIT;
    m.target = PB__TARGET__TARGET_ALL;
    m.delivery = &d;
    m.since = laptop.session;
    uint8_t payload[128];
    k->away = false;
    shelf_add(k, "",
              (struct bytes){payload, pb__kept_message__pack(&m, payload)});
    kit_wait(k, 1000);
    assert_non_null(strstr(said->text, "2: cursor gap"));
}

/* The laptop's cursor doesn't reveal that it has used another relay. This relay
 * has missed the event on its lease, too, but its group cache shows the move.
 */
static void copies_stop_if_the_sender_has_been_elsewhere(void **state)
{
    struct kit *k = *state;
    static const struct kit_hello laptop = {"alice", "laptop", "mail", 102};
    hub_disconnect(k->hub, 1, k->now_ms);
    kit_session(k, laptop.session)->attached = false;
    kit_take(k, laptop.session);
    kit_wait(k, 20);
    Pb__Cursor cursor = PB__CURSOR__INIT;
    cursor.stream = k->cluster;
    cursor.revision = k->revision;
    k->kept = &cursor;
    k->away = true;
    (void)kit_hello(k, &laptop);
    kit_wait(k, 300);
    say_forget(k);
    send_to(k, 1, "");
    kit_wait(k, 3000);
    assert_int_equal(hub_count(k->hub).messages_unkept, 1);
    assert_null(strstr(((struct say *)k->arg)->text, "early"));
}

static void a_client_without_a_cursor_gets_only_the_copy(void **state)
{
    struct kit *k = *state;
    k->kept = NULL;
    k->features = 0;
    (void)kit_hello(k, &(struct kit_hello){"alice", "tv", "app", 0});
    kit_wait(k, 100);
    k->shelf->refusal = BATON_UNKNOWN;
    send_to(k, 1, "tv");
    k->shelf->refusal = BATON_OK;
    kit_wait(k, 300);
    say_expect(k, "3: delivery from laptop/mail to 1: 1 early\n"
                  "1: sent kept re 9\n2: cursor\n1: cursor\n");
}

static void a_full_cluster_refuses_but_connected_devices_hear(void **state)
{
    struct kit *k = *state;
    k->shelf->refusal = BATON_LIMIT;
    send_to(k, 1, "");
    say_expect(k, "2: delivery from laptop/mail to 1: 1 early\n"
                  "1: answer re 9 LIMIT\n");
}

/* Sends a message above the write quota, and then lifts the quota. Returns true
 * if the sender gets LIMIT, and false if the cluster keeps the message. */
static bool quota_refuses(struct kit *k, hub_conn c, Pb__TabSend s)
{
    const struct say *said = k->arg;
    say_forget(k);
    k->shelf->refusal = BATON_LIMIT;
    k->shelf->reason = REASON_WRITES_QUOTA;
    send_as(k, c, s);
    k->shelf->refusal = BATON_OK;
    k->shelf->reason = 0;
    kit_wait(k, 300);
    const bool refused = strstr(said->text, "answer re 9 LIMIT") != NULL;
    assert_int_equal(strstr(said->text, "sent kept") != NULL, !refused);
    return refused;
}

/* The sender's former relay may still hold an attempt of the message. */
static void an_unnumbered_repeat_waits_for_the_write_quota(void **state)
{
    struct kit *k = *state;
    Pb__TabSend s = PB__TAB_SEND__INIT;
    s.id = 1;
    assert_true(quota_refuses(k, 2, s));

    hub_disconnect(k->hub, 2, k->now_ms);
    const hub_conn phone = phone_returns(k, k->revision);
    s.id = 3;
    assert_false(quota_refuses(k, phone, s));
    s.id = 4;
    assert_true(quota_refuses(k, phone, s));
}

/* The cluster orders numbered messages only by their numbers, until one of them
 * names a sole source. */
static void a_numbered_repeat_waits_for_the_write_quota(void **state)
{
    struct kit *k = *state;
    Pb__TabSend s = PB__TAB_SEND__INIT;
    s.writer = 7;
    s.id = s.sequence = 1;
    assert_true(quota_refuses(k, 2, s));

    hub_disconnect(k->hub, 2, k->now_ms);
    const hub_conn phone = phone_returns(k, k->revision);
    s.id = s.sequence = 2;
    send_as(k, phone, s);
    assert_int_equal(k->shelf->n, 1);
    assert_int_equal(k->shelf->sole_source, 0);

    for (s.writer = 7; s.writer <= 8; s.writer++) {
        s.id = ++s.sequence;
        assert_false(quota_refuses(k, phone, s));
        assert_int_not_equal(k->shelf->sole_source, 0);
        s.id = ++s.sequence;
        assert_true(quota_refuses(k, phone, s));
    }
    s.writer = 7;
    s.id = ++s.sequence;
    assert_true(quota_refuses(k, phone, s));
}

/* A client that has missed the refusal would repeat message 1 after 2. */
static void later_messages_wait_until_a_refusal_is_read(void **state)
{
    struct kit *k = *state;
    k->shelf->refusal = BATON_LIMIT;
    k->stuck = 1;
    send_to(k, 1, "tablet");
    k->shelf->refusal = BATON_OK;
    const uint64_t revision = k->revision;
    send_to(k, 2, "tablet");
    assert_int_equal(k->revision, revision);
    kit_read(k, 1);
    assert_int_equal(k->revision, revision + 1);
}

static void watch_reports(struct kit *k, enum baton_event_type type)
{
    const struct baton_event event = {.type = type, .tag = k->watch};
    hub_event(k->hub, &event, NULL, k->now_ms);
    kit_turn(k);
}

static void deferred_messages_survive_a_failed_watch(void **state)
{
    struct kit *k = *state;
    watch_reports(k, BATON_WATCH_RESET);
    for (uint64_t id = 1; id <= 3; id++) {
        send_to(k, id, "tablet");
    }
    say_expect(k, "");
    watch_reports(k, BATON_WATCH_FAILED);
    kit_wait(k, 100);
    assert_int_equal(k->shelf->n, 3);
}

/* The leader's message in the hello waits until its session is attached. */
static void a_message_doesnt_pass_a_deferred_one(void **state)
{
    struct kit *k = *state;
    const struct kit_scope group = *kit_scope(k, "alice", "");
    kit_take(k, group.holder);
    kit_wait(k, 100);
    hub_disconnect(k->hub, 1, k->now_ms);
    Pb__TabSend first = PB__TAB_SEND__INIT;
    first.tab = 1;
    first.id = 1;
    first.keep = true;
    first.target = PB__TARGET__TARGET_ALL;
    first.data = codec_binary(codec_text("1"));
    first.level = PB__LEVEL__LEVEL_GROUP;
    first.epoch = group.epoch;
    k->sends = (Pb__TabSend *[]){&first};
    k->sends_n = 1;
    k->away = true;
    (void)kit_hello(
        k, &(struct kit_hello){"alice", "laptop", "mail", group.holder});
    kit_wait(k, 100);
    send_to(k, 2, "");
    k->away = false;
    kit_wait(k, 3000);
    const char *said = strstr(((struct say *)k->arg)->text, "to 1: 1");
    assert_non_null(said);
    assert_non_null(strstr(said, "to 1: 2 kept"));
}

/* The relay can't check an epoch without the group's state, so it refuses
 * message 2. The laptop doesn't read that answer, and sends message 3. */
static void send_after_unread_refusal(struct kit *k)
{
    watch_reports(k, BATON_WATCH_FAILED);
    k->stuck = 1;
    Pb__TabSend s = PB__TAB_SEND__INIT;
    s.id = 2;
    s.level = PB__LEVEL__LEVEL_GROUP;
    s.epoch = kit_scope(k, "alice", "")->epoch;
    send_as(k, 1, s);
    send_to(k, 3, "");
    kit_wait(k, 300);
}

static void later_messages_wait_until_the_relays_refusal_is_read(void **state)
{
    struct kit *k = *state;
    send_after_unread_refusal(k);
    assert_int_equal(k->shelf->n, 0);
    kit_read(k, 1);
    assert_int_equal(k->shelf->n, 1);
}

static void later_copies_wait_until_the_relays_refusal_is_read(void **state)
{
    struct kit *k = *state;
    k->shelf->refusal = BATON_NO_QUORUM;
    send_to(k, 1, "");
    send_after_unread_refusal(k);
    assert_int_equal(hub_count(k->hub).messages_unkept, 1);
    kit_read(k, 1);
    assert_int_equal(hub_count(k->hub).messages_unkept, 2);
}

static void messages_after_an_unread_refusal_end_with_the_client(void **state)
{
    struct kit *k = *state;
    send_after_unread_refusal(k);
    hub_disconnect(k->hub, 1, k->now_ms);
    kit_wait(k, 1000);
    assert_int_equal(k->shelf->n, 0);
}

static void writes_dont_wait_behind_a_message(void **state)
{
    struct kit *k = *state;
    k->shelf->refusal = BATON_NO_QUORUM;
    send_to(k, 1, "tablet");
    Pb__TabPut put = PB__TAB_PUT__INIT;
    put.key = (char *)"theme";
    put.id = 5;
    Pb__TabFrame f = PB__TAB_FRAME__INIT;
    f.id = 4;
    f.op_case = PB__TAB_FRAME__OP_PUT;
    f.put = &put;
    kit_send(k, 1, &f);
    kit_wait(k, 300);
    say_expect(k, "1: answer re 4 UNAVAILABLE\n");
}

/* The client repeats them, and may have gone on by the time of a retry. */
static void waiting_messages_end_with_their_connection(void **state)
{
    struct kit *k = *state;
    k->shelf->refusal = BATON_NO_QUORUM;
    send_to(k, 1, "");
    send_to(k, 2, "");
    hub_disconnect(k->hub, 1, k->now_ms);
    kit_wait(k, 300);
    k->shelf->refusal = BATON_OK;
    kit_wait(k, 1000);
    assert_int_equal(k->shelf->n, 0);
}

static void a_waiting_message_ends_with_its_term(void **state)
{
    struct kit *k = *state;
    k->shelf->refusal = BATON_NO_QUORUM;
    const struct kit_scope *group = kit_scope(k, "alice", "");
    Pb__TabSend s = PB__TAB_SEND__INIT;
    s.id = 1;
    s.level = PB__LEVEL__LEVEL_GROUP;
    s.epoch = group->epoch;
    send_as(k, 1, s);
    kit_close_unasked(k, group->holder);
    kit_wait(k, 100);
    say_forget(k);
    k->shelf->refusal = BATON_OK;
    kit_wait(k, 300);
    say_expect(k, "1: answer re 9 STALE_EPOCH\n");
    assert_int_equal(k->shelf->n, 0);
}

/* Only the first 1,000 waiting messages get early copies. */
static void a_message_without_a_copy_ends_with_its_term(void **state)
{
    struct kit *k = *state;
    k->shelf->refusal = BATON_NO_QUORUM;
    const struct kit_scope *group = kit_scope(k, "alice", "");
    Pb__TabSend s = PB__TAB_SEND__INIT;
    s.level = PB__LEVEL__LEVEL_GROUP;
    s.epoch = group->epoch;
    for (s.id = 1; s.id <= 1001; s.id++) {
        send_as(k, 1, s);
        say_forget(k);
    }
    assert_int_equal(hub_count(k->hub).messages_sent, 1001);
    kit_close_unasked(k, group->holder);
    kit_wait(k, 100);
    say_forget(k);
    k->shelf->refusal = BATON_OK;
    /* After each refusal, the queue waits for the echo of a ping. */
    for (int i = 0; i < 2000; i++) {
        kit_wait(k, 10);
        say_forget(k);
    }
    assert_int_equal(k->shelf->n, 0);
    /* The queue is empty, so another message passes. */
    send_to(k, 2000, "");
    say_forget(k);
    assert_int_equal(k->shelf->n, 1);
}

#define TEST(f) cmocka_unit_test_setup_teardown(f, set_up, shelf_tear_down)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(only_the_cluster_confirms_a_message),
        TEST(a_copy_doesnt_pass_a_message_that_the_receiver_lacks),
        TEST(a_copy_doesnt_pass_a_message_whose_read_was_refused),
        TEST(a_refused_read_is_repeated),
        TEST(a_receiver_that_reconnects_gets_the_copies_again),
        TEST(a_sender_without_a_session_says_what_came_before),
        TEST(copies_continue_if_both_return_to_this_relay),
        TEST(a_message_from_before_a_reconnect_becomes_a_gap),
        TEST(copies_stop_if_the_sender_has_been_elsewhere),
        TEST(a_client_without_a_cursor_gets_only_the_copy),
        TEST(a_full_cluster_refuses_but_connected_devices_hear),
        TEST(an_unnumbered_repeat_waits_for_the_write_quota),
        TEST(a_numbered_repeat_waits_for_the_write_quota),
        TEST(later_messages_wait_until_a_refusal_is_read),
        TEST(deferred_messages_survive_a_failed_watch),
        TEST(a_message_doesnt_pass_a_deferred_one),
        TEST(later_messages_wait_until_the_relays_refusal_is_read),
        TEST(later_copies_wait_until_the_relays_refusal_is_read),
        TEST(messages_after_an_unread_refusal_end_with_the_client),
        TEST(writes_dont_wait_behind_a_message),
        TEST(waiting_messages_end_with_their_connection),
        TEST(a_waiting_message_ends_with_its_term),
        TEST(a_message_without_a_copy_ends_with_its_term),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
