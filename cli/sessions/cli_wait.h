/* cli_wait.h - ends the wait of `baton elect --wait`.
 *
 * The limit alone ends nothing: a free baton may be on its way, or the cluster
 * may be away. So elect then reads the holders, and reports "held" only if a
 * majority has just confirmed that. */
#ifndef CLI_SESSIONS_CLI_WAIT_H
#define CLI_SESSIONS_CLI_WAIT_H

#include "cli/cli.h"

struct cli_wait {
    const struct baton_pool *pool; /* without slots, it names the group */
    uint32_t slots_n;              /* 0: the baton is the group's */
    uint64_t session;              /* ours in the group; 0: none */
    uint64_t until_ms;             /* the limit, which has passed */
    bool refused; /* another session has just kept ours from opening */
};

/* CLI_DONE: wait a little, and call it again. Otherwise it has reported why the
 * wait ends, and returns the exit code. That takes at most --timeout. */
MUST_USE int cli_wait_check(const struct cli *c, const struct cli_wait *w);

#endif
