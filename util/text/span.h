/* span.h - a length of time as people read it: "800 ms", "1.5 s", "12 min". */
#ifndef UTIL_TEXT_SPAN_H
#define UTIL_TEXT_SPAN_H

#include "util/base.h"

struct span_text {
    char text[32];
};

struct span_text span_text(uint64_t ms);

#endif
