/* store.h - a node's persistent data: log, hard state, rows, events and
 * timeline, in a journal and one LMDB environment.
 *
 *    store_put_*()    adds operations to the open batch, in memory
 *    store_commit()   closes the batch and queues it for the journal; the
 *                     writer later merges many into one transaction
 *    store_next()     reports STORED(batch), READ(tag, records) or FAILED
 *
 * The journal's thread syncs batches; then they count as stored. The writer's
 * thread moves them to LMDB later, and answers asynchronous reads.
 * The loop never touches the disk after boot, with one exception: a follower
 * walks store_rows_next() once after it installed a snapshot. The simulator has
 * its own implementation of this header.
 *
 * Ownership: the store copies its arguments before the call returns. Its
 * results are valid until the next store_next(). Threads: both call
 * options.wake; all functions are for the loop's.
 *
 * A failed write is final: the store reports FAILED once, with the reason, and
 * does nothing more; the caller stops the process. A failed sync is never
 * retried, because the kernel may have dropped the pages. FAILED names a full
 * disk or map as such, so that the caller can hand over leadership first. A
 * failed transaction leaves no trace. */
#ifndef STORE_STORE_H
#define STORE_STORE_H

#include "domain/lineage.h"
#include "raft/types.h"
#include "store/timeline_keys.h"

/* Longest key of a row that LMDB accepts. A key is never empty. */
#define STORE_ROW_KEY_BYTES_MAX 511

/* Size of the journal on disk, unless a test wants less. */
#define STORE_JOURNAL_BYTES ((uint64_t)32 << 20)

struct store;
struct data_keys; /* host/cipher/data_keys.h */

/* The changed pages of a transaction after a peak or a stall of the disk. */
#define STORE_WARM_BYTES ((uint64_t)5 << 20)

struct store_options {
    const char *dir;  /* created (0700) if `create` is set */
    uint64_t cluster; /* must match the identity file, if there is one */
    raft_id node;     /* likewise */
    /* The first key encrypts all but the keys of rows, so those must not have
     * users' names. If the directory has another of the keys or none, the start
     * converts it. Borrowed until store_open() returns; may be NULL. */
    const struct data_keys *keys;
    /* initial size of LMDB's map, in virtual memory; the writer doubles it when
     * it is 3/4 full */
    uint64_t map_bytes;
    /* Beyond this size, the map grows only when it's full; 0: no such size. */
    uint64_t map_bytes_wanted_max;
    /* size of a file that is deleted to free space on a full disk; 0: none */
    uint64_t reserve_bytes;
    /* Share of the largest registry whose rows must fit into one batch; 0:
     * all. */
    uint32_t rows_percent;
    /* size of the journal; 0: STORE_JOURNAL_BYTES. Never shrinks. */
    uint64_t journal_bytes;
    /* memory that LMDB takes at the start for the pages of its transactions */
    uint64_t warm_bytes;
    /* The writer gets a lower priority, since few requests wait for it. */
    bool writer_yields;
    /* limit for queued batches: see store_room() */
    uint64_t queue_bytes_max;
    /* How long this start may promise its vote to a leader: its election
     * timeout. */
    uint64_t promise_ms;
    /* An absent or empty directory may become ours. It may hold the node's own
     * log, pid file, sockets and settings. */
    bool create;
    /* Called on one of the store's threads when store_next() has something. It
     * must only wake the loop. */
    void (*wake)(void *arg);
    void *wake_arg;
};

/* The store's content at start. */
struct store_boot {
    bool fresh;           /* nothing was ever stored */
    uint64_t incarnation; /* drawn when the directory was created */
    /* counts the starts; written before store_open() returns */
    uint64_t boot;
    struct lineage lineage;
    uint64_t key;        /* id of the directory's key; 0: it isn't encrypted */
    uint64_t key_before; /* the same before this start */
    raft_term term;
    raft_id vote;
    /* The longest promise of this start and the earlier ones; written before
     * store_open() returns. */
    uint64_t promise_ms;
    raft_index first; /* of the log; last + 1 if empty */
    struct raft_pos last;
    uint64_t last_chain;
    /* index of the stored rows; 0/0: no checkpoint yet */
    struct raft_pos checkpoint;
    uint64_t checkpoint_chain;
    uint64_t checkpoint_hash; /* state hash at it */
    uint64_t checkpoint_time_ms;
    /* ConfigData in force at it; valid until store_next() */
    struct bytes checkpoint_config;
    raft_index checkpoint_config_index;
    bool layered; /* see struct store_checkpoint */
    /* About so many of its rows have a key that begins with that byte. */
    uint32_t rows_n[UINT8_MAX + 1];
    /* No event is missing from this revision on; at least 1. */
    raft_index events_from;
    raft_index events_last; /* revision of the newest event; 0: none stored */
    /* of store_put_erasures(); valid until store_next() */
    struct bytes erasures;
    struct timeline_extent timeline;
};

