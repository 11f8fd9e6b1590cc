/* hub_test.c - tests the flows of the protocol, as frames to the browsers. */
#include "relay/hub/hub.h"

#include <setjmp.h>
#include <stdarg.h>
#include <string.h>

#include <cmocka.h>

#include "tests/unit/assert_stub.h"
#include "tests/unit/relay/hub/hub_say.h"

static const struct kit_hello laptop = {"alice", "laptop", "mail", 0};
static const struct kit_hello phone = {"alice", "phone", "app", 0};

static int set_up(void **state)
{
    const struct hub_options o = {.label = "r1",
                                  .connections_max = 16,
                                  .user_connections_max = 4,
                                  .messages_per_second = 20};
    struct kit *k = say_open(&o);
    hub_wall(k->hub, 1000000000000, k->now_ms);
    *state = k;
    return 0;
}

static void a_tab_leads(void **state)
{
    struct kit *k = *state;
    ((struct say *)k->arg)->pings = true;
    (void)kit_hello(k, &laptop);
    kit_wait(k, 4000);
    say_expect(k, "1: welcome acme/alice/laptop\n"
                  "1: ping 1 right 0 echoes 0 next 10000\n"
                  "1: state tab 1 session 102\n"
                  "1: state tab 1 session 102 device candidate\n"
                  "1: grant tab 1 device epoch 103 right 0 echoes 1\n"
                  "1: grant tab 1 group epoch 104 right 0 echoes 1\n"
                  "1: ping 2 right 2475 echoes 1 next 1500\n"
                  "1: view whole\n"
                  "1: view laptop(active)\n"
                  "1: ping 3 right 3960 echoes 2 next 1500\n"
                  "1: ping 4 right 3960 echoes 3 next 1500\n");
}

/* For the cluster and other clients, both spellings are one device. Each client
 * sees its own spelling. */
static void a_device_by_two_spellings(void **state)
{
    struct kit *k = *state;
    const struct kit_hello one = {"alice", "caf\u00e9", "mail", 0};
    const struct kit_hello two = {"alice", "cafe\u0301 ", "docs", 0};
    (void)kit_hello(k, &one);
    kit_wait(k, 2000);
    say_forget(k);
    (void)kit_hello(k, &two);
    kit_wait(k, 2000);
    say_expect(k, "2: welcome acme/alice/cafe\u0301 \n"
                  "2: view whole cafe\u0301 (active)\n"
                  "2: state tab 1 session 105\n"
                  "2: state tab 1 session 105 device candidate\n"
                  "2: view cafe\u0301 \n"
                  "1: view caf\u00e9\n");
}

static void a_hidden_character_is_named(void **state)
{
    struct kit *k = *state;
    const struct kit_hello hidden = {"alice", "lap\u200btop", "mail", 0};
    (void)kit_hello(k, &hidden);
    kit_turn(k);
    say_expect(k, "1: close 4202 a device's name has U+200B ZERO WIDTH SPACE "
                  "at byte 4\n");
}

static void a_silent_tab_loses_its_session(void **state)
{
    struct kit *k = *state;
    (void)kit_hello(k, &laptop);
    kit_wait(k, 2000);
    say_expect(k, LAPTOP_LEADS);
    kit_answer_pings(k, false);
    kit_wait(k, 4500);
    say_expect(k, "1: state tab 1 without a session EXPIRED\n"
                  "1: view laptop\n");
    kit_wait(k, 200);
    say_expect(k, "");
}

/* The echo waits in the socket while the relay's process is paused. */
static void a_relays_own_pause_is_no_silence(void **state)
{
    struct kit *k = *state;
    (void)kit_hello(k, &laptop);
    kit_wait(k, 2000);
    for (uint64_t pause_ms = 2500; pause_ms < 60000; pause_ms *= 2) {
        kit_answer_pings(k, false);
        kit_wait(k, 1500);
        k->now_ms += pause_ms;
        kit_answer_pings(k, true);
        kit_wait(k, 2000);
        assert_false(say_has(k, "EXPIRED"));
        assert_false(say_has(k, "no tab has answered"));
    }
}

/* The time that the relay announced for the end of a silent tab's session, and
 * the time when the session ended. */
