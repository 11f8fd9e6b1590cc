/* Derives secrets and tab names from a session's key (session_secret.h). */
#include "relay/api/sessions/session_secret.h"

#include <stdio.h>
#include <string.h>

#include <openssl/crypto.h>
#include <openssl/sha.h>

#include "util/text/digits.h"

/* So much of the secret's hash is in a plain session's tab name. */
#define TAB_HASH_BYTES 12

static_assert(SECRET_HASH_BYTES == SHA256_DIGEST_LENGTH, "a secret is a hash");

void key_cluster_secret(struct session_key key, const struct backend_job *job,
                        uint8_t out[SECRET_HASH_BYTES])
{
    char text[REQUEST_HANDLE_BYTES + NAME_BYTES_MAX + 1];
    if (key_is_plain(&key)) {
        memcpy(out, key.secret, sizeof key.secret);
        return;
    }
    key.id = 0;
    request_handle(&key, text);
    const size_t n = strlen(text);
    (void)snprintf(text + n, sizeof text - n, "/%s", job->namespace_name);
    (void)SHA256((const uint8_t *)text, strlen(text), out);
}

void key_tab_name(struct session_key key, const struct backend_job *job,
                  char out[NAME_BYTES_MAX + 1])
{
    const char *given = job->request.tab;
    uint8_t secret[SECRET_HASH_BYTES];
    uint8_t hash[SHA256_DIGEST_LENGTH];
    char hex[2 * TAB_HASH_BYTES + 1];
    key_cluster_secret(key, job, secret);
    (void)SHA256(secret, BATON_SECRET_BYTES, hash);
    hex_write(hex, hash, TAB_HASH_BYTES);
    if (key_is_plain(&key)) {
        (void)snprintf(out, NAME_BYTES_MAX + 1, PLAIN_TAB_PREFIX "%u-%s",
                       key.ttl_ms, hex);
    } else if (given[0] != 0 && (key.traits & TRAIT_SLOT) == 0) {
        memcpy(out, given, NAME_BYTES_MAX + 1);
    } else {
        (void)snprintf(out, NAME_BYTES_MAX + 1, "%.*s#%.*s",
                       NAME_BYTES_MAX - TAB_SUFFIX_BYTES,
                       given[0] != 0 ? given : DEFAULT_TAB,
                       TAB_SUFFIX_BYTES - 1, hex);
    }
}

bool key_matches_record(struct session_key key, const struct backend_job *job,
                        const struct http_session *s)
{
    return s != NULL && http_session_is_verified(s) &&
           s->key.traits == key.traits && s->key.ttl_ms == key.ttl_ms &&
           CRYPTO_memcmp(s->key.secret, key.secret, BATON_SECRET_BYTES) == 0 &&
           strcmp(s->namespace_name, job->namespace_name) == 0;
}
