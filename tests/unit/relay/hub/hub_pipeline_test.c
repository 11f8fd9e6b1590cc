/* hub_pipeline_test.c - tests a connection's writes that are in flight
 * together. The cluster holds all writes until the test ends a round trip. */
#include "relay/hub/hub.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "domain/order.h"
#include "tests/unit/assert_stub.h"
#include "tests/unit/relay/hub/hub_shelf.h"

#define WRITES_MAX 512u

struct held_write {
    uint64_t tag;
    uint64_t id;
    Pb__WriteOrder order;
};

/* Writes have the ids 1, 2, 3 and so on, and their frames have the same. */
static struct rig {
    bool (*shelf_call)(struct kit *k, const struct hub_call *call);
    struct held_write held[WRITES_MAX];
    uint32_t held_n;
    uint32_t sent_n;
    uint32_t messages_kept;
    size_t message_bytes;
    bool older;    /* the cluster knows no pipelines */
    bool reverses; /* the next round's writes arrive last to first */
    bool loses;    /* the next round's answers */
    uint64_t position;
    uint64_t last_applied;
    bool applied[WRITES_MAX];
    struct baton_reply refusals[WRITES_MAX];
    enum baton_status answers[WRITES_MAX];
    uint32_t answers_n;
} rig;

static bool hold_write(struct kit *k, const struct hub_call *call)
{
    if (call->type != HUB_WRITE) {
        return rig.shelf_call(k, call);
    }
    const Pb__PutKey *put = (const Pb__PutKey *)call->op;
    const Pb__PostMessage *post = (const Pb__PostMessage *)call->op;
    assert_true(rig.held_n < WRITES_MAX);
    rig.held[rig.held_n++] =
        call->op->descriptor == &pb__put_key__descriptor
            ? (struct held_write){call->tag, put->write_id, *put->order}
            : (struct held_write){call->tag, post->write_id, *post->order};
    return true;
}

/* Each write gets one answer, in order. */
static void take_frame(struct kit *k, hub_conn c, const Pb__RelayFrame *frame)
{
    if (frame->re == 0) {
        say_frame(k, c, frame);
        say_forget(k);
        return;
    }
    assert_int_equal(frame->re, ++rig.answers_n);
    rig.answers[frame->re] = (enum baton_status)frame->status;
    assert_true(frame->status != PB__STATUS__OK || rig.applied[frame->re]);
}

static struct baton_reply judge(const struct held_write *w)
{
    if (!rig.older && w->order.previous != 0 &&
        w->order.previous != rig.position) {
        return (struct baton_reply){.status = BATON_CONFLICT,
                                    .reason = REASON_OUT_OF_ORDER};
    }
    struct baton_reply r = rig.refusals[w->id];
    r.detail = rig.applied[w->id];
    if (r.status == BATON_OK && !rig.applied[w->id]) {
        assert_true(w->id > rig.last_applied);
        rig.last_applied = w->id;
        rig.applied[w->id] = true;
    }
    if (!rig.older && order_advances(r.status, r.reason)) {
        rig.position = w->order.position;
        r.epoch = order_burst_bytes(rig.messages_kept, 256u << 10);
    }
    return r;
}

static void round_trip(struct kit *k)
{
    kit_wait(k, 80);
    for (uint32_t i = 0; i < rig.held_n; i++) {
        const struct held_write *w =
            &rig.held[rig.reverses ? rig.held_n - 1 - i : i];
        struct baton_reply r = judge(w);
        if (rig.loses) {
            r = (struct baton_reply){.status = BATON_UNKNOWN};
        }
        const struct baton_event e = {
            .type = BATON_DONE, .tag = w->tag, .reply = &r};
        hub_event(k->hub, &e, NULL, k->now_ms);
    }
    rig.held_n = 0;
    rig.reverses = rig.loses = false;
    kit_turn(k);
}

/* Returns the round trips until all writes have their answers. */
static uint32_t finish(struct kit *k)
{
    uint32_t n = 0;
    for (; rig.answers_n < rig.sent_n; n++) {
        assert_true(n < WRITES_MAX);
        round_trip(k);
    }
    return n;
}

