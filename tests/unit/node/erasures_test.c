/* erasures_test.c - an erasure reaches its own group's events and no others,
 * even if their hashes or the heads of their digests are equal. */
#include "node/events/erasures.h"

#include <setjmp.h>
#include <stdarg.h>
#include <string.h>

#include <cmocka.h>

#include "proto/codec.h"
#include "session/shared/digest.h"
#include "tests/unit/assert_stub.h"

/* These two have the same hash. */
#define OWN   "games4027", "_-3s__f_"
#define OTHER "shop", "ulaap4ac"

static struct erasures list;
static uint8_t room[ERASURES_NOTE_BYTES];

static Pb__Event event_of(const char *namespace_name, const char *group)
{
    Pb__Event e = PB__EVENT__INIT;
    e.kind = PB__EVENT_KIND__SESSION_OPENED;
    e.namespace_ = (char *)namespace_name;
    e.group = (char *)group;
    return e;
}

static struct short_digest digest_of(const char *namespace_name,
                                     const char *group)
{
    return digest_short(codec_text(namespace_name), codec_text(group));
}

/* `twin`: the record has a parent, as since version 6. */
static void forget(const char *namespace_name, const char *group,
                   uint64_t revision, bool twin)
{
    Pb__Event e = event_of(namespace_name, group);
    e.kind = PB__EVENT_KIND__GROUP_FORGOTTEN;
    e.revision = revision;
    e.parent = twin ? digest_of(namespace_name, group).head : 0;
    erasures_add(&list, &e);
}

static bool erases(Pb__Event e, uint64_t revision)
{
    Pb__Event *events[] = {&e};
    Pb__EventBatch batch = PB__EVENT_BATCH__INIT;
    batch.revision = revision;
    batch.n_events = 1;
    batch.events = events;
    return erasures_apply(&list, &batch) && erasures_is_erased(&e);
}

static void restart(bool checked)
{
    const struct bytes note = erasures_note(&list, checked, room);
    assert_int_equal(erasures_load(&list, note), checked);
}

static int clear(void **state)
{
    (void)state;
    erasures_remove(&list, UINT64_MAX);
    return 0;
}

static void equal_hashes_stay_apart(void **state)
{
    (void)state;
    forget(OWN, 10, true);
    for (int i = 0; i < 3; i++) {
        assert_true(erases(event_of(OWN), 10));
        assert_false(erases(event_of(OWN), 11));
        assert_false(erases(event_of(OTHER), 10));
        restart(i != 1);
    }
    (void)clear(NULL);
    forget(OWN, 10, true);
    forget(OTHER, 20, true);
    for (int i = 0; i < 3; i++) {
        assert_true(erases(event_of(OWN), 10));
        assert_false(erases(event_of(OWN), 15));
        assert_true(erases(event_of(OTHER), 15));
        restart(i == 0);
    }
}

static void the_head_of_a_parent_is_not_enough(void **state)
{
    const struct short_digest d = digest_of("acme", "alice");
    const struct {
        const char *namespace_name;
        uint64_t rest;
        bool erased;
    } rows[] = {
        {"acme", d.rest, true},
        {"acme", d.rest + 1, false},
        {CLAIMS_NAMESPACE, d.rest, true},
        {CLAIMS_NAMESPACE, d.rest + 1, false},
        {"acme", 0, true},
        {"shop", 0, false},
        {CLAIMS_NAMESPACE, 0, true},
    };
    (void)state;
    forget("acme", "alice", 10, true);
    restart(true);
    for (size_t i = 0; i < countof(rows); i++) {
        Pb__Event e = event_of(rows[i].namespace_name, "#child");
        e.parent = d.head;
        e.parent_rest = rows[i].rest;
        assert_int_equal(erases(e, 10), rows[i].erased);
    }
}

/* Pairs of a key and a revision, in the order of keys, each key once. The
 * highest bit marks a parent. */
static void a_note_without_checks_is_that_of_older_releases(void **state)
{
    uint64_t words[3][2];
    uint32_t parents_n = 0;
    (void)state;
    forget(OWN, 10, true);
    forget(OTHER, 20, false);
    forget("acme", "alice", 30, false);
    const struct bytes note = erasures_note(&list, false, room);
    assert_int_equal(note.n, sizeof words);
    memcpy(words, note.data, sizeof words);
    for (size_t i = 0; i < countof(words); i++) {
        const bool of_parent = words[i][1] == (1ull << 63 | 10);
        assert_true(i == 0 || words[i - 1][0] < words[i][0]);
        assert_true(of_parent ? words[i][0] == digest_of(OWN).head
                              : words[i][1] == 20 || words[i][1] == 30);
        parents_n += of_parent;
    }
    assert_int_equal(parents_n, 1);
    restart(false);
    assert_true(erases(event_of(OWN), 10));
    assert_true(erases(event_of(OTHER), 20));
    assert_true(erases(event_of("acme", "alice"), 30));
    assert_false(erases(event_of("acme", "bob"), 30));
}

/* Otherwise a watch that catches up would skip them, and load the state. */
static void settings_of_a_namespace_are_not_erased(void **state)
{
    Pb__Event e = event_of("acme", "");
    (void)state;
    assert_true(erasures_is_erased(&e));
    e.kind = PB__EVENT_KIND__POLICY_SET;
    assert_false(erasures_is_erased(&e));
    e.kind = PB__EVENT_KIND__LIMITS_SET;
    assert_false(erasures_is_erased(&e));
}

static Pb__Event of_device(const char *namespace_name, const char *group,
                           const char *device)
{
    Pb__Event e = event_of(namespace_name, group);
    e.device = (char *)device;
    return e;
}

static void a_member_leaves_the_history_of_rooms(void **state)
{
    const char *const hers = "al@ice@0123456789abcdef";
    (void)state;
    forget("acme", "al@ice", 10, true);
    for (int notes = 0; notes < 3; notes++) {
        assert_true(erases(of_device("acme", "baton-room:a", hers), 10));
        assert_false(erases(of_device("acme", "baton-room:a", hers), 11));
        assert_false(erases(of_device("shop", "baton-room:a", hers), 10));
        assert_false(erases(of_device("acme", "bob", hers), 10));
        assert_false(erases(
            of_device("acme", "baton-room:a", "al@0123456789abcdef"), 10));
        Pb__Event write = event_of("acme", "baton-room:a");
        write.sender = (char *)hers;
        assert_true(erases(write, 10));
        restart(notes == 0);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup(equal_hashes_stay_apart, clear),
        cmocka_unit_test_setup(a_member_leaves_the_history_of_rooms, clear),
        cmocka_unit_test(settings_of_a_namespace_are_not_erased),
        cmocka_unit_test_setup(the_head_of_a_parent_is_not_enough, clear),
        cmocka_unit_test_setup(a_note_without_checks_is_that_of_older_releases,
                               clear),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
