/* token.c - splits a token, checks its header and signature, and then has its
 * claims read. token.h tells the story. */
#include "relay/token/token.h"

#include <stdio.h>
#include <string.h>
#include <strings.h>

#include "relay/common/json_scan.h"
#include "relay/token/token_base64.h"
#include "relay/token/token_claims.h"
#include "relay/token/token_keys.h"
#include "relay/token/token_proof.h"
#include "relay/token/token_rooms.h"

/* At most this many keys are tried for one token, so that a forged token
 * without a kid (the name of its key) costs little time. */
#define TRIES_MAX 4

/* --- header --------------------------------------------------------------- */

struct parts {
    struct bytes header;
    struct bytes payload;
    struct bytes signature;
    struct bytes signed_text; /* header and payload as received */
};

static bool split(struct bytes token, struct parts *out)
{
    if (token.n == 0) {
        return false;
    }
    const uint8_t *end = token.data + token.n;
    const uint8_t *first = memchr(token.data, '.', token.n);
    const uint8_t *second =
        first != NULL ? memchr(first + 1, '.', (size_t)(end - first - 1))
                      : NULL;
    if (second == NULL) {
        return false;
    }
    /* A third dot is refused later, as it isn't base64url. */
    *out = (struct parts){
        .header = {token.data, (size_t)(first - token.data)},
        .payload = {first + 1, (size_t)(second - first - 1)},
        .signature = {second + 1, (size_t)(end - second - 1)},
        .signed_text = {token.data, (size_t)(second - token.data)},
    };
    return true;
}

/* Decodes the JSON object in a part of the token. NULL: it isn't an object, or
 * a field is repeated. jansson refuses malformed UTF-8 and NUL, so the strings
 * are C strings. */
static json_t *read_object(struct bytes part)
{
    uint8_t text[TOKEN_BYTES_OF(TOKEN_BYTES_MAX)];
    size_t n = 0;
    if (!token_base64_decode(part, text, sizeof text, &n)) {
        return NULL;
    }
    json_t *object =
        json_scan_load((struct bytes){text, n}, JSON_REJECT_DUPLICATES,
                       JSON_HALF_REFUSED, NULL);
    if (!json_is_object(object)) {
        json_decref(object);
        return NULL;
    }
    return object;
}

/* The same key may sign other kinds of tokens that look like ours, such as
 * logout tokens or proofs of possession (RFC 8725, 3.11). */
static bool is_our_type(const json_t *type)
{
    const char *name = json_string_value(type);
    if (type == NULL) {
        return true;
    }
    if (name != NULL && strncasecmp(name, "application/", 12) == 0) {
        name += 12;
    }
    return name != NULL &&
           (strcasecmp(name, "JWT") == 0 || strcasecmp(name, "at+jwt") == 0);
}

/* Checks the header's fields. It ignores keys that the header offers (jwk, jku,
 * x5c ...), because the sender chose them. */
static enum token_verdict check_header(const json_t *header,
                                       struct token_refusal *why)
{
    const json_t *kid = json_object_get(header, "kid");
    /* `crit` names extensions that a reader must know. We know none; `b64` is
     * one. */
    static const char *const unknown[] = {"crit", "b64"};
    for (size_t i = 0; i < countof(unknown); i++) {
        const json_t *value = json_object_get(header, unknown[i]);
        if (value != NULL) {
            return token_refuse(why, TOKEN_MALFORMED, unknown[i], value,
                                "a header without it");
        }
    }
    if (!json_is_string(json_object_get(header, "alg"))) {
        return token_refuse(why, TOKEN_MALFORMED, "alg",
                            json_object_get(header, "alg"),
                            "the name of an algorithm");
    }
    if (kid != NULL && !json_is_string(kid)) {
        return token_refuse(why, TOKEN_MALFORMED, "kid", kid,
                            "the name of a key");
    }
    return is_our_type(json_object_get(header, "typ"))
               ? TOKEN_OK
               : token_refuse(why, TOKEN_MALFORMED, "typ",
                              json_object_get(header, "typ"),
                              "\"JWT\" or \"at+jwt\"");
}

struct signed_part {
    struct bytes text;
    struct bytes signature;
};

/* Tries the keys that serve `alg` and have this kid; NULL: any kid. Returns the
 * id of the one that signed, or 0. Adds to *tries. */
static uint64_t try_keys(const struct token_keys *keys, enum token_alg alg,
                         const char *kid, const struct signed_part *part,
                         int *tries)
{
    for (size_t i = 0; i < keys->n && *tries < TRIES_MAX; i++) {
        struct token_key key;
        if ((kid != NULL && strcmp(keys->list[i].kid, kid) != 0) ||
            !token_key_for(&keys->list[i], alg, &key)) {
            continue;
        }
        if (token_key_verify(&key, part->text, part->signature)) {
            return key.id;
        }
        ++*tries;
    }
    return 0;
}

/* Writes why none of our keys fits the token. `tried`: a key was tried, and the
 * signature was wrong. `named`: one of our keys matches both the token's kid
 * (key id) and its algorithm. */
static enum token_verdict refuse_key(const json_t *header, bool tried,
                                     bool named, struct token_refusal *why)
{
    const json_t *kid = json_object_get(header, "kid");
    if (tried) {
        (void)token_refuse(
            why, TOKEN_BAD_SIGNATURE, "kid", kid,
            named ? "a signature by that key"
            : kid != NULL
                ? "a key that this relay has, or a signature by its secret"
                : "a signature by this relay's secret, or a key's name");
    } else if (kid != NULL) {
        (void)token_refuse(why, TOKEN_UNKNOWN_KEY, "kid", kid,
                           "a key that this relay has, for the token's alg");
    } else {
        (void)token_refuse(why, TOKEN_UNKNOWN_KEY, "alg",
                           json_object_get(header, "alg"),
                           "one that this relay has a key for");
    }
    /* The login service may have a new key that the relay has yet to fetch. */
    why->newer_key = !named;
    return why->verdict;
}

