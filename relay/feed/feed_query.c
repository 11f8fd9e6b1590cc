#include "relay/feed/feed_query.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <xxhash.h>

#include "proto/codec.h"
#include "proto/partition.h"
#include "proto/room.h"
#include "proto/text/canon.h"
#include "proto/text/digits.h"
#include "transport/http/http_request.h"

/* --- types and places ----------------------------------------------------- */

const char *feed_type_name(enum feed_type type)
{
    static const char *const names[] = {
        [FEED_LEADER] = "leader",       [FEED_PRESENCE] = "presence",
        [FEED_STATE] = "state",         [FEED_FALSE_CLAIM] = "false_claim",
        [FEED_FORGOTTEN] = "forgotten", [FEED_RESET] = "reset",
        [FEED_SYNCED] = "synced",       [FEED_MESSAGE] = "message",
    };
    ASSERT((size_t)type < countof(names));
    return names[type];
}

bool feed_types_read(const char *list, uint32_t *out)
{
    uint32_t types = 0;
    struct bytes rest = codec_text(list);
    do {
        const struct bytes item = http_take_item(&rest, ',');
        enum feed_type type = FEED_LEADER;
        while (type < FEED_FORGOTTEN &&
               !http_is_word(item, feed_type_name(type))) {
            type++;
        }
        if (type == FEED_FORGOTTEN) {
            return false;
        }
        types |= 1u << type;
    } while (rest.n > 0);
    *out = types;
    return true;
}

void event_place_write(struct event_place place, char out[FEED_ID_BYTES])
{
    if (place.revision == 0) {
        (void)snprintf(out, FEED_ID_BYTES, "0");
    } else if (place.index == FEED_WHOLE) {
        (void)snprintf(out, FEED_ID_BYTES, "%" PRIu64 "-%" PRIu64,
                       place.cluster, place.revision);
    } else if (place.part == 0) {
        (void)snprintf(out, FEED_ID_BYTES, "%" PRIu64 "-%" PRIu64 "-%" PRIu32,
                       place.cluster, place.revision, place.index);
    } else {
        (void)snprintf(out, FEED_ID_BYTES,
                       "%" PRIu64 "-%" PRIu64 "-%" PRIu32 "-%" PRIu32,
                       place.cluster, place.revision, place.index, place.part);
    }
}

struct event_place event_place_read(struct bytes id)
{
    uint64_t cluster = 0;
    uint64_t revision = 0;
    uint64_t index = FEED_WHOLE;
    uint64_t part = 0;
    const bool good =
        id.n > 0 &&
        decimal_read_bytes(http_take_item(&id, '-'), UINT64_MAX, &cluster) &&
        decimal_read_bytes(http_take_item(&id, '-'), INT64_MAX, &revision) &&
        (id.n == 0 ||
         decimal_read_bytes(http_take_item(&id, '-'), FEED_WHOLE, &index)) &&
        (id.n == 0 || (index != FEED_WHOLE &&
                       decimal_read_bytes(id, PARTITIONS_MAX, &part)));
    return good ? (struct event_place){cluster, revision, (uint32_t)index,
                                       (uint32_t)part}
                : (struct event_place){0};
}

/* --- queries -------------------------------------------------------------- */

uint64_t feed_user(const char *name)
{
    return XXH3_64bits(name, strlen(name));
}

static int compare_users(const void *a, const void *b)
{
    const uint64_t x = *(const uint64_t *)a;
    const uint64_t y = *(const uint64_t *)b;
    return (x > y) - (x < y);
}

bool feed_query_wants(const struct feed_query *q, enum feed_type type,
                      uint64_t user)
{
    return (type == FEED_FORGOTTEN || (q->types >> type & 1) != 0) &&
           (q->users_n == 0 || bsearch(&user, q->users, q->users_n, sizeof user,
                                       compare_users) != NULL);
}

