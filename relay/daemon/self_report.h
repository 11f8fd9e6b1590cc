/* self_report.h - tells the nodes of each cluster how this relay is, for
 * `baton status`, the nodes' pages and their findings. A report (RelayReport in
 * client.proto) has only facts; the rules of health judge them. */
#ifndef RELAY_DAEMON_SELF_REPORT_H
#define RELAY_DAEMON_SELF_REPORT_H

#include "domain/symptoms.h"
#include "relay/cluster/uplinks.h"
#include "relay/daemon/metrics.h"

/* For one uplink. */
struct report_target {
    struct report_links *links; /* NULL: not opened yet */
    bool has_failed;            /* to open them, and has logged that */
    struct symptoms symptoms;
    /* The counts of frames and of goodbyes from pages; when a page was last
     * heard, and the connections then. */
    uint64_t frames_n;
    uint64_t closes_n;
    uint64_t frames_ms;
    uint32_t connections_n;
};

struct self_report {
    uint64_t instance;
    uint64_t started_ms;
    uint64_t report_ms; /* when the next report is due */
    uint64_t turn_ms;   /* when the next turn is due */
    bool stopping;
    struct report_target targets[CLUSTER_MAP_CLUSTERS_MAX];
};

struct self_report self_report_make(uint64_t random);
/* Sends the reports that are due. Returns the latest time for the next call. */
uint64_t self_report_turn(struct self_report *s,
                          const struct metrics_from *from, uint64_t now_ms);
/* Reports at once that this relay stops, so that no node misses it. */
void self_report_stop(struct self_report *s, const struct metrics_from *from,
                      uint64_t now_ms);

#endif
