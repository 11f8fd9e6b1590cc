/* store_writer.c - the thread that owns every write transaction.
 *
 *     wait --> take what is in the journal to LMDB, in one transaction
 *          --> answer reads whose batch is there
 *          --> if idle: delete some of the trimmed records
 *
 * While layers are merged, each transaction takes a step of that
 * (store_merge.c).
 *
 * Nobody waits for a transaction but reads, so it waits itself until it's
 * worth its price. Then the journal's space is free again. Only one failure is
 * retried: a full map, which grows first. */
#include "store/store_inner.h"

#include <sys/resource.h>
#include <time.h>

#define TIDY_KEYS_IDLE 1000u
#define TIDY_KEYS_BUSY 256u
#define MAP_GROWS_MAX  8
#define YIELD_NICE     6 /* a quarter of another thread's share */

struct part {
    struct store_tape *tape;
    size_t from;
    size_t to;
};

/* The batches of one transaction. */
struct move {
    struct part parts[2];
    uint32_t parts_n;
    struct store_cut all;
    bool ops;
};

uint64_t store_now_us(void)
{
    struct timespec now;
    (void)clock_gettime(CLOCK_MONOTONIC, &now);
    return (uint64_t)now.tv_sec * 1000000 + (uint64_t)now.tv_nsec / 1000;
}

void store_wake(struct store *s)
{
    (void)pthread_mutex_lock(&s->wake_lock);
    if (!s->wake_off && s->options.wake != NULL) {
        s->options.wake(s->options.wake_arg);
    }
    (void)pthread_mutex_unlock(&s->wake_lock);
}

/* --- finding work; with the lock held ------------------------------------- */

bool store_anything_out(const struct store *s)
{
    return s->stored_n > 0 || s->answered.first != NULL ||
           (s->failed && !s->failure_told);
}

static bool reads_due(const struct store *s)
{
    return s->asked.first != NULL && s->asked.first->after <= s->moved_batch &&
           s->answered.n < STORE_ANSWERS_MAX;
}

static bool read_waits(const struct store *s)
{
    const struct store_read *read = s->asked.first;
    return read != NULL && read->after > s->moved_batch &&
           read->after <= s->stored_batch;
}

static bool move_due(const struct store *s)
{
    return s->cuts_n > 0 && (s->unmoved_bytes >= store_move_bytes(s) ||
                             s->syncer_waits || s->closing || read_waits(s));
}

static bool close_due(const struct store *s)
{
    return s->closing && !s->closed && s->cuts_n == 0;
}

/* While batches arrive, their transactions delete enough of log and events. */
static bool tidy_due(const struct store *s)
{
    const struct store_state *st = &s->state;
    return st->layers.merges_to != 0 || st->layers.waste ||
           (st->layers.urgent && st->pinned == 0 && s->stored_batch > 0) ||
           (s->cuts_n == 0 &&
            (st->log_waste || st->events_waste || st->rows_waste));
}

static void take_tape(struct store_tape *tape, struct move *m)
{
    struct part part = {tape, tape->taken, tape->taken};
    while (part.to < tape->synced) {
        const struct store_batch *batch = store_tape_batch(tape, part.to);
        if (batch->number > m->all.batch) {
            break;
        }
        m->ops = m->ops || batch->bytes > sizeof(*batch);
        part.to += batch->bytes;
    }
    m->parts[m->parts_n++] = part;
}

/* Takes the oldest cut, and more as long as the transaction doesn't get too
 * large. */
static void take_move(struct store *s, struct move *m)
{
    const uint64_t bytes_max = store_move_bytes(s);
    while (s->cuts_n > 0) {
        const struct store_cut *cut = &s->cuts[s->cuts_first];
        if (m->all.bytes > 0 && m->all.bytes + cut->bytes > bytes_max) {
            break;
        }
        m->all.batch = cut->batch;
        m->all.bytes += cut->bytes;
        m->all.unmoved_bytes += cut->unmoved_bytes;
        m->all.newest = cut->newest;
        s->cuts_first = (s->cuts_first + 1) % STORE_CUTS_MAX;
        s->cuts_n--;
    }
    take_tape(&s->tapes[s->drain], m);
    if (s->drain != s->fill) {
        take_tape(&s->tapes[s->fill], m);
    }
}

void store_rests(struct store *s)
{
    ASSERT(s->busy > 0);
    s->busy--;
    if (s->failed) {
        (void)pthread_cond_broadcast(&s->done);
    }
}

/* --- results -------------------------------------------------------------- */

