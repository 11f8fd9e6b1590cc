/* store.c - the functions for the loop: the open batch, reads, events. */
#include "store/store_inner.h"

#include <stdlib.h>
#include <string.h>

/* --- the open batch ------------------------------------------------------- */

static void add(struct store *s, struct store_op op, struct bytes key,
                struct bytes data)
{
    if (!store_tape_fits(&s->tapes[s->fill], key.n + data.n)) {
        store_exit(s,
                   "a checkpoint is larger than the memory for it: raise "
                   "capacity-percent or queue-mb, and start this node again");
    }
    store_tape_add(&s->tapes[s->fill], &op, key, data);
}

static const struct bytes nothing = {NULL, 0};

/* Begins an operation that the log can bring back. */
static struct store_op derived(const struct store *s, enum store_op_type type,
                               raft_index index)
{
    return (struct store_op){.type = (uint32_t)type,
                             .kind = s->compact ? STORE_KIND_DERIVED : 0,
                             .index = index};
}

void store_put_hard_state(struct store *s, raft_term term, raft_id vote)
{
    add(s,
        (struct store_op){
            .type = STORE_OP_HARD_STATE, .term = term, .index = vote},
        nothing, nothing);
}

void store_put_promise(struct store *s, uint64_t promise_ms)
{
    add(s, (struct store_op){.type = STORE_OP_PROMISE, .time_ms = promise_ms},
        nothing, nothing);
}

void store_truncate(struct store *s, raft_index from)
{
    ASSERT(from > 0);
    add(s, (struct store_op){.type = STORE_OP_TRUNCATE, .index = from}, nothing,
        nothing);
}

void store_append(struct store *s, const struct store_entry *entry)
{
    ASSERT(entry->index > 0);
    ASSERT(entry->term > 0);
    ASSERT(entry->kind >= RAFT_NORMAL);
    ASSERT(entry->kind <= RAFT_CONFIG);
    add(s,
        (struct store_op){
            .type = STORE_OP_APPEND,
            .kind = (uint32_t)entry->kind,
            .index = entry->index,
            .term = entry->term,
            .time_ms = entry->time_ms,
            .chain = entry->chain,
        },
        nothing, entry->data);
}

void store_put_row(struct store *s, struct bytes key, struct bytes value)
{
    ASSERT(key.n > 0);
    add(s, derived(s, STORE_OP_PUT_ROW, 0), key, value);
}

void store_delete_row(struct store *s, struct bytes key)
{
    ASSERT(key.n > 0);
    add(s, derived(s, STORE_OP_DELETE_ROW, 0), key, nothing);
}

/* Adds a checkpoint in its stored form: key and data form one record. */
static void add_checkpoint(struct store *s, struct store_op op,
                           const struct store_checkpoint *c)
{
    uint8_t fixed[STORE_CHECKPOINT_BYTES];
    store_checkpoint_encode(c, fixed);
    add(s, op, (struct bytes){fixed, sizeof(fixed)}, c->config);
}

void store_put_checkpoint(struct store *s, const struct store_checkpoint *c)
{
    struct store_op op = derived(s, STORE_OP_CHECKPOINT, 0);
    op.kind |= c->compact ? STORE_KIND_COMPACT : 0;
    op.kind |= c->layered ? STORE_KIND_LAYERED : 0;
    add_checkpoint(s, op, c);
    /* The first compact checkpoint goes to the journal, unlike the timeline's
     * operations before it. */
    s->direct =
        s->direct || (s->compact ? c->lasts : c->compact && s->put_timeline);
    s->compact = s->compact || c->compact;
}

void store_pin_rows(struct store *s, bool pinned)
{
    ASSERT(s->compact); /* so the journal never has this operation */
    add(s, derived(s, STORE_OP_PIN, pinned), nothing, nothing);
}

void store_put_event(struct store *s, raft_index revision, struct bytes batch)
{
    ASSERT(revision > 0);
    add(s, derived(s, STORE_OP_EVENT, revision), nothing, batch);
}

void store_replace_event(struct store *s, raft_index revision,
                         struct bytes batch)
{
    ASSERT(revision > 0);
    add(s, (struct store_op){.type = STORE_OP_REPLACE_EVENT, .index = revision},
        nothing, batch);
}

void store_put_erasures(struct store *s, struct bytes note)
{
    add(s, (struct store_op){.type = STORE_OP_ERASURES}, nothing, note);
}

