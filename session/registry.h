/* registry.h - the replicated state machine that knows who is connected and who
 * leads. Start here to read session/.
 *
 * Raft gives every node the same log. The registry turns that log into leases,
 * sessions, leaders and shared data, so any node can take over after a failure.
 *
 *     namespace --< group --< device --< session >-- lease      --< has many
 *
 * A *session* is one participant, such as a browser tab or a worker. It depends
 * on the *lease* of its client, which heartbeats keep alive. Each device and
 * each group is a *scope*: it elects one leader, the *holder* of its baton.
 *
 * For example, a leader tab closes. The node passes the committed CloseSession
 * to registry_apply(), which removes the session and grants the baton to
 * another tab. It returns a reply for the client and events for the watchers.
 *
 * All replicas must compute the same results, and must stay responsive:
 *
 * - Only log entries change the replicated state, and their timestamps are its
 *   only clock. Even a timeout needs an entry: registry_due() returns the
 *   commands that the Raft leader should propose.
 * - Results never depend on pool indexes, or on the order of lists and hash
 *   tables. These differ between a replica that loaded a checkpoint and a
 *   replica that replayed the log.
 * - Limits that affect results are in the log, too.
 * - New behaviour depends on the command's version, because an old entry must
 *   have the same effect as in the release that wrote it.
 * - The work and the events of an entry are limited. A large job, such as
 *   detaching all sessions of a dead relay, takes many entries.
 *
 * Each subfolder has one header that explains it:
 *
 *   election/election.h     who leads, and when the baton moves
 *   handover/handover.h     the state that a holder passes to its successor
 *   partition/partitions.h  how workers divide partitions among themselves
 *   shared/shared.h         the keys and kept messages of a group
 *   access/access.h         authentication and permissions
 *   capacity/capacity.h     limits that fit the smallest node
 *   table/state.h           objects in memory, and their rows on disk
 *
 * To follow a command, read apply.c, and then the command's row in ops.c. The
 * other main files in this folder are:
 *
 *   leases.c, sessions.c  open and close leases and sessions
 *   window.c              keeps replies, so that a retry has no second effect
 *   settings.c, policy.c  limits and policies
 *   due.h                 deadlines that follow from the log
 *   deadlines.h           lease expiry, which also depends on heartbeats
 *   event.h, views.h      what watchers and readers see
 *   forgetting.h          erases a namespace
 *   placement.h           decides which namespaces this cluster serves
 *   recovery.h            prepares a lost cluster's data for a new cluster
 *
 * The registry owns the memory given to registry_init(). It allocates nothing
 * and does no I/O. */
#ifndef SESSION_REGISTRY_H
#define SESSION_REGISTRY_H

#include "baton/v1/client.pb-c.h"
#include "baton/v1/command.pb-c.h"
#include "domain/lineage.h"
#include "domain/partition.h"
#include "domain/status.h"
#include "proto/protocol.h"
#include "session/event.h"
#include "util/arena.h"

struct registry;

/* Sizes of the pools, in objects. All nodes use REGISTRY_LIMITS_DEFAULT; tests
 * use smaller ones. */
struct registry_limits {
    uint32_t namespaces_n;
    uint32_t groups_n;
    uint32_t devices_n;
    uint32_t sessions_n;
    uint32_t leases_n;
    uint32_t window_blocks_n; /* of 16 replies */
    /* scopes with a hand-off, a past holder, recent moves or a false claim */
    uint32_t scope_extras_n;
    /* sessions that are detached, cooling down, demoted or slow */
    uint32_t session_extras_n;
    uint32_t states_n; /* states kept for a successor, 64 KiB each */
    /* Highest limit for all shared data; 0: 2 MiB. It reserves 1.7 times as
     * much address space. Older commands have a lower one: shared/cost.h. */
    uint32_t shared_bytes;
    /* Contenders from which a scope gets indexes; 0: the default. No result
     * depends on it, so tests give replicas different ones. */
    uint32_t large_from;
    /* Share of all this for which there is memory; 0: all. Results depend on
     * it only through SetRoom. The owner stops if registry_outgrown(). */
    uint32_t capacity_percent;
};
#define REGISTRY_LIMITS_DEFAULT                                                \
    {                                                                          \
        .namespaces_n = 1u << 16,                                              \
        .groups_n = 1u << 22,                                                  \
        .devices_n = 1u << 22,                                                 \
        .sessions_n = 1u << 22,                                                \
        .leases_n = 1u << 20,                                                  \
        .window_blocks_n = 1u << 21,                                           \
        .scope_extras_n = 1u << 22,                                            \
        .session_extras_n = 1u << 22,                                          \
        .states_n = 1u << 12,                                                  \
        .shared_bytes = 1u << 31,                                              \
    }

