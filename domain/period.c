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
