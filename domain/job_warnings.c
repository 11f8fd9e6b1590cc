#include "domain/job_warnings.h"

#include "domain/canon.h"

/* A job without a period should remember a key for this long. */
#define RECENT_MS (31 * PERIOD_DAY_MS)
/* In shorter periods, a busy machine's delays look like a dropped tick. */
#define STEADY_PERIOD_MS 60000u

static const struct jobs_warning fixed_key = {
    "fixed_key",
    "this key has run in an earlier period, and will never run again: to run "
    "in each period, put the date into the key, or give no key"};
static const struct jobs_warning dropped_at_dst = {
    "skipped_period",
    "this call is skipped, because daylight saving time seems to have moved it "
    "into a period that has already run: give the job its scheduler's time "
    "zone, and run the missed work with a key"};
static const struct jobs_warning dropped_at_restart = {
    "skipped_period",
    "this call is skipped, because its period has already run: cron restarts "
    "its steps each hour, day and month, but periods don't, so pass the "
    "scheduled time as the key"};
static const struct jobs_warning dropped_before = {
    "skipped_period",
    "almost two periods have passed since the previous run, so a tick may have "
    "been skipped: check the job's time zone, and schedule it a few minutes "
    "into its period"};
static const struct jobs_warning overtaken = {
    "skipped_period",
    "this period is skipped, because a newer one began before it could run: "
    "check this machine's clock, and whether runs take longer than the period"};
static const struct jobs_warning keys_forgotten = {
    "keys_forgotten",
    "this job remembers only its last 10,000 runs and has forgotten recent "
    "keys, so this key may have run before: use one key for a whole batch, and "
    "track its items in your database"};
static const struct jobs_warning key_spelling = {
    "key_spelling",
    "this key may have run before in another spelling, because keys are "
    "compared byte for byte: trim spaces and invisible characters, and "
    "normalize accents to NFC"};

static void warn_if(bool applies, struct jobs_warning warning,
                    struct jobs_decision *out)
{
    if (applies) {
        ASSERT(out->warnings_n < JOBS_WARNINGS_MAX);
        out->warnings[out->warnings_n++] = warning;
    }
}

static uint64_t age_ms(const struct job_facts *f, uint64_t then_ms)
{
    return f->wall_ms - min_u64(f->wall_ms, then_ms);
}

/* --- keys ----------------------------------------------------------------- */

/* A year or a timestamp has at least four digits in a row. */
static bool may_contain_date(const char *key)
{
    unsigned digits_n = 0;
    for (; *key != '\0' && digits_n < 4; key++) {
        digits_n = *key >= '0' && *key <= '9' ? digits_n + 1 : 0;
    }
    return digits_n == 4;
}

static bool is_fixed_key(const struct job_facts *f)
{
    const uint64_t every_ms = f->call->every_ms;
    if (every_ms == 0) {
        return false;
    }
    /* A backfill asks for old dates, which is fine while new ones run. The
     * tenth covers a day of 25 hours. */
    if (may_contain_date(f->call->key)) {
        const Pb__JobRun *last = f->record->runs[0];
        return last->ended && age_ms(f, last->began_ms + last->took_ms) >
                                  every_ms + every_ms / 10;
    }
    /* An archived run is older than all listed ones. */
    const Pb__JobRun *run =
        f->run != NULL ? f->run : f->record->runs[f->record->n_runs - 1];
    return age_ms(f, run->began_ms) >= every_ms;
}

/* The archive forgets a key after one lap of its ring. */
static bool forgets_recent_keys(const struct job_facts *f)
{
    const uint64_t every_ms = f->call->every_ms;
    const uint64_t lap_ms =
        max_u64(f->record->lap_took_ms, age_ms(f, f->record->lap_began_ms));
    return f->record->lap_took_ms != 0 &&
           lap_ms < (every_ms != 0 ? 2 * every_ms : RECENT_MS);
}

struct key_form {
    uint8_t bytes[3 * JOBS_KEY_BYTES_MAX + 1];
};

/* Returns no data for a key with an invisible character inside. */
static struct bytes canonical(const char *key, struct key_form *form)
{
    struct canon_fault fault;
    return canon_text(codec_text(key),
                      (struct canon_buffer){form->bytes, sizeof form->bytes},
                      &fault);
}

static bool may_have_other_spelling(const struct job_facts *f)
{
    struct key_form forms[2];
    const struct bytes own = canonical(f->call->key, &forms[0]);
    /* The archive has only digests. But of two spellings, at least one isn't
     * canonical. */
    if (own.data == NULL || (f->record->entries.len > 0 &&
                             !bytes_same(own, codec_text(f->call->key)))) {
        return true;
    }
    for (size_t i = 0; i < f->record->n_runs; i++) {
        const Pb__JobRun *run = f->record->runs[i];
        if (run != f->run && bytes_same(own, canonical(run->key, &forms[1]))) {
            return true;
        }
    }
    return false;
}

static void check_key(const struct job_facts *f, struct jobs_decision *out)
{
    if (out->status == JOBS_FINISHED) {
        warn_if(is_fixed_key(f), fixed_key, out);
    } else if (out->status == JOBS_BEGUN && out->attempt == 1) {
        warn_if(forgets_recent_keys(f), keys_forgotten, out);
        warn_if(may_have_other_spelling(f), key_spelling, out);
    }
}

/* --- periods -------------------------------------------------------------- */

/* The ticks have moved from the start of a period to its end, so one period
 * got two of them. A gap in the schedule leaves whole periods out instead. */
static bool has_slipped(const struct period_calls *calls)
{
    const uint64_t every_ms = calls->every_ms;
    return every_ms >= STEADY_PERIOD_MS &&
           period_start(calls->second, every_ms) ==
               period_start(calls->first, every_ms) + every_ms &&
           calls->second.utc_ms >
               calls->first.utc_ms + 2 * every_ms - every_ms / 20;
}

static void check_period(const struct job_facts *f, struct jobs_decision *out)
{
    const struct period_calls calls = {
        .first = {f->record->period_time_ms, f->record->period_local_ms},
        .second = f->call->clock,
        .every_ms = f->call->every_ms};
    if (f->order == ORDER_OLDER) {
        warn_if(out->attempt == 0, overtaken, out);
    } else if (f->order == ORDER_SAME && out->status == JOBS_FINISHED) {
        warn_if(period_ticks_span_dst(&calls), dropped_at_dst, out);
        warn_if(period_ticks_span_restart(&calls), dropped_at_restart, out);
    } else if (f->order == ORDER_NEWER) {
        warn_if(has_slipped(&calls), dropped_before, out);
    }
}

void job_warnings_add(const struct job_facts *facts, struct jobs_decision *out)
{
    if (facts->record->n_runs == 0) {
        return;
    }
    if (facts->order == ORDER_NO_PERIOD) {
        check_key(facts, out);
    } else if (facts->call->every_ms == facts->record->period_every_ms) {
        check_period(facts, out);
    }
}
