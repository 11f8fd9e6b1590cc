/* token_claims_test.c - tests relay/token/token_claims.h: the rights that
 * tokens of login services grant, and the messages of refusals. */
#include "relay/token/token_claims.h"

#include <setjmp.h>
#include <stdarg.h>
#include <string.h>

#include <cmocka.h>

#include "tests/unit/assert_stub.h"

#define NOW 1800000000

/* Grant or refusal of the last token. */
static struct token_grant grant;
static struct token_refusal why;

static enum token_verdict ask(const char *payload,
                              const struct token_rules *rules)
{
    json_error_t error;
    json_t *claims = json_loads(payload, JSON_REJECT_DUPLICATES, &error);
    if (claims == NULL) {
        fail_msg("%s: %s", error.text, payload);
    }
    memset(&grant, 0, sizeof grant);
    const struct token_question question = {.rules = rules, .now_s = NOW};
    enum token_verdict verdict =
        token_claims_read(claims, &question, &grant, &why);
    json_decref(claims);
    return verdict;
}

/* Returns the message of the last refusal. */
static const char *said(size_t bytes)
{
    static char text[TOKEN_WHY_BYTES];
    token_refusal_text(&why, text, bytes);
    return text;
}

/* --- login services ------------------------------------------------------- */

/* Default tokens of each service, with the settings of
 * docs/reference/token-claims.md. */
