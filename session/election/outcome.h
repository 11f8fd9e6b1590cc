/* outcome.h - why a session or a term ended, and why the successor won.
 *
 * Only events carry these reasons. They follow from the command and the
 * registry's state, so every replica finds the same ones, and stores none.
 * Entries before COMMAND_VERSION_WORK get none, because older nodes must write
 * the same history. Owns no memory. */
#ifndef SESSION_ELECTION_OUTCOME_H
#define SESSION_ELECTION_OUTCOME_H

#include "session/election/settle.h"

/* Emits SESSION_CLOSED or SESSION_DETACHED, with its reason. */
void outcome_emit_end(struct apply *a, enum event_kind kind, pool_index session,
                      enum cause cause);
/* Explains the grant or vacancy `g`, which the scope already shows. `was_held`:
 * it has ended a term. */
struct outcome outcome_of_grant(const struct apply *a, struct scope_ref ref,
                                const struct grant *g, bool was_held);
/* Takes a session's own report that its work keeps failing, or no longer. */
void outcome_set_failing(struct apply *a, pool_index session, bool failing);

#endif
