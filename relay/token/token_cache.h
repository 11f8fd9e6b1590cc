/* token_cache.h - verifies a repeated token only once a second. An app's
 * backend sends the same token with each request, and its signature would cost
 * more than all the rest of that request.
 *
 * token_verify() depends only on its input, whose time is in whole seconds. The
 * cache keeps the valid tokens for one such second, one set of keys and one set
 * of rules. So its answers equal token_verify()'s, even at a token's expiry. It
 * caches no verdict about revocations, only the digests by which those are
 * looked up.
 *
 * A zeroed cache is empty. It copies the tokens that it keeps. */
#ifndef RELAY_TOKEN_TOKEN_CACHE_H
#define RELAY_TOKEN_TOKEN_CACHE_H

#include "relay/token/token.h"

/* Few enough to search them all. Further tokens are verified each time. */
#define TOKEN_CACHE_MAX 64

struct token_cache {
    const struct token_keys *keys;
    const struct token_rules *rules;
    int64_t now_s;
    uint32_t n;
    uint64_t hashes[TOKEN_CACHE_MAX];
    struct token_cache_entry *known[TOKEN_CACHE_MAX];
};

/* Like token_verify(). A page's token (question->origin) is never kept. */
MUST_USE enum token_verdict
token_cache_verify(struct token_cache *cache,
                   const struct token_question *question,
                   struct token_grant *out, struct token_refusal *why);
/* The cache knows keys and rules by their addresses. So clear it when either
 * are changed or freed. */
void token_cache_clear(struct token_cache *cache);

#endif
