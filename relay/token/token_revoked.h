/* token_revoked.h - a relay's copy of a cluster's revocations, and the rule
 * that checks a token against them. Reads no clock; times are in Unix ms.
 *
 *   revoked are            token with `dev`    token without `dev`
 *   all the user's tokens  revoked             revoked
 *   the client's device    revoked             revoked
 *   another device         good                suspect
 *
 * The claim `dev` limits a token to one device. A token without it is suspect
 * because its thief may give any device's name. relay/edge/edge_revoke.c
 * refuses it too, but gives an open connection time to send a new token.
 *
 * A revocation applies to the tokens issued up to its time, or at an unknown
 * time. A zeroed set is empty. */
#ifndef RELAY_TOKEN_TOKEN_REVOKED_H
#define RELAY_TOKEN_TOKEN_REVOKED_H

#include "baton/v1/command.pb-c.h"
#include "relay/token/token.h"
#include "util/growing.h"

struct token_revoked {
    struct map by_digests; /* the entries, by user XOR device */
    struct heap ends;      /* the same, by when they can be dropped */
};

/* The facts about a token that revocations are compared with. A connection
 * keeps these instead of the token. */
struct token_stamp {
    uint64_t user;   /* digests, as in domain/revocation.h; 0: no token yet */
    uint64_t device; /* the token's, or else the one that it is used for */
    uint64_t issued_ms;
    uint32_t ends_s; /* `exp`, without the leeway */
    bool any_device; /* it has no `dev` */
};

enum token_status {
    TOKEN_STATUS_GOOD,
    TOKEN_STATUS_SUSPECT,
    TOKEN_STATUS_REVOKED,
};

struct token_judgement {
    enum token_status status;
    /* Unless the token is good, these describe the revocation: it covers tokens
     * issued up to before_ms, lasts until until_ms, and may be for one
     * device. */
    uint64_t before_ms;
    uint64_t until_ms;
    bool of_device;
};

/* Returns the digest of "OUTER/INNER": 64 bits of its SHA-256, never 0.
 * Revocations name users and devices only by such digests. */
uint64_t token_digest(const char *outer, const char *inner);
/* Returns a token's stamp. `device` is the canonical name that the client
 * gives, or empty. */
struct token_stamp token_stamp_of(const struct token_grant *grant,
                                  const char *device, uint32_t leeway_s);

/* Applies a record from the cluster. It may lift an earlier revocation, add a
 * new one, or do both in that order. */
void token_revoked_add(struct token_revoked *set, const Pb__Revocation *m);
/* Drops the revocations that can't apply any more. */
void token_revoked_expire(struct token_revoked *set, uint64_t now_ms);
void token_revoked_fini(struct token_revoked *set);

struct token_judgement token_revoked_judge(const struct token_revoked *set,
                                           const struct token_stamp *stamp,
                                           uint64_t now_ms);
/* Explains why a token that isn't good is refused. */
void token_revoked_refusal(const struct token_stamp *stamp,
                           struct token_judgement judgement,
                           struct token_refusal *out);

#endif
