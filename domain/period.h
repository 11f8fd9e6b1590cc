/* period.h - divides a caller's wall clock into the periods of a job.
 *
 * Periods of up to an hour count in UTC, so the hour that repeats at the end of
 * daylight saving time is a new one. Longer periods count in the caller's local
 * time, so a day is a date, whether it has 23 or 25 hours and in whichever zone
 * it begins. Weeks begin on Monday. Pure; owns nothing. */
#ifndef DOMAIN_PERIOD_H
#define DOMAIN_PERIOD_H

#include "util/base.h"

#define PERIOD_HOUR_MS    UINT64_C(3600000)
#define PERIOD_DAY_MS     (24 * PERIOD_HOUR_MS)
#define PERIOD_MIN_MS     1000u
#define PERIOD_MAX_MS     (3650 * PERIOD_DAY_MS)
#define PERIOD_NAME_BYTES (sizeof "2027-01-31T03:00:00Z")

/* One reading of a clock, in ms since 1970. */
struct period_clock {
    uint64_t utc_ms;
    uint64_t local_ms;
};

/* Returns the start of the period, in the time in which it counts. `every_ms`
 * isn't 0. */
uint64_t period_start(struct period_clock clock, uint64_t every_ms);
/* Writes that start in ISO 8601, only as exactly as `every_ms` needs. Records
 * store these names, so their form must never change:
 *
 *     2027-01-31T03:05Z   periods of up to an hour
 *     2027-01-31T06:00    longer periods
 *     2027-01-31          whole days
 *
 * The time includes seconds unless the period is a whole number of minutes. */
void period_name(struct period_clock clock, uint64_t every_ms,
                 char out[PERIOD_NAME_BYTES]);

/* Two calls of a periodic job. */
struct period_calls {
    struct period_clock first;
    struct period_clock second;
    uint64_t every_ms;
};

/* For calls within one period: true if they look like two successive ticks of a
 * scheduler, rather than a tick and a late replica. The reason is a change to
 * or from daylight saving time, */
bool period_ticks_span_dst(const struct period_calls *calls);
/* or that cron starts counting again with each hour, day or month. */
bool period_ticks_span_restart(const struct period_calls *calls);

#endif
