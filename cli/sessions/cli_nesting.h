/* cli_nesting.h - warns about a lock that an enclosing `baton elect` or `baton
 * once` holds. Each of them adds its lock to a private environment variable,
 * which COMMAND and its descendants inherit. */
#ifndef CLI_SESSIONS_CLI_NESTING_H
#define CLI_SESSIONS_CLI_NESTING_H

#include "cli/cli.h"

/* Call it before the guard is forked. `pool` names a role or a pool with one
 * slot; NULL: the lock is the group's baton. */
void nesting_enter(const struct cli *c, const struct cli_scope *group,
                   const char *pool);

#endif
