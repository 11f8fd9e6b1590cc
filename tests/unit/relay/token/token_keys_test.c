/* token_keys_test.c - tests relay/token/token.h: which key files are accepted,
 * and the messages about the others. */
#include <setjmp.h>
#include <stdarg.h>
#include <string.h>
#include <unistd.h>

#include <cmocka.h>
#include <openssl/bn.h>
#include <openssl/err.h>

#include "relay/token/token.h"
#include "relay/token/token_keys.h"
#include "tests/unit/assert_stub.h"
#include "tests/unit/relay/token/token_kit.h"

#define SECRET_TEXT "0123456789abcdef0123456789abcdef"
#define SECRET      "MDEyMzQ1Njc4OWFiY2RlZjAxMjM0NTY3ODlhYmNkZWY"
#define OCT         "{\"kty\":\"oct\",\"k\":\"" SECRET "\"}"
/* RFC 7515, A.3 */
#define X  "f83OJ3D2xF1Bg8vub9tLe1gHMzV76e8Tus9uPHvRVEU"
#define Y  "x_FEzRu9m36HLN_tue659LNpXW6pCyStikYjKIWI5a0"
#define EC "\"kty\":\"EC\",\"crv\":\"P-256\""

static char folder[] = "/tmp/baton-keys-test-XXXXXX";
static char path[64];
static char other_path[64];

static void put(const char *to, const void *data, size_t n)
{
    FILE *file = fopen(to, "wb");
    assert_non_null(file);
    assert_int_equal(fwrite(data, 1, n, file), n);
    assert_int_equal(fclose(file), 0);
}

static int set_up(void **state)
{
    (void)state;
    token_kit_init();
    if (mkdtemp(folder) == NULL) {
        return -1;
    }
    (void)snprintf(path, sizeof path, "%s/keys.json", folder);
    (void)snprintf(other_path, sizeof other_path, "%s/secret", folder);
    return 0;
}

static int tear_down(void **state)
{
    (void)state;
    token_kit_fini();
    (void)unlink(path);
    (void)unlink(other_path);
    return rmdir(folder);
}

/* Returns the message about a file, without its name. If all keys are accepted,
 * it is "". Otherwise, it is about the first skipped key. */
static const char *said_of(const char *jwks, const char *secret)
{
    static char error[1024];
    error[0] = '\0';
    struct token_keys *keys =
        token_keys_load(jwks, secret, error, sizeof error);
    assert_int_equal(ERR_peek_error(), 0);
    if (keys != NULL) {
        assert_string_equal(error, "");
        assert_true(keys->n > 0);
        if (keys->skipped_n > 0) {
            (void)snprintf(error, sizeof error, "skipped %s", keys->skipped[0]);
        }
        token_keys_free(keys);
        return error;
    }
    const char *name = jwks != NULL ? jwks : secret;
    assert_memory_equal(error, name, strlen(name));
    assert_memory_equal(error + strlen(name), ": ", 2);
    return error + strlen(name) + 2;
}

