#include "cli/jobs/cli_run_state.h"

#include <jansson.h>
#include <openssl/evp.h>

#include "cli/cli.h"
#include "client/baton.h"
#include "domain/jobs.h"

/* Enough for the longest state in base64, and the longest key. */
static uint8_t result[2 * BATON_STATE_BYTES_MAX];

struct bytes run_state_wrap(const char *key, struct bytes state)
{
    static uint8_t coded[sizeof result];
    struct json_writer w;
    if (key == NULL || state.n == 0) {
        return state;
    }
    ASSERT(state.n <= BATON_STATE_BYTES_MAX + 1);
    json_init(&w, (char *)result, sizeof result);
    json_object_begin(&w);
    json_key(&w, "key");
    json_text(&w, (struct bytes){(const uint8_t *)key,
                                 strnlen(key, JOBS_KEY_BYTES_MAX)});
    if (cli_is_json(state)) {
        json_key(&w, "state");
        json_raw(&w, state);
    } else {
        (void)EVP_EncodeBlock(coded, state.data, (int)state.n);
        json_put_text(&w, "state_base64", (const char *)coded);
    }
    json_object_end(&w);
    return (struct bytes){result, json_finish(&w)};
}

static struct bytes text_at(const json_t *object, const char *name)
{
    return codec_text(json_string_value(json_object_get(object, name)));
}

/* OpenSSL's count includes a byte for each character of padding. */
static size_t decode(struct bytes coded)
{
    const int n =
        coded.n < 4 ? 0 : EVP_DecodeBlock(result, coded.data, (int)coded.n);
    return n <= 0 ? 0
                  : (size_t)(n - (coded.data[coded.n - 1] == '=') -
                             (coded.data[coded.n - 2] == '='));
}

/* Returns the JSON that run_state_wrap() has stored for this key, or no bytes.
 * Parsing and printing it would change a file's spaces and numbers. */
static struct bytes verbatim(const char *key, struct bytes stored)
{
    struct bytes head = run_state_wrap(key, codec_text("0"));
    head.n -= strlen("0}");
    if (stored.n <= head.n || memcmp(stored.data, head.data, head.n) != 0) {
        return (struct bytes){NULL, 0};
    }
    const struct bytes state = {stored.data + head.n, stored.n - head.n - 1};
    return cli_is_json(state) ? state : (struct bytes){NULL, 0};
}

struct bytes run_state_unwrap(const char *key, struct bytes stored)
{
    ASSERT(stored.n <= BATON_STATE_BYTES_MAX + 1);
    ASSERT(stored.data != result);
    const struct bytes same = verbatim(key, stored);
    if (same.n > 0) {
        return same;
    }
    json_t *whole =
        json_loadb((const char *)stored.data, stored.n, JSON_ALLOW_NUL, NULL);
    const json_t *state = json_object_get(whole, "state");
    size_t n = 0;
    if (bytes_same(text_at(whole, "key"), codec_text(key))) {
        n = state == NULL ? decode(text_at(whole, "state_base64"))
                          : json_dumpb(state, (char *)result, sizeof result,
                                       JSON_COMPACT | JSON_ENCODE_ANY);
    }
    json_decref(whole);
    return (struct bytes){result, n <= sizeof result ? n : 0};
}
