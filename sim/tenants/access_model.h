/* access_model.h - a second implementation of identities and roles. It's based
 * on docs/reference/access.md and command.proto, not on session/access/.
 *
 *   ChangeAccess --> access_model_change() --> the next rules, or a refusal
 *   rules + credential --> identity --> its verbs on a namespace
 *
 * Everything has a number. Identity 0 is "root", the only one with the role
 * admin; no change touches it. Owns no memory. */
#ifndef SIM_TENANTS_ACCESS_MODEL_H
#define SIM_TENANTS_ACCESS_MODEL_H

#include "domain/access.h"
#include "sim/relay/relay_world.h"
#include "sim/world/spaces.h"

#define TENANT_IDENTITIES 6u /* also: none */
#define TENANT_ROOT       0u
#define TENANT_RELAY      5u /* exists only in runs with relays */
/* Role 0 is the built-in admin. Each other identity has a role with its number,
 * and the last ones are shared. */
#define TENANT_ROLES 8u

/* Credentials: 0 is none, then come tokens, then certificates. */
#define TENANT_ROOT_TOKEN   1u
#define TENANT_CERTIFICATES 16u /* the first one */
#define TENANT_CREDENTIALS  (TENANT_CERTIFICATES + TENANT_IDENTITIES)
#define TENANT_TEXT_BYTES   48u

/* All verbs but admin. */
#define TENANT_VERBS (VERBS_ALL & ~(uint32_t)VERBS_OF_CLUSTER)

struct tenant_identity {
    bool exists;
    uint32_t roles;                     /* a set */
    uint32_t tokens[ACCESS_TOKENS_MAX]; /* the older one first */
    uint32_t tokens_n;
    uint32_t certificate; /* 0: none */
};

struct tenant_role {
    bool exists;
    uint32_t verbs[SIM_SPACES_MAX + 1]; /* on each namespace; last: on "*" */
    uint32_t relay_verbs[RELAY_SPACES_END];
    uint32_t anywhere; /* on any pattern */
};

struct tenant_rules {
    uint64_t revision; /* of the change that made them */
    bool on;
    struct tenant_identity identities[TENANT_IDENTITIES];
    struct tenant_role roles[TENANT_ROLES];
};

const char *tenant_identity_name(uint32_t identity);
const char *tenant_role_name(uint32_t role);
/* Writes a token, or a certificate's name. */
void tenant_credential_text(uint32_t credential, char out[TENANT_TEXT_BYTES]);
/* The reverse. */
uint32_t tenant_credential_of(struct bytes text);
void tenant_token_hash(uint32_t token, uint8_t out[TOKEN_HASH_BYTES]);
/* Writes the name under which the history records the credential's commands. */
void tenant_actor(const struct tenant_rules *r, uint32_t credential,
                  char out[ACTOR_BYTES]);

/* Sets the rules of a new cluster. */
void access_model_init(struct tenant_rules *r);
/* False: the change must be refused, and `r` is unchanged. */
bool access_model_change(struct tenant_rules *r, const Pb__ChangeAccess *c);
/* TENANT_IDENTITIES: no identity has the credential. */
uint32_t access_model_identify(const struct tenant_rules *r,
                               uint32_t credential);
/* Returns the sum of the identity's roles. */
struct tenant_role access_model_verbs(const struct tenant_rules *r,
                                      uint32_t identity);
/* Returns the verbs that the manual tells an operator to give a relay. */
uint32_t access_model_relay_needs(enum relay_space space);
bool access_model_suits_relay(const struct tenant_role *role);
bool access_model_matches(const char *pattern, const char *name);

#endif