static const struct {
    const char *text;
    const char *said; /* beginning of the message; "": all keys are accepted */
} files[] = {
    {"{\"keys\": [" OCT "]}", ""},
    {"{\"keys\": [{" EC ",\"x\":\"" X "\",\"y\":\"" Y "\"}],\"more\":1}", ""},
    {"{\"keys\": [{\"kty\":\"OKP\",\"crv\":\"Ed25519\",\"alg\":\"Ed25519\","
     "\"x\":\"11qYAYKxCrfVS_7TyWQHOg7hcvPapiMlrwIaaPcHURo\"}]}",
     ""},
    {"{\"keys\": [{\"kty\":\"oct\",\"k\":\"" SECRET "\",\"kid\":null,"
     "\"alg\":null,\"use\":null,\"key_ops\":null,\"d\":null}]}",
     ""},
    /* Some services use one kid for two keys. Either may have signed a
     * token. */
    {"{\"keys\": [{\"kty\":\"oct\",\"kid\":\"a\",\"k\":\"" SECRET "\"},"
     "{\"kty\":\"oct\",\"kid\":\"a\",\"k\":\"" SECRET "\"}]}",
     ""},
    {"{\"keys\": []}", "has no keys"},
    {"{\"keys\": [{\"kty\":\"AKP\"},{\"kid\":\"b\",\"kty\":\"oct\"}]}",
     "has no usable key: key 1: \"kty\" is \"AKP\", expected RSA, EC, OKP or "
     "oct; key 2 (\"b\"): \"k\" is missing or not a string"},
    /* Not a JWKS. */
    {"", "line 1, column 0: no JSON: "},
    {"{\"keys\": [" OCT "}", "line 1, column "},
    {"{\"keys\": [" OCT "]} x", "line 1, column "},
    {"{\"keys\": [], \"keys\": [" OCT "]}", "line 1, column "},
    {"{\"keys\": [{\"kty\":\"oct\",\"k\" \"" SECRET "\"}]}", "line 1, column "},
    {"{\"keys\": [{\"kty\":\"oct\",\"k\":\"MDEyMzQ\\q\"}]}", "line 1, column "},
    {"[" OCT "]", "isn't a JWKS: expected {\"keys\": [...]}"},
    {OCT, "isn't a JWKS: expected {\"keys\": [...]}"},
    {"{\"keys\": {}}", "isn't a JWKS"},
    {"{\"issuer\": \"https://a\", \"jwks_uri\": \"https://a/keys\"}",
     "isn't a JWKS: expected {\"keys\": [...]}; it says that the keys are at "
     "https://a/keys"},
    {"-----BEGIN PUBLIC KEY-----\n", "line 1, column "},
};

static void test_files(void **state)
{
    (void)state;
    for (size_t i = 0; i < countof(files); i++) {
        put(path, files[i].text, strlen(files[i].text));
        const char *said = said_of(path, NULL);
        size_t n = strlen(files[i].said);
        if (n == 0 ? said[0] != '\0' : strncmp(said, files[i].said, n) != 0) {
            fail_msg("%s\n  %s", files[i].text, said);
        }
        /* the first characters of the secret */
        assert_null(strstr(said, "MDEyMzQ"));
    }
}

/* Grant of the last valid token. */
static struct token_grant grant;

static enum token_verdict ask(const struct token_keys *keys, enum kit_by by,
                              const char *header)
{
    static const struct token_rules rules = {.namespace_name = "n"};
    struct kit_text t =
        token_kit_token(by, header, "{\"sub\":\"a\",\"exp\":1}");
    const struct token_question question = {
        keys, &rules, {(const uint8_t *)t.text, t.n}, 0, NULL, false};
    struct token_refusal why;
    enum token_verdict verdict = token_verify(&question, &grant, &why);
    free(t.text);
    return verdict;
}

