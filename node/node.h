/* node.h - one node. It handles all inputs in turns.
 *
 *   transport_next --> turn_input --.
 *   store_next ------> turn_store --+--> decode -> gate -> raft core
 *   the clock -------> turn_end ----'      -> store batch -> apply
 *                                          -> replies, events, votes
 *
 * The loop calls turn_begin(now), then turn_store() and turn_input() for a
 * limited number of inputs, then turn_end(). The node decides the order:
 * messages that need no disk are sent at once, the batch goes to the store, and
 * messages that promise something wait for it. batond and the simulator link
 * the same files; they differ in their implementations of transport.h and
 * store.h.
 *
 * No clock, thread or I/O of its own: time is an argument, and bytes leave
 * through transport.h and store.h. node_open() reserves most memory. The heap
 * has the records of connections (node_access.h, node_queue.h), requests that
 * wait in queues, and answers that a follower returns later (node_pass_on.c).
 * work.h limits a turn's work. */
#ifndef NODE_NODE_H
#define NODE_NODE_H

#include "domain/bootstrap.h"
#include "raft/raft.h"
#include "session/registry.h"
#include "store/store.h"
#include "transport/transport.h"

struct Pb__Checkup;
struct exposition;
struct node;

#define NODE_ADDRESS_BYTES 128

/* The addresses of a node. */
struct node_member {
    raft_id id;
    char peer[NODE_ADDRESS_BYTES];
    char client[NODE_ADDRESS_BYTES];
    char http[NODE_ADDRESS_BYTES];
};

/* The SHA-256 of the first identities' tokens (node_access.h). */
struct node_first {
    bool has_admin;
    bool has_relay; /* only with an admin */
    uint8_t admin[32];
    uint8_t relay[32];
};

struct node_options {
    raft_id id;
    uint64_t cluster;
    /* Random bits for the bootstrap id, in case this node becomes the first
     * leader; 0: the cluster uses no such id. */
    uint64_t bootstrap_random;
    /* Revisions up to this one are from before a recovery (generation_floor());
     * 0: there was none. */
    raft_index floor;
    char cluster_name[NAME_BYTES_MAX + 1]; /* for display */
    bool http_guarded; /* HTTP requests have shown a token */
    bool metrics_open; /* except those for /metrics */
    char version[64];
    /* The newest command version that this node knows; a newer one in the log
     * stops it. COMMAND_VERSION, except in a simulated upgrade. */
    uint32_t commands;
    /* The node tells the others that it knows only this version, so that the
     * cluster keeps to it, and an older program can return. 0: off. */
    uint32_t commands_held;
    uint64_t election_ms;
    uint64_t heartbeat_ms;
    uint32_t clock_drift_ppm;
    uint32_t append_entries_max;
    uint32_t inflight_max;
    uint64_t seed;
    /* The first configuration's members, with the addresses in our settings. */
    struct node_member members[RAFT_NODES_MAX];
    uint32_t members_n;
    bool join; /* start without a configuration, and wait to be added */
    /* answer reads with consistency `lease` without a round */
    bool lease_reads;
    uint32_t leader_priority; /* see node_prefer.h */
    uint64_t backup_every_ms; /* for the status; 0: it saves no backups */
    uint32_t backup_keep;
    bool has_secret;   /* peers must prove the cluster's secret */
    char data_key[17]; /* for display: the id of the store's key; "": none */
    struct node_first first;
    struct registry_limits registry_limits;
    /* Memory for the registry: see node_capacity.h. 0: no end. */
    uint64_t registry_bytes_max;
    /* The size to which the database's map can grow. Log and history give way
     * to stay within it. 0: no end. */
    uint64_t database_bytes_max;
    /* A checkpoint is taken at each multiple of this. Equal on all nodes. */
    uint32_t checkpoint_entries;
    /* entries kept before a checkpoint for slow peers */
    uint32_t log_keep_entries;
    /* history: events of at most this many entries ... */
    uint64_t events_keep_n;
    uint64_t events_keep_ms; /* ... and not older than this */
    size_t entries_bytes;    /* memory for log entries */
    uint32_t entries_n;      /* likewise; a power of two */
    size_t events_bytes;     /* memory for the history */
    /* limit for client commands in flight; a power of two */
    uint32_t pending_max;
    uint32_t bulk_entries; /* see node/clients/node_queue.h */
    uint32_t reads_max;    /* limit for waiting reads; a power of two */
    uint32_t watches_max;
    uint32_t watches_per_connection_max;
    /* see watch_env.space_bytes; also the size of a page of events or rows */
    uint64_t watch_space_bytes;
    int log_level; /* 0 error .. 3 debug; lines above it aren't formatted */
    void (*log)(void *arg, int level,
                const char *line); /* see transport_options.log */
    void *log_arg;
    /* Adds the metrics of process and disk, without blocking. May be NULL. */
    void (*host_metrics)(void *arg, struct exposition *x);
    /* Adds the disk's space and the settings, likewise. Texts stay the host's.
     */
    void (*host_checkup)(void *arg, struct Pb__Checkup *out);
    void *host_metrics_arg; /* for both */
};

