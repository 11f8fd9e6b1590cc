/* progress_test.c - the window of appends to one peer. The scripts in
 * tests/script/raft/ cover its modes. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "raft/progress.h"
#include "tests/unit/assert_stub.h"

/* Returns how many appends of `n` entries the window takes. */
static uint32_t fill(struct progress *p, uint32_t n)
{
    uint32_t sent_n = 0;
    for (; progress_ready(p, 256); sent_n++) {
        progress_sent(p, n, 0);
        progress_check(p);
    }
    return sent_n;
}

static void test_appends_and_entries_are_limited(void **state)
{
    (void)state;
    static struct progress p;
    progress_reset(&p, 10, 0);
    assert_true(progress_ack(&p, 10, 0));
    assert_int_equal(fill(&p, 1), 256);
    assert_true(progress_ack(&p, p.next - 1, 0));
    assert_int_equal(fill(&p, PROGRESS_ENTRIES_MAX / 2), 2);
    assert_true(progress_ack(&p, p.match + PROGRESS_ENTRIES_MAX / 2, 0));
    assert_int_equal(fill(&p, PROGRESS_ENTRIES_MAX / 2), 1);
    progress_probe(&p); /* all were lost */
    assert_true(progress_ready(&p, 256));
}

/* Loses the first append in flight, and lets the probe after it succeed. */
static void lose_first(struct progress *p)
{
    assert_true(progress_reject(p, p->match + 1, p->match));
    progress_sent(p, 1, 0);
    assert_true(progress_ack(p, p->next, 0));
}

static void test_losses_shrink_the_window_and_acks_restore_it(void **state)
{
    (void)state;
    static struct progress p;
    static const uint32_t shrinking[] = {256, 128, 64, 32, 16, 8, 4, 4};
    progress_reset(&p, 10, 0);
    assert_true(progress_ack(&p, 10, 0));
    for (size_t i = 0; i < countof(shrinking); i++) {
        assert_int_equal(fill(&p, 1), shrinking[i]);
        lose_first(&p);
    }
    for (uint32_t n = 4; n <= 512; n *= 2) {
        assert_int_equal(fill(&p, 1), min_u64(n, 256));
        assert_true(progress_ack(&p, p.next - 1, 0));
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_appends_and_entries_are_limited),
        cmocka_unit_test(test_losses_shrink_the_window_and_acks_restore_it),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
