/* arguments.h - reads baton-sim's command line. */
#ifndef SIM_REPORT_ARGUMENTS_H
#define SIM_REPORT_ARGUMENTS_H

#include "util/base.h"

struct arguments {
    const char *usage; /* of the verb; set by the caller */
    const char *what;  /* argument after the verb; NULL: none */
    bool json;
    bool log;
    bool requests;
    bool covered;
    bool quick;
    bool has_seeds; /* from --seed or --seeds */
    uint64_t seed_from;
    uint64_t seed_to;
    uint64_t seconds; /* 0: not given */
    uint64_t jobs;
    bool has_at;
    uint64_t at_ms;  /* the only latency of a sweep */
    const char *out; /* file name */
    char error[256]; /* error message */
};

/* Reads the arguments after the verb argv[1], which allows the options
 * `taken`, each followed by a space, and WHAT if that is among them. False:
 * out->error has a sentence. */
MUST_USE bool arguments_read(int argc, char **argv, const char *taken,
                             struct arguments *out);
/* Quotes a word for a shell, if necessary. Returns `out`. */
const char *arguments_quoted(const char *word, char *out, size_t out_bytes);

#endif