/* Sets defaults for all but id, cluster, members, seed and log. */
void node_options_default(struct node_options *out);

#define NODE_SETTINGS_BYTES 128

struct node_start {
    struct store *store;
    /* from store_open(); borrowed for the call */
    const struct store_boot *boot;
    uint64_t now_ms;
};
/* Starts from the store's content: loads rows and log positions. Returns NULL
 * and a message if the data can't be used. The caller keeps ownership of store
 * and transport. It sets the transport later, before the first turn. */
struct node *node_open(const struct node_options *options,
                       const struct node_start *start, char *error,
                       size_t error_bytes);
/* Returns the data about this node for its peers, for transport_options: its
 * lineage, and the settings that must be equal on all nodes, "name=value
 * name=value". */
struct lineage node_lineage(const struct node *n);
const char *node_settings(const struct node *n);
/* The command version that the node tells its peers. */
uint32_t node_commands_offered(const struct node *n);
void node_set_transport(struct node *n, struct transport *transport,
                        uint64_t now_ms);
void node_close(struct node *n);

void turn_begin(struct node *n, uint64_t now_ms, uint64_t wall_ms);
/* Updates the clock. Call it after taking an input and before turn_input(): a
 * follower's promise counts from when it received the message, and the process
 * may be stopped between any two lines. Once suffices for inputs that arrived
 * together. */
void turn_clock(struct node *n, uint64_t now_ms);
/* False: this turn has done enough and must end, so that heartbeats leave in
 * time. Ask before each input. */
bool turn_takes_more(const struct node *n);
void turn_input(struct node *n, const struct transport_input *input);
void turn_store(struct node *n, const struct store_event *event);
void turn_end(struct node *n);

/* Returns when the next turn must begin at the latest. */
uint64_t turn_deadline_ms(const struct node *n);
/* True while an answer from the disk or a peer is due soon and a request waits
 * for it. */
bool node_expects_soon(const struct node *n);
/* False: queues are full. Take no more client input in this turn. */
bool turn_has_space(const struct node *n);

/* Gives back the memory that only a peak of work has needed. Call it now and
 * then, between turns. */
void node_shrink(struct node *n);

#define NODE_BACKUP_NAME_BYTES  128
#define NODE_BACKUP_ERROR_BYTES 400

/* The state of the thread that saves scheduled snapshots. */
struct node_backup_report {
    char file[NODE_BACKUP_NAME_BYTES]; /* the last good one; empty: none */
    uint64_t saved_ms;                 /* wall clock */
    uint64_t revision;
    uint64_t bytes;
    uint64_t saved_n; /* since the start, like the failures */
    uint64_t failures_n;
    char error[NODE_BACKUP_ERROR_BYTES]; /* of the last attempt; empty: none */
};
/* Call it between turns, whenever the report has changed. */
void node_backup_reported(struct node *n,
                          const struct node_backup_report *report);

/* Stops the node: hands over leadership, refuses new requests and writes
 * everything. node_stopped() tells when it is done; transport_close() then says
 * goodbye to the clients. */
void node_stop(struct node *n);
bool node_stopped(const struct node *n);
/* True if the cluster has a cluster map. Its clients learn that by the Hello.
 */
bool node_is_mapped(const struct node *n);
/* Cheap enough for each turn. */
struct bootstrap node_bootstrap(const struct node *n);
/* Lists the members for clients. Cheap enough for each turn. */
struct member_list;
void node_list_members(const struct node *n, struct member_list *out);
/* Returns the log level set through the admin socket; false: none. */
bool node_log_level(const struct node *n, uint32_t *out_level);
/* Returns why this node can't continue, or NULL. The caller logs it, closes the
 * node and exits with an error. */
const char *node_fatal(const struct node *n);

/* Asserts every invariant that holds between turns. For tests and the
 * simulator. */
void node_check(const struct node *n);

/* Getters for tests and the simulator. */
const struct raft *node_raft(const struct node *n);
const struct registry *node_registry(const struct node *n);
raft_index node_applied(const struct node *n);

#endif
