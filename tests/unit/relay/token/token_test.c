/* token_test.c - tests relay/token/token.h: accepted and refused tokens. */
#include "relay/token/token.h"

#include <setjmp.h>
#include <stdarg.h>
#include <string.h>
#include <unistd.h>

#include <cmocka.h>
#include <openssl/err.h>

#include "relay/token/token_cache.h"
#include "relay/token/token_revoked.h"
#include "tests/unit/assert_stub.h"
#include "tests/unit/relay/token/token_cases.h"
#include "tests/unit/relay/token/token_kit.h"

static const struct token_rules kit_rules = {.audience = "relay",
                                             .issuer = "login"};

static struct token_keys *keys;

/* Loads the keys from a file, as the relay does. */
static struct token_keys *load(const char *text)
{
    char path[] = "/tmp/baton-token-test-XXXXXX";
    char error[512] = "";
    int fd = mkstemp(path);
    assert_true(fd >= 0);
    assert_int_equal(write(fd, text, strlen(text)), strlen(text));
    assert_int_equal(close(fd), 0);
    struct token_keys *made = token_keys_load(path, NULL, error, sizeof error);
    assert_int_equal(unlink(path), 0);
    if (made == NULL) {
        fail_msg("%s", error);
    }
    return made;
}

/* Reason of the last refusal. */
static struct token_refusal why;

static enum token_verdict verify(const struct token_keys *by,
                                 const struct token_rules *rules,
                                 struct kit_text t, int64_t now_s,
                                 struct token_grant *out)
{
    const struct token_question question = {
        by, rules, {(const uint8_t *)t.text, t.n}, now_s, NULL, false};
    enum token_verdict verdict = token_verify(&question, out, &why);
    assert_true(verdict == TOKEN_OK || verdict == why.verdict);
    return verdict;
}

static int set_up(void **state)
{
    (void)state;
    token_kit_init();
    keys = load(token_kit_jwks());
    return 0;
}

static int tear_down(void **state)
{
    (void)state;
    token_keys_free(keys);
    token_kit_fini();
    return 0;
}

static void test_table(void **state)
{
    (void)state;
    struct kit_case c;
    int wrong = 0;
    for (size_t i = 0; token_case(i, &c); i++) {
        struct token_grant grant;
        memset(&grant, 0x5A, sizeof grant);
        struct token_grant before = grant;
        /* Exact size without a NUL, so that a read past the end is detected. */
        char *exact = malloc(c.n);
        assert_non_null(exact);
        memcpy(exact, c.token, c.n);
        enum token_verdict verdict = verify(
            keys, &kit_rules, (struct kit_text){exact, c.n}, KIT_NOW, &grant);
        if (verdict != c.verdict) {
            print_error("%s: %s\n", c.what, token_verdict_text(verdict));
            wrong++;
        }
        if (verdict == TOKEN_OK) {
            assert_string_equal(grant.namespace_name, "acme");
            assert_string_equal(grant.user, "alice");
            assert_string_equal(grant.device, "");
            assert_int_equal(grant.scopes, TOKEN_SCOPE_ALL);
            assert_int_equal(grant.expires_at, KIT_NOW + 600);
        } else {
            assert_memory_equal(&grant, &before, sizeof grant);
        }
        assert_int_equal(ERR_peek_error(), 0);
        free(exact);
        free(c.token);
    }
    assert_int_equal(wrong, 0);
}

/* Signs a payload with the Ed25519 key and verifies it under these rules. */
static enum token_verdict ask(const char *payload,
                              const struct token_rules *rules, int64_t now_s,
                              struct token_grant *out)
{
    struct kit_text t =
        token_kit_token(BY_ED, "{\"alg\":\"EdDSA\",\"kid\":\"ed\"}", payload);
    enum token_verdict verdict = verify(keys, rules, t, now_s, out);
    free(t.text);
    return verdict;
}

static struct token_cache memo;

