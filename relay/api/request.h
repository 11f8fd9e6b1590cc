/* request.h - turns the JSON body of a request to the HTTP API into a struct
 * api_request (docs/reference/backend-api.md). No I/O; safe for any bytes.
 * backend.h tells a request's whole story.
 *
 * A message's data and a key's value stay the text that the caller wrote, so
 * that no number loses digits and no string changes. A field with null counts
 * as missing, unless it's the operation's only data. Any other unknown field is
 * an error. A name or id that is a whole number stands for its digits.
 *
 * Such a number is never rounded. If it has a fraction or an exponent (42.0),
 * it must be below 2^53. A lone UTF-16 surrogate is preserved in `data` and
 * `value`, refused in `user` and `room`, and becomes U+FFFD in other fields. A
 * UTF-8 byte order mark is skipped, and a UTF-16 body is refused. */
#ifndef RELAY_API_REQUEST_H
#define RELAY_API_REQUEST_H

#include "domain/jobs.h"
#include "relay/api/schema.h"
#include "relay/api/sessions/session_request.h"
#include "relay/hub/hub.h"

/* Enough for the longest data in base64, its escapes, and the other fields. */
#define REQUEST_BYTES_MAX   (256u << 10)
#define REQUEST_ERROR_BYTES 320
/* The cluster's registry stores no longer text. */
#define REQUEST_REASON_BYTES_MAX 256

/* The checked fields of a request to any route. Names have their canonical
 * form. Missing fields are empty or 0. */
struct api_request {
    enum request_op op;
    /* The group that the request is about: the user's name, or with the field
     * `room` the name of that room's group (domain/room.h). */
    char user[NAME_BYTES_MAX + 1];
    char member[NAME_BYTES_MAX + 1]; /* with `room`: the field `user` */
    /* The cluster addresses a partition or a slot like a device. A slot also
     * has a group of its own. */
    char device[NAME_BYTES_MAX + 1];
    char slot_group[BATON_SLOT_GROUP_BYTES];
    /* A named role is a slot, which the two names above address. `device` here
     * is empty unless the role is that device's. */
    struct {
        char name[NAME_BYTES_MAX + 1];
        char device[NAME_BYTES_MAX + 1];
    } role;
    char tab[NAME_BYTES_MAX + 1];
    uint64_t ttl_ms;
    uint64_t wait_ms;
    uint64_t epoch;
    size_t body_bytes; /* counts against the limits for waiting requests */

    /* A message's data, a key's value, or a hand-off's state. It points into
     * the body, or into `decoded`, which the request owns. */
    struct bytes data;
    uint8_t *decoded;

    /* These let the cluster recognize a repeated or outdated request. A
     * *writer* is a series of writes that the HTTP caller names, and `sequence`
     * is the request's number in that series. */
    uint64_t id;
    uint64_t writer; /* a hash of the writer's name */
    uint64_t sequence;

    /* /v1/send */
    char kind[HUB_KIND_BYTES_MAX + 1];
    Pb__Urgency urgency;
    Pb__Target to; /* the leader, the backup, or none */

    /* /v1/state */
    char key[BATON_KEY_BYTES_MAX + 1]; /* OP_LIST: the prefix */
    bool conditional;                  /* if_revision was given, perhaps as 0 */
    uint64_t if_revision;
    bool leader_only;

    /* /v1/leader */
    char (*users)[NAME_BYTES_MAX + 1]; /* NULL without the field `users` */
    uint32_t users_n;
    bool stale;
    bool with_value;
    char seen[REQUEST_SEEN_BYTES];

    /* /v1/handoff and /v1/demote */
    uint64_t successor; /* the field `to`: a session's id */
    char reason[REQUEST_REASON_BYTES_MAX + 1];

    /* /v1/jobs; `user` is the job */
    struct jobs_call run;

    /* /v1/sessions */
    struct session_request sessions;
};

/* Finds the route for a POST to a URL's path. PATH_NONE: there is none. */
enum request_path request_path(const char *path);

/* False: `error` has a sentence that names the field. In both cases, free *out
 * with request_fini(). The body must outlive *out. */
MUST_USE bool request_read(enum request_path path, struct bytes body,
                           struct api_request *out,
                           char error[REQUEST_ERROR_BYTES]);
/* Accepts zeroed memory. */
void request_fini(struct api_request *r);

#endif
