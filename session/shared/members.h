/* members.h - erases a forgotten user from the shared data of rooms
 * (proto/room.h). For the files of session/shared/ alone.
 *
 *   a version that the user wrote      stays, without its writer
 *   a message from or for the user     goes, and readers that lack it get a gap
 *
 * An index by user would cost memory for each item. So a Forget walks the
 * namespace's shelves, oldest first, and one part in each entry. It ends before
 * the first shelf that is newer than the Forget. */
#ifndef SESSION_SHARED_MEMBERS_H
#define SESSION_SHARED_MEMBERS_H

#include "session/shared/shelf.h"

/* A part ends with the shelf that brings its shelves and items to this number.
 */
#define MEMBERS_PART_RECORDS 4096u
/* A version's erased writer consists of this byte, which no text has. The
 * length stays, so that no cost changes. */
#define MEMBERS_ERASED '\x01'

/* Returns the writer of a room's message, in `room`: "SENDER/RECEIVER", with
 * the names of users, or empty ones. Empty: the group is no room. */
struct bytes members_of_message(const Pb__Command *command,
                                uint8_t room[MESSAGE_WRITER_BYTES_MAX]);

/* Shelves in the order of their namespace's list. */
struct members_part {
    slot first; /* 0: the part is empty */
    slot next;  /* the first of the next part; 0: this one is the last */
};
/* Returns the shelf at which a user's walk begins; 0: it needs none. */
slot members_first(const struct registry *r, const struct shared_place *user);
/* The same for a walk that is under way. Replicas may differ in this hint. */
slot members_next(const struct registry *r, const struct shared_place *user);
/* `index`: of the Forget. */
struct members_part members_part(const struct registry *r, slot first,
                                 uint64_t index);
void members_erase(struct apply *a, struct bytes user, struct members_part part,
                   uint64_t index);

#endif
