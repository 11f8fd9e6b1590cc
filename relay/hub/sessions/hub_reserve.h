/* hub_reserve.h - reserves a key for exactly one tab of a group, for some time.
 * This is the relay's side of a page's claim().
 *
 * The cluster has no command for that, but it allows a tab's name only once on
 * a device. So every relay turns the key into the same device and tab, in a
 * namespace for claims, and the first OPEN of that session wins:
 *
 *   OPEN --ok--> won; CLOSE when the time is over
 *     |
 *   conflict
 *     '--> SESSION reads the existing session's age, duration and owner
 *            |-- still running --> lost, or won if the same tab owns it
 *            '-- past its time --> its relay is dead: ATTACH, CLOSE, OPEN
 *
 * Every relay can compute the session's secret, and so can remove an expired
 * reservation. */
#ifndef RELAY_HUB_SESSIONS_HUB_RESERVE_H
#define RELAY_HUB_SESSIONS_HUB_RESERVE_H

#include "relay/hub/hub_uplink.h"

struct browser_conn;
struct pending_call;
struct reservation;

/* Handles a TabClaim. The client gets a Claimed frame or a refusal. */
void hub_reserve(struct hub *h, struct browser_conn *c,
                 const Pb__TabFrame *frame);
/* Takes the answer to a reservation's call. May free the reservation. */
void hub_reservation_done(struct hub *h, struct reservation *reservation,
                          const struct pending_call *call,
                          const struct baton_reply *r,
                          const ProtobufCMessage *raw);
/* Fills in scope, name and secret of a reservation's call. */
void hub_reservation_fill(struct hub *h, const struct reservation *reservation,
                          struct hub_call *out);
/* Ends the reservation that contains `timer`: its time is over. */
void hub_reservation_due(struct hub *h, uint32_t *timer);
void hub_reservations_fini(struct hub *h);

/* Ends the reservations that this relay has made, or is making, for an erased
 * group. The cluster's Forget misses sessions that open later, and sessions
 * that an older cluster has stored without their parent group. */
void hub_reservations_forget(struct hub *h, const char *namespace_name,
                             const char *group);
/* Takes the BATON_SESSION_CLOSED of a session without a tab. If it was a
 * reservation's, the key is free again. */
void hub_reservation_closed(struct hub *h, const struct baton_event *e);

#endif
