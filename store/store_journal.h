/* store_journal.h - the journal's bytes: a ring of records, each with the
 * batches of one write. Pure.
 *
 *   | record 7 | record 8 | (free) ... | record 4 | record 5 | record 6 |
 *                                        named by LMDB: all before it is free
 *
 *   record  head, data, zeros to a multiple of STORE_JOURNAL_BLOCK
 *   head    checksum:8 before:8 number:8 data_n:8 data_checksum:8
 *
 * Numbers in the head are big-endian. `checksum` covers the rest of the head,
 * and `before` is the one of the record before. The next record lies behind
 * this one, or at the start of the file. Checksums are XXH3, seeded with the
 * salt of this start, so that neither an older record nor a client's data is
 * taken for a new record. No two records share a block: a torn write can't
 * damage what was acknowledged.
 *
 * The next record has the next number. Each start draws a new salt, and
 * begins at the start of the file with an empty record. The record that LMDB
 * names must be there at the next start: it proves that the journal is
 * neither an older copy nor another node's. store_compress.c compresses long
 * data.
 *
 * From format 3 on, the journal omits what a node can derive again from the
 * Raft log: rows, checkpoints, events and trims. The journal never contains the
 * timeline.
 *
 * A damaged last record looks like a torn one. So after each sync, a file of
 * its own gets the record's number, the *seal*:
 *
 *   seal    number:8 checksum:8
 *
 * The seal is mapped, and never synced. It may lag behind after a power loss,
 * but is never ahead. */
#ifndef STORE_STORE_JOURNAL_H
#define STORE_STORE_JOURNAL_H

#include "util/base.h"

#define STORE_JOURNAL_BLOCK      4096u
#define STORE_JOURNAL_HEAD_BYTES 40u
#define STORE_JOURNAL_SEAL_BYTES 16u

/* One record, and where it lies. */
struct store_mark {
    uint64_t salt;
    uint64_t number;
    uint64_t offset;
    uint64_t checksum;
    uint64_t bytes; /* whole blocks */
};

/* Returns the size of a record with so much data. */
uint64_t store_journal_bytes(uint64_t data_n);

/* Finds room for a record of `bytes` behind `last`, without touching anything
 * from `oldest` on. False: none is free. */
MUST_USE bool store_journal_room(const struct store_mark *oldest,
                                 const struct store_mark *last,
                                 uint64_t file_bytes, uint64_t bytes,
                                 uint64_t *out_offset);

/* The first record of a start: number 1, at the start of the file, without
 * data. */
struct store_mark
store_journal_first(uint64_t salt, uint8_t out_head[STORE_JOURNAL_HEAD_BYTES]);

/* The record with `data` that follows `last` and lies at `offset`. */
struct store_mark
store_journal_encode(const struct store_mark *last, uint64_t offset,
                     struct bytes data,
                     uint8_t out_head[STORE_JOURNAL_HEAD_BYTES]);

/* True if that very record is in the file. Its data isn't looked at: LMDB has
 * it. */
MUST_USE bool store_journal_has(struct bytes file,
                                const struct store_mark *mark);

enum store_journal_found {
    STORE_JOURNAL_RECORD,
    STORE_JOURNAL_END,
    STORE_JOURNAL_DAMAGED, /* the next record isn't whole, but a later one was
                              begun: it was acknowledged */
};
/* Moves *mark on to the next record. `out_data` points into the file. */
enum store_journal_found store_journal_next(struct bytes file,
                                            struct store_mark *mark,
                                            struct bytes *out_data);

/* Encodes the seal of a record that is synced. */
void store_journal_seal(const struct store_mark *mark,
                        uint8_t out[STORE_JOURNAL_SEAL_BYTES]);
/* True if the seal shows that a record after `last` was synced. A damaged seal,
 * or one of another start, shows nothing. */
MUST_USE bool store_journal_is_sealed_beyond(struct bytes seal,
                                             const struct store_mark *last);

#endif
