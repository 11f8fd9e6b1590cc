/* token_fuzz.c - authentication at a relay. The first byte says what follows:
 *
 * - '0': a token from a stranger
 * - '1': a header, a line break and claims, which this program signs
 * - '2': a file of keys */
#include <string.h>

#include <openssl/err.h>

#include "relay/token/token.h"
#include "relay/token/token_base64.h"
#include "relay/token/token_keys.h"
#include "tests/unit/assert_stub.h"
#include "util/text/utf8.h"

#define NOW_S 1800000000

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static const struct token_rules rules = {.namespace_name = "default",
                                         .leeway_s = 5};

/* A secret without a key id, and the key of RFC 8037, A.2. Created once. */
static const struct token_keys *known(void)
{
    static struct token_keys keys;
    static const uint8_t secret[TOKEN_SECRET_BYTES_MIN] = "fuzz";
    if (keys.n == 0) {
        char reason[TOKEN_REASON_BYTES];
        json_t *jwk = json_pack("{s:s, s:s, s:s, s:s}", "kty", "OKP", "crv",
                                "Ed25519", "kid", "ed", "x",
                                "11qYAYKxCrfVS_7TyWQHOg7hcvPapiMlrwIaaPcHURo");
        ASSERT(token_key_of_secret((struct bytes){secret, sizeof secret},
                                   &keys.list[0]));
        ASSERT(token_jwk_read(jwk, false, &keys.list[1], reason));
        json_decref(jwk);
        keys.n = 2;
    }
    return &keys;
}

static bool is_name(const char *text)
{
    return utf8_is_name((struct bytes){(const uint8_t *)text, strlen(text)},
                        NAME_BYTES_MAX);
}

static enum token_verdict verify(const char *token, size_t n)
{
    struct token_grant grant;
    struct token_refusal why;
    char text[124];
    const struct token_question question = {known(),
                                            &rules,
                                            {(const uint8_t *)token, n},
                                            NOW_S,
                                            "https://a.example",
                                            false};
    enum token_verdict verdict = token_verify(&question, &grant, &why);
    ASSERT(ERR_peek_error() == 0);
    if (verdict == TOKEN_OK) {
        ASSERT(is_name(grant.namespace_name));
        ASSERT(is_name(grant.user));
        ASSERT(grant.device[0] == '\0' || is_name(grant.device));
        ASSERT(grant.expires_at > NOW_S);
        ASSERT(
            (grant.scopes & ~(uint32_t)(TOKEN_SCOPE_ALL | TOKEN_SCOPE_BACKEND |
                                        TOKEN_SCOPE_OPERATE)) == 0);
    } else {
        ASSERT(why.verdict == verdict);
        token_refusal_text(&why, text, sizeof text);
        ASSERT(utf8_is_text((struct bytes){(const uint8_t *)text, strlen(text)},
                            sizeof text));
    }
    return verdict;
}

/* Encoding the decoded bytes must give the same base64url text. */
static void check_base64(struct bytes text)
{
    uint8_t bytes[256];
    char again[TOKEN_CHARACTERS_OF(sizeof bytes) + 1];
    size_t n = 0;
    if (token_base64_decode(text, bytes, sizeof bytes, &n)) {
        ASSERT(token_base64_encode((struct bytes){bytes, n}, again) == text.n);
        ASSERT(text.n == 0 || memcmp(again, text.data, text.n) == 0);
    }
}

static void check_signed(struct bytes in)
{
    static char token[4 * TOKEN_BYTES_MAX];
    uint8_t signature[TOKEN_SIGNATURE_BYTES_MAX];
    const uint8_t *end = in.n > 0 ? memchr(in.data, '\n', in.n) : NULL;
    if (end == NULL || in.n > TOKEN_BYTES_MAX) {
        return;
    }
    struct bytes header = {in.data, (size_t)(end - in.data)};
    struct bytes claims = {end + 1, in.n - header.n - 1};
    size_t n = token_base64_encode(header, token);
    token[n++] = '.';
    n += token_base64_encode(claims, token + n);
    struct bytes made = {signature, 0};
    made.n =
        token_key_sign(&known()->list[0],
                       (struct bytes){(const uint8_t *)token, n}, signature);
    ASSERT(made.n == TOKEN_SECRET_BYTES_MIN);
    token[n++] = '.';
    n += token_base64_encode(made, token + n);
    (void)verify(token, n);
}

static void check_keys(struct bytes in)
{
    char error[256] = "";
    struct token_keys keys = {.n = 0};
    json_t *jwks =
        json_loadb((const char *)in.data, in.n, JSON_REJECT_DUPLICATES, NULL);
    bool good = token_jwks_add(&keys, jwks, in.n % 2 == 0, "file",
                               (struct token_error){error, sizeof error});
    ASSERT(good == (error[0] == '\0'));
    ASSERT(ERR_peek_error() == 0);
    for (size_t i = 0; i < keys.n; i++) {
        json_t *again = token_jwk_write(&keys.list[i], keys.list[i].can_sign);
        ASSERT(again != NULL);
        json_decref(again);
        token_key_fini(&keys.list[i]);
    }
    json_decref(jwks);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    if (size < 2) {
        return 0;
    }
    struct bytes in = {data + 1, size - 1};
    if (data[0] == '0') {
        /* Random input can't contain a valid signature. */
        ASSERT(verify((const char *)in.data, in.n) != TOKEN_OK);
        check_base64(in);
    } else if (data[0] == '1') {
        check_signed(in);
    } else if (data[0] == '2') {
        check_keys(in);
    }
    return 0;
}
