#include "domain/jobs.h"

#include <xxhash.h>

#include "domain/job_warnings.h"
#include "util/backoff.h"
#include "util/text/utf8.h"

#define ENTRY_BYTES    8u
#define ENTRY_ATTEMPT  UINT64_C(0x7f)
#define ENTRY_FINISHED UINT64_C(0x80)
#define ENTRY_DIGEST   (~UINT64_C(0xff))
static_assert(JOBS_ATTEMPTS_MAX <= ENTRY_ATTEMPT, "an attempt fits an entry");

/* A clock that is further ahead would use up periods before their time. */
#define AHEAD_MAX_MS (PERIOD_HOUR_MS / 6)
/* A clock that is behind harms no other caller, and a call may have waited for
 * long. So only an absurd one is refused, and only if the caller's period is
 * older than the newest period that has run. */
#define BEHIND_MAX_MS (30 * PERIOD_DAY_MS)
/* This covers the hour of daylight saving time, and further attempts. */
#define GRACE_MAX_MS (2 * PERIOD_HOUR_MS)
/* The pause between attempts doubles up to this. If the first pause is already
 * longer, it stays the same. */
#define PAUSE_MAX_MS 60000u
/* A period can't run once the next one has begun. So a pause takes at most this
 * part of it. */
#define PAUSE_PERIOD_PART 4u

/* The most that a finish adds to a record: an error, and four fields of up to
 * 11 bytes. A begin reserves that, because a full namespace still accepts a
 * write that doesn't grow. Otherwise finished work would run again. */
#define OUTCOME_BYTES_MAX (JOBS_ERROR_BYTES_MAX + 4 * 11)

#define DAMAGED                                                                \
    "the group's key " JOBS_RECORD_KEY " isn't a job's record: retire the job"

/* --- records -------------------------------------------------------------- */

Pb__JobRecord *jobs_decode(struct bytes value, struct jobs_memory *memory)
{
    struct arena arena;
    if (value.n > JOBS_RECORD_BYTES_MAX) {
        return NULL;
    }
    arena_init(&arena, memory->bytes, sizeof memory->bytes);
    Pb__JobRecord *record = (Pb__JobRecord *)codec_decode(
        &pb__job_record__descriptor, value, &arena);
    return record != NULL && record->n_runs <= JOBS_RUNS_MAX &&
                   record->entries.len <= JOBS_PAGE_BYTES &&
                   record->entries.len % ENTRY_BYTES == 0
               ? record
               : NULL;
}

static uint64_t since(uint64_t then_ms, uint64_t now_ms)
{
    return now_ms - min_u64(now_ms, then_ms);
}

/* The next run may take twice as long as the last one. */
uint64_t jobs_overdue_ms(const Pb__JobRecord *record, uint64_t wall_ms)
{
    const uint64_t every_ms = record->every_ms;
    const uint64_t grace_ms =
        min_u64(every_ms, GRACE_MAX_MS) + min_u64(record->took_ms, every_ms);
    return every_ms == 0
               ? 0
               : since(record->finished_ms + every_ms + grace_ms, wall_ms);
}

static bool has_finished(const Pb__JobRun *run)
{
    return run->ended && run->error[0] == '\0';
}

static bool is_running(const Pb__JobRun *run, uint64_t epoch)
{
    return !run->ended && run->epoch == epoch;
}

const char *jobs_outcome(const Pb__JobRun *run, uint64_t epoch)
{
    if (run->ended) {
        return has_finished(run) ? "finished" : "failed";
    }
    return is_running(run, epoch) ? "running" : "lost";
}

/* Returns the number of runs without an outcome; -1: it isn't a record. */
static int count_open_runs(struct bytes value)
{
    struct jobs_memory memory;
    const Pb__JobRecord *record = jobs_decode(value, &memory);
    if (record == NULL) {
        return -1;
    }
    int open_n = 0;
    for (size_t i = 0; i < record->n_runs; i++) {
        open_n += !record->runs[i]->ended;
    }
    return open_n;
}

bool jobs_is_finish(struct bytes before, struct bytes after)
{
    const int open_n = after.n <= before.n ? count_open_runs(after) : -1;
    return open_n >= 0 && count_open_runs(before) == open_n + 1;
}

