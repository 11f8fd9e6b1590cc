/* room.h - the names, rights and limits of shared rooms.
 *
 *   room board-7              -->  the group   baton-room:board-7
 *   user alice, device laptop -->  the device  alice@HEX
 * (client/names/room_names.h)
 *
 * A room's group is in its members' namespace. No user may have its prefix. The
 * relay makes each member's device name from the verified user, so that name
 * proves the user. All names here are canonical. */
#ifndef DOMAIN_ROOM_H
#define DOMAIN_ROOM_H

#include "proto/protocol.h"
#include "util/base.h"

#define ROOM_GROUP_PREFIX   "baton-room:"
#define ROOM_NAME_BYTES_MAX (NAME_BYTES_MAX - (sizeof ROOM_GROUP_PREFIX - 1))
/* hex digits after the '@' of a member's device */
#define ROOM_DEVICE_DIGITS  16
#define ROOM_USER_BYTES_MAX (NAME_BYTES_MAX - 1 - ROOM_DEVICE_DIGITS)
/* memberships of one connection */
#define ROOMS_PER_DEVICE_MAX 100

/* The backend's admissions and removals are keys in the user's shared state
 * (client/names/room_names.h). They have a limit apart from the policy's, so a
 * user can't prevent a removal by filling that state. */
#define ROOM_ADMISSION_PREFIX ".baton/room/"
#define ROOM_ADMISSIONS_MAX   1024u

enum room_right {
    ROOM_READ = 1 << 0,  /* "read": join; get presence, state and messages */
    ROOM_WRITE = 1 << 1, /* "write": write the state */
    ROOM_SEND = 1 << 2,  /* "send": send messages */
    ROOM_LEAD = 1 << 3,  /* "lead": be elected */
    ROOM_RIGHTS_ALL = (1 << 4) - 1,
};
#define ROOM_RIGHTS_BYTES (sizeof "read write send lead")

/* Returns the room's name, a part of `group`. NULL: the group is no room. */
const char *room_of_group(const char *group);
bool room_is_group(struct bytes group);
/* False: the room's name is empty or too long. */
MUST_USE bool room_group(const char *room, char out[NAME_BYTES_MAX + 1]);
/* Returns the user, a part of `device`. Empty: it's no member's device. */
struct bytes room_user_of(const char *device);
/* The same for a device of any group: outside a room, it's empty. */
static inline struct bytes room_member_in(const char *group, const char *device)
{
    return room_user_of(room_of_group(group) != NULL ? device : "");
}

/* Returns the right for a word; 0: unknown. */
uint32_t room_right_find(struct bytes word);
/* Writes the rights as words with blanks between them, or "none". */
void room_rights_write(uint32_t rights, char out[ROOM_RIGHTS_BYTES]);
/* Reads such words, and skips unknown ones. */
uint32_t room_rights_read(struct bytes words);

#endif
