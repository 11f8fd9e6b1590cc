/* token_claims.c - checks the claims of a token whose signature is valid, and
 * fills its grant (token_claims_read(), at the end). token_claims.h lists the
 * claims and their rules. */
#include "relay/token/token_claims.h"

#include <stdio.h>
#include <string.h>

#include "domain/canon.h"
#include "domain/placement.h"
#include "domain/room.h"
#include "host/settings/settings.h"
#include "proto/codec.h"
#include "relay/common/json_scan.h"
#include "relay/common/origin.h"

/* end of the year 9999; a later time is in milliseconds by mistake */
#define TIME_S_MAX 253402300799

#define OWN_SCOPE  "baton_scope"
#define OWN_ORIGIN "baton_origin"

static bool is_given(const char *rule)
{
    return rule != NULL && rule[0] != '\0';
}

/* Returns the claim with this name or path. NULL: it's missing. If the path
 * can't lead through one of the token's values, *out_blocker is that value.
 * NOLINTNEXTLINE(misc-no-recursion): each level shortens the path. */
static const json_t *find_in(const json_t *object, const char *path,
                             const json_t **out_blocker)
{
    const json_t *found = json_object_get(object, path);
    /* Names may have dots, so the longest name goes first: for a.b.c, that is
     * "a.b.c", then c in "a.b", then b.c in "a". */
    for (size_t n = strlen(path); found == NULL && n-- > 0;) {
        /* Other tools write paths as a[0] or a/b. Those aren't followed, but
         * they set *out_blocker, so that the mistake shows. */
        const json_t *inner = strchr(".[/", path[n]) != NULL
                                  ? json_object_getn(object, path, n)
                                  : NULL;
        if (path[n] == '.' && json_is_object(inner)) {
            found = find_in(inner, path + n + 1, out_blocker);
        } else if (inner != NULL && !json_is_null(inner)) {
            *out_blocker = inner;
        }
    }
    return found;
}

static const json_t *find(const json_t *claims, const char *path)
{
    const json_t *blocker = NULL;
    return find_in(claims, path, &blocker);
}

/* True if the token simply doesn't have the claim. It is false if the path runs
 * into a value that it can't enter: a default would then hide the wrong
 * setting, and put all tenants into one namespace. */
static bool lacks(const json_t *claims, const char *path)
{
    const json_t *blocker = NULL;
    return find_in(claims, path, &blocker) == NULL && blocker == NULL;
}

/* --- times ---------------------------------------------------------------- */

/* Reads a time in Unix seconds, without its fraction. If the claim is missing,
 * *out stays unchanged. */
static bool read_time(const json_t *claims, const char *name, int64_t *out,
                      struct token_refusal *why)
{
    const json_t *value = json_object_get(claims, name);
    double time = json_number_value(value);
    if (value == NULL) {
        return true;
    }
    if (!json_is_number(value) || !(time >= 0 && time <= TIME_S_MAX)) {
        (void)token_refuse(why, TOKEN_BAD_CLAIMS, name, value,
                           time > TIME_S_MAX
                               ? "seconds since 1970, not milliseconds"
                               : "a number of seconds since 1970");
        return false;
    }
    *out = (int64_t)time;
    return true;
}

static enum token_verdict refuse_time(const json_t *claims, const char *name,
                                      enum token_verdict verdict, int64_t now_s,
                                      struct token_refusal *why)
{
    char expected[TOKEN_FOUND_BYTES];
    (void)snprintf(expected, sizeof expected, "%s %lld, the time here",
                   verdict == TOKEN_EXPIRED ? "more than" : "at most",
                   (long long)now_s);
    return token_refuse(why, verdict, name, json_object_get(claims, name),
                        expected);
}

