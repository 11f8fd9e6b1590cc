/* token_kit.h - keys and tokens for tests, made with OpenSSL and independent of
 * relay/. */
#ifndef TESTS_UNIT_RELAY_TOKEN_TOKEN_KIT_H
#define TESTS_UNIT_RELAY_TOKEN_TOKEN_KIT_H

#include <stddef.h>

/* Key and algorithm of a signature. The first four are the keys of the JWKS,
 * with the kids "secret", "rsa" (2048 bits), "ec" (P-256) and "ed"
 * (Ed25519). */
enum kit_by {
    BY_SECRET,
    BY_RSA,
    BY_EC,
    BY_ED,
    /* Keys of the same types that belong to an attacker. */
    OWN_SECRET,
    OWN_RSA,
    OWN_EC,
    OWN_ED,
#define KIT_KEYS (OWN_ED + 1)
    /* HMAC with public data as the secret. */
    HMAC_RSA_PEM,
    HMAC_RSA_PEM_CUT, /* without the last line break */
    HMAC_RSA_DER,
    HMAC_EC_PEM,
    HMAC_EC_DER,
    HMAC_ED_PEM,
    HMAC_ED_RAW,
    HMAC_JWKS,
    HMAC_EMPTY,
    /* Our RSA and EC keys with another algorithm or encoding. */
    RSA_SHA512,
    RSA_PSS,
    EC_DER,
    /* No key. */
    NOTHING,
    ZEROS_32,
    ZEROS_64,
    ZEROS_256,
    ONE_256,  /* the number 1, which equals all its powers */
    ORDER_64, /* r and s are the order of P-256 */
    DER_ZERO, /* r and s are 0, in DER */
};

/* Creates the keys. Ends the process if OpenSSL fails. */
void token_kit_init(void);
void token_kit_fini(void);

/* Returns {"keys": [...]} with the secret and the other public keys, valid
 * until token_kit_fini(). */
const char *token_kit_jwks(void);
/* Returns one of the first KIT_KEYS keys as an object, {"kty": ...}. The caller
 * frees it. */
char *token_kit_jwk(enum kit_by by);

/* Writes base64url without padding and returns its length. `out` must also have
 * space for OpenSSL's padding. */
size_t token_kit_base64(const void *data, size_t n, char *out);

struct kit_text {
    char *text; /* NUL-terminated; the caller frees it */
    size_t n;
};

/* Returns base64url(header).base64url(payload). "@" in the header is replaced
 * by the attacker's RSA key. */
struct kit_text token_kit_text(const char *header, const char *payload);
/* Adds ".signature". */
void token_kit_sign(struct kit_text *t, enum kit_by by);
/* Returns a whole token. */
struct kit_text token_kit_token(enum kit_by by, const char *header,
                                const char *payload);

#endif