void store_trim_log(struct store *s, raft_index first)
{
    add(s, derived(s, STORE_OP_TRIM_LOG, first), nothing, nothing);
}

void store_trim_events(struct store *s, raft_index first)
{
    add(s, derived(s, STORE_OP_TRIM_EVENTS, first), nothing, nothing);
}

static void add_timeline(struct store *s, enum store_op_type type,
                         struct bytes key, struct bytes data)
{
    s->put_timeline = true;
    add(s, (struct store_op){.type = type, .kind = STORE_KIND_DERIVED}, key,
        data);
}

void store_put_timeline(struct store *s, uint64_t key, struct bytes value)
{
    uint8_t packed[STORE_KEY_BYTES];
    store_pack_u64(packed, key);
    add_timeline(s, STORE_OP_TIMELINE, (struct bytes){packed, sizeof packed},
                 value);
}

void store_put_extent(struct store *s, const struct timeline_extent *extent)
{
    uint8_t encoded[STORE_EXTENT_BYTES];
    store_extent_encode(extent, encoded);
    add_timeline(s, STORE_OP_EXTENT, nothing,
                 (struct bytes){encoded, sizeof encoded});
}

void store_incoming_begin(struct store *s, const struct store_checkpoint *c)
{
    add_checkpoint(s, (struct store_op){.type = STORE_OP_INCOMING_BEGIN}, c);
}

void store_incoming_row(struct store *s, struct bytes key, struct bytes value)
{
    ASSERT(key.n > 0);
    add(s, (struct store_op){.type = STORE_OP_INCOMING_ROW}, key, value);
}

void store_incoming_install(struct store *s, const struct store_checkpoint *c)
{
    add_checkpoint(s, (struct store_op){.type = STORE_OP_INCOMING_INSTALL}, c);
    /* The loop reads the rows from LMDB as soon as this is stored. */
    s->direct = true;
}

uint64_t store_commit(struct store *s)
{
    store_walk_end(s, &s->boot_walk);
    store_walk_end(s, &s->rows_walk);
    uint64_t number = s->batch++;
    uint64_t now_us = store_now_us();
    (void)pthread_mutex_lock(s->lock);
    struct store_tape *tape = &s->tapes[s->fill];
    uint64_t bytes = store_tape_open_bytes(tape);
    store_tape_close(tape, number, now_us, s->direct);
    s->direct = false;
    s->committed = number;
    s->queue_bytes += bytes;
    s->stats.batches_waiting++;
    if (s->drain == s->fill) {
        /* The writer uses this tape, so the other one is empty. */
        s->fill ^= 1U;
        store_tape_rewind(&s->tapes[s->fill]);
    }
    (void)pthread_mutex_unlock(s->lock);
    (void)pthread_cond_signal(&s->work);
    return number;
}

uint64_t store_batch(const struct store *s)
{
    return s->batch;
}

uint64_t store_open_bytes(const struct store *s)
{
    return store_tape_open_bytes(&s->tapes[s->fill]);
}

uint64_t store_room(const struct store *s)
{
    (void)pthread_mutex_lock(s->lock);
    uint64_t used = s->queue_bytes + store_tape_open_bytes(&s->tapes[s->fill]);
    (void)pthread_mutex_unlock(s->lock);
    return used < s->options.queue_bytes_max ? s->options.queue_bytes_max - used
                                             : 0;
}

bool store_lags(const struct store *s)
{
    (void)pthread_mutex_lock(s->lock);
    const bool lags = s->unmoved_bytes > s->journal_bytes / 2;
    (void)pthread_mutex_unlock(s->lock);
    return lags;
}

/* --- reads ---------------------------------------------------------------- */

static struct store_read *new_read(struct store *s, enum store_read_type type,
                                   uint64_t tag, uint64_t bytes_max)
{
    (void)pthread_mutex_lock(s->lock);
    struct store_read *read = store_reads_pop(&s->spare);
    (void)pthread_mutex_unlock(s->lock);
    if (read == NULL) {
        read = calloc(1, sizeof(*read));
        ASSERT(read != NULL);
    }
    store_read_reset(read);
    read->type = type;
    read->tag = tag;
    read->bytes_max = bytes_max;
    return read;
}