/* One log entry as stored. `chain` hashes the chain before it, term, kind, time
 * and data: see store_chain(). */
struct store_entry {
    raft_index index;
    raft_term term;
    enum raft_kind kind;
    uint64_t time_ms;
    uint64_t chain;
    struct bytes data;
};

struct store_checkpoint {
    struct raft_pos pos;
    uint64_t chain;
    uint64_t hash;
    uint64_t time_ms;
    struct bytes config;
    raft_index config_index;
    /* For store_put_checkpoint(): no version that knows only formats 1 and 2
     * will open this directory again, and the log can bring back what is
     * derived from it: rows, checkpoints, events and trims. From this
     * checkpoint on, the store bundles records, and keeps derived operations
     * out of the journal. A crash loses those of the last batches, from some
     * batch on. */
    bool compact;
    /* Likewise for versions without format 4: scattered changes of rows may go
     * into layers. Only with `compact`. */
    bool layered;
    /* For store_put_checkpoint(): no crash loses it once its batch is stored.
     * The batch waits for LMDB. */
    bool lasts;
};

/* Locks and opens the directory, and verifies the checksums and the hash chain
 * of the whole log. On failure it returns NULL and writes to `error` what is
 * wrong: the directory is in use, belongs to another cluster or node, needs
 * another key, is incomplete, damaged or can't be written. */
struct store *store_open(const struct store_options *options,
                         struct store_boot *out_boot, char *error,
                         size_t error_bytes);
/* Makes the checks of store_open() that need no lock, and changes nothing: the
 * directory's owner, that we may write its files, and with `keys` its key. */
MUST_USE bool store_check(const struct store_options *options, char *error,
                          size_t error_bytes);

/* Draws this start's lineage number (domain/lineage.h); call it right after
 * store_open(). `seen` is the node's last record in the registry, as far as
 * known. The number is on disk when this returns; false: the write failed. */
MUST_USE bool store_draw(struct store *s, const struct lineage_record *seen,
                         struct lineage *out);
/* Waits until all committed batches are stored, then ends the writer and frees
 * the store. Returns false if a write failed or `timeout_ms` passed. */
bool store_close(struct store *s, uint64_t timeout_ms);

/* Returns the chain hash of the entry that follows `before`. Pure. */
uint64_t store_chain(uint64_t before, const struct store_entry *entry);

/* Reads the stored log from `from` on at boot, one entry a call, synchronously.
 * Returns false at the end. `out` is valid until the next call. */
bool store_boot_entry(struct store *s, raft_index from,
                      struct store_entry *out);

/* Reads the active checkpoint's rows in key order, synchronously. Start with
 * *cursor == 0; returns false at the end. The walk holds one read transaction:
 * only for boot and after an install, when no snapshot is being sent. Another
 * thread may walk while the loop waits. */
bool store_rows_next(struct store *s, uint64_t *cursor, struct bytes *out_key,
                     struct bytes *out_value);
void store_rows_end(struct store *s);

/* --- the open batch: operations for one transaction ----------------------- */
void store_put_hard_state(struct store *s, raft_term term, raft_id vote);
/* Replaces the recorded promise: earlier, longer ones have expired. */
void store_put_promise(struct store *s, uint64_t promise_ms);
void store_truncate(struct store *s, raft_index from);
void store_append(struct store *s, const struct store_entry *entry);
void store_put_row(struct store *s, struct bytes key, struct bytes value);
void store_delete_row(struct store *s, struct bytes key);
void store_put_checkpoint(struct store *s, const struct store_checkpoint *c);
/* Keeps the last checkpoint's rows for store_read_rows() while later
 * checkpoints are stored, or releases them. Only after a `layered` checkpoint.
 * A restart or an install ends the pin, and so does a change of a row whose key
 * is too long for a layer (store_layers.h). */
void store_pin_rows(struct store *s, bool pinned);
void store_put_event(struct store *s, raft_index revision, struct bytes batch);
/* Replaces the events of a revision, if the store has them. */
void store_replace_event(struct store *s, raft_index revision,
                         struct bytes batch);
/* Replaces the node's note of the events that it still has to replace. */
void store_put_erasures(struct store *s, struct bytes note);
/* Drop log entries or events below `first`. The writer deletes them in small
 * parts between other work. */
void store_trim_log(struct store *s, raft_index first);
void store_trim_events(struct store *s, raft_index first);
/* Adds or replaces a record of the timeline. An empty value deletes it. These
 * two operations skip the journal in every format, so a crash loses those of
 * the last batches, from some batch on. It loses none from before a `compact`
 * checkpoint or an install that it keeps. */
void store_put_timeline(struct store *s, uint64_t key, struct bytes value);
/* Replaces the extent, and deletes the records before its `from`. */
void store_put_extent(struct store *s, const struct timeline_extent *extent);