static void put_run(struct json_writer *w, const Pb__JobRun *run,
                    const char *outcome, enum jobs_epochs epochs)
{
    json_object_begin(w);
    json_put_text(w, "key", run->key);
    json_put_number(w, "attempt", run->attempt);
    (epochs == JOBS_EPOCH_STRINGS ? json_put_id : json_put_number)(w, "epoch",
                                                                   run->epoch);
    json_put_text(w, "device", run->device);
    json_put_number(w, "began_ms", run->began_ms);
    json_put_number(w, "took_ms", run->took_ms);
    json_put_text(w, "outcome", outcome);
    if (run->error[0] != '\0') {
        json_put_text(w, "error", run->error);
    }
    json_object_end(w);
}

void jobs_json(struct json_writer *w, const Pb__JobInfo *info, uint64_t wall_ms,
               enum jobs_epochs epochs)
{
    static const Pb__JobRecord empty = PB__JOB_RECORD__INIT;
    struct jobs_memory memory;
    const Pb__JobRecord *record =
        jobs_decode(codec_bytes(info->record), &memory);
    json_put_text(w, "job", info->job);
    if (record == NULL) {
        json_put_text(w, "error", DAMAGED);
        record = &empty;
    }
    json_put_number(w, "every_ms", record->every_ms);
    json_put_flag(w, "overdue", jobs_overdue_ms(record, wall_ms) != 0);
    json_key(w, "runs");
    json_array_begin(w);
    for (size_t i = 0; i < record->n_runs; i++) {
        put_run(w, record->runs[i], jobs_outcome(record->runs[i], info->epoch),
                epochs);
    }
    json_array_end(w);
}

/* --- the archive ---------------------------------------------------------- */

/* Clusters store digests, so the hash must never change. */
static uint64_t digest_of(const char *key)
{
    return XXH3_64bits(key, strlen(key)) & ENTRY_DIGEST;
}

/* It isn't 0, because attempts count from 1. */
static uint64_t entry_of(const Pb__JobRun *run)
{
    return digest_of(run->key) | (has_finished(run) ? ENTRY_FINISHED : 0) |
           (run->attempt & ENTRY_ATTEMPT);
}

/* Entries are stored with their lowest byte first. */
static uint64_t entry_read(const uint8_t in[ENTRY_BYTES])
{
    uint64_t entry = 0;
    for (unsigned i = 0; i < ENTRY_BYTES; i++) {
        entry |= (uint64_t)in[i] << (8 * i);
    }
    return entry;
}

static void entry_write(uint8_t out[ENTRY_BYTES], uint64_t entry)
{
    for (unsigned i = 0; i < ENTRY_BYTES; i++) {
        out[i] = (uint8_t)(entry >> (8 * i));
    }
}

static void name_page(uint64_t number, char out[JOBS_PAGE_KEY_BYTES])
{
    memcpy(out, JOBS_RECORD_KEY "/00", JOBS_PAGE_KEY_BYTES);
    out[JOBS_PAGE_KEY_BYTES - 3] = (char)('0' + number % JOBS_PAGES_MAX / 10);
    out[JOBS_PAGE_KEY_BYTES - 2] = (char)('0' + number % JOBS_PAGES_MAX % 10);
}

bool jobs_page_key(const Pb__JobRecord *record, uint32_t age,
                   char out[JOBS_PAGE_KEY_BYTES])
{
    if (age >= min_u64(record->pages, JOBS_PAGES_MAX)) {
        return false;
    }
    name_page(record->pages - 1 - age, out);
    return true;
}

uint64_t jobs_page_find(struct bytes page, uint64_t digest)
{
    for (size_t i = page.n / ENTRY_BYTES; i > 0; i--) {
        const uint64_t entry = entry_read(page.data + (i - 1) * ENTRY_BYTES);
        if ((entry & ENTRY_DIGEST) == digest) {
            return entry;
        }
    }
    return 0;
}

/* --- calls ---------------------------------------------------------------- */

void jobs_set_error(struct jobs_call *call, struct bytes text)
{
    utf8_show(text.n > 0 ? text : codec_text("failed"), call->error,
              sizeof call->error);
}

const char *jobs_status_name(enum jobs_status status)
{
    static const char *const names[] = {
        [JOBS_DUE] = "due",         [JOBS_BEGUN] = "begun",
        [JOBS_RUNNING] = "running", [JOBS_FINISHED] = "finished",
        [JOBS_FAILED] = "failed",
    };
    return names[status];
}

static bool is_by_period(const struct jobs_call *call)
{
    return call->key[0] == '\0';
}

static void key_of(const struct jobs_call *call,
                   char out[JOBS_KEY_BYTES_MAX + 1])
{
    if (is_by_period(call)) {
        period_name(call->clock, call->every_ms, out);
    } else {
        memcpy(out, call->key, sizeof call->key);
    }
}

