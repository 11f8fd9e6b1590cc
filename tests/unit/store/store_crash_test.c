/* store_crash_test.c - ends a process, or cuts its power, at each of its calls
 * to the disk.
 *
 * A child process does the fixed work of store_lab.h and is killed at its Nth
 * call, for every N. The store is then opened on its directory, and on states
 * that a disk may have after a power loss. All batches reported as stored must
 * be there, and the next one completely or not at all. A run without faults
 * gives the expected fingerprint after each batch.
 *
 * The same holds with a key, and for a start that converts to another key. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cmocka.h>

#include "store/store.h"
#include "tests/fault/disk_fault.h"
#include "tests/fault/power_loss.h"
#include "tests/unit/assert_stub.h"
#include "tests/unit/store/store_lab.h"

#define CHOICES   5u
#define CALLS_MAX 2000u

/* Results of the child process, in shared memory. */
struct told {
    uint64_t boot;
    uint64_t stored;
    struct disk_journal journal;
};

static uint64_t fingerprints[LAB_WORK_BATCHES + 1];
static struct told *told;
static const char *keys = ""; /* of each start, as for lab_keys() */

static const struct disk_fault_plan lazy_plan = {.lazy = true};

/* fingerprints[n] is the expected state after n batches. */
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
        /* Each batch must change the fingerprint, except for a trim next to a
         * checkpoint. */
        assert_true(fingerprints[i] != fingerprints[i - 1]);
    }
    lab_must_close(&lab);
    lab_fini(&lab);
    told = mmap(NULL, sizeof(*told), PROT_READ | PROT_WRITE,
                MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    return told == MAP_FAILED ? -1 : 0;
}

static int forget(void **state)
{
    (void)state;
    disk_fault_set(NULL, NULL);
    return munmap(told, sizeof(*told));
}

static void reset_told(void)
{
    told->boot = 0;
    told->stored = 0;
    told->journal.ops_n = 0;
    told->journal.pool_n = 0;
    told->journal.full = false;
}

/* Runs in the child process: does the work and reports each stored batch at
 * once. Never returns. */
static void work(struct lab *lab, const struct disk_fault_plan *plan)
{
    disk_fault_journal(&told->journal);
    disk_fault_set(lab->dir, plan);
    lab->options.keys = lab_keys(keys);
    lab_must_open(lab);
    told->boot = lab->boot.boot;
    for (uint32_t i = 1; i <= LAB_WORK_BATCHES; i++) {
        lab_work(lab, i);
        lab_commit(lab);
        told->stored = i;
    }
    lab_must_close(lab);
    _exit(0);
}

static void only_start(struct lab *lab, const struct disk_fault_plan *plan)
{
    disk_fault_journal(&told->journal);
    disk_fault_set(lab->dir, plan);
    lab->options.keys = lab_keys(keys);
    lab_must_open(lab);
    told->boot = lab->boot.boot;
    _exit(0);
}

/* Ends without a close, so that only the journal has the last batches. */
static void work_and_crash(struct lab *lab, const struct disk_fault_plan *plan)
{
    disk_fault_journal(&told->journal);
    disk_fault_set(lab->dir, plan);
    lab->options.keys = lab_keys(keys);
    lab_must_open(lab);
    for (uint32_t i = 1; i <= LAB_WORK_BATCHES; i++) {
        lab_work(lab, i);
        lab_commit(lab);
    }
    told->stored = LAB_WORK_BATCHES;
    _exit(0);
}

/* Returns true if the child was killed, false if it finished. */
static bool in_child(void (*job)(struct lab *, const struct disk_fault_plan *),
                     struct lab *lab, const struct disk_fault_plan *plan)
{
    int status = 0;
    pid_t child = fork();
    assert_true(child >= 0);
    if (child == 0) {
        job(lab, plan);
    }
    assert_int_equal(waitpid(child, &status, 0), child);
    assert_true(WIFEXITED(status));
    int code = WEXITSTATUS(status);
    assert_true(code == 0 || code == DISK_FAULT_EXIT);
    return code == DISK_FAULT_EXIT;
}

static bool run_child(struct lab *lab, const struct disk_fault_plan *plan)
{
    reset_told();
    return in_child(work, lab, plan);
}

