/* store_key_test.c - an encrypted store: conversions keep all data and leave
 * nothing in clear, a wrong key changes nothing, and a record with a sound
 * checksum opens only unchanged and at its own place. */
#include <dirent.h>
#include <fcntl.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>
#include <xxhash.h>

#include <cmocka.h>

#include "store/store_inner.h"
#include "tests/unit/assert_stub.h"
#include "tests/unit/store/store_lab.h"

#define FILE_MAX     ((size_t)4 << 20)
#define NEEDLES_N    9u
#define NEEDLE_BYTES 16u

static uint8_t file[FILE_MAX];

static struct bytes slurp(const struct lab *lab, const char *name)
{
    const int fd = open(lab_path(lab, name), O_RDONLY | O_CLOEXEC);
    const ssize_t n = read(fd, file, sizeof file);
    assert_in_range(n, 0, sizeof file - 1);
    (void)close(fd);
    return (struct bytes){file, (size_t)n};
}

static void spill(const struct lab *lab, const char *name, struct bytes all)
{
    const int fd = open(lab_path(lab, name),
                        O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);
    assert_int_equal(write(fd, all.data, all.n), all.n);
    (void)close(fd);
}

static void open_with(struct lab *lab, const char *keys)
{
    lab->options.keys = lab_keys(keys);
    lab_must_open(lab);
}

static void refused(struct lab *lab, const char *keys, const char *why)
{
    lab->options.keys = lab_keys(keys);
    assert_false(lab_open(lab));
    if (strstr(lab->error, why) == NULL) {
        fail_msg("\"%s\" does not say \"%s\"", lab->error, why);
    }
}

/* Runs the job in a process that then ends without a close. */
static void crash_after(struct lab *lab, const char *keys,
                        void (*job)(struct lab *))
{
    int status = 0;
    const pid_t child = fork();
    assert_true(child >= 0);
    if (child == 0) {
        open_with(lab, keys);
        job(lab);
        _exit(0);
    }
    assert_int_equal(waitpid(child, &status, 0), child);
    assert_int_equal(status, 0);
}

/* --- content -------------------------------------------------------------- */

/* Random bytes, which compression leaves as they are. */
static struct bytes needle(uint32_t i)
{
    static XXH128_hash_t needles[NEEDLES_N];
    needles[i] = XXH3_128bits(&i, sizeof i);
    return (struct bytes){(const uint8_t *)&needles[i], NEEDLE_BYTES};
}

static void append_needle(struct lab *lab, uint32_t i)
{
    struct store_entry entry = {.index = ++lab->last,
                                .term = lab->term,
                                .kind = RAFT_NORMAL,
                                .data = needle(i)};
    lab->chain = entry.chain = store_chain(lab->chain, &entry);
    store_append(lab->s, &entry);
}

static void checkpoint(struct lab *lab)
{
    struct store_checkpoint c =
        lab_checkpoint(lab->last, lab->term, lab->chain);
    c.config = needle(0);
    c.compact = c.layered = c.lasts = true;
    store_put_checkpoint(lab->s, &c);
    lab_commit(lab);
}

/* Puts a needle into each kind of place. */
static void hide_needles(struct lab *lab)
{
    append_needle(lab, 1);
    store_put_row(lab->s, lab_text("freed"), needle(2));
    checkpoint(lab);
    store_delete_row(lab->s, lab_text("freed"));
    store_put_row(lab->s, lab_text("row"), needle(3));
    store_put_event(lab->s, lab->last, needle(4));
    checkpoint(lab);
    const struct store_checkpoint away = lab_checkpoint(90, 1, 90);
    store_incoming_begin(lab->s, &away);
    store_incoming_row(lab->s, lab_text("incoming"), needle(5));
    store_put_erasures(lab->s, needle(6));
    store_pin_rows(lab->s, true);
    store_put_row(lab->s, lab_text("layer"), needle(7));
    checkpoint(lab);
    append_needle(lab, 8); /* only in the journal */
    lab_commit(lab);
}

