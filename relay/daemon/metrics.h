/* metrics.h - the page /metrics, in the text format of Prometheus. The relay's
 * modules keep their own counters; this one reads them for each request. */
#ifndef RELAY_DAEMON_METRICS_H
#define RELAY_DAEMON_METRICS_H

#include "client/baton.h"
#include "util/base.h"

struct backend;
struct edge;
struct change_streams;
struct reporters;
struct tls_identity;
struct token_source;
struct uplinks;

/* Sources of the metrics; NULL ones are left out. With several uplinks, their
 * metrics have the label `cluster`. */
struct metrics_from {
    const struct uplinks *uplinks; /* required */
    const struct edge *edge;
    const struct token_source *source;
    struct tls_identity *cluster_tls;
    const struct backend *backend;
    const struct change_streams *change_streams;
    const struct reporters *reporters; /* given with `change_streams` */
};

/* Writes the text format 0.0.4. Returns its length; 0: it doesn't fit. */
MUST_USE size_t metrics_write(const struct metrics_from *from, char *out,
                              size_t out_bytes);

#endif
