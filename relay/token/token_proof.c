/* token_proof.c - checks that a client has the private key to which its token
 * is bound, so that a stolen token alone is useless. token_proof.h shows the
 * exchange. The token's claim cnf.jkt holds the thumbprint (a hash) of the
 * public key; a proof is that public key with a signature. */
#include "relay/token/token_proof.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <openssl/err.h>
#include <openssl/rand.h>
#include <openssl/sha.h>

#include "proto/codec.h"
#include "relay/token/token_base64.h"
#include "relay/token/token_claims.h"
#include "relay/token/token_key.h"

#define COORDINATE_BYTES 32
#define UNCOMPRESSED     4 /* the first byte of a point with x and y */
#define JWK_BYTES        (2 * TOKEN_DIGEST_BYTES + 48)

static_assert(TOKEN_DIGEST_BYTES ==
                  TOKEN_CHARACTERS_OF(SHA256_DIGEST_LENGTH) + 1,
              "a hash in base64url");

static void hash(struct bytes in, char out[TOKEN_DIGEST_BYTES])
{
    uint8_t digest[SHA256_DIGEST_LENGTH];
    const bool hashed = SHA256(in.data, in.n, digest) != NULL;
    ASSERT(hashed);
    (void)token_base64_encode((struct bytes){digest, sizeof digest}, out);
}

/* Refuses the proof. `expected` follows the word "expected" in the error
 * message. */
static bool refuse(struct token_refusal *why, const char *expected)
{
    (void)token_refuse(why, TOKEN_UNPROVEN, "", NULL, expected);
    return false;
}

/* --- the token ------------------------------------------------------------ */

bool token_proof_is_thumbprint(const char *text)
{
    uint8_t digest[TOKEN_BYTES_OF(TOKEN_DIGEST_BYTES)];
    size_t n = 0;
    return token_base64_decode(codec_text(text), digest, sizeof digest, &n) &&
           n == SHA256_DIGEST_LENGTH;
}

/* A client offers a proof by putting TOKEN_PROOF_SCHEME before its token. */
void token_proof_unwrap(const char *text, struct token_question *question)
{
    const size_t n = sizeof TOKEN_PROOF_SCHEME - 1;
    question->proves = strncmp(text, TOKEN_PROOF_SCHEME, n) == 0;
    question->token = codec_text(question->proves ? text + n : text);
}

/* A client that offers a proof (`proves`) always needs a valid cnf.jkt. Without
 * that offer, the setting device-keys decides:
 *
 *   setting  token with cnf.jkt  token without
 *   lenient  passes              passes
 *   check    refused             passes
 *   require  refused             passes only for a backend */
enum token_verdict token_proof_read_claim(const json_t *claims,
                                          const struct token_question *question,
                                          struct token_grant *grant,
                                          struct token_refusal *why)
{
    /* Other kinds of `cnf`, such as a certificate's, are for other servers. */
    const json_t *jkt = json_object_get(json_object_get(claims, "cnf"), "jkt");
    const enum token_binding binding = question->rules->binding;
    const bool required = binding == TOKEN_BINDING_REQUIRE &&
                          (grant->scopes & TOKEN_SCOPE_BACKEND) == 0;
    if (!question->proves &&
        (binding == TOKEN_BINDING_LENIENT || (jkt == NULL && !required))) {
        return TOKEN_OK;
    }
    if (!json_is_string(jkt) ||
        !token_proof_is_thumbprint(json_string_value(jkt))) {
        /* The claim is malformed, or missing although the client offers a
         * proof, or missing although the setting requires it. */
        return token_refuse(why, TOKEN_BAD_CLAIMS, "cnf.jkt", jkt,
                            jkt != NULL ? TOKEN_THUMBPRINT_TEXT
                            : question->proves
                                ? "the jkt that deviceKey gives to token()"
                                : "a device's key, as device-keys is require");
    }
    if (!question->proves) {
        (void)refuse(why, "a proof by a page with deviceKey, or device-keys = "
                          "lenient");
        return why->verdict;
    }
    memcpy(grant->device_key, json_string_value(jkt), TOKEN_DIGEST_BYTES);
    return TOKEN_OK;
}

