/* status.h - results of requests and their reasons, with the same numbers in
 * the library, on the wire and in the registry.
 *
 * `enum baton_status` has the numbers of Status in types.proto. `enum
 * baton_reason` names the field, object or limit that caused a refusal.
 * status_text() makes a sentence of both. The installed baton.h contains this
 * file, so it has no project includes. */
#ifndef DOMAIN_STATUS_H
#define DOMAIN_STATUS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

enum baton_status {
    BATON_OK = 0,
    BATON_NOT_LEADER = 1, /* ask the node that the answer names */
    /* no majority answered before the deadline; the request had no effect */
    BATON_NO_QUORUM = 2,
    /* the deadline passed; the request may have had an effect */
    BATON_UNKNOWN = 3,
    /* no such leader, session, lease, scope or namespace */
    BATON_NOT_FOUND = 4,
    BATON_EXPIRED = 5,     /* the lease or session ended */
    BATON_STALE_EPOCH = 6, /* the epoch isn't the scope's current one */
    BATON_CONFLICT = 7,    /* the request doesn't fit the current state */
    BATON_NOT_ALLOWED = 8, /* this client has no right to do this */
    BATON_INVALID = 9,     /* a field is malformed or out of range */
    BATON_LIMIT = 10,      /* it would exceed a limit */
    BATON_COMPACTED = 11,  /* the revision is no longer kept */
    /* older than the client's window: the result is no longer known */
    BATON_WINDOW = 12,
    BATON_BUSY = 13, /* the node can't take it now */
    /* the node doesn't know the version or the request */
    BATON_UNSUPPORTED = 14,
    BATON_UNAVAILABLE = 15, /* starting, stopping, quarantined or behind */
};

