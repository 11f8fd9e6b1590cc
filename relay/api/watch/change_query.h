/* change_query.h - which events a reader wants, and from where. No I/O; safe
 * for any text. */
#ifndef RELAY_API_WATCH_CHANGE_QUERY_H
#define RELAY_API_WATCH_CHANGE_QUERY_H

#include "proto/base.h"

#define CHANGE_USERS_MAX 100
/* as a whole URL; few names grow in their canonical form */
#define CHANGE_NAMES_BYTES 4096
#define CHANGE_ID_BYTES    64
#define CHANGE_ERROR_BYTES 320

enum change_type {
    CHANGE_LEADER,
    CHANGE_PRESENCE,
    CHANGE_STATE,
    CHANGE_FALSE_CLAIM,
    CHANGE_MESSAGE,   /* only for readers that name it */
    CHANGE_FORGOTTEN, /* every reader gets this one and the next two */
    CHANGE_RESET,
    CHANGE_SYNCED,
};
const char *change_type_name(enum change_type type);
/* Reads names with commas, as bits by enum change_type. False: one is unknown.
 */
MUST_USE bool change_types_read(const char *list, uint32_t *out);
#define CHANGE_TYPES_TEXT "leader, presence, state, false_claim or message"

/* The cursor behind an event. Zeroed: the reader needs a picture. */
struct event_cursor {
    uint64_t cluster; /* a recovery changes it */
    uint64_t revision;
    /* among the namespace's events of that revision, hidden ones included */
    uint32_t index;
    /* for a vacancy that follows from that event: the partition's number + 1 */
    uint32_t vacancy;
};
#define CHANGE_WHOLE UINT32_MAX /* the index behind a revision's last event */

static inline bool event_cursor_is_before(struct event_cursor a,
                                          struct event_cursor b)
{
    return a.revision != b.revision ? a.revision < b.revision
           : a.index != b.index     ? a.index < b.index
                                    : a.vacancy < b.vacancy;
}
/* Writes the cursor as an event's id. */
void event_cursor_write(struct event_cursor cursor, char out[CHANGE_ID_BYTES]);
/* Any other text gives the zeroed cursor. */
struct event_cursor event_cursor_read(struct bytes id);

struct change_query {
    uint32_t types;   /* bits by enum change_type */
    uint32_t users_n; /* with the rooms; 0: all */
    uint64_t users[CHANGE_USERS_MAX];
    /* their names, each with its NUL; none if they don't fit */
    uint32_t names_n;
    char names[CHANGE_NAMES_BYTES];
    struct event_cursor after;
    /* If it is too slow, it reads the history instead of a new picture. */
    bool patient;
};
/* Reads the query of a URL. False: `error` has a sentence. */
MUST_USE bool change_query_read(const char *target, struct change_query *out,
                                char error[CHANGE_ERROR_BYTES]);
/* Returns the hash that stands for a user's canonical name. */
uint64_t change_user(const char *name);
bool change_query_wants(const struct change_query *q, enum change_type type,
                        uint64_t user);

#endif
