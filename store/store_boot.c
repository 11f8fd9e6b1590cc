/* store_boot.c - opens a database and verifies it: the identity, the whole log
 * and all rows. Then it writes the new boot generation.
 *
 * The generation goes into the database first, then into the identity file. So
 * the database is at most one ahead; anything else means that one of the two
 * was replaced by an older copy. If it is ahead, that start was cut off before
 * it stored anything: the database has all, and the journal means nothing. */
#include "store/store_inner.h"

#include <errno.h>
#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#define REJOIN                                                                 \
    "move the directory away and let this node join again as a new member"
#define READERS_MAX   16
#define TABLES_MAX    8
#define MAP_GROWS_MAX 8

struct opening {
    struct store *s;
    MDB_txn *txn;
    uint64_t boot; /* generation of this start */
    bool fresh;    /* the directory is new */
    bool journal;  /* it has what the database lacks */
    bool locked;   /* its key is missing */
    uint64_t salt; /* of the new journal */
    int rc;        /* of what failed */
    uint64_t format;
    /* for mdb_env_open() */
    const char *path;
    unsigned flags;
    char *error;
    size_t error_bytes;
};

__attribute__((format(printf, 2, 3))) static bool say(struct opening *o,
                                                      const char *format, ...)
{
    va_list args;
    va_start(args, format);
    (void)vsnprintf(o->error, o->error_bytes, format, args);
    va_end(args);
    return false;
}

static bool say_rc(struct opening *o, const char *doing, int rc)
{
    struct store *s = o->s;
    o->rc = rc;
    if (store_failure_of(s, rc, 0) == STORE_FAILURE_DISK_FULL) {
        return say(o,
                   "%s: the disk is full (%" PRIu64 " KiB free) while %s; "
                   "make room first",
                   s->dir, store_free_bytes(s) >> 10, doing);
    }
    if (rc == STORE_DAMAGED || rc == MDB_CORRUPTED || rc == MDB_PAGE_NOTFOUND ||
        rc == MDB_INVALID || rc == MDB_VERSION_MISMATCH) {
        return say(o, "%s: %s is damaged (%s, while %s); " REJOIN, s->dir,
                   s->what[0] != '\0' ? s->what : STORE_FILE_DATA,
                   store_rc_text(rc), doing);
    }
    return say(o, "%s: %s while %s", s->dir, store_rc_text(rc), doing);
}

/* LMDB found its own pages inconsistent. Neither it nor we can continue. */
static void database_assert(MDB_env *env, const char *message)
{
    const char *dir = "?";
    (void)mdb_env_get_path(env, &dir);
    (void)fprintf(stderr, "%s: the database is damaged (%s); " REJOIN "\n", dir,
                  message);
    assert_failed("the database is consistent", __FILE__, __LINE__, __func__);
}

static bool open_env(struct opening *o)
{
    struct store *s = o->s;
    long page = sysconf(_SC_PAGESIZE);
    ASSERT(page > 0);
    size_t map = max_u64(s->options.map_bytes, (uint64_t)1 << 20);
    s->map_bytes = (map + (size_t)page - 1) / (size_t)page * (size_t)page;
    int rc = mdb_env_create(&s->env);
    if (rc != 0) {
        s->env = NULL;
        return say_rc(o, "opening the database", rc);
    }
    (void)mdb_env_set_assert(s->env, database_assert);
    if ((rc = mdb_env_set_maxdbs(s->env, TABLES_MAX)) != 0 ||
        (rc = mdb_env_set_maxreaders(s->env, READERS_MAX)) != 0 ||
        (rc = mdb_env_set_mapsize(s->env, s->map_bytes)) != 0 ||
        (rc = mdb_env_open(s->env, o->path, o->flags, 0600)) != 0) {
        return say_rc(o, "opening the database", rc);
    }
    int dead = 0;
    rc = mdb_reader_check(s->env, &dead);
    if (rc != 0) {
        return say_rc(o, "clearing the reader table", rc);
    }
    MDB_stat stat;
    MDB_envinfo info;
    if ((rc = mdb_env_stat(s->env, &stat)) != 0 ||
        (rc = mdb_env_info(s->env, &info)) != 0) {
        return say_rc(o, "opening the database", rc);
    }
    s->page_bytes = stat.ms_psize;
    s->map_bytes = info.me_mapsize;
    return true;
}

