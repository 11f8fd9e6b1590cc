/* dev_counter.h - the demo's backend: a fenced counter for each user.
 *
 * It uses epochs as an app behind Baton does. It is outside of Baton, trusts no
 * claim to lead, and detects two leaders by itself. A write with an epoch below
 * the highest one seen is refused, whatever its writer believes.
 *
 * The oldest counters and terms give way to new ones. */
#ifndef CLI_DEV_DEV_COUNTER_H
#define CLI_DEV_DEV_COUNTER_H

#include <jansson.h>

#include "util/base.h"

#define DEV_COUNTERS_MAX 1024

struct dev_counter {
    char *user; /* NULL: the place is free */
    int64_t epoch;
    /* [{epoch, writer, since}]: the first write under each epoch */
    json_t *terms;
    int64_t accepted;
    int64_t fenced;
    /* Writes by two writers under one epoch, or by one that believed to lead
     * after its successor had written. Must stay 0. */
    int64_t overlaps;
};

/* Zeroed memory is empty. */
struct dev_counters {
    struct dev_counter all[DEV_COUNTERS_MAX];
    size_t next;
};

/* Times are Unix milliseconds, by this machine's clock. */
struct dev_count {
    const char *writer;
    int64_t epoch; /* at least 1 */
    bool leading;  /* the writer's right to lead wasn't over at sent_ms */
    int64_t sent_ms;
    int64_t now_ms;
};

void dev_counters_fini(struct dev_counters *c);
struct dev_counter *dev_counter_of(struct dev_counters *c, const char *user);

/* Returns why the write is refused, or NULL. */
const char *dev_counter_write(struct dev_counter *c, const struct dev_count *w);
/* Returns {epoch, accepted, fenced, overlaps}. The caller owns it. */
json_t *dev_counter_json(const struct dev_counter *c);

#endif
