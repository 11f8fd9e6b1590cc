/* token_keys.c - builds a set of keys from a JWKS or from a file with one
 * secret, for the relay and for baton-token. token_keys.h says what is
 * accepted; token_jwk.c reads each key. */
#include "relay/token/token_keys.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "host/settings/file_json.h"
#include "relay/token/token.h"
#include "util/text/utf8.h"

#define FILE_BYTES_MAX (1024 * 1024)
#define SENTENCE_BYTES 512

/* Writes an error about a file, with quoted content made printable. */
__attribute__((format(printf, 3, 4))) static bool
fail(struct token_error error, const char *path, const char *format, ...)
{
    char sentence[SENTENCE_BYTES];
    char shown[SENTENCE_BYTES];
    va_list args;
    va_start(args, format);
    (void)vsnprintf(sentence, sizeof sentence, format, args);
    va_end(args);
    utf8_show((struct bytes){(const uint8_t *)sentence, strlen(sentence)},
              shown, sizeof shown);
    (void)snprintf(error.text, error.bytes, "%s: %s", path, shown);
    return false;
}

/* Parses a JWKS. NULL: failed; the error names `path`. */
static json_t *read_jwks(const char *text, size_t n, const char *path,
                         struct token_error error)
{
    char why[256];
    json_t *jwks =
        file_json((struct bytes){(const uint8_t *)text, n}, FILE_IS_SECRET,
                  (struct file_error){why, sizeof why});
    if (jwks == NULL) {
        (void)fail(error, path, "%s", why);
    } else if (!json_is_array(json_object_get(jwks, "keys"))) {
        const char *uri = json_string_value(json_object_get(jwks, "jwks_uri"));
        (void)fail(error, path, "isn't a JWKS: expected {\"keys\": [...]}%s%s",
                   uri != NULL ? "; it says that the keys are at " : "",
                   uri != NULL ? uri : "");
        json_decref(jwks);
        jwks = NULL;
    }
    return jwks;
}

json_t *token_jwks_open(const char *path, struct token_error error)
{
    static const struct file_limit limit = {"a file of keys", FILE_BYTES_MAX};
    struct file_text file;
    if (!file_read(path, limit, &file,
                   (struct file_error){error.text, error.bytes})) {
        return NULL;
    }
    json_t *jwks = read_jwks(file.text, file.n, path, error);
    file_free(&file);
    return jwks;
}

/* Takes ownership of the key, also on failure. */
static bool add_key(struct token_keys *keys, struct token_key *key,
                    char reason[TOKEN_REASON_BYTES])
{
    key->id = token_key_hash(key);
    if (key->id != 0 && keys->n < TOKEN_KEYS_MAX) {
        keys->list[keys->n++] = *key;
        return true;
    }
    if (key->id == 0) {
        (void)snprintf(reason, TOKEN_REASON_BYTES, "OpenSSL can't hash it");
    } else {
        (void)snprintf(
            reason, TOKEN_REASON_BYTES,
            "more than %d keys: remove those that no longer sign tokens",
            TOKEN_KEYS_MAX);
    }
    token_key_fini(key);
    return false;
}

/* Counts an unusable key, and records the reason for the log. `position` counts
 * from 1. */
static void skip_key(struct token_keys *keys, size_t position,
                     const json_t *jwk, const char reason[TOKEN_REASON_BYTES])
{
    char sentence[SENTENCE_BYTES];
    const char *kid = json_string_value(json_object_get(jwk, "kid"));
    if (keys->skipped_n < TOKEN_SKIPPED_MAX) {
        (void)snprintf(sentence, sizeof sentence, "key %zu%s%.64s%s: %s",
                       position, kid != NULL ? " (\"" : "",
                       kid != NULL ? kid : "", kid != NULL ? "\")" : "",
                       reason);
        utf8_show((struct bytes){(const uint8_t *)sentence, strlen(sentence)},
                  keys->skipped[keys->skipped_n], TOKEN_SKIPPED_BYTES);
    }
    keys->skipped_n++;
}

/* Writes the error for a JWKS without a usable key. It lists why each key was
 * skipped, as far as the reasons fit. */
static bool fail_with_skipped(const struct token_keys *keys, const char *path,
                              struct token_error error)
{
    size_t shown = keys->skipped_n < TOKEN_SKIPPED_MAX ? keys->skipped_n
                                                       : TOKEN_SKIPPED_MAX;
    int n = snprintf(error.text, error.bytes, "%s: has no %s", path,
                     shown > 0 ? "usable key" : "keys");
    for (size_t i = 0; i < shown && n > 0 && (size_t)n < error.bytes; i++) {
        n += snprintf(error.text + n, error.bytes - (size_t)n, "%s %s",
                      i == 0 ? ":" : ";", keys->skipped[i]);
    }
    return false;
}

bool token_jwks_add(struct token_keys *keys, const json_t *jwks, bool to_sign,
                    const char *path, struct token_error error)
{
    const size_t before = keys->n;
    size_t i = 0;
    const json_t *jwk = NULL;
    json_array_foreach(json_object_get(jwks, "keys"), i, jwk)
    {
        char reason[TOKEN_REASON_BYTES];
        struct token_key key = {.pkey = NULL};
        if (!token_jwk_read(jwk, to_sign, &key, reason) ||
            !add_key(keys, &key, reason)) {
            skip_key(keys, i + 1, jwk, reason);
        }
    }
    return keys->n > before || fail_with_skipped(keys, path, error);
}

