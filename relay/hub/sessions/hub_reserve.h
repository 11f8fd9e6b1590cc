/* hub_reserve.h - what the cluster's events mean for reserved keys. */
#ifndef RELAY_HUB_SESSIONS_HUB_RESERVE_H
#define RELAY_HUB_SESSIONS_HUB_RESERVE_H

#include "relay/hub/hub.h"

/* Ends the group's reservations that this relay has made, or is making. The
 * cluster's Forget misses those that open later, or got no parent because the
 * cluster wasn't upgraded. */
void hub_reservations_forget(struct hub *h, const char *namespace_name,
                             const char *group);
/* Takes the BATON_SESSION_CLOSED of a session without a tab. If it was a
 * reservation's, the key is free again. */
void hub_reservation_closed(struct hub *h, const struct baton_event *e);

#endif
