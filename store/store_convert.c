/* store_convert.c - gives a database another key, or none, at a start.
 *
 *   copy to data.new --> sync --> read back --> wipe the journal --> rename
 *
 * A new file has no free pages with older content. The rename is the only step
 * that changes which data counts: both files have the same content, and are
 * ahead of the identity file, so neither needs the journal (store_boot.c).
 * After a crash, a start finds one of the two, and needs only that one's key.
 *
 * The copy is made record by record, so that it has the form of its format:
 * only bundles with a key, and none before format 3 without. It has neither
 * layers nor trimmed records. */
#include "store/store_inner.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>
#include <xxhash.h>

#define TABLES_N 7
/* LMDB holds a transaction's pages in memory. */
#define COMMIT_BYTES ((uint64_t)4 << 20)
#define MAP_BYTES    ((size_t)16 << 20)

/* One walk over all that a database has. */
struct copying {
    struct store *from;
    MDB_txn *txn;
    struct store_state state;
    struct store_txn *to; /* NULL: the walk only reads */
    uint64_t bytes;       /* in the copy's transaction */
    uint64_t hash;        /* of all records so far */
};

/* --- the copy's transactions ---------------------------------------------- */

static void end_bundles(struct store_txn *t)
{
    store_bundle_fini(&t->log);
    store_bundle_fini(&t->events);
    store_bundle_fini(&t->timeline);
    store_bundle_fini(&t->rows);
}

static int commit(struct store_txn *t)
{
    int rc = 0;
    if ((rc = store_bundle_flush(&t->log)) != 0 ||
        (rc = store_bundle_flush(&t->events)) != 0 ||
        (rc = store_bundle_flush(&t->timeline)) != 0 ||
        (rc = store_bundle_flush(&t->rows)) != 0) {
        return rc;
    }
    rc = mdb_txn_commit(t->txn);
    t->txn = NULL;
    return rc;
}

/* Begins a transaction with room for so many bytes of records. A record takes
 * up to twice its size in pages, and LMDB's own pages less than the rest. */
static int begin(struct store_txn *t, uint64_t bytes)
{
    const size_t wanted = store_used_bytes(t->s) + 4 * bytes + MAP_BYTES;
    const int rc = mdb_env_set_mapsize(t->s->env, wanted);
    return rc != 0 ? rc : mdb_txn_begin(t->s->env, NULL, 0, &t->txn);
}

/* Counts a record, and makes space for it in the copy. */
static int pass(struct copying *c, struct bytes key, struct bytes value)
{
    const uint64_t bytes = STORE_LOG_HEAD_BYTES + key.n + value.n;
    c->hash = XXH3_64bits_withSeed(key.data, key.n, c->hash);
    c->hash = XXH3_64bits_withSeed(value.data, value.n, c->hash);
    c->bytes += bytes;
    if (c->to == NULL || c->bytes <= COMMIT_BYTES) {
        return 0;
    }
    c->bytes = bytes;
    const int rc = commit(c->to);
    return rc != 0 ? rc : begin(c->to, max_u64(bytes, COMMIT_BYTES));
}

/* --- the tables. Each function returns MDB_NOTFOUND at its end. ----------- */

static int copy_log(struct copying *c, struct store_cursor *cursor)
{
    struct store_entry entry = {.index = c->state.base.index + 1};
    uint8_t head[STORE_KEY_BYTES + STORE_LOG_HEAD_BYTES];
    int rc = 0;
    for (MDB_cursor_op op = MDB_SET_RANGE; rc == 0; op = MDB_NEXT) {
        rc = store_log_get(cursor, op, &c->from->gather, &entry);
        if (rc == 0) {
            store_pack_u64(head, entry.index);
            store_log_head(&entry, head + STORE_KEY_BYTES);
            rc = pass(c, (struct bytes){head, sizeof head}, entry.data);
        }
        if (rc == 0 && c->to != NULL) {
            rc = store_log_put(c->to, &entry);
        }
    }
    return rc;
}

static int copy_events(struct copying *c, struct store_cursor *cursor)
{
    struct store_record event = {.index = c->state.events_base};
    uint8_t key[STORE_KEY_BYTES];
    int rc = 0;
    for (MDB_cursor_op op = MDB_SET_RANGE; rc == 0; op = MDB_NEXT) {
        rc = store_event_get(cursor, op, &c->from->gather, &event);
        if (rc == 0) {
            store_pack_u64(key, event.index);
            rc = pass(c, (struct bytes){key, sizeof key}, event.value);
        }
        if (rc == 0 && c->to != NULL) {
            rc = store_event_put(c->to, event.index, event.value);
        }
    }
    return rc;
}