static enum token_verdict check_times(const json_t *claims, uint32_t leeway_s,
                                      int64_t now_s, struct token_grant *grant,
                                      struct token_refusal *why)
{
    int64_t expires = -1;
    int64_t not_before = 0;
    int64_t issued = 0;
    if (!read_time(claims, "exp", &expires, why) ||
        !read_time(claims, "nbf", &not_before, why) ||
        !read_time(claims, "iat", &issued, why)) {
        return TOKEN_BAD_CLAIMS;
    }
    if (expires < 0) {
        return token_refuse(why, TOKEN_BAD_CLAIMS, "exp", NULL,
                            "the time at which the token ends");
    }
    grant->expires_at = expires + leeway_s;
    /* Revocations compare this time. nbf replaces a missing iat; without both,
     * the time is 0. */
    const json_t *start = json_object_get(claims, issued != 0 ? "iat" : "nbf");
    grant->issued_ms = (uint64_t)(json_number_value(start) * 1000);
    if (now_s >= grant->expires_at) {
        return refuse_time(claims, "exp", TOKEN_EXPIRED, now_s, why);
    }
    if (now_s + leeway_s < not_before) {
        return refuse_time(claims, "nbf", TOKEN_NOT_YET, now_s, why);
    }
    return now_s + leeway_s < issued
               ? refuse_time(claims, "iat", TOKEN_NOT_YET, now_s, why)
               : TOKEN_OK;
}

/* --- issuer and audience -------------------------------------------------- */

static bool is_text(const json_t *value, const char *text)
{
    return json_is_string(value) && strcmp(json_string_value(value), text) == 0;
}

/* Removes https:// and a slash at the end. Services spell their issuer with or
 * without these; Google does both. */
static struct bytes plain_issuer(const char *text)
{
    static const char scheme[] = "https://";
    if (strncmp(text, scheme, sizeof scheme - 1) == 0) {
        text += sizeof scheme - 1;
    }
    size_t n = strlen(text);
    return (struct bytes){(const uint8_t *)text,
                          n - (n > 0 && text[n - 1] == '/')};
}

static bool is_issuer(const json_t *value, const char *issuer)
{
    if (!json_is_string(value)) {
        return false;
    }
    const struct bytes a = plain_issuer(json_string_value(value));
    const struct bytes b = plain_issuer(issuer);
    return a.n == b.n && memcmp(a.data, b.data, a.n) == 0;
}

/* `aud` is a string or a list of strings (RFC 7519, 4.1.3). If the relay has no
 * audience set (`us`), the token must name none. */
static bool is_for_us(const json_t *audience, const char *us)
{
    if (!is_given(us)) {
        return audience == NULL || json_is_null(audience) ||
               (json_is_array(audience) && json_array_size(audience) == 0);
    }
    size_t i = 0;
    const json_t *item = NULL;
    json_array_foreach(audience, i, item)
    {
        if (is_text(item, us)) {
            return true;
        }
    }
    return is_text(audience, us);
}

static enum token_verdict check_parties(const json_t *claims,
                                        const struct token_rules *rules,
                                        struct token_refusal *why)
{
    char expected[2 * TOKEN_FOUND_BYTES];
    const json_t *issuer = json_object_get(claims, "iss");
    const json_t *audience = json_object_get(claims, "aud");
    if (is_given(rules->issuer) && !is_issuer(issuer, rules->issuer)) {
        (void)snprintf(expected, sizeof expected, "\"%s\"", rules->issuer);
        return token_refuse(why, TOKEN_WRONG_ISSUER, "iss", issuer, expected);
    }
    if (is_for_us(audience, rules->audience)) {
        return TOKEN_OK;
    }
    if (is_given(rules->audience)) {
        (void)snprintf(expected, sizeof expected, "\"%s\"", rules->audience);
    } else {
        (void)snprintf(expected, sizeof expected,
                       "none: the relay's audience isn't set");
    }
    return token_refuse(why, TOKEN_WRONG_AUDIENCE, "aud", audience, expected);
}

/* --- names ---------------------------------------------------------------- */

/* Reads a claim with a name or an integer id, and writes its canonical
 * spelling. */
