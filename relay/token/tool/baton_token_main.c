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

static const char new_key_help[] =
    "Writes a new key to FILE, in JWKS format. Only you can read the file.\n"
    "\n"
    "Options:\n"
    "  -o FILE     File to write.\n"
    "  --alg ALG   Signing algorithm: ES256, ES384, ES512, EdDSA, RS256,\n"
    "              RS384, RS512, PS256, PS384, PS512, HS256, HS384 or HS512.\n"
    "              The HS algorithms use a shared secret, so any relay that\n"
    "              can verify tokens could also sign them.\n"
    "  --kid NAME  Key ID. Default: the date plus a few characters\n"
    "  --add       Append the key to the existing keys in FILE.\n"
    "\n"
    "To rotate a key without rejecting valid tokens, add a new key and give\n"
    "all relays the updated public keys. Then sign with the new key, and\n"
    "remove the old key when its last token has expired.\n";

static const char public_help[] =
    "Prints the public keys of the JWKS in FILE. Relays can verify tokens\n"
    "with these keys, but can't sign them. Shared secrets (HS256 to HS512)\n"
    "have no public key, so they are omitted.\n"
    "\n"
    "Options:\n"
    "  -o FILE  Write to this file instead of standard output.\n";

static const char sign_help[] =
    "Prints a signed JSON Web Token (JWT) that a relay accepts.\n"
    "\n"
    "Options:\n"
    "  --keys FILE         Sign with the last key in this JWKS file.\n"
    "  --kid NAME          Sign with the key that has this ID instead.\n"
    "  --secret-file FILE  Sign with a shared secret (HS256) instead of\n"
    "                      --keys.\n"
    "  --alg ALG           Algorithm, such as HS512, for a secret or for a\n"
    "                      key that doesn't specify one.\n"
    "  --config FILE       Take the issuer, the audience and the claim names\n"
    "                      from a relay's settings file.\n"
    "  --ns NAMESPACE      The app or tenant that the user belongs to.\n"
    "  --user USER         The user that the token identifies.\n"
    "  --ttl TIME          Lifetime of the token, with the unit s, m, h or d.\n"
    "                      Default: 1h\n"
    "  --aud AUDIENCE      Value of the `aud` claim.\n"
    "  --iss ISSUER        Value of the `iss` claim.\n"
    "  --backend           Create a token for your own servers. It can use\n"
    "                      the HTTP API for all users of the namespace.\n"
    "\n"
    "Options that control what the token can do:\n"
    "  --scope WORDS        Permissions, from \"session lead send presence\n"
    "                       claim read\". Default: all of them. With\n"
    "                       --backend, extra permissions from \"baton:handoff\n"
    "                       baton:demote baton:forget\".\n"
    "  --rooms ROOMS        Rooms that the user may join, such as\n"
    "                       \"acme-*=read send,board-7\". A room's rights\n"
    "                       come from \"read write send lead\", and default\n"
    "                       to all four. You can also pass the `baton_rooms`\n"
    "                       claim as JSON.\n"
    "  --device DEVICE      Allow only this device.\n"
    "  --origin ORIGIN,...  Allow only web pages from these origins.\n"
    "  --jkt THUMBPRINT     Allow only the browser that holds this device\n"
    "                       key. Pass the `jkt` value that the browser\n"
    "                       library gave your app.\n";

static const char check_help[] =
    "Applies the same checks as a relay. If TOKEN is -, the token is read\n"
    "from standard input.\n"
    "\n"
    "The easiest way to match your relay is --config FILE, which reads the\n"
    "relay's settings file and the BATON_RELAY_* environment variables. The\n"
    "other options correspond to the relay's settings (see\n"
    "`baton-relay --help`), and override both. --ns is the namespace for\n"
    "tokens that don't name one.\n";

/* What --help prints after the list of verbs. */
static const char overview[] =
    "Run `baton-token VERB --help` for a command's options.\n"
    "\n"
    "Examples:\n"
    "  baton-token new-key -o keys.json\n"
    "  baton-token public keys.json -o public.json\n"
    "  baton-token sign --keys keys.json --ns acme --user alice\n"
    "  baton-token check --keys public.json TOKEN\n"
    "\n"
    "Exit codes:\n"
    "  0  Success.\n"
    "  1  The arguments are invalid.\n"
    "  2  The token was rejected.\n"
    "  4  A file can't be used.\n";

/* Each verb has its name, usage line, allowed options, number of arguments,
 * function, summary and help. */
static const struct tool_verb verbs[] = {
    {"new-key", "[--alg ES256] [--kid NAME] [--add] -o FILE",
     "--alg --kid --add --out -o --help -h ", 0, tool_new_key,
     "Generate a key for signing tokens", new_key_help},
    {"public", "FILE [-o FILE]", "--out -o --help -h ", 1, tool_public,
     "Extract the public keys that relays need", public_help},
    {"sign",
     "--keys FILE [--ns NAMESPACE] --user USER [--device DEVICE] [--ttl 1h]\n"
     "         [--scope WORDS] [--aud AUDIENCE] [--iss ISSUER] [--kid NAME]\n"
     "         [--origin ORIGIN,...] [--alg ALG] [--config FILE]\n"
     "         [--rooms PATTERN[=RIGHTS],...] [--jkt THUMBPRINT]\n"
     "       baton-token sign --keys FILE [--ns NAMESPACE] --backend ...",
     "--keys --secret-file --kid --ns --user --device --ttl --scope --aud "
     "--iss "
     "--origin --rooms --jkt --backend --alg --config --help -h ",
     0, tool_sign, "Create a token for a user or a backend", sign_help},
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
     1, tool_check, "Verify a token, and explain why a relay would reject it",
     check_help},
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
        (void)printf("usage: baton-token %s %s\n\n%s.\n\n%s", verb->name,
                     verb->form, verb->summary, verb->help);
        return TOOL_DONE;
    }
    (void)printf(
        "baton-token - create and verify the tokens that relays accept\n\n"
        "usage: baton-token VERB ...\n\n"
        "Commands:\n");
    for (size_t i = 0; i < countof(verbs); i++) {
        (void)printf("  %-9s %s\n", verbs[i].name, verbs[i].summary);
    }
    (void)printf("\n%s", overview);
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
