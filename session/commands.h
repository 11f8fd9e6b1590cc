/* commands.h - carries out the commands about leases, sessions and settings.
 * ops.c lists them all; election.h has those about elections.
 *
 * Each function fills the reply, which apply.c has set to OK at this revision.
 * The fields of clients' commands have been checked, but not those of the Raft
 * leader's own. */
#ifndef SESSION_COMMANDS_H
#define SESSION_COMMANDS_H

#include "session/apply.h"
#include "session/table/state.h"

/* --- leases.c ------------------------------------------------------------- */
void lease_open(struct apply *a, const Pb__Command *command);
void lease_close(struct apply *a, const Pb__Command *command);
void lease_expire(struct apply *a, const Pb__Command *command);
void lease_sweep(struct apply *a, const Pb__Command *command);
void lease_touch(struct apply *a, const Pb__Command *command);
/* Records a proof of life. The next one is expected from now on, and an
 * ExpireLease that was proposed before is void. */
void lease_alive(struct apply *a, pool_index lease);
/* A session has left the lease. An ended lease is removed with its window after
 * its last session. */
void lease_left(struct apply *a, pool_index lease);
/* Detaches one session, although its lease goes on. False: there is no space
 * for that, and nothing changed. */
bool lease_part_with(struct apply *a, pool_index session);

/* --- sessions.c ----------------------------------------------------------- */
void session_open(struct apply *a, const Pb__Command *command);
void session_update(struct apply *a, const Pb__Command *command);
void session_close(struct apply *a, const Pb__Command *command);
void session_attach(struct apply *a, const Pb__Command *command);
void session_end_grace(struct apply *a, const Pb__Command *command);
/* True if the tab has an attached session with this secret already. */
bool session_open_is_repeat(const struct registry *r, const Pb__OpenSession *c);
/* Sorts a few sessions by id, since pool indexes differ between replicas. */
void sessions_sort(const struct registry *r, pool_index *sessions, uint32_t n);
/* Close or detach several sessions, in the order given. All are marked first,
 * because a scope grants only once in an entry and must not grant to a session
 * that ends next. Detached sessions count their grace from `since_ms`. */
void sessions_close(struct apply *a, const pool_index *sessions, uint32_t n,
                    enum cause cause);
void sessions_detach(struct apply *a, const pool_index *sessions, uint32_t n,
                     uint64_t since_ms, enum cause cause);

/* --- settings.c ----------------------------------------------------------- */
void settings_term_start(struct apply *a, const Pb__Command *command);
void settings_node_seen(struct apply *a, const Pb__Command *command);
void settings_policy(struct apply *a, const Pb__Command *command);
void settings_limits(struct apply *a, const Pb__Command *command);
void settings_quota(struct apply *a, const Pb__Command *command);

/* --- policy.c: fields that older versions lack ---------------------------- */
/* Returns the policy as nodes of that command version read it. */
Pb__Policy policy_of_version(const Pb__Policy *message, uint32_t version);
/* Clears the fields about shared data that have their default, so that rows
 * stay as older versions wrote them. Returns true if one is left. */
bool policy_trim_shared(Pb__Policy *message);

/* --- window.c: exactly once ----------------------------------------------- */
/* Returns the reply kept for this sequence, or NULL. */
const struct reply *window_find(const struct registry *r, pool_index lease,
                                uint64_t sequence);
/* Drops replies below first_outstanding. Returns OK if a reply to `sequence`
 * can be kept, else WINDOW, LIMIT or BUSY. */
MUST_USE enum baton_status window_admit(struct registry *r, pool_index lease,
                                        uint64_t sequence,
                                        uint64_t first_outstanding);
/* True if the lease's identity has its share of all kept replies. */
bool window_exceeds_share(const struct registry *r, pool_index lease);
void window_keep(struct registry *r, pool_index lease, uint64_t sequence,
                 const struct reply *reply);
void window_drop(struct registry *r, pool_index lease);
/* Adds a block while loading rows; 0 if it exists already. */
pool_index window_load(struct registry *r, pool_index lease, uint64_t block);

#endif
