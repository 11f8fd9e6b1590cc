/* store_apply.c - carries out a batch's operations in a write transaction. */
#include "store/store_inner.h"

#include <stdio.h>
#include <stdlib.h>

/* Writes the open bundles, so that LMDB has everything so far. */
static int flush(struct store_txn *t)
{
    int rc = store_bundle_flush(&t->log);
    if (rc == 0) {
        rc = store_bundle_flush(&t->events);
    }
    return rc != 0 ? rc : store_bundle_flush(&t->rows);
}

static int open_cursor(struct store_txn *t, MDB_dbi db,
                       struct store_cursor *out)
{
    int rc = flush(t);
    return rc != 0 ? rc
                   : store_cursor_open(out, store_table_of(t->s, t->txn, db));
}

static int damaged_entry(struct store_txn *t, raft_index index)
{
    (void)snprintf(t->s->what, sizeof(t->s->what), "log entry %llu",
                   (unsigned long long)index);
    return STORE_DAMAGED;
}

/* Reads term and chain hash of the entry at `index`, in base .. tail. */
static int entry_at(struct store_txn *t, raft_index index,
                    struct raft_pos *out_pos, uint64_t *out_chain)
{
    const struct store_state *st = &t->state;
    ASSERT(index >= st->base.index);
    ASSERT(index <= st->tail.index);
    if (index == st->base.index) {
        *out_pos = st->base;
        *out_chain = st->base_chain;
        return 0;
    }
    struct store_cursor cursor;
    int rc = open_cursor(t, t->s->db.log, &cursor);
    if (rc != 0) {
        return rc;
    }
    struct store_entry entry = {.index = index};
    rc = store_log_get(&cursor, MDB_SET_RANGE, &t->s->gather, &entry);
    store_cursor_close(&cursor);
    if (rc == MDB_NOTFOUND || rc == STORE_DAMAGED ||
        (rc == 0 && entry.index != index)) {
        return damaged_entry(t, index);
    }
    if (rc == 0) {
        *out_pos = (struct raft_pos){entry.index, entry.term};
        *out_chain = entry.chain;
    }
    return rc;
}

static int apply_append(struct store_txn *t, const struct store_op *op,
                        struct bytes data)
{
    struct store_state *st = &t->state;
    struct store_entry entry = {
        .index = op->index,
        .term = op->term,
        .kind = (enum raft_kind)op->kind,
        .time_ms = op->time_ms,
        .chain = op->chain,
        .data = data,
    };
    /* The next start would refuse an entry that doesn't follow. */
    ASSERT(entry.index == st->tail.index + 1);
    ASSERT(entry.term >= st->tail.term);
    ASSERT(entry.chain == store_chain(st->tail_chain, &entry));
    int rc = store_log_put(t, &entry);
    if (rc == 0) {
        st->tail = (struct raft_pos){entry.index, entry.term};
        st->tail_chain = entry.chain;
    }
    return rc;
}

static int apply_truncate(struct store_txn *t, raft_index from)
{
    struct store_state *st = &t->state;
    /* A checkpoint covers the base, so it is committed. */
    ASSERT(from > st->base.index);
    if (from > st->tail.index) {
        return 0;
    }
    struct raft_pos pos;
    uint64_t chain;
    int rc = entry_at(t, from - 1, &pos, &chain);
    if (rc != 0) {
        return rc;
    }
    const MDB_dbi db = t->s->db.log;
    uint8_t key[STORE_KEY_BYTES];
    store_pack_u64(key, from);
    rc = store_bundle_cut(&t->log, store_table_of(t->s, t->txn, db),
                          (struct bytes){key, sizeof key});
    if (rc == 0) {
        rc = store_delete_from(t->txn, db, from);
    }
    if (rc == 0) {
        st->tail = pos;
        st->tail_chain = chain;
    }
    return rc;
}

static int apply_trim_log(struct store_txn *t, raft_index first)
{
    struct store_state *st = &t->state;
    /* Entries that no checkpoint covers stay, even if the caller asked to drop
     * them. */
    first = min_u64(first, st->checkpoint.index + 1);
    first = min_u64(first, st->tail.index + 1);
    if (first <= st->base.index + 1) {
        return 0;
    }
    struct raft_pos pos;
    uint64_t chain;
    int rc = entry_at(t, first - 1, &pos, &chain);
    if (rc == 0) {
        st->base = pos;
        st->base_chain = chain;
        st->log_waste = true;
    }
    return rc;
}

/* Returns 0 if the table has events of this revision, else MDB_NOTFOUND or an
 * error. */
static int find_event(struct store_txn *t, raft_index revision)
{
    struct store_record found = {.index = revision};
    struct store_cursor cursor;
    int rc = open_cursor(t, t->s->db.events, &cursor);
    if (rc == 0) {
        rc = store_event_get(&cursor, MDB_SET_RANGE, &t->s->gather, &found);
        store_cursor_close(&cursor);
    }
    return rc == 0 && found.index != revision ? MDB_NOTFOUND : rc;
}

