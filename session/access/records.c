#include "session/access/records.h"

#include <stdio.h>
#include <string.h>

#include "session/check.h"
#include "util/text/utf8.h"

bool access_grants_are_valid(Pb__AccessGrant *const *grants, size_t n)
{
    bool good = n > 0 && n <= ACCESS_GRANTS_MAX;
    for (size_t i = 0; good && i < n; i++) {
        good = access_is_grant(grants[i]);
    }
    return good;
}

bool access_roles_are_valid(char *const *roles, size_t n)
{
    bool good = n <= ACCESS_ROLES_MAX;
    for (size_t i = 0; good && i < n; i++) {
        const size_t length = strlen(roles[i]);
        good = access_is_name(roles[i]);
        for (size_t before = 0; good && before < i; before++) {
            good = strlen(roles[before]) != length ||
                   memcmp(roles[before], roles[i], length) != 0;
        }
    }
    return good;
}

bool access_certificate_is_valid(const char *certificate)
{
    return utf8_is_text(check_bytes(certificate), CERTIFICATE_BYTES_MAX);
}

pool_index access_make(struct registry *r, enum access_kind kind, uint64_t born,
                       const char *name)
{
    ASSERT(access_is_name(name));
    const pool_index s = pool_take(&r->pools[OBJECT_ACCESS]);
    r->objects_n[OBJECT_ACCESS]++;
    dirty_mark(r, OBJECT_ACCESS, s);
    struct access_record *record = access_at(r, s);
    record->born = born;
    record->kind = kind;
    memcpy(record->name, name, strlen(name) + 1);
    return s;
}

void access_set_grants(struct access_role *role, Pb__AccessGrant *const *grants,
                       size_t n)
{
    ASSERT(n <= ACCESS_GRANTS_MAX);
    role->grants_n = (uint32_t)n;
    for (size_t i = 0; i < n; i++) {
        const size_t length = strlen(grants[i]->namespaces);
        ASSERT(length <= NAME_BYTES_MAX);
        role->grants[i].verbs = (uint8_t)grants[i]->verbs;
        role->grants[i].pattern_n = (uint8_t)length;
        memcpy(role->grants[i].pattern, grants[i]->namespaces, length + 1);
    }
}

bool access_set_roles(const struct registry *r,
                      struct access_identity *identity, char *const *roles,
                      size_t n)
{
    pool_index found[ACCESS_ROLES_MAX] = {0};
    ASSERT(n <= ACCESS_ROLES_MAX);
    for (size_t i = 0; i < n; i++) {
        found[i] = access_find(r, ACCESS_ROLE, roles[i]);
        if (found[i] == 0) {
            return false;
        }
    }
    memcpy(identity->roles, found, sizeof found);
    identity->roles_n = (uint32_t)n;
    return true;
}

void access_set_certificate(struct access_identity *identity,
                            const char *certificate)
{
    char actor[ACTOR_BYTES];
    const size_t n = strlen(certificate);
    ASSERT(n <= CERTIFICATE_BYTES_MAX);
    memcpy(identity->certificate, certificate, n + 1);
    (void)snprintf(actor, sizeof actor, ACTOR_CERTIFICATE "%s",
                   identity->certificate);
    identity->certificate_owner = n == 0 ? 0 : access_owner_of(actor);
}

bool access_is_taken(const struct registry *r,
                     const struct access_identity *identity, pool_index own)
{
    for (pool_index s = access_next(r, ACCESS_IDENTITY, 0); s != 0;
         s = access_next(r, ACCESS_IDENTITY, s)) {
        const struct access_identity *other = &access_at(r, s)->identity;
        bool shares = identity->certificate_owner != 0 &&
                      identity->certificate_owner == other->certificate_owner;
        for (uint32_t i = 0; i < identity->tokens_n; i++) {
            shares = shares || access_token_at(other, identity->tokens[i]) != 0;
        }
        if (shares && s != own) {
            return true;
        }
    }
    return false;
}
