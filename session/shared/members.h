/* members.h - erases a forgotten user from the shared data of rooms
 * (domain/room.h). For the files of session/shared/ alone.
 *
 *   a version that the user wrote      stays, without its writer
 *   a message from or for the user     goes, and readers that lack it get a gap
 *
 * An index by user would cost memory for each item. So a Forget walks the
 * namespace's group data, oldest first, and one part in each entry. It ends
 * before the first group whose data is newer than the Forget.
 *
 * The user's writes and kept messages that are still in flight are refused.
 * Their dedup records stay, so a retry of an applied write remains a repeat.
 * Relays drop the user from presence within seconds, but a member who resumes
 * from an earlier revision may still hear that the user led or left. */
#ifndef SESSION_SHARED_MEMBERS_H
#define SESSION_SHARED_MEMBERS_H

#include "session/shared/group_data.h"

/* A part ends with the group that brings its groups and items to this
 * number. */
#define MEMBERS_PART_RECORDS 4096u
/* A version's erased writer consists of this byte, which no text has. The
 * length stays, so that no cost changes. */
#define MEMBERS_ERASED '\x01'

/* Returns the writer of a room's message, in `buffer`: "SENDER/RECEIVER", with
 * the names of users, or empty ones. Empty: the group is no room. */
struct bytes members_of_message(const Pb__Command *command,
                                uint8_t buffer[MESSAGE_WRITER_BYTES_MAX]);

/* Group data in the order of its namespace's list. */
struct members_part {
    pool_index first; /* 0: the part is empty */
    pool_index next;  /* the first of the next part; 0: this one is the last */
};
/* Returns the group data at which a user's walk begins; 0: it needs none. */
pool_index members_first(const struct registry *r,
                         const struct shared_place *user);
/* The same for a walk that is under way. Replicas may differ in this hint. */
pool_index members_next(const struct registry *r,
                        const struct shared_place *user);
/* `index`: of the Forget. */
struct members_part members_part(const struct registry *r, pool_index first,
                                 uint64_t index);
void members_erase(struct apply *a, struct bytes user, struct members_part part,
                   uint64_t index);

#endif
