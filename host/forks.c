#include "host/forks.h"

#include <pthread.h>

#include "util/base.h"

/* Written only while a new process has a single thread. */
static uint32_t depth;

static void in_child(void)
{
    depth++;
}

/* At load, because the program may start NNG by itself before it forks. */
__attribute__((constructor)) static void count_forks(void)
{
    const int failed = pthread_atfork(NULL, NULL, in_child);
    ASSERT(failed == 0);
}

uint32_t forks_depth(void)
{
    return depth;
}
