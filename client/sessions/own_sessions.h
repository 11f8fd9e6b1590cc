/* own_sessions.h - the sessions on the client's lease. */
#ifndef CLIENT_SESSIONS_OWN_SESSIONS_H
#define CLIENT_SESSIONS_OWN_SESSIONS_H

#include "client/logic/logic_role.h"
#include "util/growing.h"

/* One session of the client's lease. */
struct own_session {
    uint64_t id;
    struct client_role device;
    struct client_role group;
    uint32_t attachment;
    uint32_t state_seen; /* the last state transfer that contained it */
    /* Of a worker (own_partitions.h): what it holds, by number. A partition's
     * `state_seen` is the last of the worker's rows that had it. */
    struct map partitions;
    uint64_t row_revision;
    uint32_t rows_n;
    uint32_t number; /* of a partition */
    char path[];     /* NS\0GROUP\0DEVICE\0TAB\0 */
};

struct own_sessions {
    struct map by_id;
    /* Each scope's backup among them, by the scope's hash: an event names only
     * the new one. */
    struct map backups;
    /* Sessions whose opens were answered before the watch has reported them. */
    struct map awaited;
    /* The watch has reported everything up to this revision, unless it is in
     * the middle of a state transfer. */
    uint64_t reported_to;
    bool in_transfer;
    uint32_t state_round;
    uint64_t leading_n; /* roles that were reported as leading */
    uint32_t opening_n; /* outstanding calls that open a session */
    /* The highest session id in their answers. Events of higher ids wait in
     * events.buffered. */
    uint64_t answered_max;
    bool wants_state; /* a session's roles are unknown: restart the watch */
};

struct own_session *own_session_find(const struct own_sessions *m,
                                     uint64_t id); /* or NULL */
/* Makes a session that is in no map. `names`: namespace, group, device, tab. */
struct own_session *own_session_make(uint64_t id, const char *const names[4]);
void own_session_free(struct own_session *gone); /* accepts NULL */
/* Returns an existing session unchanged. A new one is no longer awaited. */
struct own_session *own_session_add(struct own_sessions *m, uint64_t id,
                                    const char *const names[4]);
void own_session_remove(struct own_sessions *m, struct own_session *gone);
/* Returns the session or, if it holds partitions, the one with that name; NULL:
 * none. */
struct own_session *own_session_on(const struct own_sessions *m, uint64_t id,
                                   const char *device);
/* Returns an existing partition unchanged. */
struct own_session *own_partition_add(struct own_session *worker,
                                      uint32_t number);
void own_partition_remove(struct own_session *worker, struct own_session *gone);
void own_sessions_drop_awaited(struct own_sessions *m);
void own_sessions_fini(struct own_sessions *m);
/* The name at index `at`. */
const char *own_session_name(const struct own_session *m, int at);

#endif
