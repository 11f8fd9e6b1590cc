/* node_entries_test.c - tests the ring of recent entries against a plain
 * list. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "node/log/entries.h"
#include "tests/unit/assert_stub.h"

static uint32_t next_random(uint32_t *x)
{
    *x = *x * 1664525u + 1013904223u;
    return *x >> 8;
}

/* Makes an entry whose content depends only on index and salt. */
static struct store_entry made(raft_index index, uint32_t salt, size_t n,
                               uint8_t *bytes)
{
    for (size_t i = 0; i < n; i++) {
        bytes[i] = (uint8_t)(index * 31 + salt + i * 7);
    }
    return (struct store_entry){
        .index = index,
        .term = 1 + index / 50,
        .kind = index % 9 == 0 ? RAFT_CONFIG : RAFT_NORMAL,
        .time_ms = index * 10,
        .chain = index * 1000003u + salt,
        .data = {bytes, n},
    };
}

static void append(struct entries *e, raft_index index, size_t n)
{
    uint8_t bytes[4096];
    struct store_entry entry = made(index, 0, n, bytes);
    entries_append(e, &entry);
}

static void assert_entry(const struct entries *e, raft_index index,
                         uint32_t salt, size_t n)
{
    uint8_t bytes[4096];
    struct store_entry want = made(index, salt, n, bytes);
    struct store_entry got;
    assert_true(entries_get(e, index, &got));
    assert_int_equal(got.index, index);
    assert_int_equal(got.term, want.term);
    assert_int_equal(got.kind, want.kind);
    assert_int_equal(got.time_ms, want.time_ms);
    assert_int_equal(got.chain, want.chain);
    assert_int_equal(got.data.n, n);
    assert_memory_equal(got.data.data, bytes, n);
    uint64_t chain = 0;
    assert_true(entries_chain(e, index, &chain));
    assert_int_equal(chain, want.chain);
}

static void test_empty(void **state)
{
    (void)state;
    struct entries *e = entries_new(8, 1024);
    struct store_entry entry;
    uint64_t chain = 7;
    assert_int_equal(entries_first(e), 1);
    assert_int_equal(entries_last(e), 0);
    assert_false(entries_get(e, 0, &entry));
    assert_false(entries_get(e, 1, &entry));
    /* The hash of earlier entries is unknown. */
    assert_false(entries_chain(e, 0, &chain));
    entries_reset(e, (struct raft_pos){41, 3}, 99);
    assert_int_equal(entries_first(e), 42);
    assert_int_equal(entries_last(e), 41);
    assert_true(entries_chain(e, 41, &chain));
    assert_int_equal(chain, 99);
    assert_false(entries_chain(e, 40, &chain));
    assert_false(entries_chain(e, 42, &chain));
    entries_free(e);
    entries_free(NULL);
}

static void test_oldest_go_first(void **state)
{
    (void)state;
    struct entries *e = entries_new(8, 1 << 16);
    struct store_entry entry;
    for (raft_index i = 1; i <= 20; i++) {
        append(e, i, 10);
    }
    assert_int_equal(entries_first(e), 13);
    assert_int_equal(entries_last(e), 20);
    assert_false(entries_get(e, 12, &entry));
    for (raft_index i = 13; i <= 20; i++) {
        assert_entry(e, i, 0, 10);
    }
    /* The hash of the last removed entry is still known. */
    uint64_t chain = 0;
    assert_true(entries_chain(e, 12, &chain));
    assert_int_equal(chain, 12 * 1000003u);
    entries_free(e);
}

static void test_bytes_wrap_in_one_piece(void **state)
{
    (void)state;
    struct entries *e = entries_new(64, 100);
    append(e, 1, 40);
    append(e, 2, 40);
    /* Only 20 bytes are left at the end. So the third entry starts at the
     * beginning and overwrites the first. */
    append(e, 3, 40);
    assert_int_equal(entries_first(e), 2);
    assert_entry(e, 2, 0, 40);
    assert_entry(e, 3, 0, 40);
    /* An entry without payload needs no bytes. */
    append(e, 4, 0);
    assert_int_equal(entries_first(e), 2);
    assert_entry(e, 4, 0, 0);
    entries_free(e);
}

