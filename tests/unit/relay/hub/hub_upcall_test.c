/* hub_upcall_test.c - tests the order, limits and epochs of the tabs' messages
 * for the backend. The test takes the backend's part. */
#include "relay/hub/messages/hub_upcall.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "relay/hub/hub_inner.h"
#include "tests/unit/assert_stub.h"
#include "tests/unit/relay/hub/hub_say.h"

#define PLACES  32
#define WAIT_MS 1000

enum {
    LAPTOP = 1,
    PHONE
};

static int set_up(void **state)
{
    const struct hub_options o = {.connections_max = 64,
                                  .upcalls_max = PLACES,
                                  .upcall_wait_ms = WAIT_MS};
    struct kit *k = say_open(&o);
    say_two(k);
    ((struct say *)k->arg)->quiet = true;
    *state = k;
    return 0;
}

/* The message's id is also that of its frame. */
static void send(struct kit *k, hub_conn c, Pb__TabSend s)
{
    s.tab = 1;
    s.target = PB__TARGET__TARGET_BACKEND;
    Pb__TabFrame f = PB__TAB_FRAME__INIT;
    f.op_case = PB__TAB_FRAME__OP_SEND;
    f.id = (uint32_t)s.id;
    f.send = &s;
    kit_send(k, c, &f);
    kit_turn(k);
}

static Pb__TabSend message(uint64_t id)
{
    Pb__TabSend s = PB__TAB_SEND__INIT;
    s.id = id;
    return s;
}

static Pb__TabSend request(uint64_t id)
{
    Pb__TabSend s = message(id);
    s.request = 1;
    return s;
}

static struct hub_upcall start(struct kit *k, uint64_t id)
{
    struct hub_upcall up;
    assert_true(hub_next_upcall(k->hub, &up));
    assert_int_equal(up.delivery->id, id);
    return up;
}

static uint32_t start_all(struct kit *k)
{
    struct hub_upcall up;
    uint32_t n = 0;
    while (hub_next_upcall(k->hub, &up)) {
        n++;
    }
    assert_false(hub_upcalls_are_due(k->hub));
    kit_turn(k);
    return n;
}

static void end_with(struct kit *k, struct upcall *call,
                     struct upcall_result result)
{
    result.content_type = "";
    hub_upcall_end(k->hub, call, &result);
    kit_turn(k);
}

static const struct upcall_result accepted = {
    .left = true, .http_status = 200, .whole = true};

static hub_conn connect_user(struct kit *k, uint32_t number)
{
    char name[KIT_NAME];
    (void)snprintf(name, sizeof name, "user%u", number);
    const struct kit_hello hello = {name, "laptop", "mail", 0};
    const hub_conn c = kit_hello(k, &hello);
    kit_turn(k);
    return c;
}

static void the_sender_is_the_connections(void **state)
{
    struct kit *k = *state;
    Pb__TabSend s = request(1);
    s.device = "laptop";
    s.name = "mail";
    send(k, PHONE, s);
    struct hub_upcall up = start(k, 1);
    assert_string_equal(up.group, "alice");
    assert_string_equal(up.delivery->device, "phone");
    assert_string_equal(up.delivery->tab, "app");
    assert_int_equal(up.group_epoch, 0);
    assert_int_equal(up.device_epoch, kit_scope(k, "alice", "phone")->epoch);
    send(k, LAPTOP, request(2));
    up = start(k, 2);
    assert_int_equal(up.group_epoch, kit_scope(k, "alice", "")->epoch);
    say_expect(k, "");
}

static void each_result_has_its_status(void **state)
{
    struct kit *k = *state;
    static const struct upcall_result results[] = {
        {.left = true, .http_status = 204, .whole = true},
        {.left = true, .http_status = 200},
        {.left = true, .http_status = 302, .whole = true},
        {.left = true, .http_status = 409, .whole = true},
        {.left = true, .http_status = 500, .whole = true},
        {.left = true},
        {.left = false},
    };
    for (size_t i = 0; i < countof(results); i++) {
        send(k, LAPTOP, request(i + 1));
        end_with(k, start(k, i + 1).call, results[i]);
    }
    send(k, LAPTOP, message(8));
    end_with(k, start(k, 8).call, results[1]);
    say_expect(k, "1: answer re 1\n"
                  "1: answer re 2 UNKNOWN\n"
                  "1: answer re 3 UNKNOWN\n"
                  "1: answer re 4 NOT_ALLOWED\n"
                  "1: answer re 5 UNKNOWN\n"
                  "1: answer re 6 UNKNOWN\n"
                  "1: answer re 7 UNAVAILABLE\n"
                  "1: answer re 8\n");
}

