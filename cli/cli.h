/* cli.h - what the command line's verbs share: arguments, output, exit
 * codes.
 *
 * For a stale read, a verb uses a node without data only if no other node
 * answers. */
#ifndef CLI_CLI_H
#define CLI_CLI_H

#include <stdio.h>

#include "client/baton.h"
#include "domain/contender.h"
#include "host/options.h"
#include "proto/codec.h"
#include "util/text/json.h"

/* Lets scanners for leaked secrets recognize a new token. */
#define TOKEN_PREFIX "baton_"

/* Scripts rely on these values. */
enum cli_exit {
    CLI_DONE = 0,
    CLI_USAGE = 1,
    CLI_NONE = 2,      /* not found: no leader, no such session or key */
    CLI_NO_QUORUM = 3, /* or no node answered within --timeout */
    CLI_REFUSED = 4,
    /* --wait is over. This is EX_TEMPFAIL, which few commands use themselves.
     */
    CLI_HELD = 75,
};

#define CLI_NO_CONTEXT   "none"
#define CLI_ALL_VERBATIM (-1)

/* The option --role: see cli_roles.h. */
struct cli_named_role {
    const char *name; /* NULL: none */
    uint8_t form[NAME_BYTES_MAX + 1];
    bool per_device;
    struct contender_text text;
    /* The user's or room's group in the arguments, even without --role. */
    char parent[NAME_BYTES_MAX + 1];
};

struct cli {
    /* Until cli_settle(), the connection's settings are only those of flags. */
    const char *context; /* a name, a path, or CLI_NO_CONTEXT */
    bool settled;
    const char *endpoints;
    const char *cluster_map;
    const char *cluster_of; /* the namespace in --cluster-of */
    const char *room;       /* of --room; NULL: none */
    struct cli_named_role role;
    /* the namespace in the verb's arguments; empty: none */
    char namespace_name[NAME_BYTES_MAX + 1];
    const char *tls_ca;
    const char *tls_cert_key;
    const char *tls_cert; /* with tls_key, in place of tls_cert_key */
    const char *tls_key;
    const char *token_file; /* NULL: none */
    bool json;
    uint32_t timeout_ms;
    struct baton *b;
    struct baton_options options; /* with which `b` was opened */
    struct baton_slots *slots;    /* of elect --slots; else NULL */
    bool one_view_told; /* it was reported, so further pages don't repeat it */
    const struct verb *verb;
    const char *action; /* of the verb, if it has options of its own; or NULL */
    const char *allowed; /* the action's options, as in struct option_reader */
    /* raise this signal at exit, because it ended COMMAND; 0: none */
    int end_by;
    /* Arguments from this place on are data: they keep their quotes, and may be
     * negative numbers or follow "--". 0: none are. CLI_ALL_VERBATIM: all. */
    int verbatim_from;
    int argc; /* arguments after the verb */
    char **argv;
};

struct verb {
    const char *name;
    const char *form;    /* arguments after the name */
    const char *summary; /* one line, without a period */
    const char *help;    /* options, output, examples */
    int (*run)(struct cli *c);
};

/* A heading of `baton help`, and the verbs under it. */
struct verb_group {
    const char *title;
    const char *names[8]; /* unused places are NULL */
};

/* cli_help.c: all verbs; the last name is NULL. */
extern const struct verb cli_verbs[];
/* Each verb is in exactly one group. The last title is NULL. */
extern const struct verb_group cli_verb_groups[];
const struct verb *cli_find_verb(const char *name);
int cli_help(const char *verb);

/* The verbs; each returns an exit code. */
int cli_status(struct cli *c);
int cli_status_live(struct cli *c);
int cli_health(struct cli *c);
int cli_doctor(struct cli *c);
int cli_probe(struct cli *c);
int cli_top(struct cli *c);
int cli_session(struct cli *c);
int cli_sessions(struct cli *c);
int cli_leader(struct cli *c);
int cli_explain(struct cli *c);
int cli_verify(struct cli *c);
int cli_watch(struct cli *c);
int cli_events(struct cli *c);
int cli_why(struct cli *c);
int cli_handoff(struct cli *c);
int cli_resign(struct cli *c);
int cli_demote(struct cli *c);
int cli_policy(struct cli *c);
int cli_state(struct cli *c);
int cli_forget(struct cli *c);
int cli_revoke(struct cli *c);
int cli_elect(struct cli *c);
int cli_once(struct cli *c);
int cli_jobs(struct cli *c);
int cli_save_progress(struct cli *c);
int cli_publish(struct cli *c);
int cli_slots(struct cli *c);
int cli_partitions(struct cli *c);
int cli_limits(struct cli *c);
int cli_clusters(struct cli *c);
int cli_quota(struct cli *c);
int cli_namespaces(struct cli *c);
int cli_usage_of(struct cli *c);
int cli_transfer(struct cli *c);
int cli_member(struct cli *c);
int cli_admin(struct cli *c);
int cli_snapshot(struct cli *c);
int cli_auth(struct cli *c);
int cli_bench(struct cli *c);
int cli_dev(struct cli *c);
int cli_context(struct cli *c);
int cli_init(struct cli *c);
int cli_cert(struct cli *c);
int cli_setup(struct cli *c);

