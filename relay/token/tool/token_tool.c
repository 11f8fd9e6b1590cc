/* token_tool.c - the verbs of baton-token that make something: `new-key` a
 * signing key, `public` the file of public keys for relays, and `sign` a token.
 * It also prints the errors of all verbs (token_tool.h). */
#include "relay/token/tool/token_tool.h"

#include <errno.h>
#include <fcntl.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include <openssl/crypto.h>
#include <openssl/rand.h>

#include "domain/canon.h"
#include "proto/codec.h"
#include "relay/common/origin.h"
#include "relay/token/token_base64.h"
#include "relay/token/token_proof.h"
#include "relay/token/token_rooms.h"
#include "util/text/utf8.h"

/* --- messages ------------------------------------------------------------- */

/* Makes the message printable, since it may quote arguments or files. */
static void print_error(const char *format, va_list args)
{
    char message[TOOL_MESSAGE_BYTES];
    char shown[TOOL_MESSAGE_BYTES];
    (void)vsnprintf(message, sizeof message, format, args);
    utf8_show((struct bytes){(const uint8_t *)message, strlen(message)}, shown,
              sizeof shown);
    (void)fprintf(stderr, "baton-token: %s\n", shown);
}

int tool_fail(const char *format, ...)
{
    va_list args;
    va_start(args, format);
    print_error(format, args);
    va_end(args);
    return TOOL_FAILED;
}

int tool_usage(const struct tool_options *options, const char *format, ...)
{
    va_list args;
    va_start(args, format);
    print_error(format, args);
    va_end(args);
    if (options->verb != NULL) {
        (void)fprintf(stderr, "usage: baton-token %s %s\n", options->verb->name,
                      options->verb->form);
    } else {
        (void)fprintf(stderr, "usage: baton-token VERB ...\n"
                              "       baton-token --help\n");
    }
    return TOOL_USAGE;
}

const char *tool_time(int64_t time_s, char out[TOOL_TIME_BYTES])
{
    struct tm parts;
    time_t time = (time_t)time_s;
    if (gmtime_r(&time, &parts) == NULL ||
        strftime(out, TOOL_TIME_BYTES, "%Y-%m-%d %H:%M:%S UTC", &parts) == 0) {
        (void)snprintf(out, TOOL_TIME_BYTES, "second %lld", (long long)time_s);
    }
    return out;
}

/* --- files ---------------------------------------------------------------- */

/* Writes a JWKS. An existing file is replaced as a whole; with `fresh`, that's
 * an error. */
static int write_jwks(const char *path, const json_t *jwks, mode_t mode,
                      bool fresh)
{
    char *temporary = NULL;
    if (asprintf(&temporary, "%s.new", path) < 0) {
        return tool_fail("out of memory");
    }
    const char *to = fresh ? path : temporary;
    int rc = TOOL_DONE;
    int fd = open(to, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, mode);
    if (fd < 0 && errno == EEXIST && fresh) {
        rc = tool_fail("%s exists already: --add appends a key to those "
                       "that it has",
                       path);
    } else if (fd < 0) {
        rc = tool_fail("can't create %s: %s", to, strerror(errno));
    } else {
        bool good = json_dumpfd(jwks, fd, JSON_INDENT(2)) == 0 &&
                    write(fd, "\n", 1) == 1 && fsync(fd) == 0;
        good = close(fd) == 0 && good && (fresh || rename(to, path) == 0);
        if (!good) {
            rc = tool_fail("can't write %s: %s", path, strerror(errno));
            (void)unlink(to);
        }
    }
    free(temporary);
    return rc;
}

void tool_warn_skipped(const struct token_keys *keys, const char *path)
{
    for (size_t i = 0; i < keys->skipped_n && i < TOKEN_SKIPPED_MAX; i++) {
        (void)tool_fail("warning: %s: skipped %s", path, keys->skipped[i]);
    }
}

/* Reads the keys of a JWKS, and their private halves if `to_sign`. On failure,
 * prints why and returns NULL. */
static struct token_keys *read_keys(const json_t *jwks, const char *path,
                                    bool to_sign)
{
    char error[TOOL_MESSAGE_BYTES] = "out of memory";
    struct token_keys *keys = calloc(1, sizeof *keys);
    if (keys == NULL ||
        !token_jwks_add(keys, jwks, to_sign, path,
                        (struct token_error){error, sizeof error})) {
        (void)tool_fail("%s", error);
        token_keys_free(keys);
        return NULL;
    }
    tool_warn_skipped(keys, path);
    return keys;
}

