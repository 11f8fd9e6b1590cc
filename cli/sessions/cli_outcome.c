#include "cli/sessions/cli_outcome.h"

#include "util/text/utf8.h"

/* The same as that of timeout(1). */
#define EXIT_OVERRAN 124

static void report_children(const struct cli *c, const struct guard_end *end)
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

static const char *text_of(enum guard_cause cause)
{
    switch (cause) {
    case GUARD_UNRENEWED:
        return "the lease wasn't renewed in time: a longer --ttl outlasts a "
               "longer outage or pause";
    case GUARD_LOST:
        return "the lock was lost";
    case GUARD_HANDOFF:
        return "a hand-off was requested";
    case GUARD_LEAVING:
        return "the worker is exiting";
    case GUARD_DIED:
        return "its guard process was killed";
    case GUARD_OVERRUN: /* outcome_decide() reports it as an error */
    case GUARD_NO_CAUSE:
        break;
    }
    return NULL;
}

void outcome_report_signals(const struct cli *c, const struct guard_end *end,
                            const char *partition)
{
    char text[256];
    const char *cause = text_of(end->cause);
    if (cause != NULL) {
        (void)snprintf(text, sizeof text,
                       "the command%s%s was stopped because %s",
                       partition != NULL ? " of " : "",
                       partition != NULL ? partition : "", cause);
        cli_say(c, text);
    }
    report_children(c, end);
}

/* Returns why the work may be incomplete in spite of exit code 0, or NULL. */
static const char *doubt_of(const struct outcome_facts *f)
{
    if (f->end.cause != GUARD_NO_CAUSE || f->signalled) {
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
    outcome_report_signals(c, &f->end, NULL);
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
