/* progress.h - the progress that a holder saves for its successors
 * (docs/internals/design/elections.md).
 *
 * A hand-off's state ends with its scope, and a crash leaves none. Saved
 * progress outlasts both, because it is a hidden key of shared data:
 *
 *     scope                  group          key
 *     a group                the same       .baton/saved/
 *     a partition            the same       .baton/saved/partition-17
 *     a slot                 its parent     .baton/saved/#slot-HASH
 *
 * A holder that got no state from its predecessor reads that key as its state,
 * so clients need no second way. The key's writer names the last partition:
 * progress of another numbering doesn't count. In place of a base revision, a
 * version has its save's sequence. So a delayed save can't undo a later one,
 * even after a busy cluster has dropped the term's dedup record.
 *
 * Without saved progress, the key may have a left state: the last state of a
 * holder with stop_ms that had no successor, or that held a partition. Its
 * writer begins with "left:". It lasts for one term of work, so it doesn't
 * return after a crash. Finished work leaves no state, because the next run of
 * the same job would take it for progress and skip its own work. */
#ifndef SESSION_SHARED_PROGRESS_H
#define SESSION_SHARED_PROGRESS_H

#include "session/apply.h"

/* Returns the size of a held scope's saved progress or left state; 0: none. */
uint32_t progress_bytes(const struct registry *r, struct scope_ref ref);
/* Copies the saved progress or left state of a held scope. OK, NOT_FOUND; BUSY:
 * the arena is full. */
MUST_USE enum baton_status progress_get(const struct registry *r,
                                        struct scope_ref ref,
                                        struct arena *arena, struct bytes *out);
/* True if the held scope has saved progress. A left state doesn't count. */
bool progress_is_saved(const struct registry *r, struct scope_ref ref);
/* Writes the progress of a held scope, and sets the reply as PutKey does. */
void progress_save(struct apply *a, struct scope_ref ref,
                   const Pb__SaveState *c);
/* True if a save with this epoch and sequence has been applied. */
bool progress_is_repeat(const struct apply *a, struct scope_ref ref,
                        const Pb__SaveState *c);
/* The holder leaves this state for its successor. It also replaces the saved
 * progress, if there is one, which would otherwise be older after the next
 * crash. If a limit refuses that, the older progress stays. */
void progress_replace(struct apply *a, struct scope_ref ref,
                      struct bytes state);

/* Stores the holder's last state as a left state. Does nothing if the holder
 * has no stop_ms, if the key is in use, or if a limit refuses it. An entry can
 * store only one, because revisions identify a group's versions. */
void progress_leave(struct apply *a, struct scope_ref ref, struct bytes state);
/* True if the scope has a key, and the session has stop_ms. */
bool progress_may_leave(const struct registry *r, struct scope_ref ref,
                        pool_index session);
/* True if an earlier write of this state has reached the key, or for an empty
 * `state`, that of any state. It compares only the sizes. The scope may be
 * vacant, so `session` is one of its contenders. */
bool progress_contains(const struct registry *r, struct scope_ref ref,
                       pool_index session, struct bytes state);
/* Compares the bytes, for a state that may never have been written. */
bool progress_equals(const struct registry *r, struct scope_ref ref,
                     pool_index session, struct bytes state);
/* Removes the left state of a held scope, unless it was left after that
 * revision. Returns true if it removed one. */
bool progress_use_up(struct apply *a, struct scope_ref ref, uint64_t revision);
/* The group's first worker has opened. Removes the left states of other
 * numberings, which its work outdates. */
void progress_renumber(struct apply *a, const Pb__Path *group,
                       uint32_t partitions_n);

#endif
