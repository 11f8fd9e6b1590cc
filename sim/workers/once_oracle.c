#include "sim/workers/once_oracle.h"

#include <stdlib.h>
#include <string.h>

#include "domain/jobs.h"
#include "sim/relay/server.h"

/* A run of a minute then has more keys than a job lists. */
#define KEY_US (1500ull * SIM_MS)

struct key_record {
    uint64_t epochs[ONCE_ATTEMPTS]; /* of each attempt; 0: none is known */
    uint64_t finished_epoch;        /* of the acknowledged success; 0: none */
    uint64_t finished_us;           /* when a caller first knew; 0: none does */
    uint64_t
        failure_us;    /* when the first attempt's work failed; 0: it hasn't */
    uint64_t retry_us; /* when a caller with backoff began the second attempt */
    bool failure_recorded;
    uint32_t begins_before_n; /* the job's, when the key was first asked for */
    uint32_t asked_n;         /* holders that may have used an attempt */
    bool worked;              /* a run has succeeded */
    bool failed;              /* an answer has said so */
    bool no_space;            /* the last holder couldn't begin */
};

struct once_oracle {
    struct sim_world *world;
    uint32_t key;
    uint32_t begins_n; /* by holders, for all keys */
    struct key_record keys[ONCE_KEYS_MAX];
};

struct once_oracle *once_oracle_new(struct sim_world *w)
{
    struct once_oracle *o = calloc(1, sizeof *o);
    ASSERT(o != NULL);
    o->world = w;
    return o;
}

void once_oracle_free(struct once_oracle *o)
{
    free(o);
}

uint32_t once_oracle_key(struct once_oracle *o, bool advances)
{
    if (advances) {
        o->key =
            (uint32_t)min_u64(o->world->now_us / KEY_US, ONCE_KEYS_MAX - 1);
    }
    return o->key;
}

void once_oracle_asks(struct once_oracle *o, const struct once_run *run)
{
    struct key_record *k = &o->keys[run->key];
    if (k->asked_n == 0) {
        k->begins_before_n = o->begins_n;
    }
    k->asked_n += run->epoch != 0;
    o->begins_n += run->epoch != 0;
}

/* W18. Cluster time follows the Raft leader's clock, which may run fast. */
static void check_pause(struct once_oracle *o, uint32_t key)
{
    const struct key_record *k = &o->keys[key];
    const uint64_t least_us = (ONCE_BACKOFF_MS - 2) * SIM_MS *
                              UINT64_C(1000000) /
                              (UINT64_C(1000000) + o->world->drift_ppm);
    if (k->failure_recorded && k->retry_us != 0 &&
        k->retry_us < k->failure_us + least_us) {
        sim_world_fail(o->world, SIM_UNSAFE, "W18",
                       "key %u runs again within %u ms of its failure", key,
                       ONCE_BACKOFF_MS);
    }
}

void once_oracle_paused(struct once_oracle *o, const struct once_run *run,
                        uint64_t retry_ms)
{
    o->world->coverage.once_paused++;
    if (!run->backs_off || o->keys[run->key].failure_us == 0 ||
        retry_ms > ONCE_BACKOFF_MS) {
        sim_world_fail(o->world, SIM_UNSAFE, "W18",
                       "key %u must wait for %llu ms, without such a backoff",
                       run->key, (unsigned long long)retry_ms);
    }
}

/* W14 */
static void check_last(struct once_oracle *o, uint32_t key)
{
    const struct key_record *k = &o->keys[key];
    for (uint32_t i = 0; k->finished_epoch != 0 && i < ONCE_ATTEMPTS; i++) {
        if (k->epochs[i] > k->finished_epoch) {
            sim_world_fail(o->world, SIM_UNSAFE, "W14",
                           "key %u has finished under epoch %llu, and also "
                           "runs under epoch %llu",
                           key, (unsigned long long)k->finished_epoch,
                           (unsigned long long)k->epochs[i]);
        }
    }
}

