/* store_timeline_test.c - the table of the timeline behaves like a plain array,
 * through changes, trims, restarts and a change of its key. */
#include <setjmp.h>
#include <stdarg.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cmocka.h>

#include "store/store.h"
#include "tests/unit/assert_stub.h"
#include "tests/unit/store/store_lab.h"

#define REVISIONS_N 600u

static const uint32_t partitions[] = {0, 1, 2, 77, 255, TIMELINE_MARKS};
/* The length of each record; 0: there is none. */
static uint32_t model[countof(partitions)][REVISIONS_N + 1];
static struct lab lab;
static uint64_t seed;

static uint32_t below(uint32_t n)
{
    seed = seed * 6364136223846793005u + 1442695040888963407u;
    return (uint32_t)(seed >> 33) % n;
}

static void put(size_t place, raft_index revision, uint32_t bytes)
{
    const uint64_t key = timeline_key(partitions[place], revision);
    model[place][revision] = bytes;
    store_put_timeline(lab.s, key, lab_data(key + bytes, bytes));
}

static void trim(raft_index from)
{
    for (size_t place = 0; place < countof(partitions); place++) {
        memset(model[place], 0, from * sizeof model[place][0]);
    }
    store_put_extent(lab.s,
                     &(struct timeline_extent){.from = from, .from_ms = 7});
}

/* Returns the model's first key of the range from `key` on; 0: none. */
static uint64_t next_key(const struct timeline_range *range, uint64_t key,
                         uint32_t *out_bytes)
{
    for (size_t place = 0; place < countof(partitions); place++) {
        for (raft_index r = range->from; r <= range->to; r++) {
            const uint64_t found = timeline_key(partitions[place], r);
            if (found >= key && model[place][r] != 0 &&
                partitions[place] <= range->last_partition) {
                *out_bytes = model[place][r];
                return found;
            }
        }
    }
    return 0;
}

static void expect_range(struct timeline_range range)
{
    struct store_event event = {.end = false};
    uint32_t bytes = 0;
    while (!event.end) {
        store_read_timeline(lab.s, 1, &range, 1 + below(40000));
        (void)store_commit(lab.s);
        lab_event(&lab, &event);
        assert_int_equal(event.type, STORE_READ);
        for (uint32_t i = 0; i < event.records_n; i++) {
            const uint64_t key = next_key(&range, range.next, &bytes);
            assert_int_equal(event.records[i].index, key);
            assert_int_equal(event.records[i].value.n, bytes);
            assert_memory_equal(event.records[i].value.data,
                                lab_data(key + bytes, bytes).data, bytes);
            range.next = key + 1;
        }
    }
    assert_int_equal(next_key(&range, range.next, &bytes), 0);
}

static void expect_all(void)
{
    expect_range((struct timeline_range){0, TIMELINE_MARKS, 1, REVISIONS_N});
}

static void change_at_random(raft_index newest)
{
    for (uint32_t i = below(150); i > 0; i--) {
        const uint32_t bytes = below(30) == 0 ? below(9000) : below(200);
        const raft_index back =
            below(4) == 0 ? below((uint32_t)newest) : below(20);
        put(below(countof(partitions)), newest - back,
            below(6) == 0 ? 0 : bytes);
    }
}

static void it_behaves_like_an_array(void **state)
{
    static const char *const keys[] = {"-", "a-", "ba", "-b"};
    (void)state;
    for (uint64_t round = 1; round <= 3; round++) {
        seed = round;
        memset(model, 0, sizeof model);
        lab_init(&lab);
        lab_must_open(&lab);
        lab_append(&lab, 10);
        assert_int_equal(lab.boot.timeline.from, 0);
        for (raft_index newest = 20; newest <= REVISIONS_N; newest += 20) {
            const uint32_t part = partitions[below(countof(partitions))];
            const raft_index from = 1 + below((uint32_t)newest);
            change_at_random(newest);
            if (newest % 60 == 0) {
                trim(from);
                change_at_random(newest);
            }
            expect_range((struct timeline_range){timeline_key(part, 0), part,
                                                 from, newest - below(20)});
            if (newest % 180 == 0) {
                lab.options.keys = lab_keys(keys[newest / 180]);
                lab_reopen(&lab);
                assert_int_equal(lab.boot.timeline.from, from);
                assert_int_equal(lab.boot.timeline.from_ms, 7);
            }
            expect_all();
        }
        lab_end(&lab);
    }
}

/* The log before a checkpoint is never applied again. */
static void a_checkpoint_keeps_what_came_before_it(void **state)
{
    int status = 1;
    (void)state;
    memset(model, 0, sizeof model);
    lab_init(&lab);
    const pid_t child = fork();
    if (child == 0) {
        lab_must_open(&lab);
        lab_append(&lab, 10);
        put(1, 1, 50);
        lab_commit(&lab);
        struct store_checkpoint c =
            lab_checkpoint(lab.last, lab.term, lab.chain);
        c.compact = true;
        store_put_checkpoint(lab.s, &c);
        lab_commit(&lab);
        _exit(0);
    }
    assert_int_equal(waitpid(child, &status, 0), child);
    assert_int_equal(status, 0);
    model[1][1] = 50;
    lab_must_open(&lab);
    assert_int_equal(lab.boot.checkpoint.index, 1);
    expect_all();
    lab_end(&lab);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(it_behaves_like_an_array),
        cmocka_unit_test(a_checkpoint_keeps_what_came_before_it),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
