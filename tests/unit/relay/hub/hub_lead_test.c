/* hub_lead_test.c - tests a tab's lead: hand-offs, resignations,
 * refusals and new grants, as frames to the browsers. */
#include <setjmp.h>
#include <stdarg.h>
#include <string.h>

#include <cmocka.h>

#include "tests/unit/assert_stub.h"
#include "tests/unit/relay/hub/hub_cluster.h"
#include "tests/unit/relay/hub/hub_news.h"
#include "tests/unit/relay/hub/hub_say.h"

static const struct kit_hello laptop = {"alice", "laptop", "mail", 0};

static int set_up(void **state)
{
    const struct hub_options o = {.label = "r1", .connections_max = 16};
    *state = say_open(&o);
    return 0;
}

static void leave(struct kit *k, hub_conn c, uint32_t tab, const char *state)
{
    Pb__TabLeave leave = PB__TAB_LEAVE__INIT;
    leave.tab = tab;
    leave.frozen = state[0] == '\0';
    leave.state = codec_binary(codec_text(state));
    Pb__TabFrame f = PB__TAB_FRAME__INIT;
    f.op_case = PB__TAB_FRAME__OP_LEAVE;
    f.leave = &leave;
    kit_send(k, c, &f);
    kit_turn(k);
}

/* --- resign --------------------------------------------------------------- */

/* Returns a resignation of the laptop's tab 1. */
static Pb__TabResign resign_device(struct kit *k, const char *state)
{
    Pb__TabResign resign = PB__TAB_RESIGN__INIT;
    resign.tab = 1;
    resign.level = PB__LEVEL__LEVEL_DEVICE;
    resign.epoch = kit_scope(k, laptop.group, laptop.device)->epoch;
    resign.state = codec_binary(codec_text(state));
    return resign;
}

/* The laptop connects. Its hello repeats a hundred times that it gave up the
 * baton while it was offline. */
static void hello_that_resigns(struct kit *k, Pb__TabResign *resign)
{
    uint8_t secret[BATON_SECRET_BYTES];
    kit_secret(laptop.tab, secret);
    Pb__TabOpen open = PB__TAB_OPEN__INIT;
    open.tab = 1;
    open.name = (char *)laptop.tab;
    open.secret = codec_binary((struct bytes){secret, sizeof secret});
    Pb__TabResign *many[100];
    for (size_t i = 0; i < countof(many); i++) {
        many[i] = resign;
    }
    Pb__TabHello hello = PB__TAB_HELLO__INIT;
    hello.version = 1;
    hello.device = (char *)laptop.device;
    hello.tabs = &(Pb__TabOpen *){&open};
    hello.n_tabs = 1;
    hello.resigns = many;
    hello.n_resigns = countof(many);
    Pb__TabFrame f = PB__TAB_FRAME__INIT;
    f.op_case = PB__TAB_FRAME__OP_HELLO;
    f.hello = &hello;
    const struct token_grant grant = kit_grant(laptop.group);
    hub_frame(k->hub, hub_connect(k->hub, k->now_ms), &f, &grant, k->now_ms);
    kit_turn(k);
}

/* A frame must cause at most one call for each baton. */
static void a_hello_that_resigns_again_and_again(void **state)
{
    struct kit *k = *state;
    hub_conn c = kit_hello(k, &laptop);
    kit_wait(k, 100);
    hub_disconnect(k->hub, c, k->now_ms);
    say_expect(k, LAPTOP_LEADS);
    Pb__TabResign resign = resign_device(k, "");
    hello_that_resigns(k, &resign);
    assert_int_equal(k->calls[HUB_RESIGN], 1);
    /* The tab doesn't get the baton again, so it can't lead at the same time as
     * its successor. */
    say_expect(k,
               "1: welcome acme/alice/laptop\n"
               "1: state tab 1 session 102 resumed device leader group leader\n"
               "1: revoke tab 1 group epoch 104 within 0\n"
               "1: view whole laptop(active)\n"
               "1: view laptop\n");
}

/* The laptop's tab leads through another relay. Another tab of the laptop is
 * connected here. */