static int copy_timeline(struct copying *c, struct store_cursor *cursor)
{
    struct store_record record = {.index = 0};
    uint8_t packed[STORE_KEY_BYTES];
    const struct bytes key = {packed, sizeof packed};
    int rc = 0;
    while (rc == 0) {
        rc = store_timeline_get(cursor, MDB_NEXT, &record);
        if (rc == 0) {
            store_pack_u64(packed, record.index);
            rc = pass(c, key, record.value);
        }
        if (rc == 0 && c->to != NULL) {
            rc = store_timeline_change(c->to, key, record.value);
        }
    }
    return rc;
}

static int copy_row(struct copying *c, const struct store_change *row,
                    uint32_t table)
{
    const int rc = pass(c, row->key, row->value);
    return rc != 0 || c->to == NULL ? rc : store_row_change(c->to, row, table);
}

/* A snapshot that is being received continues after the start. */
static int copy_incoming(struct copying *c, struct store_cursor *cursor)
{
    struct store_change row = {.kind = STORE_CHANGE_PUT};
    int rc = c->state.incoming ? 0 : MDB_NOTFOUND;
    while (rc == 0) {
        rc = store_row_get(cursor, MDB_NEXT, &row.key, &row.value);
        rc = rc != 0 ? rc : copy_row(c, &row, c->state.active ^ 1U);
    }
    return rc;
}

typedef int table_copier(struct copying *c, struct store_cursor *cursor);

static int copy_table(struct copying *c, MDB_dbi db, table_copier *copier)
{
    struct store_cursor cursor;
    int rc = store_cursor_open(&cursor, store_table_of(c->from, c->txn, db));
    if (rc == 0) {
        rc = copier(c, &cursor);
        store_cursor_close(&cursor);
    }
    return rc == MDB_NOTFOUND ? 0 : rc;
}

static int copy_rows(struct copying *c)
{
    struct store_change row = {.kind = STORE_CHANGE_PUT};
    struct store_rows rows;
    const MDB_dbi db = c->from->db.rows[c->state.active];
    int rc =
        store_rows_open(&rows, c->from, store_table_of(c->from, c->txn, db),
                        (struct store_view){.last = STORE_LAYERS_ALL});
    while (rc == 0) {
        rc = store_rows_get(&rows, &row.key, &row.value);
        rc = rc != 0 ? rc : copy_row(c, &row, c->state.active);
    }
    store_rows_close(&rows);
    return rc == MDB_NOTFOUND ? 0 : rc;
}

static int copy_meta_record(struct copying *c, MDB_val key)
{
    /* Each database has its own. */
    static const char *const own[] = {"identity", "owner", "key"};
    char name[STORE_META_NAME_BYTES] = "";
    struct bytes payload;
    if (key.mv_size >= sizeof name) {
        return STORE_DAMAGED;
    }
    memcpy(name, key.mv_data, key.mv_size);
    for (size_t i = 0; i < countof(own); i++) {
        if (strcmp(name, own[i]) == 0) {
            return 0;
        }
    }
    int rc = store_meta_get(c->from, c->txn, name, &payload);
    if (rc != 0) {
        return rc == MDB_NOTFOUND ? STORE_DAMAGED : rc;
    }
    rc = pass(c, (struct bytes){key.mv_data, key.mv_size}, payload);
    return rc != 0 || c->to == NULL
               ? rc
               : store_meta_put(c->to->s, c->to->txn, name, payload);
}

static int copy_meta(struct copying *c)
{
    MDB_cursor *cursor = NULL;
    MDB_val key;
    MDB_val value;
    int rc = mdb_cursor_open(c->txn, c->from->db.meta, &cursor);
    if (rc != 0) {
        return rc;
    }
    while (rc == 0) {
        rc = mdb_cursor_get(cursor, &key, &value, MDB_NEXT);
        rc = rc != 0 ? rc : copy_meta_record(c, key);
    }
    mdb_cursor_close(cursor);
    return rc == MDB_NOTFOUND ? 0 : rc;
}

static int walk(struct store *from, struct store_txn *to, uint64_t *out_hash)
{
    struct copying c = {.from = from, .to = to};
    const struct store_tables *db = &from->db;
    int rc = mdb_txn_begin(from->env, NULL, MDB_RDONLY, &c.txn);
    if (rc != 0) {
        return rc;
    }
    rc = store_state_get(from, c.txn, &c.state);
    rc = rc != 0 ? rc : copy_meta(&c);
    rc = rc != 0 ? rc : copy_table(&c, db->log, copy_log);
    rc = rc != 0 ? rc : copy_table(&c, db->events, copy_events);
    rc = rc != 0 ? rc : copy_table(&c, db->timeline, copy_timeline);
    rc = rc != 0 ? rc : copy_rows(&c);
    rc = rc != 0 ? rc
                 : copy_table(&c, db->rows[c.state.active ^ 1U], copy_incoming);
    mdb_txn_abort(c.txn);
    *out_hash = c.hash;
    return rc;
}

