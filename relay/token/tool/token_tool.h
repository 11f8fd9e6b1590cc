/* token_tool.h - the verbs (subcommands) of baton-token, which makes and checks
 * keys and tokens; baton_token_main.c reads the arguments. */
#ifndef RELAY_TOKEN_TOOL_TOKEN_TOOL_H
#define RELAY_TOKEN_TOOL_TOKEN_TOOL_H

#include <stdio.h>

#include "relay/daemon/relay_config.h"
#include "relay/token/token.h"
#include "relay/token/token_keys.h"

/* Exit codes, as in `baton`. */
enum tool_exit {
    TOOL_DONE = 0,
    TOOL_USAGE = 1,
    TOOL_NOT_GOOD = 2, /* the checked token is invalid */
    TOOL_FAILED = 4,
};

#define TOOL_SPAN_S_MAX    (3650ll * 86400)
#define TOOL_MESSAGE_BYTES 1024
#define TOOL_TIME_BYTES    64

struct tool_options;

struct tool_verb {
    const char *name;
    const char *form;  /* arguments and options after the name */
    const char *takes; /* its options, each followed by a space */
    int arguments;     /* required arguments, without options */
    int (*run)(const struct tool_options *options);
    const char *summary; /* one line */
    const char *help;
};

/* Indexes into tool_options.names and tool_options.claims. */
enum {
    TOOL_NAMESPACE,
    TOOL_USER,
    TOOL_DEVICE
};
enum {
    TOOL_USER_CLAIM,
    TOOL_NAMESPACE_CLAIM,
    TOOL_SCOPE_CLAIM
};

/* The command line; missing values are NULL or have their default. */
struct tool_options {
    const struct tool_verb *verb;
    const char *argument;
    const char *out;
    const char *keys;
    const char *secret_file;
    const char *keys_url;
    const char *keys_url_ca;
    const char *kid;      /* a signing key's name */
    const char *names[3]; /* namespace, user, device */
    const char *scope;
    const char *rooms;
    const char *jkt;    /* the thumbprint of a device's key */
    const char *origin; /* sign: patterns; check: the page's */
    const char *audience;
    const char *issuer;
    const char *config;    /* a relay's configuration file */
    const char *claims[3]; /* user-claim, namespace-claim, scope-claim */
    enum token_alg alg;
    bool has_alg;
    bool ignore_scope;
    int64_t ttl_s;
    int64_t leeway_s; /* -1: not given */
    bool add;
    bool backend;
};

/* The verbs. Each returns an exit code and prints its own errors. */
int tool_new_key(const struct tool_options *options);
int tool_public(const struct tool_options *options);
int tool_sign(const struct tool_options *options);
int tool_check(const struct tool_options *options);

/* Reads the settings as the relay does; options given here act as its flags.
 * The relay's file and environment count only if --config names the file, or if
 * no keys are given here. Returns an exit code; *out is set with TOOL_DONE. */
int tool_read_settings(const struct tool_options *options,
                       struct relay_config *out);

/* Prints the error and the verb's usage. Returns TOOL_USAGE. */
int tool_usage(const struct tool_options *options, const char *format, ...)
    __attribute__((format(printf, 2, 3)));
/* Prints the error. Returns TOOL_FAILED. */
int tool_fail(const char *format, ...) __attribute__((format(printf, 1, 2)));
/* Prints a warning for each unusable key. */
void tool_warn_skipped(const struct token_keys *keys, const char *path);
/* Writes the time as "2026-12-18 05:30:00 UTC". */
const char *tool_time(int64_t time_s, char out[TOOL_TIME_BYTES]);

#endif
