/* record.h - stores a scope's hand-off state. handover.h has the rules.
 *
 * The record is a struct state_record in the scope's extra. Its bytes can be in
 * two places:
 *
 * - A *blob* is memory that is reserved for hand-offs. It is freed with its
 *   scope, or normally STATE_KEEP_MS after the last grant.
 * - A *key* of shared data (session/shared/progress.h) outlasts the scope, but
 *   counts against the application's limits.
 *
 * The blob is never older than the key. A record that has neither is lost. */
#ifndef SESSION_HANDOVER_RECORD_H
#define SESSION_HANDOVER_RECORD_H

#include "session/apply.h"
#include "session/table/extras.h"

/* Returns a copy of the scope's record; all zero: it has none. */
struct state_record state_record_of(const struct registry *r,
                                    struct scope_ref ref);
static inline bool state_record_exists(struct state_record record)
{
    return record.blob != 0 || record.writer_epoch != 0;
}
/* Returns the bytes in the blob, whoever may read them. */
struct bytes state_record_blob(const struct registry *r, struct scope_ref ref);

/* The state that a holder receives. */
struct received_state {
    uint32_t n;          /* 0: none */
    const uint8_t *data; /* NULL: progress_get() copies it from the key */
};
/* Decides what the holder receives. Events, rows and reads all use it. */
struct received_state state_record_received(const struct registry *r,
                                            struct scope_ref ref);

/* Returns the limit that leaves no blob for the scope, or OK. */
struct reply state_record_refusal(const struct apply *a, struct scope_ref ref);
/* Copies the state into the blob. Returns false, and changes nothing, if the
 * state is empty or a limit refuses it. */
bool state_record_store(struct apply *a, struct scope_ref ref,
                        struct bytes state);
/* Reserves the record for the next holder. */
void state_record_pass(struct registry *r, struct scope_ref ref);

/* The holder's work has used up the state that it read from the key. Like an
 * evicted blob, that leaves a record without bytes until the term ends. */
void state_record_key_used(struct registry *r, struct scope_ref ref);

/* The next three change the scope's deadline, so the caller schedules it. */

/* Lets a holder with work read the record, and restarts the blob's time. */
void state_record_offer(struct apply *a, struct scope_ref ref);
/* Frees the blob. The record stays, so that a loss can be reported. */
void state_record_evict(struct registry *r, struct scope_ref ref);
/* Removes the record and its blob, but not the key. */
void state_record_clear(struct registry *r, struct scope_ref ref);

#endif
