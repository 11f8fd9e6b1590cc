/* token_jwk.c - converts one key between its JSON form (a JWK: RFC 7517, 7518,
 * 8037) and OpenSSL's. The relay reads keys; baton-token also writes them.
 * token_key.h declares both functions.
 *
 * The reader tolerates the harmless deviations of other programs, but refuses
 * weak keys. Where a function fails, it writes a sentence to `reason`. */
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include <openssl/core_names.h>
#include <openssl/crypto.h>
#include <openssl/err.h>
#include <openssl/param_build.h>

#include "relay/token/token_base64.h"
#include "relay/token/token_key.h"

/* the values of `kty` */
static const char *const type_names[] = {
    [TOKEN_TYPE_SECRET] = "oct",
    [TOKEN_TYPE_RSA] = "RSA",
    [TOKEN_TYPE_EC] = "EC",
    [TOKEN_TYPE_ED25519] = "OKP",
};

/* The numbers of an RSA key. Signing needs all of them, and verifying only the
 * first RSA_PUBLIC_PARTS. */
static const struct {
    const char *field;
    const char *parameter;
} rsa_parts[] = {
    {"n", OSSL_PKEY_PARAM_RSA_N},
    {"e", OSSL_PKEY_PARAM_RSA_E},
    {"d", OSSL_PKEY_PARAM_RSA_D},
    {"p", OSSL_PKEY_PARAM_RSA_FACTOR1},
    {"q", OSSL_PKEY_PARAM_RSA_FACTOR2},
    {"dp", OSSL_PKEY_PARAM_RSA_EXPONENT1},
    {"dq", OSSL_PKEY_PARAM_RSA_EXPONENT2},
    {"qi", OSSL_PKEY_PARAM_RSA_COEFFICIENT1},
};
#define RSA_PUBLIC_PARTS 2

#define ED25519_BYTES 32
/* Some programs omit leading zero bytes of coordinates, or add some. At most
 * this many bytes may be missing or extra. */
#define ZEROS_MAX 2

/* The longest text of a value: its characters, padding, and a line break after
 * each 64. */
#define PART_CHARACTERS_MAX (TOKEN_CHARACTERS_OF(TOKEN_SECRET_BYTES_MAX) + 64)

/* --- reading -------------------------------------------------------------- */

__attribute__((format(printf, 2, 3))) static bool
fail(char reason[TOKEN_REASON_BYTES], const char *format, ...)
{
    va_list args;
    va_start(args, format);
    (void)vsnprintf(reason, TOKEN_REASON_BYTES, format, args);
    va_end(args);
    return false;
}

/* Returns a field of a key. NULL: it's absent, or null, which some programs
 * write for fields without a value. */
static const json_t *field(const json_t *jwk, const char *name)
{
    const json_t *value = json_object_get(jwk, name);
    return json_is_null(value) ? NULL : value;
}

/* Decodes the common variants of base64url: with padding, in the older
 * alphabet, with line breaks. They don't change the key, so they are accepted
 * here, but not in tokens. */
static bool decode_part(struct bytes text, uint8_t *out, size_t max,
                        size_t *out_n)
{
    uint8_t plain[PART_CHARACTERS_MAX];
    size_t n = 0;
    size_t end = text.n;
    while (end > 0 && strchr("= \r\n\t", text.data[end - 1]) != NULL) {
        end--;
    }
    if (end > sizeof plain) {
        return false;
    }
    for (size_t i = 0; i < end; i++) {
        const uint8_t c = text.data[i];
        if (c != ' ' && c != '\r' && c != '\n' && c != '\t') {
            plain[n++] = c == '+' ? '-' : c == '/' ? '_' : c;
        }
    }
    bool good = token_base64_decode((struct bytes){plain, n}, out, max, out_n);
    OPENSSL_cleanse(plain, sizeof plain);
    return good;
}

/* Reads a field's bytes into `out`, at most `max`. Returns 0 and sets `reason`
 * if it's missing or invalid. */