static const struct {
    const char *what;
    const char *payload;
    struct token_rules rules;
    const char *namespace_name;
    const char *user;
} services[] = {
    {"Keycloak",
     "{\"exp\":1800000300,\"iat\":1800000000,\"jti\":\"d58f\","
     "\"iss\":\"https://login.example/realms/acme\",\"aud\":\"account\","
     "\"sub\":\"36fa0f91-f94d-4a0c-afed-6b7d952e47da\",\"typ\":\"Bearer\","
     "\"azp\":\"app\",\"acr\":\"1\",\"allowed-origins\":[\"*\"],"
     "\"realm_access\":{\"roles\":[\"offline_access\"]},"
     "\"scope\":\"openid email profile\",\"email_verified\":false,"
     "\"preferred_username\":\"alice\",\"email\":\"alice@acme.example\"}",
     {.issuer = "https://login.example/realms/acme",
      .audience = "account",
      .namespace_name = "acme"},
     "acme",
     "36fa0f91-f94d-4a0c-afed-6b7d952e47da"},
    {"Keycloak, by the name that people see",
     "{\"exp\":1800000300,\"iss\":\"https://login.example/realms/acme\","
     "\"aud\":[\"realm-management\",\"account\"],\"sub\":\"36fa\","
     "\"scope\":\"profile email\",\"preferred_username\":\"alice\"}",
     {.issuer = "https://login.example/realms/acme/",
      .audience = "account",
      .user_claim = "preferred_username",
      .namespace_name = "acme"},
     "acme",
     "alice"},
    {"Auth0",
     "{\"iss\":\"https://acme.eu.auth0.com/\","
     "\"sub\":\"auth0|6553da60a54af58e29493993\","
     "\"aud\":[\"https://baton.acme.example\","
     "\"https://acme.eu.auth0.com/userinfo\"],\"iat\":1800000000,"
     "\"exp\":1800086400,\"azp\":\"K1AUPhZq\",\"permissions\":[],"
     "\"scope\":\"openid profile email read:appointments\","
     "\"https://acme.example/ns\":\"acme\"}",
     {.issuer = "https://acme.eu.auth0.com",
      .audience = "https://baton.acme.example",
      .namespace_claim = "https://acme.example/ns"},
     "acme",
     "auth0|6553da60a54af58e29493993"},
    {"Okta",
     "{\"ver\":1,\"jti\":\"AT.0m\",\"iss\":"
     "\"https://acme.okta.com/oauth2/default\",\"aud\":\"api://default\","
     "\"iat\":1800000000,\"exp\":1800003600,\"cid\":\"0oa\",\"uid\":\"00u1\","
     "\"scp\":[\"openid\",\"profile\",\"read\"],\"sub\":\"alice@acme."
     "example\"}",
     {.issuer = "https://acme.okta.com/oauth2/default",
      .audience = "api://default",
      .user_claim = "uid",
      .namespace_name = "acme"},
     "acme",
     "00u1"},
    {"Microsoft Entra",
     "{\"aud\":\"6e74172b-be56-4843-9ff4-e66a39bb12e3\",\"iss\":"
     "\"https://login.microsoftonline.com/72f988bf/v2.0\","
     "\"iat\":1799999700,\"nbf\":1799999700,\"exp\":1800003600,\"azp\":\"a\","
     "\"azpacr\":\"0\",\"name\":\"Alice\",\"oid\":\"690222be\","
     "\"preferred_username\":\"alice@acme.example\",\"rh\":\"I\","
     "\"scp\":\"access_as_user\",\"sub\":\"HKZpfaHyWadeOouYlitjrI\","
     "\"tid\":\"72f988bf\",\"uti\":\"f\",\"ver\":\"2.0\"}",
     {.issuer = "https://login.microsoftonline.com/72f988bf/v2.0",
      .audience = "6e74172b-be56-4843-9ff4-e66a39bb12e3",
      .user_claim = "oid",
      .namespace_claim = "tid"},
     "72f988bf",
     "690222be"},
    {"Cognito, access token",
     "{\"sub\":\"aaaaaaaa-bbbb\",\"cognito:groups\":[\"a\"],\"iss\":"
     "\"https://cognito-idp.eu-west-1.amazonaws.com/eu-west-1_example\","
     "\"client_id\":\"xxx\",\"origin_jti\":\"a\",\"token_use\":\"access\","
     "\"scope\":\"aws.cognito.signin.user.admin openid\","
     "\"auth_time\":1800000000,\"exp\":1800003600,\"iat\":1800000000,"
     "\"username\":\"alice\"}",
     {.issuer = "https://cognito-idp.eu-west-1.amazonaws.com/eu-west-1_example",
      .namespace_name = "acme"},
     "acme",
     "aaaaaaaa-bbbb"},
    {"Cognito, ID token",
     "{\"sub\":\"aaaaaaaa-bbbb\",\"email_verified\":true,\"iss\":"
     "\"https://cognito-idp.eu-west-1.amazonaws.com/eu-west-1_example\","
     "\"cognito:username\":\"alice\",\"aud\":\"xxx\",\"token_use\":\"id\","
     "\"exp\":1800003600,\"iat\":1800000000,\"email\":\"a@b.example\"}",
     {.issuer = "https://cognito-idp.eu-west-1.amazonaws.com/eu-west-1_example",
      .audience = "xxx",
      .user_claim = "cognito:username",
      .namespace_name = "acme"},
     "acme",
     "alice"},
    {"Firebase",
     "{\"iss\":\"https://securetoken.google.com/acme-1\",\"aud\":\"acme-1\","
     "\"auth_time\":1800000000,\"user_id\":\"uid1\",\"sub\":\"uid1\","
     "\"iat\":1800000000,\"exp\":1800003600,\"email_verified\":false,"
     "\"firebase\":{\"identities\":{},\"sign_in_provider\":\"anonymous\"}}",
     {.issuer = "https://securetoken.google.com/acme-1",
      .audience = "acme-1",
      .namespace_name = "acme"},
     "acme",
     "uid1"},
    {"Google",
     "{\"iss\":\"accounts.google.com\",\"azp\":\"1.apps\",\"aud\":\"1.apps\","
     "\"sub\":\"110169484474386276334\",\"hd\":\"acme.example\","
     "\"email\":\"alice@acme.example\",\"email_verified\":\"true\","
     "\"iat\":1800000000,\"exp\":1800003600}",
     {.issuer = "https://accounts.google.com",
      .audience = "1.apps",
      .user_claim = "email",
      .namespace_claim = "hd"},
     "acme.example",
     "alice@acme.example"},
    {"Firebase, with tenants",
     "{\"iss\":\"https://securetoken.google.com/acme-1\",\"aud\":\"acme-1\","
     "\"sub\":\"uid1\",\"exp\":1800003600,\"firebase\":{\"identities\":{},"
     "\"sign_in_provider\":\"password\",\"tenant\":\"shop-x7k2p\"}}",
     {.issuer = "https://securetoken.google.com/acme-1",
      .audience = "acme-1",
      .namespace_claim = "firebase.tenant",
      .namespace_name = "acme"},
     "shop-x7k2p",
     "uid1"},
    {"Supabase",
     "{\"iss\":\"https://abc.supabase.co/auth/v1\",\"aud\":\"authenticated\","
     "\"sub\":\"123e4567\",\"exp\":1800003600,\"iat\":1800000000,"
     "\"role\":\"authenticated\",\"aal\":\"aal1\",\"phone\":\"\","
     "\"app_metadata\":{\"provider\":\"email\",\"tenant\":7}}",
     {.issuer = "https://abc.supabase.co/auth/v1",
      .audience = "authenticated",
      .namespace_claim = "app_metadata.tenant"},
     "7",
     "123e4567"},
    {"Clerk",
     "{\"azp\":\"https://app.example\",\"exp\":1800000060,\"fva\":[7,-1],"
     "\"iss\":\"https://clerk.app.example\",\"nbf\":1799999990,\"v\":2,"
     "\"o\":{\"id\":\"org_1\",\"rol\":\"admin\",\"per\":\"read\"},"
     "\"sid\":\"sess_1\",\"sub\":\"user_1\"}",
     {.issuer = "https://clerk.app.example",
      .namespace_claim = "o.id",
      .namespace_name = "personal"},
     "org_1",
     "user_1"},
    {"Logto",
     "{\"jti\":\"a\",\"sub\":\"k2x9\",\"exp\":1800003600,\"client_id\":\"c\","
     "\"scope\":\"read write\",\"iss\":\"https://acme.logto.app/oidc\","
     "\"aud\":\"https://api.acme.example\"}",
     {.issuer = "https://acme.logto.app/oidc",
      .audience = "https://api.acme.example",
      .ignore_scope = true,
      .namespace_name = "acme"},
     "acme",
     "k2x9"},
};

