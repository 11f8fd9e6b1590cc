/* recovery.h - batond's verbs for a node that doesn't run, and what a start has
 * to know about them (docs/operate/recovery.md).
 *
 *   doctor   a directory ------> replica --> report
 *   recover  a directory ---.
 *   restore  a snapshot -----+-> replica --> jump --> seed --> swap
 *            nothing -------'               '-- rebuild --'
 *
 * With --together, all nodes meet before the seed, and again before the swap.
 */
#ifndef NODE_RECOVERY_RECOVERY_H
#define NODE_RECOVERY_RECOVERY_H

#include "node/daemon/config.h"

#define RECOVERY_USAGE 2

bool recovery_is_verb(const char *word);
/* Runs the verb in source->argv[1], and may reorder the arguments. Returns the
 * exit code. */
int recovery_run(const struct settings_source *source);

/* The verbs get the arguments from their own name on. */
int recovery_doctor(const struct settings_source *source);
/* The verbs recover and restore. */
int recovery_found(const struct settings_source *source);

/* Before a start opens the store: finishes a recovery that a crash interrupted,
 * and takes the generation of the directory. Returns false, with a message, if
 * the directory is of another cluster or in an unfinished restore. A dry run
 * can't finish a recovery, and empties c->data instead. */
MUST_USE bool recovery_check_start(struct config *c, char *error,
                                   size_t error_bytes);

#endif
