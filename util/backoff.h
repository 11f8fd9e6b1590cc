/* backoff.h - how long to wait before the next attempt.
 *
 *     failures in a row    1     2       3       ...
 *     wait                 min   2 min   4 min   up to max */
#ifndef UTIL_BACKOFF_H
#define UTIL_BACKOFF_H

#include "util/base.h"

struct backoff {
    uint32_t min_ms;
    uint32_t max_ms;
};

static inline uint32_t backoff_ms(struct backoff b, uint32_t failures)
{
    ASSERT(failures > 0);
    const uint64_t doublings = min_u64(failures - 1, 31);
    return (uint32_t)min_u64((uint64_t)b.min_ms << doublings, b.max_ms);
}

/* Half of the wait is random: clients that lost the same node don't all return
 * at once. */
static inline uint32_t backoff_spread_ms(struct backoff b, uint32_t failures,
                                         uint64_t random)
{
    const uint32_t half = backoff_ms(b, failures) / 2;
    return half + (uint32_t)(random % (half + 1));
}

#endif
