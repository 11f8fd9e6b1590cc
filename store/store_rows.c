/* store_rows.c - the two tables of rows: the active one, and one to receive a
 * snapshot.
 *
 * The state record names the active table, so installing a snapshot changes one
 * word, however many rows it has. The writer empties the old table later. */
#include "store/store_inner.h"

#include <stdio.h>

/* Before format 3, a row has a key of LMDB to itself. */
static int change_single(struct store_table rows,
                         const struct store_change *change)
{
    const struct bytes value = change->value;
    MDB_val k = {change->key.n, (void *)(uintptr_t)change->key.data};
    MDB_val v = {STORE_ROW_HEAD_BYTES + value.n, NULL};
    if (change->kind == STORE_CHANGE_DELETE) {
        const int rc = mdb_del(rows.txn, rows.db, &k, NULL);
        /* added and deleted between two checkpoints */
        return rc == MDB_NOTFOUND ? 0 : rc;
    }
    const int rc = mdb_put(rows.txn, rows.db, &k, &v, MDB_RESERVE);
    if (rc != 0) {
        return rc;
    }
    store_pack_u64(v.mv_data, store_row_checksum(change->key, value));
    store_copy((uint8_t *)v.mv_data + STORE_ROW_HEAD_BYTES, value.data,
               value.n);
    return 0;
}

int store_row_change(struct store_txn *t, const struct store_change *change,
                     uint32_t table)
{
    static const uint8_t head[STORE_ROW_HEAD_BYTES];
    const struct store_table rows =
        store_table_of(t->s, t->txn, t->s->db.rows[table]);
    ASSERT(change->key.n > 0);
    ASSERT(change->key.n <= STORE_ROW_KEY_BYTES_MAX);
    if (!store_bundles(t)) {
        return change_single(rows, change);
    }
    if (change->kind == STORE_CHANGE_DELETE) {
        return store_bundle_delete(&t->rows, rows, change->key);
    }
    return store_bundle_put(
        &t->rows, rows,
        &(struct store_put){change->key, {head, sizeof head}, change->value});
}

int store_apply_row(struct store_txn *t, const struct store_change *change)
{
    const struct store_change done = {.key = change->key,
                                      .kind = STORE_CHANGE_DONE};
    if (!store_layer_takes(t, change->key)) {
        t->state.pinned = 0;
        return store_row_change(t, change, t->state.active);
    }
    if (change->value.n < STORE_BUNDLE_BYTES || t->state.pinned != 0) {
        return store_changes_add(&t->changes, change);
    }
    /* It has pages of its own, so a layer would only write it twice. */
    const int rc = store_row_change(t, change, t->state.active);
    return rc != 0 ? rc : store_changes_add(&t->changes, &done);
}

/* --- receiving a snapshot ------------------------------------------------- */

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
    if (rc != 0 || (rc = store_layers_drop(t)) != 0) {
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

/* --- reading -------------------------------------------------------------- */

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

static int table_get(struct store_rows *r, MDB_cursor_op op)
{
    const int rc = store_row_get(&r->table, op, &r->row.key, &r->row.value);
    r->row.key.n = rc == 0 ? r->row.key.n : 0;
    return rc == MDB_NOTFOUND ? 0 : rc;
}

int store_rows_open(struct store_rows *r, const struct store *s,
                    struct store_table rows, struct store_view view)
{
    *r = (struct store_rows){
        .row = {.key = view.from, .kind = STORE_CHANGE_PUT}};
    int rc = store_cursor_open(&r->table, rows);
    if (rc == 0) {
        rc = table_get(r, view.from.n > 0 ? MDB_SET_RANGE : MDB_NEXT);
    }
    return rc != 0
               ? rc
               : store_layers_open(&r->layers,
                                   store_table_of(s, rows.txn, s->db.layers),
                                   view);
}

int store_rows_get(struct store_rows *r, struct bytes *out_key,
                   struct bytes *out_value)
{
    const struct store_change *next;
    do {
        int rc = r->row_used ? table_get(r, MDB_NEXT) : 0;
        if (rc == 0 && r->change_used) {
            rc = store_layers_pass(&r->layers);
        }
        const struct store_change *change = store_layers_first(&r->layers);
        if (rc != 0 || (change == NULL && r->row.key.n == 0)) {
            return rc != 0 ? rc : MDB_NOTFOUND;
        }
        int order = change == NULL ? -1 : 1;
        if (change != NULL && r->row.key.n > 0) {
            order = store_key_compare(r->row.key, change->key);
        }
        r->row_used = order <= 0;
        r->change_used = order >= 0;
        next = order < 0 || (order == 0 && change->kind == STORE_CHANGE_DONE)
                   ? &r->row
                   : change;
    } while (next->kind != STORE_CHANGE_PUT);
    *out_key = next->key;
    *out_value = next->value;
    return 0;
}

void store_rows_close(struct store_rows *r)
{
    store_cursor_close(&r->table);
    store_layers_close(&r->layers);
}

/* --- at a start ----------------------------------------------------------- */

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
    uint32_t unused[UINT8_MAX + 1] = {0};
    if (!checksums_hold(store_table_of(s, txn, s->db.layers), unused)) {
        (void)snprintf(s->what, sizeof(s->what), "a layer of changed rows");
        return STORE_DAMAGED;
    }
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
        int rc = store_walk_begin(s, walk);
        ASSERT(rc == 0);
        rc = store_rows_open(&walk->rows, s,
                             store_table_of(s, walk->txn, s->db.rows[active]),
                             (struct store_view){.last = STORE_LAYERS_ALL});
        ASSERT(rc == 0);
    }
    ASSERT(walk->txn != NULL);
    ASSERT(walk->at == *cursor);
    int rc = store_rows_get(&walk->rows, out_key, out_value);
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