/* True if a supposed secret looks like a JWKS, a JWK or a PEM key. */
static bool is_key_file(struct bytes text)
{
    static const char *const marks[] = {"\"kty\"", "-----BEGIN "};
    bool found = false;
    for (size_t i = 0; i < countof(marks); i++) {
        found = found ||
                memmem(text.data, text.n, marks[i], strlen(marks[i])) != NULL;
    }
    return found;
}

static bool add_secret(struct token_keys *keys, struct bytes secret,
                       const char *path, struct token_error error)
{
    char reason[TOKEN_REASON_BYTES];
    struct token_key key = {.pkey = NULL};
    for (size_t i = 0; i < secret.n; i++) {
        if (secret.data[i] < ' ' || secret.data[i] > '~') {
            return fail(error, path,
                        "must be one line of ASCII text; a secret of other "
                        "bytes goes into a JWKS file, as a key of type oct");
        }
    }
    if (is_key_file(secret)) {
        return fail(error, path,
                    "has keys, not a secret: anyone who knows a public key "
                    "could sign with it; a JWKS belongs into the setting keys");
    }
    if (secret.n < TOKEN_SECRET_BYTES_MIN) {
        return fail(error, path,
                    "a secret of %zu bytes is too weak: HS256 needs %d "
                    "(openssl rand -hex 32 makes one)",
                    secret.n, TOKEN_SECRET_BYTES_MIN);
    }
    if (!token_key_of_secret(secret, &key)) {
        return fail(error, path, "OpenSSL can't take it as a key");
    }
    return add_key(keys, &key, reason) || fail(error, path, "%s", reason);
}

/* Adds another interpretation of the secret's file as a key, if it differs from
 * `known` and is long enough. Interpretations differ only in what they trim, so
 * their lengths are compared. */
static void add_variant(struct token_keys *keys, struct bytes secret,
                        struct bytes known, const char *path)
{
    char ignored[1];
    if (secret.n != known.n && secret.n >= TOKEN_SECRET_BYTES_MIN) {
        (void)add_secret(keys, secret, path,
                         (struct token_error){ignored, sizeof ignored});
    }
}

/* Quotes and spaces around the secret may come from the tool that wrote the
 * file, or belong to the secret. So each interpretation becomes a key: the
 * usual one, the text within quotes, and the text as version 0.1.0 reads it
 * (`written`). baton-token signs with the last of them, which every relay with
 * the same file accepts. */
static bool add_secret_file(struct token_keys *keys, const char *path,
                            struct token_error error)
{
    static const struct file_limit limit = {"a secret", TOKEN_SECRET_BYTES_MAX};
    const struct file_error to = {error.text, error.bytes};
    struct file_text file;
    struct file_text written = {0};
    if (!file_read_secret_0_1(path, limit, &written, to) ||
        !file_read_secret(path, limit, &file, to)) {
        file_free(&written);
        return false;
    }
    const struct bytes all = {(const uint8_t *)file.text, file.n};
    const bool good = add_secret(keys, all, path, error);
    if (good) {
        add_variant(keys, file_within_quotes(&file), all, path);
        add_variant(keys,
                    (struct bytes){(const uint8_t *)written.text, written.n},
                    all, path);
    }
    file_free(&written);
    file_free(&file);
    return good;
}

struct token_keys *token_keys_load(const char *jwks_path,
                                   const char *secret_path, char *error,
                                   size_t error_bytes)
{
    ASSERT(jwks_path != NULL || secret_path != NULL);
    struct token_error to = {error, error_bytes};
    struct token_keys *keys = calloc(1, sizeof *keys);
    bool good = keys != NULL;
    if (!good) {
        (void)snprintf(error, error_bytes, "out of memory for keys");
    }
    if (good && jwks_path != NULL) {
        json_t *jwks = token_jwks_open(jwks_path, to);
        good = jwks != NULL && token_jwks_add(keys, jwks, false, jwks_path, to);
        json_decref(jwks);
    }
    if (good && secret_path != NULL) {
        good = add_secret_file(keys, secret_path, to);
    }
    if (!good) {
        token_keys_free(keys);
        return NULL;
    }
    return keys;
}

struct token_keys *token_keys_parse(const char *text, size_t n,
                                    const char *name, struct token_error error)
{
    struct token_keys *keys = calloc(1, sizeof *keys);
    json_t *jwks = keys != NULL ? read_jwks(text, n, name, error) : NULL;
    if (keys == NULL) {
        (void)fail(error, name, "out of memory for keys");
    } else if (jwks == NULL ||
               !token_jwks_add(keys, jwks, false, name, error)) {
        token_keys_free(keys);
        keys = NULL;
    }
    json_decref(jwks);
    return keys;
}

struct token_keys *token_keys_join(const struct token_keys *a,
                                   const struct token_keys *b)
{
    const struct token_keys *const sets[] = {a, b};
    struct token_keys *all = calloc(1, sizeof *all);
    for (size_t i = 0; all != NULL && i < countof(sets); i++) {
        for (size_t j = 0; sets[i] != NULL && j < sets[i]->n; j++) {
            ASSERT(all->n < countof(all->list));
            all->list[all->n] = sets[i]->list[j];
            (void)EVP_PKEY_up_ref(all->list[all->n].pkey);
            all->n++;
        }
    }
    return all;
}

void token_keys_free(struct token_keys *keys)
{
    for (size_t i = 0; keys != NULL && i < keys->n; i++) {
        token_key_fini(&keys->list[i]);
    }
    free(keys);
}
