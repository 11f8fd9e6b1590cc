/* access.h - the verbs of access control, and the names and patterns that
 * nodes and the command line both check (docs/operate/security.md). Owns
 * nothing. */
#ifndef DOMAIN_ACCESS_H
#define DOMAIN_ACCESS_H

#include "baton/v1/command.pb-c.h"
#include "util/base.h"

/* These numbers are in the log. */
enum access_verb {
    VERB_READ = 1,     /* holders, sessions, policy, history, shared data */
    VERB_REGISTER = 2, /* open, update and attach sessions */
    VERB_LEAD = 4,     /* sessions that may lead, and their own batons */
    VERB_WRITE = 8,    /* change shared data */
    VERB_PASS = 16,    /* move the batons of others */
    VERB_POLICY = 32,
    VERB_ADMIN = 64,     /* the cluster itself; includes all other verbs */
    VERB_SNAPSHOT = 128, /* save all data; since COMMAND_VERSION_TENANTS */
};
#define VERBS_ALL 255u
/* These aren't about a namespace, so a grant has them only on "*". */
#define VERBS_OF_CLUSTER (VERB_ADMIN | VERB_SNAPSHOT)

#define ACCESS_NAME_BYTES_MAX 64
#define ACCESS_GRANTS_MAX     16 /* of a role */
#define ACCESS_ROLES_MAX      8  /* of an identity */
#define ACCESS_TOKENS_MAX     2  /* likewise */
#define ACCESS_ADMIN_ROLE     "admin"
/* The identity that the admin socket creates. */
#define ACCESS_RECOVERY "recovery"

#define BEARER_BYTES_MAX      256 /* a token */
#define TOKEN_HASH_BYTES      32  /* SHA-256 */
#define CERTIFICATE_BYTES_MAX 128

/* The actor of a client that has a certificate but no identity begins with
 * this. No identity's name does. */
#define ACTOR_CERTIFICATE "cert:"
#define ACTOR_BYTES       (sizeof ACTOR_CERTIFICATE + CERTIFICATE_BYTES_MAX)

/* True for the name of an identity or a role. */
bool access_is_name(const char *name);
/* True if the grant has known verbs, and a canonical name that may end with
 * '*'. VERBS_OF_CLUSTER need "*". */
bool access_is_grant(const Pb__AccessGrant *grant);
/* True if the pattern covers the canonical name. The empty name stands for all
 * namespaces: only "*" covers it. */
bool access_matches(struct bytes pattern, struct bytes name);

/* Returns the verb with that name; 0: there is none. */
uint32_t access_verb_of(struct bytes name);
/* Writes "read,lead". */
#define VERBS_TEXT_BYTES 56
void access_verbs_text(uint32_t verbs, char out[VERBS_TEXT_BYTES]);

/* Describe a role's grants ("shop=read,lead team-*=read"), an identity's roles
 * ("shop,audit"), and a change without its hashes. What doesn't fit is cut. */
#define ACCESS_TEXT_BYTES 3072
void access_grants_text(Pb__AccessGrant *const *grants, size_t n,
                        char out[ACCESS_TEXT_BYTES]);
void access_roles_text(char *const *roles, size_t n,
                       char out[ACCESS_TEXT_BYTES]);
void access_change_text(const Pb__ChangeAccess *change,
                        char out[ACCESS_TEXT_BYTES]);

#endif
