#include "sim/report/arguments.h"

#include <stdio.h>
#include <string.h>

#include "host/options.h"
#include "sim/report/swarm.h"
#include "util/text/digits.h"

const char *arguments_quoted(const char *word, char *out, size_t out_bytes)
{
    static const char plain[] =
        "abcdefghijklmnopqrstuvwxyz"
        "ABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_./:=@%+,-";
    const bool quoted = word[strspn(word, plain)] != 0 || word[0] == 0;
    size_t n = (size_t)snprintf(out, out_bytes, "%s", quoted ? "'" : "");
    for (const char *c = word; *c != 0 && n < out_bytes; c++) {
        n += (size_t)snprintf(out + n, out_bytes - n,
                              *c == '\'' ? "'\\''" : "%c", *c);
    }
    if (quoted && n < out_bytes) {
        (void)snprintf(out + n, out_bytes - n, "'");
    }
    return out;
}

static bool take_seeds(const char *text, struct arguments *out)
{
    const size_t n = strcspn(text, ".");
    const struct bytes from = {(const uint8_t *)text, n};
    return strncmp(text + n, "..", 2) == 0 &&
           decimal_read_bytes(from, UINT64_MAX, &out->seed_from) &&
           decimal_read(text + n + 2, UINT64_MAX, &out->seed_to) &&
           out->seed_from <= out->seed_to;
}

enum {
    ARG_SEEDS = OPTION_OWN,
    ARG_SEED,
    ARG_SECONDS,
    ARG_JOBS,
    ARG_AT,
    ARG_OUT,
};

/* Returns NULL, or what the option needs instead of this value. */
static const char *take_value(int type, const char *value,
                              struct arguments *out)
{
    switch (type) {
    case ARG_SEEDS:
        return take_seeds(value, out)
                   ? NULL
                   : "A..B, two numbers, the smaller one first";
    case ARG_SEED:
        if (!decimal_read(value, UINT64_MAX, &out->seed_from)) {
            return "a number";
        }
        out->seed_to = out->seed_from;
        return NULL;
    case ARG_SECONDS:
        return decimal_read(value, UINT64_MAX, &out->seconds) &&
                       out->seconds > 0
                   ? NULL
                   : "a number from 1";
    case ARG_JOBS:
        return decimal_read(value, SWARM_JOBS_MAX, &out->jobs) && out->jobs > 0
                   ? NULL
                   : "a number, 1 to 64";
    case ARG_AT:
        out->has_at = true;
        return decimal_read(value, 60000, &out->at_ms)
                   ? NULL
                   : "milliseconds, 0 to 60000";
    case ARG_OUT:
        out->out = value;
        return value[0] != 0 ? NULL : "a file to write";
    default:
        return NULL;
    }
}

bool arguments_read(int argc, char **argv, const char *taken,
                    struct arguments *out)
{
    const struct option_row table[] = {
        {"--seeds", ARG_SEEDS, NULL},
        {"--seed", ARG_SEED, NULL},
        {"--seconds", ARG_SECONDS, NULL},
        {"--jobs", ARG_JOBS, NULL},
        {"--at", ARG_AT, NULL},
        {"-o", ARG_OUT, NULL},
        {"--json", OPTION_FLAG, &out->json},
        {"--log", OPTION_FLAG, &out->log},
        {"--requests", OPTION_FLAG, &out->requests},
        {"--covered", OPTION_FLAG, &out->covered},
        {"--quick", OPTION_FLAG, &out->quick},
        {NULL, OPTION_FLAG, NULL},
    };
    struct option_reader r = {
        .table = table, .allowed = taken, .argc = argc, .argv = argv, .at = 2};
    int seeds_by = 0;
    *out = (struct arguments){.jobs = 1};
    while (options_next(&r)) {
        if (r.word[0] != '-' && out->what == NULL &&
            strstr(taken, "WHAT") != NULL) {
            out->what = r.word;
            continue;
        }
        if (r.kind != OPTION_KNOWN) {
            (void)snprintf(out->error, sizeof out->error,
                           "%s doesn't take \"%.80s\"", argv[1], r.word);
            return false;
        }
        const int type = r.option->type;
        if (type == ARG_SEED || type == ARG_SEEDS) {
            if (out->has_seeds && type != seeds_by) {
                (void)snprintf(out->error, sizeof out->error,
                               "--seed and --seeds can't both be given");
                return false;
            }
            out->has_seeds = true;
            seeds_by = type;
        }
        const char *needs = take_value(type, r.value, out);
        if (needs != NULL) {
            (void)snprintf(out->error, sizeof out->error,
                           "%s needs %s, not \"%.80s\"", r.option->name, needs,
                           r.value);
            return false;
        }
    }
    return true;
}
