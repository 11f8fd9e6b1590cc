/* jobs_test.c - tests the rules of a job against a model of its group. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#include <cmocka.h>

#include "domain/jobs.h"
#include "tests/unit/assert_stub.h"

#define MINUTE UINT64_C(60000)
#define HOUR   PERIOD_HOUR_MS
#define DAY    PERIOD_DAY_MS
#define START  UINT64_C(1798761600000) /* 2027-01-01T00:00Z */

static struct {
    uint64_t wall_ms;
    uint64_t cluster_ms; /* 0: a node of 0.5.0 */
    Pb__JobInfo info;
    uint8_t record[JOBS_RECORD_BYTES_MAX];
    uint8_t pages[JOBS_PAGES_MAX][JOBS_PAGE_BYTES];
    bool drops_record; /* the caller dies before that write */
} group;
static struct jobs_decision decision;

static int reset(void **state)
{
    (void)state;
    memset(&group, 0, sizeof group);
    pb__job_info__init(&group.info);
    group.info.record.data = group.record;
    group.wall_ms = START;
    return 0;
}

static const Pb__JobRecord *record(void)
{
    static struct jobs_memory memory;
    return jobs_decode(codec_bytes(group.info.record), &memory);
}

static uint8_t *page_of(const char *key)
{
    return group.pages[strtoul(key + sizeof JOBS_RECORD_KEY, NULL, 10)];
}

static void apply(const Pb__PutKey *put)
{
    if (strcmp(put->key, JOBS_RECORD_KEY) != 0) {
        assert_int_equal(put->value.len, JOBS_PAGE_BYTES);
        memcpy(page_of(put->key), put->value.data, put->value.len);
    } else if (!group.drops_record) {
        assert_true(put->conditional);
        assert_int_equal(put->expected, group.info.revision++);
        memcpy(group.record, put->value.data, put->value.len);
        group.info.record.len = put->value.len;
    }
}

/* Returns "STATUS KEY ATTEMPT" for a begin, or else the name of the result. */
static const char *decide(struct jobs_call call)
{
    static char text[256];
    Pb__JobInfo *info = &group.info;
    const Pb__JobsResult found = {.n_jobs = 1,
                                  .jobs = &info,
                                  .wall_ms = group.wall_ms,
                                  .cluster_ms = group.cluster_ms};
    const enum baton_status status = jobs_decide(&call, &found, &decision);
    for (uint32_t i = 0; i < decision.writes_n; i++) {
        assert_int_not_equal(call.epoch, 0);
        assert_int_equal(decision.writes[i].epoch,
                         call.finishes ? 0 : call.epoch);
        apply(&decision.writes[i]);
    }
    if (status != BATON_OK || call.finishes) {
        return status_name(status);
    }
    (void)snprintf(text, sizeof text, "%s %s %u",
                   jobs_status_name(decision.status), decision.key,
                   decision.attempt);
    return text;
}

/* The same after a search of the archive. */
static const char *ask(struct jobs_call call)
{
    char key[JOBS_PAGE_KEY_BYTES];
    const Pb__Path path = PB__PATH__INIT;
    const Pb__JobRecord *r = record();
    group.info.archived = 0;
    for (uint32_t age = 0;
         group.info.archived == 0 && jobs_page_key(r, age, key); age++) {
        group.info.archived =
            jobs_page_find((struct bytes){page_of(key), JOBS_PAGE_BYTES},
                           jobs_query(&path, &call).digest);
    }
    return decide(call);
}

static struct jobs_call keyed(unsigned number)
{
    struct jobs_call call = {.attempts = 2};
    (void)snprintf(call.key, sizeof call.key, "k%u", number);
    return call;
}

static struct jobs_call periodic(uint64_t every_ms, uint64_t time_ms)
{
    return (struct jobs_call){
        .attempts = 2, .every_ms = every_ms, .clock = {time_ms, time_ms}};
}

/* The caller gets the lock, under a new epoch. */
static struct jobs_call locked(struct jobs_call call)
{
    call.epoch = ++group.info.epoch;
    return call;
}

static const char *finish(struct jobs_call call, const char *error)
{
    call.finishes = true;
    if (error != NULL) {
        jobs_set_error(&call, codec_text(error));
    }
    const size_t reserved = group.info.record.len;
    const char *result = decide(call);
    /* A full namespace refuses a write that grows. */
    assert_true(group.info.record.len <= reserved);
    return result;
}

