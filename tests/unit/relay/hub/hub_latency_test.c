/* hub_latency_test.c - tests how rights and timeouts follow a link's round-trip
 * time, and that no right exceeds the time that the cluster would wait. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "tests/unit/assert_stub.h"
#include "tests/unit/relay/hub/hub_browser.h"
#include "tests/unit/relay/hub/hub_say.h"

#define STEP_MS   20
#define MINUTE_MS 60000
/* The browser library stops this long before its right ends. */
#define LEEWAY_MS 100
/* The default times on a good link. */
#define RIGHT_MS    2500
#define FAILOVER_MS 4625

static struct kit *kit;
static void *said; /* hub_say's own kit->arg, which the browsers replace */
static struct browsers net;
static struct browser *const phone = &net.list[0].browser;

static uint32_t long_right_ms(void)
{
    const uint64_t id = phone->tabs[0].session;
    return id == 0 ? 0 : kit_session(kit, id)->long_right_ms;
}

/* Runs for that time, and returns for how much of it the phone didn't lead. */
static uint32_t pauses_in(uint32_t ms)
{
    const struct browser_lead *lead = &phone->tabs[0].lead[1];
    uint32_t paused_ms = 0;
    for (uint32_t at = 0; at < ms; at += STEP_MS) {
        kit_wait(kit, STEP_MS);
        browsers_step(kit);
        browser_calm(phone, 1);
        paused_ms +=
            browser_has_right(lead, kit->now_ms + LEEWAY_MS) ? 0 : STEP_MS;
        assert_false(browser_has_right(
            lead, kit->now_ms + max_u64(RIGHT_MS, long_right_ms())));
    }
    return paused_ms;
}

static void begin_with(struct hub_options o, uint32_t failover_ms)
{
    o.connections_max = 4;
    kit = say_open(&o);
    kit->long_rights = true;
    kit_answer_pings(kit, false);
    net = (struct browsers){0};
    said = kit->arg;
    browsers_open(kit, &net);
    phone->failover_ms = failover_ms;
    browsers_dial(kit, 0);
    (void)pauses_in(3000);
}

static void begin(void)
{
    begin_with((struct hub_options){.ping_step_ms = 100}, 0);
}

static void end(void)
{
    void *state = kit;
    assert_int_equal(net.overlaps, 0);
    browsers_close(&net);
    kit->arg = said;
    (void)say_tear_down(&state);
}

static void assert_adjusts_to(uint32_t rtt_ms, uint32_t within_ms)
{
    net.delay_ms = rtt_ms / 2;
    (void)pauses_in(within_ms);
    const uint32_t paused_ms = pauses_in(MINUTE_MS);
    if (paused_ms != 0) {
        fail_msg("no leader for %u ms at an RTT of %u ms", paused_ms, rtt_ms);
    }
}

/* The phone falls silent, and must lose its session as on a good link. */
static void assert_fast_failover(void)
{
    const uint32_t closed = kit->calls[HUB_CLOSE];
    kit_wait(kit, FAILOVER_MS + STEP_MS);
    assert_int_equal(kit->calls[HUB_CLOSE], closed + 1);
}

/* Nothing arrives for that time, and then everything at once. Returns true if
 * the phone's right has outlasted the stall. */
static bool stall(uint32_t ms)
{
    kit_wait(kit, ms);
    const bool leads = browser_has_right(&phone->tabs[0].lead[1], kit->now_ms);
    return pauses_in(3000) == 0 && leads;
}

static void each_profile_adjusts_to_each_round_trip(void **state)
{
    const struct hub_options fast = {
        .ping_ms = 300, .idle_ping_ms = 2000, .timeout_ms = 900};
    (void)state;
    for (uint32_t rtt_ms = 0; rtt_ms <= 5000; rtt_ms += 200) {
        begin();
        assert_adjusts_to(rtt_ms, 25000);
        end();
        begin_with(fast, 0);
        assert_adjusts_to(rtt_ms, 25000);
        end();
    }
}

