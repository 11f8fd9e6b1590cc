/* role_state.h - the form in which the cluster stores a named role's state.
 *
 * Pages of all releases pass a slot's state on as {"device":STATE}. The relay's
 * HTTP API and the command line add and remove that envelope for a role, so all
 * holders see the same value. Bytes that aren't JSON have no envelope. */
#ifndef DOMAIN_ROLE_STATE_H
#define DOMAIN_ROLE_STATE_H

#include "util/base.h"

#define ROLE_STATE_ENVELOPE_BYTES 11

/* `out` has space for the JSON and the envelope. */
struct bytes role_state_wrap(struct bytes json, uint8_t *out);
/* Returns the envelope's content, or no bytes. If that is no JSON, the state is
 * `stored` itself. */
struct bytes role_state_content(struct bytes stored);

#endif
