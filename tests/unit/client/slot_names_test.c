/* slot_names_test.c - pins the names of slots. Programs and relays of different
 * releases share a pool only while these stay the same. Each hash is the start
 * of `printf FIRST/SECOND | sha256sum`. */
#include "client/names/slot_names.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

#include "tests/unit/assert_stub.h"

static void programs_and_relays_agree(void **state)
{
    (void)state;
    static const struct {
        const char *user;
        const char *pool;
        uint32_t slot;
        const char *at_relay; /* the slot's name, as a page sends it */
        const char *group;
    } rows[] = {
        {"video", NULL, 3, "slots/3", "#slot-607a3317c71c637de064ce4ff41a4059"},
        {"alice", "uploads", 0, "uploads/0",
         "#slot-50cee3b3be7a35c0999db53c08610b1a"},
        {"zo\xc3\xab", "a/b", 255, "a/b/255",
         "#slot-920af7c21c45b2bc4731e5b4ee17f9eb"},
    };
    for (size_t i = 0; i < countof(rows); i++) {
        const struct baton_pool pool = {.namespace_name = "jobs",
                                        .group = rows[i].user,
                                        .name = rows[i].pool};
        const char *const pair[] = {rows[i].user, rows[i].at_relay};
        char group[BATON_SLOT_GROUP_BYTES];
        struct baton_scope scope;
        assert_int_equal(baton_slot_scope(&pool, rows[i].slot, group, &scope),
                         BATON_OK);
        assert_string_equal(scope.group, rows[i].group);
        assert_string_equal(scope.device, "slot");
        slot_names_hash(SLOT_GROUP_PREFIX, pair, group);
        assert_string_equal(group, rows[i].group);
        assert_true(slot_names_is_group(group));
    }
}

static void a_contenders_tab_is_no_group(void **state)
{
    (void)state;
    char tab[BATON_SLOT_GROUP_BYTES];
    slot_names_hash("#", (const char *[]){"laptop", "mail"}, tab);
    assert_string_equal(tab, "#95733255c0dc6e5e1649120397480b14");
    assert_false(slot_names_is_group(tab));
    assert_false(slot_names_is_group("#slot-1"));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(programs_and_relays_agree),
        cmocka_unit_test(a_contenders_tab_is_no_group),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
