/* store_map_test.c - the database's pages don't stay in the process's resident
 * memory. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "store/store_inner.h"
#include "tests/unit/assert_stub.h"
#include "tests/unit/store/store_lab.h"

#include <cmocka.h>

/* Many times what one read maps, even if the kernel takes 2 MiB for a page. */
#define ENTRIES     400u
#define ENTRY_BYTES 100000u

static uint64_t resident_bytes(void)
{
    FILE *maps = fopen("/proc/self/smaps", "r");
    assert_non_null(maps);
    char line[512];
    bool database = false;
    uint64_t kb = 0;
    while (fgets(line, sizeof line, maps) != NULL) {
        database = database || strstr(line, "/data.mdb") != NULL;
        if (database && strncmp(line, "Rss:", 4) == 0) {
            kb += strtoull(line + 4, NULL, 10);
            database = false;
        }
    }
    assert_int_equal(fclose(maps), 0);
    return kb * 1024;
}

static void read_entry(struct lab *lab, raft_index index)
{
    struct store_event read;
    store_read_log(lab->s, 1, index, index, ENTRY_BYTES);
    lab_event(lab, &read);
}

static void fill(struct lab *lab)
{
    lab_init(lab);
    lab->options.map_bytes = 256 << 20; /* it never grows */
    lab_must_open(lab);
    for (uint32_t i = 0; i < ENTRIES; i++) {
        lab_append(lab, ENTRY_BYTES);
        (void)lab_commit(lab);
    }
}

static void test_reads_leave_few_pages(void **state)
{
    (void)state;
    struct lab lab;
    fill(&lab);
    for (raft_index i = 1; i <= ENTRIES; i++) {
        read_entry(&lab, i);
    }
    /* If this thread preempts the writer, consecutive reads share a turn. */
    for (uint32_t i = 0; i < 2 * STORE_MAP_USES_MAX * STORE_TURN_READS_MAX;
         i++) {
        read_entry(&lab, 1);
    }
    assert_in_range(resident_bytes(), 0, ENTRIES * ENTRY_BYTES / 2);
    lab_end(&lab);
}

static void test_a_start_leaves_few_pages(void **state)
{
    (void)state;
    struct lab lab;
    fill(&lab);
    lab_must_close(&lab);
    lab_must_open(&lab);
    struct store_entry entry;
    for (raft_index i = 1; i <= ENTRIES + 1; i++) {
        assert_int_equal(store_boot_entry(lab.s, i, &entry), i <= ENTRIES);
    }
    read_entry(&lab, 1); /* waits for the writer */
    assert_in_range(resident_bytes(), 0, ENTRIES * ENTRY_BYTES / 2);
    lab_end(&lab);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_reads_leave_few_pages),
        cmocka_unit_test(test_a_start_leaves_few_pages),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
