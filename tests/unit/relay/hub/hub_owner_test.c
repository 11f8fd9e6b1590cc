/* hub_owner_test.c - tests that nothing of one user reaches the next one who
 * signs in on the same page. */
#include "relay/hub/hub.h"

#include <setjmp.h>
#include <stdarg.h>
#include <string.h>

#include <cmocka.h>

#include "tests/unit/assert_stub.h"
#include "tests/unit/relay/hub/hub_news.h"
#include "tests/unit/relay/hub/hub_say.h"

#define BOBS_PHONE 1

/* The clients' frames since Alice's page lost its connection. */
static struct heard {
    uint64_t stream; /* of the last View */
    uint32_t wholes;
    uint32_t deliveries; /* to Bob's phone */
    uint32_t answers;
    uint32_t busy;
    Pb__Status refusal; /* of a tab */
    Pb__CloseCode closed;
} heard;
static uint64_t alices_session;
static uint64_t alices_stream;

static void hear(struct kit *k, hub_conn c, const Pb__RelayFrame *f)
{
    (void)k;
    if (f->body_case == PB__RELAY_FRAME__BODY_VIEW && f->view->revision != 0) {
        heard.stream = f->view->stream;
    }
    if (f->body_case == PB__RELAY_FRAME__BODY_STATE && f->state->session == 0) {
        heard.refusal = f->status;
    }
    heard.wholes +=
        f->body_case == PB__RELAY_FRAME__BODY_VIEW && f->view->whole;
    heard.deliveries +=
        f->body_case == PB__RELAY_FRAME__BODY_DELIVERY && c == BOBS_PHONE;
    heard.answers += f->re != 0 && f->status == PB__STATUS__OK;
    heard.busy += f->re != 0 && f->status == PB__STATUS__BUSY;
}

static void hear_close(struct kit *k, hub_conn c, Pb__CloseCode code,
                       const char *why)
{
    (void)k;
    (void)c;
    (void)why;
    heard.closed = code;
}

static int set_up(void **state)
{
    const struct hub_options o = {.connections_max = 16,
                                  .messages_per_second = 2000,
                                  .user_messages_per_second = 2000};
    struct kit *k = say_open(&o);
    k->on_frame = hear;
    k->on_close = hear_close;
    (void)kit_hello(k, &(struct kit_hello){"bob", "phone", "app", 0});
    kit_wait(k, 100);
    const hub_conn c =
        kit_hello(k, &(struct kit_hello){"alice", "pc", "mail", 0});
    kit_wait(k, 100);
    alices_session = kit_scope(k, "alice", "")->holder;
    alices_stream = heard.stream;
    hub_disconnect(k->hub, c, k->now_ms);
    heard = (struct heard){0};
    *state = k;
    return 0;
}

static void send_frame(struct kit *k, hub_conn c, Pb__TabSend *send)
{
    Pb__TabFrame f = PB__TAB_FRAME__INIT;
    f.op_case = PB__TAB_FRAME__OP_SEND;
    f.id = 7;
    f.send = send;
    kit_send(k, c, &f);
}

/* The page connects as Bob, with a message in its hello and one after it. */
static void return_as_bob(struct kit *k, uint64_t session)
{
    Pb__TabSend send = PB__TAB_SEND__INIT;
    send.tab = 1;
    send.target = PB__TARGET__TARGET_ALL;
    k->sends = (Pb__TabSend *[]){&send};
    k->sends_n = 1;
    const hub_conn c =
        kit_hello(k, &(struct kit_hello){"bob", "pc", "mail", session});
    k->sends = NULL;
    k->sends_n = 0;
    send_frame(k, c, &send);
    kit_wait(k, 100);
}

static void expect_refusal(const struct kit *k)
{
    assert_int_equal(heard.closed, PB__CLOSE_CODE__CLOSE_FORBIDDEN);
    assert_int_equal(heard.deliveries, 0);
    assert_int_equal(heard.answers, 0);
    assert_int_equal(k->calls[HUB_ATTACH], 0);
}

static void her_session_reveals_her(void **state)
{
    struct kit *k = *state;
    return_as_bob(k, alices_session);
    expect_refusal(k);
    kit_wait(k, 5000);
    assert_false(kit_session(k, alices_session)->open);
}

static void her_cursor_reveals_her_after_her_session_has_ended(void **state)
{
    struct kit *k = *state;
    kit_wait(k, 60000);
    k->seen_stream = alices_stream;
    return_as_bob(k, alices_session);
    expect_refusal(k);
}

static void her_name_reveals_her(void **state)
{
    struct kit *k = *state;
    k->user = "acme/alice";
    return_as_bob(k, 0);
    expect_refusal(k);
}

static void her_name_in_another_namespace_is_another_user(void **state)
{
    struct kit *k = *state;
    k->user = "other/bob";
    return_as_bob(k, 0);
    expect_refusal(k);
}

static void messages_wait_while_nobody_can_tell(void **state)
{
    struct kit *k = *state;
    k->away = true;
    return_as_bob(k, alices_session);
    assert_int_equal(heard.deliveries, 0);
    k->away = false;
    kit_wait(k, 11000);
    expect_refusal(k);
}

