/* hub_mail_test.c - tests messages between tabs, presence, and the limits of a
 * connection, as frames to the browsers. */
#include "relay/hub/hub.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "tests/unit/assert_stub.h"
#include "tests/unit/relay/hub/hub_news.h"
#include "tests/unit/relay/hub/hub_say.h"

/* Connects a laptop and a phone of one user; the laptop leads. Drops the output
 * so far. */
static int set_up(void **state)
{
    const struct hub_options o = {.label = "r1",
                                  .connections_max = 16,
                                  .user_connections_max = 4,
                                  .queue_bytes = 32768,
                                  .messages_per_second = 20};
    struct kit *k = say_open(&o);
    hub_wall(k->hub, 1000000000000, k->now_ms);
    say_two(k);
    *state = k;
    return 0;
}

static void send(struct kit *k, hub_conn c, Pb__TabSend *send)
{
    send->tab = 1;
    send->data = codec_binary(codec_text("hi"));
    Pb__TabFrame f = PB__TAB_FRAME__INIT;
    f.op_case = PB__TAB_FRAME__OP_SEND;
    f.id = 9;
    f.send = send;
    kit_send(k, c, &f);
    kit_turn(k);
}

static void pass_mail(struct kit *k, enum baton_status status)
{
    uint64_t lease = 0;
    const Pb__RelayMail *mail = NULL;
    while (hub_next_mail(k->hub, &lease, &mail)) {
        say_mail(k, lease, mail);
        hub_mailed(k->hub, status);
    }
    kit_turn(k);
}

static void print_mail(struct kit *k)
{
    pass_mail(k, BATON_OK);
}

static void messages_reach_their_targets(void **state)
{
    struct kit *k = *state;
    static const struct {
        Pb__Target target;
        const char *device;
        const char *name;
    } cases[] = {
        {PB__TARGET__TARGET_TAB, "phone", "app"},
        {PB__TARGET__TARGET_TAB, "", "mail"},
        {PB__TARGET__TARGET_TAB, "phone", "nobody"},
        {PB__TARGET__TARGET_DEVICE, "phone", ""},
        {PB__TARGET__TARGET_DEVICE, "", ""},
        {PB__TARGET__TARGET_LEADER, "", ""},
        {PB__TARGET__TARGET_LEADER, "phone", ""},
        {PB__TARGET__TARGET_BACKUP, "", ""},
        {PB__TARGET__TARGET_ALL, "", ""},
        {PB__TARGET__TARGET_NONE, "", ""},
        {(Pb__Target)77, "", ""},
    };
    for (size_t i = 0; i < countof(cases); i++) {
        Pb__TabSend s = PB__TAB_SEND__INIT;
        s.target = cases[i].target;
        s.device = (char *)cases[i].device;
        s.name = (char *)cases[i].name;
        send(k, 1, &s);
    }
    say_expect(k, "2: delivery from laptop/mail to 1: hi\n"
                  "1: answer re 9\n"
                  "1: answer re 9\n"
                  "1: delivery from laptop/mail to 1: hi\n"
                  "1: answer re 9 NOT_FOUND\n"
                  "2: delivery from laptop/mail to 1: hi\n"
                  "1: answer re 9\n"
                  "1: answer re 9 NOT_FOUND\n"
                  "1: answer re 9\n"
                  "1: delivery from laptop/mail to 1: hi\n"
                  "2: delivery from laptop/mail to 1: hi\n"
                  "1: answer re 9\n"
                  "1: answer re 9 NOT_FOUND\n"
                  "2: delivery from laptop/mail to 1: hi\n"
                  "1: answer re 9\n"
                  "1: answer re 9 INVALID\n"
                  "1: answer re 9 INVALID\n");
}

static void messages_reach_other_relays(void **state)
{
    struct kit *k = *state;
    (void)kit_open_elsewhere(k, "alice", "tablet", "app");
    (void)kit_open_elsewhere(k, "alice", "tablet", "web");
    kit_turn(k);
    print_mail(k);
    say_forget(k);
    Pb__TabSend s = PB__TAB_SEND__INIT;
    s.target = PB__TARGET__TARGET_ALL;
    send(k, 1, &s);
    print_mail(k);
    say_expect(k, "2: delivery from laptop/mail to 1: hi\n"
                  "mail to 7 about acme/alice: from laptop/mail to 2: hi\n"
                  "1: answer re 9\n");
}

