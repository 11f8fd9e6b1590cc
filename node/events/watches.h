/* watches.h - sends clients the state, then every event in order, without gaps
 * or duplicates, from any node.
 *
 *    open(from 0) --> STATE --> LIVE --output full--> LAGGING --> LIVE
 *    open(revision) --> LAGGING --> WAITING --> BATCHED --> LIVE, or LAGGING
 *    open(revision) of a set --> FILLING --it has its groups--> LAGGING
 *    LAGGING --older than memory--> READING (disk)
 *    READING, LAGGING --revision no longer kept--> STATE, with `reset`
 *    any that waits for the disk --the disk hangs--> STATE, with `reset`
 *
 * STATE sends the groups in slot order, as the connection has space. Events
 * meanwhile are sent only for groups that were sent, at least in part: the
 * others follow with their current state. So at `synced` the client has the
 * state of that revision. A slow watch isn't dropped: it lags, and continues
 * from its position when there is space.
 *
 * The watches of a catch-up batch advance together, so that each revision is
 * read and decoded once (watch_catchup.c). Resumed watches do that, because
 * thousands come when a node fails.
 *
 * A watch can have a set of groups (watch_set.h), which its client changes. The
 * state of an added group is sent only while the watch is LIVE, so it fits into
 * the stream at the newest revision.
 *
 * Events of a forgotten group have lost their names (erasures.h), so a client
 * can't apply them to its state. A watch that would catch up over one gets
 * `reset` instead, unless its client only asked for past events.
 *
 * Owns its memory; struct watch_env lends everything else for the call. Limits:
 * watches_max in total, per_connection_max each, and WATCH_GROUPS_EACH times
 * watches_max groups in sets. Invariant: a LIVE watch has received every
 * matching event up to the last published revision.
 *
 * A connection's output is full at client-queue-mb. history.h has the events
 * in memory. */
#ifndef NODE_EVENTS_WATCHES_H
#define NODE_EVENTS_WATCHES_H

#include "baton/v1/client.pb-c.h"
#include "domain/share.h"
#include "node/events/erasures.h"
#include "node/events/history.h"
#include "node/events/holders.h"
#include "session/registry.h"
#include "store/store.h"
#include "transport/transport.h"
#include "util/arena.h"

struct watches;

/* Space that a connection needs before its watch continues: for one part (with
 * the longest names, a scope takes 850 bytes and a session 700), and for events
 * meanwhile. Far below the limit for a frame. */
#define WATCH_SPACE_BYTES (256u << 10)
/* A watch that catches up outside a catch-up batch sends this much, then waits
 * until the connection has written it. More would cost the node memory and
 * time, and delay the connection's answers and other watches. */
#define WATCH_AHEAD_BYTES (256u << 10)
/* A group in a set takes less memory than a watch, and a relay has thousands.
 */
#define WATCH_GROUPS_EACH 16u
#define WATCH_GROUPS_MAX  100u  /* in Watch.groups */
#define WATCH_CHANGE_MAX  1024u /* names in a SetChange */

struct watch_env {
    struct transport *transport;
    struct store *store;
    const struct registry *registry;
    const struct history *history;
    const struct holders *holders;   /* NULL: none */
    const struct erasures *erasures; /* NULL: none */
    struct arena *arena;             /* scratch; the functions reset it */
    /* scratch for one encoded message and a batch after it: more than
     * FRAME_CLIENT_BYTES_MAX */
    uint8_t *frame;
    size_t frame_bytes;
    uint64_t cluster_ms; /* now */
    uint64_t now_ms;     /* by the node's own clock */
    uint64_t applied;
    uint64_t horizon;  /* oldest revision on disk or in memory */
    uint64_t read_tag; /* tag for store reads; the watch's slot is added */
    /* WATCH_SPACE_BYTES, unless names are known to be short */
    uint64_t space_bytes;
    uint64_t seed; /* random and constant, for hashes of names */
    bool alone;    /* this node is behind: a new watch is told at once */
};

/* Returns NULL if memory is short. */
struct watches *watches_new(uint32_t watches_max, uint32_t per_connection_max);
void watches_free(struct watches *ws);
/* Lowers the limit of groups in sets to those that fit into these bytes. */
void watches_fit_groups(struct watches *ws, uint64_t bytes_n);