static size_t read_part(const json_t *jwk, const char *name, uint8_t *out,
                        size_t max, char reason[TOKEN_REASON_BYTES])
{
    const json_t *value = field(jwk, name);
    struct bytes text = {(const uint8_t *)json_string_value(value),
                         json_string_length(value)};
    size_t n = 0;
    if (text.data == NULL) {
        (void)fail(reason, "\"%s\" is missing or not a string%s", name,
                   field(jwk, "x5c") != NULL
                       ? ": a certificate (x5c) alone isn't read"
                       : "");
    } else if (!decode_part(text, out, max, &n) || n == 0) {
        n = 0;
        (void)fail(reason, "\"%s\" must be 1 to %zu bytes in base64url", name,
                   max);
    }
    return n;
}

/* Reads the public point or the private key of Ed25519. Both have exactly
 * ED25519_BYTES. */
static bool read_point(const json_t *jwk, const char *name,
                       uint8_t out[ED25519_BYTES],
                       char reason[TOKEN_REASON_BYTES])
{
    size_t n = read_part(jwk, name, out, ED25519_BYTES, reason);
    if (n != 0 && n != ED25519_BYTES) {
        (void)fail(reason, "\"%s\" has %zu bytes, not %d", name, n,
                   ED25519_BYTES);
    }
    return n == ED25519_BYTES;
}

/* Reads a number of the curve's size, with missing or extra zeros at the
 * start. */
static bool read_number(const json_t *jwk, const char *name, uint8_t *out,
                        size_t size, char reason[TOKEN_REASON_BYTES])
{
    uint8_t raw[TOKEN_CURVE_BYTES_MAX + ZEROS_MAX] = {0};
    size_t n = read_part(jwk, name, raw, size + ZEROS_MAX, reason);
    size_t more = n > size ? n - size : 0;
    bool good = n >= size - ZEROS_MAX;
    for (size_t i = 0; i < more; i++) {
        good = good && raw[i] == 0;
    }
    if (good) {
        memset(out, 0, size);
        memcpy(out + size - (n - more), raw + more, n - more);
    } else if (n != 0) {
        (void)fail(reason, "\"%s\" has %zu bytes, not %zu", name, n, size);
    }
    OPENSSL_cleanse(raw, sizeof raw);
    return good;
}

/* Builds an OpenSSL key, with its private half if `to_sign`. Returns NULL if
 * the numbers form no key. */
static EVP_PKEY *from_parts(const char *type, OSSL_PARAM_BLD *parts,
                            bool to_sign)
{
    EVP_PKEY *pkey = NULL;
    OSSL_PARAM *parameters = OSSL_PARAM_BLD_to_param(parts);
    EVP_PKEY_CTX *context = EVP_PKEY_CTX_new_from_name(NULL, type, NULL);
    if (parameters == NULL || context == NULL ||
        EVP_PKEY_fromdata_init(context) != 1 ||
        EVP_PKEY_fromdata(context, &pkey,
                          to_sign ? EVP_PKEY_KEYPAIR : EVP_PKEY_PUBLIC_KEY,
                          parameters) != 1) {
        pkey = NULL;
    }
    EVP_PKEY_CTX_free(context);
    OSSL_PARAM_free(parameters);
    return pkey;
}

