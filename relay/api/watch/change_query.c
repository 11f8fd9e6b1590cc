/* Parses the URL and the Last-Event-ID of GET /v1/watch, and matches events
 * against the result (change_query.h). */
#include "relay/api/watch/change_query.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <xxhash.h>

#include "domain/canon.h"
#include "domain/partition.h"
#include "domain/room.h"
#include "proto/codec.h"
#include "transport/http/http_request.h"
#include "util/text/digits.h"

/* --- types and cursors ---------------------------------------------------- */

const char *change_type_name(enum change_type type)
{
    static const char *const names[] = {
        [CHANGE_LEADER] = "leader",       [CHANGE_PRESENCE] = "presence",
        [CHANGE_STATE] = "state",         [CHANGE_FALSE_CLAIM] = "false_claim",
        [CHANGE_FORGOTTEN] = "forgotten", [CHANGE_RESET] = "reset",
        [CHANGE_SYNCED] = "synced",       [CHANGE_MESSAGE] = "message",
        [CHANGE_ROLE] = "role",
    };
    ASSERT((size_t)type < countof(names));
    return names[type];
}

bool change_types_read(const char *list, uint32_t *out)
{
    uint32_t types = 0;
    struct bytes rest = codec_text(list);
    do {
        const struct bytes item = http_take_item(&rest, ',');
        /* A query can name only the types before CHANGE_FORGOTTEN, so reaching
         * that type means that the name is unknown. */
        enum change_type type = CHANGE_LEADER;
        while (type < CHANGE_FORGOTTEN &&
               !http_is_word(item, change_type_name(type))) {
            type++;
        }
        if (type == CHANGE_FORGOTTEN) {
            return false;
        }
        types |= 1u << type;
    } while (rest.n > 0);
    *out = types;
    return true;
}

void event_cursor_write(struct event_cursor cursor, char out[CHANGE_ID_BYTES])
{
    if (cursor.revision == 0) {
        (void)snprintf(out, CHANGE_ID_BYTES, "0");
    } else if (cursor.index == CHANGE_WHOLE) {
        (void)snprintf(out, CHANGE_ID_BYTES, "%" PRIu64 "-%" PRIu64,
                       cursor.cluster, cursor.revision);
    } else if (cursor.vacancy == 0) {
        (void)snprintf(out, CHANGE_ID_BYTES, "%" PRIu64 "-%" PRIu64 "-%" PRIu32,
                       cursor.cluster, cursor.revision, cursor.index);
    } else {
        (void)snprintf(out, CHANGE_ID_BYTES,
                       "%" PRIu64 "-%" PRIu64 "-%" PRIu32 "-%" PRIu32,
                       cursor.cluster, cursor.revision, cursor.index,
                       cursor.vacancy);
    }
}

struct event_cursor event_cursor_read(struct bytes id)
{
    uint64_t cluster = 0;
    uint64_t revision = 0;
    uint64_t index = CHANGE_WHOLE;
    uint64_t vacancy = 0;
    const bool good =
        id.n > 0 &&
        decimal_read_bytes(http_take_item(&id, '-'), UINT64_MAX, &cluster) &&
        decimal_read_bytes(http_take_item(&id, '-'), INT64_MAX, &revision) &&
        (id.n == 0 ||
         decimal_read_bytes(http_take_item(&id, '-'), CHANGE_WHOLE, &index)) &&
        (id.n == 0 || (index != CHANGE_WHOLE &&
                       decimal_read_bytes(id, PARTITIONS_MAX, &vacancy)));
    return good ? (struct event_cursor){cluster, revision, (uint32_t)index,
                                        (uint32_t)vacancy}
                : (struct event_cursor){0};
}

/* --- queries -------------------------------------------------------------- */

uint64_t change_user(const char *name)
{
    return XXH3_64bits(name, strlen(name));
}

static int compare_users(const void *a, const void *b)
{
    const uint64_t x = *(const uint64_t *)a;
    const uint64_t y = *(const uint64_t *)b;
    return (x > y) - (x < y);
}