/* Opens a tablet on another relay and addresses `s` to it. Returns the tablet's
 * session. */
static uint64_t send_to_tablet(struct kit *k, Pb__TabSend *s)
{
    const uint64_t tablet = kit_open_elsewhere(k, "alice", "tablet", "app");
    kit_turn(k);
    pass_mail(k, BATON_OK);
    say_forget(k);
    s->target = PB__TARGET__TARGET_DEVICE;
    s->device = (char *)"tablet";
    return tablet;
}

/* The answer reports the result of the backplane. Clients whose connection has
 * ended get none. */
static void lost_messages_are_reported(void **state)
{
    struct kit *k = *state;
    Pb__TabSend s = PB__TAB_SEND__INIT;
    const uint64_t tablet = send_to_tablet(k, &s);
    send(k, 1, &s);
    pass_mail(k, BATON_UNAVAILABLE);
    send(k, 1, &s);
    pass_mail(k, BATON_NOT_FOUND);
    say_expect(k, "mail to 7 about acme/alice: from laptop/mail to 1: hi\n"
                  "1: answer re 9 UNAVAILABLE\n"
                  "mail to 7 about acme/alice: from laptop/mail to 1: hi\n"
                  "1: answer re 9 NOT_FOUND\n");
    (void)kit_news_show(k, PB__EVENT_KIND__SESSION_DETACHED,
                        kit_session(k, tablet));
    kit_turn(k);
    say_forget(k);
    send(k, 1, &s);
    pass_mail(k, BATON_OK);
    say_expect(k, "1: answer re 9 NOT_FOUND\n");
    s.target = PB__TARGET__TARGET_ALL;
    send(k, 1, &s);
    pass_mail(k, BATON_OK);
    say_expect(k, "2: delivery from laptop/mail to 1: hi\n"
                  "1: answer re 9\n");
}

/* While the connection to the other relay is opening, the answer waits. */
static void messages_that_wait_are_answered_later(void **state)
{
    struct kit *k = *state;
    uint64_t lease = 0;
    const Pb__RelayMail *mail = NULL;
    Pb__TabSend s = PB__TAB_SEND__INIT;
    (void)send_to_tablet(k, &s);
    for (int open = 0; open < 2; open++) {
        send(k, 1, &s);
        while (hub_next_mail(k->hub, &lease, &mail)) {
            hub_mail_waits(k->hub);
        }
        hub_link_changed(k->hub, KIT_OTHER_LEASE + 1, open == 0, k->now_ms);
        kit_turn(k);
        say_expect(k, "");
        hub_link_changed(k->hub, KIT_OTHER_LEASE, open == 1, k->now_ms);
        kit_turn(k);
        say_expect(k, open == 1 ? "1: answer re 9\n"
                                : "1: answer re 9 UNAVAILABLE\n");
    }
    send(k, 1, &s); /* gets no answer, because the relay ends */
    while (hub_next_mail(k->hub, &lease, &mail)) {
        hub_mail_waits(k->hub);
    }
}

