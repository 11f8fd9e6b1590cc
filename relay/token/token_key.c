/* token_key.c - signs and verifies with one key through OpenSSL, for each
 * algorithm that tokens may use, and generates keys for baton-token.
 * token_key.h has the rules; token_jwk.c converts keys from and to JSON. */
#include "relay/token/token_key.h"

#include <string.h>

#include <openssl/crypto.h>
#include <openssl/ec.h>
#include <openssl/err.h>
#include <openssl/rand.h>
#include <openssl/rsa.h>
#include <openssl/x509.h>

/* ECDSA's numbers r and s in DER: a SEQUENCE of two INTEGERs, each of which may
 * need a leading zero */
#define DER_BYTES_MAX (3 + 2 * (3 + TOKEN_CURVE_BYTES_MAX))

/* From RFC 7518, 3.1, and RFC 8037. The columns are the name, key type, digest,
 * use of PSS padding, curve, and bytes of a coordinate. */
static const struct token_alg_info algorithms[TOKEN_ALGS] = {
    [TOKEN_HS256] = {"HS256", TOKEN_TYPE_SECRET, "SHA256", false, NULL, 0},
    [TOKEN_HS384] = {"HS384", TOKEN_TYPE_SECRET, "SHA384", false, NULL, 0},
    [TOKEN_HS512] = {"HS512", TOKEN_TYPE_SECRET, "SHA512", false, NULL, 0},
    [TOKEN_RS256] = {"RS256", TOKEN_TYPE_RSA, "SHA256", false, NULL, 0},
    [TOKEN_RS384] = {"RS384", TOKEN_TYPE_RSA, "SHA384", false, NULL, 0},
    [TOKEN_RS512] = {"RS512", TOKEN_TYPE_RSA, "SHA512", false, NULL, 0},
    [TOKEN_PS256] = {"PS256", TOKEN_TYPE_RSA, "SHA256", true, NULL, 0},
    [TOKEN_PS384] = {"PS384", TOKEN_TYPE_RSA, "SHA384", true, NULL, 0},
    [TOKEN_PS512] = {"PS512", TOKEN_TYPE_RSA, "SHA512", true, NULL, 0},
    [TOKEN_ES256] = {"ES256", TOKEN_TYPE_EC, "SHA256", false, "P-256", 32},
    [TOKEN_ES384] = {"ES384", TOKEN_TYPE_EC, "SHA384", false, "P-384", 48},
    [TOKEN_ES512] = {"ES512", TOKEN_TYPE_EC, "SHA512", false, "P-521", 66},
    [TOKEN_EDDSA] = {"EdDSA", TOKEN_TYPE_ED25519, NULL, false, "Ed25519", 32},
};

void token_key_fini(struct token_key *key)
{
    EVP_PKEY_free(key->pkey);
    *key = (struct token_key){.pkey = NULL};
}

const struct token_alg_info *token_alg_info(enum token_alg alg)
{
    return &algorithms[alg];
}

const char *token_alg_name(enum token_alg alg)
{
    return algorithms[alg].name;
}

bool token_alg_find(const char *name, enum token_alg *out)
{
    for (size_t i = 0; i < TOKEN_ALGS; i++) {
        if (strcmp(algorithms[i].name, name) == 0) {
            *out = (enum token_alg)i;
            return true;
        }
    }
    /* the newer name of EdDSA (RFC 9864) */
    if (strcmp(name, "Ed25519") == 0) {
        *out = TOKEN_EDDSA;
        return true;
    }
    return false;
}

bool token_alg_shares_keys(enum token_alg a, enum token_alg b)
{
    return algorithms[a].type == algorithms[b].type &&
           algorithms[a].curve_bytes == algorithms[b].curve_bytes;
}

bool token_key_for(const struct token_key *key, enum token_alg alg,
                   struct token_key *out)
{
    if (key->any_alg ? !token_alg_shares_keys(key->alg, alg)
                     : key->alg != alg) {
        return false;
    }
    *out = *key;
    out->alg = alg;
    return true;
}

/* Derives the key's id from the SHA-256 of its secret, or of its public
 * half. */
