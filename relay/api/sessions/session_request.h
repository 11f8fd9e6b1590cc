/* session_request.h - the checked fields of a request to /v1/sessions, as a
 * part of struct api_request (relay/api/request.h). sessions.h tells the story
 * of an HTTP session.
 *
 * Any relay serves any session, so the caller carries two strings from each
 * answer to its next request. The *handle* (the field `session`) identifies the
 * session and proves access to it. The field `seen` has the roles that the
 * caller knows of.
 *
 * Some options of `open` exclude each other. `role` excludes `slots`,
 * `partitions` and `device_baton`. `slots` and `partitions` exclude each other,
 * and both exclude `device`, `device_baton` and `observer`. A partition worker
 * can't be in a `sessions` list.
 *
 * A named role's state is stored as {"device":STATE}, which counts 11 more
 * bytes toward the limits. A session with `slots` sees that form. */
#ifndef RELAY_API_SESSIONS_SESSION_REQUEST_H
#define RELAY_API_SESSIONS_SESSION_REQUEST_H

#include "client/baton.h"
#include "domain/feature.h"
#include "domain/reasons.h"
#include "proto/protocol.h"
#include "relay/api/schema.h"

/* A handle is ID.SECRET, followed by .TTL.TRAITS unless the session is
 * plain. */
#define REQUEST_HANDLE_BYTES (20 + 1 + 2 * BATON_SECRET_BYTES + 11 + 11 + 1)
/* `seen` is EPOCH.EPOCH.YIELDS, or for a worker HASH.0.0. */
#define REQUEST_SEEN_BYTES (3 * (20 + 1))
/* The relay names a plain session's tab with this prefix, so callers must not
 * use it. */
#define PLAIN_TAB_PREFIX "backend-"
/* The relay makes a tab's name unique with '#' and 64 bits in hex, as for the
 * sessions that compete for a pool's slots. */
#define TAB_SUFFIX_BYTES 17

/* The options of `open` that each later relay must know, as bits in the handle.
 * A session without any is *plain*: each relay since the first release serves
 * it. */
enum session_trait {
    /* Every session that isn't plain is *sealed*: its secret in the cluster is
     * a hash of its handle, so a caller can't alter the TTL or these bits.
     * Older relays can't keep the promises to it, and refuse its handle. */
    TRAIT_SEALED = 1,
    TRAIT_LONG_RIGHT = 2,   /* opened with `long_right` */
    TRAIT_DEVICE_BATON = 4, /* opened with `device_baton` */
    TRAIT_SLOT = 8,         /* opened with `slots` or `role` */
    TRAIT_WORKER = 16,      /* opened with `partitions` */
    TRAIT_ROLE = 32,        /* opened with `role`: see domain/role_state.h */
    TRAITS_ALL = 63,
};

/* A parsed handle. */
struct session_key {
    uint64_t id;
    uint8_t secret[BATON_SECRET_BYTES];
    uint32_t ttl_ms; /* a plain session's handle doesn't have it */
    uint32_t traits; /* bits of enum session_trait */
};

/* The batons that a request can be about, as an index. A worker has only
 * partitions, and any other session only the first two. */
enum session_baton {
    OF_GROUP,
    OF_DEVICE, /* A slot is the only device of a group of its own. */
    OF_PARTITION,
    BATONS_N
};

/* The roles that an answer has shown to the caller. A waiting renewal ends when
 * the session's roles differ from these. */
struct seen_roles {
    /* The epochs of the group's and the device's baton; 0: not held. */
    uint64_t epochs[BATONS_N];
    uint64_t partitions_hash; /* stands for all partitions of a worker */
    uint64_t yields; /* a bit for each baton that the session had to yield */
};

/* One existing session that a request names. */
struct session_named {
    struct session_key key;
    struct seen_roles seen;
    bool has_seen;
};

struct session_request {
    struct session_named *named; /* NULL for OP_OPEN */
    uint32_t named_n;
    bool many; /* the answer is a list */
    /* The request uses something that the first release lacked. Otherwise
     * `open` makes a plain session, whose answers keep that release's form. */
    bool detailed;

    /* For `open`. */
    uint32_t traits;
    uint32_t slots;
    char pool[NAME_BYTES_MAX + 1];
    uint32_t partitions;
    /* These are no traits, so older relays can serve such a session. */
    uint32_t stop_ms;
    bool in_order;
    bool only_try; /* the field `try` */
    bool repartition;
    char process[NAME_BYTES_MAX + 1];

    /* For `open` and `update`. Each set_x says that the request has the field
     * x, because an update leaves the other properties as they are. */
    struct baton_capability capabilities[API_CAPABILITIES_N];
    size_t capabilities_n;
    bool set_weight;
    uint32_t weight;
    bool set_observer;
    bool observer;
    bool set_features;
    char features[FEATURES_BYTES_MAX]; /* the names, each with its NUL */
    size_t features_bytes;

    /* For `renew`, `yield`, `close` and `save`. */
    uint64_t device_epoch; /* the epoch of the device's baton in a yield */
    uint32_t partition;
    char partition_name[BATON_PARTITION_NAME_BYTES]; /* "": no `partition` */
    bool detach;   /* the close keeps a worker's partitions for its restart */
    bool stopped;  /* the save is the last one of a partition's work */
    bool finished; /* the work ran to completion, and wasn't interrupted */
    Pb__EndReason end_reason; /* of a close; END_NONE: the caller gave none */
    /* For each of BATON_PARTITIONS_MAX partitions, the last epoch under which a
     * closing worker has worked, or 0. NULL: the request doesn't say. */
    uint64_t *begun;
};

/* These write the values of an answer's fields `session` and `seen`. */
void request_handle(const struct session_key *key,
                    char out[REQUEST_HANDLE_BYTES]);
void request_seen(const struct seen_roles *seen, char out[REQUEST_SEEN_BYTES]);

#endif
