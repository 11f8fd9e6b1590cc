/* cli_keys.h - what the verbs of `baton state` share: their arguments, a copy
 * of a group's keys, and the printed forms of a version. */
#ifndef CLI_STATE_CLI_KEYS_H
#define CLI_STATE_CLI_KEYS_H

#include "cli/cli.h"

/* NS/G [KEY [one more]], after the action. */
struct cli_key_arguments {
    struct cli_scope scope;
    const char *key;        /* NULL: not given */
    const char *last;       /* likewise */
    struct cli_scope fence; /* of a write; empty: the group's own scope */
};
/* The arguments that an action takes after NS/G. */
struct cli_key_form {
    bool needs_key;
    const char *last; /* its name, "VALUE"; NULL: it takes none */
};
/* Returns like cli_parse(). */
MUST_USE int cli_take_key(struct cli *c, const struct option_row *options,
                          struct cli_key_form form,
                          struct cli_key_arguments *out);

/* Like cli_fail(), for the reply to a call about shared data. */
int cli_fail_shared(const struct cli *c, const struct baton_reply *r);
/* Reads a duration from 1ms to 3650d. */
bool cli_long_duration(const char *text, uint64_t *out_ms);

/* Copies of versions, which it owns. Zeroed, it's empty. */
struct cli_keys {
    struct baton_version *all;
    size_t n;
};
/* Adds a copy at the end. */
void cli_keys_add(struct cli_keys *keys, const struct baton_version *v);
/* Keeps one version of each present key, sorted by key. */
void cli_keys_apply(struct cli_keys *keys, const struct baton_version *v);
/* Returns a key that the page's list of live ones lacks; NULL: none. */
const struct baton_version *cli_keys_pruned(const struct cli_keys *keys,
                                            const struct baton_shared *page);
void cli_keys_free(struct cli_keys *keys);

/* Adds the version's fields to the open object. */
void cli_version_json(struct json_writer *w, const struct baton_version *v);
/* Returns the value for one line, shortened if it's long; static. */
const char *cli_version_text(const struct baton_version *v);
/* Prints the whole value: unchanged, unless stdout is a terminal. */
void cli_version_print(const struct baton_version *v);

/* cli_state_read.c; each returns an exit code. */
int cli_state_get(struct cli *c);
int cli_state_history(struct cli *c);
int cli_state_watch(struct cli *c);
/* Reads all kept versions into *out, oldest first. Reports a failure. */
MUST_USE int cli_read_versions(struct cli *c, struct baton_read read,
                               struct cli_keys *out);
/* The same for the present keys, sorted. */
MUST_USE int cli_read_keys(struct cli *c, struct baton_read read,
                           struct cli_keys *out);

#endif
