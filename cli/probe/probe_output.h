/* probe_output.h - a probe's result for people, scripts and Prometheus. */
#ifndef CLI_PROBE_PROBE_OUTPUT_H
#define CLI_PROBE_PROBE_OUTPUT_H

#include "cli/probe/probe_run.h"

#define PROBE_METRICS_BYTES 4096

void probe_print(const struct probe_result *r, bool json);
/* Returns the text's length. */
size_t probe_metrics(const struct probe_result *r,
                     char out[PROBE_METRICS_BYTES]);

#endif