static EVP_PKEY *read_rsa(const json_t *jwk, bool to_sign,
                          char reason[TOKEN_REASON_BYTES])
{
    uint8_t bytes[TOKEN_RSA_BITS_MAX / 8];
    BIGNUM *numbers[countof(rsa_parts)] = {NULL};
    OSSL_PARAM_BLD *parts = OSSL_PARAM_BLD_new();
    size_t n = to_sign ? countof(rsa_parts) : RSA_PUBLIC_PARTS;
    bool good = parts != NULL;
    for (size_t i = 0; good && i < n; i++) {
        size_t size =
            read_part(jwk, rsa_parts[i].field, bytes, sizeof bytes, reason);
        numbers[i] = size > 0 ? BN_bin2bn(bytes, (int)size, NULL) : NULL;
        good = numbers[i] != NULL &&
               OSSL_PARAM_BLD_push_BN(parts, rsa_parts[i].parameter,
                                      numbers[i]) == 1;
    }
    OPENSSL_cleanse(bytes, sizeof bytes);
    int bits = good ? BN_num_bits(numbers[0]) : 0;
    if (good && bits < TOKEN_RSA_BITS_MIN) {
        (void)fail(reason, "RSA of %d bits is too weak: at least %d are needed",
                   bits, TOKEN_RSA_BITS_MIN);
        good = false;
    }
    EVP_PKEY *pkey = good ? from_parts("RSA", parts, to_sign) : NULL;
    for (size_t i = 0; i < n; i++) {
        BN_clear_free(numbers[i]);
    }
    OSSL_PARAM_BLD_free(parts);
    return pkey;
}

static EVP_PKEY *read_ec(const json_t *jwk, const struct token_alg_info *info,
                         bool to_sign, char reason[TOKEN_REASON_BYTES])
{
    const size_t size = info->curve_bytes;
    /* 4 marks an uncompressed point. */
    uint8_t point[1 + 2 * TOKEN_CURVE_BYTES_MAX] = {4};
    uint8_t secret[TOKEN_CURVE_BYTES_MAX];
    if (!read_number(jwk, "x", point + 1, size, reason) ||
        !read_number(jwk, "y", point + 1 + size, size, reason) ||
        (to_sign && !read_number(jwk, "d", secret, size, reason))) {
        return NULL;
    }
    OSSL_PARAM_BLD *parts = OSSL_PARAM_BLD_new();
    BIGNUM *number = to_sign ? BN_bin2bn(secret, (int)size, NULL) : NULL;
    EVP_PKEY *pkey = NULL;
    if (parts != NULL &&
        OSSL_PARAM_BLD_push_utf8_string(parts, OSSL_PKEY_PARAM_GROUP_NAME,
                                        info->curve, 0) == 1 &&
        OSSL_PARAM_BLD_push_octet_string(parts, OSSL_PKEY_PARAM_PUB_KEY, point,
                                         1 + 2 * size) == 1 &&
        (!to_sign || (number != NULL &&
                      OSSL_PARAM_BLD_push_BN(parts, OSSL_PKEY_PARAM_PRIV_KEY,
                                             number) == 1))) {
        pkey = from_parts("EC", parts, to_sign);
    }
    OPENSSL_cleanse(secret, sizeof secret);
    BN_clear_free(number);
    OSSL_PARAM_BLD_free(parts);
    return pkey;
}

static EVP_PKEY *read_ed25519(const json_t *jwk, bool to_sign,
                              char reason[TOKEN_REASON_BYTES])
{
    uint8_t key[ED25519_BYTES];
    uint8_t secret[ED25519_BYTES];
    if (!read_point(jwk, "x", key, reason) ||
        (to_sign && !read_point(jwk, "d", secret, reason))) {
        return NULL;
    }
    if (!to_sign) {
        return EVP_PKEY_new_raw_public_key(EVP_PKEY_ED25519, NULL, key,
                                           sizeof key);
    }
    EVP_PKEY *pkey = EVP_PKEY_new_raw_private_key(EVP_PKEY_ED25519, NULL,
                                                  secret, sizeof secret);
    OPENSSL_cleanse(secret, sizeof secret);
    uint8_t own[ED25519_BYTES];
    size_t n = sizeof own;
    /* OpenSSL computes the public half from the private one; both must
     * match. */
    if (pkey != NULL && (EVP_PKEY_get_raw_public_key(pkey, own, &n) != 1 ||
                         memcmp(own, key, sizeof key) != 0)) {
        EVP_PKEY_free(pkey);
        pkey = NULL;
    }
    return pkey;
}

