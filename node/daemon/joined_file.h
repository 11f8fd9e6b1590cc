/* joined_file.h - a node's note, outside `data`, that it has been in a cluster
 * (docs/reference/init.md). Nodes whose disks are all missing then found no
 * second one.
 *
 * config_read() looks at the file, and sets `join` if it isn't empty. */
#ifndef NODE_DAEMON_JOINED_FILE_H
#define NODE_DAEMON_JOINED_FILE_H

#include "node/daemon/config.h"

struct joined_file {
    const struct config *config;
    bool due; /* the file is still to be written */
};

/* Warns if the file says that data is missing. Keeps `c`. */
void joined_file_start(struct joined_file *j, const struct config *c,
                       const struct store_boot *boot);
/* Call it after each turn. Tries once to write the file. */
void joined_file_look(struct joined_file *j, struct node *n);

#endif