static void ask(struct store *s, struct store_read *read)
{
    (void)pthread_mutex_lock(s->lock);
    /* The read sees all earlier operations, even those in the open batch. It
     * doesn't wait for an empty batch. */
    bool open =
        store_tape_open_bytes(&s->tapes[s->fill]) > sizeof(struct store_batch);
    read->after = open ? s->batch : s->committed;
    s->read_after = read->after;
    store_reads_push(&s->asked, read);
    (void)pthread_mutex_unlock(s->lock);
    (void)pthread_cond_signal(&s->moves);
}

bool store_read_waits(const struct store *s)
{
    return s->read_after == s->batch;
}

void store_read_log(struct store *s, uint64_t tag, raft_index from,
                    raft_index to, uint64_t bytes_max)
{
    struct store_read *read = new_read(s, STORE_READ_LOG, tag, bytes_max);
    read->from = from;
    read->to = to;
    ask(s, read);
}

void store_read_events(struct store *s, uint64_t tag, raft_index from,
                       raft_index to, uint64_t bytes_max)
{
    struct store_read *read = new_read(s, STORE_READ_EVENTS, tag, bytes_max);
    read->from = from;
    read->to = to;
    ask(s, read);
}

void store_read_timeline(struct store *s, uint64_t tag,
                         const struct timeline_range *range, uint64_t bytes_max)
{
    struct store_read *read = new_read(s, STORE_READ_TIMELINE, tag, bytes_max);
    read->range = *range;
    ask(s, read);
}

void store_read_rows(struct store *s, uint64_t tag, raft_index index,
                     struct bytes after, uint64_t bytes_max)
{
    ASSERT(after.n <= STORE_ROW_KEY_BYTES_MAX);
    struct store_read *read = new_read(s, STORE_READ_ROWS, tag, bytes_max);
    read->from = index;
    store_copy(read->key, after.data, after.n);
    read->key_n = after.n;
    ask(s, read);
}

void store_read_incoming(struct store *s, uint64_t tag)
{
    ask(s, new_read(s, STORE_READ_INCOMING, tag, 0));
}

/* --- events --------------------------------------------------------------- */

static void hand_out(struct store *s, struct store_read *read,
                     struct store_event *out)
{
    s->handed = read;
    out->type = STORE_READ;
    out->tag = read->tag;
    out->records = read->records;
    out->records_n = read->records_n;
    out->end = read->end;
    out->gone = read->gone;
    out->chain_before = read->chain_before;
    out->checkpoint = read->checkpoint;
}

/* Call with the lock held. */
static bool next_event(struct store *s, struct store_event *out)
{
    if (s->failure_told) {
        return false; /* the other thread may have finished something since */
    }
    if (s->stored_n > 0) {
        const struct store_stored *first = &s->stored[s->stored_first];
        out->type = STORE_STORED;
        out->batch = first->batch;
        out->took_us = first->took_us;
        s->stored_first = (s->stored_first + 1) % STORE_STORED_MAX;
        s->stored_n--;
        return true;
    }
    if (s->answered.n == STORE_ANSWERS_MAX) {
        /* The writer may answer another read. */
        (void)pthread_cond_signal(&s->moves);
    }
    struct store_read *read = store_reads_pop(&s->answered);
    if (read != NULL) {
        hand_out(s, read, out);
        return true;
    }
    if (s->failed) {
        s->failure_told = true;
        out->type = STORE_FAILED;
        out->failure = s->failure;
        out->took_us = s->failure_took_us;
        static_assert(sizeof(out->error) == sizeof(s->error),
                      "the sentence fits");
        memcpy(out->error, s->error, sizeof(out->error));
        return true;
    }
    return false;
}

bool store_next(struct store *s, struct store_event *out)
{
    free(s->boot_config);
    s->boot_config = NULL;
    free(s->boot_erasures);
    s->boot_erasures = NULL;
    *out = (struct store_event){0};
    struct store_read *done = s->handed;
    s->handed = NULL;
    (void)pthread_mutex_lock(s->lock);
    if (done != NULL && s->spare.n < STORE_SPARES_MAX) {
        store_reads_push(&s->spare, done);
        done = NULL;
    }
    bool found = next_event(s, out);
    if (done == NULL && !found && s->asked.n == 0 && s->spare.n > 1) {
        done = store_reads_pop(&s->spare); /* the peak of reads is over */
    }
    (void)pthread_mutex_unlock(s->lock);
    if (done != NULL) {
        store_read_free(done);
    }
    return found;
}
