/* election_idle_test.c - a session without work for a scope doesn't keep the
 * baton from one that has work. */
#include "session/views.h"
#include "tests/unit/assert_stub.h"
#include "tests/unit/session/election_rig.h"

#define LAPTOP "acme/alice/laptop"
#define PHONE  "acme/alice/phone"
#define ALICE  "acme/alice"

enum work {
    FOR_DEVICE = 1,
    FOR_GROUP = 2,
    FOR_BOTH = 3,
};

static uint64_t open_for(struct rig *g, const char *path, enum work work,
                         int32_t priority)
{
    struct rig_caps caps = {.n = 0};
    rig_cap(&caps, CAP_PRIORITY, priority);
    rig_cap(&caps, CAP_IDLE_DEVICE, (work & FOR_DEVICE) == 0);
    rig_cap(&caps, CAP_IDLE_GROUP, (work & FOR_GROUP) == 0);
    return rig_open_caps(g, path, &caps, false);
}

static const struct event *last_grant(const struct rig *g)
{
    for (uint32_t i = g->k.out->events_n; i-- > 0;) {
        if (g->k.out->events[i].kind == EVENT_GRANTED) {
            return &g->k.out->events[i];
        }
    }
    fail_msg("no grant in: %s", g->text);
    return NULL;
}

static void test_two_tabs_of_a_device_lead_one_scope_each(void **state)
{
    (void)state;
    struct rig *g = rig_new();
    const uint64_t a = open_for(g, LAPTOP "/a", FOR_DEVICE, 100);
    assert_int_equal(rig_holder(g, ALICE), a);
    assert_true(last_grant(g)->idle);
    const uint64_t device_epoch = rig_scope(g, LAPTOP).epoch;

    const uint64_t b = open_for(g, LAPTOP "/b", FOR_GROUP, -100);
    assert_int_equal(rig_holder(g, ALICE), b);
    assert_false(last_grant(g)->idle);
    assert_int_equal(rig_holder(g, LAPTOP), a);
    assert_int_equal(rig_scope(g, LAPTOP).epoch, device_epoch);

    assert_int_equal(rig_after(g, 100000), 0);
    (void)rig_close(g, b, "");
    assert_int_equal(rig_holder(g, ALICE), a);
    rig_free(g);
}

static void test_an_idle_device_gives_way_at_once(void **state)
{
    (void)state;
    struct rig *g = rig_new();
    (void)open_for(g, LAPTOP "/a", FOR_DEVICE, 100);
    const uint64_t p = open_for(g, PHONE "/p", FOR_BOTH, -100);
    assert_int_equal(rig_holder(g, ALICE), p);
    assert_int_equal(last_grant(g)->reason, GRANT_IDLE);
    /* Neither its score nor a request brings the baton back. */
    assert_int_equal(rig_after(g, 100000), 0);
    assert_int_equal(rig_handoff(g, ALICE, 0, 0)->reason, REASON_NO_SUCCESSOR);
    assert_int_equal(rig_demote(g, ALICE, 0)->reason, REASON_NO_SUCCESSOR);
    rig_free(g);
}

/* The tab would lose the group without a hand-off otherwise. */
static void test_losing_the_device_for_idleness_keeps_the_group(void **state)
{
    (void)state;
    struct rig *g = rig_new();
    const uint64_t a = open_for(g, LAPTOP "/a", FOR_GROUP, 0);
    const uint64_t epoch = rig_scope(g, ALICE).epoch;
    const uint64_t b = open_for(g, LAPTOP "/b", FOR_BOTH, 100);
    assert_int_equal(rig_holder(g, LAPTOP), b);
    assert_int_equal(rig_holder(g, ALICE), a);
    assert_int_equal(rig_scope(g, ALICE).epoch, epoch);

    (void)rig_close(g, a, "cursor");
    assert_int_equal(rig_holder(g, ALICE), b);
    assert_int_equal(last_grant(g)->state_bytes, 6);
    rig_free(g);
}

