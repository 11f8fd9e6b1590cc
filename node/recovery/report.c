#include "node/recovery/report.h"

#include <inttypes.h>
#include <signal.h>
#include <stdarg.h>
#include <stdio.h>
#include <time.h>
#include <unistd.h>

#include "host/system_clock.h"
#include "session/shared/jobs.h"
#include "session/shared/read.h"
#include "util/text/utf8.h"

#define WORD_COLUMNS   10
#define TEXT_COLUMNS   100u
#define JOBS_NAMED_MAX 50u
#define NODES_BYTES    (RAFT_NODES_MAX * 12 + 1)

void report_line(const char *word, const char *format, ...)
{
    char raw[2048];
    char text[2048];
    va_list args;
    va_start(args, format);
    (void)vsnprintf(raw, sizeof raw, format, args);
    va_end(args);
    utf8_show(codec_text(raw), text, sizeof text);
    for (const char *at = text; *at != '\0'; word = "") {
        size_t n = strlen(at);
        if (n > TEXT_COLUMNS) {
            const char *blank = memrchr(at, ' ', TEXT_COLUMNS);
            n = blank != NULL ? (size_t)(blank - at) : strcspn(at, " ");
        }
        (void)printf("%-*s%.*s\n", WORD_COLUMNS, word, (int)n, at);
        at += n + (at[n] == ' ');
    }
    (void)fflush(stdout);
}

uint64_t report_now_ms(void)
{
    return system_clock_ms(CLOCK_REALTIME);
}

const char *report_time(uint64_t wall_ms, char out[REPORT_TIME_BYTES])
{
    static const struct {
        const char *name;
        uint64_t ms;
    } units[] = {
        {"days", 86400000}, {"h", 3600000}, {"min", 60000}, {"s", 1000}};
    const uint64_t now_ms = report_now_ms();
    const uint64_t ms = max_u64(now_ms, wall_ms) - min_u64(now_ms, wall_ms);
    const time_t seconds = (time_t)(wall_ms / 1000);
    struct tm parts;
    size_t n = 0;
    size_t unit = 0;
    if (gmtime_r(&seconds, &parts) != NULL) {
        n = strftime(out, REPORT_TIME_BYTES / 2, "%Y-%m-%d %H:%M:%S UTC",
                     &parts);
    }
    while (unit + 1 < countof(units) && ms < 2 * units[unit].ms) {
        unit++;
    }
    (void)snprintf(out + n, REPORT_TIME_BYTES - n, ", %" PRIu64 " %s %s",
                   ms / units[unit].ms, units[unit].name,
                   wall_ms > now_ms + 1000 ? "ahead of this clock" : "ago");
    return out;
}

static const char *nodes_text(const struct raft_nodes *nodes,
                              char out[NODES_BYTES])
{
    size_t n = 0;
    for (uint32_t i = 0; i < nodes->n; i++) {
        n += (size_t)snprintf(out + n, NODES_BYTES - n, " %u", nodes->ids[i]);
    }
    return n == 0 ? " none" : out;
}

void report_log(const struct store_look *look, const struct replica *r)
{
    const struct store_boot *boot = &look->boot;
    char texts[3][NODES_BYTES];
    report_line("log",
                "last term %" PRIu64 ", last index %" PRIu64 "; %" PRIu64
                " entries kept, checkpoint at %" PRIu64,
                boot->last.term, boot->last.index,
                boot->last.index + 1 - boot->first, boot->checkpoint.index);
    report_line("members", "voters%s; learners%s",
                nodes_text(&r->config.voters, texts[0]),
                nodes_text(&r->config.learners, texts[1]));
    if (r->config.voters_old.n > 0) {
        report_line("", "a change was under way, from the voters%s",
                    nodes_text(&r->config.voters_old, texts[2]));
    }
}

void report_state(const struct replica *r)
{
    const uint64_t wall_ms = registry_wall_ms(r->registry);
    struct registry_counts counts;
    struct shared_counts shared;
    char time[REPORT_TIME_BYTES];
    registry_counts(r->registry, &counts);
    registry_shared_counts(r->registry, &shared);
    report_line("state", "revision %" PRIu64 ", written %s",
                registry_applied(r->registry),
                wall_ms == 0 ? "at an unknown time"
                             : report_time(wall_ms, time));
    report_line("content",
                "%" PRIu64 " namespaces, %" PRIu64 " sessions, %" PRIu64
                " leases, %" PRIu64 " held batons, %" PRIu64 " keys, %" PRIu64
                " kept messages",
                counts.namespaces, counts.sessions, counts.leases,
                counts.batons, shared.keys, shared.messages);
    report_line("history", "%" PRIu64 " events, from revision %" PRIu64 " on%s",
                r->events_n, r->events_from,
                r->history_damaged    ? "; stored ones are damaged"
                : r->timeline_damaged ? "; the timeline is damaged"
                                      : "");
}

void report_jobs(const struct replica *r)
{
    uint64_t jobs_n = 0;
    for (uint32_t at = 1; at <= registry_job_index_max(r->registry); at++) {
        struct job_view job;
        if (!registry_job_at(r->registry, at, 0, &job)) {
            continue;
        }
        if (jobs_n == 0) {
            report_line("jobs",
                        "A key that has finished since then runs again when a "
                        "program asks for it. That concerns any newer job, and "
                        "these:");
        }
        if (jobs_n++ < JOBS_NAMED_MAX) {
            report_line("", "%s/%s", job.namespace_name, job.job);
        }
    }
    if (jobs_n > JOBS_NAMED_MAX) {
        report_line("", "and %" PRIu64 " more, which baton jobs lists",
                    jobs_n - JOBS_NAMED_MAX);
    }
}

static const char *volatile crash_text;

static void on_crash(int number)
{
    const char *text = crash_text;
    (void)number;
    const ssize_t n = write(STDOUT_FILENO, text, strlen(text));
    (void)n;
    _exit(1);
}

void report_crash_as(const char *text)
{
    static const int numbers[] = {SIGSEGV, SIGBUS, SIGABRT, SIGFPE};
    struct sigaction action = {.sa_handler = text != NULL ? on_crash : SIG_DFL};
    (void)sigemptyset(&action.sa_mask);
    crash_text = text != NULL ? text : crash_text;
    for (size_t i = 0; i < countof(numbers); i++) {
        (void)sigaction(numbers[i], &action, NULL);
    }
}