struct watch_asker {
    uint64_t conn;
    uint64_t id; /* of the request; identifies the watch on its connection */
};
struct watch_refusal {
    uint32_t reason;
    int64_t detail;
};
/* Opens a client's watch. LIMIT, INVALID, or CONFLICT: the id is in use.
 * watches_pump() sends the data. */
MUST_USE enum baton_status watches_open(struct watches *ws,
                                        const struct watch_env *env,
                                        struct watch_asker asker,
                                        const Pb__Watch *watch,
                                        struct watch_refusal *out);
/* Carries out `watch->change`, and answers. NOT_FOUND, or INVALID, which closes
 * the watch. */
MUST_USE enum baton_status watches_change(struct watches *ws,
                                          const struct watch_env *env,
                                          struct watch_asker asker,
                                          const Pb__Watch *watch,
                                          struct watch_refusal *out);
void watches_close(struct watches *ws, uint64_t conn, uint64_t id);
void watches_close_conn(struct watches *ws, uint64_t conn);
struct share_use watches_use(const struct watches *ws,
                             struct bytes namespace_name);

/* Sends the events of a revision, right after it was applied. `batch` has them
 * as messages, in the same order. */
void watches_publish(struct watches *ws, const struct watch_env *env,
                     const struct event *events, const Pb__EventBatch *batch);
/* Returns how often a watch was compared with an event of the last batch. */
uint64_t watches_looked(const struct watches *ws);
/* True if dozens of watches may have the same filter. */
bool watches_are_crowded(const struct watches *ws);
/* Returns about the number of watches that get a group's events, without sets
 * and those of leases. */
uint32_t watches_audience(const struct watches *ws, struct bytes namespace_name,
                          struct bytes group);

/* Continues watches that aren't LIVE, for their budgets, new ones first.
 * Returns true if some could continue at once. */
bool watches_pump(struct watches *ws, const struct watch_env *env);
/* Continues a lease's own watch on that connection, for one budget. Returns
 * the work, in WORK_STEP. Don't call it while an entry
 * is applied. */
uint32_t watches_lease_tell(struct watches *ws, const struct watch_env *env,
                            uint64_t conn, uint64_t lease);
/* True if that watch is LIVE, or the client has none. */
bool watches_lease_told(const struct watches *ws, uint64_t conn,
                        uint64_t lease);
/* Lists up to `ids_max` watches of the connection that wait for the disk, and
 * returns their number. */
size_t watches_stalled(const struct watches *ws, const struct watch_env *env,
                       uint64_t conn, uint64_t *out_ids, size_t ids_max);
/* Sends the current revision to watches without recent events. Otherwise, after
 * a reconnect, another node would search all events since their last one. Call
 * it between entries. watches_pump() continues if they are many. */
void watches_tell_quiet(struct watches *ws, const struct watch_env *env);
/* Tells all watches that this node is behind (node_lag.h), so that they can
 * move to another one. */
void watches_tell_alone(const struct watches *ws, const struct watch_env *env);
/* Handles the answer to a store read with our tag. */
void watches_read(struct watches *ws, const struct watch_env *env,
                  uint64_t slot, const struct store_event *event);
/* A snapshot replaced the registry: all watches restart with `reset`. */
void watches_reset(struct watches *ws);

/* Closes the connections of all watches, which continue on other nodes from
 * their position. */
void watches_send_away(const struct watches *ws, struct transport *transport,
                       const char *why);

/* Walks over all watches, which may be closed meanwhile. *cursor is first 0;
 * false at the end. The filter's names are valid until its watch is closed. */
bool watches_next(struct watches *ws, uint32_t *cursor,
                  struct watch_asker *out_asker, Pb__Watch *out_filter);
uint32_t watches_count(const struct watches *ws);
/* Returns the number of groups in all sets. */
uint64_t watches_groups(const struct watches *ws);
/* True if a watch isn't LIVE. */
bool watches_lag(const struct watches *ws);

/* True if the event matches the filter, whose names are keys
 * (session/table/spelling.h). GetEvents uses it, too. */
bool watch_matches(const char *namespace_name, const char *group,
                   uint64_t lease, const Pb__Event *event);

#endif
