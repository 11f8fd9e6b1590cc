/* store_sync.c - the thread that writes the journal. A batch counts as
 * stored once it is there.
 *
 *     wait --> write all committed batches as one record --> sync --> seal
 *
 * Batches that arrive during a sync share the next record (group commit), so a
 * slow disk costs latency, not throughput. The writer takes them to LMDB later.
 * This thread waits for it in two cases: the journal is full, or a batch goes
 * to LMDB directly. Operations that are derived from the log only go there. */
#include "store/store_inner.h"

#include <errno.h>
#include <stdlib.h>
#include <sys/uio.h>
#include <unistd.h>

#define BUFFER_KEPT_BYTES ((size_t)1 << 20)
/* An older commit says nothing about the disk's present speed. */
#define RECENT_US 15000000u

/* The batches of one record, from one tape. */
struct record {
    struct store_tape *tape;
    size_t from;
    size_t to;
    uint64_t last;
    uint64_t batches;
    bool ops;
    bool direct;
    struct store_mark mark;
};

/* A long batch may be mostly derived, and then makes a short record. But it
 * stays in memory, where wait_room() has a limit. */
static bool is_direct(const struct store *s, const struct store_batch *batch,
                      uint64_t bytes_max)
{
    return batch->direct != 0 || batch->bytes > s->journal_bytes ||
           (batch->bytes > bytes_max &&
            store_tape_lasting_bytes(batch) > bytes_max);
}

static uint64_t added_bytes(const struct store *s)
{
    return s->cipher.journal != NULL ? CIPHER_ADDED_BYTES : 0;
}

static void take_record(struct store *s, struct record *r)
{
    const uint64_t bytes_max = s->journal_bytes / STORE_RECORD_SHARE -
                               STORE_JOURNAL_HEAD_BYTES - added_bytes(s);
    struct store_tape *tape = &s->tapes[s->drain];
    if (tape->synced == tape->committed) {
        tape = &s->tapes[s->fill];
    }
    *r =
        (struct record){.tape = tape, .from = tape->synced, .to = tape->synced};
    while (r->to < tape->committed && !r->direct) {
        const struct store_batch *batch = store_tape_batch(tape, r->to);
        const bool direct = is_direct(s, batch, bytes_max);
        if (r->batches > 0 &&
            (direct || r->to - r->from + batch->bytes > bytes_max)) {
            break;
        }
        r->direct = direct;
        r->batches++;
        r->last = batch->number;
        r->ops = r->ops || batch->bytes > sizeof(*batch);
        r->to += batch->bytes;
    }
}

int store_journal_write(struct store *s, const struct store_mark *mark,
                        const uint8_t head[STORE_JOURNAL_HEAD_BYTES],
                        struct bytes data)
{
    static const uint8_t zeros[STORE_JOURNAL_BLOCK];
    const uint64_t used = STORE_JOURNAL_HEAD_BYTES + data.n;
    ASSERT(mark->bytes >= used);
    const struct iovec parts[] = {
        {(void *)(uintptr_t)head, STORE_JOURNAL_HEAD_BYTES},
        {(void *)(uintptr_t)data.data, data.n},
        {(void *)(uintptr_t)zeros, mark->bytes - used},
    };
    ssize_t n =
        pwritev(s->journal_fd, parts, countof(parts), (off_t)mark->offset);
    if (n != (ssize_t)mark->bytes) {
        return n < 0 ? errno : EIO;
    }
    return fdatasync(s->journal_fd) == 0 ? 0 : errno;
}

/* Ends a wait for the writer, and releases the lock. False: the store ends. */
static bool waited(struct store *s)
{
    s->syncer_waits = false;
    bool ok = !s->stop && !s->failed;
    (void)pthread_mutex_unlock(s->lock);
    return ok;
}

/* Waits for the writer until there is space for `bytes`. The record's batches
 * stay in memory until LMDB has them, so they count as well. False: the store
 * ends. */
