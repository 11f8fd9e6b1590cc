/* baton_token_main.c - the command line of baton-token, which makes and checks
 * keys and tokens: to test a relay, or to find out why it refuses a token. This
 * file has the help and parses the options; token_tool.h declares the verbs. */
#include <errno.h>
#include <string.h>

#include "host/options.h"
#include "host/version.h"
#include "relay/token/tool/token_tool.h"
#include "util/text/span.h"
#include "util/text/value.h"

/* Each verb has its name, usage line, allowed options, number of arguments,
 * function, summary and help. */
static const struct tool_verb verbs[] = {
    {"new-key", "[--alg ES256] [--kid NAME] [--add] -o FILE",
     "--alg --kid --add --out -o --help -h ", 0, tool_new_key,
     "makes a key that signs tokens",
     "Writes the key to FILE, a JWKS that only you can read.\n\n"
     "  --alg   ES256, ES384, ES512, EdDSA, RS256, RS384, RS512, PS256, PS384, "
     "PS512, HS256, HS384\n"
     "          or HS512. With HS, each relay could make tokens, too\n"
     "  --kid   the key's name; default: the date and a few characters\n"
     "  --add   adds the key after those in FILE\n\n"
     "To replace a key without refused tokens: add a new one, give all relays "
     "the new public file,\n"
     "sign with the new key, and remove the old one when its last token has "
     "expired.\n"},
    {"public", "FILE [-o FILE]", "--out -o --help -h ", 1, tool_public,
     "prints the public keys of a file, for relays",
     "Leaves out secrets (HS256 to HS512), which have no public half.\n"},
    {"sign",
     "--keys FILE [--ns NAMESPACE] --user USER [--device DEVICE] [--ttl 1h]\n"
     "         [--scope WORDS] [--aud AUDIENCE] [--iss ISSUER] [--kid NAME]\n"
     "         [--origin ORIGIN,...] [--alg ALG] [--config FILE]\n"
     "         [--rooms PATTERN[=RIGHTS],...] [--jkt THUMBPRINT]\n"
     "       baton-token sign --keys FILE [--ns NAMESPACE] --backend ...",
     "--keys --secret-file --kid --ns --user --device --ttl --scope --aud "
     "--iss "
     "--origin --rooms --jkt --backend --alg --config --help -h ",
     0, tool_sign, "prints a token",
     "Signs with the last key in FILE, or with --kid.\n\n"
     "  --secret-file FILE  signs with a secret (HS256), in place of --keys\n"
     "  --alg               such as HS512, for a secret or a key that names "
     "none\n"
     "  --config FILE       a relay's settings: writes its issuer, audience "
     "and names of claims\n"
     "  --ttl               a number with s, m, h or d\n"
     "  --device            the only device that may use the token\n"
     "  --jkt               the only device key that may use the token: the "
     "`jkt` that the page got\n"
     "  --scope             some of \"session lead send presence claim read\"; "
     "default: all\n"
     "  --rooms             such as \"acme-*=read send,board-7\". RIGHTS: some "
     "of \"read write send\n"
     "                      lead\"; default: all. Or the claim baton_rooms as "
     "JSON\n"
     "  --origin            the only pages that may use the token\n"
     "  --backend           for your servers: the HTTP API, for all users of "
     "the namespace.\n"
     "                      --scope then adds some of \"baton:handoff "
     "baton:demote baton:forget\"\n"},
    {"check",
     "--config FILE TOKEN\n"
     "       baton-token check --keys FILE|--keys-url URL|--secret-file FILE\n"
     "         [--keys-url-ca FILE] [--aud AUDIENCE] [--iss ISSUER] "
     "[--ns NAMESPACE]\n"
     "         [--user-claim CLAIM] [--namespace-claim CLAIM] "
     "[--scope-claim CLAIM]\n"
     "         [--ignore-scope] [--leeway 30s] [--origin ORIGIN] TOKEN",
     "--config --keys --secret-file --keys-url --keys-url-ca --ns --aud --iss "
     "--leeway --user-claim --namespace-claim --scope-claim --origin "
     "--ignore-scope --help -h ",
     1, tool_check, "checks a token as a relay does, and gives the reason",
     "--config FILE reads the relay's settings file, and BATON_RELAY_* in the "
     "environment. The other\n"
     "options are the relay's flags, and win over both. --ns is for tokens "
     "without a namespace. If\n"
     "TOKEN is -, the token comes from standard input.\n"},
};