static void run(struct jobs_call call, const char *error)
{
    call = locked(call);
    assert_memory_equal(decide(call), "begun", 5);
    memcpy(call.key, decision.key, sizeof call.key);
    assert_string_equal(finish(call, error), "OK");
}

static const char *outcome(size_t age)
{
    return jobs_outcome(record()->runs[age], group.info.epoch);
}

static void a_key_runs_once_and_repeats_write_nothing(void **state)
{
    (void)state;
    assert_string_equal(ask(keyed(1)), "due k1 1");
    const struct jobs_call first = locked(keyed(1));
    assert_string_equal(ask(first), "begun k1 1");
    assert_string_equal(ask(first), "begun k1 1");
    assert_string_equal(ask(keyed(1)), "running k1 1");
    assert_string_equal(outcome(0), "running");
    struct jobs_call other = keyed(2);
    assert_string_equal(ask(other), "due k2 1");
    other.epoch = first.epoch;
    assert_string_equal(ask(other), "CONFLICT");
    assert_string_equal(finish(other, NULL), "STALE_EPOCH");
    assert_string_equal(finish(first, NULL), "OK");
    assert_string_equal(finish(first, "late"), "OK");
    assert_string_equal(ask(first), "finished k1 1");
    assert_string_equal(ask(locked(keyed(1))), "finished k1 1");
    assert_string_equal(ask(other), "STALE_EPOCH");
    assert_int_equal(group.info.revision, 2);
}

static void failed_and_lost_runs_use_up_attempts(void **state)
{
    (void)state;
    const struct jobs_call first = locked(keyed(1));
    assert_string_equal(ask(first), "begun k1 1");
    assert_string_equal(finish(first, ""), "OK");
    assert_string_equal(ask(first), "CONFLICT");
    const struct jobs_call second = locked(keyed(1));
    assert_string_equal(ask(second), "begun k1 2");
    assert_string_equal(finish(first, ""), "OK");
    struct jobs_call third = locked(keyed(1));
    assert_string_equal(ask(third), "failed k1 2");
    assert_string_equal(outcome(0), "lost");
    assert_string_equal(outcome(1), "failed");
    third.attempts = 3;
    assert_string_equal(ask(third), "begun k1 3");
    assert_string_equal(finish(second, NULL), "STALE_EPOCH");
    run(keyed(2), NULL);
    assert_string_equal(finish(third, NULL), "OK");
    assert_string_equal(ask(keyed(1)), "finished k1 3");
}

static void ten_thousand_runs_are_remembered(void **state)
{
    (void)state;
    const unsigned runs_n = JOBS_RUNS_MAX + 256 * (JOBS_PAGES_MAX + 2);
    for (unsigned i = 0; i < runs_n; i++) {
        run(keyed(i), i == 1001 ? "broken" : NULL);
    }
    /* This begin replaces the oldest page, and gets no further. */
    group.drops_record = true;
    (void)ask(locked(keyed(runs_n)));
    assert_int_equal(decision.writes_n, 2);
    group.drops_record = false;
    for (unsigned i = runs_n - 10000; i < runs_n; i += 102) {
        assert_memory_equal(ask(keyed(i)), "finished", 8);
    }
    assert_string_equal(ask(keyed(0)), "due k0 1");
    assert_string_equal(ask(keyed(1001)), "due k1001 2");
    run(keyed(1001), NULL);
    for (unsigned i = 0; i < 300; i++) {
        run(keyed(runs_n + i), NULL);
    }
    assert_string_equal(ask(keyed(1001)), "finished k1001 2");
}

static void an_older_period_never_runs(void **state)
{
    (void)state;
    run(periodic(MINUTE, START), "broken");
    assert_string_equal(ask(periodic(MINUTE, START + 900)),
                        "due 2027-01-01T00:00Z 2");
    run(periodic(MINUTE, START + 2 * MINUTE), NULL);
    assert_string_equal(ask(locked(periodic(MINUTE, START))),
                        "failed 2027-01-01T00:00Z 1");
    assert_string_equal(ask(locked(periodic(MINUTE, START + MINUTE))),
                        "finished 2027-01-01T00:01Z 0");
    assert_string_equal(ask(periodic(MINUTE, START + 3 * MINUTE)),
                        "due 2027-01-01T00:03Z 1");
}