static json_t *open_jwks(const char *path)
{
    char error[TOOL_MESSAGE_BYTES];
    json_t *jwks =
        token_jwks_open(path, (struct token_error){error, sizeof error});
    if (jwks == NULL) {
        (void)tool_fail("%s", error);
    }
    return jwks;
}

/* --- new-key -------------------------------------------------------------- */

/* Makes a kid from the date, which shows people the key's age, and random
 * digits. */
static bool name_key(char kid[TOKEN_KID_BYTES_MAX + 1])
{
    uint8_t random_bytes[3];
    char day[TOOL_TIME_BYTES];
    if (RAND_bytes(random_bytes, sizeof random_bytes) != 1) {
        return false;
    }
    (void)tool_time((int64_t)time(NULL), day);
    (void)snprintf(kid, TOKEN_KID_BYTES_MAX + 1, "%.10s-%02x%02x%02x", day,
                   random_bytes[0], random_bytes[1], random_bytes[2]);
    return true;
}

/* Returns a new key as JSON, with its private half, and writes its name to
 * `kid`. On failure, prints why and returns NULL. */
static json_t *make_jwk(const struct tool_options *options,
                        char kid[TOKEN_KID_BYTES_MAX + 1])
{
    struct token_key key = {.pkey = NULL};
    bool good = token_key_make(options->alg, &key);
    if (good && options->kid != NULL) {
        (void)snprintf(key.kid, sizeof key.kid, "%s", options->kid);
    } else if (good) {
        good = name_key(key.kid);
    }
    json_t *jwk = good ? token_jwk_write(&key, true) : NULL;
    if (jwk == NULL) {
        (void)tool_fail("OpenSSL can't make a key for %s",
                        token_alg_name(options->alg));
    }
    memcpy(kid, key.kid, sizeof key.kid);
    token_key_fini(&key);
    return jwk;
}

static size_t count_kid(const struct token_keys *keys, enum token_alg alg,
                        const char *kid)
{
    size_t n = 0;
    for (size_t i = 0; i < keys->n; i++) {
        struct token_key key;
        n += token_key_for(&keys->list[i], alg, &key) &&
             strcmp(key.kid, kid) == 0;
    }
    return n;
}

int tool_new_key(const struct tool_options *options)
{
    char kid[TOKEN_KID_BYTES_MAX + 1];
    if (options->out == NULL) {
        return tool_usage(options, "-o FILE is missing");
    }
    if (options->kid != NULL &&
        !utf8_is_name(codec_text(options->kid), TOKEN_KID_BYTES_MAX)) {
        return tool_usage(options,
                          "--kid must be 1 to %d bytes of text, not \"%s\"",
                          TOKEN_KID_BYTES_MAX, options->kid);
    }
    json_t *jwks =
        options->add ? open_jwks(options->out) : json_pack("{s:[]}", "keys");
    json_t *jwk = jwks != NULL ? make_jwk(options, kid) : NULL;
    int rc = TOOL_FAILED;
    if (jwk != NULL &&
        json_array_append_new(json_object_get(jwks, "keys"), jwk) == 0) {
        /* Read the set as a relay would: the kid may be taken, or there may be
         * too many keys. */
        struct token_keys *keys = read_keys(jwks, options->out, true);
        size_t same = keys != NULL ? count_kid(keys, options->alg, kid) : 0;
        if (same == 1) {
            rc = write_jwks(options->out, jwks, 0600, !options->add);
        } else if (same > 1) {
            (void)tool_fail("%s: another %s key has the kid \"%s\": choose "
                            "another one",
                            options->out, token_alg_name(options->alg), kid);
        }
        token_keys_free(keys);
    }
    json_decref(jwks);
    if (rc == TOOL_DONE) {
        (void)printf("%s: key %s for %s\n", options->out, kid,
                     token_alg_name(options->alg));
    }
    return rc;
}

/* --- public --------------------------------------------------------------- */

/* Returns a JWKS of the public halves. NULL: failed, with a message. */
static json_t *public_halves(const struct token_keys *keys, const char *path)
{
    json_t *jwks = json_pack("{s:[]}", "keys");
    json_t *list = json_object_get(jwks, "keys");
    size_t secrets = 0;
    for (size_t i = 0; i < keys->n; i++) {
        if (token_alg_info(keys->list[i].alg)->type == TOKEN_TYPE_SECRET) {
            secrets++;
        } else if (json_array_append_new(
                       list, token_jwk_write(&keys->list[i], false)) != 0) {
            (void)tool_fail("%s: OpenSSL can't write key %zu", path, i + 1);
            json_decref(jwks);
            return NULL;
        }
    }
    if (json_array_size(list) == 0) {
        (void)tool_fail("%s has no key with a public half%s", path,
                        secrets > 0 ? ": relays need the secret itself" : "");
        json_decref(jwks);
        return NULL;
    }
    return jwks;
}

