/* crash_preload.c - kills a process before one of its calls of renameat().
 *
 *     cc -shared -fPIC -D_GNU_SOURCE tests/fault/crash_preload.c \
 *        -o crash_preload.so
 *     CRASH_AT_RENAME=3 LD_PRELOAD=./crash_preload.so batond recover ... */
#include <signal.h>
#include <stdlib.h>
#include <sys/syscall.h>
#include <unistd.h>

int renameat(int from_fd, const char *from, int to_fd, const char *to);

int renameat(int from_fd, const char *from, int to_fd, const char *to)
{
    static long calls_n;
    const char *at = getenv("CRASH_AT_RENAME");
    if (at != NULL && ++calls_n == strtol(at, NULL, 10)) {
        (void)raise(SIGKILL);
    }
    return (int)syscall(SYS_renameat2, from_fd, from, to_fd, to, 0);
}
