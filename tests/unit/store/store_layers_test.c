/* store_layers_test.c - tests format 4. Readers see each row's newest change,
 * wherever a merge is, and scattered changes cost the disk little. Readers of a
 * pinned checkpoint see no later change. */
#include <fcntl.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <cmocka.h>

#include "store/store_inner.h"
#include "tests/unit/assert_stub.h"
#include "tests/unit/store/store_lab.h"

#define ROWS_MAX 100000u

static struct lab lab;
static uint64_t drawn;
static bool layered;
static uint32_t rows_n;
static struct row {
    uint32_t version; /* 0: it doesn't exist */
    uint32_t bytes;
} rows[ROWS_MAX], pinned_rows[ROWS_MAX];
static raft_index pinned;

static void begin(uint64_t journal_bytes, bool with_layers, uint32_t n)
{
    lab_init(&lab);
    lab.options.journal_bytes = journal_bytes;
    layered = with_layers;
    rows_n = n;
    drawn = 1;
    memset(rows, 0, sizeof rows);
    lab_must_open(&lab);
}

static uint32_t below(uint32_t n)
{
    drawn = drawn * 6364136223846793005u + 1442695040888963407u;
    return (uint32_t)((drawn >> 33) % n);
}

/* Keys rise with `i`. Some are the beginning of the next one, and some are just
 * short enough for a layer, or too long. */
static struct bytes key_of(uint32_t i)
{
    static const size_t longer[] = {STORE_LAYER_KEY_BYTES_MAX,
                                    STORE_LAYER_KEY_BYTES_MAX + 1,
                                    STORE_ROW_KEY_BYTES_MAX};
    static uint8_t key[STORE_ROW_KEY_BYTES_MAX];
    const bool is_long = i % 1000 < 4;
    store_pack_u32(key, i - i % (is_long ? 4 : 2));
    return (struct bytes){key,
                          is_long && i % 4 > 0 ? longer[i % 4 - 1] : 4 + i % 2};
}

static void put(uint32_t i, uint32_t bytes)
{
    rows[i] = (struct row){1 + below(1000000), bytes};
    store_put_row(lab.s, key_of(i), lab_data(rows[i].version, bytes));
}

static void change_row(uint32_t i)
{
    if (below(4) == 0) {
        rows[i].version = 0;
        store_delete_row(lab.s, key_of(i));
    } else {
        put(i, below(50) == 0 ? below(8000) : below(100));
    }
}

static void change(uint32_t n)
{
    for (; n > 0; n--) {
        change_row(below(rows_n));
    }
}

static void add_checkpoint(void)
{
    lab_append(&lab, 1);
    struct store_checkpoint c = lab_checkpoint(lab.last, lab.term, lab.chain);
    c.compact = c.lasts = true;
    c.layered = layered;
    store_put_checkpoint(lab.s, &c);
}

/* Returns when LMDB has it. */
static void checkpoint(void)
{
    add_checkpoint();
    lab_commit(&lab);
}

static void fill(void)
{
    checkpoint();
    for (uint32_t i = 0; i < rows_n; i++) {
        put(i, 80);
    }
    checkpoint();
}

static uint32_t next_row(const struct row *all, uint32_t i)
{
    while (i < rows_n && all[i].version == 0) {
        i++;
    }
    return i;
}

static void expect_row(const struct row *all, uint32_t i, struct bytes key,
                       struct bytes value)
{
    assert_true(i < rows_n);
    assert_int_equal(store_key_compare(key, key_of(i)), 0);
    assert_int_equal(value.n, all[i].bytes);
    assert_memory_equal(value.data, lab_data(all[i].version, value.n).data,
                        value.n);
}

/* As a start reads them. */
static void expect_walk(void)
{
    uint64_t cursor = 0;
    struct bytes key;
    struct bytes value;
    uint32_t i = next_row(rows, 0);
    for (; store_rows_next(lab.s, &cursor, &key, &value);
         i = next_row(rows, i + 1)) {
        expect_row(rows, i, key, value);
    }
    assert_int_equal(i, rows_n);
}

