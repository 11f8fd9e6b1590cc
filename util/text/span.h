/* span.h - a length of time as people read and type it, such as "1.5 s". */
#ifndef UTIL_TEXT_SPAN_H
#define UTIL_TEXT_SPAN_H

#include "util/base.h"

struct span_text {
    char text[32];
};

struct span_text span_text(uint64_t ms);
/* Parses a duration for any option or setting: 0, 500ms, 10s, 5min, 1h30m, 7d,
 * 1w or "2 hours". Units are in lower case, because "1M" could be meant as a
 * month. False: it is invalid, or above max_ms. */
MUST_USE bool span_read(const char *text, uint64_t max_ms, uint64_t *out_ms);

#endif
