/* token_tool_check.c - `baton-token check`, which verifies a token with a
 * relay's own settings and code. It prints what the token grants, or why a
 * relay refuses it. token_tool.h declares the verbs. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <time.h>

#include "host/settings/file.h"
#include "proto/codec.h"
#include "relay/common/json_scan.h"
#include "relay/token/token_base64.h"
#include "relay/token/token_fetch.h"
#include "relay/token/token_proof.h"
#include "relay/token/token_rooms.h"
#include "relay/token/tool/token_tool.h"
#include "transport/tls/tls.h"
#include "util/text/utf8.h"

extern char **environ;

/* Prints a part of the token, to help find the error in it. */
static void show_part(const char *what, struct bytes part)
{
    uint8_t text[TOKEN_BYTES_OF(TOKEN_BYTES_MAX)];
    char shown[TOOL_MESSAGE_BYTES];
    size_t n = 0;
    if (!token_base64_decode(part, text, sizeof text, &n)) {
        (void)fprintf(stderr, "  %-7s is incomplete, or isn't base64url\n",
                      what);
        return;
    }
    utf8_show((struct bytes){text, n}, shown, sizeof shown);
    (void)fprintf(stderr, "  %-7s %s\n", what, shown);
    json_t *claims = json_scan_load(
        (struct bytes){text, n}, JSON_REJECT_DUPLICATES, JSON_HALF_SHOWN, NULL);
    static const char *const times[] = {"exp", "nbf", "iat"};
    for (size_t i = 0; i < countof(times); i++) {
        const json_t *value = json_object_get(claims, times[i]);
        char when[TOOL_TIME_BYTES];
        if (json_is_integer(value)) {
            (void)fprintf(stderr, "  %-7s %s\n", times[i],
                          tool_time(json_integer_value(value), when));
        }
    }
    json_decref(claims);
}

static void show_refused(const char *token, const struct token_keys *keys,
                         const struct token_refusal *why)
{
    static const char *const parts[] = {"header", "claims"};
    char when[TOOL_TIME_BYTES];
    uint8_t signature[TOKEN_SIGNATURE_BYTES_MAX];
    size_t signature_n = 0;
    char text[TOKEN_WHY_BYTES];
    token_refusal_text(why, text, sizeof text);
    (void)tool_fail("%s", text);
    if (why->verdict == TOKEN_TOO_LONG) {
        return;
    }
    for (size_t i = 0; i < countof(parts) && *token != '\0'; i++) {
        size_t n = strcspn(token, ".");
        show_part(parts[i], (struct bytes){(const uint8_t *)token, n});
        token += n + (token[n] == '.');
    }
    if (!token_base64_decode(codec_text(token), signature, sizeof signature,
                             &signature_n)) {
        (void)fprintf(stderr, "  (the rest isn't a complete signature)\n");
    }
    (void)fprintf(stderr, "  %-7s %s\n  %-7s", "now",
                  tool_time((int64_t)time(NULL), when), "keys");
    for (size_t i = 0; i < keys->n; i++) {
        char kid[TOKEN_KID_BYTES_MAX + 1];
        utf8_show(codec_text(keys->list[i].kid), kid, sizeof kid);
        (void)fprintf(stderr, "%s %s (%s%s)", i > 0 ? "," : "",
                      kid[0] != '\0' ? kid : "without kid",
                      token_alg_name(keys->list[i].alg),
                      keys->list[i].any_alg ? " or the like" : "");
    }
    (void)fprintf(stderr, "\n");
}

static void show_grant(const struct token_grant *grant)
{
    char when[TOOL_TIME_BYTES];
    (void)printf("good until  %s\nnamespace   %s\nuser        %s\n"
                 "device      %s\nscopes     ",
                 tool_time(grant->expires_at, when), grant->namespace_name,
                 grant->user,
                 grant->device[0] != '\0' ? grant->device : "(any)");
    for (uint32_t scope = 1; scope <= TOKEN_SCOPE_FORGET; scope <<= 1) {
        if ((grant->scopes & scope) != 0) {
            (void)printf(" %s", token_scope_name((enum token_scope)scope));
        }
    }
    (void)printf("%s\n", grant->scopes == 0 ? " (none)" : "");
    struct token_room room;
    for (struct bytes rest = grant->rooms; token_rooms_next(&rest, &room);) {
        char rights[ROOM_RIGHTS_BYTES];
        room_rights_write(room.rights, rights);
        (void)printf("room        %s: %s\n", room.pattern, rights);
    }
    if (grant->device_key[0] != '\0') {
        (void)printf("device key  %s (a relay asks for its proof)\n",
                     grant->device_key);
    }
}

