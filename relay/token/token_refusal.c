/* token_refusal.c - records why a token was refused, and turns that into a
 * sentence for the client and the log. The token's own text is made printable,
 * since any stranger can send one. token.h tells the story. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "relay/token/token_claims.h"
#include "util/text/utf8.h"

static void show(const char *text, char *out, size_t bytes)
{
    utf8_show((struct bytes){(const uint8_t *)text, strlen(text)}, out, bytes);
}

enum token_verdict token_refuse(struct token_refusal *why,
                                enum token_verdict verdict, const char *claim,
                                const json_t *found, const char *expected)
{
    ASSERT(verdict != TOKEN_OK);
    *why = (struct token_refusal){.verdict = verdict};
    char *value = found != NULL
                      ? json_dumps(found, JSON_ENCODE_ANY | JSON_COMPACT)
                      : NULL;
    show(claim, why->claim, sizeof why->claim);
    show(expected, why->expected, sizeof why->expected);
    if (found != NULL) {
        show(value != NULL ? value : "(unknown)", why->found,
             sizeof why->found);
    }
    free(value);
    return verdict;
}

bool token_is_forbidden(enum token_verdict verdict)
{
    return verdict == TOKEN_WRONG_ORIGIN || verdict == TOKEN_RESERVED ||
           verdict == TOKEN_BACKENDS_ONLY;
}

const char *token_verdict_text(enum token_verdict verdict)
{
    switch (verdict) {
    case TOKEN_OK:
        return "the token is good";
    case TOKEN_EXPIRED:
        return "the token has expired";
    case TOKEN_NOT_YET:
        return "the token isn't valid yet: compare the clocks";
    case TOKEN_MALFORMED:
        return "the token is malformed, or of a kind that isn't accepted here";
    case TOKEN_BAD_SIGNATURE:
        return "the token's signature isn't that of its key";
    case TOKEN_UNKNOWN_KEY:
        return "the token's key isn't known here";
    case TOKEN_WRONG_AUDIENCE:
        return "the token is for another audience";
    case TOKEN_WRONG_ISSUER:
        return "the token is from another issuer";
    case TOKEN_WRONG_ORIGIN:
        return "the token is for pages of another origin";
    case TOKEN_REVOKED:
        return "the token was revoked";
    case TOKEN_TOO_LONG:
        return "the token is too long";
    case TOKEN_UNPROVEN:
        return "the token is bound to a device's key";
    case TOKEN_RESERVED:
        return "the token's namespace is the relays' own";
    case TOKEN_BACKENDS_ONLY:
        return "the token's namespace is only for backends";
    case TOKEN_BAD_CLAIMS:
        break;
    }
    return "the token lacks a claim, or has a wrong one";
}

void token_refusal_text(const struct token_refusal *why, char *out,
                        size_t bytes)
{
    char detail[TOKEN_WHY_BYTES] = "";
    char all[TOKEN_WHY_BYTES + 128];
    const char *verdict = token_verdict_text(why->verdict);
    if (why->claim[0] != '\0' && why->found[0] != '\0') {
        (void)snprintf(detail, sizeof detail, "%s is %s, expected %s",
                       why->claim, why->found, why->expected);
    } else if (why->claim[0] != '\0') {
        (void)snprintf(detail, sizeof detail, "%s is missing, expected %s",
                       why->claim, why->expected);
    } else {
        (void)snprintf(detail, sizeof detail, "expected %s", why->expected);
    }
    (void)snprintf(all, sizeof all, "%s: %s", verdict, detail);
    /* If the whole sentence doesn't fit, the detail is the more useful part. */
    show(strlen(all) < bytes ? all : detail, out, bytes);
}
