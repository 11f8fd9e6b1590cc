/* hub_reserve.h - what the events of a group mean for its reserved keys. Their
 * sessions are in HUB_CLAIMS_NAMESPACE, so the cluster's Forget misses them. */
#ifndef RELAY_HUB_HUB_RESERVE_H
#define RELAY_HUB_HUB_RESERVE_H

#include "relay/hub/hub.h"

/* Ends the group's reservations that this relay has made, or is making. */
void hub_reservations_forget(struct hub *h, const char *namespace_name,
                             const char *group);

#endif
