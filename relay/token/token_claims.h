/* token_claims.h - reads what a token grants from its claims, after the
 * signature was verified.
 *
 *   sub, or user-claim            user
 *   ns, or namespace-claim        namespace; default: the relay's own
 *   exp, nbf, iat, iss, aud       whether the token is valid here and now
 *   baton_origin                  the pages that may use it
 * (relay/common/origin.h) baton_rooms                   see token_rooms.h;
 * token.c reads it cnf.jkt                       the key that may use it
 * (token_proof.h) scope-claim, if set           permissions: this claim alone
 * decides else baton_scope, if present  the same else, with ignore-scope all
 * permissions else scope                    may hold other services' words:
 *      missing, empty, or only other words   all permissions
 *      a word is ours, or meant to be        exactly our words in it
 *
 * `scope` never grants TOKEN_SCOPE_BACKEND, because some login services put any
 * word there that a user asks for. A backend's token without the claims of
 * user-claim and namespace-claim may have `sub` and `ns` instead, since the
 * login service doesn't make it.
 *
 * The name in a setting may be a path into objects: `firebase.tenant`. A claim
 * with exactly that name comes first, at each level, so names may have dots.
 */
#ifndef RELAY_TOKEN_TOKEN_CLAIMS_H
#define RELAY_TOKEN_TOKEN_CLAIMS_H

#include <jansson.h>

#include "relay/token/token.h"

/* Sets *grant or *why. */
MUST_USE enum token_verdict
token_claims_read(const json_t *claims, const struct token_question *question,
                  struct token_grant *grant, struct token_refusal *why);

/* Fills *why and returns its verdict. `found` is NULL if the claim is
 * missing. */
enum token_verdict token_refuse(struct token_refusal *why,
                                enum token_verdict verdict, const char *claim,
                                const json_t *found, const char *expected);

#endif
