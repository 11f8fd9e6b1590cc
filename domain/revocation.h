/* revocation.h - the rules that nodes, relays and callers of RevokeTokens
 * share.
 *
 *   RevokeTokens --> registry <--GetRevocations, 5 times a second-- each relay
 *
 * A revocation has no names, so it can outlive a Forget. The user's digest is
 * the first 8 bytes of the SHA-256 of "NAMESPACE/USER", big-endian, and at
 * least 1. The device's is the same of "USER'S DIGEST/DEVICE", with 16
 * lower-case hex digits before the slash. All names are canonical. */
#ifndef DOMAIN_REVOCATION_H
#define DOMAIN_REVOCATION_H

#include "proto/protocol.h"
#include "util/base.h"

#define REVOKE_KEEP_MIN_MS     1000u
#define REVOKE_KEEP_DEFAULT_MS (30ull * 86400000)
#define REVOKE_KEEP_MAX_MS     KEY_TTL_MAX_MS
/* Goes with `lift`. An older node drops that field, and would revoke instead if
 * it didn't refuse this time. */
#define REVOKE_KEEP_LIFT_MS 1u
/* A relay accepts a token beyond its end, by at most this leeway. So nodes and
 * relays remember a revocation for that much longer. */
#define REVOKE_LEEWAY_MS 3600000u
/* The Raft leader reads its clock when a turn begins, which may be before the
 * request was sent. */
#define REVOKE_AHEAD_MS 20u

#define REVOKE_POLL_MS 200u
/* With an older list, a relay asks the cluster before it admits a token. */
#define REVOKE_FRESH_MS 400u

/* Returns how long the caller of RevokeTokens waits after the answer. By then
 * every relay that reaches the cluster refuses the old tokens. The next second
 * has begun, too, so a new token with `iat` in whole seconds is valid. */
static inline uint64_t revoke_settle_ms(uint64_t before_ms)
{
    return max_u64(REVOKE_FRESH_MS, REVOKE_AHEAD_MS + 1000 - before_ms % 1000);
}

#endif