static void so_does_a_tab_with_a_failover(void **state)
{
    static const uint32_t cases[] = {5000, 16000, MINUTE_MS};
    (void)state;
    for (uint32_t i = 0; i < countof(cases); i++) {
        for (uint32_t rtt_ms = 500; rtt_ms <= 5000; rtt_ms += 500) {
            begin_with((struct hub_options){0}, cases[i]);
            assert_adjusts_to(rtt_ms, 25000 + cases[i]);
            end();
        }
    }
}

static void a_good_link_costs_no_command(void **state)
{
    (void)state;
    begin();
    assert_adjusts_to(400, 0);
    assert_int_equal(kit->calls[HUB_LONG_RIGHT], 0);
    assert_fast_failover();
    end();
}

static void one_stall_does_not_delay_the_failover(void **state)
{
    (void)state;
    for (uint32_t ms = 1000; ms <= 12000; ms += 1000) {
        begin();
        (void)stall(ms);
        assert_int_equal(long_right_ms(), 0);
        assert_fast_failover();
        end();
    }
}

/* As when the leader's own upload fills the link each time that it begins. */
static void a_right_outlasts_repeated_stalls(void **state)
{
    (void)state;
    for (uint32_t ms = 3000; ms <= 12000; ms += 1000) {
        begin();
        assert_false(stall(ms));
        (void)stall(ms);
        assert_true(stall(ms));
        end();
    }
}

static void a_recovered_link_has_its_fast_failover_again(void **state)
{
    (void)state;
    begin();
    assert_adjusts_to(3000, 25000);
    assert_int_not_equal(long_right_ms(), 0);
    assert_adjusts_to(0, 0);
    assert_int_equal(long_right_ms(), 0);
    assert_int_equal(kit->calls[HUB_LONG_RIGHT], 2);
    assert_fast_failover();
    end();
}

static void lost_answers_only_delay_the_adjustment(void **state)
{
    (void)state;
    begin();
    for (uint32_t i = 0; i < 20; i++) {
        kit->lost_permille = 700;
        net.delay_ms = i % 2 == 0 ? 1000 : 0;
        (void)pauses_in(45000);
        kit->lost_permille = 0;
        assert_adjusts_to(i % 4 == 3 ? 0 : 2000, 25000);
    }
    end();
}

static void an_older_cluster_keeps_rights_short(void **state)
{
    (void)state;
    begin();
    kit->long_rights = false;
    net.delay_ms = 1000;
    assert_int_not_equal(pauses_in(MINUTE_MS), 0);
    assert_in_range(kit->calls[HUB_LONG_RIGHT], 1, 6);
    kit->long_rights = true;
    assert_adjusts_to(2000, 15000);
    end();
}

/* The phone was at another relay meanwhile, which has found its link slow. */
static void the_hub_waits_for_another_relays_long_right(void **state)
{
    (void)state;
    begin();
    const uint64_t session = phone->tabs[0].session;
    kit_session(kit, session)->long_right_ms = 20000;
    browsers_dial(kit, 0);
    assert_int_equal(pauses_in(1000), 0);
    assert_int_equal(phone->tabs[0].session, session);
    kit_wait(kit, 19000);
    assert_int_equal(kit->calls[HUB_CLOSE], 0);
    assert_fast_failover();
    end();
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(each_profile_adjusts_to_each_round_trip),
        cmocka_unit_test(so_does_a_tab_with_a_failover),
        cmocka_unit_test(a_good_link_costs_no_command),
        cmocka_unit_test(one_stall_does_not_delay_the_failover),
        cmocka_unit_test(a_right_outlasts_repeated_stalls),
        cmocka_unit_test(a_recovered_link_has_its_fast_failover_again),
        cmocka_unit_test(lost_answers_only_delay_the_adjustment),
        cmocka_unit_test(an_older_cluster_keeps_rights_short),
        cmocka_unit_test(the_hub_waits_for_another_relays_long_right),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
