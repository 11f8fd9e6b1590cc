/* cli_run.h - the part of `baton once` that reads and writes the job's record.
 * cli_elect.c takes the lock and runs COMMAND; domain/jobs.h has the rules. */
#ifndef CLI_JOBS_CLI_RUN_H
#define CLI_JOBS_CLI_RUN_H

#include "cli/cli.h"
#include "cli/sessions/cli_guard.h"
#include "domain/jobs.h"

struct cli_run {
    struct cli *c;
    const struct cli_scope *job;
    const char *device;
    uint32_t patience_ms; /* for a write, while the cluster is away */
    /* The options, as given. */
    const char *every;
    const char *key;
    uint64_t attempts;
    bool skip;

    /* Only cli_run.c writes these. */
    struct jobs_call call;
    uint32_t attempt; /* once it has begun; call.key is then its key */
    bool asked;       /* the cluster has answered before */
    int code;         /* the exit code, after RUN_EXIT */
};

enum run_next {
    RUN_WAIT,  /* for the lock */
    RUN_START, /* the run is recorded: start COMMAND */
    RUN_EXIT,  /* the reason has been reported */
};

/* Checks the options, and reads the clock. Returns like cli_parse(). */
MUST_USE int cli_run_prepare(struct cli_run *r);
/* Begins the run under the lock's epoch. With 0, it only asks. */
MUST_USE enum run_next cli_run_begin(struct cli_run *r, uint64_t epoch);
/* Records how COMMAND has ended. Reports a failure, and returns its exit
 * code. */
MUST_USE int cli_run_finish(struct cli_run *r, struct guard_end end);

#endif