static void expect_same_stamp(const struct token_grant *a,
                              const struct token_grant *b, const char *device)
{
    assert_int_equal(token_stamp_of(a, device, 0).user,
                     token_stamp_of(b, device, 0).user);
    assert_int_equal(token_stamp_of(a, device, 0).device,
                     token_stamp_of(b, device, 0).device);
}

/* Asks twice, and expects what token_verify() says. */
static enum token_verdict recall(const struct token_question *question)
{
    struct token_grant expected = {.scopes = 0};
    const enum token_verdict verdict = token_verify(question, &expected, &why);
    for (int i = 0; i < 2; i++) {
        struct token_grant grant = {.scopes = 0};
        assert_int_equal(token_cache_verify(&memo, question, &grant, &why),
                         verdict);
        assert_string_equal(grant.user, expected.user);
        assert_int_equal(grant.expires_at, expected.expires_at);
        expect_same_stamp(&grant, &expected, "");
        expect_same_stamp(&grant, &expected, "laptop");
    }
    return verdict;
}

static struct kit_text token_of_user(int number)
{
    char payload[256];
    (void)snprintf(payload, sizeof payload,
                   "{\"sub\":\"u%d\",\"ns\":\"n\",\"nbf\":10,\"exp\":20,"
                   "\"baton_origin\":\"https://a.example\"}",
                   number);
    return token_kit_token(BY_SECRET, "{\"alg\":\"HS256\"}", payload);
}

/* Each change follows an answer that the memo has kept. */
static void test_a_memo_follows_changes(void **state)
{
    (void)state;
    static const struct token_rules rules = {.leeway_s = 0};
    char *other_jwk = token_kit_jwk(OWN_SECRET);
    char other_jwks[1024];
    (void)snprintf(other_jwks, sizeof other_jwks, "{\"keys\":[%s]}", other_jwk);
    struct token_keys *other_keys = load(other_jwks);
    const struct kit_text t = token_of_user(0);
    const struct bytes token = {(const uint8_t *)t.text, t.n};
    const struct token_question good = {keys, &rules, token, 19, NULL, false};
    const struct token_question changed[] = {
        {keys, &rules, token, 20, NULL, false},
        {keys, &rules, token, 9, NULL, false},
        {other_keys, &rules, token, 19, NULL, false},
        {keys, &kit_rules, token, 19, NULL, false},
        {keys, &rules, {token.data, token.n - 1}, 19, NULL, false},
        {keys, &rules, token, 19, "https://b.example", false},
    };
    for (size_t i = 0; i < countof(changed); i++) {
        assert_int_equal(recall(&good), TOKEN_OK);
        assert_int_equal(memo.n, 1);
        assert_int_not_equal(recall(&changed[i]), TOKEN_OK);
    }
    token_cache_clear(&memo);
    token_keys_free(other_keys);
    free(other_jwk);
    free(t.text);
}

static void test_more_tokens_than_a_memo_keeps(void **state)
{
    (void)state;
    static const struct token_rules rules = {.leeway_s = 0};
    for (int i = 0; i < 2 * TOKEN_CACHE_MAX; i++) {
        const struct kit_text t = token_of_user(i);
        const struct token_question question = {
            keys, &rules, {(const uint8_t *)t.text, t.n}, 19, NULL, false};
        assert_int_equal(recall(&question), TOKEN_OK);
        free(t.text);
    }
    token_cache_clear(&memo);
}