/* --- the files ------------------------------------------------------------ */

/* Nothing opens the copy after a crash, so one sync at its end is enough. */
static int open_copy(struct store *copy, const char *dir)
{
    char path[PATH_MAX];
    MDB_stat stat;
    int rc = 0;
    if ((size_t)snprintf(path, sizeof path, "%s/" STORE_FILE_COPY, dir) >=
        sizeof path) {
        return ENAMETOOLONG;
    }
    if ((rc = mdb_env_create(&copy->env)) != 0 ||
        (rc = mdb_env_set_maxdbs(copy->env, TABLES_N)) != 0 ||
        (rc = mdb_env_open(copy->env, path,
                           MDB_NOSUBDIR | MDB_NOLOCK | MDB_NOSYNC | MDB_NOTLS,
                           0600)) != 0 ||
        (rc = mdb_env_stat(copy->env, &stat)) != 0) {
        return rc;
    }
    copy->page_bytes = stat.ms_psize;
    return 0;
}

static int fill_copy(struct store *s, struct store *copy, uint64_t boot,
                     uint64_t *out_hash)
{
    struct store_txn t = {.s = copy, .state = {.compact = s->state.compact}};
    const struct data_key *key = data_keys_first(s->options.keys);
    int rc = begin(&t, COMMIT_BYTES);
    rc = rc != 0 ? rc : store_tables_open(copy, t.txn, true);
    rc = rc != 0 ? rc : store_cipher_begin(copy, t.txn, key);
    rc = rc != 0 ? rc
                 : store_owner_put(copy, t.txn, store_format(&s->state), boot);
    rc = rc != 0 ? rc : walk(s, &t, out_hash);
    rc = rc != 0 ? rc : commit(&t);
    end_bundles(&t);
    if (t.txn != NULL) {
        mdb_txn_abort(t.txn);
    }
    return rc != 0 ? rc : mdb_env_sync(copy->env, 1);
}

static int make_copy(struct store *s, uint64_t boot)
{
    uint64_t written = 0;
    uint64_t found = 0;
    struct store *copy = calloc(1, sizeof *copy);
    if (copy == NULL) {
        return ENOMEM;
    }
    copy->identity = s->identity;
    int rc = open_copy(copy, s->dir);
    rc = rc != 0 ? rc : fill_copy(s, copy, boot, &written);
    if (rc == 0 && (rc = walk(copy, NULL, &found)) != ENOMEM) {
        /* The original is sound, so this isn't its damage. */
        rc = rc == 0 && found == written ? 0 : EIO;
    }
    if (copy->env != NULL) {
        mdb_env_close(copy->env);
    }
    store_cipher_close(&copy->cipher);
    free(copy->gather.data);
    free(copy);
    return rc;
}

/* The file system would only free the old file's blocks. Another name of the
 * file is somebody's backup. A failure loses nothing, and isn't reported. */
static void wipe_unnamed(int fd)
{
    struct stat st;
    if (fstat(fd, &st) == 0 && st.st_nlink == 0) {
        (void)store_file_wipe(fd);
    }
}

static int replace(struct store *s)
{
    const int dir = s->dir_fd;
    mdb_env_close(s->env);
    s->env = NULL;
    const int old = openat(dir, STORE_FILE_DATA, O_WRONLY | O_CLOEXEC);
    if (old < 0) {
        return errno;
    }
    int rc = 0;
    /* The table of readers names the old file's last transaction. */
    if (unlinkat(dir, STORE_FILE_READERS, 0) != 0 ||
        renameat(dir, STORE_FILE_COPY, dir, STORE_FILE_DATA) != 0 ||
        fsync(dir) != 0) {
        rc = errno;
    } else {
        wipe_unnamed(old);
    }
    (void)close(old);
    return rc;
}

int store_convert_abandon(const struct store *s)
{
    if (faccessat(s->dir_fd, STORE_FILE_COPY, F_OK, 0) != 0) {
        return errno == ENOENT ? 0 : errno;
    }
    return unlinkat(s->dir_fd, STORE_FILE_COPY, 0) == 0 ? 0 : errno;
}

int store_convert(struct store *s, uint64_t boot)
{
    ASSERT(boot == s->identity.boot + 1);
    /* A killed start may have left its identity file only in the cache. */
    int rc = fsync(s->dir_fd) == 0 ? 0 : errno;
    rc = rc != 0 ? rc : make_copy(s, boot);
    rc = rc != 0 ? rc : store_file_wipe(s->journal_fd);
    return rc != 0 ? rc : replace(s);
}