/* --- proofs --------------------------------------------------------------- */

/* Writes the key in the one form that its thumbprint hashes (RFC 7638, 3). */
static bool write_jwk(struct bytes point, char out[JWK_BYTES])
{
    char x[TOKEN_DIGEST_BYTES];
    char y[TOKEN_DIGEST_BYTES];
    if (point.n != 1 + 2 * COORDINATE_BYTES || point.data[0] != UNCOMPRESSED) {
        return false;
    }
    const uint8_t *first = point.data + 1;
    (void)token_base64_encode((struct bytes){first, COORDINATE_BYTES}, x);
    (void)token_base64_encode(
        (struct bytes){first + COORDINATE_BYTES, COORDINATE_BYTES}, y);
    (void)snprintf(
        out, JWK_BYTES,
        "{\"crv\":\"P-256\",\"kty\":\"EC\",\"x\":\"%s\",\"y\":\"%s\"}", x, y);
    return true;
}

/* True if the proof's key has the thumbprint `device_key`, and has signed
 * `text`. The thumbprint comes first, because it is cheaper to check. */
static bool check(const char *device_key, struct token_proof proof,
                  const char *text, struct token_refusal *why)
{
    char jwk[JWK_BYTES];
    char thumbprint[TOKEN_DIGEST_BYTES];
    char reason[TOKEN_REASON_BYTES];
    if (!write_jwk(proof.key, jwk)) {
        return refuse(why, "a proof with a key of P-256, in 65 bytes");
    }
    hash(codec_text(jwk), thumbprint);
    if (strcmp(thumbprint, device_key) != 0) {
        return refuse(why, "a proof by the key in cnf.jkt, not by another one");
    }
    struct token_key key = {.pkey = NULL};
    json_t *object = json_loads(jwk, 0, NULL);
    const bool good = token_jwk_read(object, false, &key, reason) &&
                      token_key_verify(&key, codec_text(text), proof.signature);
    json_decref(object);
    token_key_fini(&key);
    return good || refuse(why, "a new proof by that key, for this token");
}

bool token_proof_challenge(struct bytes token, const struct token_grant *grant,
                           struct token_challenge *out)
{
    uint8_t nonce[SHA256_DIGEST_LENGTH];
    ASSERT(grant->device_key[0] != '\0');
    (void)ERR_set_mark();
    const bool drawn = RAND_bytes(nonce, sizeof nonce) == 1;
    (void)ERR_pop_to_mark();
    if (drawn) {
        (void)token_base64_encode((struct bytes){nonce, sizeof nonce},
                                  out->nonce);
        hash(token, out->token_hash);
        memcpy(out->device_key, grant->device_key, sizeof out->device_key);
    }
    return drawn;
}

bool token_proof_answers(const struct token_challenge *challenge,
                         struct token_proof proof, struct token_refusal *why)
{
    char text[sizeof "baton-proof\n" + 2 * TOKEN_DIGEST_BYTES];
    (void)snprintf(text, sizeof text, "baton-proof\n%s\n%s",
                   challenge->token_hash, challenge->nonce);
    return check(challenge->device_key, proof, text, why);
}

/* Checks the proof of a goodbye, the request by which a closing page ends its
 * session. That page can't wait for a challenge, so it signs the session and
 * device instead of a nonce. */
bool token_proof_covers(const struct token_goodbye *goodbye,
                        const struct token_grant *grant,
                        struct token_proof proof, struct token_refusal *why)
{
    char token_hash[TOKEN_DIGEST_BYTES];
    char *text = NULL;
    ASSERT(grant->device_key[0] != '\0');
    hash(goodbye->token, token_hash);
    const int n = asprintf(&text, "baton-goodbye\n%s\n%" PRIu64 "\n%s",
                           token_hash, goodbye->session, goodbye->device);
    ASSERT(n > 0);
    const bool good = check(grant->device_key, proof, text, why);
    free(text);
    return good;
}
