/* report.h - the lines in which batond's offline verbs describe data, on
 * stdout: a word, then the facts. */
#ifndef NODE_RECOVERY_REPORT_H
#define NODE_RECOVERY_REPORT_H

#include "node/recovery/replica.h"

#define REPORT_TIME_BYTES 80

/* Breaks long lines at blanks. */
void report_line(const char *word, const char *format, ...)
    __attribute__((format(printf, 2, 3)));
uint64_t report_now_ms(void);
/* Returns `out` with a text like "2026-01-31 03:12:45 UTC, 5 min ago". */
const char *report_time(uint64_t wall_ms, char out[REPORT_TIME_BYTES]);
/* A directory's log and members. */
void report_log(const struct store_look *look, const struct replica *r);
/* The last change, the registry's content, and the history. */
void report_state(const struct replica *r);
/* The jobs whose later runs a cluster with this state would have forgotten. */
void report_jobs(const struct replica *r);

/* LMDB may crash on a damaged page. Until the call with NULL, a crash prints
 * `text`, which must stay valid, and exits with 1. */
void report_crash_as(const char *text);

#endif
