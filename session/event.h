/* event.h - one change of the registry, as apply reports it.
 *
 * Applying an entry appends events to its output. node/ encodes those of one
 * entry as one EventBatch, for the history and for watches. It finds the
 * watches by `group_index`, `namespace_index` and the leases. Views point into
 * the registry or that output, and are valid until the next apply. The enums
 * have the numbers of types.proto. */
#ifndef SESSION_EVENT_H
#define SESSION_EVENT_H

#include "util/base.h"

enum role {
    ROLE_NONE = 0,
    ROLE_OBSERVER = 1,
    ROLE_CANDIDATE = 2,
    ROLE_BACKUP = 3,
    ROLE_LEADER = 4,
};

enum grant_reason {
    GRANT_NONE = 0,
    GRANT_FIRST = 1,
    GRANT_SUCCESSION = 2,
    GRANT_RESIGNED = 3,
    GRANT_HANDOFF = 4,
    GRANT_BETTER = 5,
    GRANT_ROTATION = 6,
    GRANT_DEMOTION = 7,
    GRANT_DEVICE = 8,
    GRANT_IDLE = 9,
};

enum event_kind {
    EVENT_NONE = 0,
    EVENT_SESSION_OPENED = 1,
    EVENT_SESSION_UPDATED = 2,
    EVENT_SESSION_DETACHED = 3,
    EVENT_SESSION_ATTACHED = 4,
    EVENT_SESSION_CLOSED = 5,
    EVENT_GRANTED = 6,
    EVENT_VACATED = 7,
    EVENT_BACKUP_CHANGED = 8,
    EVENT_OFFERED = 9,
    EVENT_ACCEPTED = 10,
    EVENT_HANDOFF_FAILED = 11,
    EVENT_DEMOTED = 12,
    EVENT_CLAIM_REJECTED = 13,
    EVENT_POLICY_SET = 14,
    EVENT_LEASE_OPENED = 15,
    EVENT_LEASE_ENDED = 16,
    EVENT_NODE_SEEN = 17, /* attachment: the node; epoch: its boot */
    /* Shared data. Their pool indexes are 0 if the group has no session. */
    EVENT_KEY_SET = 18,
    EVENT_KEY_DELETED = 19,
    EVENT_MESSAGE_KEPT = 20,
    /* Has the names, for watches. The history must not keep them. */
    EVENT_GROUP_FORGOTTEN = 21,
    /* The node writes the text of the next two from the command. */
    EVENT_ACCESS_CHANGED = 22,
    EVENT_LIMITS_SET = 23,
    EVENT_CLUSTER_CHANGED = 24,
    EVENT_FORMER_STOPPED = 30,
    EVENT_PARTITION_GRANTED = 31,
    EVENT_PARTITION_CHANGED = 32,
    EVENT_ROLE_CHANGED = 33, /* see named_roles.h */
    EVENT_WORK_FAILED = 34,
    EVENT_STATE_DISCARDED = 35, /* see handover/handover.h */
    EVENT_NAMESPACE_FORGOTTEN = 115,
};

enum cause {
    CAUSE_NONE = 0,
    CAUSE_CLOSED = 1,
    CAUSE_EXPIRED = 2,
    CAUSE_GRACE = 3,
    CAUSE_LAPSED = 4,
    CAUSE_DECLINED = 5,
    CAUSE_GONE = 6,
    CAUSE_REPLACED = 7,
    CAUSE_STALE_CLAIM = 8,
    CAUSE_FORGED_CLAIM = 9,
    CAUSE_DOUBLE_CLAIM = 10,
    CAUSE_FORGOTTEN = 11,
};

enum capability {
    CAP_BATTERY = 1,
    CAP_CHARGING = 2,
    CAP_KIND = 3,
    CAP_NETWORK = 4,
    CAP_RTT_MS = 5,
    CAP_VISIBLE = 6,
    CAP_CORES = 7,
    CAP_MEMORY_MB = 8,
    CAP_PRIORITY = 9,
    CAP_IDLE_DEVICE = 10,
    CAP_IDLE_GROUP = 11,
    CAP_END = 12,
};
/* The keys below this one have a weight. */
#define CAP_SCORED_END CAP_IDLE_DEVICE

/* A session's capabilities. `known` has bit (1 << key) set for each known one;
 * unknown ones are 0. */
struct capabilities {
    uint32_t rtt_ms;
    uint32_t memory_mb;
    uint16_t cores;
    uint16_t known;
    uint8_t battery;
    uint8_t charging;
    uint8_t kind;
    uint8_t network;
    uint8_t visible;
    int8_t priority;
    uint8_t idle_device;
    uint8_t idle_group;
};

/* Returns the value of a capability; 0 if it is unknown. */
int32_t capability_value(const struct capabilities *caps, enum capability key);

/* The settings of a worker (session/partition/partitions.h). */
struct worker {
    uint16_t partitions_n; /* 0: it isn't one */
    uint16_t weight;
};

/* One side of a disputed claim, kept as evidence. */
struct claim {
    uint64_t session;
    uint64_t epoch;
    uint64_t lease;
    struct bytes relay;
    uint64_t time_ms;
};

/* The group whose Forget also reaches a session: see Event in types.proto. */
struct parent {
    uint64_t head; /* 0: none */
    uint64_t rest; /* 0: unknown */
    uint64_t namespace_;
};

/* As in Contender (types.proto). Each name is followed by a NUL. */
struct contender_names {
    struct bytes pool; /* empty: the session has no such names */
    struct bytes device;
    struct bytes tab;
    uint32_t number; /* of the slot */
    bool is_role;
    bool per_device;
};

/* As in Event (types.proto); see session/election/outcome.h. */
struct outcome {
    uint32_t end_reason;
    uint32_t win_points;
    uint8_t win_reason;
    uint8_t win_capability;
    uint16_t states_lost;
    uint16_t states_abandoned;
};

/* Fields as in Event (types.proto). The leases are those of `session`,
 * `previous_session` and `backup`, 0 if none: they receive the event. */
struct event {
    enum event_kind kind;
    enum grant_reason reason;
    enum cause cause;
    enum role role;
    struct outcome outcome;
    bool group_scope;
    bool idle;
    bool waits;
    /* CLAIM_REJECTED: this is the copy for a named role's parent. It contains
     * `contender`, and shares the `claims` of the event before it. */
    bool of_role;
    struct bytes namespace_name;
    struct bytes group;
    struct bytes device;
    struct bytes tab;
    struct bytes text;
    struct bytes
        features;         /* SESSION_UPDATED, _ATTACHED: see domain/feature.h */
    struct bytes vacated; /* SESSION_CLOSED: see domain/partition.h */
    uint64_t session;
    uint64_t lease;
    uint64_t previous_lease;
    uint64_t backup_lease;
    uint64_t epoch;
    uint64_t previous_epoch;
    uint64_t previous_session;
    uint64_t backup;
    uint64_t deadline_ms;
    struct parent parent;
    struct capabilities caps; /* SESSION_OPENED, _UPDATED, _ATTACHED */
    int32_t score;
    uint32_t attachment;
    uint32_t state_bytes;
    struct worker worker;
    uint32_t namespace_index;
    uint32_t group_index;
    union {
        struct claim claims[2];           /* CLAIM_REJECTED: stale, valid */
        struct contender_names contender; /* ROLE_CHANGED, of_role */
        struct {
            struct bytes via;
            uint32_t transport;
        } origin; /* SESSION_OPENED, _ATTACHED */
    };
};

#endif
