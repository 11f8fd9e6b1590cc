/* token_cache.c - remembers the backends' tokens that were verified in the
 * current second. token_cache.h says why that is safe. */
#include "relay/token/token_cache.h"

#include <stdlib.h>
#include <string.h>

#include <xxhash.h>

#include "relay/token/token_revoked.h"

struct token_cache_entry {
    struct token_grant grant;
    size_t token_n;
    uint8_t token[];
};

void token_cache_clear(struct token_cache *cache)
{
    while (cache->n > 0) {
        free(cache->known[--cache->n]);
    }
}

/* Bytes are compared only if the hashes are equal. So the time of a search
 * reveals nothing about the beginning of another client's token. */
static const struct token_cache_entry *find(const struct token_cache *cache,
                                            struct bytes token, uint64_t hash)
{
    for (uint32_t i = 0; i < cache->n; i++) {
        const struct token_cache_entry *known = cache->known[i];
        if (cache->hashes[i] == hash && known->token_n == token.n &&
            memcmp(known->token, token.data, token.n) == 0) {
            return known;
        }
    }
    return NULL;
}

/* Caches a verified token with its grant (its names and permissions), unless
 * the cache is full. */
static void keep(struct token_cache *cache, struct bytes token, uint64_t hash,
                 const struct token_grant *grant)
{
    struct token_cache_entry *known =
        cache->n < TOKEN_CACHE_MAX ? malloc(sizeof *known + token.n) : NULL;
    if (known != NULL) {
        /* Each request looks up revocations by hashes of the user's and
         * device's names, so those are cached too. The call needs no device
         * beyond the token's own (""), and no leeway (0). */
        const struct token_stamp stamp = token_stamp_of(grant, "", 0);
        known->grant = *grant;
        known->grant.user_digest = stamp.user;
        known->grant.device_digest = stamp.device;
        known->token_n = token.n;
        memcpy(known->token, token.data, token.n);
        cache->hashes[cache->n] = hash;
        cache->known[cache->n++] = known;
    }
}

enum token_verdict token_cache_verify(struct token_cache *cache,
                                      const struct token_question *question,
                                      struct token_grant *out,
                                      struct token_refusal *why)
{
    /* The verdict also depends on a page's Origin, and on whether the client
     * offers to prove a device key. Entries store neither, so such requests
     * bypass the cache. */
    if (question->origin != NULL || question->proves) {
        return token_verify(question, out, why);
    }
    if (cache->now_s != question->now_s || cache->keys != question->keys ||
        cache->rules != question->rules) {
        token_cache_clear(cache);
        cache->now_s = question->now_s;
        cache->keys = question->keys;
        cache->rules = question->rules;
    }
    const struct bytes token = question->token;
    const uint64_t hash = XXH3_64bits(token.data, token.n);
    const struct token_cache_entry *known = find(cache, token, hash);
    if (known != NULL) {
        *out = known->grant;
        return TOKEN_OK;
    }
    const enum token_verdict verdict = token_verify(question, out, why);
    if (verdict == TOKEN_OK) {
        keep(cache, token, hash, out);
    }
    return verdict;
}
