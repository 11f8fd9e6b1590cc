/* hub_right_test.c - tests that pings keep a device's rights without a gap, how
 * many pings that takes, and how long a silent device keeps its session. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "sim/relay/browser.h"
#include "tests/unit/assert_stub.h"
#include "tests/unit/relay/hub/hub_say.h"

#define MINUTE_MS 60000
#define STEP_MS   50

static struct kit *kit;
static struct browser phone;
static hub_conn conn;
static bool has_failover; /* as in the last TabState */

static void to_hub(void *arg, const Pb__TabFrame *f)
{
    const struct token_grant grant = kit_grant("alice");
    (void)arg;
    hub_frame(kit->hub, conn, f,
              f->op_case == PB__TAB_FRAME__OP_HELLO ? &grant : NULL,
              kit->now_ms);
}

static void to_phone(struct kit *k, hub_conn c, const Pb__RelayFrame *f)
{
    (void)c;
    if (f->body_case == PB__RELAY_FRAME__BODY_STATE) {
        has_failover = f->state->has_failover;
    }
    phone.now_ms = k->now_ms;
    if (phone.connected) {
        browser_take(&phone, f);
    }
}

static void dial(void)
{
    conn = hub_connect(kit->hub, kit->now_ms);
    phone.now_ms = kit->now_ms;
    browser_greet(&phone, (Pb__TabHello)PB__TAB_HELLO__INIT);
}

static void begin(uint32_t failover_ms, bool long_rights)
{
    const struct hub_options o = {.connections_max = 4, .ping_step_ms = 100};
    kit = say_open(&o);
    kit->on_frame = to_phone;
    kit->long_rights = long_rights;
    kit_answer_pings(kit, false);
    phone = (struct browser){
        .device = "phone", .failover_ms = failover_ms, .say = to_hub};
    browser_calm(&phone, 1);
    dial();
    kit_wait(kit, 2000);
}

static void end(void)
{
    void *state = kit;
    (void)say_tear_down(&state);
}

static bool leads(void)
{
    return browser_has_right(&phone.tabs[0].lead[1], kit->now_ms + STEP_MS);
}

/* Returns the number of pings in that time. */
static uint32_t lead_for(uint32_t ms)
{
    const uint32_t before = phone.echoes;
    for (uint32_t at = 0; at < ms; at += STEP_MS) {
        kit_wait(kit, STEP_MS);
        assert_true(leads());
    }
    return phone.echoes - before;
}

static void a_long_right_needs_few_pings(void **state)
{
    (void)state;
    begin(MINUTE_MS, true);
    assert_true(has_failover);
    assert_in_range(lead_for(4 * MINUTE_MS), 8, 10);
    end();
}

static void an_older_cluster_keeps_short_rights(void **state)
{
    (void)state;
    begin(MINUTE_MS, false);
    assert_false(has_failover);
    assert_int_equal(lead_for(MINUTE_MS), 40);
    assert_true(phone.tabs[0].lead[1].until_ms <= kit->now_ms + 2500);
    end();
}

/* The contender's right counts from its open, so the next Ping's is short. */
static void a_new_role_interrupts_no_term(void **state)
{
    static const uint32_t cases[][2] = {
        {0, 0}, {MINUTE_MS, MINUTE_MS}, {MINUTE_MS, 0}};
    (void)state;
    for (uint32_t i = 0; i < 5 * countof(cases); i++) {
        const uint32_t *failover_ms = cases[i / 5];
        const uint32_t period_ms = failover_ms[0] == 0 ? 1500 : MINUTE_MS / 2;
        begin(failover_ms[0], true);
        (void)lead_for(period_ms + period_ms * (i % 5) / 5);
        phone.now_ms = kit->now_ms;
        phone.failover_ms = failover_ms[1];
        phone.contends = true;
        browser_calm(&phone, 1);
        assert_true(lead_for(2 * period_ms) <= 42);
        assert_true(browser_has_right(&phone.tabs[2].lead[0], kit->now_ms));
        end();
    }
}

static void a_silent_tab_ends_within_its_failover(void **state)
{
    static const uint32_t cases[] = {5000, 8000, MINUTE_MS, 2 * MINUTE_MS};
    (void)state;
    for (uint32_t i = 0; i < countof(cases); i++) {
        begin(cases[i], true);
        (void)lead_for(cases[i]);
        browser_hang_up(&phone);
        uint64_t echoed_ms = 0;
        for (uint32_t n = 0; n < BROWSER_ECHOS; n++) {
            echoed_ms = max_u64(echoed_ms, phone.echo[n].sent_ms);
        }
        kit_wait(kit, phone.tabs[0].lead[1].until_ms - kit->now_ms);
        assert_int_equal(kit->calls[HUB_CLOSE], 0);
        kit_wait(kit, echoed_ms + cases[i] - kit->now_ms);
        assert_int_equal(kit->calls[HUB_CLOSE], 1);
        end();
    }
}

static void a_tab_returns_within_its_long_right(void **state)
{
    (void)state;
    begin(MINUTE_MS, true);
    const uint64_t epoch = phone.tabs[0].lead[1].epoch;
    hub_disconnect(kit->hub, conn, kit->now_ms);
    browser_hang_up(&phone);
    (void)lead_for(20000);
    dial();
    assert_true(lead_for(MINUTE_MS) <= 5);
    assert_int_equal(phone.tabs[0].lead[1].epoch, epoch);
    end();
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_long_right_needs_few_pings),
        cmocka_unit_test(an_older_cluster_keeps_short_rights),
        cmocka_unit_test(a_new_role_interrupts_no_term),
        cmocka_unit_test(a_silent_tab_ends_within_its_failover),
        cmocka_unit_test(a_tab_returns_within_its_long_right),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
