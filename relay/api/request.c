#include "relay/api/request.h"

#include <stdlib.h>
#include <string.h>

#include "relay/api/fields.h"

static const struct {
    const char *path;
    enum request_op first, last; /* if they differ, the field `op` chooses */
    const char *ops;             /* their words, for a refusal */
    /* Reads all fields but the group, device and ttl_ms. NULL: no others. */
    bool (*read)(const struct request_reading *g, struct api_request *r);
    uint32_t permission;
} routes[PATH_END] = {
    [PATH_SEND] = {"/v1/send", OP_SEND, OP_SEND, NULL, fields_of_send, 0},
    [PATH_STATE] = {"/v1/state", OP_GET, OP_DELETE,
                    "get, list, versions, set or delete", fields_of_state, 0},
    [PATH_SESSIONS] = {"/v1/sessions", OP_OPEN, OP_CLOSE,
                       "open, renew, update, yield or close", fields_of_session,
                       0},
    [PATH_REVOKE] = {"/v1/revoke", OP_REVOKE, OP_REVOKE, NULL, NULL, 0},
    [PATH_LEADER] = {"/v1/leader", OP_LEADER, OP_LEADER, NULL, fields_of_leader,
                     0},
    [PATH_VERIFY] = {"/v1/verify", OP_VERIFY, OP_VERIFY, NULL, fields_of_verify,
                     0},
    [PATH_PRESENCE] = {"/v1/presence", OP_PRESENCE, OP_PRESENCE, NULL, NULL, 0},
    [PATH_HANDOFF] = {"/v1/handoff", OP_HANDOFF, OP_HANDOFF, NULL,
                      fields_of_move, TOKEN_SCOPE_HANDOFF},
    [PATH_DEMOTE] = {"/v1/demote", OP_DEMOTE, OP_DEMOTE, NULL, fields_of_move,
                     TOKEN_SCOPE_DEMOTE},
    [PATH_FORGET] = {"/v1/forget", OP_FORGET, OP_FORGET, NULL, NULL,
                     TOKEN_SCOPE_FORGET},
    [PATH_ADMIT] = {"/v1/admit", OP_ADMIT, OP_ADMIT, NULL, fields_of_admission,
                    0},
    [PATH_REMOVE] = {"/v1/remove", OP_REMOVE, OP_REMOVE, NULL,
                     fields_of_admission, 0},
};

enum request_path request_path(const char *path)
{
    for (size_t i = PATH_SEND; i < PATH_END; i++) {
        if (strcmp(path, routes[i].path) == 0) {
            return (enum request_path)i;
        }
    }
    return PATH_NONE;
}

uint32_t request_permission(enum request_path path)
{
    return routes[path].permission;
}

static bool read_op(const struct request_reading *g, enum request_path path,
                    enum request_op *out)
{
    for (enum request_op op = routes[path].first; op <= routes[path].last;
         op++) {
        if (routes[path].first == routes[path].last ||
            value_is_word(g->values[F_OP], fields_op_word(op))) {
            *out = op;
            return true;
        }
    }
    return fields_wrong(g, "op: expected %s", routes[path].ops);
}

bool request_read(enum request_path path, struct bytes body,
                  struct api_request *out, char error[REQUEST_ERROR_BYTES])
{
    struct request_reading g = {.body = body, .error = error};
    ASSERT(path != PATH_NONE);
    ASSERT(body.n <= REQUEST_BYTES_MAX);
    *out = (struct api_request){.op = OP_SEND};
    const bool good = fields_take(&g) && read_op(&g, path, &out->op) &&
                      fields_check(&g, out->op) && fields_of_group(&g, out) &&
                      field_name(&g, F_DEVICE, out->device) &&
                      field_number(&g, F_TTL_MS, &out->ttl_ms) &&
                      (routes[path].read == NULL || routes[path].read(&g, out));
    for (size_t f = 0; f < F_END; f++) {
        json_decref(g.values[f]);
    }
    return good;
}

void request_fini(struct api_request *r)
{
    free(r->sessions.named);
    r->sessions.named = NULL;
    free(r->decoded);
    r->decoded = NULL;
    free(r->users);
    r->users = NULL;
}
