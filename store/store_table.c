/* store_table.c - reads and writes records in LMDB's tables: log entries,
 * events, meta. */
#include "store/store_inner.h"

#include <string.h>

#define META_PLACE_BYTES STORE_META_NAME_BYTES

static uint64_t key_id(const MDB_val *key)
{
    ASSERT(key->mv_size >= STORE_KEY_BYTES);
    return store_unpack_u64(key->mv_data);
}

int store_tables_open(struct store *s, MDB_txn *txn, bool fresh)
{
    unsigned flags = fresh ? MDB_CREATE : 0;
    int rc = 0;
    if ((rc = mdb_dbi_open(txn, "meta", flags, &s->db.meta)) != 0 ||
        (rc = mdb_dbi_open(txn, "log", flags, &s->db.log)) != 0 ||
        (rc = mdb_dbi_open(txn, "rows_a", flags, &s->db.rows[0])) != 0 ||
        (rc = mdb_dbi_open(txn, "rows_b", flags, &s->db.rows[1])) != 0 ||
        (rc = mdb_dbi_open(txn, "events", flags, &s->db.events)) != 0) {
        return rc == MDB_NOTFOUND ? STORE_DAMAGED : rc;
    }
    /* These stay empty as long as an older version may open the database. */
    rc = mdb_dbi_open(txn, "layers", MDB_CREATE, &s->db.layers);
    return rc != 0 ? rc
                   : mdb_dbi_open(txn, "timeline", MDB_CREATE, &s->db.timeline);
}

static enum store_letter letter_of(const struct store_tables *db, MDB_dbi table)
{
    if (table == db->rows[0] || table == db->rows[1]) {
        return table == db->rows[0] ? STORE_LETTER_ROWS_A : STORE_LETTER_ROWS_B;
    }
    if (table == db->log || table == db->events) {
        return table == db->log ? STORE_LETTER_LOG : STORE_LETTER_EVENTS;
    }
    ASSERT(table == db->layers || table == db->timeline);
    return table == db->layers ? STORE_LETTER_LAYERS : STORE_LETTER_TIMELINE;
}

struct store_table store_table_of(const struct store *s, MDB_txn *txn,
                                  MDB_dbi db)
{
    return (struct store_table){.txn = txn,
                                .db = db,
                                .indexed =
                                    db == s->db.log || db == s->db.events,
                                .cipher = s->cipher.tables,
                                .letter = (uint8_t)letter_of(&s->db, db)};
}

/* Writes one key of a single record. */
static int put_chunk(struct store_txn *t, MDB_dbi db, unsigned flags,
                     const struct store_put *put)
{
    MDB_val key = {put->key.n, (void *)(uintptr_t)put->key.data};
    MDB_val value = {put->head.n + put->data.n, NULL};
    int rc = mdb_put(t->txn, db, &key, &value, flags | MDB_RESERVE);
    if (rc == 0) {
        store_copy(value.mv_data, put->head.data, put->head.n);
        store_copy((uint8_t *)value.mv_data + put->head.n, put->data.data,
                   put->data.n);
        t->put_n++;
    }
    return rc;
}

/* Writes a single record, split over several keys if it is long. */
static int put_chunks(struct store_txn *t, MDB_dbi db, unsigned flags,
                      const struct store_put *whole)
{
    ASSERT(whole->head.n < STORE_VALUE_BYTES);
    ASSERT(whole->key.n == STORE_KEY_BYTES);
    uint8_t key[STORE_CHUNK_KEY_BYTES];
    store_copy(key, whole->key.data, STORE_KEY_BYTES);
    struct store_put put = *whole;
    put.data.n = min_u64(whole->data.n, STORE_VALUE_BYTES - whole->head.n);
    size_t done = put.data.n;
    int rc = put_chunk(t, db, flags, &put);
    for (uint32_t chunk = 1; rc == 0 && done < whole->data.n; chunk++) {
        store_pack_u32(key + STORE_KEY_BYTES, chunk);
        put = (struct store_put){
            .key = {key, sizeof key},
            .data = {whole->data.data + done,
                     min_u64(whole->data.n - done, STORE_VALUE_BYTES)}};
        done += put.data.n;
        rc = put_chunk(t, db, flags, &put);
    }
    return rc;
}

