/* store_inner.h - shared by the store's own files alone.
 *
 *   loop's thread            under `lock`        journal's thread
 *   store.c: open batch ---> committed batches -> store_sync.c: one record
 *   store_next()        <--- stored, failed    <- for them in the journal
 *                                                writer's thread
 *                       ---> stored batches  ---> store_writer.c: a larger
 *                                                 transaction for them, by
 *                                                 store_apply.c, store_rows.c
 *            reads      ---> reads asked for  --> store_read.c
 *   store_next()        <--- answered, failed
 *
 * Each field of struct store says which thread may use it. After boot, `state`
 * summarizes the database's content and belongs to the writer. A transaction
 * works on a copy of it, so a failed one changes nothing.
 *
 * Derived operations skip the journal. That is safe because LMDB gets all
 * operations in their order, and a trim never passes the checkpoint in LMDB.
 * baton-sim-lmdb checks the result at each start. Only the first checkpoint
 * of a term makes its batch wait for LMDB: the core then forgets older
 * terms, of which it holds a limited number. */
#ifndef STORE_STORE_INNER_H
#define STORE_STORE_INNER_H

#include <lmdb.h>
#include <pthread.h>

#include "store/store.h"
#include "store/store_bundle.h"
#include "store/store_cipher.h"
#include "store/store_identity.h"
#include "store/store_journal.h"
#include "store/store_layers.h"
#include "store/store_look.h"
#include "store/store_record.h"
#include "store/store_tape.h"

/* The formats that the database's `identity` record names. 1: it has
 * everything. 2: the journal may have more. 3: like 2, and it has bundles.
 * 4: like 3, and it has layers. 5: it is encrypted (store_cipher.h), and its
 * `owner` record has one of the others. */
#define STORE_FORMAT_WHOLE     1
#define STORE_FORMAT_JOURNAL   2
#define STORE_FORMAT_COMPACT   3
#define STORE_FORMAT_LAYERED   4
#define STORE_FORMAT_ENCRYPTED 5

#define STORE_NO_MEMORY                                                        \
    "not enough memory (lower capacity-percent, map-mb and queue-mb, or "      \
    "allow more: "                                                             \
    "ulimit -v and -d, vm.overcommit_memory)"

/* The shares of the journal that one record may take, and that may wait for the
 * writer before it begins a transaction. */
#define STORE_RECORD_SHARE 4u
#define STORE_MOVE_SHARE   4u
/* A transaction takes about this much at most. So the tapes stay in the
 * processor's cache, and LMDB, which keeps the memory of its largest
 * transaction for ever, keeps little. */
#define STORE_MOVE_BYTES_MAX ((uint64_t)2 << 20)
/* Batches in the journal stay in memory until LMDB has them. Compressed, they
 * could take many times the journal's size; this limits it. */
#define STORE_KEPT_TIMES 2u
/* So many layers are merged however small they are: each costs a reader one
 * cursor. */
#define STORE_LAYERS_MAX 256u
/* A pin gets so many new layers, and then the newest one grows, which is eight
 * times as slow. Up to here, a merge's time grows only with its changes. */
#define STORE_PIN_LAYERS_MAX 1024u
/* A cut ends when it has this share of the journal's size in memory. */
#define STORE_CUT_SHARE 32u
#define STORE_CUTS_MAX  (4 * STORE_KEPT_TIMES * STORE_CUT_SHARE)
/* The current batch may exceed queue_bytes_max by this much. It is address
 * space, without memory until it is used. */
#define STORE_SLACK_BYTES ((uint64_t)2 << 30)
/* What remains of it for the smallest registry. */
#define STORE_SLACK_MIN_BYTES ((uint64_t)128 << 20)
#define STORE_STORED_MAX      64u
#define STORE_WHAT_BYTES      96
/* Thousands of watches can each have a read pending, whose answers take 256 KiB
 * or more. So the writer pauses when this many answers wait for the loop, and
 * keeps only some buffers for reuse. */