Pb__GetJobs jobs_query(const Pb__Path *job, const struct jobs_call *call)
{
    char key[JOBS_KEY_BYTES_MAX + 1];
    Pb__GetJobs get = PB__GET_JOBS__INIT;
    key_of(call, key);
    get.namespace_ = job->namespace_;
    get.job = job->group;
    get.digest = call->finishes ? 0 : digest_of(key);
    return get;
}

struct deciding {
    const struct jobs_call *call;
    const Pb__JobInfo *info;
    uint64_t wall_ms;
    uint64_t cluster_ms; /* 0: unknown */
    Pb__JobRecord *record;
    struct jobs_decision *out;
};

static enum baton_status refuse(struct jobs_decision *out,
                                enum baton_status status, const char *sentence)
{
    out->refusal = sentence;
    out->writes_n = 0;
    return status;
}

/* A finish isn't fenced: work that is done should count, even if the right to
 * lead ended a moment before. The record's revision orders it against the
 * successor's begin. */
static Pb__PutKey *add_write(const struct deciding *d, const char *key,
                             struct bytes value)
{
    ASSERT(d->out->writes_n < countof(d->out->writes));
    Pb__PutKey *put = &d->out->writes[d->out->writes_n++];
    pb__put_key__init(put);
    put->key = (char *)(uintptr_t)key;
    put->value = codec_binary(value);
    put->epoch = d->call->finishes ? 0 : d->call->epoch;
    return put;
}

static enum baton_status write_record(const struct deciding *d,
                                      const Pb__JobRecord *record)
{
    const size_t n =
        codec_encode(&record->base, d->out->value, sizeof d->out->value);
    if (n == 0) {
        return refuse(d->out, BATON_INVALID, DAMAGED);
    }
    Pb__PutKey *put =
        add_write(d, JOBS_RECORD_KEY, (struct bytes){d->out->value, n});
    put->conditional = true;
    put->expected = d->info->revision;
    return BATON_OK;
}

/* Returns the key's newest run under the epoch; 0: under any. NULL: none. */
static Pb__JobRun *find_run(const struct deciding *d, uint64_t epoch)
{
    for (size_t i = 0; i < d->record->n_runs; i++) {
        Pb__JobRun *run = d->record->runs[i];
        if ((epoch == 0 || run->epoch == epoch) &&
            bytes_same(codec_text(run->key), codec_text(d->out->key))) {
            return run;
        }
    }
    return NULL;
}

static enum baton_status finish(const struct deciding *d)
{
    ASSERT(d->call->epoch != 0);
    Pb__JobRun *run = find_run(d, d->call->epoch);
    if (run == NULL) {
        return refuse(d->out, BATON_STALE_EPOCH,
                      "none of the job's last runs has this key and epoch");
    }
    if (run->ended) {
        return BATON_OK;
    }
    if (run != find_run(d, 0)) {
        return refuse(d->out, BATON_STALE_EPOCH,
                      "this run was lost: a later attempt has begun");
    }
    run->ended = true;
    run->padding.len = 0;
    run->error = (char *)(uintptr_t)d->call->error;
    run->took_ms = since(run->began_ms, d->wall_ms);
    if (has_finished(run)) {
        d->record->finished_ms = d->wall_ms;
        d->record->took_ms = run->took_ms;
    } else {
        run->failed_cluster_ms = d->cluster_ms;
    }
    return write_record(d, d->record);
}

/* --- beginning a run ------------------------------------------------------ */

static struct period_clock newest_clock(const Pb__JobRecord *record)
{
    return (struct period_clock){record->period_time_ms,
                                 record->period_local_ms};
}

/* It measures both clocks by the call's period, which may have changed. */
static enum period_order order_of(const struct deciding *d)
{
    const struct jobs_call *call = d->call;
    if (!is_by_period(call)) {
        return ORDER_NO_PERIOD;
    }
    /* A period lies in the future if a node shared its caller's wrong clock.
     * That must not stop the job until then. */
    if (d->record->period_every_ms == 0 ||
        since(d->wall_ms, d->record->period_time_ms) > AHEAD_MAX_MS) {
        return ORDER_NEWER;
    }
    const uint64_t own = period_start(call->clock, call->every_ms);
    const uint64_t newest =
        period_start(newest_clock(d->record), call->every_ms);
    if (own == newest) {
        return ORDER_SAME;
    }
    return own < newest ? ORDER_OLDER : ORDER_NEWER;
}

