#include "store/store_bundle.h"

#include <lz4.h>
#include <stdlib.h>
#include <string.h>
#include <xxhash.h>

enum value_offset {
    VALUE_CHECKSUM = 16,
    VALUE_RECORDS_N = 24,
    VALUE_FIRST_N = 28,
    VALUE_FIRST = 30,
};

#define RECORD_HEAD_BYTES 6u
#define PLACE_BYTES       (1 + VALUE_FIRST + 2 * STORE_ROW_KEY_BYTES_MAX)
#define SAMPLE_EVERY      31u /* bundles */

/* --- records -------------------------------------------------------------- */

struct bundled {
    struct bytes key;
    struct bytes value;
    size_t bytes;
};

static size_t unpack_key_n(const uint8_t *at)
{
    return (size_t)at[0] << 8 | at[1];
}

static void pack_key_n(uint8_t *at, size_t n)
{
    ASSERT(n > 0);
    ASSERT(n <= STORE_ROW_KEY_BYTES_MAX);
    at[0] = (uint8_t)(n >> 8);
    at[1] = (uint8_t)n;
}

static struct bundled record_at(const struct store_buffer *records, size_t at)
{
    const uint8_t *head = records->data + at;
    const struct bytes key = {head + RECORD_HEAD_BYTES, unpack_key_n(head)};
    const struct bytes value = {key.data + key.n, store_unpack_u32(head + 2)};
    return (struct bundled){key, value, RECORD_HEAD_BYTES + key.n + value.n};
}

/* Returns where the first record begins whose key isn't below `key`. */
static size_t find(const struct store_buffer *records, size_t records_n,
                   struct bytes key)
{
    size_t at = 0;
    while (at < records_n) {
        const struct bundled r = record_at(records, at);
        if (store_key_compare(r.key, key) >= 0) {
            break;
        }
        at += r.bytes;
    }
    return at;
}

/* --- items: what LMDB has under one key ----------------------------------- */

struct table_item {
    struct bytes key;
    struct bytes value;
    struct bytes first; /* key; empty: there is no item */
    size_t records_n;   /* bytes; 0: a single record */
};

static MDB_val val_of(struct bytes b)
{
    return (MDB_val){b.n, (void *)(uintptr_t)b.data};
}

static uint64_t checksum(struct bytes key, struct bytes value)
{
    return XXH3_64bits_withSeed(value.data + VALUE_RECORDS_N,
                                value.n - VALUE_RECORDS_N,
                                XXH3_64bits(key.data, key.n));
}

static bool is_bundle(const struct table_item *item, bool indexed)
{
    static const uint8_t zeros[VALUE_CHECKSUM];
    return item->value.n >= VALUE_FIRST &&
           (!indexed || item->key.n == STORE_KEY_BYTES) &&
           memcmp(item->value.data, zeros, sizeof zeros) == 0;
}

/* Moves the cursor. `key` is for MDB_SET_RANGE. */
static int item_get(const struct store_cursor *c, MDB_cursor_op op,
                    struct bytes key, struct table_item *out)
{
    MDB_val k = val_of(key);
    MDB_val v;
    *out = (struct table_item){.records_n = 0};
    int rc = mdb_cursor_get(c->items, &k, &v, op);
    if (rc != 0) {
        return rc == MDB_NOTFOUND ? 0 : rc;
    }
    out->key = (struct bytes){k.mv_data, k.mv_size};
    out->value = (struct bytes){v.mv_data, v.mv_size};
    out->first = out->key;
    if (is_bundle(out, c->table.indexed)) {
        const uint8_t *head = out->value.data;
        if (store_unpack_u64(head + VALUE_CHECKSUM) !=
            checksum(out->key, out->value)) {
            return STORE_DAMAGED;
        }
        out->records_n = store_unpack_u32(head + VALUE_RECORDS_N);
        out->first = (struct bytes){head + VALUE_FIRST,
                                    unpack_key_n(head + VALUE_FIRST_N)};
        if (out->records_n == 0 || out->first.n > v.mv_size - VALUE_FIRST) {
            return STORE_DAMAGED;
        }
    } else if (c->table.cipher != NULL) {
        return STORE_DAMAGED; /* nothing would authenticate it */
    }
    return out->first.n > 0 && out->first.n <= STORE_ROW_KEY_BYTES_MAX &&
                   out->key.n <= STORE_ROW_KEY_BYTES_MAX
               ? 0
               : STORE_DAMAGED;
}