/* Extends a truncated file to the size that the database expects. Reading
 * beyond the end of the file would kill the process with SIGBUS; the added
 * zeros fail their checksums instead. (A short file isn't always damaged: LMDB
 * can return unwritten pages at the end.) */
static bool lengthen(struct opening *o)
{
    struct store *s = o->s;
    MDB_envinfo info;
    struct stat st;
    int fd = -1;
    int rc = mdb_env_info(s->env, &info);
    if (rc == 0) {
        rc = mdb_env_get_fd(s->env, &fd);
    }
    if (rc == 0 && fstat(fd, &st) != 0) {
        rc = errno;
    }
    if (rc == 0) {
        off_t want = (off_t)((info.me_last_pgno + 1) * s->page_bytes);
        if (st.st_size < want && ftruncate(fd, want) != 0) {
            rc = errno;
        }
    }
    return rc == 0 || say_rc(o, "measuring the database", rc);
}

static bool say_record(struct opening *o, const char *record, int rc)
{
    (void)snprintf(o->s->what, sizeof(o->s->what), "the %s record", record);
    return say_rc(o, "comparing identities",
                  rc == 0 || rc == MDB_NOTFOUND ? STORE_DAMAGED : rc);
}

/* Comes before any use of the journal or the tables, so that a wrong key can
 * neither look like damage nor change anything. */
static bool unlock(struct opening *o)
{
    struct store *s = o->s;
    struct cipher_label label;
    char why[DATA_KEYS_WHY_BYTES];
    int rc = store_cipher_label(s, o->txn, &label);
    if (rc != 0) {
        return say_record(o, "key", rc);
    }
    const struct data_key *key =
        data_keys_find(s->options.keys, cipher_label_key(&label), why);
    if (key == NULL) {
        o->locked = true;
        return say(o, "%s: %s", s->dir, why);
    }
    rc = store_cipher_open(&s->cipher, key, &label);
    return rc == 0 || say_rc(o, "taking the key", rc);
}

/* Gets the record of store_owner_put(), and the cipher if there is one. */
static bool find_owner(struct opening *o, struct bytes *out)
{
    struct store *s = o->s;
    const size_t n = STORE_OWNER_WORDS * (size_t)8;
    int rc = store_meta_get_clear(s, o->txn, "identity", out);
    if (rc != 0 || out->n != n) {
        return say_record(o, "identity", rc);
    }
    o->format = store_unpack_u64(out->data);
    if (o->format != STORE_FORMAT_ENCRYPTED) {
        return true;
    }
    if (!unlock(o)) {
        return false;
    }
    rc = store_owner_get(s, o->txn, out);
    return (rc == 0 && out->n == n) || say_record(o, "owner", rc);
}

static bool check_identity(struct opening *o)
{
    struct store *s = o->s;
    const struct store_identity *id = &s->identity;
    struct bytes payload = {NULL, 0};
    if (!find_owner(o, &payload)) {
        return false;
    }
    const uint64_t format = store_unpack_u64(payload.data);
    if (format < STORE_FORMAT_WHOLE || format > STORE_FORMAT_LAYERED) {
        o->format = format;
        return say(o,
                   "%s: the database is of format %" PRIu64
                   ", and this program reads formats up to %d; use the program "
                   "that wrote it",
                   s->dir, format, STORE_FORMAT_ENCRYPTED);
    }
    uint64_t cluster = store_unpack_u64(payload.data + 8);
    uint64_t node = store_unpack_u64(payload.data + 16);
    if (cluster != id->cluster || node != id->node ||
        store_unpack_u64(payload.data + 24) != id->incarnation) {
        return say(o,
                   "%s: the database is of cluster %" PRIu64 " node %" PRIu64
                   " and not this directory's own (another was copied here); "
                   "put the right one back, or " REJOIN,
                   s->dir, cluster, node);
    }
    uint64_t boot = store_unpack_u64(payload.data + 32);
    if (boot != id->boot && boot != id->boot + 1) {
        return say(o,
                   "%s: the database was last started as boot %" PRIu64
                   ", the identity file says %" PRIu64
                   ": one of them is an older copy, and acknowledged writes in "
                   "between are lost; " REJOIN,
                   s->dir, boot, id->boot);
    }
    o->journal = format != STORE_FORMAT_WHOLE && boot == id->boot;
    return true;
}