int store_log_put(struct store_txn *t, const struct store_entry *entry)
{
    const MDB_dbi db = t->s->db.log;
    uint8_t key[STORE_KEY_BYTES];
    uint8_t head[STORE_LOG_HEAD_BYTES];
    const struct store_put put = {
        {key, sizeof key}, {head, sizeof head}, entry->data};
    store_pack_u64(key, entry->index);
    if (!store_bundles(t)) {
        store_log_encode(entry, head);
        return put_chunks(t, db, MDB_APPEND, &put);
    }
    store_log_head(entry, head);
    return store_bundle_put(&t->log, store_table_of(t->s, t->txn, db), &put);
}

int store_event_put(struct store_txn *t, raft_index revision, struct bytes data)
{
    const MDB_dbi db = t->s->db.events;
    uint8_t key[STORE_KEY_BYTES];
    uint8_t head[STORE_EVENT_HEAD_BYTES];
    const struct store_put put = {{key, sizeof key}, {head, sizeof head}, data};
    store_pack_u64(key, revision);
    if (!store_bundles(t)) {
        store_event_encode(revision, data, head);
        return put_chunks(
            t, db, revision > t->state.events_last ? MDB_APPEND : 0, &put);
    }
    store_event_head(data, head);
    return store_bundle_put(&t->events, store_table_of(t->s, t->txn, db), &put);
}

int store_chunks_delete(MDB_txn *txn, MDB_dbi db, uint64_t id)
{
    uint8_t bytes[STORE_CHUNK_KEY_BYTES];
    store_pack_u64(bytes, id);
    int rc = 0;
    for (uint32_t chunk = 1; rc == 0; chunk++) {
        MDB_val key = {sizeof bytes, bytes};
        store_pack_u32(bytes + STORE_KEY_BYTES, chunk);
        rc = mdb_del(txn, db, &key, NULL);
    }
    return rc == MDB_NOTFOUND ? 0 : rc;
}

/* Collects a record's data from its chunks. `value` is the part in the head
 * record; data->n is the expected length. */
static int chunks_get(struct store_cursor *cursor, struct bytes value,
                      struct store_buffer *buffer, struct bytes *data)
{
    if (value.n == data->n) {
        *data = value;
        return 0;
    }
    if (value.n > data->n || cursor->bundled) {
        return STORE_DAMAGED;
    }
    int rc = store_buffer_reserve(buffer, data->n);
    if (rc != 0) {
        return rc;
    }
    store_copy(buffer->data, value.data, value.n);
    size_t done = value.n;
    for (uint32_t chunk = 1; done < data->n; chunk++) {
        MDB_val key;
        MDB_val part;
        rc = mdb_cursor_get(cursor->items, &key, &part, MDB_NEXT);
        if (rc == MDB_NOTFOUND) {
            return STORE_DAMAGED;
        }
        if (rc != 0) {
            return rc;
        }
        if (key.mv_size != STORE_CHUNK_KEY_BYTES ||
            store_unpack_u32((uint8_t *)key.mv_data + STORE_KEY_BYTES) !=
                chunk ||
            part.mv_size == 0 || part.mv_size > data->n - done) {
            return STORE_DAMAGED;
        }
        store_copy(buffer->data + done, part.mv_data, part.mv_size);
        done += part.mv_size;
    }
    data->data = buffer->data;
    return 0;
}

static int seek(struct store_cursor *cursor, MDB_cursor_op op, uint64_t *id,
                struct bytes *out)
{
    uint8_t key_bytes[STORE_KEY_BYTES];
    store_pack_u64(key_bytes, *id);
    struct bytes key = {key_bytes, sizeof key_bytes};
    int rc = store_cursor_get(cursor, op, &key, out);
    if (rc != 0) {
        return rc;
    }
    if (key.n < STORE_KEY_BYTES) {
        return STORE_DAMAGED;
    }
    *id = store_unpack_u64(key.data);
    /* A longer key is of a chunk without its head record. */
    return key.n == STORE_KEY_BYTES ? 0 : STORE_DAMAGED;
}

int store_log_get(struct store_cursor *cursor, MDB_cursor_op op,
                  struct store_buffer *buffer, struct store_entry *out)
{
    struct bytes value;
    int rc = seek(cursor, op, &out->index, &value);
    if (rc != 0) {
        return rc;
    }
    size_t data_n = 0;
    if (!store_log_decode(out->index, value, out, &data_n)) {
        return STORE_DAMAGED;
    }
    struct bytes data = {NULL, data_n};
    struct bytes first = {value.data + STORE_LOG_HEAD_BYTES,
                          value.n - STORE_LOG_HEAD_BYTES};
    rc = chunks_get(cursor, first, buffer, &data);
    if (rc != 0) {
        return rc;
    }
    out->data = data;
    return cursor->bundled || store_log_sound(value.data, out) ? 0
                                                               : STORE_DAMAGED;
}