#define STORE_ANSWERS_MAX 32u
#define STORE_SPARES_MAX  16u
/* The writer answers at most this many reads in one turn. */
#define STORE_TURN_READS_MAX 16u
/* The map is replaced after so many turns of the writer, and after a walk. */
#define STORE_MAP_USES_MAX 16u

/* The layers, by their numbers. None of this is stored. */
struct store_merging {
    uint64_t last;         /* 0: their table is empty */
    uint64_t merged;       /* the rows have all up to this one */
    uint64_t pinned;       /* the last one of a pinned checkpoint */
    uint64_t merges_to;    /* 0: no merge is under way */
    struct store_key next; /* the row at which it continues */
    uint64_t changes_n;    /* in layers that no merge has begun with */
    bool urgent;           /* they may delete a forgotten group's rows */
    bool waste;            /* merged ones wait for deletion */
};

/* Summary of the database's content. Each transaction that changes it rewrites
 * its meta record. */
struct store_state {
    raft_term term;
    raft_id vote;
    struct raft_pos base; /* the entry before the first stored one */
    uint64_t base_chain;
    struct raft_pos tail; /* the last entry, or base */
    uint64_t tail_chain;
    uint32_t active;        /* table of the active rows: 0 or 1 */
    raft_index events_base; /* revisions below are trimmed */
    /* highest revision ever stored, trimmed ones included */
    raft_index events_last;
    struct raft_pos checkpoint; /* copied from the checkpoint's record */
    uint64_t checkpoint_chain;
    bool incoming; /* a snapshot is being received, as follows */
    struct raft_pos incoming_pos;
    uint64_t incoming_chain;
    uint64_t incoming_hash;
    bool compact; /* by the format in the `identity` record */
    bool layered; /* likewise */
    struct store_merging layers;
    raft_index
        pinned; /* index of the pinned checkpoint; 0: none. Not stored. */
    /* Not stored: tables with dropped keys that wait for deletion. */
    bool log_waste;
    bool events_waste;
    bool rows_waste;
};

struct store_tables {
    MDB_dbi meta;
    MDB_dbi log;
    MDB_dbi rows[2];
    MDB_dbi layers;
    MDB_dbi events;
    MDB_dbi timeline;
};

/* One write transaction. */
struct store_txn {
    struct store *s;
    MDB_txn *txn;
    uint32_t put_n; /* keys added to log, events and layers */
    /* If store_bundles(), and only while batches or a merge are carried out: */
    struct store_bundle log;
    struct store_bundle events;
    struct store_bundle rows;
    struct store_changes changes; /* for a new layer */
    /* In every format: */
    struct store_bundle timeline;
    struct store_changes timeline_changes; /* that it doesn't have yet */
    struct store_state state;
};

enum store_read_type {
    STORE_READ_LOG,
    STORE_READ_EVENTS,
    STORE_READ_ROWS,
    STORE_READ_INCOMING,
    STORE_READ_TIMELINE,
};

/* A read, from the call until the store_next() after the one that returned it.
 * Then the struct is reused. */
struct store_read {
    struct store_read *next;
    enum store_read_type type;
    uint64_t tag;
    uint64_t after; /* batch that must be stored first */
    raft_index from;
    raft_index to;
    struct timeline_range range;
    uint64_t bytes_max;
    uint8_t key[STORE_ROW_KEY_BYTES_MAX];
    size_t key_n;
    struct store_record *records;
    uint32_t records_n;
    uint32_t records_max;
    struct store_buffer arena;
    size_t arena_n;
    uint8_t *config;
    struct store_checkpoint checkpoint;
    bool end;
    bool gone;
    uint64_t chain_before;
};

struct store_reads {
    struct store_read *first;
    struct store_read *last;
    uint32_t n;
};

struct store_stored {
    uint64_t batch;
    uint64_t took_us;
};

/* Batches that are in the journal and not in LMDB. A transaction may end after
 * the last one. */
