#include "domain/published.h"

#include <string.h>

#include "proto/codec.h"
#include "util/text/digits.h"

struct published_place published_place_of(const char *group, const char *parent)
{
    struct published_place place = {.key = PUBLISHED_KEY};
    const struct bytes own = codec_text(group);
    const struct bytes home = parent[0] != '\0' ? codec_text(parent) : own;
    ASSERT(own.data != NULL && home.data != NULL);
    ASSERT(own.n <= NAME_BYTES_MAX);
    ASSERT(home.n <= NAME_BYTES_MAX);
    memcpy(place.group, home.data, home.n);
    if (parent[0] != '\0') {
        place.key[sizeof PUBLISHED_KEY - 1] = '/';
        memcpy(place.key + sizeof PUBLISHED_KEY, own.data, own.n);
    }
    return place;
}

size_t published_encode(struct published value,
                        char out[PUBLISHED_STORED_BYTES])
{
    ASSERT(value.epoch != 0);
    ASSERT(value.json.n <= PUBLISHED_BYTES_MAX);
    size_t digits_n = 0;
    for (uint64_t rest = value.epoch; rest != 0; rest /= 10) {
        memmove(out + 1, out, digits_n++);
        out[0] = (char)('0' + rest % 10);
    }
    out[digits_n] = ' ';
    memcpy(out + digits_n + 1, value.json.data, value.json.n);
    return digits_n + 1 + value.json.n;
}

struct published published_decode(struct bytes stored)
{
    struct published value = {.epoch = 0};
    struct bytes digits = {stored.data, 0};
    while (digits.n < stored.n && stored.data[digits.n] != ' ') {
        digits.n++;
    }
    if (digits.n == stored.n || stored.n - digits.n - 1 > PUBLISHED_BYTES_MAX ||
        !decimal_read_bytes(digits, UINT64_MAX, &value.epoch)) {
        return (struct published){.epoch = 0};
    }
    value.json =
        (struct bytes){stored.data + digits.n + 1, stored.n - digits.n - 1};
    return value;
}
