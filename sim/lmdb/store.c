/* Runs the product's real store in the simulator; see wrap.h. A model store
 * gets the same data, and the oracles read the model's disk. Each start
 * compares both completely. Only the timeline is left out, because a start
 * doesn't show how much of it a crash has taken. */
#include "sim/disk/store.h"

#include <stdlib.h>
#include <string.h>

#include "sim/disk/disk.h"
#include "sim/lmdb/calls.h"
#include "sim/lmdb/compare.h"
#include "sim/lmdb/derived.h"
#include "sim/lmdb/keys.h"
#include "sim/lmdb/look.h"
#include "sim/lmdb/maps.h"
#include "sim/lmdb/model.h"
#include "sim/lmdb/pilot.h"
#include "sim/lmdb/wrap.h"
#include "sim/world/overload.h"
#include "sim/world/world.h"
#include "store/store_inner.h"

#define OPEN_MAX (SIM_NODES_MAX + 1u)
/* so small that it is reused all the time */
#define JOURNAL_BYTES ((uint64_t)64 << 10)
/* A record takes two calls. A transaction takes at least
 * three: pages, sync, meta page. */
#define CALLS_MIN     2u
#define CALLS_CUT_MAX 8u
/* about as many as a start makes */
#define OPEN_CALLS_MAX    16u
#define CONVERT_CALLS_MAX 40u

enum {
    WRITER,
    SYNCER,
    THREADS
};

struct lmdb {
    struct store *real; /* NULL: not in use */
    struct store *model;
    struct sim_disk *shadow;
    struct calls_disk *disk;
    struct pilot threads[THREADS]; /* in the order of their creation */
    struct pilot *next;            /* the next to write */
    struct sim_random random;
    uint64_t read_bytes; /* 0: no limit */
    uint64_t stored;     /* batches reported to the model */
    uint64_t committed;
    bool news;
    bool failed;      /* the failure was reported to the loop */
    enum sim_eio eio; /* the call at which a failing disk fails */
    bool lags;        /* the writer is so slow that the journal fills up */
    bool cut;         /* the process ended during a write */
    bool reboots;     /* the machine loses power when this process ends */
};

/* The files behind a disk of the model. */
struct backing {
    const struct sim_disk *key; /* NULL: not in use */
    struct calls_disk *calls;
    struct derived *derived; /* NULL: it was never opened */
    /* The model of a process that ended during a write. The waiting batches may
     * be in the journal. NULL: no doubt. */
    struct store *doubt;
    uint64_t stored;
    struct store_mark newest;  /* of the last process; number 0: unknown */
    bool power_lost;           /* since that process ended */
    struct cipher_label label; /* of that process; zeroed: none, or unknown */
};

static struct lmdb open_stores[OPEN_MAX];
static struct backing backings[4 * OPEN_MAX];
static uint64_t streams; /* number of random streams used */

static struct lmdb *of(const struct store *s)
{
    for (uint32_t i = 0; i < OPEN_MAX; i++) {
        if (open_stores[i].real == s) {
            return &open_stores[i];
        }
    }
    ASSERT(false);
}

static struct backing *backing_of(const struct sim_disk *d)
{
    for (size_t i = 0; i < countof(backings); i++) {
        if (backings[i].key == d) {
            return &backings[i];
        }
    }
    return NULL;
}

static struct backing *back(const struct sim_disk *d,
                            const struct calls_disk *copied)
{
    struct backing *b = backing_of(NULL);
    ASSERT(b != NULL);
    b->calls = calls_disk_new(copied);
    b->key = d;
    return b;
}

struct calls_disk *look_files_of(const struct sim_disk *d)
{
    return backing_of(d)->calls;
}

bool sim_store_covers(const char *counter)
{
    /* This store is slower, so the model raises all counters that it can. */
    return strcmp(counter, "torn_meta") == 0 ||
           strcmp(counter, "map_full") == 0 ||
           strncmp(counter, "journals_", 9) == 0;
}

/* --- disks ---------------------------------------------------------------- */

