/* hub_copy_order_test.c - tests that early copies keep their sender's order
 * when mail between relays is late, or when the sender or a receiver moves. */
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

/* Returns the last copy in the mail, without its message. */
static Pb__MailCopy last_mailed(struct kit *k)
{
    Pb__MailCopy copy = PB__MAIL_COPY__INIT;
    uint64_t lease = 0;
    const Pb__RelayMail *mail = NULL;
    while (hub_next_mail(k->hub, &lease, &mail)) {
        if (mail->mail_case == PB__RELAY_MAIL__MAIL_COPY) {
            copy = *mail->copy;
            copy.message = NULL;
        }
        hub_mailed(k->hub, BATON_OK);
    }
    assert_int_not_equal(copy.later_from, 0);
    return copy;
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
    assert_true(last_mailed(k).later_from <= unproved);
    kit_wait(k, 3000);
    assert_true(last_mailed(k).later_from > unproved);
}

/* Any attempt may have been kept, so the first one sets the bound. */
static void a_copy_says_when_its_message_first_went_out(void **state)
{
    struct kit *k = *state;
    (void)kit_open_elsewhere(k, "alice", "tablet", "app");
    kit_wait(k, 100);
    const uint64_t first = k->revision + 1;
    k->shelf->refusal = BATON_NO_QUORUM;
    send_to(k, 1, "tablet");
    assert_int_equal(last_mailed(k).kept_from, first);
    (void)kit_open_elsewhere(k, "alice", "watch", "app");
    kit_wait(k, 3000);
    const Pb__MailCopy again = last_mailed(k);
    assert_true(again.later_from > first);
    assert_int_equal(again.kept_from, first);
}

struct mailed_copy {
    uint64_t from;
    uint64_t id;
    uint64_t previous;
    uint64_t after;
    bool taken;
};

static void mail_to_hub(struct kit *k, uint64_t from, Pb__MailCopy *copy)
{
    Pb__RelayMail mail = PB__RELAY_MAIL__INIT;
    mail.from = from;
    mail.namespace_ = (char *)"acme";
    mail.group = (char *)"alice";
    mail.mail_case = PB__RELAY_MAIL__MAIL_COPY;
    mail.copy = copy;
    hub_mail(k->hub, &mail, k->now_ms);
    kit_turn(k);
}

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
    mail_to_hub(k, c->from, &copy);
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

/* The tablet's relay has sent the message to the cluster, but got no answer. If
 * the phone's cursor passed it elsewhere, the phone may have the next one. */
static void an_unanswered_message_may_be_an_unread_one(void **state)
{
    struct kit *k = *state;
    const struct say *said = k->arg;
    const uint64_t session = kit_open_elsewhere(k, "alice", "tablet", "app");
    kit_wait(k, 100);
    hub_disconnect(k->hub, 2, k->now_ms);
    k->away = true;
    const uint64_t cursor = k->revision + 10;
    (void)phone_returns(k, cursor);
    kit_wait(k, 1000);
    Pb__Delivery d = PB__DELIVERY__INIT;
    d.device = (char *)"tablet";
    d.tab = (char *)"app";
    d.id = 1;
    Pb__KeptMessage m = PB__KEPT_MESSAGE__INIT;
    m.target = PB__TARGET__TARGET_DEVICE;
    m.to_device = (char *)"phone";
    m.delivery = &d;
    Pb__MailCopy copy = PB__MAIL_COPY__INIT;
    copy.message = &m;
    copy.after = copy.since = session;
    copy.later_from = cursor + 1;
    for (copy.kept_from = cursor - 1; copy.kept_from <= cursor + 1;
         copy.kept_from++) {
        say_forget(k);
        mail_to_hub(k, KIT_OTHER_LEASE, &copy);
        assert_int_equal(strstr(said->text, "early") != NULL,
                         copy.kept_from > cursor);
    }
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
        TEST(copies_go_to_other_relays),
        TEST(a_copy_claims_only_revisions_that_its_sender_outlasted),
        TEST(a_copy_says_when_its_message_first_went_out),
        TEST(mailed_copies_count_only_in_order),
        TEST(an_unnumbered_copy_follows_no_later_message),
        TEST(a_possible_repeat_of_an_unread_message_is_withheld),
        TEST(an_unanswered_message_may_be_an_unread_one),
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
