/* judge.h - decides whether an identity may make a request.
 *
 * judge.c lists the verbs that each request needs; one that it doesn't list
 * needs `admin`. Leases and sessions are judged as the registry has them now,
 * which is enough: their owner and namespace never change. An id that isn't
 * applied yet, or a session in a namespace on which the identity has no verb,
 * is replaced in the request by an id that never exists. The answer is then the
 * same as for a wrong id, and tells nothing about another tenant.
 *
 * Only the identity that opened a lease may renew it or send commands with it.
 * Other identities may watch the lease if they have `read` on `*`. A client
 * that opened its lease before it had its identity is refused too ("may not use
 * lease"), and opens a new lease within one TTL.
 *
 * A node that lags or is cut off may have outdated rules. It answers
 * UNAVAILABLE instead of refusing, so that the client tries another node.
 *
 * Forgetting a user also releases that user's reservations in baton-claims, and
 * needs no verb on that namespace. */
#ifndef SESSION_ACCESS_JUDGE_H
#define SESSION_ACCESS_JUDGE_H

#include "session/access/access.h"

/* Results for leases in many namespaces. Zero it when the rules change. */
#define LEASE_MEMOS_N 1024u
struct lease_memos {
    struct lease_memo {
        uint64_t lease;
        uint32_t stakes_raised; /* of the lease, at that time */
        uint32_t stake;         /* access_lease_offender() */
    } all[LEASE_MEMOS_N];
};

struct judging {
    const struct registry *r;
    uint32_t identity;
    struct lease_memos *memos;
};

struct access_verdict {
    /* OK; NOT_ALLOWED (UNIDENTIFIED, VERB, LEASE_OWNER); for a lease's watch
     * also NOT_FOUND (NO_LEASE) and UNAVAILABLE (BEHIND) */
    enum baton_status status;
    uint32_t reason;
    /* The missing verbs; with LEASE_OWNER, for a session on the lease. */
    uint32_t lacks;
    /* Their namespace, as the request or the registry spells it; empty:
     * all. Valid as long as both are unchanged */
    struct bytes namespace_name;
    bool anywhere;  /* instead: any namespace would do */
    uint64_t lease; /* the lease that is refused, if it is about one */
};

/* Call it only while access control is on, and for requests that only the Raft
 * leader answers only there, once it has applied all earlier terms. */
struct access_verdict access_judge(const struct judging *j,
                                   const Pb__ClientRequest *request);

/* True if the identity may read the namespace; "": all of them. */
bool access_reads(const struct registry *r, uint32_t identity,
                  struct bytes namespace_name);

#endif