void wrap_sim_disk_free(struct sim_disk *d) WRAP_OF(sim_disk_free);
void real_sim_disk_free(struct sim_disk *d) REAL_OF(sim_disk_free);
struct sim_disk *wrap_sim_disk_copy(const struct sim_disk *d)
    WRAP_OF(sim_disk_copy);
struct sim_disk *real_sim_disk_copy(const struct sim_disk *d)
    REAL_OF(sim_disk_copy);
void wrap_sim_disk_power_off(struct sim_disk *d) WRAP_OF(sim_disk_power_off);
bool wrap_sim_disk_rot(struct sim_disk *d, uint32_t i) WRAP_OF(sim_disk_rot);

/* Finds out whether the record that a process wrote when it ended is in the
 * journal. If so, the model gets its batches. */
static void settle(struct backing *b)
{
    struct bytes data = {NULL, 0};
    struct store_buffer decrypted = {0};
    struct store_buffer expanded = {0};
    struct store_event event;
    if (b->doubt == NULL) {
        return;
    }
    struct bytes file = calls_disk_read(b->calls, "journal");
    bool there =
        store_journal_next(file, &b->newest, &data) == STORE_JOURNAL_RECORD;
    if (there) {
        keys_decrypt(&b->label, &b->newest, &decrypted, &data);
    }
    int rc = store_expand(data, &expanded, &data);
    ASSERT(rc == 0);
    for (size_t at = 0; there && at < data.n;) {
        struct store_batch batch;
        memcpy(&batch, data.data + at, sizeof batch);
        at += batch.bytes;
        for (; b->stored < batch.number; b->stored++) {
            derived_write(b->derived, b->doubt);
        }
    }
    free(decrypted.data);
    free(expanded.data);
    while (model_next(b->doubt, &event)) {
        ASSERT(event.type == STORE_STORED);
    }
    model_crash(b->doubt);
    b->doubt = NULL;
}

void wrap_sim_disk_free(struct sim_disk *d)
{
    struct backing *b = d == NULL ? NULL : backing_of(d);
    if (b != NULL) {
        settle(b);
        calls_disk_free(b->calls);
        derived_free(b->derived);
        *b = (struct backing){.key = NULL};
    }
    real_sim_disk_free(d);
}

struct sim_disk *wrap_sim_disk_copy(const struct sim_disk *d)
{
    struct backing *b = backing_of(d);
    if (b != NULL && b->doubt != NULL) {
        calls_disk_sync(b->calls, "journal"); /* the copy has what lasts */
        settle(b);
        b->newest.number =
            0; /* the model may have more than was acknowledged */
    }
    struct sim_disk *copy = real_sim_disk_copy(d);
    if (b != NULL) {
        back(copy, b->calls)->derived = derived_copy(b->derived);
    }
    return copy;
}

static void lose_power(struct calls_disk *d)
{
    struct sim_world *w = sim_world_now();
    struct media_lost lost;
    struct sim_random r =
        sim_random_of(w->options.seed, SIM_FOR_MEDIA, ++streams);
    calls_disk_power_loss(d, &r, &lost);
    w->coverage.torn_meta += lost.sectors > 0 && lost.kept > 0;
}

/* The model's bits don't flip. tests/unit/store/store_refuse_test.c covers the
 * real store's checksums. */
bool wrap_sim_disk_rot(struct sim_disk *d, uint32_t i)
{
    (void)d;
    (void)i;
    return false;
}

void wrap_sim_disk_power_off(struct sim_disk *d)
{
    struct backing *b = backing_of(d);
    if (b != NULL) {
        lose_power(b->calls);
        b->power_lost = true;
    }
}

/* --- opening -------------------------------------------------------------- */

struct store *wrap_store_open(const struct store_options *options,
                              struct store_boot *out, char *error, size_t n)
    WRAP_OF(store_open);
struct store *real_store_open(const struct store_options *options,
                              struct store_boot *out, char *error, size_t n)
    REAL_OF(store_open);
bool wrap_store_close(struct store *s, uint64_t ms) WRAP_OF(store_close);
bool real_store_close(struct store *s, uint64_t ms) REAL_OF(store_close);

/* Only a seed is opened and closed by the product. It uses up no stream, so
 * that a rehearsal doesn't change the run. */