/* Decodes a value as forms encode it. `out` has room for value.n + 1 bytes. */
static void decode(struct bytes value, char *out)
{
    for (size_t i = 0; i < value.n; i++) {
        uint8_t c = value.data[i] == '+' ? ' ' : value.data[i];
        uint8_t escaped = 0;
        if (c == '%' && i + 2 < value.n &&
            hex_read(&escaped, value.data + i + 1, 1)) {
            c = escaped;
            i += 2;
        }
        *out++ = (char)c;
    }
    *out = 0;
}

/* Returns what is wrong, or NULL. */
static const char *read_group(const char *given, bool room,
                              char out[NAME_BYTES_MAX + 1])
{
    _Static_assert(ROOM_NAME_BYTES_MAX == 117, "as in the sentence");
    char name[NAME_BYTES_MAX + 1] = "";
    struct canon_fault fault;
    const struct bytes form =
        canon_name(codec_text(given),
                   (struct canon_room){(uint8_t *)name, sizeof name}, &fault);
    if (form.data != NULL) {
        memmove(name, form.data, form.n);
        name[form.n] = 0;
    }
    if (room) {
        return form.data != NULL && room_group(name, out)
                   ? NULL
                   : "room: expected a name of 1 to 117 bytes, without '/' and "
                     "invisible characters";
    }
    if (form.data == NULL) {
        return "user: expected a name of 1 to 128 bytes, without '/' and "
               "invisible characters";
    }
    memcpy(out, name, form.n + 1);
    return room_of_group(name) == NULL ? NULL
                                       : "user: expected a name that doesn't "
                                         "begin with " ROOM_GROUP_PREFIX
                                         "; a room has the parameter room";
}

/* Returns what is wrong, or NULL. */
static const char *add_group(struct feed_query *q, const char *given, bool room)
{
    _Static_assert(FEED_USERS_MAX == 100, "as in the sentence");
    char name[NAME_BYTES_MAX + 1];
    const char *wrong = read_group(given, room, name);
    if (wrong != NULL) {
        return wrong;
    }
    if (q->users_n == FEED_USERS_MAX) {
        return "user: expected at most 100, with the rooms; without any, the "
               "stream has all "
               "users and rooms";
    }
    const size_t n = strlen(name);
    const bool fits =
        (q->users_n == 0 || q->names_n > 0) && n < sizeof q->names - q->names_n;
    if (fits) {
        memcpy(q->names + q->names_n, name, n + 1);
    }
    q->names_n = fits ? q->names_n + (uint32_t)n + 1 : 0;
    q->users[q->users_n++] = feed_user(name);
    return NULL;
}

/* Returns what is wrong, or NULL. */
static const char *add_parameter(struct feed_query *q, struct bytes parameter)
{
    char value[HTTP_TARGET_MAX + 1];
    uint32_t types = 0;
    const struct bytes name = http_take_item(&parameter, '=');
    if (parameter.n >= sizeof value) {
        return "a parameter is too long";
    }
    decode(parameter, value);
    const bool room = http_is_word(name, "room");
    if (room || http_is_word(name, "user")) {
        return add_group(q, value, room);
    }
    if (!http_is_word(name, "types")) {
        return "unknown parameter: expected user, room or types";
    }
    if (!feed_types_read(value, &types)) {
        return "types: expected " FEED_TYPES_TEXT ", with commas between them";
    }
    q->types |= types;
    return NULL;
}

bool feed_query_read(const char *target, struct feed_query *out,
                     char error[FEED_ERROR_BYTES])
{
    struct feed_query q = {.types = 0};
    struct bytes rest = codec_text(target);
    (void)http_take_item(&rest, '?');
    while (rest.n > 0) {
        const struct bytes parameter = http_take_item(&rest, '&');
        const char *wrong =
            parameter.n == 0 ? NULL : add_parameter(&q, parameter);
        if (wrong != NULL) {
            (void)snprintf(error, FEED_ERROR_BYTES, "%s", wrong);
            return false;
        }
    }
    q.types = q.types != 0 ? q.types : (1u << FEED_MESSAGE) - 1;
    qsort(q.users, q.users_n, sizeof *q.users, compare_users);
    *out = q;
    return true;
}
