/* change_query.h - which events a reader of a change stream wants (its query),
 * and after which event (its cursor). change_stream.h tells the story.
 *
 * The parsers do no I/O, and are safe for any text. */
#ifndef RELAY_API_WATCH_CHANGE_QUERY_H
#define RELAY_API_WATCH_CHANGE_QUERY_H

#include "util/base.h"

#define CHANGE_USERS_MAX 100
/* Space for a query's names. It equals the limit for a whole URL, because few
 * names grow in their canonical form. */
#define CHANGE_NAMES_BYTES 4096
#define CHANGE_ID_BYTES    64
#define CHANGE_ERROR_BYTES 320

enum change_type {
    CHANGE_LEADER,
    CHANGE_PRESENCE,
    CHANGE_STATE,
    CHANGE_FALSE_CLAIM,
    CHANGE_MESSAGE, /* only for readers that name it */
    CHANGE_ROLE,    /* likewise */
    /* Every reader gets the remaining types, so a query can't name them. */
    CHANGE_FORGOTTEN,
    CHANGE_RESET,
    CHANGE_SYNCED,
};
const char *change_type_name(enum change_type type);
/* Parses a list of types with commas into a bit for each enum change_type.
 * Returns false if a name is unknown. */
MUST_USE bool change_types_read(const char *list, uint32_t *out);
#define CHANGE_TYPES_TEXT                                                      \
    "leader, presence, state, false_claim, message or role"

/* The position just after an event, which is the same at every relay. A reader
 * with a zeroed cursor needs the initial state. */
struct event_cursor {
    /* The cluster's id. A recovery changes it, and so voids all older
     * cursors. */
    uint64_t cluster;
    uint64_t revision;
    /* The event's index among the namespace's events of that revision,
     * including the events that readers don't see. */
    uint32_t index;
    /* When a worker's session ends, the cluster sends one event, and the relay
     * adds a *vacancy* for each of the worker's partitions: a `leader` event
     * without a holder. For a vacancy, this is the partition's number + 1;
     * otherwise 0. */
    uint32_t vacancy;
};
#define CHANGE_WHOLE UINT32_MAX /* the index after a revision's last event */

static inline bool event_cursor_is_before(struct event_cursor a,
                                          struct event_cursor b)
{
    return a.revision != b.revision ? a.revision < b.revision
           : a.index != b.index     ? a.index < b.index
                                    : a.vacancy < b.vacancy;
}
/* Writes the cursor as an event's id: CLUSTER-REVISION[-INDEX[-VACANCY]]. */
void event_cursor_write(struct event_cursor cursor, char out[CHANGE_ID_BYTES]);
/* Parses such an id. Any other text gives the zeroed cursor. */
struct event_cursor event_cursor_read(struct bytes id);

struct change_query {
    uint32_t types; /* bits by enum change_type */
    /* The wanted users and rooms, as sorted results of change_user(). Without
     * any, the reader wants all. */
    uint32_t users_n;
    uint64_t users[CHANGE_USERS_MAX];
    /* The names of their groups, each with its NUL, in names_n bytes. If they
     * don't fit, names_n is 0, and the stream watches the whole namespace. */
    uint32_t names_n;
    char names[CHANGE_NAMES_BYTES];
    struct event_cursor after;
    /* If the reader falls out of the backlog, it keeps its cursor and reads the
     * history. Other readers get a new initial state. */
    bool resumes_when_slow;
};
/* Parses the query of a URL. Returns false, with a sentence in `error`, if a
 * parameter is wrong. */
MUST_USE bool change_query_read(const char *target, struct change_query *out,
                                char error[CHANGE_ERROR_BYTES]);
/* Returns the hash that stands for the canonical name of a user's or a room's
 * group. */
uint64_t change_user(const char *name);
bool change_query_wants(const struct change_query *q, enum change_type type,
                        uint64_t user);

#endif
