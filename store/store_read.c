/* store_read.c - answers reads, in short read transactions.
 *
 * An answer is copied into the read's arena. The arena holds bytes_max, or the
 * first record if that is larger, so it never moves while records point into
 * it. */
#include "store/store_inner.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>

/* Cost of a record besides its data, so that empty records use up the limit
 * too. */
#define RECORD_BYTES   ((uint64_t)32)
#define READ_BYTES_MAX ((uint64_t)64 << 20)
#define KEEP_ARENA     ((size_t)1 << 20)

enum read_room {
    ROOM_YES,
    ROOM_NO, /* the answer is full */
    ROOM_MEMORY,
};

static enum read_room make_space(struct store_read *read, uint64_t bytes)
{
    uint64_t cost = bytes + RECORD_BYTES;
    uint64_t limit = min_u64(read->bytes_max, READ_BYTES_MAX);
    uint64_t spent = read->arena_n + read->records_n * RECORD_BYTES;
    if (read->records_n > 0 && spent + cost > limit) {
        return ROOM_NO;
    }
    if (read->records_n == 0 &&
        store_buffer_reserve(&read->arena, max_u64(cost, limit)) != 0) {
        return ROOM_MEMORY;
    }
    if (read->records_n == read->records_max) {
        uint32_t max = read->records_max == 0 ? 64 : read->records_max * 2;
        struct store_record *records =
            realloc(read->records, max * sizeof(*records));
        if (records == NULL) {
            return ROOM_MEMORY;
        }
        read->records = records;
        read->records_max = max;
    }
    return ROOM_YES;
}

static struct bytes keep(struct store_read *read, struct bytes bytes)
{
    ASSERT(bytes.n <= read->arena.bytes - read->arena_n);
    uint8_t *at = read->arena.data + read->arena_n;
    store_copy(at, bytes.data, bytes.n);
    read->arena_n += bytes.n;
    return (struct bytes){at, bytes.n};
}

static struct store_record *add(struct store_read *read)
{
    struct store_record *record = &read->records[read->records_n++];
    *record = (struct store_record){0};
    return record;
}

static int entry_at(struct store *s, struct store_cursor *cursor,
                    raft_index index, struct store_entry *out)
{
    /* One step suffices if the cursor is on the entry before. */
    bool follows = out->index != 0 && out->index + 1 == index;
    out->index = index;
    int rc = store_log_get(cursor, follows ? MDB_NEXT : MDB_SET_RANGE,
                           &s->gather, out);
    if (rc == MDB_NOTFOUND || rc == STORE_DAMAGED ||
        (rc == 0 && out->index != index)) {
        (void)snprintf(s->what, sizeof(s->what), "log entry %llu",
                       (unsigned long long)index);
        return STORE_DAMAGED;
    }
    return rc;
}

static int read_log(struct store *s, struct store_cursor *cursor,
                    struct store_read *read)
{
    const struct store_state *st = &s->state;
    if (read->from <= st->base.index) {
        read->gone = true;
        return 0;
    }
    struct store_entry entry = {0};
    raft_index to = min_u64(read->to, st->tail.index);
    raft_index index = read->from;
    read->chain_before = st->base_chain;
    if (index > st->base.index + 1 && index <= to) {
        int rc = entry_at(s, cursor, index - 1, &entry);
        if (rc != 0) {
            return rc;
        }
        read->chain_before = entry.chain;
    }
    for (; index <= to; index++) {
        int rc = entry_at(s, cursor, index, &entry);
        if (rc != 0) {
            return rc;
        }
        enum read_room room = make_space(read, entry.data.n);
        if (room != ROOM_YES) {
            return room == ROOM_NO ? 0 : ENOMEM;
        }
        struct store_record *record = add(read);
        record->index = index;
        record->entry = entry;
        record->entry.data = keep(read, entry.data);
    }
    read->end = index > st->tail.index;
    return 0;
}

static int read_events(struct store *s, struct store_cursor *cursor,
                       struct store_read *read)
{
    if (read->from < s->state.events_base) {
        read->gone = true;
        return 0;
    }
    struct store_record found = {.index = read->from};
    MDB_cursor_op op = MDB_SET_RANGE;
    for (;;) {
        int rc = store_event_get(cursor, op, &s->gather, &found);
        if (rc == MDB_NOTFOUND || (rc == 0 && found.index > read->to)) {
            read->end = true;
            return 0;
        }
        if (rc == STORE_DAMAGED) {
            (void)snprintf(s->what, sizeof(s->what),
                           "the event at revision %llu",
                           (unsigned long long)found.index);
        }
        if (rc != 0) {
            return rc;
        }
        enum read_room room = make_space(read, found.value.n);
        if (room != ROOM_YES) {
            return room == ROOM_NO ? 0 : ENOMEM;
        }
        struct store_record *record = add(read);
        record->index = found.index;
        record->value = keep(read, found.value);
        op = MDB_NEXT;
    }
}

static int read_timeline(struct store *s, struct store_cursor *cursor,
                         struct store_read *read)
{
    const struct timeline_range *range = &read->range;
    struct store_record found = {.index =
                                     timeline_range_seek(range, range->next)};
    MDB_cursor_op op = MDB_SET_RANGE;
    while (found.index != UINT64_MAX) {
        const int rc = store_timeline_get(cursor, op, &found);
        if (rc == MDB_NOTFOUND) {
            break;
        }
        if (rc != 0) {
            (void)snprintf(s->what, sizeof(s->what), "the timeline");
            return rc;
        }
        const uint64_t wanted = timeline_range_seek(range, found.index);
        op = wanted == found.index ? MDB_NEXT : MDB_SET_RANGE;
        if (wanted != found.index) {
            found.index = wanted;
            continue;
        }
        const enum read_room room = make_space(read, found.value.n);
        if (room != ROOM_YES) {
            return room == ROOM_NO ? 0 : ENOMEM;
        }
        struct store_record *record = add(read);
        record->index = found.index;
        record->value = keep(read, found.value);
    }
    read->end = true;
    return 0;
}