/* `head` is the value up to the end of the first key. */
static struct bytes place_of(struct store_table table, struct bytes head,
                             struct bytes key, uint8_t buffer[PLACE_BYTES])
{
    const size_t n = head.n - VALUE_RECORDS_N;
    ASSERT(1 + n + key.n <= PLACE_BYTES);
    buffer[0] = table.letter;
    store_copy(buffer + 1, head.data + VALUE_RECORDS_N, n);
    store_copy(buffer + 1 + n, key.data, key.n);
    return (struct bytes){buffer, 1 + n + key.n};
}

/* Gets a bundle's LZ4 block, which is valid until the cursor's next one. */
static int block_of(struct store_cursor *c, const struct table_item *item,
                    struct bytes *out)
{
    uint8_t buffer[PLACE_BYTES];
    const struct bytes head = {item->value.data, VALUE_FIRST + item->first.n};
    *out = (struct bytes){head.data + head.n, item->value.n - head.n};
    if (c->table.cipher == NULL) {
        return 0;
    }
    return store_decrypt(c->table.cipher,
                         place_of(c->table, head, item->key, buffer),
                         &c->decrypted, out);
}

/* Gets a bundle's records, and where the last one begins. */
static int expand(struct store_cursor *c, const struct table_item *item,
                  struct store_buffer *out, size_t *out_last)
{
    const size_t n = item->records_n;
    struct bytes block;
    if (n > LZ4_MAX_INPUT_SIZE || item->value.n > INT32_MAX) {
        return STORE_DAMAGED;
    }
    int rc = block_of(c, item, &block);
    if (rc != 0 || (rc = store_buffer_reserve(out, n)) != 0) {
        return rc;
    }
    if (LZ4_decompress_safe((const char *)block.data, (char *)out->data,
                            (int)block.n, (int)n) != (int)n) {
        return STORE_DAMAGED;
    }
    size_t at = 0;
    while (at + RECORD_HEAD_BYTES <= n) {
        *out_last = at;
        at += record_at(out, at).bytes;
    }
    return at == n ? 0 : STORE_DAMAGED;
}

/* --- reading -------------------------------------------------------------- */

int store_cursor_open(struct store_cursor *c, struct store_table table)
{
    *c = (struct store_cursor){.table = table};
    return mdb_cursor_open(table.txn, table.db, &c->items);
}

void store_cursor_close(struct store_cursor *c)
{
    if (c->items != NULL) {
        mdb_cursor_close(c->items);
    }
    free(c->records.data);
    free(c->decrypted.data);
    *c = (struct store_cursor){.items = NULL};
}

int store_cursor_get(struct store_cursor *c, MDB_cursor_op op,
                     struct bytes *key, struct bytes *out_value)
{
    ASSERT(op == MDB_NEXT || op == MDB_SET_RANGE);
    if (op == MDB_SET_RANGE || c->next == c->records_n) {
        struct table_item item;
        size_t last = 0;
        c->next = 0;
        c->records_n = 0;
        int rc = item_get(c, op, *key, &item);
        if (rc != 0 || item.first.n == 0) {
            return rc != 0 ? rc : MDB_NOTFOUND;
        }
        c->bundled = item.records_n > 0;
        if (!c->bundled) {
            *key = item.key;
            *out_value = item.value;
            return 0;
        }
        rc = expand(c, &item, &c->records, &last);
        if (rc != 0) {
            return rc;
        }
        c->records_n = item.records_n;
        c->next = op == MDB_NEXT ? 0 : find(&c->records, last, *key);
    }
    const struct bundled r = record_at(&c->records, c->next);
    c->next += r.bytes;
    *key = r.key;
    *out_value = r.value;
    return 0;
}

static int sample(struct store_cursor *c, const struct table_item *item,
                  uint32_t *tally)
{
    size_t last = 0;
    struct bytes block;
    if (++c->passed_n % SAMPLE_EVERY != 0) {
        return block_of(c, item, &block);
    }
    const int rc = expand(c, item, &c->records, &last);
    for (size_t at = 0; rc == 0 && at < item->records_n;) {
        const struct bundled r = record_at(&c->records, at);
        tally[r.key.n == 0 ? 0 : r.key.data[0]] += SAMPLE_EVERY;
        at += r.bytes;
    }
    return rc;
}