static void leads_elsewhere(struct kit *k)
{
    const uint64_t id = kit_open_elsewhere(k, "alice", "laptop", "mail");
    kit_secret("mail", kit_session(k, id)->secret);
    const struct kit_hello other = {"alice", "laptop", "docs", 0};
    (void)kit_hello(k, &other);
    kit_wait(k, 100);
    say_forget(k);
}

/* The tab leads through another relay, so this one doesn't know its role
 * yet. */
static void a_resignation_reaches_another_relay(void **state)
{
    struct kit *k = *state;
    leads_elsewhere(k);
    Pb__TabResign resign = resign_device(k, "work");
    hello_that_resigns(k, &resign);
    kit_wait(k, 20); /* the tab must answer a ping before it's attached */
    assert_int_equal(k->calls[HUB_RESIGN], 1);
    say_expect(
        k, "2: welcome acme/alice/laptop\n"
           "2: view whole laptop(active)\n"
           "2: state tab 1 session 101 resumed\n"
           "2: state tab 1 session 101 resumed device candidate\n"
           "2: view laptop\n"
           "1: view laptop\n"
           "1: grant tab 1 device epoch 107 right 2584 echoes 1 state work\n"
           "1: grant tab 1 group epoch 108 right 2584 echoes 1\n");
}

static void give_up(struct kit *k, hub_conn c, Pb__TabResign *resign)
{
    Pb__TabFrame f = PB__TAB_FRAME__INIT;
    f.id = 8 + (uint32_t)resign->level;
    f.op_case = PB__TAB_FRAME__OP_RESIGN;
    f.resign = resign;
    kit_send(k, c, &f);
}

static uint64_t held_tag;

static bool hold_resignation(struct kit *k, const struct hub_call *call)
{
    (void)k;
    held_tag = call->type == HUB_RESIGN ? call->tag : held_tag;
    return call->type == HUB_RESIGN;
}

/* The session leaves the relay's lease while its RESIGN is under way. If it
 * returned first, the tab would lead again, and the late RESIGN would let a
 * successor begin beside it. */
static void an_attach_waits_for_a_resignation(void **state)
{
    struct kit *k = *state;
    const hub_conn c = kit_hello(k, &laptop);
    kit_wait(k, 100);
    k->on_call = hold_resignation;
    Pb__TabResign resign = resign_device(k, "");
    give_up(k, c, &resign);
    kit_turn(k);
    say_forget(k);
    kit_end_lease(k);
    kit_wait(k, 2000);
    assert_int_equal(k->calls[HUB_ATTACH], 0);
    assert_null(strstr(((struct say *)k->arg)->text, "grant"));

    struct kit_news *n = kit_news(k, BATON_DONE);
    n->e.tag = held_tag;
    n->reply.status = BATON_NO_QUORUM;
    kit_wait(k, 1000);
    assert_int_equal(k->calls[HUB_RESIGN], 1);
    assert_int_equal(k->calls[HUB_ATTACH], 1);
    assert_non_null(strstr(((struct say *)k->arg)->text, "grant tab 1 device"));
}

static struct hub_call held_attach;

static bool hold_attach_too(struct kit *k, const struct hub_call *call)
{
    held_attach = call->type == HUB_ATTACH ? *call : held_attach;
    return call->type == HUB_ATTACH || hold_resignation(k, call);
}

/* An ATTACH that was sent before the RESIGN can't wait for it. When it brings
 * the session back, the cluster reports the epoch that the RESIGN will end. */