static void test_services(void **state)
{
    (void)state;
    for (size_t i = 0; i < countof(services); i++) {
        if (ask(services[i].payload, &services[i].rules) != TOKEN_OK) {
            fail_msg("%s: %s", services[i].what, said(sizeof why));
        }
        assert_string_equal(grant.namespace_name, services[i].namespace_name);
        assert_string_equal(grant.user, services[i].user);
        assert_int_equal(grant.scopes, TOKEN_SCOPE_ALL);
    }
}

/* --- scopes --------------------------------------------------------------- */

#define REFUSED UINT32_MAX

/* The scopes that a token's claims allow. `before` is the result of older
 * relays, which didn't know the services' own scopes. `now` must never allow
 * less, except if no word is one of ours. */
static const struct {
    const char *claims;
    uint32_t before;
    uint32_t now;
} scopes[] = {
    {"", TOKEN_SCOPE_ALL, TOKEN_SCOPE_ALL},
    {",\"scope\":\"session lead send presence claim read\"", TOKEN_SCOPE_ALL,
     TOKEN_SCOPE_ALL},
    {",\"scope\":\"lead read\"", TOKEN_SCOPE_LEAD | TOKEN_SCOPE_READ,
     TOKEN_SCOPE_LEAD | TOKEN_SCOPE_READ},
    /* Login services write these for clients without scopes. */
    {",\"scope\":\"\"", 0, TOKEN_SCOPE_ALL},
    {",\"scope\":\"  \"", 0, TOKEN_SCOPE_ALL},
    {",\"scope\":[]", REFUSED, TOKEN_SCOPE_ALL},
    {",\"scope\":[\"\"]", REFUSED, TOKEN_SCOPE_ALL},
    /* A mixture of our scopes and others: only ours count. */
    {",\"scope\":\"openid profile read\"", TOKEN_SCOPE_READ, TOKEN_SCOPE_READ},
    {",\"scope\":\"openid Lead read\"", TOKEN_SCOPE_READ, TOKEN_SCOPE_READ},
    {",\"scope\":\"baton:lead read\"", TOKEN_SCOPE_READ, TOKEN_SCOPE_READ},
    /* Misspelled scopes of ours must not allow everything. */
    {",\"scope\":\"READ\"", 0, 0},
    {",\"scope\":\"session,lead\"", 0, 0},
    {",\"scope\":\"openid baton:read\"", 0, 0},
    {",\"scope\":\"baton/read\"", 0, 0},
    {",\"scope\":\"read\\tlead\"", 0, 0},
    /* Only scopes of others. */
    {",\"scope\":\"openid profile email\"", 0, TOKEN_SCOPE_ALL},
    {",\"scope\":\"openid baton\"", 0, TOKEN_SCOPE_ALL},
    {",\"scope\":\"read:messages User.Read leads\"", 0, TOKEN_SCOPE_ALL},
    {",\"scope\":[\"openid\",\"profile\"]", REFUSED, TOKEN_SCOPE_ALL},
    {",\"scp\":[\"read\"]", TOKEN_SCOPE_ALL, TOKEN_SCOPE_ALL},
    {",\"scp\":\"read\"", TOKEN_SCOPE_ALL, TOKEN_SCOPE_ALL},
    /* A malformed scope is still refused, except for a list of others'
     * scopes. */
    {",\"scope\":[\"read\"]", REFUSED, REFUSED},
    {",\"scope\":[\"openid\",\"read\"]", REFUSED, REFUSED},
    {",\"scope\":[\"openid\",7]", REFUSED, REFUSED},
    {",\"scope\":null", REFUSED, REFUSED},
    {",\"scope\":7", REFUSED, REFUSED},
    {",\"scope\":{\"a\":1}", REFUSED, REFUSED},
};

