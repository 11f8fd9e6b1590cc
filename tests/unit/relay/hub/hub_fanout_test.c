/* hub_fanout_test.c - tests a message's way to the many connections of a large
 * group: shared frames, and output that can wait. */
#include "relay/hub/hub.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>

#include <cmocka.h>

#include "tests/unit/assert_stub.h"
#include "tests/unit/relay/hub/hub_shelf.h"

#define DEVICES 40

static int set_up(void **state)
{
    const struct hub_options o = {.connections_max = DEVICES,
                                  .user_connections_max = DEVICES};
    struct kit *k = say_open(&o);
    k->on_frame = NULL;
    for (uint32_t i = 1; i <= DEVICES; i++) {
        char device[16];
        (void)snprintf(device, sizeof device, "d%u", i);
        assert_int_equal(
            kit_hello(k, &(struct kit_hello){"alice", device, "app", 0}), i);
    }
    kit_wait(k, 500);
    *state = k;
    return 0;
}

/* The first device sends to all, and gets its answer before any data leaves. */
static void broadcast(struct kit *k, struct bytes data, Pb__Urgency urgency)
{
    const Pb__RelayFrame *frame = NULL;
    Pb__TabSend send = PB__TAB_SEND__INIT;
    send.target = PB__TARGET__TARGET_ALL;
    send.urgency = urgency;
    shelf_send(k, 1, &send, data);
    assert_false(hub_rest_can_wait(k->hub));
    assert_true(hub_next_frame(k->hub, 1, &frame));
    assert_int_equal(frame->status, BATON_OK);
}

/* Expects one message for each letter, and nothing more. */
static void expect_letters(struct kit *k, hub_conn c, const char *letters)
{
    const Pb__RelayFrame *frame = NULL;
    for (; *letters != '\0'; letters++) {
        assert_true(hub_next_frame(k->hub, c, &frame));
        assert_int_equal(frame->delivery->data.data[0], *letters);
    }
    assert_false(hub_next_frame(k->hub, c, &frame));
}

static void later_messages_join_the_remaining_writes(void **state)
{
    struct kit *k = *state;
    const char *letters = "abcdefghijklmnopqrstuvwxyz";
    hub_conn served = 0;
    for (const char *at = letters; *at != '\0'; at++) {
        broadcast(k, shelf_filler(*at, 1), PB__URGENCY__URGENCY_NORMAL);
        assert_int_equal(hub_next_ready(k->hub), 1);
        assert_true(hub_rest_can_wait(k->hub));
        if (served == 0) {
            served = hub_next_ready(k->hub);
            expect_letters(k, served, "a");
        }
    }
    for (uint32_t i = 0; i < DEVICES - 2; i++) {
        expect_letters(k, hub_next_ready(k->hub), letters);
    }
    assert_int_equal(hub_next_ready(k->hub), served);
    expect_letters(k, served, letters + 1);
    assert_int_equal(hub_next_ready(k->hub), 0);
}

static void expect_at_once(struct kit *k, const char *letters)
{
    for (uint32_t i = 0; i < DEVICES; i++) {
        assert_false(hub_rest_can_wait(k->hub));
        const hub_conn c = hub_next_ready(k->hub);
        expect_letters(k, c, c == 1 ? "" : letters);
    }
}

static void urgent_messages_and_long_queues_dont_wait(void **state)
{
    struct kit *k = *state;
    broadcast(k, codec_text("a"), PB__URGENCY__URGENCY_NORMAL);
    broadcast(k, codec_text("b"), PB__URGENCY__URGENCY_URGENT);
    expect_at_once(k, "ba");
    broadcast(k, shelf_filler('c', 5000), PB__URGENCY__URGENCY_NORMAL);
    broadcast(k, shelf_filler('d', 5000), PB__URGENCY__URGENCY_NORMAL);
    expect_at_once(k, "cd");
}

static void pings_pass_data_that_waits(void **state)
{
    struct kit *k = *state;
    const Pb__RelayFrame *frame = NULL;
    broadcast(k, codec_text("a"), PB__URGENCY__URGENCY_NORMAL);
    assert_int_equal(hub_next_ready(k->hub), 1);
    for (int i = 0; i < 500 && hub_rest_can_wait(k->hub); i++) {
        k->now_ms += 10;
        hub_right(k->hub, k->ttl_ms, k->now_ms);
        (void)hub_tick(k->hub, k->now_ms);
    }
    assert_false(hub_rest_can_wait(k->hub));
    assert_true(hub_next_frame(k->hub, hub_next_ready(k->hub), &frame));
    assert_int_equal(frame->body_case, PB__RELAY_FRAME__BODY_PING);
}

/* As bits. There are more lists, and longer ones, than a fanout remembers. */
static uint32_t tabs_of(hub_conn c)
{
    return 1u << 1 | 1u << (2 + c % 12) | (c < 4 ? 0x1ffu << 16 : 0);
}

static void each_connection_gets_its_own_tabs(void **state)
{
    struct kit *k = *state;
    for (hub_conn c = 2; c <= DEVICES; c++) {
        for (uint32_t number = 2; number < 32; number++) {
            char name[16];
            (void)snprintf(name, sizeof name, "t%u", number);
            if ((tabs_of(c) >> number & 1) != 0) {
                kit_open_tab(k, c, number, name);
            }
        }
    }
    kit_wait(k, 500);
    broadcast(k, codec_text("a"), PB__URGENCY__URGENCY_NORMAL);
    for (hub_conn c = 2; c <= DEVICES; c++) {
        const Pb__RelayFrame *frame = NULL;
        uint32_t tabs = 0;
        assert_true(hub_next_frame(k->hub, c, &frame));
        for (size_t i = 0; i < frame->delivery->n_tabs; i++) {
            tabs |= 1u << frame->delivery->tabs[i];
        }
        assert_int_equal(tabs, tabs_of(c));
    }
}

#define TEST(f) cmocka_unit_test_setup_teardown(f, set_up, say_tear_down)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(later_messages_join_the_remaining_writes),
        TEST(urgent_messages_and_long_queues_dont_wait),
        TEST(pings_pass_data_that_waits),
        TEST(each_connection_gets_its_own_tabs),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
