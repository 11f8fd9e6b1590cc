#include "client/names/room_names.h"

#include <openssl/sha.h>
#include <stdio.h>
#include <string.h>

#include "util/text/digits.h"

/* No name has a '/', so different names have different paths. */
static void digest(struct room_member m, const char *device,
                   uint8_t out[SHA256_DIGEST_LENGTH])
{
    char path[3 * (NAME_BYTES_MAX + 1)];
    const int n = snprintf(path, sizeof path, "%s/%s%s%s", m.room, m.user,
                           device[0] != '\0' ? "/" : "", device);
    ASSERT(n > 0 && (size_t)n < sizeof path);
    (void)SHA256((const uint8_t *)path, (size_t)n, out);
}

void room_names_admission(struct room_member m,
                          char out[ROOM_ADMISSION_KEY_BYTES])
{
    uint8_t hash[SHA256_DIGEST_LENGTH];
    digest(m, "", hash);
    hex_write(stpcpy(out, ROOM_ADMISSION_PREFIX), hash,
              (ROOM_ADMISSION_KEY_BYTES - sizeof ROOM_ADMISSION_PREFIX) / 2);
}

bool room_names_device(struct room_member m, const char *device,
                       char out[NAME_BYTES_MAX + 1])
{
    uint8_t hash[SHA256_DIGEST_LENGTH];
    if (strlen(m.user) > ROOM_USER_BYTES_MAX) {
        return false;
    }
    digest(m, device, hash);
    hex_write(stpcpy(stpcpy(out, m.user), "@"), hash, ROOM_DEVICE_DIGITS / 2);
    return true;
}
