/* token_key_test.c - tests each algorithm against each kind of key. The test
 * makes the signatures itself, from the algorithms' names (RFC 7518, 3). */
#include "relay/token/token_key.h"

#include <setjmp.h>
#include <stdarg.h>
#include <string.h>

#include <cmocka.h>
#include <openssl/ec.h>
#include <openssl/err.h>
#include <openssl/rsa.h>

#include "relay/token/token.h"
#include "relay/token/token_keys.h"
#include "tests/unit/assert_stub.h"
#include "tests/unit/relay/token/token_kit.h"

static const struct {
    enum token_alg made_as;
    int half; /* bytes of ECDSA's r and s */
    const char *serves;
} kinds[] = {
    {TOKEN_HS256, 0, "HS256 HS384 HS512"},
    {TOKEN_RS256, 0, "RS256 RS384 RS512 PS256 PS384 PS512"},
    {TOKEN_ES256, 32, "ES256"},
    {TOKEN_ES384, 48, "ES384"},
    {TOKEN_ES512, 66, "ES512"},
    {TOKEN_EDDSA, 0, "EdDSA"},
};
static struct token_key made[countof(kinds)];

static int set_up(void **state)
{
    (void)state;
    token_kit_init();
    for (size_t i = 0; i < countof(kinds); i++) {
        if (!token_key_make(kinds[i].made_as, &made[i])) {
            return -1;
        }
    }
    return 0;
}

static int tear_down(void **state)
{
    (void)state;
    for (size_t i = 0; i < countof(kinds); i++) {
        token_key_fini(&made[i]);
    }
    token_kit_fini();
    return 0;
}

/* Signs with the hash and padding of `alg`, as far as the key can. */
static size_t sign(size_t kind, const char *alg, struct kit_text t,
                   uint8_t *out)
{
    char digest[8];
    size_t n = TOKEN_SIGNATURE_BYTES_MAX;
    const int half = kinds[kind].half;
    EVP_PKEY_CTX *options = NULL;
    EVP_MD_CTX *context = EVP_MD_CTX_new();
    (void)snprintf(digest, sizeof digest, "SHA%.3s",
                   alg[1] == 'S' ? alg + 2 : "256");
    assert_int_equal(EVP_DigestSignInit_ex(
                         context, &options,
                         kinds[kind].made_as == TOKEN_EDDSA ? NULL : digest,
                         NULL, NULL, made[kind].pkey, NULL),
                     1);
    if (alg[0] == 'P' && kinds[kind].made_as == TOKEN_RS256) {
        assert_int_equal(
            EVP_PKEY_CTX_set_rsa_padding(options, RSA_PKCS1_PSS_PADDING), 1);
        assert_int_equal(
            EVP_PKEY_CTX_set_rsa_pss_saltlen(options, RSA_PSS_SALTLEN_DIGEST),
            1);
    }
    assert_int_equal(
        EVP_DigestSign(context, out, &n, (const uint8_t *)t.text, t.n), 1);
    EVP_MD_CTX_free(context);
    if (half == 0) {
        return n;
    }
    const uint8_t *at = out;
    ECDSA_SIG *pair = d2i_ECDSA_SIG(NULL, &at, (long)n);
    assert_int_equal(BN_bn2binpad(ECDSA_SIG_get0_r(pair), out, half), half);
    assert_int_equal(BN_bn2binpad(ECDSA_SIG_get0_s(pair), out + half, half),
                     half);
    ECDSA_SIG_free(pair);
    return 2 * (size_t)half;
}

/* Returns the key as a relay reads it. `alg` and `kid` may be NULL. */
static struct token_keys *set_of(size_t kind, const char *alg, const char *kid)
{
    char error[256];
    json_t *jwk =
        token_jwk_write(&made[kind], kinds[kind].made_as == TOKEN_HS256);
    json_t *names = json_pack("{s:s?, s:s?}", "alg", alg, "kid", kid);
    assert_int_equal(json_object_update_new(jwk, names), 0);
    json_t *jwks = json_pack("{s:[o]}", "keys", jwk);
    char *text = json_dumps(jwks, 0);
    struct token_keys *keys = token_keys_parse(
        text, strlen(text), "set", (struct token_error){error, sizeof error});
    free(text);
    json_decref(jwks);
    return keys;
}

static struct token_refusal why;

/* The token's header says `named`, and the kid "k". */
static enum token_verdict ask(const struct token_keys *keys, size_t kind,
                              enum token_alg named, enum token_alg used)
{
    static const struct token_rules rules = {.namespace_name = "n"};
    char header[64];
    uint8_t signature[TOKEN_SIGNATURE_BYTES_MAX];
    struct token_grant grant;
    (void)snprintf(header, sizeof header, "{\"alg\":\"%s\",\"kid\":\"k\"}",
                   token_alg_name(named));
    struct kit_text t = token_kit_text(header, "{\"sub\":\"a\",\"exp\":1}");
    const size_t n = sign(kind, token_alg_name(used), t, signature);
    t.text[t.n++] = '.';
    t.n += token_kit_base64(signature, n, t.text + t.n);
    const struct token_question question = {
        keys, &rules, {(const uint8_t *)t.text, t.n}, 0, NULL, false};
    const enum token_verdict verdict = token_verify(&question, &grant, &why);
    assert_int_equal(ERR_peek_error(), 0);
    free(t.text);
    return verdict;
}