static EVP_PKEY *read_secret(const json_t *jwk, char reason[TOKEN_REASON_BYTES])
{
    uint8_t secret[TOKEN_SECRET_BYTES_MAX];
    struct token_key key = {.pkey = NULL};
    size_t n = read_part(jwk, "k", secret, sizeof secret, reason);
    if (n > 0 && n < TOKEN_SECRET_BYTES_MIN) {
        (void)fail(reason, "a secret of %zu bytes is too weak: HS256 needs %d",
                   n, TOKEN_SECRET_BYTES_MIN);
    } else if (n > 0 && !token_key_of_secret((struct bytes){secret, n}, &key)) {
        key.pkey = NULL;
    }
    OPENSSL_cleanse(secret, sizeof secret);
    return key.pkey;
}

/* True if anyone can sign for this Ed25519 key. If the key is a point of small
 * order n (at most 8), the signature R = identity, S = 0 fits each n-th text. A
 * key of all zeros is such a point. With 64 texts, the test very probably finds
 * such a fit. */
static bool is_forgeable(const struct token_key *key)
{
    static const uint8_t signature[2 * ED25519_BYTES] = {1};
    bool forgeable = false;
    for (uint8_t text = 0; text < 64 && !forgeable; text++) {
        forgeable =
            token_key_verify(key, (struct bytes){&text, 1},
                             (struct bytes){signature, sizeof signature});
    }
    return forgeable;
}

/* True if the numbers form a valid key: a point on the curve, a modulus that
 * isn't prime, matching halves. */
static bool is_sound(const struct token_key *key)
{
    if (token_alg_info(key->alg)->type == TOKEN_TYPE_SECRET) {
        return true;
    }
    if (key->alg == TOKEN_EDDSA) {
        return !is_forgeable(key);
    }
    EVP_PKEY_CTX *context = EVP_PKEY_CTX_new_from_pkey(NULL, key->pkey, NULL);
    bool good = context != NULL && EVP_PKEY_public_check(context) == 1 &&
                (!key->can_sign || EVP_PKEY_pairwise_check(context) == 1);
    EVP_PKEY_CTX_free(context);
    return good;
}

static bool has_word(const json_t *words, const char *word)
{
    size_t i = 0;
    const json_t *item = NULL;
    json_array_foreach(words, i, item)
    {
        const char *text = json_string_value(item);
        if (text != NULL && strcmp(text, word) == 0) {
            return true;
        }
    }
    return false;
}

/* Checks that the key may be used for signatures. */
static bool check_use(const json_t *jwk, char reason[TOKEN_REASON_BYTES])
{
    const json_t *use = field(jwk, "use");
    const json_t *uses = field(jwk, "key_ops");
    const char *word = json_string_value(use);
    if (use != NULL && (word == NULL || strcmp(word, "sig") != 0)) {
        return fail(reason, "it isn't for signatures: \"use\" is \"%s\"",
                    word != NULL ? word : "(no string)");
    }
    if (uses != NULL && !has_word(uses, "verify") && !has_word(uses, "sign")) {
        return fail(reason,
                    "it isn't for signatures: \"key_ops\" lacks verify");
    }
    return true;
}

/* Finds the default algorithm for the key's type and curve. */
static bool read_type(const json_t *jwk, enum token_alg *out,
                      char reason[TOKEN_REASON_BYTES])
{
    const char *type = json_string_value(field(jwk, "kty"));
    const char *curve = json_string_value(field(jwk, "crv"));
    const char *curves = NULL;
    if (type == NULL) {
        return fail(reason, "\"kty\" is missing or not a string");
    }
    for (enum token_alg alg = 0; alg < TOKEN_ALGS; alg++) {
        const struct token_alg_info *info = token_alg_info(alg);
        if (strcmp(type_names[info->type], type) != 0) {
            continue;
        }
        if (info->curve == NULL ||
            (curve != NULL && strcmp(info->curve, curve) == 0)) {
            *out = alg;
            return true;
        }
        curves =
            info->type == TOKEN_TYPE_EC ? "P-256, P-384 or P-521" : info->curve;
    }
    return curves == NULL
               ? fail(reason, "\"kty\" is \"%s\", expected RSA, EC, OKP or oct",
                      type)
               : fail(reason, "\"crv\" is \"%s\", expected %s",
                      curve != NULL ? curve : "(missing)", curves);
}