static int apply_event(struct store_txn *t, raft_index revision,
                       struct bytes data)
{
    struct store_state *st = &t->state;
    ASSERT(revision > 0);
    if (revision < st->events_base) {
        return 0; /* replayed after a restart, but trimmed before */
    }
    int rc = 0;
    if (revision <= st->events_last) {
        /* After a restart the log is replayed from the checkpoint on, and
         * produces the same events again. */
        rc = find_event(t, revision);
        if (rc != MDB_NOTFOUND) {
            return rc;
        }
    }
    rc = store_event_put(t, revision, data);
    st->events_last = max_u64(st->events_last, revision);
    return rc;
}

static int apply_replace_event(struct store_txn *t, raft_index revision,
                               struct bytes data)
{
    struct store_state *st = &t->state;
    int rc =
        revision < st->events_base ? MDB_NOTFOUND : find_event(t, revision);
    if (rc != 0) {
        return rc == MDB_NOTFOUND ? 0 : rc;
    }
    /* The journal is replayed before the last revision is looked up. */
    st->events_last = max_u64(st->events_last, revision);
    rc = store_chunks_delete(t->txn, t->s->db.events, revision);
    return rc != 0 ? rc : store_event_put(t, revision, data);
}

int store_checkpoint_put(struct store_txn *t, const char *name,
                         const struct store_checkpoint *c)
{
    size_t n = STORE_CHECKPOINT_BYTES + c->config.n;
    int rc = store_buffer_reserve(&t->s->gather, n);
    if (rc != 0) {
        return rc;
    }
    store_checkpoint_encode(c, t->s->gather.data);
    store_copy(t->s->gather.data + STORE_CHECKPOINT_BYTES, c->config.data,
               c->config.n);
    return store_meta_put(t->s, t->txn, name,
                          (struct bytes){t->s->gather.data, n});
}

static int apply_checkpoint(struct store_txn *t,
                            const struct store_checkpoint *c)
{
    struct store_state *st = &t->state;
    ASSERT(c->pos.index >= st->checkpoint.index);
    if (c->pos.index > st->tail.index) {
        /* A cluster that starts from an agreed state has a checkpoint but no
         * log. The log must be empty then. */
        ASSERT(st->base.index == st->tail.index);
        ASSERT(!st->compact); /* the log couldn't bring it back */
        st->base = c->pos;
        st->base_chain = c->chain;
        st->tail = c->pos;
        st->tail_chain = c->chain;
    }
    struct raft_pos pos;
    uint64_t chain;
    int rc = entry_at(t, c->pos.index, &pos, &chain);
    if (rc != 0) {
        return rc;
    }
    /* The next start would refuse a mismatch. */
    ASSERT(pos.term == c->pos.term);
    ASSERT(chain == c->chain);
    st->checkpoint = c->pos;
    st->checkpoint_chain = c->chain;
    const uint64_t format = store_format(st);
    st->compact = st->compact || c->compact;
    st->layered = st->layered || (st->compact && c->layered);
    if (store_format(st) != format) {
        rc = store_owner_put(t->s, t->txn, store_format(st),
                             t->s->identity.boot);
    }
    return rc != 0 ? rc : store_checkpoint_put(t, "checkpoint", c);
}

static int apply_checkpoint_op(struct store_txn *t, const struct store_op *op,
                               struct bytes fixed, struct bytes config)
{
    struct store_checkpoint c;
    bool whole = store_checkpoint_decode(fixed, &c);
    ASSERT(whole);
    c.config = config;
    c.compact = (op->kind & STORE_KIND_COMPACT) != 0;
    c.layered = (op->kind & STORE_KIND_LAYERED) != 0;
    int rc = flush(t);
    if (rc != 0) {
        return rc;
    }
    if (op->type == STORE_OP_CHECKPOINT) {
        return apply_checkpoint(t, &c);
    }
    if (op->type == STORE_OP_INCOMING_BEGIN) {
        return store_apply_incoming_begin(t, &c);
    }
    ASSERT(op->type == STORE_OP_INCOMING_INSTALL);
    struct store_state *st = &t->state;
    struct raft_pos pos = {0};
    uint64_t chain = 0;
    if (c.pos.index >= st->base.index && c.pos.index <= st->tail.index) {
        rc = entry_at(t, c.pos.index, &pos, &chain);
        if (rc != 0) {
            return rc;
        }
    }
    /* The chain hash must match too: the next start couldn't verify later
     * entries on another chain. */
    bool held =
        pos.index == c.pos.index && pos.term == c.pos.term && chain == c.chain;
    rc = store_apply_install(t, &c);
    if (rc != 0) {
        return rc;
    }
    st->base = c.pos;
    st->base_chain = c.chain;
    if (held) {
        st->log_waste = true;
        return 0;
    }
    st->tail = c.pos;
    st->tail_chain = c.chain;
    st->log_waste = false;
    return mdb_drop(t->txn, t->s->db.log, 0);
}