/* As a snapshot of the last or the pinned checkpoint is sent, from behind the
 * row `after` on. */
static void expect_pages(raft_index index, uint32_t after)
{
    const struct row *all = index == lab.last ? rows : pinned_rows;
    struct store_event page = {.end = false};
    while (!page.end) {
        store_read_rows(lab.s, 1, index, key_of(after), 20000);
        lab_event(&lab, &page);
        assert_false(page.gone);
        for (uint32_t at = 0; at < page.records_n; at++) {
            after = next_row(all, after + 1);
            expect_row(all, after, page.records[at].key,
                       page.records[at].value);
        }
    }
    assert_int_equal(next_row(all, after + 1), rows_n);
}

/* The items in the table of layers. */
static size_t layers_n(void)
{
    struct store_walk *walk = &lab.s->rows_walk;
    MDB_stat stat;
    assert_int_equal(store_walk_begin(lab.s, walk), 0);
    assert_int_equal(mdb_stat(walk->txn, lab.s->db.layers, &stat), 0);
    store_rows_end(lab.s);
    return stat.ms_entries;
}

static void await_merge(void)
{
    for (uint32_t i = 0; i < 60000 && layers_n() > 0; i++) {
        (void)usleep(1000); /* tidy: sleeps, because it polls */
    }
    assert_int_equal(layers_n(), 0);
}

/* A merge takes dozens of steps here, and each reopening cuts one short. */
static void readers_see_the_newest_change(void **state)
{
    uint32_t with_layers_n = 0;
    (void)state;
    begin(64 << 10, true, 4000);
    fill();
    for (uint32_t round = 0; round < 150; round++) {
        change(below(5) == 0 ? below(1500) : below(60));
        checkpoint();
        with_layers_n += layers_n() > 0;
        expect_pages(lab.last, below(4) * 1000 + below(5));
        if (below(10) == 0) {
            lab_reopen(&lab);
        }
        expect_walk();
    }
    assert_true(with_layers_n > 75);
}

static uint64_t written_bytes(void)
{
    char text[256] = "";
    const int fd = open("/proc/self/io", O_RDONLY | O_CLOEXEC);
    assert_true(read(fd, text, sizeof text - 1) > 0);
    (void)close(fd);
    return strtoull(strstr(text, "wchar:") + strlen("wchar:"), NULL, 10);
}

static uint64_t bytes_for_scattered_changes(bool with_layers)
{
    begin(1 << 20, with_layers, ROWS_MAX);
    fill();
    const uint64_t before = written_bytes();
    for (uint32_t round = 0; round < 60; round++) {
        change(500);
        checkpoint();
    }
    const uint64_t bytes = written_bytes() - before;
    expect_walk();
    return bytes;
}

static void scattered_changes_write_a_third(void **state)
{
    const uint64_t direct = bytes_for_scattered_changes(false);
    assert_int_equal(layers_n(), 0);
    (void)lab_teardown(state);
    assert_true(3 * bytes_for_scattered_changes(true) < direct);
}

static void neighbours_need_no_layer(void **state)
{
    (void)state;
    begin(1 << 20, true, 20000);
    fill();
    for (uint32_t i = 5000; i < 6000; i++) {
        put(i, 70);
    }
    checkpoint();
    assert_int_equal(layers_n(), 0);
}

static void make_a_small_layer(void)
{
    begin(1 << 20, true, 20000);
    fill();
    change(300);
    checkpoint();
    assert_true(layers_n() > 0);
}

static void large_rows_are_written_once(void **state)
{
    (void)state;
    make_a_small_layer();
    const size_t before_n = layers_n();
    for (uint32_t i = 100; i < 120; i++) {
        put(i, STORE_BUNDLE_BYTES);
    }
    checkpoint();
    assert_in_range(layers_n(), before_n, before_n + 1);
    expect_walk();
}

