/* erasures.h - forgotten groups whose names may still be in the kept history,
 * and what erasing does to an event.
 *
 * An erased event keeps its kind, numbers, times and namespace. All its other
 * texts, its capabilities, transport, reasons to end and win, message id and
 * parent are gone, except for the digest in GROUP_FORGOTTEN. Every reader of
 * the history calls erasures_apply(), so answers don't wait until the stored
 * events have changed (node/log/node_erase.h).
 *
 * A group is listed under two keys: the hash of its name for its own events,
 * and its digest for the events that have it as their parent. A key only finds
 * candidates, because names can be made to share one. The checks decide. A
 * namespace is listed like a group with an empty name. In a shared room, a
 * user's own events are those that name one of that user's devices
 * (domain/room.h).
 *
 * Owns no memory. Invariant: `all` is sorted by key.
 *
 * Erasing also removes the actors from a group's events, but the erasure's own
 * event keeps its actor. */
#ifndef NODE_EVENTS_ERASURES_H
#define NODE_EVENTS_ERASURES_H

#include "baton/v1/types.pb-c.h"
#include "util/base.h"

#define ERASURES_MAX 4096u /* groups */

struct erasure {
    uint64_t key;           /* a hash of the names, or Event.parent */
    uint64_t revision : 63; /* its events up to this one are erased */
    uint64_t of_parent : 1;
    /* The names' short_digest. Of a parent: its namespace's digest, then its
     * own rest. The first is 0 if the erasure is from a note without checks. */
    uint64_t checks[2];
};

struct erasures {
    uint32_t n;
    uint32_t groups_n; /* those that aren't `of_parent` */
    struct erasure all[2 * ERASURES_MAX];
};

/* A hash of the names that is the same for all their spellings. */
uint64_t erasures_hash(const char *namespace_name, const char *group);

/* True for an event that erases earlier ones: a record. */
bool erasures_is_record(const Pb__Event *event);
/* True if the record erases that earlier event. */
bool erasures_covers(const Pb__Event *record, const Pb__Event *event);

bool erasures_is_full(const struct erasures *list);
/* Adds the group of a record, or raises its revision. The list isn't
 * full. */
void erasures_add(struct erasures *list, const Pb__Event *event);
/* Writes what a record erases, for a node that will see it without its names.
 */
struct bytes erasures_encode(const Pb__Event *record, uint64_t revision,
                             struct erasure buffer[2]);
/* Like erasures_add(), for such bytes. It ignores malformed ones. */
void erasures_add_encoded(struct erasures *list, struct bytes encoded);
/* Removes those up to this revision. */
void erasures_remove(struct erasures *list, uint64_t revision);
/* Returns the lowest revision; UINT64_MAX: the list is empty. */
uint64_t erasures_oldest(const struct erasures *list);

/* Writes the list as it is stored. Releases up to 0.3.0 read only a note that
 * isn't `checked`. */
#define ERASURES_NOTE_BYTES ((2 * ERASURES_MAX + 1) * sizeof(struct erasure))
struct bytes erasures_note(const struct erasures *list, bool checked,
                           uint8_t buffer[ERASURES_NOTE_BYTES]);
/* The reverse. Returns `checked`. */
bool erasures_load(struct erasures *list, struct bytes note);

/* Erases the events of listed groups. Returns true if it changed any. `list`
 * may be NULL. */
bool erasures_apply(const struct erasures *list, Pb__EventBatch *batch);
bool erasures_is_erased(const Pb__Event *event);
/* True for the GROUP_FORGOTTEN or NAMESPACE_FORGOTTEN of these keys
 * (session/table/spelling.h). */
bool erasures_is_record_of(const Pb__Event *event, const char *namespace_name,
                           const char *group);

#endif