struct silence {
    uint32_t told_ms;
    uint64_t over_ms;
};

static void look_for_silence(struct kit *k, hub_conn c,
                             const Pb__RelayFrame *frame)
{
    struct silence *s = k->arg;
    (void)c;
    if (frame->body_case == PB__RELAY_FRAME__BODY_WELCOME) {
        s->told_ms = frame->welcome->silence_ms;
    } else if (frame->body_case == PB__RELAY_FRAME__BODY_STATE &&
               frame->state->session == 0) {
        s->over_ms = k->now_ms;
    }
}

/* A tab that doesn't lead gets few pings, so it keeps its session longest. The
 * session must end no later than announced. */
static void a_silent_session_ends_by_the_announced_time(void **state)
{
    struct kit *k = *state;
    struct say *say = k->arg;
    struct silence s = {0};
    k->arg = &s;
    k->on_frame = look_for_silence;
    k->idle = true;
    (void)kit_hello(k, &laptop);
    kit_wait(k, 100);
    const uint64_t since_ms = k->now_ms;
    kit_answer_pings(k, false);
    kit_wait(k, 30000);
    k->arg = say;
    assert_in_range(s.over_ms - since_ms, 10000, s.told_ms);
}

/* A SharedWorker keeps its connection while all of its tabs are frozen. */
static void a_new_tab_keeps_a_silent_connection_open(void **state)
{
    struct kit *k = *state;
    uint32_t reopened_n = 0;
    k->idle = true;
    for (uint64_t silent_ms = 28000; silent_ms < 42000; silent_ms += 500) {
        const hub_conn c = kit_hello(k, &laptop);
        kit_wait(k, 100);
        kit_answer_pings(k, false);
        say_forget(k);
        kit_wait(k, silent_ms);
        kit_answer_pings(k, true);
        if (!say_has(k, "no tab has answered")) {
            reopened_n++;
            kit_open_tab(k, c, 1, "mail");
            kit_wait(k, 15000);
            assert_false(say_has(k, "no tab has answered"));
            hub_disconnect(k->hub, c, k->now_ms);
        }
        kit_wait(k, 1000);
    }
    assert_in_range(reopened_n, 1, 27);
}

static void set_late(struct kit *k, hub_conn c)
{
    Pb__TabUpdate update = PB__TAB_UPDATE__INIT;
    update.tab = 1;
    update.set_late = true;
    update.late = true;
    Pb__TabFrame f = PB__TAB_FRAME__INIT;
    f.op_case = PB__TAB_FRAME__OP_UPDATE;
    f.update = &update;
    kit_send(k, c, &f);
}

/* In the fast profile, a hidden page without workers stops one second before
 * its right ends. Each ping must still arrive before that. */
static void late_timers(void **state)
{
    (void)state;
    const struct hub_options fast = {.label = "r1",
                                     .connections_max = 16,
                                     .ping_ms = 300,
                                     .idle_ping_ms = 2000,
                                     .timeout_ms = 900};
    void *own = say_open(&fast);
    struct kit *k = own;
    const hub_conn c = kit_hello(k, &laptop);
    kit_wait(k, 100);
    set_late(k, c);
    kit_wait(k, 500);
    say_forget(k);
    ((struct say *)k->arg)->pings = true;
    kit_wait(k, 300);
    say_expect(k, "1: ping 4 right 2079 echoes 3 next 300\n");
    kit_answer_pings(k, false);
    ((struct say *)k->arg)->pings = false;
    kit_wait(k, 2000);
    say_expect(k, "");
    kit_wait(k, 400);
    say_expect(k, "1: state tab 1 without a session EXPIRED\n"
                  "1: view laptop\n");
    assert_int_equal(say_tear_down(&own), 0);
}

/* In the default profile, a late tab's right also ends 2.5 s after each ping.
 * So another session can get the baton 3 s after the request to yield. */
static void late_timers_by_default(void **state)
{
    struct kit *k = *state;
    const hub_conn c = kit_hello(k, &laptop);
    kit_wait(k, 100);
    set_late(k, c);
    kit_wait(k, 3000);
    say_forget(k);
    ((struct say *)k->arg)->pings = true;
    kit_wait(k, 1000);
    say_expect(k, "1: ping 5 right 3465 echoes 4 next 1000\n");
}

