#include "session/access/access.h"

#include <string.h>

#include <xxhash.h>

#include "session/access/records.h"
#include "session/check.h"
#include "session/shared/digest.h"
#include "session/table/find.h"
#include "session/table/spelling.h"

static_assert(DIGEST_BYTES == TOKEN_HASH_BYTES, "tokens are hashed by it");
static_assert(DIGEST_INPUT_MAX >= BEARER_BYTES_MAX, "each token fits");

/* --- credentials ---------------------------------------------------------- */

void credential_of(ProtobufCBinaryData token_hash, const char *certificate,
                   struct credential *out)
{
    *out = (struct credential){.has_token = token_hash.len == TOKEN_HASH_BYTES};
    if (out->has_token) {
        memcpy(out->token_hash, token_hash.data, TOKEN_HASH_BYTES);
    }
    if (access_certificate_is_valid(certificate)) {
        memcpy(out->certificate, certificate, strlen(certificate));
    }
}

void credential_set_token(struct credential *c, struct bytes token)
{
    c->has_token = token.n > 0;
    memset(c->token_hash, 0, sizeof c->token_hash);
    /* A longer one stays a token, with a hash that no identity may have. */
    if (token.n > 0 && token.n <= BEARER_BYTES_MAX) {
        digest_bytes(token, c->token_hash);
    }
}

/* --- records -------------------------------------------------------------- */

bool access_is_on(const struct registry *r)
{
    return r->access_on;
}

uint64_t access_rules(const struct registry *r)
{
    return r->access_rules;
}

pool_index access_next(const struct registry *r, enum access_kind kind,
                       pool_index after)
{
    ASSERT(kind != ACCESS_FREE);
    for (pool_index s = after + 1; s <= r->pools[OBJECT_ACCESS].high; s++) {
        const struct access_record *record = access_at(r, s);
        if (record->kind == kind &&
            (record->object.flags & FLAG_DELETED) == 0) {
            return s;
        }
    }
    return 0;
}

static bool is_same(const char *a, const char *b)
{
    const size_t n = strlen(a);
    return n == strlen(b) && memcmp(a, b, n) == 0;
}

pool_index access_find(const struct registry *r, enum access_kind kind,
                       const char *name)
{
    if (kind == ACCESS_ROLE && is_same(name, ACCESS_ADMIN_ROLE)) {
        return ADMIN_ROLE_INDEX;
    }
    pool_index s = access_next(r, kind, 0);
    while (s != 0 && !is_same(access_at(r, s)->name, name)) {
        s = access_next(r, kind, s);
    }
    return s;
}

uint32_t access_token_at(const struct access_identity *identity,
                         const uint8_t hash[TOKEN_HASH_BYTES])
{
    uint32_t at = 0;
    for (uint32_t i = 0; i < identity->tokens_n; i++) {
        const bool front = check_secret(identity->tokens[i], hash);
        const bool back = check_secret(identity->tokens[i] + 16, hash + 16);
        at |= (i + 1) * (uint32_t)(front & back);
    }
    return at;
}

bool access_is(const struct registry *r, uint32_t identity,
               const struct credential *c)
{
    if (identity == 0 || identity > access_index_max(r)) {
        return false;
    }
    const struct access_record *record = access_at(r, identity);
    if (record->kind != ACCESS_IDENTITY ||
        (record->object.flags & FLAG_DELETED) != 0) {
        return false;
    }
    return c->has_token
               ? access_token_at(&record->identity, c->token_hash) != 0
               : c->certificate[0] != '\0' &&
                     is_same(record->identity.certificate, c->certificate);
}

uint32_t access_identify(const struct registry *r, const struct credential *c)
{
    pool_index found = 0;
    if (!c->has_token && c->certificate[0] == '\0') {
        return 0;
    }
    for (pool_index s = 1; s <= access_index_max(r); s++) {
        found = access_is(r, s, c) ? s : found;
    }
    return found;
}

uint32_t access_index_max(const struct registry *r)
{
    return r->pools[OBJECT_ACCESS].high;
}

static const struct access_identity *identity_at(const struct registry *r,
                                                 pool_index s)
{
    const struct access_record *record = access_at(r, s);
    ASSERT(record->kind == ACCESS_IDENTITY);
    ASSERT((record->object.flags & FLAG_DELETED) == 0);
    return &record->identity;
}

