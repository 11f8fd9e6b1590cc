/* The rows of identities and roles. Roles come first, so that an identity's
 * roles exist when it is loaded. */
#include <string.h>

#include "proto/codec.h"
#include "session/access/records.h"

struct row_key access_row_key(const struct registry *r, pool_index s)
{
    const struct access_record *record = access_at(r, s);
    struct row_key key =
        row_key_begin(record->kind == ACCESS_ROLE ? ROW_ROLE : ROW_IDENTITY);
    row_key_add(&key, record->born);
    return key;
}

static void *take(struct arena *arena, size_t n)
{
    void *at = arena_alloc(arena, n);
    ASSERT(at != NULL); /* the caller reserved enough */
    return at;
}

Pb__RoleRow *access_role_row(const struct registry *r, pool_index s,
                             struct arena *arena)
{
    struct access_record *record = access_at(r, s);
    ASSERT(record->kind == ACCESS_ROLE);
    const uint32_t n = record->role.grants_n;
    Pb__RoleRow *row = take(arena, sizeof *row);
    Pb__AccessGrant *grants = take(arena, n * sizeof *grants);
    pb__role_row__init(row);
    row->born = record->born;
    row->name = record->name;
    row->n_grants = n;
    row->grants = take(arena, n * sizeof(void *));
    for (uint32_t i = 0; i < n; i++) {
        pb__access_grant__init(&grants[i]);
        grants[i].namespaces = record->role.grants[i].pattern;
        grants[i].verbs = record->role.grants[i].verbs;
        row->grants[i] = &grants[i];
    }
    return row;
}

char **access_role_names(const struct registry *r, pool_index s,
                         struct arena *arena)
{
    const struct access_identity *identity = &access_at(r, s)->identity;
    char **names = take(arena, ACCESS_ROLES_MAX * sizeof *names);
    for (uint32_t i = 0; i < identity->roles_n; i++) {
        const pool_index role = identity->roles[i];
        /* Encoding only reads it. */
        names[i] = role == ADMIN_ROLE_INDEX
                       ? (char *)(uintptr_t)ACCESS_ADMIN_ROLE
                       : access_at(r, role)->name;
    }
    return names;
}

const ProtobufCMessage *access_row(const struct registry *r, pool_index s,
                                   struct arena *arena)
{
    struct access_record *record = access_at(r, s);
    if (record->kind == ACCESS_ROLE) {
        return &access_role_row(r, s, arena)->base;
    }
    struct access_identity *identity = &record->identity;
    Pb__IdentityRow *row = take(arena, sizeof *row);
    pb__identity_row__init(row);
    row->born = record->born;
    row->name = record->name;
    row->n_roles = identity->roles_n;
    row->roles = access_role_names(r, s, arena);
    row->certificate = identity->certificate;
    row->token_hashes.data = (uint8_t *)identity->tokens;
    row->token_hashes.len = (size_t)identity->tokens_n * TOKEN_HASH_BYTES;
    return &row->base;
}

static bool is_new(const struct registry *r, enum access_kind kind,
                   uint64_t born, const char *name)
{
    const struct pool *pool = &r->pools[OBJECT_ACCESS];
    return born != 0 && born <= r->access_rules && access_is_name(name) &&
           access_find(r, kind, name) == 0 && pool->live < pool->capacity;
}

static pool_index load_role(struct registry *r, const Pb__RoleRow *row)
{
    if (row == NULL || !is_new(r, ACCESS_ROLE, row->born, row->name) ||
        !access_grants_are_valid(row->grants, row->n_grants)) {
        return 0;
    }
    const pool_index s = access_make(r, ACCESS_ROLE, row->born, row->name);
    access_set_grants(&access_at(r, s)->role, row->grants, row->n_grants);
    return s;
}

static pool_index load_identity(struct registry *r, const Pb__IdentityRow *row)
{
    struct access_identity identity = {.roles_n = 0};
    if (row == NULL || !is_new(r, ACCESS_IDENTITY, row->born, row->name) ||
        row->token_hashes.len % TOKEN_HASH_BYTES != 0 ||
        row->token_hashes.len > sizeof identity.tokens ||
        !access_certificate_is_valid(row->certificate) ||
        !access_roles_are_valid(row->roles, row->n_roles) ||
        !access_set_roles(r, &identity, row->roles, row->n_roles)) {
        return 0;
    }
    identity.owner = access_owner_of(row->name);
    access_set_certificate(&identity, row->certificate);
    identity.tokens_n = (uint32_t)(row->token_hashes.len / TOKEN_HASH_BYTES);
    if (identity.tokens_n > 0) {
        memcpy(identity.tokens, row->token_hashes.data, row->token_hashes.len);
    }
    if (access_is_taken(r, &identity, 0)) {
        return 0;
    }
    const pool_index s = access_make(r, ACCESS_IDENTITY, row->born, row->name);
    access_at(r, s)->identity = identity;
    return s;
}

pool_index access_load_row(struct registry *r, enum row_kind kind,
                           struct bytes value, struct arena *scratch)
{
    if (kind == ROW_ROLE) {
        return load_role(r, (const Pb__RoleRow *)codec_decode(
                                &pb__role_row__descriptor, value, scratch));
    }
    ASSERT(kind == ROW_IDENTITY);
    return load_identity(r, (const Pb__IdentityRow *)codec_decode(
                                &pb__identity_row__descriptor, value, scratch));
}
