#include "relay/token/token_memo.h"

#include <stdlib.h>
#include <string.h>

#include <xxhash.h>

#include "relay/token/token_revoked.h"

struct token_known {
    struct token_grant grant;
    size_t token_n;
    uint8_t token[];
};

void token_memo_clear(struct token_memo *memo)
{
    while (memo->n > 0) {
        free(memo->known[--memo->n]);
    }
}

/* Only equal hashes lead to a comparison of bytes, so its time tells a sender
 * nothing about the beginning of another's token. */
static const struct token_known *find(const struct token_memo *memo,
                                      struct bytes token, uint64_t hash)
{
    for (uint32_t i = 0; i < memo->n; i++) {
        const struct token_known *known = memo->known[i];
        if (memo->hashes[i] == hash && known->token_n == token.n &&
            memcmp(known->token, token.data, token.n) == 0) {
            return known;
        }
    }
    return NULL;
}

static void keep(struct token_memo *memo, struct bytes token, uint64_t hash,
                 const struct token_grant *grant)
{
    struct token_known *known =
        memo->n < TOKEN_MEMO_MAX ? malloc(sizeof *known + token.n) : NULL;
    if (known != NULL) {
        const struct token_stamp stamp = token_stamp_of(grant, "", 0);
        known->grant = *grant;
        known->grant.user_digest = stamp.user;
        known->grant.device_digest = stamp.device;
        known->token_n = token.n;
        memcpy(known->token, token.data, token.n);
        memo->hashes[memo->n] = hash;
        memo->known[memo->n++] = known;
    }
}

enum token_verdict token_memo_verify(struct token_memo *memo,
                                     const struct token_question *question,
                                     struct token_grant *out,
                                     struct token_refusal *why)
{
    if (question->origin != NULL || question->proves) {
        return token_verify(question, out, why);
    }
    if (memo->now_s != question->now_s || memo->keys != question->keys ||
        memo->rules != question->rules) {
        token_memo_clear(memo);
        memo->now_s = question->now_s;
        memo->keys = question->keys;
        memo->rules = question->rules;
    }
    const struct bytes token = question->token;
    const uint64_t hash = XXH3_64bits(token.data, token.n);
    const struct token_known *known = find(memo, token, hash);
    if (known != NULL) {
        *out = known->grant;
        return TOKEN_OK;
    }
    const enum token_verdict verdict = token_verify(question, out, why);
    if (verdict == TOKEN_OK) {
        keep(memo, token, hash, out);
    }
    return verdict;
}