static void a_message_from_another_relay(void **state)
{
    struct kit *k = *state;
    uint64_t sessions[] = {102, 105, 999};
    Pb__Delivery d = PB__DELIVERY__INIT;
    d.device = (char *)"tablet";
    d.tab = (char *)"app";
    d.data = codec_binary(codec_text("hello"));
    Pb__MailDelivery delivery = PB__MAIL_DELIVERY__INIT;
    delivery.sessions = sessions;
    delivery.n_sessions = 3;
    delivery.delivery = &d;
    Pb__RelayMail mail = PB__RELAY_MAIL__INIT;
    mail.from = KIT_OTHER_LEASE;
    mail.namespace_ = (char *)"acme";
    mail.group = (char *)"alice";
    mail.mail_case = PB__RELAY_MAIL__MAIL_DELIVERY;
    mail.delivery = &delivery;
    mail.cluster = k->cluster + 1;
    hub_mail(k->hub, &mail, k->now_ms);
    mail.cluster = k->cluster;
    hub_mail(k->hub, &mail, k->now_ms);
    kit_turn(k);
    say_expect(k, "1: delivery from tablet/app to 1: hello\n"
                  "2: delivery from tablet/app to 1: hello\n");
    /* Session numbers alone don't identify the group. */
    const struct kit_hello bob = {"bob", "laptop", "mail", 0};
    (void)kit_hello(k, &bob);
    kit_wait(k, 100);
    say_forget(k);
    mail.group = (char *)"bob";
    hub_mail(k->hub, &mail, k->now_ms);
    kit_turn(k);
    say_expect(k, "");
}

static void a_former_leaders_messages_are_fenced(void **state)
{
    struct kit *k = *state;
    Pb__TabSend s = PB__TAB_SEND__INIT;
    s.target = PB__TARGET__TARGET_ALL;
    s.level = PB__LEVEL__LEVEL_GROUP;
    s.epoch = kit_scope(k, "alice", "")->epoch;
    send(k, 1, &s);
    say_expect(k, "2: delivery from laptop/mail to 1: hi as the group's leader "
                  "in session 102\n"
                  "1: answer re 9\n");
    send(k, 2, &s);
    s.epoch--;
    send(k, 1, &s);
    s.level = (Pb__Level)9;
    send(k, 1, &s);
    say_expect(k, "2: answer re 9 STALE_EPOCH\n"
                  "1: answer re 9 STALE_EPOCH\n"
                  "1: answer re 9 INVALID\n");
    assert_int_equal(k->calls[HUB_ACCUSE], 2);
    assert_int_equal(hub_count(k->hub).fenced, 2);
}

/* The group's watch is slower than the lease's, and still shows the laptop as
 * the leader. */
static void a_lost_baton_fences_messages_at_once(void **state)
{
    struct kit *k = *state;
    const struct kit_scope *group = kit_scope(k, "alice", "");
    const struct baton_event lost = {.type = BATON_LOST,
                                     .role = BATON_ROLE_CANDIDATE,
                                     .session = group->holder,
                                     .epoch = group->epoch + 1,
                                     .group_scope = true};
    hub_event(k->hub, &lost, NULL, k->now_ms);
    Pb__TabSend s = PB__TAB_SEND__INIT;
    s.target = PB__TARGET__TARGET_ALL;
    s.level = PB__LEVEL__LEVEL_GROUP;
    s.epoch = group->epoch;
    send(k, 1, &s);
    say_expect(k, "1: revoke tab 1 group epoch 104 within 0\n"
                  "1: answer re 9 STALE_EPOCH\n");
    assert_int_equal(k->calls[HUB_ACCUSE], 1);
}

static void set_activity(struct kit *k, hub_conn c, const char *activity)
{
    Pb__TabUpdate update = PB__TAB_UPDATE__INIT;
    update.tab = 1;
    update.set_activity = true;
    update.activity = (char *)activity;
    Pb__TabFrame f = PB__TAB_FRAME__INIT;
    f.op_case = PB__TAB_FRAME__OP_UPDATE;
    f.update = &update;
    kit_send(k, c, &f);
    kit_turn(k);
}

static void all_clients_see_an_activity(void **state)
{
    struct kit *k = *state;
    set_activity(k, 1, "typing");
    say_expect(k, "2: view laptop[typing]\n"
                  "1: view laptop[typing]\n");
    (void)kit_open_elsewhere(k, "alice", "tablet", "app");
    kit_wait(k, 100);
    print_mail(k);
    say_forget(k);
    set_activity(k, 1, "reading");
    print_mail(k);
    Pb__MailAsk ask = PB__MAIL_ASK__INIT;
    Pb__RelayMail mail = PB__RELAY_MAIL__INIT;
    mail.from = 44;
    mail.namespace_ = (char *)"acme";
    mail.group = (char *)"alice";
    mail.mail_case = PB__RELAY_MAIL__MAIL_ASK;
    mail.ask = &ask;
    hub_mail(k->hub, &mail, k->now_ms);
    print_mail(k);
    say_expect(k, "2: view laptop[reading]\n"
                  "1: view laptop[reading]\n"
                  "mail to 7 about acme/alice: laptop reading\n"
                  "mail to 44 about acme/alice: laptop reading\n");
}

