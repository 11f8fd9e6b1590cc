/* node_watch_rig.h - watches on a registry with history and disk, and simulated
 * clients. Each client asserts that revisions rise. rig_assert_true_belief()
 * compares the client's state with the registry. */
#ifndef TESTS_UNIT_NODE_NODE_WATCH_RIG_H
#define TESTS_UNIT_NODE_NODE_WATCH_RIG_H

#include "node/events/watches.h"
#include "sim/disk/store.h"
#include "tests/lab/lab_transport.h"
#include "tests/unit/session/registry_kit.h"

#define RIG_SESSIONS_MAX 8192u
#define RIG_CLIENTS_MAX  8u
#define RIG_ROOM_FULL    (1u << 20)
#define RIG_READ_TAG     (6ull << 56)

/* State of one watch. Its connection is the client's number + 1; its request
 * has id 100. Messages to the connection's other watches are only counted. */
struct rig_client {
    /* sessions that the client knows, unordered */
    uint64_t sessions[RIG_SESSIONS_MAX];
    uint32_t sessions_n;
    uint64_t revision;
    uint64_t room;
    struct transport_output output;
    bool stalls; /* what it accepts stays in its queue */
    bool takes;  /* accepts frames */
    bool synced;
    bool is_quiet; /* accepts batches without events */
    uint32_t resets;
    uint32_t parts;
    uint32_t scopes;
    uint32_t batches;
    uint32_t events;
    uint32_t others; /* messages to its other watches */
};

struct rig {
    struct kit kit;
    struct watches *ws;
    struct history *history;
    struct holders *holders;
    struct sim_disk *disk;
    struct store *store;
    struct transport *transport;
    struct arena scratch;
    struct arena events;
    struct arena decode;
    uint8_t *frame;
    uint64_t horizon;
    uint64_t now_ms;
    uint64_t seen;             /* by the clients of new watches */
    bool set;                  /* new watches have one */
    const char *const *groups; /* or name these, with NULL at the end */
    struct erasures erasures;
    struct rig_client clients[RIG_CLIENTS_MAX];
    /* Gets a copy of each message to clients; may be NULL. */
    void (*tap)(void *arg, uint32_t client, const Pb__ClientMessage *m);
    void *tap_arg;
};

/* The filter of a watch. */
struct rig_filter {
    const char *namespace_name;
    const char *group;
    uint64_t lease;
    uint64_t from;
};

/* If `limits` is NULL, KIT_LIMITS apply. */
/* room for thousands of objects */
extern const struct registry_limits rig_many;
void rig_init(struct rig *r, const struct registry_limits *limits,
              size_t history_bytes);
void rig_fini(struct rig *r);
/* Setup and teardown of a group. They allocate the rig in *state, because it is
 * too large for the stack. */
int rig_make(void **state);
int rig_drop(void **state);

/* These apply an entry and publish its events as the turn does. They return the
 * new id. */
uint64_t rig_lease(struct rig *r, uint8_t nonce);
uint64_t rig_labelled(struct rig *r, uint8_t nonce, const char *label);
uint64_t rig_session(struct rig *r, uint64_t on, const char *path);
/* These change the registry without the kit's checks, which are too slow for
 * thousands of sessions. */
uint64_t rig_quick_session(struct rig *r, uint64_t on, const char *path);
void rig_quick_close(struct rig *r, uint64_t on, uint64_t id);
void rig_close_session(struct rig *r, uint64_t on, uint64_t id);
void rig_forget(struct rig *r, uint64_t lease, const char *group);
/* Publishes the events of the entry that the kit applied last. */
void rig_publish(struct rig *r);

enum baton_status rig_try_watch(struct rig *r, uint32_t client, uint64_t id,
                                struct rig_filter f, uint32_t *out_reason);
/* Opens a watch, which must be accepted. Its request has id 100, and its
 * connection is client + 1. */
struct rig_client *rig_watch(struct rig *r, uint32_t client,
                             struct rig_filter f);
/* Changes the set of that watch. */
enum baton_status rig_change(struct rig *r, uint32_t client,
                             const char *namespace_name, Pb__SetChange *change);
/* Adds a group of "acme" to it, or drops the group with 0. */
void rig_put_group(struct rig *r, uint32_t client, const char *group,
                   uint64_t number);
/* Starts again with room for 1,024 watches. */
void rig_allow_crowds(struct rig *r);
/* Opens `n` other watches on the client's connection. */
void rig_add_crowd(struct rig *r, uint32_t client, struct rig_filter f,
                   uint32_t n);
bool rig_pump(struct rig *r);
/* Returns false if the answer would say that the lease's watch is behind. */
bool rig_heartbeat(struct rig *r, uint32_t client, uint64_t lease);
/* Writes a checkpoint, as the turn does. */
void rig_checkpoint(struct rig *r);
/* Writes all waiting batches and delivers the store's answers. Returns the
 * number of reads that were waiting for one. */
uint32_t rig_disk(struct rig *r);
/* Gives each connection room and runs until nothing is left to do. */
void rig_settle(struct rig *r);

bool rig_believes(const struct rig_client *c, uint64_t session);
void rig_assert_true_belief(const struct rig *r, const struct rig_client *c,
                            struct rig_filter f);

#endif
