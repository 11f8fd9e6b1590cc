/* session_request.h - a request to /v1/sessions; a part of request.h. */
#ifndef RELAY_API_SESSIONS_SESSION_REQUEST_H
#define RELAY_API_SESSIONS_SESSION_REQUEST_H

#include "client/baton.h"
#include "proto/feature.h"

/* in one request */
#define REQUEST_SESSIONS_MAX 1024
/* ID.SECRET, and for a sealed session .TTL.TRAITS */
#define REQUEST_HANDLE_BYTES (20 + 1 + 2 * BATON_SECRET_BYTES + 11 + 11 + 1)
/* EPOCH.EPOCH.YIELDS */
#define REQUEST_SEEN_BYTES (3 * (20 + 1))
/* The name of a plain session's tab begins with it. */
#define PLAIN_TAB_PREFIX "backend-"
/* A contender's tab ends in '#' and 64 bits in hex. */
#define TAB_SUFFIX_BYTES 17

/* A session without traits is plain: each relay since the first release serves
 * it. Older relays can't keep the promises to a sealed one, and refuse its
 * handle. */
enum session_trait {
    TRAIT_SEALED = 1,
    TRAIT_LONG_RIGHT = 2,
    TRAIT_DEVICE_BATON = 4,
    TRAIT_SLOT = 8,
    TRAIT_WORKER = 16,
    TRAITS_ALL = 31,
};

/* The parts of a handle. */
struct session_key {
    uint64_t id;
    uint8_t secret[BATON_SECRET_BYTES];
    uint32_t ttl_ms; /* a plain handle has none */
    uint32_t traits;
};

enum session_baton {
    OF_GROUP,
    OF_DEVICE,
    BATONS_N
};

/* The roles that an answer has shown. All 0: it led nothing. A worker has a
 * hash of all its partitions as its group's epoch. */
struct seen_roles {
    uint64_t epochs[BATONS_N];
    uint64_t yields; /* a bit for each baton */
};

struct session_named {
    struct session_key key;
    struct seen_roles seen;
};

struct session_request {
    struct session_named *named; /* none for OP_OPEN */
    uint32_t named_n;
    bool many;     /* the answer is a list */
    bool detailed; /* it has a field that the first release lacked */
    size_t body_bytes;
    uint64_t device_epoch;
    uint32_t traits;
    uint32_t slots;
    char pool[NAME_BYTES_MAX + 1];
    uint32_t partitions;
    bool set_weight;
    uint32_t weight;
    uint32_t partition;
    char partition_name[BATON_PARTITION_NAME_BYTES]; /* "": it names none */
    bool detach;
    struct baton_capability capabilities[BATON_IDLE_GROUP];
    size_t capabilities_n;
    bool set_observer;
    bool observer;
    bool set_features;
    char features[FEATURES_BYTES_MAX]; /* each with a NUL after it */
    size_t features_bytes;
};

/* These write the fields `session` and `seen`. */
void request_handle(const struct session_key *key,
                    char out[REQUEST_HANDLE_BYTES]);
void request_seen(const struct seen_roles *seen, char out[REQUEST_SEEN_BYTES]);

#endif
