#include "domain/period.h"

#define MINUTE_MS 60000u
#define WEEK_MS   (7 * PERIOD_DAY_MS)
/* 1970 began on a Thursday. */
#define SINCE_MONDAY_MS (3 * PERIOD_DAY_MS)
/* A timer may fire a little early, and still means the period that begins. The
 * limit is below a second, so that 23:59:59 belongs to its own day. */
#define EARLY_MAX_MS 500u
#define EARLY_PART   100u
/* The calendar repeats after 400 years. */
#define CYCLE_DAYS 146097u

static bool is_local(uint64_t every_ms)
{
    return every_ms > PERIOD_HOUR_MS;
}

uint64_t period_start(struct period_clock clock, uint64_t every_ms)
{
    ASSERT(every_ms != 0);
    const uint64_t at_ms =
        (is_local(every_ms) ? clock.local_ms : clock.utc_ms) +
        min_u64(every_ms / EARLY_PART, EARLY_MAX_MS);
    const uint64_t shift_ms = every_ms % WEEK_MS == 0 ? SINCE_MONDAY_MS : 0;
    return at_ms - min_u64(at_ms, (at_ms + shift_ms) % every_ms);
}

struct date {
    uint64_t year;
    uint64_t month; /* from 0, like the day */
    uint64_t day;
};

static uint64_t days_of_month(struct date d)
{
    static const uint8_t days[] = {31, 28, 31, 30, 31, 30,
                                   31, 31, 30, 31, 30, 31};
    const bool leaps = d.month == 1 && d.year % 4 == 0 &&
                       (d.year % 100 != 0 || d.year % 400 == 0);
    return leaps ? 29 : days[d.month];
}

static struct date date_of(uint64_t days)
{
    struct date d = {1970 + days / CYCLE_DAYS * 400, 0, days % CYCLE_DAYS};
    while (d.day >= days_of_month(d)) {
        d.day -= days_of_month(d);
        d.month = (d.month + 1) % 12;
        d.year += d.month == 0;
    }
    return d;
}

/* Writes a separator and two digits, and returns their end. */
static char *put_pair(char *out, const char *separator, uint64_t number)
{
    if (*separator != '\0') {
        *out++ = *separator;
    }
    *out++ = (char)('0' + number / 10 % 10);
    *out++ = (char)('0' + number % 10);
    return out;
}

void period_name(struct period_clock clock, uint64_t every_ms,
                 char out[PERIOD_NAME_BYTES])
{
    const uint64_t start_ms = period_start(clock, every_ms);
    const struct date d = date_of(start_ms / PERIOD_DAY_MS);
    char *at = put_pair(out, "", d.year / 100);
    at = put_pair(at, "", d.year);
    at = put_pair(at, "-", d.month + 1);
    at = put_pair(at, "-", d.day + 1);
    if (every_ms % PERIOD_DAY_MS != 0) {
        at = put_pair(at, "T", start_ms / PERIOD_HOUR_MS % 24);
        at = put_pair(at, ":", start_ms / MINUTE_MS % 60);
    }
    if (every_ms % MINUTE_MS != 0) {
        at = put_pair(at, ":", start_ms / 1000 % 60);
    }
    if (!is_local(every_ms)) {
        *at++ = 'Z';
    }
    *at = '\0';
}

/* --- two ticks in one period ---------------------------------------------- */

/* A scheduler's ticks reach Baton with about the same delay. */
static bool is_about(uint64_t a_ms, uint64_t b_ms, uint64_t every_ms)
{
    return max_u64(a_ms, b_ms) - min_u64(a_ms, b_ms) <=
           min_u64(every_ms / 50, MINUTE_MS);
}

/* Baton doesn't know the scheduler's zone. Without this table, a caller that
 * tries a daily job every hour would get a warning every day. */
static bool spans_start_of_dst(const struct period_calls *calls)
{
    static const struct {
        uint8_t month; /* the first Sunday from this date, counted from 1 */
        uint8_t day;
        uint8_t hour; /* in UTC, since the start of the Saturday before it */
    } starts[] = {
        {3, 8, 31},  /* North America */
        {3, 25, 25}, /* Europe */
        {9, 2, 28},  /* Chile */
        {9, 24, 14}, /* New Zealand */
        {10, 1, 16}, /* Australia */
    };
    const uint64_t since_saturday_ms =
        (calls->second.utc_ms + SINCE_MONDAY_MS + 2 * PERIOD_DAY_MS) % WEEK_MS;
    const uint64_t saturday_ms = calls->second.utc_ms - since_saturday_ms;
    const struct date sunday = date_of(saturday_ms / PERIOD_DAY_MS + 1);
    for (size_t i = 0; i < countof(starts); i++) {
        const uint64_t at_ms = saturday_ms + starts[i].hour * PERIOD_HOUR_MS;
        if (sunday.month + 1 == starts[i].month &&
            sunday.day + 1 - starts[i].day < 7 && calls->first.utc_ms < at_ms &&
            at_ms <= calls->second.utc_ms) {
            return true;
        }
    }
    return false;
}

bool period_ticks_span_dst(const struct period_calls *calls)
{
    const uint64_t every_ms = calls->every_ms;
    const uint64_t early_ms = every_ms - PERIOD_HOUR_MS;
    const uint64_t utc_ms = calls->second.utc_ms - calls->first.utc_ms;
    const uint64_t local_ms = calls->second.local_ms - calls->first.local_ms;
    if (!is_local(every_ms) || !is_about(local_ms, early_ms, every_ms)) {
        return false;
    }
    /* The caller's clock went back, or the scheduler's went forward. */
    return is_about(utc_ms, every_ms, every_ms) ||
           (utc_ms == local_ms && spans_start_of_dst(calls));
}

/* Returns the time since cron last started counting steps of `step_ms`. */
static uint64_t since_restart_ms(struct period_clock clock, uint64_t step_ms)
{
    const uint64_t at_ms = clock.local_ms + EARLY_MAX_MS;
    if (step_ms == PERIOD_DAY_MS) {
        return date_of(at_ms / step_ms).day * step_ms + at_ms % step_ms;
    }
    return at_ms % (step_ms == PERIOD_HOUR_MS ? PERIOD_DAY_MS : PERIOD_HOUR_MS);
}

bool period_ticks_span_restart(const struct period_calls *calls)
{
    const uint64_t every_ms = calls->every_ms;
    const uint64_t step_ms = every_ms > PERIOD_DAY_MS ? PERIOD_DAY_MS
                             : is_local(every_ms)     ? PERIOD_HOUR_MS
                                                      : MINUTE_MS;
    const uint64_t first_ms = since_restart_ms(calls->first, step_ms);
    const uint64_t second_ms = since_restart_ms(calls->second, step_ms);
    const bool monthly = every_ms > 28 * PERIOD_DAY_MS;
    return every_ms % step_ms == 0 && (monthly || second_ms < step_ms) &&
           calls->second.local_ms > calls->first.local_ms + step_ms / 2 &&
           is_about(first_ms % every_ms, second_ms, every_ms);
}