static void no_grant_is_repeated_during_a_resignation(void **state)
{
    struct kit *k = *state;
    const hub_conn c = kit_hello(k, &laptop);
    kit_wait(k, 100);
    hub_disconnect(k->hub, c, k->now_ms);
    k->on_call = hold_attach_too;
    const struct kit_scope *device = kit_scope(k, laptop.group, laptop.device);
    struct kit_hello again = laptop;
    again.session = device->holder;
    const hub_conn next = kit_hello(k, &again);
    kit_wait(k, 100);
    assert_int_equal(held_attach.type, HUB_ATTACH);
    Pb__TabResign resign = resign_device(k, "");
    give_up(k, next, &resign);
    kit_turn(k);
    kit_take(k, device->holder);
    kit_turn(k);
    say_forget(k);

    held_attach.attachment = 0; /* matches any, so the cluster accepts it */
    kit_cluster_call(k, &held_attach);
    kit_wait(k, 1000);
    assert_int_equal(kit_session(k, device->holder)->lease, k->lease);
    assert_int_equal(device->epoch, resign.epoch);
    assert_null(strstr(((struct say *)k->arg)->text, "grant"));
}

/* The tab closes before the hub has asked the cluster for its session. The
 * session must still end, so that the next tab leads at once. */
static void a_tab_leaves_before_it_is_attached(void **state)
{
    struct kit *k = *state;
    leads_elsewhere(k);
    const hub_conn c =
        kit_hello(k, &(struct kit_hello){"alice", "laptop", "mail", 101});
    Pb__TabLeave leave = PB__TAB_LEAVE__INIT;
    leave.tab = 1;
    Pb__TabFrame f = PB__TAB_FRAME__INIT;
    f.op_case = PB__TAB_FRAME__OP_LEAVE;
    f.leave = &leave;
    kit_send(k, c, &f);
    kit_wait(k, 100);
    assert_int_equal(k->calls[HUB_CLOSE], 1);
}

static void a_tab_resigns_before_the_relay_knows_its_role(void **state)
{
    struct kit *k = *state;
    leads_elsewhere(k);
    const hub_conn c = kit_hello(k, &laptop);
    Pb__TabResign resign = resign_device(k, "work");
    give_up(k, c, &resign);
    kit_wait(k, 30);
    say_expect(
        k, "2: welcome acme/alice/laptop\n"
           "2: answer re 9\n"
           "2: view whole laptop(active)\n"
           "2: state tab 1 session 101 resumed\n"
           "2: state tab 1 session 101 resumed device candidate\n"
           "2: view laptop\n"
           "1: view laptop\n"
           "1: grant tab 1 device epoch 107 right 2594 echoes 1 state work\n"
           "1: grant tab 1 group epoch 108 right 2594 echoes 1\n");
}

/* The connection ended before the answer, so the client repeats the
 * resignation. */
static void a_resignation_is_repeated(void **state)
{
    struct kit *k = *state;
    hub_conn c = kit_hello(k, &laptop);
    kit_wait(k, 100);
    say_forget(k);
    Pb__TabResign resign = resign_device(k, "work");
    give_up(k, c, &resign);
    hub_disconnect(k->hub, c, k->now_ms);
    c = kit_hello(k, &laptop);
    give_up(k, c, &resign);
    kit_turn(k);
    assert_int_equal(k->calls[HUB_RESIGN], 1);
    say_expect(k, "1: welcome acme/alice/laptop\n"
                  "1: state tab 1 session 102 resumed device leader group "
                  "leader\n"
                  "1: answer re 9\n"
                  "1: view whole laptop(active)\n"
                  "1: view laptop\n");
}

/* The cluster is away for longer than the right to lead, but returns before the
 * lease has ended. The tab is still the holder there, but it has resigned. */
static void a_resignation_survives_an_outage(void **state)
{
    struct kit *k = *state;
    const hub_conn c = kit_hello(k, &laptop);
    kit_wait(k, 100);
    say_forget(k);
    k->away = true;
    Pb__TabResign resign = resign_device(k, "work");
    give_up(k, c, &resign);
    while (k->leads) {
        kit_wait(k, 10);
    }
    k->away = false;
    kit_wait(k, 1000);
    say_expect(k, "1: revoke tab 1 group epoch 104 within 0\n"
                  "1: cluster stale\n"
                  "1: cluster fresh\n"
                  "1: answer re 9\n"
                  "1: view laptop\n");
    assert_string_equal(kit_scope(k, "alice", "laptop")->state, "work");
}

/* While the roles of its tabs are unknown, a connection can't store more states
 * in the relay than one hello could. */