/* This program's own types of options, which take() parses. Paths have the
 * common type OPTION_TEXT instead, so that quotes in them aren't removed. */
enum {
    TOOL_WORDS = OPTION_OWN, /* const char * */
    TOOL_SECONDS,            /* int64_t: a whole number with s, m, h or d */
    TOOL_ALG,                /* enum token_alg */
};

static int help(const struct tool_verb *verb)
{
    if (verb != NULL) {
        (void)printf("usage: baton-token %s %s\n\n%s", verb->name, verb->form,
                     verb->help);
        return TOOL_DONE;
    }
    (void)printf("usage: baton-token VERB ...\n\n");
    for (size_t i = 0; i < countof(verbs); i++) {
        (void)printf("  %-9s %s\n", verbs[i].name, verbs[i].summary);
    }
    (void)printf("\nbaton-token VERB --help explains a verb.\n\n"
                 "  baton-token new-key -o keys.json\n"
                 "  baton-token public keys.json -o public.json\n"
                 "  baton-token sign --keys keys.json --ns acme --user alice\n"
                 "  baton-token check --keys public.json TOKEN\n\n"
                 "Exit codes: 0 done, 1 wrong usage, 2 the token is refused, 4 "
                 "a file can't be used.\n");
    return TOOL_DONE;
}

static bool read_seconds(const char *text, uint64_t *out_s)
{
    uint64_t ms = 0;
    if (!span_read(text, TOOL_SPAN_S_MAX * 1000, &ms) || ms % 1000 != 0) {
        return false;
    }
    *out_s = ms / 1000;
    return true;
}

/* Stores the value of an option with one of the types above. Returns an exit
 * code. */
static int take(struct tool_options *options, const struct option_row *o,
                char *value)
{
    const char *wrong = value_argument(value);
    if (wrong != NULL) {
        return tool_usage(options, "%s %s", o->name, wrong);
    }
    switch (o->type) {
    case TOOL_ALG:
        options->has_alg = true;
        return token_alg_find(value, o->out)
                   ? TOOL_DONE
                   : tool_usage(options,
                                "--alg must be " TOKEN_ALGS_TEXT ", not \"%s\"",
                                value);
    case TOOL_SECONDS:
        return read_seconds(value, o->out)
                   ? TOOL_DONE
                   : tool_usage(options,
                                "%s must be a time such as 30s, 10m, 1h or 7d, "
                                "not \"%s\"",
                                o->name, value);
    default:
        if (o->out == &options->scope && options->scope != NULL) {
            (void)fprintf(stderr, "baton-token: only the last --scope counts; "
                                  "give several as --scope \"ONE TWO\"\n");
        }
        *(const char **)o->out = value;
        return TOOL_DONE;
    }
}

