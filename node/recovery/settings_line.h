/* settings_line.h - puts a new `generation` into a node's settings file. A node
 * needs that line to join again after it has lost its disk.
 *
 * The file is changed in place, so it keeps its owner and mode, and may be a
 * link or a mount point. */
#ifndef NODE_RECOVERY_SETTINGS_LINE_H
#define NODE_RECOVERY_SETTINGS_LINE_H

#include "node/daemon/config.h"

struct settings_line {
    int fd; /* -1: there is no file that we may write, or it wouldn't count */
    char path[SETTINGS_WHERE_BYTES];
    uint64_t number; /* of the line with an older generation; 0: none */
};

/* Call it before the process gives up root's rights. */
void settings_line_open(struct settings_line *l, const struct config *c);
/* Closes the file. False: the operator must add the line. */
MUST_USE bool settings_line_write(struct settings_line *l, uint64_t generation);

#endif