static bool replay(struct opening *o)
{
    const char *wrong = NULL;
    int rc = store_replay(o->s, o->txn, &wrong);
    if (wrong != NULL) {
        return say(o,
                   "%s: " STORE_FILE_JOURNAL " %s; put the right one back, "
                   "or " REJOIN,
                   o->s->dir, wrong);
    }
    return rc == 0 || say_rc(o, "taking over the journal", rc);
}

/* --- the log -------------------------------------------------------------- */

static bool say_entry(struct opening *o, raft_index index, const char *what)
{
    return say(o, "%s: log entry %" PRIu64 " is damaged (%s); " REJOIN,
               o->s->dir, index, what);
}

/* The checkpoint must match the log entry at its index. */
static bool check_meets(struct opening *o, struct raft_pos pos, uint64_t chain)
{
    const struct store_state *st = &o->s->state;
    if (pos.index != st->checkpoint.index) {
        return true;
    }
    if (pos.term != st->checkpoint.term || chain != st->checkpoint_chain) {
        return say_entry(o, pos.index, "it is not the checkpoint's");
    }
    return true;
}

static bool verify_entries(struct opening *o, struct store_cursor *cursor)
{
    struct store *s = o->s;
    const struct store_state *st = &s->state;
    struct store_entry entry = {.index = st->base.index + 1};
    struct raft_pos pos = st->base;
    uint64_t chain = st->base_chain;
    MDB_cursor_op op = MDB_SET_RANGE;
    if (!check_meets(o, pos, chain)) {
        return false;
    }
    for (;;) {
        raft_index next = pos.index + 1;
        int rc = store_log_get(cursor, op, &s->gather, &entry);
        if (rc == MDB_NOTFOUND) {
            break;
        }
        if (rc == STORE_DAMAGED || (rc == 0 && entry.index != next)) {
            return say_entry(o, next,
                             rc == 0 ? "it is missing"
                                     : "its checksum does not hold");
        }
        if (rc != 0) {
            return say_rc(o, "reading the log", rc);
        }
        if (entry.term < pos.term ||
            entry.chain != store_chain(chain, &entry)) {
            return say_entry(o, next, "it does not follow from the one before");
        }
        pos = (struct raft_pos){entry.index, entry.term};
        chain = entry.chain;
        op = MDB_NEXT;
        if (!check_meets(o, pos, chain)) {
            return false;
        }
    }
    if (pos.index != st->tail.index || pos.term != st->tail.term ||
        chain != st->tail_chain) {
        return say_entry(o, min_u64(pos.index, st->tail.index) + 1,
                         "the log does not end where it should");
    }
    return true;
}

static bool verify_log(struct opening *o)
{
    struct store *s = o->s;
    const struct store_state *st = &s->state;
    if (st->checkpoint.index < st->base.index ||
        st->checkpoint.index > st->tail.index) {
        return say(o,
                   "%s: the checkpoint (%" PRIu64 ") and the log (%" PRIu64
                   " to %" PRIu64 ") do not meet; " REJOIN,
                   s->dir, st->checkpoint.index, st->base.index + 1,
                   st->tail.index);
    }
    struct store_cursor cursor;
    int rc = store_cursor_open(&cursor, store_table_of(s, o->txn, s->db.log));
    if (rc != 0) {
        return say_rc(o, "reading the log", rc);
    }
    bool ok = verify_entries(o, &cursor);
    store_cursor_close(&cursor);
    return ok;
}

