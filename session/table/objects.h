/* objects.h - what the registry consists of. All but the scopes have a row on
 * the disk.
 *
 *    namespace --< group --< device --< session >-- lease --< window
 *                    '- scope  '- scope
 *
 * Objects refer to each other by pool indexes. Frequently used fields come
 * first; data that few objects need is in extras.h. */
#ifndef SESSION_TABLE_OBJECTS_H
#define SESSION_TABLE_OBJECTS_H

#include "domain/feature.h"
#include "domain/quota.h"
#include "session/event.h"
#include "session/registry.h"
#include "session/table/names.h"
#include "session/table/pool.h"

struct apply;

/* The first fields of every object with a row. */
struct object {
    uint64_t row_hash; /* of the row as last written; 0: never */
    pool_index hash_next;
    uint32_t hash;
    /* next dirty object of its pool; valid if FLAG_DIRTY */
    pool_index dirty_next;
    uint16_t flags;
    uint8_t kind; /* these two only in a record of shared data */
    uint8_t cells_n;
};
#define FLAG_DIRTY    1u
#define FLAG_DELETED  2u /* unlinked; freed when its row is deleted */
#define FLAG_OBSERVER 4u
#define FLAG_DETACHED 8u
#define FLAG_ENDED    16u /* lease */
/* detached beyond the holder's grace: can't keep a baton */
#define FLAG_HOLDER_GRACE_OVER 32u
/* lease: closed by its client, so its sessions close instead of detaching */
#define FLAG_CLOSING 64u
/* device: its sessions are in the table of tabs.h. group: its devices are in
 * the table of devices.h */
#define FLAG_LISTED 128u
/* lease: it ended early, and its holders may act for one more TTL */
#define FLAG_RUNNING 256u
/* session: it holds partitions. device: its sessions do */
#define FLAG_WORKER 512u
/* device: it is a partition (session/partition/partitions.h) */
#define FLAG_PARTITION 1024u
/* session: a tab has resumed it without its id (AttachSession.reopens) */
#define FLAG_REOPENED 2048u
/* session: OpenSession.in_order */
#define FLAG_IN_ORDER 4096u
/* session: its lease is a relay's (OpenSession.transport) */
#define FLAG_RELAYED 8192u
/* session: UpdateSession.failing */
#define FLAG_FAILING 16384u

enum scope_phase {
    PHASE_IDLE = 0,     /* vacant or held */
    PHASE_OFFERED = 1,  /* waiting for the successor's answer */
    PHASE_YIELDING = 2, /* accepted; waiting for the holder's yield */
};

/* Leadership of one device or group: see election.h. The contenders are the
 * device's sessions, or the group's devices. */
struct scope {
    uint64_t epoch; /* of the last grant; 0: none */
    uint64_t granted_ms;
    /* Start of the holder's tenure. For a device it continues when another of
     * its tabs leads. */
    uint64_t held_since_ms;
    /* Id; 0: vacant. In a group's scope: the leading device's delegate. */
    uint64_t holder_session;
    uint64_t previous_epoch;
    uint64_t previous_session;
    pool_index holder; /* contender; 0: vacant */
    pool_index backup; /* contender; 0: none */
    pool_index extra;  /* struct scope_extra; 0: none */
    uint32_t heap_at;  /* position in the due heap; 0: none */
    uint8_t phase;
    uint8_t reason; /* enum grant_reason */
    bool ranked;    /* its candidates are in a tree: see ranking.h */
    /* The holder doesn't work under this epoch, and needs a new one for that.
     */
    bool idle;
    pool_index ranks; /* the tree's root */
};

/* Bits of a tier. A lower tier ranks first, whatever the scores are. */
#define TIER_DEMOTED 1u
#define TIER_IDLE    2u /* it has no work for the scope */

/* All that decides the order of two contenders. */
struct standing {
    uint64_t id; /* of the session, or of the device's delegate */
    int32_t score;
    uint8_t tier;
};

/* A candidate in its scope's tree; all zero for other contenders. */
struct rank {
    struct standing standing;
    pool_index above;
    pool_index below[2]; /* lower ids, higher ids */
    pool_index best;     /* of this one and all below it */
};

/* A session in the table of tabs.h. */
struct tab_link {
    uint32_t hash;
    pool_index next;
};

/* Names a scope. */
struct scope_ref {
    pool_index group;
    pool_index device; /* 0: the group's scope */
};

/* The part of a policy that limits a group's shared data. */
struct shared_policy {
    uint32_t keys_max;
    uint32_t value_bytes_max;
    uint32_t shared_bytes_max;
    uint32_t versions_kept;
    uint32_t messages_kept;
    uint32_t message_bytes_kept;
    uint64_t shared_keep_ms; /* 0: see SHARED_IDLE_MS */
    uint64_t message_keep_ms;
};

