#include "store/store_look.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/sendfile.h>
#include <sys/stat.h>
#include <unistd.h>

#include "store/store_inner.h"

/* Room in the map for the pages that the journal changes. */
#define JOURNAL_ROOM_BYTES (8 * STORE_JOURNAL_BYTES)

static bool fail(struct store_look *look, const char *dir, int code)
{
    (void)snprintf(look->error, sizeof look->error,
                   "%s: " STORE_FILE_DATA " can't be read (%s)", dir,
                   strerror(code));
    look->damaged = code == EIO;
    return false;
}

/* LMDB begins a write transaction only in a file that it may write. Returns a
 * copy in memory, for a disk that has become read-only; -1: see errno. */
static int copy_to_memory(const struct store *s)
{
    const int from = openat(s->dir_fd, STORE_FILE_DATA, O_RDONLY | O_CLOEXEC);
    if (from < 0) {
        return -1;
    }
    const int to = memfd_create(STORE_FILE_DATA, MFD_CLOEXEC);
    ssize_t n = to < 0 ? -1 : 1;
    while (n > 0) {
        n = sendfile(to, from, NULL, (size_t)1 << 30);
    }
    const int code = errno;
    (void)close(from);
    if (n < 0 && to >= 0) {
        (void)close(to);
    }
    errno = code;
    return n < 0 ? -1 : to;
}

static bool open_database(struct store_look *look)
{
    struct store *s = look->store;
    struct stat st = {0};
    char copy_path[64];
    int copy = -1;
    if (fstatat(s->dir_fd, STORE_FILE_DATA, &st, 0) != 0 && errno != ENOENT) {
        return fail(look, s->dir, errno);
    }
    if (st.st_size == 0) {
        (void)snprintf(look->error, sizeof look->error,
                       "%s: " STORE_FILE_DATA " is missing or empty although "
                       "this node has stored data in it",
                       s->dir);
        look->damaged = true;
        return false;
    }
    if (faccessat(s->dir_fd, STORE_FILE_DATA, W_OK, AT_EACCESS) != 0) {
        copy = copy_to_memory(s);
        if (copy < 0) {
            return fail(look, s->dir, errno);
        }
        (void)snprintf(copy_path, sizeof copy_path, "/proc/self/fd/%d", copy);
    }
    s->options.map_bytes = (uint64_t)st.st_size + JOURNAL_ROOM_BYTES;
    const bool good = store_boot_look(s, copy < 0 ? NULL : copy_path, look);
    if (copy >= 0) {
        (void)close(copy);
    }
    return good;
}

bool store_look_open(struct store_look *out, const char *dir,
                     const struct store_identity *identity,
                     const struct data_keys *keys)
{
    ASSERT(identity->initialised);
    struct store *s = calloc(1, sizeof *s);
    *out = (struct store_look){.store = s};
    if (s == NULL) {
        return fail(out, dir, ENOMEM);
    }
    s->identity = *identity;
    s->options.keys = keys;
    s->dir = strdup(dir);
    s->dir_fd = open(dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (s->dir == NULL || s->dir_fd < 0) {
        return fail(out, dir, errno);
    }
    return open_database(out);
}

/* Returns MDB_NOTFOUND at the end. */
static int get(struct store_look *look, enum store_look_table table,
               struct store_walk *walk, struct store_record *record)
{
    struct store *s = look->store;
    const raft_index checkpoint = look->boot.checkpoint.index;
    const MDB_cursor_op op = record->index == 0 ? MDB_SET_RANGE : MDB_NEXT;
    int rc = MDB_NOTFOUND;
    switch (table) {
    case STORE_LOOK_ROWS:
        rc = store_rows_get(&walk->rows, &record->key, &record->value);
        break;
    case STORE_LOOK_EVENTS:
        record->index = max_u64(record->index, look->boot.events_from);
        rc = store_event_get(&walk->cursor, op, &s->gather, record);
        break;
    case STORE_LOOK_LOG:
        record->entry.index = max_u64(record->index, checkpoint) + 1;
        record->index = record->entry.index;
        rc = store_log_get(&walk->cursor, op, &s->gather, &record->entry);
        break;
    case STORE_LOOK_TIMELINE:
        rc = store_timeline_get(&walk->cursor, op, record);
        break;
    }
    return rc;
}

bool store_look_walk(struct store_look *look, enum store_look_table table,
                     store_look_visit *visit, void *arg)
{
    static const char *const names[] = {"rows", "history", "log", "timeline"};
    struct store *s = look->store;
    const MDB_dbi dbs[] = {s->db.rows[s->state.active], s->db.events, s->db.log,
                           s->db.timeline};
    struct store_walk *walk = &s->boot_walk;
    const struct store_table in = store_table_of(s, walk->txn, dbs[table]);
    struct store_record record = {0};
    look->error[0] = '\0';
    int rc =
        table == STORE_LOOK_ROWS
            ? store_rows_open(&walk->rows, s, in,
                              (struct store_view){record.key, STORE_LAYERS_ALL})
            : store_cursor_open(&walk->cursor, in);
    while (rc == 0) {
        rc = get(look, table, walk, &record);
        if (rc == 0 && !visit(arg, &record)) {
            break;
        }
    }
    store_cursor_close(&walk->cursor);
    store_rows_close(&walk->rows);
    if (rc != 0 && rc != MDB_NOTFOUND) {
        (void)snprintf(look->error, sizeof look->error,
                       "%s: the %s can't be read (%s)", s->dir, names[table],
                       store_rc_text(rc));
        look->damaged = rc != ENOMEM;
    }
    return rc == MDB_NOTFOUND;
}

void store_look_close(struct store_look *look)
{
    struct store *s = look->store;
    if (s == NULL) {
        return;
    }
    if (s->boot_walk.txn != NULL) {
        mdb_txn_abort(s->boot_walk.txn);
    }
    if (s->env != NULL) {
        mdb_env_close(s->env);
    }
    if (s->dir_fd >= 0) {
        (void)close(s->dir_fd);
    }
    store_cipher_close(&s->cipher);
    free(s->boot_config);
    free(s->boot_erasures);
    free(s->gather.data);
    free(s->dir);
    free(s);
    look->store = NULL;
}