static void only_a_tabs_messages_wait_for_each_other(void **state)
{
    struct kit *k = *state;
    send(k, LAPTOP, message(1));
    send(k, LAPTOP, message(2));
    send(k, LAPTOP, message(3));
    send(k, LAPTOP, request(4));
    send(k, PHONE, message(5));
    struct upcall *first = start(k, 1).call;
    (void)start(k, 4);
    (void)start(k, 5);
    assert_int_equal(start_all(k), 0);
    end_with(k, first, (struct upcall_result){.left = true});
    (void)start(k, 2);
    assert_int_equal(start_all(k), 0);
}

static void a_repeat_waits_for_its_first_attempt(void **state)
{
    struct kit *k = *state;
    const struct kit_hello again = {"alice", "laptop", "mail",
                                    kit_scope(k, "alice", "")->holder};
    send(k, LAPTOP, message(1));
    send(k, LAPTOP, message(2));
    struct upcall *first = start(k, 1).call;
    hub_disconnect(k->hub, LAPTOP, k->now_ms);
    assert_int_equal(hub_count(k->hub).upcalls_waiting, 0);
    assert_int_equal(kit_hello(k, &again), LAPTOP);
    send(k, LAPTOP, message(1));
    assert_int_equal(start_all(k), 0);
    end_with(k, first, accepted);
    say_expect(k, ""); /* that answer was the former connection's */
    end_with(k, start(k, 1).call, accepted);
    say_expect(k, "1: answer re 1\n");
}

static void an_epoch_can_end_during_the_wait(void **state)
{
    struct kit *k = *state;
    const struct kit_scope *group = kit_scope(k, "alice", "");
    Pb__TabSend as_leader = message(1);
    as_leader.level = PB__LEVEL__LEVEL_GROUP;
    as_leader.epoch = group->epoch;
    send(k, PHONE, as_leader);
    say_expect(k, "2: answer re 1 STALE_EPOCH\n");
    send(k, LAPTOP, as_leader);
    send(k, LAPTOP, message(2));
    const struct baton_event lost = {.type = BATON_LOST,
                                     .role = BATON_ROLE_CANDIDATE,
                                     .session = group->holder,
                                     .epoch = group->epoch + 1,
                                     .group_scope = true};
    hub_event(k->hub, &lost, NULL, k->now_ms);
    assert_int_equal(start(k, 2).group_epoch, 0);
    kit_turn(k);
    say_expect(k, "1: answer re 1 STALE_EPOCH\n");
}

/* A successor may begin before the cluster's event reaches this relay. */
static void the_users_epoch_ends_with_the_devices(void **state)
{
    struct kit *k = *state;
    send(k, LAPTOP, message(1));
    Pb__TabResign resign = PB__TAB_RESIGN__INIT;
    resign.tab = 1;
    resign.level = PB__LEVEL__LEVEL_DEVICE;
    resign.epoch = kit_scope(k, "alice", "laptop")->epoch;
    Pb__TabFrame f = PB__TAB_FRAME__INIT;
    f.op_case = PB__TAB_FRAME__OP_RESIGN;
    f.resign = &resign;
    kit_send(k, LAPTOP, &f);
    const struct hub_upcall up = start(k, 1);
    assert_int_equal(up.device_epoch, 0);
    assert_int_equal(up.group_epoch, 0);
}

static void no_epoch_without_a_lease(void **state)
{
    struct kit *k = *state;
    send(k, LAPTOP, message(1));
    hub_right(k->hub, 0, k->now_ms);
    const struct hub_upcall up = start(k, 1);
    assert_int_equal(up.group_epoch, 0);
    assert_int_equal(up.device_epoch, 0);
}

static void a_revoked_token_starts_nothing(void **state)
{
    struct kit *k = *state;
    send(k, LAPTOP, message(1));
    hub_revoke_connection(k->hub, LAPTOP, "revoked");
    assert_int_equal(start_all(k), 0);
}

static void waiting_has_limits(void **state)
{
    struct kit *k = *state;
    for (uint32_t i = 0; i < UPCALLS_USER_WAITING_MAX - 1; i++) {
        send(k, LAPTOP, message(0));
    }
    send(k, LAPTOP, message(1));
    send(k, PHONE, message(2));
    say_expect(k, "2: answer re 2 BUSY\n");
    kit_wait(k, WAIT_MS - 1);
    say_expect(k, "");
    kit_wait(k, 1);
    say_expect(k, "1: answer re 1 BUSY\n");
    assert_int_equal(start_all(k), 0);
}

