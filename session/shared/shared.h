/* shared.h - the shared data of groups: versioned keys and kept messages. The
 * rest of session/ calls this header; nodes read through read.h.
 *
 * A user's devices need the same data even if they are never online together.
 * So the data outlasts the group's last session, until it expires or a Forget
 * erases it. Each write gets its log index as its *revision*, and a returning
 * device asks for the changes after the last revision that it saw.
 *
 * For example, a phone writes theme=dark, loses its connection, and then writes
 * theme=light through another relay. The first write may reach the log last.
 * The phone has numbered its writes, so the registry refuses the older write,
 * and a laptop that connects tomorrow reads "light".
 *
 * A write takes these steps, all within its one log entry:
 *
 *   check.c   refuses malformed fields
 *   order.c   stops a retry from counting twice, and a late write from undoing
 *             a newer write or an erasure
 *   write.c   checks the write's conditions and limits, and stores it
 *   change.c  drops old versions to make space, and adds the event
 *
 * These rules keep the data correct in limited memory:
 *
 * - A write passes all checks before it changes data, as there is no rollback.
 * - A full cluster drops replaced versions and records of deletions. It refuses
 *   a write rather than evict the current value of a key.
 * - Limits count fixed costs (cost.h) instead of actual memory, and eviction
 *   goes by revision. So all replicas refuse and drop the same items.
 * - A group remembers the newest deletion and message that it has dropped, so a
 *   reader learns that it has missed something.
 * - Saved progress and job records are hidden keys, so the same limits and
 *   erasures cover them.
 *
 * The other files:
 *
 *   records.h, group_data.c  the records in memory, and their links
 *   layout.c, blob.c         how a record and its bytes are packed
 *   read.c                   reads keys and messages
 *   erase.c, due.c           expiry and Forget, and the commands for them
 *   family.c, members.c      the sessions and room data that a Forget reaches
 *   digest.c                 hashes names that must not be kept
 *   tally.c, usage.c         count and report the usage of each namespace
 *   progress.c, jobs.c       saved progress and job records
 *   rows.c, audit.c          checkpoints and invariants */
#ifndef SESSION_SHARED_SHARED_H
#define SESSION_SHARED_SHARED_H

#include "session/apply.h"
#include "session/table/rows.h"

/* --- check.c: fields, as in session/check.h ------------------------------- */
MUST_USE enum baton_status shared_check_group(const Pb__Path *path,
                                              uint32_t *out_reason);
bool shared_is_key(const char *key);
MUST_USE enum baton_status shared_check_put(const Pb__Command *command,
                                            uint32_t *out_reason,
                                            int64_t *out_detail);
MUST_USE enum baton_status shared_check_post(const Pb__Command *command,
                                             uint32_t *out_reason,
                                             int64_t *out_detail);
MUST_USE enum baton_status shared_check_forget(const Pb__Command *command,
                                               uint32_t *out_reason,
                                               int64_t *out_detail);

/* --- write.c and erase.c: commands, as in session/commands.h -------------- */
void shared_put(struct apply *a, const Pb__Command *command);
void shared_post(struct apply *a, const Pb__Command *command);
void shared_forget(struct apply *a, const Pb__Command *command);
void shared_sweep(struct apply *a, const Pb__Command *command);
void shared_expire(struct apply *a, const Pb__Command *command);
/* True if a PutKey or PostMessage has been applied before. */
bool shared_is_repeat(const struct apply *a, const Pb__Command *command);
/* Erases a group's data as a part of its namespace, unless it has sessions or
 * its own Forget runs. */
void shared_forget_part(struct apply *a, struct bytes namespace_name,
                        struct bytes group);
/* The group's last session ended. Call this once the group can't be found, and
 * before its namespace is removed. */
void shared_group_left(struct apply *a, pool_index group);

/* --- due.c ---------------------------------------------------------------- */
/* Writes 1 to `max` commands for a record that is due; 0 if the arena is full.
 * *out_work: what applying them costs, counted in sessions. */
uint32_t shared_due(const struct registry *r, pool_index record,
                    struct due_space space, uint32_t *out_work);
/* Returns the cost of erasing the group data, likewise. */
uint32_t shared_erase_work(const struct registry *r, pool_index group_data);

/* --- rows.c --------------------------------------------------------------- */
/* The key of a record's row; also of a deleted one. */
struct row_key shared_row_key(const struct registry *r, pool_index record);
/* Returns the row's message, in `arena`. */
const ProtobufCMessage *shared_row(const struct registry *r, pool_index record,
                                   struct arena *arena);
/* Returns the new record; 0: this version can't have written the row. */
pool_index shared_load_row(struct registry *r, struct bytes key,
                           struct bytes value, struct arena *scratch);
void shared_load_end(struct registry *r);

/* --- group_data.c --------------------------------------------------------- */
/* Frees the deleted records, once a checkpoint has walked all rows of records.
 * Other records move. */
void shared_free_deleted(struct registry *r);
/* Walks all records, also deleted ones; 0 starts and ends the walk. */
pool_index shared_record_after(const struct registry *r, pool_index record);

/* --- audit.c -------------------------------------------------------------- */
/* Its part of registry_check(). */
void shared_check(const struct registry *r);

#endif
