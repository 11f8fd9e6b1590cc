/* token_cases.h - a table of valid and forged tokens with the expected
 * verdicts.
 *
 * The table can also test other token libraries, with the keys of
 * token_kit_jwks().
 *
 * These are the results of Debian 12's libraries
 * (docs/internals/design/dependencies.md). The test chose the key by `kid`, and
 * checked time, audience and issuer afterwards.
 *
 *   accepted              good (8)   forged (68)   signed, of odd form (41)
 *   libcjose 0.6.2.1      6          0             10
 *   librhonabwy 1.1.11    8          0             11
 *   libjwt 1.10.2         6          0             14
 *   relay/token/token.c   8          0             0
 *
 * libjwt accepts 4 forged tokens if `alg` isn't compared with the key's. All
 * three accept a `crit` that demands unknown features. librhonabwy and
 * libjwt accept two `sub` fields, so a careless issuer could let users
 * choose their name. libcjose leaves that to its caller, which refused it in
 * the test. libcjose and libjwt lack Ed25519. librhonabwy needs GnuTLS and
 * Nettle. */
#ifndef TESTS_UNIT_RELAY_TOKEN_TOKEN_CASES_H
#define TESTS_UNIT_RELAY_TOKEN_TOKEN_CASES_H

#include "relay/token/token.h"

/* Present time of all cases, in seconds since 1970. The rules are: audience
 * "relay", issuer "login", no leeway. */
#define KIT_NOW 1800000000

enum kit_kind {
    KIT_GOOD,
    KIT_FORGED, /* signed with none of the keys */
    /* signed, but ambiguous, or with a requirement that the relay doesn't
     * know */
    KIT_ODD,
    KIT_CLAIMS, /* signed, but not valid at this time or for this relay */
    KIT_UNFIT,  /* signed and valid, but not usable for a relay */
};

struct kit_case {
    const char *what;
    enum kit_kind kind;
    enum token_verdict verdict;
    char *token;
    size_t n; /* the token can contain a NUL */
};

/* Returns case number i, from 0. The caller frees its token. Returns false
 * after the last one. */
bool token_case(size_t i, struct kit_case *out);

#endif
