/* watch_fuzz.c - reads any bytes as the URL of /v1/watch, and as its
 * Last-Event-ID. An accepted query finds its own users, a refused one has a
 * printable reason, and a cursor survives being written as an id. */
#include "relay/api/watch/change_query.h"

#include <stdlib.h>
#include <string.h>

#include "proto/codec.h"
#include "tests/unit/assert_stub.h"
#include "util/text/utf8.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void check_query(const char *target)
{
    struct change_query q;
    char error[CHANGE_ERROR_BYTES] = "";
    if (!change_query_read(target, &q, error)) {
        ASSERT(error[0] != 0);
        ASSERT(utf8_is_text(codec_text(error), sizeof error));
        return;
    }
    ASSERT(q.types != 0);
    ASSERT(q.types < 1u << CHANGE_FORGOTTEN);
    ASSERT(q.after.revision == 0);
    ASSERT(q.users_n <= CHANGE_USERS_MAX);
    for (uint32_t i = 0; i < q.users_n; i++) {
        ASSERT(change_query_wants(&q, CHANGE_FORGOTTEN, q.users[i]));
    }
}

static void check_place(struct bytes given)
{
    char id[CHANGE_ID_BYTES];
    const struct event_cursor cursor = event_cursor_read(given);
    event_cursor_write(cursor, id);
    const struct event_cursor again = event_cursor_read(codec_text(id));
    ASSERT(again.revision == cursor.revision);
    ASSERT_IMPLIES(cursor.revision != 0, again.cluster == cursor.cluster);
    ASSERT_IMPLIES(cursor.revision != 0, again.index == cursor.index);
    ASSERT_IMPLIES(cursor.revision != 0, again.vacancy == cursor.vacancy);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    char *target = calloc(1, size + 1);
    ASSERT(target != NULL);
    if (size > 0) {
        memcpy(target, data, size);
    }
    check_query(target);
    check_place((struct bytes){data, size});
    free(target);
    return 0;
}