static void test_work_begins_under_a_new_epoch_with_the_state(void **state)
{
    (void)state;
    struct rig *g = rig_new();
    const uint64_t a = open_for(g, LAPTOP "/a", FOR_BOTH, 0);
    const uint64_t p = open_for(g, PHONE "/p", FOR_DEVICE, 0);
    (void)rig_close(g, a, "cursor");
    assert_int_equal(rig_holder(g, ALICE), p);
    assert_int_equal(last_grant(g)->state_bytes, 0);
    const uint64_t idle_epoch = rig_scope(g, ALICE).epoch;

    (void)rig_update(g, p, CAP_IDLE_GROUP, 0);
    assert_int_equal(last_grant(g)->session, p);
    assert_true(last_grant(g)->epoch > idle_epoch);
    assert_false(last_grant(g)->idle);
    assert_int_equal(rig_session(g, p).group_state_bytes, 6);
    rig_free(g);
}

static void test_the_state_skips_an_idle_tab_of_the_device(void **state)
{
    (void)state;
    struct rig *g = rig_new();
    const uint64_t a = open_for(g, LAPTOP "/a", FOR_BOTH, 0);
    (void)open_for(g, LAPTOP "/b", FOR_DEVICE, 0);
    const uint64_t p = open_for(g, PHONE "/p", FOR_BOTH, 0);
    (void)rig_close(g, a, "cursor");
    assert_int_equal(rig_holder(g, ALICE), p);
    assert_int_equal(rig_session(g, p).group_state_bytes, 6);
    rig_free(g);
}

static void test_the_state_skips_a_detached_leader_tab(void **state)
{
    (void)state;
    struct rig *g = rig_new();
    const uint64_t a = open_for(g, LAPTOP "/a", FOR_GROUP, 0);
    const uint64_t p = open_for(g, PHONE "/p", FOR_BOTH, 0);
    const uint64_t lease = g->lease;
    (void)rig_lease(g);
    (void)open_for(g, LAPTOP "/b", FOR_BOTH, 0);
    rig_close_lease(g, true);
    g->lease = lease;
    (void)rig_close(g, a, "cursor");
    assert_int_equal(rig_holder(g, ALICE), p);
    assert_int_equal(rig_session(g, p).group_state_bytes, 6);
    rig_free(g);
}

/* A tab that yields its device stops all work, so it needs a new grant. */
static void test_a_tab_that_yields_its_device_leads_the_group_anew(void **state)
{
    (void)state;
    struct rig *g = rig_new();
    const uint64_t a = open_for(g, LAPTOP "/a", FOR_BOTH, 0);
    const uint64_t b = open_for(g, LAPTOP "/b", FOR_DEVICE, 0);
    (void)rig_handoff(g, LAPTOP, b, 0);
    (void)rig_answer(g, LAPTOP, b, true);
    (void)rig_yield(g, LAPTOP, a, "cursor");
    assert_int_equal(rig_holder(g, LAPTOP), b);
    assert_int_equal(rig_holder(g, ALICE), a);
    assert_int_equal(rig_scope(g, ALICE).epoch, g->k.index);
    assert_int_equal(rig_session(g, a).group_state_bytes, 6);
    rig_free(g);
}

static void test_a_handoff_to_a_device_reaches_its_delegate(void **state)
{
    (void)state;
    struct rig *g = rig_new();
    (void)open_for(g, LAPTOP "/a", FOR_BOTH, 0);
    const uint64_t p = open_for(g, PHONE "/p", FOR_DEVICE, 0);
    const uint64_t q = open_for(g, PHONE "/q", FOR_GROUP, 0);
    assert_int_equal(rig_handoff(g, ALICE, p, 0)->status, BATON_OK);
    assert_int_equal(rig_scope(g, ALICE).offer_to, q);
    rig_free(g);
}

