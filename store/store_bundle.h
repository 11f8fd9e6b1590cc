/* store_bundle.h - neighbouring records of a table, compressed into one value
 * of LMDB. They name the same things over and over, so a fifth is left.
 *
 *   key      that of the last record
 *   value    0:16 checksum:8 records_n:4 first_n:2 first key, LZ4 of records
 *   record   key_n:2 value_n:4 key value
 *
 * Numbers are big-endian. The checksum is the XXH3 of everything after it,
 * seeded with that of the key. It covers the records, whose own checksums are
 * 0. The records take up to STORE_BUNDLE_BYTES, unless there is only one.
 *
 * In format 5, the LZ4 block is a record of host/cipher/cipher.h. Its place is
 * the table's letter, the value from records_n to the first key, and the key.
 * Such a table has only bundles.
 *
 * Other tables may also have the single records of store_record.h, which never
 * begin with 16 zeros. Their chunks may, but a chunk's key is longer than an
 * index. No key lies between the first and the last one of another bundle.
 * Functions return 0, errno, an LMDB code or STORE_DAMAGED. */
#ifndef STORE_STORE_BUNDLE_H
#define STORE_STORE_BUNDLE_H

#include <lmdb.h>

#include "host/cipher/cipher.h"
#include "store/store_record.h"

/* Fits a page of LMDB, even if nothing can be compressed. */
#define STORE_BUNDLE_BYTES 3968u

/* A table within a transaction. */
struct store_table {
    MDB_txn *txn;
    MDB_dbi db;
    bool indexed;          /* its keys are indexes: the log and the events */
    struct cipher *cipher; /* NULL: it isn't encrypted */
    uint8_t letter;        /* each table of a database has another */
};

/* Reads a table's records in order, bundled or not. Owns its memory. */
struct store_cursor {
    MDB_cursor *items;
    struct store_table table;
    bool bundled; /* the current record is: it needs no other check */
    struct store_buffer records;
    struct store_buffer decrypted;
    size_t records_n;
    size_t next;
    uint32_t passed_n; /* bundles that store_cursor_single() has passed */
};

MUST_USE int store_cursor_open(struct store_cursor *c,
                               struct store_table table);
void store_cursor_close(struct store_cursor *c);
/* Like mdb_cursor_get() with MDB_NEXT or MDB_SET_RANGE. The results are valid
 * until the next call. */
MUST_USE int store_cursor_get(struct store_cursor *c, MDB_cursor_op op,
                              struct bytes *key, struct bytes *out_value);
/* Gets the next single record. Checks the bundles before it.
 * Adds all records to `tally` by their key's first byte, estimated from a few
 * of the bundles. Don't mix it with store_cursor_get(). */
MUST_USE int store_cursor_single(struct store_cursor *c,
                                 uint32_t tally[UINT8_MAX + 1],
                                 struct bytes *out_key,
                                 struct bytes *out_value);

struct store_key {
    size_t n;
    uint8_t data[STORE_ROW_KEY_BYTES_MAX];
};

void store_key_set(struct store_key *out, struct bytes key);

/* The order of LMDB's keys, like memcmp(). Keys are too short to pay for a call
 * of that. */
static inline int store_key_compare(struct bytes a, struct bytes b)
{
    const size_t n = min_u64(a.n, b.n);
    size_t at = 0;
    while (at + 8 <= n && __builtin_memcmp(a.data + at, b.data + at, 8) == 0) {
        at += 8;
    }
    while (at < n && a.data[at] == b.data[at]) {
        at++;
    }
    return at < n ? a.data[at] - b.data[at] : (a.n > b.n) - (a.n < b.n);
}

/* The bundle that is being changed. It is written when a change lies outside
 * it, and by store_bundle_flush(). Owns its memory; zeroed, it is closed. */
struct store_bundle {
    struct store_table table;
    struct store_buffer records;
    struct store_buffer value;
    size_t records_n;        /* bytes */
    size_t last;             /* where the last record begins */
    struct store_key stored; /* its key in LMDB; empty: it is new */
    struct store_key limit;  /* the first key behind it; empty: none */
    bool changed;
    uint32_t opened_n; /* bundles so far */
    uint32_t written_n;
};

/* A record's value is its head and its data. */
struct store_put {
    struct bytes key;
    struct bytes head;
    struct bytes data;
};

/* Adds a record, or replaces the one with that key. */
MUST_USE int store_bundle_put(struct store_bundle *b, struct store_table table,
                              const struct store_put *put);
/* Deletes a record, if it exists. */
MUST_USE int store_bundle_delete(struct store_bundle *b,
                                 struct store_table table, struct bytes key);
/* Deletes the records from `key` on in the bundle that has it, and flushes. */
MUST_USE int store_bundle_cut(struct store_bundle *b, struct store_table table,
                              struct bytes key);
/* Deletes the records from `from` on that are below `to`, and flushes. The
 * table has only bundles. */
MUST_USE int store_bundle_drop(struct store_bundle *b, struct store_table table,
                               struct bytes from, struct bytes to);
/* Writes the changes, and closes the bundle. Call it before anything else uses
 * the table. */
MUST_USE int store_bundle_flush(struct store_bundle *b);
/* Drops changes that aren't written, and frees the memory. */
void store_bundle_fini(struct store_bundle *b);

#endif
