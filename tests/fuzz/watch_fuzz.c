/* watch_fuzz.c - reads any bytes as the URL of /v1/watch, and as its
 * Last-Event-ID. An accepted query finds its own users, a refused one has a
 * printable reason, and a place survives being written as an id. */
#include "relay/feed/feed_query.h"

#include <stdlib.h>
#include <string.h>

#include "proto/codec.h"
#include "proto/text/utf8.h"
#include "tests/unit/assert_stub.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void check_query(const char *target)
{
    struct feed_query q;
    char error[FEED_ERROR_BYTES] = "";
    if (!feed_query_read(target, &q, error)) {
        ASSERT(error[0] != 0);
        ASSERT(utf8_is_text(codec_text(error), sizeof error));
        return;
    }
    ASSERT(q.types != 0);
    ASSERT(q.types < 1u << FEED_FORGOTTEN);
    ASSERT(q.after.revision == 0);
    ASSERT(q.users_n <= FEED_USERS_MAX);
    for (uint32_t i = 0; i < q.users_n; i++) {
        ASSERT(feed_query_wants(&q, FEED_FORGOTTEN, q.users[i]));
    }
}

static void check_place(struct bytes given)
{
    char id[FEED_ID_BYTES];
    const struct event_place place = event_place_read(given);
    event_place_write(place, id);
    const struct event_place again = event_place_read(codec_text(id));
    ASSERT(again.revision == place.revision);
    ASSERT_IMPLIES(place.revision != 0, again.cluster == place.cluster);
    ASSERT_IMPLIES(place.revision != 0, again.index == place.index);
    ASSERT_IMPLIES(place.revision != 0, again.part == place.part);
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
