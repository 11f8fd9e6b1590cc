/* hub_fair_test.c - tests that one user's load doesn't delay another user's
 * calls to the cluster, and that a tick's work is limited. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "relay/hub/hub_state.h"
#include "tests/unit/assert_stub.h"
#include "tests/unit/relay/hub/hub_cluster.h"
#include "tests/unit/relay/hub/hub_kit.h"
#include "tests/unit/relay/hub/hub_news.h"

#define DEVICES 64
#define CALLS   1024

/* The calls about groups, in their order. The cluster answers none itself. */
struct given {
    struct {
        uint64_t tag;
        bool of_bob;
    } calls[CALLS];
    uint32_t n;
    uint32_t busy_n[DEVICES + 2]; /* refusals, by connection */
};

static bool keep_call(struct kit *k, const struct hub_call *call)
{
    struct given *g = k->arg;
    const char *group = call->scope.group;
    if (call->type == HUB_WRITE) {
        group = ((const Pb__PutKey *)call->op)->group->group;
    } else if (call->type != HUB_OPEN) {
        return false;
    }
    assert_true(g->n < CALLS);
    g->calls[g->n].tag = call->tag;
    g->calls[g->n].of_bob = strcmp(group, "bob") == 0;
    g->n++;
    return true;
}

static void count_busy(struct kit *k, hub_conn c, const Pb__RelayFrame *frame)
{
    struct given *g = k->arg;
    g->busy_n[c] += frame->status == PB__STATUS__BUSY;
}

static int set_up(void **state)
{
    struct kit *k = calloc(1, sizeof *k);
    assert_non_null(k);
    const struct hub_options o = {.connections_max = DEVICES + 1};
    kit_open(k, &o);
    k->arg = calloc(1, sizeof(struct given));
    assert_non_null(k->arg);
    k->on_frame = count_busy;
    *state = k;
    return 0;
}

static int tear_down(void **state)
{
    struct kit *k = *state;
    kit_close(k);
    free(k->arg);
    free(k);
    return 0;
}

/* Returns the number of calls before bob's first; CALLS: he has none. */
static uint32_t calls_before_bob(const struct given *g)
{
    for (uint32_t i = 0; i < g->n; i++) {
        if (g->calls[i].of_bob) {
            return i;
        }
    }
    return CALLS;
}

/* Connects alice's devices as 1 to DEVICES, with a tab each unless `tab` is
 * NULL. */
static void connect_alice(struct kit *k, const char *tab)
{
    for (hub_conn c = 1; c <= DEVICES; c++) {
        char device[KIT_NAME];
        (void)snprintf(device, sizeof device, "d%u", c);
        const struct kit_hello hello = {"alice", device, tab, 0};
        assert_int_equal(kit_hello(k, &hello), c);
    }
}

/* --- sessions ------------------------------------------------------------- */

static const struct kit_hello bob = {"bob", "phone", "app", 0};

static void answer(struct kit *k, uint64_t tag)
{
    struct baton_reply reply = {.status = BATON_OK, .id = ++k->revision};
    const struct baton_event e = {
        .type = BATON_DONE, .tag = tag, .reply = &reply};
    hub_event(k->hub, &e, NULL, k->now_ms);
    kit_turn(k);
}

static void users_take_turns(void **state)
{
    struct kit *k = *state;
    const struct given *g = k->arg;
    k->on_call = keep_call;
    connect_alice(k, "app");
    (void)kit_hello(k, &bob);
    kit_turn(k);
    assert_int_equal(g->n, DEVICES + 1);
    assert_int_equal(calls_before_bob(g), 1);
}

/* Each slot is a group of its own in the cluster. Later calls of others wait
 * for those that are out, so a user has few. */
static void contenders_share_their_users_turn(void **state)
{
    struct kit *k = *state;
    const struct given *g = k->arg;
    const struct kit_hello alice = {"alice", "laptop", "app", 0};
    const hub_conn c = kit_hello(k, &alice);
    kit_turn(k);
    k->on_call = keep_call;
    for (uint32_t i = 0; i < 256; i++) {
        char slot[KIT_NAME];
        (void)snprintf(slot, sizeof slot, "uploads/%u", i);
        uint8_t secret[BATON_SECRET_BYTES] = {0};
        Pb__TabOpen open = PB__TAB_OPEN__INIT;
        open.tab = 2 + i;
        open.name = (char *)"app";
        open.slot = slot;
        open.secret = codec_binary((struct bytes){secret, sizeof secret});
        Pb__TabFrame f = PB__TAB_FRAME__INIT;
        f.op_case = PB__TAB_FRAME__OP_OPEN;
        f.open = &open;
        kit_send(k, c, &f);
    }
    (void)kit_hello(k, &bob);
    kit_turn(k);
    assert_int_equal(g->n, 64 + 1);
    assert_int_equal(calls_before_bob(g), 1);
    for (uint32_t i = 0; i < g->n; i++) {
        answer(k, g->calls[i].tag);
    }
    assert_int_equal(g->n, 256 + 1);
}

/* --- ticks ---------------------------------------------------------------- */

static uint32_t closing_n(const struct kit *k)
{
    uint32_t n = 0;
    for (hub_conn c = 1; c <= DEVICES; c++) {
        const char *why = NULL;
        n += hub_closing(k->hub, c, &why) == PB__CLOSE_CODE__CLOSE_NO_HELLO;
    }
    return n;
}