static void test_grants(void **state)
{
    (void)state;
    static const struct token_rules rules = {.namespace_name = "default"};
    static const struct {
        const char *claims;
        const char *path[3];
        uint32_t scopes;
    } rows[] = {
        {"\"sub\":\"a\"", {"default", "a", ""}, TOKEN_SCOPE_ALL},
        {"\"sub\":\"a\",\"ns\":\"n\",\"dev\":\"d\"",
         {"n", "a", "d"},
         TOKEN_SCOPE_ALL},
        {"\"sub\":\"\xC3\xA9t\\u00e9 {}\"",
         {"default", "\xC3\xA9t\xC3\xA9 {}", ""},
         TOKEN_SCOPE_ALL},
        {"\"sub\":\"a\",\"scope\":\"\"", {"default", "a", ""}, TOKEN_SCOPE_ALL},
        {"\"sub\":\"a\",\"scope\":\"openid leads rea READ\"",
         {"default", "a", ""},
         0},
        {"\"sub\":\"a\",\"scope\":\"read\"",
         {"default", "a", ""},
         TOKEN_SCOPE_READ},
        {"\"sub\":\"a\",\"scope\":\" openid  lead read session \"",
         {"default", "a", ""},
         TOKEN_SCOPE_LEAD | TOKEN_SCOPE_READ | TOKEN_SCOPE_SESSION},
        {"\"sub\":\"a\",\"scope\":\"send presence claim\"",
         {"default", "a", ""},
         TOKEN_SCOPE_SEND | TOKEN_SCOPE_PRESENCE | TOKEN_SCOPE_CLAIM},
    };
    for (size_t i = 0; i < countof(rows); i++) {
        char payload[256];
        struct token_grant grant;
        (void)snprintf(payload, sizeof payload, "{%s,\"exp\":1800000001}",
                       rows[i].claims);
        assert_int_equal(ask(payload, &rules, KIT_NOW, &grant), TOKEN_OK);
        assert_string_equal(grant.namespace_name, rows[i].path[0]);
        assert_string_equal(grant.user, rows[i].path[1]);
        assert_string_equal(grant.device, rows[i].path[2]);
        assert_int_equal(grant.scopes, rows[i].scopes);
    }
}

/* A number stands for its digits. One that may have been rounded, or a text
 * that was cut, could be another user's, too. */
static void test_numbers(void **state)
{
    (void)state;
    static const struct {
        const char *written;
        const char *name; /* NULL: refused */
    } rows[] = {
        {"42", "42"},
        {"0", "0"},
        {"-1001234567890", "-1001234567890"},
        {"9007199254740993", "9007199254740993"},
        {"18446744073709551617", "18446744073709551617"},
        {"110169484474386276334110169484474386276334",
         "110169484474386276334110169484474386276334"},
        {"42.0", "42"},
        {"1.234567e+06", "1234567"},
        {"42.5", NULL},
        {"1.1016948447438628e+20", NULL},
        {"true", NULL},
        {"[42]", NULL},
        {"\"a\\ud83d\"", NULL},
        {"\"\\ude00a\"", NULL},
    };
    static const struct token_rules rules = {.namespace_name = "n"};
    for (size_t i = 0; i < countof(rows); i++) {
        char payload[256];
        struct token_grant grant;
        (void)snprintf(payload, sizeof payload,
                       "{\"sub\":%s,\"ns\":%s,\"dev\":%s,\"exp\":1}",
                       rows[i].written, rows[i].written, rows[i].written);
        assert_int_equal(ask(payload, &rules, 0, &grant),
                         rows[i].name != NULL ? TOKEN_OK : TOKEN_BAD_CLAIMS);
        if (rows[i].name != NULL) {
            assert_string_equal(grant.user, rows[i].name);
            assert_string_equal(grant.namespace_name, rows[i].name);
            assert_string_equal(grant.device, rows[i].name);
        }
    }
}

/* A name may have 128 bytes. */
static void test_long_names(void **state)
{
    (void)state;
    static const struct token_rules rules = {.namespace_name = "n"};
    char payload[256];
    char name[NAME_BYTES_MAX + 2];
    struct token_grant grant;
    memset(name, 'x', sizeof name);
    for (int n = NAME_BYTES_MAX; n <= NAME_BYTES_MAX + 1; n++) {
        (void)snprintf(payload, sizeof payload, "{\"sub\":\"%.*s\",\"exp\":1}",
                       n, name);
        assert_int_equal(ask(payload, &rules, 0, &grant),
                         n > NAME_BYTES_MAX ? TOKEN_BAD_CLAIMS : TOKEN_OK);
    }
    assert_int_equal(strlen(grant.user), NAME_BYTES_MAX);
}