int tool_public(const struct tool_options *options)
{
    int rc = TOOL_FAILED;
    json_t *jwks = open_jwks(options->argument);
    struct token_keys *keys =
        jwks != NULL ? read_keys(jwks, options->argument, false) : NULL;
    json_t *out = keys != NULL ? public_halves(keys, options->argument) : NULL;
    if (out != NULL && options->out != NULL) {
        rc = write_jwks(options->out, out, 0644, false);
    } else if (out != NULL) {
        rc =
            json_dumpf(out, stdout, JSON_INDENT(2)) == 0 && putchar('\n') != EOF
                ? TOOL_DONE
                : tool_fail("the output can't be written");
    }
    json_decref(out);
    token_keys_free(keys);
    json_decref(jwks);
    return rc;
}

/* --- sign ----------------------------------------------------------------- */

static int check_permissions(const struct tool_options *options)
{
    if (options->backend && options->names[TOOL_DEVICE] != NULL) {
        return tool_usage(options, "--backend takes no --device");
    }
    if (options->backend && options->jkt != NULL) {
        return tool_usage(options, "--backend takes no --jkt");
    }
    if (options->jkt != NULL && !token_proof_is_thumbprint(options->jkt)) {
        return tool_usage(options,
                          "--jkt must be " TOKEN_THUMBPRINT_TEXT ", not \"%s\"",
                          options->jkt);
    }
    const char *at = options->origin != NULL ? options->origin : "";
    while (*at != '\0') {
        char form[ORIGIN_BYTES];
        const struct bytes one = {(const uint8_t *)at, strcspn(at, ", ")};
        if (one.n > 0 && (!origin_canonical(one, form) ||
                          !utf8_is_text(one, ORIGIN_BYTES))) {
            return tool_usage(options,
                              "--origin has \"%.*s\": expected origins such as "
                              "https://app.example",
                              (int)one.n, at);
        }
        at += one.n + (at[one.n] != '\0');
    }
    const uint32_t known = options->backend
                               ? TOKEN_SCOPE_BACKEND | TOKEN_SCOPE_OPERATE
                               : TOKEN_SCOPE_ALL;
    at = options->scope != NULL ? options->scope : "";
    while (*at != '\0') {
        size_t n = strcspn(at, " ");
        if (n > 0 && (token_scope_find(at, n) & known) == 0) {
            return tool_usage(options,
                              "--scope has \"%.*s\": expected some of %s, with "
                              "blanks between them",
                              (int)n, at,
                              options->backend
                                  ? "baton:handoff baton:demote baton:forget"
                                  : "session lead send presence claim read");
        }
        at += n + (at[n] == ' ');
    }
    return TOOL_DONE;
}

/* Returns the claim for --rooms. NULL: the text isn't JSON or UTF-8. */
static json_t *rooms_claim(const char *text)
{
    if (text[0] == '{') {
        return json_loads(text, JSON_REJECT_DUPLICATES, NULL);
    }
    json_t *claim = json_object();
    while (claim != NULL && *text != '\0') {
        const size_t n = strcspn(text, ",");
        const size_t name_n = min_u64(n, strcspn(text, "="));
        json_t *rights = name_n == n
                             ? json_string("read write send lead")
                             : json_stringn(text + name_n + 1, n - name_n - 1);
        if (json_object_setn_new(claim, text, name_n, rights) != 0) {
            json_decref(claim);
            claim = NULL;
        }
        text += n + (text[n] == ',');
    }
    return claim;
}

/* Checks --rooms with the relay's parser. It also refuses a user who is named
 * like a room's group, and so would be in that room without any right. */
static int check_rooms(const struct tool_options *options)
{
    static struct token_rooms rooms;
    if (options->names[TOOL_USER] != NULL &&
        room_of_group(options->names[TOOL_USER]) != NULL) {
        return tool_usage(options,
                          "--user must not begin with " ROOM_GROUP_PREFIX
                          ": give a user --rooms");
    }
    if (options->rooms == NULL) {
        return TOOL_DONE;
    }
    json_t *claim = rooms_claim(options->rooms);
    const char *expected = token_rooms_read(claim, &rooms);
    json_decref(claim);
    return expected == NULL
               ? TOOL_DONE
               : tool_usage(options, "--rooms is wrong: expected %s", expected);
}