static void a_changed_period_repeats_and_blocks_nothing(void **state)
{
    (void)state;
    group.wall_ms += 3 * HOUR;
    run(periodic(DAY, group.wall_ms), "broken");
    assert_string_equal(ask(periodic(HOUR, group.wall_ms)), "due 2027-01-01 2");
    run(periodic(HOUR, group.wall_ms), NULL);
    assert_string_equal(ask(periodic(DAY, group.wall_ms)),
                        "finished 2027-01-01 2");
    group.wall_ms += DAY;
    run(periodic(HOUR, group.wall_ms), NULL);
    assert_string_equal(ask(periodic(DAY, group.wall_ms)),
                        "finished 2027-01-02T03:00Z 1");
    group.wall_ms += DAY;
    assert_string_equal(ask(periodic(DAY, group.wall_ms)), "due 2027-01-03 1");
}

static void a_wrong_clock_is_refused_and_blocks_nothing(void **state)
{
    (void)state;
    const uint64_t years_ms = 1000 * DAY;
    run(periodic(DAY, START), NULL);
    assert_string_equal(ask(locked(periodic(DAY, START + years_ms))),
                        "INVALID");
    assert_string_equal(ask(periodic(DAY, START - years_ms)), "INVALID");
    /* The node is on the caller's machine. */
    group.wall_ms = START + years_ms;
    run(periodic(DAY, group.wall_ms), NULL);
    group.wall_ms = START + DAY;
    assert_string_equal(ask(periodic(DAY, START)), "finished 2027-01-01 1");
    run(periodic(DAY, group.wall_ms), "broken");
    assert_true(jobs_overdue_ms(record(), START + 3 * DAY) > 0);
}

static void only_a_finished_run_delays_the_alert(void **state)
{
    (void)state;
    run(keyed(1), NULL);
    assert_int_equal(jobs_overdue_ms(record(), START + 999 * DAY), 0);
    run(periodic(DAY, START), "broken");
    group.wall_ms += DAY;
    run(periodic(DAY, group.wall_ms), "broken");
    assert_int_equal(jobs_overdue_ms(record(), START + 26 * HOUR), 0);
    assert_int_equal(jobs_overdue_ms(record(), START + 27 * HOUR), HOUR);
    run(keyed(2), NULL);
    assert_int_equal(jobs_overdue_ms(record(), START + 51 * HOUR), HOUR);
}

static void the_longest_record_fits_and_a_damaged_one_is_refused(void **state)
{
    (void)state;
    static char json[JOBS_JSON_BYTES(JOBS_RECORD_BYTES_MAX)];
    char error[1000] = "";
    struct json_writer w;
    memset(error, '"', sizeof error - 1);
    for (unsigned i = 0; i < JOBS_RUNS_MAX + 256; i++) {
        struct jobs_call call = keyed(1000 + i);
        memset(call.key + 5, '"', JOBS_KEY_BYTES_MAX - 5);
        memset(call.device, '"', NAME_BYTES_MAX);
        run(call, error);
    }
    json_init(&w, json, JOBS_JSON_BYTES(group.info.record.len));
    json_object_begin(&w);
    jobs_json(&w, &group.info, START, JOBS_EPOCH_STRINGS);
    json_object_end(&w);
    assert_true(json_finish(&w) > 0);
    group.info.record.len = 100;
    assert_string_equal(decide(locked(keyed(1))), "INVALID");
}

static void attempts_back_off_whatever_the_wall_clock_does(void **state)
{
    (void)state;
    static const uint64_t pauses_ms[] = {5000,  10000, 20000,
                                         40000, 60000, 60000};
    struct jobs_call call = keyed(1);
    call.attempts = 10;
    call.backoff_ms = JOBS_BACKOFF_DEFAULT_MS;
    group.cluster_ms = 1;
    for (size_t i = 0; i < countof(pauses_ms); i++) {
        run(call, "broken");
        group.wall_ms = i % 2 == 0 ? START + DAY : START - DAY;
        assert_memory_equal(ask(call), "due", 3);
        assert_int_equal(decision.retry_ms, pauses_ms[i]);
        group.cluster_ms += pauses_ms[i] - 1;
        assert_memory_equal(ask(locked(call)), "due", 3);
        assert_int_equal(decision.retry_ms, 1);
        assert_int_equal(decision.writes_n, 0);
        group.cluster_ms++;
    }
    /* A lost run causes no pause, and a released library can't wait. */
    assert_string_equal(ask(locked(call)), "begun k1 7");
    run(call, "broken");
    call.backoff_ms = 0;
    run(call, NULL);
}