/* The shortest remaining right of a tab at the moment when a ping prolongs
 * it. */
struct right {
    uint64_t ping_ms; /* time of the last ping, which was answered at once */
    uint64_t until_ms;
    uint64_t least_ms;
};

static void measure_right(struct kit *k, hub_conn c,
                          const Pb__RelayFrame *frame)
{
    struct right *r = k->arg;
    (void)c;
    if (frame->body_case != PB__RELAY_FRAME__BODY_PING) {
        return;
    }
    if (r->until_ms != 0) {
        r->least_ms =
            min_u64(r->least_ms, r->until_ms - min_u64(r->until_ms, k->now_ms));
    }
    r->until_ms = r->ping_ms + frame->ping->right_ms;
    r->ping_ms = k->now_ms;
}

/* With the shortest leases that baton-relay accepts (relay_config.c), a tab
 * must keep its right from ping to ping, even with late timers. */
static void the_shortest_leases(void **state)
{
    (void)state;
    static const struct hub_options profiles[] = {
        {.connections_max = 16, .ttl_ms = 4000},
        {.connections_max = 16,
         .ttl_ms = 3000,
         .ping_ms = 300,
         .idle_ping_ms = 2000,
         .timeout_ms = 900},
    };
    for (size_t i = 0; i < countof(profiles); i++) {
        void *own = say_open(&profiles[i]);
        struct kit *k = own;
        struct say *say = k->arg;
        set_late(k, kit_hello(k, &laptop));
        kit_wait(k, 5000);
        struct right right = {.least_ms = UINT64_MAX};
        k->on_frame = measure_right;
        k->arg = &right;
        right.ping_ms = k->now_ms;
        kit_wait(k, 60000);
        k->arg = say;
        assert_in_range(right.least_ms, 1450, 1550);
        assert_int_equal(say_tear_down(&own), 0);
    }
}

/* A long lease is renewed rarely. The cluster counts as away only after a
 * request got no answer. */
static void a_long_lease(void **state)
{
    (void)state;
    const struct hub_options o = {
        .label = "r1", .connections_max = 16, .ttl_ms = 60000};
    void *own = say_open(&o);
    struct kit *k = own;
    (void)kit_hello(k, &laptop);
    kit_wait(k, 60000);
    say_expect(k, LAPTOP_LEADS);
    k->away = true;
    (void)kit_hello(k, &phone);
    kit_wait(k, 5000);
    assert_true(hub_count(k->hub).stale);
    assert_int_equal(say_tear_down(&own), 0);
}

/* Only a slow round trip is reported to the cluster, and only once. */
static void a_slow_tab(void **state)
{
    struct kit *k = *state;
    hub_conn c = kit_hello(k, &laptop);
    kit_wait(k, 20000);
    assert_int_equal(k->calls[HUB_UPDATE], 0);
    kit_answer_pings(k, false);
    for (int i = 0; i < 40; i++) {
        const uint32_t ping = k->ping;
        while (k->ping == ping) {
            kit_wait(k, 10);
        }
        kit_wait(k, 700);
        kit_echo(k, c, k->ping, 1);
    }
    assert_int_equal(k->calls[HUB_UPDATE], 1);
    kit_answer_pings(k, true);
    kit_wait(k, 60000);
    assert_int_equal(k->calls[HUB_UPDATE], 2);
}

static void a_returning_tab_keeps_its_session(void **state)
{
    struct kit *k = *state;
    hub_conn c = kit_hello(k, &laptop);
    kit_wait(k, 100);
    hub_disconnect(k->hub, c, k->now_ms);
    kit_wait(k, 2000);
    say_expect(k, LAPTOP_LEADS);
    (void)kit_hello(k, &(struct kit_hello){"alice", "laptop", laptop.tab, 102});
    kit_wait(k, 100);
    say_expect(k,
               "1: welcome acme/alice/laptop\n"
               "1: state tab 1 session 102 resumed device leader group leader\n"
               "1: grant tab 1 device epoch 103 right 2475 echoes 0\n"
               "1: grant tab 1 group epoch 104 right 2475 echoes 0\n"
               "1: view whole laptop(active)\n");
}