uint64_t token_key_hash(const struct token_key *key)
{
    uint8_t secret[TOKEN_SECRET_BYTES_MAX];
    uint8_t *public_half = NULL;
    struct bytes part = {secret, sizeof secret};
    uint8_t hash[EVP_MAX_MD_SIZE];
    uint64_t id = 0;
    (void)ERR_set_mark();
    bool good = false;
    if (algorithms[key->alg].type == TOKEN_TYPE_SECRET) {
        good = EVP_PKEY_get_raw_private_key(key->pkey, secret, &part.n) == 1;
    } else {
        int n = i2d_PUBKEY(key->pkey, &public_half);
        good = n > 0;
        part = (struct bytes){public_half, good ? (size_t)n : 0};
    }
    if (good &&
        EVP_Digest(part.data, part.n, hash, NULL, EVP_sha256(), NULL) == 1) {
        memcpy(&id, hash, sizeof id);
        id |= 1; /* 0 means failure */
    }
    (void)ERR_pop_to_mark();
    OPENSSL_cleanse(secret, sizeof secret);
    OPENSSL_free(public_half);
    return id;
}

/* The salt of PSS is as long as the hash (RFC 7518, 3.5). Some libraries make
 * it longer, so a verifier takes any length. */
static bool set_padding(const struct token_key *key, EVP_PKEY_CTX *options,
                        int salt)
{
    return !algorithms[key->alg].pss ||
           (EVP_PKEY_CTX_set_rsa_padding(options, RSA_PKCS1_PSS_PADDING) == 1 &&
            EVP_PKEY_CTX_set_rsa_pss_saltlen(options, salt) == 1);
}

/* --- verifying ------------------------------------------------------------ */

/* Converts ECDSA's two numbers (RFC 7518, 3.4) to DER for OpenSSL. 0: failed.
 */
static size_t der_of(struct bytes signature, uint8_t out[DER_BYTES_MAX])
{
    const int half = (int)signature.n / 2;
    ASSERT(half <= TOKEN_CURVE_BYTES_MAX);
    ECDSA_SIG *pair = ECDSA_SIG_new();
    BIGNUM *r = BN_bin2bn(signature.data, half, NULL);
    BIGNUM *s = BN_bin2bn(signature.data + half, half, NULL);
    if (pair == NULL || r == NULL || s == NULL ||
        ECDSA_SIG_set0(pair, r, s) != 1) {
        ECDSA_SIG_free(pair);
        BN_free(r);
        BN_free(s);
        return 0;
    }
    int n = i2d_ECDSA_SIG(pair, &out);
    ECDSA_SIG_free(pair);
    return n > 0 ? (size_t)n : 0;
}

static bool verify_public(const struct token_key *key, struct bytes text,
                          struct bytes signature)
{
    EVP_MD_CTX *context = EVP_MD_CTX_new();
    EVP_PKEY_CTX *options = NULL;
    bool good =
        context != NULL &&
        EVP_DigestVerifyInit_ex(context, &options, algorithms[key->alg].digest,
                                NULL, NULL, key->pkey, NULL) == 1 &&
        set_padding(key, options, RSA_PSS_SALTLEN_AUTO) &&
        EVP_DigestVerify(context, signature.data, signature.n, text.data,
                         text.n) == 1;
    EVP_MD_CTX_free(context);
    return good;
}

static size_t sign(const struct token_key *key, struct bytes text, uint8_t *out,
                   size_t out_bytes)
{
    size_t n = out_bytes;
    EVP_MD_CTX *context = EVP_MD_CTX_new();
    EVP_PKEY_CTX *options = NULL;
    bool good =
        context != NULL &&
        EVP_DigestSignInit_ex(context, &options, algorithms[key->alg].digest,
                              NULL, NULL, key->pkey, NULL) == 1 &&
        set_padding(key, options, RSA_PSS_SALTLEN_DIGEST) &&
        EVP_DigestSign(context, out, &n, text.data, text.n) == 1;
    EVP_MD_CTX_free(context);
    return good ? n : 0;
}

static bool verify(const struct token_key *key, struct bytes text,
                   struct bytes signature)
{
    uint8_t own[DER_BYTES_MAX];
    static_assert(sizeof own >= EVP_MAX_MD_SIZE, "it holds an HMAC, too");
    switch (algorithms[key->alg].type) {
    case TOKEN_TYPE_SECRET:
        /* Compare in constant time; otherwise a sender could guess the
         * signature byte by byte. */
        return signature.n > 0 &&
               sign(key, text, own, sizeof own) == signature.n &&
               CRYPTO_memcmp(own, signature.data, signature.n) == 0;
    case TOKEN_TYPE_EC:
        if (signature.n != 2 * algorithms[key->alg].curve_bytes) {
            return false;
        }
        signature = (struct bytes){own, der_of(signature, own)};
        return signature.n > 0 && verify_public(key, text, signature);
    case TOKEN_TYPE_RSA:
    case TOKEN_TYPE_ED25519:
        break;
    }
    return verify_public(key, text, signature);
}

