/* process_use_test.c - tests the search for the limit of memory, in a folder
 * that looks like /sys/fs/cgroup. */
#include <ftw.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>

#include <cmocka.h>

#include "host/process_use.h"
#include "tests/unit/assert_stub.h"

/* `text` NULL: a folder. */
static void make(const char *root, const char *name, const char *text)
{
    char path[256];
    (void)snprintf(path, sizeof path, "%s/%s", root, name);
    if (text == NULL) {
        assert_int_equal(mkdir(path, 0700), 0);
        return;
    }
    FILE *file = fopen(path, "w");
    assert_non_null(file);
    assert_true(fputs(text, file) >= 0);
    assert_int_equal(fclose(file), 0);
}

static int remove_one(const char *path, const struct stat *st, int kind,
                      struct FTW *at)
{
    (void)st;
    (void)kind;
    (void)at;
    return remove(path);
}

static void test_the_lowest_limit_counts(void **state)
{
    (void)state;
    static const char *const files[][2] = {
        {"a", NULL},
        {"a/memory.max", "2000\n"},
        {"a/free", NULL},
        {"a/free/memory.max", "max\n"},
        {"a/low", NULL},
        {"a/low/memory.max", "1000\n"},
        {"a/low/memory.high", "max\n"},
        {"a/slow", NULL},
        {"a/slow/memory.high", "500\n"},
        {"memory", NULL},
        {"memory/memory.limit_in_bytes", "3000\n"},
    };
    static const struct {
        const char *groups;
        uint64_t limit;
    } cases[] = {
        {"0::/a/low\n", 1000},
        {"0::/a/slow/child\n", 500},
        {"0::/a/free\n", 2000},
        {"0::/\n", UINT64_MAX},
        {"", UINT64_MAX},
        /* A container under version 1 sees its group as the top one. */
        {"5:cpu:/a\n4:memory:/docker/1\n0::/a\n", 3000},
    };
    char root[] = "/tmp/baton-groups-XXXXXX";
    assert_non_null(mkdtemp(root));
    for (size_t i = 0; i < countof(files); i++) {
        make(root, files[i][0], files[i][1]);
    }
    for (size_t i = 0; i < countof(cases); i++) {
        assert_int_equal(process_use_group_limit(root, cases[i].groups),
                         cases[i].limit);
    }
    assert_int_equal(nftw(root, remove_one, 8, FTW_DEPTH | FTW_PHYS), 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_the_lowest_limit_counts),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
