#include "client/slot_names.h"

#include <openssl/sha.h>
#include <stdio.h>
#include <string.h>

#include "client/names.h"
#include "proto/codec.h"
#include "proto/text/utf8.h"

#define GROUP_PREFIX "#slot-"
#define HASH_BYTES   16
/* A relay takes 128 bytes, with the number: "/255". */
#define POOL_BYTES_MAX (NAME_BYTES_MAX - 4)

_Static_assert(sizeof GROUP_PREFIX + 2 * (size_t)HASH_BYTES ==
                   BATON_SLOT_GROUP_BYTES,
               "the prefix, the hash in hex, and a NUL");

static bool is_name(const char *given)
{
    char kept[NAME_BYTES_MAX + 1];
    if (!names_keep(given, kept)) {
        return false;
    }
    names_form(given != NULL ? given : "", kept);
    return utf8_is_name(codec_text(kept), NAME_BYTES_MAX);
}

const char *slot_names_fault(const struct baton_pool *pool)
{
    if (!is_name(pool->namespace_name) || !is_name(pool->group)) {
        return "a pool's namespace and group must be 1 to 128 bytes of UTF-8 "
               "without control characters or /";
    }
    if (pool->name != NULL &&
        (pool->name[0] == '\0' ||
         !utf8_is_text(codec_text(pool->name), POOL_BYTES_MAX))) {
        return "a pool's name must be 1 to 124 bytes of UTF-8 without control "
               "characters";
    }
    return NULL;
}

bool slot_names_is_group(const char *group)
{
    return strncmp(group, GROUP_PREFIX, strlen(GROUP_PREFIX)) == 0 &&
           strlen(group) == BATON_SLOT_GROUP_BYTES - 1;
}

enum baton_status baton_slot_scope(const struct baton_pool *pool, uint32_t slot,
                                   char group[BATON_SLOT_GROUP_BYTES],
                                   struct baton_scope *out)
{
    if (slot >= BATON_SLOTS_MAX || slot_names_fault(pool) != NULL) {
        return BATON_INVALID;
    }
    char user[NAME_BYTES_MAX + 1];
    char path[2 * NAME_BYTES_MAX + 2];
    uint8_t hash[SHA256_DIGEST_LENGTH];
    names_form(pool->group, user);
    const int n = snprintf(path, sizeof path, "%s/%s/%u", user,
                           pool->name != NULL ? pool->name : "slots", slot);
    ASSERT(n > 0 && (size_t)n < sizeof path);
    (void)SHA256((const uint8_t *)path, (size_t)n, hash);
    char *at = stpcpy(group, GROUP_PREFIX);
    for (size_t i = 0; i < HASH_BYTES; i++) {
        (void)snprintf(at + 2 * i, 3, "%02x", hash[i]);
    }
    *out = (struct baton_scope){pool->namespace_name, group, SLOT_DEVICE};
    return BATON_OK;
}