static void send_messages(struct kit *k, uint32_t n)
{
    for (uint32_t i = 0; i < n; i++) {
        Pb__TabSend send = PB__TAB_SEND__INIT;
        Pb__TabFrame f = PB__TAB_FRAME__INIT;
        send.tab = 1;
        send.target = PB__TARGET__TARGET_ALL;
        send.keep = true;
        send.data = codec_binary(shelf_filler('x', rig.message_bytes));
        send.id = f.id = ++rig.sent_n;
        f.op_case = PB__TAB_FRAME__OP_SEND;
        f.send = &send;
        kit_send(k, 1, &f);
    }
}

static void put_key(struct kit *k, hub_conn c, const char *key)
{
    Pb__TabPut put = PB__TAB_PUT__INIT;
    Pb__TabFrame f = PB__TAB_FRAME__INIT;
    put.key = (char *)key;
    put.id = f.id = ++rig.sent_n;
    f.op_case = PB__TAB_FRAME__OP_PUT;
    f.put = &put;
    kit_send(k, c, &f);
}

static void put_keys(struct kit *k, uint32_t n)
{
    for (uint32_t i = 0; i < n; i++) {
        char key[16];
        (void)snprintf(key, sizeof key, "k%u", rig.sent_n);
        put_key(k, 1, key);
    }
}

static void expect_answers(uint32_t first, uint32_t last,
                           enum baton_status status)
{
    assert_true(last <= rig.answers_n);
    for (uint32_t id = first; id <= last; id++) {
        assert_int_equal(rig.answers[id], status);
    }
}

static int set_up(void **state)
{
    struct kit *k = shelf_open(&(struct hub_options){.connections_max = 16});
    memset(&rig, 0, sizeof rig);
    rig.messages_kept = 256;
    rig.shelf_call = k->on_call;
    k->on_call = hold_write;
    k->on_frame = take_frame;
    *state = k;
    return 0;
}

/* The first answer shows that the cluster knows pipelines. */
static void bursts_take_few_round_trips(void **state)
{
    struct kit *k = *state;
    send_messages(k, 120);
    assert_int_equal(finish(k), 3);
    for (uint32_t i = 0; i < 60; i++) {
        send_messages(k, 1);
        put_keys(k, 1);
    }
    assert_int_equal(finish(k), 1);
    put_keys(k, 200);
    assert_int_equal(finish(k), 2);
    expect_answers(1, 440, BATON_OK);
}

static void a_burst_is_a_quarter_of_what_the_group_keeps(void **state)
{
    struct kit *k = *state;
    rig.message_bytes = 30000;
    send_messages(k, 1 + 3 * 2);
    assert_int_equal(finish(k), 1 + 3);
    rig.message_bytes = 0;
    rig.messages_kept = 20;
    put_keys(k, 2);
    (void)finish(k);
    send_messages(k, 4 * 5);
    assert_int_equal(finish(k), 4);
}

static void an_older_cluster_gets_one_at_a_time(void **state)
{
    rig.older = true;
    send_messages(*state, 10);
    assert_int_equal(finish(*state), 10);
}

static void writes_of_one_key_go_one_at_a_time(void **state)
{
    for (uint32_t i = 0; i < 5; i++) {
        put_key(*state, 1, "same");
    }
    assert_int_equal(finish(*state), 5);
}

static void reordered_calls_go_again(void **state)
{
    struct kit *k = *state;
    send_messages(k, 50);
    put_keys(k, 50);
    round_trip(k);
    rig.reverses = true;
    assert_int_equal(finish(k), 3);
    expect_answers(1, 100, BATON_OK);
}

static void a_failed_condition_delays_nothing(void **state)
{
    rig.refusals[5].status = BATON_CONFLICT;
    rig.refusals[5].reason = REASON_KEY_REVISION;
    put_keys(*state, 10);
    assert_int_equal(finish(*state), 2);
    expect_answers(5, 5, BATON_CONFLICT);
    expect_answers(6, 10, BATON_OK);
}

static void messages_behind_a_refused_one_wait_for_an_echo(void **state)
{
    struct kit *k = *state;
    rig.refusals[5].status = BATON_LIMIT;
    kit_answer_pings(k, false);
    send_messages(k, 10);
    for (uint32_t i = 0; i < 4; i++) {
        round_trip(k);
    }
    assert_int_equal(rig.last_applied, 4);
    expect_answers(5, 5, BATON_LIMIT);
    kit_answer_pings(k, true);
    (void)finish(k);
    expect_answers(6, 10, BATON_OK);
}