static void test_shared_scope(void **state)
{
    (void)state;
    static const struct token_rules rules = {.namespace_name = "n"};
    for (size_t i = 0; i < countof(scopes); i++) {
        char payload[256];
        (void)snprintf(payload, sizeof payload,
                       "{\"sub\":\"a\",\"exp\":1800000001%s}",
                       scopes[i].claims);
        const uint32_t now =
            ask(payload, &rules) == TOKEN_OK ? grant.scopes : REFUSED;
        if (now != scopes[i].now) {
            fail_msg("%s: %x, not %x", payload, now, scopes[i].now);
        }
        if (now == REFUSED) {
            assert_string_equal(why.claim, "scope");
            assert_non_null(strstr(said(124), "ignore-scope"));
        }
        assert_true(now == scopes[i].before ||
                    (now == TOKEN_SCOPE_ALL &&
                     (scopes[i].before == 0 || scopes[i].before == REFUSED)));
    }
}

/* If Baton's own claim is present, or the claim that the relay's settings name,
 * only that one counts. */
static void test_own_scope(void **state)
{
    (void)state;
    static const struct {
        const char *claims;
        const char *scope_claim;
        uint32_t scopes;
    } rows[] = {
        {"\"baton_scope\":\"lead read\",\"scope\":\"openid send\"", NULL,
         TOKEN_SCOPE_LEAD | TOKEN_SCOPE_READ},
        {"\"baton_scope\":[\"lead\",\"read\"],\"scope\":[\"openid\"]", "",
         TOKEN_SCOPE_LEAD | TOKEN_SCOPE_READ},
        {"\"baton_scope\":\"baton:backend\"", NULL, TOKEN_SCOPE_BACKEND},
        {"\"baton_scope\":\"baton:backend baton:forget\"", NULL,
         TOKEN_SCOPE_BACKEND | TOKEN_SCOPE_FORGET},
        {"\"scope\":\"baton:handoff baton:demote baton:forget\"", NULL, 0},
        {"\"scope\":\"baton:backend\"", NULL, 0},
        {"\"roles\":[\"backend\"]", "roles", 0},
        {"\"baton_scope\":\"\"", NULL, 0},
        {"\"baton_scope\":[]", NULL, 0},
        {"\"baton_scope\":7", NULL, REFUSED},
        {"\"baton_scope\":null", NULL, REFUSED},
        {"\"baton_scope\":[\"lead\",7]", NULL, REFUSED},
        {"\"permissions\":[\"lead\",\"other\"],\"baton_scope\":\"send\"",
         "permissions", TOKEN_SCOPE_LEAD},
        {"\"permissions\":[],\"scope\":\"lead\"", "permissions", 0},
        {"\"scope\":\"openid\"", "permissions", REFUSED},
        {"\"scope\":\"openid profile\"", "scope", 0},
        {"\"scp\":[\"openid\",\"session\"]", "scp", TOKEN_SCOPE_SESSION},
    };
    for (size_t i = 0; i < countof(rows); i++) {
        char payload[256];
        const struct token_rules rules = {.namespace_name = "n",
                                          .scope_claim = rows[i].scope_claim};
        (void)snprintf(payload, sizeof payload,
                       "{\"sub\":\"a\",\"exp\":1800000001,%s}", rows[i].claims);
        const uint32_t now =
            ask(payload, &rules) == TOKEN_OK ? grant.scopes : REFUSED;
        if (now != rows[i].scopes) {
            fail_msg("%s: %x, not %x", payload, now, rows[i].scopes);
        }
    }
}

