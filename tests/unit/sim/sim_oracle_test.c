/* sim_oracle_test.c - tests rules that no mutant breaks, because another rule
 * always detects the bug first (sim/rules/oracle.h). In a healthy cluster, each
 * test shows the rule a forged event, and the rule must report it. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>

#include <cmocka.h>

#include "sim/rules/oracle.h"
#include "sim/rules/raft_seen.h"
#include "sim/rules/session_seen.h"
#include "sim/scenario/scenario.h"
#include "sim/world/client.h"

static struct sim_world *world_begin(void)
{
    static struct scenario defaults;
    char error[200];
    assert_true(scenario_parse("x", "", &defaults, error, sizeof error));
    struct sim_world *w = sim_world_new(&defaults.options);
    for (raft_id id = 1; id <= w->nodes_n; id++) {
        assert_true(sim_node_start(&w->nodes[id]));
    }
    for (uint32_t i = 0; i < w->clients_n; i++) {
        assert_true(sim_client_start(w->clients[i]));
    }
    assert_true(sim_world_run(w, 10 * SIM_S));
    return w;
}

static void world_end(struct sim_world *w, const char *invariant)
{
    assert_string_equal(w->failure.invariant, invariant);
    assert_int_equal(w->failure.verdict, SIM_UNSAFE);
    sim_world_free(w);
}

/* Returns a tab that leads its device. */
static struct sim_tab *leading_tab(struct sim_world *w, struct sim_client **out)
{
    for (uint32_t i = 0; i < w->clients_n * SIM_TABS_MAX; i++) {
        struct sim_client *c = w->clients[i / SIM_TABS_MAX];
        struct sim_tab *tab = &c->tabs[i % SIM_TABS_MAX];
        if (tab->used && tab->beliefs[0].leads) {
            *out = c;
            return tab;
        }
    }
    fail_msg("nobody leads anything");
    return NULL;
}

/* S3: a client writes under a forged epoch, higher than any granted one.
 * Usually, S10 would already see how the client got it. */
static void test_write_under_forged_epoch(void **state)
{
    (void)state;
    struct sim_world *w = world_begin();
    struct sim_client *c = NULL;
    struct sim_tab *tab = leading_tab(w, &c);
    const uint64_t epoch = tab->beliefs[0].epoch;
    tab->beliefs[0].epoch = epoch + 1000000;
    oracle_write(c, tab, false);
    tab->beliefs[0].epoch = epoch;
    assert_false(sim_world_run(w, w->now_us + SIM_S));
    world_end(w, "S3");
}

/* S9: a device is granted to a session that was never opened. Usually, the
 * registry's assertions stop that. */
static void test_granted_to_an_unknown_session(void **state)
{
    (void)state;
    struct sim_world *w = world_begin();
    struct sim_client *c = NULL;
    const struct sim_tab *tab = leading_tab(w, &c);
    const struct reign now = scope_seen_now(
        scope_seen_at(w->sessions, tab->group, tab->device, false));
    char group[16];
    char device[16];
    (void)snprintf(group, sizeof group, "g%u", tab->group);
    (void)snprintf(device, sizeof device, "d%u", tab->device);
    Pb__Event event = PB__EVENT__INIT;
    event.kind = PB__EVENT_KIND__GRANTED;
    event.namespace_ = (char *)(uintptr_t)"ns";
    event.group = group;
    event.device = device;
    event.revision = w->sessions->revision + 1;
    event.epoch = event.revision;
    event.session = event.revision;
    event.previous_session = now.session;
    event.previous_epoch = now.epoch;
    event.reason = PB__GRANT_REASON__GRANT_FIRST;
    Pb__Event *events[] = {&event};
    Pb__EventBatch batch = PB__EVENT_BATCH__INIT;
    batch.revision = event.revision;
    batch.events = events;
    batch.n_events = 1;
    uint8_t bytes[512];
    const size_t n = codec_encode(&batch.base, bytes, sizeof bytes);
    assert_true(n > 0);
    oracle_events(sim_world_leader(w), event.revision,
                  (struct bytes){bytes, n});
    world_end(w, "S9");
}

/* R7: a follower is about to commit another entry than the committed one. */
static void test_commits_another_entry(void **state)
{
    (void)state;
    struct sim_world *w = world_begin();
    const struct sim_node *leader = sim_world_leader(w);
    assert_non_null(leader);
    const raft_id late = leader->id % w->nodes_n + 1;
    const raft_index before = oracle_committed(w);
    sim_net_cut(w->net, leader->id, late, true);
    while (oracle_committed(w) < before + 10) {
        assert_true(sim_world_run(w, w->now_us + 10 * SIM_MS));
    }
    w->raft->committed[oracle_committed(w) - 1].chain ^= 1;
    sim_net_cut(w->net, leader->id, late, false);
    assert_false(sim_world_run(w, w->now_us + 10 * SIM_S));
    world_end(w, "R7");
}

/* R18: a follower without contact to its leader gets another entry for an index
 * and term that the leader has used. Usually, R20 or R4 detects a reused term
 * first. */
static void test_payload_changed(void **state)
{
    (void)state;
    struct sim_world *w = world_begin();
    const struct sim_node *leader = sim_world_leader(w);
    assert_non_null(leader);
    struct sim_node *n = &w->nodes[leader->id % w->nodes_n + 1];
    const struct shadow *log = &raft_seen_of(n)->log;
    const struct shadow *whole = &raft_seen_of(leader)->log;
    sim_net_cut(w->net, leader->id, n->id, true);
    while (whole->base + whole->n <= log->base + log->n) {
        assert_true(sim_world_run(w, w->now_us + 10 * SIM_MS));
    }
    static const uint8_t other[] = {1, 2, 3};
    struct store_entry e = {.index = log->base + log->n + 1,
                            .term = raft_term_now(node_raft(leader->real)),
                            .kind = RAFT_NORMAL,
                            .time_ms = 1,
                            .data = {other, sizeof other}};
    e.chain = store_chain(log->entries[log->n - 1].chain, &e);
    store_append(n->store, &e);
    world_end(w, "R18");
}

/* S17: two nodes applied the same entries and have different states. No
 * checkpoint would reveal it. */
static void test_other_state_in_the_end(void **state)
{
    (void)state;
    struct sim_world *w = world_begin();
    const struct sim_node *leader = sim_world_leader(w);
    assert_non_null(leader);
    const raft_index applied = node_applied(leader->real);
    assert_int_equal(facts_first(&w->raft->hashes, applied, 1), 1);
    oracle_states_end(w);
    world_end(w, "S17");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_write_under_forged_epoch),
        cmocka_unit_test(test_granted_to_an_unknown_session),
        cmocka_unit_test(test_commits_another_entry),
        cmocka_unit_test(test_payload_changed),
        cmocka_unit_test(test_other_state_in_the_end),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