/* The tablet's relay may have asked before this relay knew of the tablet. */
static void later_relays_learn_the_activity(void **state)
{
    struct kit *k = *state;
    set_activity(k, 1, "typing");
    (void)kit_open_elsewhere(k, "alice", "tablet", "app");
    kit_turn(k);
    say_forget(k);
    print_mail(k);
    say_expect(k, "mail to 7 about acme/alice: laptop typing\n");
    (void)kit_open_elsewhere(k, "alice", "tablet", "web");
    kit_turn(k);
    say_forget(k);
    print_mail(k);
    say_expect(k, "");
}

/* The relay repeats an activity as soon as it can reach the other relay
 * again. */
static void unreachable_relays_learn_the_activity_later(void **state)
{
    struct kit *k = *state;
    (void)kit_open_elsewhere(k, "alice", "tablet", "app");
    kit_turn(k);
    pass_mail(k, BATON_OK);
    set_activity(k, 1, "typing");
    pass_mail(k, BATON_UNAVAILABLE);
    say_forget(k);
    hub_link_changed(k->hub, KIT_OTHER_LEASE, false, k->now_ms);
    hub_link_changed(k->hub, KIT_OTHER_LEASE + 1, true, k->now_ms);
    print_mail(k);
    say_expect(k, "");
    hub_link_changed(k->hub, KIT_OTHER_LEASE, true, k->now_ms);
    print_mail(k);
    say_expect(k, "mail to 7 about acme/alice: laptop typing\n");
}

/* The phone comes from a relay whose clock is an hour ahead. */
static void activity_despite_a_wrong_clock(void **state)
{
    struct kit *k = *state;
    Pb__MailPresence p = PB__MAIL_PRESENCE__INIT;
    p.device = (char *)"phone";
    p.number = 1000000000000 + 3600000;
    p.activity = (char *)"there";
    Pb__RelayMail mail = PB__RELAY_MAIL__INIT;
    mail.from = KIT_OTHER_LEASE;
    mail.namespace_ = (char *)"acme";
    mail.group = (char *)"alice";
    mail.mail_case = PB__RELAY_MAIL__MAIL_PRESENCE;
    mail.presence = &p;
    hub_mail(k->hub, &mail, k->now_ms);
    kit_wait(k, 100);
    set_activity(k, 2, "here");
    say_expect(k, "2: view phone[there]\n"
                  "1: view phone[there]\n"
                  "2: view phone[here]\n"
                  "1: view phone[here]\n");
}

/* Without the watch of the namespace, a relay may not know the group's other
 * devices. When the watch is back, it sends them its activities and asks for
 * theirs. */
static void activity_outlives_the_watch(void **state)
{
    struct kit *k = *state;
    const struct baton_event gone = {.type = BATON_WATCH_FAILED,
                                     .tag = k->watch};
    hub_event(k->hub, &gone, NULL, k->now_ms);
    set_activity(k, 1, "typing");
    (void)kit_open_elsewhere(k, "alice", "tablet", "app");
    kit_turn(k);
    print_mail(k);
    say_forget(k);
    kit_wait(k, 1100);
    print_mail(k);
    say_expect(k, "2: view whole recovered tablet(active) phone(active) "
                  "laptop(active)[typing]\n"
                  "1: view whole recovered tablet(active) phone(active) "
                  "laptop(active)[typing]\n"
                  "mail to 7 about acme/alice: who is there?\n"
                  "mail to 7 about acme/alice: laptop typing\n");
}

