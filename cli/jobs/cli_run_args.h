/* cli_run_args.h - turns the arguments of `baton once` into a jobs_call.
 *
 * A finished key never runs again. So a mistake that yields a constant key,
 * such as 1d for @1d, would silently stop a job after its first run. KEY is
 * checked for such mistakes, while --key accepts any text. Owns nothing.
 *
 * The check refuses an empty key, an unexpanded $VARIABLE, a period without its
 * @, a program's path, and stray spaces. --time-zone doesn't change the
 * command's TZ. */
#ifndef CLI_JOBS_CLI_RUN_ARGS_H
#define CLI_JOBS_CLI_RUN_ARGS_H

#include "cli/cli.h"
#include "domain/jobs.h"

/* As given; NULL: missing. */
struct run_args {
    /* The arguments between NS/JOB and "--": [KEY] [@PERIOD]. */
    const char *words[CLI_POSITIONAL_MAX];
    int words_n;
    const char *every;
    const char *key;
    const char *time_zone;
    uint64_t attempts;
    uint32_t backoff_ms;
    bool skip;
    bool skip_busy;
    const char *device;
    char **command;
};

/* Checks the arguments and reads the clock. Returns like cli_parse(). */
MUST_USE int run_args_read(const struct cli *c, const struct run_args *a,
                           struct jobs_call *out);

#endif