/* On entry, key->alg is the default for the key's type. If the JWK has an
 * "alg", the key is restricted to that algorithm. */
static bool read_alg(const json_t *jwk, struct token_key *key,
                     char reason[TOKEN_REASON_BYTES])
{
    const struct token_alg_info *info = token_alg_info(key->alg);
    const json_t *named = field(jwk, "alg");
    const char *name = json_string_value(named);
    enum token_alg alg = key->alg;
    if (named != NULL && (name == NULL || !token_alg_find(name, &alg) ||
                          !token_alg_shares_keys(alg, key->alg))) {
        return fail(reason,
                    "\"alg\" is \"%s\", expected %s%s for a key of type %s",
                    name != NULL ? name : "(no string)", info->name,
                    info->curve == NULL ? " or the like" : "",
                    info->curve == NULL ? type_names[info->type] : info->curve);
    }
    key->alg = alg;
    /* A curve has only one algorithm. */
    key->any_alg = named == NULL && info->curve == NULL;
    return true;
}

static bool read_kid(const json_t *jwk, struct token_key *key,
                     char reason[TOKEN_REASON_BYTES])
{
    const json_t *kid = field(jwk, "kid");
    if (kid == NULL) {
        return true;
    }
    size_t n = json_string_length(kid);
    if (n == 0 || n > TOKEN_KID_BYTES_MAX) {
        return fail(reason, "\"kid\" must be a string of 1 to %d bytes",
                    TOKEN_KID_BYTES_MAX);
    }
    memcpy(key->kid, json_string_value(kid), n + 1);
    return true;
}

static void read_pkey(const json_t *jwk, struct token_key *key,
                      char reason[TOKEN_REASON_BYTES])
{
    const struct token_alg_info *info = token_alg_info(key->alg);
    switch (info->type) {
    case TOKEN_TYPE_SECRET:
        key->pkey = read_secret(jwk, reason);
        break;
    case TOKEN_TYPE_RSA:
        key->pkey = read_rsa(jwk, key->can_sign, reason);
        break;
    case TOKEN_TYPE_EC:
        key->pkey = read_ec(jwk, info, key->can_sign, reason);
        break;
    case TOKEN_TYPE_ED25519:
        key->pkey = read_ed25519(jwk, key->can_sign, reason);
        break;
    }
}

bool token_jwk_read(const json_t *jwk, bool to_sign, struct token_key *out,
                    char reason[TOKEN_REASON_BYTES])
{
    struct token_key key = {.pkey = NULL};
    if (!json_is_object(jwk)) {
        return fail(reason, "it isn't a JSON object");
    }
    if (!check_use(jwk, reason) || !read_type(jwk, &key.alg, reason) ||
        !read_alg(jwk, &key, reason) || !read_kid(jwk, &key, reason)) {
        return false;
    }
    const enum token_type type = token_alg_info(key.alg)->type;
    key.can_sign =
        type == TOKEN_TYPE_SECRET || (to_sign && field(jwk, "d") != NULL);
    /* The reason if OpenSSL refuses the numbers without telling why. */
    (void)fail(reason, "its numbers don't form a key of type %s",
               type_names[type]);
    (void)ERR_set_mark();
    read_pkey(jwk, &key, reason);
    bool good = key.pkey != NULL && is_sound(&key);
    (void)ERR_pop_to_mark();
    if (!good) {
        token_key_fini(&key);
        return false;
    }
    *out = key;
    return true;
}

/* --- writing -------------------------------------------------------------- */

static bool write_part(json_t *jwk, const char *name, struct bytes part)
{
    char text[TOKEN_CHARACTERS_OF(TOKEN_SECRET_BYTES_MAX) + 1];
    ASSERT(part.n <= TOKEN_SECRET_BYTES_MAX);
    size_t n = token_base64_encode(part, text);
    bool good = json_object_set_new(jwk, name, json_stringn(text, n)) == 0;
    OPENSSL_cleanse(text, sizeof text);
    return good;
}

