/* token_claims.h - reads what a token grants from its claims, after the
 * signature was verified.
 *
 *   sub, or user-claim        the user
 *   ns, or namespace-claim    the namespace; default: the setting namespace
 *   dev                       the only device that may use the token
 *   exp, nbf, iat, iss, aud   whether the token is valid here and now
 *   baton_origin              the pages that may use it (origin.h)
 *
 * token_rooms.h and token_proof.h read the claims baton_rooms and cnf.jkt.
 *
 * The first of these rules that applies gives the permissions:
 *
 *   1. scope-claim is set: exactly the words in that claim.
 *   2. The token has baton_scope: exactly the words in it.
 *   3. ignore-scope is set: all permissions of a user.
 *   4. `scope` has one of Baton's words, even in a spelling such as "Lead":
 *      exactly the correct words in it.
 *   5. `scope` is missing, or has only other services' words: as in 3.
 *
 * `scope` never grants TOKEN_SCOPE_BACKEND, because some login services put any
 * word there that a user asks for. A backend's token without the claims of
 * user-claim and namespace-claim may have `sub` and `ns` instead, since the
 * login service doesn't make it.
 *
 * The name in a setting may be a path into objects: `firebase.tenant`. A claim
 * with exactly that name comes first, at each level, so names may have dots.
 *
 * Login services write claims in different ways. So `scope` may be a string or
 * a list, a name may be an integer, and a timestamp may have a fraction. A
 * token may have one audience, several or none, and the issuer matches with or
 * without a trailing slash. */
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
