/* request.h - reads the JSON body of a request to the backend's API
 * (docs/reference/backend-api.md). No I/O; safe for any bytes.
 *
 * A message's data and a key's value stay the text that the caller wrote, so
 * that no number loses digits and no string changes. A field with null counts
 * as missing, unless it's the operation's only data. Any other unknown field is
 * an error. A name or id that is a whole number stands for its digits. */
#ifndef RELAY_API_REQUEST_H
#define RELAY_API_REQUEST_H

#include "relay/api/sessions/session_request.h"
#include "relay/hub/hub.h"

/* the longest data in base64, with room for escapes and the other fields */
#define REQUEST_BYTES_MAX   (256u << 10)
#define REQUEST_ERROR_BYTES 320
#define REQUEST_USERS_MAX   1000
/* the registry's limit for texts */
#define REQUEST_REASON_BYTES_MAX 256

enum request_path {
    PATH_NONE,
    PATH_SEND,
    PATH_STATE,
    PATH_SESSIONS,
    PATH_REVOKE,
    PATH_LEADER,
    PATH_VERIFY,
    PATH_PRESENCE,
    PATH_HANDOFF,
    PATH_DEMOTE,
    PATH_FORGET,
    PATH_ADMIT,
    PATH_REMOVE,
    PATH_END,
};

/* A route's operations are neighbours. */
enum request_op {
    OP_SEND,
    OP_GET,
    OP_LIST,
    OP_VERSIONS,
    OP_SET,
    OP_DELETE,
    OP_OPEN,
    OP_RENEW,
    OP_UPDATE,
    OP_YIELD,
    OP_CLOSE,
    OP_LEADER,
    OP_VERIFY,
    OP_PRESENCE,
    OP_HANDOFF,
    OP_DEMOTE,
    OP_FORGET,
    OP_ADMIT,
    OP_REMOVE,
    OP_REVOKE,
};
#define OP_END (OP_REVOKE + 1)

/* Names have their canonical form. Missing fields are empty or 0. */
struct api_request {
    enum request_op op;
    char user[NAME_BYTES_MAX + 1];   /* the group; perhaps a room's */
    char member[NAME_BYTES_MAX + 1]; /* a message's `user` in a room */
    char device[NAME_BYTES_MAX + 1];
    char tab[NAME_BYTES_MAX + 1];
    char key[BATON_KEY_BYTES_MAX + 1]; /* OP_LIST: the prefix */
    char kind[HUB_KIND_BYTES_MAX + 1];
    struct bytes data; /* or the value; in the body, or in `decoded` */
    uint8_t *decoded;
    Pb__Urgency urgency;
    Pb__Target role; /* a message's `to`: the leader, the backup, or none */
    uint64_t wait_ms;
    char (*users)[NAME_BYTES_MAX + 1]; /* NULL: missing */
    uint32_t users_n;
    bool stale;
    uint64_t successor; /* a hand-off's `to` */
    char reason[REQUEST_REASON_BYTES_MAX + 1];
    uint64_t id;
    uint64_t writer; /* a hash of its name */
    uint64_t sequence;
    bool conditional;
    uint64_t if_revision;
    uint64_t ttl_ms;
    uint64_t epoch;
    bool leader_only;
    struct session_request sessions;
};

enum request_path request_path(const char *path);
/* The permission that a route needs beside TOKEN_SCOPE_BACKEND; 0: none. */
uint32_t request_permission(enum request_path path);

/* False: `error` has a sentence that names the field. In both cases, free *out
 * with request_fini(). The body must outlive it. */
MUST_USE bool request_read(enum request_path path, struct bytes body,
                           struct api_request *out,
                           char error[REQUEST_ERROR_BYTES]);
/* Accepts zeroed memory. */
void request_fini(struct api_request *r);

#endif