static bool wait_room(struct store *s, const struct record *r, uint64_t bytes,
                      uint64_t *out_offset)
{
    (void)pthread_mutex_lock(s->lock);
    while (!s->stop && !s->failed &&
           (s->unmoved_bytes + r->to - r->from >
                STORE_KEPT_TIMES * s->journal_bytes ||
            !store_journal_room(&s->moved, &s->newest, s->journal_bytes, bytes,
                                out_offset))) {
        s->syncer_waits = true;
        (void)pthread_cond_signal(&s->moves);
        (void)pthread_cond_wait(&s->done, s->lock);
    }
    return waited(s);
}

static bool write_record(struct store *s, struct record *r, uint64_t start_us)
{
    struct bytes data = {r->tape->memory + r->from, r->to - r->from};
    uint8_t head[STORE_JOURNAL_HEAD_BYTES];
    uint64_t offset = 0;
    if (store_buffer_reserve(&s->lasting, data.n) != 0) {
        store_fail(s, ENOMEM, 0, 0);
        return false;
    }
    data.n = store_tape_lasting(data, s->lasting.data);
    data.data = s->lasting.data;
    data = store_compress(data, &s->compressed);
    if (!wait_room(s, r, store_journal_bytes(data.n + added_bytes(s)),
                   &offset)) {
        return false;
    }
    if (data.n == 0) {
        return true; /* all of it is derived */
    }
    int rc =
        store_cipher_encrypt_next(&s->cipher, &s->newest, &s->encrypted, &data);
    if (rc == 0) {
        r->mark = store_journal_encode(&s->newest, offset, data, head);
        rc = store_journal_write(s, &r->mark, head, data);
    }
    if (rc == 0) {
        store_journal_seal(&r->mark, s->seal);
    } else {
        store_fail(s, rc, data.n, store_now_us() - start_us);
    }
    return rc == 0;
}

/* Hands the record's batches to the writer. Call with the lock held. */
static void hand_on(struct store *s, const struct record *r)
{
    uint32_t last = (s->cuts_first + s->cuts_n - 1) % STORE_CUTS_MAX;
    if (s->cuts_n == 0 ||
        (s->cuts[last].bytes >= s->journal_bytes / STORE_CUT_SHARE &&
         s->cuts_n < STORE_CUTS_MAX)) {
        last = (last + 1) % STORE_CUTS_MAX;
        s->cuts[last] = (struct store_cut){0};
        s->cuts_n++;
    }
    uint64_t bytes = r->to - r->from;
    uint64_t unmoved = r->ops && !r->direct ? max_u64(r->mark.bytes, bytes) : 0;
    s->cuts[last].batch = r->last;
    s->cuts[last].bytes += bytes;
    s->cuts[last].unmoved_bytes += unmoved;
    s->cuts[last].newest = s->newest;
    s->unmoved_bytes += unmoved;
    r->tape->synced = r->to;
}

/* The writer stores the batch, and everything before it. Then the tape may
 * already be in use again. */
static bool wait_direct(struct store *s, const struct record *r)
{
    (void)pthread_mutex_lock(s->lock);
    hand_on(s, r);
    s->syncer_waits = true;
    while (!s->stop && !s->failed && s->moved_batch < r->last) {
        (void)pthread_cond_signal(&s->moves);
        (void)pthread_cond_wait(&s->done, s->lock);
    }
    return waited(s);
}

static void push_stored(struct store *s, uint64_t batch, uint64_t took_us)
{
    if (s->stored_n == STORE_STORED_MAX) {
        /* The loop hasn't looked for long: merge this result with the last
         * one. */
        uint32_t last = (s->stored_first + s->stored_n - 1) % STORE_STORED_MAX;
        s->stored[last] = (struct store_stored){batch, took_us};
        return;
    }
    uint32_t at = (s->stored_first + s->stored_n) % STORE_STORED_MAX;
    s->stored[at] = (struct store_stored){batch, took_us};
    s->stored_n++;
}

static void count_commit(struct store *s, uint64_t took_us)
{
    uint32_t bucket = 0;
    while (bucket + 1 < countof(s->stats.commit_us_buckets) &&
           took_us >= (uint64_t)100 << bucket) {
        bucket++;
    }
    s->stats.commit_us_buckets[bucket]++;
    s->commits_us[s->stats.commits % countof(s->commits_us)] = took_us;
    s->commit_ended_us = store_now_us();
    s->stats.commits++;
    s->stats.commit_us_total += took_us;
}