struct store *wrap_store_open(const struct store_options *options,
                              struct store_boot *out, char *error, size_t n)
{
    const uint64_t used = streams;
    struct store *s = sim_seed_open(options, out);
    (void)error;
    (void)n;
    streams = used;
    return s;
}

bool wrap_store_close(struct store *s, uint64_t ms)
{
    (void)ms;
    sim_store_crash(s);
    return true;
}

static struct store *open_real(struct lmdb *l,
                               const struct store_options *options,
                               struct store_boot *out, char error[512])
{
    maps_expect_start();
    pilot_expect(l->threads, THREADS);
    struct store *s = real_store_open(options, out, error, 512);
    pilot_expect(NULL, 0);
    return s;
}

static void on_wake(void *arg)
{
    struct lmdb *l = arg;
    l->news = true;
}

/* The simulated process has ended. To free its memory, its threads have to
 * finish first. */
static void end_real(struct lmdb *l)
{
    pilot_expect(l->threads, THREADS);
    (void)real_store_close(l->real, 0);
    pilot_expect(NULL, 0);
    for (uint32_t i = 0; i < THREADS; i++) {
        pilot_fini(&l->threads[i]);
    }
    l->real = NULL;
}

/* Simulates a start that is killed at one of its calls, or soon after. */
static void open_in_vain(struct lmdb *l, const struct store_options *options,
                         bool converts)
{
    struct store_boot boot;
    char error[512] = "";
    calls_disk_fault(l->disk, CALLS_CUT,
                     (uint32_t)sim_below(&l->random, converts
                                                         ? CONVERT_CALLS_MAX
                                                         : OPEN_CALLS_MAX));
    l->real = open_real(l, options, &boot, error);
    if (l->real != NULL) {
        calls_disk_fault(l->disk, CALLS_CUT, 0);
        end_real(l);
    }
    sim_world_now()->coverage.data_keys_cut +=
        calls_disk_read(l->disk, STORE_FILE_COPY).n > 0;
    if (sim_chance(&l->random, 500)) {
        lose_power(l->disk);
    }
    calls_disk_fault(l->disk, CALLS_FINE, 0);
}

/* Opens the real store. Returns true if a killed start came first. */
static bool start(struct lmdb *l, struct backing *b,
                  struct store_options *options, struct store_boot *out)
{
    const uint64_t key = cipher_label_key(&b->label);
    char error[512] = "";
    options->keys = keys_draw(key, &l->random);
    const bool converts = keys_change(options->keys, key);
    const bool twice = sim_chance(&l->random, converts ? 500 : 100);
    if (twice) {
        calls_disk_sync(l->disk, "journal");
    }
    settle(b);
    keys_try_wrong(l->disk, *options, key);
    if (twice) {
        open_in_vain(l, options, converts);
        options->keys = keys_draw(key, &l->random);
    }
    l->real = open_real(l, options, out, error);
    if (l->real == NULL) {
        compare_broken("it doesn't open: %s", error);
    }
    b->label = l->real->cipher.label;
    sim_world_now()->coverage.data_keys_changed += out->key != out->key_before;
    return twice;
}

