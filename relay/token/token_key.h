/* token_key.h - one key that signs or verifies tokens, held by OpenSSL,
 * readable and writable as JSON (RFC 7517).
 *
 * A key serves only algorithms of its own type and curve, so a public key never
 * becomes a secret. A key that names its `alg` serves only that one. No
 * function here leaves errors in OpenSSL's queue. */
#ifndef RELAY_TOKEN_TOKEN_KEY_H
#define RELAY_TOKEN_TOKEN_KEY_H

#include <jansson.h>
#include <openssl/evp.h>

#include "util/base.h"

enum token_type {
    TOKEN_TYPE_SECRET,
    TOKEN_TYPE_RSA,
    TOKEN_TYPE_EC,
    TOKEN_TYPE_ED25519,
};

/* The first algorithm of a type and curve is the default of its keys. */
enum token_alg {
    TOKEN_HS256,
    TOKEN_HS384,
    TOKEN_HS512,
    TOKEN_RS256,
    TOKEN_RS384,
    TOKEN_RS512,
    TOKEN_PS256,
    TOKEN_PS384,
    TOKEN_PS512,
    TOKEN_ES256,
    TOKEN_ES384,
    TOKEN_ES512,
    TOKEN_EDDSA, /* Ed25519 */
};
#define TOKEN_ALGS (TOKEN_EDDSA + 1)
#define TOKEN_ALGS_TEXT                                                        \
    "ES256, RS256, PS256, HS256, the same with 384 or 512, or EdDSA"

struct token_alg_info {
    const char *name; /* in headers and keys */
    enum token_type type;
    const char *digest; /* NULL: Ed25519 has its own */
    bool pss;           /* RSA's padding */
    const char *curve;  /* a key's `crv`; NULL: none */
    size_t curve_bytes; /* of a coordinate, and of half a signature */
};
#define TOKEN_CURVE_BYTES_MAX 66

#define TOKEN_KID_BYTES_MAX 128
#define TOKEN_REASON_BYTES  160

/* As long as a signature of HS256 (RFC 7518, 3.2). Logins use such secrets with
 * HS384 and HS512, too, which are then no weaker than HS256. */
#define TOKEN_SECRET_BYTES_MIN 32
#define TOKEN_SECRET_BYTES_MAX 1024
#define TOKEN_RSA_BITS_MIN     2048
#define TOKEN_RSA_BITS_MAX     8192

#define TOKEN_SIGNATURE_BYTES_MAX (TOKEN_RSA_BITS_MAX / 8)

/* Zeroed memory is no key; token_key_fini() accepts it. */
struct token_key {
    enum token_alg alg; /* for signing and verifying */
    bool any_alg;       /* token_key_for() may choose another one */
    bool can_sign;
    char kid[TOKEN_KID_BYTES_MAX + 1]; /* empty: none */
    uint64_t id; /* identifies the key in any set, independent of its kid */
    EVP_PKEY *pkey;
};

void token_key_fini(struct token_key *key);

const struct token_alg_info *token_alg_info(enum token_alg alg);
/* Returns the name of `alg` in headers and keys; static. */
const char *token_alg_name(enum token_alg alg);
/* False, with *out unchanged: unknown, or "none". Case matters. */
MUST_USE bool token_alg_find(const char *name, enum token_alg *out);

/* True if both algorithms take the same type and curve of keys. */
bool token_alg_shares_keys(enum token_alg a, enum token_alg b);

/* Sets *out to the key with this algorithm. It borrows the key's memory, so it
 * needs no token_key_fini(). False: the key doesn't serve that algorithm. */
MUST_USE bool token_key_for(const struct token_key *key, enum token_alg alg,
                            struct token_key *out);

/* Returns a hash of the public half, or of the secret, for token_key.id. 0:
 * OpenSSL failed. */
MUST_USE uint64_t token_key_hash(const struct token_key *key);

/* True if this key made `signature` for `text`. */
MUST_USE bool token_key_verify(const struct token_key *key, struct bytes text,
                               struct bytes signature);

/* Returns the signature's length; 0: OpenSSL failed. The key must be able to
 * sign. */
MUST_USE size_t token_key_sign(const struct token_key *key, struct bytes text,
                               uint8_t out[TOKEN_SIGNATURE_BYTES_MAX]);

/* Makes a new key without kid. False: OpenSSL failed. */
MUST_USE bool token_key_make(enum token_alg alg, struct token_key *out);

/* Makes a key without kid for HS256 to HS512. False: OpenSSL failed. */
MUST_USE bool token_key_of_secret(struct bytes secret, struct token_key *out);

/* Reads a key from JSON, with `to_sign` including its private half, if present.
 * False, with *out unchanged: unusable; `reason` says why and may quote the
 * key's raw text. */
MUST_USE bool token_jwk_read(const json_t *jwk, bool to_sign,
                             struct token_key *out,
                             char reason[TOKEN_REASON_BYTES]);

/* Returns the key as a JSON object, owned by the caller; NULL: OpenSSL failed.
 * Without `private_too`, it's only the public half; a secret has none. */
MUST_USE json_t *token_jwk_write(const struct token_key *key, bool private_too);

#endif