/* --- arguments (cli_args.c) ----------------------------------------------- */
#define CLI_POSITIONAL_MAX 8

/* Types of options, besides OPTION_FLAG and OPTION_TEXT. */
enum {
    CLI_NAME = OPTION_OWN, /* const char *: a tab's name, or a device's */
    CLI_SCOPE,             /* const char *: NS/G */
    CLI_ADDRESS,           /* const char *: HOST:PORT */
    CLI_U64,               /* uint64_t */
    CLI_ID,                /* uint64_t, at least 1 */
    CLI_MS,                /* uint32_t: "10s", "500ms", "1m" */
    CLI_TTL,               /* uint32_t: time to live of a lease, 1s to 10m */
    CLI_LIST,              /* struct cli_list: the option may be repeated */
};

struct cli_list {
    const char *values[16];
    size_t n;
};

/* Names as typed, if they aren't too long. */
struct cli_scope {
    char namespace_name[NAME_BYTES_MAX + 1];
    char group[NAME_BYTES_MAX + 1];
    char device[NAME_BYTES_MAX + 1];
};

struct cli_target {
    struct cli_scope scope;
    uint64_t epoch; /* 0: not requested */
};

/* Reads the verb's options from c->argv up to "--"; `options` may be NULL. The
 * other arguments, up to `most`, go to out[0 .. *out_n). Returns CLI_DONE, or
 * prints the error and returns CLI_USAGE. */
MUST_USE int cli_parse(struct cli *c, const struct option_row *options,
                       int most, const char *out[CLI_POSITIONAL_MAX],
                       int *out_n);
/* Removes the options of all verbs, such as --endpoints and --json, from argv,
 * at any place before "--". */
MUST_USE int cli_parse_globals(struct cli *c, int *argc, char **argv,
                               bool *out_help, bool *out_version);
/* Parses a duration as cli_time_duration() does. False: it is invalid, or
 * longer than 24 hours. */
bool cli_duration(const char *text, uint32_t *out_ms);
/* cli_limits.c: reads a number from 1; `in_bytes` allows a unit behind it. */
bool cli_amount(const char *text, bool in_bytes, uint64_t *out);
/* Reads NS/G, NS/G/D, or NS/G with a separate `device` (or NULL). `parts_min` 1
 * also allows NS alone, 0 also nothing. Notes the namespace in *c, where it
 * selects the cluster. With --room, the path is NS alone. Returns like
 * cli_parse(). */
MUST_USE int cli_parse_scope(struct cli *c, const char *path,
                             const char *device, int parts_min,
                             struct cli_scope *out);
/* Refuses --room for a verb without groups. Returns like cli_parse(). */
MUST_USE int cli_check_room(const struct cli *c);
/* Reads NS/G, or NS alone, without a device. */
MUST_USE int cli_parse_group(struct cli *c, const char *path, int parts_min,
                             struct cli_scope *out);
/* Reads all arguments of a verb: NS/G [D], and EPOCH if `with_epoch`. With
 * --role, the scope is that role's. Returns like cli_parse(). */
MUST_USE int cli_take_scope(struct cli *c, const struct option_row *options,
                            bool with_epoch, struct cli_target *out);
/* Reads the arguments [NS[/G]] in the same way. */
MUST_USE int cli_take_filter(struct cli *c, const struct option_row *options,
                             struct cli_scope *out);
/* Returns the scope with canonical names; valid until the next call of this or
 * cli_path(). */
const char *cli_scope_text(const struct cli_scope *s);
struct baton_scope cli_scope_view(const struct cli_scope *s);
/* Returns the word for a value of `kind` or `network`; NULL: use the number.
 * Static. */
const char *cli_capability_word(const char *key, int32_t value);
/* Reads k=v,k=v, the value of --cap; at most 16. False: invalid, with a
 * sentence in `error`. */
bool cli_capabilities(const char *text, struct baton_capability *out,
                      size_t *out_n, char *error, size_t error_bytes);
/* cli_slots.c: checks --slots and --pool. Returns like cli_parse(). */
MUST_USE int cli_check_pool(const struct cli *c, const struct baton_pool *pool,
                            uint64_t slots);
/* Reports that the arguments from `arg` on are too many. Returns CLI_USAGE. */
int cli_surplus(const struct cli *c, const char *arg);
/* Prints the error and the verb's usage. Returns CLI_USAGE. */
int cli_usage(const struct cli *c, const char *format, ...)
    __attribute__((format(printf, 2, 3)));

/* --- output (cli_out.c) --------------------------------------------------- */
struct cli_table; /* text cells, aligned when printed */
struct cli_table *cli_table_make(const char *const *heads, int columns);
/* Adds the next cell, row by row; a NULL format adds an empty one. */
void cli_table_add(struct cli_table *t, const char *format, ...)
    __attribute__((format(printf, 2, 3)));
