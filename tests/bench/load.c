#include "tests/bench/load.h"

#include <errno.h>
#include <string.h>
#include <unistd.h>

#include "tests/unit/assert_stub.h"

void load_fail(const char *what, const char *why)
{
    (void)fprintf(stderr, "load: %s: %s\n", what, why);
    _exit(1);
}

void *load_alloc(size_t n, size_t item_bytes)
{
    void *items = calloc(n, item_bytes);
    if (items == NULL) {
        load_fail("calloc", strerror(errno));
    }
    return items;
}

uint64_t load_clock_ns(clockid_t clock)
{
    struct timespec t;
    if (clock_gettime(clock, &t) != 0) {
        load_fail("can't read a clock", strerror(errno));
    }
    return (uint64_t)t.tv_sec * 1000000000u + (uint64_t)t.tv_nsec;
}

static int by_size(const void *a, const void *b)
{
    const uint64_t x = *(const uint64_t *)a;
    const uint64_t y = *(const uint64_t *)b;
    return (x > y) - (x < y);
}

void load_sort(uint64_t *values, size_t n)
{
    qsort(values, n, sizeof *values, by_size);
}

int main(int argc, char **argv)
{
    static const struct {
        const char *name;
        int (*run)(int argc, char **argv);
    } verbs[] = {{"growth", growth_run},   {"relay", relay_run},
                 {"group", group_run},     {"fill", fill_run},
                 {"million", million_run}, {"notice", notice_run}};
    for (size_t i = 0; argc > 1 && i < countof(verbs); i++) {
        if (strcmp(argv[1], verbs[i].name) == 0) {
            return verbs[i].run(argc - 1, argv + 1);
        }
    }
    load_fail("usage", "load growth|relay|group|fill|million|notice ...");
}
