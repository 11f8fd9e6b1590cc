#include "util/text/exposition.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#define US_PER_S 1000000u

static void put(struct exposition *x, const char *format, ...)
    __attribute__((format(printf, 2, 3)));
static void put(struct exposition *x, const char *format, ...)
{
    ASSERT(x->n < x->bytes);
    va_list args;
    va_start(args, format);
    const int n = vsnprintf(x->out + x->n, x->bytes - x->n, format, args);
    va_end(args);
    if (n < 0 || (size_t)n >= x->bytes - x->n) {
        x->full = true;
        return;
    }
    x->n += (size_t)n;
}

static void put_head(struct exposition *x, const char *name, const char *help,
                     const char *type)
{
    ASSERT(help[0] != '\0');
    put(x, "# HELP %s%s %s\n# TYPE %s%s %s\n", x->prefix, name, help, x->prefix,
        name, type);
}

/* Writes a sample up to its value. */
static void put_name(struct exposition *x, const char *name, const char *suffix,
                     const char *labels)
{
    if (labels[0] == '\0') {
        put(x, "%s%s%s ", x->prefix, name, suffix);
    } else {
        put(x, "%s%s%s{%s} ", x->prefix, name, suffix, labels);
    }
}

static void put_seconds(struct exposition *x, uint64_t us)
{
    put(x, "%" PRIu64 ".%06" PRIu64 "\n", us / US_PER_S, us % US_PER_S);
}

void exposition_head(struct exposition *x, const struct metric *m)
{
    const size_t n = strlen(m->name);
    const bool counts = n > 6 && memcmp(m->name + n - 6, "_total", 6) == 0;
    put_head(x, m->name, m->help, counts ? "counter" : "gauge");
}

void exposition_sample(struct exposition *x, const struct metric *m,
                       const char *labels)
{
    put_name(x, m->name, "", labels);
    put(x, "%" PRIu64 "\n", m->value);
}

void exposition_sample_us(struct exposition *x, const struct metric *m,
                          const char *labels)
{
    put_name(x, m->name, "", labels);
    put_seconds(x, m->value);
}

void exposition_put_all(struct exposition *x, const struct metric *all,
                        size_t n)
{
    for (size_t i = 0; i < n; i++) {
        exposition_head(x, &all[i]);
        exposition_sample(x, &all[i], "");
    }
}

void exposition_put_us(struct exposition *x, const struct metric *m)
{
    exposition_head(x, m);
    exposition_sample_us(x, m, "");
}

void exposition_histogram_head(struct exposition *x,
                               const struct metric_histogram *h)
{
    put_head(x, h->name, h->help, "histogram");
}

void exposition_histogram(struct exposition *x,
                          const struct metric_histogram *h, const char *labels)
{
    ASSERT(h->buckets_n < 32);
    const char *comma = labels[0] == '\0' ? "" : ",";
    uint64_t below = 0;
    for (size_t i = 0; i < h->buckets_n; i++) {
        below += h->buckets[i];
        put(x, "%s%s_bucket{%s%sle=\"%.*f\"} %" PRIu64 "\n", x->prefix, h->name,
            labels, comma, h->decimals,
            (double)(h->first_bound_us << i) / US_PER_S, below);
    }
    put(x, "%s%s_bucket{%s%sle=\"+Inf\"} %" PRIu64 "\n", x->prefix, h->name,
        labels, comma, h->count);
    put_name(x, h->name, "_sum", labels);
    put_seconds(x, h->sum_us);
    put_name(x, h->name, "_count", labels);
    put(x, "%" PRIu64 "\n", h->count);
}

struct metric_histogram durations_histogram(const struct durations *d,
                                            const char *name, const char *help)
{
    return (struct metric_histogram){
        .name = name,
        .help = help,
        .first_bound_us = 1000,
        .decimals = 3,
        .buckets = d->buckets,
        .buckets_n = countof(d->buckets),
        .count = d->count,
        .sum_us = d->sum_ms * 1000,
    };
}

size_t exposition_finish(const struct exposition *x)
{
    return x->full ? 0 : x->n;
}