static void his_own_ended_session_only_delays_them(void **state)
{
    struct kit *k = *state;
    return_as_bob(k, 99999);
    assert_int_equal(heard.closed, PB__CLOSE_CODE__CLOSE_NONE);
    assert_int_equal(heard.deliveries, 2);
    assert_int_equal(heard.answers, 1);
}

static void messages_beyond_the_buffer_are_refused(void **state)
{
    struct kit *k = *state;
    k->away = true;
    const hub_conn c =
        kit_hello(k, &(struct kit_hello){"bob", "pc", "mail", alices_session});
    Pb__TabSend send = PB__TAB_SEND__INIT;
    send.tab = 1;
    send.target = PB__TARGET__TARGET_ALL;
    for (uint32_t i = 0; i < 1010; i++) {
        send_frame(k, c, &send);
    }
    kit_wait(k, 1);
    assert_int_equal(heard.busy, 10);
    assert_int_equal(heard.deliveries, 0);
}

static void a_named_user_needs_no_cluster(void **state)
{
    struct kit *k = *state;
    k->away = true;
    k->user = "acme/bob";
    return_as_bob(k, 99999);
    assert_int_equal(heard.deliveries, 2);
}

static void an_id_of_an_unrelated_tab_is_no_change_of_user(void **state)
{
    struct kit *k = *state;
    return_as_bob(k, kit_open_elsewhere(k, "carol", "pc", "notes"));
    assert_int_equal(heard.closed, PB__CLOSE_CODE__CLOSE_NONE);
    assert_int_equal(heard.deliveries, 2);
    assert_int_equal(k->calls[HUB_ATTACH], 0);
}

static void his_connection_survives_her_late_goodbye(void **state)
{
    struct kit *k = *state;
    uint8_t secret[BATON_SECRET_BYTES];
    kit_secret("mail", secret);
    Pb__TabOpen open = PB__TAB_OPEN__INIT;
    open.tab = 2;
    open.name = (char *)"mail";
    open.session = alices_session;
    open.secret = codec_binary((struct bytes){secret, sizeof secret});
    Pb__TabFrame f = PB__TAB_FRAME__INIT;
    f.op_case = PB__TAB_FRAME__OP_OPEN;
    f.open = &open;
    kit_send(k, BOBS_PHONE, &f);
    kit_wait(k, 100);
    assert_int_equal(heard.refusal, PB__STATUS__NOT_ALLOWED);
    assert_int_equal(heard.closed, PB__CLOSE_CODE__CLOSE_NONE);
    assert_int_equal(k->calls[HUB_ATTACH], 0);
}

static void he_cant_say_her_goodbye(void **state)
{
    struct kit *k = *state;
    const hub_conn c =
        kit_hello(k, &(struct kit_hello){"bob", "pc", "mail", alices_session});
    Pb__TabLeave leave = PB__TAB_LEAVE__INIT;
    leave.tab = 1;
    leave.state = codec_binary(codec_text("from bob"));
    Pb__TabFrame f = PB__TAB_FRAME__INIT;
    f.op_case = PB__TAB_FRAME__OP_LEAVE;
    f.leave = &leave;
    kit_send(k, c, &f);
    hub_disconnect(k->hub, c, k->now_ms);
    kit_wait(k, 100);
    assert_true(kit_session(k, alices_session)->open);
    assert_string_equal(k->left, "");
}

static void she_resumes_from_her_marked_cursor(void **state)
{
    struct kit *k = *state;
    const struct kit_hello again = {"alice", "pc", "mail", 0};
    const hub_conn c = kit_hello(k, &again);
    kit_wait(k, 30000);
    (void)kit_open_elsewhere(k, "alice", "tv", "mail");
    kit_wait(k, 100);
    hub_disconnect(k->hub, c, k->now_ms);
    k->seen_stream = heard.stream;
    k->seen_revision = k->revision;
    assert_int_not_equal(heard.stream, k->cluster);
    heard.wholes = 0;
    k->user = "*";
    (void)kit_hello(k, &again);
    kit_wait(k, 100);
    assert_int_equal(heard.wholes, 0);
    assert_int_equal(heard.stream, k->cluster);
}

int main(void)
{
#define FLOW(f) cmocka_unit_test_setup_teardown(f, set_up, say_tear_down)
    const struct CMUnitTest tests[] = {
        FLOW(her_session_reveals_her),
        FLOW(her_cursor_reveals_her_after_her_session_has_ended),
        FLOW(her_name_reveals_her),
        FLOW(her_name_in_another_namespace_is_another_user),
        FLOW(messages_wait_while_nobody_can_tell),
        FLOW(his_own_ended_session_only_delays_them),
        FLOW(messages_beyond_the_buffer_are_refused),
        FLOW(a_named_user_needs_no_cluster),
        FLOW(an_id_of_an_unrelated_tab_is_no_change_of_user),
        FLOW(his_connection_survives_her_late_goodbye),
        FLOW(he_cant_say_her_goodbye),
        FLOW(she_resumes_from_her_marked_cursor),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
