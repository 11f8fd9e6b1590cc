/* Reads the body of a request to the HTTP API (request.h): first the fields
 * that all routes treat alike, then the route's own fields. */
#include "relay/api/request.h"

#include <stdlib.h>
#include <string.h>

#include "relay/api/fields.h"

enum request_path request_path(const char *path)
{
    for (size_t i = PATH_NONE + 1; i < PATH_END; i++) {
        if (strcmp(path, api_routes[i].path) == 0) {
            return (enum request_path)i;
        }
    }
    return PATH_NONE;
}

/* A route with a single operation needs no field `op`. */
static bool read_op(struct request_fields *in, const struct api_route *route,
                    enum request_op *out)
{
    for (enum request_op op = route->first_op; op <= route->last_op; op++) {
        if (route->first_op == route->last_op ||
            value_is_word(in->values[F_OP], api_operations[op].name)) {
            in->operation = &api_operations[op];
            *out = op;
            return true;
        }
    }
    return fields_refuse(in, "op: expected %s", route->ops_text);
}

bool request_read(enum request_path path, struct bytes body,
                  struct api_request *out, char error[REQUEST_ERROR_BYTES])
{
    struct request_fields in = {.body = body, .error = error};
    ASSERT(path != PATH_NONE);
    ASSERT(body.n <= REQUEST_BYTES_MAX);
    const struct api_route *route = &api_routes[path];
    /* OP_SEND is only a placeholder until read_op() sets the operation. */
    *out = (struct api_request){.op = OP_SEND, .body_bytes = body.n};
    const bool good = fields_split(&in) && read_op(&in, route, &out->op) &&
                      fields_check(&in, out->op) &&
                      fields_read_group(&in, out) &&
                      field_name(&in, F_DEVICE, out->device) &&
                      field_number(&in, F_TTL_MS, &out->ttl_ms) &&
                      (route->read == NULL || route->read(&in, out));
    for (size_t f = 0; f < F_END; f++) {
        json_decref(in.values[f]);
    }
    return good;
}

void request_fini(struct api_request *r)
{
    free(r->sessions.named);
    r->sessions.named = NULL;
    free(r->sessions.begun);
    r->sessions.begun = NULL;
    free(r->decoded);
    r->decoded = NULL;
    free(r->users);
    r->users = NULL;
}