struct store_cut {
    uint64_t batch;           /* the last */
    uint64_t bytes;           /* in memory */
    uint64_t unmoved_bytes;   /* their part of that number */
    struct store_mark newest; /* the journal's last record then */
};

/* Reads the checkpoint's rows by rising key, as the layers have changed them.
 * Owns its memory. */
struct store_rows {
    struct store_cursor table;
    struct store_layers layers;
    struct store_change row; /* the table's; without a key at its end */
    bool row_used;
    bool change_used;
};

/* A synchronous read on the loop's thread: entries at boot, or rows. */
struct store_walk {
    MDB_txn *txn;
    struct store_cursor cursor;
    struct store_rows rows;
    uint64_t at;
    struct store_buffer buffer;
};

struct store {
    /* Set at open. */
    char *dir;
    struct store_options options;
    struct store_identity identity;
    int dir_fd;
    int lock_fd;
    int journal_fd;
    uint8_t *seal; /* its file, mapped; NULL: not yet */
    uint64_t journal_bytes;
    MDB_env *env;
    struct store_tables db;
    struct store_cipher cipher;
    size_t page_bytes;
    pthread_t syncer;
    pthread_t writer;

    /* Only for the loop. */
    uint64_t batch;      /* number of the open one */
    uint64_t read_after; /* the batch that the latest read waits for */
    bool direct;         /* the open batch is */
    bool compact;        /* see struct store_checkpoint */
    bool put_timeline;   /* since the start */
    uint8_t *boot_config;
    uint8_t *boot_erasures;
    struct store_walk boot_walk;
    struct store_walk rows_walk;
    raft_index boot_first;
    struct store_read *handed;

    /* Only for the writer. */
    struct store_state state;
    struct store_buffer gather;
    char what[STORE_WHAT_BYTES]; /* name of the damaged record */
    size_t map_bytes;
    /* Not before the first batch: the loop's walk of the rows would keep all
     * their old pages. */
    bool may_merge;

    /* Only for the journal's thread. */
    struct store_buffer lasting; /* batches without derived operations */
    struct store_buffer compressed;
    struct store_buffer encrypted;

    /* Guarded by `lock`; store_tape.h has the rules for the tapes. */
    pthread_mutex_t lock_memory;
    /* a pointer, since store_stats() takes a const store */
    pthread_mutex_t *lock;
    pthread_cond_t work;  /* signals work for the journal's thread */
    pthread_cond_t moves; /* signals work for the writer */
    /* signals progress: a write, a failure, the end of a walk or of a resize */
    pthread_cond_t done;
    struct store_tape tapes[2];
    uint32_t fill;  /* the loop's tape */
    uint32_t drain; /* the writer's */
    uint64_t queue_bytes;
    uint64_t committed;
    uint64_t stored_batch;    /* the last in the journal */
    uint64_t moved_batch;     /* the last in LMDB */
    struct store_mark newest; /* the journal's last record */
    struct store_mark moved;  /* the one that LMDB names */
    /* of records behind that one: in the journal or in memory, whichever is
     * more */
    uint64_t unmoved_bytes;
    struct store_cut cuts[STORE_CUTS_MAX];
    uint32_t cuts_first;
    uint32_t cuts_n;
    bool syncer_waits; /* for the writer */
    uint32_t busy;     /* threads that may be in a call to the disk */
    bool closing;
    bool closed;     /* LMDB has everything, and says so */
    uint32_t active; /* copy of state.active for the loop */
    struct store_reads asked;
    struct store_reads answered;
    struct store_reads spare;
    struct store_stored stored[STORE_STORED_MAX];
    uint32_t stored_first;
    uint32_t stored_n;
    bool failed;
    bool failure_told;
    enum store_failure failure;
    uint64_t failure_took_us;
    char error[256];
    bool stop;
    uint32_t walks;
    bool remapping;
    uint32_t map_uses; /* since the map was new */
    struct store_stats stats;
    uint64_t commits_us[3]; /* how long the last ones took, as a ring */
    uint64_t commit_ended_us;
    uint64_t writer_began_us; /* 0: the writer rests */