/* With ignore-scope, only Baton's own claim limits a token. */
static void test_ignored_scope(void **state)
{
    (void)state;
    static const struct token_rules rules = {.namespace_name = "n",
                                             .ignore_scope = true};
    for (size_t i = 0; i < countof(scopes) * 2; i++) {
        char payload[256];
        const bool limited = i % 2 == 1;
        (void)snprintf(
            payload, sizeof payload, "{\"sub\":\"a\",\"exp\":1800000001%s%s}",
            scopes[i / 2].claims, limited ? ",\"baton_scope\":\"read\"" : "");
        assert_int_equal(ask(payload, &rules), TOKEN_OK);
        assert_int_equal(grant.scopes,
                         limited ? TOKEN_SCOPE_READ : TOKEN_SCOPE_ALL);
    }
}

/* --- paths ---------------------------------------------------------------- */

static void test_paths(void **state)
{
    (void)state;
    static const struct {
        const char *path;
        const char *claims;
        const char *name; /* NULL: refused */
    } rows[] = {
        {"o.id", "\"o\":{\"id\":\"x\"}", "x"},
        {"a.b.c", "\"a\":{\"b\":{\"c\":12}}", "12"},
        {"o.id", "\"o\":{\"id\":\"x\"},\"o.id\":\"flat\"", "flat"},
        {"https://a.example/app.id", "\"https://a.example/app\":{\"id\":\"x\"}",
         "x"},
        {"r.my.app.id", "\"r\":{\"my\":{},\"my.app\":{\"id\":\"x\"}}", "x"},
        {"r.my.app.id", "\"r\":{\"my\":{\"app.id\":\"x\"},\"my.app\":{}}", "x"},
        /* a user without a tenant */
        {"o.id", "\"id\":\"x\"", "default"},
        {"o.id", "\"o\":{}", "default"},
        {"o.id", "\"o\":null", "default"},
        /* a path that doesn't fit the token */
        {"o.id", "\"o\":\"x\"", NULL},
        {"o.id", "\"o\":[{\"id\":\"x\"}]", NULL},
        {"o.id", "\"o\":{\"id\":{}}", NULL},
        {"o", "\"o\":{\"id\":\"x\"}", NULL},
    };
    for (size_t i = 0; i < countof(rows); i++) {
        char payload[256];
        const struct token_rules rules = {.namespace_name = "default",
                                          .namespace_claim = rows[i].path};
        (void)snprintf(payload, sizeof payload,
                       "{\"sub\":\"a\",\"exp\":1800000001,%s}", rows[i].claims);
        assert_int_equal(ask(payload, &rules),
                         rows[i].name != NULL ? TOKEN_OK : TOKEN_BAD_CLAIMS);
        assert_string_equal(rows[i].name != NULL ? grant.namespace_name
                                                 : why.claim,
                            rows[i].name != NULL ? rows[i].name : rows[i].path);
    }
    static const struct token_rules rules = {.namespace_name = "n",
                                             .user_claim = "user.email",
                                             .scope_claim =
                                                 "realm_access.roles"};
#define ROLES "{\"exp\":1800000001,\"realm_access\":{\"roles\":[\"lead\"]},"
    assert_int_equal(ask(ROLES "\"user\":{\"email\":\"a@b\"}}", &rules),
                     TOKEN_OK);
    assert_string_equal(grant.user, "a@b");
    assert_int_equal(grant.scopes, TOKEN_SCOPE_LEAD);
    assert_int_equal(
        ask(ROLES "\"user\":{\"email\":\"a@b\",\"email_verified\":false}}",
            &rules),
        TOKEN_BAD_CLAIMS);
    assert_string_equal(why.claim, "user.email_verified");
}

