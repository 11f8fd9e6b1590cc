/* job_warnings.h - recognizes calls that make a job skip or repeat work without
 * any error (docs/reference/jobs.md#warnings).
 *
 * Cron mails all output, so a healthy job must stay silent: on any number of
 * replicas, with a replica that starts late, and with a schedule that has gaps.
 * Only jobs.c calls it. Pure; owns nothing.
 *
 * A period in which nobody called, such as a weekend, gets no warning. A job
 * that is called much more often than its period can get a false
 * skipped_period.
 *
 * A daily run that daylight saving time drops is reported at once on the
 * changeover dates of Europe, North America, Chile, Australia and New Zealand,
 * and by the next run elsewhere. A key with four digits in a row may be a
 * backfilled date, so it counts as fixed only if the job has been idle for more
 * than a period. key_spelling compares with recent keys, and after 16 runs
 * warns about every new key that isn't normalized. */
#ifndef DOMAIN_JOB_WARNINGS_H
#define DOMAIN_JOB_WARNINGS_H

#include "domain/jobs.h"

/* Compares a call with the newest period that has begun. */
enum period_order {
    ORDER_NO_PERIOD,
    ORDER_OLDER,
    ORDER_SAME,
    ORDER_NEWER
};

/* What a begin has found, before its own writes. */
struct job_facts {
    const struct jobs_call *call;
    const Pb__JobRecord *record;
    const Pb__JobRun *run; /* the key's newest listed run, or NULL */
    enum period_order order;
    uint64_t wall_ms;
};

/* Adds the warnings to a begin's decision, whose status is final. */
void job_warnings_add(const struct job_facts *facts, struct jobs_decision *out);

#endif
