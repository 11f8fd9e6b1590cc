/* store_timeline.c - the table of the timeline (timeline_keys.h), and the
 * record of its extent.
 *
 * New records go to the ends of many partitions. A transaction therefore
 * collects and sorts them, so that it rewrites each of those bundles once. The
 * table has only bundles, in every format. */
#include "store/store_inner.h"

#include <stdio.h>

#define EXTENT_NAME "timeline"

static struct store_table table_of(const struct store_txn *t)
{
    return store_table_of(t->s, t->txn, t->s->db.timeline);
}

/* --- records -------------------------------------------------------------- */

int store_timeline_change(struct store_txn *t, struct bytes key,
                          struct bytes value)
{
    ASSERT(key.n == STORE_KEY_BYTES);
    return value.n == 0
               ? store_bundle_delete(&t->timeline, table_of(t), key)
               : store_bundle_put(&t->timeline, table_of(t),
                                  &(struct store_put){key, .data = value});
}

int store_timeline_flush(struct store_txn *t)
{
    struct store_changes *c = &t->timeline_changes;
    int rc = 0;
    store_changes_sort(c);
    for (size_t i = 0; rc == 0 && i < c->n; i++) {
        rc = store_timeline_change(t, c->all[i].key, c->all[i].value);
    }
    c->n = 0;
    return rc != 0 ? rc : store_bundle_flush(&t->timeline);
}

int store_timeline_get(struct store_cursor *cursor, MDB_cursor_op op,
                       struct store_record *out)
{
    uint8_t wanted[STORE_KEY_BYTES];
    struct bytes key = {wanted, sizeof wanted};
    store_pack_u64(wanted, out->index);
    const int rc = store_cursor_get(cursor, op, &key, &out->value);
    if (rc != 0) {
        return rc;
    }
    if (!cursor->bundled || key.n != STORE_KEY_BYTES) {
        return STORE_DAMAGED;
    }
    out->index = store_unpack_u64(key.data);
    return 0;
}

/* --- the extent ----------------------------------------------------------- */

void store_extent_encode(const struct timeline_extent *e,
                         uint8_t out[STORE_EXTENT_BYTES])
{
    const uint64_t words[] = {e->from, e->gap_from, e->gap_to, e->from_ms,
                              e->gap_ms};
    static_assert(sizeof words == STORE_EXTENT_BYTES, "all words fit");
    for (size_t i = 0; i < countof(words); i++) {
        store_pack_u64(out + 8 * i, words[i]);
    }
}

static struct timeline_extent extent_decode(const uint8_t *in)
{
    return (struct timeline_extent){.from = store_unpack_u64(in),
                                    .gap_from = store_unpack_u64(in + 8),
                                    .gap_to = store_unpack_u64(in + 16),
                                    .from_ms = store_unpack_u64(in + 24),
                                    .gap_ms = store_unpack_u64(in + 32)};
}

int store_extent_put(struct store_txn *t, struct bytes encoded)
{
    ASSERT(encoded.n == STORE_EXTENT_BYTES);
    const raft_index from = extent_decode(encoded.data).from;
    int rc = store_timeline_flush(t);
    for (uint32_t i = 0; rc == 0 && i <= TIMELINE_MARKS; i++) {
        uint8_t keys[2][STORE_KEY_BYTES];
        store_pack_u64(keys[0], timeline_key(i, 0));
        store_pack_u64(keys[1], timeline_key(i, from));
        rc = store_bundle_drop(&t->timeline, table_of(t),
                               (struct bytes){keys[0], STORE_KEY_BYTES},
                               (struct bytes){keys[1], STORE_KEY_BYTES});
    }
    return rc != 0 ? rc : store_meta_put(t->s, t->txn, EXTENT_NAME, encoded);
}

int store_extent_get(struct store *s, MDB_txn *txn, struct timeline_extent *out)
{
    struct bytes payload;
    int rc = store_meta_get(s, txn, EXTENT_NAME, &payload);
    *out = (struct timeline_extent){.from = 0};
    if (rc == 0 && payload.n != STORE_EXTENT_BYTES) {
        rc = STORE_DAMAGED;
    }
    if (rc == 0) {
        *out = extent_decode(payload.data);
    } else if (rc == STORE_DAMAGED) {
        (void)snprintf(s->what, sizeof(s->what), "the timeline's extent");
    }
    return rc == MDB_NOTFOUND ? 0 : rc;
}
