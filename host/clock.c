#include "host/clock.h"

#include <time.h>

#include "util/base.h"

uint64_t host_now_us(void)
{
    struct timespec t;
    int failed = clock_gettime(CLOCK_MONOTONIC, &t);
    ASSERT(failed == 0);
    return (uint64_t)t.tv_sec * 1000000 + (uint64_t)t.tv_nsec / 1000;
}

uint64_t host_now_ms(void)
{
    return host_now_us() / 1000;
}
