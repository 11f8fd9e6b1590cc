/* slot_names.h - the scopes of slots. The relay (relay/hub/sessions/hub_tab.c)
 * uses these names, too, so that pages and programs can share a pool. */
#ifndef CLIENT_NAMES_SLOT_NAMES_H
#define CLIENT_NAMES_SLOT_NAMES_H

#include "client/baton.h"
#include "proto/protocol.h"
#include "util/base.h"

#define SLOT_POOL_DEFAULT "slots"
/* A relay takes 128 bytes, with the number: "/255". */
#define SLOT_POOL_BYTES_MAX (NAME_BYTES_MAX - 4)

/* Returns what is wrong with the pool's names, as a sentence; NULL: nothing. */
const char *slot_names_fault(const struct baton_pool *pool);
bool slot_names_is_group(const char *group);
/* Writes the prefix, 32 hex digits of the pair's hash, and a NUL. The hash is
 * SHA-256: a user chooses a slot's name, and must not find one that leads to
 * another user's slot. */
void slot_names_hash(const char *prefix, const char *const pair[2], char *out);

/* A named role: slot 0 of the pool with its name. All names are canonical. */
struct slot_role {
    const char *group;
    const char *name;
    const char *device; /* NULL or "": the role is the whole group's */
};
/* Like slot_names_fault(), for a role's name. */
const char *slot_names_role_fault(const char *name);
/* Writes the group of the role's scope, whose device is SLOT_DEVICE. */
void slot_names_of_role(struct slot_role role,
                        char out[BATON_SLOT_GROUP_BYTES]);

#endif
