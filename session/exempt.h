/* exempt.h - the commands that the write rate limit must not refuse
 * (node/clients/node_meters.h).
 *
 * Refusing the end of some work would make it run again, or keep its lock held.
 * Refusing a repeat would tell its sender that a stored write had no effect.
 *
 * This is no way around the quota: an exempt command either stores no data, or
 * is possible only once after a counted write or a grant. Both functions take a
 * checked command, and change nothing. */
#ifndef SESSION_EXEMPT_H
#define SESSION_EXEMPT_H

#include "session/registry.h"

/* True for a direct message's receipt. The message has counted already. */
bool exempt_is_receipt(const Pb__Command *command);
/* True if the command ends work, or repeats a command that has been applied. */
bool exempt_from_throttle(struct registry *r, const Pb__Command *command);

#endif
