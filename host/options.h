/* options.h - splits a command line into options and arguments, by a table.
 *
 *    --name    --name VALUE    --name=VALUE    -o VALUE    ARGUMENT    -    --
 *
 * The reader stores flags and texts. Its caller converts other values, and
 * decides about repeats and unknown words. Owns nothing: results point into
 * argv. A server's settings have a reader of their own (settings.h). */
#ifndef HOST_OPTIONS_H
#define HOST_OPTIONS_H

#include "util/base.h"

enum {
    OPTION_FLAG, /* sets a bool */
    OPTION_TEXT, /* sets a const char * */
    OPTION_OWN,  /* the first of the types that the caller converts */
};

struct option_row {
    const char *name; /* "--ttl"; NULL ends a table */
    int type;
    void *out; /* unchanged if the option is missing */
};

enum option_kind {
    OPTION_KNOWN,
    OPTION_UNKNOWN, /* or not allowed, or a flag with a value */
    OPTION_DASHES,  /* "--": the caller may now set `only_arguments` */
    OPTION_ARGUMENT,
};

struct option_reader {
    const struct option_row *table; /* NULL: there are no options */
    /* the allowed rows' names, each followed by a space; NULL: all */
    const char *allowed;
    /* As getopt_long() does, accepts -oVALUE and a name's unique beginning. */
    bool abbreviated;
    bool only_arguments;
    int argc;
    char **argv;
    int at; /* the next word */

    /* The result of options_next(). */
    enum option_kind kind;
    char *word;
    const struct option_row
        *option; /* the allowed row that `word` names, or NULL */
    char *value; /* empty if there is none */
    /* Follows the option's name in a sentence: "needs a value". NULL: no such
     * fault. */
    const char *wrong;
};

/* Reads one argument, or one option with its value. False: there is no more. */
bool options_next(struct option_reader *r);

#endif
