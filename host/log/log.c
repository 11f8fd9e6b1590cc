#include "host/log/log.h"

#include <errno.h>
#include <pthread.h>
#include <signal.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>
#include <strings.h>
#include <time.h>
#include <unistd.h>

#include "host/log/log_json.h"
#include "util/text/utf8.h"

static const char *const names[] = {"error", "warn", "info", "debug"};

/* JSON can double an event's 2,048 bytes, and take six for one of `who`. */
#define LINE_BYTES    5632u
#define WAITING_BYTES ((size_t)256 << 10)
/* The access log leaves the rest of the buffer to other lines. */
#define ACCESS_BYTES (WAITING_BYTES / 8 * 7)

/* The loop fills one buffer while the thread writes the other. */
static struct {
    pthread_mutex_t lock;
    pthread_cond_t changed;
    char buffers[2][WAITING_BYTES];
    uint32_t fill;
    size_t n;         /* length of the buffer being filled */
    uint64_t dropped; /* since the last report */
    uint64_t dropped_total;
    bool is_full; /* also for lines other than the access log's */
    bool writing;
    bool started;
} waiting;

static char log_who[160] = "starting";
static enum log_level log_level_now = LOG_INFO;
static enum log_format log_format_now = LOG_TEXT;

void log_set(const char *who, enum log_level level)
{
    (void)snprintf(log_who, sizeof log_who, "%s", who);
    log_level_now = level;
}

void log_set_level(enum log_level level)
{
    log_level_now = level;
}

void log_set_format(enum log_format format)
{
    log_format_now = format;
}

bool log_format_from(const char *name, enum log_format *out)
{
    const bool json = strcasecmp(name, "json") == 0;
    if (!json && strcasecmp(name, "text") != 0) {
        return false;
    }
    *out = json ? LOG_JSON : LOG_TEXT;
    return true;
}

const char *log_level_name(enum log_level level)
{
    return (size_t)level < countof(names) ? names[level] : "?";
}

bool log_level_from(const char *name, enum log_level *out)
{
    for (size_t i = 0; i < countof(names); i++) {
        if (strcasecmp(names[i], name) == 0) {
            *out = (enum log_level)i;
            return true;
        }
    }
    return false;
}

/* Returns the line's length. */
static size_t format_line(char out[LINE_BYTES], int level, const char *shown)
{
    struct timespec now;
    struct tm utc;
    char stamp[40];
    (void)clock_gettime(CLOCK_REALTIME, &now);
    (void)gmtime_r(&now.tv_sec, &utc);
    size_t n = strftime(stamp, sizeof stamp, "%Y-%m-%dT%H:%M:%S", &utc);
    (void)snprintf(stamp + n, sizeof stamp - n, ".%03dZ",
                   (int)(now.tv_nsec / 1000000));
    const char *name = log_level_name((enum log_level)level);
    if (log_format_now == LOG_JSON) {
        const struct log_parts parts = {stamp, name, log_who, shown};
        n = log_json(&parts, out, LINE_BYTES - 1);
        out[n] = '\n';
        return n + 1;
    }
    int used =
        snprintf(out, LINE_BYTES, "%s %s %s %s\n", stamp, name, log_who, shown);
    return used < 0 ? 0 : min_u64((uint64_t)used, LINE_BYTES - 1);
}

/* --- the writing thread --------------------------------------------------- */

/* Write errors are ignored: there is no place to report them. */
static void write_all(const char *bytes, size_t n)
{
    while (n > 0) {
        ssize_t wrote = write(STDERR_FILENO, bytes, n);
        if (wrote < 0 && errno == EINTR) {
            continue;
        }
        if (wrote <= 0) {
            return;
        }
        bytes += wrote;
        n -= (size_t)wrote;
    }
}

static void write_dropped(uint64_t lines)
{
    char shown[64];
    char line[LINE_BYTES];
    (void)snprintf(shown, sizeof shown, "log_dropped lines=%llu",
                   (unsigned long long)lines);
    write_all(line, format_line(line, LOG_WARN, shown));
}

