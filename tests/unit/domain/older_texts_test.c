/* older_texts_test.c - tests that codes decide, and that the words which older
 * releases send and look for stay the same. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "domain/older_texts.h"
#include "proto/codec.h"
#include "tests/unit/assert_stub.h"

#define KIND(name) PB__ALARM_KIND__ALARM_##name

static void the_words_stay(void **state)
{
    (void)state;
    assert_string_equal(
        SAYS_QUOTA,
        "a namespace uses over four fifths of a quota or of its share; run "
        "baton namespaces, and raise the quota or the cluster's limit");
    assert_string_equal(SAYS_SNAPSHOT, "taking a snapshot");
    assert_string_equal(SAYS_TWO_LEADERS, "two leaders in one term");
    assert_string_equal(SAYS_STALE_LEADER, "deposed leader");
    assert_string_equal(SAYS_SETTINGS_DIFFER, "settings differ");
    assert_string_equal(SAYS_NOT_FOUNDED, "no cluster was founded");
    assert_string_equal(SAYS_STATE_UNDECIDED, "no majority can tell");
    assert_string_equal(SAYS_STATE_DIFFERS, "state differs");
    assert_string_equal(SAYS_QUARANTINED, "keeps out of the cluster");
    assert_string_equal(SAYS_OTHER_CLUSTER, "this node is of cluster ");
}

static void an_older_nodes_text_gives_the_kind(void **state)
{
    (void)state;
    static struct {
        char text[160];
        Pb__AlarmKind kind;
    } cases[] = {
        {SAYS_QUOTA, KIND(QUOTA)},
        {"two leaders in one term (node 2, term 3)", KIND(TWO_LEADERS)},
        {"a deposed leader is still sending", KIND(STALE_LEADER)},
        {"settings differ: node 2 has election-ms=7", KIND(SETTINGS_DIFFER)},
        {"no cluster was founded yet", KIND(NOT_FOUNDED)},
        {"node 2 keeps out of the cluster", KIND(QUARANTINED)},
        {"state differs: node 2 is no longer counted", KIND(QUARANTINED)},
        {"state differs: no majority can tell yet", KIND(STATE_UNDECIDED)},
        {"compatible-with has no effect", KIND(OTHER)},
        {"", KIND(OTHER)},
    };
    for (size_t i = 0; i < countof(cases); i++) {
        char *text = cases[i].text;
        const Pb__StatusResult status = {.alarms = &text, .n_alarms = 1};
        const Pb__Outlook outlook = {.alarms = &text, .n_alarms = 1};
        assert_int_equal(alarm_kind_in_status(&status, 0), cases[i].kind);
        assert_int_equal(alarm_kind_in_outlook(&outlook, 0), cases[i].kind);
    }
}

static void a_kind_that_was_sent_overrides_the_text(void **state)
{
    (void)state;
    char *texts[] = {(char *)SAYS_QUOTA, (char *)"in other words"};
    Pb__AlarmKind kinds[] = {KIND(OTHER), KIND(QUOTA)};
    Pb__StatusResult sent = PB__STATUS_RESULT__INIT;
    sent.alarms = texts;
    sent.n_alarms = countof(texts);
    sent.alarm_kinds = kinds;
    sent.n_alarm_kinds = countof(kinds);
    uint8_t wire[512];
    const size_t n = codec_encode(&sent.base, wire, sizeof wire);

    alignas(max_align_t) uint8_t memory[4096];
    struct arena arena;
    arena_init(&arena, memory, sizeof memory);
    const Pb__StatusResult *status = (const Pb__StatusResult *)codec_decode(
        &pb__status_result__descriptor, (struct bytes){wire, n}, &arena);
    assert_non_null(status);
    assert_int_equal(alarm_kind_in_status(status, 0), KIND(OTHER));
    assert_int_equal(alarm_kind_in_status(status, 1), KIND(QUOTA));
}

static void a_flag_or_an_older_note_shows_a_snapshot(void **state)
{
    (void)state;
    Pb__MemberState member = PB__MEMBER_STATE__INIT;
    assert_false(member_receives_snapshot(&member));
    member.receives_snapshot = true;
    assert_true(member_receives_snapshot(&member));
    member.receives_snapshot = false;
    member.note = (char *)"taking a snapshot";
    assert_true(member_receives_snapshot(&member));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_words_stay),
        cmocka_unit_test(an_older_nodes_text_gives_the_kind),
        cmocka_unit_test(a_kind_that_was_sent_overrides_the_text),
        cmocka_unit_test(a_flag_or_an_older_note_shows_a_snapshot),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
