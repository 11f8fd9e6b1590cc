/* sim_scenario_write_test.c - tests sim/scenario/scenario_write.h: each setting
 * of a scenario must be written, and read back with the same value. */
#include "sim/scenario/scenario_write.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "sim/scenario/scenario.h"

#define TEXT_BYTES 1024

static const struct {
    const char *name;
    const char *line;
} lines[] = {
    {"nodes", "nodes 5"},
    {"spares", "nodes 3 spares 2"},
    {"clients", "clients 7"},
    {"rate", "clients 4 rate 7"},
    {"tabs", "clients 4 tabs 7"},
    {"seeds", "seeds 7"},
    {"election", "set election 700ms"},
    {"heartbeat", "set heartbeat 70ms"},
    {"ttl", "set ttl 7s"},
    {"groups", "set groups 7"},
    {"devices", "set devices 7"},
    {"drift", "set drift 7ppm"},
    {"delay", "set delay 7us..8us"},
    {"disk", "set disk 7us..8us"},
    {"checkpoint", "set checkpoint 7"},
    {"keep", "set keep 7"},
    {"chunk", "set chunk 7"},
    {"lease-reads", "set lease-reads on"},
    {"queue", "set queue 70000"},
    {"events", "set events 7"},
    {"sessions", "set sessions 7"},
    {"changes", "set changes on"},
    {"inflight", "set inflight 7"},
    {"jitter", "set jitter off"},
    {"crowd", "set crowd 70"},
    {"choosy", "set choosy on"},
    {"commands", "set commands 3"},
    {"shared", "set shared 7"},
    {"tight", "set tight on"},
    {"idle", "set idle on"},
    {"features", "set features on"},
    {"namespaces", "set namespaces 2"},
    {"access", "set access 7s"},
    {"http", "set http 7"},
    {"quotas", "set quotas 7s"},
    {"memory", "set memory 7000000"},
    {"erasures", "set erasures on"},
    {"priorities", "set priorities on"},
    {"lasting", "set lasting on"},
    {"jobs", "set jobs on"},
    {"buffers", "set buffers 7"},
    {"refusals", "set refusals 7%"},
    {"disaster", "disaster recover"},
    {"relays", "relays 2"},
};

static void write_again(const char *text, char out[TEXT_BYTES])
{
    static struct scenario scenario;
    char error[600] = "";
    if (!scenario_parse("x", text, &scenario, error, sizeof error)) {
        fail_msg("%s", error);
    }
    scenario_write_options(&scenario.options, out, TEXT_BYTES);
}

static void test_each_setting_is_written(void **state)
{
    (void)state;
    char plain[TEXT_BYTES];
    char once[TEXT_BYTES];
    char twice[TEXT_BYTES];
    write_again("", plain);
    for (size_t i = 0; i < countof(lines); i++) {
        write_again(lines[i].line, once);
        if (strcmp(once, plain) == 0) {
            fail_msg("\"%s\" isn't told", lines[i].line);
        }
        write_again(once, twice);
        assert_string_equal(once, twice);
    }
}

static void test_names_however_they_are_typed(void **state)
{
    (void)state;
    static struct scenario scenario;
    char error[600] = "";
    const char *text = "at 1s name n1 as caf\u00e9\n"
                       "at 2s crash cafe\u0301\n";
    if (!scenario_parse("x", text, &scenario, error, sizeof error)) {
        fail_msg("%s", error);
    }
    assert_int_equal(scenario.names_n, 1);
    assert_string_equal(scenario.names[0], "caf\u00e9");
}

/* The parser lists all settings when it finds an unknown one. */
static void test_all_settings_are_looked_at(void **state)
{
    (void)state;
    static struct scenario scenario;
    char error[600] = "";
    assert_false(
        scenario_parse("x", "set zzzzzzzz 1", &scenario, error, sizeof error));
    char *rest = strchr(error, '(');
    assert_non_null(rest);
    uint32_t n = 0;
    for (char *word = strtok_r(rest + 1, ", )", &rest);
         word != NULL && strcmp(word, "found") != 0;
         word = strtok_r(NULL, ", )", &rest), n++) {
        size_t i = 0;
        while (i < countof(lines) && strcmp(lines[i].name, word) != 0) {
            i++;
        }
        if (i == countof(lines)) {
            fail_msg("nobody looks whether \"set %s\" is told", word);
        }
    }
    assert_true(n >= 18);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_each_setting_is_written),
        cmocka_unit_test(test_names_however_they_are_typed),
        cmocka_unit_test(test_all_settings_are_looked_at),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
