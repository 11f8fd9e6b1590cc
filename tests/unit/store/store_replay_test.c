/* store_replay_test.c - a start after a crash: what only the journal has is
 * there again. And journals that are refused, each with a sentence that says
 * why and what to do. */
#include <fcntl.h>
#include <lmdb.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cmocka.h>

#include "store/store.h"
#include "store/store_journal.h"
#include "store/store_record.h"
#include "tests/unit/assert_stub.h"
#include "tests/unit/store/store_lab.h"

#define FILE_MAX ((size_t)4 << 20)

static struct lab lab;
static uint8_t file[FILE_MAX];

static int setup(void **state)
{
    (void)state;
    lab_init(&lab);
    lab.options.journal_bytes = 1 << 20; /* nothing is moved by itself */
    return 0;
}

/* A process that stores so many entries of that length, one a batch, and is
 * gone. */
static void crash_after_long(uint32_t entries, size_t bytes)
{
    int status = 0;
    pid_t child = fork();
    assert_true(child >= 0);
    if (child == 0) {
        if (lab_open(&lab)) {
            for (uint32_t i = 0; i < entries; i++) {
                lab_append(&lab, bytes);
                lab_commit(&lab);
            }
            _exit(0);
        }
        _exit(1);
    }
    assert_int_equal(waitpid(child, &status, 0), child);
    assert_int_equal(status, 0);
}

static void crash_after(uint32_t entries)
{
    crash_after_long(entries, 300);
}

static size_t slurp(const char *name)
{
    int fd = open(lab_path(&lab, name), O_RDONLY | O_CLOEXEC);
    assert_true(fd >= 0);
    ssize_t n = read(fd, file, sizeof file);
    assert_in_range(n, 1, sizeof file - 1);
    (void)close(fd);
    return (size_t)n;
}

static void spill(const char *name, size_t n)
{
    int fd = open(lab_path(&lab, name),
                  O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);
    assert_true(fd >= 0);
    assert_int_equal(write(fd, file, n), n);
    (void)close(fd);
}

static void refused(const char *why)
{
    if (lab_open(&lab)) {
        fail_msg("opened, although: %s", why);
    }
    if (strstr(lab.error, why) == NULL) {
        fail_msg("\"%s\" does not say \"%s\"", lab.error, why);
    }
    assert_non_null(strstr(lab.error, lab.dir));
    assert_non_null(strstr(lab.error, "new member"));
}

static void expect_last(raft_index index)
{
    lab_must_open(&lab);
    assert_int_equal(lab.boot.last.index, index);
    lab_must_close(&lab);
}

static void what_was_stored_is_there(void **state)
{
    (void)state;
    crash_after(5);
    crash_after(7);
    crash_after(0);
    expect_last(12);
}

/* More than LMDB's map has room for yet. */
static void the_map_grows_for_it(void **state)
{
    (void)state;
    lab.options.map_bytes = 1;
    lab.options.journal_bytes = 16 << 20;
    crash_after_long(400, 3500);
    expect_last(400);
}

static void missing(void **state)
{
    (void)state;
    crash_after(3);
    assert_int_equal(unlink(lab_path(&lab, "journal")), 0);
    refused("journal is missing although this node stored in it");
    refused("journal is missing");
}

static void an_older_copy(void **state)
{
    (void)state;
    crash_after(3);
    size_t n = slurp("journal");
    crash_after(3);
    spill("journal", n);
    refused("journal is another one than data.mdb belongs to");
}

/* Where the nth record of the journal in `file` begins; the first has no data.
 */
static size_t record(uint32_t n)
{
    return n * (size_t)STORE_JOURNAL_BLOCK;
}

static void a_damaged_record(void **state)
{
    (void)state;
    crash_after(3);
    size_t n = slurp("journal");
    file[record(2) + 100] ^= 1;
    spill("journal", n);
    refused("journal is damaged in a record that was acknowledged");
    file[record(2) + 100] ^= 1;
    spill("journal", n);
    expect_last(3);
}

/* No later record shows that the last one was acknowledged, but the seal
 * does. */
static void a_damaged_last_record(void **state)
{
    (void)state;
    crash_after(3);
    const size_t n = slurp("journal");
    const size_t places[] = {0, STORE_JOURNAL_HEAD_BYTES - 1, 200};
    for (size_t i = 0; i < countof(places); i++) {
        file[record(3) + places[i]] ^= 1;
        spill("journal", n);
        refused("journal is damaged in a record that was acknowledged");
        file[record(3) + places[i]] ^= 1;
    }
    spill("journal", record(2));
    refused("journal is damaged in a record that was acknowledged");
    spill("journal", n);
    expect_last(3);
}