static const struct {
    const char *key;
    const char *kid; /* as the message shows it */
    const char *reason;
} odd_keys[] = {
    /* For another purpose. */
    {"{\"kty\":\"RSA\",\"use\":\"enc\",\"n\":1}", "",
     "it isn't for signatures: \"use\" is \"enc\""},
    {"{\"kty\":\"RSA\",\"key_ops\":[\"wrapKey\"]}", "",
     "it isn't for signatures: \"key_ops\" lacks verify"},
    {"{\"kty\":\"EC\",\"crv\":\"secp256k1\"}", "",
     "\"crv\" is \"secp256k1\", expected P-256, P-384 or P-521"},
    {"{\"kty\":\"OKP\",\"crv\":\"X25519\"}", "",
     "\"crv\" is \"X25519\", expected Ed25519"},
    {"{\"kty\":\"OKP\"}", "", "\"crv\" is \"(missing)\", expected Ed25519"},
    {"{\"kty\":\"RSA\",\"alg\":\"HS256\"}", "",
     "\"alg\" is \"HS256\", expected RS256 or the like for a key of type RSA"},
    {"{" EC ",\"alg\":\"ES384\"}", "",
     "\"alg\" is \"ES384\", expected ES256 for a key of type P-256"},
    {"{\"kty\":\"oct\",\"alg\":\"RS256\",\"k\":\"" SECRET "\"}", "",
     "\"alg\" is \"RS256\", expected HS256 or the like for a key of type oct"},
    /* Invalid. */
    {"7", "", "it isn't a JSON object"},
    {"{\"k\":\"" SECRET "\"}", "", "\"kty\" is missing or not a string"},
    {"{\"kty\":\"oct\",\"kid\":\"a\\u001bb\"}", " (\"a\\x1bb\")",
     "\"k\" is missing or not a string"},
    {"{\"kty\":\"RSA\",\"kid\":\"cert\",\"x5c\":[\"MIIC\"]}", " (\"cert\")",
     "\"n\" is missing or not a string: a certificate (x5c) alone isn't read"},
    {"{\"kty\":\"oct\",\"k\":\"c2VjcmV0\"}", "",
     "a secret of 6 bytes is too weak: HS256 needs 32"},
    {"{\"kty\":\"oct\",\"kid\":7,\"k\":\"" SECRET "\"}", "",
     "\"kid\" must be a string of 1 to 128 bytes"},
    {"{\"kty\":\"oct\",\"kid\":\"\",\"k\":\"" SECRET "\"}", " (\"\")",
     "\"kid\" must be a string of 1 to 128 bytes"},
    {"{\"kty\":\"oct\",\"k\":\"====\"}", "",
     "\"k\" must be 1 to 1024 bytes in base64url"},
    {"{\"kty\":\"oct\",\"k\":\"=" SECRET "\"}", "",
     "\"k\" must be 1 to 1024 bytes in base64url"},
    {"{" EC ",\"x\":\"" X "\",\"y\":\"" X "\"}", "",
     "its numbers don't form a key of type EC"},
    {"{" EC ",\"x\":\"" X "\",\"y\":\"" SECRET "AA\"}", "",
     "\"y\" must be 1 to 34 bytes in base64url"},
    {"{" EC ",\"x\":\"" X
     "\",\"y\":\"AQAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA\"}",
     "", "\"y\" has 33 bytes, not 32"},
    {"{" EC ",\"x\":\"" X "\",\"y\":\"AAAA\"}", "",
     "\"y\" has 3 bytes, not 32"},
    /* Points of small order, for which anyone can make signatures. The first
     * one is also a common placeholder. */
    {"{\"kty\":\"OKP\",\"crv\":\"Ed25519\","
     "\"x\":\"AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA\"}",
     "", "its numbers don't form a key of type OKP"},
    {"{\"kty\":\"OKP\",\"crv\":\"Ed25519\","
     "\"x\":\"AQAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA\"}",
     "", "its numbers don't form a key of type OKP"},
    {"{\"kty\":\"RSA\",\"n\":\"AAAA\",\"e\":\"AQAB\"}", "",
     "RSA of 0 bits is too weak: at least 2048 are needed"},
};

/* A file with only this key is refused. Next to a valid key, even one with the
 * same kid, this key is skipped. */
static void test_odd_keys(void **state)
{
    (void)state;
    char text[4096];
    char said[512];
    char error[512];
    char *good = token_kit_jwk(BY_EC);
    for (size_t i = 0; i < countof(odd_keys) * 3; i++) {
        const size_t row = i / 3;
        const char *odd = odd_keys[row].key;
        const bool behind = i % 3 == 2;
        const char *rest[] = {"", ",", ","};
        int n = snprintf(text, sizeof text, "{\"keys\": [%s%s%s]}",
                         behind ? good : odd, rest[i % 3],
                         i % 3 == 0 ? ""
                         : behind   ? odd
                                    : good);
        put(path, text, (size_t)n);
        (void)snprintf(said, sizeof said, "%s key %d%s: %s",
                       i % 3 == 0 ? "has no usable key:" : "skipped",
                       behind ? 2 : 1, odd_keys[row].kid, odd_keys[row].reason);
        assert_string_equal(said_of(path, NULL), said);
        if (i % 3 != 0) {
            struct token_keys *keys =
                token_keys_load(path, NULL, error, sizeof error);
            assert_int_equal(
                ask(keys, BY_EC, "{\"alg\":\"ES256\",\"kid\":\"ec\"}"),
                TOKEN_OK);
            token_keys_free(keys);
        }
    }
    free(good);
}