bool change_query_wants(const struct change_query *q, enum change_type type,
                        uint64_t user)
{
    /* No reader can opt out of erasures. A query without users wants all
     * users. */
    return (type == CHANGE_FORGOTTEN || (q->types >> type & 1) != 0) &&
           (q->users_n == 0 || bsearch(&user, q->users, q->users_n, sizeof user,
                                       compare_users) != NULL);
}

/* Decodes a value as HTML forms encode it. `out` has space for value.n + 1
 * bytes. */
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

/* Writes the canonical name of a user's or a room's group. Returns an error's
 * sentence, or NULL. */
static const char *read_group(const char *given, bool room,
                              char out[NAME_BYTES_MAX + 1])
{
    static_assert(ROOM_NAME_BYTES_MAX == 117, "as in the sentence");
    char name[NAME_BYTES_MAX + 1] = "";
    struct canon_fault name_error;
    /* A canon_buffer is an output buffer, and unrelated to `room`. */
    const struct bytes canonical = canon_name(
        codec_text(given), (struct canon_buffer){(uint8_t *)name, sizeof name},
        &name_error);
    if (canonical.data != NULL) {
        memmove(name, canonical.data, canonical.n);
        name[canonical.n] = 0;
    }
    if (room) {
        return canonical.data != NULL && room_group(name, out)
                   ? NULL
                   : "room: expected a name of 1 to 117 bytes, without '/' and "
                     "invisible characters";
    }
    if (canonical.data == NULL) {
        return "user: expected a name of 1 to 128 bytes, without '/' and "
               "invisible characters";
    }
    memcpy(out, name, canonical.n + 1);
    return room_of_group(name) == NULL ? NULL
                                       : "user: expected a name that doesn't "
                                         "begin with " ROOM_GROUP_PREFIX
                                         "; a room has the parameter room";
}

/* Adds a user or a room to the query. Returns an error's sentence, or NULL. */
static const char *add_group(struct change_query *q, const char *given,
                             bool room)
{
    static_assert(CHANGE_USERS_MAX == 100, "as in the sentence");
    char name[NAME_BYTES_MAX + 1];
    const char *problem = read_group(given, room, name);
    if (problem != NULL) {
        return problem;
    }
    if (q->users_n == CHANGE_USERS_MAX) {
        return "user: expected at most 100, with the rooms; without any, the "
               "stream has all "
               "users and rooms";
    }
    const size_t n = strlen(name);
    /* Once a name hasn't fitted, the list stays empty: a watch of only some of
     * the names would miss events. */
    const bool fits =
        (q->users_n == 0 || q->names_n > 0) && n < sizeof q->names - q->names_n;
    if (fits) {
        memcpy(q->names + q->names_n, name, n + 1);
    }
    q->names_n = fits ? q->names_n + (uint32_t)n + 1 : 0;
    q->users[q->users_n++] = change_user(name);
    return NULL;
}

/* Adds one NAME=VALUE to the query. Returns an error's sentence, or NULL. */
static const char *add_parameter(struct change_query *q, struct bytes parameter)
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
    if (!change_types_read(value, &types)) {
        return "types: expected " CHANGE_TYPES_TEXT
               ", with commas between them";
    }
    q->types |= types;
    return NULL;
}

bool change_query_read(const char *target, struct change_query *out,
                       char error[CHANGE_ERROR_BYTES])
{
    struct change_query q = {.types = 0};
    struct bytes rest = codec_text(target);
    (void)http_take_item(&rest, '?');
    while (rest.n > 0) {
        const struct bytes parameter = http_take_item(&rest, '&');
        const char *problem =
            parameter.n == 0 ? NULL : add_parameter(&q, parameter);
        if (problem != NULL) {
            (void)snprintf(error, CHANGE_ERROR_BYTES, "%s", problem);
            return false;
        }
    }
    /* By default, a reader gets all types but `message` and `role`. */
    q.types = q.types != 0 ? q.types : (1u << CHANGE_MESSAGE) - 1;
    qsort(q.users, q.users_n, sizeof *q.users, compare_users);
    *out = q;
    return true;
}
