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
#include "tests/unit/relay/hub/hub_news.h"
#include "tests/unit/relay/hub/hub_shelf.h"

#define PHONE_SESSION 105

static int set_up(void **state)
{
    const struct hub_options o = {.connections_max = 16};
    *state = shelf_open(&o);
    return 0;
}

/* A kept message whose text is its id. */
static void send_as(struct kit *k, hub_conn c, Pb__TabSend s)
{
    char text[24];
    (void)snprintf(text, sizeof text, "%llu", (unsigned long long)s.id);
    s.keep = true;
    s.target = s.device[0] == '\0' ? PB__TARGET__TARGET_ALL
                                   : PB__TARGET__TARGET_DEVICE;
    shelf_send(k, c, &s, codec_text(text));
    kit_wait(k, 20);
}

static void send_to(struct kit *k, uint64_t id, const char *device)
{
    Pb__TabSend s = PB__TAB_SEND__INIT;
    s.id = id;
    s.device = (char *)device;
    send_as(k, 1, s);
}

static hub_conn phone_returns_with(struct kit *k, Pb__Cursor cursor)
{
    static const struct kit_hello phone = {"alice", "phone", "app",
                                           PHONE_SESSION};
    k->kept = &cursor;
    const hub_conn c = kit_hello(k, &phone);
    k->kept = NULL;
    kit_wait(k, 20);
    return c;
}

static hub_conn phone_returns(struct kit *k, uint64_t revision)
{
    Pb__Cursor cursor = PB__CURSOR__INIT;
    cursor.stream = k->cluster;
    cursor.revision = revision;
    return phone_returns_with(k, cursor);
}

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

static void copies_go_to_other_relays(void **state)
{
    struct kit *k = *state;
    (void)kit_open_elsewhere(k, "alice", "tablet", "app");
    kit_wait(k, 100);
    k->shelf->refusal = BATON_NO_QUORUM;
    send_to(k, 1, "tablet");
    send_to(k, 2, "tablet");
    uint64_t lease = 0;
    const Pb__RelayMail *mail = NULL;
    while (hub_next_mail(k->hub, &lease, &mail)) {
        say_mail(k, lease, mail);
        hub_mailed(k->hub, BATON_OK);
    }
    say_expect(k, "mail to 7 about acme/alice: copy of 1 behind 0\n"
                  "mail to 7 about acme/alice: copy of 2 behind 1\n");
}

/* Returns `later_from` of the last copy in the mail. */
static uint64_t mailed_later_from(struct kit *k)
{
    uint64_t later_from = 0;
    uint64_t lease = 0;
    const Pb__RelayMail *mail = NULL;
    while (hub_next_mail(k->hub, &lease, &mail)) {
        if (mail->mail_case == PB__RELAY_MAIL__MAIL_COPY) {
            later_from = mail->copy->later_from;
        }
        hub_mailed(k->hub, BATON_OK);
    }
    assert_int_not_equal(later_from, 0);
    return later_from;
}

/* A relay that was paused learns of new revisions before it reads an old frame.
 * The sender may have used them for later messages through another relay. */
static void a_copy_claims_only_revisions_that_its_sender_outlasted(void **state)
{
    struct kit *k = *state;
    kit_answer_pings(k, false);
    const uint64_t unproved = kit_open_elsewhere(k, "alice", "tablet", "app");
    kit_wait(k, 100);
    kit_answer_pings(k, true);
    k->shelf->refusal = BATON_NO_QUORUM;
    send_to(k, 1, "tablet");
    assert_true(mailed_later_from(k) <= unproved);
    kit_wait(k, 3000);
    assert_true(mailed_later_from(k) > unproved);
}

struct mailed_copy {
    uint64_t from;
    uint64_t id;
    uint64_t previous;
    uint64_t after;
    bool taken;
};