static void backoff_fits_the_period_and_works_with_released_nodes(void **state)
{
    (void)state;
    struct jobs_call call = periodic(4000, START);
    call.backoff_ms = JOBS_BACKOFF_DEFAULT_MS;
    run(call, "broken");
    group.wall_ms += 300;
    (void)ask(call);
    assert_int_equal(decision.retry_ms, 700);
    group.wall_ms -= MINUTE;
    run(call, NULL);
}

static void a_job_is_busy_only_while_a_run_has_the_lock(void **state)
{
    (void)state;
    (void)ask(locked(keyed(1)));
    assert_string_equal(ask(keyed(2)), "due k2 1");
    assert_true(decision.busy);
    group.info.epoch++;
    (void)ask(keyed(2));
    assert_false(decision.busy);
}

static struct {
    unsigned runs_n;
    unsigned warnings_n;
} ticks;

/* Runs the key if it is due. Returns the code of the warning, or "". */
static const char *tick(struct jobs_call call)
{
    call = locked(call);
    (void)ask(call);
    const char *code = decision.warnings_n > 0 ? decision.warnings[0].code : "";
    ticks.warnings_n += decision.warnings_n;
    if (decision.status == JOBS_BEGUN) {
        ticks.runs_n++;
        memcpy(call.key, decision.key, sizeof call.key);
        assert_string_equal(finish(call, NULL), "OK");
    }
    return code;
}

static const char *tick_at(uint64_t every_ms, uint64_t since_start_ms)
{
    group.wall_ms = START + since_start_ms;
    return tick(periodic(every_ms, group.wall_ms));
}

static const char *tick_key(const char *key, uint64_t every_ms)
{
    struct jobs_call call = {.attempts = 2, .every_ms = every_ms};
    (void)snprintf(call.key, sizeof call.key, "%s", key);
    return tick(call);
}

static void a_fixed_key_warns_and_a_backfill_does_not(void **state)
{
    (void)state;
    assert_string_equal(tick_key("north", DAY), "");
    assert_string_equal(tick_key("2027-01-01", DAY), "");
    group.wall_ms += 23 * HOUR;
    assert_string_equal(tick_key("north", DAY), "");
    group.wall_ms += 2 * HOUR;
    assert_string_equal(tick_key("2027-01-01", DAY), "");
    assert_string_equal(tick_key("2027-01-02", DAY), "");
    assert_string_equal(tick_key("north", DAY), "fixed_key");
    assert_string_equal(tick_key("north", 0), "");
    group.wall_ms += 2 * DAY;
    assert_string_equal(tick_key("2027-01-02", DAY), "fixed_key");
}

static void a_tick_that_daylight_saving_time_drops_warns(void **state)
{
    (void)state;
    /* 00:05 in London, from March 28, on a machine with UTC */
    const uint64_t spring_ms = 86 * DAY + 5 * MINUTE;
    assert_string_equal(tick_at(DAY, spring_ms), "");
    assert_string_equal(tick_at(DAY, spring_ms + 23 * HOUR), "skipped_period");
    assert_string_equal(tick_at(DAY, spring_ms + 47 * HOUR), "skipped_period");
    assert_string_equal(tick_at(DAY, spring_ms + 71 * HOUR), "");
    /* 23:05 in UTC, from October 30, on a machine in London */
    const uint64_t autumn_ms = 303 * DAY - 55 * MINUTE;
    group.wall_ms = START + autumn_ms;
    struct jobs_call call = periodic(DAY, group.wall_ms);
    call.clock.local_ms += HOUR;
    assert_string_equal(tick(call), "");
    assert_string_equal(tick_at(DAY, autumn_ms + DAY), "skipped_period");
}

