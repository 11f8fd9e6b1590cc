#include "cli/sessions/cli_outcome.h"

#include "util/text/utf8.h"

/* The same as that of timeout(1). */
#define EXIT_OVERRAN 124

void outcome_report_children(const struct cli *c, const struct guard_end *end)
{
    char name[4 * DESCENDANTS_NAME_BYTES];
    char text[256];
    if (end->killed_child[0] == '\0') {
        return;
    }
    utf8_show(codec_text(end->killed_child), name, sizeof name);
    (void)snprintf(text, sizeof text,
                   "killed the processes that the command left running, such "
                   "as \"%s\": make the command wait for them or stop them",
                   name);
    cli_say(c, text);
}

/* Returns why the work may be incomplete in spite of exit code 0, or NULL. */
static const char *doubt_of(const struct outcome_facts *f)
{
    if (f->end.asked || f->signalled) {
        return "the command was interrupted";
    }
    return f->end.killed_child[0] != '\0'
               ? "the command's child processes were killed"
               : NULL;
}

struct command_outcome outcome_decide(const struct cli *c,
                                      const struct outcome_facts *f)
{
    char text[256];
    outcome_report_children(c, &f->end);
    if (f->end.error != 0) {
        const char *error = guard_end_text(f->end);
        return (struct command_outcome){cli_fail(c, BATON_UNAVAILABLE, error),
                                        error};
    }
    if (f->overran) {
        (void)cli_fail(c, BATON_LIMIT,
                       "the command was stopped because it exceeded --max-run");
        return (struct command_outcome){EXIT_OVERRAN,
                                        "exceeded the maximum run time"};
    }
    if (f->end.code != 0) {
        return (struct command_outcome){f->end.code, guard_end_text(f->end)};
    }
    const char *doubt = doubt_of(f);
    if (doubt != NULL && f->rule == OUTCOME_FAIL) {
        (void)snprintf(text, sizeof text,
                       "%s, so this attempt has failed in spite of exit code 0",
                       doubt);
        return (struct command_outcome){cli_fail(c, BATON_EXPIRED, text),
                                        doubt};
    }
    if (doubt != NULL && f->rule == OUTCOME_WARN) {
        (void)snprintf(
            text, sizeof text,
            "%s, but exit code 0 counts as finished: to retry such a run, "
            "write KEY or @PERIOD instead of --key or --every",
            doubt);
        cli_say(c, text);
    }
    return (struct command_outcome){CLI_DONE, NULL};
}
