/* hub_scope_test.c - tests that each scope of a token allows exactly what
 * docs/reference/token-claims.md says. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "tests/unit/assert_stub.h"
#include "tests/unit/relay/hub/hub_say.h"

#define ALL_BUT(scope) (TOKEN_SCOPE_ALL & ~(uint32_t)(scope))

static const struct kit_hello laptop = {"alice", "laptop", "mail", 0};

/* Connects a laptop of the same user, which leads. Drops the output so far. */
static int set_up(void **state)
{
    const struct hub_options o = {.label = "r1", .connections_max = 16};
    struct kit *k = say_open(&o);
    ((struct say *)k->arg)->leaders = true;
    (void)kit_hello(k, &laptop);
    kit_wait(k, 100);
    say_forget(k);
    *state = k;
    return 0;
}

static const struct kit_hello phone = {"alice", "phone", "app", 0};

static void say_op(struct kit *k, hub_conn c, Pb__TabFrame *f)
{
    f->id = 9;
    kit_send(k, c, f);
    kit_turn(k);
}

static void without_session(void **state)
{
    struct kit *k = *state;
    k->allowed = ALL_BUT(TOKEN_SCOPE_SESSION);
    (void)kit_hello(k, &phone);
    kit_wait(k, 100);
    say_expect(k, "2: welcome acme/alice/phone\n"
                  "2: state tab 1 without a session NOT_ALLOWED\n"
                  "2: view whole laptop(active), laptop leads\n");
}

static void without_lead(void **state)
{
    struct kit *k = *state;
    k->allowed = ALL_BUT(TOKEN_SCOPE_LEAD);
    (void)kit_hello(k, &phone);
    kit_wait(k, 100);
    say_expect(k, "2: welcome acme/alice/phone\n"
                  "2: view whole laptop(active), laptop leads\n"
                  "2: state tab 1 session 105\n"
                  "2: view phone(active)\n"
                  "1: view phone(active)\n");
}

/* The tab's session was opened under a token that allowed it to lead. The new
 * token doesn't, so the tab can't resume the session. */
static void without_lead_any_more(void **state)
{
    struct kit *k = *state;
    k->allowed = ALL_BUT(TOKEN_SCOPE_LEAD);
    (void)kit_hello(k, &laptop);
    kit_wait(k, 100);
    say_expect(k, "2: welcome acme/alice/laptop\n"
                  "2: state tab 1 without a session CONFLICT\n"
                  "2: view whole laptop(active), laptop leads\n");
    const uint64_t elsewhere = kit_open_elsewhere(k, "alice", "phone", "app");
    kit_secret("app", kit_session(k, elsewhere)->secret);
    const struct kit_hello back = {"alice", "phone", "app", elsewhere};
    (void)kit_hello(k, &back);
    kit_wait(k, 100);
    say_expect(k, "3: welcome acme/alice/phone\n"
                  "3: view whole laptop(active), laptop leads\n"
                  "3: view phone(active)\n"
                  "2: view phone(active)\n"
                  "1: view phone(active)\n"
                  "3: state tab 1 without a session CONFLICT\n");
}

static void without_send_and_claim(void **state)
{
    struct kit *k = *state;
    k->allowed = ALL_BUT(TOKEN_SCOPE_SEND | TOKEN_SCOPE_CLAIM);
    const hub_conn c = kit_hello(k, &phone);
    kit_wait(k, 100);
    say_forget(k);
    Pb__TabSend send = PB__TAB_SEND__INIT;
    send.tab = 1;
    send.target = PB__TARGET__TARGET_ALL;
    Pb__TabFrame f = PB__TAB_FRAME__INIT;
    f.op_case = PB__TAB_FRAME__OP_SEND;
    f.send = &send;
    say_op(k, c, &f);
    Pb__TabClaim claim = PB__TAB_CLAIM__INIT;
    claim.tab = 1;
    claim.key = (char *)"k";
    claim.ttl_ms = 1000;
    f.op_case = PB__TAB_FRAME__OP_CLAIM;
    f.claim = &claim;
    say_op(k, c, &f);
    say_expect(k, "2: answer re 9 NOT_ALLOWED\n"
                  "2: answer re 9 NOT_ALLOWED\n");
}