static void test_times(void **state)
{
    (void)state;
    static const struct {
        int64_t now_s;
        uint32_t leeway_s;
        enum token_verdict verdict;
    } rows[] = {
        {999, 0, TOKEN_NOT_YET},  {1000, 0, TOKEN_OK},
        {1999, 0, TOKEN_OK},      {2000, 0, TOKEN_EXPIRED},
        {989, 10, TOKEN_NOT_YET}, {990, 10, TOKEN_OK},
        {2009, 10, TOKEN_OK},     {2010, 10, TOKEN_EXPIRED},
        {-5, 0, TOKEN_NOT_YET},   {INT64_MAX / 2, 0, TOKEN_EXPIRED},
    };
    static const char *const payloads[] = {
        "{\"sub\":\"a\",\"exp\":2000,\"nbf\":1000}",
        "{\"sub\":\"a\",\"exp\":2000,\"iat\":1000}",
        "{\"sub\":\"a\",\"exp\":2.0009e3,\"nbf\":1000.5,\"iat\":0}",
    };
    for (size_t i = 0; i < countof(rows) * countof(payloads); i++) {
        size_t row = i / countof(payloads);
        struct token_rules rules = {.namespace_name = "n",
                                    .leeway_s = rows[row].leeway_s};
        struct token_grant grant;
        enum token_verdict verdict = ask(payloads[i % countof(payloads)],
                                         &rules, rows[row].now_s, &grant);
        assert_int_equal(verdict, rows[row].verdict);
        if (verdict == TOKEN_OK) {
            assert_int_equal(grant.expires_at, 2000 + rows[row].leeway_s);
        }
    }
}

/* A relay without an audience must refuse tokens that name one (RFC 7519,
 * 4.1.3). */
static void test_no_rules(void **state)
{
    (void)state;
    static const struct token_rules rules[] = {
        {.leeway_s = 0},
        {.audience = "", .issuer = "", .namespace_name = ""},
    };
    static const struct {
        const char *payload;
        enum token_verdict verdict;
    } rows[] = {
        {"{\"sub\":\"a\",\"ns\":\"n\",\"exp\":1,\"iss\":\"x\"}", TOKEN_OK},
        {"{\"sub\":\"a\",\"ns\":\"n\",\"exp\":1}", TOKEN_OK},
        {"{\"sub\":\"a\",\"ns\":\"n\",\"exp\":1,\"aud\":\"x\"}",
         TOKEN_WRONG_AUDIENCE},
        {"{\"sub\":\"a\",\"ns\":\"n\",\"exp\":1,\"aud\":\"\"}",
         TOKEN_WRONG_AUDIENCE},
        {"{\"sub\":\"a\",\"ns\":\"n\",\"exp\":1,\"aud\":[]}", TOKEN_OK},
        {"{\"sub\":\"a\",\"ns\":\"n\",\"exp\":1,\"aud\":null}", TOKEN_OK},
        {"{\"sub\":\"a\",\"ns\":\"n\",\"exp\":1,\"aud\":[\"x\"]}",
         TOKEN_WRONG_AUDIENCE},
        {"{\"sub\":\"a\",\"exp\":1}", TOKEN_BAD_CLAIMS},
    };
    for (size_t i = 0; i < countof(rows) * countof(rules); i++) {
        struct token_grant grant;
        assert_int_equal(ask(rows[i / 2].payload, &rules[i % 2], 0, &grant),
                         rows[i / 2].verdict);
    }
}