int store_cursor_single(struct store_cursor *c, uint32_t tally[UINT8_MAX + 1],
                        struct bytes *out_key, struct bytes *out_value)
{
    struct table_item item;
    do {
        int rc = item_get(c, MDB_NEXT, (struct bytes){NULL, 0}, &item);
        if (rc == 0 && item.records_n > 0) {
            rc = sample(c, &item, tally);
        }
        if (rc != 0 || item.first.n == 0) {
            return rc != 0 ? rc : MDB_NOTFOUND;
        }
    } while (item.records_n > 0);
    tally[item.key.data[0]]++;
    *out_key = item.key;
    *out_value = item.value;
    return 0;
}

/* --- writing a bundle ----------------------------------------------------- */

static struct bytes bytes_of(const struct store_key *key)
{
    return (struct bytes){key->data, key->n};
}

void store_key_set(struct store_key *out, struct bytes key)
{
    ASSERT(key.n <= sizeof out->data);
    store_copy(out->data, key.data, key.n);
    out->n = key.n;
}

/* Writes the records from `from` up to and including the one at `last`. */
static int write_part(struct store_bundle *b, size_t from, size_t last)
{
    const struct bytes first = record_at(&b->records, from).key;
    const struct bundled end = record_at(&b->records, last);
    const size_t n = last + end.bytes - from;
    const size_t head_n = VALUE_FIRST + first.n;
    const bool encrypts = b->table.cipher != NULL;
    const size_t added = encrypts ? CIPHER_ADDED_BYTES : 0;
    ASSERT(n <= LZ4_MAX_INPUT_SIZE);
    const int space = LZ4_compressBound((int)n);
    int rc = store_buffer_reserve(&b->value, head_n + (size_t)space + added);
    if (rc != 0) {
        return rc;
    }
    uint8_t *head = b->value.data;
    uint8_t *block = head + head_n + (encrypts ? CIPHER_NONCE_BYTES : 0);
    const int packed_n = LZ4_compress_default(
        (const char *)b->records.data + from, (char *)block, (int)n, space);
    ASSERT(packed_n > 0);
    const struct bytes value = {head, head_n + (size_t)packed_n + added};
    memset(head, 0, VALUE_CHECKSUM);
    store_pack_u32(head + VALUE_RECORDS_N, (uint32_t)n);
    pack_key_n(head + VALUE_FIRST_N, first.n);
    store_copy(head + VALUE_FIRST, first.data, first.n);
    if (encrypts) {
        uint8_t place[PLACE_BYTES];
        rc = cipher_encrypt(
            b->table.cipher,
            place_of(b->table, (struct bytes){head, head_n}, end.key, place),
            (struct bytes){block, (size_t)packed_n}, head + head_n);
    }
    if (rc != 0) {
        return rc;
    }
    store_pack_u64(head + VALUE_CHECKSUM, checksum(end.key, value));
    MDB_val k = val_of(end.key);
    MDB_val v = val_of(value);
    b->written_n++;
    /* At the end of a table, LMDB can fill its pages. */
    const bool appends = b->limit.n == 0 && b->stored.n == 0;
    return mdb_put(b->table.txn, b->table.db, &k, &v, appends ? MDB_APPEND : 0);
}

/* A bundle that is too long goes in parts of about equal length, so that each
 * has space again. */
static int write_parts(struct store_bundle *b)
{
    const size_t parts = (b->records_n - 1) / STORE_BUNDLE_BYTES + 1;
    const size_t wanted = b->records_n / parts;
    size_t from = 0;
    size_t last = 0;
    for (size_t at = 0; parts > 1 && at < b->records_n;) {
        const size_t end = at + record_at(&b->records, at).bytes;
        if (at > from &&
            (at - from >= wanted || end - from > STORE_BUNDLE_BYTES)) {
            int rc = write_part(b, from, last);
            if (rc != 0) {
                return rc;
            }
            from = at;
        }
        last = at;
        at = end;
    }
    return write_part(b, from, b->last);
}

int store_bundle_flush(struct store_bundle *b)
{
    int rc = 0;
    if (b->changed && b->stored.n > 0 &&
        (b->records_n == 0 ||
         store_key_compare(record_at(&b->records, b->last).key,
                           bytes_of(&b->stored)) != 0)) {
        MDB_val key = val_of(bytes_of(&b->stored));
        rc = mdb_del(b->table.txn, b->table.db, &key, NULL);
        b->stored.n = 0;
    }
    if (rc == 0 && b->changed && b->records_n > 0) {
        rc = write_parts(b);
    }
    b->changed = false;
    b->records_n = 0;
    b->stored.n = 0;
    return rc;
}