/* Adds a cell with a time of day in UTC; 0: unknown. */
void cli_table_add_time(struct cli_table *t, uint64_t wall_ms);
void cli_table_print(struct cli_table *t, FILE *to);
void cli_table_free(struct cli_table *t);

/* Writes one JSON object on its own line and flushes it. */
struct json_writer *cli_json_begin(void);
void cli_json_end(void);
bool cli_is_json(struct bytes text);
/* cli_policy.c: writes the policy's fields as `policy set` reads them. */
void cli_json_policy(struct json_writer *w, const Pb__Policy *p);
/* Returns a client's text, such as a key or a reason, in the form of
 * utf8_show(); static. */
const char *cli_shown(const char *text);
/* Returns "acme/alice/laptop"; static. */
const char *cli_path(const Pb__Path *path);
/* In a room, writes the field `user` for a member's device. */
void cli_json_member(struct json_writer *w, const char *group,
                     const char *device);
/* Returns a rounded duration such as "12 s", in one of four static buffers. */
const char *cli_span(uint64_t ms);
const char *cli_role(int role);
const char *cli_enum(const ProtobufCEnumDescriptor *type, int value);

/* When the answering node last heard of a Raft leader. */
enum cli_age_kind {
    CLI_AGE_UNTOLD, /* not in the answer */
    CLI_AGE_KNOWN,
    CLI_AGE_UNKNOWN, /* not since the node started */
};
struct cli_age {
    enum cli_age_kind kind;
    uint64_t ms; /* if KNOWN */
};
struct cli_age cli_age(uint64_t ms, bool unknown);
/* Returns "as one node knew it" with the age, in a static buffer. */
const char *cli_one_view_text(struct cli_age age);
/* Writes "age_ms": null if unknown, left out if untold. */
void cli_json_age(struct json_writer *w, struct cli_age age);
/* Writes the fields that mark an answer as one node's view. */
void cli_json_one_view(struct json_writer *w, struct cli_age age);
/* Prints the same mark to stderr. */
void cli_one_view(const struct cli *c, struct cli_age age);
/* Prints that mark once, when the command's watch has stopped to advance. Call
 * it after CLI_WATCH_CHECK_MS without an event. *marked is first false. */
void cli_check_watch(const struct cli *c, bool *marked);
#define CLI_WATCH_CHECK_MS 1000

/* Returns the exit code for a status. */
int cli_exit_of(enum baton_status status);
/* Prints to stderr (with --json as an object) what the program waits for, or
 * will do next. */
void cli_say(const struct cli *c, const char *text);
/* Prints an error to stderr (with --json as an object). Returns the exit
 * code. */
int cli_fail(const struct cli *c, enum baton_status status,
             const char *message);
/* Like cli_fail(), for an answer that is one node's view. */
int cli_fail_one_view(const struct cli *c, enum baton_status status,
                      const char *message, struct cli_age age);

/* --- requests (cli.c) ----------------------------------------------------- */
/* cli_context.c: completes the flags' settings from variables and the context,
 * once. cli_connect() calls it. Returns like cli_parse(). */
MUST_USE int cli_settle(struct cli *c);
/* Opens a client in c->b, of the cluster that has the arguments' namespace.
 * `extra` has options besides endpoints and timeout, or is NULL. On failure,
 * prints the error and returns an exit code. */
MUST_USE int cli_connect(struct cli *c, const struct baton_options *extra);
/* cli_act.c: the same for commands. They need a lease, whose id and sequence
 * number identify the request. The lease is closed at exit. */
MUST_USE int cli_connect_acting(struct cli *c);
/* Opens a further client like c->b, with its token, at other endpoints. */
MUST_USE enum baton_status cli_open_beside(const struct cli *c,
                                           const char *endpoints,
                                           struct baton **out, char *error,
                                           size_t error_bytes);
/* Sends a request and waits for a result of type `want`. Reports if that's one
 * node's view. The result lies in *out_memory, which the caller frees. NULL:
 * failed and reported; *out_exit is the exit code. */
Pb__ClientMessage *cli_ask(struct cli *c, ProtobufCMessage *op,
                           Pb__ClientMessage__ResultCase want,
                           void **out_memory, int *out_exit);
/* cli_admin.c: sends the request to the admin socket at `place` (NULL: the
 * default), and repeats it while the node is busy. Returns an exit code. */
MUST_USE int cli_admin_request(const struct cli *c, const char *place,
                               const Pb__AdminRequest *request);
/* cli_snapshot.c: becomes the batond beside this program, which is of the same
 * version, or else that in PATH. Returns only on failure, with errno. */
void cli_exec_batond(char *const *argv);
/* Gets the next event without waiting, through c->slots if there is one. */
bool cli_next_event(const struct cli *c, struct baton_event *out);
Pb__Consistency cli_consistency(bool stale);

#endif