/* Writes a number of the key, padded with zeros to at least `bytes` bytes.
 * RSA's numbers need no padding, and pass 1. */
static bool write_number(json_t *jwk, const char *name, const EVP_PKEY *pkey,
                         const char *parameter, int bytes)
{
    uint8_t part[TOKEN_RSA_BITS_MAX / 8];
    BIGNUM *number = NULL;
    bool good = EVP_PKEY_get_bn_param(pkey, parameter, &number) == 1;
    if (good) {
        int n = BN_num_bytes(number) > bytes ? BN_num_bytes(number) : bytes;
        good = n <= (int)sizeof part && BN_bn2binpad(number, part, n) == n &&
               write_part(jwk, name, (struct bytes){part, (size_t)n});
    }
    OPENSSL_cleanse(part, sizeof part);
    BN_clear_free(number);
    return good;
}

/* Writes a key that consists of plain bytes. */
static bool write_raw(json_t *jwk, const char *name, const EVP_PKEY *pkey,
                      bool private_half)
{
    uint8_t part[TOKEN_SECRET_BYTES_MAX];
    size_t n = sizeof part;
    int got = private_half ? EVP_PKEY_get_raw_private_key(pkey, part, &n)
                           : EVP_PKEY_get_raw_public_key(pkey, part, &n);
    bool good = got == 1 && write_part(jwk, name, (struct bytes){part, n});
    OPENSSL_cleanse(part, sizeof part);
    return good;
}

static bool write_pkey(json_t *jwk, const struct token_key *key,
                       bool private_too)
{
    const EVP_PKEY *pkey = key->pkey;
    const struct token_alg_info *info = token_alg_info(key->alg);
    const int size = (int)info->curve_bytes;
    switch (info->type) {
    case TOKEN_TYPE_SECRET:
        return write_raw(jwk, "k", pkey, true);
    case TOKEN_TYPE_RSA:
        for (size_t i = 0;
             i < (private_too ? countof(rsa_parts) : RSA_PUBLIC_PARTS); i++) {
            if (!write_number(jwk, rsa_parts[i].field, pkey,
                              rsa_parts[i].parameter, 1)) {
                return false;
            }
        }
        return true;
    case TOKEN_TYPE_EC:
        return write_number(jwk, "x", pkey, OSSL_PKEY_PARAM_EC_PUB_X, size) &&
               write_number(jwk, "y", pkey, OSSL_PKEY_PARAM_EC_PUB_Y, size) &&
               (!private_too ||
                write_number(jwk, "d", pkey, OSSL_PKEY_PARAM_PRIV_KEY, size));
    case TOKEN_TYPE_ED25519:
        break;
    }
    return write_raw(jwk, "x", pkey, false) &&
           (!private_too || write_raw(jwk, "d", pkey, true));
}

json_t *token_jwk_write(const struct token_key *key, bool private_too)
{
    const struct token_alg_info *info = token_alg_info(key->alg);
    ASSERT(private_too || info->type != TOKEN_TYPE_SECRET);
    ASSERT(!private_too || key->can_sign);
    const char *curve = info->curve;
    json_t *jwk =
        json_pack("{s:s, s:s, s:s*}", "kty", type_names[info->type], "use",
                  "sig", "alg", key->any_alg ? NULL : info->name);
    (void)ERR_set_mark();
    bool good = jwk != NULL &&
                (key->kid[0] == '\0' ||
                 json_object_set_new(jwk, "kid", json_string(key->kid)) == 0) &&
                (curve == NULL ||
                 json_object_set_new(jwk, "crv", json_string(curve)) == 0) &&
                write_pkey(jwk, key, private_too);
    (void)ERR_pop_to_mark();
    if (!good) {
        json_decref(jwk);
        return NULL;
    }
    return jwk;
}