static void test_truncate(void **state)
{
    (void)state;
    struct entries *e = entries_new(16, 4096);
    uint8_t bytes[64];
    uint64_t chain = 0;
    for (raft_index i = 1; i <= 10; i++) {
        append(e, i, 20);
    }
    entries_truncate(e, 11); /* after the last entry: no effect */
    assert_int_equal(entries_last(e), 10);
    entries_truncate(e, 6);
    assert_int_equal(entries_last(e), 5);
    assert_false(entries_chain(e, 6, &chain));
    struct store_entry other = made(6, 5, 30, bytes);
    entries_append(e, &other);
    assert_entry(e, 6, 5, 30);
    assert_entry(e, 5, 0, 20);
    /* Removes all entries. The hash before the first one is still known. */
    entries_truncate(e, 1);
    assert_int_equal(entries_first(e), 1);
    assert_int_equal(entries_last(e), 0);
    entries_free(e);
}

static void test_truncate_below_the_first_entry(void **state)
{
    (void)state;
    struct entries *e = entries_new(4, 4096);
    uint64_t chain = 0;
    for (raft_index i = 1; i <= 10; i++) {
        append(e, i, 20);
    }
    assert_int_equal(entries_first(e), 7);
    entries_truncate(e, 5);
    assert_int_equal(entries_first(e), 5);
    assert_int_equal(entries_last(e), 4);
    /* The hash at 4 was removed earlier, and the one at 6 belongs to a
     * truncated entry. */
    assert_false(entries_chain(e, 4, &chain));
    assert_false(entries_chain(e, 6, &chain));
    append(e, 5, 20);
    assert_entry(e, 5, 0, 20);
    entries_free(e);
}

static void test_time_never_falls(void **state)
{
    (void)state;
    struct entries *e = entries_new(16, 4096);
    append(e, 1, 1);
    append(e, 2, 1);
    assert_int_equal(entries_time_ms(e), 20);
    /* Other nodes may have seen the stamp of a truncated entry, so the next
     * stamp isn't earlier. */
    entries_truncate(e, 2);
    assert_int_equal(entries_time_ms(e), 20);
    entries_set_time(e, 5);
    assert_int_equal(entries_time_ms(e), 20);
    entries_set_time(e, 50);
    assert_int_equal(entries_time_ms(e), 50);
    /* A new leader's entry brings that leader's time. */
    append(e, 2, 1);
    assert_int_equal(entries_time_ms(e), 20);
    entries_free(e);
}

static void test_fits(void **state)
{
    (void)state;
    struct entries *e = entries_new(8, 1000);
    assert_true(entries_fits(e, 8, 500, 0));
    assert_false(entries_fits(e, 9, 8, 0));
    assert_false(entries_fits(e, 1, 501, 0));
    for (raft_index i = 1; i <= 8; i++) {
        append(e, i, 50);
    }
    /* No entry is applied, so there is no room for a ninth one. */
    assert_false(entries_fits(e, 1, 1, 0));
    assert_true(entries_fits(e, 1, 1, 1));
    assert_false(entries_fits(e, 2, 1, 1));
    /* 200 bytes aren't applied yet. A new entry may take half of the rest. */
    assert_true(entries_fits(e, 1, 400, 4));
    assert_false(entries_fits(e, 1, 401, 4));
    /* If all entries are applied, the ring counts as empty. */
    assert_true(entries_fits(e, 8, 500, 8));
    entries_free(e);
}

static void test_trim(void **state)
{
    (void)state;
    struct entries *e = entries_new(16, 4096);
    uint64_t chain = 0;
    for (raft_index i = 1; i <= 8; i++) {
        append(e, i, 50);
    }
    entries_trim(e, 5);
    entries_trim(e, 3);
    assert_int_equal(entries_first(e), 5);
    assert_entry(e, 5, 0, 50);
    /* A peer that gets the first entry needs the hash before it. */
    assert_true(entries_chain(e, 4, &chain));
    assert_int_equal(chain, 4 * 1000003u);
    entries_trim(e, 9);
    assert_true(entries_chain(e, 8, &chain));
    assert_int_equal(chain, 8 * 1000003u);
    append(e, 9, 2000);
    assert_entry(e, 9, 0, 2000);
    entries_free(e);
}

