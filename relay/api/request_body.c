/* Inflates the compressed body of a request to the HTTP API
 * (request_body.h). */
#include "relay/api/request_body.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#define ZLIB_CONST
#include <zlib.h>

#include "relay/common/json_scan.h"
#include "util/text/utf8.h"

/* zlib's parameter windowBits also selects the wrapper around the deflated
 * data: gzip's, zlib's, or none. */
#define GZIP_BITS (MAX_WBITS + 16)
#define ZLIB_BITS MAX_WBITS
#define RAW_BITS  (-MAX_WBITS)

#define GZIP_MAGIC "\x1f\x8b"
#define ZSTD_MAGIC "\x28\xb5\x2f\xfd"

static bool begins(struct bytes body, const char *start)
{
    const size_t n = strlen(start);
    return body.n >= n && memcmp(body.data, start, n) == 0;
}

/* True if the body begins with a zlib header (RFC 1950, 2.2). No JSON object
 * begins like that. */
static bool is_zlib(struct bytes body)
{
    return body.n >= 2 && (body.data[0] & 0x8f) == 0x08 &&
           (body.data[0] << 8 | body.data[1]) % 31 == 0;
}

/* Returns 0, or the HTTP status of a refusal. `bits` is GZIP_BITS, ZLIB_BITS or
 * RAW_BITS. */
static uint32_t inflate_body(struct bytes body, int bits,
                             struct request_body *out,
                             char error[REQUEST_ERROR_BYTES])
{
    const char *name = bits == GZIP_BITS ? "gzip" : "deflate";
    /* The buffer has a spare byte, so only a text that is too long fills it. */
    out->inflated = malloc(REQUEST_BYTES_MAX + 1);
    z_stream z = {.next_in = body.data,
                  .avail_in = (uInt)body.n,
                  .next_out = out->inflated,
                  .avail_out = REQUEST_BYTES_MAX + 1};
    int result = inflateInit2(&z, bits);
    ASSERT(out->inflated != NULL && result == Z_OK);
    /* A gzip file may consist of several streams in a row. */
    do {
        result = inflate(&z, Z_FINISH);
    } while (result == Z_STREAM_END && bits == GZIP_BITS && z.avail_in > 0 &&
             inflateReset(&z) == Z_OK);
    (void)inflateEnd(&z);
    if (z.avail_out == 0) {
        (void)snprintf(error, REQUEST_ERROR_BYTES,
                       "a request has at most %u bytes, also before %s",
                       REQUEST_BYTES_MAX, name);
        return 413;
    }
    if (result != Z_STREAM_END || z.avail_in > 0) {
        (void)snprintf(error, REQUEST_ERROR_BYTES,
                       "the body's %s is damaged or incomplete", name);
        return 400;
    }
    out->text =
        (struct bytes){out->inflated, REQUEST_BYTES_MAX + 1 - z.avail_out};
    return 0;
}

static uint32_t refuse_encoding(const char *encoding,
                                char error[REQUEST_ERROR_BYTES])
{
    char shown[64];
    utf8_show(codec_text(encoding), shown, sizeof shown);
    (void)snprintf(error, REQUEST_ERROR_BYTES,
                   "the body's Content-Encoding is %s: expected gzip, deflate "
                   "or none",
                   shown);
    return 415;
}

uint32_t request_body_read(struct bytes body, const char *encoding,
                           struct request_body *out,
                           char error[REQUEST_ERROR_BYTES])
{
    *out = (struct request_body){.text = body};
    if (begins(body, GZIP_MAGIC) || is_zlib(body)) {
        return inflate_body(body, is_zlib(body) ? ZLIB_BITS : GZIP_BITS, out,
                            error);
    }
    if (begins(body, ZSTD_MAGIC)) {
        return refuse_encoding("zstd", error);
    }
    /* Some clients put their character set into Content-Encoding. And a body
     * that is valid JSON isn't compressed, whatever the header says. */
    if (encoding == NULL || encoding[0] == 0 ||
        strcasecmp(encoding, "identity") == 0 ||
        strcasecmp(encoding, "utf-8") == 0 ||
        json_scan_is_value(json_scan_unmarked(body))) {
        return 0;
    }
    /* .NET's DeflateStream writes no wrapper. */
    if (strcasecmp(encoding, "deflate") == 0) {
        return inflate_body(body, RAW_BITS, out, error);
    }
    return strcasecmp(encoding, "gzip") == 0
               ? inflate_body(body, GZIP_BITS, out, error)
               : refuse_encoding(encoding, error);
}
