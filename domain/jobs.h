/* jobs.h - the rules and the record of a job that runs once for each key
 * (docs/reference/jobs.md). The relay's /v1/jobs and `baton once` both do this:
 *
 *     jobs_query() --GetJobs--> jobs_decide() --PutKey--> the answer
 *          ^------------------------------------' CONFLICT
 *
 * A job's lock is the baton of the group with its name. Its data are hidden
 * keys of that group:
 *
 *     .baton/job       a JobRecord: the last runs, and entries for older ones
 *     .baton/job/00    the archive: a ring of pages, each full of entries
 *
 * An entry has 8 bytes: a digest of the run's key, whether the run finished,
 * and its attempt. A page is written before the record that counts it, so a
 * crash between the two loses nothing. The node searches the archive, so a call
 * moves only the record. Pure; owns nothing.
 *
 * If the key comes from a period, the backoff after a failure is at most a
 * quarter of that period. There is no backoff after a lost run, or once the
 * failed run is no longer among the last 16. A lost run's late result is
 * accepted until the key's next attempt begins.
 *
 * A timer may fire early by 1% of the period, and by at most half a second. A
 * late call for an older period reports "failed" if that period's last attempt
 * failed or was lost, and "finished" otherwise. If a job's period changes, the
 * latest run counts for the new period in which it began. */
#ifndef DOMAIN_JOBS_H
#define DOMAIN_JOBS_H

#include "domain/period.h"
#include "domain/status.h"
#include "proto/codec.h"
#include "util/text/json.h"

#define JOBS_RECORD_KEY         ".baton/job"
#define JOBS_PAGE_KEY_BYTES     (sizeof JOBS_RECORD_KEY "/00")
#define JOBS_KEY_BYTES_MAX      128
#define JOBS_ERROR_BYTES_MAX    200
#define JOBS_ATTEMPTS_DEFAULT   3
#define JOBS_ATTEMPTS_MAX       100
#define JOBS_BACKOFF_DEFAULT_MS 5000u
#define JOBS_BACKOFF_MAX_MS     PERIOD_DAY_MS
#define JOBS_WARNINGS_MAX       2u
/* These three numbers are part of the stored format. */
#define JOBS_RUNS_MAX   16u
#define JOBS_PAGE_BYTES 2048u
#define JOBS_PAGES_MAX  40u
/* The longest record has about 10 KiB. The rest is for newer versions. */
#define JOBS_RECORD_BYTES_MAX (16u << 10)
/* A caller gives up after so many conflicts. Only a late finish can cause
 * one. */
#define JOBS_CONFLICTS_MAX JOBS_RUNS_MAX
#define JOBS_UNSUPPORTED                                                       \
    "jobs need nodes of 0.5.0 or later: upgrade the cluster"

/* --- records -------------------------------------------------------------- */

/* Space for a decoded record. */
struct jobs_memory {
    uint8_t bytes[2 * JOBS_RECORD_BYTES_MAX];
};

/* Accepts any bytes; none are an empty record. NULL: they aren't a record. */
Pb__JobRecord *jobs_decode(struct bytes value, struct jobs_memory *memory);
/* Returns for how long a periodic job has been overdue; 0: it isn't. */
uint64_t jobs_overdue_ms(const Pb__JobRecord *record, uint64_t wall_ms);
/* Returns "running", "finished", "failed" or "lost". The job's group is led
 * under `epoch`. */
const char *jobs_outcome(const Pb__JobRun *run, uint64_t epoch);

/* True if writing `after` over `before` records the outcome of a run. Such a
 * write shrinks the record, and each begin makes only one of them possible. */
bool jobs_is_finish(struct bytes before, struct bytes after);

/* An escape takes up to 6 bytes, and the fields of a run less than 256. */
#define JOBS_JSON_BYTES(record_n)                                              \
    (6 * ((size_t)(record_n) + NAME_BYTES_MAX) +                               \
     (size_t)256 * (JOBS_RUNS_MAX + 1))
/* The HTTP API has epochs as numbers, and the command line as strings. */
enum jobs_epochs {
    JOBS_EPOCH_NUMBERS,
    JOBS_EPOCH_STRINGS
};
/* Writes a job's fields into an open object. */
void jobs_json(struct json_writer *w, const Pb__JobInfo *info, uint64_t wall_ms,
               enum jobs_epochs epochs);

/* --- the archive ---------------------------------------------------------- */

/* Writes the key of a page; `age` 0 is the newest. False: there is none. */
MUST_USE bool jobs_page_key(const Pb__JobRecord *record, uint32_t age,
                            char out[JOBS_PAGE_KEY_BYTES]);
/* Returns the page's newest entry with the digest; 0: none. */
uint64_t jobs_page_find(struct bytes page, uint64_t digest);

/* --- calls ---------------------------------------------------------------- */

/* The caller has checked the ranges. */
struct jobs_call {
    bool finishes;                    /* otherwise it begins */
    char key[JOBS_KEY_BYTES_MAX + 1]; /* empty: the period's name */
    uint64_t epoch;                   /* 0: a begin only asks */
    /* for a begin */
    uint64_t every_ms; /* 0: none */
    struct period_clock clock;
    uint32_t attempts;
    uint64_t backoff_ms; /* the pause after a key's first failure; 0: none */
    char device[NAME_BYTES_MAX + 1];
    /* for a finish; empty: the run has succeeded */
    char error[JOBS_ERROR_BYTES_MAX + 1];
};

/* Sets call->error to any text, shortened and on one line. */
void jobs_set_error(struct jobs_call *call, struct bytes text);

enum jobs_status {
    JOBS_DUE,
    JOBS_BEGUN,
    JOBS_RUNNING,
    JOBS_FINISHED,
    JOBS_FAILED,
};
const char *jobs_status_name(enum jobs_status status);

/* Both texts are static. Programs decide by the code. */
struct jobs_warning {
    const char *code;
    const char *message;
};

/* It points into itself, so don't copy it. */
struct jobs_decision {
    const char *refusal; /* a static sentence */
    /* The answer to a begin, valid once all writes have succeeded. `attempt` is
     * the key's last one, or the next one if the key is due. */
    enum jobs_status status;
    char key[JOBS_KEY_BYTES_MAX + 1];
    uint32_t attempt;
    /* With JOBS_DUE: the rest of the backoff. Until it is 0, even the lock's
     * holder begins no run. */
    uint64_t retry_ms;
    bool busy; /* with JOBS_DUE: another key is running */
    struct jobs_warning warnings[JOBS_WARNINGS_MAX];
    uint32_t warnings_n;
    /* The caller sets their `group`, and sends one after the other. */
    Pb__PutKey writes[2];
    uint32_t writes_n;

    char page_key[JOBS_PAGE_KEY_BYTES];
    uint8_t value[JOBS_RECORD_BYTES_MAX];
    struct jobs_memory memory;
};

/* Returns the read for a call. It points to the names of `job`. */
Pb__GetJobs jobs_query(const Pb__Path *job, const struct jobs_call *call);
/* Decides by that read's result. A repeated call writes nothing. Refusals set
 * out->refusal. STALE_EPOCH. INVALID: a wrong clock, or a damaged record.
 * CONFLICT: the holder has begun a run that excludes this one. */
MUST_USE enum baton_status jobs_decide(const struct jobs_call *call,
                                       const Pb__JobsResult *found,
                                       struct jobs_decision *out);

#endif