static void states_that_wait_are_limited(void **state)
{
    struct kit *k = *state;
    leads_elsewhere(k);
    const hub_conn c =
        kit_hello(k, &(struct kit_hello){"alice", "laptop", "mail", 101});
    Pb__TabResign resign = resign_device(k, "work");
    static uint8_t large[65536];
    Pb__TabResign other = resign;
    other.level = PB__LEVEL__LEVEL_GROUP;
    other.epoch = 1000;
    other.state = codec_binary((struct bytes){large, sizeof large});
    give_up(k, c, &other);
    give_up(k, c, &resign);
    kit_turn(k);
    say_expect(k, "2: welcome acme/alice/laptop\n"
                  "2: answer re 10\n"
                  "2: answer re 9\n"
                  "2: view whole laptop(active)\n"
                  "2: state tab 1 session 101 resumed\n"
                  "2: state tab 1 session 101 resumed device candidate\n"
                  "1: grant tab 1 device epoch 107 right 2565 echoes 1\n"
                  "1: grant tab 1 group epoch 108 right 2565 echoes 1\n"
                  "1: view laptop\n"
                  "2: view laptop\n");
}

/* Resigns both epochs that the tab was granted. */
static void give_up_both(struct kit *k, hub_conn c, const char *state)
{
    Pb__TabResign device = resign_device(k, state);
    device.epoch = 103;
    Pb__TabResign group = device;
    group.level = PB__LEVEL__LEVEL_GROUP;
    group.epoch = 104;
    give_up(k, c, &group);
    give_up(k, c, &device);
    kit_turn(k);
}

/* The tab leads the group again only after it leads its device again. */
static void both_resignations_are_refused(void **state)
{
    struct kit *k = *state;
    const hub_conn c = kit_hello(k, &laptop);
    kit_wait(k, 100);
    say_expect(k, LAPTOP_LEADS);
    give_up_both(k, c, "more than the policy allows");
    say_expect(k, "1: answer re 10 INVALID\n"
                  "1: answer re 9 INVALID\n"
                  "1: grant tab 1 device epoch 103 right 2565 echoes 2 state "
                  "more than the policy allows\n"
                  "1: grant tab 1 group epoch 104 right 2565 echoes 2\n");
}

/* The hub can learn of the new holder after the refusal, while the library's
 * watch is on another node than the one that answers. */
static void a_resignation_after_the_end(void **state)
{
    struct kit *k = *state;
    const hub_conn c = kit_hello(k, &laptop);
    kit_wait(k, 100);
    say_expect(k, LAPTOP_LEADS);
    kit_scope(k, "alice", "laptop")->epoch++;
    kit_scope(k, "alice", "")->epoch++;
    give_up_both(k, c, "work");
    say_expect(k, "1: answer re 10 STALE_EPOCH\n"
                  "1: answer re 9 STALE_EPOCH\n");
}

/* --- hand-off ------------------------------------------------------------- */

static void accept_offer(struct kit *k, hub_conn c, uint32_t tab)
{
    Pb__TabReady ready = PB__TAB_READY__INIT;
    ready.tab = tab;
    ready.level = PB__LEVEL__LEVEL_DEVICE;
    ready.offer = kit_scope(k, "alice", "laptop")->offer;
    ready.accept = true;
    Pb__TabFrame f = PB__TAB_FRAME__INIT;
    f.op_case = PB__TAB_FRAME__OP_READY;
    f.id = 7;
    f.ready = &ready;
    kit_send(k, c, &f);
    kit_turn(k);
}

static void yield_device(struct kit *k, hub_conn c, const char *state)
{
    Pb__TabYielded yielded = PB__TAB_YIELDED__INIT;
    yielded.tab = 1;
    yielded.level = PB__LEVEL__LEVEL_DEVICE;
    yielded.epoch = kit_scope(k, "alice", "laptop")->epoch;
    yielded.state = codec_binary(codec_text(state));
    Pb__TabFrame f = PB__TAB_FRAME__INIT;
    f.op_case = PB__TAB_FRAME__OP_YIELDED;
    f.id = 8;
    f.yielded = &yielded;
    kit_send(k, c, &f);
    kit_turn(k);
}

