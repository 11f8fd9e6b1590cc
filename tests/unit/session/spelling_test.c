/* spelling_test.c - tests session/table/spelling.h: finding names that an older
 * version stored before names had a canonical form. The kit applies each entry
 * unchanged, as an older leader would have written it. */
#include "session/table/spelling.h"

#include <setjmp.h>
#include <stdarg.h>
#include <string.h>

#include <cmocka.h>

#include "domain/canon.h"
#include "tests/unit/assert_stub.h"
#include "tests/unit/session/registry_kit.h"

#define COMPOSED   "caf\u00e9"
#define DECOMPOSED "cafe\u0301"
#define HIDDEN     "jo\u200bbs"

struct question {
    const char *path; /* as in kit_path() */
    bool makes;
    uint64_t session;
    uint64_t epoch;
};

/* Returns the stored names as "NS|GROUP|DEVICE|TAB", or the reason of a
 * refusal. */
static const char *answer_to(const struct kit *k, const struct question *q)
{
    static char out[700];
    struct kit_path p;
    struct asked asked;
    uint32_t reason = REASON_NONE;
    int64_t detail = 0;
    kit_path(&p, q->path);
    asked_of(&asked, &p.path);
    asked.parts[ASKED_TAB] = p.tab;
    asked.makes = q->makes;
    asked.session = q->session;
    asked.epoch = q->epoch;
    if (registry_ask(k->r, &asked, &reason, &detail) != BATON_OK) {
        (void)canon_fault_text(canon_fault_of(detail), out, sizeof out);
        return out;
    }
    (void)snprintf(out, sizeof out, "%s|%s|%s|%s", asked.parts[0],
                   asked.parts[1], asked.parts[2],
                   asked.parts[3] == NULL ? "" : asked.parts[3]);
    return out;
}

static void check(const struct kit *k, struct question q, const char *expected)
{
    assert_string_equal(answer_to(k, &q), expected);
}

static void test_nothing_of_before(void **state)
{
    (void)state;
    struct kit k;
    kit_init(&k);
    const uint64_t lease = kit_lease(&k, 1, "relay");
    (void)kit_session(&k, lease, "ns/" COMPOSED "/d/t", 0);
    check(&k, (struct question){.path = "ns/" DECOMPOSED}, "ns|" COMPOSED "||");
    check(&k, (struct question){.path = " ns/g / d/t\t"}, "ns|g|d|t");
    check(&k, (struct question){.path = "ns/g/d/t", .makes = true}, "ns|g|d|t");
    check(&k, (struct question){.path = "ns/" HIDDEN},
          "U+200B ZERO WIDTH SPACE at byte 3");
    check(&k, (struct question){.path = "ns/ "}, "");
    assert_false(registry_has_legacy(k.r));
    kit_fini(&k);
}

/* As long as an old name exists, every spelling of it finds it. */
static void test_goes_on_under_its_old_name(void **state)
{
    (void)state;
    static const char *const spellings[] = {"ns/" COMPOSED, "ns/" DECOMPOSED,
                                            " ns /" COMPOSED " ",
                                            "ns\t/" DECOMPOSED "\u00a0"};
    struct kit k;
    kit_init(&k);
    const uint64_t lease = kit_lease(&k, 1, "relay");
    const uint64_t s = kit_session(&k, lease, "ns/" DECOMPOSED "/d /t ", 0);
    assert_true(registry_has_legacy(k.r));
    for (size_t i = 0; i < countof(spellings); i++) {
        check(&k, (struct question){.path = spellings[i]},
              "ns|" DECOMPOSED "||");
        check(&k, (struct question){.path = spellings[i], .makes = true},
              "ns|" DECOMPOSED "||");
    }
    check(&k, (struct question){.path = "ns/" COMPOSED "/d/t", .makes = true},
          "ns|" DECOMPOSED "|d |t ");
    check(&k, (struct question){.path = "ns/" COMPOSED "/d/u ", .makes = true},
          "ns|" DECOMPOSED "|d |u");
    check(&k, (struct question){.path = "ns/" COMPOSED "/e /t ", .makes = true},
          "ns|" DECOMPOSED "|e|t");
    (void)kit_close(&k, lease, s, 0);
    assert_false(registry_has_legacy(k.r));
    for (size_t i = 0; i < countof(spellings); i++) {
        check(&k, (struct question){.path = spellings[i]}, "ns|" COMPOSED "||");
    }
    kit_fini(&k);
}