static bool read_name(const json_t *claims, const char *claim,
                      char out[NAME_BYTES_MAX + 1], struct token_refusal *why)
{
    char digits[JSON_DIGITS_BYTES];
    const json_t *value = find(claims, claim);
    const struct bytes name = json_scan_id(value, digits);
    struct canon_fault error = {0};
    /* A canon_buffer is an output buffer; it is unrelated to Baton's rooms. */
    const struct canon_buffer buffer = {(uint8_t *)out, NAME_BYTES_MAX + 1};
    const struct bytes canonical =
        name.data == NULL ? name : canon_name(name, buffer, &error);
    if (canonical.data == NULL) {
        char has[CANON_FAULT_BYTES];
        char expected[CANON_FAULT_BYTES + 16];
        /* The error names the offending character, unless there is none or the
         * general sentence already has it. */
        const bool seen =
            canon_fault_text(error, has, sizeof has) == 0 || error.point == '/';
        (void)snprintf(expected, sizeof expected, "a name without %s", has);
        (void)token_refuse(why, TOKEN_BAD_CLAIMS, claim, value,
                           seen ? "a name of 1 to 128 bytes without / and "
                                  "control characters"
                                : expected);
        why->personal = value != NULL;
        return false;
    }
    memmove(out, canonical.data, canonical.n);
    out[canonical.n] = '\0';
    return true;
}

/* A user's name is also the name of a group. A user named like a room's group
 * would be in that room without having any right to it. */
static bool check_no_room(const json_t *claims, const char *claim,
                          const char *user, struct token_refusal *why)
{
    if (room_of_group(user) == NULL) {
        return true;
    }
    (void)token_refuse(why, TOKEN_BAD_CLAIMS, claim, find(claims, claim),
                       "a name that doesn't begin with " ROOM_GROUP_PREFIX);
    why->personal = true;
    return false;
}

/* If users are named by their email address, refuses a token that marks the
 * address as unverified. Anyone could have signed up with another person's
 * address. */
static bool check_verified(const json_t *claims, const char *user_claim,
                           struct token_refusal *why)
{
    char claim[SETTINGS_PATH_BYTES + sizeof "_verified"];
    const char *dot = strrchr(user_claim, '.');
    if (strcmp(dot != NULL ? dot + 1 : user_claim, "email") != 0) {
        return true;
    }
    (void)snprintf(claim, sizeof claim, "%s_verified", user_claim);
    const json_t *verified = find(claims, claim);
    if (verified == NULL || json_is_true(verified) ||
        is_text(verified, "true")) {
        return true;
    }
    (void)token_refuse(why, TOKEN_BAD_CLAIMS, claim, verified,
                       "true, as users are known by their email");
    return false;
}

/* Returns the name of the claim to read: `setting` if the operator has set it,
 * and otherwise the default, `own`. A token with only a backend's permissions
 * may still use the default, since such tokens don't come from the login
 * service. */
static const char *choose_claim(const json_t *claims,
                                const struct token_grant *grant,
                                const char *setting, const char *own)
{
    const bool backend =
        (grant->scopes & ~(uint32_t)TOKEN_SCOPE_OPERATE) == TOKEN_SCOPE_BACKEND;
    return !is_given(setting) ||
                   (backend && lacks(claims, setting) && !lacks(claims, own))
               ? own
               : setting;
}

/* Reads the namespace, user and device. The grant must already have its
 * scopes. */
static bool read_names(const json_t *claims, const struct token_rules *rules,
                       struct token_grant *grant, struct token_refusal *why)
{
    const char *user = choose_claim(claims, grant, rules->user_claim, "sub");
    const char *namespace_claim =
        choose_claim(claims, grant, rules->namespace_claim, "ns");
    grant->by_default_namespace =
        is_given(rules->namespace_name) && lacks(claims, namespace_claim);
    if (grant->by_default_namespace) {
        size_t n = strlen(rules->namespace_name);
        ASSERT(n <= NAME_BYTES_MAX);
        memcpy(grant->namespace_name, rules->namespace_name, n + 1);
    } else if (!read_name(claims, namespace_claim, grant->namespace_name,
                          why)) {
        return false;
    }
    if (!check_verified(claims, user, why)) {
        return false;
    }
    return read_name(claims, user, grant->user, why) &&
           check_no_room(claims, user, grant->user, why) &&
           (json_object_get(claims, "dev") == NULL ||
            read_name(claims, "dev", grant->device, why));
}

static bool is_for_backends(const struct token_rules *rules, const char *name)
{
    for (uint32_t i = 0; i < rules->backend_namespaces_n; i++) {
        if (strcmp(rules->backend_namespaces[i], name) == 0) {
            return true;
        }
    }
    return false;
}

