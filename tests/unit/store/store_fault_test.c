/* store_fault_test.c - tests a disk that fails, is full, or hangs. The store
 * must report the fault once, lose no acknowledged batch, and block no
 * caller. */
#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <cmocka.h>

#include "store/store_inner.h"
#include "tests/fault/disk_fault.h"
#include "tests/unit/assert_stub.h"
#include "tests/unit/store/store_lab.h"

#define CALLS_MAX 2000u

static uint64_t fingerprints[LAB_WORK_BATCHES + 1];
static const struct disk_fault_plan lazy_plan = {.lazy = true};
static const struct data_keys *keys; /* for fail_everywhere() */

static int learn(void **state)
{
    (void)state;
    struct lab lab;
    lab_init(&lab);
    disk_fault_set(lab.dir, &lazy_plan);
    lab_must_open(&lab);
    fingerprints[0] = lab_fingerprint(&lab);
    for (uint32_t i = 1; i <= LAB_WORK_BATCHES; i++) {
        lab_work(&lab, i);
        lab_commit(&lab);
        lab_must_close(&lab);
        lab_must_open(&lab);
        fingerprints[i] = lab_fingerprint(&lab);
    }
    lab_must_close(&lab);
    lab_fini(&lab);
    return 0;
}

static void check_left(struct lab *lab, uint64_t stored, uint64_t at)
{
    disk_fault_set(lab->dir, &lazy_plan);
    if (!lab_open(lab)) {
        fail_msg("failed at call %llu: %s", (unsigned long long)at, lab->error);
    }
    uint64_t found = lab_fingerprint(lab);
    if (found != fingerprints[stored] &&
        (stored == LAB_WORK_BATCHES || found != fingerprints[stored + 1])) {
        fail_msg("failed at call %llu: batch %llu was stored, and is not there",
                 (unsigned long long)at, (unsigned long long)stored);
    }
    lab_append(lab, 10);
    lab_commit(lab);
    lab_must_close(lab);
}

/* Works until a batch fails. Returns the number of stored batches. */
static uint64_t work(struct lab *lab)
{
    for (uint32_t i = 1; i <= LAB_WORK_BATCHES; i++) {
        lab_work(lab, i);
        if (!lab_try_commit(lab)) {
            return i - 1;
        }
    }
    return LAB_WORK_BATCHES;
}

/* The other thread may be in the middle of a transaction. */
static void wait_rest(struct store *s)
{
    (void)pthread_mutex_lock(s->lock);
    while (s->busy > 0) {
        (void)pthread_cond_wait(&s->done, s->lock);
    }
    (void)pthread_mutex_unlock(s->lock);
}

/* After a failure, the store must neither call the disk nor report events. */
static void check_dead(struct lab *lab)
{
    wait_rest(lab->s);
    uint64_t calls = disk_fault_calls();
    struct store_event event;
    lab_append(lab, 100);
    (void)store_commit(lab->s);
    store_read_log(lab->s, 1, 1, 10, 1000);
    assert_false(store_next(lab->s, &event));
    assert_false(lab_close(lab));
    assert_int_equal(disk_fault_calls(), calls);
}

static void fail_everywhere(int error, bool sticky, bool half,
                            enum store_failure expected)
{
    struct disk_fault_plan plan = {.kind = DISK_FAULT_ERROR,
                                   .error = error,
                                   .sticky = sticky,
                                   .half = half,
                                   .lazy = true};
    bool failed = true;
    while (failed) {
        struct lab lab;
        plan.at++;
        assert_true(plan.at < CALLS_MAX);
        lab_init(&lab);
        lab.options.reserve_bytes = 1 << 16;
        lab.options.keys = keys;
        disk_fault_set(lab.dir, &lazy_plan);
        lab_must_open(&lab);
        disk_fault_set(lab.dir, &plan);
        uint64_t stored = work(&lab);
        if (!lab.failed) {
            /* After the last batch, only a deletion can fail. */
            failed = !lab_close(&lab);
        } else {
            assert_int_equal(lab.failure.failure, expected);
            assert_non_null(strstr(lab.failure.error, lab.dir));
            assert_non_null(strstr(lab.failure.error, "start this node again"));
            bool reserve = access(lab_path(&lab, "reserve"), F_OK) == 0;
            /* If unlink fails as well, the reserve can't be released. */
            assert_true(reserve == (expected != STORE_FAILURE_DISK_FULL) ||
                        sticky);
            check_dead(&lab);
        }
        check_left(&lab, stored, plan.at);
        lab_fini(&lab);
    }
    assert_true(plan.at > 30);
}

