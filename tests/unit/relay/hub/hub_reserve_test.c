/* hub_reserve_test.c - tests reservations: which tab of a group gets a key, and
 * for how long. */
#include "relay/hub/hub.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "tests/unit/assert_stub.h"
#include "tests/unit/relay/hub/hub_news.h"
#include "tests/unit/relay/hub/hub_say.h"

static void claim_for(struct kit *k, hub_conn c, uint32_t tab, const char *key,
                      uint32_t ttl_ms)
{
    Pb__TabClaim claim = PB__TAB_CLAIM__INIT;
    claim.tab = tab;
    claim.key = (char *)key;
    claim.ttl_ms = ttl_ms;
    Pb__TabFrame f = PB__TAB_FRAME__INIT;
    f.op_case = PB__TAB_FRAME__OP_CLAIM;
    f.id = 5;
    f.claim = &claim;
    kit_send(k, c, &f);
    kit_turn(k);
}

static void claim(struct kit *k, hub_conn c, const char *key, uint32_t ttl_ms)
{
    claim_for(k, c, 1, key, ttl_ms);
}

static bool is_watched(const struct kit *k, const char *group)
{
    const struct kit_member *m = k->members;
    while (m != NULL && strcmp(m->group, group) != 0) {
        m = m->next;
    }
    return m != NULL;
}

static void one_device_gets_a_key(void **state)
{
    struct kit *k = *state;
    claim(k, 1, "notify:42", 1000);
    claim(k, 2, "notify:42", 1000);
    claim(k, 1, "notify:42", 1000);
    claim(k, 2, "notify/43", 1000);
    claim(k, 2, "", 1000);
    claim(k, 2, "a", 0);
    claim(k, 2, "a", 600001);
    say_expect(k, "1: claimed won for 1000 re 5\n"
                  "2: claimed lost for 1000 re 5\n"
                  "1: claimed won for 1000 re 5\n"
                  "2: claimed won for 1000 re 5\n"
                  "2: answer re 5 INVALID\n"
                  "2: answer re 5 INVALID\n"
                  "2: answer re 5 INVALID\n");
    kit_wait(k, 1100);
    say_forget(k);
    claim(k, 2, "notify:42", 1000);
    say_expect(k, "2: claimed won for 1000 re 5\n");
}

static void forgetting_a_user_ends_only_their_reservations(void **state)
{
    struct kit *k = *state;
    static const struct kit_hello other = {"bob", "tv", "app", 0};
    static const struct kit_hello next = {"alice", "tv", "app", 0};
    const hub_conn bob = kit_hello(k, &other);
    kit_wait(k, 100);
    claim(k, bob, "a", 60000);
    const uint64_t bobs = k->sessions[k->sessions_n - 1].id;
    claim(k, 1, "a", 60000);
    k->revision++;
    struct kit_news *n =
        kit_news_show(k, PB__EVENT_KIND__GROUP_FORGOTTEN, NULL);
    (void)snprintf(n->group, sizeof n->group, "alice");
    kit_wait(k, 100);
    const hub_conn c = kit_hello(k, &next);
    kit_wait(k, 100);
    say_forget(k);
    claim(k, c, "a", 1000);
    assert_non_null(strstr(((struct say *)k->arg)->text, "claimed won"));
    assert_true(kit_session(k, bobs)->open);
}

/* A cluster that isn't upgraded leaves the reservation to its relay, which gets
 * the Forget only while it watches the group. */
static void a_reservation_keeps_its_group_watched(void **state)
{
    struct kit *k = *state;
    static const struct kit_hello other = {"bob", "tv", "app", 0};
    const hub_conn bob = kit_hello(k, &other);
    kit_wait(k, 100);
    claim(k, bob, "a", 120000);
    hub_disconnect(k->hub, bob, k->now_ms);
    kit_wait(k, 100000);
    assert_true(is_watched(k, "bob"));
    kit_wait(k, 40000);
    assert_false(is_watched(k, "bob"));
}

/* The relay doesn't watch the namespace, and only its session's end shows. */
static void a_key_is_free_once_the_cluster_closed_it(void **state)
{
    struct kit *k = *state;
    claim(k, 1, "a", 60000);
    kit_close_unasked(k, k->sessions[k->sessions_n - 1].id);
    kit_wait(k, 100);
    say_forget(k);
    claim(k, 2, "a", 1000);
    say_expect(k, "2: claimed won for 1000 re 5\n");
}

static void one_tab_of_the_device_gets_it(void **state)
{
    struct kit *k = *state;
    kit_open_tab(k, 1, 2, "docs");
    kit_open_tab(k, 1, 3, "news");
    say_forget(k);
    claim_for(k, 1, 2, "a", 1000);
    claim_for(k, 1, 1, "a", 1000);
    claim_for(k, 1, 3, "a", 1000);
    claim_for(k, 1, 2, "a", 1000);
    claim_for(k, 1, 4, "a", 1000);
    say_expect(k, "1: claimed won for 1000 re 5\n"
                  "1: claimed lost for 1000 re 5\n"
                  "1: claimed lost for 1000 re 5\n"
                  "1: claimed won for 1000 re 5\n"
                  "1: answer re 5 NOT_FOUND\n");
}

static void without_a_tab_the_device_gets_it(void **state)
{
    struct kit *k = *state;
    claim_for(k, 1, 0, "a", 1000);
    claim_for(k, 2, 0, "a", 1000);
    claim_for(k, 1, 0, "a", 1000);
    claim_for(k, 1, 1, "a", 1000);
    say_expect(k, "1: claimed won for 1000 re 5\n"
                  "2: claimed lost for 1000 re 5\n"
                  "1: claimed won for 1000 re 5\n"
                  "1: claimed lost for 1000 re 5\n");
}

