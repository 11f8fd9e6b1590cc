/* routes.h - what the routes of the HTTP API have in common. backend.h tells
 * how a request gets here.
 *
 * A route is a path in ../openapi.json, and up to two functions in a file of
 * this folder. The build declares them, with the path's operationId as X:
 *
 *   bool route_X_read(const struct request_fields *in, struct api_request *r);
 *   void route_X_start(struct backend_job *job);
 *
 * route_X_read() copies the route's own fields into `r`, with the functions of
 * fields.h, and checks the rules between fields. It does no I/O. Missing and
 * unknown fields have been refused before. request.c has also read op, user,
 * room, device and ttl_ms; a route without other fields has no such function.
 *
 * route_X_start() begins the work, usually by a call to the cluster. It or a
 * later callback must end the job exactly once, as with job_answer() or
 * job_fail() (backend_inner.h).
 *
 * A new field needs a member in struct api_request (request.h). ./dev fmt
 * updates the manual's tables. /v1/demote in route_operate.c is a short
 * example.
 *
 * Under access control, the relay needs `read` for /v1/leader, /v1/presence,
 * /v1/verify and direct messages. It also needs `write` for a direct message
 * with an `id`, and `lead` to record a failed /v1/verify. /v1/demote needs
 * `pass`, /v1/handoff needs `pass` and `read`, and /v1/forget needs `write`,
 * `pass` and `read`.
 *
 * Without a majority, the relay checks the tokens for /v1/leader and
 * /v1/presence against the revocations that it already knows. It serves no
 * other route then. */
#ifndef RELAY_API_ROUTES_ROUTES_H
#define RELAY_API_ROUTES_ROUTES_H

#include "relay/api/backend_inner.h"
#include "relay/api/fields.h"
#include "relay/hub/messages/hub_subscription.h"

/* route_state.c: sets the request's key, or deletes it for OP_DELETE, and ends
 * the job with the result. */
void route_state_write(struct backend_job *job);

/* route_revoke.c: answers the jobs whose revocation has reached all relays.
 * Returns the time of the next call. */
uint64_t revoke_tick(struct backend *b, uint64_t now_ms);

#endif