/* Replaces the n characters at `at` by `with`. The buffer must have space for
 * the result. */
static void replace(char *at, size_t n, const char *with)
{
    char rest[4096];
    (void)snprintf(rest, sizeof rest, "%s", at + n);
    (void)snprintf(at, strlen(with) + strlen(rest) + 1, "%s%s", with, rest);
}

/* Unusual forms of a valid key are accepted without a message. */
static void test_harmless_forms(void **state)
{
    (void)state;
    static const struct {
        /* replaced text; NULL: inserts `with` after the value of "x" */
        const char *what;
        const char *with;
    } forms[] = {
        {"\"alg\":\"ES256\",", ""},
        {"\"kid\":\"ec\",", ""},
        {"\"kid\":\"ec\",", "\"kid\":\"ec\",\"use\":\"sig\","},
        {"\"kid\":\"ec\",", "\"kid\":\"ec\",\"key_ops\":[\"verify\"],\"x5t\":"
                            "\"a\",\"issuer\":{},"},
        {NULL, "="},
        {NULL, "=="},
        {NULL, "\\r\\n"},
        {NULL, "=\\n"},
    };
    for (size_t i = 0; i < countof(forms); i++) {
        char error[512];
        char text[4096];
        char *jwk = token_kit_jwk(BY_EC);
        (void)snprintf(text, sizeof text, "{\"keys\": [%s]}", jwk);
        free(jwk);
        if (forms[i].what != NULL) {
            char *at = strstr(text, forms[i].what);
            assert_non_null(at);
            replace(at, strlen(forms[i].what), forms[i].with);
        } else {
            char *at = strstr(text, "\",\"y\"");
            assert_non_null(at);
            replace(at, 0, forms[i].with);
        }
        put(path, text, strlen(text));
        assert_string_equal(said_of(path, NULL), "");
        struct token_keys *keys =
            token_keys_load(path, NULL, error, sizeof error);
        assert_int_equal(ask(keys, BY_EC, "{\"alg\":\"ES256\"}"), TOKEN_OK);
        token_keys_free(keys);
    }
}

/* The key with the private number 379. Its x begins with a zero byte, which
 * some programs leave out or double. One form has y in plain base64. */
static void test_same_numbers(void **state)
{
    (void)state;
#define Y_379 "u0yFo9jqKe-q-iRAaRLdhNWxTcMr9lbvbGvVil2UP5I"
    static const char *const forms[][2] = {
        {"AFVDiUrz0A7X10Cr29dclrBod7eH219w7qeLkKjXwAo", Y_379},
        {"VUOJSvPQDtfXQKvb11yWsGh3t4fbX3Dup4uQqNfACg", Y_379},
        {"AABVQ4lK89AO19dAq9vXXJawaHe3h9tfcO6ni5Co18AK", Y_379},
        {"AFVDiUrz0A7X10Cr29dclrBod7eH219w7qeLkKjXwAo=",
         "u0yFo9jqKe+q+iRAaRLdhNWxTcMr9lbvbGvVil2UP5I="},
    };
    uint64_t first = 0;
    for (size_t i = 0; i < countof(forms); i++) {
        char reason[TOKEN_REASON_BYTES];
        struct token_key key = {.pkey = NULL};
        json_t *jwk = json_pack("{s:s, s:s, s:s, s:s}", "kty", "EC", "crv",
                                "P-256", "x", forms[i][0], "y", forms[i][1]);
        assert_true(token_jwk_read(jwk, false, &key, reason));
        uint64_t id = token_key_hash(&key);
        first = i == 0 ? id : first;
        assert_true(id != 0 && id == first);
        token_key_fini(&key);
        json_decref(jwk);
    }
}