static void an_absent_leader_is_replaced(void **state)
{
    struct kit *k = *state;
    hub_conn c = kit_hello(k, &laptop);
    kit_wait(k, 100);
    (void)kit_hello(k, &phone);
    kit_wait(k, 100);
    say_expect(k, LAPTOP_LEADS
               "2: welcome acme/alice/phone\n"
               "2: view whole laptop(active)\n"
               "2: state tab 1 session 105\n"
               "2: state tab 1 session 105 device candidate\n"
               "2: grant tab 1 device epoch 106 right 2475 echoes 1\n"
               "2: view phone(active)\n"
               "1: view phone(active)\n");
    hub_disconnect(k->hub, c, k->now_ms);
    kit_wait(k, 3000);
    say_expect(k, "2: view laptop(offline)\n");
    kit_wait(k, 200);
    say_expect(k, "2: grant tab 1 group epoch 109 right 2703 echoes 3\n"
                  "2: view laptop(offline)\n");
}

/* The device keeps the group's baton and its other tab gets it, but that one is
 * away as well. */
static void an_absent_leader_with_two_tabs_is_replaced(void **state)
{
    struct kit *k = *state;
    const hub_conn c = kit_hello(k, &laptop);
    kit_open_tab(k, c, 2, "docs");
    (void)kit_hello(k, &phone);
    kit_wait(k, 100);
    say_forget(k);
    hub_disconnect(k->hub, c, k->now_ms);
    kit_wait(k, 3000);
    say_expect(k, "2: view laptop(offline)\n");
    kit_wait(k, 200);
    say_expect(k, "2: view laptop(offline)\n"
                  "2: grant tab 1 group epoch 113 right 2703 echoes 3\n"
                  "2: view laptop(offline)\n");
}

/* A client that connects later gets the present state. */
static void an_empty_namespace_isn_t_watched(void **state)
{
    struct kit *k = *state;
    const hub_conn c = kit_hello(k, &laptop);
    kit_wait(k, 100);
    say_expect(k, LAPTOP_LEADS);
    hub_disconnect(k->hub, c, k->now_ms);
    kit_wait(k, 30000);
    assert_int_equal(k->calls[HUB_UNWATCH], 0);
    kit_wait(k, 60000);
    assert_int_equal(k->calls[HUB_UNWATCH], 1);
    assert_int_equal(k->calls[HUB_WATCH], 1);
    (void)kit_open_elsewhere(k, "alice", "tablet", "mail");
    (void)kit_hello(k, &phone);
    kit_wait(k, 100);
    assert_int_equal(k->calls[HUB_WATCH], 2);
    say_expect(k, "1: welcome acme/alice/phone\n"
                  "1: state tab 1 session 111\n"
                  "1: state tab 1 session 111 device candidate\n"
                  "1: grant tab 1 device epoch 112 right 2475 echoes 1\n"
                  "1: view whole tablet(active)\n"
                  "1: view phone(active)\n");
}

static void only_the_groups_of_clients_are_watched(void **state)
{
    struct kit *k = *state;
    hub_conn c = kit_hello(k, &laptop);
    (void)kit_open_elsewhere(k, "bob", "tablet", "mail");
    kit_wait(k, 100);
    assert_string_equal(k->members->group, "alice");
    assert_null(k->members->next);
    /* A page that comes back soon finds the group's state. */
    hub_disconnect(k->hub, c, k->now_ms);
    kit_wait(k, 10000);
    c = kit_hello(k, &laptop);
    kit_wait(k, 100);
    assert_int_equal(k->calls[HUB_GROUP_SET], 1);
    hub_disconnect(k->hub, c, k->now_ms);
    kit_wait(k, 30000);
    assert_null(k->members);
    say_forget(k);
}

static void open_numbered(struct kit *k, hub_conn c, uint32_t number)
{
    const char name[] = {(char)('0' + number / 10), (char)('0' + number % 10),
                         '\0'};
    kit_open_tab(k, c, number, name);
}

/* A tab beyond the limit is refused, and gets its session when another one has
 * closed. */
