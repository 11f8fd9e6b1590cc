/* hub_deferred_test.c - tests messages that come while the relay loads the
 * state of their group. */
#include "relay/hub/hub.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>

#include <cmocka.h>

#include "relay/hub/hub_state.h"
#include "tests/unit/assert_stub.h"
#include "tests/unit/relay/hub/hub_news.h"
#include "tests/unit/relay/hub/hub_say.h"

static int set_up(void **state)
{
    const struct hub_options o = {.connections_max = 16, .queue_bytes = 32768};
    struct kit *k = say_open(&o);
    say_two(k);
    const struct baton_event reset = {.type = BATON_WATCH_RESET,
                                      .tag = k->watch};
    hub_event(k->hub, &reset, NULL, k->now_ms);
    kit_turn(k);
    say_forget(k);
    *state = k;
    return 0;
}

static void send_to_phone(struct kit *k, uint32_t id, struct bytes data)
{
    Pb__TabSend send = PB__TAB_SEND__INIT;
    send.tab = 1;
    send.target = PB__TARGET__TARGET_DEVICE;
    send.device = (char *)"phone";
    send.data = codec_binary(data);
    Pb__TabFrame f = PB__TAB_FRAME__INIT;
    f.op_case = PB__TAB_FRAME__OP_SEND;
    f.id = id;
    f.send = &send;
    kit_send(k, 1, &f);
    kit_turn(k);
}

static void they_leave_in_order_once_it_is_loaded(void **state)
{
    struct kit *k = *state;
    send_to_phone(k, 7, codec_text("one"));
    send_to_phone(k, 8, codec_text("two"));
    say_expect(k, "");
    kit_replace(k, k->cluster);
    kit_turn(k);
    say_expect(k, "1: answer re 7\n"
                  "1: answer re 8\n"
                  "1: view whole recovered phone(active) laptop(active)\n"
                  "2: view whole recovered phone(active) laptop(active)\n"
                  "2: delivery from laptop/mail to 1: one\n"
                  "2: delivery from laptop/mail to 1: two\n");
}

static void a_failed_watch_refuses_them(void **state)
{
    struct kit *k = *state;
    send_to_phone(k, 7, codec_text("one"));
    say_expect(k, "");
    const struct baton_event gone = {.type = BATON_WATCH_FAILED,
                                     .tag = k->watch};
    hub_event(k->hub, &gone, NULL, k->now_ms);
    send_to_phone(k, 8, codec_text("two"));
    say_expect(k, "1: answer re 7 UNAVAILABLE\n1: answer re 8 UNAVAILABLE\n");
}

static void they_take_no_more_than_a_queue(void **state)
{
    struct kit *k = *state;
    static const uint8_t data[4000];
    for (uint32_t id = 1; id <= 9; id++) {
        send_to_phone(k, id, (struct bytes){data, sizeof data});
    }
    say_expect(k, "1: answer re 9 BUSY\n");
}

/* The relay has others' groups, so it gets this one's state at once. */
static void they_wait_without_a_session_until_the_cluster_is_away(void **state)
{
    struct kit *k = *state;
    kit_replace(k, k->cluster);
    kit_turn(k);
    hub_disconnect(k->hub, 1, k->now_ms);
    hub_disconnect(k->hub, 2, k->now_ms);
    k->away = true;
    const struct kit_hello bob = {"bob", "laptop", "mail", 0};
    Pb__TabSend send = PB__TAB_SEND__INIT;
    send.tab = 1;
    send.target = PB__TARGET__TARGET_ALL;
    Pb__TabFrame f = PB__TAB_FRAME__INIT;
    f.op_case = PB__TAB_FRAME__OP_SEND;
    f.send = &send;
    const hub_conn c = kit_hello(k, &bob);
    kit_send(k, c, &f);
    kit_turn(k);
    assert_non_null(k->hub->conns[c]->deferred);
    for (int i = 0; i < 1000 && !hub_is_stale(k->hub); i++) {
        kit_wait(k, 10);
    }
    kit_turn(k);
    assert_null(k->hub->conns[c]->deferred);
    say_forget(k);
}

int main(void)
{
#define FLOW(f) cmocka_unit_test_setup_teardown(f, set_up, say_tear_down)
    const struct CMUnitTest tests[] = {
        FLOW(they_leave_in_order_once_it_is_loaded),
        FLOW(they_wait_without_a_session_until_the_cluster_is_away),
        FLOW(a_failed_watch_refuses_them),
        FLOW(they_take_no_more_than_a_queue),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
