#include "tests/unit/relay/token/token_kit.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <openssl/core_names.h>
#include <openssl/ec.h>
#include <openssl/evp.h>
#include <openssl/pem.h>
#include <openssl/rsa.h>
#include <openssl/x509.h>

#define PART_BYTES_MAX 32768

static EVP_PKEY *keys[KIT_KEYS];
static char *jwks;

/* OpenSSL must not fail here; if it does, no result is valid. */
static void need(bool done, const char *what)
{
    if (!done) {
        (void)fprintf(stderr, "token_kit: %s failed\n", what);
        abort();
    }
}

static void *need_memory(size_t n)
{
    void *memory = calloc(1, n);
    need(memory != NULL, "calloc");
    return memory;
}

/* --- keys ----------------------------------------------------------------- */

static EVP_PKEY *hmac_key(const void *secret, size_t n)
{
    EVP_PKEY *key =
        EVP_PKEY_new_raw_private_key(EVP_PKEY_HMAC, NULL, secret, n);
    need(key != NULL, "a key for HMAC");
    return key;
}

void token_kit_init(void)
{
    static const char secrets[][33] = {"0123456789abcdef0123456789abcdef",
                                       "fedcba9876543210fedcba9876543210"};
    for (int own = 0; own < 2; own++) {
        EVP_PKEY **of = keys + (own ? OWN_SECRET : BY_SECRET);
        of[BY_SECRET] = hmac_key(secrets[own], 32);
        of[BY_RSA] = EVP_RSA_gen(2048);
        of[BY_EC] = EVP_EC_gen("P-256");
        of[BY_ED] = EVP_PKEY_Q_keygen(NULL, NULL, "ED25519");
        need(of[BY_RSA] != NULL && of[BY_EC] != NULL && of[BY_ED] != NULL,
             "making keys");
    }
    char *each[4];
    size_t n = 32;
    for (int i = 0; i < 4; i++) {
        each[i] = token_kit_jwk((enum kit_by)i);
        n += strlen(each[i]);
    }
    jwks = need_memory(n);
    (void)snprintf(jwks, n, "{\"keys\": [%s,%s,%s,%s]}", each[0], each[1],
                   each[2], each[3]);
    for (int i = 0; i < 4; i++) {
        free(each[i]);
    }
}

void token_kit_fini(void)
{
    for (int i = 0; i < KIT_KEYS; i++) {
        EVP_PKEY_free(keys[i]);
        keys[i] = NULL;
    }
    free(jwks);
    jwks = NULL;
}

const char *token_kit_jwks(void)
{
    return jwks;
}

/* Converts OpenSSL's padded base64 to base64url. */
size_t token_kit_base64(const void *data, size_t n, char *out)
{
    size_t length = (size_t)EVP_EncodeBlock((uint8_t *)out, data, (int)n);
    while (length > 0 && out[length - 1] == '=') {
        out[--length] = '\0';
    }
    for (size_t i = 0; i < length; i++) {
        out[i] = (char)(out[i] == '+' ? '-' : out[i] == '/' ? '_' : out[i]);
    }
    return length;
}

/* Uses at least `least` bytes, because coordinates always have 32. */
static const char *number(const EVP_PKEY *key, const char *name, int least,
                          char *out)
{
    uint8_t bytes[512];
    BIGNUM *value = NULL;
    need(EVP_PKEY_get_bn_param(key, name, &value) == 1, "reading a key");
    int n = BN_num_bytes(value) > least ? BN_num_bytes(value) : least;
    need(BN_bn2binpad(value, bytes, n) == n, "writing a number");
    BN_free(value);
    (void)token_kit_base64(bytes, (size_t)n, out);
    return out;
}