/* With a writer, the message's id is also its sequence. */
static void mail_copy_of(struct kit *k, uint64_t writer,
                         const struct mailed_copy *c, uint64_t since)
{
    Pb__Delivery d = PB__DELIVERY__INIT;
    d.device = (char *)"tablet";
    d.tab = (char *)"app";
    d.id = c->id;
    d.writer = writer;
    d.sequence = writer == 0 ? 0 : c->id;
    Pb__KeptMessage m = PB__KEPT_MESSAGE__INIT;
    m.target = PB__TARGET__TARGET_DEVICE;
    m.to_device = (char *)"phone";
    m.delivery = &d;
    Pb__MailCopy copy = PB__MAIL_COPY__INIT;
    copy.message = &m;
    copy.previous = c->previous;
    copy.after = c->after;
    copy.since = since;
    copy.later_from = since + 1;
    Pb__RelayMail mail = PB__RELAY_MAIL__INIT;
    mail.from = c->from;
    mail.namespace_ = (char *)"acme";
    mail.group = (char *)"alice";
    mail.mail_case = PB__RELAY_MAIL__MAIL_COPY;
    mail.copy = &copy;
    hub_mail(k->hub, &mail, k->now_ms);
    kit_turn(k);
}

static void mail_copy(struct kit *k, const struct mailed_copy *c,
                      uint64_t since)
{
    mail_copy_of(k, 0, c, since);
}

static void mailed_copies_count_only_in_order(void **state)
{
    struct kit *k = *state;
    const uint64_t session = kit_open_elsewhere(k, "alice", "tablet", "app");
    kit_wait(k, 100);
    const uint64_t now = k->revision;
    const struct mailed_copy cases[] = {
        {KIT_OTHER_LEASE, 2, 1, 0, false},       /* the first was lost */
        {KIT_OTHER_LEASE, 1, 0, now + 1, false}, /* this relay is behind */
        {KIT_OTHER_LEASE + 1, 1, 0, now, false}, /* the tab's former relay */
        {KIT_OTHER_LEASE, 1, 0, now, true},
        {KIT_OTHER_LEASE, 1, 0, now, false},
        {KIT_OTHER_LEASE, 3, 2, now, false},
        {KIT_OTHER_LEASE, 2, 1, now, true},
    };
    for (size_t i = 0; i < countof(cases); i++) {
        mail_copy(k, &cases[i], session);
        say_expect(k, cases[i].taken
                          ? "2: delivery from tablet/app to 1:  early\n"
                          : "");
    }
    /* The chain is longer than a connection's memory of it. */
    for (uint64_t id = 3; id < 3000; id++) {
        const struct mailed_copy next = {KIT_OTHER_LEASE, id, id - 1, 0, true};
        mail_copy(k, &next, session);
        say_expect(k, "2: delivery from tablet/app to 1:  early\n");
    }
}

static void an_unnumbered_copy_follows_no_later_message(void **state)
{
    struct kit *k = *state;
    const uint64_t session = kit_open_elsewhere(k, "alice", "tablet", "app");
    const hub_conn tablet =
        kit_hello(k, &(struct kit_hello){"alice", "tablet", "other", 0});
    kit_wait(k, 100);
    for (uint64_t id = 1; id <= 2; id++) {
        Pb__TabSend later = PB__TAB_SEND__INIT;
        later.id = 10 + id;
        send_as(k, id == 1 ? 1 : tablet, later);
        say_forget(k);
        mail_copy(k, &(struct mailed_copy){.from = KIT_OTHER_LEASE, .id = id},
                  session);
        say_expect(k,
                   id == 1 ? "2: delivery from tablet/app to 1:  early\n" : "");
    }
}

/* A relay that was paused offers copies of messages that their tab has repeated
 * elsewhere. Once that tab has closed, the view doesn't show its move. */
static void a_closed_tabs_copy_needs_a_sequence(void **state)
{
    struct kit *k = *state;
    const uint64_t session = kit_open_elsewhere(k, "alice", "tablet", "app");
    kit_close_elsewhere(k, session);
    kit_wait(k, 100);
    mail_copy(k, &(struct mailed_copy){KIT_OTHER_LEASE, 1, 0, 0, false},
              session);
    say_expect(k, "");
}

/* The phone can't check sequences. The cluster may have kept this message
 * before the relay began to read, and the phone may have later messages. */
