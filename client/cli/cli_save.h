/* cli_save.h - fetches a snapshot from the cluster into an open file.
 *
 *   the Raft leader confirms a revision --> a node that has applied it sends
 *   its rows --> the nodes with the longest history send the events
 *
 * Followers are asked for rows first, so that the leader has no extra work. */
#ifndef CLIENT_CLI_CLI_SAVE_H
#define CLIENT_CLI_CLI_SAVE_H

#include "client/cli/cli.h"

struct cli_save_file {
    int fd;
    const char *name; /* for messages */
};

/* `stale`: takes the newest state that any node has, without a majority.
 * Returns an exit code, and has reported a failure, unless cli_signalled(). */
MUST_USE int cli_save(struct cli *c, struct cli_save_file file, bool stale);

#endif