static bool serves(size_t kind, enum token_alg alg)
{
    return strstr(kinds[kind].serves, token_alg_name(alg)) != NULL;
}

/* A key without `alg` serves its type and curve, each algorithm with its own
 * hash and padding. */
static void test_without_alg(void **state)
{
    (void)state;
    for (size_t kind = 0; kind < countof(kinds); kind++) {
        struct token_keys *keys = set_of(kind, NULL, "k");
        for (enum token_alg a = 0; a < TOKEN_ALGS; a++) {
            assert_int_equal(ask(keys, kind, a, a),
                             serves(kind, a) ? TOKEN_OK : TOKEN_UNKNOWN_KEY);
            if (serves(kind, a) && a != kinds[kind].made_as) {
                assert_int_equal(ask(keys, kind, a, kinds[kind].made_as),
                                 TOKEN_BAD_SIGNATURE);
            }
        }
        /* `baton-token public` must not narrow it. */
        json_t *jwk = token_jwk_write(&keys->list[0], keys->list[0].can_sign);
        assert_int_equal(json_object_get(jwk, "alg") == NULL,
                         strchr(kinds[kind].serves, ' ') != NULL);
        json_decref(jwk);
        token_keys_free(keys);
    }
}

static void test_with_alg(void **state)
{
    (void)state;
    for (size_t i = 0; i < countof(kinds) * TOKEN_ALGS; i++) {
        const size_t kind = i / TOKEN_ALGS;
        const enum token_alg own = (enum token_alg)(i % TOKEN_ALGS);
        struct token_keys *keys = set_of(kind, token_alg_name(own), "k");
        assert_int_equal(keys != NULL, serves(kind, own));
        for (enum token_alg a = 0; keys != NULL && a < TOKEN_ALGS; a++) {
            assert_int_equal(ask(keys, kind, a, a),
                             a == own ? TOKEN_OK : TOKEN_UNKNOWN_KEY);
        }
        token_keys_free(keys);
    }
}

/* A private key signs after it was written and read. */
static void test_signing(void **state)
{
    (void)state;
    const struct bytes text = {(const uint8_t *)"text", 4};
    for (size_t i = 0; i < countof(kinds) * TOKEN_ALGS; i++) {
        const enum token_alg alg = (enum token_alg)(i % TOKEN_ALGS);
        struct token_key first = made[i / TOKEN_ALGS];
        struct token_key read;
        char reason[TOKEN_REASON_BYTES];
        uint8_t signature[TOKEN_SIGNATURE_BYTES_MAX];
        if (!serves(i / TOKEN_ALGS, alg)) {
            continue;
        }
        first.alg = alg;
        json_t *jwk = token_jwk_write(&first, true);
        assert_true(token_jwk_read(jwk, true, &read, reason));
        const size_t n = token_key_sign(&read, text, signature);
        assert_true(
            token_key_verify(&first, text, (struct bytes){signature, n}));
        token_key_fini(&read);
        json_decref(jwk);
    }
}

/* A key without kid stands for unknown names only, and keys-url may still bring
 * the named one. */
static void test_without_kid(void **state)
{
    (void)state;
    struct token_keys *nameless = set_of(0, NULL, NULL);
    char error[256];
    const char *jwks = "{\"keys\":[{\"kty\":\"oct\",\"kid\":\"k\",\"k\":"
                       "\"MDEyMzQ1Njc4OWFiY2RlZjAxMjM0NTY3ODlhYmNkZWY\"}]}";
    struct token_keys *named = token_keys_parse(
        jwks, strlen(jwks), "set", (struct token_error){error, sizeof error});
    struct token_keys *both = token_keys_join(nameless, named);
    assert_int_equal(ask(nameless, 0, TOKEN_HS384, TOKEN_HS384), TOKEN_OK);
    assert_int_equal(ask(nameless, 0, TOKEN_HS384, TOKEN_HS256),
                     TOKEN_BAD_SIGNATURE);
    assert_true(why.newer_key);
    assert_int_equal(ask(both, 0, TOKEN_HS384, TOKEN_HS384),
                     TOKEN_BAD_SIGNATURE);
    assert_false(why.newer_key);
    token_keys_free(nameless);
    token_keys_free(named);
    token_keys_free(both);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_without_alg),
        cmocka_unit_test(test_with_alg),
        cmocka_unit_test(test_signing),
        cmocka_unit_test(test_without_kid),
    };
    return cmocka_run_group_tests(tests, set_up, tear_down);
}
