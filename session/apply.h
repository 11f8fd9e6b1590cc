/* apply.h - the entry that is being applied. */
#ifndef SESSION_APPLY_H
#define SESSION_APPLY_H

#include "session/registry.h"
#include "session/table/pool.h"
#include "session/table/state.h"

/* The entry being applied. */
struct apply {
    struct registry *r;
    uint64_t index;
    uint64_t term;
    uint64_t time_ms;
    uint32_t version; /* of the command */
    /* of the client that sent the command; 0: the Raft leader's own */
    pool_index lease;
    /* Ids of the session whose own client gives up its device's baton in this
     * command, and its group's; 0: none. */
    uint64_t gave_up_device;
    uint64_t gave_up_group;
    const Pb__CloseSession *close; /* NULL in any other command */
    Pb__EndReason end_reason;      /* of a CloseSession or CloseLease */
    /* Even a holder that still waits passes no state on. An erasure must leave
     * none, and after a recovery, work may have begun in entries that are lost.
     */
    bool outdates_states;
    /* `close` has a state from a term that is over. */
    bool has_late_state;
    struct registry_out *out;
};

/* Sets the reply of a refused command. Call it instead of changing anything. */
void apply_refuse(struct apply *a, enum baton_status status, uint32_t reason,
                  int64_t detail);
/* Returns the session if the command's lease may act for it, under this
 * attachment (0: any). Else refuses the command and returns 0: NO_SESSION,
 * OTHER_LEASE or ATTACHMENT. */
pool_index apply_own_session(struct apply *a, uint64_t id, uint32_t attachment);

/* Raises the registry's command version, if this one is newer. */
void apply_version(struct registry *r, uint32_t version);

#endif