/* Returns a bit for each needle that some file has. */
static uint32_t needles_found(const struct lab *lab)
{
    uint32_t found = 0;
    DIR *dir = opendir(lab->dir);
    assert_non_null(dir);
    for (struct dirent *e = readdir(dir); e != NULL; e = readdir(dir)) {
        const struct bytes all = e->d_name[0] == '.' ? (struct bytes){file, 0}
                                                     : slurp(lab, e->d_name);
        for (uint32_t i = 0; i < NEEDLES_N; i++) {
            /* LZ4 may take a byte at either end into a match. */
            const bool there = memmem(all.data, all.n, needle(i).data + 2,
                                      NEEDLE_BYTES - 4) != NULL;
            found |= (uint32_t)there << i;
        }
    }
    (void)closedir(dir);
    return found;
}

static void nothing_is_in_clear(void **state)
{
    struct lab *lab = *state;
    crash_after(lab, "a", hide_needles);
    assert_int_equal(needles_found(lab), 0);
    open_with(lab, "a");
    assert_int_equal(lab->boot.last.index, 2);
    assert_true(bytes_same(lab->boot.erasures, needle(6)));
    assert_int_equal(needles_found(lab), 0);
}

static void nor_is_older_data(void **state)
{
    struct lab *lab = *state;
    uint8_t first[STORE_JOURNAL_BLOCK];
    static const uint8_t zeros[sizeof first];
    crash_after(lab, "", hide_needles);
    assert_int_equal(needles_found(lab), (1u << NEEDLES_N) - 1);
    const int old = open(lab_path(lab, STORE_FILE_DATA), O_RDONLY | O_CLOEXEC);
    open_with(lab, "a");
    assert_int_equal(needles_found(lab), 0);
    assert_int_equal(lab->boot.key_before, DATA_KEY_NONE);
    assert_int_equal(lab->boot.last.index, 2);
    assert_true(bytes_same(lab->boot.erasures, needle(6)));
    assert_true(bytes_same(lab->boot.checkpoint_config, needle(0)));
    /* The blocks that the file system gets back are overwritten. */
    while (read(old, first, sizeof first) > 0) {
        assert_memory_equal(first, zeros, sizeof first);
    }
    (void)close(old);
}

static void a_linked_copy_stays(void **state)
{
    struct lab *lab = *state;
    char path[400];
    crash_after(lab, "", hide_needles);
    (void)snprintf(path, sizeof path, "%s", lab_path(lab, STORE_FILE_DATA));
    assert_int_equal(link(path, lab_path(lab, "backup")), 0);
    open_with(lab, "a");
    assert_true(needles_found(lab) != 0);
}

/* --- conversions ---------------------------------------------------------- */

/* Takes the open store through all kinds of conversions. */
static void convert_around(struct lab *lab)
{
    static const char *const files[] = {"a", "ba", "b", "-b", ""};
    lab_reopen(lab);
    const uint64_t due = lab_fingerprint(lab);
    const bool layered = lab->boot.layered;
    for (size_t i = 0; i < countof(files); i++) {
        const struct store_boot before = lab->boot;
        lab_must_close(lab);
        open_with(lab, files[i]);
        const struct data_key *first = data_keys_first(lab->options.keys);
        assert_true(lab->boot.key == (first != NULL ? first->id : 0));
        assert_true(lab->boot.key_before == before.key);
        assert_true(lab->boot.boot == before.boot + 1);
        assert_true(lab->boot.layered == layered);
        assert_true(lab_fingerprint(lab) == due);
    }
}

static void conversions_keep_everything(void **state)
{
    struct lab *lab = *state;
    open_with(lab, "");
    for (uint32_t i = 1; i <= LAB_WORK_BATCHES; i++) {
        lab_work(lab, i);
        lab_commit(lab);
        if (i % 5 == 0) {
            convert_around(lab);
        }
    }
    hide_needles(lab);
    convert_around(lab);
}

