/* swap.h - replaces the store in a data directory, so that a crash leaves the
 * old one or the new one. The directory may be a mount point, so its files
 * move one by one. A folder in it says by its name how far that has come:
 *
 *   recovery.tmp       new/ is being written. The old store counts
 *   recovery.out       from here on, the new store counts. Old files move in,
 *                      and the file of pending.h is removed
 *   recovery.in        new files move out of new/
 *   before-recovery.N  done. It has the old files, and is absent without any
 *
 * The caller holds the directory's lock. Functions return 0 or errno. */
#ifndef NODE_RECOVERY_SWAP_H
#define NODE_RECOVERY_SWAP_H

#include "util/base.h"

#define SWAP_UNFINISHED "recovery.tmp"
#define SWAP_NEW        SWAP_UNFINISHED "/new"
#define SWAP_OLD_BYTES  48

/* Removes SWAP_UNFINISHED, if it exists. */
MUST_USE int swap_abandon(int dir_fd);
/* Makes an empty SWAP_NEW for the new store. */
MUST_USE int swap_begin(int dir_fd);
/* Decides for the new store, which is closed. */
MUST_USE int swap_commit(int dir_fd);
/* True between swap_commit() and the end of swap_finish(). */
bool swap_is_pending(int dir_fd);
/* Does what is left after swap_commit(), if anything. `out_old` gets the folder
 * with the old files; empty: there is none. */
MUST_USE int swap_finish(int dir_fd, char out_old[SWAP_OLD_BYTES]);

#endif
