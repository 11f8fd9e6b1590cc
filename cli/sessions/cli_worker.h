/* cli_worker.h - elect --partitions: runs COMMAND once for each partition that
 * this worker holds. */
#ifndef CLI_SESSIONS_CLI_WORKER_H
#define CLI_SESSIONS_CLI_WORKER_H

#include "cli/cli.h"

/* With a partition's name, this is the key in which a worker shows that the
 * work fails: {"error": TEXT, "failures": N}. The libraries write it, too. */
#define FAILING_KEY_PREFIX "failing/"

struct cli_worker {
    const struct cli_scope *group;
    const char *name;
    /* The user chose the name, so the worker may restart under it. */
    bool named;
    /* The same in all groups of a machine, so that small groups spread. */
    const char *process;
    bool retry;       /* a COMMAND that fails starts again */
    bool repartition; /* waits while other workers have another number */
    uint32_t stop_ms; /* of --stop-timeout; 0: none */
    uint32_t partitions_n;
    uint32_t weight;
    uint32_t ttl_ms;
    char **command;
};

/* Runs until a signal comes, or a COMMAND ends by itself. Returns the exit
 * code. */
int cli_worker_run(struct cli *c, const struct cli_worker *options);

#endif
