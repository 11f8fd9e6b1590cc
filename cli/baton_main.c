/* baton - the command line, one verb per run; cli_help.c lists the verbs. */
#include <signal.h>
#include <string.h>

#include "cli/cli.h"
#include "cli/cli_signals.h"
#include "host/log/log.h"
#include "host/version.h"

int main(int argc, char **argv)
{
    struct cli c = {.timeout_ms = 5000};
    bool help = false;
    bool version = false;
    /* When a reader closes our output, write() must fail; a signal would end a
     * process that may hold a baton. */
    (void)signal(SIGPIPE, SIG_IGN);
    log_set("baton", LOG_WARN);
    int rc = cli_parse_globals(&c, &argc, argv, &help, &version);
    if (rc != CLI_DONE) {
        return rc;
    }
    if (version) {
        version_print("baton");
        return CLI_DONE;
    }
    if (argc > 2 && strcmp(argv[1], "--stale") == 0) {
        /* The verb reads this flag, but people also put it first. */
        char *flag = argv[1];
        memmove((void *)&argv[1], (void *)&argv[2],
                (size_t)(argc - 2) * sizeof *argv);
        argv[argc - 1] = flag;
    }
    if (argc < 2) {
        return help ? cli_help(NULL) : cli_usage(&c, "a verb is missing");
    }
    if (strcmp(argv[1], "help") == 0) {
        return cli_help(argc > 2 ? argv[2] : NULL);
    }
    c.verb = cli_find_verb(argv[1]);
    if (c.verb == NULL) {
        return cli_usage(&c, "there is no verb \"%s\"", argv[1]);
    }
    if (help) {
        return cli_help(argv[1]);
    }
    c.argc = argc - 2;
    c.argv = argv + 2;
    rc = cli_check_room(&c);
    rc = rc == CLI_DONE ? c.verb->run(&c) : rc;
    /* Without a majority, the lease can't be closed and expires by itself. */
    uint32_t patience_ms = c.timeout_ms < 2000 ? c.timeout_ms : 2000;
    (void)baton_close(c.b, BATON_LEAVE_CLOSE, patience_ms);
    if (fflush(stdout) != 0 && rc == CLI_DONE) {
        rc = CLI_REFUSED;
    }
    if (c.end_by != 0) {
        cli_end_by(c.end_by);
    }
    return rc;
}
