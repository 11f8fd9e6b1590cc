#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "health/why/story.h"
#include "tests/unit/assert_stub.h"

/* A history with one revision a second. At each multiple of TERM, the group's
 * baton goes to a session with that id. */
#define HEAD UINT64_C(1000500)
#define TERM UINT64_C(1000)

static void answer(struct why_search *s, struct why_range range,
                   uint64_t horizon)
{
    Pb__Event e = PB__EVENT__INIT;
    e.kind = PB__EVENT_KIND__GRANTED;
    e.namespace_ = e.group = e.device = e.tab = (char *)"x";
    e.group_scope = true;
    e.revision = e.session = e.epoch = (range.from + TERM - 1) / TERM * TERM;
    e.previous_session = e.previous_epoch = e.revision - TERM;
    e.wall_ms = 1000 * e.revision;
    e.end_reason = END_REASON(ROTATION);
    Pb__EventBatch batch = PB__EVENT_BATCH__INIT;
    batch.events = (Pb__Event *[]){&e};
    batch.n_events = 1;
    Pb__EventsResult page = PB__EVENTS_RESULT__INIT;
    page.batches = (Pb__EventBatch *[]){&batch};
    page.n_batches = e.revision <= range.to;
    page.next = e.revision < range.to ? e.revision + 1 : 0;
    page.from_wall_ms = 1000 * range.from;
    if (range.from < horizon) {
        why_search_compacted(s, horizon);
    } else {
        why_search_take(s, &page);
    }
}

static void a_search_finds_the_terms_of_its_time(void **state)
{
    (void)state;
    static const struct {
        uint64_t since, until, horizon;
        enum why_extent extent;
        uint64_t first_epoch;
        size_t terms_n;
        uint32_t reads_max;
    } rows[] = {
        /* A recent question reads little of a long history. */
        {999900, HEAD, 1, WHY_COMPLETE, 999000, 2, 5},
        /* Later changes don't count towards the limit. */
        {5400, 5600, 1, WHY_COMPLETE, 5000, 1, 1500},
        /* The end of a term proves it, though its grant is gone. */
        {5000, 5600, 5300, WHY_COMPACTED, 5000, 1, 1500},
        {1, HEAD, 1, WHY_TRUNCATED, 980000, 21, 100},
    };
    for (size_t i = 0; i < countof(rows); i++) {
        struct why_search s = {.since_ms = 1000 * rows[i].since,
                               .until_ms = 1000 * rows[i].until,
                               .now_ms = 1000 * HEAD,
                               .events_max = 20};
        struct why_range range;
        why_search_begin(&s, HEAD);
        for (uint32_t reads_n = 0; why_search_next(&s, &range); reads_n++) {
            assert_true(reads_n < rows[i].reads_max);
            answer(&s, range, rows[i].horizon);
        }
        struct story story;
        story_init(&story, &s);
        assert_int_equal(s.extent, rows[i].extent);
        assert_int_equal(story.spans_n, rows[i].terms_n);
        const struct story_span *first = &story.spans[0];
        assert_int_equal(first->epoch, rows[i].first_epoch);
        assert_int_equal(first->begin != NULL, first->epoch >= rows[i].horizon);
        assert_int_equal(first->to_ms, 1000 * (first->epoch + TERM));
        story_fini(&story);
        facts_fini(&s.facts);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_search_finds_the_terms_of_its_time),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