static void a_baton_is_handed_over(void **state)
{
    struct kit *k = *state;
    hub_conn c = kit_hello(k, &laptop);
    kit_turn(k);
    kit_open_tab(k, c, 2, "docs");
    kit_wait(k, 50);
    say_expect(k, LAPTOP_LEADS "1: state tab 2 session 105 re 52\n"
                               "1: state tab 2 session 105 device candidate\n"
                               "1: view laptop\n");
    assert_true(kit_offer(k, kit_scope(k, "alice", "laptop")));
    kit_turn(k);
    say_expect(k, "1: offer tab 2 device 106 within 2000\n");
    accept_offer(k, c, 2);
    say_expect(k, "1: answer re 7\n"
                  "1: revoke tab 1 device epoch 103 within 2250\n"
                  "1: revoke tab 1 group epoch 104 within 0\n");
    yield_device(k, c, "work");
    say_expect(
        k, "1: answer re 8\n"
           "1: view laptop\n"
           "1: grant tab 2 device epoch 107 right 2525 echoes 2 state work\n"
           "1: grant tab 2 group epoch 108 right 2525 echoes 2\n");
}

/* The last frames may be lost with the connection. The offer must be repeated,
 * because a tab that lets it lapse gets a cooldown. */
static void an_offer_is_repeated_after_a_reconnect(void **state)
{
    struct kit *k = *state;
    (void)kit_hello(k, &laptop);
    kit_wait(k, 100);
    const struct kit_hello docs = {"alice", "laptop", "docs", 0};
    hub_conn c = kit_hello(k, &docs);
    kit_wait(k, 100);
    say_forget(k);
    assert_true(kit_offer(k, kit_scope(k, "alice", "laptop")));
    kit_turn(k);
    say_expect(k, "2: offer tab 1 device 106 within 2000\n");
    hub_disconnect(k->hub, c, k->now_ms);
    kit_wait(k, 500);
    c = kit_hello(k, &docs);
    kit_turn(k);
    say_expect(k, "2: welcome acme/alice/laptop\n"
                  "2: state tab 1 session 105 resumed device candidate\n"
                  "2: offer tab 1 device 106 within 1500\n"
                  "2: view whole laptop(active)\n");
    accept_offer(k, c, 1);
    say_expect(k, "2: answer re 7\n"
                  "1: revoke tab 1 device epoch 103 within 2250\n"
                  "1: revoke tab 1 group epoch 104 within 0\n");
}

/* The same if the offer arrives while the tab has no connection. */
static void an_offer_waits_for_the_connection(void **state)
{
    struct kit *k = *state;
    (void)kit_hello(k, &laptop);
    kit_wait(k, 100);
    const struct kit_hello docs = {"alice", "laptop", "docs", 0};
    const hub_conn c = kit_hello(k, &docs);
    kit_wait(k, 100);
    hub_disconnect(k->hub, c, k->now_ms);
    assert_true(kit_offer(k, kit_scope(k, "alice", "laptop")));
    kit_wait(k, 500);
    say_forget(k);
    (void)kit_hello(k, &docs);
    kit_turn(k);
    say_expect(k, "2: welcome acme/alice/laptop\n"
                  "2: state tab 1 session 105 resumed device candidate\n"
                  "2: offer tab 1 device 106 within 1510\n"
                  "2: view whole laptop(active)\n");
}

/* The laptop gets the baton and the state of a tab on another relay. */
static hub_conn gets_what_was_left(struct kit *k)
{
    const uint64_t before = kit_open_elsewhere(k, "alice", "laptop", "docs");
    memcpy(kit_scope(k, "alice", "laptop")->state, "work", sizeof "work");
    const hub_conn c = kit_hello(k, &laptop);
    kit_wait(k, 100);
    say_forget(k);
    kit_close_elsewhere(k, before);
    kit_turn(k);
    return c;
}

/* The tab got the baton but lost its connection before the grant was sent. It
 * must not get more time to return than any other tab. */
