/* node_metrics.h - a node's metrics for Prometheus.
 *
 * A name never disappears. One that breaks Prometheus' rules gets a successor,
 * and is then deprecated: readers can ask for the text without it. */
#ifndef NODE_STATUS_NODE_METRICS_H
#define NODE_STATUS_NODE_METRICS_H

#include "node/node.h"

/* Enough for the metrics of a leader with the most peers, and for the longest
 * names of namespaces and jobs. */
#define NODE_METRICS_BYTES (224u << 10)

enum metrics_names {
    METRICS_ALL,
    METRICS_WITHOUT_DEPRECATED,
};

/* Returns the length of the text, which ends with NUL. */
size_t node_metrics(struct node *n, enum metrics_names names,
                    char out[NODE_METRICS_BYTES]);

#endif
