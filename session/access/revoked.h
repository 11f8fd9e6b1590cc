/* revoked.h - the revocations of tokens (domain/revocation.h).
 *
 *   oldest <-> @5 <-> @9 <-> @12 <-> newest     by revision, for readers
 *
 * They have a pool and a limit of their own, so full shared data blocks none,
 * and Forget doesn't touch them. Any entry removes some that are over. A
 * lifted one keeps its record as a tombstone, for relays that were cut off.
 *
 * Invariant: one record for each pair of digests, in list, table and heap. */
#ifndef SESSION_ACCESS_REVOKED_H
#define SESSION_ACCESS_REVOKED_H

#include "session/apply.h"
#include "session/table/rows.h"

/* Records in the pool, unless it has fewer for sessions. Half may be in use. */
#define REVOKED_CAPACITY (1u << 19)
#define REVOKED_PAGE     2048u

/* The fields are those of the message Revocation. */
struct revoked_record {
    struct object object;
    uint64_t revision; /* key of its row; 0: a free record */
    uint64_t user;
    uint64_t device;
    uint64_t before_ms;
    uint64_t until_ms;
    uint64_t lifted_ms;
    uint32_t account;
    pool_index older;
    pool_index newer;
    uint32_t heap_at; /* the heap has its expires_ms */
};

static inline struct revoked_record *revoked_at(const struct registry *r,
                                                pool_index s)
{
    return pool_at(&r->pools[OBJECT_REVOKED], s);
}

/* --- the command, as in session/ops.h ------------------------------------- */
MUST_USE enum baton_status revoked_check_command(const Pb__Command *command,
                                                 uint32_t *out_reason,
                                                 int64_t *out_detail);
/* For the Raft leader, before it logs a checked command that has names.
 * Replaces them by digests, and sets the time. */
void revoked_seal(Pb__Command *command, uint64_t wall_ms);
void revoked_apply(struct apply *a, const Pb__Command *command);
/* Removes a few that are over at the registry's time. */
void revoked_expire(struct registry *r);

/* Fills `out` with a page of those after `since`, in `arena`. Returns how many
 * records it looked at. */
uint32_t revoked_read(const struct registry *r, uint64_t since,
                      struct arena *arena, Pb__RevocationsResult *out);

/* --- rows ----------------------------------------------------------------- */
/* Returns the record as a message, in `arena`. */
const ProtobufCMessage *revoked_row(const struct registry *r, pool_index s,
                                    struct arena *arena);
/* Creates the record of a row; 0: the row is refused. */
pool_index revoked_load_row(struct registry *r, struct bytes value,
                            struct arena *scratch);

/* Its part of registry_check(). */
void revoked_check(const struct registry *r);

#endif
