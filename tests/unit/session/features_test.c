/* features_test.c - an app's own capabilities are kept, shown, and weigh in
 * elections. */
#include "domain/feature.h"
#include "session/views.h"
#include "tests/unit/assert_stub.h"
#include "tests/unit/session/election_rig.h"

#define ALICE "acme/alice"

static void weigh_print(struct rig *g, int32_t points)
{
    Pb__Policy policy = PB__POLICY__INIT;
    Pb__FeatureWeight weight = PB__FEATURE_WEIGHT__INIT;
    Pb__FeatureWeight *list[] = {&weight};
    weight.name = "print";
    weight.weight = points;
    policy.feature_weights = list;
    policy.n_feature_weights = 1;
    (void)rig_policy(g, "acme", &policy);
}

static void test_a_feature_wins_the_baton(void **state)
{
    (void)state;
    struct rig *g = rig_new();
    (void)rig_open(g, ALICE "/laptop/a", 0);
    const uint64_t desk = rig_open(g, ALICE "/desk/b", 0);
    (void)rig_features(g, desk, (char *[]){"scan", "print"}, 2);
    assert_true(features_have(g->k.out->events[0].features, "scan"));
    assert_int_equal(rig_session(g, desk).score, 0);

    weigh_print(g, 400);
    (void)rig_due(g);
    rig_restart(g);
    assert_int_equal(rig_session(g, desk).score, 400);
    assert_true(features_have(rig_session(g, desk).features, "print"));
    (void)rig_after(g, POLICY_MIN_TENURE_MS);
    assert_int_equal(rig_scope(g, ALICE).offer_to, desk);

    (void)rig_features(g, desk, (char *[]){"scan", "print"}, 2);
    assert_int_equal(g->k.out->events_n, 0);
    (void)rig_features(g, desk, NULL, 0);
    assert_int_equal(rig_session(g, desk).score, 0);
    (void)rig_features(g, desk, (char *[]){"print"}, 1);
    assert_int_equal(rig_session(g, desk).score, 400);
    assert_int_equal(rig_close(g, desk, "")->status, BATON_OK);
    rig_free(g);
}

static void test_wrong_features_are_refused(void **state)
{
    (void)state;
    char name[] = "a234567890123456789012345678901b";
    char *wrong[][4] = {
        {"", "b", "c", "d"},
        {"two words", "b", "c", "d"},
        {"a", "b", "c", "a"},
        {"a2345678901234567890123456789012x", "b", "c", "d"},
        {name, name + 1, "b234567890123456789012345678901b",
         "c234567890123456789012345678901b"},
    };
    struct rig *g = rig_new();
    const uint64_t a = rig_open(g, ALICE "/laptop/a", 0);
    for (size_t i = 0; i < countof(wrong); i++) {
        rig_refused(rig_features(g, a, wrong[i], 4), BATON_INVALID,
                    REASON_FEATURES);
    }
    assert_int_equal(rig_features(g, a, wrong[4], 3)->status, BATON_OK);
    weigh_print(g, 1001);
    rig_refused(&g->k.out->reply, BATON_INVALID, REASON_POLICY_FEATURES);
    rig_free(g);
}

/* An older leader logs fields that it doesn't know, and its nodes ignore
 * them. */
static void test_older_commands_have_no_features(void **state)
{
    (void)state;
    struct rig *g = rig_new();
    g->k.version = COMMAND_VERSION_IDLE - 1;
    const uint64_t a = rig_open(g, ALICE "/laptop/a", 0);
    assert_int_equal(rig_features(g, a, (char *[]){"print", "?"}, 2)->status,
                     BATON_OK);
    assert_int_equal(rig_session(g, a).features.n, 0);
    rig_free(g);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_a_feature_wins_the_baton),
        cmocka_unit_test(test_wrong_features_are_refused),
        cmocka_unit_test(test_older_commands_have_no_features),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
