/* backup.h - a thread that saves snapshots in backup-dir
 * (docs/internals/design/operations.md).
 *
 *   wait until due --> backup_ask: pages from our own admin socket --> a part
 *   --> read it back --> backup_folder: give it its name, delete older files
 *                             |
 *   the loop <-- backup_look <-- the report
 *
 * The folder may hang for ever: the loop never touches it, and nobody waits for
 * the thread. Its files are the only record of the schedule.
 *
 * A majority must confirm that a scheduled snapshot is current. The snapshot
 * has the saving node's event history, which is shorter on a node that joined
 * later. Its timeline is complete.
 *
 * At startup, the node verifies its newest snapshot, and schedules the next
 * snapshot for backup-every after it. It takes a snapshot immediately if the
 * newest is missing, damaged, from another generation, or not encrypted with
 * the node's current key. A damaged file is logged as backup_failed. A failed
 * backup is retried with exponential backoff, from 1 s up to 10 minutes or
 * backup-every, whichever is shorter. */
#ifndef NODE_BACKUP_BACKUP_H
#define NODE_BACKUP_BACKUP_H

#include <pthread.h>

#include "node/daemon/config.h"

struct backup_thread {
    const struct config *config; /* NULL: there is no thread */
    pthread_mutex_t lock;        /* for the report; never held during a call */
    struct node_backup_report report;
    bool changed; /* atomic: the loop hasn't seen the report */
};

/* Does nothing without backup-dir. `t` is zeroed. Both must stay valid until
 * the process ends. */
void backup_start(struct backup_thread *t, const struct config *c);
/* Gives the node a changed report. Call it between turns. */
void backup_look(struct backup_thread *t, struct node *n);

#endif
