/* settings.h - reads a program's settings from flags, the environment and a
 * file. Flags override the environment, which overrides the file.
 *
 *    table of settings ----+--> values in the program's struct, with sources
 *    argv, environ, file --'    --help, --version, --settings (Markdown)
 *
 * An unknown or invalid setting stops the start, with its source and what was
 * expected. Unknown environment variables only cause a warning. Both messages
 * name the nearest setting if one is similar.
 *
 * The file (host/settings/file.h) has lines `name = value`; a list may
 * continue on indented lines. An environment variable has the program's prefix,
 * capitals, and _ for -. Quotes and separators around a value are removed
 * (util/text/value.h). In the file, a path may begin with $HERE/, the file's
 * own folder. */
#ifndef HOST_SETTINGS_SETTINGS_H
#define HOST_SETTINGS_SETTINGS_H

#include "util/text/value.h"

#define SETTINGS_PATH_BYTES  512
#define SETTINGS_LIST_BYTES  2048
#define SETTINGS_MAX         96
#define SETTINGS_WHERE_BYTES (SETTINGS_PATH_BYTES + 32)
#define SETTINGS_NAMED_BYTES (SETTINGS_WHERE_BYTES + 64)

enum setting_kind {
    SETTING_NUMBER, /* uint64_t */
    SETTING_TEXT,   /* char [] */
    SETTING_PATH,   /* the same; may begin with ~/ */
    SETTING_LIST,   /* the same: A,B,C without spaces and empty parts */
    SETTING_MAP,    /* a list with parts KEY=VALUE, where KEY is any name */
    SETTING_SWITCH, /* uint64_t, 0 or 1; as a flag it needs no value */
};

struct setting {
    const char *name;
    enum setting_kind kind;
    size_t offset; /* in the program's struct */
    size_t bytes;  /* of a char [] */
    uint64_t min;
    uint64_t max;
    const char *value; /* default */
    const char *help;
};

/* These fill a row from `kind` to `max`, for a field of the struct that the
 * table's file has defined as SETTINGS_OF. */
#define SET_CHARS(kind, field)                                                 \
    kind, offsetof(SETTINGS_OF, field), sizeof(((SETTINGS_OF *)NULL)->field),  \
        0, 0
#define SET_TEXT(field) SET_CHARS(SETTING_TEXT, field)
#define SET_PATH(field) SET_CHARS(SETTING_PATH, field)
#define SET_LIST(field) SET_CHARS(SETTING_LIST, field)
#define SET_MAP(field)  SET_CHARS(SETTING_MAP, field)
#define SET_NUMBER(field, min, max)                                            \
    SETTING_NUMBER, offsetof(SETTINGS_OF, field), 0, min, max
/* "on" means 1, also if `max` allows more. */
#define SET_SWITCH(field, max)                                                 \
    SETTING_SWITCH, offsetof(SETTINGS_OF, field), 0, 0, max

struct settings {
    const char *program; /* "batond" */
    const char *about;   /* "a node of a Baton cluster" */
    const char *prefix;  /* of environment variables: "BATON_" */
    const char *ending;  /* the last lines of --help */
    /* Variables with our prefix that belong to other programs; ends with
     * NULL. */
    const char *const *foreign;
    const struct setting *table;
    size_t table_n; /* at most SETTINGS_MAX */
};

/* The source of a setting's value: "batond.conf:7", "command line". Empty: it
 * has its default. Indexed like the table. */
typedef char settings_where[SETTINGS_WHERE_BYTES];

struct settings_source {
    int argc;
    char **argv;        /* ends with NULL, like main()'s */
    char **environment; /* like environ */
};

struct settings_target {
    void *values;          /* the program's struct; unset fields are zeroed */
    settings_where *where; /* SETTINGS_MAX of them, zeroed */
    char *error;
    size_t error_bytes;
};

enum settings_result {
    SETTINGS_RUN,
    SETTINGS_DONE,  /* printed --help, --version or --settings */
    SETTINGS_WRONG, /* `error` has a message */
};
/* Also sets the log's format, if the table has `log-format`. */
enum settings_result settings_read(const struct settings *s,
                                   const struct settings_source *source,
                                   const struct settings_target *target);

/* Reads only the file at `path`, and sets no defaults. */
MUST_USE bool settings_read_only(const struct settings *s, const char *path,
                                 const struct settings_target *target);

/* Writes the folder of the file that settings_read() has read; "": none. */
void settings_folder(const struct settings *s,
                     const struct settings_source *source,
                     char out[VALUE_BYTES_MAX + 1]);

/* A certificate and its key are in PREFIX-cert-key, or in PREFIX-cert and
 * PREFIX-key. Copies PREFIX-cert to PREFIX-cert-key, which then has the
 * certificate in both forms. Returns NULL, or a wrong setting's name and its
 * fault in `out_what`. */
#define SETTINGS_FAULT_BYTES 96
const char *settings_merge_certificate(const struct settings *s, void *values,
                                       const char *prefix,
                                       char out_what[SETTINGS_FAULT_BYTES]);

/* Returns NULL if there is no such setting. */
const struct setting *settings_find(const struct settings *s, const char *name);

/* Names a setting and its source for messages: "batond.conf:7: peers", or just
 * "peers" if it has its default. */
void settings_named(const struct settings *s, const settings_where *where,
                    const char *name, char out[SETTINGS_NAMED_BYTES]);

/* Returns "name=number" for a row of the table; the caller frees it. A text may
 * be private, so its number is 1, or 0 if it is empty. */
char *settings_pair(const struct setting *s, const void *values);

/* Cleans a value as people write it. Returns NULL, or what is wrong with it. ~/
 * becomes the environment's HOME, but an existing path stays unchanged. */
MUST_USE const char *settings_plain(enum setting_kind kind, const char *value,
                                    char **environment,
                                    char out[VALUE_BYTES_MAX + 1]);

#endif