/* Finds keys whose deletion the last process didn't finish. */
static int find_waste(struct opening *o)
{
    struct store *s = o->s;
    MDB_stat stat;
    int rc = mdb_stat(o->txn, s->db.rows[s->state.active ^ 1U], &stat);
    if (rc == 0) {
        s->state.rows_waste = !s->state.incoming && stat.ms_entries > 0;
        rc = mdb_stat(o->txn, s->db.log, &stat);
    }
    if (rc == 0) {
        /* Not exact, but a needless deletion is cheap. */
        s->state.log_waste = stat.ms_entries > 0 && s->state.base.index > 0;
        s->state.events_waste = s->state.events_base > 0;
        rc = store_last_id(o->txn, s->db.events, &s->state.events_last);
    }
    return rc;
}

static void find_events(const struct opening *o, struct store_boot *out)
{
    const struct store_state *st = &o->s->state;
    out->events_from = max_u64(st->events_base, 1);
    out->events_last =
        st->events_last >= out->events_from ? st->events_last : 0;
}

static bool find_checkpoint(struct opening *o, struct store_boot *out)
{
    struct store *s = o->s;
    struct bytes payload;
    struct store_checkpoint c;
    int rc = store_meta_get(s, o->txn, "checkpoint", &payload);
    if (rc == MDB_NOTFOUND) {
        return true;
    }
    if (rc == 0 && !store_checkpoint_decode(payload, &c)) {
        rc = STORE_DAMAGED;
    }
    if (rc != 0) {
        (void)snprintf(s->what, sizeof(s->what), "the checkpoint's record");
        return say_rc(o, "reading the checkpoint", rc);
    }
    if (c.config.n > 0) {
        s->boot_config = malloc(c.config.n);
        if (s->boot_config == NULL) {
            return say_rc(o, "reading the checkpoint", ENOMEM);
        }
        store_copy(s->boot_config, c.config.data, c.config.n);
        out->checkpoint_config = (struct bytes){s->boot_config, c.config.n};
    }
    out->checkpoint = c.pos;
    out->checkpoint_chain = c.chain;
    out->checkpoint_hash = c.hash;
    out->checkpoint_time_ms = c.time_ms;
    out->checkpoint_config_index = c.config_index;
    out->fresh = false;
    return true;
}

static bool find_erasures(struct opening *o, struct store_boot *out)
{
    struct store *s = o->s;
    struct bytes note = {NULL, 0};
    int rc = store_meta_get(s, o->txn, "erasures", &note);
    if (rc == 0 && note.n > 0) {
        s->boot_erasures = malloc(note.n);
        rc = s->boot_erasures == NULL ? ENOMEM : 0;
    }
    if (rc != 0 && rc != MDB_NOTFOUND) {
        (void)snprintf(s->what, sizeof(s->what), "the record of erasures");
        return say_rc(o, "reading the erasures", rc);
    }
    store_copy(s->boot_erasures, note.data, note.n);
    out->erasures = (struct bytes){s->boot_erasures, note.n};
    return true;
}

/* --- opening -------------------------------------------------------------- */

static bool load(struct opening *o, struct store_boot *out)
{
    struct store *s = o->s;
    int rc = store_state_get(s, o->txn, &s->state);
    if (rc != 0) {
        (void)snprintf(s->what, sizeof(s->what), "the state record");
        return say_rc(o, "reading the state",
                      rc == MDB_NOTFOUND ? STORE_DAMAGED : rc);
    }
    const struct store_state *st = &s->state;
    out->key = s->cipher.key;
    out->term = st->term;
    out->vote = st->vote;
    out->first = st->base.index + 1;
    out->last = st->tail;
    out->last_chain = st->tail_chain;
    out->fresh = st->term == 0 && st->vote == 0 && st->tail.index == 0;
    if (!verify_log(o) || !find_checkpoint(o, out) || !find_erasures(o, out)) {
        return false;
    }
    rc = store_rows_verify(s, o->txn, out);
    if (rc != 0) {
        return say_rc(o, "verifying rows", rc);
    }
    rc = find_waste(o);
    if (rc == 0) {
        find_events(o, out);
        rc = store_extent_get(s, o->txn, &out->timeline);
    }
    return rc == 0 || say_rc(o, "reading the database", rc);
}