static void each_tick_of_cron_runs_or_warns(void **state)
{
    static const uint8_t days[] = {31, 28, 31, 30, 31, 30,
                                   31, 31, 30, 31, 30, 31};
    static const uint64_t periods_ms[] = {7 * MINUTE, 5 * HOUR, 2 * DAY,
                                          31 * DAY};
    for (size_t i = 0; i < countof(periods_ms); i++) {
        const uint64_t every_ms = periods_ms[i];
        uint64_t restart_ms = 0;
        unsigned dropped_n = 0;
        (void)reset(state);
        for (unsigned n = 0; n < 72; n++) {
            const uint64_t month_ms =
                (days[n % 12] + (n % 48 == 13 ? 1u : 0u)) * DAY;
            const uint64_t span_ms = every_ms > DAY    ? month_ms
                                     : every_ms > HOUR ? DAY
                                                       : HOUR;
            for (uint64_t ms = n % 3 * UINT64_C(900); ms < span_ms;
                 ms += every_ms) {
                const unsigned runs_n = ticks.runs_n;
                const char *code = tick_at(every_ms, restart_ms + ms);
                if (ticks.runs_n == runs_n) {
                    assert_string_equal(code, "skipped_period");
                    dropped_n++;
                } else {
                    assert_string_equal(
                        tick_at(every_ms, restart_ms + ms + 2000), "");
                }
            }
            restart_ms += span_ms;
        }
        assert_true(dropped_n > 0);
    }
}

static void gaps_and_late_replicas_cause_no_warning(void **state)
{
    (void)state;
    ticks.warnings_n = 0;
    for (uint64_t hour = 0; hour < UINT64_C(24) * 60; hour++) {
        if (hour / 24 % 7 < 5) {
            (void)tick_at(DAY, hour * HOUR + 5 * MINUTE);
        }
    }
    assert_int_equal(ticks.warnings_n, 0);
    assert_string_equal(tick(periodic(DAY, START + 53 * DAY)), "");
    assert_string_equal(tick(periodic(DAY, START + 54 * DAY)),
                        "skipped_period");
}

static void forgetting_recent_keys_warns(void **state)
{
    (void)state;
    for (unsigned i = 0; i < JOBS_RUNS_MAX + 256 * (JOBS_PAGES_MAX + 1); i++) {
        group.wall_ms += 1000;
        run(keyed(i), NULL);
    }
    assert_string_equal(ask(keyed(0)), "finished k0 1");
    assert_string_equal(tick_key("replaces a page", 0), "");
    assert_string_equal(tick_key("k0", 0), "keys_forgotten");
    assert_string_equal(tick_key("one for each second", 1000), "");
    group.wall_ms += 31 * DAY;
    assert_string_equal(tick_key("much later", 0), "");
}

static void two_spellings_of_a_key_warn(void **state)
{
    (void)state;
    assert_string_equal(tick_key("v42", 0), "");
    assert_string_equal(tick_key("v42 ", 0), "key_spelling");
    assert_string_equal(tick_key("v\u200b42", 0), "key_spelling");
    assert_string_equal(tick_key("cafe\u0301", 0), "");
    assert_string_equal(tick_key("caf\u00e9", 0), "key_spelling");
    for (unsigned i = 0; i < JOBS_RUNS_MAX; i++) {
        assert_string_equal(tick(keyed(i)), "");
    }
    assert_string_equal(tick_key("\ufeffv42", 0), "key_spelling");
}

int main(void)
{
#define CASE(name) cmocka_unit_test_setup(name, reset)
    const struct CMUnitTest tests[] = {
        CASE(a_key_runs_once_and_repeats_write_nothing),
        CASE(failed_and_lost_runs_use_up_attempts),
        CASE(ten_thousand_runs_are_remembered),
        CASE(an_older_period_never_runs),
        CASE(a_changed_period_repeats_and_blocks_nothing),
        CASE(a_wrong_clock_is_refused_and_blocks_nothing),
        CASE(only_a_finished_run_delays_the_alert),
        CASE(the_longest_record_fits_and_a_damaged_one_is_refused),
        CASE(attempts_back_off_whatever_the_wall_clock_does),
        CASE(backoff_fits_the_period_and_works_with_released_nodes),
        CASE(a_job_is_busy_only_while_a_run_has_the_lock),
        CASE(a_fixed_key_warns_and_a_backfill_does_not),
        CASE(a_tick_that_daylight_saving_time_drops_warns),
        CASE(each_tick_of_cron_runs_or_warns),
        CASE(gaps_and_late_replicas_cause_no_warning),
        CASE(forgetting_recent_keys_warns),
        CASE(two_spellings_of_a_key_warn),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
