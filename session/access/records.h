/* records.h - identities and roles in the registry's memory, and their
 * commands and rows. For the files of session/ alone.
 *
 * Both are records of one pool, which is searched from its beginning: they are
 * few, and a node looks a client up only when the rules change. Invariants:
 * no two identities share a name, token or certificate, and no two roles a
 * name; an identity's roles exist. */
#ifndef SESSION_ACCESS_RECORDS_H
#define SESSION_ACCESS_RECORDS_H

#include "session/access/access.h"
#include "session/apply.h"
#include "session/table/rows.h"

/* Records in the pool; half of them may be in use. */
#define ACCESS_CAPACITY       4096u
#define ACCESS_CAPACITY_SMALL 32u /* in a registry with few namespaces */
/* In an identity's roles: the built-in one, which has no record. */
#define ADMIN_ROLE_INDEX UINT32_MAX

enum access_kind {
    ACCESS_FREE = 0,
    ACCESS_ROLE,
    ACCESS_IDENTITY,
};

struct access_role {
    uint32_t grants_n;
    struct access_grant {
        uint8_t verbs;
        uint8_t pattern_n;
        char pattern[NAME_BYTES_MAX + 1];
    } grants[ACCESS_GRANTS_MAX];
};

struct access_identity {
    uint64_t owner; /* access_owner_of() its name */
    /* the same of its certificate as an actor; 0: it has none */
    uint64_t certificate_owner;
    pool_index roles[ACCESS_ROLES_MAX];
    uint32_t roles_n;
    uint32_t tokens_n;
    uint8_t tokens[ACCESS_TOKENS_MAX][TOKEN_HASH_BYTES]; /* the older first */
    char certificate[CERTIFICATE_BYTES_MAX + 1];
};

struct access_record {
    struct object object;
    uint64_t born; /* index of the entry that created it: key of its row */
    enum access_kind kind;
    char name[ACCESS_NAME_BYTES_MAX + 1];
    union {
        struct access_role role;
        struct access_identity identity;
    };
};

static inline struct access_record *access_at(const struct registry *r,
                                              pool_index s)
{
    return pool_at(&r->pools[OBJECT_ACCESS], s);
}

/* --- access.c ------------------------------------------------------------- */
/* Returns the next record of that kind after index `after`; 0: none. */
pool_index access_next(const struct registry *r, enum access_kind kind,
                       pool_index after);
pool_index access_find(const struct registry *r, enum access_kind kind,
                       const char *name);
/* Returns the place of the hash among the identity's tokens, from 1; 0: it has
 * no such token. */
uint32_t access_token_at(const struct access_identity *identity,
                         const uint8_t hash[TOKEN_HASH_BYTES]);
/* Returns the verbs that the role has on all namespaces. */
uint32_t access_role_verbs(const struct registry *r, pool_index role);
/* Asserts the invariants for one record. */
void access_check_record(const struct registry *r, pool_index s);

/* --- change.c ------------------------------------------------------------- */
MUST_USE enum baton_status access_check_change(const Pb__Command *command,
                                               uint32_t *out_reason,
                                               int64_t *out_detail);
void access_change(struct apply *a, const Pb__Command *command);
void access_record_action(struct apply *a, const Pb__Command *command);

/* --- records.c: the caller has checked all values ------------------------- */
bool access_grants_are_valid(Pb__AccessGrant *const *grants, size_t n);
bool access_roles_are_valid(char *const *roles, size_t n);
bool access_certificate_is_valid(const char *certificate);
pool_index access_make(struct registry *r, enum access_kind kind, uint64_t born,
                       const char *name);
void access_set_grants(struct access_role *role, Pb__AccessGrant *const *grants,
                       size_t n);
/* False: one of the roles doesn't exist, and nothing was changed. */
MUST_USE bool access_set_roles(const struct registry *r,
                               struct access_identity *identity,
                               char *const *roles, size_t n);
void access_set_certificate(struct access_identity *identity,
                            const char *certificate);
/* True if an identity besides `own` has the certificate or one of the
 * tokens. */
bool access_is_taken(const struct registry *r,
                     const struct access_identity *identity, pool_index own);

/* --- rows.c --------------------------------------------------------------- */
struct row_key access_row_key(const struct registry *r, pool_index s);
/* Return the record as a message, in `arena`. */
const ProtobufCMessage *access_row(const struct registry *r, pool_index s,
                                   struct arena *arena);
Pb__RoleRow *access_role_row(const struct registry *r, pool_index s,
                             struct arena *arena);
/* Returns the names of the identity's roles, in `arena`. */
char **access_role_names(const struct registry *r, pool_index s,
                         struct arena *arena);
/* Creates the record of a row; 0: the row is refused. */
pool_index access_load_row(struct registry *r, enum row_kind kind,
                           struct bytes value, struct arena *scratch);

#endif
