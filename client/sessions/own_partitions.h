/* own_partitions.h - the partitions that the client's workers hold.
 *
 * Each is kept like a session on a device with the partition's name, from its
 * grant to its loss. So the program learns of it as of any other baton. A row
 * and an event both tell all that there is to know about a partition. */
#ifndef CLIENT_SESSIONS_OWN_PARTITIONS_H
#define CLIENT_SESSIONS_OWN_PARTITIONS_H

#include "client/sessions/news.h"

/* Takes the partitions in a session's row, after roles_row(). */
void own_partitions_row(struct baton *b, const Pb__SessionInfo *row,
                        uint64_t revision);
/* Takes PARTITION_GRANTED or PARTITION_CHANGED. */
void own_partitions_event(struct baton *b, const Pb__Event *e);
/* The worker is no longer ours. `news` has the revision, and whether successors
 * wait. */
void own_partitions_drop_all(struct baton *b, struct own_session *worker,
                             struct news news);

#endif