/* --- the relay's settings ------------------------------------------------- */

static bool has_relay_environment(void)
{
    char **at = environ;
    while (*at != NULL && strncmp(*at, "BATON_RELAY_", 12) != 0) {
        at++;
    }
    return *at != NULL;
}

/* Turns the options into a relay's command line, and has the relay's own parser
 * read that. BATON_RELAY_* in the environment counts only with --config, or if
 * no option names keys. */
int tool_read_settings(const struct tool_options *options,
                       struct relay_config *out)
{
    const struct {
        const char *name;
        const char *value;
    } flags[] = {
        {"config", options->config},
        {"keys", options->keys},
        {"secret-file", options->secret_file},
        {"keys-url", options->keys_url},
        {"keys-url-ca", options->keys_url_ca},
        {"audience", options->audience},
        {"issuer", options->issuer},
        {"namespace", options->names[TOOL_NAMESPACE]},
        {"user-claim", options->claims[TOOL_USER_CLAIM]},
        {"namespace-claim", options->claims[TOOL_NAMESPACE_CLAIM]},
        {"scope-claim", options->claims[TOOL_SCOPE_CLAIM]},
        {"ignore-scope", options->ignore_scope ? "1" : NULL},
    };
    const bool has_keys = options->keys != NULL ||
                          options->secret_file != NULL ||
                          options->keys_url != NULL;
    const bool as_relay =
        options->config != NULL || (!has_keys && has_relay_environment());
    if (!has_keys && !as_relay) {
        return tool_usage(options, "--keys FILE is missing");
    }
    char program[] = "baton-relay";
    char *none[] = {NULL};
    char *argv[countof(flags) + 2] = {program};
    int argc = 1;
    bool good = true;
    for (size_t i = 0; i < countof(flags); i++) {
        if (flags[i].value != NULL) {
            good = asprintf(&argv[argc], "--%s=%s", flags[i].name,
                            flags[i].value) > 0 &&
                   good;
            argc += good;
        }
    }
    char error[TOOL_MESSAGE_BYTES] = "out of memory";
    const struct settings_source source = {argc, argv,
                                           as_relay ? environ : none};
    good = good &&
           relay_config_read(out, &source, error, sizeof error) == SETTINGS_RUN;
    while (argc > 1) {
        free(argv[--argc]);
    }
    if (!good) {
        return as_relay ? tool_fail("%s", error)
                        : tool_usage(options, "%s", error);
    }
    return TOOL_DONE;
}

/* --- the relay's keys ----------------------------------------------------- */

/* Loads the keys from files. On failure, prints why and returns NULL. */
static struct token_keys *load_files(const struct relay_config *c)
{
    char error[TOOL_MESSAGE_BYTES];
    struct token_keys *keys = token_keys_load(
        c->keys[0] != 0 ? c->keys : NULL,
        c->secret_file[0] != 0 ? c->secret_file : NULL, error, sizeof error);
    if (keys == NULL) {
        (void)tool_fail("%s", error);
    } else {
        tool_warn_skipped(keys, c->keys);
    }
    return keys;
}

static struct token_keys *fetch_keys(const struct relay_config *c)
{
    static struct token_fetched got;
    const struct token_fetch from = {
        c->keys_url, c->keys_url_ca[0] != 0 ? c->keys_url_ca : NULL};
    token_fetch(&from, &got);
    if (got.keys == NULL) {
        (void)tool_fail("%s", got.error);
    } else {
        tool_warn_skipped(got.keys, "keys-url");
    }
    return got.keys;
}

/* Like a relay: keys from files are enough if the URL doesn't answer, but
 * unusable files are an error. */
static struct token_keys *load_keys(const struct relay_config *c)
{
    char why[TLS_WHY_BYTES];
    if (c->keys_url_ca[0] != 0 && !tls_check_authorities(c->keys_url_ca, why)) {
        (void)tool_fail("%s", why);
        return NULL;
    }
    const bool has_files = c->keys[0] != 0 || c->secret_file[0] != 0;
    struct token_keys *files = has_files ? load_files(c) : NULL;
    if (c->keys_url[0] == 0 || (has_files && files == NULL)) {
        return files;
    }
    struct token_keys *fetched = fetch_keys(c);
    struct token_keys *all = files != NULL || fetched != NULL
                                 ? token_keys_join(files, fetched)
                                 : NULL;
    token_keys_free(files);
    token_keys_free(fetched);
    return all;
}