struct namespace_ {
    struct object object;
    uint64_t born; /* index of the entry that created it: key of its row */
    /* Index of the last SetPolicy; 0: none. Unique, so a late Rescore for an
     * earlier namespace of this name is detected. */
    uint64_t policy_version;
    name_ref name;
    uint32_t sessions_n;
    uint32_t partitions_n;
    uint32_t states_n; /* for successors */
    uint32_t groups_n;
    uint32_t heap_at;  /* position in the due heap while rescoring */
    pool_index groups; /* head of the list */
    /* The next device with sessions to rescore. 0: the first one; RESCORE_END:
     * none is left. A hint of this replica: never in a row or a result. */
    pool_index rescore_from;
    bool rescore_backups; /* only backups are left: see due_rescore() */
    bool rescoring;
    /* see session/forgetting.h */
    struct forgetting {
        uint64_t began; /* index of the running ForgetNamespace; 0: none */
        uint32_t heap_at;
        /* No reservation of its users is at a lower index. A hint, as above. */
        pool_index search_from;
        bool keep_quota;
    } forgetting;
    struct quota quota;
    struct policy {
        struct feature_weight {
            char name[FEATURE_BYTES_MAX + 4]; /* empty: the end of the list */
            int32_t weight;
        } features[FEATURE_WEIGHTS_MAX];
        int32_t weights[CAP_SCORED_END];
        uint32_t margin;
        uint32_t breaker_moves;
        uint32_t demote_rtt_ms;
        uint32_t demote_clear_rtt_ms;
        uint32_t sessions_max;
        uint32_t sessions_per_lease_max;
        uint32_t devices_per_group_max;
        uint32_t tabs_per_device_max;
        uint32_t state_bytes_max;
        uint32_t reserved; /* avoids padding: policies are compared as bytes */
        uint64_t min_tenure_ms;
        uint64_t cooldown_ms;
        uint64_t max_tenure_ms;
        uint64_t offer_ms;
        uint64_t yield_ms;
        uint64_t session_grace_ms;
        uint64_t holder_grace_ms;
        uint64_t breaker_window_ms;
        uint64_t breaker_open_ms;
        uint64_t demote_after_ms;
        uint64_t demote_for_ms;
        struct shared_policy shared;
    } policy;
};

struct group {
    struct object object; /* hash over (namespace, name) */
    uint64_t born; /* index of the entry that created it: key of its row */
    struct scope scope;
    pool_index namespace_;
    name_ref name;
    pool_index next; /* in the namespace */
    pool_index prev;
    pool_index devices; /* head of the list */
    uint32_t devices_n;
};

struct device {
    struct object object; /* hash over (group, name) */
    /* Index of the entry that created it. A group and a device may share
     * one. */
    uint64_t born;
    struct scope scope;
    pool_index group;
    name_ref name;
    pool_index next; /* in the group; of a partition: the next partition */
    union {
        pool_index prev;
        uint32_t number; /* of a partition */
    };
    pool_index sessions; /* head of the list */
    uint32_t sessions_n;
};

struct session {
    struct object object; /* hash over id */
    uint64_t id;
    uint64_t opened_ms;
    uint64_t policy_version; /* policy under which `score` was computed */
    uint8_t secret[16];
    struct capabilities caps; /* quantised */
    pool_index device;
    pool_index lease;
    pool_index next; /* on the device */
    pool_index prev;
    pool_index lease_next; /* ring of the lease's sessions */
    pool_index lease_prev;
    name_ref tab;
    pool_index extra; /* struct session_extra; 0: none */
    int32_t score;
    uint32_t attachment; /* from 1, one more with each attach */
    uint32_t heap_at;
};

struct lease {
    struct object object; /* hash over id */
    uint64_t id;
    uint64_t renewals;
    uint64_t touched_ms;
    uint64_t opened_ms;
    uint64_t ended_ms;
    uint64_t sequence_min; /* replies to earlier sequences are dropped */
    uint64_t owner;        /* access_owner_of() the actor that opened it */
    uint8_t nonce[16];
    uint32_t ttl_ms;
    uint32_t sessions_n;
    uint32_t detached_n; /* of them */
    pool_index sessions; /* a ring; detached sessions come last */
    pool_index stakes;   /* head of the list: see stakes.h */
    uint32_t stakes_n;
    /* How often a stake was made, or got its first candidate. */
    uint32_t stakes_raised;
    pool_index window;     /* newest block; 0: none */
    pool_index nonce_next; /* chain of the nonce table */
    uint32_t nonce_hash;
    name_ref label;
    uint32_t window_n; /* replies kept */
    uint32_t heap_at;  /* if ended: while sessions are left to sweep */
    uint8_t end_cause;
};

#define WINDOW_BLOCK 16
/* Replies to sequences block * 16 .. + 15 of one client. */
struct window {
    struct object object;
    uint64_t lease_id; /* for the row's key, when the lease is gone */
    uint64_t block;
    struct reply replies[WINDOW_BLOCK];
    pool_index lease;
    pool_index next;  /* older */
    uint32_t present; /* bit i: reply i is there */
};

pool_index make_namespace(struct registry *r, uint64_t born, struct bytes name);
pool_index make_group(struct registry *r, uint64_t born, pool_index namespace_,
                      struct bytes name);
pool_index make_device(struct registry *r, uint64_t born, pool_index group,
                       struct bytes name);
/* `workers`: their device. */
pool_index make_partition(struct registry *r, pool_index workers,
                          uint32_t number);
/* A new session on its device and lease. */
struct session_seed {
    uint64_t id;
    pool_index device;
    pool_index lease;
    struct bytes tab;
    bool detached;
    bool observer;
};
pool_index make_session(struct registry *r, const struct session_seed *seed);
pool_index make_lease(struct registry *r, uint64_t id, const uint8_t nonce[16],
                      struct bytes label);
/* Call it once for each new lease. */
void own_lease(struct registry *r, pool_index lease, uint64_t owner);
/* Unlink the object at once; a checkpoint frees its memory later. Nothing may
 * refer to it any more. With the last session, its device and group are
 * removed, too, and its namespace if that has the default policy and no quota.
 */
void remove_session(struct apply *a, pool_index session);
void remove_namespace_if_empty(struct registry *r, pool_index namespace_);
void remove_lease(struct registry *r, pool_index lease);
void remove_partition(struct registry *r, pool_index partition);
/* Moves a session to a lease, which may be its own. Sets FLAG_DETACHED, but no
 * times. */
void move_session(struct registry *r, pool_index session, pool_index lease,
                  bool detached);

#endif