int store_event_get(struct store_cursor *cursor, MDB_cursor_op op,
                    struct store_buffer *buffer, struct store_record *out)
{
    struct bytes value;
    int rc = seek(cursor, op, &out->index, &value);
    if (rc != 0) {
        return rc;
    }
    size_t data_n = 0;
    if (!store_event_decode(value, &data_n)) {
        return STORE_DAMAGED;
    }
    struct bytes data = {NULL, data_n};
    struct bytes first = {value.data + STORE_EVENT_HEAD_BYTES,
                          value.n - STORE_EVENT_HEAD_BYTES};
    rc = chunks_get(cursor, first, buffer, &data);
    if (rc != 0) {
        return rc;
    }
    out->value = data;
    return cursor->bundled || store_event_sound(value.data, out->index, data)
               ? 0
               : STORE_DAMAGED;
}

int store_meta_put_clear(struct store *s, MDB_txn *txn, const char *name,
                         struct bytes payload)
{
    MDB_val key = {strlen(name), (void *)(uintptr_t)name};
    MDB_val value = {STORE_META_HEAD_BYTES + payload.n, NULL};
    int rc = mdb_put(txn, s->db.meta, &key, &value, MDB_RESERVE);
    if (rc != 0) {
        return rc;
    }
    store_pack_u64(value.mv_data, store_meta_checksum(name, payload));
    store_copy((uint8_t *)value.mv_data + STORE_META_HEAD_BYTES, payload.data,
               payload.n);
    return 0;
}

int store_meta_get_clear(struct store *s, MDB_txn *txn, const char *name,
                         struct bytes *out)
{
    MDB_val key = {strlen(name), (void *)(uintptr_t)name};
    MDB_val value;
    int rc = mdb_get(txn, s->db.meta, &key, &value);
    if (rc != 0) {
        return rc;
    }
    if (value.mv_size < STORE_META_HEAD_BYTES) {
        return STORE_DAMAGED;
    }
    const uint8_t *stored = value.mv_data;
    struct bytes payload = {stored + STORE_META_HEAD_BYTES,
                            value.mv_size - STORE_META_HEAD_BYTES};
    if (store_unpack_u64(stored) != store_meta_checksum(name, payload)) {
        return STORE_DAMAGED;
    }
    *out = payload;
    return 0;
}

static struct bytes meta_place(const char *name,
                               uint8_t buffer[META_PLACE_BYTES])
{
    const size_t n = strlen(name);
    ASSERT(n < META_PLACE_BYTES);
    buffer[0] = STORE_LETTER_META;
    store_copy(buffer + 1, (const uint8_t *)name, n);
    return (struct bytes){buffer, 1 + n};
}

int store_meta_put(struct store *s, MDB_txn *txn, const char *name,
                   struct bytes payload)
{
    uint8_t buffer[META_PLACE_BYTES];
    if (s->cipher.tables == NULL) {
        return store_meta_put_clear(s, txn, name, payload);
    }
    const size_t n = payload.n + CIPHER_ADDED_BYTES;
    int rc = store_buffer_reserve(&s->cipher.meta, n);
    if (rc == 0) {
        rc = cipher_encrypt(s->cipher.tables, meta_place(name, buffer), payload,
                            s->cipher.meta.data);
    }
    return rc != 0 ? rc
                   : store_meta_put_clear(
                         s, txn, name, (struct bytes){s->cipher.meta.data, n});
}

int store_meta_get(struct store *s, MDB_txn *txn, const char *name,
                   struct bytes *out)
{
    uint8_t buffer[META_PLACE_BYTES];
    const int rc = store_meta_get_clear(s, txn, name, out);
    if (rc != 0 || s->cipher.tables == NULL) {
        return rc;
    }
    return store_decrypt(s->cipher.tables, meta_place(name, buffer),
                         &s->cipher.meta, out);
}

#define STATE_WORDS 10