void store_fail(struct store *s, int rc, uint64_t bytes, uint64_t took_us)
{
    enum store_failure failure = store_failure_of(s, rc, bytes);
    char error[sizeof(s->error)];
    store_failure_say(s, failure, rc, error, sizeof(error));
    if (failure == STORE_FAILURE_DISK_FULL) {
        store_reserve_free(s);
    }
    (void)pthread_mutex_lock(s->lock);
    if (s->failed) {
        (void)pthread_mutex_unlock(s->lock);
        return; /* the other thread was first */
    }
    bool wake = !store_anything_out(s);
    s->failed = true;
    s->failure = failure;
    s->failure_took_us = took_us;
    __builtin_memcpy(s->error, error, sizeof(error));
    (void)pthread_cond_broadcast(&s->done);
    (void)pthread_mutex_unlock(s->lock);
    if (wake) {
        store_wake(s);
    }
}

/* Moves the writer to the loop's tape once its own is empty. The empty one
 * returns its memory while neither thread uses it. */
static void next_tape(struct store *s)
{
    struct store_tape *tape = &s->tapes[s->drain];
    if (s->drain == s->fill || tape->taken < tape->committed) {
        return;
    }
    (void)pthread_mutex_unlock(s->lock);
    store_tape_shrink(tape);
    (void)pthread_mutex_lock(s->lock);
    s->drain = s->fill;
}

uint64_t store_used_bytes(struct store *s)
{
    MDB_envinfo info;
    int rc = mdb_env_info(s->env, &info);
    ASSERT(rc == 0);
    return (info.me_last_pgno + 1) * (uint64_t)s->page_bytes;
}

static void moved(struct store *s, const struct move *m)
{
    uint64_t used = store_used_bytes(s);
    (void)pthread_mutex_lock(s->lock);
    for (uint32_t i = 0; i < m->parts_n; i++) {
        m->parts[i].tape->taken = m->parts[i].to;
    }
    ASSERT(m->all.batch > s->moved_batch);
    ASSERT(m->all.unmoved_bytes <= s->unmoved_bytes);
    s->moved = m->all.newest;
    s->moved_batch = m->all.batch;
    s->unmoved_bytes -= m->all.unmoved_bytes;
    s->active = s->state.active;
    s->stats.used_bytes = used;
    next_tape(s);
    (void)pthread_cond_broadcast(&s->done);
    (void)pthread_mutex_unlock(s->lock);
}

/* --- transactions --------------------------------------------------------- */

static uint64_t table_bytes(const struct store_txn *t, MDB_dbi table)
{
    MDB_stat stat = {0};
    (void)mdb_stat(t->txn, table, &stat);
    return (stat.ms_branch_pages + stat.ms_leaf_pages +
            stat.ms_overflow_pages) *
           (uint64_t)stat.ms_psize;
}

static void measure_tables(const struct store_txn *t)
{
    struct store *s = t->s;
    const uint64_t log_bytes = table_bytes(t, s->db.log);
    const uint64_t events_bytes = table_bytes(t, s->db.events);
    const uint64_t timeline_bytes = table_bytes(t, s->db.timeline);
    (void)pthread_mutex_lock(s->lock);
    s->stats.log_bytes = log_bytes;
    s->stats.events_bytes = events_bytes;
    s->stats.timeline_bytes = timeline_bytes;
    (void)pthread_mutex_unlock(s->lock);
}

static int apply_move(struct store_txn *t, const struct move *m)
{
    for (uint32_t i = 0; i < m->parts_n; i++) {
        const struct part *part = &m->parts[i];
        int rc = store_apply_batches(
            t, (struct bytes){part->tape->memory + part->from,
                              part->to - part->from});
        if (rc != 0) {
            return rc;
        }
    }
    int rc = store_state_put(t);
    return rc != 0 ? rc : store_mark_put(t->s, t->txn, &m->all.newest);
}

/* Runs one transaction: the move, if there is one, and some pending deletions.
 * It deletes at least tidy_keys from each table, and twice as many as it added,
 * so that a store that is never idle doesn't grow for ever. */
static int transact(struct store *s, const struct move *m, uint32_t tidy_keys)
{
    struct store_txn t = {.s = s, .state = s->state};
    int rc = mdb_txn_begin(s->env, NULL, 0, &t.txn);
    if (rc != 0) {
        return rc;
    }
    rc = m != NULL ? apply_move(&t, m) : 0;
    if (rc == 0 && t.state.layers.merges_to != 0) {
        rc = store_merge_step(&t);
    }
    if (rc == 0) {
        rc = store_tidy(&t, (uint32_t)max_u64(tidy_keys, 2ull * t.put_n));
    }
    if (rc == 0 && s->may_merge) {
        rc = store_merge_begin(&t);
    }
    if (rc != 0) {
        mdb_txn_abort(t.txn);
        return rc;
    }
    measure_tables(&t);
    rc = mdb_txn_commit(t.txn);
    if (rc == 0) {
        s->state = t.state;
    }
    return rc;
}

/* Grows the map ahead of need. If that wasn't enough, grows it again and
 * repeats the transaction. */