/* More than one transaction of the copy, and records longer than a page. */
static void a_large_database_is_converted(void **state)
{
    struct lab *lab = *state;
    char key[16];
    lab->options.journal_bytes = 4 << 20;
    open_with(lab, "");
    for (uint32_t i = 0; i < 3000; i++) {
        lab_append(lab, i % 500 == 0 ? LAB_DATA_MAX : 1000);
        (void)snprintf(key, sizeof key, "%u", i);
        store_put_row(lab->s, lab_text(key), lab_data(i, i));
    }
    checkpoint(lab);
    lab_reopen(lab);
    const uint64_t due = lab_fingerprint(lab);
    lab_must_close(lab);
    open_with(lab, "a");
    assert_true(lab_fingerprint(lab) == due);
}

/* --- keys ----------------------------------------------------------------- */

static uint64_t hash_of_files(const struct lab *lab)
{
    static const char *const names[] = {STORE_FILE_IDENTITY, STORE_FILE_DATA,
                                        STORE_FILE_JOURNAL, STORE_FILE_SEAL};
    uint64_t hash = 0;
    for (size_t i = 0; i < countof(names); i++) {
        const struct bytes all = slurp(lab, names[i]);
        hash = XXH3_64bits_withSeed(all.data, all.n, hash);
    }
    return hash;
}

static void a_wrong_key_changes_nothing(void **state)
{
    struct lab *lab = *state;
    char name[DATA_KEY_NAME_BYTES];
    (void)data_key_name(lab_keys("a")->all[0].id, name);
    crash_after(lab, "a", hide_needles);
    const uint64_t before = hash_of_files(lab);
    refused(lab, "", "no key was given");
    refused(lab, "-", "wrong keys");
    refused(lab, "bc", "wrong keys");
    assert_non_null(strstr(lab->error, name));
    assert_null(strstr(lab->error, "damaged"));
    assert_true(hash_of_files(lab) == before);
    open_with(lab, "bca");
    assert_int_equal(lab->boot.last.index, 2);
}

static void append_one(struct lab *lab)
{
    append_needle(lab, 1);
    lab_commit(lab);
}

/* Returns the data of the journal's second record, the first with any. */
static struct bytes first_record(const struct lab *lab)
{
    const uint8_t *head =
        slurp(lab, STORE_FILE_JOURNAL).data + STORE_JOURNAL_BLOCK;
    return (struct bytes){head + STORE_JOURNAL_HEAD_BYTES,
                          store_unpack_u64(head + 24)};
}

static void a_copy_repeats_no_nonce(void **state)
{
    static const char *const names[] = {STORE_FILE_IDENTITY, STORE_FILE_DATA,
                                        STORE_FILE_JOURNAL};
    struct lab *lab = *state;
    struct lab copy;
    uint8_t nonce[CIPHER_NONCE_BYTES];
    crash_after(lab, "a", append_one);
    lab_init(&copy);
    for (size_t i = 0; i < countof(names); i++) {
        spill(&copy, names[i], slurp(lab, names[i]));
    }
    crash_after(lab, "a", append_one);
    crash_after(&copy, "a", append_one);
    memcpy(nonce, first_record(lab).data, sizeof nonce);
    const uint8_t *other = first_record(&copy).data;
    assert_memory_not_equal(nonce, other, 8);
    assert_memory_not_equal(nonce + 16, other + 16, 8);
    lab_fini(&copy);
}

/* --- forgeries, with sound checksums -------------------------------------- */

static void append_and_tell(struct lab *lab)
{
    const struct store_mark first = lab->s->newest;
    append_one(lab);
    spill(lab, "mark", (struct bytes){(const uint8_t *)&first, sizeof first});
}

/* Appends a record to the journal. It has the data of the one before. */
static void a_repeated_record_is_no_torn_one(void **state)
{
    struct lab *lab = *state;
    struct store_mark mark;
    struct bytes data;
    crash_after(lab, "a", append_and_tell);
    memcpy(&mark, slurp(lab, "mark").data, sizeof mark);
    const struct bytes all = slurp(lab, STORE_FILE_JOURNAL);
    assert_int_equal(store_journal_next(all, &mark, &data),
                     STORE_JOURNAL_RECORD);
    uint8_t *next = file + mark.offset + mark.bytes;
    memcpy(next + STORE_JOURNAL_HEAD_BYTES, data.data, data.n);
    (void)store_journal_encode(&mark, mark.offset + mark.bytes, data, next);
    spill(lab, STORE_FILE_JOURNAL, all);
    refused(lab, "a", "journal is damaged");
    next[STORE_JOURNAL_HEAD_BYTES] ^= 1; /* now it is torn */
    spill(lab, STORE_FILE_JOURNAL, all);
    open_with(lab, "a");
    assert_int_equal(lab->boot.last.index, 1);
}

