/* fields.h - the fields of a request's JSON object, for request.c and the files
 * here that check one route's fields. No I/O; safe for any bytes.
 *
 * A new field needs a name below, a row in fields.c, a reader in its route's
 * file, and its place in ../openapi.json. A function that returns false has
 * written the sentence for the caller. */
#ifndef RELAY_API_FIELDS_H
#define RELAY_API_FIELDS_H

#include <jansson.h>

#include "relay/api/request.h"

enum field {
    F_OP,
    F_USER,
    F_ROOM,
    F_RIGHTS,
    F_DEVICE,
    F_TAB,
    F_DATA,
    F_DATA_BASE64,
    F_TO,
    F_WAIT_MS,
    F_USERS,
    F_CONSISTENCY,
    F_REASON,
    F_KIND,
    F_URGENCY,
    F_ID,
    F_WRITER,
    F_SEQUENCE,
    F_KEY,
    F_PREFIX,
    F_VALUE,
    F_VALUE_BASE64,
    F_IF_REVISION,
    F_TTL_MS,
    F_EPOCH,
    F_LEADER_ONLY,
    F_PRIORITY,
    F_SESSION,
    F_SESSIONS,
    F_SEEN,
    F_CAPABILITIES,
    F_FEATURES,
    F_OBSERVER,
    F_LONG_RIGHT,
    F_DEVICE_BATON,
    F_DEVICE_EPOCH,
    F_SLOTS,
    F_POOL,
    F_PARTITIONS,
    F_WEIGHT,
    F_PARTITION,
    F_DETACH,
    F_STATE,
    F_STATE_BASE64,
    F_END,
};

struct request_reading {
    struct bytes body;
    size_t at;
    struct bytes texts[F_END]; /* as written; no data: missing */
    json_t *values[F_END];     /* NULL: missing, or a message's or key's data */
    char *error;
};

/* --- fields.c ------------------------------------------------------------- */
/* Splits g->body into its fields. The caller frees g->values, in any case. */
bool fields_take(struct request_reading *g);
/* Checks that the operation has the fields that it needs, and no others. */
bool fields_check(const struct request_reading *g, enum request_op op);
/* Writes the sentence, and returns false. */
bool fields_wrong(const struct request_reading *g, const char *format, ...)
    __attribute__((format(printf, 2, 3)));
const char *fields_op_word(enum request_op op);

const char *field_word(enum field f);
bool field_given(const struct request_reading *g, enum field f);
/* A missing field leaves the result of these unchanged. */
bool field_name(const struct request_reading *g, enum field f,
                char out[NAME_BYTES_MAX + 1]);
bool field_text(const struct request_reading *g, enum field f, char *out,
                size_t bytes);
bool field_number(const struct request_reading *g, enum field f, uint64_t *out);
/* Reads any value as a name. `label` begins the sentence. */
bool value_name(const struct request_reading *g, const char *label,
                const json_t *value, char out[NAME_BYTES_MAX + 1]);
/* The same for a user, whose name must not be a room's group. */
bool value_user(const struct request_reading *g, const char *label,
                const json_t *value, char out[NAME_BYTES_MAX + 1]);
/* Reads `user` and `room` into r->user and r->member. */
bool fields_of_group(const struct request_reading *g, struct api_request *r);

/* These accept NULL, and write no sentence. No data: it isn't a string. */
struct bytes value_string(const json_t *value);
bool value_is_word(const json_t *value, const char *word);
/* Reads a whole number, or its digits as a string. */
bool value_is_number(const json_t *value, uint64_t *out);

/* --- a file for each kind of route ---------------------------------------- */
bool field_id(const struct request_reading *g, uint64_t *out);
/* Decodes the field into r->data. */
bool field_base64(const struct request_reading *g, enum field f,
                  struct api_request *r);
bool fields_of_send(const struct request_reading *g, struct api_request *r);
bool fields_of_leader(const struct request_reading *g, struct api_request *r);
bool fields_of_verify(const struct request_reading *g, struct api_request *r);
/* For /v1/handoff and /v1/demote. */
bool fields_of_move(const struct request_reading *g, struct api_request *r);
bool fields_of_state(const struct request_reading *g, struct api_request *r);
/* Makes /v1/admit and /v1/remove a write of the user's key for that room. */
bool fields_of_admission(const struct request_reading *g,
                         struct api_request *r);
bool fields_of_session(const struct request_reading *g, struct api_request *r);

#endif