static void test_a_demoted_delegate_gives_way(void **state)
{
    (void)state;
    struct rig *g = rig_new();
    const uint64_t a = open_for(g, LAPTOP "/a", FOR_DEVICE, 0);
    (void)open_for(g, LAPTOP "/b", FOR_GROUP, 0);
    const uint64_t c = open_for(g, LAPTOP "/c", FOR_GROUP, 0);
    assert_int_equal(rig_demote(g, ALICE, 0)->id, c);
    assert_int_equal(rig_holder(g, LAPTOP), a);
    rig_free(g);
}

static void test_delegate_and_idleness_survive_a_restart(void **state)
{
    (void)state;
    struct rig *g = rig_new();
    const uint64_t a = open_for(g, LAPTOP "/a", FOR_GROUP, 0);
    (void)open_for(g, LAPTOP "/b", FOR_BOTH, 0);
    const uint64_t p = open_for(g, PHONE "/p", FOR_GROUP, 0);
    rig_restart(g);
    assert_int_equal(rig_holder(g, ALICE), a);
    (void)rig_update(g, p, CAP_IDLE_DEVICE, 0);
    assert_int_equal(rig_scope(g, PHONE).epoch, g->k.index);
    rig_free(g);
}

/* One lease has the laptop's leader tab, and the phone's delegate, which is in
 * a cooldown. The laptop keeps the group, and the phone becomes a candidate. */
static void test_a_sweep_that_spares_the_delegate_finds_a_backup(void **state)
{
    (void)state;
    struct rig *g = rig_new();
    const uint64_t lasting = g->lease;
    const uint64_t ending = rig_lease(g);
    (void)open_for(g, LAPTOP "/a", FOR_DEVICE, 0);
    g->lease = lasting;
    const uint64_t b = open_for(g, LAPTOP "/b", FOR_GROUP, 0);
    const uint64_t q = open_for(g, PHONE "/q", FOR_DEVICE, 0);
    g->lease = ending;
    const uint64_t p = open_for(g, PHONE "/p", FOR_GROUP, 0);
    assert_int_equal(rig_handoff(g, ALICE, p, 0)->status, BATON_OK);
    assert_int_equal(rig_answer(g, ALICE, p, false)->status, BATON_OK);
    assert_int_equal(rig_scope(g, ALICE).backup, 0);

    rig_close_lease(g, false);
    assert_int_equal(rig_holder(g, ALICE), b);
    assert_int_equal(rig_scope(g, ALICE).backup, q);
    rig_free(g);
}

static void test_older_commands_refuse_the_keys(void **state)
{
    (void)state;
    struct rig *g = rig_new();
    g->k.version = COMMAND_VERSION_IDLE - 1;
    const uint64_t a = rig_open(g, LAPTOP "/a", 0);
    const struct reply *reply = rig_update(g, a, CAP_IDLE_GROUP, 1);
    assert_int_equal(reply->status, BATON_INVALID);
    assert_int_equal(reply->reason, REASON_CAPABILITY_KEY);
    rig_free(g);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_two_tabs_of_a_device_lead_one_scope_each),
        cmocka_unit_test(test_an_idle_device_gives_way_at_once),
        cmocka_unit_test(test_losing_the_device_for_idleness_keeps_the_group),
        cmocka_unit_test(test_work_begins_under_a_new_epoch_with_the_state),
        cmocka_unit_test(test_the_state_skips_a_detached_leader_tab),
        cmocka_unit_test(test_the_state_skips_an_idle_tab_of_the_device),
        cmocka_unit_test(
            test_a_tab_that_yields_its_device_leads_the_group_anew),
        cmocka_unit_test(test_a_handoff_to_a_device_reaches_its_delegate),
        cmocka_unit_test(test_a_demoted_delegate_gives_way),
        cmocka_unit_test(test_delegate_and_idleness_survive_a_restart),
        cmocka_unit_test(test_a_sweep_that_spares_the_delegate_finds_a_backup),
        cmocka_unit_test(test_older_commands_refuse_the_keys),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