static void eio_once(void **state)
{
    (void)state;
    fail_everywhere(EIO, false, false, STORE_FAILURE_IO);
}

static void eio_from_then_on(void **state)
{
    (void)state;
    fail_everywhere(EIO, true, true, STORE_FAILURE_IO);
}

static void eio_from_then_on_with_a_key(void **state)
{
    keys = lab_keys("a");
    eio_from_then_on(state);
    keys = NULL;
}

static void full_once(void **state)
{
    (void)state;
    fail_everywhere(ENOSPC, false, false, STORE_FAILURE_DISK_FULL);
}

static void full_from_then_on(void **state)
{
    (void)state;
    fail_everywhere(ENOSPC, true, true, STORE_FAILURE_DISK_FULL);
}

/* Opens the store under the plan. A harmless fault may go unnoticed, such as a
 * failure to write the pid into the lock file. */
static void try_open(struct lab *lab, const struct disk_fault_plan *plan)
{
    disk_fault_set(lab->dir, plan);
    if (lab_open(lab)) {
        (void)lab_close(lab);
    } else {
        assert_non_null(strstr(lab->error, lab->dir));
    }
}

/* The disk fails while a new or an existing store is opened. The next start
 * must find all data. */
static uint64_t fail_open_at(const struct disk_fault_plan *plan)
{
    struct lab lab;
    lab_init(&lab);
    lab.options.reserve_bytes = 1 << 16;
    try_open(&lab, plan);
    uint64_t calls = disk_fault_calls();
    disk_fault_set(lab.dir, &lazy_plan);
    lab_must_open(&lab);
    assert_true(lab_fingerprint(&lab) == fingerprints[0]);
    lab_work(&lab, 1);
    lab_commit(&lab);
    lab_must_close(&lab);
    try_open(&lab, plan);
    check_left(&lab, 1, plan->at);
    lab_fini(&lab);
    return calls;
}

static void fail_while_opening(void **state)
{
    (void)state;
    static const int errors[] = {EIO, ENOSPC};
    uint64_t calls = fail_open_at(&lazy_plan);
    assert_true(calls > 20);
    for (size_t e = 0; e < countof(errors); e++) {
        struct disk_fault_plan plan = {
            .kind = DISK_FAULT_ERROR, .error = errors[e], .lazy = true};
        for (plan.at = 1; plan.at <= calls; plan.at++) {
            (void)fail_open_at(&plan);
        }
    }
}

/* The next start takes the old key again, as an operator may whose disk has no
 * room for a copy. */
static void fail_while_converting(void **state)
{
    (void)state;
    struct disk_fault_plan plan = {
        .kind = DISK_FAULT_ERROR, .half = true, .lazy = true};
    for (bool hit = true; hit;) {
        struct lab lab;
        plan.error = ++plan.at % 2 == 0 ? EIO : ENOSPC;
        lab_init(&lab);
        disk_fault_set(lab.dir, &lazy_plan);
        lab.options.keys = lab_keys("a");
        lab_must_open(&lab);
        assert_int_equal(work(&lab), LAB_WORK_BATCHES);
        lab_must_close(&lab);
        lab.options.keys = lab_keys("ba");
        try_open(&lab, &plan);
        hit = disk_fault_calls() >= plan.at;
        assert_null(strstr(lab.error, "damaged"));
        assert_int_equal(access(lab_path(&lab, "data.new"), F_OK), -1);
        lab.options.keys = lab_keys("ab");
        check_left(&lab, LAB_WORK_BATCHES, plan.at);
        lab_fini(&lab);
    }
    assert_true(plan.at > 30);
}

/* While the disk hangs, all calls of the node's loop must return. No event may
 * be repeated afterwards. */