/* The longest valid token, and one that is longer. */
static void test_longest(void **state)
{
    (void)state;
    static const struct token_rules rules = {.namespace_name = "n"};
    char payload[TOKEN_BYTES_MAX];
    size_t longest = 0;
    for (int blanks = 24400; blanks < 24600; blanks++) {
        struct token_grant grant;
        (void)snprintf(payload, sizeof payload, "{\"sub\":\"a\",\"exp\":1%*s}",
                       blanks, "");
        struct kit_text t =
            token_kit_token(BY_ED, "{\"alg\":\"EdDSA\"}", payload);
        enum token_verdict verdict = verify(keys, &rules, t, 0, &grant);
        assert_int_equal(verdict,
                         t.n > TOKEN_BYTES_MAX ? TOKEN_TOO_LONG : TOKEN_OK);
        longest = verdict == TOKEN_OK ? t.n : longest;
        free(t.text);
    }
    assert_true(longest > 32768 - 3);
    assert_non_null(strstr(why.expected, "at most 32768 bytes"));
    struct token_grant grant;
    struct kit_text empty = {(char[]){""}, 0};
    assert_int_equal(verify(keys, &rules, empty, 0, &grant), TOKEN_MALFORMED);
}

/* The examples of RFC 7515, A.1 to A.3. Their claims are useless for a relay,
 * but the verdict shows that the signature was valid. */
static void test_examples(void **state)
{
    (void)state;
#define EXAMPLE                                                                \
    "eyJpc3MiOiJqb2UiLA0KICJleHAiOjEzMDA4MTkzODAsDQogImh0dHA6Ly9leGFtcGxlLmNv" \
    "bS9pc19yb290Ijp0cnVlfQ."
    static const char *const tokens[] = {
        "eyJ0eXAiOiJKV1QiLA0KICJhbGciOiJIUzI1NiJ9." EXAMPLE
        "dBjftJeZ4CVP-mB92K27uhbUJU1p1r_wW1gFWFOEjXk",
        "eyJhbGciOiJSUzI1NiJ9." EXAMPLE
        "cC4hiUPoj9Eetdgtv3hF80EGrhuB__dzERat0XF9g2VtQgr9PJbu3XOiZj5RZmh7AAuH"
        "Im4Bh-0Qc_lF5YKt_O8W2Fp5jujGbds9uJdbF9CUAr7t1dnZcAcQjbKBYNX4BAynRFdi"
        "uB--f_nZLgrnbyTyWzO75vRK5h6xBArLIARNPvkSjtQBMHlb1L07Qe7K0GarZRmB_eSN"
        "9383LcOLn6_dO--xi12jzDwusC-eOkHWEsqtFZESc6BfI7noOPqvhJ1phCnvWh6IeYI2"
        "w9QOYEUipUTI8np6LbgGY9Fs98rqVt5AXLIhWkWywlVmtVrBp0igcN_IoypGlUPQGe77"
        "Rw",
        "eyJhbGciOiJFUzI1NiJ9." EXAMPLE
        "DtEhU3ljbEg8L38VWAfUAqOyKAM6-Xx-F4GawxaepmXFCgfTjDxw5djxLa8ISlSApmWQ"
        "xfKTUJqPP3-Kg6NU1Q",
    };
    struct token_keys *known = load(
        "{\"keys\": [{\"kty\":\"oct\",\"k\":\"AyM1SysPpbyDfgZld3umj1qzKObwVMko"
        "qQ-EstJQLr_T-1qS0gZH75aKtMN3Yj0iPS4hcgUuTwjAzZr1Z9CAow\"},"
        "{\"kty\":\"RSA\",\"e\":\"AQAB\",\"n\":\"ofgWCuLjybRlzo0tZWJjNiuSfb4p4"
        "fAkd_wWJcyQoTbji9k0l8W26mPddxHmfHQp-Vaw-4qPCJrcS2mJPMEzP1Pt0Bm4d4QlL"
        "-yRT-SFd2lZS-pCgNMsD1W_YpRPEwOWvG6b32690r2jZ47soMZo9wGzjb_7OMg0LOL-b"
        "Sf63kpaSHSXndS5z5rexMdbBYUsLA9e-KXBdQOS-UTo7WTBEMa2R2CapHg665xsmtdVM"
        "TBQY4uDZlxvb3qCo5ZwKh9kG4LT6_I5IhlJH7aGhyxXFvUK-DWNmoudF8NAco9_h9iaG"
        "Nj8q2ethFkMLs91kzk2PAcDTW9gb54h4FRWyuXpoQ\"},"
        "{\"kty\":\"EC\",\"crv\":\"P-256\","
        "\"x\":\"f83OJ3D2xF1Bg8vub9tLe1gHMzV76e8Tus9uPHvRVEU\","
        "\"y\":\"x_FEzRu9m36HLN_tue659LNpXW6pCyStikYjKIWI5a0\"}]}");
    static const struct token_rules rules = {.issuer = "joe"};
    for (size_t i = 0; i < countof(tokens); i++) {
        struct token_grant grant;
        char copy[1024];
        struct kit_text t = {copy, strlen(tokens[i])};
        memcpy(copy, tokens[i], t.n + 1);
        assert_int_equal(verify(known, &rules, t, 1300819379, &grant),
                         TOKEN_BAD_CLAIMS);
        assert_int_equal(verify(known, &rules, t, 1300819380, &grant),
                         TOKEN_EXPIRED);
        assert_int_equal(verify(keys, &rules, t, 1300819379, &grant),
                         TOKEN_BAD_SIGNATURE);
    }
    token_keys_free(known);
}

