/* load.h - the program that loads servers for the benchmarks' scripts.
 *
 *     load growth ...   large crowds at a cluster or a relay (load_growth.c)
 *     load relay ...    devices that lose their relay (load_relay.c)
 *     load group ...    messages within groups (load_group.c)
 *     load fill ...     the settings of many users (load_fill.c)
 *     load million ...  devices of those users (load_million.c)
 *     load notice ...   delays until libbaton reports a change (load_notice.c)
 *
 * Any failure ends the program: figures of such a run would be wrong. */
#ifndef TESTS_BENCH_LOAD_H
#define TESTS_BENCH_LOAD_H

#include <time.h>

#include "util/base.h"

/* These get the arguments from the verb on, and return the exit code. */
int growth_run(int argc, char **argv);
int relay_run(int argc, char **argv);
int group_run(int argc, char **argv);
int fill_run(int argc, char **argv);
int million_run(int argc, char **argv);
int notice_run(int argc, char **argv);

[[noreturn]] void load_fail(const char *what, const char *why);
/* Returns `n` zeroed items. */
void *load_alloc(size_t n, size_t item_bytes);
uint64_t load_clock_ns(clockid_t clock);
void load_sort(uint64_t *values, size_t n);

static inline uint64_t load_now_us(void)
{
    return load_clock_ns(CLOCK_MONOTONIC) / 1000;
}

#endif