/* The log is trimmed for a while, so the rings have wrapped when they grow. */
static void test_memory_follows_what_is_kept(void **state)
{
    (void)state;
    const raft_index trimmed_until = 50000;
    const raft_index last = 130000;
    struct entries *e = entries_new(1u << 18, 24u << 20);
    uintptr_t low = UINTPTR_MAX;
    uintptr_t high = 0;
    for (raft_index i = 1; i <= trimmed_until; i++) {
        struct store_entry got;
        append(e, i, i % 300);
        entries_trim(e, i > 1000 ? i - 1000 : 1);
        assert_true(entries_get(e, i, &got));
        low = min_u64(low, (uintptr_t)got.data.data);
        high = max_u64(high, (uintptr_t)got.data.data);
    }
    assert_true(high - low < 1u << 20);
    for (raft_index i = trimmed_until + 1; i <= last; i++) {
        append(e, i, i % 300);
    }
    for (raft_index i = trimmed_until - 1000; i <= last; i++) {
        assert_entry(e, i, 0, i % 300);
    }
    entries_free(e);
}

static void test_a_long_entry_comes_first(void **state)
{
    (void)state;
    static uint8_t bytes[3u << 20];
    struct entries *e = entries_new(16, 8u << 20);
    const struct store_entry entry = made(1, 0, sizeof bytes, bytes);
    struct store_entry got;
    entries_append(e, &entry);
    assert_true(entries_get(e, 1, &got));
    assert_memory_equal(got.data.data, bytes, sizeof bytes);
    entries_free(e);
}

/* --- comparison with a list ----------------------------------------------- */

#define LIST_MAX 4096

struct list {
    size_t n[LIST_MAX]; /* payload bytes, by index */
    uint32_t salt[LIST_MAX];
    raft_index last;
    raft_index base; /* index before the first entry since the last reset */
};

static void assert_same(const struct entries *e, const struct list *l)
{
    assert_int_equal(entries_last(e), l->last);
    assert_true(entries_first(e) > l->base || l->last == l->base);
    for (raft_index i = entries_first(e); i <= l->last; i++) {
        assert_entry(e, i, l->salt[i], l->n[i]);
    }
}

/* Appends as many entries as fit without removing any above `applied`. */
static void append_some(struct entries *e, struct list *l, raft_index applied,
                        uint32_t *x)
{
    uint8_t bytes[4096];
    size_t sizes[8];
    size_t total = 0;
    uint32_t n = 1 + next_random(x) % 8;
    for (uint32_t i = 0; i < n; i++) {
        sizes[i] = next_random(x) % 3 == 0 ? 0 : next_random(x) % 300;
        total += sizes[i];
    }
    if (!entries_fits(e, n, total, applied) || l->last + n >= LIST_MAX) {
        return;
    }
    raft_index keep = max_u64(applied + 1, entries_first(e));
    for (uint32_t i = 0; i < n; i++) {
        l->last++;
        l->n[l->last] = sizes[i];
        l->salt[l->last] = next_random(x) % 200;
        struct store_entry entry =
            made(l->last, l->salt[l->last], sizes[i], bytes);
        entries_append(e, &entry);
    }
    assert_true(entries_first(e) <= keep);
}

static void run_seed(uint32_t seed)
{
    uint32_t x = seed;
    struct entries *e = entries_new(32, 2048);
    struct list *l = calloc(1, sizeof *l);
    assert_non_null(l);
    raft_index applied = 0;
    for (int step = 0; step < 3000; step++) {
        uint32_t what = next_random(&x) % 100;
        if (what < 60) {
            append_some(e, l, applied, &x);
        } else if (what < 90) {
            applied += next_random(&x) % 8;
            applied = min_u64(applied, l->last);
        } else if (what < 99) {
            /* Applied entries are never truncated. */
            raft_index from = applied + 1 + next_random(&x) % 8;
            entries_truncate(e, from);
            l->last = min_u64(l->last, max_u64(from - 1, l->base));
        } else {
            l->base = l->last + next_random(&x) % 4;
            l->last = l->base;
            applied = l->base;
            entries_reset(e, (struct raft_pos){l->base, 1}, 5);
        }
        assert_same(e, l);
    }
    free(l);
    entries_free(e);
}

static void test_same_as_a_list(void **state)
{
    (void)state;
    for (uint32_t seed = 1; seed <= 20; seed++) {
        run_seed(seed);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_empty),
        cmocka_unit_test(test_oldest_go_first),
        cmocka_unit_test(test_bytes_wrap_in_one_piece),
        cmocka_unit_test(test_truncate),
        cmocka_unit_test(test_truncate_below_the_first_entry),
        cmocka_unit_test(test_time_never_falls),
        cmocka_unit_test(test_fits),
        cmocka_unit_test(test_trim),
        cmocka_unit_test(test_memory_follows_what_is_kept),
        cmocka_unit_test(test_a_long_entry_comes_first),
        cmocka_unit_test(test_same_as_a_list),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