static void as_many_tabs_as_a_device_may_have(void **state)
{
    struct kit *k = *state;
    const hub_conn c = kit_hello(k, &laptop);
    for (uint32_t number = 2; number <= 64; number++) {
        open_numbered(k, c, number);
    }
    kit_wait(k, 100);
    assert_int_equal(hub_count(k->hub).sessions, 64);
    say_forget(k);
    open_numbered(k, c, 65);
    say_expect(k, "1: state tab 65 without a session re 115 LIMIT\n");
    Pb__TabLeave leave = PB__TAB_LEAVE__INIT;
    leave.tab = 64;
    Pb__TabFrame f = PB__TAB_FRAME__INIT;
    f.op_case = PB__TAB_FRAME__OP_LEAVE;
    f.leave = &leave;
    kit_send(k, c, &f);
    open_numbered(k, c, 65);
    say_expect(k, "1: state tab 65 session 169 re 115\n"
                  "1: state tab 65 session 169 device candidate\n"
                  "1: view laptop\n");
}

static void a_name_in_use(void **state)
{
    struct kit *k = *state;
    (void)kit_open_elsewhere(k, "alice", "laptop", "mail");
    (void)kit_hello(k, &laptop);
    kit_wait(k, 100);
    say_expect(k, "1: welcome acme/alice/laptop\n"
                  "1: view whole laptop(active)\n"
                  "1: state tab 1 without a session CONFLICT\n");
}

static void the_same_tab_from_another_relay(void **state)
{
    struct kit *k = *state;
    const uint64_t id = kit_open_elsewhere(k, "alice", "laptop", "mail");
    kit_secret("mail", kit_session(k, id)->secret);
    (void)kit_hello(k, &laptop);
    kit_wait(k, 100);
    say_expect(k, "1: welcome acme/alice/laptop\n"
                  "1: view whole laptop(active)\n"
                  "1: state tab 1 session 101 resumed\n"
                  "1: state tab 1 session 101 resumed device candidate\n"
                  "1: grant tab 1 device epoch 102 right 2485 echoes 2\n"
                  "1: grant tab 1 group epoch 103 right 2485 echoes 2\n");
    kit_take(k, id);
    kit_wait(k, 100);
    say_expect(k, "1: revoke tab 1 group epoch 103 within 0\n"
                  "1: revoke tab 1 device epoch 102 within 0\n"
                  "1: state tab 1 without a session CONFLICT\n");
}

/* The tab lost its baton while it was offline, and gets it back with the
 * attach. The grant may arrive before the answer. */
static void an_attached_tab_leads_before_the_answer(void **state)
{
    struct kit *k = *state;
    const uint64_t id = kit_open_elsewhere(k, "alice", "laptop", "mail");
    kit_secret("mail", kit_session(k, id)->secret);
    k->early_permille = 1000;
    (void)kit_hello(k, &laptop);
    kit_wait(k, 100);
    say_expect(k, "1: welcome acme/alice/laptop\n"
                  "1: view whole laptop(active)\n"
                  "1: state tab 1 session 101 resumed\n"
                  "1: state tab 1 session 101 resumed device candidate\n"
                  "1: grant tab 1 device epoch 102 right 2485 echoes 2\n"
                  "1: grant tab 1 group epoch 103 right 2485 echoes 2\n");
}

static void the_cluster_is_away(void **state)
{
    struct kit *k = *state;
    (void)kit_hello(k, &laptop);
    kit_wait(k, 100);
    say_expect(k, LAPTOP_LEADS);
    k->away = true;
    (void)kit_hello(k, &phone);
    kit_wait(k, 4500);
    say_expect(k, "2: welcome acme/alice/phone\n"
                  "2: view whole laptop(active)\n"
                  "1: cluster stale\n"
                  "2: cluster stale\n");
    kit_wait(k, 4000);
    say_expect(k, "1: revoke tab 1 group epoch 104 within 0\n"
                  "1: revoke tab 1 device epoch 103 within 0\n");
    k->away = false;
    kit_wait(k, 3000);
    say_expect(k, "1: state tab 1 session 102\n"
                  "1: state tab 1 session 102\n"
                  "1: view laptop\n"
                  "2: view laptop\n"
                  "1: state tab 1 session 102 resumed\n"
                  "1: state tab 1 session 102 resumed device candidate\n"
                  "1: grant tab 1 device epoch 109 right 1238 echoes 7\n"
                  "1: grant tab 1 group epoch 110 right 1238 echoes 7\n"
                  "1: cluster fresh\n"
                  "1: view laptop\n"
                  "2: cluster fresh\n"
                  "2: view laptop\n"
                  "2: state tab 1 session 111\n"
                  "2: state tab 1 session 111 device candidate\n"
                  "2: grant tab 1 device epoch 112 right 2475 echoes 2\n"
                  "2: view phone(active)\n"
                  "1: view phone(active)\n");
}