static int apply(struct store_txn *t, const struct store_op *op,
                 struct bytes key, struct bytes data)
{
    struct store_state *st = &t->state;
    const struct store_change row = {.key = key,
                                     .value = data,
                                     .kind = op->type == STORE_OP_DELETE_ROW
                                                 ? STORE_CHANGE_DELETE
                                                 : STORE_CHANGE_PUT};
    switch ((enum store_op_type)op->type) {
    case STORE_OP_HARD_STATE:
        ASSERT(op->term >= st->term);
        st->term = op->term;
        st->vote = (raft_id)op->index;
        return 0;
    case STORE_OP_TRUNCATE:
        return apply_truncate(t, op->index);
    case STORE_OP_APPEND:
        return apply_append(t, op, data);
    case STORE_OP_PUT_ROW:
    case STORE_OP_DELETE_ROW:
        return store_apply_row(t, &row);
    case STORE_OP_EVENT:
        return apply_event(t, op->index, data);
    case STORE_OP_TRIM_LOG:
        return apply_trim_log(t, op->index);
    case STORE_OP_TRIM_EVENTS:
        if (op->index > st->events_base) {
            st->events_base = op->index;
            st->events_waste = true;
        }
        return 0;
    case STORE_OP_CHECKPOINT:
    case STORE_OP_INCOMING_BEGIN:
    case STORE_OP_INCOMING_INSTALL:
        return apply_checkpoint_op(t, op, key, data);
    case STORE_OP_INCOMING_ROW:
        ASSERT(st->incoming);
        return store_row_change(t, &row, st->active ^ 1U);
    case STORE_OP_PROMISE:
        return store_promise_put(t->s, t->txn, op->time_ms);
    case STORE_OP_REPLACE_EVENT:
        return apply_replace_event(t, op->index, data);
    case STORE_OP_ERASURES:
        st->layers.urgent = true;
        return store_meta_put(t->s, t->txn, "erasures", data);
    case STORE_OP_PIN:
        return store_layers_pin(t, op->index != 0);
    case STORE_OP_TIMELINE:
        return store_changes_add(&t->timeline_changes, &row);
    case STORE_OP_EXTENT:
        return store_extent_put(t, data);
    }
    ASSERT(false);
}

static int apply_all(struct store_txn *t, struct bytes batches)
{
    for (size_t at = 0; at < batches.n;) {
        const struct store_batch *batch =
            (const struct store_batch *)(const void *)(batches.data + at);
        struct store_tape_walk walk = store_tape_ops(batch);
        const struct store_op *op;
        struct bytes key;
        struct bytes data;
        while ((op = store_tape_op(&walk, &key, &data)) != NULL) {
            int rc = apply(t, op, key, data);
            if (rc != 0) {
                return rc;
            }
        }
        at += batch->bytes;
    }
    const int rc = store_timeline_flush(t);
    return rc != 0 ? rc : flush(t);
}

int store_apply_batches(struct store_txn *t, struct bytes batches)
{
    t->s->what[0] = '\0';
    int rc = apply_all(t, batches);
    if (rc == 0) {
        rc = store_layer_end(t);
    }
    if (rc == STORE_DAMAGED && t->s->what[0] == '\0') {
        (void)snprintf(t->s->what, sizeof(t->s->what), "a bundle of records");
    }
    t->put_n += t->log.written_n + t->events.written_n;
    store_bundle_fini(&t->log);
    store_bundle_fini(&t->events);
    store_bundle_fini(&t->rows);
    store_changes_fini(&t->changes);
    store_bundle_fini(&t->timeline);
    store_changes_fini(&t->timeline_changes);
    return rc;
}

int store_tidy(struct store_txn *t, uint32_t keys_max)
{
    struct store_state *st = &t->state;
    int rc = 0;
    if (st->rows_waste) {
        ASSERT(!st->incoming);
        rc = mdb_drop(t->txn, t->s->db.rows[st->active ^ 1U], 0);
        st->rows_waste = false;
    }
    if (rc == 0 && st->log_waste) {
        rc = store_delete_below(t->txn, t->s->db.log, st->base.index + 1,
                                keys_max, &st->log_waste);
    }
    if (rc == 0 && st->events_waste) {
        rc = store_delete_below(t->txn, t->s->db.events, st->events_base,
                                keys_max, &st->events_waste);
    }
    return rc != 0 ? rc : store_layers_tidy(t, keys_max);
}
