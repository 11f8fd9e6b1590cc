#include "domain/room.h"

#include <string.h>

#define PREFIX_BYTES (sizeof ROOM_GROUP_PREFIX - 1)

/* by the bits of enum room_right */
static const char right_words[][sizeof "write"] = {"read", "write", "send",
                                                   "lead"};

bool room_is_group(struct bytes group)
{
    return group.n >= PREFIX_BYTES &&
           memcmp(group.data, ROOM_GROUP_PREFIX, PREFIX_BYTES) == 0;
}

const char *room_of_group(const char *group)
{
    const struct bytes name = {(const uint8_t *)group, strlen(group)};
    return room_is_group(name) ? group + PREFIX_BYTES : NULL;
}

bool room_group(const char *room, char out[NAME_BYTES_MAX + 1])
{
    const size_t n = strlen(room);
    if (n == 0 || n > ROOM_NAME_BYTES_MAX) {
        return false;
    }
    memcpy(out, ROOM_GROUP_PREFIX, PREFIX_BYTES);
    memcpy(out + PREFIX_BYTES, room, n + 1);
    return true;
}

struct bytes room_user_of(const char *device)
{
    const size_t n = strlen(device);
    const size_t user_n = n - min_u64(n, 1 + ROOM_DEVICE_DIGITS);
    return (struct bytes){(const uint8_t *)device,
                          device[user_n] == '@' ? user_n : 0};
}

uint32_t room_right_find(struct bytes word)
{
    for (size_t i = 0; i < countof(right_words); i++) {
        const struct bytes known = {(const uint8_t *)right_words[i],
                                    strlen(right_words[i])};
        if (bytes_same(known, word)) {
            return 1u << i;
        }
    }
    return 0;
}

void room_rights_write(uint32_t rights, char out[ROOM_RIGHTS_BYTES])
{
    ASSERT(rights <= ROOM_RIGHTS_ALL);
    size_t at = 0;
    memcpy(out, "none", sizeof "none");
    for (size_t i = 0; i < countof(right_words); i++) {
        const size_t n = strlen(right_words[i]);
        if ((rights >> i & 1) == 0) {
            continue;
        }
        if (at > 0) {
            out[at++] = ' ';
        }
        memcpy(out + at, right_words[i], n + 1);
        at += n;
    }
}

uint32_t room_rights_read(struct bytes words)
{
    uint32_t rights = 0;
    for (size_t at = 0, end = 0; at < words.n; at = ++end) {
        while (end < words.n && words.data[end] != ' ') {
            end++;
        }
        rights |= room_right_find((struct bytes){words.data + at, end - at});
    }
    return rights;
}