enum forgery {
    FLIPPED_BIT,
    OTHER_KEY,
    OTHER_TABLE,
    CLEAR_ROW,
    OTHER_META,
    FORGERIES_N,
};

static void put_bundle(MDB_txn *txn, MDB_dbi db, MDB_val key, size_t n)
{
    MDB_val value = {n, file};
    store_pack_u64(file + 16,
                   XXH3_64bits_withSeed(file + 24, n - 24,
                                        XXH3_64bits(key.mv_data, key.mv_size)));
    assert_int_equal(mdb_put(txn, db, &key, &value, 0), 0);
}

/* `s` has the tables, but no key. */
static void forge(struct store *s, MDB_txn *txn, enum forgery how)
{
    char name[] = "row";
    MDB_val key = {3, name};
    MDB_val value;
    struct bytes meta;
    assert_int_equal(mdb_get(txn, s->db.rows[0], &key, &value), 0);
    const size_t n = value.mv_size;
    memcpy(file, value.mv_data, n);
    if (how == FLIPPED_BIT || how == OTHER_KEY) {
        file[n - 20] ^= how == FLIPPED_BIT;
        name[2] = how == OTHER_KEY ? 'x' : 'w';
        put_bundle(txn, s->db.rows[0], key, n);
    } else if (how == OTHER_TABLE) {
        char other[] = "incoming";
        key = (MDB_val){8, other};
        assert_int_equal(mdb_get(txn, s->db.rows[1], &key, &value), 0);
        memcpy(file, value.mv_data, value.mv_size);
        put_bundle(txn, s->db.rows[0], key, value.mv_size);
    } else if (how == CLEAR_ROW) {
        struct store_txn t = {.s = s, .txn = txn};
        const struct store_change row = {lab_text("zzz"), needle(1),
                                         STORE_CHANGE_PUT, 0};
        assert_int_equal(store_row_change(&t, &row, 0), 0);
    } else {
        assert_int_equal(store_meta_get(s, txn, "incoming", &meta), 0);
        memcpy(file, meta.data, meta.n);
        meta.data = file;
        assert_int_equal(store_meta_put(s, txn, "erasures", meta), 0);
    }
}

static void forged_records_are_damaged(void **state)
{
    (void)state;
    static struct store s;
    for (enum forgery how = 0; how < FORGERIES_N; how++) {
        struct lab lab;
        MDB_txn *txn;
        lab_init(&lab);
        crash_after(&lab, "a", hide_needles);
        assert_int_equal(mdb_env_create(&s.env), 0);
        assert_int_equal(mdb_env_set_maxdbs(s.env, 8), 0);
        assert_int_equal(mdb_env_open(s.env, lab.dir, 0, 0600), 0);
        assert_int_equal(mdb_txn_begin(s.env, NULL, 0, &txn), 0);
        assert_int_equal(store_tables_open(&s, txn, false), 0);
        forge(&s, txn, how);
        assert_int_equal(mdb_txn_commit(txn), 0);
        mdb_env_close(s.env);
        refused(&lab, "a", "is damaged");
        lab_fini(&lab);
    }
}

#define TEST(name)                                                             \
    cmocka_unit_test_setup_teardown(name, lab_setup, lab_teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(nothing_is_in_clear),
        TEST(nor_is_older_data),
        TEST(a_linked_copy_stays),
        TEST(conversions_keep_everything),
        TEST(a_large_database_is_converted),
        TEST(a_wrong_key_changes_nothing),
        TEST(a_copy_repeats_no_nonce),
        TEST(a_repeated_record_is_no_torn_one),
        cmocka_unit_test(forged_records_are_damaged),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