int store_state_put(struct store_txn *t)
{
    const struct store_state *st = &t->state;
    ASSERT(st->base.index <= st->tail.index);
    ASSERT(st->active <= 1);
    const uint64_t words[STATE_WORDS] = {
        st->term,       st->vote,       st->base.index, st->base.term,
        st->base_chain, st->tail.index, st->tail.term,  st->tail_chain,
        st->active,     st->events_base};
    uint8_t bytes[STATE_WORDS * 8];
    for (size_t i = 0; i < STATE_WORDS; i++) {
        store_pack_u64(bytes + i * 8, words[i]);
    }
    return store_meta_put(t->s, t->txn, "state",
                          (struct bytes){bytes, sizeof(bytes)});
}

static int incoming_get(struct store *s, MDB_txn *txn, struct store_state *out)
{
    struct bytes payload;
    struct store_checkpoint c;
    int rc = store_meta_get(s, txn, "checkpoint", &payload);
    if (rc == 0) {
        if (!store_checkpoint_decode(payload, &c)) {
            return STORE_DAMAGED;
        }
        out->checkpoint = c.pos;
        out->checkpoint_chain = c.chain;
    } else if (rc != MDB_NOTFOUND) {
        return rc;
    }
    rc = store_meta_get(s, txn, "incoming", &payload);
    if (rc == MDB_NOTFOUND) {
        return 0;
    }
    if (rc == 0 && !store_checkpoint_decode(payload, &c)) {
        return STORE_DAMAGED;
    }
    if (rc == 0) {
        out->incoming = true;
        out->incoming_pos = c.pos;
        out->incoming_chain = c.chain;
        out->incoming_hash = c.hash;
    }
    return rc;
}

int store_state_get(struct store *s, MDB_txn *txn, struct store_state *out)
{
    struct bytes payload;
    *out = (struct store_state){0};
    int rc = store_meta_get(s, txn, "state", &payload);
    if (rc != 0) {
        return rc;
    }
    if (payload.n != STATE_WORDS * (size_t)8) {
        return STORE_DAMAGED;
    }
    uint64_t words[STATE_WORDS];
    for (size_t i = 0; i < STATE_WORDS; i++) {
        words[i] = store_unpack_u64(payload.data + i * 8);
    }
    out->term = words[0];
    out->vote = (raft_id)words[1];
    out->base = (struct raft_pos){words[2], words[3]};
    out->base_chain = words[4];
    out->tail = (struct raft_pos){words[5], words[6]};
    out->tail_chain = words[7];
    out->active = (uint32_t)words[8];
    out->events_base = words[9];
    if (words[1] > UINT32_MAX || words[8] > 1 || words[2] > words[5]) {
        return STORE_DAMAGED;
    }
    rc = store_owner_get(s, txn, &payload);
    if (rc != 0 && rc != MDB_NOTFOUND) { /* a new database has none yet */
        return rc;
    }
    const uint64_t format =
        rc == 0 && payload.n >= 8 ? store_unpack_u64(payload.data) : 0;
    out->compact = format >= STORE_FORMAT_COMPACT;
    out->layered = format >= STORE_FORMAT_LAYERED;
    rc = store_last_id(txn, s->db.layers, &out->layers.last);
    /* An earlier start may have been about to merge them. */
    out->layers.urgent = out->layers.last != 0;
    return rc != 0 ? rc : incoming_get(s, txn, out);
}

#define MARK_WORDS 5

int store_mark_put(struct store *s, MDB_txn *txn, const struct store_mark *mark)
{
    const uint64_t words[MARK_WORDS] = {mark->salt, mark->number, mark->offset,
                                        mark->checksum, mark->bytes};
    uint8_t bytes[MARK_WORDS * 8];
    for (size_t i = 0; i < MARK_WORDS; i++) {
        store_pack_u64(bytes + i * 8, words[i]);
    }
    return store_meta_put(s, txn, "journal",
                          (struct bytes){bytes, sizeof(bytes)});
}

int store_mark_get(struct store *s, MDB_txn *txn, struct store_mark *out)
{
    struct bytes payload;
    int rc = store_meta_get(s, txn, "journal", &payload);
    if (rc == 0 && payload.n != MARK_WORDS * (size_t)8) {
        return STORE_DAMAGED;
    }
    if (rc == 0) {
        *out = (struct store_mark){
            .salt = store_unpack_u64(payload.data),
            .number = store_unpack_u64(payload.data + 8),
            .offset = store_unpack_u64(payload.data + 16),
            .checksum = store_unpack_u64(payload.data + 24),
            .bytes = store_unpack_u64(payload.data + 32),
        };
    }
    return rc;
}