/* Limits for one entry. */
#define EVENTS_MAX         576  /* nine for each session of a sweep */
#define SWEEP_MAX          64   /* sessions in one SweepLease */
#define TOUCHED_MAX        4096 /* leases in one Touched */
#define WINDOW_REPLIES_MAX 8192 /* of one client, not yet acknowledged */
#define STATE_BYTES_MAX    65536
#define TEXT_BYTES_MAX     256
/* The leader's own commands in flight change about so many sessions at most. A
 * client's command waits behind them in the log. */
#define DUE_SESSIONS_MAX 512
/* Commands for scopes, and again for shared data, that come on top. */
#define DUE_SHARE_N 32
#define DUE_MAX     (DUE_SESSIONS_MAX + 2 * DUE_SHARE_N)

struct registry_entry {
    uint64_t index;
    uint64_t term;
    uint64_t time_ms; /* cluster time; >= that of the entry before */
    /* NULL: only index and time change (no-op, configuration) */
    const Pb__Command *command;
};

struct reply {
    enum baton_status status;
    uint32_t reason;
    uint64_t id;
    uint64_t epoch;
    uint64_t revision;
    int64_t detail;
};

/* The partitions that a worker lost by its end. Its event points to the set. */
struct vacated {
    uint64_t session;
    uint32_t set_n;       /* bytes, without zeros at the end */
    uint32_t abandoned_n; /* as Event.states_abandoned */
    uint8_t set[PARTITION_SET_BYTES];
};

/* The names in a ROLE_CHANGED, whose session may end in the same entry. */
struct role_texts {
    char parent[NAME_BYTES_MAX + 1];
    char pool[NAME_BYTES_MAX + 1];
    char device[NAME_BYTES_MAX + 1];
    char tab[NAME_BYTES_MAX + 1];
};

/* The results of one entry. Views in events are valid until the next apply. */
struct registry_out {
    bool has_reply; /* the entry had a command */
    bool duplicate; /* the reply was found in the client's window */
    struct reply reply;
    uint32_t compared_n; /* contenders or sessions that a search looked at */
    uint32_t events_n;
    uint32_t vacated_n;
    uint32_t roles_n;
    struct event events[EVENTS_MAX];
    struct vacated vacated[SWEEP_MAX];
    /* A scope is granted at most once in an entry, and vacated once. */
    struct role_texts roles[2 * SWEEP_MAX];
};

size_t registry_bytes(const struct registry_limits *limits);

/* `memory`: registry_bytes(), zeroed, aligned to 64. It may be mapped lazily:
 * unused parts are never touched. */
struct registry *registry_init(void *memory,
                               const struct registry_limits *limits);

/* Sets random bits of this node's own, before the first entry or row. They only
 * change where named objects lie in memory, so that clients can't choose names
 * that slow lookups down. Default: 0. */
void registry_seed(struct registry *r, uint64_t seed);

/* Applies an entry; entries come in order without a gap. Commands may hold any
 * bytes: invalid ones are refused in the reply. `out` needs no reset. */
void registry_apply(struct registry *r, const struct registry_entry *entry,
                    struct registry_out *out);

/* Asserts that references, lists, heap and counts are consistent, and that
 * holders and backups are the ones that a full walk elects. O(n). */
void registry_check(const struct registry *r);

/* --- rows ----------------------------------------------------------------- */
struct row_change {
    struct bytes key;   /* <= 32 bytes */
    struct bytes value; /* empty: the row is deleted */
};
/* Arena space that a row needs, including its message. */
#define ROW_BYTES_MAX (2 * PAYLOAD_BYTES_MAX + 8192)
/* Returns the next changed row, or false at the end. Always walk to the end:
 * only then is registry_hash() the state hash at the applied index. Each call
 * needs ROW_BYTES_MAX free in `arena`; you may reset it between calls. Ends the
 * validity of the last apply's views. */