/* The relay runs rarely, as on a busy machine. The right under the lease ends
 * between two of its turns. */
static void the_end_of_the_right_is_no_answer(void **state)
{
    struct kit *k = *state;
    (void)kit_hello(k, &laptop);
    kit_wait(k, 100);
    assert_false(hub_count(k->hub).stale);
    k->away = true;
    for (int turn = 0; turn < 3; turn++) {
        k->now_ms += 2000;
        kit_turn(k);
    }
    assert_true(hub_count(k->hub).stale);
    for (int turn = 0; turn < 3; turn++) {
        k->now_ms += 2000;
        kit_turn(k);
        assert_true(hub_count(k->hub).stale);
    }
}

/* However many tabs wait for a session, only one call at a time tries the
 * cluster, at intervals of up to 2 s. When it succeeds, all tabs get their
 * sessions at once. */
static void a_cluster_that_is_away_is_left_alone(void **state)
{
    struct kit *k = *state;
    (void)kit_hello(k, &laptop);
    kit_wait(k, 100);
    k->away = true;
    for (int i = 0; i < 8; i++) {
        const char name[] = {(char)('a' + i), '\0'};
        const struct kit_hello hello = {name, "phone", "app", 0};
        (void)kit_hello(k, &hello);
    }
    const uint32_t before = k->calls[HUB_OPEN];
    kit_wait(k, 60000);
    const uint32_t asked = k->calls[HUB_OPEN] - before;
    assert_in_range(asked, 30, 8 + 33);
    k->away = false;
    kit_wait(k, 5000);
    assert_int_equal(hub_count(k->hub).sessions, 9);
}

/* Another relay may reach the cluster. If none does, the relay sends its
 * clients away at growing intervals. */
static void a_relay_without_cluster_sends_clients_away(void **state)
{
    struct kit *k = *state;
    (void)kit_hello(k, &laptop);
    kit_wait(k, 100);
    say_expect(k, LAPTOP_LEADS);
    hub_send_elsewhere(k->hub);
    kit_turn(k);
    say_expect(k, "");
    k->away = true;
    kit_wait(k, 4500);
    say_expect(k, "1: cluster stale\n");
    hub_send_elsewhere(k->hub);
    hub_send_elsewhere(k->hub);
    kit_turn(k);
    say_expect(k, "1: go away within 2295\n");
    kit_wait(k, 4500);
    hub_send_elsewhere(k->hub);
    kit_turn(k);
    say_expect(k, "1: revoke tab 1 group epoch 104 within 0\n"
                  "1: revoke tab 1 device epoch 103 within 0\n");
    kit_wait(k, 200);
    hub_send_elsewhere(k->hub);
    kit_turn(k);
    say_expect(k, "1: go away within 4645\n");
    k->away = false;
    kit_wait(k, 3000);
    say_forget(k);
    kit_wait(k, 20000);
    hub_send_elsewhere(k->hub);
    kit_turn(k);
    say_expect(k, "");
}

static void a_relay_whose_watches_lag_is_stale(void **state)
{
    struct kit *k = *state;
    (void)kit_hello(k, &laptop);
    hub_watch_age(k->hub, 9000);
    kit_wait(k, 100);
    say_expect(k, LAPTOP_LEADS);
    hub_watch_age(k->hub, 600000);
    kit_wait(k, 100);
    hub_send_elsewhere(k->hub);
    kit_turn(k);
    say_expect(k, "1: cluster stale\n"
                  "1: go away within 5000\n");
    hub_watch_age(k->hub, 0);
    kit_wait(k, 100);
    assert_false(hub_is_stale(k->hub));
}