static void test_absent(void **state)
{
    (void)state;
    (void)unlink(path);
    assert_string_equal(said_of(path, NULL),
                        "can't be opened: No such file or directory");
    assert_string_equal(said_of(folder, NULL), "can't be read: Is a directory");
    static char large[1024 * 1024 + 1];
    memset(large, ' ', sizeof large);
    put(path, large, sizeof large);
    assert_string_equal(said_of(path, NULL),
                        "is too long: a file of keys has at most 1 MiB");
}

/* One modulus is too short. The other one is a prime, so anyone can compute the
 * private key. */
static void test_weak_rsa(void **state)
{
    (void)state;
    char text[4096];
    for (int bits = 1024; bits <= 2048; bits += 1024) {
        char part[1024];
        uint8_t raw[256] = {0};
        BIGNUM *n = BN_new();
        assert_non_null(n);
        assert_int_equal(BN_generate_prime_ex(n, bits, 0, NULL, NULL, NULL), 1);
        assert_int_equal(BN_bn2binpad(n, raw, bits / 8), bits / 8);
        BN_free(n);
        (void)token_kit_base64(raw, (size_t)bits / 8, part);
        (void)snprintf(text, sizeof text,
                       "{\"keys\": [{\"kty\":\"RSA\",\"n\":\"%s\","
                       "\"e\":\"AQAB\"}]}",
                       part);
        put(path, text, strlen(text));
        assert_string_equal(
            said_of(path, NULL),
            bits == 1024
                ? "has no usable key: key 1: RSA of 1024 bits is too weak: at "
                  "least 2048 are needed"
                : "has no usable key: key 1: its numbers don't form a key of "
                  "type RSA");
    }
}

/* With the exponent 1, the signature equals the signed data. */
static void test_exponent_one(void **state)
{
    (void)state;
    char text[2048];
    char *jwk = token_kit_jwk(BY_RSA);
    char *exponent = strstr(jwk, "\"AQAB\"");
    assert_non_null(exponent);
    exponent[3] = '"';
    exponent[4] = exponent[5] = ' ';
    int n = snprintf(text, sizeof text, "{\"keys\": [%s]}", jwk);
    put(path, text, (size_t)n);
    assert_string_equal(
        said_of(path, NULL),
        "has no usable key: key 1 (\"rsa\"): its numbers don't form "
        "a key of type RSA");
    free(jwk);
}

static void test_too_many(void **state)
{
    (void)state;
    static char text[8192];
    size_t n = (size_t)snprintf(text, sizeof text, "{\"keys\": [" OCT);
    for (int i = 0; i < 63; i++) {
        n += (size_t)snprintf(text + n, sizeof text - n, "," OCT);
    }
    (void)snprintf(text + n, sizeof text - n, "]}");
    put(path, text, strlen(text));
    assert_string_equal(said_of(path, NULL), "");
    (void)snprintf(text + n, sizeof text - n, "," OCT "]}");
    put(path, text, strlen(text));
    assert_string_equal(said_of(path, NULL),
                        "skipped key 65: more than 64 keys: remove those that "
                        "no longer sign tokens");
}

