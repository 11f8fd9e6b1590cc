/* clock_preload.c - makes the clocks of one process run fast or slow from its
 * start on.
 *
 *     cc -shared -fPIC -D_GNU_SOURCE tests/fault/clock_preload.c \
 *        -o clock_preload.so
 *     CLOCK_PPM=10000 LD_PRELOAD=./clock_preload.so batond ...   # 1 % fast
 *
 * CLOCK_WALL_S moves the wall clock by so many seconds. The process gives the
 * kernel deadlines in its own time; the library converts them to the kernel's
 * time. */
#include <dlfcn.h>
#include <pthread.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/syscall.h>
#include <sys/timerfd.h>
#include <time.h>
#include <unistd.h>

#define SECOND 1000000000ll
/* Separates the two clocks: a monotonic clock stays below this value, a wall
 * clock above it. */
#define WALL_FROM (1000000000ll * SECOND)

static int64_t ppm;
static int64_t wall_s;
static int64_t start[2]; /* kernel time of CLOCK_MONOTONIC and CLOCK_BOOTTIME */

static int64_t kernel_ns(clockid_t clock)
{
    struct timespec t;
    (void)syscall(SYS_clock_gettime, clock, &t);
    return t.tv_sec * SECOND + t.tv_nsec;
}

__attribute__((constructor)) static void begin(void)
{
    const char *text = getenv("CLOCK_PPM");
    ppm = text == NULL ? 0 : strtoll(text, NULL, 10);
    text = getenv("CLOCK_WALL_S");
    wall_s = text == NULL ? 0 : strtoll(text, NULL, 10);
    start[0] = kernel_ns(CLOCK_MONOTONIC);
    start[1] = kernel_ns(CLOCK_BOOTTIME);
}

static int64_t start_of(clockid_t clock)
{
    return start[clock == CLOCK_BOOTTIME];
}

static struct timespec timespec_of(int64_t ns)
{
    return (struct timespec){ns / SECOND, ns % SECOND};
}

int clock_gettime(clockid_t clock, struct timespec *out)
{
    const long failed = syscall(SYS_clock_gettime, clock, out);
    if (failed == 0 && (clock == CLOCK_MONOTONIC || clock == CLOCK_BOOTTIME ||
                        clock == CLOCK_MONOTONIC_COARSE)) {
        const int64_t passed =
            out->tv_sec * SECOND + out->tv_nsec - start_of(clock);
        *out = timespec_of(start_of(clock) + passed + passed / 1000000 * ppm);
    }
    if (failed == 0 && clock == CLOCK_REALTIME) {
        out->tv_sec += wall_s;
    }
    return (int)failed;
}

/* Returns the kernel's time at which this process's clock shows `t`. */
static struct timespec back(const struct timespec *t, clockid_t clock)
{
    const int64_t ns = t->tv_sec * SECOND + t->tv_nsec;
    const int64_t passed = ns - start_of(clock);
    if (ns >= WALL_FROM || passed <= 0) {
        return *t;
    }
    return timespec_of(start_of(clock) + passed / (1000000 + ppm) * 1000000);
}

int pthread_cond_timedwait(pthread_cond_t *condition, pthread_mutex_t *mutex,
                           const struct timespec *until)
{
    static int (*real)(pthread_cond_t *, pthread_mutex_t *,
                       const struct timespec *);
    if (real == NULL) {
        /* Without a version, the dynamic linker returns an older function. */
        *(void **)&real =
            dlvsym(RTLD_NEXT, "pthread_cond_timedwait", "GLIBC_2.3.2");
    }
    const struct timespec kernel = back(until, CLOCK_MONOTONIC);
    return real(condition, mutex, &kernel);
}

int timerfd_settime(int fd, int flags, const struct itimerspec *when,
                    struct itimerspec *before)
{
    struct itimerspec kernel = *when;
    if ((flags & TFD_TIMER_ABSTIME) != 0 &&
        (when->it_value.tv_sec != 0 || when->it_value.tv_nsec != 0)) {
        kernel.it_value = back(&when->it_value, CLOCK_BOOTTIME);
    }
    return (int)syscall(SYS_timerfd_settime, fd, flags, &kernel, before);
}
