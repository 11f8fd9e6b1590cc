/* token_proof.h - binds a token to a device's key, after DPoP (RFC 9449). The
 * claim `cnf.jkt` has the key's thumbprint, a hash of its public half (RFC
 * 7638). A proof is that public half with a signature.
 *
 *   device                                          relay
 *     |-- "DPoP TOKEN" ------------------------------>|  verifies the token
 *     |<----------------------- nonce, token's hash --|
 *     |-- public key, signature of both ------------->|  admits it
 *
 * token_verify() refuses a bound token unless its caller asks for a proof, so a
 * route that knows nothing of proofs is safe. A closing page can't wait for a
 * nonce. Its proof names the session instead, which ends only once.
 *
 * relay.proto has the signed texts. They have line breaks, so none is a JWT
 * that the same key might sign for a login service. Owns no memory.
 *
 * A renewed token must name the same key as the previous token, or the relay
 * closes the connection with 4101. Other kinds of `cnf` claim, such as
 * x5t#S256, are ignored. */
#ifndef RELAY_TOKEN_TOKEN_PROOF_H
#define RELAY_TOKEN_TOKEN_PROOF_H

#include <jansson.h>

#include "relay/token/token.h"

#define TOKEN_PROOF_SCHEME    "DPoP "
#define TOKEN_THUMBPRINT_TEXT "a key's thumbprint, 43 characters of base64url"

/* As in TabProof (relay.proto). */
struct token_proof {
    struct bytes key;
    struct bytes signature;
};

/* All three are base64url. */
struct token_challenge {
    char device_key[TOKEN_DIGEST_BYTES];
    char token_hash[TOKEN_DIGEST_BYTES];
    char nonce[TOKEN_DIGEST_BYTES];
};

/* The facts that a closing page signs in place of a nonce. */
struct token_goodbye {
    struct bytes token;
    uint64_t session;
    const char *device; /* as the hello spells it */
};

bool token_proof_is_thumbprint(const char *text);
/* Sets the question's `token` and `proves` from the text that a page sent. */
void token_proof_unwrap(const char *text, struct token_question *question);
/* For token_verify(). Sets the grant's device_key, and needs its scopes. */
MUST_USE enum token_verdict
token_proof_read_claim(const json_t *claims,
                       const struct token_question *question,
                       struct token_grant *grant, struct token_refusal *why);

/* Draws a nonce for a verified token. False: OpenSSL failed. */
MUST_USE bool token_proof_challenge(struct bytes token,
                                    const struct token_grant *grant,
                                    struct token_challenge *out);
/* These two verify a proof: for a challenge, and for a closing page's goodbye.
 * They set *why if they return false. */
MUST_USE bool token_proof_answers(const struct token_challenge *challenge,
                                  struct token_proof proof,
                                  struct token_refusal *why);
MUST_USE bool token_proof_covers(const struct token_goodbye *goodbye,
                                 const struct token_grant *grant,
                                 struct token_proof proof,
                                 struct token_refusal *why);

#endif
