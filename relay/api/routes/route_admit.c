/* POST /v1/admit and /v1/remove: set a user's rights in a room (routes.h
 * explains a route's functions).
 *
 * The rights are the value of a hidden key in the user's own state, which
 * relays read when the user joins. So both routes turn their request into a
 * write of that key. A removal writes empty rights instead of deleting the key,
 * because without the key the user's token would decide.
 *
 * The key is named by a digest of the room. A removal may exceed the
 * namespace's quota by 1/64 of its shared_bytes or by 64 KiB, whichever is
 * more. Otherwise, a member could avoid removal by filling the namespace. */
#include <stdlib.h>
#include <string.h>

#include "client/names/room_names.h"
#include "relay/api/routes/routes.h"

/* Adds a bit to *out for each word of the field `rights`. */
static bool read_rights(const struct request_fields *in, uint32_t *out)
{
    const json_t *list = in->values[F_RIGHTS];
    bool known = true;
    for (size_t i = 0; i < json_array_size(list); i++) {
        const uint32_t right =
            room_right_find(value_string(json_array_get(list, i)));
        known = known && right != 0;
        *out |= right;
    }
    return !field_given(in, F_RIGHTS) || (known && (*out & ROOM_READ) != 0) ||
           fields_refuse(in, "rights: expected a list with read, and any of "
                             "write, send and lead");
}

/* Rewrites `r` into a write for route_state_write(). On entry, r->user holds
 * the name of the room's group, and r->member the user (request.h). */
bool route_admit_read(const struct request_fields *in, struct api_request *r)
{
    uint32_t rights = 0;
    if (!field_id(in, &r->id) || !fields_read_order(in, r) ||
        !read_rights(in, &rights)) {
        return false;
    }
    /* The hidden key's name, a digest of room and user, goes into r->key. */
    room_names_admission(
        (struct room_member){room_of_group(r->user), r->member}, r->key);
    /* r->user names the group that gets the write. That must be the user's own
     * group, not the room's. */
    memcpy(r->user, r->member, sizeof r->user);
    r->member[0] = 0;
    /* The key's value is the rights as words. Nothing is decoded here:
     * r->decoded only owns the buffer, so that request_fini() frees it. */
    char *words = malloc(ROOM_RIGHTS_BYTES);
    ASSERT(words != NULL);
    room_rights_write(rights, words);
    r->decoded = (uint8_t *)words;
    r->data = codec_text(words);
    return true;
}

/* A removal has the fields of an admission, without `rights`. */
bool route_remove_read(const struct request_fields *in, struct api_request *r)
{
    return route_admit_read(in, r);
}

void route_admit_start(struct backend_job *job)
{
    route_state_write(job);
}

void route_remove_start(struct backend_job *job)
{
    route_state_write(job);
}
