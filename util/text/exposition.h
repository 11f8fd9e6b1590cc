/* exposition.h - writes metrics in Prometheus' text format 0.0.4.
 *
 *    struct exposition x = {.out = out, .bytes = sizeof out, .prefix = "a_"};
 *    exposition_put_all(&x, metrics, countof(metrics));
 *    size_t n = exposition_finish(&x);      0: it didn't fit
 *
 * A metric is a counter if its name ends with _total, else a gauge. The format
 * requires all samples of one metric in a row, after its head. The caller owns
 * the memory. */
#ifndef UTIL_TEXT_EXPOSITION_H
#define UTIL_TEXT_EXPOSITION_H

#include "util/base.h"

struct exposition {
    char *out;
    size_t bytes; /* including the final NUL */
    size_t n;
    const char *prefix; /* of every name */
    bool full;
};

struct metric {
    const char *name;
    const char *help;
    uint64_t value;
};

/* Writes the lines HELP and TYPE. */
void exposition_head(struct exposition *x, const struct metric *m);
/* Writes m->value. `labels` is `key="value",...`, or empty. */
void exposition_sample(struct exposition *x, const struct metric *m,
                       const char *labels);
/* The same for a value in microseconds, which it writes as seconds. */
void exposition_sample_us(struct exposition *x, const struct metric *m,
                          const char *labels);
/* Write whole metrics without labels. */
void exposition_put_all(struct exposition *x, const struct metric *all,
                        size_t n);
void exposition_put_us(struct exposition *x, const struct metric *m);

/* A histogram whose bounds double from bucket to bucket. */
struct metric_histogram {
    const char *name;
    const char *help;
    uint64_t first_bound_us;
    int decimals; /* of the bounds, which are labels and so must not change */
    const uint64_t *buckets; /* not cumulative */
    size_t buckets_n;
    uint64_t count; /* includes the values above the last bound */
    uint64_t sum_us;
};
void exposition_histogram_head(struct exposition *x,
                               const struct metric_histogram *h);
void exposition_histogram(struct exposition *x,
                          const struct metric_histogram *h, const char *labels);

/* Counts durations for a histogram. Zeroed memory is an empty one. */
struct durations {
    uint64_t buckets[16]; /* [i]: up to 2^i ms, and above the one before */
    uint64_t count;
    uint64_t sum_ms;
};

static inline void durations_add(struct durations *d, uint64_t ms)
{
    const size_t at = ms <= 1 ? 0 : 64 - (size_t)__builtin_clzll(ms - 1);
    if (at < countof(d->buckets)) {
        d->buckets[at]++;
    }
    d->count++;
    d->sum_ms += ms;
}

/* The result points into `d`. */
struct metric_histogram durations_histogram(const struct durations *d,
                                            const char *name, const char *help);

/* Returns the length of the text, which ends with NUL; 0: it didn't fit. */
MUST_USE size_t exposition_finish(const struct exposition *x);

#endif