char *token_kit_jwk(enum kit_by by)
{
    char a[1024] = "";
    char b[1024] = "";
    uint8_t raw[64];
    size_t raw_n = sizeof raw;
    size_t size = 2560;
    char *out = need_memory(size);
    const EVP_PKEY *key = keys[by];
    switch (by % 4) {
    case BY_SECRET:
        need(EVP_PKEY_get_raw_private_key(key, raw, &raw_n) == 1, "a secret");
        (void)token_kit_base64(raw, raw_n, a);
        (void)snprintf(out, size,
                       "{\"kty\":\"oct\",\"kid\":\"secret\",\"alg\":\"HS256\","
                       "\"k\":\"%s\"}",
                       a);
        break;
    case BY_RSA:
        (void)snprintf(out, size,
                       "{\"kty\":\"RSA\",\"kid\":\"rsa\",\"alg\":\"RS256\","
                       "\"n\":\"%s\",\"e\":\"%s\"}",
                       number(key, OSSL_PKEY_PARAM_RSA_N, 1, a),
                       number(key, OSSL_PKEY_PARAM_RSA_E, 1, b));
        break;
    case BY_EC:
        (void)snprintf(out, size,
                       "{\"kty\":\"EC\",\"kid\":\"ec\",\"alg\":\"ES256\","
                       "\"crv\":\"P-256\",\"x\":\"%s\",\"y\":\"%s\"}",
                       number(key, OSSL_PKEY_PARAM_EC_PUB_X, 32, a),
                       number(key, OSSL_PKEY_PARAM_EC_PUB_Y, 32, b));
        break;
    default:
        need(EVP_PKEY_get_raw_public_key(key, raw, &raw_n) == 1, "a key");
        (void)token_kit_base64(raw, raw_n, a);
        (void)snprintf(out, size,
                       "{\"kty\":\"OKP\",\"kid\":\"ed\",\"alg\":\"EdDSA\","
                       "\"crv\":\"Ed25519\",\"x\":\"%s\"}",
                       a);
        break;
    }
    return out;
}

/* --- signatures ----------------------------------------------------------- */

static size_t evp_sign(EVP_PKEY *key, const EVP_MD *digest, bool pss,
                       const struct kit_text *t, uint8_t *out)
{
    size_t n = 512;
    EVP_PKEY_CTX *options = NULL;
    EVP_MD_CTX *context = EVP_MD_CTX_new();
    need(context != NULL &&
             EVP_DigestSignInit(context, &options, digest, NULL, key) == 1 &&
             (!pss || EVP_PKEY_CTX_set_rsa_padding(
                          options, RSA_PKCS1_PSS_PADDING) == 1) &&
             EVP_DigestSign(context, out, &n, (const uint8_t *)t->text, t->n) ==
                 1,
         "signing");
    EVP_MD_CTX_free(context);
    return n;
}

static size_t ec_sign(EVP_PKEY *key, const struct kit_text *t, uint8_t *out)
{
    uint8_t der[512];
    const uint8_t *at = der;
    size_t n = evp_sign(key, EVP_sha256(), false, t, der);
    ECDSA_SIG *pair = d2i_ECDSA_SIG(NULL, &at, (long)n);
    need(pair != NULL && BN_bn2binpad(ECDSA_SIG_get0_r(pair), out, 32) == 32 &&
             BN_bn2binpad(ECDSA_SIG_get0_s(pair), out + 32, 32) == 32,
         "r and s");
    ECDSA_SIG_free(pair);
    return 64;
}

static size_t hmac(const void *secret, size_t secret_n,
                   const struct kit_text *t, uint8_t *out)
{
    EVP_PKEY *key = hmac_key(secret, secret_n);
    size_t n = evp_sign(key, EVP_sha256(), false, t, out);
    EVP_PKEY_free(key);
    return n;
}

/* Algorithm confusion: a public key serves as the secret. */
static size_t hmac_by_public(enum kit_by by, const struct kit_text *t,
                             uint8_t *out)
{
    EVP_PKEY *key = keys[by <= HMAC_RSA_DER  ? BY_RSA
                         : by <= HMAC_EC_DER ? BY_EC
                                             : BY_ED];
    uint8_t raw[1024];
    uint8_t *at = raw;
    size_t raw_n = sizeof raw;
    if (by == HMAC_RSA_DER || by == HMAC_EC_DER) {
        int der_n = i2d_PUBKEY(key, &at);
        need(der_n > 0, "DER");
        return hmac(raw, (size_t)der_n, t, out);
    }
    if (by == HMAC_ED_RAW) {
        need(EVP_PKEY_get_raw_public_key(key, raw, &raw_n) == 1, "raw key");
        return hmac(raw, raw_n, t, out);
    }
    BIO *pem = BIO_new(BIO_s_mem());
    char *text = NULL;
    need(pem != NULL && PEM_write_bio_PUBKEY(pem, key) == 1, "PEM");
    long text_n = BIO_get_mem_data(pem, &text);
    size_t n = hmac(text, (size_t)text_n - (by == HMAC_RSA_PEM_CUT), t, out);
    BIO_free(pem);
    return n;
}