/* Checks that a relay could accept these values. */
static int check_options(const struct tool_options *options)
{
    static const char *const what[] = {"--ns", "--user", "--device"};
    if ((options->keys == NULL) == (options->secret_file == NULL)) {
        return tool_usage(options,
                          "expected --keys FILE or --secret-file FILE");
    }
    if (options->names[TOOL_USER] == NULL && !options->backend) {
        return tool_usage(options, "--user is missing");
    }
    for (size_t i = 0; i < countof(what); i++) {
        uint8_t buffer[NAME_BYTES_MAX + 1];
        char has[CANON_FAULT_BYTES];
        struct canon_fault error;
        if (options->names[i] != NULL &&
            canon_name(codec_text(options->names[i]),
                       (struct canon_buffer){buffer, sizeof buffer}, &error)
                    .data == NULL) {
            const bool known = canon_fault_text(error, has, sizeof has) > 0;
            return tool_usage(options,
                              "%s must be 1 to %d bytes of UTF-8 without "
                              "control characters or /, not \"%s\"%s%s",
                              what[i], NAME_BYTES_MAX, options->names[i],
                              known ? ": it has " : "", has);
        }
    }
    const char *const texts[] = {options->audience, options->issuer};
    for (size_t i = 0; i < countof(texts); i++) {
        if (texts[i] != NULL &&
            !utf8_is_text(codec_text(texts[i]), TOOL_MESSAGE_BYTES)) {
            return tool_usage(options, "%s must be UTF-8 text, not \"%s\"",
                              i == 0 ? "--aud" : "--iss", texts[i]);
        }
    }
    if (options->ttl_s <= 0) {
        return tool_usage(options, "--ttl must not be 0");
    }
    const int rc = check_permissions(options);
    return rc == TOOL_DONE ? check_rooms(options) : rc;
}

/* Finds the newest key that can sign, which is the last one, among those with
 * the requested kid and algorithm. False: failed, with a message. */
static bool find_signer(const struct token_keys *keys,
                        const struct tool_options *options,
                        struct token_key *out)
{
    const char *path =
        options->keys != NULL ? options->keys : options->secret_file;
    bool any = false;
    for (size_t i = keys->n; i-- > 0;) {
        const struct token_key *key = &keys->list[i];
        if (!key->can_sign ||
            (options->kid != NULL && strcmp(options->kid, key->kid) != 0)) {
            continue;
        }
        if (token_key_for(key, options->has_alg ? options->alg : key->alg,
                          out)) {
            return true;
        }
        any = true;
    }
    if (any) {
        (void)tool_fail("%s has no private key for %s", path,
                        token_alg_name(options->alg));
    } else {
        (void)tool_fail(options->kid != NULL
                            ? "%s has no private key of that kid"
                            : "%s has no private key: sign with the file that "
                              "new-key made, not with its public half",
                        path);
    }
    return false;
}

/* Adds a field unless `text` is NULL. If memory runs out, *object becomes NULL;
 * nothing else can fail, as the text is UTF-8. */
static void put(json_t **object, const char *name, const char *text)
{
    if (text != NULL &&
        json_object_set_new(*object, name, json_string(text)) != 0) {
        json_decref(*object);
        *object = NULL;
    }
}

/* Releases the object, and returns its JSON in base64url, which the caller
 * frees. Returns NULL if memory is short. */
static char *encoded(json_t *object)
{
    char *text = json_dumps(object, JSON_COMPACT);
    char *out =
        text != NULL ? malloc(TOKEN_CHARACTERS_OF(strlen(text)) + 1) : NULL;
    if (out != NULL) {
        (void)token_base64_encode(codec_text(text), out);
    }
    free(text);
    json_decref(object);
    return out;
}

/* Returns a setting, or `otherwise` if it's empty. */
static const char *setting_or(const char *setting, const char *otherwise)
{
    return setting[0] != '\0' ? setting : otherwise;
}

/* Returns the scope of a backend's token, with the words of `more` unless that
 * is NULL. The caller frees it. */
static char *backend_words(const char *more)
{
    char *words = NULL;
    const int n = asprintf(&words, TOKEN_BACKEND_WORD "%s%s",
                           more != NULL ? " " : "", more != NULL ? more : "");
    ASSERT(n > 0);
    return words;
}

