/* request_fuzz.c - reads any bytes as the body of each request to the backend's
 * API. An accepted one has valid names, and its data is what JSON readers will
 * take; a refused one has a printable reason. */
#include "relay/api/request.h"

#include <stdlib.h>
#include <string.h>

#include <jansson.h>

#include "relay/api/request_body.h"
#include "relay/common/json_scan.h"
#include "tests/unit/assert_stub.h"
#include "util/text/utf8.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void check(const struct api_request *r)
{
    const bool by_handle = r->op >= OP_RENEW && r->op <= OP_PUBLISH;
    ASSERT(r->users_n <= API_LEADER_USERS_MAX);
    for (uint32_t i = 0; i < r->users_n; i++) {
        ASSERT(utf8_is_name(codec_text(r->users[i]), NAME_BYTES_MAX));
    }
    ASSERT(utf8_is_text(codec_text(r->reason), REQUEST_REASON_BYTES_MAX));
    ASSERT(r->to == PB__TARGET__TARGET_NONE || r->tab[0] == 0);
    ASSERT(by_handle ? r->sessions.named[0].key.id != 0
           : r->users != NULL
               ? r->user[0] == 0
               : utf8_is_name(codec_text(r->user), NAME_BYTES_MAX));
    ASSERT(r->member[0] == 0 || (r->op == OP_SEND && r->device[0] == 0));
    ASSERT(utf8_is_text(codec_text(r->key), BATON_KEY_BYTES_MAX));
    ASSERT(utf8_is_text(codec_text(r->kind), HUB_KIND_BYTES_MAX));
    ASSERT(r->tab[0] == 0 || r->device[0] != 0);
    if ((r->op == OP_SEND || r->op == OP_SET) && r->decoded == NULL) {
        ASSERT(json_scan_is_value(r->data));
        ASSERT(memchr(r->data.data, 0, r->data.n) == NULL);
    }
}

/* jansson is the oracle: the scanner takes all that it takes, and besides only
 * what its replacements or jansson's own limits explain. */
static void check_scanner(struct bytes text)
{
    const size_t flags = JSON_DECODE_ANY | JSON_ALLOW_NUL;
    json_error_t error;
    json_t *strict = json_loadb((const char *)text.data, text.n, flags, NULL);
    json_t *loaded = json_scan_load(text, flags, JSON_HALF_SHOWN, &error);
    if (json_scan_is_value(text)) {
        ASSERT(loaded != NULL ||
               json_error_code(&error) == json_error_numeric_overflow ||
               json_error_code(&error) == json_error_null_byte_in_key ||
               json_error_code(&error) == json_error_stack_overflow);
    } else {
        /* jansson skips a NUL behind a number or a word. */
        ASSERT(strict == NULL || memchr(text.data, 0, text.n) != NULL);
    }
    json_decref(strict);
    json_decref(loaded);
}

static void check_body(struct bytes in)
{
    char error[REQUEST_ERROR_BYTES] = "";
    struct request_body body;
    const uint32_t refused = request_body_read(in, "deflate", &body, error);
    ASSERT((refused == 0) == (error[0] == 0));
    ASSERT(body.text.n <= REQUEST_BYTES_MAX);
    free(body.inflated);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    if (size <= REQUEST_BYTES_MAX) {
        check_scanner((struct bytes){data, size});
        check_body((struct bytes){data, size});
    }
    for (enum request_path path = PATH_NONE + 1;
         path < PATH_END && size <= REQUEST_BYTES_MAX; path++) {
        struct api_request r;
        char error[REQUEST_ERROR_BYTES] = "";
        if (request_read(path, (struct bytes){data, size}, &r, error)) {
            check(&r);
        } else {
            ASSERT(error[0] != 0);
            ASSERT(utf8_is_text(codec_text(error), sizeof error));
        }
        request_fini(&r);
    }
    return 0;
}
