/* store_rows.c - the two tables of rows: the active one, and one to receive a
 * snapshot.
 *
 * The state record names the active table, so installing a snapshot changes one
 * word, however many rows it has. The writer empties the old table later. */
#include "raft/store/store_inner.h"

#include <stdio.h>

int store_apply_row(struct store_txn *t, struct bytes key, struct bytes value,
                    uint32_t table)
{
    ASSERT(key.n > 0);
    ASSERT(key.n <= STORE_ROW_KEY_BYTES_MAX);
    if (t->state.compact) {
        static const uint8_t head[STORE_ROW_HEAD_BYTES];
        return store_bundle_put(
            &t->rows, store_table_of(t->s, t->txn, t->s->db.rows[table]),
            &(struct store_put){key, {head, sizeof head}, value});
    }
    MDB_val k = {key.n, (void *)(uintptr_t)key.data};
    MDB_val v = {STORE_ROW_HEAD_BYTES + value.n, NULL};
    int rc = mdb_put(t->txn, t->s->db.rows[table], &k, &v, MDB_RESERVE);
    if (rc != 0) {
        return rc;
    }
    store_pack_u64(v.mv_data, store_row_checksum(key, value));
    store_copy((uint8_t *)v.mv_data + STORE_ROW_HEAD_BYTES, value.data,
               value.n);
    return 0;
}

int store_apply_row_delete(struct store_txn *t, struct bytes key)
{
    ASSERT(key.n > 0);
    const MDB_dbi db = t->s->db.rows[t->state.active];
    if (t->state.compact) {
        return store_bundle_delete(&t->rows, store_table_of(t->s, t->txn, db),
                                   key);
    }
    MDB_val k = {key.n, (void *)(uintptr_t)key.data};
    int rc = mdb_del(t->txn, db, &k, NULL);
    /* added and deleted between two checkpoints */
    return rc == MDB_NOTFOUND ? 0 : rc;
}

static bool same_incoming(const struct store_state *st,
                          const struct store_checkpoint *c)
{
    return st->incoming && st->incoming_pos.index == c->pos.index &&
           st->incoming_pos.term == c->pos.term &&
           st->incoming_chain == c->chain && st->incoming_hash == c->hash;
}

int store_apply_incoming_begin(struct store_txn *t,
                               const struct store_checkpoint *c)
{
    struct store_state *st = &t->state;
    ASSERT(c->pos.index > 0);
    if (same_incoming(st, c)) {
        return 0;
    }
    int rc = mdb_drop(t->txn, t->s->db.rows[st->active ^ 1U], 0);
    if (rc != 0) {
        return rc;
    }
    st->rows_waste = false;
    st->incoming = true;
    st->incoming_pos = c->pos;
    st->incoming_chain = c->chain;
    st->incoming_hash = c->hash;
    return store_checkpoint_put(t, "incoming", c);
}

int store_apply_install(struct store_txn *t, const struct store_checkpoint *c)
{
    struct store_state *st = &t->state;
    ASSERT(same_incoming(st, c));
    ASSERT(c->pos.index > st->checkpoint.index);
    char name[] = "incoming";
    MDB_val key = {sizeof(name) - 1, name};
    int rc = mdb_del(t->txn, t->s->db.meta, &key, NULL);
    if (rc != 0) {
        return rc;
    }
    st->active ^= 1U;
    st->incoming = false;
    st->rows_waste = true;
    st->checkpoint = c->pos;
    st->checkpoint_chain = c->chain;
    /* Events between our newest one and the snapshot are missing. History
     * restarts after the snapshot, so that a watch never sees a gap. */
    if (c->pos.index + 1 > st->events_base) {
        st->events_base = c->pos.index + 1;
        st->events_waste = true;
    }
    return store_checkpoint_put(t, "checkpoint", c);
}

int store_row_get(struct store_cursor *cursor, MDB_cursor_op op,
                  struct bytes *key, struct bytes *out_value)
{
    struct bytes stored;
    int rc = store_cursor_get(cursor, op, key, &stored);
    if (rc != 0) {
        return rc;
    }
    if (!cursor->bundled || stored.n < STORE_ROW_HEAD_BYTES) {
        return store_row_decode(*key, stored, out_value) ? 0 : STORE_DAMAGED;
    }
    *out_value = (struct bytes){stored.data + STORE_ROW_HEAD_BYTES,
                                stored.n - STORE_ROW_HEAD_BYTES};
    return 0;
}

/* A bundle's checksum covers its rows, so they needn't be expanded. */
static bool checksums_hold(struct store_table rows, uint32_t *tally)
{
    struct store_cursor cursor;
    struct bytes key;
    struct bytes stored;
    struct bytes value;
    int rc = store_cursor_open(&cursor, rows);
    while (rc == 0) {
        rc = store_cursor_single(&cursor, tally, &key, &stored);
        if (rc == 0 && !store_row_decode(key, stored, &value)) {
            rc = STORE_DAMAGED;
        }
    }
    store_cursor_close(&cursor);
    return rc == MDB_NOTFOUND;
}

int store_rows_verify(struct store *s, MDB_txn *txn, struct store_boot *out)
{
    struct store_cursor cursor;
    struct bytes key = {NULL, 0};
    struct bytes value;
    uint64_t n = 0;
    const struct store_table rows =
        store_table_of(s, txn, s->db.rows[s->state.active]);
    if (checksums_hold(rows, out->rows_n)) {
        return 0;
    }
    /* Only a walk over all rows can name the damaged one. */
    int rc = store_cursor_open(&cursor, rows);
    for (; rc == 0; n++) {
        rc = store_row_get(&cursor, MDB_NEXT, &key, &value);
    }
    store_cursor_close(&cursor);
    if (rc != MDB_NOTFOUND) {
        (void)snprintf(s->what, sizeof(s->what), "row %llu of the checkpoint",
                       (unsigned long long)n);
        return rc;
    }
    return 0;
}

bool store_rows_next(struct store *s, uint64_t *cursor, struct bytes *out_key,
                     struct bytes *out_value)
{
    struct store_walk *walk = &s->rows_walk;
    if (*cursor == 0) {
        store_walk_end(s, walk);
        /* Only an install changes the active table, and the loop waits for it
         * before it walks the rows. */
        (void)pthread_mutex_lock(s->lock);
        uint32_t active = s->active;
        (void)pthread_mutex_unlock(s->lock);
        int rc = store_walk_begin(s, walk, s->db.rows[active]);
        ASSERT(rc == 0);
    }
    ASSERT(walk->txn != NULL);
    ASSERT(walk->at == *cursor);
    *out_key = (struct bytes){NULL, 0};
    int rc = store_row_get(&walk->cursor, MDB_NEXT, out_key, out_value);
    if (rc == MDB_NOTFOUND) {
        store_walk_end(s, walk);
        return false;
    }
    /* Every row was verified at open or written since. We can't continue with a
     * damaged one. */
    ASSERT(rc == 0);
    walk->at++;
    *cursor = walk->at;
    return true;
}

void store_rows_end(struct store *s)
{
    store_walk_end(s, &s->rows_walk);
}