/* Returns the token's claims, named as the relay's settings expect them. A path
 * in a setting becomes one claim with dots in its name, which relays try
 * first. */
static json_t *make_claims(const struct tool_options *options,
                           const struct relay_config *c)
{
    json_int_t now_s = (json_int_t)time(NULL);
    json_int_t expires_at = now_s + options->ttl_s;
    const char *user = options->names[TOOL_USER] != NULL
                           ? options->names[TOOL_USER]
                           : "backend";
    char *words = options->backend ? backend_words(options->scope) : NULL;
    const char *scope = options->backend ? words : options->scope;
    json_t *claims = json_pack("{s:I, s:I}", "iat", now_s, "exp", expires_at);
    put(&claims, setting_or(c->user_claim, "sub"), user);
    put(&claims, setting_or(c->namespace_claim, "ns"),
        options->names[TOOL_NAMESPACE]);
    put(&claims, "dev", options->names[TOOL_DEVICE]);
    if (options->jkt != NULL &&
        json_object_set_new(claims, "cnf",
                            json_pack("{s:s}", "jkt", options->jkt)) != 0) {
        json_decref(claims);
        claims = NULL;
    }
    /* Both claims are written: the oldest relays read only `scope`, and a relay
     * with ignore-scope only baton_scope. `scope` never grants a backend's
     * permissions. */
    put(&claims, "scope", options->backend ? NULL : options->scope);
    put(&claims, "baton_scope", scope);
    if (c->scope_claim[0] != '\0') {
        put(&claims, c->scope_claim,
            scope != NULL ? scope : "session lead send presence claim read");
    }
    put(&claims, "baton_origin", options->origin);
    if (options->rooms != NULL &&
        json_object_set_new(claims, TOKEN_ROOMS_CLAIM,
                            rooms_claim(options->rooms)) != 0) {
        json_decref(claims);
        claims = NULL;
    }
    put(&claims, "aud",
        options->audience != NULL ? options->audience
                                  : setting_or(c->audience, NULL));
    put(&claims, "iss",
        options->issuer != NULL ? options->issuer
                                : setting_or(c->issuer, NULL));
    free(words);
    return claims;
}

/* Returns "header.payload", the text to sign. The caller frees it. */
static char *make_text(const struct tool_options *options,
                       const struct relay_config *c,
                       const struct token_key *key)
{
    json_t *header =
        json_pack("{s:s, s:s}", "alg", token_alg_name(key->alg), "typ", "JWT");
    put(&header, "kid", key->kid[0] != '\0' ? key->kid : NULL);
    json_t *claims = make_claims(options, c);
    char *first = encoded(header);
    char *second = encoded(claims);
    char *text = NULL;
    if (first == NULL || second == NULL ||
        asprintf(&text, "%s.%s", first, second) < 0) {
        text = NULL;
    }
    free(first);
    free(second);
    return text;
}

int tool_sign(const struct tool_options *options)
{
    static struct relay_config config; /* empty without --config */
    int rc = check_options(options);
    if (rc == TOOL_DONE && options->config != NULL) {
        rc = tool_read_settings(options, &config);
    }
    if (rc != TOOL_DONE) {
        return rc;
    }
    char error[TOOL_MESSAGE_BYTES];
    struct token_keys *keys = NULL;
    if (options->keys != NULL) {
        json_t *jwks = open_jwks(options->keys);
        keys = jwks != NULL ? read_keys(jwks, options->keys, true) : NULL;
        json_decref(jwks);
    } else {
        keys = token_keys_load(NULL, options->secret_file, error, sizeof error);
        if (keys == NULL) {
            (void)tool_fail("%s", error);
        }
    }
    struct token_key key;
    rc = TOOL_FAILED;
    if (keys != NULL && find_signer(keys, options, &key)) {
        uint8_t signature[TOKEN_SIGNATURE_BYTES_MAX];
        char last[TOKEN_CHARACTERS_OF(TOKEN_SIGNATURE_BYTES_MAX) + 1];
        char *text = make_text(options, &config, &key);
        size_t n = text != NULL
                       ? token_key_sign(&key, codec_text(text), signature)
                       : 0;
        if (n > 0) {
            (void)token_base64_encode((struct bytes){signature, n}, last);
            (void)printf("%s.%s\n", text, last);
            rc = TOOL_DONE;
        } else {
            (void)tool_fail("OpenSSL can't sign");
        }
        free(text);
    }
    token_keys_free(keys);
    return rc;
}