/* Receive a snapshot into the inactive table of rows, which survives a restart.
 * begin: empties the table, unless it holds rows of the same checkpoint;
 * store_read_incoming() then tells where to continue. install: in one
 * transaction, activates the table, sets the checkpoint and drops the log up to
 * it. Later entries stay only if the log holds the checkpoint's index and
 * term. */
void store_incoming_begin(struct store *s, const struct store_checkpoint *c);
void store_incoming_row(struct store *s, struct bytes key, struct bytes value);
void store_incoming_install(struct store *s, const struct store_checkpoint *c);

/* Closes the open batch, queues it and returns its number (from 1, +1 each). An
 * empty batch is reported stored in its turn, without a transaction. */
uint64_t store_commit(struct store *s);
uint64_t store_batch(const struct store *s); /* number of the open one */
uint64_t store_open_bytes(const struct store *s);

/* Bytes that may still be queued. At 0 the loop accepts no more proposals.
 * Acks, votes and the current batch still fit: the queue has room for 2 GiB
 * more, and exceeding that fails an assertion. */
uint64_t store_room(const struct store *s);
/* True while LMDB is half a journal behind. At that rate, all batches would
 * soon wait for it. Nothing wakes the loop when this changes. */
bool store_lags(const struct store *s);

/* --- asynchronous reads, answered by store_next() ------------------------- */
/* A read sees all earlier operations, so it waits for their batch, and for
 * store_commit() if that batch is open. Each record counts for its size plus 32
 * bytes towards bytes_max. */
/* True if a read waits for the open batch, so for the next store_commit(). */
bool store_read_waits(const struct store *s);
/* Reads entries from `from` to `to`, at least one, up to bytes_max. */
void store_read_log(struct store *s, uint64_t tag, raft_index from,
                    raft_index to, uint64_t bytes_max);
/* Reads events with from <= revision <= to, at least one batch, up to
 * bytes_max. */
void store_read_events(struct store *s, uint64_t tag, raft_index from,
                       raft_index to, uint64_t bytes_max);
/* Reads records of the timeline, at least one, up to bytes_max. */
void store_read_timeline(struct store *s, uint64_t tag,
                         const struct timeline_range *range,
                         uint64_t bytes_max);
/* Reads rows after key `after` (empty: from the start) of the checkpoint at
 * `index`, up to bytes_max. `gone` unless it is the last or the pinned one. */
void store_read_rows(struct store *s, uint64_t tag, raft_index index,
                     struct bytes after, uint64_t bytes_max);
/* Reports the progress of the snapshot being received: `records[0]` has the
 * last row's key; `checkpoint` says which snapshot it is. */
void store_read_incoming(struct store *s, uint64_t tag);

struct store_record {
    raft_index index;         /* log, events; timeline: the key */
    struct store_entry entry; /* log */
    struct bytes key;         /* rows */
    struct bytes value;       /* rows, events, timeline */
};

enum store_event_type {
    STORE_STORED = 1,
    STORE_READ = 2,
    STORE_FAILED = 3,
};
enum store_failure {
    STORE_FAILURE_NONE = 0,
    STORE_FAILURE_DISK_FULL,
    STORE_FAILURE_MAP_FULL,
    STORE_FAILURE_IO,
    STORE_FAILURE_CORRUPT, /* a checksum or the hash chain doesn't match */
};

struct store_event {
    enum store_event_type type;
    uint64_t batch;   /* STORED: all batches up to this one */
    uint64_t took_us; /* STORED, FAILED: duration of the transaction */
    uint64_t tag;     /* READ */
    const struct store_record *records;
    uint32_t records_n;
    /* READ: nothing follows the last record; of events and of the timeline:
     * nothing that was asked for */
    bool end;
    bool gone; /* READ: the requested data was trimmed or replaced */
    /* READ of the log: chain hash of the entry before the first */
    uint64_t chain_before;
    /* READ of the incoming snapshot; READ of rows: only its index */
    struct store_checkpoint checkpoint;
    enum store_failure failure;
    char error[256];
};

/* Returns the next event, or false if there is none. */
bool store_next(struct store *s, struct store_event *out);

/* Numbers for status and metrics. Any thread may ask. */
struct store_stats {
    uint64_t commits;
    uint64_t commit_us_total;
    uint64_t batches_waiting;
    uint64_t queue_bytes;
    uint64_t oldest_wait_us; /* age of the oldest batch not yet stored */
    /* the shortest of the last three commits; 0: the last one is long ago */
    uint64_t recent_commit_us;
    uint64_t writer_wait_us; /* age of the database's unfinished work */
    uint64_t map_bytes;
    uint64_t used_bytes;
    uint64_t log_bytes; /* of the tables' pages, as of the last transaction */
    uint64_t events_bytes;
    uint64_t timeline_bytes;
    /* counts of < 100, 200, 400, ... us; the last one has all others */
    uint64_t commit_us_buckets[16];
};
void store_stats(const struct store *s, struct store_stats *out);
/* Returns the address space that the queues of such a store reserve. */
uint64_t store_queues_bytes(const struct store_options *options);

#endif