struct store *sim_store_open(struct sim_disk *d, uint64_t promise_ms,
                             struct store_boot *out)
{
    struct lmdb *l = of(NULL);
    struct backing *b = backing_of(d);
    struct store_boot shadow;
    struct sim_world *w = sim_world_now();
    b = b != NULL ? b : back(d, NULL);
    *l = (struct lmdb){
        .shadow = d,
        .disk = b->calls,
        .random = sim_random_of(w->options.seed, SIM_FOR_MEDIA, ++streams),
    };
    l->lags = sim_chance(&l->random, 500);
    calls_disk_fault(l->disk, CALLS_FINE, 0);
    struct store_options options = {
        .dir = calls_disk_folder(l->disk),
        .cluster = 7,
        .node = 1,
        .map_bytes = MAPS_BYTES,
        .journal_bytes = JOURNAL_BYTES,
        .queue_bytes_max = (uint64_t)64 << 20,
        .promise_ms = promise_ms,
        .create = true,
        .wake = on_wake,
        .wake_arg = l,
    };
    if (b->newest.number != 0) {
        struct sim_random r =
            sim_random_of(w->options.seed, SIM_FOR_DISASTER, 1000 + streams);
        look_damaged(&(struct look_acknowledged){d, b->newest, b->power_lost},
                     &r);
    }
    const bool twice = start(l, b, &options, out);
    if (d->boot > 0 && (d->incarnation != out->incarnation ||
                        d->lineage.own != out->lineage.own)) {
        compare_broken("LMDB's folder has another identity than the model");
    }
    if (twice && out->boot == d->boot + 2) {
        d->boot++; /* the killed start counts if it got this far */
    }
    d->incarnation = out->incarnation;
    d->lineage = out->lineage;
    if (b->derived != NULL) {
        derived_lose(b->derived, out, d);
        derived_free(b->derived);
    }
    l->model = model_open(d, promise_ms, &shadow);
    b->derived = derived_new(d);
    compare_boot(out, &shadow);
    compare_content(l->real, l->model, &shadow);
    return l->real;
}

/* --- the writer ----------------------------------------------------------- */

/* Brings the model up to the batches that the real store has stored. */
static void follow(struct lmdb *l)
{
    struct store_event event;
    struct store_stats stats;
    store_stats(l->real, &stats);
    uint64_t stored = l->committed - stats.batches_waiting;
    struct derived *derived = backing_of(l->shadow)->derived;
    for (; l->stored < stored; l->stored++) {
        derived_write(derived, l->model);
        while (model_next(l->model, &event)) {
            ASSERT(event.type == STORE_STORED);
        }
    }
    derived_moved(derived, l->real->moved_batch);
}

static void run(struct lmdb *l, struct pilot *p)
{
    (void)pilot_go(p);
    follow(l);
}

static bool is_slow(const struct lmdb *l)
{
    return l->lags && !overload_awaits_store(sim_world_now());
}

/* A slow writer ends its transaction when somebody needs that, or much later.
 * Until then, the journal fills up. */
static bool takes_its_time(struct lmdb *l)
{
    return is_slow(l) && l->next == &l->threads[WRITER] &&
           l->real->asked.first == NULL && !l->real->syncer_waits &&
           sim_chance(&l->random, 970);
}

/* Both threads may write at the same time. Chance decides which one is first.
 */
uint32_t sim_store_begin(struct store *s)
{
    struct lmdb *l = of(s);
    uint32_t writes = 0;
    l->next = NULL;
    for (uint32_t i = 0; i < 2 * THREADS; i++) {
        struct pilot *p = &l->threads[i % THREADS];
        if (p->state == PILOT_WAITS) {
            run(l, p); /* twice, since one may wait for the other */
        }
    }
    for (uint32_t i = 0; i < THREADS; i++) {
        struct pilot *p = &l->threads[i];
        if (p->state == PILOT_WRITES &&
            (++writes == 1 || sim_chance(&l->random, is_slow(l) ? 970 : 500))) {
            l->next = p;
        }
    }
    if (takes_its_time(l)) {
        /* The journal's thread doesn't wait for a slow writer. */
        struct pilot *syncer = &l->threads[SYNCER];
        l->next = syncer->state == PILOT_WRITES ? syncer : NULL;
    }
    return l->next == NULL ? 0 : 1;
}

bool sim_store_write(struct store *s)
{
    struct lmdb *l = of(s);
    if (l->next == NULL && sim_store_begin(s) == 0) {
        return false;
    }
    struct pilot *p = l->next;
    l->next = NULL;
    run(l, p);
    return true;
}