static void a_tab_leaves_before_the_grant(void **state)
{
    struct kit *k = *state;
    const uint64_t before = kit_open_elsewhere(k, "alice", "laptop", "docs");
    memcpy(kit_scope(k, "alice", "laptop")->state, "work", sizeof "work");
    const hub_conn c = kit_hello(k, &laptop);
    const struct kit_hello phone = {"alice", "phone", "app", 0};
    (void)kit_hello(k, &phone);
    kit_wait(k, 100);
    k->lost_permille = 1000; /* the state can't be fetched */
    kit_close_elsewhere(k, before);
    kit_turn(k);
    hub_disconnect(k->hub, c, k->now_ms);
    k->lost_permille = 0;
    const uint64_t laptops = kit_scope(k, "alice", "")->holder;
    kit_wait(k, 3000);
    assert_int_equal(kit_scope(k, "alice", "")->holder, laptops);
    kit_wait(k, 200);
    assert_int_equal(kit_scope(k, "alice", "")->holder,
                     kit_scope(k, "alice", "phone")->holder);
}

/* The laptop leads, deposits a state, and loses its connection after `ms`.
 * Returns the state that it left. */
static const char *deposit_and_vanish(struct kit *k, uint64_t ms)
{
    const struct kit_hello phone = {"alice", "phone", "app", 0};
    const hub_conn c = kit_hello(k, &laptop);
    kit_wait(k, 100);
    (void)kit_hello(k, &phone);
    kit_wait(k, 100);
    Pb__TabUpdate update = PB__TAB_UPDATE__INIT;
    update.tab = 1;
    update.state = codec_binary(codec_text("work"));
    Pb__TabFrame f = PB__TAB_FRAME__INIT;
    f.op_case = PB__TAB_FRAME__OP_UPDATE;
    f.update = &update;
    kit_send(k, c, &f);
    kit_wait(k, ms);
    assert_int_equal(kit_scope(k, "alice", "")->holder,
                     kit_scope(k, "alice", "laptop")->holder);
    hub_disconnect(k->hub, c, k->now_ms);
    kit_wait(k, 5000);
    assert_int_equal(kit_scope(k, "alice", "")->holder,
                     kit_scope(k, "alice", "phone")->holder);
    return k->left;
}

static void a_deposit_replaces_a_lost_goodbye(void **state)
{
    assert_string_equal(deposit_and_vanish(*state, 100), "work");
}

static void an_old_deposit_is_void(void **state)
{
    assert_string_equal(deposit_and_vanish(*state, 16000), "");
}

/* The connection ended, perhaps before the first grant arrived. */
static void the_state_is_repeated_after_a_reconnect(void **state)
{
    struct kit *k = *state;
    const hub_conn c = gets_what_was_left(k);
    say_expect(
        k, "1: view laptop\n"
           "1: grant tab 1 device epoch 107 right 2565 echoes 1 state work\n"
           "1: grant tab 1 group epoch 108 right 2565 echoes 1\n");
    hub_disconnect(k->hub, c, k->now_ms);
    (void)kit_hello(k, &laptop);
    kit_turn(k);
    say_expect(
        k, "1: welcome acme/alice/laptop\n"
           "1: state tab 1 session 105 resumed device leader group leader\n"
           "1: view whole laptop(active)\n"
           "1: grant tab 1 device epoch 107 right 2475 echoes 1 state work\n"
           "1: grant tab 1 group epoch 108 right 2475 echoes 1\n");
}

/* A tab that resigns a group which it doesn't lead keeps its device. The relay
 * only has to answer. */
static void a_resignation_of_another_group(void **state)
{
    struct kit *k = *state;
    const hub_conn c = gets_what_was_left(k);
    say_forget(k);
    const uint32_t fetched = k->calls[HUB_STATE];
    Pb__TabResign resign = resign_device(k, "");
    resign.level = PB__LEVEL__LEVEL_GROUP;
    resign.epoch = 1;
    for (int i = 0; i < 3; i++) {
        give_up(k, c, &resign);
    }
    kit_turn(k);
    say_expect(k, "1: answer re 10 STALE_EPOCH\n"
                  "1: grant tab 1 group epoch 108 right 2565 echoes 1\n"
                  "1: answer re 10 STALE_EPOCH\n"
                  "1: grant tab 1 group epoch 108 right 2565 echoes 1\n"
                  "1: answer re 10 STALE_EPOCH\n"
                  "1: grant tab 1 group epoch 108 right 2565 echoes 1\n");
    assert_int_equal(k->calls[HUB_STATE], fetched);
}