/* W15 */
static void on_begun(struct once_oracle *o, const struct once_run *run,
                     uint64_t attempt)
{
    struct key_record *k = &o->keys[run->key];
    bool fits = run->epoch != 0 && attempt >= 1 &&
                attempt <= min_u64(ONCE_ATTEMPTS, k->asked_n);
    for (uint32_t i = 0; i < ONCE_ATTEMPTS; i++) {
        fits = fits && (k->epochs[i] == 0 ||
                        (i + 1 != attempt &&
                         (i + 1 < attempt) == (k->epochs[i] < run->epoch)));
    }
    if (!fits) {
        sim_world_fail(o->world, SIM_UNSAFE, "W15",
                       "key %u begins attempt %llu of %u under epoch %llu, "
                       "which doesn't fit its %u callers' other attempts",
                       run->key, (unsigned long long)attempt, ONCE_ATTEMPTS,
                       (unsigned long long)run->epoch, k->asked_n);
        return;
    }
    k->epochs[attempt - 1] = run->epoch;
    k->no_space = false;
    o->world->coverage.once_retries += attempt > 1;
    /* The archive doesn't know when a run failed. */
    if (attempt == 2 && run->backs_off &&
        o->begins_n - k->begins_before_n <= JOBS_RUNS_MAX) {
        k->retry_us = o->world->now_us;
        check_pause(o, run->key);
    }
    check_last(o, run->key);
}

static void note_finished(struct once_oracle *o, struct key_record *k)
{
    k->finished_us = k->finished_us != 0 ? k->finished_us : o->world->now_us;
}

void once_oracle_answered(struct once_oracle *o, const struct once_run *run,
                          const char *status, uint64_t attempt)
{
    struct sim_world *w = o->world;
    struct key_record *k = &o->keys[run->key];
    const bool finished = strcmp(status, "finished") == 0;
    const bool failed = strcmp(status, "failed") == 0;
    if (finished && !k->worked) {
        sim_world_fail(w, SIM_UNSAFE, "W14",
                       "key %u counts as finished, but no run has succeeded",
                       run->key);
    } else if (finished) {
        w->coverage.once_skipped++;
        note_finished(o, k);
    } else if (k->finished_us != 0 && k->finished_us < run->asked_us) {
        sim_world_fail(w, SIM_UNSAFE, "W14", "key %u is %s after it finished",
                       run->key, status);
    } else if (failed && k->asked_n < ONCE_ATTEMPTS) {
        sim_world_fail(w, SIM_UNSAFE, "W15",
                       "key %u has failed after at most %u of %u attempts",
                       run->key, k->asked_n, ONCE_ATTEMPTS);
    } else if (failed) {
        w->coverage.once_failed++;
        k->failed = true;
    } else if (strcmp(status, "begun") == 0) {
        on_begun(o, run, attempt);
    }
}

void once_oracle_worked(struct once_oracle *o, const struct once_run *run)
{
    struct key_record *k = &o->keys[run->key];
    k->worked |= !run->fails;
    if (run->fails && run->epoch == k->epochs[0]) {
        k->failure_us = o->world->now_us;
    }
}

void once_oracle_recorded(struct once_oracle *o, const struct once_run *run)
{
    struct key_record *k = &o->keys[run->key];
    if (!run->fails) {
        o->world->coverage.once_finished++;
        k->finished_epoch = run->epoch;
        note_finished(o, k);
        check_last(o, run->key);
    } else if (run->epoch == k->epochs[0]) {
        k->failure_recorded = true;
        check_pause(o, run->key);
    }
}

void once_oracle_throttled(struct once_oracle *o, const struct once_run *run)
{
    sim_world_fail(o->world, SIM_NOT_LIVE, "W16",
                   "key %u has run under epoch %llu, but the write rate limit "
                   "refuses its outcome",
                   run->key, (unsigned long long)run->epoch);
}

void once_oracle_no_space(struct once_oracle *o, const struct once_run *run,
                          bool has_begun)
{
    if (has_begun) {
        sim_world_fail(o->world, SIM_NOT_LIVE, "W16",
                       "key %u has run under epoch %llu, but there is no space "
                       "for its outcome",
                       run->key, (unsigned long long)run->epoch);
    }
    /* Without such limits, the refusal itself is wrong. */
    o->keys[run->key].no_space =
        o->world->options.shared_tight || o->world->options.quotas_us != 0;
}

bool once_oracle_converged(struct once_oracle *o, bool last)
{
    const struct key_record *k = &o->keys[o->key];
    const bool ended = !o->world->options.jobs ||
                       server_libraries_n(o->world) == 0 ||
                       k->finished_us != 0 || k->failed || k->no_space;
    if (!ended && last) {
        sim_world_fail(o->world, SIM_NOT_LIVE, "W16",
                       "key %u has neither finished nor failed, after %u "
                       "holders of the lock have asked for it",
                       o->key, k->asked_n);
    }
    return ended;
}