/* Sends the hello of a device's first tab, with queued messages. */
static void hello_with(struct kit *k, const char *device, Pb__TabSend **sends,
                       size_t sends_n)
{
    uint8_t secret[BATON_SECRET_BYTES] = {7};
    Pb__TabOpen open = PB__TAB_OPEN__INIT;
    Pb__TabOpen *tabs[] = {&open};
    open.tab = 1;
    open.name = (char *)"mail";
    open.secret = codec_binary((struct bytes){secret, sizeof secret});
    Pb__TabHello hello = PB__TAB_HELLO__INIT;
    hello.version = 1;
    hello.device = (char *)device;
    hello.tabs = tabs;
    hello.n_tabs = 1;
    hello.sends = sends;
    hello.n_sends = sends_n;
    Pb__TabFrame f = PB__TAB_FRAME__INIT;
    f.op_case = PB__TAB_FRAME__OP_HELLO;
    f.hello = &hello;
    struct token_grant grant = kit_grant("alice");
    grant.scopes = TOKEN_SCOPE_SESSION | TOKEN_SCOPE_SEND;
    hub_frame(k->hub, hub_connect(k->hub, k->now_ms), &f, &grant, k->now_ms);
}

/* The first client of a new relay connects before the relay knows its group. It
 * may send messages, but not see the group's presence. */
static void queued_messages_are_sent(void **state)
{
    (void)state;
    struct kit *k = calloc(1, sizeof *k);
    assert_non_null(k);
    const struct hub_options o = {.connections_max = 16};
    kit_open(k, &o);
    k->arg = calloc(1, sizeof(struct say));
    assert_non_null(k->arg);
    (void)kit_open_elsewhere(k, "alice", "tablet", "app");
    Pb__TabSend send = PB__TAB_SEND__INIT;
    Pb__TabSend *sends[] = {&send};
    send.tab = 1;
    send.target = PB__TARGET__TARGET_ALL;
    send.data = codec_binary(codec_text("later"));
    hello_with(k, "laptop", sends, 1);
    kit_turn(k);
    print_mail(k);
    say_expect(k, "mail to 7 about acme/alice: who is there?\n"
                  "mail to 7 about acme/alice: from laptop/mail to 1: later\n");
    kit_close(k);
    free(k->arg);
    free(k);
}

/* Each message in a hello counts as a frame, and their number is limited. */
static void a_hello_full_of_messages(void **state)
{
    struct kit *k = *state;
    const char *why = NULL;
    Pb__TabSend send = PB__TAB_SEND__INIT;
    Pb__TabSend *sends[101];
    send.tab = 1;
    send.target = PB__TARGET__TARGET_LEADER;
    for (size_t i = 0; i < countof(sends); i++) {
        sends[i] = &send;
    }
    hello_with(k, "tv", sends, 100);
    while (hub_next_ready(k->hub) != 0) {
    }
    assert_int_equal(hub_closing(k->hub, 3, &why), PB__CLOSE_CODE__CLOSE_NONE);
    hello_with(k, "tv", sends, 101);
    while (hub_next_ready(k->hub) != 0) {
    }
    assert_int_equal(hub_closing(k->hub, 4, &why),
                     PB__CLOSE_CODE__CLOSE_PROTOCOL);
    /* The first hello used 101 of 200. */
    uint32_t echoes = 0;
    while (hub_closing(k->hub, 3, &why) == PB__CLOSE_CODE__CLOSE_NONE) {
        kit_echo(k, 3, 1, 1);
        echoes++;
    }
    assert_int_equal(echoes, 100);
}

static void a_slow_reader(void **state)
{
    struct kit *k = *state;
    uint8_t data[4096] = {1};
    Pb__TabSend s = PB__TAB_SEND__INIT;
    s.tab = 1;
    s.target = PB__TARGET__TARGET_DEVICE;
    s.device = (char *)"phone";
    s.data = codec_binary((struct bytes){data, sizeof data});
    Pb__TabFrame f = PB__TAB_FRAME__INIT;
    f.op_case = PB__TAB_FRAME__OP_SEND;
    f.send = &s;
    /* No frame is read in between. */
    for (uint32_t i = 0; i < 4; i++) {
        f.id = 20 + i;
        kit_send(k, 1, &f);
    }
    const Pb__RelayFrame *frame = NULL;
    while (hub_next_frame(k->hub, 1, &frame)) {
        say_frame(k, 1, frame);
    }
    say_expect(k, "1: answer re 20\n"
                  "1: answer re 21 BUSY\n"
                  "1: answer re 22 BUSY\n"
                  "1: answer re 23 BUSY\n");
    assert_int_equal(hub_count(k->hub).refused_queue_full, 3);
}