static void hung_disk(void **state)
{
    (void)state;
    const struct disk_fault_plan plan = {
        .kind = DISK_FAULT_STALL, .at = 3, .syncs = true, .lazy = true};
    struct lab lab;
    lab_init(&lab);
    lab.options.journal_bytes = 1 << 20; /* the writer has no sync to do */
    disk_fault_set(lab.dir, &lazy_plan);
    lab_must_open(&lab);
    disk_fault_set(lab.dir, &plan);
    lab_append(&lab, 10);
    lab_commit(&lab);
    lab_append(&lab, 10);
    lab_commit(&lab);
    lab_append(&lab, 10);
    (void)store_commit(lab.s);
    disk_fault_wait_stalled();
    struct store_event event;
    struct store_stats stats;
    uint64_t batch = 0;
    uint64_t room = store_room(lab.s);
    for (uint32_t i = 0; i < 1000; i++) {
        lab_append(&lab, 1000);
        batch = store_commit(lab.s);
        store_read_log(lab.s, i, 1, 1, 1000);
        assert_false(store_next(lab.s, &event));
    }
    assert_true(store_room(lab.s) + 1000 * (uint64_t)1000 < room);
    do {
        store_stats(lab.s, &stats);
    } while (stats.oldest_wait_us == 0);
    assert_int_equal(stats.batches_waiting, 1001);
    assert_true(stats.queue_bytes > 1000000);
    disk_fault_release();
    for (uint32_t i = 0; i < 1000; i++) {
        lab_event(&lab, &event);
        assert_int_equal(event.type, STORE_READ);
        assert_int_equal(event.tag, i);
        assert_int_equal(event.records_n, 1);
    }
    assert_true(lab.stored == batch);
    lab_must_close(&lab);
    lab_fini(&lab);
}

static void lags_while_the_database_hangs(void **state)
{
    (void)state;
    const struct disk_fault_plan plan = {
        .kind = DISK_FAULT_STALL, .at = 3, .syncs = true, .lazy = true};
    struct lab lab;
    lab_init(&lab);
    lab.options.journal_bytes = 1 << 20;
    disk_fault_set(lab.dir, &lazy_plan);
    lab_must_open(&lab);
    disk_fault_set(lab.dir, &plan);
    for (uint32_t i = 0; i < 2; i++) {
        lab_append(&lab, 200000);
        lab_commit(&lab);
    }
    disk_fault_wait_stalled(); /* the third sync is the writer's */
    assert_false(store_lags(lab.s));
    lab_append(&lab, 200000);
    lab_commit(&lab);
    assert_true(store_lags(lab.s));
    disk_fault_release();
    struct store_event event;
    store_read_log(lab.s, 1, 1, 3, 1000); /* waits for the writer */
    lab_event(&lab, &event);
    assert_false(store_lags(lab.s));
    lab_must_close(&lab);
    lab_fini(&lab);
}

/* A thread that waits for a hanging disk can't be stopped. So close() reports
 * it and leaves the thread behind. */
static struct lab abandoned;
static struct store *abandoned_store;

static void close_gives_up(void **state)
{
    (void)state;
    const struct disk_fault_plan plan = {
        .kind = DISK_FAULT_STALL, .at = 1, .syncs = true, .lazy = true};
    lab_init(&abandoned);
    disk_fault_set(abandoned.dir, &lazy_plan);
    lab_must_open(&abandoned);
    disk_fault_set(abandoned.dir, &plan);
    lab_append(&abandoned, 10);
    (void)store_commit(abandoned.s);
    disk_fault_wait_stalled();
    abandoned_store = abandoned.s; /* keeps it reachable for the leak checker */
    abandoned.s = NULL;
    assert_false(store_close(abandoned_store, 20));
    assert_int_equal(abandoned.wakes, 0);
    lab_fini(&abandoned);
}

/* One write and one sync: a request waits for nothing else of the disk. After a
 * few more, the small journal of these tests would be taken to LMDB. */
static void a_batch_takes_two_calls(void **state)
{
    (void)state;
    struct lab lab;
    lab_init(&lab);
    lab_must_open(&lab);
    disk_fault_set(lab.dir, &lazy_plan);
    for (uint64_t i = 1; i <= 3; i++) {
        lab_append(&lab, 100);
        lab_commit(&lab);
        assert_int_equal(disk_fault_calls(), 2 * i);
    }
    lab_must_close(&lab);
    lab_fini(&lab);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(eio_once),
        cmocka_unit_test(eio_from_then_on),
        cmocka_unit_test(eio_from_then_on_with_a_key),
        cmocka_unit_test(full_once),
        cmocka_unit_test(full_from_then_on),
        cmocka_unit_test(fail_while_opening),
        cmocka_unit_test(fail_while_converting),
        cmocka_unit_test(a_batch_takes_two_calls),
        cmocka_unit_test(hung_disk),
        cmocka_unit_test(lags_while_the_database_hangs),
        cmocka_unit_test(close_gives_up),
    };
    return cmocka_run_group_tests(tests, learn, NULL);
}