/* Both existing names continue. New tabs join the canonical one. */
static void test_two_that_look_the_same(void **state)
{
    (void)state;
    struct kit k;
    kit_init(&k);
    const uint64_t lease = kit_lease(&k, 1, "relay");
    const uint64_t old = kit_session(&k, lease, "ns/g /d/t", 0);
    const uint64_t new = kit_session(&k, lease, "ns/g/d/t", 0);
    check(&k, (struct question){.path = "ns/g"}, "ns|g||");
    check(&k, (struct question){.path = "ns/g "}, "ns|g ||");
    check(&k, (struct question){.path = "ns/ g"}, "ns|g||");
    check(&k, (struct question){.path = "ns/g /d/u", .makes = true},
          "ns|g|d|u");
    check(&k, (struct question){.path = "ns/g /e/u", .makes = true},
          "ns|g|e|u");
    /* A session or an epoch identifies the right one of the two. */
    check(&k, (struct question){.path = "ns/g", .session = old}, "ns|g ||");
    check(&k, (struct question){.path = "ns/g/d", .session = old}, "ns|g |d|");
    check(&k, (struct question){.path = "ns/g ", .session = new}, "ns|g||");
    check(&k,
          (struct question){.path = "ns/g", .epoch = kit_epoch(&k, "ns/g ")},
          "ns|g ||");
    check(&k, (struct question){.path = "ns/g", .epoch = 999}, "ns|g||");
    (void)kit_close(&k, lease, new, 0);
    check(&k, (struct question){.path = "ns/g"}, "ns|g ||");
    check(&k, (struct question){.path = "ns/g/e/t", .makes = true},
          "ns|g |e|t");
    kit_fini(&k);
}

static void test_namespaces_that_look_the_same(void **state)
{
    (void)state;
    struct kit k;
    kit_init(&k);
    const uint64_t lease = kit_lease(&k, 1, "relay");
    (void)kit_session(&k, lease, "ns /g/d/t", 0);
    (void)kit_session(&k, lease, "ns/h/d/t", 0);
    check(&k, (struct question){.path = "ns"}, "ns|||");
    check(&k, (struct question){.path = "ns "}, "ns |||");
    /* An existing group decides, not the spelling of the namespace. */
    check(&k, (struct question){.path = "ns/g"}, "ns |g||");
    check(&k, (struct question){.path = "ns/g/e/t", .makes = true},
          "ns |g|e|t");
    check(&k, (struct question){.path = "ns /h"}, "ns|h||");
    check(&k, (struct question){.path = "ns /i/d/t", .makes = true},
          "ns|i|d|t");
    kit_fini(&k);
}

/* Existing clients can still query and hand over a scope whose name is refused
 * today. New tabs can't join it. */
static void test_refused_names_go_on(void **state)
{
    (void)state;
    struct kit k;
    kit_init(&k);
    const uint64_t lease = kit_lease(&k, 1, "relay");
    const uint64_t s = kit_session(&k, lease, "ns/" HIDDEN "/d/t", 0);
    check(&k, (struct question){.path = "ns/" HIDDEN "/d"}, "ns|" HIDDEN "|d|");
    check(&k, (struct question){.path = "ns/" HIDDEN "/d/u", .makes = true},
          "U+200B ZERO WIDTH SPACE at byte 3");
    check(&k, (struct question){.path = "ns/jobs"}, "ns|jobs||");
    (void)kit_close(&k, lease, s, 0);
    check(&k, (struct question){.path = "ns/" HIDDEN "/d"},
          "U+200B ZERO WIDTH SPACE at byte 3");
    kit_fini(&k);
}

static void test_walks_all_that_look_the_same(void **state)
{
    (void)state;
    struct kit k;
    kit_init(&k);
    const uint64_t lease = kit_lease(&k, 1, "relay");
    static const char *const paths[] = {"ns/g/d/t", "ns/g /d/t", "ns/h/d/t",
                                        "ns /g/d/t", "ms/g/d/t"};
    for (size_t i = 0; i < countof(paths); i++) {
        (void)kit_session(&k, lease, paths[i], 0);
    }
    const struct bytes ns = codec_text("ns");
    const struct bytes g = codec_text("g");
    uint32_t found = 0;
    uint32_t last = 0;
    for (uint32_t at = 0; (at = registry_next_by_key(k.r, ns, g, at)) != 0;) {
        assert_true(at > last);
        assert_true(registry_is_in_namespace(k.r, at, ns));
        last = at;
        found++;
    }
    assert_int_equal(found, 3);
    assert_true(registry_has_namespace_key(k.r, ns));
    assert_false(registry_has_namespace_key(k.r, codec_text("os")));
    kit_fini(&k);
}

/* The rows come from a checkpoint of an older version. */
static void test_loaded(void **state)
{
    (void)state;
    struct kit k;
    struct kit loaded;
    struct kit_rows rows = {0};
    kit_init(&k);
    const uint64_t lease = kit_lease(&k, 1, "relay");
    const uint64_t s = kit_session(&k, lease, "ns /" DECOMPOSED "/d /t ", 0);
    kit_checkpoint(&k, &rows);
    kit_restore(&k, &rows, &loaded);
    assert_true(registry_has_legacy(loaded.r));
    check(&loaded, (struct question){.path = "ns/" COMPOSED "/d"},
          "ns |" DECOMPOSED "|d |");
    (void)kit_close(&loaded, lease, s, 0);
    check(&loaded, (struct question){.path = "ns /" DECOMPOSED "/d"},
          "ns|" COMPOSED "|d|");
    kit_fini(&loaded);
    kit_fini(&k);
    kit_rows_fini(&rows);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_nothing_of_before),
        cmocka_unit_test(test_goes_on_under_its_old_name),
        cmocka_unit_test(test_two_that_look_the_same),
        cmocka_unit_test(test_namespaces_that_look_the_same),
        cmocka_unit_test(test_refused_names_go_on),
        cmocka_unit_test(test_walks_all_that_look_the_same),
        cmocka_unit_test(test_loaded),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