bool registry_rows_next(struct registry *r, struct arena *arena,
                        struct row_change *out);
uint64_t registry_hash(const struct registry *r);
/* Returns a row's part of the state hash, which is the sum of all parts modulo
 * 2^64; never 0. So a checkpoint can be verified before its rows are loaded. */
uint64_t registry_row_hash(struct bytes key, struct bytes value);
/* True if so many deleted objects wait for the walk over rows that space for
 * new ones runs short. */
bool registry_is_nearly_full(const struct registry *r);
/* True then, or if a later walk would take too long. */
bool registry_wants_checkpoint(const struct registry *r);
/* True if they leave hardly any space for new objects. */
bool registry_needs_checkpoint(const struct registry *r);

/* Load a checkpoint into a fresh registry: every row in key order, then
 * registry_load_end() with its index. Call that only if registry_hash() is the
 * checkpoint's. INVALID: the row is damaged, or another version wrote it.
 * `scratch` is reset on each call. */
MUST_USE enum baton_status registry_load_row(struct registry *r,
                                             struct bytes key,
                                             struct bytes value,
                                             struct arena *scratch);
MUST_USE enum baton_status registry_load_end(struct registry *r,
                                             uint64_t applied);

/* --- time: commands for the Raft leader to propose ------------------------ */
/* Returns the earliest deadline in cluster time, or UINT64_MAX. */
uint64_t registry_due_ms(const struct registry *r);
struct due_space {
    Pb__Command *commands;
    uint32_t max;        /* <= DUE_MAX */
    struct arena *arena; /* for their fields */
};
/* Writes the commands that are due at `now_ms`: EndGrace, ScopeDue, SweepLease,
 * Rescore, ExpireShared, SweepGroup. Stops once they name about `sessions_max`
 * (<= DUE_SESSIONS_MAX) sessions. Changes nothing, so it returns the same
 * commands until they are applied. */
uint32_t registry_due(const struct registry *r, uint64_t now_ms,
                      uint32_t sessions_max, struct due_space space);

/* --- what it knows -------------------------------------------------------- */
/* The registry's knowledge about a node since its last start. */
struct node_past {
    uint64_t incarnation;
    struct lineage_record record; /* boot: of that start */
    /* newest command version that it supported; 0: unknown */
    uint32_t commands;
};

struct registry_counts {
    uint64_t namespaces;
    uint64_t groups;
    uint64_t devices;
    uint64_t sessions;
    uint64_t detached;
    uint64_t leases; /* not ended */
    uint64_t batons; /* scopes that are held */
    /* in force: see capacity/capacity.h */
    uint64_t sessions_max;
    uint64_t leases_max;
    uint64_t namespaces_max;
};

uint64_t registry_applied(const struct registry *r);
uint64_t registry_time_ms(const struct registry *r);
/* The newest command version that was applied. A program that doesn't know it
 * can't read the rows. */
uint32_t registry_command_version(const struct registry *r);
/* Wall-clock time of registry_time_ms(), for display; 0 before the first
 * term. */
uint64_t registry_wall_ms(const struct registry *r);
/* The cluster time at which a relay was last known to run; 0: none ever ran. */
uint64_t registry_relay_ran_ms(const struct registry *r);
/* Returns the sizes of the pools after `capacity_percent`. */
struct registry_limits
registry_pool_sizes(const struct registry_limits *limits);
/* Names the objects that exceed their pool, or returns NULL. Only then the next
 * entry or row is certain to fit. */
const char *registry_outgrown(const struct registry *r);
void registry_counts(const struct registry *r, struct registry_counts *out);

/* True if the update comes from the session's lease and changes nothing after
 * quantising. It is answered without an entry: OK with the session's id, and
 * the attachment as detail. */
bool registry_update_is_noop(const struct registry *r,
                             const Pb__Command *command);
/* Checks a client's command before it is proposed. Apply uses the same
 * functions. */
MUST_USE enum baton_status registry_check_command(const Pb__Command *command,
                                                  uint32_t *out_reason,
                                                  int64_t *out_detail);
/* Returns the node's record; false if it was never seen. */
bool registry_node(const struct registry *r, uint32_t node,
                   struct node_past *out);

#endif
