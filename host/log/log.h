/* log.h - a program's log on stderr: one line for each event, `level event
 * key=value`.
 *
 *    2026-11-20T15:16:00.123Z info node=1 role role=leader term=3 leader=1
 *
 * With LOG_JSON, each line is an object instead (log_json.h).
 *
 * It never contains payloads. Only log_access() has names of groups and
 * devices, which identify people. For the loop's thread only. */
#ifndef HOST_LOG_LOG_H
#define HOST_LOG_LOG_H

#include "util/base.h"

enum log_level {
    LOG_ERROR = 0,
    LOG_WARN = 1,
    LOG_INFO = 2,
    LOG_DEBUG = 3,
};

enum log_format {
    LOG_TEXT,
    LOG_JSON,
};

/* `who` begins each line: "node=1", "relay=west-2". It is cut after 160
 * bytes. */
void log_set(const char *who, enum log_level level);
void log_set_level(enum log_level level);
/* Call it before log_start(). */
void log_set_format(enum log_format format);
/* For node_options.log and transport_options.log. `line` is "event key=value
 * ...". Control characters and malformed bytes become \xNN. */
void log_line(void *arg, int level, const char *line);
void log_write(enum log_level level, const char *format, ...)
    __attribute__((format(printf, 2, 3)));
/* Writes a line of the access log, whatever the level is. If the reader is
 * slow, these lines are dropped first, so that they displace no warning. */
void log_access(const char *line);
/* Returns the number of all lines dropped so far. */
uint64_t log_dropped(void);
/* For a line that strangers can cause, or that would repeat in each turn. True
 * at most once in 10 s. *next_ms begins as 0. */
static inline bool log_is_due(uint64_t *next_ms, uint64_t now_ms)
{
    const bool due = now_ms >= *next_ms;
    *next_ms = due ? now_ms + 10000 : *next_ms;
    return due;
}
/* Moves writing to a separate thread, so that the loop never waits for the
 * reader of stderr or a disk. While 256 KiB wait, new lines are dropped, and
 * `log_dropped lines=N` reports how many. Without a thread, the loop continues
 * to write. */
void log_start(void);
/* Waits until all lines are written, at most this long. Call it before the
 * process ends. */
void log_flush(uint32_t timeout_ms);
const char *log_level_name(enum log_level level);
/* Returns false if it isn't the name of a level. */
bool log_level_from(const char *name, enum log_level *out);
bool log_format_from(const char *name, enum log_format *out);

#endif
