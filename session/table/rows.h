/* rows.h - one row for each object: its key, and its part of the state hash.
 *
 *    kind    | key after the byte of the kind      | message
 *    --------|-------------------------------------|-----------
 *    CLUSTER |                                     | ClusterRow
 *    ...     | born, id, or lease and block, big-endian: sorts as numbers
 *
 * Rows are loaded in the order of kinds, so that a row's references exist
 * before it. Sessions come before the scopes that name them as holder or
 * backup, and create their groups and devices: neither exists without a
 * session.
 *
 * The state hash is the sum of all rows' hashes modulo 2^64. So it doesn't
 * depend on their order, and a changed row costs one subtraction and one
 * addition. */
#ifndef SESSION_TABLE_ROWS_H
#define SESSION_TABLE_ROWS_H

#include "session/table/state.h"

enum row_kind {
    ROW_CLUSTER = 1,
    ROW_NAMESPACE = 2, /* born */
    ROW_LEASE = 3,     /* id */
    ROW_WINDOW = 4,    /* id of the lease, block */
    ROW_SESSION = 5,   /* id */
    ROW_GROUP = 6,     /* born */
    ROW_DEVICE = 7,    /* born; of a partition, then its number */
    ROW_SHARED =
        8, /* born of the group data or tombstone; of an item, its revision */
    ROW_ROLE = 9,      /* born */
    ROW_IDENTITY = 10, /* born */
    ROW_REVOKED = 11,  /* revision */
    ROW_DEDUP = 12,    /* born, kind of mark */
};

#define ROW_KEY_MAX 17

struct row_key {
    uint32_t n;
    uint8_t data[ROW_KEY_MAX];
};

static inline void row_key_add(struct row_key *key, uint64_t value)
{
    ASSERT(key->n + 8 <= ROW_KEY_MAX);
    for (int shift = 56; shift >= 0; shift -= 8) {
        key->data[key->n++] = (uint8_t)(value >> shift);
    }
}

static inline struct row_key row_key_begin(enum row_kind kind)
{
    return (struct row_key){.n = 1, .data = {(uint8_t)kind}};
}

#endif
