/* access.h - who a client is, and what it may do. docs/operate/security.md
 * describes access control for operators.
 *
 * Applications that share a cluster must not read each other's data or take
 * each other's batons. So a client proves an *identity*, whose *roles* grant
 * *verbs* (permissions) on namespaces:
 *
 *     token hash ---.
 *                    +--> identity --< role --< grant: namespaces, verbs
 *     certificate --'
 *
 * For example, a dashboard's role grants `read` on the namespace "shop". The
 * dashboard can watch the leaders there. Its PutKey would need `write`, so the
 * node refuses that command before proposing it.
 *
 * Identities, roles and the switch that enforces them are together the *rules*.
 * They are replicated, and a node checks each request against the rules that it
 * has applied (node/clients/node_access.h).
 *
 * - An admin may remove a permission while a command is in flight. So a command
 *   names the revision of the rules that allowed it. If they have changed by
 *   the time it is applied, it gets BUSY, and its retry is checked again.
 * - A request that judge.c doesn't list needs `admin`, so a new kind of request
 *   isn't open to everyone by accident.
 * - A lease belongs to the identity that opened it. Knowing its id doesn't let
 *   another tenant use it.
 * - The registry stores only hashes of tokens, so a snapshot reveals no token.
 * - While access control is on, admins can't remove their own admin access, so
 *   a mistake doesn't lock everyone out.
 *
 * Browsers have tokens of another kind, which relays verify. This folder only
 * stores the revocations of those tokens.
 *
 *   access.c    finds the identity for a credential, and its verbs
 *   judge.c     decides whether an identity may make a request
 *   change.c    applies ChangeAccess
 *   describe.c  answers GetAccess
 *   records.c   identities and roles in memory
 *   rows.c      identities and roles in a checkpoint
 *   revoked.c   revocations of browser tokens
 *   author.c    the device behind a command, for the audit history
 *
 * The functions below don't change the registry. They refer to an identity by
 * its pool index (0: none), which is valid until access_rules() changes or the
 * registry is loaded again.
 *
 * To rotate an admin's token, use the new token to retire the old token: no
 * change may remove admin access from the credential that makes it. Relays need
 * `policy` on baton-claims only once, when the first relay configures that
 * namespace. */
#ifndef SESSION_ACCESS_ACCESS_H
#define SESSION_ACCESS_ACCESS_H

#include "domain/access.h"
#include "session/registry.h"

/* What a client has shown. All zero: nothing. */
struct credential {
    bool has_token;
    uint8_t token_hash[TOKEN_HASH_BYTES];
    char certificate[CERTIFICATE_BYTES_MAX + 1];
};

/* Fills it from the fields of a message. A field of a wrong size counts as
 * absent. */
void credential_of(ProtobufCBinaryData token_hash, const char *certificate,
                   struct credential *out);
/* Sets the token; an empty one removes it. */
void credential_set_token(struct credential *c, struct bytes token);

bool access_is_on(const struct registry *r);
/* The index of the last ChangeAccess that took effect; 0: there was none. */
uint64_t access_rules(const struct registry *r);

/* Returns the identity with the token or, only if there is no token, with the
 * certificate. The time doesn't depend on the bytes of any hash. */
uint32_t access_identify(const struct registry *r, const struct credential *c);
/* The number of records that it looks at. */
uint32_t access_index_max(const struct registry *r);
/* True if it would return this identity. Accepts any number. */
bool access_is(const struct registry *r, uint32_t identity,
               const struct credential *c);
const char *access_name(const struct registry *r, uint32_t identity);
/* Returns the identity's verbs on the namespace with this canonical name; for
 * the empty name, those that it has on all. */
uint32_t access_verbs(const struct registry *r, uint32_t identity,
                      struct bytes namespace_key);
/* Returns the verbs that it has on any namespace. */
uint32_t access_verbs_anywhere(const struct registry *r, uint32_t identity);

/* A lease belongs to the actor that opened it. Returns the number by which the
 * lease remembers that actor; 0 for none. */
uint64_t access_owner_of(const char *actor);
/* True if the identity opened it, or its certificate did before that had an
 * identity. */
bool access_owns(const struct registry *r, uint32_t identity, uint64_t owner);
/* Returns the verbs that the identity lacks for the sessions of a stake
 * (session/table/stakes.h), and their namespace. */
uint32_t access_stake_lacks(const struct registry *r, uint32_t identity,
                            uint32_t stake, struct bytes *out_namespace);
/* Returns a stake of the lease at that index for which it lacks a verb; 0:
 * there is none. O(the lease's namespaces). */
uint32_t access_lease_offender(const struct registry *r, uint32_t identity,
                               uint32_t lease);

/* Answers GetAccess. Arrays are in `arena`, which must have ACCESS_PAGE_BYTES
 * free. Names are valid until the next apply. */
#define ACCESS_PAGE_BYTES (2u << 20)
void access_describe(const struct registry *r, const struct credential *caller,
                     const Pb__GetAccess *get, struct arena *arena,
                     Pb__AccessResult *out);

#endif
