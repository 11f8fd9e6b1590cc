/* members.h - reaches the members that aren't among the configured endpoints
 * (docs/internals/design/consensus.md).
 *
 *    a node --MemberList--> member_cache.h --an endpoint fails--> dial the rest
 *    requests may go there <-- its Hello has a member's incarnation <--'
 *
 * While the endpoints serve, no other member is dialled. Each function needs
 * the client's lock. */
#ifndef CLIENT_CALLS_MEMBERS_H
#define CLIENT_CALLS_MEMBERS_H

#include "client/baton.h"
#include "client/logic/logic_route.h"
#include "proto/codec.h"
#include "transport/dial.h"

/* Adds the known members to the route, and returns their endpoints. */
route_set members_add_to_route(struct baton *b);

/* --- for the loop's thread ------------------------------------------------ */
void members_take(struct baton *b, const Pb__MemberList *m);
/* Dials the learned members, if the route wants others. */
void members_step(struct baton *b, uint64_t now_ms);
/* False: the server at this endpoint isn't known as a member. */
bool members_admit(const struct baton *b, uint32_t at,
                   const struct link_peer *peer);

#endif