/* A page in one of Baton's own namespaces could pose as a relay, or end other
 * tenants' reservations. In a backend namespace, it could take the lock of a
 * job with its user's name. Every token passes here, whatever it is used for.
 */
static enum token_verdict check_namespace(const json_t *claims,
                                          const struct token_rules *rules,
                                          const struct token_grant *grant,
                                          struct token_refusal *why)
{
    const char *claim =
        choose_claim(claims, grant, rules->namespace_claim, "ns");
    if (namespace_is_reserved(codec_text(grant->namespace_name))) {
        return token_refuse(why, TOKEN_RESERVED, claim, find(claims, claim),
                            "a namespace of your app");
    }
    if ((grant->scopes & TOKEN_SCOPE_BACKEND) == 0 &&
        is_for_backends(rules, grant->namespace_name)) {
        return token_refuse(
            why, TOKEN_BACKENDS_ONLY, claim, find(claims, claim),
            "a namespace outside the relay's backend-namespaces");
    }
    return TOKEN_OK;
}

/* --- scope ---------------------------------------------------------------- */

/* The word at index i stands for the bit 1 << i of enum token_scope. */
static const char *const scope_words[] = {
    "session",          "lead",          "send",
    "presence",         "claim",         "read",
    TOKEN_BACKEND_WORD, "baton:handoff", "baton:demote",
    "baton:forget"};

uint32_t token_scope_find(const char *word, size_t n)
{
    for (size_t i = 0; i < countof(scope_words); i++) {
        if (strlen(scope_words[i]) == n &&
            memcmp(scope_words[i], word, n) == 0) {
            return 1u << i;
        }
    }
    return 0;
}

const char *token_scope_name(enum token_scope scope)
{
    size_t i = 0;
    while (scope != 1u << i) {
        i++;
        ASSERT(i < countof(scope_words));
    }
    return scope_words[i];
}

/* The words of a scope claim. */
struct claim_words {
    uint32_t ours; /* bits of enum token_scope */
    bool meant;    /* a word is ours, or was meant to be */
};

/* True for words such as "Lead", "session,lead" or "baton:lead", which are
 * Baton's scopes in another spelling. Their author wanted to limit the token,
 * so read_shared_scope() must not grant its default of all scopes. */
static bool resembles_scope(const char *word, size_t n)
{
    bool any = false;
    for (size_t at = 0; at < n; at++) {
        char part[16];
        size_t part_n = 0;
        for (; at < n; at++) {
            const char c = (char)(word[at] | 0x20); /* in lower case */
            if (c < 'a' || c > 'z' || part_n == sizeof part) {
                break;
            }
            part[part_n++] = c;
        }
        const bool ours = token_scope_find(part, part_n) != 0;
        if (part_n > 0 && !ours &&
            (part_n != 5 || memcmp(part, "baton", 5) != 0)) {
            return false;
        }
        any = any || ours;
    }
    return any;
}

/* Words are separated by blanks (RFC 8693, 4.2). */
static void add_words(const char *text, struct claim_words *words)
{
    while (*text != '\0') {
        size_t n = strcspn(text, " ");
        const uint32_t scope = token_scope_find(text, n);
        words->ours |= scope;
        words->meant = words->meant || scope != 0 || resembles_scope(text, n);
        text += n + (text[n] == ' ');
    }
}

/* Reads a string or a list of strings. False: neither. */
static bool read_words(const json_t *value, struct claim_words *out)
{
    size_t i = 0;
    const json_t *item = NULL;
    *out = (struct claim_words){.ours = 0};
    if (json_is_string(value)) {
        add_words(json_string_value(value), out);
        return true;
    }
    json_array_foreach(value, i, item)
    {
        if (!json_is_string(item)) {
            return false;
        }
        add_words(json_string_value(item), out);
    }
    return json_is_array(value);
}

/* Reads `scope`, which other services use for words of their own ("openid
 * profile") or leave empty. Without a word of Baton's it grants everything, as
 * does a missing scope. A JSON array with such a word is refused, as older
 * relays refuse it. */