void store_bundle_fini(struct store_bundle *b)
{
    free(b->records.data);
    free(b->value.data);
    *b = (struct store_bundle){.changed = false};
}

/* --- finding the bundle for a key ----------------------------------------- */

static const struct bytes no_key = {NULL, 0};

static bool has_space(const struct table_item *item, size_t bytes)
{
    return item->records_n > 0 && item->records_n + bytes <= STORE_BUNDLE_BYTES;
}

/* Finds the first item whose key isn't below `key`. A single record with that
 * key is deleted, since every change of it replaces it. */
static int seek(const struct store_cursor *c, struct bytes key,
                struct table_item *out)
{
    int rc = item_get(c, MDB_SET_RANGE, key, out);
    if (rc != 0 || out->first.n == 0 || out->records_n > 0 ||
        store_key_compare(out->key, key) != 0) {
        return rc;
    }
    rc = mdb_cursor_del(c->items, 0);
    return rc != 0 ? rc : item_get(c, MDB_SET_RANGE, key, out);
}

/* Chooses the bundle that has the key's place, else a neighbour with room for
 * `bytes`, else none. */
static int choose(const struct store_cursor *c, struct bytes key, size_t bytes,
                  struct table_item *out, struct table_item *out_behind)
{
    struct table_item at;
    int rc = seek(c, key, &at);
    if (rc == 0 &&
        (at.records_n == 0 || store_key_compare(key, at.first) < 0)) {
        *out_behind = at;
        rc = item_get(c, at.first.n > 0 ? MDB_PREV : MDB_LAST, no_key, out);
        if (rc != 0 || has_space(out, bytes)) {
            return rc;
        }
        if (!has_space(&at, bytes)) {
            *out = (struct table_item){.records_n = 0};
            return 0;
        }
        rc = item_get(c, MDB_SET_RANGE, key, &at);
    }
    *out = at;
    return rc != 0 ? rc : item_get(c, MDB_NEXT, no_key, out_behind);
}

static int open_at(struct store_bundle *b, struct store_table table,
                   struct bytes key, size_t bytes)
{
    struct store_cursor c;
    struct table_item item;
    struct table_item behind;
    int rc = store_bundle_flush(b);
    if (rc != 0 || (rc = store_cursor_open(&c, table)) != 0) {
        return rc;
    }
    rc = choose(&c, key, bytes, &item, &behind);
    if (rc == 0 && item.records_n > 0) {
        rc = expand(&c, &item, &b->records, &b->last);
    }
    store_cursor_close(&c);
    if (rc == 0) {
        b->opened_n++;
        b->table = table;
        b->records_n = item.records_n;
        store_key_set(&b->stored, item.key);
        store_key_set(&b->limit, behind.first);
    }
    return rc;
}

static bool is_behind(const struct store_bundle *b, struct bytes key)
{
    return store_key_compare(key, record_at(&b->records, b->last).key) > 0;
}

/* Opens the bundle for a record of `bytes`, and finds the key's place in it. */
static int place(struct store_bundle *b, struct store_table table,
                 struct bytes key, size_t bytes, size_t *out_at)
{
    const bool near =
        b->records_n > 0 && b->table.db == table.db &&
        (b->limit.n == 0 || store_key_compare(key, bytes_of(&b->limit)) < 0);
    ASSERT_IMPLIES(near, b->table.txn == table.txn);
    if (near && is_behind(b, key)) {
        /* If it is full, the next one begins here, below the same limit. */
        int rc = b->records_n + bytes > STORE_BUNDLE_BYTES
                     ? store_bundle_flush(b)
                     : 0;
        *out_at = b->records_n;
        return rc;
    }
    if (!near || store_key_compare(key, record_at(&b->records, 0).key) < 0) {
        int rc = open_at(b, table, key, bytes);
        if (rc != 0) {
            return rc;
        }
    }
    *out_at = find(&b->records, b->records_n, key);
    return 0;
}

/* --- changes -------------------------------------------------------------- */

/* Returns the length of the record at `at` if it has this key, else 0. */
static size_t bytes_if_key(const struct store_bundle *b, size_t at,
                           struct bytes key)
{
    if (at == b->records_n) {
        return 0;
    }
    const struct bundled r = record_at(&b->records, at);
    return store_key_compare(r.key, key) == 0 ? r.bytes : 0;
}

