/* system_clock.h - reads any of the system's clocks. Code that also runs in the
 * simulator uses clock.h instead. */
#ifndef HOST_SYSTEM_CLOCK_H
#define HOST_SYSTEM_CLOCK_H

#include <stdint.h>
#include <time.h>

/* Returns 0 if the system lacks that clock. */
static inline uint64_t system_clock_us(clockid_t id)
{
    struct timespec now = {0, 0};
    (void)clock_gettime(id, &now);
    return (uint64_t)now.tv_sec * 1000000u + (uint64_t)now.tv_nsec / 1000u;
}

static inline uint64_t system_clock_ms(clockid_t id)
{
    return system_clock_us(id) / 1000u;
}

/* Returns the clock's time after `ms`, for a wait with a deadline. */
static inline struct timespec system_clock_in(clockid_t id, uint64_t ms)
{
    const uint64_t us = system_clock_us(id) + ms * 1000u;
    return (struct timespec){(time_t)(us / 1000000u),
                             (long)(us % 1000000u) * 1000};
}

#endif