/* Finds the key that signed the token; *out_key is its id. */
static enum token_verdict check_signature(const struct token_keys *keys,
                                          const struct parts *parts,
                                          const json_t *header,
                                          uint64_t *out_key,
                                          struct token_refusal *why)
{
    enum token_verdict verdict = check_header(header, why);
    uint8_t bytes[TOKEN_SIGNATURE_BYTES_MAX];
    struct bytes signature = {bytes, 0};
    if (verdict != TOKEN_OK) {
        return verdict;
    }
    if (!token_base64_decode(parts->signature, bytes, sizeof bytes,
                             &signature.n)) {
        return token_refuse(why, TOKEN_MALFORMED, "", NULL,
                            "a signature in base64url behind the second dot, "
                            "not an encrypted token");
    }
    const json_t *name = json_object_get(header, "alg");
    const char *kid = json_string_value(json_object_get(header, "kid"));
    enum token_alg alg = TOKEN_HS256;
    if (!token_alg_find(json_string_value(name), &alg)) {
        /* This also refuses "none". */
        return token_refuse(why, TOKEN_UNKNOWN_KEY, "alg", name,
                            TOKEN_ALGS_TEXT);
    }
    const struct signed_part part = {parts->signed_text, signature};
    int tries = 0;
    *out_key = try_keys(keys, alg, kid, &part, &tries);
    const bool named = kid != NULL && tries > 0;
    /* If no key matches both the token's kid and its algorithm, the keys
     * without a kid are tried, such as that of secret-file. */
    if (*out_key == 0 && tries == 0 && kid != NULL) {
        *out_key = try_keys(keys, alg, "", &part, &tries);
    }
    return *out_key != 0 ? TOKEN_OK : refuse_key(header, tries > 0, named, why);
}

/* --- verify --------------------------------------------------------------- */

/* Reads the token's rights in rooms into `rooms`, to which the grant then
 * points. */
static enum token_verdict read_rooms(const json_t *claims,
                                     struct token_rooms *rooms,
                                     struct token_grant *grant,
                                     struct token_refusal *why)
{
    const json_t *claim = json_object_get(claims, TOKEN_ROOMS_CLAIM);
    if (claim == NULL || json_is_null(claim)) {
        return TOKEN_OK;
    }
    const char *expected = token_rooms_read(claim, rooms);
    if (expected != NULL) {
        (void)token_refuse(why, TOKEN_BAD_CLAIMS, TOKEN_ROOMS_CLAIM, claim,
                           expected);
        /* The refusal quotes names of rooms, which may be personal data. */
        why->personal = true;
        return TOKEN_BAD_CLAIMS;
    }
    grant->rooms = (struct bytes){rooms->data, rooms->n};
    return TOKEN_OK;
}

enum token_verdict token_verify(const struct token_question *question,
                                struct token_grant *out,
                                struct token_refusal *why)
{
    struct token_rooms rooms;
    const enum token_verdict verdict =
        token_verify_rooms(question, &rooms, out, why);
    if (verdict == TOKEN_OK) {
        /* The grant must not point into the local variable `rooms`. */
        out->rooms = (struct bytes){0};
    }
    return verdict;
}

enum token_verdict token_verify_rooms(const struct token_question *question,
                                      struct token_rooms *rooms,
                                      struct token_grant *out,
                                      struct token_refusal *why)
{
    struct parts parts;
    if (question->token.n > TOKEN_BYTES_MAX) {
        char expected[TOKEN_FOUND_BYTES];
        (void)snprintf(expected, sizeof expected, "at most %d bytes, not %zu",
                       TOKEN_BYTES_MAX, question->token.n);
        return token_refuse(why, TOKEN_TOO_LONG, "", NULL, expected);
    }
    if (!split(question->token, &parts)) {
        return token_refuse(why, TOKEN_MALFORMED, "", NULL,
                            "three parts with dots between them, not an opaque "
                            "token");
    }
    json_t *header = read_object(parts.header);
    struct token_grant grant = {.scopes = 0};
    enum token_verdict verdict =
        header != NULL
            ? check_signature(question->keys, &parts, header, &grant.key, why)
            : token_refuse(why, TOKEN_MALFORMED, "", NULL,
                           "a header of JSON in base64url");
    json_decref(header);
    if (verdict != TOKEN_OK) {
        return verdict;
    }
    /* The signature is good: the claims come from an owner of the key. */
    json_t *claims = read_object(parts.payload);
    verdict = claims != NULL
                  ? token_claims_read(claims, question, &grant, why)
                  : token_refuse(why, TOKEN_MALFORMED, "", NULL,
                                 "claims of JSON in base64url, none of them "
                                 "twice");
    if (verdict == TOKEN_OK) {
        verdict = read_rooms(claims, rooms, &grant, why);
    }
    if (verdict == TOKEN_OK) {
        /* The token may be bound to a device's key (token_proof.h). */
        verdict = token_proof_read_claim(claims, question, &grant, why);
    }
    json_decref(claims);
    if (verdict == TOKEN_OK) {
        *out = grant;
    } else {
        memcpy(why->namespace_name, grant.namespace_name,
               sizeof why->namespace_name);
        memcpy(why->user, grant.user, sizeof why->user);
    }
    return verdict;
}
