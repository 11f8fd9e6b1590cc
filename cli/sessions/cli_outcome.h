/* cli_outcome.h - decides whether a COMMAND that has ended did its work.
 *
 * Exit code 0 doesn't prove that: many programs exit with 0 at SIGTERM, and a
 * script's children may have been killed afterwards. Owns nothing. */
#ifndef CLI_SESSIONS_CLI_OUTCOME_H
#define CLI_SESSIONS_CLI_OUTCOME_H

#include "cli/sessions/cli_guard.h"

/* How to treat exit code 0 of a COMMAND that Baton has cut short. */
enum outcome_rule {
    OUTCOME_ACCEPT, /* elect: being stopped is a leader's normal end */
    OUTCOME_WARN,   /* once with --key or --every */
    OUTCOME_FAIL,   /* once with KEY or @PERIOD */
};

struct outcome_facts {
    struct guard_end end;
    bool signalled; /* we got a signal for COMMAND */
    bool overran;   /* it reached --max-run */
    enum outcome_rule rule;
};

struct command_outcome {
    int code;          /* our exit code */
    const char *error; /* for the job history; static. NULL: it has finished */
};

/* Also tells the user whatever COMMAND's own exit code doesn't show. */
struct command_outcome outcome_decide(const struct cli *c,
                                      const struct outcome_facts *f);
/* Tells the user why Baton has signalled COMMAND or its children, if it has.
 * `partition` is COMMAND's, or NULL. */
void outcome_report_signals(const struct cli *c, const struct guard_end *end,
                            const char *partition);

#endif