/* Removes whole records. */
static void remove_bytes(struct store_bundle *b, size_t at, size_t bytes)
{
    if (bytes == 0) {
        return;
    }
    ASSERT(at + bytes <= b->records_n);
    b->records_n -= bytes;
    memmove(b->records.data + at, b->records.data + at + bytes,
            b->records_n - at);
    b->changed = true;
    if (at < b->records_n) {
        b->last -= bytes;
        return;
    }
    for (size_t i = 0; i < at; i += record_at(&b->records, i).bytes) {
        b->last = i;
    }
}

int store_bundle_put(struct store_bundle *b, struct store_table table,
                     const struct store_put *put)
{
    const size_t value_n = put->head.n + put->data.n;
    const size_t bytes = RECORD_HEAD_BYTES + put->key.n + value_n;
    size_t at = 0;
    int rc = place(b, table, put->key, bytes, &at);
    if (rc == 0) {
        rc = store_buffer_reserve(
            &b->records, max_u64(b->records_n + bytes, STORE_BUNDLE_BYTES));
    }
    if (rc != 0) {
        return rc;
    }
    remove_bytes(b, at, bytes_if_key(b, at, put->key));
    uint8_t *to = b->records.data + at;
    if (at < b->records_n) {
        memmove(to + bytes, to, b->records_n - at);
        b->last += bytes;
    } else {
        b->last = at;
    }
    pack_key_n(to, put->key.n);
    store_pack_u32(to + 2, (uint32_t)value_n);
    to += RECORD_HEAD_BYTES;
    store_copy(to, put->key.data, put->key.n);
    store_copy(to + put->key.n, put->head.data, put->head.n);
    store_copy(to + put->key.n + put->head.n, put->data.data, put->data.n);
    b->records_n += bytes;
    b->changed = true;
    return b->records_n > STORE_BUNDLE_BYTES ? store_bundle_flush(b) : 0;
}

/* No neighbour has space for this, so only a bundle with the key is opened. */
#define NO_RECORD STORE_BUNDLE_BYTES

int store_bundle_delete(struct store_bundle *b, struct store_table table,
                        struct bytes key)
{
    size_t at = 0;
    int rc = place(b, table, key, NO_RECORD, &at);
    if (rc == 0) {
        remove_bytes(b, at, bytes_if_key(b, at, key));
    }
    return rc;
}

int store_bundle_cut(struct store_bundle *b, struct store_table table,
                     struct bytes key)
{
    size_t at = 0;
    int rc = place(b, table, key, NO_RECORD, &at);
    if (rc != 0) {
        return rc;
    }
    remove_bytes(b, at, b->records_n - at);
    return store_bundle_flush(b);
}

/* Deletes whole bundles of the range, up to one that also has other records.
 * `out_key` gets a key of the range in that one; empty: there is none. */
static int drop_whole(struct store_table table, struct bytes from,
                      struct bytes to, struct store_key *out_key)
{
    struct store_cursor c;
    struct table_item item;
    int rc = store_cursor_open(&c, table);
    out_key->n = 0;
    while (rc == 0 && out_key->n == 0 &&
           (rc = item_get(&c, MDB_SET_RANGE, from, &item)) == 0 &&
           item.first.n > 0 && store_key_compare(item.first, to) < 0) {
        if (store_key_compare(item.first, from) < 0) {
            store_key_set(out_key, from);
        } else if (store_key_compare(item.key, to) >= 0) {
            store_key_set(out_key, item.first);
        } else {
            rc = mdb_cursor_del(c.items, 0);
        }
    }
    store_cursor_close(&c);
    return rc;
}

int store_bundle_drop(struct store_bundle *b, struct store_table table,
                      struct bytes from, struct bytes to)
{
    int rc = store_bundle_flush(b);
    /* Only the bundles at the range's two ends can have other records. */
    for (int end = 0; rc == 0 && end < 2; end++) {
        struct store_key key;
        size_t at = 0;
        rc = drop_whole(table, from, to, &key);
        if (rc != 0 || key.n == 0) {
            break;
        }
        rc = place(b, table, bytes_of(&key), NO_RECORD, &at);
        if (rc == 0) {
            remove_bytes(b, at, find(&b->records, b->records_n, to) - at);
            rc = store_bundle_flush(b);
        }
    }
    return rc;
}