static void test_secret_file(void **state)
{
    (void)state;
    static const struct {
        const char *text;
        const char *said;
    } rows[] = {
        {SECRET_TEXT, ""},
        {SECRET_TEXT "\n", ""},
        {SECRET_TEXT "\r\n", ""},
        {"\"" SECRET_TEXT "\"\n", ""},
        {"", "a secret of 0 bytes is too weak"},
        {"{\"keys\":[{" EC ",\"x\":\"" X "\",\"y\":\"" Y "\"}]}",
         "has keys, not a secret"},
        {"-----BEGIN PUBLIC KEY-----\\n" X "\\n-----END PUBLIC KEY-----",
         "has keys, not a secret"},
        {"short\n", "a secret of 5 bytes is too weak"},
        {"\xEF\xBB\xBF" SECRET_TEXT " \n\n", ""},
        {SECRET_TEXT "\n" SECRET_TEXT, "must be one line of ASCII text"},
        {SECRET_TEXT "\x80", "must be one line of ASCII text"},
    };
    for (size_t i = 0; i < countof(rows); i++) {
        put(other_path, rows[i].text, strlen(rows[i].text));
        const char *said = said_of(NULL, other_path);
        assert_int_equal(said[0] == '\0', rows[i].said[0] == '\0');
        assert_memory_equal(said, rows[i].said, strlen(rows[i].said));
        if (rows[i].said[0] == '\0') {
            char error[256];
            struct token_keys *keys =
                token_keys_load(NULL, other_path, error, sizeof error);
            assert_non_null(keys);
            assert_int_equal(ask(keys, BY_SECRET, "{\"alg\":\"HS256\"}"),
                             TOKEN_OK);
            assert_int_equal(ask(keys, OWN_SECRET, "{\"alg\":\"HS256\"}"),
                             TOKEN_BAD_SIGNATURE);
            assert_int_equal(
                ask(keys, BY_SECRET, "{\"alg\":\"HS256\",\"kid\":\"x\"}"),
                TOKEN_OK);
            assert_int_equal(
                ask(keys, OWN_SECRET, "{\"alg\":\"HS256\",\"kid\":\"x\"}"),
                TOKEN_BAD_SIGNATURE);
            token_keys_free(keys);
        }
    }
}

/* Version 0.1.0 treats spaces and quotes around the secret as part of it.
 * Tokens signed that way stay valid. */
static void test_secret_as_written(void **state)
{
    (void)state;
    char error[256];
    static const char *const texts[] = {
        SECRET_TEXT " ", " " SECRET_TEXT " \r\n", "\"" SECRET_TEXT "\"\n",
        " \"" SECRET_TEXT "\"\n"};
    for (size_t i = 0; i < countof(texts); i++) {
        const struct bytes written = {(const uint8_t *)texts[i],
                                      strcspn(texts[i], "\r\n")};
        put(other_path, texts[i], strlen(texts[i]));
        struct token_keys *keys =
            token_keys_load(NULL, other_path, error, sizeof error);
        assert_non_null(keys);
        assert_int_equal(ask(keys, BY_SECRET, "{\"alg\":\"HS256\"}"), TOKEN_OK);
        struct token_key key = {.pkey = NULL};
        assert_true(token_key_of_secret(written, &key));
        bool found = false;
        for (size_t j = 0; j < keys->n; j++) {
            found = found || keys->list[j].id == token_key_hash(&key);
        }
        assert_true(found);
        token_key_fini(&key);
        token_keys_free(keys);
    }
}

/* Both sources together. The file is then replaced, at first by an incomplete
 * one. */
static void test_rotation(void **state)
{
    (void)state;
    char error[256];
    char text[2048];
    char *old = token_kit_jwk(BY_EC);
    char *new = token_kit_jwk(BY_ED);
    put(other_path, SECRET_TEXT, strlen(SECRET_TEXT));
    int n = snprintf(text, sizeof text, "{\"keys\": [%s]}", old);
    put(path, text, (size_t)n);
    struct token_keys *keys =
        token_keys_load(path, other_path, error, sizeof error);
    assert_non_null(keys);
    n = snprintf(text, sizeof text, "{\"keys\": [%s,%s]}", new, old);
    put(path, text, (size_t)n / 2);
    assert_null(token_keys_load(path, other_path, error, sizeof error));
    assert_int_equal(ask(keys, BY_EC, "{\"alg\":\"ES256\"}"), TOKEN_OK);
    const uint64_t ec = grant.key;
    assert_int_equal(ask(keys, BY_SECRET, "{\"alg\":\"HS256\"}"), TOKEN_OK);
    const uint64_t secret = grant.key;
    assert_true(ec != 0 && secret != 0 && ec != secret);
    assert_int_equal(ask(keys, BY_ED, "{\"alg\":\"EdDSA\"}"),
                     TOKEN_UNKNOWN_KEY);
    token_keys_free(keys);
    put(path, text, (size_t)n);
    keys = token_keys_load(path, other_path, error, sizeof error);
    assert_non_null(keys);
    /* Each key keeps its number wherever it is in the file. */
    assert_int_equal(ask(keys, BY_EC, "{\"alg\":\"ES256\"}"), TOKEN_OK);
    assert_true(grant.key == ec);
    assert_int_equal(ask(keys, BY_SECRET, "{\"alg\":\"HS256\"}"), TOKEN_OK);
    assert_true(grant.key == secret);
    assert_int_equal(ask(keys, BY_ED, "{\"alg\":\"EdDSA\"}"), TOKEN_OK);
    assert_true(grant.key != 0 && grant.key != ec && grant.key != secret);
    token_keys_free(keys);
    free(old);
    free(new);
}

