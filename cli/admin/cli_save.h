/* cli_save.h - fetches a snapshot from the cluster into an open file.
 *
 *   the Raft leader confirms a revision --> a node that has applied it sends
 *   its rows --> the nodes with the longest history send the events
 *
 * Followers are asked for rows first, so that the leader has no extra work. */
#ifndef CLI_ADMIN_CLI_SAVE_H
#define CLI_ADMIN_CLI_SAVE_H

#include "cli/cli.h"
#include "host/cipher/data_keys.h"

struct cli_save_file {
    int fd;
    const char *name; /* for messages */
    /* The first key encrypts the file. NULL: the operator hasn't chosen, so the
     * save fails if a node encrypts its own data. */
    const struct data_keys *keys;
};

struct cli_save_failure {
    enum baton_status status;
    char text[1024];
};

/* `stale`: takes the newest state that any node has, without a majority.
 * Returns false with the reason, which means nothing if cli_signalled(). */
MUST_USE bool cli_save(struct cli *c, struct cli_save_file file, bool stale,
                       struct cli_save_failure *out_failure);

#endif