void sim_store_fail(struct store *s, enum store_failure failure,
                    const char *error)
{
    struct lmdb *l = of(s);
    (void)error; /* the real store has its own text */
    if (failure == STORE_FAILURE_DISK_FULL) {
        calls_disk_fault(l->disk, CALLS_FULL, 0);
        return;
    }
    if (l->eio != SIM_EIO_ANY) {
        static const enum calls_fault faults[SIM_EIOS_N] = {
            [SIM_EIO_WRITE] = CALLS_EIO_PAGES,
            [SIM_EIO_SYNC] = CALLS_EIO_SYNC,
            [SIM_EIO_META] = CALLS_EIO_META};
        calls_disk_fault(l->disk, faults[l->eio], 0);
        return;
    }
    /* The process ends in both cases: immediately, or because of the reported
     * error. */
    bool cut = sim_chance(&l->random, 500);
    calls_disk_fault(l->disk, cut ? CALLS_CUT : CALLS_EIO,
                     (uint32_t)sim_below(&l->random, CALLS_MIN));
    l->reboots = sim_chance(&l->random, 500);
}

void sim_store_fail_in(struct store *s, enum sim_eio in)
{
    of(s)->eio = in;
}

bool sim_store_cut(struct store *s, uint32_t n, enum sim_cut how)
{
    struct lmdb *l = of(s);
    const uint64_t stored = l->stored;
    ASSERT(n > 0);
    if (l->next == NULL) {
        return false;
    }
    if (how != SIM_CUT_WHOLE) {
        calls_disk_fault(l->disk, CALLS_CUT,
                         how == SIM_CUT_NONE ? 0
                         : how == SIM_CUT_TORN
                             ? 1
                             : (uint32_t)sim_below(&l->random, CALLS_CUT_MAX));
    }
    run(l, l->next);
    l->cut = true;
    calls_disk_fault(l->disk, CALLS_CUT, 0);
    return l->stored > stored;
}

/* The journal's thread may have waited for a transaction that has ended. */
static void learn_stored(struct lmdb *l)
{
    if (l->threads[SYNCER].state == PILOT_WAITS) {
        run(l, &l->threads[SYNCER]);
    }
}

/* Some processes close their store. The others may end during a transaction. */
static void end_process(struct lmdb *l)
{
    learn_stored(l);
    if (!l->cut && !l->failed && l->stored == l->committed &&
        sim_chance(&l->random, 300)) {
        calls_disk_fault(l->disk, CALLS_FINE, 0);
        end_real(l);
        return;
    }
    if (!l->cut && l->threads[WRITER].state == PILOT_WRITES) {
        calls_disk_fault(l->disk, CALLS_CUT,
                         (uint32_t)sim_below(&l->random, CALLS_CUT_MAX));
        run(l, &l->threads[WRITER]);
        learn_stored(l);
    }
    calls_disk_fault(l->disk, CALLS_CUT, 0);
    end_real(l);
}

void sim_store_crash(struct store *s)
{
    if (s == NULL) {
        return;
    }
    struct lmdb *l = of(s);
    struct backing *b = backing_of(l->shadow);
    b->newest = l->real->newest;
    b->power_lost = l->reboots;
    end_process(l);
    if (l->stored < l->committed) {
        b->doubt = l->model;
        b->stored = l->stored;
    } else {
        model_crash(l->model);
    }
    if (l->reboots) {
        lose_power(l->disk);
    }
    *l = (struct lmdb){.real = NULL};
}

void sim_store_observe(struct store *s, const struct sim_store_hooks *hooks)
{
    model_observe(of(s)->model, hooks);
}

void sim_store_set_read_bytes(struct store *s, uint64_t bytes_max)
{
    of(s)->read_bytes = bytes_max;
}

bool sim_store_has_news(const struct store *s)
{
    return of(s)->news;
}

bool sim_store_failed(const struct store *s)
{
    return of(s)->failed;
}

/* --- data for the store --------------------------------------------------- */

bool wrap_store_draw(struct store *s, const struct lineage_record *seen,
                     struct lineage *out) WRAP_OF(store_draw);
bool real_store_draw(struct store *s, const struct lineage_record *seen,
                     struct lineage *out) REAL_OF(store_draw);
uint64_t wrap_store_commit(struct store *s) WRAP_OF(store_commit);
uint64_t real_store_commit(struct store *s) REAL_OF(store_commit);
bool wrap_store_next(struct store *s, struct store_event *out)
    WRAP_OF(store_next);
bool real_store_next(struct store *s, struct store_event *out)
    REAL_OF(store_next);