bool token_key_verify(const struct token_key *key, struct bytes text,
                      struct bytes signature)
{
    /* A TLS connection on this thread would mistake errors in the queue for its
     * own. */
    (void)ERR_set_mark();
    bool good = verify(key, text, signature);
    (void)ERR_pop_to_mark();
    return good;
}

/* --- signing -------------------------------------------------------------- */

/* Converts a DER signature to two numbers of `half` bytes. */
static size_t pair_of(struct bytes der, int half, uint8_t *out)
{
    const uint8_t *at = der.data;
    ECDSA_SIG *pair = d2i_ECDSA_SIG(NULL, &at, (long)der.n);
    bool good = pair != NULL &&
                BN_bn2binpad(ECDSA_SIG_get0_r(pair), out, half) == half &&
                BN_bn2binpad(ECDSA_SIG_get0_s(pair), out + half, half) == half;
    ECDSA_SIG_free(pair);
    return good ? 2 * (size_t)half : 0;
}

size_t token_key_sign(const struct token_key *key, struct bytes text,
                      uint8_t out[TOKEN_SIGNATURE_BYTES_MAX])
{
    ASSERT(key->can_sign);
    (void)ERR_set_mark();
    size_t n = sign(key, text, out, TOKEN_SIGNATURE_BYTES_MAX);
    if (algorithms[key->alg].type == TOKEN_TYPE_EC && n > 0) {
        uint8_t pair[2 * TOKEN_CURVE_BYTES_MAX];
        n = pair_of((struct bytes){out, n},
                    (int)algorithms[key->alg].curve_bytes, pair);
        memcpy(out, pair, n);
    }
    (void)ERR_pop_to_mark();
    return n;
}

/* --- new keys ------------------------------------------------------------- */

bool token_key_of_secret(struct bytes secret, struct token_key *out)
{
    (void)ERR_set_mark();
    EVP_PKEY *pkey = EVP_PKEY_new_raw_private_key(EVP_PKEY_HMAC, NULL,
                                                  secret.data, secret.n);
    (void)ERR_pop_to_mark();
    if (pkey == NULL) {
        return false;
    }
    *out = (struct token_key){
        .alg = TOKEN_HS256, .any_alg = true, .can_sign = true, .pkey = pkey};
    return true;
}

/* The secret is as long as a signature. NULL: failed. */
static EVP_PKEY *make_secret(enum token_alg alg)
{
    uint8_t secret[EVP_MAX_MD_SIZE];
    const int n = EVP_MD_get_size(EVP_get_digestbyname(algorithms[alg].digest));
    EVP_PKEY *pkey =
        n >= TOKEN_SECRET_BYTES_MIN && RAND_priv_bytes(secret, n) == 1
            ? EVP_PKEY_new_raw_private_key(EVP_PKEY_HMAC, NULL, secret,
                                           (size_t)n)
            : NULL;
    OPENSSL_cleanse(secret, sizeof secret);
    return pkey;
}

bool token_key_make(enum token_alg alg, struct token_key *out)
{
    (void)ERR_set_mark();
    EVP_PKEY *pkey = NULL;
    switch (algorithms[alg].type) {
    case TOKEN_TYPE_SECRET:
        pkey = make_secret(alg);
        break;
    case TOKEN_TYPE_RSA:
        pkey = EVP_RSA_gen(TOKEN_RSA_BITS_MIN);
        break;
    case TOKEN_TYPE_EC:
        pkey = EVP_PKEY_Q_keygen(NULL, NULL, "EC", algorithms[alg].curve);
        break;
    case TOKEN_TYPE_ED25519:
        pkey = EVP_PKEY_Q_keygen(NULL, NULL, "ED25519");
        break;
    }
    (void)ERR_pop_to_mark();
    if (pkey != NULL) {
        *out = (struct token_key){.alg = alg, .can_sign = true, .pkey = pkey};
    }
    return pkey != NULL;
}