/* The connection ended before the answer, and the tab repeats its request on
 * another relay. */
static void a_tab_asks_again_elsewhere(void **state)
{
    struct kit *k = *state;
    kit_open_tab(k, 1, 2, "docs");
    claim_for(k, 1, 2, "a", 1000);
    const struct kit_session was = k->sessions[k->sessions_n - 1];
    kit_wait(k, 1100);
    struct kit_session *there =
        kit_session(k, kit_open_elsewhere(k, was.group, was.device, was.tab));
    memcpy(there->told, was.told, sizeof there->told);
    there->told_n = was.told_n;
    say_forget(k);
    claim_for(k, 1, 1, "a", 1000);
    claim_for(k, 1, 2, "a", 1000);
    claim_for(k, 2, 1, "a", 1000);
    say_expect(k, "1: claimed lost re 5\n"
                  "1: claimed won for 1000 re 5\n"
                  "2: claimed lost re 5\n");
    assert_true(kit_session(k, there->id)->open);
}

/* The tab repeats its request on the relay that opened the reservation without
 * learning of it. Its time counts from the opening. */
static void a_tab_asks_again_here(void **state)
{
    struct kit *k = *state;
    claim(k, 1, "a", 1000);
    const struct kit_session was = k->sessions[k->sessions_n - 1];
    kit_wait(k, 1100);
    struct kit_session *here =
        kit_session(k, kit_open_elsewhere(k, was.group, was.device, was.tab));
    here->lease = k->lease;
    memcpy(here->told, was.told, sizeof here->told);
    here->told_n = was.told_n;
    kit_wait(k, 400);
    say_forget(k);
    claim(k, 1, "a", 1000);
    kit_wait(k, 650);
    claim(k, 2, "a", 1000);
    say_expect(k, "1: claimed won for 600 re 5\n"
                  "2: claimed won for 1000 re 5\n");
}

static void asking_again_prolongs_nothing(void **state)
{
    struct kit *k = *state;
    claim(k, 1, "a", 1000);
    kit_wait(k, 900);
    claim(k, 1, "a", 1000);
    claim(k, 2, "a", 1000);
    kit_wait(k, 150);
    claim(k, 2, "a", 1000);
    say_expect(k, "1: claimed won for 1000 re 5\n"
                  "1: claimed won for 100 re 5\n"
                  "2: claimed lost for 100 re 5\n"
                  "2: claimed won for 1000 re 5\n");
}

/* The reservation has ended, but the relay couldn't tell the cluster. A
 * repeated request must not get the old session, which will close soon. */
static void a_claim_that_is_ending(void **state)
{
    struct kit *k = *state;
    claim(k, 1, "a", 1000);
    kit_wait(k, 950);
    k->away = true;
    kit_wait(k, 100);
    k->away = false;
    say_forget(k);
    claim(k, 1, "a", 1000);
    kit_wait(k, 300);
    claim(k, 2, "a", 1000);
    say_expect(k, "1: claimed lost re 5\n"
                  "2: claimed won for 1000 re 5\n");
}

/* If an answer is lost, the cluster may have made the reservation. Then it
 * belongs to the tab that requested it, and to no other. */
static void claims_without_answers(void **state)
{
    struct kit *k = *state;
    const struct say *said = k->arg;
    kit_open_tab(k, 1, 2, "docs");
    k->lost_permille = 500;
    uint32_t won = 0;
    for (char key[] = "a"; key[0] <= 'z'; key[0]++) {
        say_forget(k);
        claim_for(k, 1, 2, key, 60000);
        claim_for(k, 1, 1, key, 60000);
        kit_wait(k, 1000);
        const char *first = strstr(said->text, "won");
        assert_true(first == NULL || strstr(first + 1, "won") == NULL);
        won += first != NULL;
    }
    assert_in_range(won, 13, 26);
    k->lost_permille = 0;
}

/* The relay died and can't close the reservation. The key must still become
 * free after its time. */
static void a_key_of_a_dead_relay(void **state)
{
    struct kit *k = *state;
    claim(k, 1, "a", 1000);
    const struct kit_session was = k->sessions[k->sessions_n - 1];
    kit_wait(k, 1100);
    say_forget(k);
    struct kit_session *left =
        kit_session(k, kit_open_elsewhere(k, was.group, was.device, was.tab));
    memcpy(left->secret, was.secret, sizeof left->secret);
    memcpy(left->told, was.told, sizeof left->told);
    left->told_n = was.told_n;
    left->told[0].value = 512;
    kit_wait(k, 1000);
    claim(k, 2, "a", 1000);
    say_expect(k, "2: claimed lost re 5\n");
    kit_wait(k, 100);
    claim(k, 2, "a", 1000);
    say_expect(k, "2: claimed won for 1000 re 5\n");
}

int main(void)
{
#define FLOW(f)                                                                \
    cmocka_unit_test_setup_teardown(f, say_set_up_two, say_tear_down)
    const struct CMUnitTest tests[] = {
        FLOW(one_device_gets_a_key),
        FLOW(forgetting_a_user_ends_only_their_reservations),
        FLOW(a_reservation_keeps_its_group_watched),
        FLOW(a_key_is_free_once_the_cluster_closed_it),
        FLOW(one_tab_of_the_device_gets_it),
        FLOW(without_a_tab_the_device_gets_it),
        FLOW(a_tab_asks_again_elsewhere),
        FLOW(a_tab_asks_again_here),
        FLOW(asking_again_prolongs_nothing),
        FLOW(a_claim_that_is_ending),
        FLOW(claims_without_answers),
        FLOW(a_key_of_a_dead_relay),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
