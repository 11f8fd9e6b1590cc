/* fields.h - splits the JSON object of a request to the HTTP API into its
 * fields, and converts their values. request.c does the first steps; then each
 * route's route_X_read() fetches its own fields with the field_*() functions.
 * No I/O; safe for any bytes.
 *
 * A function that takes `in` and fails has written a sentence for the HTTP
 * caller into in->error. So readers chain with &&, and the first error wins. */
#ifndef RELAY_API_FIELDS_H
#define RELAY_API_FIELDS_H

#include <jansson.h>

#include "relay/api/request.h"

struct request_fields {
    struct bytes body;
    size_t at; /* the next byte that fields_split() reads */
    /* The request's operation. request.c sets it after fields_split(). */
    const struct api_operation *operation;
    /* Each field's JSON text within the body. A missing field has no data. */
    struct bytes texts[F_END];
    /* Each field's parsed value. NULL for a missing or raw field (schema.h),
     * and for a value that jansson can't represent. */
    json_t *values[F_END];
    char *error; /* has REQUEST_ERROR_BYTES */
};

/* --- for request.c -------------------------------------------------------- */

/* Fills in->texts and in->values from in->body. The caller frees the values,
 * also after an error. */
bool fields_split(struct request_fields *in);
/* Checks that the operation has the fields that it needs, and no others. */
bool fields_check(const struct request_fields *in, enum request_op op);
/* Reads `user` and `room` into r->user and r->member. */
bool fields_read_group(const struct request_fields *in, struct api_request *r);

/* --- for the routes ------------------------------------------------------- */

/* Writes the error's sentence, and returns false. */
bool fields_refuse(const struct request_fields *in, const char *format, ...)
    __attribute__((format(printf, 2, 3)));
/* True if the request has the field, and its value isn't null. */
bool field_given(const struct request_fields *in, enum field f);

/* The field_*() functions below accept a missing field, and then leave their
 * result unchanged. */

/* Reads a name in its canonical form. */
bool field_name(const struct request_fields *in, enum field f,
                char out[NAME_BYTES_MAX + 1]);
/* Reads a string without control characters. `bytes` includes the NUL. */
bool field_text(const struct request_fields *in, enum field f, char *out,
                size_t bytes);
bool field_flag(const struct request_fields *in, enum field f, bool *out);
/* Reads any whole number of 0 or more. */
bool field_number(const struct request_fields *in, enum field f, uint64_t *out);
/* Reads a whole number between the field's `minimum` and `maximum` in
 * openapi.json. The minimum must not be negative. */
bool field_in_range(const struct request_fields *in, enum field f,
                    uint64_t *out);
/* Checks that the value is a word of the field's `enum` in openapi.json. */
bool field_in_enum(const struct request_fields *in, enum field f);
/* Reads the field `id`. The result is never 0. */
bool field_id(const struct request_fields *in, uint64_t *out);
/* Decodes the field into r->decoded, and points r->data there. */
bool field_base64(const struct request_fields *in, enum field f,
                  struct api_request *r);

/* Reads `writer` and `sequence`, which are optional but need each other. */
bool fields_read_order(const struct request_fields *in, struct api_request *r);
/* Reads only the optional `sequence`. */
bool fields_read_sequence(const struct request_fields *in,
                          struct api_request *r);
/* Reads r->data from either the raw field `plain` or its twin in base64,
 * `coded`. The request must have exactly one of them. */
bool fields_read_data(const struct request_fields *in, enum field plain,
                      enum field coded, struct api_request *r);

/* --- request_scope.c ------------------------------------------------------ */

/* Reads the optional `partition`, `role`, or `slot` and `pool`, into r->device
 * and r->slot_group. */
bool fields_read_scope(const struct request_fields *in, struct api_request *r);
/* Reads only the name of the optional `role`, in its canonical form. */
bool fields_read_role(const struct request_fields *in, struct api_request *r);
/* Reads the optional `pool` into an empty text. */
bool fields_read_pool(const struct request_fields *in,
                      char out[NAME_BYTES_MAX + 1]);

/* --- single values, such as the items of a list --------------------------- */

/* Reads a user's name, which must not be that of a room's group. `label` begins
 * the error's sentence. */
bool value_user(const struct request_fields *in, const char *label,
                const json_t *value, char out[NAME_BYTES_MAX + 1]);
/* The result has no data unless the value is a string. This function and the
 * next two accept NULL. */
struct bytes value_string(const json_t *value);
bool value_is_word(const json_t *value, const char *word);
/* Reads a whole number, or its digits as a string. */
bool value_is_number(const json_t *value, uint64_t *out);

#endif