int store_owner_put(struct store *s, MDB_txn *txn, uint64_t format,
                    uint64_t boot)
{
    const struct store_identity *id = &s->identity;
    const uint64_t words[STORE_OWNER_WORDS] = {format, id->cluster, id->node,
                                               id->incarnation, boot};
    uint8_t bytes[STORE_OWNER_WORDS * 8];
    for (size_t i = 0; i < STORE_OWNER_WORDS; i++) {
        store_pack_u64(bytes + i * 8, words[i]);
    }
    const struct bytes payload = {bytes, sizeof(bytes)};
    int rc = 0;
    if (s->cipher.tables != NULL) {
        rc = store_meta_put(s, txn, "owner", payload);
        store_pack_u64(bytes, STORE_FORMAT_ENCRYPTED);
    }
    return rc != 0 ? rc : store_meta_put_clear(s, txn, "identity", payload);
}

int store_owner_get(struct store *s, MDB_txn *txn, struct bytes *out)
{
    return store_meta_get(s, txn,
                          s->cipher.tables != NULL ? "owner" : "identity", out);
}

int store_promise_put(struct store *s, MDB_txn *txn, uint64_t promise_ms)
{
    uint8_t bytes[8];
    store_pack_u64(bytes, promise_ms);
    return store_meta_put(s, txn, "promise",
                          (struct bytes){bytes, sizeof(bytes)});
}

int store_promise_get(struct store *s, MDB_txn *txn, uint64_t *out)
{
    struct bytes payload;
    int rc = store_meta_get(s, txn, "promise", &payload);
    if (rc == 0 && payload.n != 8) {
        return STORE_DAMAGED;
    }
    *out = rc == 0 ? store_unpack_u64(payload.data) : 0;
    return rc == MDB_NOTFOUND ? 0 : rc;
}

/* Deletes keys from one end of the table, up to `bound`. */
static int delete_while(MDB_cursor *cursor, MDB_cursor_op end, uint64_t bound,
                        uint32_t keys_max, bool *out_more)
{
    *out_more = false;
    for (uint32_t n = 0;; n++) {
        MDB_val key;
        MDB_val value;
        int rc = mdb_cursor_get(cursor, &key, &value, end);
        if (rc == MDB_NOTFOUND) {
            return 0;
        }
        if (rc != 0) {
            return rc;
        }
        if (key.mv_size < STORE_KEY_BYTES) {
            return STORE_DAMAGED;
        }
        bool wrong =
            end == MDB_FIRST ? key_id(&key) < bound : key_id(&key) >= bound;
        if (!wrong) {
            return 0;
        }
        if (n == keys_max) {
            *out_more = true;
            return 0;
        }
        rc = mdb_cursor_del(cursor, 0);
        if (rc != 0) {
            return rc;
        }
    }
}

int store_delete_below(MDB_txn *txn, MDB_dbi db, uint64_t first,
                       uint32_t keys_max, bool *out_more)
{
    MDB_cursor *cursor;
    int rc = mdb_cursor_open(txn, db, &cursor);
    if (rc != 0) {
        return rc;
    }
    rc = delete_while(cursor, MDB_FIRST, first, keys_max, out_more);
    mdb_cursor_close(cursor);
    return rc;
}

int store_delete_from(MDB_txn *txn, MDB_dbi db, uint64_t from)
{
    MDB_cursor *cursor;
    bool more;
    int rc = mdb_cursor_open(txn, db, &cursor);
    if (rc != 0) {
        return rc;
    }
    rc = delete_while(cursor, MDB_LAST, from, UINT32_MAX, &more);
    mdb_cursor_close(cursor);
    return rc;
}

int store_last_id(MDB_txn *txn, MDB_dbi db, uint64_t *out)
{
    MDB_cursor *cursor;
    int rc = mdb_cursor_open(txn, db, &cursor);
    if (rc != 0) {
        return rc;
    }
    MDB_val key;
    MDB_val value;
    *out = 0;
    rc = mdb_cursor_get(cursor, &key, &value, MDB_LAST);
    if (rc == MDB_NOTFOUND) {
        rc = 0;
    } else if (rc == 0) {
        if (key.mv_size >= STORE_KEY_BYTES) {
            *out = key_id(&key);
        } else {
            rc = STORE_DAMAGED;
        }
    }
    mdb_cursor_close(cursor);
    return rc;
}
