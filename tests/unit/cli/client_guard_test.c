/* client_guard_test.c - tests the guard of `baton elect` with a process that it
 * may not kill, such as one of another user behind sudo. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#include <cmocka.h>
#include <errno.h>
#include <poll.h>
#include <signal.h>
#include <sys/pidfd.h>
#include <sys/wait.h>
#include <unistd.h>

#include "cli/sessions/cli_guard.h"
#include "client/system.h"
#include "tests/unit/assert_stub.h"

#define PATIENCE_MS 20000

/* The kernel refuses signals to processes of other users. */
int pidfd_send_signal(int fd, int signo, siginfo_t *info, unsigned int flags)
{
    (void)fd;
    (void)signo;
    (void)info;
    (void)flags;
    errno = EPERM;
    return -1;
}

static pid_t read_pid(const char *path)
{
    FILE *file = fopen(path, "r");
    char line[32] = "";
    assert_non_null(file);
    assert_non_null(fgets(line, sizeof line, file));
    assert_int_equal(fclose(file), 0);
    return (pid_t)strtol(line, NULL, 10);
}

/* COMMAND leaves a process behind in another session. The guard must still
 * report that COMMAND has ended, or `baton elect` would lead forever. */
static void an_unkillable_process_doesnt_block_the_guard(void **state)
{
    (void)state;
    char path[] = "/tmp/baton-guard-XXXXXX";
    const int file = mkstemp(path);
    assert_true(file >= 0);
    assert_int_equal(close(file), 0);
    char script[200];
    (void)snprintf(script, sizeof script,
                   "pid=$(setsid -f sh -c 'echo $$; exec sleep 1000 >&-'); "
                   "echo $pid >%s; exit 7",
                   path);
    char *command[] = {(char *)"sh", (char *)"-c", script, NULL};
    struct guard g;
    assert_true(
        guard_open(&g, "acme/job", command, (struct guard_leftovers){0}));
    const uint64_t later_ms = client_now_ms() + 600000;
    guard_start(&g, 5, (struct guard_until){later_ms, later_ms});
    struct pollfd fd = {.fd = g.fd, .events = POLLIN};
    const bool told = poll(&fd, 1, PATIENCE_MS) == 1;
    const pid_t left = read_pid(path);
    const bool lives = kill(left, 0) == 0;
    struct guard_end end = {0};
    const enum guard_news news = told ? guard_hear(&g, &end) : GUARD_SILENT;
    /* Kill the process before any assertion can fail, so that nothing is left
     * behind. */
    assert_int_equal(kill(left, SIGKILL), 0);
    guard_close(&g);
    assert_int_equal(unlink(path), 0);
    assert_true(lives);
    assert_int_equal(news, GUARD_ENDED);
    assert_int_equal(end.code, 7);
    assert_int_equal(end.error, 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(an_unkillable_process_doesnt_block_the_guard),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