/* Private keys. RFC 8037, A.4 has the expected signature. Halves of two
 * different keys must be refused. */
static void test_private_halves(void **state)
{
    (void)state;
    static const char text[] =
        "eyJhbGciOiJFZERTQSJ9.RXhhbXBsZSBvZiBFZDI1NTE5IHNpZ25pbmc";
    static const char x[] = "11qYAYKxCrfVS_7TyWQHOg7hcvPapiMlrwIaaPcHURo";
    static const char d[] = "nWGxne_9WmC6hEr0kuwsxERJxWl7MmkZcDusAxyuf2A";
    static const char ec_d[] = "jpsQnnGQmL-YBIffH1136cspYG6-0iY7X1fCE9-E9LI";
    char reason[TOKEN_REASON_BYTES];
    char shown[TOKEN_SIGNATURE_BYTES_MAX];
    uint8_t signature[TOKEN_SIGNATURE_BYTES_MAX];
    struct bytes in = {(const uint8_t *)text, sizeof text - 1};
    for (int i = 0; i < 4; i++) {
        struct token_key key = {.pkey = NULL};
        bool mixed = i % 2 == 1;
        json_t *jwk =
            i < 2 ? json_pack("{s:s, s:s, s:s, s:s}", "kty", "OKP", "crv",
                              "Ed25519", "x", x, "d", mixed ? ec_d : d)
                  : json_pack("{s:s, s:s, s:s, s:s, s:s}", "kty", "EC", "crv",
                              "P-256", "x", X, "y", Y, "d", mixed ? d : ec_d);
        assert_int_equal(token_jwk_read(jwk, true, &key, reason), !mixed);
        if (!mixed) {
            size_t n = token_key_sign(&key, in, signature);
            assert_int_equal(n, 64);
            assert_true(
                token_key_verify(&key, in, (struct bytes){signature, n}));
            (void)token_kit_base64(signature, n, shown);
        }
        if (i == 0) {
            assert_string_equal(
                shown, "hgyY0il_MGCjP0JzlnLWG1PPOt7-09PGcvMg3AIbQR6dWbhijcNR4ki"
                       "4iylGjg5BhVsPt9g7sVvpAr_MuM0KAg");
        }
        token_key_fini(&key);
        /* If the key only verifies, its private half is ignored. */
        assert_true(token_jwk_read(jwk, false, &key, reason));
        assert_false(key.can_sign);
        token_key_fini(&key);
        json_decref(jwk);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_files),
        cmocka_unit_test(test_odd_keys),
        cmocka_unit_test(test_harmless_forms),
        cmocka_unit_test(test_same_numbers),
        cmocka_unit_test(test_absent),
        cmocka_unit_test(test_weak_rsa),
        cmocka_unit_test(test_too_many),
        cmocka_unit_test(test_exponent_one),
        cmocka_unit_test(test_secret_file),
        cmocka_unit_test(test_secret_as_written),
        cmocka_unit_test(test_rotation),
        cmocka_unit_test(test_private_halves),
    };
    return cmocka_run_group_tests(tests, set_up, tear_down);
}