const char *access_name(const struct registry *r, uint32_t identity)
{
    return identity == 0 ? "" : access_at(r, identity)->name;
}

/* --- verbs ---------------------------------------------------------------- */

/* `name` NULL: on any namespace. */
static uint32_t role_verbs(const struct registry *r, pool_index s,
                           const struct bytes *name)
{
    if (s == ADMIN_ROLE_INDEX) {
        return VERBS_ALL;
    }
    const struct access_role *role = &access_at(r, s)->role;
    uint32_t verbs = 0;
    for (uint32_t i = 0; i < role->grants_n; i++) {
        const struct access_grant *grant = &role->grants[i];
        const struct bytes pattern = {(const uint8_t *)grant->pattern,
                                      grant->pattern_n};
        if (name == NULL || access_matches(pattern, *name)) {
            verbs |= grant->verbs;
        }
    }
    return (verbs & VERB_ADMIN) != 0 ? VERBS_ALL : verbs;
}

uint32_t access_role_verbs(const struct registry *r, pool_index role)
{
    const struct bytes all = {NULL, 0};
    return role_verbs(r, role, &all);
}

static uint32_t identity_verbs(const struct registry *r, pool_index s,
                               const struct bytes *name)
{
    if (s == 0) {
        return 0;
    }
    const struct access_identity *identity = identity_at(r, s);
    uint32_t verbs = 0;
    for (uint32_t i = 0; i < identity->roles_n; i++) {
        verbs |= role_verbs(r, identity->roles[i], name);
    }
    return verbs;
}

uint32_t access_verbs(const struct registry *r, uint32_t identity,
                      struct bytes namespace_key)
{
    return identity_verbs(r, identity, &namespace_key);
}

uint32_t access_verbs_anywhere(const struct registry *r, uint32_t identity)
{
    return identity_verbs(r, identity, NULL);
}

/* --- leases --------------------------------------------------------------- */

uint64_t access_owner_of(const char *actor)
{
    /* Only admins and the certificates' authority choose these names. */
    const size_t n = strlen(actor);
    return n == 0 ? 0 : max_u64(XXH3_64bits(actor, n), 1);
}

bool access_owns(const struct registry *r, uint32_t identity, uint64_t owner)
{
    if (identity == 0 || owner == 0) {
        return false;
    }
    const struct access_identity *own = identity_at(r, identity);
    return owner == own->owner || owner == own->certificate_owner;
}

uint32_t access_stake_lacks(const struct registry *r, uint32_t identity,
                            uint32_t stake, struct bytes *out_namespace)
{
    const struct stake *own = stake_at(r, stake);
    const uint32_t needs =
        own->candidates_n > 0 ? VERB_REGISTER | VERB_LEAD : VERB_REGISTER;
    uint8_t buffer[NAME_BYTES_MAX + 1];
    *out_namespace =
        name_get(&r->names, namespace_at(r, own->namespace_)->name);
    return needs &
           ~access_verbs(r, identity, spelling_key(*out_namespace, buffer));
}

uint32_t access_lease_offender(const struct registry *r, uint32_t identity,
                               uint32_t lease)
{
    const uint32_t both = VERB_REGISTER | VERB_LEAD;
    struct bytes name = {NULL, 0};
    if ((access_verbs(r, identity, name) & both) == both) {
        return 0;
    }
    pool_index s = lease_at(r, lease)->stakes;
    while (s != 0 && access_stake_lacks(r, identity, s, &name) == 0) {
        s = stake_at(r, s)->next;
    }
    return s;
}

/* --- invariants ----------------------------------------------------------- */

void access_check_record(const struct registry *r, pool_index s)
{
    const struct access_record *record = access_at(r, s);
    ASSERT(access_is_name(record->name));
    ASSERT(access_find(r, record->kind, record->name) == s);
    ASSERT(record->born <= r->access_rules);
    if (record->kind == ACCESS_ROLE) {
        ASSERT(record->role.grants_n > 0);
        return;
    }
    const struct access_identity *identity = identity_at(r, s);
    ASSERT(identity->tokens_n <= ACCESS_TOKENS_MAX);
    ASSERT(!access_is_taken(r, identity, s));
    for (uint32_t i = 0; i < identity->roles_n; i++) {
        const pool_index role = identity->roles[i];
        ASSERT(role == ADMIN_ROLE_INDEX ||
               access_next(r, ACCESS_ROLE, role - 1) == role);
    }
}