/* The successor starts without the state. The previous leader must not continue
 * beside it. */
static void more_than_the_policy_allows_is_handed_over(void **state)
{
    struct kit *k = *state;
    hub_conn c = kit_hello(k, &laptop);
    kit_turn(k);
    kit_open_tab(k, c, 2, "docs");
    assert_true(kit_offer(k, kit_scope(k, "alice", "laptop")));
    kit_turn(k);
    accept_offer(k, c, 2);
    say_forget(k);
    yield_device(k, c, "more than the policy allows");
    say_expect(k, "1: answer re 8 INVALID\n"
                  "1: grant tab 2 device epoch 107 right 2475 echoes 2\n"
                  "1: grant tab 2 group epoch 108 right 2475 echoes 2\n"
                  "1: view laptop\n");
}

/* The answer was lost. Before the retry, the tab got both batons back. Its
 * client ignored the group's grant in the meantime, so both grants are
 * repeated. */
static void the_baton_returns_before_the_answer(void **state)
{
    struct kit *k = *state;
    hub_conn c = kit_hello(k, &laptop);
    kit_turn(k);
    const uint64_t next = kit_open_elsewhere(k, "alice", "laptop", "docs");
    assert_true(kit_offer(k, kit_scope(k, "alice", "laptop")));
    kit_turn(k);
    say_forget(k);
    k->lost_permille = 1000;
    yield_device(k, c, "work");
    k->lost_permille = 0;
    kit_close_elsewhere(k, next);
    kit_turn(k);
    say_expect(
        k, "1: view laptop\n"
           "1: view laptop\n"
           "1: grant tab 1 device epoch 110 right 2475 echoes 2 state work\n"
           "1: grant tab 1 group epoch 111 right 2475 echoes 2\n");
    kit_wait(k, 300);
    say_expect(
        k, "1: answer re 8 STALE_EPOCH\n"
           "1: grant tab 1 device epoch 110 right 2733 echoes 2 state work\n"
           "1: grant tab 1 group epoch 111 right 2733 echoes 2\n");
}

/* The previous holder's state is still being fetched when the yield is
 * requested. The tab gets the grant first, and then the revoke again. */
static void a_yield_is_requested_before_the_grant(void **state)
{
    struct kit *k = *state;
    const uint64_t before = kit_open_elsewhere(k, "alice", "laptop", "mail");
    memcpy(kit_scope(k, "alice", "laptop")->state, "work", sizeof "work");
    const struct kit_hello docs = {"alice", "laptop", "docs", 0};
    (void)kit_hello(k, &docs);
    kit_wait(k, 100);
    say_forget(k);
    k->lost_permille = 1000;
    kit_close_elsewhere(k, before);
    kit_turn(k);
    (void)kit_open_elsewhere(k, "alice", "laptop", "chat");
    assert_true(kit_offer(k, kit_scope(k, "alice", "laptop")));
    kit_turn(k);
    k->lost_permille = 0;
    kit_wait(k, 300);
    say_expect(
        k, "1: view laptop\n"
           "1: revoke tab 1 device epoch 107 within 2250\n"
           "1: view laptop\n"
           "1: grant tab 1 device epoch 107 right 2318 echoes 1 state work\n"
           "1: revoke tab 1 device epoch 107 within 2055\n");
}

/* Until the answer, the client ignores grants of the baton that it gave up, and
 * of the group. So the hub repeats them. */
