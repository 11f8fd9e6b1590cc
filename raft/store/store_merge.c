/* store_merge.c - decides which changes of rows go into a layer
 * (store_layers.h), and merges the layers into the table of rows.
 *
 *   layers pile up --> merge, a step in each transaction --> they are waste
 *
 * A merge begins when the layers have a quarter of the rows' size. So it
 * rewrites a bundle for several changes, however large the table is. */
#include "raft/store/store_inner.h"

#include <stdio.h>

#define LAYERS_SHARE 4u

static struct store_table layers_of(const struct store_txn *t)
{
    return store_table_of(t->s, t->txn, t->s->db.layers);
}

/* A transaction rewrites about so many bundles of rows. */
static uint32_t bundles_max(const struct store *s)
{
    return (uint32_t)(store_move_bytes(s) / STORE_BUNDLE_BYTES) + 1;
}

static int table_bytes(MDB_txn *txn, MDB_dbi db, uint64_t *out)
{
    MDB_stat stat = {0};
    const int rc = mdb_stat(txn, db, &stat);
    *out = (stat.ms_leaf_pages + stat.ms_overflow_pages) * stat.ms_psize;
    return rc;
}

/* --- new layers ----------------------------------------------------------- */

bool store_layer_takes(const struct store_txn *t, struct bytes key)
{
    return t->state.layered && key.n <= STORE_LAYER_KEY_BYTES_MAX &&
           (t->state.layers.last != 0 || t->changes.n > 0 ||
            t->rows.expanded_n >= bundles_max(t->s));
}

int store_layer_end(struct store_txn *t)
{
    struct store_merging *m = &t->state.layers;
    if (t->changes.n == 0) {
        return 0;
    }
    struct store_bundle b = {.changed = false};
    const int rc =
        store_changes_write(&t->changes, &b, layers_of(t), ++m->last);
    t->put_n += b.written_n;
    store_bundle_fini(&b);
    return rc;
}

int store_layers_drop(struct store_txn *t)
{
    t->state.layers = (struct store_merging){.last = 0};
    t->changes.n = 0;
    return mdb_drop(t->txn, t->s->db.layers, 0);
}

/* --- the merge ------------------------------------------------------------ */

int store_merge_begin(struct store_txn *t)
{
    struct store_merging *m = &t->state.layers;
    uint64_t layers_bytes = 0;
    uint64_t rows_bytes = 0;
    m->urgent = m->urgent && m->last > m->merged;
    if (m->last == m->merged || m->merges_to != 0 || (m->waste && !m->urgent)) {
        return 0;
    }
    int rc = table_bytes(t->txn, t->s->db.layers, &layers_bytes);
    if (rc == 0) {
        rc = table_bytes(t->txn, t->s->db.rows[t->state.active], &rows_bytes);
    }
    if (m->urgent || m->last - m->merged >= STORE_LAYERS_MAX ||
        layers_bytes >=
            max_u64(rows_bytes / LAYERS_SHARE, store_move_bytes(t->s))) {
        m->merges_to = m->last;
        m->next.n = 0;
        m->urgent = false;
    }
    return rc;
}

/* Takes changes to the rows until the transaction is large enough. */
static int merge_some(struct store_txn *t, struct store_layers *layers)
{
    struct store_merging *m = &t->state.layers;
    const struct store_change *change;
    uint64_t bytes = 0;
    while ((change = store_layers_first(layers)) != NULL) {
        if (t->rows.expanded_n >= bundles_max(t->s) ||
            bytes >= store_move_bytes(t->s)) {
            store_key_set(&m->next, change->key);
            return 0;
        }
        bytes += change->key.n + change->value.n;
        int rc = store_row_change(t, change, t->state.active);
        if (rc != 0 || (rc = store_layers_pass(layers)) != 0) {
            return rc;
        }
    }
    m->merged = m->merges_to;
    m->merges_to = 0;
    m->waste = true;
    return 0;
}

int store_merge_step(struct store_txn *t)
{
    const struct store_merging *m = &t->state.layers;
    struct store_layers layers;
    ASSERT(m->merges_to != 0);
    int rc = store_layers_open(&layers, layers_of(t), m->merges_to,
                               (struct bytes){m->next.data, m->next.n});
    if (rc == 0) {
        rc = merge_some(t, &layers);
    }
    if (rc == 0) {
        rc = store_bundle_flush(&t->rows);
    }
    store_layers_close(&layers);
    store_bundle_fini(&t->rows);
    if (rc == STORE_DAMAGED) {
        (void)snprintf(t->s->what, sizeof(t->s->what), "a bundle of rows");
    }
    return rc != 0 ? rc : store_merge_begin(t);
}

int store_layers_tidy(struct store_txn *t, uint32_t keys_max)
{
    struct store_merging *m = &t->state.layers;
    if (!m->waste) {
        return 0;
    }
    const int rc = store_delete_below(t->txn, t->s->db.layers, m->merged + 1,
                                      keys_max, &m->waste);
    if (!m->waste && m->last == m->merged) {
        *m = (struct store_merging){.last = 0};
    }
    return rc;
}
