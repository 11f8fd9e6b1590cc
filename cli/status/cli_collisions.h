/* cli_collisions.h - finds users who have the name of a job, lock or elector.
 *
 * All of these are groups, so such a user's pages contend for the servers'
 * lock. The nodes' statuses don't show that. This search reads the open
 * sessions and the jobs of each namespace, and only `baton doctor` pays for it.
 *
 * Some apps share leadership between servers and browsers on purpose. The
 * search therefore looks only at the leadership of a whole user, and ignores
 * named roles such as `lead("sync")`, semaphores, rooms, and sessions that only
 * observe. It also ignores servers that report device capabilities or a
 * negative priority, because such servers are meant to compete with
 * browsers.
 *
 * `baton doctor` runs the search only while all nodes are healthy. The search
 * sees a job only after its first run, and a lock only while a server holds the
 * lock or waits for it. */
#ifndef CLI_STATUS_CLI_COLLISIONS_H
#define CLI_STATUS_CLI_COLLISIONS_H

#include "cli/cli.h"
#include "health/finding.h"

/* Adds the findings job_collision and lock_collision, for the namespaces that
 * the caller may read. It begins no read after c->timeout_ms, and says on
 * stderr if the search is incomplete. */
void collisions_examine(struct cli *c, struct findings *out);

#endif