/* Each renewal's answer leaves a right of about one second. */
static void renew_late(struct kit *k, uint32_t times)
{
    k->away = true;
    for (uint32_t i = 0; i < times; i++) {
        k->proven_ms = k->now_ms + 1200 - k->ttl_ms;
        kit_wait(k, 500);
    }
    k->away = false;
}

static void a_relay_with_late_renewals_sends_clients_away(void **state)
{
    struct kit *k = *state;
    (void)kit_hello(k, &laptop);
    kit_wait(k, 5000);
    renew_late(k, 18);
    assert_false(hub_is_slow(k->hub));
    renew_late(k, 4);
    assert_false(hub_is_stale(k->hub));
    say_forget(k);
    hub_send_elsewhere(k->hub);
    kit_turn(k);
    say_expect(k, "1: go away within 5000\n");
    kit_wait(k, 6000);
    assert_false(hub_is_slow(k->hub));
}

/* A frozen tab misses the request to yield. If the successor leaves meanwhile,
 * the cluster keeps the tab as the holder, so it must lead again. */
static void a_failed_handoff_is_followed_by_new_grants(void **state)
{
    struct kit *k = *state;
    const struct say *said = k->arg;
    (void)kit_hello(k, &laptop);
    kit_turn(k);
    const uint64_t next = kit_open_elsewhere(k, "alice", "laptop", "chat");
    assert_true(kit_offer(k, kit_scope(k, "alice", "laptop")));
    kit_wait(k, 100);
    assert_non_null(strstr(said->text, "revoke tab 1 device epoch 103"));
    kit_close_elsewhere(k, next);
    say_forget(k);
    kit_wait(k, 3000);
    assert_null(strstr(said->text, "grant"));
    kit_wait(k, 5000);
    assert_non_null(strstr(said->text, "grant tab 1 device epoch 103"));
    assert_non_null(strstr(said->text, "grant tab 1 group epoch 104"));
}

static void the_relay_stops(void **state)
{
    struct kit *k = *state;
    (void)kit_hello(k, &laptop);
    kit_turn(k);
    say_expect(k, LAPTOP_LEADS);
    hub_drain(k->hub, k->now_ms);
    (void)kit_hello(k, &phone);
    kit_turn(k);
    say_expect(
        k, "1: go away within 5000\n"
           "2: close 4006 this relay is stopping: connect to another one\n");
}

int main(void)
{
#define FLOW(f) cmocka_unit_test_setup_teardown(f, set_up, say_tear_down)
    const struct CMUnitTest tests[] = {
        FLOW(a_tab_leads),
        FLOW(a_device_by_two_spellings),
        FLOW(a_hidden_character_is_named),
        FLOW(a_silent_tab_loses_its_session),
        FLOW(a_relays_own_pause_is_no_silence),
        FLOW(a_silent_session_ends_by_the_announced_time),
        FLOW(a_new_tab_keeps_a_silent_connection_open),
        FLOW(late_timers),
        FLOW(late_timers_by_default),
        FLOW(the_shortest_leases),
        FLOW(a_long_lease),
        FLOW(a_slow_tab),
        FLOW(a_returning_tab_keeps_its_session),
        FLOW(an_absent_leader_is_replaced),
        FLOW(an_absent_leader_with_two_tabs_is_replaced),
        FLOW(an_empty_namespace_isn_t_watched),
        FLOW(only_the_groups_of_clients_are_watched),
        FLOW(as_many_tabs_as_a_device_may_have),
        FLOW(a_name_in_use),
        FLOW(the_same_tab_from_another_relay),
        FLOW(an_attached_tab_leads_before_the_answer),
        FLOW(the_cluster_is_away),
        FLOW(the_end_of_the_right_is_no_answer),
        FLOW(a_cluster_that_is_away_is_left_alone),
        FLOW(a_relay_whose_watches_lag_is_stale),
        FLOW(a_relay_with_late_renewals_sends_clients_away),
        FLOW(a_failed_handoff_is_followed_by_new_grants),
        FLOW(the_relay_stops),
        FLOW(a_relay_without_cluster_sends_clients_away),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