    /* Held during wake(). When store_close() gives up waiting, it takes this
     * lock to forbid further calls. */
    pthread_mutex_t wake_lock;
    bool wake_off;
};

static inline uint64_t store_move_bytes(const struct store *s)
{
    return min_u64(s->journal_bytes / STORE_MOVE_SHARE, STORE_MOVE_BYTES_MAX);
}

static inline uint64_t store_format(const struct store_state *st)
{
    if (!st->compact) {
        return STORE_FORMAT_JOURNAL;
    }
    return st->layered ? STORE_FORMAT_LAYERED : STORE_FORMAT_COMPACT;
}

/* True if new records go into bundles. */
static inline bool store_bundles(const struct store_txn *t)
{
    return t->state.compact || t->s->cipher.tables != NULL;
}

/* --- store_table.c: records in tables. Functions return 0, errno, an LMDB code
 * or STORE_DAMAGED. */
/* Opens all tables; `fresh`: makes them. */
int store_tables_open(struct store *s, MDB_txn *txn, bool fresh);
struct store_table store_table_of(const struct store *s, MDB_txn *txn,
                                  MDB_dbi db);
int store_log_put(struct store_txn *t, const struct store_entry *entry);
int store_event_put(struct store_txn *t, raft_index revision,
                    struct bytes data);
/* Deletes the further keys of a long single record, so that a shorter one can
 * replace it. */
int store_chunks_delete(MDB_txn *txn, MDB_dbi db, uint64_t id);
/* Moves the cursor to a log record, reads and checks it. SET_RANGE starts at
 * out->index. After STORE_DAMAGED, out->index names the record. */
int store_log_get(struct store_cursor *cursor, MDB_cursor_op op,
                  struct store_buffer *buffer, struct store_entry *out);
int store_event_get(struct store_cursor *cursor, MDB_cursor_op op,
                    struct store_buffer *buffer, struct store_record *out);
/* Records of `meta`, encrypted if the store is. `out` is valid until the next
 * call. */
int store_meta_put(struct store *s, MDB_txn *txn, const char *name,
                   struct bytes payload);
int store_meta_get(struct store *s, MDB_txn *txn, const char *name,
                   struct bytes *out);
/* The same for records that are never encrypted. */
int store_meta_put_clear(struct store *s, MDB_txn *txn, const char *name,
                         struct bytes payload);
int store_meta_get_clear(struct store *s, MDB_txn *txn, const char *name,
                         struct bytes *out);
int store_state_put(struct store_txn *t);
int store_state_get(struct store *s, MDB_txn *txn, struct store_state *out);
int store_mark_put(struct store *s, MDB_txn *txn,
                   const struct store_mark *mark);
int store_mark_get(struct store *s, MDB_txn *txn, struct store_mark *out);
/* Writes whose database this is, which start wrote it, and its format: the
 * `identity` record. With a cipher, that one only turns older programs away,
 * and the encrypted `owner` record counts. */
#define STORE_OWNER_WORDS 5
int store_owner_put(struct store *s, MDB_txn *txn, uint64_t format,
                    uint64_t boot);
int store_owner_get(struct store *s, MDB_txn *txn, struct bytes *out);
/* See store_boot.promise_ms; 0 if never stored. */
int store_promise_put(struct store *s, MDB_txn *txn, uint64_t promise_ms);
int store_promise_get(struct store *s, MDB_txn *txn, uint64_t *out);
/* Deletes up to keys_max keys below `first`. *out_more: some are left. */
int store_delete_below(MDB_txn *txn, MDB_dbi db, uint64_t first,
                       uint32_t keys_max, bool *out_more);
int store_delete_from(MDB_txn *txn, MDB_dbi db, uint64_t from);
int store_last_id(MDB_txn *txn, MDB_dbi db, uint64_t *out);