static void without_presence(void **state)
{
    struct kit *k = *state;
    k->allowed = ALL_BUT(TOKEN_SCOPE_PRESENCE);
    (void)kit_hello(k, &phone);
    kit_wait(k, 100);
    say_expect(k, "2: welcome acme/alice/phone\n"
                  "2: view whole, laptop leads\n"
                  "2: state tab 1 session 105\n"
                  "2: state tab 1 session 105 device candidate\n"
                  "2: grant tab 1 device epoch 106 right 2475 echoes 1\n"
                  "1: view phone(active)\n");
}

static void without_read(void **state)
{
    struct kit *k = *state;
    k->allowed = ALL_BUT(TOKEN_SCOPE_READ);
    (void)kit_hello(k, &phone);
    kit_wait(k, 100);
    say_expect(k, "2: welcome acme/alice/phone\n"
                  "2: view whole laptop(active)\n"
                  "2: state tab 1 session 105\n"
                  "2: state tab 1 session 105 device candidate\n"
                  "2: grant tab 1 device epoch 106 right 2475 echoes 1\n"
                  "2: view phone(active)\n"
                  "1: view phone(active)\n");
}

static void without_both(void **state)
{
    struct kit *k = *state;
    k->allowed = ALL_BUT(TOKEN_SCOPE_READ | TOKEN_SCOPE_PRESENCE);
    (void)kit_hello(k, &phone);
    kit_wait(k, 100);
    say_expect(k, "2: welcome acme/alice/phone\n"
                  "2: state tab 1 session 105\n"
                  "2: state tab 1 session 105 device candidate\n"
                  "2: grant tab 1 device epoch 106 right 2475 echoes 1\n"
                  "1: view phone(active)\n");
}

static void show_token(struct kit *k, hub_conn c, uint32_t scopes)
{
    Pb__TabToken token = PB__TAB_TOKEN__INIT;
    Pb__TabFrame f = PB__TAB_FRAME__INIT;
    f.op_case = PB__TAB_FRAME__OP_TOKEN;
    f.id = 9;
    f.token = &token;
    struct token_grant grant = kit_grant("alice");
    grant.scopes = scopes;
    hub_frame(k->hub, c, &f, &grant, k->now_ms);
    kit_turn(k);
}

static void a_token_that_allows_less(void **state)
{
    struct kit *k = *state;
    show_token(k, 1, TOKEN_SCOPE_ALL);
    say_expect(k, "1: welcome acme/alice/laptop re 9\n");
    show_token(k, 1, ALL_BUT(TOKEN_SCOPE_LEAD));
    say_expect(k, "1: close 4101 the new token allows something else: connect "
                  "again with it\n");
}

/* Under the first token, the tab was an observer. It keeps its session and may
 * lead now. */
static void a_token_that_allows_more(void **state)
{
    struct kit *k = *state;
    k->allowed = ALL_BUT(TOKEN_SCOPE_LEAD);
    const hub_conn c = kit_hello(k, &phone);
    kit_wait(k, 100);
    say_forget(k);
    show_token(k, c, TOKEN_SCOPE_ALL);
    say_expect(k, "2: close 4101 the new token allows something else: connect "
                  "again with it\n");
    k->allowed = 0;
    (void)kit_hello(k, &phone);
    kit_wait(k, 100);
    say_expect(k, "2: welcome acme/alice/phone\n"
                  "2: state tab 1 session 105 resumed\n"
                  "2: view whole phone(active) laptop(active), laptop leads\n"
                  "2: grant tab 1 device epoch 108 right 2475 echoes 1\n"
                  "2: view phone\n"
                  "1: view phone\n");
}

int main(void)
{
#define FLOW(f) cmocka_unit_test_setup_teardown(f, set_up, say_tear_down)
    const struct CMUnitTest tests[] = {
        FLOW(without_session),
        FLOW(without_lead),
        FLOW(without_lead_any_more),
        FLOW(without_send_and_claim),
        FLOW(without_presence),
        FLOW(without_read),
        FLOW(without_both),
        FLOW(a_token_that_allows_less),
        FLOW(a_token_that_allows_more),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
