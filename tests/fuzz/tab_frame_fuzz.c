/* tab_frame_fuzz.c - frames of browser clients, in both subprotocols. A
 * frame that is accepted as JSON must keep its meaning when util/text/json.h
 * writes it. */
#include <string.h>

#include "baton/v1/relay.pb-c.h"
#include "proto/codec.h"
#include "relay/edge/json_in.h"
#include "relay/hub/hub.h"
#include "tests/fuzz/decode.h"
#include "tests/unit/assert_stub.h"
#include "util/text/json.h"

/* The relay's own limits. */
#define FRAME_MAX   (2 * HUB_FRAME_BYTES_MAX)
#define ARENA_BYTES (1u << 20)

static alignas(ARENA_ALIGN) uint8_t memory[2][ARENA_BYTES];
static uint8_t encoded[2][4 * FRAME_MAX];
static char text[8 * FRAME_MAX];

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

/* Returns the length of its encoding, or SIZE_MAX if the frame is refused. */
static size_t read_as(int i, struct bytes in)
{
    char error[128] = "";
    struct arena a;
    arena_init(&a, memory[i], sizeof memory[i]);
    const ProtobufCMessage *m =
        json_read(&pb__tab_frame__descriptor, in, &a, error, sizeof error);
    ASSERT((m == NULL) == (error[0] != '\0'));
    if (m == NULL) {
        return SIZE_MAX;
    }
    const size_t n = codec_size(m);
    ASSERT(n <= sizeof encoded[i]);
    ASSERT(codec_encode(m, encoded[i], sizeof encoded[i]) == n);
    const size_t text_n = json_write(m, JSON_SKIP_DEFAULTS, text, sizeof text);
    ASSERT(text_n > 0);
    return n;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    const struct bytes in = {data, size};
    if (size > FRAME_MAX) {
        return 0;
    }
    decode_and_use(&pb__tab_frame__descriptor, in);
    const size_t n = read_as(0, in);
    if (n != SIZE_MAX) {
        const struct bytes again = {(const uint8_t *)text, strlen(text)};
        ASSERT(read_as(1, again) == n);
        ASSERT(n == 0 || memcmp(encoded[0], encoded[1], n) == 0);
    }
    return 0;
}
