/* pending.h - a file in the data directory that keeps a node from starting
 * while other nodes may have finished a `restore --together` without it. The
 * node would run the old cluster beside the new one, or found a third.
 *
 * The file has the founders that were agreed on, if any, so that the next
 * attempt waits for them. The caller holds the directory's lock for changes,
 * which return 0 or errno.
 *
 * The restore creates the file once it has written the new data. It creates the
 * file at its very start if the node has no readable data, or may be unknown to
 * the other nodes. */
#ifndef NODE_RECOVERY_PENDING_H
#define NODE_RECOVERY_PENDING_H

#include "raft/types.h"
#include "store/store_identity.h"

#define PENDING_ADVICE                                                         \
    "run the restore again on all nodes. To give it up, make sure that no "    \
    "node has finished it, and delete the file " STORE_FILE_PENDING            \
    " in the data directory"

bool pending_exists(int dir_fd);
struct raft_nodes pending_founders(int dir_fd);
/* Makes the file, and adds these founders to it. */
MUST_USE int pending_write(int dir_fd, const struct raft_nodes *founders);
/* Accepts an absent file. */
MUST_USE int pending_remove(int dir_fd);

#endif
