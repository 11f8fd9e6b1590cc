/* node_backup_test.c - each backup leaves one event, also if the next backup is
 * saved before the leader has added that event. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>

#include <cmocka.h>

#include "proto/codec.h"
#include "tests/lab/lab.h"
#include "tests/unit/assert_stub.h"

#define NODES   3u
#define BACKUPS 3u

static void test_backups_in_a_row_leave_an_event_each(void **state)
{
    static struct lab lab;
    (void)state;
    lab_init(&lab, NODES, &(struct lab_listener){.arg = NULL});
    lab.commands = COMMAND_VERSION;
    for (raft_id id = 1; id <= NODES; id++) {
        assert_true(lab_start(&lab, id));
    }
    lab_run(&lab, 6000);
    for (raft_id id = 1; id <= NODES; id++) {
        struct node *n = lab_node(&lab, id)->real;
        const raft_index before = node_applied(n);
        for (uint32_t i = 1; i <= BACKUPS; i++) {
            struct node_backup_report report = {.saved_n = i};
            (void)snprintf(report.file, sizeof report.file, "%u-%u", id, i);
            node_backup_reported(n, &report);
        }
        lab_run(&lab, 3000);
        assert_int_equal(node_applied(n), before + BACKUPS);
    }
    lab_fini(&lab);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_backups_in_a_row_leave_an_event_each),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