static void too_many_messages(void **state)
{
    struct kit *k = *state;
    for (int i = 0; i < 250; i++) {
        kit_echo(k, 1, 1, 1);
    }
    kit_turn(k);
    say_expect(k, "1: close 4004 too many messages at once\n");
}

static void too_many_connections(void **state)
{
    struct kit *k = *state;
    static const char *const names[] = {"tv", "watch", "car"};
    for (int i = 0; i < 3; i++) {
        const struct kit_hello hello = {"alice", names[i], NULL, 0};
        (void)kit_hello(k, &hello);
    }
    kit_turn(k);
    say_expect(k, "3: welcome acme/alice/tv\n"
                  "3: view whole phone(active) laptop(active)\n"
                  "4: welcome acme/alice/watch\n"
                  "4: view whole phone(active) laptop(active)\n"
                  "5: close 4004 too many connections of this user\n");
}

/* The phone's activity changes until the laptop, which doesn't read, has too
 * many updates waiting. */
static void presence_for_a_slow_reader(void **state)
{
    struct kit *k = *state;
    char activity[1001];
    memset(activity, 'x', sizeof activity - 1);
    activity[sizeof activity - 1] = '\0';
    Pb__TabUpdate update = PB__TAB_UPDATE__INIT;
    update.tab = 1;
    update.set_activity = true;
    update.activity = activity;
    Pb__TabFrame f = PB__TAB_FRAME__INIT;
    f.op_case = PB__TAB_FRAME__OP_UPDATE;
    f.update = &update;
    const Pb__RelayFrame *frame = NULL;
    for (int i = 0; i < 200 && hub_count(k->hub).dropped_presence == 0; i++) {
        activity[i] = 'y';
        k->now_ms += 100;
        kit_send(k, 2, &f);
        (void)hub_tick(k->hub, k->now_ms);
        while (hub_next_ready(k->hub) != 0) {
        }
        while (hub_next_frame(k->hub, 2, &frame)) {
        }
    }
    assert_int_equal(hub_count(k->hub).dropped_presence, 1);
    /* When the laptop reads again, it gets the full view. */
    bool whole = false;
    while (hub_next_frame(k->hub, 1, &frame)) {
        whole = whole || (frame->body_case == PB__RELAY_FRAME__BODY_VIEW &&
                          frame->view->whole);
    }
    assert_true(whole);
}

static void no_hello(void **state)
{
    struct kit *k = *state;
    (void)hub_connect(k->hub, k->now_ms);
    kit_wait(k, 10100);
    say_expect(k, "3: close 4007 no hello came in time\n");
}

int main(void)
{
#define FLOW(f) cmocka_unit_test_setup_teardown(f, set_up, say_tear_down)
    const struct CMUnitTest tests[] = {
        FLOW(messages_reach_their_targets),
        FLOW(messages_reach_other_relays),
        FLOW(lost_messages_are_reported),
        FLOW(messages_that_wait_are_answered_later),
        FLOW(a_message_from_another_relay),
        FLOW(a_former_leaders_messages_are_fenced),
        FLOW(a_lost_baton_fences_messages_at_once),
        FLOW(all_clients_see_an_activity),
        FLOW(later_relays_learn_the_activity),
        FLOW(unreachable_relays_learn_the_activity_later),
        FLOW(activity_despite_a_wrong_clock),
        FLOW(activity_outlives_the_watch),
        cmocka_unit_test(queued_messages_are_sent),
        FLOW(a_hello_full_of_messages),
        FLOW(a_slow_reader),
        FLOW(presence_for_a_slow_reader),
        FLOW(too_many_messages),
        FLOW(too_many_connections),
        FLOW(no_hello),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