/* Stores the promise before this start can make one. A longer one remains until
 * store_put_promise() replaces it. */
static bool keep_promise(struct opening *o, struct store_boot *out)
{
    struct store *s = o->s;
    const uint64_t ours_ms = s->options.promise_ms;
    int rc = store_promise_get(s, o->txn, &out->promise_ms);
    if (rc != 0) {
        (void)snprintf(s->what, sizeof(s->what), "the promise's record");
        return say_rc(o, "reading the lease promise", rc);
    }
    if (out->promise_ms < ours_ms) {
        out->promise_ms = ours_ms;
        rc = store_promise_put(s, o->txn, ours_ms);
    }
    return rc == 0 || say_rc(o, "writing the lease promise", rc);
}

static bool fill_fresh(struct opening *o)
{
    struct store_txn t = {.s = o->s, .txn = o->txn};
    int rc =
        store_cipher_begin(o->s, o->txn, data_keys_first(o->s->options.keys));
    if (rc == 0) {
        rc = store_state_put(&t);
    }
    return rc == 0 || say_rc(o, "making the database", rc);
}

static bool open_in_txn(struct opening *o, struct store_boot *out)
{
    int rc = store_tables_open(o->s, o->txn, o->fresh);
    if (rc != 0) {
        return say_rc(o, "opening the tables", rc);
    }
    if (o->fresh ? !fill_fresh(o) : !check_identity(o)) {
        return false;
    }
    /* Early, because it may have filled the disk. */
    rc = store_convert_abandon(o->s);
    if (rc != 0) {
        return say_rc(o, "removing " STORE_FILE_COPY, rc);
    }
    if ((o->journal && !replay(o)) || !load(o, out) || !keep_promise(o, out)) {
        return false;
    }
    /* Now, so that a full disk leaves the database in its old format. */
    rc = store_journal_make(o->s);
    if (rc != 0) {
        return say_rc(o, "making the journal", rc);
    }
    uint8_t head[STORE_JOURNAL_HEAD_BYTES];
    const struct store_mark first = store_journal_first(o->salt, head);
    rc = store_mark_put(o->s, o->txn, &first);
    if (rc == 0) {
        rc = store_owner_put(o->s, o->txn, store_format(&o->s->state), o->boot);
    }
    return rc == 0 || say_rc(o, "writing the boot generation", rc);
}

static bool transact(struct opening *o, struct store_boot *out)
{
    struct store *s = o->s;
    *out = (struct store_boot){0};
    store_cipher_close(&s->cipher);
    free(s->boot_config);
    s->boot_config = NULL;
    free(s->boot_erasures);
    s->boot_erasures = NULL;
    int rc = mdb_txn_begin(s->env, NULL, 0, &o->txn);
    if (rc != 0) {
        return say_rc(o, "opening the database", rc);
    }
    if (!open_in_txn(o, out)) {
        mdb_txn_abort(o->txn);
        return false;
    }
    rc = mdb_txn_commit(o->txn);
    return rc == 0 || say_rc(o, "writing the boot generation", rc);
}

/* Afterwards, the database has all, and is ahead of the identity file. */
static bool open_database(struct opening *o, struct store_boot *out)
{
    struct store *s = o->s;
    uint64_t more = (uint64_t)256 << 10;
    if (!open_env(o) || !lengthen(o)) {
        return false;
    }
    int rc = store_random(&o->salt);
    bool done = false;
    for (int i = 0; rc == 0 && !done && i < MAP_GROWS_MAX; i++) {
        rc = store_map_grow(s, more);
        o->rc = 0;
        done = rc == 0 && transact(o, out);
        if (rc == 0 && !done && o->rc != MDB_MAP_FULL) {
            return false;
        }
        more = s->map_bytes; /* the journal had much */
    }
    return done ||
           say_rc(o, "opening the database", rc != 0 ? rc : MDB_MAP_FULL);
}