/* --- check ---------------------------------------------------------------- */

/* Verifies the token, prints the result, and returns the exit code. tool_fail()
 * only prints, so it also serves for warnings. */
static int check(const char *token, const struct token_keys *keys,
                 const struct token_rules *rules, const char *origin)
{
    static const char advice[] =
        "; for a login service's own scope, set the relay's ignore-scope";
    struct token_question question = {
        keys, rules, codec_text(token), (int64_t)time(NULL), origin, false};
    struct token_grant grant;
    struct token_refusal why;
    static struct token_rooms rooms;
    enum token_verdict verdict =
        token_verify_rooms(&question, &rooms, &grant, &why);
    /* This tool has no device's key, so it assumes that the proof would
     * succeed. */
    if (verdict == TOKEN_UNPROVEN) {
        question.proves = true;
        verdict = token_verify_rooms(&question, &rooms, &grant, &why);
    }
    if (verdict != TOKEN_OK) {
        show_refused(token, keys, &why);
        return TOOL_NOT_GOOD;
    }
    show_grant(&grant);
    if (grant.by_default_namespace && rules->namespace_claim[0] != '\0') {
        (void)tool_fail("warning: the token has no %s, so it gets the relay's "
                        "own namespace",
                        rules->namespace_claim);
    }
    if (grant.by_shared_scope && grant.scopes != 0 &&
        (grant.scopes & TOKEN_SCOPE_SESSION) == 0) {
        (void)tool_fail("warning: its scope lacks the word session, so a relay "
                        "refuses each of its tabs%s",
                        advice);
    }
    if (grant.scopes == 0 && grant.rooms.n == 0) {
        (void)tool_fail("the token is valid, but its scope allows nothing: a "
                        "relay refuses each of its tabs%s",
                        grant.by_shared_scope ? advice : "");
        return TOOL_NOT_GOOD;
    }
    return TOOL_DONE;
}

/* Extracts the token from copied text, such as a header line, a JSON string or
 * folded lines. Modifies `text`. */
static const char *plain_token(char *text)
{
    static const char *const before[] = {"Authorization:", "Bearer ",
                                         TOKEN_PROOF_SCHEME};
    static const char around[] = " \t\r\n\"',;";
    text += strspn(text, around);
    for (size_t i = 0; i < countof(before); i++) {
        const size_t n = strlen(before[i]);
        if (strncasecmp(text, before[i], n) == 0) {
            text += n;
            text += strspn(text, around);
        }
    }
    size_t n = strlen(text);
    while (n > 0 && strchr(around, text[n - 1]) != NULL) {
        text[--n] = '\0';
    }
    char *to = text;
    for (const char *at = text; *at != '\0'; at++) {
        if (strchr(" \t\r\n", *at) == NULL) {
            *to++ = *at;
        }
    }
    *to = '\0';
    return text;
}

int tool_check(const struct tool_options *options)
{
    static struct relay_config config;
    char error[TOOL_MESSAGE_BYTES];
    /* A text that is too long for a token gets the usual refusal. */
    static const struct file_limit limit = {"a token", 8 * TOKEN_BYTES_MAX};
    struct file_text read = {.text = NULL};
    int rc = tool_read_settings(options, &config);
    if (rc != TOOL_DONE) {
        return rc;
    }
    if (strcmp(options->argument, "-") == 0 &&
        !file_read_secret(NULL, limit, &read,
                          (struct file_error){error, sizeof error})) {
        return tool_fail("%s", error);
    }
    char *text = strdup(read.text != NULL ? read.text : options->argument);
    struct token_keys *keys = text == NULL ? NULL : load_keys(&config);
    if (keys == NULL) {
        free(text);
        file_free(&read);
        return TOOL_FAILED;
    }
    struct token_rules rules = relay_config_rules(&config);
    if (options->leeway_s >= 0) {
        rules.leeway_s = (uint32_t)options->leeway_s;
    }
    rc = check(plain_token(text), keys, &rules, options->origin);
    free(text);
    token_keys_free(keys);
    file_free(&read);
    return rc;
}