static void a_tick_closes_few_connections(void **state)
{
    struct kit *k = *state;
    for (hub_conn c = 1; c <= DEVICES; c++) {
        assert_int_equal(hub_connect(k->hub, k->now_ms), c);
    }
    k->now_ms += 60000;
    assert_true(hub_tick(k->hub, k->now_ms) <= k->now_ms);
    assert_in_range(closing_n(k), 1, DEVICES / 2);
    for (uint32_t i = 0; i < DEVICES; i++) {
        (void)hub_tick(k->hub, k->now_ms);
    }
    assert_int_equal(closing_n(k), DEVICES);
    assert_true(hub_tick(k->hub, k->now_ms) > k->now_ms);
}

static uint32_t viewed_n(const struct kit *k)
{
    uint32_t n = 0;
    for (hub_conn c = 1; c <= DEVICES; c++) {
        n += k->hub->conns[c]->has_view;
    }
    return n;
}

static void views_follow_the_clusters_id_in_steps(void **state)
{
    struct kit *k = *state;
    connect_alice(k, NULL);
    kit_turn(k);
    const struct baton_event reset = {.type = BATON_WATCH_RESET,
                                      .tag = k->watch};
    hub_event(k->hub, &reset, NULL, k->now_ms);
    kit_news_state(k);
    (void)kit_cluster_events(k);
    assert_int_equal(viewed_n(k), 0);
    for (struct hub_call call; hub_next_call(k->hub, &call);) {
        kit_cluster_call(k, &call);
    }
    (void)kit_cluster_events(k);
    assert_in_range(viewed_n(k), 1, DEVICES / 2);
    kit_turn(k);
    assert_int_equal(viewed_n(k), DEVICES);
}

/* --- writes --------------------------------------------------------------- */

static const struct kit_hello writing_bob = {"bob", "phone", NULL, 0};

static void put(struct kit *k, hub_conn c, struct bytes value)
{
    Pb__TabPut op = PB__TAB_PUT__INIT;
    op.key = (char *)"key";
    op.value = codec_binary(value);
    Pb__TabFrame f = PB__TAB_FRAME__INIT;
    f.id = 9;
    f.op_case = PB__TAB_FRAME__OP_PUT;
    f.put = &op;
    kit_send(k, c, &f);
}

static struct bytes large(void)
{
    static const uint8_t zeros[HUB_DATA_BYTES_MAX];
    return (struct bytes){zeros, sizeof zeros};
}

static void users_take_turns_with_writes(void **state)
{
    struct kit *k = *state;
    const struct given *g = k->arg;
    k->on_call = keep_call;
    connect_alice(k, NULL);
    for (hub_conn c = 1; c <= DEVICES; c++) {
        put(k, c, codec_text("blue"));
    }
    put(k, kit_hello(k, &writing_bob), codec_text("dark"));
    kit_turn(k);
    assert_int_equal(g->n, DEVICES + 1);
    assert_int_equal(calls_before_bob(g), 1);
}

/* The cluster takes a relay's writes in order, so a write waits for all bytes
 * that were given out before it. */
static void small_writes_pass_large_ones(void **state)
{
    struct kit *k = *state;
    const struct given *g = k->arg;
    k->on_call = keep_call;
    connect_alice(k, NULL);
    for (hub_conn c = 1; c <= DEVICES; c++) {
        put(k, c, large());
    }
    kit_turn(k);
    put(k, kit_hello(k, &writing_bob), codec_text("dark"));
    kit_turn(k);
    assert_in_range(calls_before_bob(g) * large().n, 1, 1u << 20);
    for (uint32_t i = 0; i < g->n; i++) {
        answer(k, g->calls[i].tag);
    }
    assert_int_equal(g->n, DEVICES + 1);
}

/* Alice's writes leave less space than Bob's needs. */
static void small_writes_need_no_space(void **state)
{
    struct kit *k = *state;
    const struct given *g = k->arg;
    k->on_call = keep_call;
    connect_alice(k, NULL);
    for (hub_conn c = 1; c <= 16; c++) {
        put(k, c, (struct bytes){large().data, (64u << 10) - 128});
    }
    kit_turn(k);
    assert_int_equal(g->n, 16);
    put(k, kit_hello(k, &writing_bob), (struct bytes){large().data, 3000});
    kit_turn(k);
    assert_int_equal(g->n, 17);
    for (uint32_t i = 0; i < g->n; i++) {
        answer(k, g->calls[i].tag);
    }
}

static void one_user_leaves_space_for_writes(void **state)
{
    struct kit *k = *state;
    const struct given *g = k->arg;
    k->on_call = keep_call;
    connect_alice(k, NULL);
    for (uint32_t i = 0; i < 16 * DEVICES; i++) {
        put(k, 1 + i % DEVICES, large());
    }
    const hub_conn c = kit_hello(k, &writing_bob);
    put(k, c, codec_text("dark"));
    kit_turn(k);
    assert_int_equal(g->busy_n[c], 0);
    const uint32_t refused_n = g->busy_n[1];
    assert_true(refused_n > 0);
    for (uint32_t i = 0; i < g->n; i++) {
        answer(k, g->calls[i].tag);
    }
    put(k, 1, large());
    kit_turn(k);
    assert_int_equal(g->busy_n[1], refused_n);
}

int main(void)
{
#define FLOW(f) cmocka_unit_test_setup_teardown(f, set_up, tear_down)
    const struct CMUnitTest tests[] = {
        FLOW(users_take_turns),
        FLOW(contenders_share_their_users_turn),
        FLOW(a_tick_closes_few_connections),
        FLOW(views_follow_the_clusters_id_in_steps),
        FLOW(users_take_turns_with_writes),
        FLOW(small_writes_pass_large_ones),
        FLOW(small_writes_need_no_space),
        FLOW(one_user_leaves_space_for_writes),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
