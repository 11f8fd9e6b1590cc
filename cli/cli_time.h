/* cli_time.h - durations and times of day, as people type and read them. Times
 * are in the local zone (TZ), and are stored as ms since 1970. */
#ifndef CLI_CLI_TIME_H
#define CLI_CLI_TIME_H

#include "util/base.h"

/* Parses an option's duration as span_read() does, but ignores blanks and
 * quotes around it. */
MUST_USE bool cli_time_duration(const char *text, uint64_t max_ms,
                                uint64_t *out_ms);

/* "14:02" means a whole minute, and "14:02:07" a second. */
struct typed_time {
    uint64_t ms;
    uint64_t length_ms;
};

/* Reads [DAY] CLOCK [ZONE], a DAY alone, an age, or a Unix timestamp.
 *
 *   DAY    2027-01-31, today, yesterday. Without it: the last such time
 *   CLOCK  14:02, 14:02:07, 14:02:07.250, 2:02pm, 2pm
 *   ZONE   Z, UTC, +01:00, -0500
 *   age    a duration, such as 90s, -1h or "2 hours ago"
 *   Unix   1798761600 or @1798761600, or 13 digits for milliseconds */
MUST_USE bool cli_time_read(const char *text, uint64_t now_ms,
                            struct typed_time *out);

enum time_form {
    TIME_CLOCK, /* 14:02:07 */
    TIME_DAY,   /* Sunday, 2027-01-31 (CET) */
    TIME_FULL,  /* 2027-01-31 14:02:07 CET */
};
struct time_text {
    char text[64];
};
struct time_text cli_time_local(uint64_t wall_ms, enum time_form form);

#endif
