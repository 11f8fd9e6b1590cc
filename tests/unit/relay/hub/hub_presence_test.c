/* hub_presence_test.c - relays share the ends of freezes and activities. */
#include <setjmp.h>
#include <stdarg.h>
#include <string.h>

#include <cmocka.h>

#include "tests/unit/assert_stub.h"
#include "tests/unit/relay/hub/hub_say.h"

#define WALL_MS 1000000000000

/* Takes the mail that waits. Returns the last presence of that device without
 * its texts, but with `activity` "" if that is empty; number 0: none. */
static Pb__MailPresence mailed(struct kit *k, const char *device)
{
    Pb__MailPresence last = PB__MAIL_PRESENCE__INIT;
    const Pb__RelayMail *mail = NULL;
    uint64_t lease = 0;
    kit_turn(k);
    while (hub_next_mail(k->hub, &lease, &mail)) {
        if (mail->mail_case == PB__RELAY_MAIL__MAIL_PRESENCE &&
            strcmp(mail->presence->device, device) == 0) {
            last = *mail->presence;
            last.device = (char *)device;
            last.activity = last.activity[0] == '\0' ? (char *)"" : NULL;
        }
        hub_mailed(k->hub, BATON_OK);
    }
    return last;
}

/* `p` NULL: a question for the presences. */
static void mail_in(struct kit *k, Pb__MailPresence *p)
{
    Pb__MailAsk ask = PB__MAIL_ASK__INIT;
    Pb__RelayMail mail = PB__RELAY_MAIL__INIT;
    mail.from = KIT_OTHER_LEASE;
    mail.namespace_ = (char *)"acme";
    mail.group = (char *)"alice";
    mail.mail_case = PB__RELAY_MAIL__MAIL_ASK;
    mail.ask = &ask;
    if (p != NULL) {
        mail.mail_case = PB__RELAY_MAIL__MAIL_PRESENCE;
        mail.presence = p;
    }
    hub_mail(k->hub, &mail, k->now_ms);
}

/* A laptop and a phone are here, and a tv is at another relay. */
static int set_up(void **state)
{
    const struct hub_options o = {.label = "r1", .connections_max = 16};
    struct kit *k = say_open(&o);
    hub_wall(k->hub, WALL_MS, k->now_ms);
    say_two(k);
    (void)kit_open_elsewhere(k, "alice", "tv", "app");
    (void)mailed(k, "");
    *state = k;
    return 0;
}

static Pb__MailPresence tablet(void)
{
    Pb__MailPresence p = PB__MAIL_PRESENCE__INIT;
    p.device = (char *)"tablet";
    p.number = WALL_MS;
    p.activity = (char *)"reading";
    p.activity_since = 3;
    p.activity_number = WALL_MS;
    return p;
}

/* One tab freezes while another is disconnected, with its session attached. */
static void a_tab_that_reconnects_ends_a_freeze(void **state)
{
    struct kit *k = *state;
    struct kit_hello awake = {"alice", "tablet", "app", 0};
    const struct kit_hello freezes = {"alice", "tablet", "mail", 0};
    const hub_conn first = kit_hello(k, &awake);
    kit_wait(k, 20);
    awake.session = kit_scope(k, "alice", "tablet")->holder;
    const hub_conn second = kit_hello(k, &freezes);
    kit_wait(k, 20);
    hub_disconnect(k->hub, first, k->now_ms);
    Pb__TabLeave leave = PB__TAB_LEAVE__INIT;
    leave.tab = 1;
    leave.frozen = true;
    Pb__TabFrame frame = PB__TAB_FRAME__INIT;
    frame.op_case = PB__TAB_FRAME__OP_LEAVE;
    frame.leave = &leave;
    kit_send(k, second, &frame);
    assert_true(mailed(k, "tablet").frozen);

    (void)kit_hello(k, &awake);
    kit_wait(k, 20);
    mail_in(k, NULL);
    const Pb__MailPresence told = mailed(k, "tablet");
    assert_int_not_equal(told.number, 0);
    assert_false(told.frozen);
    say_forget(k);
}

static void a_freeze_and_its_end_are_shared(void **state)
{
    struct kit *k = *state;
    Pb__MailPresence p = tablet();
    p.frozen = true;
    mail_in(k, &p);
    mail_in(k, NULL);
    assert_true(mailed(k, "tablet").frozen);
    (void)kit_open_elsewhere(k, "alice", "tablet", "app");
    Pb__MailPresence told = mailed(k, "tablet");
    assert_int_equal(told.number, p.number);
    assert_false(told.frozen);
    /* A relay that has missed the session is corrected. */
    mail_in(k, &p);
    told = mailed(k, "tablet");
    assert_int_equal(told.number, p.number);
    assert_false(told.frozen);
    say_forget(k);
}

static void the_end_of_an_activity_is_shared(void **state)
{
    struct kit *k = *state;
    Pb__MailPresence p = tablet();
    const uint64_t session = kit_open_elsewhere(k, "alice", "tablet", "app");
    kit_turn(k);
    mail_in(k, &p);
    kit_close_elsewhere(k, session);
    kit_wait(k, 2600);
    const Pb__MailPresence told = mailed(k, "tablet");
    assert_int_equal(told.activity_number, p.activity_number);
    assert_non_null(told.activity);
    say_forget(k);
}

static void a_connected_device_keeps_its_activity(void **state)
{
    struct kit *k = *state;
    Pb__TabUpdate update = PB__TAB_UPDATE__INIT;
    update.tab = 1;
    update.set_activity = true;
    update.activity = (char *)"typing";
    Pb__TabFrame f = PB__TAB_FRAME__INIT;
    f.op_case = PB__TAB_FRAME__OP_UPDATE;
    f.update = &update;
    kit_send(k, 1, &f);
    Pb__MailPresence end = mailed(k, "laptop");
    assert_null(end.activity);
    end.activity = (char *)"";
    say_forget(k);
    mail_in(k, &end);
    const Pb__MailPresence again = mailed(k, "laptop");
    assert_null(again.activity);
    assert_true(again.activity_number > end.activity_number);
    say_forget(k);
}

/* While a group has no connection here, another relay may show a frozen device
 * of which this one never hears. Only a whole view removes such a device. */
static void a_client_gets_the_whole_group_after_a_gap_in_presence(void **state)
{
    struct kit *k = *state;
    const struct kit_hello reader = {"bob", "phone", NULL, 0};
    (void)kit_open_elsewhere(k, "bob", "tv", "app");
    const hub_conn first = kit_hello(k, &reader);
    kit_wait(k, 60000);
    say_forget(k);
    (void)kit_open_elsewhere(k, "bob", "tablet", "app");
    kit_wait(k, 20);
    hub_disconnect(k->hub, first, k->now_ms);
    kit_wait(k, 20);
    say_forget(k);

    k->seen_stream = k->cluster;
    k->seen_revision = k->revision;
    (void)kit_hello(k, &reader);
    kit_wait(k, 20);
    assert_true(say_has(k, "view whole recovered"));
    say_forget(k);
}

int main(void)
{
#define FLOW(f) cmocka_unit_test_setup_teardown(f, set_up, say_tear_down)
    const struct CMUnitTest tests[] = {
        FLOW(a_tab_that_reconnects_ends_a_freeze),
        FLOW(a_freeze_and_its_end_are_shared),
        FLOW(the_end_of_an_activity_is_shared),
        FLOW(a_connected_device_keeps_its_activity),
        FLOW(a_client_gets_the_whole_group_after_a_gap_in_presence),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