/* Reads the incoming checkpoint. Its configuration is copied, since it outlives
 * the transaction. */
static int read_checkpoint(struct store *s, MDB_txn *txn,
                           struct store_read *read)
{
    struct bytes payload;
    int rc = store_meta_get(s, txn, "incoming", &payload);
    if (rc != 0) {
        return rc;
    }
    struct store_checkpoint c;
    if (!store_checkpoint_decode(payload, &c)) {
        return STORE_DAMAGED;
    }
    if (c.config.n > 0) {
        free(read->config);
        read->config = malloc(c.config.n);
        if (read->config == NULL) {
            return ENOMEM;
        }
        store_copy(read->config, c.config.data, c.config.n);
    }
    c.config.data = read->config;
    read->checkpoint = c;
    return 0;
}

static int add_row(struct store_read *read, struct bytes k, struct bytes v,
                   bool *out_full)
{
    enum read_room room = make_space(read, k.n + v.n);
    if (room == ROOM_MEMORY) {
        return ENOMEM;
    }
    *out_full = room == ROOM_NO;
    if (room == ROOM_YES) {
        struct store_record *record = add(read);
        record->key = keep(read, k);
        record->value = keep(read, v);
    }
    return 0;
}

static int add_rows(struct store_read *read, struct store_rows *rows)
{
    const struct bytes after = {read->key, read->key_n};
    struct bytes key;
    struct bytes value;
    bool full = false;
    int rc = 0;
    while (rc == 0 && !full) {
        rc = store_rows_get(rows, &key, &value);
        if (rc == 0 &&
            (read->records_n > 0 || store_key_compare(key, after) != 0)) {
            rc = add_row(read, key, value, &full);
        }
    }
    return rc;
}

static int read_rows(struct store *s, MDB_txn *txn, struct store_read *read)
{
    const struct store_state *st = &s->state;
    const bool pinned = read->from == st->pinned;
    if (read->from == 0 || (!pinned && read->from != st->checkpoint.index)) {
        read->gone = true;
        return 0;
    }
    const struct store_view view = {
        {read->key, read->key_n}, pinned ? st->layers.pinned : st->layers.last};
    struct store_rows rows;
    read->checkpoint.pos.index = read->from;
    int rc = store_rows_open(
        &rows, s, store_table_of(s, txn, s->db.rows[st->active]), view);
    if (rc == 0) {
        rc = add_rows(read, &rows);
    }
    store_rows_close(&rows);
    if (rc == STORE_DAMAGED) {
        (void)snprintf(s->what, sizeof(s->what), "a row of checkpoint %llu",
                       (unsigned long long)read->from);
    }
    read->end = rc == MDB_NOTFOUND;
    return rc == MDB_NOTFOUND ? 0 : rc;
}

static int read_incoming(struct store *s, struct store_cursor *cursor,
                         struct store_read *read)
{
    MDB_txn *txn = mdb_cursor_txn(cursor->items);
    read->end = true;
    if (!s->state.incoming) {
        return 0;
    }
    int rc = read_checkpoint(s, txn, read);
    if (rc != 0) {
        return rc;
    }
    MDB_val key = {0};
    MDB_val value;
    rc = mdb_cursor_get(cursor->items, &key, &value, MDB_LAST);
    if (rc != 0 && rc != MDB_NOTFOUND) {
        return rc;
    }
    struct bytes last = {key.mv_data, rc == 0 ? key.mv_size : 0};
    if (make_space(read, last.n) != ROOM_YES) {
        return ENOMEM;
    }
    struct store_record *record = add(read);
    record->index = read->checkpoint.pos.index;
    record->key = keep(read, last);
    return 0;
}

typedef int table_reader(struct store *s, struct store_cursor *cursor,
                         struct store_read *read);

static int read_table(struct store *s, struct store_table table,
                      table_reader *reader, struct store_read *read)
{
    struct store_cursor cursor;
    int rc = store_cursor_open(&cursor, table);
    if (rc == 0) {
        rc = reader(s, &cursor, read);
        store_cursor_close(&cursor);
    }
    return rc;
}

int store_read_serve(struct store *s, MDB_txn *txn, struct store_read *read)
{
    const MDB_dbi incoming = s->db.rows[s->state.active ^ 1U];
    switch (read->type) {
    case STORE_READ_LOG:
        return read_table(s, store_table_of(s, txn, s->db.log), read_log, read);
    case STORE_READ_EVENTS:
        return read_table(s, store_table_of(s, txn, s->db.events), read_events,
                          read);
    case STORE_READ_TIMELINE:
        return read_table(s, store_table_of(s, txn, s->db.timeline),
                          read_timeline, read);
    case STORE_READ_ROWS:
        return read_rows(s, txn, read);
    case STORE_READ_INCOMING:
        return read_table(s, store_table_of(s, txn, incoming), read_incoming,
                          read);
    }
    ASSERT(false);
}

void store_read_free(struct store_read *read)
{
    free(read->records);
    free(read->arena.data);
    free(read->config);
    free(read);
}

void store_read_reset(struct store_read *read)
{
    if (read->arena.bytes > KEEP_ARENA) {
        free(read->arena.data);
        read->arena = (struct store_buffer){0};
    }
    struct store_read kept = {
        .records = read->records,
        .records_max = read->records_max,
        .arena = read->arena,
        .config = read->config,
    };
    *read = kept;
}