static void *write_lines(void *arg)
{
    (void)arg;
    (void)pthread_mutex_lock(&waiting.lock);
    for (;;) {
        while (waiting.n == 0) {
            (void)pthread_cond_wait(&waiting.changed, &waiting.lock);
        }
        const char *bytes = waiting.buffers[waiting.fill];
        size_t n = waiting.n;
        uint64_t dropped = waiting.dropped;
        waiting.fill ^= 1U;
        waiting.n = 0;
        waiting.dropped = 0;
        waiting.is_full = false;
        waiting.writing = true;
        (void)pthread_mutex_unlock(&waiting.lock);
        write_all(bytes, n);
        if (dropped > 0) {
            write_dropped(dropped);
        }
        (void)pthread_mutex_lock(&waiting.lock);
        waiting.writing = false;
        (void)pthread_cond_broadcast(&waiting.changed);
    }
    return NULL;
}

static void hand_over(const char *line, size_t n, bool is_access)
{
    (void)pthread_mutex_lock(&waiting.lock);
    /* After a dropped line, drop all of its kind until the loss is reported, so
     * that the log shows where lines are missing. */
    if (is_access ? waiting.dropped > 0 || waiting.n + n > ACCESS_BYTES
                  : waiting.is_full || waiting.n + n > WAITING_BYTES) {
        waiting.is_full = waiting.is_full || !is_access;
        waiting.dropped++;
        waiting.dropped_total++;
    } else {
        memcpy(waiting.buffers[waiting.fill] + waiting.n, line, n);
        waiting.n += n;
        (void)pthread_cond_broadcast(&waiting.changed);
    }
    (void)pthread_mutex_unlock(&waiting.lock);
}

void log_start(void)
{
    sigset_t all;
    sigset_t before;
    pthread_t thread;
    pthread_condattr_t attributes;
    if (waiting.started) {
        return;
    }
    (void)fflush(stderr);
    (void)pthread_mutex_init(&waiting.lock, NULL);
    (void)pthread_condattr_init(&attributes);
    (void)pthread_condattr_setclock(&attributes, CLOCK_MONOTONIC);
    (void)pthread_cond_init(&waiting.changed, &attributes);
    (void)pthread_condattr_destroy(&attributes);
    /* Signals are for the loop's thread. */
    (void)sigfillset(&all);
    (void)pthread_sigmask(SIG_SETMASK, &all, &before);
    waiting.started = pthread_create(&thread, NULL, write_lines, NULL) == 0;
    (void)pthread_sigmask(SIG_SETMASK, &before, NULL);
    if (waiting.started) {
        (void)pthread_detach(thread);
    }
}

void log_flush(uint32_t timeout_ms)
{
    struct timespec until;
    if (!waiting.started) {
        (void)fflush(stderr);
        return;
    }
    (void)clock_gettime(CLOCK_MONOTONIC, &until);
    until.tv_sec += timeout_ms / 1000;
    until.tv_nsec += (long)(timeout_ms % 1000) * 1000000;
    if (until.tv_nsec >= 1000000000) {
        until.tv_sec++;
        until.tv_nsec -= 1000000000;
    }
    int rc = 0;
    (void)pthread_mutex_lock(&waiting.lock);
    while (rc == 0 && (waiting.n > 0 || waiting.writing)) {
        rc = pthread_cond_timedwait(&waiting.changed, &waiting.lock, &until);
    }
    (void)pthread_mutex_unlock(&waiting.lock);
}

/* --- one line ------------------------------------------------------------- */

static void put_line(int level, const char *line, bool is_access)
{
    char shown[2048];
    char whole[LINE_BYTES];
    /* The line may contain text from other programs. */
    utf8_show((struct bytes){(const uint8_t *)line, strlen(line)}, shown,
              sizeof shown);
    size_t n = format_line(whole, level, shown);
    if (waiting.started) {
        hand_over(whole, n, is_access);
    } else {
        (void)fwrite(whole, 1, n, stderr);
    }
}

void log_line(void *arg, int level, const char *line)
{
    (void)arg;
    if (level <= (int)log_level_now) {
        put_line(level, line, false);
    }
}

void log_access(const char *line)
{
    put_line(LOG_INFO, line, true);
}

/* The writing thread never touches this count, so it needs no lock. */
uint64_t log_dropped(void)
{
    return waiting.dropped_total;
}

void log_write(enum log_level level, const char *format, ...)
{
    char line[1024];
    va_list args;
    va_start(args, format);
    (void)vsnprintf(line, sizeof line, format, args);
    va_end(args);
    log_line(NULL, (int)level, line);
}