static size_t no_signature(enum kit_by by, uint8_t *out)
{
    static const uint8_t order[32] = {
        0xFF, 0xFF, 0xFF, 0xFF, 0x00, 0x00, 0x00, 0x00, 0xFF, 0xFF, 0xFF,
        0xFF, 0xFF, 0xFF, 0xFF, 0xFF, 0xBC, 0xE6, 0xFA, 0xAD, 0xA7, 0x17,
        0x9E, 0x84, 0xF3, 0xB9, 0xCA, 0xC2, 0xFC, 0x63, 0x25, 0x51};
    static const uint8_t der_zero[] = {0x30, 6, 2, 1, 0, 2, 1, 0};
    memset(out, 0, 256);
    switch (by) {
    case ZEROS_32:
        return 32;
    case ZEROS_64:
        return 64;
    case ZEROS_256:
        return 256;
    case ONE_256:
        out[255] = 1;
        return 256;
    case ORDER_64:
        memcpy(out, order, 32);
        memcpy(out + 32, order, 32);
        return 64;
    case DER_ZERO:
        memcpy(out, der_zero, sizeof der_zero);
        return sizeof der_zero;
    default:
        return 0;
    }
}

static size_t sign(enum kit_by by, const struct kit_text *t, uint8_t *out)
{
    switch (by) {
    case BY_SECRET:
    case OWN_SECRET:
    case BY_RSA:
    case OWN_RSA:
        return evp_sign(keys[by], EVP_sha256(), false, t, out);
    case BY_EC:
    case OWN_EC:
        return ec_sign(keys[by], t, out);
    case BY_ED:
    case OWN_ED:
        return evp_sign(keys[by], NULL, false, t, out);
    case RSA_SHA512:
        return evp_sign(keys[BY_RSA], EVP_sha512(), false, t, out);
    case RSA_PSS:
        return evp_sign(keys[BY_RSA], EVP_sha256(), true, t, out);
    case EC_DER:
        return evp_sign(keys[BY_EC], EVP_sha256(), false, t, out);
    case HMAC_JWKS:
        return hmac(jwks, strlen(jwks), t, out);
    case HMAC_EMPTY:
        return hmac("", 0, t, out);
    default:
        return by < HMAC_JWKS ? hmac_by_public(by, t, out)
                              : no_signature(by, out);
    }
}

/* --- tokens --------------------------------------------------------------- */

struct kit_text token_kit_text(const char *header, const char *payload)
{
    char full[4096];
    char *own = token_kit_jwk(OWN_RSA);
    const char *hole = strchr(header, '@');
    int n =
        snprintf(full, sizeof full, "%.*s%s%s",
                 hole != NULL ? (int)(hole - header) : (int)strlen(header),
                 header, hole != NULL ? own : "", hole != NULL ? hole + 1 : "");
    free(own);
    size_t payload_n = strlen(payload);
    need(n >= 0 && n < (int)sizeof full && payload_n < PART_BYTES_MAX,
         "a text of that length");
    struct kit_text t = {need_memory(2 * PART_BYTES_MAX), 0};
    t.n = token_kit_base64(full, (size_t)n, t.text);
    t.text[t.n++] = '.';
    t.n += token_kit_base64(payload, payload_n, t.text + t.n);
    return t;
}

void token_kit_sign(struct kit_text *t, enum kit_by by)
{
    uint8_t signature[512];
    size_t n = sign(by, t, signature);
    t->text[t->n++] = '.';
    t->n += token_kit_base64(signature, n, t->text + t->n);
}

struct kit_text token_kit_token(enum kit_by by, const char *header,
                                const char *payload)
{
    struct kit_text t = token_kit_text(header, payload);
    token_kit_sign(&t, by);
    return t;
}
