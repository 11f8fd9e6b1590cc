/* replica_timeline.h - carries the timeline (node/timeline/timeline.h) through
 * a restore or a recovery, and adds that event to it.
 *
 * It is a part of replica.c. Without a seed, the functions only check their
 * input. The seed gets every record, and the extent then trims them. */
#ifndef NODE_RECOVERY_REPLICA_TIMELINE_H
#define NODE_RECOVERY_REPLICA_TIMELINE_H

#include "node/recovery/replica.h"

/* These two return false if a record is malformed. */
MUST_USE bool replica_timeline_stored(struct replica *r,
                                      const struct store_record *stored);
MUST_USE bool replica_timeline_page(struct replica *r,
                                    const Pb__TimelinePage *page);
/* Takes the events of an entry after the checkpoint, before they are erased. */
void replica_timeline_events(struct replica *r, const Pb__Command *command,
                             const Pb__EventBatch *batch);
/* Gives up the records before that revision. */
void replica_timeline_trim(struct replica *r, raft_index from);

/* Call the first before a recovery's steps, and the second after each. */
void replica_timeline_restored(struct replica *r, struct registry_jump jump);
void replica_timeline_step(struct replica *r,
                           const struct registry_recovery *recovery);

#endif
