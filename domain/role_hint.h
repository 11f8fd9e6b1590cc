/* role_hint.h - tells a caller which named roles a group has.
 *
 * A group's own baton and its named roles are separate elections. A caller that
 * omits or misspells the role finds no leader, although a tab leads. Its answer
 * must stay the same, because a role's epoch may fence only that role. So the
 * answer also gets a sentence that lists the roles.
 *
 * Owns no memory. A zeroed hint is empty. */
#ifndef DOMAIN_ROLE_HINT_H
#define DOMAIN_ROLE_HINT_H

#include "proto/codec.h"

#define ROLE_HINT_NAMES_MAX 8
/* How many of a group's contenders are worth reading for a hint. */
#define ROLE_HINT_CONTENDERS_MAX 128u
/* Precedes a hint, in place of a message that says that nobody leads. */
#define ROLE_HINT_VACANT "The built-in role is vacant."

struct role_hint {
    char names[ROLE_HINT_NAMES_MAX][NAME_BYTES_MAX + 1];
    bool per_device[ROLE_HINT_NAMES_MAX];
    uint32_t names_n;
    bool has_more;
};

struct role_hint_text {
    char text[352];
};

/* Ignores a role that the hint already contains. */
void role_hint_add(struct role_hint *hint, const char *name, bool per_device);
/* Adds the roles that these sessions contend for. */
void role_hint_add_sessions(struct role_hint *hint,
                            const Pb__SessionsResult *page);
bool role_hint_has(const struct role_hint *hint, const char *name,
                   bool per_device);
/* Returns an empty text if there is no role. `option` says in up to 48 bytes
 * how the caller selects a role, for example "--role NAME". */
struct role_hint_text role_hint_text(const struct role_hint *hint,
                                     const char *option);

#endif