static void a_late_resignation_is_followed_by_new_grants(void **state)
{
    struct kit *k = *state;
    const hub_conn c = kit_hello(k, &laptop);
    kit_turn(k);
    yield_device(k, c, "work");
    say_expect(k, LAPTOP_LEADS
               "1: answer re 8 CONFLICT\n"
               "1: grant tab 1 device epoch 103 right 2475 echoes 2\n"
               "1: grant tab 1 group epoch 104 right 2475 echoes 2\n");
    Pb__TabResign resign = resign_device(k, "work");
    resign.epoch--;
    give_up(k, c, &resign);
    kit_turn(k);
    say_expect(k, "1: answer re 9 STALE_EPOCH\n"
                  "1: grant tab 1 device epoch 103 right 2475 echoes 2\n"
                  "1: grant tab 1 group epoch 104 right 2475 echoes 2\n");
}

static void a_tab_leaves(void **state)
{
    struct kit *k = *state;
    hub_conn c = kit_hello(k, &laptop);
    kit_turn(k);
    kit_open_tab(k, c, 2, "docs");
    kit_wait(k, 50);
    say_expect(k, LAPTOP_LEADS "1: state tab 2 session 105 re 52\n"
                               "1: state tab 2 session 105 device candidate\n"
                               "1: view laptop\n");
    leave(k, c, 1, "work");
    say_expect(k, "1: grant tab 2 device epoch 107 right 2525 echoes 2\n"
                  "1: grant tab 2 group epoch 108 right 2525 echoes 2\n"
                  "1: view laptop\n");
    leave(k, c, 2, "");
    say_expect(k, "1: view laptop(frozen)\n");
    kit_open_tab(k, c, 2, "docs");
    say_expect(k, "1: state tab 2 session 112 re 52\n"
                  "1: state tab 2 session 112 device candidate\n"
                  "1: grant tab 2 device epoch 113 right 2475 echoes 2\n"
                  "1: grant tab 2 group epoch 114 right 2475 echoes 2\n"
                  "1: view laptop(active)\n");
}

/* If the hub ignored the frame, the session and its baton would last as long as
 * the relay. */
static void a_tab_leaves_more_than_the_policy_allows(void **state)
{
    struct kit *k = *state;
    hub_conn c = kit_hello(k, &laptop);
    kit_turn(k);
    kit_open_tab(k, c, 2, "docs");
    say_forget(k);
    leave(k, c, 1, "more than the policy allows");
    say_expect(k, "1: grant tab 2 device epoch 107 right 2475 echoes 2\n"
                  "1: grant tab 2 group epoch 108 right 2475 echoes 2\n"
                  "1: view laptop\n");
}

int main(void)
{
#define FLOW(f) cmocka_unit_test_setup_teardown(f, set_up, say_tear_down)
    const struct CMUnitTest tests[] = {
        FLOW(a_hello_that_resigns_again_and_again),
        FLOW(a_resignation_reaches_another_relay),
        FLOW(an_attach_waits_for_a_resignation),
        FLOW(no_grant_is_repeated_during_a_resignation),
        FLOW(a_tab_leaves_before_it_is_attached),
        FLOW(a_tab_resigns_before_the_relay_knows_its_role),
        FLOW(a_resignation_is_repeated),
        FLOW(a_resignation_survives_an_outage),
        FLOW(states_that_wait_are_limited),
        FLOW(both_resignations_are_refused),
        FLOW(a_resignation_after_the_end),
        FLOW(a_baton_is_handed_over),
        FLOW(an_offer_is_repeated_after_a_reconnect),
        FLOW(an_offer_waits_for_the_connection),
        FLOW(a_tab_leaves_before_the_grant),
        FLOW(a_deposit_replaces_a_lost_goodbye),
        FLOW(an_old_deposit_is_void),
        FLOW(the_state_is_repeated_after_a_reconnect),
        FLOW(a_resignation_of_another_group),
        FLOW(more_than_the_policy_allows_is_handed_over),
        FLOW(the_baton_returns_before_the_answer),
        FLOW(a_yield_is_requested_before_the_grant),
        FLOW(a_late_resignation_is_followed_by_new_grants),
        FLOW(a_tab_leaves),
        FLOW(a_tab_leaves_more_than_the_policy_allows),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