/* Only a backend's token may have Baton's claims in place of the service's. */
static void test_backend(void **state)
{
    (void)state;
    static const struct token_rules rules = {.issuer = "login",
                                             .namespace_name = "n",
                                             .user_claim = "oid",
                                             .namespace_claim = "tid"};
#define OWN     "{\"exp\":1800000001,\"sub\":\"a\",\"ns\":\"shop\","
#define BACKEND "\"baton_scope\":\"baton:backend\"}"
    assert_int_equal(ask(OWN "\"iss\":\"login\"," BACKEND, &rules), TOKEN_OK);
    assert_string_equal(grant.namespace_name, "shop");
    assert_string_equal(grant.user, "a");
    assert_int_equal(
        ask(OWN "\"iss\":\"login\",\"tid\":\"t\"," BACKEND, &rules), TOKEN_OK);
    assert_string_equal(grant.namespace_name, "t");
    assert_int_equal(ask(OWN BACKEND, &rules), TOKEN_WRONG_ISSUER);
    assert_int_equal(ask(OWN "\"iss\":\"login\"}", &rules), TOKEN_BAD_CLAIMS);
    assert_int_equal(ask(OWN "\"iss\":\"login\",\"oid\":1}", &rules), TOKEN_OK);
    assert_string_equal(grant.namespace_name, "n");
}

/* --- messages ------------------------------------------------------------- */

#define NAME "a name of 1 to 128 bytes without / and control characters"