/* Reads the verb's options and arguments, up to --help. */
static int parse(struct tool_options *options, int argc, char **argv,
                 bool *out_help)
{
    const struct option_row table[] = {
        {"--out", OPTION_TEXT, &options->out},
        {"-o", OPTION_TEXT, &options->out},
        {"--alg", TOOL_ALG, &options->alg},
        {"--kid", TOOL_WORDS, &options->kid},
        {"--add", OPTION_FLAG, &options->add},
        {"--keys", OPTION_TEXT, &options->keys},
        {"--secret-file", OPTION_TEXT, &options->secret_file},
        {"--ns", TOOL_WORDS, &options->names[TOOL_NAMESPACE]},
        {"--user", TOOL_WORDS, &options->names[TOOL_USER]},
        {"--device", TOOL_WORDS, &options->names[TOOL_DEVICE]},
        {"--ttl", TOOL_SECONDS, &options->ttl_s},
        {"--scope", TOOL_WORDS, &options->scope},
        {"--rooms", TOOL_WORDS, &options->rooms},
        {"--jkt", TOOL_WORDS, &options->jkt},
        {"--origin", TOOL_WORDS, &options->origin},
        {"--backend", OPTION_FLAG, &options->backend},
        {"--aud", TOOL_WORDS, &options->audience},
        {"--iss", TOOL_WORDS, &options->issuer},
        {"--leeway", TOOL_SECONDS, &options->leeway_s},
        {"--config", OPTION_TEXT, &options->config},
        {"--keys-url", TOOL_WORDS, &options->keys_url},
        {"--keys-url-ca", OPTION_TEXT, &options->keys_url_ca},
        {"--user-claim", TOOL_WORDS, &options->claims[TOOL_USER_CLAIM]},
        {"--namespace-claim", TOOL_WORDS,
         &options->claims[TOOL_NAMESPACE_CLAIM]},
        {"--scope-claim", TOOL_WORDS, &options->claims[TOOL_SCOPE_CLAIM]},
        {"--ignore-scope", OPTION_FLAG, &options->ignore_scope},
        {"--help", OPTION_FLAG, out_help},
        {"-h", OPTION_FLAG, out_help},
        {NULL, OPTION_FLAG, NULL},
    };
    const struct tool_verb *verb = options->verb;
    struct option_reader r = {.table = table,
                              .allowed = verb->takes,
                              .abbreviated = true,
                              .argc = argc,
                              .argv = argv};
    int given_n = 0;
    int rc = TOOL_DONE;
    while (rc == TOOL_DONE && !*out_help && options_next(&r)) {
        const int name_n = (int)strcspn(r.word, "=");
        if (r.wrong != NULL) {
            rc = tool_usage(options, "%.*s %s", name_n, r.word, r.wrong);
        } else if (r.kind == OPTION_UNKNOWN) {
            rc = tool_usage(options, "%s takes no %.*s", verb->name, name_n,
                            r.word);
        } else if (r.kind == OPTION_DASHES) {
            r.only_arguments = true;
        } else if (r.option != NULL && r.option->type >= OPTION_OWN) {
            rc = take(options, r.option, r.value);
        } else if (r.kind == OPTION_ARGUMENT && given_n <= verb->arguments) {
            options->argument = r.word;
            given_n++;
        }
    }
    if (rc != TOOL_DONE || *out_help || given_n == verb->arguments) {
        return rc;
    }
    return given_n < verb->arguments
               ? tool_usage(options, "an argument is missing")
               : tool_usage(options, "too many arguments, from \"%s\" on",
                            options->argument);
}

int main(int argc, char **argv)
{
    /* A leeway of -1 means that the relay's setting applies. */
    struct tool_options options = {
        .alg = TOKEN_ES256, .ttl_s = 3600, .leeway_s = -1};
    const char *name = argc > 1 ? argv[1] : "--help";
    if (strcmp(name, "--version") == 0) {
        version_print("baton-token");
        return TOOL_DONE;
    }
    if (strcmp(name, "--help") == 0 || strcmp(name, "-h") == 0 ||
        strcmp(name, "help") == 0) {
        (void)help(NULL);
        return argc > 1 ? TOOL_DONE : TOOL_USAGE;
    }
    for (size_t i = 0; i < countof(verbs); i++) {
        if (strcmp(verbs[i].name, name) == 0) {
            options.verb = &verbs[i];
        }
    }
    if (options.verb == NULL) {
        return tool_usage(&options, "there is no verb \"%s\"", name);
    }
    bool wants_help = false;
    int rc = parse(&options, argc - 2, argv + 2, &wants_help);
    if (rc != TOOL_DONE) {
        return rc;
    }
    rc = wants_help ? help(options.verb) : options.verb->run(&options);
    if (fflush(stdout) != 0 && rc == TOOL_DONE) {
        rc = tool_fail("the output can't be written: %s", strerror(errno));
    }
    return rc;
}