static void a_possible_repeat_of_an_unread_message_is_withheld(void **state)
{
    struct kit *k = *state;
    const struct kit_hello hello = {"alice", "tablet", "app", 0};
    hub_disconnect(k->hub, 2, k->now_ms);
    k->features &= ~(uint64_t)PB__FEATURE__FEATURE_WRITERS;
    phone_returns(k, k->revision);
    k->away = true;
    const hub_conn c = kit_hello(k, &hello);
    kit_wait(k, 20);
    say_forget(k);
    Pb__TabSend s = PB__TAB_SEND__INIT;
    s.device = (char *)"phone";
    s.id = s.writer = s.sequence = s.after = 1;
    send_as(k, c, s);
    kit_wait(k, 3000);
    assert_int_equal(hub_count(k->hub).messages_unkept, 1);
    assert_null(strstr(((struct say *)k->arg)->text, "early"));
}

/* This relay was paused, and now finds old mail. Meanwhile the phone may have
 * got the sender's later messages from another relay. */
static void a_copy_follows_no_message_from_another_relay(void **state)
{
    struct kit *k = *state;
    (void)kit_open_elsewhere(k, "alice", "tablet", "app");
    kit_wait(k, 100);
    hub_disconnect(k->hub, 2, k->now_ms);
    k->away = true;
    for (uint64_t ahead = 0; ahead <= 1; ahead++) {
        const hub_conn phone = phone_returns(k, k->revision + ahead);
        kit_wait(k, 1000);
        say_forget(k);
        mail_copy(k, &(struct mailed_copy){.from = KIT_OTHER_LEASE, .id = 1},
                  k->revision);
        const char *said = ((struct say *)k->arg)->text;
        assert_int_equal(strstr(said, "early") != NULL, ahead == 0);
        hub_disconnect(k->hub, phone, k->now_ms);
    }
}

/* The cluster was recovered, but this relay hasn't noticed. The phone may have
 * read the sender's later messages from the new cluster. */
static void a_copy_follows_no_message_from_a_newer_cluster(void **state)
{
    struct kit *k = *state;
    (void)kit_open_elsewhere(k, "alice", "tablet", "app");
    kit_wait(k, 100);
    hub_disconnect(k->hub, 2, k->now_ms);
    k->away = true;
    for (uint64_t newer = 0; newer <= 1; newer++) {
        Pb__Cursor cursor = PB__CURSOR__INIT;
        cursor.stream = k->cluster + 1;
        cursor.revision = newer ? k->revision + 1000 : 1;
        const hub_conn phone = phone_returns_with(k, cursor);
        kit_wait(k, 1000);
        say_forget(k);
        mail_copy(k, &(struct mailed_copy){.from = KIT_OTHER_LEASE, .id = 1},
                  k->revision);
        const char *said = ((struct say *)k->arg)->text;
        assert_int_equal(strstr(said, "early") != NULL, newer == 0);
        hub_disconnect(k->hub, phone, k->now_ms);
    }
}

/* This relay was paused, and now reads a message from a connection that the
 * laptop may have left. The phone may have its next message from elsewhere. */
static void a_returned_client_gets_no_copy_from_a_silent_sender(void **state)
{
    struct kit *k = *state;
    const struct say *said = k->arg;
    kit_answer_pings(k, false);
    hub_disconnect(k->hub, 2, k->now_ms);
    kit_wait(k, 20);
    (void)phone_returns(k, k->revision);
    k->shelf->refusal = BATON_NO_QUORUM;
    say_forget(k);
    send_to(k, 1, "");
    kit_wait(k, 2500);
    assert_null(strstr(said->text, "early"));

    kit_answer_pings(k, true);
    send_to(k, 2, "");
    kit_wait(k, 2500);
    assert_non_null(strstr(said->text, "1 early"));
    assert_non_null(strstr(said->text, "2 early"));
}

/* Mail from before the phone's return arrives only now. The cluster may have
 * refused that message, and the phone may have taken the next one elsewhere. */