enum baton_reason {
    REASON_NONE = 0,
    /* INVALID: the field. */
    REASON_NAMESPACE,
    REASON_GROUP,
    REASON_DEVICE,
    REASON_TAB,
    REASON_LABEL,
    REASON_TTL,
    REASON_NONCE,
    REASON_SECRET,
    REASON_CAPABILITY_KEY,
    REASON_CAPABILITY_TWICE,
    REASON_BATTERY,
    REASON_CHARGING,
    REASON_KIND,
    REASON_NETWORK,
    REASON_RTT,
    REASON_VISIBLE,
    REASON_CORES,
    REASON_MEMORY,
    REASON_PRIORITY,
    REASON_STATE_BYTES,
    REASON_TEXT,
    REASON_SEQUENCE,
    REASON_OP,
    REASON_EPOCH,
    REASON_SESSION,
    REASON_CORRELATION,
    REASON_LEASE_DELTAS,
    /* INVALID in a policy: `detail` is the field's number. */
    REASON_POLICY_FIELD,
    REASON_POLICY_WEIGHT,
    /* LIMIT: `detail` is the limit. */
    REASON_SESSIONS_NAMESPACE,
    REASON_SESSIONS_LEASE,
    REASON_SESSIONS_CLUSTER,
    REASON_LEASES_CLUSTER,
    REASON_NAMESPACES_CLUSTER,
    REASON_GROUPS_CLUSTER,
    REASON_DEVICES_CLUSTER,
    REASON_DEVICES_GROUP,
    REASON_TABS_DEVICE,
    REASON_WINDOW_REPLIES,
    REASON_STATES_CLUSTER,
    REASON_WATCHES_NODE,
    REASON_WATCHES_CONNECTION,
    REASON_QUEUE_BYTES,
    REASON_PENDING_NODE,
    REASON_READS_NODE,
    /* NOT_FOUND, EXPIRED, CONFLICT, NOT_ALLOWED, STALE_EPOCH: the object. */
    REASON_NO_NAMESPACE,
    REASON_NO_SCOPE,
    REASON_NO_HOLDER,
    REASON_NO_SESSION,
    REASON_NO_LEASE,
    REASON_LEASE_ENDED,
    REASON_TAB_IN_USE,  /* detail: the session that has the name */
    REASON_ATTACHMENT,  /* detail: the current attachment */
    REASON_OTHER_LEASE, /* detail: the lease that the session is on */
    REASON_WRONG_SECRET,
    /* the session can't lead: an observer, detached, or its device's tab
     * doesn't lead */
    REASON_NOT_ELIGIBLE,
    REASON_ALREADY_HOLDER,
    REASON_HANDOFF_RUNNING, /* detail: the offer */
    REASON_NO_OFFER,
    REASON_NO_SUCCESSOR,
    REASON_EPOCH_CURRENT, /* detail: the current epoch */
    REASON_NO_STATE,
    REASON_OTHER_SCOPE,
    REASON_CONFIG_INDEX,
    REASON_CONFIG_RUNNING,
    REASON_LEARNER_BEHIND, /* detail: entries that it lacks */
    REASON_UNKNOWN_NODE,
    REASON_TERM, /* the Raft leader's own command, from another term: void */
    /* the Raft leader's own command, whose condition no longer holds: void */
    REASON_NOT_DUE,
    REASON_BEHIND, /* detail: the last revision that the node applied */
    REASON_NODE,   /* a new member's number */
    REASON_PEER_ADDRESS,
    REASON_CLIENT_ADDRESS,
    REASON_HTTP_ADDRESS,
    REASON_ADDRESS_TAKEN, /* detail: the node that has it */
    REASON_MEMBER_ALREADY,
    REASON_NO_LEARNER,
    REASON_NO_MEMBER,
    REASON_LAST_VOTER,
    REASON_MEMBER_SILENT, /* detail: the node whose vote is needed */
    REASON_HANDING_OVER,  /* detail: the node that is to lead */
    REASON_DISK_BEHIND,
    /* UNSUPPORTED until all nodes know the command version in `detail` */
    REASON_UPGRADE,
    /* Shared data. INVALID: the field. */
    REASON_KEY,
    REASON_WRITER,
    REASON_KEY_TTL,
    REASON_ERASE,      /* a deletion with a value, a TTL or the leader's mark */
    REASON_GROUP_ONLY, /* the path has a device */
    /* LIMIT: `detail` is the limit. */
    REASON_VALUE_BYTES,
    REASON_KEYS_GROUP,
    REASON_SHARED_GROUP,
    REASON_SHARED_CLUSTER,
    REASON_MESSAGE_BYTES,
    REASON_KEY_REVISION, /* CONFLICT; detail: the key's revision, 0 if absent */
    REASON_LEADERS_KEY,  /* NOT_ALLOWED */
    REASON_EXPIRING,     /* BUSY */
    /* INVALID */
    REASON_IDLE,
    REASON_FEATURES,
    REASON_POLICY_FEATURES,
    /* Access control. NOT_ALLOWED: the node's message has the names. */
    REASON_UNIDENTIFIED,  /* no token or certificate, or an unknown one */
    REASON_VERB,          /* no role of the identity allows it */
    REASON_LEASE_OWNER,   /* the lease is another identity's */
    REASON_RULES_CHANGED, /* BUSY */
    /* INVALID */
    REASON_ACCESS_NAME,
    REASON_GRANTS,
    REASON_ROLES,
    REASON_CREDENTIAL,
    /* NOT_FOUND */
    REASON_NO_IDENTITY,
    REASON_NO_ROLE,
    /* CONFLICT */
    REASON_IDENTITY_EXISTS,
    REASON_CREDENTIAL_TAKEN,
    REASON_ROLE_IN_USE,
    REASON_TOKENS, /* detail: how many the identity has */
    REASON_LOCKOUT,
    REASON_ACCESS_CLUSTER, /* LIMIT */
    /* CONFLICT by a write's order */
    REASON_WRITE_LATE,  /* detail: the cluster time */
    REASON_SUPERSEDED,  /* detail: the writer's highest sequence */
    REASON_REVOKE_KEEP, /* INVALID */
    REASON_REVOCATIONS, /* LIMIT */
    /* Partitions. INVALID: */
    REASON_PARTITIONS,
    REASON_WEIGHT,
    REASON_WORKER,         /* with a device, as an observer, or idle */
    REASON_PARTITION_NAME, /* a device and the partitions need the same name */
    /* CONFLICT */
    REASON_PARTITION_COUNT,    /* detail: that of the group's workers */
    REASON_PARTITION_PLACED,   /* only the cluster moves partitions */
    REASON_PARTITIONS_CLUSTER, /* LIMIT */
    REASON_SHARED_SHARE,       /* LIMIT; detail: the namespace's share */
    REASON_FORGETTING,         /* LIMIT */
    /* The cluster map. NOT_ALLOWED: */
    REASON_OTHER_CLUSTER, /* detail: its number; the message has its address */
    REASON_MOVING,
    REASON_CLUSTER_MAP, /* INVALID */
    /* CONFLICT */
    REASON_MAP_CHANGED, /* detail: the map's revision */
    REASON_NAMESPACE_IN_USE,
    /* Quotas and shares. LIMIT: `detail` is the limit. */
    REASON_SESSIONS_QUOTA,
    REASON_SESSIONS_SHARE,
    REASON_SHARED_QUOTA,
    REASON_WATCHES_QUOTA,
    REASON_WATCHES_SHARE,
    REASON_PARTITIONS_SHARE,
    REASON_STATES_SHARE,
    REASON_REVOCATIONS_SHARE,
    REASON_LEASES_SHARE,
    REASON_WRITES_QUOTA,   /* also BUSY */
    REASON_QUOTA,          /* INVALID; detail: the highest value */
    REASON_WATCHED_GROUPS, /* LIMIT */
    /* BUSY: `detail` is the limit that the namespace has run into too often. */
    REASON_AT_SESSIONS,
    REASON_AT_SHARED,
    REASON_ADMISSIONS,         /* LIMIT */
    REASON_RESERVED_NAMESPACE, /* NOT_ALLOWED */
    REASON_MEMBER_SHARE,       /* LIMIT; detail: the user's share */
    REASON_HELD,               /* CONFLICT; detail: the holder's epoch */
    REASON_STOP_TIME,          /* INVALID; detail: the highest value */
    REASON_SAVED_SCOPE,        /* INVALID */
    REASON_CONTENDER,          /* INVALID */
    REASON_LONG_RIGHT,         /* NOT_ALLOWED; detail: the session's */
    REASON_OUT_OF_ORDER,       /* CONFLICT */
    REASON_END,
};

/* True if the Raft leader kept a namespace's command from the log, to protect
 * the other namespaces (node/clients/node_meters.h). */
static inline bool reason_is_throttle(uint32_t reason)
{
    return reason == REASON_WRITES_QUOTA || reason == REASON_AT_SESSIONS ||
           reason == REASON_AT_SHARED;
}

/* Returns the status's name as in the .proto ("STALE_EPOCH"), or "?" for an
 * unknown number. Static, never NULL. */
const char *status_name(enum baton_status status);

/* Writes a sentence about a refusal: what happened and what to do. It is
 * NUL-terminated, and cut if `out` is too short. Returns its length. */
size_t status_text(enum baton_status status, uint32_t reason, int64_t detail,
                   char *out, size_t out_bytes);

#endif
