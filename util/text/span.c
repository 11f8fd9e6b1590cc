#include "util/text/span.h"

#include <stdio.h>

struct span_text span_text(uint64_t ms)
{
    struct span_text out;
    if (ms < 1000) {
        (void)snprintf(out.text, sizeof out.text, "%llu ms",
                       (unsigned long long)ms);
    } else if (ms < 10000) {
        (void)snprintf(out.text, sizeof out.text, "%.1f s", (double)ms / 1000);
    } else if (ms < 120000) {
        (void)snprintf(out.text, sizeof out.text, "%llu s",
                       (unsigned long long)(ms / 1000));
    } else if (ms < 7200000) {
        (void)snprintf(out.text, sizeof out.text, "%llu min",
                       (unsigned long long)(ms / 60000));
    } else {
        (void)snprintf(out.text, sizeof out.text, "%llu h",
                       (unsigned long long)(ms / 3600000));
    }
    return out;
}