static void a_copy_from_before_the_connection_is_withheld(void **state)
{
    struct kit *k = *state;
    const struct say *said = k->arg;
    const uint64_t session = kit_open_elsewhere(k, "alice", "tablet", "app");
    hub_disconnect(k->hub, 2, k->now_ms);
    (void)kit_open_elsewhere(k, "alice", "watch", "app");
    kit_wait(k, 100);
    const uint64_t returned = k->revision;
    phone_returns(k, session);
    say_forget(k);
    const struct mailed_copy copy = {.from = KIT_OTHER_LEASE, .id = 1};
    mail_copy(k, &copy, session);
    assert_null(strstr(said->text, "early"));
    /* This relay may have lagged, so only the phone's attach counts. */
    mail_copy(k, &copy, returned);
    assert_null(strstr(said->text, "early"));
    /* If the message still waits, its relay offers it again. */
    assert_true(k->revision > returned);
    mail_copy(k, &copy, k->revision);
    assert_non_null(strstr(said->text, "early"));
}

/* A relay that wakes up finds old mail before any attach can succeed. Only
 * later can it tell that the cluster is away. */
static void mailed_copies_wait_for_the_attach(void **state)
{
    struct kit *k = *state;
    const struct say *said = k->arg;
    (void)kit_open_elsewhere(k, "alice", "tablet", "app");
    kit_wait(k, 100);
    hub_disconnect(k->hub, 2, k->now_ms);
    k->away = true;
    phone_returns(k, k->revision);
    say_forget(k);
    const struct mailed_copy copy = {.from = KIT_OTHER_LEASE, .id = 1};
    mail_copy(k, &copy, k->revision);
    assert_null(strstr(said->text, "early"));
    kit_wait(k, 1000);
    mail_copy(k, &copy, k->revision);
    assert_non_null(strstr(said->text, "early"));
}

/* The sender has moved, and this relay lags, so it hasn't seen the move. It
 * reads the mail of the sender's new relay before that of the former one. */
static void copies_from_two_relays_stay_in_order(void **state)
{
    struct kit *k = *state;
    k->features &= ~(uint64_t)PB__FEATURE__FEATURE_WRITERS;
    hub_disconnect(k->hub, 2, k->now_ms);
    for (uint64_t writer = 0; writer <= 1; writer++) {
        const hub_conn phone = phone_returns(k, k->revision);
        const uint64_t moved = k->revision + 10;
        say_forget(k);
        const struct mailed_copy later = {.from = KIT_OTHER_LEASE + 1, .id = 2};
        mail_copy_of(k, writer, &later, moved);
        assert_non_null(strstr(((struct say *)k->arg)->text, "early"));
        say_forget(k);
        const struct mailed_copy earlier = {.from = KIT_OTHER_LEASE, .id = 1};
        mail_copy_of(k, writer, &earlier, moved - 1);
        assert_null(strstr(((struct say *)k->arg)->text, "early"));
        hub_disconnect(k->hub, phone, k->now_ms);
    }
}

/* The new tab gets the same copies again. The older tab would drop only those,
 * so a copy that the connection has never taken must still keep its order. */
static void a_new_tab_doesnt_reorder_the_copies(void **state)
{
    struct kit *k = *state;
    const struct say *said = k->arg;
    k->features &= ~(uint64_t)PB__FEATURE__FEATURE_WRITERS;
    hub_disconnect(k->hub, 2, k->now_ms);
    const hub_conn phone = phone_returns(k, k->revision);
    const uint64_t since = k->revision + 100;
    const struct mailed_copy copies[] = {{KIT_OTHER_LEASE + 1, 1, 0, 0, false},
                                         {KIT_OTHER_LEASE, 2, 0, 0, true},
                                         {KIT_OTHER_LEASE, 3, 2, 0, true}};
    mail_copy_of(k, 1, &copies[1], since);
    mail_copy_of(k, 1, &copies[2], since);
    kit_open_tab(k, phone, 2, "second");
    kit_wait(k, 20);
    for (size_t i = 0; i < countof(copies); i++) {
        say_forget(k);
        mail_copy_of(k, 1, &copies[i], since);
        assert_int_equal(strstr(said->text, "early") != NULL, copies[i].taken);
    }
}

