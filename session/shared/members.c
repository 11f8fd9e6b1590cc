#include "session/shared/members.h"

#include <string.h>

#include "domain/room.h"
#include "session/check.h"
#include "session/shared/tally.h"

static_assert(ROOM_USER_BYTES_MAX + 1 + NAME_BYTES_MAX <=
                  MESSAGE_WRITER_BYTES_MAX,
              "a sender and a receiver fit");

struct bytes members_of_message(const Pb__Command *command,
                                uint8_t buffer[MESSAGE_WRITER_BYTES_MAX])
{
    const Pb__PostMessage *c = command->post_message;
    if (command->version < COMMAND_VERSION_TENANTS ||
        room_of_group(c->group->group) == NULL) {
        return (struct bytes){buffer, 0};
    }
    const struct bytes from = room_user_of(c->sender);
    const struct bytes to = check_bytes(c->receiver);
    ASSERT(from.n + 1 + to.n <= MESSAGE_WRITER_BYTES_MAX);
    memcpy(buffer, from.data, from.n);
    buffer[from.n] = '/';
    memcpy(buffer + from.n + 1, c->receiver, to.n);
    return (struct bytes){buffer, from.n + 1 + to.n};
}

/* --- the walk ------------------------------------------------------------- */

pool_index members_first(const struct registry *r,
                         const struct shared_place *user)
{
    const struct shared_tally *t = tally_of(r, user->namespace_name);
    const bool walks = shared_has_shares(r) && t->rooms_n > 0 &&
                       !room_is_group(user->group_name);
    return walks ? t->groups.first : 0;
}

pool_index members_next(const struct registry *r,
                        const struct shared_place *user)
{
    const struct group_data *own = group_data_at(r, user->group_data);
    const pool_index s =
        own->walk_id == 0 ? 0 : group_data_id_at(r, own->walk_id)->group_data;
    /* Group data that has taken over the id is newer than the Forget. */
    const bool stays = s != 0 &&
                       (record_at(r, s)->object.flags & FLAG_DELETED) == 0 &&
                       record_at(r, s)->born <= own->forgetting;
    return stays ? s : members_first(r, user);
}

static pool_index unless_newer(const struct registry *r, pool_index s,
                               uint64_t index)
{
    return s != 0 && record_at(r, s)->born < index ? s : 0;
}

struct members_part members_part(const struct registry *r, pool_index first,
                                 uint64_t index)
{
    first = unless_newer(r, first, index);
    pool_index s = first;
    for (uint32_t n = 0; s != 0 && n < MEMBERS_PART_RECORDS; n++) {
        if (group_data_is_room(r, s)) {
            n += group_data_at(r, s)->versions.n +
                 group_data_at(r, s)->messages.n;
        }
        s = unless_newer(r, record_at(r, s)->next, index);
    }
    return (struct members_part){first, s};
}

/* --- erasing -------------------------------------------------------------- */

static void erase_writer(struct registry *r, pool_index s, struct bytes user)
{
    const struct shared_item *item = item_at(r, s);
    char names[KEY_BYTES_MAX + NAME_BYTES_MAX + 1];
    const size_t n = (size_t)item->key_n + item->writer_n;
    if (item->writer_n != user.n + 1 + ROOM_DEVICE_DIGITS) {
        return;
    }
    record_get(r, s, (uint8_t *)names, n);
    names[n] = '\0';
    if (bytes_same(room_user_of(names + item->key_n), user)) {
        if (item->newer == 0) {
            tally_count_member(r, s, -1);
        }
        memset(names + item->key_n, MEMBERS_ERASED, item->writer_n);
        blob_replace(&r->shared.cells, record_blob(r, s),
                     (struct bytes){(const uint8_t *)names, n});
        dirty_mark(r, OBJECT_RECORD, s);
    }
}

static bool names_user(const struct registry *r, pool_index s,
                       struct bytes user)
{
    uint8_t names[MESSAGE_WRITER_BYTES_MAX];
    const size_t n = item_at(r, s)->writer_n;
    if (n <= user.n) {
        return false;
    }
    record_get(r, s, names, n);
    return (names[user.n] == '/' &&
            bytes_same((struct bytes){names, user.n}, user)) ||
           (names[n - user.n - 1] == '/' &&
            bytes_same((struct bytes){names + n - user.n, user.n}, user));
}

static void erase_in_room(struct registry *r, pool_index room,
                          struct bytes user)
{
    struct group_data *group_data = group_data_at(r, room);
    const uint32_t messages_n = group_data->messages.n;
    for (pool_index s = group_data->versions.first; s != 0;
         s = record_at(r, s)->next) {
        erase_writer(r, s, user);
    }
    for (pool_index s = group_data->messages.first, next = 0; s != 0;
         s = next) {
        next = record_at(r, s)->next;
        if (names_user(r, s, user)) {
            group_data->dropped =
                max_u64(group_data->dropped, item_at(r, s)->revision);
            item_remove(r, s);
        }
    }
    if (group_data->messages.n < messages_n) {
        group_data_changed(r, room);
    }
}

void members_erase(struct apply *a, struct bytes user, struct members_part part,
                   uint64_t index)
{
    struct registry *r = a->r;
    for (pool_index s = part.first; s != part.next;
         s = unless_newer(r, record_at(r, s)->next, index)) {
        const struct group_data *group_data = group_data_at(r, s);
        a->out->compared_n++;
        if (group_data_is_room(r, s)) {
            a->out->compared_n +=
                group_data->versions.n + group_data->messages.n;
            erase_in_room(r, s, user);
        }
    }
}