static void test_refusals(void **state)
{
    (void)state;
    static const struct token_rules rules = {
        .audience = "relay", .issuer = "https://login", .leeway_s = 5};
    static const struct token_rules by_email = {.user_claim = "email",
                                                .namespace_name = "n"};
    static const struct {
        const char *payload;
        const struct token_rules *rules;
        const char *said;
    } rows[] = {
        {"{}", &rules,
         "the token lacks a claim, or has a wrong one: exp is missing, "
         "expected "
         "the time at which the token ends"},
        {"{\"exp\":\"1800000600\"}", &rules,
         "the token lacks a claim, or has a wrong one: exp is \"1800000600\", "
         "expected a number of seconds since 1970"},
        {"{\"exp\":1800000600000}", &rules,
         "the token lacks a claim, or has a wrong one: exp is 1800000600000, "
         "expected seconds since 1970, not milliseconds"},
        {"{\"exp\":1799999995.7}", &rules,
         "the token has expired: exp is 1799999995.7, expected more than "
         "1800000000, the time here"},
        {"{\"exp\":1800000600,\"nbf\":1800000006}", &rules,
         "the token isn't valid yet: compare the clocks: nbf is 1800000006, "
         "expected at most 1800000000, the time here"},
        {"{\"exp\":1800000600,\"iss\":\"http://login\"}", &rules,
         "the token is from another issuer: iss is \"http://login\", expected "
         "\"https://login\""},
        {"{\"exp\":1800000600}", &rules,
         "the token is from another issuer: iss is missing, expected "
         "\"https://login\""},
        {"{\"exp\":1800000600,\"iss\":\"login/\",\"aud\":[\"a\",\"b\"]}",
         &rules,
         "the token is for another audience: aud is [\"a\",\"b\"], expected "
         "\"relay\""},
        {"{\"exp\":1800000600,\"aud\":\"a\"}", &by_email,
         "the token is for another audience: aud is \"a\", expected none: the "
         "relay's audience isn't set"},
        {"{\"exp\":1800000600,\"sub\":\"a\"}", &by_email,
         "the token lacks a claim, or has a wrong one: email is missing, "
         "expected " NAME},
        {"{\"exp\":1800000600,\"email\":\"a/b\"}", &by_email,
         "the token lacks a claim, or has a wrong one: email is \"a/b\", "
         "expected " NAME},
        {"{\"exp\":1800000600,\"email\":\"a\\u200bb\"}", &by_email,
         "the token lacks a claim, or has a wrong one: email is \"a\u200bb\", "
         "expected a name without U+200B ZERO WIDTH SPACE at byte 2"},
        {"{\"exp\":1800000600,\"email\":\"a@b\",\"email_verified\":false}",
         &by_email,
         "the token lacks a claim, or has a wrong one: email_verified is "
         "false, "
         "expected true, as users are known by their email"},
    };
    for (size_t i = 0; i < countof(rows); i++) {
        assert_int_not_equal(ask(rows[i].payload, rows[i].rules), TOKEN_OK);
        assert_string_equal(said(TOKEN_WHY_BYTES), rows[i].said);
        assert_int_equal(why.personal,
                         strstr(rows[i].said, "email is \"") != NULL);
        /* Even the shortest message to a client names the token claim. */
        assert_non_null(strstr(said(124), why.claim));
    }
}

/* All spellings of a name are one user. */
static void test_names(void **state)
{
    (void)state;
    static const struct token_rules rules = {.namespace_name = "acme"};
    static const char *const payloads[] = {
        "{\"exp\":1800000600,\"sub\":\"caf\u00e9\",\"dev\":\"a b\"}",
        "{\"exp\":1800000600,\"sub\":\"cafe\\u0301 \",\"dev\":\"a\\u00a0b\"}",
        "{\"exp\":1800000600,\"sub\":\"\\ufeffcaf\u00e9\\n\",\"dev\":\" a b\","
        "\"ns\":\"acme\\t\"}",
    };
    for (size_t i = 0; i < countof(payloads); i++) {
        assert_int_equal(ask(payloads[i], &rules), TOKEN_OK);
        assert_string_equal(grant.namespace_name, "acme");
        assert_string_equal(grant.user, "caf\u00e9");
        assert_string_equal(grant.device, "a b");
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_services),  cmocka_unit_test(test_shared_scope),
        cmocka_unit_test(test_own_scope), cmocka_unit_test(test_refusals),
        cmocka_unit_test(test_names),     cmocka_unit_test(test_ignored_scope),
        cmocka_unit_test(test_paths),     cmocka_unit_test(test_backend),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