static enum baton_status check_clock(const struct deciding *d,
                                     enum period_order order)
{
    const uint64_t own_ms = d->call->clock.utc_ms;
    if (order != ORDER_NO_PERIOD && since(d->wall_ms, own_ms) > AHEAD_MAX_MS) {
        return refuse(d->out, BATON_INVALID,
                      "the caller's clock is more than 10 minutes ahead of the "
                      "cluster's: correct the wrong one");
    }
    if (order == ORDER_OLDER && since(own_ms, d->wall_ms) > BEHIND_MAX_MS) {
        return refuse(d->out, BATON_INVALID,
                      "the caller's clock is more than 30 days behind the "
                      "cluster's: correct the wrong one");
    }
    return BATON_OK;
}

/* Returns the entry of a key that has none of the last runs; 0: none. */
static uint64_t find_entry(const struct deciding *d)
{
    const uint64_t digest = digest_of(d->out->key);
    const uint64_t entry =
        jobs_page_find(codec_bytes(d->record->entries), digest);
    const bool archived = (d->info->archived & ENTRY_DIGEST) == digest;
    return entry == 0 && archived ? d->info->archived : entry;
}

/* Returns the rest of the pause after a failed run. Cluster time doesn't jump
 * with any machine's clock, but programs of 0.5.0 only give the wall clock. */
static uint64_t pause_left_ms(const struct deciding *d, const Pb__JobRun *run)
{
    const struct jobs_call *call = d->call;
    const struct backoff pauses = {
        (uint32_t)call->backoff_ms,
        (uint32_t)max_u64(call->backoff_ms, PAUSE_MAX_MS)};
    const uint64_t pause_ms = min_u64(
        backoff_ms(pauses, (uint32_t)max_u64(run->attempt, 1)),
        is_by_period(call) ? call->every_ms / PAUSE_PERIOD_PART : UINT64_MAX);
    const bool steady = run->failed_cluster_ms != 0 && d->cluster_ms != 0;
    const uint64_t now_ms = steady ? d->cluster_ms : d->wall_ms;
    const uint64_t failed_ms =
        steady ? run->failed_cluster_ms : run->began_ms + run->took_ms;
    /* A clock that was far ahead must not stop the job. */
    if (since(now_ms, failed_ms) > pause_ms) {
        return 0;
    }
    return pause_ms - min_u64(pause_ms, since(failed_ms, now_ms));
}

static void set_status(const struct deciding *d, enum period_order order)
{
    struct jobs_decision *out = d->out;
    const Pb__JobRun *run = find_run(d, 0);
    const uint64_t entry = run != NULL ? entry_of(run) : find_entry(d);
    const bool passed = order == ORDER_OLDER || order == ORDER_SAME;
    out->attempt = (uint32_t)(entry & ENTRY_ATTEMPT);
    if (run != NULL && is_running(run, d->info->epoch)) {
        out->status = d->call->epoch != 0 ? JOBS_BEGUN : JOBS_RUNNING;
    } else if ((entry & ENTRY_FINISHED) != 0 || (entry == 0 && passed)) {
        out->status = JOBS_FINISHED;
    } else if (out->attempt >= d->call->attempts || order == ORDER_OLDER) {
        out->status = JOBS_FAILED;
    } else {
        out->status = JOBS_DUE;
        out->attempt++;
        out->retry_ms = run != NULL && run->ended ? pause_left_ms(d, run) : 0;
        out->busy = d->record->n_runs > 0 &&
                    is_running(d->record->runs[0], d->info->epoch);
    }
}

static void begin_lap(Pb__JobRecord *record, uint64_t wall_ms)
{
    if (record->lap_began_ms != 0) {
        record->lap_took_ms = max_u64(since(record->lap_began_ms, wall_ms), 1);
    }
    record->lap_began_ms = wall_ms;
}

/* Turns the oldest run into an entry. `entries` is the space for all. */
static void archive_run(const struct deciding *d, Pb__JobRecord *next,
                        uint8_t entries[JOBS_PAGE_BYTES])
{
    struct bytes kept = codec_bytes(next->entries);
    if (kept.n == JOBS_PAGE_BYTES) {
        if (next->pages % JOBS_PAGES_MAX == 0) {
            begin_lap(next, d->wall_ms);
        }
        name_page(next->pages++, d->out->page_key);
        (void)add_write(d, d->out->page_key, kept);
        kept.n = 0;
    }
    if (kept.n > 0) {
        memcpy(entries, kept.data, kept.n);
    }
    entry_write(entries + kept.n, entry_of(next->runs[--next->n_runs]));
    next->entries = codec_binary((struct bytes){entries, kept.n + ENTRY_BYTES});
}