static void large_layers_are_merged(void **state)
{
    (void)state;
    make_a_small_layer();
    for (uint32_t i = 0; i < rows_n; i += 2) {
        put(i, 400);
    }
    checkpoint();
    await_merge();
    expect_walk();
}

static void so_are_many_deletions(void **state)
{
    (void)state;
    make_a_small_layer();
    for (uint32_t i = 0; i < rows_n; i += 2) {
        rows[i].version = 0;
        store_delete_row(lab.s, key_of(i));
    }
    checkpoint();
    await_merge();
    expect_walk();
}

static void so_are_many_layers(void **state)
{
    (void)state;
    make_a_small_layer();
    for (uint32_t i = 1; i < STORE_LAYERS_MAX; i++) {
        put(100, 10);
        checkpoint();
    }
    await_merge();
    expect_walk();
}

/* The table of rows still has what a layer deletes. */
static void so_are_all_when_a_group_is_forgotten(void **state)
{
    (void)state;
    make_a_small_layer();
    store_put_erasures(lab.s, lab_text("a group"));
    checkpoint();
    await_merge();
    expect_walk();
}

static void and_after_a_start(void **state)
{
    (void)state;
    make_a_small_layer();
    lab_reopen(&lab);
    lab_append(&lab, 1);
    lab_commit(&lab);
    await_merge();
    expect_walk();
}

/* --- a pinned checkpoint -------------------------------------------------- */

static void pin(void)
{
    pinned = lab.last;
    memcpy(pinned_rows, rows, rows_n * sizeof rows[0]);
    store_pin_rows(lab.s, true);
}

/* Like change(), but only rows whose keys fit a layer. */
static void change_beside_a_pin(uint32_t n)
{
    for (; n > 0; n--) {
        const uint32_t i = below(rows_n);
        if (key_of(i).n <= STORE_LAYER_KEY_BYTES_MAX) {
            change_row(i);
        }
    }
}

static void expect_pin_gone(void)
{
    struct store_event page;
    store_read_rows(lab.s, 1, pinned, key_of(0), 20000);
    /* The page may come before or after the report of this batch. */
    const uint64_t batch = store_commit(lab.s);
    lab_event(&lab, &page);
    assert_true(page.gone);
    assert_true(lab_wait(&lab, batch));
}

/* The number of the newest layer. */
static uint64_t last_layer(void)
{
    struct store_walk *walk = &lab.s->rows_walk;
    uint64_t number = 0;
    assert_int_equal(store_walk_begin(lab.s, walk), 0);
    assert_int_equal(store_last_id(walk->txn, lab.s->db.layers, &number), 0);
    store_rows_end(lab.s);
    return number;
}

/* Many of the pins begin in the middle of a merge. */
static void a_pin_hides_later_changes(void **state)
{
    (void)state;
    begin(64 << 10, true, 4000);
    fill();
    for (uint32_t round = 0; round < 40; round++) {
        change(below(2) == 0 ? below(1500) : below(60));
        checkpoint();
        pin();
        for (uint32_t more = 1 + below(3); more > 0; more--) {
            change_beside_a_pin(below(1000));
            checkpoint();
            expect_pages(pinned, below(4) * 1000 + below(5));
        }
        expect_pages(lab.last, 0);
        store_pin_rows(lab.s, false);
        expect_pin_gone();
        expect_walk();
    }
}

/* The checkpoint's last changes are still on their way to a layer. */
static void a_pin_divides_a_transaction(void **state)
{
    (void)state;
    make_a_small_layer();
    put(100, 10);
    add_checkpoint();
    pin();
    put(100, 20);
    checkpoint();
    expect_pages(pinned, 0);
    expect_walk();
}

static void a_long_pin_stops_adding_layers(void **state)
{
    (void)state;
    make_a_small_layer();
    const uint64_t before = last_layer();
    pin();
    for (uint32_t i = 0; i < STORE_PIN_LAYERS_MAX + 50; i++) {
        change_beside_a_pin(5);
        checkpoint();
    }
    assert_int_equal(last_layer(), before + STORE_PIN_LAYERS_MAX);
    expect_pages(pinned, 0);
    expect_walk();
    store_pin_rows(lab.s, false);
    checkpoint();
    await_merge();
    expect_walk();
}

