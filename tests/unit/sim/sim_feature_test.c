/* sim_feature_test.c - tests sim/chaos/feature.h and subject.h: what a range of
 * seeds contains, wherever it begins. */
#include "sim/chaos/feature.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "sim/chaos/subject.h"
#include "sim/report/mix.h"
#include "sim/scenario/scenario.h"
#include "sim/scenario/scenario_write.h"

/* Sums up the worlds of `n` seeds, from a start that depends on `range`. */
static struct world_mix mix_of(uint64_t range, uint32_t n)
{
    struct world_mix mix = {0};
    for (uint32_t i = 1; i <= n; i++) {
        struct sim_options o;
        subject_draw(range * 987654321 + i, &o);
        mix_add(&mix, &o, 0);
    }
    return mix;
}

static void test_short_ranges_contain_everything(void **state)
{
    (void)state;
    for (uint32_t range = 0; range < 1000; range++) {
        const struct world_mix mix = mix_of(range, 100);
        for (enum sim_subject s = 0; s < SIM_SUBJECTS_N; s++) {
            assert_true(mix.subject_seeds[s] > 0);
        }
        for (enum sim_feature f = 0; f < FEATURES_N; f++) {
            if (mix.feature_seeds[f] == 0) {
                fail_msg("range %u lacks %s", range, feature_name(f));
            }
        }
    }
}

static void test_every_pair_meets(void **state)
{
    (void)state;
    for (uint32_t range = 0; range < 50; range++) {
        const struct world_mix mix = mix_of(range, 2000);
        for (enum sim_feature f = 0; f < FEATURES_N; f++) {
            assert_int_equal(mix.met[f], FEATURE_BIT(FEATURES_N) - 1);
        }
    }
}

/* Otherwise a failing seed couldn't be shrunk. */
static void test_every_world_is_a_valid_scenario(void **state)
{
    (void)state;
    static struct scenario scenario;
    for (uint64_t seed = 1; seed <= 2000; seed++) {
        struct sim_options o;
        char text[2048];
        char error[600] = "";
        subject_draw(seed, &o);
        scenario_write_options(&o, text, sizeof text);
        if (!scenario_parse("x", text, &scenario, error, sizeof error)) {
            fail_msg("%s\n%s", error, text);
        }
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_short_ranges_contain_everything),
        cmocka_unit_test(test_every_pair_meets),
        cmocka_unit_test(test_every_world_is_a_valid_scenario),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
