#include "node/recovery/request.h"

#include <stdio.h>
#include <string.h>

#include "host/options.h"
#include "node/recovery/old_members.h"
#include "proto/codec.h"
#include "util/text/digits.h"
#include "util/text/utf8.h"

static const char help[] =
    "usage: batond recover --force-new-cluster --config CONF [--yes] "
    "[--above EPOCH]\n"
    "       batond restore FILE|--empty --config CONF [--together [--without "
    "NODES]]\n"
    "                      [--yes] [--above EPOCH]\n\n"
    "Both commands create a new cluster after a disaster. Use `recover` to\n"
    "continue from this node's data when a majority of the nodes is\n"
    "permanently lost. Use `restore` to start from the snapshot FILE, or with\n"
    "no data (--empty). The new cluster's epochs (fencing tokens) are higher\n"
    "than all earlier ones.\n"
    "\n"
    "Stop all nodes first, and follow the steps in recovery.md in the manual.\n"
    "FILE can be a pipe, or - for standard input, which requires --yes.\n"
    "\n"
    "Options:\n"
    "  --config CONF    The node's settings file. Flags and environment\n"
    "                   variables override it, as they do at startup.\n"
    "  --together       Restore the same snapshot on all nodes at once. Each\n"
    "                   node waits for the others, moves its old data aside,\n"
    "                   and adds `generation` to CONF.\n"
    "  --without NODES  Don't wait for these permanently lost nodes, such as\n"
    "                   4,5.\n"
    "  --yes            Don't ask for confirmation. Required if there is no\n"
    "                   terminal.\n"
    "  --above EPOCH    A number at least as high as any epoch that was ever\n"
    "                   granted. Needed only if a clock is or was wrong.\n"
    "\n"
    "Without --together, this node becomes the cluster's only member. In that\n"
    "case, run the command on one node only, and restore into an empty data\n"
    "directory.\n"
    "\n"
    "Exit codes:\n"
    "  0  Success.\n"
    "  1  The command was refused, wasn't confirmed, or failed.\n"
    "  2  The arguments are invalid.\n";

struct own_flags {
    bool force;
    bool empty;
    bool help;
    const char *above;
    const char *without;
    int kept_n; /* arguments that are left for the settings */
};

static struct own_flags take_flags(struct recovery_request *out,
                                   const struct settings_source *source)
{
    struct own_flags flags = {.kept_n = 1};
    const struct option_row table[] = {
        {"--yes", OPTION_FLAG, &out->yes},
        {"--together", OPTION_FLAG, &out->together},
        {"--without", OPTION_TEXT, &flags.without},
        {"--help", OPTION_FLAG, &flags.help},
        {"-h", OPTION_FLAG, &flags.help},
        {"--above", OPTION_TEXT, &flags.above},
        {out->restores ? "--empty" : "--force-new-cluster", OPTION_FLAG,
         out->restores ? &flags.empty : &flags.force},
        {NULL, OPTION_FLAG, NULL},
    };
    struct option_reader r = {
        .table = table, .argc = source->argc, .argv = source->argv, .at = 1};
    int value_at = 0; /* r.at behind the value of the last setting */
    while (options_next(&r)) {
        if (r.kind == OPTION_ARGUMENT && out->restores && out->file == NULL &&
            r.at != value_at) {
            out->file = r.word;
        } else if (r.kind != OPTION_KNOWN) {
            value_at =
                r.word[0] == '-' && strchr(r.word, '=') == NULL ? r.at + 1 : 0;
            r.argv[flags.kept_n++] = r.word;
        }
    }
    r.argv[flags.kept_n] = NULL;
    return flags;
}

static enum settings_result wrong(const char *error)
{
    char shown[2048];
    utf8_show(codec_text(error), shown, sizeof shown);
    (void)fprintf(stderr, "batond: %s\n", shown);
    return SETTINGS_WRONG;
}

enum settings_result recovery_request_read(struct recovery_request *out,
                                           const struct settings_source *source)
{
    char error[2048] = "";
    out->restores = strcmp(source->argv[0], "restore") == 0;
    const struct own_flags flags = take_flags(out, source);
    const struct settings_source rest = {flags.kept_n, source->argv,
                                         source->environment};
    if (flags.help) {
        (void)fputs(help, stdout);
        return SETTINGS_DONE;
    }
    if (!out->restores && !flags.force) {
        return wrong("recover needs --force-new-cluster: see batond recover "
                     "--help");
    }
    if (!out->restores && out->together) {
        return wrong("recover runs on only one node, so it has no --together");
    }
    if (out->restores && flags.empty == (out->file != NULL)) {
        return wrong("restore needs either a snapshot's file or --empty: see "
                     "batond restore --help");
    }
    if (flags.without != NULL &&
        (!out->together ||
         !old_members_read_ids(flags.without, &out->without))) {
        return wrong(
            "--without needs --together, and numbers of nodes, such as 4,5");
    }
    if (flags.above != NULL &&
        (!decimal_read(flags.above, UINT64_MAX, &out->above) ||
         out->above == 0)) {
        return wrong("--above needs an epoch: a whole number from 1");
    }
    const enum settings_result read =
        config_read(&out->config, &rest, error, sizeof error);
    return read == SETTINGS_WRONG ? wrong(error) : read;
}
