/* cli_run.h - the part of `baton once` that reads and writes the job's record.
 * cli_elect.c takes the lock and runs COMMAND; domain/jobs.h has the rules. */
#ifndef CLI_JOBS_CLI_RUN_H
#define CLI_JOBS_CLI_RUN_H

#include "cli/jobs/cli_run_args.h"

struct cli_run {
    struct cli *c;
    const struct cli_scope *job;
    struct run_args args;
    uint32_t patience_ms;    /* for a write, while the cluster is away */
    uint64_t retry_until_ms; /* no outage ends a call before this time */
    struct jobs_call call;   /* from run_args_read() */

    /* Only cli_run.c writes these. */
    uint32_t attempt;  /* once it has begun; call.key is then its key */
    bool asked;        /* the cluster has answered before */
    int code;          /* the exit code, after RUN_EXIT */
    uint64_t pause_ms; /* after RUN_BACK_OFF */
    const char *warned[JOBS_WARNINGS_MAX]; /* the codes that it has printed */
    uint32_t warned_n;
};

enum run_next {
    RUN_WAIT,     /* for the lock */
    RUN_BACK_OFF, /* release the lock, and ask again after pause_ms */
    RUN_START,    /* the run is recorded: start COMMAND */
    RUN_EXIT,     /* the reason has been reported */
};

/* Begins the run under the lock's epoch. With 0, it only asks. */
MUST_USE enum run_next cli_run_begin(struct cli_run *r, uint64_t epoch);
/* Records the run as failed with `error`, or as finished for NULL. If it can't,
 * it reports that and returns an exit code. */
MUST_USE int cli_run_finish(struct cli_run *r, const char *error);

#endif
