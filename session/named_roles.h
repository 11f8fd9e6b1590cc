/* named_roles.h - reports the holders of a group's named roles.
 *
 * The role NAME is slot 0 of the pool NAME: an ordinary scope, in a group whose
 * name is a hash. Its holder's names (session/table/slot_contenders.h) say
 * which role of which parent it is. Each change of that holder adds a
 * ROLE_CHANGED in the parent, which needn't exist.
 *
 * An older client's contender has no names. As the holder, it *adopts* the
 * pool's name from another contender, and keeps it. Until then, the role counts
 * as vacant. So a role's state is always what its last event said. */
#ifndef SESSION_NAMED_ROLES_H
#define SESSION_NAMED_ROLES_H

#include "session/apply.h"

/* True if the session competes for a slot, such as a named role. */
bool session_contends_for_slot(const struct registry *r, pool_index session);

/* A device's scope has granted or was vacated, as `change` reports. `was`: its
 * holder before; 0: none. */
void named_roles_follow(struct apply *a, struct scope_ref ref, pool_index was,
                        const struct event *change);
/* A contender with names has opened, and has been through its election. */
void named_roles_joined(struct apply *a, pool_index session);
/* If the scope is a role, repeats the CLAIM_REJECTED that was just emitted in
 * the role's parent, with readable names. */
void named_roles_claim_rejected(struct apply *a, struct scope_ref ref,
                                const struct event *claim);
/* Copies the WORK_FAILED that was just emitted, if the session holds a role. */
void named_roles_work_failed(struct apply *a, pool_index session);
/* Copies the STATE_DISCARDED that was just emitted, if the session contends for
 * a role. */
void named_roles_state_discarded(struct apply *a, pool_index session,
                                 enum cause cause);

#endif