static void stored(struct store *s, const struct record *r, uint64_t took_us)
{
    (void)pthread_mutex_lock(s->lock);
    bool wake = !store_anything_out(s);
    ASSERT(r->to - r->from <= s->queue_bytes);
    ASSERT(r->last > s->stored_batch);
    if (r->mark.bytes > 0) {
        s->newest = r->mark;
    }
    if (!r->direct) {
        hand_on(s, r);
    }
    const bool first = s->stored_batch == 0; /* see may_merge */
    s->queue_bytes -= r->to - r->from;
    s->stored_batch = r->last;
    s->stats.batches_waiting -= r->batches;
    push_stored(s, r->last, took_us);
    if (r->mark.bytes > 0 || r->direct) {
        count_commit(s, took_us);
    }
    if (s->unmoved_bytes >= store_move_bytes(s) || s->asked.first != NULL ||
        first) {
        (void)pthread_cond_signal(&s->moves);
    }
    (void)pthread_cond_broadcast(&s->done);
    (void)pthread_mutex_unlock(s->lock);
    if (wake) {
        store_wake(s);
    }
}

static bool batches_wait(const struct store *s)
{
    const struct store_tape *drain = &s->tapes[s->drain];
    const struct store_tape *fill = &s->tapes[s->fill];
    return drain->synced < drain->committed || fill->synced < fill->committed;
}

/* A long record is rare: it follows a stall of the disk. */
static void shrink(struct store_buffer *buffer, size_t used)
{
    if (buffer->bytes > BUFFER_KEPT_BYTES && used <= BUFFER_KEPT_BYTES) {
        free(buffer->data);
        *buffer = (struct store_buffer){NULL, 0};
    }
}

static void sync_record(struct store *s, struct record *r)
{
    uint64_t start_us = store_now_us();
    bool ok = true;
    if (r->direct) {
        ok = wait_direct(s, r);
    } else if (r->ops) {
        ok = write_record(s, r, start_us);
    }
    if (ok) {
        stored(s, r, store_now_us() - start_us);
    }
    shrink(&s->lasting, r->to - r->from);
    shrink(&s->compressed, r->to - r->from);
    shrink(&s->encrypted, r->to - r->from);
}

void *store_syncer_main(void *arg)
{
    struct store *s = arg;
    (void)pthread_mutex_lock(s->lock);
    for (;;) {
        struct record r;
        while (!s->stop && (s->failed || !batches_wait(s))) {
            (void)pthread_cond_wait(&s->work, s->lock);
        }
        if (s->stop) {
            break;
        }
        take_record(s, &r);
        s->busy++;
        (void)pthread_mutex_unlock(s->lock);
        sync_record(s, &r);
        (void)pthread_mutex_lock(s->lock);
        store_rests(s);
    }
    (void)pthread_mutex_unlock(s->lock);
    return NULL;
}

static const struct store_batch *oldest_batch(const struct store *s)
{
    for (uint32_t i = 0; i < 2; i++) {
        const struct store_tape *tape = &s->tapes[i == 0 ? s->drain : s->fill];
        if (tape->synced < tape->committed) {
            return store_tape_batch(tape, tape->synced);
        }
    }
    return NULL;
}

void store_stats(const struct store *s, struct store_stats *out)
{
    (void)pthread_mutex_lock(s->lock);
    *out = s->stats;
    out->queue_bytes = s->queue_bytes;
    const struct store_batch *oldest = oldest_batch(s);
    const uint64_t now_us = store_now_us();
    if (now_us < s->commit_ended_us + RECENT_US) {
        out->recent_commit_us = min_u64(
            s->commits_us[0], min_u64(s->commits_us[1], s->commits_us[2]));
    }
    if (s->writer_began_us != 0) {
        out->writer_wait_us = now_us - min_u64(s->writer_began_us, now_us);
    }
    if (oldest != NULL) {
        out->oldest_wait_us =
            now_us > oldest->committed_us ? now_us - oldest->committed_us : 0;
    }
    (void)pthread_mutex_unlock(s->lock);
}
