/* forgetting.h - erases a namespace (docs/internals/design/shared-data.md).
 *
 *   ForgetNamespace --> SweepNamespace: groups with sessions --> groups with
 *   data --> its users' reservations --> policy, quota, NAMESPACE_FORGOTTEN
 *
 * The namespace's row says that an erasure runs, so each Raft leader continues
 * it. The namespace takes nothing new meanwhile. Each step therefore takes the
 * first groups that are left, and a search never has to look again.
 *
 * Owner of `struct forgetting` and of the registry's `forgetting_n`. */
#ifndef SESSION_FORGETTING_H
#define SESSION_FORGETTING_H

#include "session/apply.h"

/* --- the commands, as in session/ops.h ------------------------------------ */
MUST_USE enum baton_status forgetting_check_command(const Pb__Command *command,
                                                    uint32_t *out_reason,
                                                    int64_t *out_detail);
void forgetting_begin(struct apply *a, const Pb__Command *command);
void forgetting_sweep(struct apply *a, const Pb__Command *command);
/* Refuses a client's checked command if it would add to a namespace that is
 * being erased. Returns true if it did. */
bool forgetting_refuses(struct apply *a, const Pb__Command *command);

/* Writes 1 to `max` commands for the next steps; 0 if the arena is full.
 * *inout_work: the limit for their cost, counted in sessions; then that cost.
 */
uint32_t forgetting_due(const struct registry *r, pool_index namespace_,
                        struct due_space space, uint32_t *inout_work);
/* Continues the erasure of a namespace whose row was loaded. */
void forgetting_loaded(struct registry *r, pool_index namespace_);

#endif
