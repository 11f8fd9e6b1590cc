#include "util/text/span.h"

#include <stdio.h>
#include <string.h>

#include "util/text/digits.h"

#define MINUTE_MS ((uint64_t)60000)
#define HOUR_MS   (60 * MINUTE_MS)
#define DAY_MS    (24 * HOUR_MS)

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

/* Returns the run of characters from `first` to `last`, and moves *at past it
 * and the blanks that follow. */
static struct bytes take_run(const char **at, char first, char last)
{
    struct bytes run = {(const uint8_t *)*at, 0};
    for (; **at >= first && **at <= last; (*at)++) {
        run.n++;
    }
    while (**at == ' ') {
        (*at)++;
    }
    return run;
}

/* Returns 0 for an unknown unit. */
static uint64_t unit_ms(struct bytes name)
{
    static const struct {
        char names[5][8];
        uint64_t ms;
    } units[] = {
        {{"ms"}, 1},
        {{"s", "sec", "secs", "second", "seconds"}, 1000},
        {{"m", "min", "mins", "minute", "minutes"}, MINUTE_MS},
        {{"h", "hr", "hrs", "hour", "hours"}, HOUR_MS},
        {{"d", "day", "days"}, DAY_MS},
        {{"w", "week", "weeks"}, 7 * DAY_MS},
    };
    for (size_t i = 0; name.n > 0 && i < countof(units); i++) {
        for (size_t j = 0; j < countof(units[i].names); j++) {
            const char *known = units[i].names[j];
            if (strlen(known) == name.n &&
                memcmp(known, name.data, name.n) == 0) {
                return units[i].ms;
            }
        }
    }
    return 0;
}

bool span_read(const char *text, uint64_t max_ms, uint64_t *out_ms)
{
    if (decimal_read(text, 0, out_ms)) {
        return true; /* 0 needs no unit */
    }
    uint64_t sum_ms = 0;
    do {
        const struct bytes digits = take_run(&text, '0', '9');
        const uint64_t each_ms = unit_ms(take_run(&text, 'a', 'z'));
        uint64_t n = 0;
        if (each_ms == 0 ||
            !decimal_read_bytes(digits, (max_ms - sum_ms) / each_ms, &n)) {
            return false;
        }
        sum_ms += n * each_ms;
    } while (*text != '\0');
    *out_ms = sum_ms;
    return true;
}