/* --- store_apply.c */
/* Carries out all operations of consecutive batches. */
int store_apply_batches(struct store_txn *t, struct bytes batches);
/* Deletes up to keys_max dropped keys. */
int store_tidy(struct store_txn *t, uint32_t keys_max);
int store_checkpoint_put(struct store_txn *t, const char *name,
                         const struct store_checkpoint *c);

/* --- store_rows.c */
/* Changes one of the two tables of rows. */
int store_row_change(struct store_txn *t, const struct store_change *change,
                     uint32_t table);
/* Changes a row of the checkpoint, in its table or in a layer. */
int store_apply_row(struct store_txn *t, const struct store_change *change);
int store_apply_incoming_begin(struct store_txn *t,
                               const struct store_checkpoint *c);
int store_apply_install(struct store_txn *t, const struct store_checkpoint *c);
/* Close it after an error, too. */
int store_rows_open(struct store_rows *r, const struct store *s,
                    struct store_table rows, struct store_view view);
/* Reads and checks the next row, which is valid until the next call. */
int store_rows_get(struct store_rows *r, struct bytes *out_key,
                   struct bytes *out_value);
void store_rows_close(struct store_rows *r);
/* Moves the cursor to a row of its table, reads and checks it. */
int store_row_get(struct store_cursor *cursor, MDB_cursor_op op,
                  struct bytes *key, struct bytes *out_value);
/* Also sets out->rows_n. */
int store_rows_verify(struct store *s, MDB_txn *txn, struct store_boot *out);

/* --- store_merge.c */
/* True if a change of this row belongs in t->changes. */
bool store_layer_takes(const struct store_txn *t, struct bytes key);
/* Writes t->changes as a new layer. */
int store_layer_end(struct store_txn *t);
/* Drops all layers, with t->changes. */
int store_layers_drop(struct store_txn *t);
int store_layers_pin(struct store_txn *t, bool pinned);
/* Begins a merge if it's time. */
int store_merge_begin(struct store_txn *t);
int store_merge_step(struct store_txn *t);
/* Deletes up to keys_max keys of merged layers. */
int store_layers_tidy(struct store_txn *t, uint32_t keys_max);

/* --- store_timeline.c */
#define STORE_EXTENT_BYTES 40
/* Changes a record in t->timeline. An empty value deletes it. */
int store_timeline_change(struct store_txn *t, struct bytes key,
                          struct bytes value);
/* Carries out t->timeline_changes, and writes the open bundle. */
int store_timeline_flush(struct store_txn *t);
/* Moves the cursor to a record. SET_RANGE starts at the key in out->index. */
int store_timeline_get(struct store_cursor *cursor, MDB_cursor_op op,
                       struct store_record *out);
void store_extent_encode(const struct timeline_extent *e,
                         uint8_t out[STORE_EXTENT_BYTES]);
int store_extent_put(struct store_txn *t, struct bytes encoded);
/* Gets zeros if none was ever stored. */
int store_extent_get(struct store *s, MDB_txn *txn,
                     struct timeline_extent *out);

/* --- store_read.c: fills in the answer; the writer calls it between
 * transactions. */
int store_read_serve(struct store *s, MDB_txn *txn, struct store_read *read);
void store_read_free(struct store_read *read);
/* Prepares the struct for another read. It keeps its memory unless that is
 * large. */
void store_read_reset(struct store_read *read);

static inline void store_reads_push(struct store_reads *reads,
                                    struct store_read *read)
{
    read->next = NULL;
    if (reads->last == NULL) {
        reads->first = read;
    } else {
        reads->last->next = read;
    }
    reads->last = read;
    reads->n++;
}

static inline struct store_read *store_reads_pop(struct store_reads *reads)
{
    struct store_read *read = reads->first;
    if (read != NULL) {
        reads->first = read->next;
        if (reads->first == NULL) {
            reads->last = NULL;
        }
        read->next = NULL;
        reads->n--;
    }
    return read;
}

/* --- store_boot.c: opens and verifies the locked directory. On failure it
 * returns false and writes the reason to `error`. */