/* Another relay stores the tablet's message with this id. */
static void keep_elsewhere(struct kit *k, Pb__Delivery d, uint64_t since)
{
    uint8_t payload[128];
    d.device = (char *)"tablet";
    d.tab = (char *)"app";
    d.sequence = d.writer == 0 ? 0 : d.id;
    Pb__KeptMessage m = PB__KEPT_MESSAGE__INIT;
    m.target = PB__TARGET__TARGET_ALL;
    m.delivery = &d;
    m.since = since;
    shelf_add(k, "",
              (struct bytes){payload, pb__kept_message__pack(&m, payload)});
    kit_wait(k, 100);
}

/* A write quota has refused message 1, but the sender's former relay still held
 * an attempt of it. The receiver can't check the order itself. */
static void a_kept_message_behind_a_later_copy_becomes_a_gap(void **state)
{
    struct kit *k = *state;
    const struct say *said = k->arg;
    k->features &= ~(uint64_t)PB__FEATURE__FEATURE_WRITERS;
    hub_disconnect(k->hub, 2, k->now_ms);
    for (uint64_t writer = 0; writer <= 1; writer++) {
        const hub_conn phone = phone_returns(k, k->revision);
        const uint64_t moved = k->revision + 10;
        const uint64_t id = 10 * writer + 2;
        const struct mailed_copy later = {.from = KIT_OTHER_LEASE, .id = id};
        mail_copy_of(k, writer, &later, moved);
        char delivered[48];
        char gap[32];
        (void)snprintf(delivered, sizeof delivered, "%u: delivery", phone);
        (void)snprintf(gap, sizeof gap, "%u: cursor gap", phone);
        Pb__Delivery d = PB__DELIVERY__INIT;
        d.writer = writer;
        for (d.id = id - 1; d.id <= id; d.id++) {
            say_forget(k);
            keep_elsewhere(k, d, moved - 1);
            assert_int_equal(strstr(said->text, gap) != NULL, d.id < id);
            assert_int_equal(strstr(said->text, delivered) != NULL, d.id == id);
        }
        hub_disconnect(k->hub, phone, k->now_ms);
    }
}

/* The sender has missed the answers to messages 1 and 2, and repeats both after
 * it has attached. This relay and the phone began to read between them. */
static void a_repeat_behind_an_unconfirmed_message_is_withheld(void **state)
{
    struct kit *k = *state;
    const struct say *said = k->arg;
    k->features &= ~(uint64_t)PB__FEATURE__FEATURE_WRITERS;
    hub_disconnect(k->hub, 2, k->now_ms);
    phone_returns(k, k->revision);
    Pb__Delivery d = PB__DELIVERY__INIT;
    d.writer = 1;
    d.id = 2;
    keep_elsewhere(k, d, 0);
    const uint64_t kept = k->revision;
    say_forget(k);
    const struct mailed_copy repeat = {KIT_OTHER_LEASE, 1, 0, 1, false};
    mail_copy_of(k, 1, &repeat, kept + 10);
    assert_null(strstr(said->text, "early"));
    const struct mailed_copy next = {KIT_OTHER_LEASE, 3, 0, kept, true};
    mail_copy_of(k, 1, &next, kept + 10);
    assert_non_null(strstr(said->text, "early"));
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
        TEST(copies_go_to_other_relays),
        TEST(a_copy_claims_only_revisions_that_its_sender_outlasted),
        TEST(mailed_copies_count_only_in_order),
        TEST(an_unnumbered_copy_follows_no_later_message),
        TEST(a_possible_repeat_of_an_unread_message_is_withheld),
        TEST(a_closed_tabs_copy_needs_a_sequence),
        TEST(a_copy_follows_no_message_from_another_relay),
        TEST(a_copy_follows_no_message_from_a_newer_cluster),
        TEST(a_returned_client_gets_no_copy_from_a_silent_sender),
        TEST(copies_from_two_relays_stay_in_order),
        TEST(a_new_tab_doesnt_reorder_the_copies),
        TEST(a_copy_from_before_the_connection_is_withheld),
        TEST(mailed_copies_wait_for_the_attach),
        TEST(a_kept_message_behind_a_later_copy_becomes_a_gap),
        TEST(a_repeat_behind_an_unconfirmed_message_is_withheld),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