/* Keys without a kid are replaced. Tokens of the old key stay valid while it is
 * in the file. */
static void test_without_kid(void **state)
{
    (void)state;
    char text[8192] = "{\"keys\": [";
    char *jwk = token_kit_jwk(OWN_EC);
    char *ours = token_kit_jwk(BY_EC);
    static const struct token_rules rules = {.namespace_name = "n"};
    for (int others = 0; others <= 4; others++) {
        /* Puts other keys before ours. */
        size_t n = (size_t)snprintf(text, sizeof text, "{\"keys\": [");
        for (int i = 0; i < others; i++) {
            char *kid = strstr(jwk, "\"kid\":\"");
            kid[7] = (char)('0' + i);
            n += (size_t)snprintf(text + n, sizeof text - n, "%s,", jwk);
        }
        (void)snprintf(text + n, sizeof text - n, "%s]}", ours);
        struct token_keys *many = load(text);
        struct token_grant grant;
        struct kit_text t = token_kit_token(BY_EC, "{\"alg\":\"ES256\"}",
                                            "{\"sub\":\"a\",\"exp\":1}");
        assert_int_equal(verify(many, &rules, t, 0, &grant),
                         others < 4 ? TOKEN_OK : TOKEN_BAD_SIGNATURE);
        free(t.text);
        token_keys_free(many);
    }
    free(jwk);
    free(ours);
}

static void test_texts(void **state)
{
    (void)state;
    for (int i = TOKEN_OK; i <= TOKEN_TOO_LONG; i++) {
        assert_true(strlen(token_verdict_text((enum token_verdict)i)) > 10);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_table),
        cmocka_unit_test(test_a_memo_follows_changes),
        cmocka_unit_test(test_more_tokens_than_a_memo_keeps),
        cmocka_unit_test(test_grants),
        cmocka_unit_test(test_long_names),
        cmocka_unit_test(test_times),
        cmocka_unit_test(test_no_rules),
        cmocka_unit_test(test_longest),
        cmocka_unit_test(test_examples),
        cmocka_unit_test(test_without_kid),
        cmocka_unit_test(test_texts),
        cmocka_unit_test(test_numbers),
    };
    return cmocka_run_group_tests(tests, set_up, tear_down);
}