/* Opens the directory and finds out which batch it ends with. */
static void check_left(struct lab *lab, uint64_t at, uint64_t choice)
{
    disk_fault_set(lab->dir, &lazy_plan);
    lab->options.keys = lab_keys(keys);
    if (!lab_open(lab)) {
        fail_msg("cut at call %llu, choice %llu: %s", (unsigned long long)at,
                 (unsigned long long)choice, lab->error);
    }
    uint64_t found = lab_fingerprint(lab);
    uint64_t batch = told->stored;
    while (batch <= LAB_WORK_BATCHES && fingerprints[batch] != found) {
        batch++;
    }
    if (batch > told->stored + 1 || batch > LAB_WORK_BATCHES) {
        fail_msg("cut at call %llu, choice %llu: after batch %llu was stored, "
                 "what is there is of no batch",
                 (unsigned long long)at, (unsigned long long)choice,
                 (unsigned long long)told->stored);
    }
    assert_true(lab->boot.boot > told->boot);
    /* The store must continue to work. */
    lab_append(lab, 10);
    lab_commit(lab);
    lab_must_close(lab);
}

/* Checks the directory as it is, and after power losses. Ends the lab. */
static void check_all_left(struct lab *lab, uint64_t at, uint64_t choices)
{
    assert_false(told->journal.full);
    check_left(lab, at, 100);
    assert_int_equal(access(lab_path(lab, "data.new"), F_OK), -1);
    lab_fini(lab);
    for (uint64_t choice = 0; choice < choices; choice++) {
        struct lab after;
        lab_init(&after);
        uint64_t seed = choice < 2 ? choice : at * CHOICES + choice;
        assert_true(power_loss_image(&told->journal, seed, after.dir));
        check_left(&after, at, choice);
        lab_fini(&after);
    }
}

static void cut_everywhere(bool half)
{
    struct disk_fault_plan plan = {
        .kind = DISK_FAULT_CUT, .half = half, .lazy = true};
    bool cut = true;
    uint64_t at = 0;
    while (cut) {
        struct lab lab;
        plan.at = ++at;
        assert_true(at < CALLS_MAX);
        lab_init(&lab);
        cut = run_child(&lab, &plan);
        check_all_left(&lab, at, CHOICES);
    }
    assert_true(at > 60); /* there were many places to test */
    assert_true(told->stored == LAB_WORK_BATCHES);
}

static void cut_before_each_call(void **state)
{
    (void)state;
    cut_everywhere(false);
}

static void cut_within_each_call(void **state)
{
    (void)state;
    cut_everywhere(true);
}

static void cut_within_each_call_with_a_key(void **state)
{
    (void)state;
    keys = "a";
    cut_everywhere(true);
    keys = "";
}

static void cut_each_call_of_a_conversion(void **state)
{
    (void)state;
    static const char *const files[][2] = {{"", "a"}, {"a", "ba"}, {"a", "-a"}};
    for (size_t i = 0; i < countof(files); i++) {
        struct disk_fault_plan plan = {
            .kind = DISK_FAULT_CUT, .half = true, .lazy = true};
        for (bool cut = true; cut;) {
            struct lab lab;
            assert_true(++plan.at < CALLS_MAX);
            lab_init(&lab);
            reset_told();
            keys = files[i][0];
            assert_false(in_child(work_and_crash, &lab, &lazy_plan));
            keys = files[i][1];
            cut = in_child(only_start, &lab, &plan);
            check_all_left(&lab, plan.at, CHOICES);
        }
        assert_true(plan.at > 30);
    }
    keys = "";
}

/* Tests the rebuilding itself: a dropped sync must be detected. */
static void a_lying_disk_is_noticed(void **state)
{
    (void)state;
    const struct disk_fault_plan plan = {.lazy = true};
    struct lab lab;
    struct lab after;
    lab_init(&lab);
    assert_false(run_child(&lab, &plan));
    lab_fini(&lab);
    /* Pretend that the last batch's record and all later writes were synced,
     * but didn't reach the disk. How many follow depends on the threads. */
    bool record = false;
    for (uint32_t i = told->journal.ops_n; !record; i--) {
        assert_true(i > 0);
        struct disk_op *op = &told->journal.ops[i - 1];
        record = op->type == DISK_OP_WRITE && op->file == DISK_FILE_JOURNAL;
        if (record ||
            (op->type == DISK_OP_WRITE && op->file == DISK_FILE_DATA)) {
            op->type = DISK_OP_SYNC;
            op->done = false;
        }
    }
    lab_init(&after);
    assert_true(power_loss_image(&told->journal, 1, after.dir));
    disk_fault_set(after.dir, &lazy_plan);
    lab_must_open(&after);
    assert_true(lab_fingerprint(&after) == fingerprints[LAB_WORK_BATCHES - 1]);
    lab_must_close(&after);
    lab_fini(&after);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(cut_before_each_call),
        cmocka_unit_test(cut_within_each_call),
        cmocka_unit_test(cut_within_each_call_with_a_key),
        cmocka_unit_test(cut_each_call_of_a_conversion),
        cmocka_unit_test(a_lying_disk_is_noticed),
    };
    return cmocka_run_group_tests(tests, learn, forget);
}