static enum baton_status add_run(const struct deciding *d,
                                 enum period_order order)
{
    static const uint8_t padding[OUTCOME_BYTES_MAX] = {0};
    const struct jobs_call *call = d->call;
    uint8_t entries[JOBS_PAGE_BYTES];
    Pb__JobRecord next = *d->record;
    Pb__JobRun run = PB__JOB_RUN__INIT;
    Pb__JobRun *runs[JOBS_RUNS_MAX] = {&run};
    run.key = d->out->key;
    run.attempt = d->out->attempt;
    run.epoch = call->epoch;
    run.device = (char *)(uintptr_t)call->device;
    run.began_ms = d->wall_ms;
    run.padding = codec_binary((struct bytes){padding, sizeof padding});
    if (next.n_runs == JOBS_RUNS_MAX) {
        archive_run(d, &next, entries);
    }
    for (size_t i = 0; i < next.n_runs; i++) {
        runs[i + 1] = next.runs[i];
    }
    next.runs = runs;
    next.n_runs++;
    /* A job that never finishes becomes overdue, too. A run by hand, with only
     * a key, leaves the job periodic. */
    if (next.every_ms == 0 || next.finished_ms > d->wall_ms) {
        next.finished_ms = d->wall_ms;
    }
    if (call->every_ms != 0) {
        next.every_ms = call->every_ms;
    }
    if (order == ORDER_NEWER) {
        next.period_every_ms = call->every_ms;
        next.period_time_ms = call->clock.utc_ms;
        next.period_local_ms = call->clock.local_ms;
    }
    d->out->status = JOBS_BEGUN;
    return write_record(d, &next);
}

static enum baton_status begin(const struct deciding *d)
{
    const uint64_t epoch = d->call->epoch;
    const enum period_order order = order_of(d);
    ASSERT(d->call->attempts <= JOBS_ATTEMPTS_MAX);
    ASSERT(d->call->backoff_ms <= JOBS_BACKOFF_MAX_MS);
    if (epoch != 0 && epoch != d->info->epoch) {
        return refuse(d->out, BATON_STALE_EPOCH,
                      "the job's group isn't led under this epoch");
    }
    const enum baton_status status = check_clock(d, order);
    if (status != BATON_OK) {
        return status;
    }
    /* After a change of the period, the newest run counts for the new period in
     * which it began. So old and new callers agree on one key. */
    if (order == ORDER_SAME) {
        period_name(newest_clock(d->record), d->record->period_every_ms,
                    d->out->key);
    }
    set_status(d, order);
    if (epoch == 0 || d->out->status != JOBS_DUE) {
        return BATON_OK;
    }
    /* Otherwise a late copy of the first begin would use up an attempt. */
    if (find_run(d, epoch) != NULL) {
        return refuse(d->out, BATON_CONFLICT,
                      "the key has failed under this epoch: the next attempt "
                      "needs a new one");
    }
    if (d->out->busy) {
        return refuse(d->out, BATON_CONFLICT,
                      "another key runs under this epoch: finish it first");
    }
    return d->out->retry_ms != 0 ? BATON_OK : add_run(d, order);
}

enum baton_status jobs_decide(const struct jobs_call *call,
                              const Pb__JobsResult *found,
                              struct jobs_decision *out)
{
    out->retry_ms = 0;
    out->busy = false;
    out->warnings_n = 0;
    if (found->n_jobs != 1) {
        return refuse(out, BATON_UNSUPPORTED,
                      "the node's answer lacks the job");
    }
    const struct deciding d = {
        .call = call,
        .info = found->jobs[0],
        .wall_ms = found->wall_ms,
        .cluster_ms = found->cluster_ms,
        .record =
            jobs_decode(codec_bytes(found->jobs[0]->record), &out->memory),
        .out = out,
    };
    if (d.record == NULL) {
        return refuse(out, BATON_INVALID, DAMAGED);
    }
    out->writes_n = 0;
    key_of(call, out->key);
    if (call->finishes) {
        return finish(&d);
    }
    const enum baton_status status = begin(&d);
    if (status == BATON_OK) {
        const struct job_facts facts = {.call = call,
                                        .record = d.record,
                                        .run = find_run(&d, 0),
                                        .order = order_of(&d),
                                        .wall_ms = d.wall_ms};
        job_warnings_add(&facts, out);
    }
    return status;
}
