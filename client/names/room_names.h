/* room_names.h - the names in shared rooms that need a digest (domain/room.h).
 *
 * The backend admits or removes a user by one key in that *user's* shared
 * state:
 *
 *   key     room_names_admission()
 *   value   room_rights_write(): the rights, or "none" for a removal
 *
 * The key replaces the token's claim for that room. Without the key, the claim
 * counts again, so a time to live ends an admission or a removal. Each relay of
 * the user watches that group, and applies a change at once. A join reads the
 * key linearizably, so the writer needn't wait.
 *
 * The key ends with the user's other data: by the user's Forget, or by the
 * policy's time after the last session and write. It doesn't name the room, so
 * it may outlive the room's Forget, as a claim does. All names are canonical.
 */
#ifndef CLIENT_NAMES_ROOM_NAMES_H
#define CLIENT_NAMES_ROOM_NAMES_H

#include "domain/room.h"

/* the prefix, 32 hex digits and a NUL */
#define ROOM_ADMISSION_KEY_BYTES (sizeof ROOM_ADMISSION_PREFIX + 32)

struct room_member {
    const char *room; /* without the prefix */
    const char *user;
};

/* Writes the prefix and the first 16 bytes of the SHA-256 of "ROOM/USER". */
void room_names_admission(struct room_member m,
                          char out[ROOM_ADMISSION_KEY_BYTES]);
/* Writes the user, '@' and the first 8 bytes of the SHA-256 of
 * "ROOM/USER/DEVICE". False: the user's name is too long. */
MUST_USE bool room_names_device(struct room_member m, const char *device,
                                char out[NAME_BYTES_MAX + 1]);

#endif
