/* schema.h - the tables that describe the HTTP API's routes and fields. The
 * build generates them from openapi.json (site_scons/api_tables.py), so the
 * relay accepts what it publishes. routes/routes.h says how to add a route.
 *
 *   in openapi.json               in C
 *   a path with `post`, and its   PATH_X, a row of api_routes[], and the
 *     operationId x                 declarations of the route's functions
 *   each schema of its body       OP_Y, a row of api_operations[]. y is the
 *                                   `const` of the field `op`, or else x
 *   each property z of that       F_Z, and a struct api_rule
 *   minimum, maximum, maxItems,   the macros API_Y_Z_MIN, API_Y_Z_MAX and
 *     x-default                     API_Y_Z_DEFAULT
 *
 * The description has these keywords of its own:
 *
 *   x-check-order        If several fields are missing or not allowed, the
 *                        error names the first of this list. Fields that
 *                        aren't listed follow, so a new one needs no entry.
 *   x-checked-by-route   The route itself reports this missing field.
 *   x-default            Stands for `default`, which would make the field
 *                        required in a generated TypeScript client.
 *   x-name               Replaces y, if another route has the same `op`.
 *   x-manual, x-values   A link and a text for the manual's tables.
 *
 * Write a rule such as "data or data_base64" as an anyOf inside an allOf. An
 * anyOf beside `properties` would make the generated type `unknown`. */
#ifndef RELAY_API_SCHEMA_H
#define RELAY_API_SCHEMA_H

#include "baton/v1/openapi.h"
#include "util/base.h"

struct api_field {
    const char *name;
    /* In some operation, the field has no `type`: it's the app's own JSON,
     * which stays unparsed. */
    bool raw;
};

/* The values that one operation accepts in one field. */
struct api_rule {
    const char *name;
    bool required;
    /* The range of the field's value. It's 0 to 1 for a boolean, and 1 to the
     * number of words for an `enum`. */
    int64_t min, max;
    const char *const *words; /* NULL: the field has no `enum` */
    const char *words_text;   /* "a, b or c", for an error */
};

struct api_operation {
    const char *name;
    /* The schema includes OfGroup, so a request needs `user` or `room`. */
    bool needs_group;
    const struct api_rule *rules[F_END]; /* NULL: the field isn't allowed */
};

struct api_route {
    const char *path;
    uint32_t permissions; /* the bits of enum token_scope that a token needs */
    /* A route's operations have consecutive numbers. If there are several, the
     * request's field `op` chooses one. */
    enum request_op first_op, last_op;
    const char *ops_text; /* "a, b or c", for an error */
    /* NULL: the route has only the fields that request.c reads itself. */
    bool (*read)(const struct request_fields *in, struct api_request *r);
    void (*start)(struct backend_job *job);
};

extern const struct api_field api_fields[F_END];
extern const struct api_operation api_operations[]; /* by enum request_op */
extern const struct api_route api_routes[PATH_END];
/* By enum baton_capability_key, which begins at 1. */
extern const struct api_rule api_capabilities[API_CAPABILITIES_N + 1];

#endif