static bool read_shared_scope(const json_t *value, uint32_t *out)
{
    struct claim_words words;
    if (value == NULL) {
        *out = TOKEN_SCOPE_ALL;
        return true;
    }
    if (!read_words(value, &words) || (json_is_array(value) && words.meant)) {
        return false;
    }
    *out = words.meant ? words.ours & TOKEN_SCOPE_ALL : TOKEN_SCOPE_ALL;
    return true;
}

/* Reads the permissions from the claim that the operator has named, else from
 * baton_scope if the token has it, else from the standard claim `scope`. */
static bool read_scopes(const json_t *claims, const struct token_rules *rules,
                        struct token_grant *grant, struct token_refusal *why)
{
    const bool set = is_given(rules->scope_claim);
    const char *own = set ? rules->scope_claim : OWN_SCOPE;
    const json_t *value = find(claims, own);
    if (set || value != NULL) {
        struct claim_words words;
        if (read_words(value, &words)) {
            grant->scopes = words.ours;
            return true;
        }
        (void)token_refuse(why, TOKEN_BAD_CLAIMS, own, value,
                           "some of session lead send presence claim read");
        return false;
    }
    value = rules->ignore_scope ? NULL : json_object_get(claims, "scope");
    if (read_shared_scope(value, &grant->scopes)) {
        grant->by_shared_scope = grant->scopes != TOKEN_SCOPE_ALL;
        return true;
    }
    (void)token_refuse(why, TOKEN_BAD_CLAIMS, "scope", value,
                       "text, the claim " OWN_SCOPE
                       ", or the relay's setting ignore-scope");
    return false;
}

/* --- origin --------------------------------------------------------------- */

/* Sets *found if one of the patterns, which blanks or commas separate, matches
 * `origin`. Returns false if a pattern is invalid. */
static bool match_patterns(const char *text, const char *origin, bool *found)
{
    for (text += strspn(text, " ,"); *text != '\0';
         text += strspn(text, " ,")) {
        char canonical[ORIGIN_BYTES];
        const struct bytes pattern = {(const uint8_t *)text,
                                      strcspn(text, " ,")};
        if (!origin_canonical(pattern, canonical)) {
            return false;
        }
        *found = *found || (origin != NULL && origin_matches(pattern, origin));
        text += pattern.n;
    }
    return true;
}

/* Checks the claim baton_origin. A client without an Origin passes: it is no
 * browser, and could send any Origin. */
static enum token_verdict check_origin(const json_t *claims, const char *origin,
                                       struct token_refusal *why)
{
    const json_t *value = json_object_get(claims, OWN_ORIGIN);
    bool found = value == NULL || origin == NULL;
    bool good = value == NULL || json_is_array(value) ||
                (json_is_string(value) &&
                 match_patterns(json_string_value(value), origin, &found));
    for (size_t i = 0; good && i < json_array_size(value); i++) {
        const char *text = json_string_value(json_array_get(value, i));
        good = text != NULL && match_patterns(text, origin, &found);
    }
    if (!good) {
        return token_refuse(why, TOKEN_BAD_CLAIMS, OWN_ORIGIN, value,
                            "origins such as https://app.example");
    }
    return found ? TOKEN_OK
                 : token_refuse(why, TOKEN_WRONG_ORIGIN, OWN_ORIGIN, value,
                                origin);
}

/* --- all claims ----------------------------------------------------------- */

enum token_verdict token_claims_read(const json_t *claims,
                                     const struct token_question *question,
                                     struct token_grant *grant,
                                     struct token_refusal *why)
{
    const struct token_rules *rules = question->rules;
    enum token_verdict verdict =
        check_times(claims, rules->leeway_s, question->now_s, grant, why);
    if (verdict == TOKEN_OK) {
        verdict = check_parties(claims, rules, why);
    }
    if (verdict != TOKEN_OK) {
        return verdict;
    }
    if (!read_scopes(claims, rules, grant, why) ||
        !read_names(claims, rules, grant, why)) {
        return TOKEN_BAD_CLAIMS;
    }
    verdict = check_namespace(claims, rules, grant, why);
    return verdict == TOKEN_OK ? check_origin(claims, question->origin, why)
                               : verdict;
}
