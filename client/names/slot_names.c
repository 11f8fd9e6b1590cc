#include "client/names/slot_names.h"

#include <openssl/sha.h>
#include <stdio.h>
#include <string.h>

#include "client/names/names.h"
#include "proto/codec.h"
#include "util/text/digits.h"
#include "util/text/utf8.h"

#define HASH_BYTES 16

static_assert(sizeof SLOT_GROUP_PREFIX + 2 * (size_t)HASH_BYTES ==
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
         !utf8_is_text(codec_text(pool->name), SLOT_POOL_BYTES_MAX))) {
        return "a pool's name must be 1 to 124 bytes of UTF-8 without control "
               "characters";
    }
    return NULL;
}

bool slot_names_is_group(const char *group)
{
    return strncmp(group, SLOT_GROUP_PREFIX, strlen(SLOT_GROUP_PREFIX)) == 0 &&
           strlen(group) == BATON_SLOT_GROUP_BYTES - 1;
}

/* The first name has no '/', so different pairs have different paths. */
void slot_names_hash(const char *prefix, const char *const pair[2], char *out)
{
    char path[2 * NAME_BYTES_MAX + 2];
    uint8_t hash[SHA256_DIGEST_LENGTH];
    const int n = snprintf(path, sizeof path, "%s/%s", pair[0], pair[1]);
    ASSERT(n > 0 && (size_t)n < sizeof path);
    (void)SHA256((const uint8_t *)path, (size_t)n, hash);
    hex_write(stpcpy(out, prefix), hash, HASH_BYTES);
}

enum baton_status baton_slot_scope(const struct baton_pool *pool, uint32_t slot,
                                   char group[BATON_SLOT_GROUP_BYTES],
                                   struct baton_scope *out)
{
    if (slot >= BATON_SLOTS_MAX || slot_names_fault(pool) != NULL) {
        return BATON_INVALID;
    }
    char user[NAME_BYTES_MAX + 1];
    char name[NAME_BYTES_MAX + 1];
    names_form(pool->group, user);
    (void)snprintf(name, sizeof name, "%s/%u",
                   pool->name != NULL ? pool->name : SLOT_POOL_DEFAULT, slot);
    slot_names_hash(SLOT_GROUP_PREFIX, (const char *[]){user, name}, group);
    *out = (struct baton_scope){pool->namespace_name, group, SLOT_DEVICE};
    return BATON_OK;
}

const char *slot_names_role_fault(const char *name)
{
    static const char *const reserved[] = {"user", "device", "room", "leader",
                                           "backup"};
    for (size_t i = 0; i < countof(reserved); i++) {
        if (strcmp(name, reserved[i]) == 0) {
            return "a role can't have the name user, device, room, leader or "
                   "backup";
        }
    }
    if (name[0] == '\0' ||
        !utf8_is_text(codec_text(name), SLOT_POOL_BYTES_MAX)) {
        return "a role's name must be 1 to 124 bytes of UTF-8 without control "
               "characters";
    }
    return NULL;
}

void slot_names_of_role(struct slot_role role, char out[BATON_SLOT_GROUP_BYTES])
{
    char name[NAME_BYTES_MAX + 1];
    char of_device[BATON_SLOT_GROUP_BYTES];
    const char *pair[] = {role.group, name};
    const int n = snprintf(name, sizeof name, "%s/0", role.name);
    ASSERT(n > 0 && (size_t)n < sizeof name);
    if (role.device != NULL && role.device[0] != '\0') {
        /* No slot of the group has a control character in its name. */
        slot_names_hash("\x01", (const char *[]){role.device, name}, of_device);
        pair[1] = of_device;
    }
    slot_names_hash(SLOT_GROUP_PREFIX, pair, out);
}
