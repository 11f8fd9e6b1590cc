/* hub_limits_test.c - tests the limits that all devices of a user share,
 * however often they reconnect, and those for messages that wait. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "tests/unit/assert_stub.h"
#include "tests/unit/relay/hub/hub_say.h"

static const struct kit_hello laptop = {"alice", "laptop", "mail", 0};

static int set_up(void **state)
{
    const struct hub_options o = {.label = "r1",
                                  .connections_max = 16,
                                  .user_connections_max = 2,
                                  .messages_per_second = 1000,
                                  .user_messages_per_second = 5};
    *state = say_open(&o);
    return 0;
}

/* Sends up to `n` messages. Returns how many were accepted before the
 * connection was closed. */
static uint32_t send_some(struct kit *k, hub_conn c, uint32_t n)
{
    Pb__TabUpdate update = PB__TAB_UPDATE__INIT;
    update.tab = 1;
    Pb__TabFrame f = PB__TAB_FRAME__INIT;
    f.op_case = PB__TAB_FRAME__OP_UPDATE;
    f.update = &update;
    const char *why = "";
    uint32_t taken = 0;
    while (taken < n) {
        kit_send(k, c, &f);
        if (hub_closing(k->hub, c, &why) != PB__CLOSE_CODE__CLOSE_NONE) {
            assert_string_equal(why, "too many messages of this user at once");
            break;
        }
        taken++;
    }
    return taken;
}

/* Closes the tab, so that its user has no connection left. */
static void leave(struct kit *k, hub_conn c, bool frozen)
{
    Pb__TabLeave leave = PB__TAB_LEAVE__INIT;
    leave.tab = 1;
    leave.frozen = frozen;
    Pb__TabFrame f = PB__TAB_FRAME__INIT;
    f.op_case = PB__TAB_FRAME__OP_LEAVE;
    f.leave = &leave;
    kit_send(k, c, &f);
    kit_turn(k);
    hub_disconnect(k->hub, c, k->now_ms);
    kit_turn(k);
}

static void a_reconnect_doesnt_reset_the_limit(void **state)
{
    struct kit *k = *state;
    hub_conn c = kit_hello(k, &laptop);
    kit_wait(k, 100);
    assert_int_equal(send_some(k, c, 40), 40);
    leave(k, c, false);
    c = kit_hello(k, &laptop);
    kit_turn(k);
    assert_int_equal(send_some(k, c, 50), 10);
    kit_turn(k);
    /* After ten seconds, the full allowance is available again. */
    kit_wait(k, 10000);
    c = kit_hello(k, &laptop);
    kit_wait(k, 100);
    assert_int_equal(send_some(k, c, 60), 50);
}

/* Clients choose the names of devices. So the hub shows at most as many frozen
 * devices as the user may have connections. */
static void too_many_frozen_devices(void **state)
{
    struct kit *k = *state;
    static const char *const names[] = {"phone", "tablet", "tv"};
    (void)kit_hello(k, &laptop);
    for (size_t i = 0; i < countof(names); i++) {
        const struct kit_hello hello = {"alice", names[i], "mail", 0};
        const hub_conn c = kit_hello(k, &hello);
        kit_wait(k, 100);
        leave(k, c, true);
    }
    kit_wait(k, 1000);
    say_forget(k);
    kit_wait(k, 12000);
    say_expect(k, "1: view tv(offline)\n");
}

/* Connects a laptop (1) and a phone (2) that send marks back. */
static struct kit *open_paced(void **state, uint32_t queue_bytes)
{
    const struct hub_options o = {.label = "r1",
                                  .connections_max = 16,
                                  .queue_bytes = queue_bytes,
                                  .messages_per_second = 1000};
    struct kit *k = say_open(&o);
    *state = k;
    k->features = PB__FEATURE__FEATURE_MARKS;
    say_two(k);
    return k;
}

/* Sends to the phone, within one turn. False: it's refused. */
static bool is_taken(struct kit *k, Pb__Urgency urgency, size_t bytes)
{
    static const uint8_t data[65536];
    const uint64_t refused_n = hub_count(k->hub).refused_queue_full;
    Pb__TabSend s = PB__TAB_SEND__INIT;
    s.tab = 1;
    s.target = PB__TARGET__TARGET_DEVICE;
    s.device = (char *)"phone";
    s.urgency = urgency;
    s.data = codec_binary((struct bytes){data, bytes});
    Pb__TabFrame f = PB__TAB_FRAME__INIT;
    f.op_case = PB__TAB_FRAME__OP_SEND;
    f.send = &s;
    kit_send(k, 1, &f);
    return hub_count(k->hub).refused_queue_full == refused_n;
}

/* The phone is healthy, but has had no turn to read. */
static void a_burst_may_exceed_its_share(void **state)
{
    struct kit *k = open_paced(state, 0);
    for (Pb__Urgency u = 0; u <= PB__URGENCY__URGENCY_BULK; u++) {
        for (int i = 0; i < 10; i++) {
            assert_true(is_taken(k, u, 500));
        }
        /* Five times queue_bytes fit. */
        for (int i = 0; i < 20; i++) {
            assert_true(is_taken(k, u, 65000));
        }
        assert_false(is_taken(k, u, 65000));
    }
    hub_check(k->hub);
}

static void held_messages_have_a_limit_in_sum(void **state)
{
    const uint32_t mib = 1u << 20;
    struct kit *k = open_paced(state, 64 * mib);
    while (is_taken(k, PB__URGENCY__URGENCY_BULK, 65536)) {
        const uint32_t bytes = hub_waiting_bytes(k->hub, 2);
        assert_in_range(bytes, 0, 161 * mib);
        assert_int_equal(hub_hold_back(k->hub, 2), bytes > 128 * mib);
    }
    assert_in_range(hub_waiting_bytes(k->hub, 2), 160 * mib, 161 * mib);
    hub_disconnect(k->hub, 2, k->now_ms);
    hub_check(k->hub);
}

int main(void)
{
#define FLOW(f) cmocka_unit_test_setup_teardown(f, set_up, say_tear_down)
    const struct CMUnitTest tests[] = {
        FLOW(a_reconnect_doesnt_reset_the_limit),
        FLOW(too_many_frozen_devices),
        cmocka_unit_test_teardown(a_burst_may_exceed_its_share, say_tear_down),
        cmocka_unit_test_teardown(held_messages_have_a_limit_in_sum,
                                  say_tear_down),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
