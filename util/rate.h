/* rate.h - limits an action to a number per second, with bursts of ten times as
 * many.
 *
 *    now          mark                   now + 10 s
 *     |---used-----|--------------------------|
 *
 * Each action moves the mark by 1 s / per_second. An action that would move it
 * beyond the end is refused. With a mark of 0 or in the past, the whole burst
 * is available. */
#ifndef UTIL_RATE_H
#define UTIL_RATE_H

#include "util/base.h"

#define RATE_BURST_MS 10000

/* in microseconds, so that the limit works up to a million per second */
typedef uint64_t rate_mark;

/* False: over the limit; the mark is unchanged. per_second must not be 0. */
MUST_USE static inline bool rate_pay(rate_mark *mark, uint64_t now_ms,
                                     uint32_t per_second)
{
    const uint64_t now = now_ms * 1000;
    const rate_mark next = max_u64(*mark, now) + 1000000 / per_second;
    if (next > now + (uint64_t)RATE_BURST_MS * 1000) {
        return false;
    }
    *mark = next;
    return true;
}

/* When the whole burst is available again. */
static inline uint64_t rate_over_ms(rate_mark mark)
{
    return (mark + 999) / 1000;
}

#endif