bool wrap_store_draw(struct store *s, const struct lineage_record *seen,
                     struct lineage *out)
{
    bool ok = real_store_draw(s, seen, out);
    if (ok) {
        of(s)->shadow->lineage = *out;
    }
    return ok;
}

uint64_t wrap_store_commit(struct store *s)
{
    struct lmdb *l = of(s);
    l->committed = real_store_commit(s);
    uint64_t its = model_commit(l->model);
    ASSERT(its == l->committed);
    return its;
}

bool wrap_store_next(struct store *s, struct store_event *out)
{
    bool any = real_store_next(s, out);
    ASSERT(!any || !of(s)->failed); /* a failure is the last event */
    of(s)->news = any;
    of(s)->failed |= any && out->type == STORE_FAILED;
    if (any && out->type == STORE_READ) {
        compare_rows(out, of(s)->shadow);
    }
    return any;
}

/* Defines a function that passes its data to both stores. */
#define BOTH(name, declared, given)                                            \
    void wrap_store_##name declared WRAP_OF(store_##name);                     \
    void real_store_##name declared REAL_OF(store_##name);                     \
    void wrap_store_##name declared                                            \
    {                                                                          \
        struct store *real = s;                                                \
        real_store_##name given;                                               \
        s = of(real)->model;                                                   \
        model_##name given;                                                    \
    }

BOTH(put_hard_state, (struct store * s, raft_term term, raft_id vote),
     (s, term, vote))
BOTH(put_promise, (struct store * s, uint64_t promise_ms), (s, promise_ms))
BOTH(truncate, (struct store * s, raft_index from), (s, from))
BOTH(append, (struct store * s, const struct store_entry *entry), (s, entry))
BOTH(put_row, (struct store * s, struct bytes key, struct bytes value),
     (s, key, value))
BOTH(delete_row, (struct store * s, struct bytes key), (s, key))
BOTH(put_checkpoint, (struct store * s, const struct store_checkpoint *c),
     (s, c))
BOTH(pin_rows, (struct store * s, bool pinned), (s, pinned))
BOTH(put_event, (struct store * s, raft_index revision, struct bytes batch),
     (s, revision, batch))
BOTH(replace_event, (struct store * s, raft_index revision, struct bytes batch),
     (s, revision, batch))
BOTH(put_erasures, (struct store * s, struct bytes note), (s, note))
BOTH(trim_log, (struct store * s, raft_index first), (s, first))
BOTH(trim_events, (struct store * s, raft_index first), (s, first))
BOTH(incoming_begin, (struct store * s, const struct store_checkpoint *c),
     (s, c))
BOTH(incoming_row, (struct store * s, struct bytes key, struct bytes value),
     (s, key, value))
BOTH(incoming_install, (struct store * s, const struct store_checkpoint *c),
     (s, c))

/* --- reads ---------------------------------------------------------------- */

static uint64_t bounded(const struct store *s, uint64_t bytes_max)
{
    uint64_t most = of(s)->read_bytes;
    return most > 0 ? min_u64(bytes_max, most) : bytes_max;
}

/* Defines a read with the size limit. */
#define BOUNDED(name, declared, given)                                         \
    void wrap_store_##name declared WRAP_OF(store_##name);                     \
    void real_store_##name declared REAL_OF(store_##name);                     \
    void wrap_store_##name declared                                            \
    {                                                                          \
        bytes_max = bounded(s, bytes_max);                                     \
        real_store_##name given;                                               \
    }

BOUNDED(read_log,
        (struct store * s, uint64_t tag, raft_index from, raft_index to,
         uint64_t bytes_max),
        (s, tag, from, to, bytes_max))
BOUNDED(read_events,
        (struct store * s, uint64_t tag, raft_index from, raft_index to,
         uint64_t bytes_max),
        (s, tag, from, to, bytes_max))
BOUNDED(read_rows,
        (struct store * s, uint64_t tag, raft_index index, struct bytes after,
         uint64_t bytes_max),
        (s, tag, index, after, bytes_max))
BOUNDED(read_timeline,
        (struct store * s, uint64_t tag, const struct timeline_range *range,
         uint64_t bytes_max),
        (s, tag, range, bytes_max))
