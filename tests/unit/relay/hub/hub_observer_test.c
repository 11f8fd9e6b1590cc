/* hub_observer_test.c - tests tabs without work to lead: they are observers
 * until they report work. */
#include <setjmp.h>
#include <stdarg.h>
#include <string.h>

#include <cmocka.h>

#include "tests/unit/assert_stub.h"
#include "tests/unit/relay/hub/hub_say.h"

static const struct kit_hello laptop = {"alice", "laptop", "mail", 0};
static const struct kit_hello docs = {"alice", "laptop", "docs", 0};

static int set_up(void **state)
{
    const struct hub_options o = {.label = "r1", .connections_max = 16};
    *state = say_open(&o);
    return 0;
}

/* Makes tab 1 an observer, or lets it lead. `update` has the other changes in
 * the same frame. */
static void observe_and(struct kit *k, hub_conn c, bool observer,
                        Pb__TabUpdate update)
{
    update.tab = 1;
    update.set_observer = true;
    update.observer = observer;
    Pb__TabFrame f = PB__TAB_FRAME__INIT;
    f.op_case = PB__TAB_FRAME__OP_UPDATE;
    f.id = 9;
    f.update = &update;
    kit_send(k, c, &f);
    kit_wait(k, 100);
}

static void observe(struct kit *k, hub_conn c, bool observer)
{
    observe_and(k, c, observer, (Pb__TabUpdate)PB__TAB_UPDATE__INIT);
}

static hub_conn connect_idle(struct kit *k, const struct kit_hello *hello)
{
    k->idle = true;
    const hub_conn c = kit_hello(k, hello);
    kit_wait(k, 100);
    k->idle = false;
    return c;
}

#define LAPTOP_LOOKS_ON                                                        \
    "1: welcome acme/alice/laptop\n"                                           \
    "1: state tab 1 session 102\n"                                             \
    "1: view whole\n"                                                          \
    "1: view laptop(active)\n"

static void an_idle_tab_leads_once_it_has_work(void **state)
{
    struct kit *k = *state;
    const hub_conn c = connect_idle(k, &laptop);
    say_expect(k, LAPTOP_LOOKS_ON);
    observe(k, c, false);
    say_expect(k, "1: answer re 9\n"
                  "1: grant tab 1 device epoch 104 right 2574 echoes 1\n"
                  "1: grant tab 1 group epoch 105 right 2574 echoes 1\n"
                  "1: view laptop\n");
}

/* The rest of the update may be refused, but the client won't report its work
 * again. */
static void a_tab_with_work_leads_despite_other_errors(void **state)
{
    struct kit *k = *state;
    char text[1026];
    memset(text, 'a', sizeof text - 1);
    text[sizeof text - 1] = '\0';
    Pb__TabUpdate too_long = PB__TAB_UPDATE__INIT;
    too_long.set_activity = true;
    too_long.activity = text;
    Pb__Capability battery = PB__CAPABILITY__INIT;
    battery.key = PB__CAPABILITY_KEY__BATTERY;
    battery.value = 101;
    Pb__TabUpdate too_much = PB__TAB_UPDATE__INIT;
    too_much.capabilities = &(Pb__Capability *){&battery};
    too_much.n_capabilities = 1;
    const hub_conn c = connect_idle(k, &laptop);
    say_expect(k, LAPTOP_LOOKS_ON);
    observe_and(k, c, false, too_long);
    say_expect(k, "1: answer re 9 INVALID\n"
                  "1: grant tab 1 device epoch 104 right 2574 echoes 1\n"
                  "1: grant tab 1 group epoch 105 right 2574 echoes 1\n"
                  "1: view laptop\n");
    observe_and(k, c, true, too_much);
    say_expect(k, "1: answer re 9 INVALID\n"
                  "1: revoke tab 1 group epoch 105 within 0\n"
                  "1: revoke tab 1 device epoch 104 within 0\n"
                  "1: view laptop\n");
}

static void a_tab_without_work_passes_the_baton_on(void **state)
{
    struct kit *k = *state;
    const hub_conn c = kit_hello(k, &laptop);
    kit_wait(k, 100);
    (void)kit_hello(k, &docs);
    kit_wait(k, 100);
    say_forget(k);
    observe(k, c, true);
    assert_int_equal(kit_scope(k, "alice", "laptop")->holder, 105);
    say_expect(k, "1: answer re 9\n"
                  "1: revoke tab 1 group epoch 104 within 0\n"
                  "1: revoke tab 1 device epoch 103 within 0\n"
                  "1: view laptop\n"
                  "2: grant tab 1 device epoch 107 right 2574 echoes 1\n"
                  "2: grant tab 1 group epoch 108 right 2574 echoes 1\n"
                  "2: view laptop\n");
}

/* The tab got or lost its work while it was offline. */
static void a_returning_tab_reports_its_work(void **state)
{
    struct kit *k = *state;
    hub_conn c = connect_idle(k, &laptop);
    hub_disconnect(k->hub, c, k->now_ms);
    c = kit_hello(k, &laptop);
    kit_wait(k, 100);
    assert_int_equal(kit_scope(k, "alice", "laptop")->holder, 102);
    hub_disconnect(k->hub, c, k->now_ms);
    (void)connect_idle(k, &laptop);
    assert_int_equal(kit_scope(k, "alice", "laptop")->holder, 0);
}

static void another_relay_reports_the_work(void **state)
{
    struct kit *k = *state;
    const uint64_t id = kit_open_elsewhere(k, "alice", "laptop", "mail");
    kit_secret("mail", kit_session(k, id)->secret);
    kit_session(k, id)->observer = true;
    const struct kit_hello back = {"alice", "laptop", "mail", id};
    (void)kit_hello(k, &back);
    kit_wait(k, 100);
    assert_int_equal(kit_scope(k, "alice", "laptop")->holder, id);
}

static void a_token_without_lead_counts_more(void **state)
{
    struct kit *k = *state;
    k->allowed = TOKEN_SCOPE_ALL & ~(uint32_t)TOKEN_SCOPE_LEAD;
    const hub_conn c = connect_idle(k, &laptop);
    say_expect(k, LAPTOP_LOOKS_ON);
    observe(k, c, false);
    say_expect(k, "1: answer re 9\n");
}

int main(void)
{
#define FLOW(f) cmocka_unit_test_setup_teardown(f, set_up, say_tear_down)
    const struct CMUnitTest tests[] = {
        FLOW(an_idle_tab_leads_once_it_has_work),
        FLOW(a_tab_with_work_leads_despite_other_errors),
        FLOW(a_tab_without_work_passes_the_baton_on),
        FLOW(a_returning_tab_reports_its_work),
        FLOW(another_relay_reports_the_work),
        FLOW(a_token_without_lead_counts_more),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