static void a_group_is_forgotten_when_the_pin_ends(void **state)
{
    (void)state;
    make_a_small_layer();
    pin();
    change_beside_a_pin(20);
    store_put_erasures(lab.s, lab_text("a group"));
    checkpoint();
    expect_pages(pinned, 0);
    store_pin_rows(lab.s, false);
    expect_pin_gone();
    await_merge();
    expect_walk();
}

static void the_next_pin_does_not_prevent_that(void **state)
{
    (void)state;
    make_a_small_layer();
    pin();
    store_put_erasures(lab.s, lab_text("a group"));
    checkpoint();
    store_pin_rows(lab.s, false);
    pin();
    checkpoint();
    await_merge();
    change_beside_a_pin(300);
    checkpoint();
    expect_pages(pinned, 0);
}

static void a_start_ends_the_pin(void **state)
{
    (void)state;
    make_a_small_layer();
    pin();
    put(100, 3 * STORE_BUNDLE_BYTES);
    checkpoint();
    lab_reopen(&lab);
    assert_true(lab.boot.layered);
    expect_walk();
    expect_pin_gone();
    checkpoint();
    await_merge();
    expect_walk();
}

static void so_does_a_key_that_fits_no_layer(void **state)
{
    (void)state;
    make_a_small_layer();
    pin();
    put(3, 10);
    checkpoint();
    expect_pin_gone();
    expect_walk();
}

static void a_snapshot_replaces_the_layers(void **state)
{
    (void)state;
    make_a_small_layer();
    const struct store_checkpoint c = lab_checkpoint(lab.last + 9, lab.term, 5);
    pin();
    change_beside_a_pin(10);
    memset(rows, 0, sizeof rows);
    rows[7] = (struct row){1, 10};
    store_incoming_begin(lab.s, &c);
    store_incoming_row(lab.s, key_of(7), lab_data(1, 10));
    store_incoming_install(lab.s, &c);
    expect_pin_gone();
    expect_walk();
    lab_reopen(&lab);
    expect_walk();
}

static void damage_is_found(void **state)
{
    static uint8_t file[8 << 20];
    static const char text[] = "only a layer has this";
    (void)state;
    make_a_small_layer();
    store_put_row(lab.s, key_of(9), lab_text(text));
    checkpoint();
    lab_must_close(&lab);
    const int fd = open(lab_path(&lab, STORE_FILE_DATA), O_RDWR | O_CLOEXEC);
    const ssize_t n = read(fd, file, sizeof file);
    const uint8_t *at = memmem(file, (size_t)n, text, sizeof text - 1);
    assert_non_null(at);
    assert_int_equal(pwrite(fd, "O", 1, at - file), 1);
    (void)close(fd);
    assert_false(lab_open(&lab));
    assert_non_null(strstr(lab.error, "a layer of changed rows is damaged"));
}

#define TEST(f)                                                                \
    cmocka_unit_test_prestate_setup_teardown(f, NULL, lab_teardown, &lab)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(readers_see_the_newest_change),
        TEST(scattered_changes_write_a_third),
        TEST(neighbours_need_no_layer),
        TEST(large_rows_are_written_once),
        TEST(large_layers_are_merged),
        TEST(so_are_many_deletions),
        TEST(so_are_many_layers),
        TEST(so_are_all_when_a_group_is_forgotten),
        TEST(and_after_a_start),
        TEST(a_pin_hides_later_changes),
        TEST(a_pin_divides_a_transaction),
        TEST(a_long_pin_stops_adding_layers),
        TEST(a_group_is_forgotten_when_the_pin_ends),
        TEST(the_next_pin_does_not_prevent_that),
        TEST(a_start_ends_the_pin),
        TEST(so_does_a_key_that_fits_no_layer),
        TEST(a_snapshot_replaces_the_layers),
        TEST(damage_is_found),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