static void slow_users_leave_places_for_others(void **state)
{
    struct kit *k = *state;
    for (uint32_t user = 0; user < PLACES; user++) {
        const hub_conn c = connect_user(k, user);
        for (uint32_t i = 0; i <= UPCALLS_USER_RUNNING_MAX; i++) {
            send(k, c, request(0));
        }
        /* Two users fill the first half. */
        const uint32_t expected = user < 2 ? UPCALLS_USER_RUNNING_MAX
                                  : user < 2 + PLACES / 2 ? 1
                                                          : 0;
        assert_int_equal(start_all(k), expected);
    }
}

static void a_user_has_all_places_again_after_a_crowd(void **state)
{
    struct kit *k = *state;
    struct upcall *others[PLACES / 2];
    for (uint32_t i = 0; i < countof(others); i++) {
        send(k, connect_user(k, i), request(1));
        others[i] = start(k, 1).call;
    }
    send(k, LAPTOP, request(2));
    send(k, LAPTOP, request(3));
    assert_int_equal(start_all(k), 1);
    end_with(k, others[0], accepted);
    assert_int_equal(start_all(k), 0);
    end_with(k, others[1], accepted);
    assert_int_equal(start_all(k), 1);
}

static void users_take_turns(void **state)
{
    struct kit *k = *state;
    send(k, LAPTOP, request(1));
    send(k, LAPTOP, request(2));
    send(k, connect_user(k, 0), request(3));
    (void)start(k, 1);
    (void)start(k, 3);
    (void)start(k, 2);
}

static void unread_answers_hold_later_upcalls(void **state)
{
    struct kit *k = *state;
    static const uint8_t body[HUB_DATA_BYTES_MAX];
    struct upcall_result result = accepted;
    result.body = (struct bytes){body, sizeof body};
    k->stuck = LAPTOP;
    send(k, LAPTOP, request(1));
    end_with(k, start(k, 1).call, result);
    send(k, LAPTOP, request(2));
    assert_int_equal(start_all(k), 0);
    kit_read(k, LAPTOP);
    say_expect(k, "1: answer re 1\n");
    (void)start(k, 2);
}

static bool never_answer(struct kit *k, const struct hub_call *call)
{
    (void)k;
    (void)call;
    return true;
}

static void dropped_updates_make_space_for_answers(void **state)
{
    struct kit *k = *state;
    static char text[HUB_DATA_BYTES_MAX + 1];
    memset(text, 'x', sizeof text - 1);
    Pb__Shared shared = PB__SHARED__INIT;
    Pb__RelayFrame update = PB__RELAY_FRAME__INIT;
    update.body_case = PB__RELAY_FRAME__BODY_SHARED;
    update.shared = &shared;
    update.message = text;
    k->stuck = LAPTOP;
    k->on_call = never_answer;
    assert_true(
        hub_send(k->hub, hub_conn_of(k->hub, LAPTOP), HUB_SHARED, &update));
    send(k, LAPTOP, request(1));
    assert_int_equal(start_all(k), 0);
    Pb__TabSubscribe subscribe = PB__TAB_SUBSCRIBE__INIT;
    Pb__TabFrame f = PB__TAB_FRAME__INIT;
    f.op_case = PB__TAB_FRAME__OP_SUBSCRIBE;
    f.subscribe = &subscribe;
    kit_send(k, LAPTOP, &f);
    (void)start(k, 1);
}

static void without_a_backend(void **state)
{
    struct kit *k = *state;
    send(k, LAPTOP, message(1));
    say_expect(k, "1: answer re 1 UNSUPPORTED\n");
    assert_int_equal(start_all(k), 0);
}

int main(void)
{
#define FLOW(f) cmocka_unit_test_setup_teardown(f, set_up, say_tear_down)
    const struct CMUnitTest tests[] = {
        FLOW(the_sender_is_the_connections),
        FLOW(each_result_has_its_status),
        FLOW(only_a_tabs_messages_wait_for_each_other),
        FLOW(a_repeat_waits_for_its_first_attempt),
        FLOW(an_epoch_can_end_during_the_wait),
        FLOW(the_users_epoch_ends_with_the_devices),
        FLOW(no_epoch_without_a_lease),
        FLOW(a_revoked_token_starts_nothing),
        FLOW(waiting_has_limits),
        FLOW(slow_users_leave_places_for_others),
        FLOW(a_user_has_all_places_again_after_a_crowd),
        FLOW(users_take_turns),
        FLOW(unread_answers_hold_later_upcalls),
        FLOW(dropped_updates_make_space_for_answers),
        cmocka_unit_test_setup_teardown(without_a_backend, say_set_up_two,
                                        say_tear_down),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
