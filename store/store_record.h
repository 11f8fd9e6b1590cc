/* store_record.h - the format of each kind of record in the database, and its
 * checksum. From format 3 on, records lie in bundles (store_bundle.h).
 *
 *   log     key    index:8
 *           value  checksum:8 term:8 time_ms:8 chain:8 data_n:4 kind:1
 *                  version:1 0:2 data
 *   events  key    revision:8
 *           value  checksum:8 data_n:4 0:4 data
 *   both    key    index or revision:8 chunk:4 (from 1)
 *           value  the rest of data that is too long for one record
 *   rows    key    the row's
 *           value  checksum:8 data
 *   meta    key    a name
 *           value  checksum:8 words of 8 bytes each [bytes]
 *
 * Numbers are big-endian. Only rows, checkpoints and bundles may exceed
 * STORE_VALUE_BYTES: LMDB stores a longer value on separate pages with a header
 * of 16 bytes, so 4,081 bytes would take two pages. A checksum is the XXH3 of
 * everything after it, seeded with the key; so a record under another record's
 * key is detected, too.
 *
 * An entry's `chain` is the XXH3 of (chain of the entry before, term, kind,
 * time_ms), 8 bytes each, seeded with the XXH3 of its data (seed 0). The
 * chain before the first entry is 0.
 *
 * The table `meta` contains these records (store_cipher.h adds two more):
 *
 *   identity    the format, cluster, node, incarnation and boot
 *   state       the term, the vote, both ends of the log, the active table of
 *               rows, and the revision at which the stored history begins
 *   checkpoint  the checkpoint of the active table
 *   incoming    the checkpoint of a snapshot that is still arriving
 *   promise     the longest election timeout for which the node may have
 *               promised its vote
 *   erasures    the events that the node still has to erase. The record keeps
 *               the layout of 0.3.0 until a checkpoint has command version 9
 *   timeline    the extent of the timeline
 *   journal     the last journal record that the database contains
 *
 * No batch is split between transactions. Installing a snapshot switches the
 * active table, replaces `checkpoint`, and moves the start of the log there.
 * It drops the log unless the log has the checkpoint's own entry. The
 * history of events begins again after the checkpoint. A trim moves the
 * start of the log at once; the keys before it no longer count, and are
 * deleted in parts. */
#ifndef STORE_STORE_RECORD_H
#define STORE_STORE_RECORD_H

#include "host/cipher/cipher.h"
#include "store/store.h"

#define STORE_VALUE_BYTES      4080
#define STORE_LOG_HEAD_BYTES   40
#define STORE_EVENT_HEAD_BYTES 16
#define STORE_ROW_HEAD_BYTES   8
#define STORE_KEY_BYTES        8
#define STORE_CHUNK_KEY_BYTES  12
#define STORE_RECORD_VERSION   1
#define STORE_META_WORDS_MAX   16
#define STORE_META_HEAD_BYTES  8
#define STORE_META_NAME_BYTES  16 /* with its NUL */
#define STORE_CHECKPOINT_WORDS 6
#define STORE_CHECKPOINT_BYTES (STORE_CHECKPOINT_WORDS * 8)
#define STORE_DATA_BYTES_MAX   (1U << 30)

/* A record is damaged. Other codes are errno (above 0) and LMDB's (below
 * -30,000). */
#define STORE_DAMAGED (-1)

struct store_buffer {
    uint8_t *data;
    size_t bytes;
};

/* Makes the buffer at least this long, with its content. Returns 0 or ENOMEM.
 */
int store_buffer_reserve(struct store_buffer *b, size_t bytes);

/* Replaces an encrypted record by its content, in the buffer. Returns 0, ENOMEM
 * or STORE_DAMAGED. */
MUST_USE int store_decrypt(struct cipher *cipher, struct bytes place,
                           struct store_buffer *buffer, struct bytes *record);

static inline void store_pack_u64(uint8_t *out, uint64_t value)
{
    uint64_t wire = __builtin_bswap64(value);
    __builtin_memcpy(out, &wire, sizeof(wire));
}

static inline uint64_t store_unpack_u64(const uint8_t *in)
{
    uint64_t wire;
    __builtin_memcpy(&wire, in, sizeof(wire));
    return __builtin_bswap64(wire);
}

static inline void store_pack_u32(uint8_t *out, uint32_t value)
{
    uint32_t wire = __builtin_bswap32(value);
    __builtin_memcpy(out, &wire, sizeof(wire));
}

static inline uint32_t store_unpack_u32(const uint8_t *in)
{
    uint32_t wire;
    __builtin_memcpy(&wire, in, sizeof(wire));
    return __builtin_bswap32(wire);
}

/* Copies n bytes. Unlike memcpy(), it accepts a NULL source if n is 0. */
static inline void store_copy(uint8_t *out, const uint8_t *in, size_t n)
{
    if (n > 0) {
        __builtin_memcpy(out, in, n);
    }
}

/* Writes the head of the entry's log record, with checksum 0. */
void store_log_head(const struct store_entry *entry,
                    uint8_t out_head[STORE_LOG_HEAD_BYTES]);
/* The same with a checksum, which covers head and data. */
void store_log_encode(const struct store_entry *entry,
                      uint8_t out_head[STORE_LOG_HEAD_BYTES]);

/* Decodes a head that was found at `index` into *out, all but the data, and the
 * data's length. Returns false if it is too short, of another version or
 * invalid. */
MUST_USE bool store_log_decode(raft_index index, struct bytes value,
                               struct store_entry *out, size_t *out_data_n);

/* True if the head's checksum matches the entry, whose data is complete. */
MUST_USE bool store_log_sound(const uint8_t head[STORE_LOG_HEAD_BYTES],
                              const struct store_entry *entry);

void store_event_head(struct bytes data,
                      uint8_t out_head[STORE_EVENT_HEAD_BYTES]);
void store_event_encode(raft_index revision, struct bytes data,
                        uint8_t out_head[STORE_EVENT_HEAD_BYTES]);
MUST_USE bool store_event_decode(struct bytes value, size_t *out_data_n);
MUST_USE bool store_event_sound(const uint8_t head[STORE_EVENT_HEAD_BYTES],
                                raft_index revision, struct bytes data);

/* The checksum over a row's key and value. */
uint64_t store_row_checksum(struct bytes key, struct bytes value);

/* Extracts the value of a stored row. Returns false if it is too short or its
 * checksum doesn't match. */
MUST_USE bool store_row_decode(struct bytes key, struct bytes stored,
                               struct bytes *out_value);

/* The checksum over a meta record's name and payload. */
uint64_t store_meta_checksum(const char *name, struct bytes payload);

/* Writes a checkpoint's fixed part; its configuration's bytes follow it. */
void store_checkpoint_encode(const struct store_checkpoint *c,
                             uint8_t out[STORE_CHECKPOINT_BYTES]);

/* Decodes a checkpoint's whole payload; out->config points into it. */
MUST_USE bool store_checkpoint_decode(struct bytes payload,
                                      struct store_checkpoint *out);

#endif
