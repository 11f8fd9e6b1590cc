/* read.h - what the registry shows of shared data. Reads change nothing.
 * GetShared and SharedResult in client.proto explain the fields. */
#ifndef SESSION_SHARED_READ_H
#define SESSION_SHARED_READ_H

#include "session/registry.h"

/* Arena space that one page needs at most. Encoded, it fits a client's
 * frame. */
#define SHARED_PAGE_ARENA_BYTES (1u << 20)

/* Fills one page, except for its age. Keys and writers are never made
 * canonical. The caller has given the group's names the registry's spelling
 * (spelling.h), and has checked `seen` and the consistency. The result's
 * strings and arrays are in `arena`.
 *
 * `now_ms` is cluster time at or after the read's arrival; an earlier time than
 * the last entry's counts as that. The page never has a value that expired by
 * then. A STALE read shows such a key as deleted. Others get BUSY (EXPIRING),
 * because the next Raft leader's clock may be behind: the expiry is due, so ask
 * again once it is applied, or let the client retry.
 *
 * INVALID: a malformed path or key. UNAVAILABLE (BEHIND): `since` or `cursor`
 * isn't applied yet. BUSY without a reason: the arena is full. */
MUST_USE enum baton_status registry_shared(const struct registry *r,
                                           const Pb__GetShared *ask,
                                           uint64_t now_ms, struct arena *arena,
                                           Pb__SharedResult *out,
                                           uint32_t *out_reason);

/* All shared data of the cluster. */
struct shared_counts {
    uint64_t groups;
    uint64_t keys; /* present ones */
    uint64_t messages;
    uint64_t bytes;     /* those for which the limit refuses a write */
    uint64_t old_bytes; /* further ones, which give way to any write */
    uint64_t bytes_max;
};
void registry_shared_counts(const struct registry *r,
                            struct shared_counts *out);

#endif
