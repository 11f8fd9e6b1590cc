/* self_symptoms.h - collects the relay's counters for domain/symptoms.h. */
#ifndef RELAY_DAEMON_SELF_SYMPTOMS_H
#define RELAY_DAEMON_SELF_SYMPTOMS_H

#include "domain/symptoms.h"
#include "relay/daemon/metrics.h"

struct uplink;

/* Adds a sample if one is due. It has the counters of that uplink, and those
 * that all uplinks share. */
void self_symptoms_turn(struct symptoms *s, const struct metrics_from *from,
                        const struct uplink *up, uint64_t now_ms);

#endif