static int transact_growing(struct store *s, const struct move *m,
                            uint32_t tidy_keys, uint64_t bytes)
{
    uint64_t more = bytes * 2 + ((uint64_t)256 << 10);
    /* If it can't grow, the current size may still suffice. */
    (void)store_map_grow(s, more);
    int rc = transact(s, m, tidy_keys);
    for (int i = 0; rc == MDB_MAP_FULL && i < MAP_GROWS_MAX; i++) {
        if (store_map_set(s, s->map_bytes * 2) != 0) {
            break;
        }
        rc = transact(s, m, tidy_keys);
    }
    return rc;
}

static void run_move(struct store *s, const struct move *m)
{
    uint64_t start_us = store_now_us();
    int rc = 0;
    if (m->ops) {
        rc = transact_growing(s, m, TIDY_KEYS_BUSY, m->all.bytes);
    }
    if (rc != 0) {
        store_fail(s, rc, m->all.bytes, store_now_us() - start_us);
        return;
    }
    moved(s, m);
}

/* From now on, the journal isn't needed, and an older version may start. */
static int mark_whole(struct store *s)
{
    MDB_txn *txn;
    int rc = mdb_txn_begin(s->env, NULL, 0, &txn);
    if (rc != 0) {
        return rc;
    }
    rc = store_owner_put(s, txn, STORE_FORMAT_WHOLE, s->identity.boot);
    if (rc != 0) {
        mdb_txn_abort(txn);
        return rc;
    }
    return mdb_txn_commit(txn);
}

static void run_close(struct store *s)
{
    int rc = s->state.compact ? 0 : mark_whole(s);
    if (rc != 0) {
        store_fail(s, rc, 0, 0);
        return;
    }
    (void)pthread_mutex_lock(s->lock);
    s->closed = true;
    (void)pthread_cond_broadcast(&s->done);
    (void)pthread_mutex_unlock(s->lock);
}

static void run_tidy(struct store *s)
{
    int rc = transact_growing(s, NULL, TIDY_KEYS_IDLE, 0);
    if (rc != 0) {
        store_fail(s, rc, 0, 0);
    }
}

static void run_read(struct store *s, struct store_read *read)
{
    MDB_txn *txn;
    int rc = mdb_txn_begin(s->env, NULL, MDB_RDONLY, &txn);
    if (rc == 0) {
        rc = store_read_serve(s, txn, read);
        mdb_txn_abort(txn);
    }
    if (rc != 0) {
        (void)pthread_mutex_lock(s->lock);
        store_reads_push(&s->spare, read);
        (void)pthread_mutex_unlock(s->lock);
        store_fail(s, rc, 0, 0);
        return;
    }
    (void)pthread_mutex_lock(s->lock);
    bool wake = !store_anything_out(s);
    store_reads_push(&s->answered, read);
    (void)pthread_mutex_unlock(s->lock);
    if (wake) {
        store_wake(s);
    }
}

/* Answers a limited number of due reads, so that batches don't wait for
 * long. */
static uint32_t run_reads(struct store *s)
{
    uint32_t n = 0;
    for (; n < STORE_TURN_READS_MAX; n++) {
        (void)pthread_mutex_lock(s->lock);
        struct store_read *read = NULL;
        if (reads_due(s) && !s->failed && !s->stop) {
            read = store_reads_pop(&s->asked);
        }
        (void)pthread_mutex_unlock(s->lock);
        if (read == NULL) {
            break;
        }
        run_read(s, read);
    }
    return n;
}

static void work(struct store *s, const struct move *m, bool closes)
{
    if (m->all.bytes > 0) {
        run_move(s, m);
    }
    if (closes) {
        run_close(s);
    } else if (run_reads(s) == 0 && m->all.bytes == 0) {
        run_tidy(s);
    }
}

void *store_writer_main(void *arg)
{
    struct store *s = arg;
    if (s->options.writer_yields) {
        /* On Linux, this concerns only the calling thread. */
        (void)setpriority(PRIO_PROCESS, 0,
                          getpriority(PRIO_PROCESS, 0) + YIELD_NICE);
    }
    (void)pthread_mutex_lock(s->lock);
    while (!s->stop) {
        if (!s->failed && store_map_shed(s)) {
            continue;
        }
        if (s->failed ||
            (!move_due(s) && !close_due(s) && !reads_due(s) && !tidy_due(s))) {
            (void)pthread_cond_wait(&s->moves, s->lock);
            continue;
        }
        struct move m = {0};
        bool closes = close_due(s);
        s->may_merge = s->stored_batch > 0;
        if (move_due(s)) {
            take_move(s, &m);
        }
        s->busy++;
        s->writer_began_us = store_now_us();
        (void)pthread_mutex_unlock(s->lock);
        work(s, &m, closes);
        (void)pthread_mutex_lock(s->lock);
        s->writer_began_us = 0;
        s->map_uses++;
        store_rests(s);
    }
    (void)pthread_mutex_unlock(s->lock);
    return NULL;
}