/* Gives the database the first key. A copy is opened and checked like any
 * other database. */
static bool take_first_key(struct opening *o, struct store_boot *out)
{
    struct store *s = o->s;
    const struct data_key *first = data_keys_first(s->options.keys);
    const uint64_t wanted = first != NULL ? first->id : DATA_KEY_NONE;
    const uint64_t found = out->key;
    if (found != wanted) {
        const int rc = store_convert(s, o->boot);
        if (rc != 0) {
            (void)say_rc(o, "copying the database for another key", rc);
            /* Only now, since the message depends on the free space. */
            (void)store_convert_abandon(s);
            return false;
        }
        if (!open_database(o, out)) {
            return false;
        }
    }
    ASSERT(out->key == wanted);
    out->key_before = found;
    return true;
}

static bool start_boot(struct opening *o)
{
    struct store *s = o->s;
    int rc = store_journal_begin(s, o->salt);
    if (rc != 0) {
        return say_rc(o, "beginning the journal", rc);
    }
    /* The database's directory entry must be on disk before the identity file
     * says that the database exists. */
    if (fsync(s->dir_fd) != 0) {
        return say_rc(o, "syncing the directory", errno);
    }
    s->identity.boot = o->boot;
    s->identity.initialised = true;
    rc = store_identity_write(s->dir_fd, &s->identity);
    return rc == 0 || say_rc(o, "writing the identity file", rc);
}

bool store_boot_open(struct store *s, struct store_boot *out, char *error,
                     size_t error_bytes)
{
    struct opening o = {
        .s = s,
        .boot = s->identity.boot + 1,
        .fresh = !s->identity.initialised,
        .path = s->dir,
        .flags = MDB_NOTLS,
        .error = error,
        .error_bytes = error_bytes,
    };
    if (!open_database(&o, out) || !take_first_key(&o, out) ||
        !start_boot(&o)) {
        return false;
    }
    out->incarnation = s->identity.incarnation;
    out->boot = s->identity.boot;
    out->lineage = s->identity.lineage;
    s->boot_first = out->first;
    s->active = s->state.active;
    s->compact = s->state.compact;
    out->layered = s->state.layered;
    s->stats.map_bytes = s->map_bytes;
    s->stats.used_bytes = store_used_bytes(s);
    int rc = store_reserve_make(s);
    if (rc == ENOSPC || rc == EDQUOT) {
        /* a partial reserve would only waste the space */
        store_reserve_free(s);
        rc = 0;
    }
    return rc == 0 || say_rc(&o, "making the reserve file", rc);
}

static bool look_in_txn(struct opening *o, struct store_boot *out)
{
    int rc = mdb_txn_begin(o->s->env, NULL, 0, &o->txn);
    if (rc == 0) {
        o->s->boot_walk.txn = o->txn;
        rc = store_tables_open(o->s, o->txn, o->fresh);
    }
    if (rc != 0) {
        return say_rc(o, "opening the tables", rc);
    }
    return check_identity(o) && (!o->journal || replay(o)) && load(o, out);
}

bool store_boot_look(struct store *s, const char *copy, struct store_look *out)
{
    struct opening o = {
        .s = s,
        .path = copy != NULL ? copy : s->dir,
        .flags = MDB_NOTLS | MDB_NOLOCK | (copy != NULL ? MDB_NOSUBDIR : 0),
        .error = out->error,
        .error_bytes = sizeof out->error,
    };
    const bool good = open_env(&o) && look_in_txn(&o, &out->boot);
    out->format = o.format;
    /* LMDB's codes and STORE_DAMAGED are negative. */
    out->damaged = !good && !o.locked && o.format <= STORE_FORMAT_ENCRYPTED &&
                   o.rc != MDB_MAP_FULL && (o.rc <= 0 || o.rc == EIO);
    return good;
}
