/* The fields of the routes that ask about a baton, or move it. */
#include <stdlib.h>
#include <string.h>

#include "relay/api/fields.h"

static bool read_users(const struct request_reading *g, struct api_request *r)
{
    const json_t *list = g->values[F_USERS];
    const size_t n = json_array_size(list);
    if (!json_is_array(list) || n > REQUEST_USERS_MAX) {
        return fields_wrong(g, "users: expected a list of at most %d names",
                            REQUEST_USERS_MAX);
    }
    r->users = calloc(n + 1, sizeof *r->users);
    ASSERT(r->users != NULL);
    for (; r->users_n < n; r->users_n++) {
        if (!value_user(g, "users", json_array_get(list, r->users_n),
                        r->users[r->users_n])) {
            return false;
        }
    }
    return true;
}

bool fields_of_leader(const struct request_reading *g, struct api_request *r)
{
    const json_t *consistency = g->values[F_CONSISTENCY];
    r->stale = value_is_word(consistency, "stale");
    if (field_given(g, F_CONSISTENCY) && !r->stale &&
        !value_is_word(consistency, "linearizable")) {
        return fields_wrong(g, "consistency: expected linearizable or stale");
    }
    const bool one = r->user[0] != 0;
    if (one == field_given(g, F_USERS)) {
        return fields_wrong(g, "leader needs either user, room or users");
    }
    if (one) {
        return true;
    }
    return field_given(g, F_DEVICE)
               ? fields_wrong(g, "device needs user or room")
               : read_users(g, r);
}

bool fields_of_verify(const struct request_reading *g, struct api_request *r)
{
    return field_number(g, F_EPOCH, &r->epoch);
}

/* The cluster would take 0 for a field that is missing. */
static bool read_nonzero(const struct request_reading *g, enum field f,
                         const char *what, uint64_t *out)
{
    return !field_given(g, f) ||
           (value_is_number(g->values[f], out) && *out != 0) ||
           fields_wrong(g, "%s: expected %s", field_word(f), what);
}

bool fields_of_move(const struct request_reading *g, struct api_request *r)
{
    return read_nonzero(g, F_EPOCH, "the epoch of a leader", &r->epoch) &&
           read_nonzero(g, F_TO, "the number of a session", &r->successor) &&
           field_text(g, F_REASON, r->reason, sizeof r->reason) &&
           (!field_given(g, F_REASON) || r->reason[0] != 0 ||
            fields_wrong(g, "reason: expected a string that isn't empty"));
}