static void a_quota_refuses_no_message_for_coming_early(void **state)
{
    struct kit *k = *state;
    rig.refusals[5].status = BATON_LIMIT;
    rig.refusals[5].reason = REASON_WRITES_QUOTA;
    send_messages(k, 10);
    round_trip(k);
    round_trip(k);
    rig.refusals[5] = (struct baton_reply){0};
    (void)finish(k);
    expect_answers(1, 10, BATON_OK);
}

static void refusals_waste_few_calls(void **state)
{
    struct kit *k = *state;
    for (uint32_t id = 2; id <= 100; id++) {
        rig.refusals[id].status = BATON_LIMIT;
    }
    put_keys(k, 100);
    (void)finish(k);
    assert_in_range(k->calls[HUB_WRITE], 100, 300);
}

static void lost_answers_leave_writes_open_and_repeat_messages(void **state)
{
    struct kit *k = *state;
    put_keys(k, 5);
    send_messages(k, 5);
    round_trip(k);
    rig.loses = true;
    (void)finish(k);
    expect_answers(2, 5, BATON_UNKNOWN);
    expect_answers(6, 10, BATON_OK);
}

static void a_burst_outlives_its_connection(void **state)
{
    struct kit *k = *state;
    send_messages(k, 10);
    round_trip(k);
    hub_disconnect(k->hub, 1, k->now_ms);
    rig.reverses = true;
    for (uint32_t i = 0; i < 3; i++) {
        round_trip(k);
    }
    assert_int_equal(rig.last_applied, 10);
}

static void a_revocation_drops_the_rest_of_a_burst(void **state)
{
    struct kit *k = *state;
    send_messages(k, 200);
    round_trip(k);
    hub_revoke_connection(k->hub, 1, "revoked");
    round_trip(k);
    assert_int_equal(rig.held_n, 0);
    assert_int_equal(rig.answers_n, 1);
}

static void a_users_bursts_leave_space_for_others(void **state)
{
    struct kit *k = *state;
    const hub_conn bob =
        kit_hello(k, &(struct kit_hello){"bob", "pc", "app", 0});
    send_messages(k, 200);
    round_trip(k);
    for (uint32_t i = 0; i < 200; i++) {
        char key[16];
        (void)snprintf(key, sizeof key, "k%u", i);
        put_key(k, 2, key);
    }
    kit_turn(k);
    const uint32_t before_n = rig.held_n;
    put_key(k, bob, "a");
    put_key(k, bob, "b");
    kit_turn(k);
    assert_int_equal(rig.held_n, before_n + 2);
}

/* Refuses the held write as late, and returns the order of its retry. `source`
 * is the source that made it late; 0: the cluster names none. */
static Pb__WriteOrder retry_after_late(struct kit *k, uint64_t source)
{
    rig.refusals[1] = (struct baton_reply){
        .status = BATON_CONFLICT, .reason = REASON_WRITE_LATE, .id = source};
    round_trip(k);
    kit_wait(k, 80);
    assert_int_equal(rig.held_n, 1);
    return rig.held[0].order;
}

/* Without a rival, the retry could pass the connection to which the client has
 * just moved, and undo its writes there. */
static void a_late_write_contends_only_with_its_rival(void **state)
{
    struct kit *k = *state;
    put_keys(k, 1);
    kit_turn(k);
    const uint64_t own = rig.held[0].order.source;
    assert_int_equal(retry_after_late(k, 0).rival, own);
    const Pb__WriteOrder contending = retry_after_late(k, 77);
    assert_int_not_equal(contending.contend_until_ms, 0);
    assert_int_equal(contending.rival, 77);
    assert_int_equal(retry_after_late(k, 0).rival, own);
}

#define TEST(f) cmocka_unit_test_setup_teardown(f, set_up, shelf_tear_down)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(bursts_take_few_round_trips),
        TEST(a_burst_is_a_quarter_of_what_the_group_keeps),
        TEST(an_older_cluster_gets_one_at_a_time),
        TEST(writes_of_one_key_go_one_at_a_time),
        TEST(reordered_calls_go_again),
        TEST(a_late_write_contends_only_with_its_rival),
        TEST(a_failed_condition_delays_nothing),
        TEST(messages_behind_a_refused_one_wait_for_an_echo),
        TEST(a_quota_refuses_no_message_for_coming_early),
        TEST(refusals_waste_few_calls),
        TEST(lost_answers_leave_writes_open_and_repeat_messages),
        TEST(a_burst_outlives_its_connection),
        TEST(a_revocation_drops_the_rest_of_a_burst),
        TEST(a_users_bursts_leave_space_for_others),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