/* Older versions wrote none, and a loss of power may leave anything in it. */
static void a_damaged_seal(void **state)
{
    (void)state;
    crash_after(3);
    const size_t n = slurp("seal");
    file[0] ^= 1;
    spill("seal", n);
    crash_after(1);
    spill("seal", 0);
    crash_after(1);
    assert_int_equal(unlink(lab_path(&lab, "seal")), 0);
    expect_last(5);
}

/* As a loss of power leaves the last one, which nobody heard of. */
static void a_torn_record(void **state)
{
    (void)state;
    crash_after(3);
    size_t n = slurp("journal");
    assert_int_equal(unlink(lab_path(&lab, "seal")), 0);
    memset(file + record(3) + 200, 0, 100);
    file[record(2) + 100] ^= 1;
    spill("journal", n);
    /* The torn one was begun only after the one before was synced. */
    refused("journal is damaged in a record that was acknowledged");
    file[record(2) + 100] ^= 1;
    spill("journal", n);
    expect_last(2);
}

/* The format in the database's `identity` record: what older versions look at.
 * `set`: replaces it. */
static uint64_t format(uint64_t set)
{
    MDB_env *env;
    MDB_txn *txn;
    MDB_dbi db;
    uint8_t bytes[100];
    MDB_val key = {8, (void *)(uintptr_t)"identity"};
    MDB_val value;
    assert_int_equal(mdb_env_create(&env), 0);
    assert_int_equal(mdb_env_set_maxdbs(env, 8), 0);
    assert_int_equal(mdb_env_open(env, lab.dir, 0, 0600), 0);
    assert_int_equal(mdb_txn_begin(env, NULL, 0, &txn), 0);
    assert_int_equal(mdb_dbi_open(txn, "meta", 0, &db), 0);
    assert_int_equal(mdb_get(txn, db, &key, &value), 0);
    memcpy(bytes, value.mv_data, value.mv_size);
    uint64_t found = store_unpack_u64(bytes + STORE_META_HEAD_BYTES);
    if (set != 0) {
        store_pack_u64(bytes + STORE_META_HEAD_BYTES, set);
        store_pack_u64(
            bytes, store_meta_checksum(
                       "identity",
                       (struct bytes){bytes + STORE_META_HEAD_BYTES,
                                      value.mv_size - STORE_META_HEAD_BYTES}));
        value.mv_data = bytes;
        assert_int_equal(mdb_put(txn, db, &key, &value, 0), 0);
    }
    assert_int_equal(mdb_txn_commit(txn), 0);
    mdb_env_close(env);
    return found;
}

/* Format 1 has all in LMDB, so that a version without a journal may start
 * there. Format 2 keeps it away. */
static void formats(void **state)
{
    (void)state;
    crash_after(3);
    assert_int_equal(format(0), 2);
    expect_last(3);
    assert_int_equal(format(0), 1);
    assert_int_equal(unlink(lab_path(&lab, "journal")), 0);
    expect_last(3);
    assert_int_equal(format(6), 1);
    assert_false(lab_open(&lab));
    assert_non_null(strstr(lab.error, "of format 6, and this program reads "
                                      "formats up to 5"));
    assert_int_equal(format(1), 6);
    expect_last(3);
}

/* A start that was cut off after its transaction stored nothing: LMDB has all,
 * whatever is in the journal. */
static void a_start_that_was_cut_off(void **state)
{
    (void)state;
    crash_after(3);
    size_t n = slurp("identity");
    crash_after(0);
    spill("identity", n);
    assert_int_equal(unlink(lab_path(&lab, "journal")), 0);
    expect_last(3);
}

#define TEST(f)                                                                \
    cmocka_unit_test_prestate_setup_teardown(f, setup, lab_teardown, &lab)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(what_was_stored_is_there),
        TEST(the_map_grows_for_it),
        TEST(missing),
        TEST(an_older_copy),
        TEST(a_damaged_record),
        TEST(a_damaged_last_record),
        TEST(a_damaged_seal),
        TEST(a_torn_record),
        TEST(formats),
        TEST(a_start_that_was_cut_off),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
