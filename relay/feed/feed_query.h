/* feed_query.h - which events a reader wants, and from where. No I/O; safe for
 * any text. */
#ifndef RELAY_FEED_FEED_QUERY_H
#define RELAY_FEED_FEED_QUERY_H

#include "proto/base.h"

#define FEED_USERS_MAX 100
/* as a whole URL; few names grow in their canonical form */
#define FEED_NAMES_BYTES 4096
#define FEED_ID_BYTES    64
#define FEED_ERROR_BYTES 320

enum feed_type {
    FEED_LEADER,
    FEED_PRESENCE,
    FEED_STATE,
    FEED_FALSE_CLAIM,
    FEED_MESSAGE,   /* only for readers that name it */
    FEED_FORGOTTEN, /* every reader gets this one and the next two */
    FEED_RESET,
    FEED_SYNCED,
};
const char *feed_type_name(enum feed_type type);
/* Reads names with commas, as bits by enum feed_type. False: one is unknown. */
MUST_USE bool feed_types_read(const char *list, uint32_t *out);
#define FEED_TYPES_TEXT "leader, presence, state, false_claim or message"

/* The place behind an event. Zeroed: the reader needs a picture. */
struct event_place {
    uint64_t cluster; /* a recovery changes it */
    uint64_t revision;
    /* among the namespace's events of that revision, hidden ones included */
    uint32_t index;
    /* for a vacancy that follows from that event: the partition's number + 1 */
    uint32_t part;
};
#define FEED_WHOLE UINT32_MAX /* the index behind a revision's last event */

static inline bool event_place_is_before(struct event_place a,
                                         struct event_place b)
{
    return a.revision != b.revision ? a.revision < b.revision
           : a.index != b.index     ? a.index < b.index
                                    : a.part < b.part;
}
/* Writes the place as an event's id. */
void event_place_write(struct event_place place, char out[FEED_ID_BYTES]);
/* Any other text gives the zeroed place. */
struct event_place event_place_read(struct bytes id);

struct feed_query {
    uint32_t types;   /* bits by enum feed_type */
    uint32_t users_n; /* with the rooms; 0: all */
    uint64_t users[FEED_USERS_MAX];
    /* their names, each with its NUL; none if they don't fit */
    uint32_t names_n;
    char names[FEED_NAMES_BYTES];
    struct event_place after;
    /* If it is too slow, it reads the history instead of a new picture. */
    bool patient;
};
/* Reads the query of a URL. False: `error` has a sentence. */
MUST_USE bool feed_query_read(const char *target, struct feed_query *out,
                              char error[FEED_ERROR_BYTES]);
/* Returns the hash that stands for a user's canonical name. */
uint64_t feed_user(const char *name);
bool feed_query_wants(const struct feed_query *q, enum feed_type type,
                      uint64_t user);

#endif
