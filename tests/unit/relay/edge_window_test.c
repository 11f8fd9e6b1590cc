/* edge_window_test.c - tests edge/window.h on a link with an endless buffer,
 * whose sender always has more. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "relay/edge/window.h"
#include "tests/unit/assert_stub.h"

struct way {
    uint64_t bytes_a_ms;
    uint64_t rtt_ms;
    size_t frame_bytes;
};

struct rig {
    struct send_window window;
    uint64_t now_ms;
    uint64_t busy_until_us;           /* the link carries earlier bytes */
    uint64_t answer_ms[WINDOW_MARKS]; /* by the mark's number */
    uint64_t marked_n, answered_n;
    /* Since the last run() began. */
    uint64_t bytes;
    uint64_t longest_ms; /* that an urgent frame would have waited */
};

static void mark(struct rig *r, const struct way *way)
{
    window_mark(&r->window, r->now_ms);
    r->answer_ms[r->marked_n++ % WINDOW_MARKS] =
        max_u64(r->now_ms, r->busy_until_us / 1000) + way->rtt_ms;
}

static void fill(struct rig *r, const struct way *way)
{
    struct send_window *w = &r->window;
    for (;;) {
        if (window_wants_mark(w)) {
            mark(r, way);
        }
        if (window_is_full(w)) {
            return;
        }
        if (window_is_idle(w, r->now_ms)) {
            window_begin(w, r->now_ms);
            mark(r, way);
        }
        window_sent(w, way->frame_bytes);
        r->bytes += way->frame_bytes;
        r->busy_until_us = max_u64(r->busy_until_us, r->now_ms * 1000) +
                           way->frame_bytes * 1000 / way->bytes_a_ms;
        r->longest_ms =
            max_u64(r->longest_ms, r->busy_until_us / 1000 - r->now_ms);
    }
}

static void run(struct rig *r, const struct way *way, uint64_t ms)
{
    r->bytes = r->longest_ms = 0;
    for (const uint64_t end_ms = r->now_ms + ms; r->now_ms < end_ms;
         r->now_ms++) {
        while (r->answered_n < r->marked_n &&
               r->answer_ms[r->answered_n % WINDOW_MARKS] <= r->now_ms) {
            assert_true(window_answered(&r->window, r->now_ms));
            r->answered_n++;
        }
        fill(r, way);
    }
}

/* After some time to adapt, the link is busy, and its queue is short. */
static void expect_fit(struct rig *r, const struct way *way)
{
    const uint64_t ms = 6 * (uint64_t)WINDOW_ROUND_MS;
    const uint64_t frame_ms = way->frame_bytes / way->bytes_a_ms;
    const uint64_t goal_ms = 2 * way->rtt_ms + WINDOW_DELAY_MS;
    run(r, way, ms);
    run(r, way, ms);
    assert_in_range(r->bytes * 100 / (way->bytes_a_ms * ms), 85, 105);
    assert_in_range(r->longest_ms, 0,
                    max_u64(goal_ms, WINDOW_BYTES_MIN / way->bytes_a_ms) * 3 /
                            2 +
                        2 * frame_ms);
}

static void it_fits_each_link(void **state)
{
    static const struct way ways[] = {
        {6, 600, 200},    {50, 100, 1000},  {50, 100, 65536}, {125, 20, 4096},
        {500, 300, 1000}, {5000, 50, 4096}, {5000, 1, 65536},
    };
    (void)state;
    for (size_t i = 0; i < countof(ways); i++) {
        struct rig r = {.now_ms = 1};
        expect_fit(&r, &ways[i]);
    }
}

static void it_follows_a_link_that_changes(void **state)
{
    static const struct way ways[] = {
        {2000, 20, 1000}, {50, 20, 1000}, {500, 500, 1000}, {500, 10, 1000}};
    struct rig r = {.now_ms = 1};
    (void)state;
    for (size_t i = 0; i < countof(ways); i++) {
        expect_fit(&r, &ways[i]);
    }
}

static void it_starts_small_after_a_pause(void **state)
{
    const struct way fast = {5000, 10, 1000};
    struct rig r = {.now_ms = 1};
    (void)state;
    run(&r, &fast, 1000);
    assert_true(r.window.size > 10 * WINDOW_BYTES_FIRST);
    while (window_answered(&r.window, r.now_ms)) {
        r.answered_n++;
    }
    assert_int_equal(r.answered_n, r.marked_n);
    r.now_ms += WINDOW_ROUND_MS;
    run(&r, &fast, 1);
    assert_in_range(r.bytes, WINDOW_BYTES_FIRST,
                    WINDOW_BYTES_FIRST + fast.frame_bytes);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(it_fits_each_link),
        cmocka_unit_test(it_follows_a_link_that_changes),
        cmocka_unit_test(it_starts_small_after_a_pause),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