bool store_boot_open(struct store *s, struct store_boot *out, char *error,
                     size_t error_bytes);
/* Only verifies it, or the database in the file `copy` instead. Leaves its
 * transaction in s->boot_walk, for the caller to abort. */
bool store_boot_look(struct store *s, const char *copy, struct store_look *out);
/* store_peek.c. Returns false if the options' keys lack the database's. */
bool store_peek_key(struct store *s, char *error, size_t error_bytes);

/* --- store_convert.c: at a start. Both return 0, errno, an LMDB code or
 * STORE_DAMAGED. */
/* Replaces the database by a copy with the options' first key. The database
 * has all of the journal, and `boot` is ahead of the identity file. Closes
 * s->env, unless it fails early. */
int store_convert(struct store *s, uint64_t boot);
/* Removes the copy of a conversion that didn't finish. */
int store_convert_abandon(const struct store *s);

/* --- store_walk.c */
void store_walk_end(struct store *s, struct store_walk *walk);
int store_walk_begin(struct store *s, struct store_walk *walk);

/* --- store_replay.c: the journal at a start. All return 0, errno, an LMDB code
 * or STORE_DAMAGED. */
/* Carries out the records that LMDB lacks, in the transaction. `out_wrong` says
 * what is wrong with the journal, if it is that. */
int store_replay(struct store *s, MDB_txn *txn, const char **out_wrong);
/* Makes sure that the file is there, in its full size. */
int store_journal_make(struct store *s);
/* Begins a new journal in it. */
int store_journal_begin(struct store *s, uint64_t salt);
/* Overwrites a whole file with zeros, and syncs it. */
int store_file_wipe(int fd);

/* --- store_warm.c: at a start, before the threads run. Writes nothing. */
void store_warm(struct store *s);

/* --- store_compress.c: the data of a record in the journal. */
/* Returns the batches, or a shorter form of them in the buffer. */
struct bytes store_compress(struct bytes batches, struct store_buffer *buffer);
/* The reverse. `out` lies in `data` or in the buffer. Returns 0, ENOMEM or
 * STORE_DAMAGED. */
int store_expand(struct bytes data, struct store_buffer *buffer,
                 struct bytes *out);

/* --- store_sync.c */
void *store_syncer_main(void *arg);
/* Writes a record and syncs it. */
int store_journal_write(struct store *s, const struct store_mark *mark,
                        const uint8_t head[STORE_JOURNAL_HEAD_BYTES],
                        struct bytes data);

/* --- store_writer.c */
void *store_writer_main(void *arg);
void store_wake(struct store *s);
/* True if store_next() has something. Call with the lock held. */
bool store_anything_out(const struct store *s);
/* The calling thread is no longer busy. Call with the lock held. */
void store_rests(struct store *s);
void store_fail(struct store *s, int rc, uint64_t bytes, uint64_t took_us);
uint64_t store_now_us(void);
uint64_t store_used_bytes(struct store *s);

/* --- store_map.c: only between the writer's transactions, or at a start. */
/* These two wait until no walk is open. The second makes space for `more`. */
int store_map_set(struct store *s, size_t bytes);
int store_map_grow(struct store *s, uint64_t more);
/* Drops the map's pages if that is due. True: it released the lock meanwhile,
 * which the caller holds. */
bool store_map_shed(struct store *s);

/* --- store_disk.c: the reserve file and the failure messages. */
/* Ends the process with a sentence, when not even a failure can be reported.
 * The journal has all that is acknowledged. */
[[noreturn]] void store_exit(const struct store *s, const char *why);
int store_reserve_make(struct store *s);
void store_reserve_free(struct store *s);
uint64_t store_free_bytes(const struct store *s);
enum store_failure store_failure_of(struct store *s, int rc, uint64_t bytes);
void store_failure_say(struct store *s, enum store_failure failure, int rc,
                       char *out, size_t out_bytes);
const char *store_rc_text(int rc);

#endif
