/* cli_descendants.h - finds and ends the processes below this one, by /proc. */
#ifndef CLI_SESSIONS_CLI_DESCENDANTS_H
#define CLI_SESSIONS_CLI_DESCENDANTS_H

#include <sys/types.h>

#include "util/base.h"

/* interval of checks for remaining processes */
#define DESCENDANTS_SWEEP_MS 10
/* The kernel's limit for a process name, including the NUL. */
#define DESCENDANTS_NAME_BYTES 16

struct hit {
    int signo;
    pid_t groups[2]; /* only processes in these groups; 0: in all */
};

/* Makes orphans below this process its children. False: it doesn't, because it
 * has children already, which would look like such orphans. */
bool descendants_adopt(void);
void descendants_signal(const struct hit *hit);
/* Reaps the children that have ended. Returns false if none is left. */
bool descendants_remain(void);
/* Writes the name of one child for a message, or "?" if it finds none. */
void descendants_name(char out[DESCENDANTS_NAME_BYTES]);
/* Kills them until none is left that we may kill, and reaps our children. */
void descendants_sweep(void);

#endif
